#include "node/worker/hot/hot_keys.h"

#include "base/io/mutex_ranks.h"
#include "base/memory.h"
#include "core/access/permit.h"
#include "node/worker/hot/hot_tracking.h"
#include "node/worker/store/locks.h"

#include <math.h>
#include <string.h>

#define CRONS_PER_SECOND (1000 / HOUSEKEEPING_PERIOD_MS)
/* OBJECT FREQ grows by so much when the count doubles. */
#define FREQUENCY_PER_DOUBLING 10
/* The traffic table is mapped, so only its used pages take memory. */
#define TRAFFIC_MAPPED_BYTES ((size_t)512 * 1024)
static_assert(sizeof(struct pattern_traffic) <= TRAFFIC_MAPPED_BYTES, "the table fits");

/* One worker's. */
struct sampler {
    uint32_t gap;     /* the mean number of commands for one sample */
    uint32_t samples; /* taken with this gap */
    uint32_t left;    /* commands until the next sample, while each command is noted */
};

struct hot_keys {
    struct mutex mutex; /* of the next three */
    struct pattern_traffic *traffic;
    struct top_keys *top;
    double total;
    struct sampler samplers[];
};

struct hot_keys *hot_keys_new(uint32_t worker_count) {
    struct hot_keys *hot =
        memory_alloc_zeroed(sizeof(*hot) + worker_count * sizeof(hot->samplers[0]));
    mutex_init(&hot->mutex, MUTEX_HOT_KEYS);
    hot->top = top_keys_new(HOT_KEYS_ROWS, HOT_KEYS_NAME_BYTES_MAX);
    hot->traffic = memory_map(TRAFFIC_MAPPED_BYTES);
    return hot;
}

void hot_keys_free(struct hot_keys *hot) {
    top_keys_free(hot->top);
    memory_unmap(hot->traffic, TRAFFIC_MAPPED_BYTES);
    mutex_destroy(&hot->mutex);
    memory_free(hot);
}

/* ---- samples ---- */

static struct top_key key_of(const struct node *node, uint32_t database, struct span name) {
    return (struct top_key){
        .hash = hash_bytes(name, node->keyspace->secret),
        .name = name,
        .database = database,
        .slot = slot_of_key(name),
    };
}

/* Writes up to HOT_KEYS_OF_COMMAND_MAX keys of the command, and returns how many. The count of each
 * tells how many of the command's keys it stands for. */
static size_t find_keys(struct worker *worker, const struct hot_run *run, struct top_key *keys) {
    const struct queued_command *command = run->command;
    const struct command *row = command->command->command;
    uint32_t few[HOT_KEYS_OF_COMMAND_MAX];
    uint32_t *indexes = few;
    int count = command_keys(row, command->args, command->args_count, few, HOT_KEYS_OF_COMMAND_MAX);
    int first = 0;
    int step = 1;
    if (count > HOT_KEYS_OF_COMMAND_MAX) {
        indexes = memory_alloc((size_t)count * sizeof(*indexes));
        command_keys(row, command->args, command->args_count, indexes, count);
        step = (count + HOT_KEYS_OF_COMMAND_MAX - 1) / HOT_KEYS_OF_COMMAND_MAX;
        first = (int)random_below(&worker->random, (uint64_t)step);
    }
    size_t found = 0;
    for (int i = first; i < count; i += step) {
        keys[found] = key_of(worker->node, run->connection->database, command->args[indexes[i]]);
        keys[found++].count = step;
    }
    if (indexes != few) {
        memory_free(indexes);
    }
    return found;
}

/* A script's keys count through the commands that it calls. OBJECT does not count, or `redis-cli
 * --hotkeys` would warm all keys that it asks for. */
static bool is_access(const struct hot_run *run) {
    const struct command_entry *entry = run->command->command;
    return entry->command->session == NULL && (run->connection->flags & CONNECTION_NO_TOUCH) == 0 &&
           (entry->parent == NULL || strcmp(entry->parent->command->name, "object") != 0);
}

static void add_sample(struct hot_keys *hot, uint32_t gap, const struct top_key *keys,
                       size_t count) {
    mutex_lock(&hot->mutex);
    for (size_t i = 0; i < count; i++) {
        struct top_key key = keys[i];
        key.count *= gap;
        hot->total += key.count;
        top_keys_add(hot->top, &key);
    }
    mutex_unlock(&hot->mutex);
}

/* Returns whether a read-only command has found the key. The key is looked up again, so commands
 * that are not sampled record nothing. MGET may have released the store. If that store is busy now,
 * the outcome is unknown. */
static enum traffic_outcome outcome_of_read(struct worker *worker, const struct top_key *key) {
    const struct node *node = worker->node;
    struct worker *owner = node->workers[node->keyspace->owners[key->slot]];
    const bool is_usable = (worker->locks.usable & worker_bit(owner)) != 0;
    if (!is_usable && !locks_begin_visit(worker, owner)) {
        return TRAFFIC_OTHER;
    }
    const bool exists = store_has(worker_store(owner), key->database, key->name, worker->now_ms);
    if (!is_usable) {
        locks_end_visit(worker, owner);
    }
    return exists ? TRAFFIC_HIT : TRAFFIC_MISS;
}

/* Returns whether the command was a hit or a miss for this key. GETEX, GETDEL and GETSET may have
 * changed the key, so their reply decides. */
static enum traffic_outcome outcome_of(struct worker *worker, const struct hot_run *run,
                                       const struct top_key *key) {
    const struct command *row = run->command->command->command;
    if ((row->flags & COMMAND_READONLY) != 0) {
        return outcome_of_read(worker, key);
    }
    const struct buffer *replies = &run->connection->reply.buffer;
    if (!span_starts_with(span_of_string(row->name), span_of_string("get")) ||
        run->reply_at + 1 >= replies->length) {
        return TRAFFIC_OTHER;
    }
    const char *reply = replies->bytes + run->reply_at;
    return reply[0] == '_' || reply[1] == '-' ? TRAFFIC_MISS : TRAFFIC_HIT;
}

/* Counts the sampled keys of a command for their patterns. */
static void add_traffic(struct worker *worker, const struct hot_run *run,
                        const struct top_key *keys, size_t count) {
    struct hot_keys *hot = worker->node->hot_keys;
    for (size_t i = 0; i < count; i++) {
        struct traffic_sample sample = {
            .key_hash = keys[i].hash,
            .requests = (uint64_t)keys[i].count * hot->samplers[worker->index].gap,
            .database = keys[i].database,
            .outcome = outcome_of(worker, run, &keys[i]),
        };
        key_pattern_of(keys[i].name, &sample.pattern);
        mutex_lock(&hot->mutex);
        pattern_traffic_add(hot->traffic, &sample, &worker->random);
        mutex_unlock(&hot->mutex);
    }
}

/* Returns the number of commands until the next sample. */
static uint32_t next_gap(struct sampler *sampler, struct random *random) {
    if (++sampler->samples >= HOT_KEYS_SAMPLES_PER_GAP && sampler->gap < HOT_KEYS_GAP_MAX) {
        sampler->gap *= 2;
        sampler->samples = 0;
    }
    return 1 + (uint32_t)random_below(random, 2 * (uint64_t)sampler->gap - 1);
}

void hot_keys_note(struct worker *worker, const struct hot_run *run) {
    struct hot_keys *hot = worker->node->hot_keys;
    if (hot == NULL) {
        return;
    }
    struct sampler *sampler = &hot->samplers[worker->index];
    struct top_key keys[HOT_KEYS_OF_COMMAND_MAX];
    const size_t count = find_keys(worker, run, keys);
    const bool is_tracking = hot_tracking_is_active(worker->node);
    if (!is_tracking || --sampler->left == 0) {
        if (count > 0 && is_access(run)) {
            add_sample(hot, sampler->gap, keys, count);
            add_traffic(worker, run, keys, count);
        }
        sampler->left = next_gap(sampler, &worker->random);
    }
    if (is_tracking) {
        hot_tracking_note(worker, run, keys, count);
    }
    worker->hot_countdown = is_tracking ? 1 : sampler->left;
}

/* ---- questions ---- */

/* OBJECT FREQ without an LFU policy. It is logarithmic and fits a byte, as Redis' counter does. */
static uint8_t frequency_of(void *context, const struct call *call, struct span name) {
    const struct node *node = ((const struct worker *)context)->node;
    struct hot_keys *hot = node->hot_keys;
    const struct top_key key = key_of(node, call->database, name);
    mutex_lock(&hot->mutex);
    const double count = top_keys_count(hot->top, &key);
    mutex_unlock(&hot->mutex);
    return (uint8_t)fmin(FREQUENCY_PER_DOUBLING * log2(1 + count), UINT8_MAX);
}

size_t hot_keys_list(struct hot_keys *hot, struct hot_key keys[HOT_KEYS_LISTED_MAX]) {
    struct top_key top[HOT_KEYS_LISTED_MAX];
    mutex_lock(&hot->mutex);
    const size_t found = top_keys_list(hot->top, top, HOT_KEYS_LISTED_MAX);
    size_t count = 0;
    /* A count of HOT_KEYS_FADE_SECONDS is one command a second. */
    for (; count < found && top[count].count >= HOT_KEYS_FADE_SECONDS; count++) {
        const struct top_key *key = &top[count];
        keys[count] = (struct hot_key){
            .length = key->name.length,
            .is_cut = key->is_cut,
            .database = key->database,
            .slot = key->slot,
            .per_second = key->count / HOT_KEYS_FADE_SECONDS,
            .share = key->count / hot->total,
        };
        memcpy(keys[count].name, key->name.bytes, key->name.length);
    }
    mutex_unlock(&hot->mutex);
    return count;
}

bool hot_key_is_readable(const struct hot_key *key, const struct user *user) {
    return permit_key_name(user, key->database, span_of(key->name, key->length), key->is_cut);
}

void hot_keys_copy_traffic(struct hot_keys *hot, struct pattern_traffic *copy) {
    mutex_lock(&hot->mutex);
    *copy = *hot->traffic;
    mutex_unlock(&hot->mutex);
}

/* ---- time ---- */

static void scale(struct hot_keys *hot, double factor) {
    mutex_lock(&hot->mutex);
    top_keys_scale(hot->top, factor);
    hot->total *= factor;
    mutex_unlock(&hot->mutex);
}

void hot_keys_forget(struct hot_keys *hot) {
    scale(hot, 0);
    mutex_lock(&hot->mutex);
    pattern_traffic_clear(hot->traffic);
    mutex_unlock(&hot->mutex);
}

void hot_keys_configure(struct worker *worker) {
    struct hot_keys *hot = worker->node->hot_keys;
    if (hot == NULL) {
        return;
    }
    hot->samplers[worker->index] = (struct sampler){.gap = 1, .left = 1};
    worker->hot_countdown = 1;
    worker->executor.environment.observer.context = worker;
    worker->executor.environment.observer.frequency = frequency_of;
}

void hot_keys_cron(struct worker *worker) {
    struct hot_keys *hot = worker->node->hot_keys;
    if (hot == NULL) {
        return;
    }
    hot_tracking_cron(worker);
    if (worker->housekeeping.runs % CRONS_PER_SECOND != 0) {
        return;
    }
    hot_keys_configure(worker);
    if (worker->index == 0) {
        scale(hot, 1 - 1.0 / HOT_KEYS_FADE_SECONDS);
        mutex_lock(&hot->mutex);
        pattern_traffic_age(hot->traffic);
        mutex_unlock(&hot->mutex);
    }
}
