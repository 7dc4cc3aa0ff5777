#include "node/server/info/memory_reports.h"

#include "base/io/background.h"
#include "base/io/clock.h"
#include "base/io/mutex_ranks.h"
#include "base/memory.h"
#include "core/access/permit.h"
#include "node/worker/hot/hot_keys.h"
#include "node/worker/state/cluster.h"

#include <stdlib.h>

/* Reports are mapped, like a census, so that they evict no keys. */
#define REPORT_MAPPED_BYTES ((size_t)128 * 1024)
static_assert(sizeof(struct memory_report) <= REPORT_MAPPED_BYTES, "a report fits its mapping");

struct memory_reports {
    /* These belong to the thread at which the census is. */
    struct post post;
    struct census *census;
    bool has_counted; /* all stores */
    bool is_replica;

    struct node *node;
    struct mutex mutex; /* for all changes of the following fields */
    atomic_bool has_ended;
    atomic_uint_least64_t finished; /* the number of the last report */
    uint64_t requested;             /* a census runs while this is higher */
    struct memory_report *last;
};

/* Sends a new census to the first worker. The caller has the mutex. */
static void begin(struct memory_reports *reports) {
    if (!atomic_load(&reports->has_ended)) {
        worker_post_to_store(reports->node->workers[0], &reports->post);
    }
}

/* Completes and publishes the report, on the background thread. */
static void finish(void *context) {
    struct memory_reports *reports = context;
    const struct node *node = reports->node;
    struct memory_report *report = memory_map(REPORT_MAPPED_BYTES);
    struct pattern_traffic *traffic = census_traffic(reports->census);
    memset(traffic, 0, sizeof(*traffic)); /* Workers must not wait for these page faults. */
    hot_keys_copy_traffic(node->hot_keys, traffic);
    /* Compressing the sampled values must evict no keys. No later job allocates data either. */
    memory_allocate_apart();
    census_finish(reports->census, &report->census);
    census_free(reports->census);
    reports->census = NULL;
    report->is_replica = reports->is_replica;
    report->finished_us = clock_monotonic_us();

    mutex_lock(&reports->mutex);
    memory_report_free(reports->last);
    reports->last = report;
    if (atomic_fetch_add(&reports->finished, 1) + 1 < reports->requested) {
        begin(reports);
    }
    for (uint32_t i = 0; !atomic_load(&reports->has_ended) && i < node->worker_count; i++) {
        worker_ask_chores(node->workers[i]);
    }
    mutex_unlock(&reports->mutex);
}

/* Samples for MEMORY_REPORT_STEP_US. Returns true if the store is done. */
static bool sample(struct census *census, const struct store *store) {
    const int64_t end_us = clock_monotonic_us() + MEMORY_REPORT_STEP_US;
    while (!census_step(census, store)) {
        if (clock_monotonic_us() >= end_us) {
            return false;
        }
    }
    return true;
}

/* Returns how many shards of this node's size would have all slots. */
static double count_shards(const struct node *node) {
    const struct map *map = node->cluster == NULL ? NULL : node->cluster->map;
    const uint32_t slots =
        map == NULL ? 0 : map->shards[map->nodes[node->cluster->myself].shard].slots;
    return slots == 0 ? 1 : (double)SLOTS / slots;
}

/* Returns a new census. Tests can shrink its sample, so that they need few keys. */
static struct census *census_of(struct worker *worker) {
    const char *text = TARN_CHECKS ? getenv("TARN_TEST_SAMPLE_KEYS") : NULL;
    const uint64_t keys = text == NULL ? 0 : strtoull(text, NULL, 10);
    return census_new(&(struct census_plan){
        .sample_keys = keys == 0 ? CENSUS_SAMPLE_KEYS : keys,
        .seed = random_next(&worker->random),
        .shards = count_shards(worker->node),
    });
}

/* Takes a step in the worker's store, and passes the census to the thread of the next step. */
static void take_step(struct worker *worker, struct post *post) {
    struct memory_reports *reports = (struct memory_reports *)post;
    if (atomic_load(&reports->has_ended)) {
        return;
    }
    const struct node *node = reports->node;
    const uint32_t next = (worker->index + 1) % node->worker_count;
    if (reports->census == NULL) {
        reports->census = census_of(worker);
        reports->has_counted = false;
    }
    if (!reports->has_counted) {
        census_count(reports->census, worker_store(worker));
        reports->has_counted = next == 0;
        worker_post_to_store(node->workers[next], post);
    } else if (!sample(reports->census, worker_store(worker))) {
        worker_post_to_store(worker, post);
    } else if (next != 0) {
        worker_post_to_store(node->workers[next], post);
    } else {
        reports->is_replica = node_shows_as_replica(node);
        background_submit(node->background, finish, reports);
    }
}

struct memory_reports *memory_reports_new(struct node *node) {
    struct memory_reports *reports = memory_alloc_zeroed(sizeof(*reports));
    reports->post.run = take_step;
    reports->node = node;
    mutex_init(&reports->mutex, MUTEX_MEMORY_REPORTS);
    return reports;
}

void memory_reports_end(struct memory_reports *reports) {
    mutex_lock(&reports->mutex);
    atomic_store(&reports->has_ended, true);
    mutex_unlock(&reports->mutex);
}

void memory_reports_free(struct memory_reports *reports) {
    if (reports->census != NULL) {
        census_free(reports->census);
    }
    mutex_destroy(&reports->mutex);
    memory_report_free(reports->last);
    memory_free(reports);
}

static bool is_running(const struct memory_reports *reports) {
    return reports->requested > atomic_load(&reports->finished);
}

uint64_t memory_reports_request(struct memory_reports *reports) {
    mutex_lock(&reports->mutex);
    const bool was_running = is_running(reports);
    const uint64_t number = atomic_load(&reports->finished) + (was_running ? 2 : 1);
    reports->requested = number;
    if (!was_running) {
        begin(reports);
    }
    mutex_unlock(&reports->mutex);
    return number;
}

bool memory_reports_has_finished(const struct memory_reports *reports, uint64_t number) {
    return atomic_load(&reports->finished) >= number;
}

bool memory_reports_refresh(struct memory_reports *reports, int64_t age_ms_max) {
    mutex_lock(&reports->mutex);
    if (!is_running(reports) &&
        (reports->last == NULL ||
         clock_monotonic_us() - reports->last->finished_us > age_ms_max * US_PER_MS)) {
        reports->requested++;
        begin(reports);
    }
    const bool runs = is_running(reports);
    mutex_unlock(&reports->mutex);
    return runs;
}

/* Whether the user may read every key that the group can contain. */
static bool is_readable(const struct key_group *group, const struct user *user) {
    struct span text = key_pattern_text(&group->pattern);
    struct span prefix;
    return span_take_until(&text, '*', &prefix)
               ? permit_key_prefix(user, group->database, prefix)
               : permit_key_name(user, group->database, text, false);
}

/* Compressed sizes depend on the values of other keys. So only a user who may read all keys gets
 * the estimate, which exists even if value-compression is off. */
static void restrict_estimate(struct census_result *census, const struct node *node,
                              const struct user *user) {
    if (!permit_all_key_names(user, node->keyspace->database_count)) {
        for (size_t i = 0; i < census->groups_count; i++) {
            census->groups[i].savable_bytes = 0;
        }
        census->other.savable_bytes = 0;
    }
}

struct memory_report *memory_reports_copy(struct memory_reports *reports, const struct user *user) {
    mutex_lock(&reports->mutex);
    struct memory_report *report = reports->last == NULL ? NULL
                                                         : memcpy(memory_map(REPORT_MAPPED_BYTES),
                                                                  reports->last, sizeof(*report));
    mutex_unlock(&reports->mutex);
    if (report == NULL) {
        return NULL;
    }
    struct census_result *census = &report->census;
    restrict_estimate(census, reports->node, user);
    size_t kept = 0;
    for (size_t i = 0; i < census->groups_count; i++) {
        if (is_readable(&census->groups[i], user)) {
            census->groups[kept++] = census->groups[i];
        } else {
            key_group_add(&census->other, &census->groups[i]);
        }
    }
    census->groups_count = kept;
    for (size_t i = 0; i < census->largest_count; i++) {
        const struct largest_key *key = &census->largest[i];
        report->shows_name[i] =
            permit_key_name(user, key->database, span_of(key->name, key->length), key->is_cut);
    }
    return report;
}

void memory_report_free(struct memory_report *report) {
    if (report != NULL) {
        memory_unmap(report, REPORT_MAPPED_BYTES);
    }
}
