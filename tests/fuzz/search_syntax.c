/* The parsers of search. The input has three lines: a query; the steps of FT.AGGREGATE; and the
 * arguments of FT.CREATE. Spaces separate arguments. The query is also a document's text and the
 * value of a parameter. The whole input is also a stored definition. */
#include "base/memory.h"
#include "core/search/aggregate/pipeline.h"
#include "core/search/syntax/query.h"

#define ARGS_MAX 64
#define DEFAULT_SCHEMA                                                                             \
    "SCHEMA t TEXT u TEXT g TAG n NUMERIC v VECTOR HNSW 6 TYPE FLOAT32 DIM 2 DISTANCE_METRIC L2"

static uint32_t split(struct span text, struct span args[ARGS_MAX]) {
    uint32_t count = 0;
    while (count < ARGS_MAX - 1 && span_take_until(&text, ' ', &args[count])) {
        count++;
    }
    args[count] = text;
    return count + 1;
}

/* Exactly one of a result and an error text exists. */
static void check_outcome(bool has_result, struct buffer *error) {
    ASSERT(has_result == (error->length == 0));
    buffer_free(error);
}

static struct index_definition *parse_source(struct span source) {
    struct buffer error = BUFFER_EMPTY;
    struct index_definition *definition =
        index_definition_parse(span_of_string("index"), source, &error);
    check_outcome(definition != NULL, &error);
    for (uint32_t i = 0; definition != NULL && i < definition->fields_count; i++) {
        const struct index_field *field = &definition->fields[i];
        ASSERT(index_definition_field(definition, field->name) == field);
        ASSERT((field->path != NULL) == definition->is_on_json);
        ASSERT((field->vector.dimensions > 0) == (field->type == INDEX_VECTOR));
    }
    return definition;
}

static struct index_definition *define(struct span line) {
    struct span args[ARGS_MAX];
    struct buffer source = BUFFER_EMPTY;
    index_source_write(&source, args, split(line, args));
    struct index_definition *definition = parse_source(buffer_span(&source));
    buffer_free(&source);
    return definition;
}

static void check_analyzer(struct analyzer *analyzer, const struct index_definition *definition,
                           struct span text) {
    struct span piece;
    for (struct span rest = text; analyzer_next_word(analyzer, definition, &rest, &piece);) {
        ASSERT(analyzer_stem(analyzer, piece).length > 0);
        ASSERT(span_equal(analyzer_fold(analyzer, piece), piece));
    }
    for (struct span rest = text; analyzer_next_tag(analyzer, definition->fields, &rest, &piece);) {
        ASSERT(piece.length > 0);
    }
}

static void check_leaf(const struct query_node *node, const struct index_definition *definition) {
    const enum index_field_type type = node->op == QUERY_TAG     ? INDEX_TAG
                                       : node->op == QUERY_RANGE ? INDEX_NUMERIC
                                                                 : INDEX_TEXT;
    ASSERT(node->fields_count == 1 || (node->fields_count > 1 && type == INDEX_TEXT));
    for (uint32_t i = 0; i < node->fields_count; i++) {
        ASSERT(node->fields[i] < definition->fields_count);
        ASSERT(definition->fields[node->fields[i]].type == type);
    }
    ASSERT(type == INDEX_NUMERIC ? node->min <= node->max : node->text.length > 0);
}

/* The subtrees of a node's operands lie directly before it, and fill its own subtree. */
static void check_node(const struct query *query, uint32_t position,
                       const struct index_definition *definition) {
    const struct query_node *node = &query->nodes[position];
    uint32_t count = 1;
    for (uint32_t i = 0; i < node->operands_count; i++) {
        ASSERT(count <= position);
        const struct query_node *operand = &query->nodes[position - count];
        ASSERT(node->op != QUERY_PHRASE || operand->op == QUERY_WORD);
        count += operand->subtree_count;
    }
    ASSERT(count == node->subtree_count);
    if (node->op == QUERY_AND || node->op == QUERY_OR || node->op == QUERY_PHRASE) {
        ASSERT(node->operands_count >= 2);
    } else {
        ASSERT(node->operands_count == (node->op == QUERY_NOT));
    }
    if (node->op == QUERY_TAG || node->op == QUERY_RANGE || node->op == QUERY_WORD) {
        check_leaf(node, definition);
    }
}

static void check_query(struct analyzer *analyzer, const struct index_definition *definition,
                        struct span text, unsigned dialect) {
    const struct span parameters[] = {SPAN_LITERAL("p"), text,
                                      SPAN_LITERAL("n"), SPAN_LITERAL("2"),
                                      SPAN_LITERAL("v"), SPAN_LITERAL("8 bytes.")};
    const struct query_source source = {
        .text = text, .parameters = parameters, .parameters_count = 3, .dialect = dialect};
    struct buffer error = BUFFER_EMPTY;
    struct query *query = query_parse(&source, definition, analyzer, &error);
    check_outcome(query != NULL, &error);
    if (query == NULL) {
        return;
    }
    ASSERT(query->nodes[query->nodes_count - 1].subtree_count == query->nodes_count);
    for (uint32_t i = 0; i < query->nodes_count; i++) {
        check_node(query, i, definition);
    }
    if (query->vector.kind != VECTOR_CLAUSE_NONE) {
        ASSERT(definition->fields[query->vector.field].type == INDEX_VECTOR);
        ASSERT(query->vector.vector != NULL);
    }
    query_free(query);
}

/* Adds a few matches, whose values have every type, and writes the reply. */
static void run_pipeline(struct pipeline *pipeline) {
    const struct property samples[] = {
        property_of_number(1.5), property_of_text(span_of_string("x")), {.type = PROPERTY_NULL}};
    struct buffer all = BUFFER_EMPTY;
    pipeline_pack_field(&all, span_of_string("g"), span_of_string("x"));
    size_t count;
    const struct pipeline_input *inputs = pipeline_inputs(pipeline, &count);
    struct property *values = memory_alloc((count + 1) * sizeof(*values));
    for (size_t row = 0; row < 4; row++) {
        for (size_t i = 0; i < count; i++) {
            values[i] =
                inputs[i].is_all ? property_of_text(buffer_span(&all)) : samples[(row + i) % 3];
        }
        pipeline_add(pipeline, span_of(&"abcd"[row], 1), values);
    }
    for (int64_t work_left = 1; !pipeline_finish(pipeline, 2, true, &work_left);) {
        work_left = 1;
    }
    struct reply reply;
    reply_init(&reply, 2);
    pipeline_reply(pipeline, &reply);
    reply_free(&reply);
    memory_free(values);
    buffer_free(&all);
}

static void check_pipeline(const struct index_definition *definition, struct span line) {
    struct span args[ARGS_MAX];
    const uint32_t count = split(line, args);
    struct pipeline *pipeline = pipeline_new();
    struct buffer error = BUFFER_EMPTY;
    enum pipeline_parsing parsing = PIPELINE_PARSED;
    for (uint32_t at = 0; at < count && parsing == PIPELINE_PARSED;) {
        parsing = pipeline_parse_step(pipeline, args, count, &at, &error);
        ASSERT(at <= count);
    }
    const bool is_valid =
        parsing != PIPELINE_INVALID &&
        pipeline_end_parsing(
            pipeline, definition,
            &(struct vector_clause){.kind = VECTOR_CLAUSE_KNN, .alias = SPAN_LITERAL("d")}, &error);
    check_outcome(is_valid, &error);
    if (is_valid) {
        run_pipeline(pipeline);
    }
    pipeline_free(pipeline);
}

int LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t length);

int LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t length) {
    struct span rest = span_of(bytes, length);
    struct span line = rest;
    struct span steps = span_of_string("");
    index_definition_release(parse_source(rest));
    span_take_until(&rest, '\n', &line);
    span_take_until(&rest, '\n', &steps);
    struct span schema = rest;
    span_take_until(&rest, '\n', &schema);
    /* With a copy of the exact size, a sanitizer notices a read beyond the end of the query. */
    char *copy = memory_copy(line.length > 0 ? line.bytes : " ", line.length > 0 ? line.length : 1);
    const struct span text = span_of(copy, line.length);
    struct index_definition *definition = define(schema);
    definition = definition != NULL ? definition : define(span_of_string(DEFAULT_SCHEMA));
    struct analyzer *analyzer = analyzer_new();
    check_analyzer(analyzer, definition, text);
    check_query(analyzer, definition, text, 1);
    check_query(analyzer, definition, text, 2);
    check_pipeline(definition, steps);
    analyzer_free(analyzer);
    index_definition_release(definition);
    memory_free(copy);
    return 0;
}
