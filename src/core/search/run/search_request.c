#include "core/search/run/search_request.h"

#include "base/compare.h"
#include "base/memory.h"

#include <stdlib.h>

#define OPTIONS_AT 3
#define DEFAULT_LIMIT 10
#define DIALECT_ALL_MATCHES 3
#define DIALECT_WITH_PARAMS 2U
/* An error shows this much of an argument. */
#define SHOWN_BYTES_MAX 128

/* The options that have been parsed so far. They point to the arguments. */
struct options {
    struct search_request *request;
    const struct span *args;
    uint32_t args_count;
    uint32_t at; /* the next argument */
    struct buffer *error;

    struct query_source source;
    bool has_dialect;
    bool is_for_old_node;
    const struct span *returned; /* the arguments of RETURN; or NULL */
    uint32_t returned_count;
    const struct span *sorted_by; /* or NULL */
    bool is_descending;
    size_t names_bytes; /* of request.names, in use */
};

static bool fail(const struct options *options, const char *text) {
    buffer_append_string(options->error, text);
    return false;
}

/* Fails with a text that quotes an argument. */
static bool fail_at(const struct options *options, const char *before, struct span argument,
                    const char *after) {
    buffer_append_string(options->error, before);
    buffer_append(options->error, argument.bytes,
                  argument.length < SHOWN_BYTES_MAX ? argument.length : SHOWN_BYTES_MAX);
    return fail(options, after);
}

static uint32_t args_left(const struct options *options) {
    return options->args_count - options->at;
}

/* Takes the next argument if it is this word. */
static bool take_word(struct options *options, const char *word) {
    const bool is_there = args_left(options) != 0 && span_is(options->args[options->at], word);
    options->at += is_there ? 1 : 0;
    return is_there;
}

static bool take_number(struct options *options, uint64_t *number) {
    return args_left(options) != 0 && number_parse_unsigned(options->args[options->at++], number);
}

/* Takes a count and that many arguments. Returns NULL after an error. */
static const struct span *take_list(struct options *options, const char *option, uint32_t *count) {
    uint64_t number = 0;
    const bool is_number = take_number(options, &number);
    if (!is_number || number > args_left(options)) {
        buffer_format(options->error, "Bad arguments for %s: %s", option,
                      is_number ? "Expected an argument, but none provided"
                                : "Could not convert argument to expected type");
        return NULL;
    }
    *count = (uint32_t)number;
    options->at += *count;
    return options->args + options->at - *count;
}

/* ---- options ---- */

static int compare_spans(const void *one, const void *other) {
    return span_compare(*(const struct span *)one, *(const struct span *)other);
}

/* Returns false, with an error, if two parameters have the same name. */
static bool check_parameter_names(const struct options *options) {
    const uint32_t count = options->source.parameters_count;
    struct span(*pairs)[2] = memory_copy(options->source.parameters, count * sizeof(*pairs));
    qsort(pairs, count, sizeof(*pairs), compare_spans);
    bool is_valid = true;
    for (uint32_t i = 1; i < count && is_valid; i++) {
        is_valid = !span_equal(pairs[i - 1][0], pairs[i][0]) ||
                   fail_at(options, "Duplicate parameter `", pairs[i][0], "`");
    }
    memory_free(pairs);
    return is_valid;
}

static bool parse_params(struct options *options) {
    if (options->source.parameters != NULL) {
        return fail(options,
                    "Multiple PARAMS are not allowed. Parameters can be defined only once");
    }
    uint32_t count = 0;
    options->source.parameters = take_list(options, "PARAMS", &count);
    options->source.parameters_count = count / 2;
    if (options->source.parameters == NULL) {
        return false;
    }
    return count != 0 && count % 2 == 0
               ? check_parameter_names(options)
               : fail(options, "Parameters must be specified in PARAM VALUE pairs");
}

static bool parse_dialect(struct options *options) {
    uint64_t dialect = 0;
    if (args_left(options) == 0) {
        return fail(options, "Need an argument for DIALECT");
    }
    if (!take_number(options, &dialect) || dialect == 0 || dialect > SEARCH_DIALECT_MAX) {
        return fail(options, "DIALECT requires a non negative integer >=1 and <= 4");
    }
    options->source.dialect = (unsigned)dialect;
    options->has_dialect = true;
    return true;
}

static bool parse_verbatim(struct options *options) {
    options->source.is_verbatim = true;
    return true;
}

static bool parse_timeout(struct options *options) {
    return take_number(options, &options->request->timeout_ms) ||
           fail(options, "TIMEOUT requires a non negative integer");
}

static bool parse_language(struct options *options) {
    return take_word(options, "english") ||
           fail(options, "ERR LANGUAGE is only supported with the value english");
}

static bool parse_format(struct options *options) {
    return take_word(options, "string") ||
           fail(options, "ERR FORMAT is only supported with the value STRING");
}

static bool parse_scorer(struct options *options) {
    if (take_word(options, "bm25std") || take_word(options, "bm25")) {
        options->request->scorer = SCORER_BM25;
    } else if (take_word(options, "tfidf")) {
        options->request->scorer = SCORER_TFIDF;
    } else if (args_left(options) == 0) {
        return fail(options, "Bad arguments for SCORER: Expected an argument, but none provided");
    } else {
        return fail_at(options, "No such scorer ", options->args[options->at],
                       ". Use BM25STD or TFIDF");
    }
    return true;
}

static bool parse_no_content(struct options *options) {
    options->request->has_content = false;
    return true;
}

static bool parse_with_scores(struct options *options) {
    options->request->shows_scores = true;
    return true;
}

static bool parse_return(struct options *options) {
    options->returned = take_list(options, "RETURN", &options->returned_count);
    return options->returned != NULL;
}

static bool parse_limit(struct options *options) {
    uint64_t offset = 0;
    uint64_t limit = 0;
    if (args_left(options) < 2) {
        return fail(options, "LIMIT requires two arguments");
    }
    if (!take_number(options, &offset) || !take_number(options, &limit)) {
        return fail(options, "LIMIT needs two numeric arguments");
    }
    if (limit > SEARCH_RESULTS_MAX || offset > SEARCH_RESULTS_MAX) {
        buffer_format(options->error, "%s exceeds maximum of %d",
                      limit > SEARCH_RESULTS_MAX ? "LIMIT" : "OFFSET", SEARCH_RESULTS_MAX);
        return false;
    }
    options->request->offset = limit == 0 ? 0 : offset;
    options->request->limit = limit;
    return true;
}

static bool parse_sort_by(struct options *options) {
    if (options->sorted_by != NULL) {
        return fail(options, "Multiple SORTBY steps are not allowed");
    }
    if (args_left(options) == 0) {
        return fail(options, "Bad SORTBY arguments");
    }
    options->sorted_by = &options->args[options->at++];
    options->is_descending = !take_word(options, "asc") && take_word(options, "desc");
    return true;
}

/* For WITHCOUNT and WITHOUTCOUNT: the total is always exact. */
static bool parse_no_effect(struct options *options) {
    (void)options;
    return true;
}

static const struct {
    const char *name;
    bool (*parse)(struct options *options); /* NULL: an option of RediSearch that Tarn lacks */
    bool is_only_for_documents;
} option_rows[] = {
    {"DIALECT", parse_dialect, false},
    {"LIMIT", parse_limit, true},
    {"PARAMS", parse_params, false},
    {"RETURN", parse_return, true},
    {"SORTBY", parse_sort_by, true},
    {"NOCONTENT", parse_no_content, true},
    {"WITHSCORES", parse_with_scores, true},
    {"SCORER", parse_scorer, false},
    {"VERBATIM", parse_verbatim, false},
    {"TIMEOUT", parse_timeout, false},
    {"LANGUAGE", parse_language, false},
    {"FORMAT", parse_format, false},
    {"WITHCOUNT", parse_no_effect, false},
    {"WITHOUTCOUNT", parse_no_effect, false},
    {.name = "ADDSCORES"},
    {.name = "APPLY"},
    {.name = "EXPANDER"},
    {.name = "EXPLAINSCORE"},
    {.name = "FILTER"},
    {.name = "GEOFILTER"},
    {.name = "HIGHLIGHT"},
    {.name = "INFIELDS"},
    {.name = "INKEYS"},
    {.name = "INORDER"},
    {.name = "NOSTOPWORDS"},
    {.name = "PAYLOAD"},
    {.name = "SLOP"},
    {.name = "SUMMARIZE"},
    {.name = "WITHCURSOR"},
    {.name = "WITHPAYLOADS"},
    {.name = "WITHSCHEMA"},
    {.name = "WITHSORTKEYS"},
};

/* Parses the option, or the step of the pipeline, that begins at the next argument. */
static bool parse_option(struct options *options) {
    struct pipeline *pipeline = options->request->pipeline;
    const enum pipeline_parsing parsing =
        pipeline == NULL ? PIPELINE_NO_STEP
                         : pipeline_parse_step(pipeline, options->args, options->args_count,
                                               &options->at, options->error);
    if (parsing != PIPELINE_NO_STEP) {
        return parsing == PIPELINE_PARSED;
    }
    const struct span word = options->args[options->at++];
    for (size_t i = 0; i < sizeof(option_rows) / sizeof(option_rows[0]); i++) {
        if (!span_is(word, option_rows[i].name)) {
            continue;
        }
        if (option_rows[i].parse != NULL &&
            (pipeline == NULL || !option_rows[i].is_only_for_documents)) {
            return option_rows[i].parse(options);
        }
        buffer_format(options->error, "ERR The option %s of %s is not supported",
                      option_rows[i].name, pipeline == NULL ? "FT.SEARCH" : "FT.AGGREGATE");
        return false;
    }
    fail_at(options, "Unknown argument `", word, "` at position ");
    buffer_format(options->error, "%u for <main>", options->at - OPTIONS_AT);
    return false;
}

/* Parses all options into the request, and chooses the dialect. This needs no definition. */
static bool parse_options(struct options *options, const struct search_arguments *arguments) {
    ASSERT(arguments->args_count >= OPTIONS_AT);
    options->args = arguments->args;
    options->args_count = arguments->args_count;
    options->at = OPTIONS_AT;
    options->source = (struct query_source){.text = arguments->args[OPTIONS_AT - 1], .dialect = 1};
    options->request->pipeline = arguments->kind == SEARCH_AGGREGATE ? pipeline_new() : nullptr;
    while (args_left(options) != 0) {
        if (!parse_option(options)) {
            return false;
        }
    }
    /* This rule covers vector clauses too, because a vector is always a parameter. */
    if (!options->has_dialect && arguments->default_dialect != 0) {
        const unsigned least = options->source.parameters != nullptr ? DIALECT_WITH_PARAMS : 1;
        options->source.dialect = LARGER(arguments->default_dialect, least);
    }
    return true;
}

struct search_preview search_request_preview(const char *command, const struct span *args,
                                             uint32_t args_count,
                                             const struct store_options *settings) {
    static const char digits[SEARCH_DIALECT_MAX + 2] = "01234";
    const bool is_aggregate = strcmp(command, "ft.aggregate") == 0;
    if ((!is_aggregate && strcmp(command, "ft.search") != 0) || args_count < OPTIONS_AT) {
        return (struct search_preview){};
    }
    const struct search_arguments arguments = {
        .kind = is_aggregate ? SEARCH_AGGREGATE : SEARCH_DOCUMENTS,
        .args = args,
        .args_count = args_count,
        .default_dialect = (unsigned)settings->search_default_dialect};
    struct search_request request = {};
    struct buffer error = BUFFER_EMPTY;
    struct options options = {.request = &request, .error = &error};
    const bool is_valid = parse_options(&options, &arguments);
    pipeline_free(request.pipeline);
    buffer_free(&error);
    if (!is_valid) {
        return (struct search_preview){}; /* An incomplete option would consume the suffix. */
    }
    return (struct search_preview){
        .timeout_ms = request.timeout_ms,
        .suffix = {span_of_string("DIALECT"), span_of(&digits[options.source.dialect], 1)},
        .suffix_count = options.has_dialect ? 0 : 2};
}

/* ---- selectors ---- */

static bool is_distance(const struct search_request *request, struct span name) {
    const struct span alias = request->query->vector.alias;
    return alias.length != 0 && span_equal(alias, name);
}

/* Compiles the path of a selector that is no field of the index. */
static void compile_path(struct value_selector *selector) {
    size_t offset;
    selector->own_path = memory_alloc(sizeof(*selector->own_path));
    selector->path = selector->own_path;
    json_path_init(selector->own_path);
    if (selector->identifier.length == 0 || selector->identifier.bytes[0] != '$' ||
        json_path_compile(selector->own_path, selector->identifier, &offset) != NULL) {
        selector->kind = SELECT_NOTHING;
    }
}

/* Returns the selector for a name in RETURN, SORTBY or the pipeline. The name must stay valid. */
static struct value_selector select_by_name(const struct search_request *request,
                                            struct span name) {
    const struct index_definition *definition = request->definition;
    const struct index_field *field = index_definition_field(definition, name);
    struct value_selector selector = {.kind = SELECT_VALUE, .name = name, .identifier = name};
    if (is_distance(request, name)) {
        selector.kind = SELECT_DISTANCE;
    } else if (field != NULL) {
        const bool is_array = request->shows_all_matches && definition->is_on_json;
        selector.kind = field->type == INDEX_NUMERIC && !is_array ? SELECT_NUMBER : SELECT_VALUE;
        selector.identifier = field->identifier;
        selector.path = field->path;
        selector.field = (uint16_t)(field - definition->fields);
    } else if (span_equal(name, span_of_string("__key"))) {
        selector.kind = SELECT_KEY;
    } else if (definition->is_on_json) {
        compile_path(&selector);
    }
    return selector;
}

/* Returns a copy of an argument of RETURN. */
static struct span keep_name(struct options *options, struct span name) {
    char *copy = options->request->names + options->names_bytes;
    if (name.length != 0) {
        memcpy(copy, name.bytes, name.length);
    }
    options->names_bytes += name.length;
    return span_of(copy, name.length);
}

/* Returns the position of a returned value: the distance and the sort field come first. */
static unsigned place_of(const struct options *options, struct span name) {
    if (is_distance(options->request, name)) {
        return 0;
    }
    return options->sorted_by != NULL && span_equal(*options->sorted_by, name) ? 1 : 2;
}

/* Inserts a selector at its place, unless the reply has its name already. */
static void add_returned(struct options *options, struct span source, struct span name) {
    struct search_request *request = options->request;
    for (size_t i = 0; i < request->selectors_count; i++) {
        if (span_equal(request->selectors[i].name, name)) {
            return;
        }
    }
    size_t at = request->selectors_count++;
    const unsigned place = place_of(options, name);
    for (; at != 0 && place_of(options, request->selectors[at - 1].name) > place; at--) {
        request->selectors[at] = request->selectors[at - 1];
    }
    request->selectors[at] = select_by_name(request, source);
    request->selectors[at].name = name;
    request->selectors[at].number_form = NUMBER_SHOWN;
}

static bool select_returned(struct options *options) {
    struct search_request *request = options->request;
    const struct span *names = options->returned;
    const uint32_t count = options->returned_count;
    size_t bytes = 1;
    for (uint32_t i = 0; i < count; i++) {
        bytes += names[i].length;
    }
    request->names = memory_alloc(bytes);
    request->selectors =
        memory_alloc((count < SEARCH_RETURN_FIELDS_MAX ? count : SEARCH_RETURN_FIELDS_MAX) *
                     sizeof(struct value_selector));
    for (uint32_t i = 0, fields = 0; i < count; i++, fields++) {
        if (fields == SEARCH_RETURN_FIELDS_MAX) {
            buffer_format(options->error, "ERR RETURN has more than %d fields",
                          SEARCH_RETURN_FIELDS_MAX);
            return false;
        }
        const struct span source = keep_name(options, names[i]);
        const bool is_renamed = i + 1 < count && span_is(names[i + 1], "as");
        i += is_renamed ? 2 : 0;
        if (i == count) {
            return fail(options, "RETURN path AS name - must be accompanied with NAME");
        }
        add_returned(options, source, is_renamed ? keep_name(options, names[i]) : source);
    }
    return true;
}

/* Without RETURN, a result has the distance, the sort field, and then the whole document. */
static void select_whole(struct search_request *request) {
    struct value_selector *next = request->selectors = memory_alloc(3 * sizeof(*next));
    if (request->query->vector.alias.length != 0) {
        *next++ = select_by_name(request, request->query->vector.alias);
    }
    if (request->order.criterion == HITS_BY_VALUE) {
        *next = request->sort_value;
        next++->kind = SELECT_VALUE;
    }
    *next++ = (struct value_selector){.kind = SELECT_ALL};
    request->selectors_count = (size_t)(next - request->selectors);
}

/* ---- the plan ---- */

static bool has_words(const struct query *query) {
    for (uint32_t i = 0; i < query->nodes_count; i++) {
        if (query->nodes[i].op == QUERY_WORD) {
            return true;
        }
    }
    return false;
}

static bool plan_sort(const struct options *options) {
    struct search_request *request = options->request;
    const struct span name = *options->sorted_by;
    request->order.is_descending = options->is_descending;
    if (is_distance(request, name)) {
        request->order.criterion = HITS_BY_DISTANCE;
        return true;
    }
    const struct index_field *field = index_definition_field(request->definition, name);
    if (field == NULL) {
        return fail_at(options, "Property `", name, "` not loaded nor in schema");
    }
    request->order.criterion = HITS_BY_VALUE;
    request->sort_value = select_by_name(request, field->name);
    if (field->type == INDEX_NUMERIC) {
        request->sort_value.kind = SELECT_NUMBER;
    } else if (field->is_sortable && field->type != INDEX_VECTOR) {
        request->sort_value.kind = SELECT_SORT_TEXT;
    }
    return true;
}

static bool plan_documents(struct options *options) {
    struct search_request *request = options->request;
    if (options->sorted_by != NULL && !plan_sort(options)) {
        return false;
    }
    request->needs_scores = request->limit != 0 &&
                            (request->shows_scores || (request->order.criterion == HITS_BY_SCORE &&
                                                       has_words(request->query)));
    if (!search_request_is_knn(request)) {
        request->selection = request->order;
        request->capacity = request->offset + request->limit;
    }
    request->has_content &= options->returned == NULL || options->returned_count != 0;
    if (request->has_content && options->returned != NULL) {
        return select_returned(options);
    }
    if (request->has_content) {
        select_whole(request);
    }
    return true;
}

static bool plan_aggregate(const struct options *options) {
    struct search_request *request = options->request;
    if (!pipeline_end_parsing(request->pipeline, request->definition, &request->query->vector,
                              options->error)) {
        return false;
    }
    request->limit = request->capacity;
    size_t count = 0;
    const struct pipeline_input *inputs = pipeline_inputs(request->pipeline, &count);
    request->selectors = memory_alloc((count + 1) * sizeof(struct value_selector));
    request->selectors_count = count;
    for (size_t i = 0; i < count; i++) {
        request->selectors[i] = inputs[i].is_all ? (struct value_selector){.kind = SELECT_ALL}
                                                 : select_by_name(request, inputs[i].source);
        if (inputs[i].is_sort_text) {
            request->selectors[i].kind = SELECT_SORT_TEXT;
        }
        request->selectors[i].number_form =
            options->is_for_old_node ? NUMBER_COMPUTED : inputs[i].number_form;
    }
    return true;
}

static bool plan(struct options *options) {
    struct search_request *request = options->request;
    struct analyzer *analyzer = analyzer_new();
    request->query = query_parse(&options->source, request->definition, analyzer, options->error);
    analyzer_free(analyzer);
    if (request->query == NULL) {
        return false;
    }
    request->shows_all_matches = options->source.dialect >= DIALECT_ALL_MATCHES;
    if (search_request_is_knn(request)) {
        request->selection = request->order = (struct hit_order){.criterion = HITS_BY_DISTANCE};
        request->capacity = request->query->vector.neighbors;
    }
    return request->pipeline != NULL ? plan_aggregate(options) : plan_documents(options);
}

struct search_request *search_request_parse(const struct search_arguments *arguments,
                                            struct index_definition *definition,
                                            struct buffer *error) {
    struct search_request *request = memory_alloc(sizeof(*request));
    *request = (struct search_request){
        .definition = index_definition_hold(definition),
        .has_content = true,
        .scorer = SCORER_BM25,
        .limit = DEFAULT_LIMIT,
    };
    struct options options = {
        .request = request, .error = error, .is_for_old_node = arguments->is_for_old_node};
    if (!parse_options(&options, arguments) || !plan(&options)) {
        search_request_free(request);
        return NULL;
    }
    return request;
}

void search_request_free(struct search_request *request) {
    for (size_t i = 0; i < request->selectors_count; i++) {
        if (request->selectors[i].own_path != NULL) {
            json_path_free(request->selectors[i].own_path);
            memory_free(request->selectors[i].own_path);
        }
    }
    memory_free(request->selectors);
    memory_free(request->names);
    if (request->pipeline != NULL) {
        pipeline_free(request->pipeline);
    }
    if (request->query != NULL) {
        query_free(request->query);
    }
    index_definition_release(request->definition);
    memory_free(request);
}
