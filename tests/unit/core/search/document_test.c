/* Documents: the values that an index gets from each form of a hash and from JSON, and the text
 * that results show. */
#include "core/search/document/document.h"

#include "core/commands/json/json_selection.h"
#include "core/store/cold/cold_codec.h"
#include "core/store/hash/shaped_hash.h"
#include "tests/unit/core/store/cold/cold_fixture.h"

#include <math.h>

#define UNSUITABLE "unsuitable"
/* The floats 1 and -2. */
#define VECTOR "\"\\x00\\x00\\x80\\x3f\\x00\\x00\\x00\\xc0\""

struct reader {
    struct cold_fixture fixture;
    struct document *document;
    struct buffer text;
};

static void reader_open(struct reader *reader) {
    *reader = (struct reader){.document = document_new()};
    fixture_open(&reader->fixture);
    compression_attach(reader->fixture.store);
}

static void reader_close(struct reader *reader) {
    document_close(reader->document);
    document_free(reader->document);
    buffer_free(&reader->text);
    fixture_close(&reader->fixture);
}

/* Opens the key k as it is so long after the harness's time. */
static bool open_after(struct reader *reader, int64_t ms) {
    document_close(reader->document);
    return document_open(reader->document, reader->fixture.store,
                         call_harness_entry(&reader->fixture.harness, "k"),
                         reader->fixture.harness.now_ms + ms);
}

static void set_json(struct reader *reader, struct span json) {
    document_close(reader->document);
    const struct span args[] = {SPAN_LITERAL("JSON.SET"), SPAN_LITERAL("k"), SPAN_LITERAL("$"),
                                json};
    ck_assert_str_eq(call_harness_run(&reader->fixture.harness, args, 4), "+OK\r\n");
    ck_assert(open_after(reader, 0));
}

static const char *take_text(struct reader *reader) {
    buffer_append_byte(&reader->text, '\0');
    buffer_clear(&reader->text);
    return reader->text.bytes;
}

static void compile(struct json_path *path, const char *identifier) {
    size_t offset;
    json_path_init(path);
    if (identifier[0] == '$') {
        ck_assert_ptr_null(json_path_compile(path, span_of_string(identifier), &offset));
    }
}

/* Returns the values of a field, each followed by a semicolon. Vectors have two dimensions. */
static const char *values_of(struct reader *reader, enum index_field_type type,
                             const char *identifier) {
    struct json_path path;
    compile(&path, identifier);
    const struct index_field field = {.identifier = span_of_string(identifier),
                                      .path = &path,
                                      .type = type,
                                      .vector.dimensions = 2};
    struct field_values values;
    if (!document_read(reader->document, &field, &values)) {
        buffer_append_string(&reader->text, UNSUITABLE);
    }
    for (size_t i = 0; i < values.count; i++) {
        if (type == INDEX_VECTOR) {
            buffer_format(&reader->text, "%g %g", values.vectors[2 * i], values.vectors[2 * i + 1]);
        } else if (type == INDEX_NUMERIC) {
            buffer_format(&reader->text, "%g", values.numbers[i]);
        } else {
            buffer_append_span(&reader->text, values.texts[i]);
        }
        buffer_append_byte(&reader->text, ';');
    }
    json_path_free(&path);
    return take_text(reader);
}

static const char *shown(struct reader *reader, const char *identifier, bool shows_all_matches) {
    struct json_path path;
    compile(&path, identifier);
    if (!document_show(reader->document, span_of_string(identifier), &path, shows_all_matches,
                       &reader->text)) {
        buffer_append_string(&reader->text, "none");
    }
    json_path_free(&path);
    return take_text(reader);
}

static void append_field(void *text, struct span name, struct span value) {
    buffer_format(text, "%.*s=%.*s;", (int)name.length, name.bytes, (int)value.length, value.bytes);
}

static const char *visited(struct reader *reader, bool shows_all_matches) {
    document_visit(reader->document, shows_all_matches, append_field, &reader->text);
    return take_text(reader);
}

/* ---- hashes ---- */

static void expect_hash(struct reader *reader) {
    ck_assert_str_eq(values_of(reader, INDEX_TAG, "tag"), "a,b;");
    ck_assert_str_eq(values_of(reader, INDEX_TEXT, "number"), "12;");
    ck_assert_str_eq(values_of(reader, INDEX_NUMERIC, "number"), "12;");
    ck_assert_str_eq(values_of(reader, INDEX_VECTOR, "vector"), "1 -2;");
    ck_assert_str_eq(values_of(reader, INDEX_NUMERIC, "missing"), "");
    ck_assert_str_eq(shown(reader, "tag", false), "a,b");
    ck_assert_str_eq(shown(reader, "missing", false), "none");
    ck_assert_ptr_nonnull(strstr(visited(reader, false), "number=12;"));
    document_close(reader->document);
}

static const struct entry *expect_stored_hash(struct reader *reader) {
    const struct entry *entry = call_harness_entry(&reader->fixture.harness, "k");
    ck_assert(document_has_type(&(struct index_definition){.is_on_json = false}, entry));
    ck_assert(!document_has_type(&(struct index_definition){.is_on_json = true}, entry));
    const size_t bytes = reader->fixture.store->heap.used_bytes;
    ck_assert(open_after(reader, 0));
    expect_hash(reader);
    ck_assert_uint_eq(reader->fixture.store->heap.used_bytes, bytes);
    ck_assert_ptr_eq(call_harness_entry(&reader->fixture.harness, "k"), entry);
    return entry;
}

START_TEST(every_form_of_a_hash_has_the_same_values) {
    struct reader reader;
    reader_open(&reader);
    struct cold_fixture *fixture = &reader.fixture;
    fixture_run(fixture, "HSET k tag a,b number 12 vector " VECTOR);
    ck_assert(!entry_is_shaped_hash(expect_stored_hash(&reader)));
    fixture_run(fixture, "HEXPIRE k 100 FIELDS 1 tag");
    ck_assert_int_eq(entry_kind(expect_stored_hash(&reader)), ENTRY_EXPIRING_PACK);
    fixture_run(fixture, "DEL k");
    for (int i = 0; i < 200; i++) {
        fixture_run(fixture, "HSET other%d tag a,b number 12 vector " VECTOR, i);
    }
    fixture_run(fixture, "HSET k tag a,b number 12 vector " VECTOR);
    ck_assert(entry_is_shaped_hash(expect_stored_hash(&reader)));
    fixture_run(fixture, "HSET k long %01000d", 0);
    fixture_run(fixture, "HEXPIRE k 100 FIELDS 1 tag");
    ck_assert_int_eq(entry_kind(expect_stored_hash(&reader)), ENTRY_EXPIRING_LARGE);
    fixture_run(fixture, "HPERSIST k FIELDS 1 tag");
    ck_assert_int_eq(entry_kind(expect_stored_hash(&reader)), ENTRY_HASH_TABLE);

    struct buffer scratch = BUFFER_EMPTY;
    const struct span fetched = cold_codec_encode(expect_stored_hash(&reader), &scratch);
    fixture_pass(fixture, 60000);
    ck_assert(fixture_compress(fixture, "k"));
    expect_stored_hash(&reader);
    ck_assert(fixture_spill(fixture, "k"));
    ck_assert(document_open_fetched(reader.document, fixture->store, expect_stored_hash(&reader),
                                    fetched, fixture->harness.now_ms));
    expect_hash(&reader);
    buffer_free(&scratch);
    reader_close(&reader);
}
END_TEST

START_TEST(hash_field_must_suit_its_type) {
    static const struct {
        enum index_field_type type;
        const char *value;
        const char *expected;
    } rows[] = {
        {INDEX_NUMERIC, "-inf", "-inf;"},
        {INDEX_NUMERIC, "2.50", "2.5;"},
        {INDEX_NUMERIC, "", UNSUITABLE},
        {INDEX_NUMERIC, "nan", UNSUITABLE},
        {INDEX_NUMERIC, "1 ", UNSUITABLE},
        {INDEX_TAG, "", ";"},
        {INDEX_VECTOR, "", UNSUITABLE},
        {INDEX_VECTOR, "aaaabbbbcccc", UNSUITABLE},
        {INDEX_VECTOR, "\\xff\\xff\\x7f\\x7f\\xff\\xff\\x7f\\xff", "3.40282e+38 -3.40282e+38;"},
        {INDEX_VECTOR, "\\x00\\x00\\x80\\x7faaaa", UNSUITABLE},
        {INDEX_VECTOR, "aaaa\\x01\\x00\\xc0\\xff", UNSUITABLE},
    };
    struct reader reader;
    reader_open(&reader);
    for (size_t i = 0; i < UNIT_COUNT(rows); i++) {
        fixture_run(&reader.fixture, "HSET k f \"%s\"", rows[i].value);
        ck_assert(open_after(&reader, 0));
        ck_assert_str_eq(values_of(&reader, rows[i].type, "f"), rows[i].expected);
        document_close(reader.document);
    }
    reader_close(&reader);
}
END_TEST

/* Returns the milliseconds until an index of the field `indexed` changes, or -1. */
static int64_t due_after(struct reader *reader, int64_t ms) {
    struct index_field field = {.identifier = SPAN_LITERAL("indexed")};
    ck_assert(open_after(reader, ms));
    const int64_t due_ms = document_fields_due_ms(
        reader->document, &(struct index_definition){.fields = &field, .fields_count = 1});
    document_close(reader->document);
    return due_ms == ENTRY_NO_EXPIRY ? -1 : due_ms - reader->fixture.harness.now_ms;
}

static void expect_expirations(int64_t pack_entries_max) {
    struct reader reader;
    reader_open(&reader);
    struct cold_fixture *fixture = &reader.fixture;
    fixture->harness.options.hash_max_listpack_entries = pack_entries_max;
    fixture_run(fixture, "HSET k early 1 indexed 2 late 3");
    ck_assert_int_eq(due_after(&reader, 0), -1);
    fixture_run(fixture, "HPEXPIRE k 10 FIELDS 1 early");
    ck_assert_int_eq(due_after(&reader, 0), -1);
    fixture_run(fixture, "HPEXPIRE k 20 FIELDS 1 indexed");
    ck_assert_int_eq(due_after(&reader, 19), 20);
    ck_assert_int_eq(due_after(&reader, 20), -1);
    fixture_run(fixture, "HPEXPIRE k 30 FIELDS 1 late");
    ck_assert_int_eq(due_after(&reader, 0), 20);
    ck_assert_int_eq(due_after(&reader, 20), 30);
    ck_assert(open_after(&reader, 20));
    ck_assert_str_eq(values_of(&reader, INDEX_NUMERIC, "indexed"), "");
    ck_assert_str_eq(shown(&reader, "indexed", false), "none");
    ck_assert_str_eq(visited(&reader, false), "late=3;");
    ck_assert(!open_after(&reader, 30));
    fixture_run(fixture, "PEXPIRE k 5");
    ck_assert(open_after(&reader, 4));
    ck_assert(!open_after(&reader, 5));
    reader_close(&reader);
}

START_TEST(expired_fields_and_keys_are_left_out) {
    expect_expirations(128);
    expect_expirations(0);
}
END_TEST

/* ---- JSON ---- */

START_TEST(json_matches_become_values_if_they_suit_the_type) {
    static const struct {
        enum index_field_type type;
        const char *path;
        const char *json;
        const char *expected;
    } rows[] = {
        {INDEX_TAG, "$.a", "{\"a\":\"x\"}", "x;"},
        {INDEX_TAG, "$.a", "{\"a\":null}", ""},
        {INDEX_TAG, "$.b", "{\"a\":1}", ""},
        {INDEX_TAG, "$", "[true,null,false,\"\"]", "true;false;;"},
        {INDEX_TAG, "$", "1", UNSUITABLE},
        {INDEX_TAG, "$", "{}", UNSUITABLE},
        {INDEX_TAG, "$", "[\"a\",[\"b\"]]", UNSUITABLE},
        {INDEX_TEXT, "$.*", "{\"a\":\"1\\n\",\"b\":[\"2\",\"\\\"3\"]}", "1\n;2;\"3;"},
        {INDEX_TEXT, "$", "true", UNSUITABLE},
        {INDEX_NUMERIC, "$..n", "{\"n\":1,\"a\":{\"n\":[2.5,null,-3]}}", "1;2.5;-3;"},
        {INDEX_NUMERIC, "$", "[]", ""},
        {INDEX_NUMERIC, "$", "\"1\"", UNSUITABLE},
        {INDEX_VECTOR, "$", "[1,-2e-7]", "1 -2e-07;"},
        {INDEX_VECTOR, "$[*]", "[[1,2],null,[3,4.5]]", "1 2;3 4.5;"},
        {INDEX_VECTOR, "$", "[[1,2],[3,4]]", UNSUITABLE},
        {INDEX_VECTOR, "$", "[1]", UNSUITABLE},
        {INDEX_VECTOR, "$", "[1,2,3]", UNSUITABLE},
        {INDEX_VECTOR, "$", "[1,null]", UNSUITABLE},
        {INDEX_VECTOR, "$", "[1,1e39]", UNSUITABLE},
        {INDEX_VECTOR, "$", "\"aaaabbbb\"", UNSUITABLE},
    };
    struct reader reader;
    reader_open(&reader);
    for (size_t i = 0; i < UNIT_COUNT(rows); i++) {
        set_json(&reader, span_of_string(rows[i].json));
        ck_assert_str_eq(values_of(&reader, rows[i].type, rows[i].path), rows[i].expected);
    }
    reader_close(&reader);
}
END_TEST

START_TEST(costly_path_does_not_suit_its_field) {
    struct reader reader;
    reader_open(&reader);
    reader.fixture.harness.options.json_path_work_limit = 0;
    char nested[200];
    memset(nested, '[', sizeof(nested) / 2);
    memset(nested + sizeof(nested) / 2, ']', sizeof(nested) / 2);
    set_json(&reader, span_of(nested, sizeof(nested)));
    ck_assert_str_eq(values_of(&reader, INDEX_TAG, "$..*..a"), "");
    ck_assert_str_eq(values_of(&reader, INDEX_TAG, "$..*..*..*..*..a"), UNSUITABLE);
    reader_close(&reader);
}
END_TEST

/* Half of the numbers are next to the middle between two floats, where a fast conversion errs. */
START_TEST(path_cannot_repeat_a_large_value_without_limit) {
    struct reader reader;
    reader_open(&reader);
    struct buffer text = BUFFER_EMPTY;
    buffer_format(&text, "[\"%0100000d\"]", 0);
    set_json(&reader, buffer_span(&text));
    ck_assert_uint_gt(strlen(shown(&reader, "$[0,0]", true)), 200000);
    buffer_clear(&text);
    for (int i = 0; i < 2 * JSON_WORK_PER_BYTE; i++) {
        buffer_append_string(&text, i == 0 ? "$[0" : ",0");
    }
    buffer_append(&text, "]", sizeof("]"));
    ck_assert(strcmp(shown(&reader, text.bytes, true), "none") == 0);
    ck_assert(strcmp(values_of(&reader, INDEX_TEXT, text.bytes), UNSUITABLE) == 0);
    buffer_free(&text);
    reader_close(&reader);
}
END_TEST

START_TEST(large_json_vector_on_disk_has_correctly_rounded_floats) {
    static float expected[INDEX_DIMENSIONS_MAX / 4];
    struct random random;
    random_seed(&random, 1);
    struct buffer json = BUFFER_EMPTY;
    for (size_t i = 0; i < UNIT_COUNT(expected); i++) {
        double number = ldexp(random_fraction(&random) - 0.5, (int)random_below(&random, 90) - 25);
        if (i % 2 == 0) {
            const double middle = ((double)(float)number + nextafterf((float)number, 0)) / 2;
            number = nextafter(middle, middle * (double)random_below(&random, 3));
        }
        expected[i] = (float)number;
        buffer_format(&json, "%c%.17g", i == 0 ? '[' : ',', number);
    }
    buffer_append_byte(&json, ']');
    struct reader reader;
    reader_open(&reader);
    set_json(&reader, buffer_span(&json));
    document_close(reader.document);
    ck_assert(fixture_spill(&reader.fixture, "k"));
    ck_assert(open_after(&reader, 0));
    struct json_path path;
    compile(&path, "$");
    const struct index_field field = {
        .path = &path, .type = INDEX_VECTOR, .vector.dimensions = UNIT_COUNT(expected)};
    struct field_values values;
    ck_assert(document_read(reader.document, &field, &values));
    for (size_t i = 0; i < UNIT_COUNT(expected); i++) {
        ck_assert_msg(values.vectors[i] == expected[i], "%a is not %a", values.vectors[i],
                      expected[i]);
    }
    json_path_free(&path);
    buffer_free(&json);
    reader_close(&reader);
}
END_TEST

START_TEST(json_results_show_the_first_match_or_all) {
    struct reader reader;
    reader_open(&reader);
    set_json(&reader, span_of_string("[\"a\\\"\",3.0,2.5,true,null,{\"b\":[\"c\"]}]"));
    ck_assert_str_eq(shown(&reader, "$[*]", false), "a\"");
    ck_assert_str_eq(shown(&reader, "$[1]", false), "3");
    ck_assert_str_eq(shown(&reader, "$[2]", false), "2.5");
    ck_assert_str_eq(shown(&reader, "$[3]", false), "1");
    ck_assert_str_eq(shown(&reader, "$[4]", false), "none");
    ck_assert_str_eq(shown(&reader, "$[5]", false), "{\"b\":[\"c\"]}");
    ck_assert_str_eq(shown(&reader, "$[0,3,4]", true), "[\"a\\\"\",true,null]");
    ck_assert_str_eq(shown(&reader, "$[6]", true), "none");
    set_json(&reader, span_of_string("{\"a\":1}"));
    ck_assert_str_eq(visited(&reader, false), "$={\"a\":1};");
    ck_assert_str_eq(visited(&reader, true), "$=[{\"a\":1}];");
    reader_close(&reader);
}
END_TEST

int main(void) {
    const TTest *tests[] = {
        every_form_of_a_hash_has_the_same_values,
        hash_field_must_suit_its_type,
        expired_fields_and_keys_are_left_out,
        json_matches_become_values_if_they_suit_the_type,
        costly_path_does_not_suit_its_field,
        path_cannot_repeat_a_large_value_without_limit,
        large_json_vector_on_disk_has_correctly_rounded_floats,
        json_results_show_the_first_match_or_all,
    };
    return unit_run(unit_suite("document", tests, UNIT_COUNT(tests)));
}
