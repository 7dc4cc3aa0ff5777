/* Index definitions, the analyzer and queries. The expected results are those of RediSearch 2.10,
 * except in the tests that say otherwise. */
#include "base/memory.h"
#include "core/search/syntax/query.h"

#include "tests/unit/unit.h"

#include <math.h>

#define VECTOR_OPTIONS "6 TYPE FLOAT32 DIM 2 DISTANCE_METRIC L2"
#define SCHEMA                                                                                     \
    "SCHEMA t TEXT u TEXT g TAG h TAG CASESENSITIVE n NUMERIC m.p NUMERIC hidden TEXT NOINDEX "    \
    "v VECTOR HNSW " VECTOR_OPTIONS " flat VECTOR FLAT " VECTOR_OPTIONS

struct example {
    const char *input;
    const char *expected; /* an error begins with "!" */
};

static const char *terminated(struct buffer *text) {
    *buffer_reserve(text, 1) = '\0';
    return text->bytes;
}

static void check_result(struct buffer *result, const struct example *example) {
    ck_assert_msg(strcmp(terminated(result), example->expected) == 0, "%.200s: got %s, expected %s",
                  example->input, result->bytes, example->expected);
    buffer_free(result);
}

static void repeat(struct buffer *text, const char *piece, size_t count) {
    for (size_t i = 0; i < count; i++) {
        buffer_append_string(text, piece);
    }
}

/* ---- definitions ---- */

/* Parses arguments that are separated by spaces. */
static struct index_definition *try_define(const char *arguments, struct buffer *error) {
    struct span rest = span_of_string(arguments);
    struct span *args = memory_alloc((rest.length + 1) * sizeof(*args));
    uint32_t count = 0;
    while (span_take_until(&rest, ' ', &args[count])) {
        count++;
    }
    args[count++] = rest;
    struct buffer source = BUFFER_EMPTY;
    index_source_write(&source, args, count);
    struct index_definition *definition =
        index_definition_parse(span_of_string("index"), buffer_span(&source), error);
    memory_free(args);
    buffer_free(&source);
    return definition;
}

static struct index_definition *define(const char *arguments) {
    struct buffer error = BUFFER_EMPTY;
    struct index_definition *definition = try_define(arguments, &error);
    ck_assert_msg(definition != NULL, "%s", terminated(&error));
    return definition;
}

static void check_definition_error(const char *arguments, const char *expected) {
    struct buffer error = BUFFER_EMPTY;
    ck_assert_ptr_null(try_define(arguments, &error));
    check_result(&error, &(struct example){arguments, expected});
}

static const struct index_field *field_named(const struct index_definition *definition,
                                             const char *name) {
    return index_definition_field(definition, span_of_string(name));
}

START_TEST(definition_keeps_the_options_of_the_index_and_its_fields) {
    struct index_definition *definition = define(
        "on json PREFIX 2 a: b: SCORE 0.5 LANGUAGE English SCHEMA $[\"t\"] AS t TEXT WEIGHT 2 "
        "NOSTEM "
        "$.g[*] AS g TAG SEPARATOR | SORTABLE CASESENSITIVE $.k AS k TAG $.v AS v VECTOR HNSW 10 "
        "TYPE FLOAT32 DIM 3 DISTANCE_METRIC COSINE M 8 INITIAL_CAP 100");
    ck_assert(definition->is_on_json && definition->score == 0.5);
    ck_assert(span_is(definition->prefixes[definition->prefixes_count - 1], "b:"));
    ck_assert_ptr_null(field_named(definition, "$.k"));
    const struct index_field *text = field_named(definition, "t");
    ck_assert(text == definition->fields && text->type == INDEX_TEXT && text->path != NULL);
    ck_assert(text->weight == 2 && text->has_no_stems && !text->is_sortable);
    const struct index_field *tags = field_named(definition, "g");
    ck_assert(tags->separator == '|' && tags->is_case_sensitive && tags->keeps_sort_form);
    ck_assert_int_eq(field_named(definition, "k")->separator, '\0');
    const struct index_field *vector = field_named(definition, "v");
    ck_assert(vector->vector.dimensions == 3 && vector->vector.metric == VECTOR_COSINE);
    ck_assert(vector->vector.is_approximate && vector->tuning.m == 8);
    index_definition_release(index_definition_hold(definition));
    ck_assert_uint_eq(definition->fields_count, 4);
    index_definition_release(definition);
}
END_TEST

START_TEST(sortable_text_is_case_folded_only_in_hashes) {
    struct index_definition *hashes = define("SCHEMA t TEXT SORTABLE");
    struct index_definition *json = define("ON JSON SCHEMA $.t AS t TEXT SORTABLE $.u AS u TEXT");
    ck_assert(!field_named(hashes, "t")->keeps_sort_form);
    ck_assert(field_named(json, "t")->keeps_sort_form);
    ck_assert(!field_named(json, "u")->keeps_sort_form);
    index_definition_release(hashes);
    index_definition_release(json);
}
END_TEST

START_TEST(definition_tells_field_names_from_options) {
    struct index_definition *definition =
        define("SCHEMA a TEXT weight NUMERIC SORTABLE text TAG separator AS s TEXT");
    ck_assert(!definition->is_on_json && definition->prefixes[0].length == 0);
    ck_assert_uint_eq(definition->fields_count, 4);
    ck_assert(field_named(definition, "weight")->is_sortable);
    ck_assert_int_eq(field_named(definition, "text")->separator, ',');
    index_definition_release(definition);
}
END_TEST

START_TEST(definition_errors_name_the_cause) {
    static const struct example examples[] = {
        {"ON HASH", "No schema found"},
        {"ON SET SCHEMA t TEXT", "Invalid rule type: SET"},
        {"FOO SCHEMA t TEXT", "Unknown argument `FOO`"},
        {"SCORE 2 SCHEMA t TEXT", "Invalid score"},
        {"PREFIX 9 a", "Bad arguments for PREFIX: Expected an argument, but none provided"},
        {"PREFIX -1", "Bad arguments for PREFIX: Value is outside acceptable bounds"},
        {"SCHEMA", "Fields arguments are missing"},
        {"SCHEMA t", "Field `t` does not have a type"},
        {"SCHEMA t BLOB", "Invalid field type for field `t`"},
        {"SCHEMA t TEXT u AS t TAG", "Duplicate field in schema - t"},
        {"SCHEMA t TAG SEPARATOR ab", "Tag separator must be a single character. Got `ab`"},
        {"ON JSON SCHEMA $.[ AS t TAG", "Invalid JSONPath '$.[' in attribute 't' in index 'index'"},
        {"SCHEMA v VECTOR FLAT 6 TYPE FLOAT32", "Expected 6 parameters but got 2"},
        {"SCHEMA v VECTOR FLAT 2 M 2", "Bad arguments for algorithm FLAT: M"},
        {"SCHEMA v VECTOR FLAT 2 DIM 32769", "DIM is limited to 32768"},
        {"SCHEMA v VECTOR FLAT 2 TYPE FLOAT32",
         "Missing mandatory parameter: cannot create FLAT index without specifying DIM argument"},
        {"SCHEMA v VECTOR FLAT 2 TYPE FLOAT64",
         "The vector type FLOAT64 is not supported. Use FLOAT32"},
        {"FILTER x SCHEMA t TEXT", "The option FILTER of FT.CREATE is not supported"},
        {"LANGUAGE german SCHEMA t TEXT", "LANGUAGE `german` is not supported. Use english"},
        {"SCHEMA place GEO", "The type GEO of field `place` is not supported"},
        {"SCHEMA t TAG INDEXEMPTY", "The option INDEXEMPTY of field `t` is not supported"},
    };
    for (size_t i = 0; i < UNIT_COUNT(examples); i++) {
        check_definition_error(examples[i].input, examples[i].expected);
    }
}
END_TEST

START_TEST(definition_has_limits) {
    struct buffer text = BUFFER_EMPTY;
    buffer_append_string(&text, "SCHEMA");
    for (int i = 0; i < INDEX_FIELDS_MAX; i++) {
        buffer_format(&text, " f%d TAG", i);
    }
    struct index_definition *definition = define(terminated(&text));
    for (uint32_t i = 0; i < INDEX_FIELDS_MAX; i++) {
        const struct index_field *field = &definition->fields[i];
        ck_assert_ptr_eq(index_definition_field(definition, field->name), field);
    }
    index_definition_release(definition);
    buffer_append_string(&text, " last TAG");
    check_definition_error(terminated(&text), "Schema is limited to 1024 fields");
    repeat(&text, "x", INDEX_SOURCE_BYTES_MAX);
    check_definition_error(terminated(&text), "An index definition is limited to 1048576 bytes");
    buffer_clear(&text);
    buffer_append_string(&text, "PREFIX 1025");
    repeat(&text, " p", INDEX_PREFIXES_MAX + 1);
    check_definition_error(terminated(&text), "PREFIX is limited to 1024 values");
    buffer_clear(&text);
    buffer_append_string(&text, "STOPWORDS 1025");
    repeat(&text, " w", INDEX_STOP_WORDS_MAX + 1);
    check_definition_error(terminated(&text), "STOPWORDS is limited to 1024 values");
    buffer_free(&text);
}
END_TEST

/* ---- the analyzer ---- */

/* Splits a value of the definition's first field, and compares the pieces, each followed by "|". */
static void check_pieces(const char *arguments, struct example example) {
    struct index_definition *definition = define(arguments);
    struct analyzer *analyzer = analyzer_new();
    struct buffer result = BUFFER_EMPTY;
    struct span rest = span_of_string(example.input);
    struct span piece;
    while (definition->fields[0].type == INDEX_TAG
               ? analyzer_next_tag(analyzer, definition->fields, &rest, &piece)
               : analyzer_next_word(analyzer, definition, &rest, &piece)) {
        buffer_append_span(&result, piece);
        buffer_append_byte(&result, '|');
    }
    check_result(&result, &example);
    analyzer_free(analyzer);
    index_definition_release(definition);
}

START_TEST(analyzer_splits_words_and_drops_stop_words) {
    static const struct example examples[] = {
        {"", ""},
        {" Hello, big_World-2.5!", "hello|big_world|2|5|"},
        {"users\\.u1\\.Docs a\\\\b c\\ d end\\", "users.u1.docs|a\\b|c d|end|"},
        {"The cat AND their a with dog", "cat|dog|"},
        {"ÄRGER Straße ΟΔΟΣ οδος", "ärger|straße|οδοσ|οδοσ|"},
        {"\xff\xc3X", "\xff\xc3x|"},
        /* RediSearch joins these into one word. */
        {"one\ntwo\r\nthree", "one|two|three|"},
    };
    for (size_t i = 0; i < UNIT_COUNT(examples); i++) {
        check_pieces("SCHEMA t TEXT", examples[i]);
    }
    check_pieces("STOPWORDS 0 SCHEMA t TEXT", (struct example){"the cat", "the|cat|"});
    check_pieces("STOPWORDS 3 Zebras CAT cat SCHEMA t TEXT",
                 (struct example){"the Cat zebras", "the|"});
}
END_TEST

START_TEST(analyzer_splits_and_trims_tags) {
    check_pieces("SCHEMA g TAG",
                 (struct example){" Red ,, ,dark  Blue,a\\-b,", "red|dark  blue|a\\-b|"});
    check_pieces("SCHEMA g TAG SEPARATOR ; CASESENSITIVE", (struct example){"A,b;C", "A,b|C|"});
    check_pieces("ON JSON SCHEMA $.g TAG", (struct example){" A,b", " a,b|"});
}
END_TEST

START_TEST(analyzer_stems_short_words_only_in_queries) {
    struct analyzer *analyzer = analyzer_new();
    const struct span cry = span_of_string("cry");
    ck_assert(span_equal(analyzer_stem(analyzer, span_of_string("cries")), span_of_string("cri")));
    ck_assert(span_equal(analyzer_stem(analyzer, cry), cry));
    ck_assert(span_equal(analyzer_stem_query_word(analyzer, cry), span_of_string("cri")));
    struct buffer word = BUFFER_EMPTY;
    repeat(&word, "cats", ANALYZER_STEMMED_BYTES_MAX / 4);
    ck_assert_uint_eq(analyzer_stem(analyzer, buffer_span(&word)).length, word.length - 1);
    repeat(&word, "cats", 1);
    ck_assert_uint_eq(analyzer_stem(analyzer, buffer_span(&word)).length, word.length);
    buffer_free(&word);
    analyzer_free(analyzer);
}
END_TEST

/* ---- queries ---- */

/* Shows the fields, unless they are both TEXT fields, and a stem that differs from the word. */
static void show_leaf(struct buffer *text, const struct query_node *node,
                      const struct index_definition *definition) {
    if (node->fields_count == 1) {
        buffer_append_span(text, definition->fields[node->fields[0]].name);
        buffer_append_byte(text, ':');
    } else {
        ck_assert(node->fields_count == 2 && node->fields[0] == 0 && node->fields[1] == 1);
    }
    if (node->op == QUERY_RANGE) {
        buffer_format(text, "%.17g..%.17g", node->min, node->max);
        return;
    }
    buffer_append_string(text, node->op == QUERY_TAG ? "{" : "");
    repeat(text, "*", node->affix == QUERY_SUFFIX || node->affix == QUERY_INFIX);
    buffer_append_span(text, node->text);
    repeat(text, "*", node->affix == QUERY_PREFIX || node->affix == QUERY_INFIX);
    buffer_append_string(text, node->op == QUERY_TAG ? "}" : "");
    if (node->stem.length > 0 && !span_equal(node->stem, node->text)) {
        buffer_append_byte(text, '~');
        buffer_append_span(text, node->stem);
    }
}

/* Shows the nodes in their order, and then the vector clause. */
static void show_query(struct buffer *text, const struct query *query,
                       const struct index_definition *definition) {
    static const char *const names[] = {
        [QUERY_PHRASE] = "PHRASE", [QUERY_AND] = "AND", [QUERY_OR] = "OR", [QUERY_NOT] = "NOT"};
    for (uint32_t i = 0; i < query->nodes_count; i++) {
        const struct query_node *node = &query->nodes[i];
        repeat(text, " ", i > 0);
        if (node->operands_count > 0) {
            buffer_format(text, "%s%u", names[node->op], node->operands_count);
        } else if (node->op == QUERY_ALL || node->op == QUERY_NONE) {
            buffer_append_string(text, node->op == QUERY_ALL ? "ALL" : "NONE");
        } else {
            show_leaf(text, node, definition);
        }
    }
    ck_assert_uint_eq(query->nodes[query->nodes_count - 1].subtree_count, query->nodes_count);
    const struct vector_clause *clause = &query->vector;
    if (clause->kind != VECTOR_CLAUSE_NONE) {
        const bool is_knn = clause->kind == VECTOR_CLAUSE_KNN;
        buffer_format(text, "; %s %g of %g,%g in %u as ", is_knn ? "nearest" : "within",
                      is_knn ? (double)clause->neighbors : clause->radius, clause->vector[0],
                      clause->vector[1], clause->field);
        buffer_append_span(text, clause->alias);
    }
}

static struct query *parse(struct query_source source, const struct index_definition *definition,
                           struct buffer *error) {
    struct analyzer *analyzer = analyzer_new();
    struct query *query = query_parse(&source, definition, analyzer, error);
    analyzer_free(analyzer);
    return query;
}

static void check_queries(unsigned dialect, const struct example *examples, size_t count) {
    static const float vector[] = {1, 2};
    static const float invalid[] = {1, NAN};
    const struct span parameters[] = {
        SPAN_LITERAL("word"), SPAN_LITERAL("Cats"),       SPAN_LITERAL("stop"), SPAN_LITERAL("the"),
        SPAN_LITERAL("odd"),  SPAN_LITERAL("x} | $n y*"), SPAN_LITERAL("n"),    SPAN_LITERAL("5"),
        SPAN_LITERAL("B"),    span_of(vector, 8),         SPAN_LITERAL("nan"),  span_of(invalid, 8),
        SPAN_LITERAL("path"), SPAN_LITERAL("a\\_b\\\\c")};
    struct index_definition *definition = define(SCHEMA);
    for (size_t i = 0; i < count; i++) {
        struct buffer result = BUFFER_EMPTY;
        buffer_append_byte(&result, '!');
        struct query *query =
            parse((struct query_source){.text = span_of_string(examples[i].input),
                                        .parameters = parameters,
                                        .parameters_count = UNIT_COUNT(parameters) / 2,
                                        .dialect = dialect},
                  definition, &result);
        if (query != NULL) {
            buffer_clear(&result);
            show_query(&result, query, definition);
        }
        check_result(&result, &examples[i]);
        query_free(query);
    }
    index_definition_release(definition);
}

static void check_in_all_dialects(const struct example *examples, size_t count) {
    for (unsigned dialect = 1; dialect <= 3; dialect++) {
        check_queries(dialect, examples, count);
    }
}

START_TEST(query_operators_reach_as_far_as_the_dialect_says) {
    static const char *const examples[][3] = {
        {"x y | z", "x y AND2 z OR2", "x y AND2 z OR2"},
        {"(x) (y) | z", "x y z OR2 AND2", "x y AND2 z OR2"},
        {"x | y @g:{z}", "x y OR2 g:{z} AND2", "x y g:{z} AND2 OR2"},
        {"x -y z", "x y z AND2 NOT1 AND2", "x y NOT1 z AND3"},
        {"-x | y", "x y OR2 NOT1", "x NOT1 y OR2"},
        {"-x y -z \"w\"", "x y AND2 NOT1 z NOT1 w AND3", "x NOT1 y z NOT1 w AND4"},
        {"@t:x y* 1 z", "t:x y* 1 z AND4", "t:x t:y* t:1 z AND4"},
        {"(-x) y", "x NOT1 y AND2", "x NOT1 y AND2"},
        {"@t:x y | z", "t:x t:y AND2 t:z OR2", "t:x y AND2 z OR2"},
        {"@t:(x) y", "t:x y AND2", "t:x y AND2"},
        {"@t:x y -z", "t:x t:y z NOT1 AND3", "t:x y z NOT1 AND3"},
        {"@t:-x y", "t:x t:y AND2 NOT1", "t:x NOT1 y AND2"},
        {"@t:'x y'", "t:x t:y AND2", "t:x t:y PHRASE2"},
        {"@t:(x @g:{y})", "t:x g:{y} AND2", "!Syntax error at offset 6 near g"},
        {"@t:\"the x y\"", "!Syntax error at offset 4 near the", "t:x t:y PHRASE2"},
        {"\"x-y\"", "!Syntax error at offset 2 near x", "x y PHRASE2"},
        {"*=>[KNN 1 @v $none]", "!Syntax error at offset 3 near [: vector queries need DIALECT 2",
         "!No such parameter `none`"},
        {"$word", "!Syntax error at offset 0 near word: parameters need DIALECT 2", "cats~cat"},
    };
    for (size_t i = 0; i < UNIT_COUNT(examples); i++) {
        check_queries(1, &(struct example){examples[i][0], examples[i][1]}, 1);
        check_queries(2, &(struct example){examples[i][0], examples[i][2]}, 1);
    }
}
END_TEST

START_TEST(query_has_words_phrases_tags_and_ranges) {
    static const struct example examples[] = {
        {"*", "ALL"},
        {"", "NONE"},
        {"Running \"Cats\" \"big dogs\"", "running~run cats big dogs PHRASE2 AND3"},
        {"cats* *cats *cats*", "cats* *cats *cats* AND3"},
        {"@t:users\\.u1* @u|t:x.y", "t:users.u1* x y AND3"},
        {"it's x -1.5 1e-5", "s x -1.5 1e-5 AND4"},
        {"x AND (the | y) -a", "x y AND2"},
        {"@t:the", "NONE"},
        {"@g:{Red | dark  blue|a\\-b\\ c}@h:{Red}",
         "g:{red} g:{dark blue} g:{a-b c} OR3 h:{Red} AND2"},
        {"@g:{ab*|*cd|*ef*|the|12e4f|-5}", "g:{ab*} g:{*cd} g:{*ef*} g:{the} g:{12e4f} g:{-5} OR6"},
        {"@n:[-inf +inf] @n:[ -1.5e1 , 2 ]", "n:-inf..inf n:-15..2 AND2"},
        {"@n:[(1 (2]", "n:1.0000000000000002..1.9999999999999998"},
        {"@n:[(1 1] @n:[(inf inf] @n:[-inf (-inf]", "NONE NONE NONE AND3"},
        {"(x", "!Syntax error at offset 1 near x"},
        {"x)", "!Syntax error at offset 1 near x"},
        {"x || y", "!Syntax error at offset 3 near x"},
        {"x *", "!Syntax error at offset 2 near x"},
        {"@t:*", "!Syntax error at offset 3 near t"},
        {"@g:{}", "!Syntax error at offset 4 near g"},
        {"@g:{x-y}", "!Syntax error at offset 5 near x: punctuation in a tag needs a backslash, or "
                     "with DIALECT 2 quotes or a parameter"},
        {"@g:{ada@x.com}", "!Syntax error at offset 7 near x.com: punctuation in a tag needs a "
                           "backslash, or with DIALECT 2 quotes or a parameter"},
        {"@n:[1 x]", "!Syntax error at offset 6 near x"},
    };
    check_in_all_dialects(examples, UNIT_COUNT(examples));
}
END_TEST

START_TEST(query_refuses_an_unusable_field_from_dialect_2_on) {
    static const char *const examples[][3] = {
        {"@zz:{x}", "NONE", "!Unknown field at offset 0 near zz"},
        {"x @zz:[1 2]", "x NONE AND2", "!Unknown field at offset 2 near zz"},
        {"@zz:\"x y\"", "NONE", "!Unknown field at offset 0 near zz"},
        {"@t|zz:x", "t:x", "!Unknown field at offset 3 near zz"},
        {"(-x) @zz:y (-z)", "x NOT1 NONE z NOT1 AND3", "!Unknown field at offset 5 near zz"},
        {"@t:{x}", "NONE", "!Expected a TAG field at offset 0 near t, which is a TEXT field"},
        {"@g:[2 1]", "NONE", "!Expected a NUMERIC field at offset 0 near g, which is a TAG field"},
        {"@n:5", "NONE", "!Expected a TEXT field at offset 0 near n, which is a NUMERIC field"},
        {"@hidden:x", "NONE", "NONE"},
    };
    for (size_t i = 0; i < UNIT_COUNT(examples); i++) {
        check_queries(1, &(struct example){examples[i][0], examples[i][1]}, 1);
        check_queries(2, &(struct example){examples[i][0], examples[i][2]}, 1);
    }
    static const struct example of_dialect_2[] = {
        {"@zz>1", "!Unknown field at offset 0 near zz"},
        {"@zz:[VECTOR_RANGE 1 $B]", "!Unknown field at offset 0 near zz"},
        {"*=>[KNN 1 @zz $B]", "!Unknown field at offset 10 near zz"},
        {"@n!=1 @hidden:x", "n:1..1 NOT1 NONE AND2"},
    };
    check_queries(2, of_dialect_2, UNIT_COUNT(of_dialect_2));
}
END_TEST

START_TEST(query_never_negates_an_unusable_field) {
    static const struct example examples[] = {
        {"-@zz:{x}", "!Unknown field at offset 1 near zz"},
        {"-(x | (@zz:[1 2]))", "!Unknown field at offset 7 near zz"},
        {"@t|zz:(x (-y))", "!Unknown field at offset 3 near zz"},
        {"-@g:x", "!Expected a TEXT field at offset 1 near g, which is a TAG field"},
        {"-@hidden:x", "!Unsearchable field at offset 1 near hidden: it has NOINDEX"},
        {"@hidden:-x", "!Unsearchable field at offset 0 near hidden: it has NOINDEX"},
    };
    check_in_all_dialects(examples, UNIT_COUNT(examples));
}
END_TEST

START_TEST(query_keeps_a_condition_of_only_stop_words) {
    static const struct example examples[] = {
        {"@t:it @g:{x}", "NONE g:{x} AND2"},
        {"x @t|u:(it | (the a))", "x NONE AND2"},
        {"x -@t:it", "x NONE NOT1 AND2"},
        {"@t:(it x)", "t:x"},
    };
    check_in_all_dialects(examples, UNIT_COUNT(examples));
    static const struct example of_dialect_2[] = {
        {"@t:$stop x", "NONE x AND2"},
        {"(@t:(it))=>[KNN 1 @v $B AS d]", "NONE; nearest 1 of 1,2 in 7 as d"},
        {"(it)=>[KNN 1 @v $B AS d]", "NONE; nearest 1 of 1,2 in 7 as d"},
        {"@v:[VECTOR_RANGE 1 $B] @t:it", "NONE; within 1 of 1,2 in 7 as "},
    };
    check_queries(2, of_dialect_2, UNIT_COUNT(of_dialect_2));
}
END_TEST

START_TEST(query_has_no_stems_if_it_is_verbatim) {
    struct index_definition *definition = define(SCHEMA);
    struct buffer error = BUFFER_EMPTY;
    struct query *query = parse(
        (struct query_source){.text = span_of_string("cats"), .dialect = 2, .is_verbatim = true},
        definition, &error);
    ck_assert(query->nodes[0].op == QUERY_WORD && query->nodes[0].stem.length == 0);
    query_free(query);
    index_definition_release(definition);
}
END_TEST

/* RediSearch rejects these, or reads them as another query. */
START_TEST(query_means_what_it_says_where_redisearch_does_not) {
    static const struct example examples[] = {
        {"(*) (@m.p:[.5 2])", "ALL m.p:0.5..2 AND2"},
        {"@g:{x.y|c++}", "g:{x.y} g:{c++} OR2"},
        {"@g:{x} | @g:{y}", "g:{x} g:{y} OR2"},
        {"@t:x | @u:y", "t:x u:y OR2"},
        {"x's y's", "x s y s AND4"},
        {"x -info", "x info NOT1 AND2"},
    };
    check_in_all_dialects(examples, UNIT_COUNT(examples));
}
END_TEST

START_TEST(query_takes_parameters_and_quoted_strings_as_data) {
    static const struct example examples[] = {
        {"@g:{$odd}", "g:{x} | $n y*}"},
        {"@g:{$path | $path* | a\\_b}", "g:{a\\_b\\\\c} g:{a\\_b\\\\c*} g:{a_b} OR3"},
        {"$path *$path", "a\\_b\\\\c *a\\_b\\\\c AND2"},
        {"@t:$odd", "t:x} | $n y*"},
        {"@h:{$word* | \"a-b | c\" | 'd\\'e'}", "h:{Cats*} h:{a-b | c} h:{d'e} OR3"},
        {"x $stop \"the\"", "x NONE NONE AND3"},
        {"\"$word\" *\"x y\"", "word *x y AND2"},
        {"@n:[-$n $n] @n:[$n]", "n:-5..5 n:5..5 AND2"},
        {"@n==1 @n != $n @n>=2 @n<1",
         "n:1..1 n:5..5 NOT1 n:2..inf n:-inf..0.99999999999999989 AND4"},
        {"$Word", "!No such parameter `Word`"},
        {"@n:[$word 1]", "!Invalid numeric value (Cats) for parameter `word`"},
    };
    check_queries(2, examples, UNIT_COUNT(examples));
}
END_TEST

START_TEST(query_has_one_vector_clause_above_its_filter) {
    static const struct example examples[] = {
        {"*=>[KNN 3 @flat $B]", "ALL; nearest 3 of 1,2 in 8 as __flat_score"},
        {"(-x y) => [knn $n @v $B EF_RUNTIME $n AS d]",
         "x NOT1 y AND2; nearest 5 of 1,2 in 7 as d"},
        {"@t:x*=>[KNN 1 @v $B]=>{$yield_distance_as: d;}", "t:x*; nearest 1 of 1,2 in 7 as d"},
        {"@v:[VECTOR_RANGE 0.5 $B]", "ALL; within 0.5 of 1,2 in 7 as "},
        {"(x|y) (@v:[VECTOR_RANGE $n $B]=>{$YIELD_DISTANCE_AS: d; $EPSILON: 0.01} -z)",
         "x y OR2 z NOT1 AND2; within 5 of 1,2 in 7 as d"},
        {"x | (y @v:[VECTOR_RANGE 1 $B])", "!VECTOR_RANGE inside a union (|) or a negation (-) is "
                                           "not supported (at offset 29 of the query)"},
        {"-@v:[VECTOR_RANGE 1 $B]", "!VECTOR_RANGE inside a union (|) or a negation (-) is not "
                                    "supported (at offset 22 of the query)"},
        {"@v:[VECTOR_RANGE 1 $B]=>[KNN 1 @v $B]",
         "!More than one KNN or VECTOR_RANGE clause is not supported (at offset 31 of the query)"},
        {"(*=>[KNN 1 @v $B])", "!Syntax error at offset 2 near "},
        {"*=>[KNN -1 @v $B]", "!Syntax error at offset 8 near -1"},
        {"*=>[KNN 1 @v $B AS n]", "!Property `n` already exists in schema"},
        {"*=>[KNN 1 @t $B]", "!Expected a VECTOR field at offset 10 near t, which is a TEXT field"},
        {"*=>[KNN 1 @v $B FOO 1]",
         "!Error parsing vector similarity parameters: Invalid option FOO"},
        {"*=>[KNN 1 @v $word]", "!Error parsing vector similarity query: query vector blob size "
                                "(4) does not match index's expected size (8)."},
        {"*=>[KNN 1 @v $nan]", "!Error parsing vector similarity query: element 1 of the query "
                               "vector is NaN or infinite"},
        {"@v:[VECTOR_RANGE -1 $B]",
         "!Error parsing vector similarity query: negative radius (-1) given in a range query"},
    };
    check_queries(2, examples, UNIT_COUNT(examples));
}
END_TEST

START_TEST(query_radius_includes_the_distance_that_a_result_shows) {
    static const float vector[] = {1, 2};
    const struct span parameters[] = {SPAN_LITERAL("B"), span_of(vector, sizeof(vector))};
    struct index_definition *definition = define(SCHEMA);
    struct buffer error = BUFFER_EMPTY;
    struct query *query =
        parse((struct query_source){.text = span_of_string("@v:[VECTOR_RANGE 0.292893230915 $B]"),
                                    .parameters = parameters,
                                    .parameters_count = 1,
                                    .dialect = 2},
              definition, &error);
    ck_assert(query->vector.radius == 0.292893230915F);
    query_free(query);
    index_definition_release(definition);
}
END_TEST

START_TEST(query_errors_name_unsupported_features) {
    static const struct example examples[] = {
        {"x %y%", "!Fuzzy matching (%) is not supported (at offset 2 of the query)"},
        {"x ~y", "!An optional term (~) is not supported (at offset 2 of the query)"},
        {"w'x?'", "!Wildcard matching with w'...' is not supported (at offset 0 of the query)"},
        {"@n:[1 2 3 km]", "!A GEO condition is not supported (at offset 12 of the query)"},
        {"@n:[WITHIN $B]", "!A GEOSHAPE condition is not supported (at offset 4 of the query)"},
        {"ismissing(@g)", "!The function ismissing() is not supported (at offset 0 of the query)"},
        {"(x y)=>{$weight: 2}", "!The query attribute $weight is not supported"},
        {"@g:{\"\"}", "!Searching for an empty string (INDEXEMPTY) is not supported"},
    };
    check_queries(2, examples, UNIT_COUNT(examples));
}
END_TEST

/* Parses the text with one parameter, which is an eighth of the limit. `expected` may be "". */
static void check_limit(const struct buffer *text, const char *expected) {
    struct index_definition *definition = define(SCHEMA);
    struct buffer value = BUFFER_EMPTY;
    struct buffer error = BUFFER_EMPTY;
    repeat(&value, "12345678", QUERY_BYTES_MAX / 64);
    const struct span parameters[] = {SPAN_LITERAL("p"), buffer_span(&value)};
    query_free(parse((struct query_source){.text = buffer_span(text),
                                           .parameters = parameters,
                                           .parameters_count = 1,
                                           .dialect = 2,
                                           .is_verbatim = true},
                     definition, &error));
    check_result(&error, &(struct example){"a large query", expected});
    buffer_free(&value);
    index_definition_release(definition);
}

START_TEST(query_has_limits) {
    struct buffer text = BUFFER_EMPTY;
    repeat(&text, "-", QUERY_NESTING_MAX);
    repeat(&text, "x", 1);
    check_limit(&text, "");
    text.bytes[QUERY_NESTING_MAX] = '(';
    check_limit(&text, "A query is limited to 256 levels of nesting");
    buffer_clear(&text);
    repeat(&text, "x ", QUERY_NODES_MAX - 1);
    check_limit(&text, "");
    repeat(&text, "x", 1);
    check_limit(&text, "A query is limited to 131072 conditions and operators");
    buffer_clear(&text);
    repeat(&text, "$p ", 8);
    check_limit(&text, "");
    repeat(&text, "$p", 1);
    check_limit(&text, "The parameters in a query are limited to 4194304 bytes in total");
    repeat(&text, "12345678", QUERY_BYTES_MAX / 8);
    check_limit(&text, "A query is limited to 4194304 bytes");
    buffer_free(&text);
}
END_TEST

int main(void) {
    const TTest *tests[] = {
        definition_keeps_the_options_of_the_index_and_its_fields,
        sortable_text_is_case_folded_only_in_hashes,
        definition_tells_field_names_from_options,
        definition_errors_name_the_cause,
        definition_has_limits,
        analyzer_splits_words_and_drops_stop_words,
        analyzer_splits_and_trims_tags,
        analyzer_stems_short_words_only_in_queries,
        query_operators_reach_as_far_as_the_dialect_says,
        query_has_words_phrases_tags_and_ranges,
        query_refuses_an_unusable_field_from_dialect_2_on,
        query_never_negates_an_unusable_field,
        query_keeps_a_condition_of_only_stop_words,
        query_has_no_stems_if_it_is_verbatim,
        query_means_what_it_says_where_redisearch_does_not,
        query_takes_parameters_and_quoted_strings_as_data,
        query_has_one_vector_clause_above_its_filter,
        query_radius_includes_the_distance_that_a_result_shows,
        query_errors_name_unsupported_features,
        query_has_limits,
    };
    return unit_run(unit_suite("search syntax", tests, UNIT_COUNT(tests)));
}
