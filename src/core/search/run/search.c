#include "core/search/run/search.h"

#include "base/memory.h"
#include "core/search/run/search_part.h"
#include "core/search/run/search_state.h"

/* The work between two checks of TIMEOUT in a transaction or a script. */
constexpr int64_t TIMED_WORK = 20000;

static void search_free(void *state) {
    struct search *search = state;
    search_output_free(&search->output);
    row_reader_free(&search->reader);
    if (search->probe != nullptr) {
        vector_probe_free(search->probe);
    }
    aggregate_page_free(search->page);
    matcher_free(search->matcher);
    search_request_free(search->request);
    memory_free(search->counts);
    memory_free(search->block);
    memory_free(search);
}

static size_t state_bytes(const struct search *search) {
    return search->fixed_bytes + search_result_bytes(search) + matcher_bytes(search->matcher) +
           aggregate_page_bytes(search->page) + search->block_capacity * sizeof(*search->block);
}

/* ---- the reply ---- */

static bool write_output(struct search *search) {
    const bool is_done = search_output_write(&search->output, search->call->reply->protocol,
                                             &search->host->work_left);
    if (!search_check_memory(search) || !is_done) {
        return false;
    }
    search->phase = PHASE_REPLY;
    return true;
}

static bool send_reply(struct search *search) {
    if (!search_has_all_stores(search)) {
        return false;
    }
    search_output_reply(&search->output, search->call->reply);
    search->phase = PHASE_END;
    return true;
}

/* ---- runs ---- */

/* Continues the search until it ends, or the run has to end. */
static void run_phases(struct search *search) {
    static bool (*const phases[PHASE_END])(struct search * search) = {
        [PHASE_COUNT] = search_count, [PHASE_FIND] = search_find, [PHASE_SCAN] = search_scan,
        [PHASE_SORT] = search_sort,   [PHASE_LOAD] = search_load, [PHASE_WRITE] = write_output,
        [PHASE_REPLY] = send_reply,
    };
    while (!search->is_stale && search->phase != PHASE_END && phases[search->phase](search)) {
    }
}

/* Runs a search that may not pause until it ends, or until its TIMEOUT. The time begins once its
 * indexes are up to date, and nothing can change them afterward. */
static void run_timed(struct search *search) {
    struct search_host *host = search->host;
    struct row_source sources[KEYSPACE_STORES_MAX];
    if (!search_settle_all(search, sources)) {
        return;
    }
    const int64_t began_us = host->clock_us();
    do {
        host->work_left = TIMED_WORK;
        run_phases(search);
    } while (search->phase != PHASE_END &&
             !search_has_timed_out(host->timeout_ms, host->clock_us() - began_us));
    if (search->phase != PHASE_END) {
        reply_error(search->call->reply, SEARCH_TIMEOUT_ERROR);
        search->phase = PHASE_END;
    }
}

void search_resume(struct call *call) {
    struct search_host *host = call->environment->search_host;
    struct search *search = host->state;
    search->call = call;
    search->host = host;
    host->timeout_ms = search->request->timeout_ms;
    search->is_stale =
        search->has_paused &&
        search->checks_keys != search_host_confines(host, search->request->definition);
    search->awaited_count = 0;
    if (!host->may_pause && host->timeout_ms != 0 && host->clock_us != nullptr) {
        run_timed(search);
    } else {
        run_phases(search);
    }
    if (search->is_stale) {
        search_free(search);
        search_host_pause(host, nullptr, nullptr);
    } else if (search->phase != PHASE_END) {
        const bool needs_all = search->phase == PHASE_FIND || search->phase == PHASE_LOAD ||
                               search->phase == PHASE_REPLY;
        search->has_paused = true;
        search_host_pause(host, search, search_free);
        host->next_stores = needs_all ? 0 : UINT64_C(1) << search->store;
        host->state_bytes = state_bytes(search);
        host->reply_bytes = search_output_reply_bytes(&search->output);
    }
}

/* Estimates the memory of the parsed request. It keeps most bytes of the arguments once. */
static size_t request_bytes(const struct search_request *request,
                            const struct search_arguments *arguments) {
    size_t bytes = sizeof(*request) + request->query->nodes_count * sizeof(struct query_node) +
                   request->selectors_count * sizeof(struct value_selector);
    for (uint32_t i = 0; i < arguments->args_count; i++) {
        bytes += arguments->args[i].length;
    }
    return bytes;
}

static struct search *search_new(struct call *call, struct search_request *request, bool may_page) {
    const uint32_t store_count = call->environment->keyspace->store_count;
    const struct vector_clause *clause = &request->query->vector;
    struct search *search = memory_alloc(sizeof(*search) + store_count * sizeof(uint64_t));
    *search = (struct search){
        .request = request,
        .matcher = matcher_new(request->query, request->definition),
        .reader = {.request = request, .began_ms = call->now_ms},
        .phase = PHASE_SCAN,
        .checked_bytes = REPLY_UNCHECKED_BYTES,
        .checks_keys = search_host_confines(call->environment->search_host, request->definition),
        .call = call,
    };
    search->fixed_bytes = memory_block_bytes(search);
    search_output_init(&search->output, request, may_page);
    search->page = search->output.is_paged ? aggregate_page_new(request) : nullptr;
    search->output.may_seal = call->environment->search_host->may_pause;
    if (clause->kind != VECTOR_CLAUSE_NONE) {
        search->probe = vector_probe_new(&request->definition->fields[clause->field].vector,
                                         clause->vector, clause->kind == VECTOR_CLAUSE_KNN);
        search->fixed_bytes += memory_block_bytes(search->probe);
    }
    if (request->needs_scores && matcher_counts_length(search->matcher) != 0) {
        search->counts =
            memory_alloc_zeroed(matcher_counts_length(search->matcher) * sizeof(uint64_t));
        search->fixed_bytes += memory_block_bytes(search->counts);
        search->phase = PHASE_COUNT;
    }
    for (uint32_t i = 0; i < store_count; i++) {
        search->serials[i] = search_index_serial(search_index_in(search, i));
    }
    return search;
}

/* Returns false if an entry node's question does not suit the request. */
static bool take_question(struct search *search, const struct search_question *question) {
    struct search_output *output = &search->output;
    output->is_part = true;
    output->sends_spare_hits = question->kind == ASK_SCAN || question->kind == ASK_RESCAN;
    search->asked = question->kind;
    if (question->counts.length != 0) {
        search->phase = PHASE_SCAN;
        if (search->counts == nullptr ||
            !search_part_add_counts(question->counts, search->counts,
                                    matcher_counts_length(search->matcher))) {
            return false;
        }
    }
    if (question->kind == ASK_WHOLE || question->kind == ASK_SCAN) {
        return question->rest.length == 0;
    }
    if (search->phase != PHASE_SCAN || search_output_streams(output)) {
        return false;
    }
    if (question->kind == ASK_FETCH) {
        search->named_bytes = question->rest.length;
        search->phase = PHASE_FIND;
    } else if (!page_window_read(&output->window, question->rest)) {
        return false;
    }
    search_output_restart(output);
    return true;
}

void search_begin(struct call *call, enum search_kind kind, struct index_definition *definition) {
    struct search_host *host = call->environment->search_host;
    const bool is_part = call->args_count > 4 && search_is_part(call->args, call->args_count);
    const struct search_arguments arguments = {
        .kind = kind,
        .args = call->args,
        .args_count = call->args_count - (is_part ? 2 : 0),
        .default_dialect =
            is_part ? 0 : (unsigned)call->environment->options->search_default_dialect,
        .is_for_old_node = is_part && host->has_old_nodes};
    struct buffer error = BUFFER_EMPTY;
    struct search_request *request = search_request_parse(&arguments, definition, &error);
    if (request == nullptr) {
        reply_error_format(call->reply, "%.*s", (int)error.length, error.bytes);
        buffer_free(&error);
        return;
    }
    struct search_question question = {};
    const bool is_valid =
        !is_part || search_question_read(call->args[call->args_count - 1], &question);
    struct search *search = search_new(call, request, !is_part || question.kind != ASK_WHOLE);
    search->fixed_bytes += request_bytes(request, &arguments);
    host->state = search;
    host->release = search_free;
    if (!is_valid || (is_part && !take_question(search, &question))) {
        reply_error(call->reply, SEARCH_INVALID_QUESTION);
        return;
    }
    search_resume(call);
}
