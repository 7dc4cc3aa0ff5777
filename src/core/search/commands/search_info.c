/* FT.INFO. It helps to settle the index for a short time, so that a small index reports its
 * documents right after FT.CREATE. It does not wait for a large one.
 *
 * For a user who may not read all of the index's keys, it waits, and counts the readable documents
 * row by row. The other metrics are 0 then, and no failure is shown, because they would tell of the
 * other keys.
 */
#include "base/memory.h"
#include "core/search/commands/named_index.h"
#include "core/search/commands/search_read.h"
#include "core/search/index/matcher.h"
#include "core/search/run/index_report.h"
#include "core/search/run/search_host.h"
#include "core/search/run/search_merge.h"
#include "core/search/run/search_part.h"

/* FT.INFO spends at most this much work on settling, which is about 20 ms ... */
#define SETTLING_WORK 2000000
/* ... and each run counts for at least this much. */
#define SETTLING_RUN_WORK_MIN 10000
#define BLOCK_ROWS 256
#define ROW_WORK 8

/* The state between runs. */
struct progress {
    uint64_t serials; /* their sum over all stores */
    int64_t began_ms;
    int64_t settling_work_left;
    /* The count of readable documents. */
    uint32_t store;
    uint32_t cursor;
    uint64_t documents;
};

static struct search_index *index_in(const struct call *call, uint32_t store) {
    return search_index_find(call->environment->keyspace->stores[store], call->database,
                             call->args[1]);
}

/* Returns whether all stores are settled, or the work for that is used up. */
static bool settle_briefly(const struct call *call, struct progress *progress) {
    struct search_host *host = call->environment->search_host;
    const int64_t work = host->work_left < progress->settling_work_left
                             ? host->work_left
                             : progress->settling_work_left;
    int64_t left = work;
    bool is_settled = true;
    for (uint32_t i = 0; i < call->environment->keyspace->store_count && is_settled; i++) {
        is_settled = search_index_settle(index_in(call, i), progress->began_ms, &left);
    }
    const int64_t used = work - left;
    host->work_left -= used;
    progress->settling_work_left -= used < SETTLING_RUN_WORK_MIN ? SETTLING_RUN_WORK_MIN : used;
    return is_settled || progress->settling_work_left <= 0 || !host->may_pause;
}

/* Counts the readable rows of a settled index. Returns false if the work ran out first. */
static bool count_rows(struct search_host *host, const struct search_index *index,
                       struct progress *progress) {
    struct query_node all = {.op = QUERY_ALL, .subtree_count = 1};
    const struct query query = {.nodes = &all, .nodes_count = 1};
    struct matcher *matcher = matcher_new(&query, search_index_definition(index));
    matcher_attach(matcher, index);
    do {
        uint32_t rows[BLOCK_ROWS];
        const size_t count =
            matcher_next(matcher, &progress->cursor, rows, BLOCK_ROWS, &host->work_left);
        for (size_t i = 0; i < count; i++) {
            progress->documents += search_host_may_read(host, search_row_key(index, rows[i]));
        }
        host->work_left -= (int64_t)count * ROW_WORK;
    } while (progress->cursor != MATCHER_END && host->work_left > 0);
    matcher_free(matcher);
    return progress->cursor == MATCHER_END;
}

static bool count_readable(const struct call *call, struct progress *progress) {
    struct search_host *host = call->environment->search_host;
    for (; progress->store < call->environment->keyspace->store_count; progress->store++) {
        struct search_index *index = index_in(call, progress->store);
        if (!search_host_settle(host, index, progress->began_ms) ||
            !count_rows(host, index, progress)) {
            return false;
        }
        progress->cursor = 0;
    }
    return true;
}

static void add_statistics(const struct call *call, uint64_t *sums) {
    struct index_statistics statistics = {0};
    for (uint32_t i = 0; i < call->environment->keyspace->store_count; i++) {
        search_index_count(index_in(call, i), &statistics);
    }
    sums[SUM_DOCUMENTS] = statistics.documents;
    sums[SUM_TERMS] = statistics.terms;
    sums[SUM_RECORDS] = statistics.records;
    sums[SUM_FAILURES] = statistics.failures;
    sums[SUM_BYTES] = statistics.bytes;
    sums[SUM_VECTOR_BYTES] = statistics.vector_bytes;
    sums[SUM_KEYS_TO_SCAN] = statistics.keys_to_scan;
    sums[SUM_PAUSED] = statistics.paused;
    sums[SUM_KEYS] = keyspace_keys(call->environment->keyspace, call->database);
}

static struct index_failure last_failure(const struct call *call) {
    struct index_failure latest = {0};
    for (uint32_t i = 0; i < call->environment->keyspace->store_count; i++) {
        const struct index_failure failure = search_index_last_failure(index_in(call, i));
        latest = index_failure_supersedes(&failure, &latest) ? failure : latest;
    }
    return latest;
}

static void reply_sums(struct call *call, const struct index_definition *definition,
                       const uint64_t *sums, const struct index_failure *failure) {
    if (!search_is_part(call->args, call->args_count)) {
        index_report_reply(definition, sums, failure, call->reply);
        return;
    }
    struct buffer part = BUFFER_EMPTY;
    search_part_begin(&part, PART_SUMS, definition);
    search_part_write_failure(&part, failure);
    search_part_write_counts(&part, sums, INDEX_SUMS);
    reply_bulk(call->reply, buffer_span(&part));
    buffer_free(&part);
}

/* Returns the state of the earlier runs, or a new one if the index has been replaced. */
static struct progress resume(const struct call *call) {
    const struct progress *earlier = call->environment->search_host->state;
    struct progress progress = {.began_ms = call->now_ms, .settling_work_left = SETTLING_WORK};
    for (uint32_t i = 0; i < call->environment->keyspace->store_count; i++) {
        progress.serials += search_index_serial(index_in(call, i));
    }
    return earlier != NULL && earlier->serials == progress.serials ? *earlier : progress;
}

static void ft_info(struct call *call) {
    struct search_host *host = call->environment->search_host;
    if (call->args_count != (search_is_part(call->args, call->args_count) ? 4 : 2)) {
        call_reply_wrong_arity(call);
        return;
    }
    const struct index_definition *definition = search_named_definition(call, call->args[1]);
    if (definition == NULL) {
        return;
    }
    struct progress progress = resume(call);
    const bool is_confined = search_host_confines(host, definition);
    if (!(is_confined ? count_readable(call, &progress) : settle_briefly(call, &progress))) {
        memory_free(host->state);
        search_host_pause(host, memory_copy(&progress, sizeof(progress)), memory_free);
        return;
    }
    uint64_t sums[INDEX_SUMS] = {[SUM_DOCUMENTS] = progress.documents};
    struct index_failure failure = {0};
    if (!is_confined) {
        failure = last_failure(call);
        add_statistics(call, sums);
    }
    reply_sums(call, definition, sums, &failure);
}

const struct command search_info_commands[] = {
    {
        .name = "ft.info",
        .arity = -2,
        .flags = COMMAND_READONLY | COMMAND_GATHERS,
        .rules = RULE_SEARCHES,
        .categories = CATEGORY_SEARCH,
        .run = ft_info,
        .group = "search",
        .since = "8.0.0",
        .complexity = "O(N) where N is the number of fields, or of documents for a user who may "
                      "not read all of them",
        .summary = "Returns the definition and the metrics of a search index.",
        .syntax = "index(string)",
    },
    {.name = NULL},
};
