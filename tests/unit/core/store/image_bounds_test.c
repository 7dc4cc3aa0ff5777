/* Images from outside: each length, count and number at its bound. They have no checksum of their
 * own: that of the file or link around them covers them. */
#include "core/store/image/image.h"

#include "tests/unit/bounds.h"
#include "tests/unit/core/store/store_fixture.h"

#define IN_SLOT_0 "\1\0\0" /* records of slot 0 and database 0 follow */

static enum image_status read_first(struct span bytes) {
    struct image_reader reader;
    struct image_record record;
    image_reader_init(&reader, bytes);
    return image_read(&reader, &record);
}

static bool takes_record(char *bytes, size_t length) {
    return read_first(span_of(bytes, length)) == IMAGE_DONE;
}

/* Bytes with a record that is taken, and others with one that is not. */
struct pair {
    const char *what;
    struct span good;
    struct span bad;
};

#define PAIR(what, good, bad)                                                                      \
    { what, SPAN_LITERAL(good), SPAN_LITERAL(bad) }

START_TEST(records_are_taken_up_to_their_bounds) {
    static const struct pair pairs[] = {
        PAIR("slot", "\1\xff\x7f\0\2\1k\1v", "\1\x80\x80\1\0\2\1k\1v"),
        PAIR("database", "\1\0\xff\xff\3\2\1k\1v", "\1\0\x80\x80\4\2\1k\1v"),
        PAIR("a record behind its slot", IN_SLOT_0 "\2\1k\1v", "\2\1k\1v"),
        PAIR("kind", IN_SLOT_0 "\2\1k\1v", IN_SLOT_0 "\0\1k\1v"),
        PAIR("length of a key", IN_SLOT_0 "\2\1k\1v", IN_SLOT_0 "\2\4k\1v"),
        PAIR("length of a value", IN_SLOT_0 "\2\1k\1v", IN_SLOT_0 "\2\1k\2v"),
        PAIR("an integer", IN_SLOT_0 "\3\1k\xff\xff\xff\xff\xff\xff\xff\xff\xff\1",
             IN_SLOT_0 "\3\1k\xff\xff\xff\xff\xff\xff\xff\xff\xff\2"),
        PAIR("more of elements", IN_SLOT_0 "\x86\1k\2f\1v\0", IN_SLOT_0 "\x82\1k\1v"),
        PAIR("elements", IN_SLOT_0 "\6\1k\2f\1v\0", IN_SLOT_0 "\6\1k\0"),
        PAIR("elements, ended by a zero of two bytes", IN_SLOT_0 "\6\1k\2f\1v\x80\0",
             IN_SLOT_0 "\6\1k\x80\0"),
        PAIR("length of a field", IN_SLOT_0 "\6\1k\1\1v\0", IN_SLOT_0 "\6\1k\6f\1v\0"),
        PAIR("a library in slot 0", IN_SLOT_0 "\17\1n\1s\2\1k\1v", "\1\1\0\17\1n\1s\2\1k\1v"),
    };
    for (size_t i = 0; i < UNIT_COUNT(pairs); i++) {
        ck_assert_msg(read_first(pairs[i].good) == IMAGE_DONE, "%s is refused", pairs[i].what);
        ck_assert_msg(read_first(pairs[i].bad) == IMAGE_DAMAGED, "%s is taken", pairs[i].what);
    }
}
END_TEST

START_TEST(a_record_is_whole_whatever_its_kind) {
    static const struct span records[] = {
        SPAN_LITERAL(IN_SLOT_0 "\2\1k\1v"),
        SPAN_LITERAL(IN_SLOT_0 "\3\1k\x80\1"),
        SPAN_LITERAL(IN_SLOT_0 "\4\1k\5\0\2ab"),
        SPAN_LITERAL(IN_SLOT_0 "\6\1k\2f\1v\0"),
        SPAN_LITERAL(IN_SLOT_0 "\x32\1kexpiry..abc\1v"), /* with expiry and access data */
        SPAN_LITERAL("\1\xff\x7f\xff\xff\3\2\0\0"),
        SPAN_LITERAL(IN_SLOT_0 "\17\1n\1s\2\1k\1v"),
    };
    for (size_t i = 0; i < UNIT_COUNT(records); i++) {
        bounds_check_length(records[i], takes_record);
    }
}
END_TEST

START_TEST(expiry_and_access_data_come_back_with_all_their_bytes) {
    struct image_key key = {.key = span_of_string("key"),
                            .type = VALUE_HASH,
                            .expiry_ms = INT64_C(0x0123456789abcdef),
                            .access = 0xfedcba,
                            .has_access = true};
    struct image_chunk *chunk = image_chunk_new();
    image_write_slot(chunk, 0, 0);
    image_write_elements(chunk, &key, false);
    image_write_element(chunk, span_of_string("field"), span_of_string("value"));
    image_write_elements_end(chunk);
    struct image_reader reader;
    struct image_record record;
    image_reader_init(&reader, buffer_span(&chunk->bytes));
    ck_assert_int_eq(image_read(&reader, &record), IMAGE_DONE);
    ck_assert_int_eq(record.key.expiry_ms, key.expiry_ms);
    ck_assert_uint_eq(record.key.access, key.access);
    image_chunk_free(chunk);
}
END_TEST

START_TEST(libraries_come_back_beside_the_keys_of_slot_0) {
    struct libraries written;
    struct libraries read;
    libraries_init(&written);
    libraries_init(&read);
    libraries_put(&written, span_of_string("mylib"), span_of_string("source"));
    struct image_chunk *chunk = image_chunk_new();
    image_write_slot(chunk, 0, 0);
    image_write_library(chunk, libraries_find(&written, span_of_string("mylib")));
    struct image_reader reader;
    struct image_record record;
    image_reader_init(&reader, buffer_span(&chunk->bytes));
    reader.libraries = &read;
    ck_assert_int_eq(image_read(&reader, &record), IMAGE_END);
    const struct library *library = libraries_find(&read, span_of_string("mylib"));
    ck_assert_ptr_nonnull(library);
    ck_assert(span_is(library->source, "source"));
    ck_assert(reader.has_libraries);
    image_chunk_free(chunk);
    libraries_clear(&written);
    libraries_clear(&read);
}
END_TEST

/* ---- what a store takes ---- */

static struct image_record part_of(const char *key, struct span part, uint64_t total) {
    return (struct image_record){
        .kind = IMAGE_STRING_PART,
        .key = {.key = span_of_string(key), .expiry_ms = ENTRY_NO_EXPIRY},
        .slot = slot_of_key(span_of_string(key)),
        .value = part,
        .total = total,
    };
}

START_TEST(a_key_belongs_to_its_slot_and_to_a_database_that_there_is) {
    struct store_fixture fixture;
    store_fixture_open(&fixture);
    struct image_record record = part_of("key", span_of_string("value"), 0);
    record.kind = IMAGE_STRING;
    record.database = FIXTURE_DATABASES;
    ck_assert_int_eq(image_load(fixture.store, &record), IMAGE_DAMAGED);
    ck_assert_int_eq(image_load_incoming(fixture.store, &record), IMAGE_DAMAGED);
    record.database = FIXTURE_DATABASES - 1;
    ck_assert_int_eq(image_load(fixture.store, &record), IMAGE_DONE);
    ck_assert_int_eq(image_load_incoming(fixture.store, &record), IMAGE_DONE);
    record.key.key = span_of_string("kex");
    ck_assert_int_eq(image_load(fixture.store, &record), IMAGE_DAMAGED);
    store_fixture_close(&fixture);
}
END_TEST

START_TEST(only_large_strings_come_in_parts_and_end_where_they_said) {
    static char bytes[BLOCK_BYTES_MIN];
    struct store_fixture fixture;
    store_fixture_open(&fixture);
    struct span part = span_of(bytes, sizeof(bytes) - 1);
    struct image_record record = part_of("small", part, BLOCK_BYTES_MIN - 1);
    ck_assert_int_eq(image_load(fixture.store, &record), IMAGE_DAMAGED);
    record = part_of("large", part, BLOCK_BYTES_MIN);
    ck_assert_int_eq(image_load(fixture.store, &record), IMAGE_DONE);
    record.value = span_of(bytes, 1);
    record.offset = BLOCK_BYTES_MIN - 2;
    ck_assert_int_eq(image_load(fixture.store, &record), IMAGE_DAMAGED);
    record.offset = BLOCK_BYTES_MIN;
    ck_assert_int_eq(image_load(fixture.store, &record), IMAGE_DAMAGED);
    record.offset = BLOCK_BYTES_MIN - 1;
    ck_assert_int_eq(image_load(fixture.store, &record), IMAGE_DONE);
    const struct entry *entry = store_fixture_entry(&fixture, 0, "large");
    ck_assert_uint_eq(entry_block(entry)->length, BLOCK_BYTES_MIN);
    ck_assert_uint_ge(entry_block(entry)->capacity, BLOCK_BYTES_MIN);
    store_fixture_close(&fixture);
}
END_TEST

START_TEST(a_string_goes_on_behind_its_first_byte) {
    struct store_fixture fixture;
    store_fixture_open(&fixture);
    struct image_record record = part_of("key", span_of("a", 1), BLOCK_BYTES_MIN);
    ck_assert_int_eq(image_load(fixture.store, &record), IMAGE_DONE);
    record.offset = 1;
    ck_assert_int_eq(image_load(fixture.store, &record), IMAGE_DONE);
    ck_assert(span_is(block_span(entry_block(store_fixture_entry(&fixture, 0, "key"))), "aa"));
    store_fixture_close(&fixture);
}
END_TEST

/* The record that begins it has them, those that go on repeat them. */
START_TEST(a_large_collection_has_the_expiry_and_access_data_of_its_first_record) {
    struct store_fixture fixture;
    store_fixture_open(&fixture);
    struct image_record record = {
        .kind = IMAGE_ELEMENTS,
        .key = {.key = span_of_string("key"),
                .type = VALUE_HASH,
                .expiry_ms = FIXTURE_NOW_MS + 1000,
                .access = 77,
                .has_access = true},
        .slot = slot_of_key(span_of_string("key")),
        .value = SPAN_LITERAL("\2f\1v\0"),
    };
    ck_assert_int_eq(image_load(fixture.store, &record), IMAGE_DONE);
    const struct entry *entry = store_fixture_entry(&fixture, 0, "key");
    ck_assert_int_eq(entry_expiry(entry), FIXTURE_NOW_MS + 1000);
    ck_assert_uint_eq(entry_access(entry), 77);
    store_fixture_close(&fixture);
}
END_TEST

int main(void) {
    const TTest *tests[] = {
        records_are_taken_up_to_their_bounds,
        a_record_is_whole_whatever_its_kind,
        expiry_and_access_data_come_back_with_all_their_bytes,
        libraries_come_back_beside_the_keys_of_slot_0,
        a_key_belongs_to_its_slot_and_to_a_database_that_there_is,
        only_large_strings_come_in_parts_and_end_where_they_said,
        a_string_goes_on_behind_its_first_byte,
        a_large_collection_has_the_expiry_and_access_data_of_its_first_record,
    };
    return unit_run(unit_suite("image_bounds", tests, UNIT_COUNT(tests)));
}
