#include "node/server/info/survey.h"

#include "base/io/clock.h"
#include "base/memory.h"
#include "base/units.h"
#include "node/cluster/cluster_answers.h"
#include "node/config/data_folder.h"
#include "node/server/info/info.h"
#include "node/worker/slots/store_task.h"

#define PATIENCE_US ((int64_t)SURVEY_PATIENCE_MS * US_PER_MS)

/* The figures of one worker and its store. */
struct report {
    struct tally tally;
    struct buffer line; /* of INFO workers */
};

/* The surveyor's question to one worker. While it is open, `cursor` and `fresh` belong to the
 * worker. */
struct question {
    struct store_task task;
    struct surveyor *surveyor;
    struct tally_cursor cursor;
    struct report fresh;
    atomic_bool is_answered;
    int64_t asked_us; /* 0: it is not open */
    struct report last;
    struct post description; /* asks the worker to describe the node */
    atomic_bool is_posted;   /* that post is in the worker's mailbox */
};

enum stage { STAGE_IDLE, STAGE_TALLY, STAGE_DESCRIBE };

struct surveyor {
    struct server *server;
    struct loop *loop;
    struct loop_timer timer;
    atomic_bool has_ended;
    enum stage stage;
    bool groups_clients;        /* in this survey */
    struct question *describer; /* the question that was answered last in this survey, or NULL */
    /* While a description is asked for, `draft` belongs to the thread that clears is_offered. */
    atomic_bool is_offered;
    int64_t description_asked_us; /* 0: none is */
    atomic_bool is_described;
    struct survey draft;
    struct survey newest;
    uint32_t worker_count;
    struct question questions[];
};

static void report_free(struct report *report) {
    tally_free(&report->tally);
    buffer_free(&report->line);
}

static void survey_free(struct survey *survey) {
    buffer_free(&survey->info);
    tally_free(&survey->tally);
    map_return(survey->map);
    memory_free(survey->peers);
    memset(survey, 0, sizeof(*survey));
}

/* ---- on the workers ---- */

static bool answer_step(struct store_task *task) {
    struct question *question = (struct question *)task;
    if (atomic_load(&question->surveyor->has_ended)) {
        return false;
    }
    if (tally_step(&question->fresh.tally, task->worker, &question->cursor)) {
        return true;
    }
    info_append_worker(&question->fresh.line, task->worker);
    atomic_store(&question->is_answered, true);
    loop_wake(question->surveyor->loop);
    return false;
}

static void append_option(void *context, struct span name, struct span value) {
    buffer_format(context, SURVEY_OPTION_PREFIX "%.*s:%.*s\r\n", (int)name.length, name.bytes,
                  (int)value.length, value.bytes);
}

static void describe_cluster(struct survey *survey, struct cluster_seat *seat) {
    cluster_answers_append_info(seat, &survey->info);
    survey->map = map_borrow(seat->face.map);
    survey->myself = seat->face.myself;
    mutex_lock(&seat->mutex);
    survey->peers = memory_copy(seat->peers, survey->map->nodes_count * sizeof(*seat->peers));
    mutex_unlock(&seat->mutex);
}

/* Adds what only a worker may read, because it changes under a stop. */
static void describe_node(struct survey *survey, struct server *server) {
    static const struct span options[] = {
        SPAN_LITERAL("appendonly"), SPAN_LITERAL("appendfsync"),      SPAN_LITERAL("save"),
        SPAN_LITERAL("maxmemory"),  SPAN_LITERAL("maxmemory-policy"), SPAN_LITERAL("write-quorum"),
    };
    struct node *node = &server->node;
    info_append_surveyed(&survey->info, server, &survey->tally);
    if (survey_field(survey, "db0").bytes == NULL) {
        /* A graph of an empty node is to show 0, not a gap. */
        info_text(&survey->info, "db0", "keys=0,expires=0,avg_ttl=0");
    }
    config_get(server->config, options, sizeof(options) / sizeof(options[0]), append_option,
               &survey->info);
    survey->percentiles = node->options->latency_tracking_info_percentiles;
    saving_file_name(server->options->server.dbfilename, survey->snapshot_name);
    if (server->seat != NULL) {
        describe_cluster(survey, server->seat);
    }
}

/* Completes the draft, unless the surveyor has taken it back or another worker has it. */
static void describe(struct worker *worker, struct post *post) {
    struct question *question = LIST_ENTRY(post, struct question, description);
    struct surveyor *surveyor = question->surveyor;
    atomic_store(&question->is_posted, false);
    if (!atomic_load(&surveyor->has_ended) && atomic_exchange(&surveyor->is_offered, false)) {
        describe_node(&surveyor->draft, worker->node->server);
        atomic_store(&surveyor->is_described, true);
        loop_wake(surveyor->loop);
    }
}

/* ---- on the surveyor's thread ---- */

struct surveyor *surveyor_new(struct server *server, struct loop *loop) {
    const uint32_t count = server->node.worker_count;
    struct surveyor *surveyor =
        memory_alloc_zeroed(sizeof(*surveyor) + count * sizeof(surveyor->questions[0]));
    surveyor->server = server;
    surveyor->loop = loop;
    surveyor->worker_count = count;
    for (uint32_t i = 0; i < count; i++) {
        surveyor->questions[i].surveyor = surveyor;
        surveyor->questions[i].description.run = describe;
        store_task_init(&surveyor->questions[i].task, server->node.workers[i], answer_step);
    }
    return surveyor;
}

void surveyor_end(struct surveyor *surveyor) {
    atomic_store(&surveyor->has_ended, true);
    loop_timer_stop(surveyor->loop, &surveyor->timer);
}

void surveyor_free(struct surveyor *surveyor) {
    for (uint32_t i = 0; i < surveyor->worker_count; i++) {
        report_free(&surveyor->questions[i].fresh);
        report_free(&surveyor->questions[i].last);
    }
    survey_free(&surveyor->draft);
    survey_free(&surveyor->newest);
    memory_free(surveyor);
}

bool surveyor_is_idle(const struct surveyor *surveyor) {
    return surveyor->stage == STAGE_IDLE;
}

const struct survey *surveyor_newest(const struct surveyor *surveyor) {
    return &surveyor->newest;
}

static void wake(void *context) {
    (void)context;
}

/* The timer ends the loop's waits, so that a step sees when the patience is over. */
static void enter(struct surveyor *surveyor, enum stage stage) {
    const uint64_t period_ms = SURVEY_PATIENCE_MS / 10;
    surveyor->stage = stage;
    if (stage == STAGE_IDLE) {
        loop_timer_stop(surveyor->loop, &surveyor->timer);
    } else {
        loop_timer_start(surveyor->loop, &surveyor->timer, period_ms, period_ms, wake, NULL);
    }
}

/* Takes in the workers' answers. Returns true if the patience for one of the others is not over. */
static bool collect_reports(struct surveyor *surveyor, int64_t now_us) {
    bool waits = false;
    for (uint32_t i = 0; i < surveyor->worker_count; i++) {
        struct question *question = &surveyor->questions[i];
        if (atomic_exchange(&question->is_answered, false)) {
            report_free(&question->last);
            question->last = question->fresh;
            question->fresh = (struct report){.line = BUFFER_EMPTY};
            question->asked_us = 0;
            surveyor->describer = question;
        }
        waits |= question->asked_us != 0 && now_us - question->asked_us < PATIENCE_US;
    }
    return waits;
}

/* The same for the description. */
static bool collect_description(struct surveyor *surveyor, int64_t now_us) {
    if (atomic_exchange(&surveyor->is_described, false)) {
        survey_free(&surveyor->newest);
        surveyor->newest = surveyor->draft;
        memset(&surveyor->draft, 0, sizeof(surveyor->draft));
        surveyor->description_asked_us = 0;
    }
    return surveyor->description_asked_us != 0 &&
           now_us - surveyor->description_asked_us < PATIENCE_US;
}

void surveyor_begin(struct surveyor *surveyor, bool groups_clients) {
    ASSERT(surveyor->stage == STAGE_IDLE);
    const int64_t now_us = clock_monotonic_us();
    collect_reports(surveyor, now_us); /* Late answers to the last survey. */
    surveyor->describer = NULL;
    surveyor->groups_clients = groups_clients;
    for (uint32_t i = 0; i < surveyor->worker_count; i++) {
        struct question *question = &surveyor->questions[i];
        if (question->asked_us == 0) {
            question->asked_us = now_us;
            question->cursor = (struct tally_cursor){.groups_clients = groups_clients};
            store_task_wake(&question->task);
        }
    }
    enter(surveyor, STAGE_TALLY);
}

/* Takes back a draft that no worker has begun. The worker that was asked may have started a long
 * script after its tally, and the other workers' figures must not wait for that script. */
static void withdraw_description(struct surveyor *surveyor) {
    if (atomic_exchange(&surveyor->is_offered, false)) {
        survey_free(&surveyor->draft);
        surveyor->description_asked_us = 0;
    }
}

/* Adds up the tallies in the draft, and asks the describer to complete the draft. */
static void ask_description(struct surveyor *surveyor, int64_t now_us) {
    struct survey *draft = &surveyor->draft;
    draft->taken_us = now_us;
    draft->has_clients = surveyor->groups_clients;
    for (uint32_t i = 0; i < surveyor->worker_count; i++) {
        const struct report *report = &surveyor->questions[i].last;
        tally_merge(&draft->tally, &report->tally);
        buffer_append_span(&draft->info, buffer_span(&report->line));
    }
    tally_settle(&draft->tally);
    draft->hot_keys_count = hot_keys_list(surveyor->server->node.hot_keys, draft->hot_keys);
    surveyor->description_asked_us = now_us;
    atomic_store(&surveyor->is_offered, true);
    if (!atomic_exchange(&surveyor->describer->is_posted, true)) {
        worker_post(surveyor->describer->task.worker, &surveyor->describer->description);
    }
}

bool surveyor_step(struct surveyor *surveyor) {
    const int64_t now_us = clock_monotonic_us();
    if (surveyor->stage == STAGE_TALLY && !collect_reports(surveyor, now_us)) {
        collect_description(surveyor, now_us); /* A late one. */
        if (surveyor->describer != NULL) {
            withdraw_description(surveyor);
        }
        if (surveyor->describer != NULL && surveyor->description_asked_us == 0) {
            ask_description(surveyor, now_us);
        }
        enter(surveyor, STAGE_DESCRIBE);
    }
    if (surveyor->stage != STAGE_DESCRIBE || collect_description(surveyor, now_us)) {
        return false;
    }
    for (uint32_t i = 0; i < surveyor->worker_count; i++) {
        const int64_t asked_us = surveyor->questions[i].asked_us;
        surveyor->newest.silent_ms[i] = asked_us == 0 ? 0 : (now_us - asked_us) / US_PER_MS;
    }
    enter(surveyor, STAGE_IDLE);
    return true;
}

/* ---- reading ---- */

int64_t survey_stuck_ms(const struct survey *survey) {
    int64_t stuck_ms = 0;
    for (size_t i = 0; i < KEYSPACE_STORES_MAX; i++) {
        stuck_ms = survey->silent_ms[i] > stuck_ms ? survey->silent_ms[i] : stuck_ms;
    }
    return stuck_ms;
}

struct span survey_field(const struct survey *survey, const char *name) {
    return info_find(buffer_span(&survey->info), name);
}

struct health_facts survey_health_facts(const struct survey *survey, struct disk_space disk) {
    return (struct health_facts){
        .info = buffer_span(&survey->info),
        .map = survey->map,
        .myself = survey->myself,
        .stuck_ms = survey_stuck_ms(survey),
        .disk_size_bytes = disk.size_bytes,
        .disk_free_bytes = disk.free_bytes,
    };
}
