#include "core/search/run/search_merge.h"

#include "base/compare.h"
#include "base/headroom.h"
#include "base/memory.h"
#include "core/search/run/index_report.h"
#include "core/search/run/search_output.h"
#include "core/search/run/search_part.h"
#include "core/search/run/search_question.h"

#define INVALID_PART "ERR A shard sent an invalid search result. Check the versions of all nodes"
#define LACKS_MEMORY                                                                               \
    "OOM The reply is too large for the available memory. Request less data at once"

/* The reply is written in pieces of this much work. Each piece frees its rows, and becomes a block
 * of the reply. */
constexpr int64_t PIECE_WORK = 8192;

struct search_merge {
    bool is_for_report; /* FT.INFO */
    enum search_kind kind;
    struct span *args; /* the client's, and then the two of the question */
    uint32_t args_count;
    char *bytes; /* of the client's arguments */
    struct buffer question;
    enum search_ask asked;
    bool has_counts; /* of all shards */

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

size_t search_merge_bytes(const struct search_merge *merge) {
    return sizeof(*merge) + memory_block_bytes(merge->args) + memory_block_bytes(merge->bytes) +
           merge->question.capacity + merge->counts_length * sizeof(*merge->counts) +
           (merge->request == nullptr ? 0 : search_output_bytes(&merge->output));
}

/* ---- questions ---- */

static void ask(struct search_merge *merge, enum search_ask kind) {
    merge->asked = kind;
    buffer_free(&merge->question);
    search_question_write(&merge->question, kind, merge->counts, merge->counts_length);
    if (kind == ASK_RESCAN) {
        page_window_write(&merge->output.window, &merge->question);
    }
}

void search_merge_allow_pages(struct search_merge *merge) {
    if (!merge->is_for_report) {
        ask(merge, ASK_SCAN);
    }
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
    search_output_init(&merge->output, merge->request, merge->asked != ASK_WHOLE);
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
    if (merge->counts_length != 0 && !merge->has_counts) {
        return PART_COUNTS;
    }
    return search_output_streams(&merge->output) ? PART_ROWS : PART_HITS;
}

static void add_scanned(struct search_merge *merge, const struct rank *rank,
                        const struct property *content) {
    struct hits *hits = &merge->output.hits;
    if (!hits_would_take(hits, rank)) {
        return;
    }
    struct hit *hit = hits_add(hits, rank);
    if (content->type == PROPERTY_TEXT || merge->request->selectors_count == 0) {
        hits_load(hits, hit, content->text);
    }
}

/* The shard has checked the hit's place. A score or distance that does not affect it can be new. */
static void add_fetched(struct hits *hits, const struct rank *rank, struct span content) {
    struct hit *hit = hits_find(hits, rank->key);
    if (hit != nullptr && !hit->is_loaded) {
        hit->rank.score = rank->score;
        hit->rank.distance = rank->distance;
        hits_load(hits, hit, content);
    }
}

static bool add_hits(struct search_merge *merge, struct span rest) {
    struct search_output *output = &merge->output;
    const bool is_fetch = merge->asked == ASK_FETCH;
    const bool needs_contents =
        is_fetch || merge->asked == ASK_WHOLE || page_window_is_last(&output->window);
    uint64_t total;
    if (!varint_read(&rest, &total)) {
        return false;
    }
    output->total += is_fetch ? 0 : total;
    while (rest.length != 0) {
        struct rank rank;
        struct property content;
        if (!hit_read(&rest, &rank, &content) ||
            (content.type == PROPERTY_NULL ? needs_contents
                                           : !search_output_accepts(output, content.text))) {
            return false;
        }
        if (is_fetch) {
            add_fetched(&output->hits, &rank, content.text);
        } else {
            add_scanned(merge, &rank, &content);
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
    if (merge->request == NULL || kind == PART_COUNTS) {
        return search_part_add_counts(answer, merge->counts, merge->counts_length);
    }
    /* A hit or a row can take more memory than it has bytes in the answer. */
    if (!headroom_fits(search_output_bytes(&merge->output) + 2 * answer.length)) {
        buffer_append_string(&merge->error, LACKS_MEMORY);
        return false;
    }
    return kind == PART_HITS ? add_hits(merge, answer)
                             : pipeline_add_part(merge->request->pipeline, answer);
}

void search_merge_add(struct search_merge *merge, struct span answer) {
    if (merge->error.length == 0 && !add_answer(merge, answer) && merge->error.length == 0) {
        buffer_append_string(&merge->error, INVALID_PART);
    }
}

/* Returns the index of the first hit of the page, from `i` on, that lacks its content. Returns the
 * page's end if there is none. */
static size_t find_unloaded(const struct search_output *output, size_t i) {
    const size_t end = search_output_end(output);
    while (i < end && output->hits.items[i]->is_loaded) {
        i++;
    }
    return SMALLER(i, end);
}

static enum search_round end_hits_round(struct search_merge *merge) {
    struct search_output *output = &merge->output;
    int64_t work_left = SEARCH_WORK_UNLIMITED;
    const bool is_sorted = hits_sort(&output->hits, merge->request->order, &work_left);
    ASSERT(is_sorted);
    const size_t end = search_output_end(output);
    size_t missing = find_unloaded(output, search_output_first(output));
    if (missing == end) {
        return SEARCH_ROUND_LAST;
    }
    if (merge->asked == ASK_FETCH) {
        search_output_widen(output);
        hits_keep_unique(&output->hits, (uintptr_t)merge);
        ask(merge, ASK_RESCAN);
        return SEARCH_ROUND_NEXT;
    }
    ask(merge, ASK_FETCH);
    for (; missing < end; missing = find_unloaded(output, missing + 1)) {
        hit_write(&merge->question, &output->hits.items[missing]->rank, nullptr);
    }
    return SEARCH_ROUND_NEXT;
}

enum search_round search_merge_end_round(struct search_merge *merge) {
    if (merge->has_diverged) {
        return SEARCH_ROUND_DIVERGED;
    }
    if (merge->error.length == 0 && merge->definition == NULL) {
        buffer_append_string(&merge->error, INVALID_PART);
    }
    if (merge->error.length != 0) {
        return SEARCH_ROUND_LAST;
    }
    if (expected_kind(merge) == PART_COUNTS) {
        merge->has_counts = true;
        ask(merge, merge->asked);
        return SEARCH_ROUND_NEXT;
    }
    return expected_kind(merge) == PART_HITS ? end_hits_round(merge) : SEARCH_ROUND_LAST;
}

void search_merge_reply(struct search_merge *merge, struct reply *reply) {
    if (merge->error.length != 0) {
        reply_error_format(reply, "%.*s", (int)merge->error.length, merge->error.bytes);
    } else if (merge->is_for_report) {
        index_report_reply(merge->definition, merge->counts, &merge->failure, reply);
    } else {
        while (!search_output_write(&merge->output, reply->protocol, &(int64_t){PIECE_WORK})) {
        }
        search_output_reply(&merge->output, reply);
    }
}
