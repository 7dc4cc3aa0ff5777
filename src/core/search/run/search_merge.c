#include "core/search/run/search_merge.h"

#include "base/headroom.h"
#include "base/memory.h"
#include "core/search/run/index_report.h"
#include "core/search/run/search_output.h"
#include "core/search/run/search_part.h"

#define INVALID_PART "ERR A shard sent an invalid search result. Check the versions of all nodes"
#define LACKS_MEMORY                                                                               \
    "OOM The reply is too large for the available memory. Request less data at once"

struct search_merge {
    bool is_for_report; /* FT.INFO */
    enum search_kind kind;
    struct span *args; /* the client's, and then the two of the question */
    uint32_t args_count;
    char *bytes; /* of the client's arguments */
    struct buffer question;

    /* From the first answer. */
    struct index_definition *definition;
    struct search_request *request; /* NULL for FT.INFO */
    struct search_output output;

    uint64_t *counts; /* for scores or for FT.INFO */
    size_t counts_length;
    struct index_failure failure; /* for FT.INFO: the latest of all shards */
    char *failure_bytes;          /* its strings */
    bool has_diverged;
    struct buffer error;
};

struct search_merge *search_merge_new(const char *command, const struct span *args,
                                      uint32_t args_count) {
    struct search_merge *merge = memory_alloc_zeroed(sizeof(*merge));
    merge->is_for_report = strcmp(command, "ft.info") == 0;
    merge->kind = strcmp(command, "ft.aggregate") == 0 ? SEARCH_AGGREGATE : SEARCH_DOCUMENTS;
    size_t bytes = 1;
    for (uint32_t i = 0; i < args_count; i++) {
        bytes += args[i].length;
    }
    merge->args = memory_alloc(((size_t)args_count + 2) * sizeof(struct span));
    merge->args_count = args_count;
    char *place = merge->bytes = memory_alloc(bytes);
    for (uint32_t i = 0; i < args_count; place += args[i++].length) {
        if (args[i].length != 0) {
            memcpy(place, args[i].bytes, args[i].length);
        }
        merge->args[i] = span_of(place, args[i].length);
    }
    return merge;
}

void search_merge_free(struct search_merge *merge) {
    if (merge->request != NULL) {
        search_output_free(&merge->output);
        search_request_free(merge->request);
    }
    if (merge->definition != NULL) {
        index_definition_release(merge->definition);
    }
    buffer_free(&merge->question);
    buffer_free(&merge->error);
    memory_free(merge->failure_bytes);
    memory_free(merge->counts);
    memory_free(merge->bytes);
    memory_free(merge->args);
    memory_free(merge);
}

const struct span *search_merge_question(struct search_merge *merge, uint32_t *args_count) {
    merge->args[merge->args_count] = span_of_string(SEARCH_PART_WORD);
    merge->args[merge->args_count + 1] =
        merge->question.length == 0 ? span_of_string("") : buffer_span(&merge->question);
    *args_count = merge->args_count + 2;
    return merge->args;
}

/* ---- answers ---- */

/* Parses the definition and the request. Returns false if that fails. */
static bool prepare(struct search_merge *merge, struct span source) {
    if (merge->args_count < (merge->is_for_report ? 2 : 3)) {
        return false;
    }
    merge->definition = index_definition_parse(merge->args[1], source, &merge->error);
    if (merge->definition == NULL) {
        return false;
    }
    if (merge->is_for_report) {
        return true;
    }
    const struct search_arguments arguments = {
        .kind = merge->kind, .args = merge->args, .args_count = merge->args_count};
    merge->request = search_request_parse(&arguments, merge->definition, &merge->error);
    if (merge->request == NULL) {
        return false;
    }
    search_output_init(&merge->output, merge->request);
    merge->output.may_seal = true;
    hits_keep_unique(&merge->output.hits, (uintptr_t)merge);
    return true;
}

/* Makes room for the counts that all shards send. The first answer tells whether a search has any,
 * and how many. */
static void expect_counts(struct search_merge *merge, uint64_t kind, struct span first) {
    merge->counts_length = merge->is_for_report ? INDEX_SUMS : 0;
    for (uint64_t count;
         !merge->is_for_report && kind == PART_COUNTS && varint_read(&first, &count);) {
        merge->counts_length++;
    }
    merge->counts = memory_alloc_zeroed((merge->counts_length + 1) * sizeof(uint64_t));
}

/* Returns the kind of the answers in this round. */
static enum part_kind expected_kind(const struct search_merge *merge) {
    if (merge->is_for_report) {
        return PART_SUMS;
    }
    if (merge->counts_length != 0 && merge->question.length == 0) {
        return PART_COUNTS;
    }
    return search_request_streams(merge->request) ? PART_ROWS : PART_HITS;
}

static bool add_hits(struct search_output *output, struct span rest) {
    uint64_t total;
    if (!varint_read(&rest, &total)) {
        return false;
    }
    output->total += total;
    while (rest.length != 0) {
        struct rank rank;
        struct span content;
        if (!hit_read(&rest, &rank, &content) || !search_output_accepts(output, content)) {
            return false;
        }
        if (hits_would_take(&output->hits, &rank)) {
            hits_load(&output->hits, hits_add(&output->hits, &rank), content);
        }
    }
    return true;
}

/* Takes the failure off an answer to FT.INFO, and keeps it if it is the latest. Returns false if it
 * is invalid. */
static bool take_failure(struct search_merge *merge, struct span *rest) {
    const struct span whole = *rest;
    struct index_failure failure;
    if (!search_part_read_failure(rest, &failure)) {
        return false;
    }
    if (!index_failure_supersedes(&failure, &merge->failure)) {
        return true;
    }
    const size_t length = whole.length - rest->length;
    memory_free(merge->failure_bytes);
    merge->failure_bytes = memory_copy(whole.bytes, length);
    struct span copy = span_of(merge->failure_bytes, length);
    return search_part_read_failure(&copy, &merge->failure);
}

/* Returns false if the answer is invalid, or does not fit in memory. */
static bool add_answer(struct search_merge *merge, struct span answer) {
    uint64_t kind;
    struct span source;
    if (!varint_read(&answer, &kind) || !varint_read_span(&answer, &source) ||
        (merge->definition == NULL && !prepare(merge, source))) {
        return false;
    }
    if (merge->counts == NULL) {
        expect_counts(merge, kind, answer);
    }
    if (!span_equal(source, merge->definition->source)) {
        merge->has_diverged = true;
        return true;
    }
    if (kind != expected_kind(merge) || (kind == PART_SUMS && !take_failure(merge, &answer))) {
        return false;
    }
    /* An answer is kept once, and copied once more for the reply. */
    if (merge->request != NULL &&
        !headroom_fits(search_output_bytes(&merge->output) + 2 * answer.length)) {
        buffer_append_string(&merge->error, LACKS_MEMORY);
        return false;
    }
    if (kind == PART_HITS) {
        return add_hits(&merge->output, answer);
    }
    return kind == PART_ROWS ? pipeline_add_part(merge->request->pipeline, answer)
                             : search_part_add_counts(answer, merge->counts, merge->counts_length);
}

void search_merge_add(struct search_merge *merge, struct span answer) {
    if (merge->error.length == 0 && !add_answer(merge, answer) && merge->error.length == 0) {
        buffer_append_string(&merge->error, INVALID_PART);
    }
}

enum search_round search_merge_end_round(struct search_merge *merge) {
    if (merge->has_diverged) {
        return SEARCH_ROUND_DIVERGED;
    }
    if (merge->error.length == 0 && merge->definition == NULL) {
        buffer_append_string(&merge->error, INVALID_PART);
    }
    if (merge->error.length != 0 || expected_kind(merge) != PART_COUNTS) {
        return SEARCH_ROUND_LAST;
    }
    search_part_write_counts(&merge->question, merge->counts, merge->counts_length);
    return SEARCH_ROUND_NEXT;
}

void search_merge_reply(struct search_merge *merge, struct reply *reply) {
    if (merge->error.length != 0) {
        reply_error_format(reply, "%.*s", (int)merge->error.length, merge->error.bytes);
    } else if (merge->is_for_report) {
        index_report_reply(merge->definition, merge->counts, &merge->failure, reply);
    } else {
        int64_t work_left = SEARCH_WORK_UNLIMITED;
        const bool is_done = hits_sort(&merge->output.hits, merge->request->order, &work_left) &&
                             search_output_write(&merge->output, reply->protocol, &work_left);
        ASSERT(is_done);
        search_output_reply(&merge->output, reply);
    }
}
