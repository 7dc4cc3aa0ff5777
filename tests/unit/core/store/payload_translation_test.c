#include "core/store/payload/payload_translation.h"

#include "base/memory.h"

#include "core/store/features.h"

#include "tests/unit/core/store/later_payloads.h"
#include "tests/unit/core/store/store_fixture.h"
#include "tests/unit/unit.h"

/* Translates a copy of the exact size, and decodes it. */
static enum value_decode_status read_payload(struct store_fixture *fixture, struct span bytes,
                                             unsigned version, struct buffer *translation) {
    char *copy = memory_copy(bytes.bytes, bytes.length);
    struct span payload = span_of(copy, bytes.length);
    struct value_content content = VALUE_CONTENT_EMPTY;
    buffer_clear(translation);
    enum value_decode_status status = value_translate(&payload, version, translation);
    if (status == VALUE_DECODED) {
        status = value_decode(fixture->store, payload, &content);
    }
    ck_assert((status == VALUE_DECODED) == (content.kind != ENTRY_KINDS));
    value_content_free(fixture->store, &content);
    memory_free(copy);
    return status;
}

/* The server that wrote each payload is in the message. */
START_TEST(later_forms_become_forms_that_each_log_has) {
    struct store_fixture fixture;
    struct buffer translation = BUFFER_EMPTY;
    store_fixture_open(&fixture);
    for (size_t i = 0; i < UNIT_COUNT(later_payloads); i++) {
        const struct later_payload *later = &later_payloads[i];
        enum value_decode_status status =
            read_payload(&fixture, later->payload, later->version, &translation);
        ck_assert_msg(status == VALUE_DECODED, "%s: %d", later->writer, (int)status);
        struct span wanted = later->translation.bytes == NULL ? later->payload : later->translation;
        ck_assert_msg(span_equal(buffer_span(&translation), wanted), "%s", later->writer);
    }
    buffer_free(&translation);
    store_fixture_close(&fixture);
}
END_TEST

START_TEST(hashes_go_back_to_valkey_in_the_bytes_of_valkey) {
    const struct later_payload *later = &later_payloads[UNIT_COUNT(later_payloads) - 1];
    struct store_fixture fixture;
    struct value_content content;
    struct buffer payload = BUFFER_EMPTY;
    store_fixture_open(&fixture);
    fixture.options.hash_max_listpack_entries = 8;
    fixture.options.hash_max_listpack_value = 64;
    ck_assert_int_eq(value_decode(fixture.store, later->translation, &content), VALUE_DECODED);
    struct place place = store_fixture_place(&fixture, 0, span_of_string("key"));
    value_content_put(&place, &(struct value_content_put){.content = &content,
                                                          .expiry_ms = ENTRY_NO_EXPIRY,
                                                          .access = VALUE_ACCESS_NEW});
    ck_assert_uint_eq(valkey_encode_piece(place_entry(&place), 0, false, &payload), 0);
    ck_assert(span_equal(buffer_span(&payload), later->payload));
    buffer_free(&payload);
    store_fixture_close(&fixture);
}
END_TEST

START_TEST(streams_go_to_valkey_without_what_it_lacks) {
    struct store_fixture fixture;
    struct buffer payload = BUFFER_EMPTY;
    store_fixture_open(&fixture);
    for (size_t i = 0; i < UNIT_COUNT(later_payloads); i++) {
        const struct later_payload *later = &later_payloads[i];
        struct value_content content;
        if (later->for_valkey.bytes == NULL) {
            continue;
        }
        ck_assert_int_eq(value_decode(fixture.store, later->payload, &content), VALUE_DECODED);
        struct place place = store_fixture_place(&fixture, 0, span_of_string(later->writer));
        value_content_put(&place, &(struct value_content_put){.content = &content,
                                                              .expiry_ms = ENTRY_NO_EXPIRY,
                                                              .access = VALUE_ACCESS_NEW});
        buffer_clear(&payload);
        ck_assert_uint_eq(valkey_encode_piece(place_entry(&place), 0, false, &payload), 0);
        ck_assert_msg(span_equal(buffer_span(&payload), later->for_valkey), "%s", later->writer);
    }
    buffer_free(&payload);
    store_fixture_close(&fixture);
}
END_TEST

START_TEST(known_forms_stay_where_they_are) {
    struct span payload = SPAN_LITERAL("\x00\x05hello");
    struct span same = payload;
    struct buffer translation = BUFFER_EMPTY;
    for (unsigned version = RDB_VERSION_7_0; version <= RDB_VERSION_VALKEY; version++) {
        ck_assert_int_eq(value_translate(&same, version, &translation), VALUE_DECODED);
        ck_assert_ptr_eq(same.bytes, payload.bytes);
        ck_assert_uint_eq(same.length, payload.length);
    }
    ck_assert_uint_eq(translation.length, 0);
}
END_TEST

START_TEST(later_forms_that_are_cut_off_are_damaged) {
    struct store_fixture fixture;
    struct buffer translation = BUFFER_EMPTY;
    store_fixture_open(&fixture);
    for (size_t i = 0; i < UNIT_COUNT(later_payloads); i++) {
        const struct later_payload *later = &later_payloads[i];
        for (size_t length = 0; length < later->payload.length; length++) {
            ck_assert_int_eq(read_payload(&fixture, span_of(later->payload.bytes, length),
                                          later->version, &translation),
                             VALUE_DAMAGED);
        }
        struct buffer longer = BUFFER_EMPTY;
        buffer_append_span(&longer, later->payload);
        buffer_append_byte(&longer, '\0');
        ck_assert_int_eq(read_payload(&fixture, buffer_span(&longer), later->version, &translation),
                         VALUE_DAMAGED);
        buffer_free(&longer);
    }
    buffer_free(&translation);
    store_fixture_close(&fixture);
}
END_TEST

/* A changed byte can be another value, such as another letter, but never no value. */
START_TEST(later_forms_survive_every_change_of_a_byte) {
    struct store_fixture fixture;
    struct buffer translation = BUFFER_EMPTY;
    store_fixture_open(&fixture);
    for (size_t i = 0; i < UNIT_COUNT(later_payloads); i++) {
        const struct later_payload *later = &later_payloads[i];
        char *bytes = memory_copy(later->payload.bytes, later->payload.length);
        size_t refused = 0;
        for (size_t place = 0; place < later->payload.length; place++) {
            for (unsigned change = 1; change <= UINT8_MAX; change++) {
                bytes[place] = (char)(later->payload.bytes[place] ^ (char)change);
                enum value_decode_status status = read_payload(
                    &fixture, span_of(bytes, later->payload.length), later->version, &translation);
                ck_assert_msg(status != VALUE_EMPTY, "%s: byte %zu with %u", later->writer, place,
                              change);
                refused += status != VALUE_DECODED;
            }
            bytes[place] = later->payload.bytes[place];
        }
        ck_assert_uint_gt(refused, 0);
        memory_free(bytes);
    }
    buffer_free(&translation);
    while (!store_bury_step(fixture.store, 1000)) {
    }
    ck_assert_uint_eq(fixture.store->heap.used_bytes, 0);
    store_fixture_close(&fixture);
}
END_TEST

START_TEST(fields_expire_when_valkey_says_or_as_late_as_can_be) {
    static const struct {
        struct span payload;
        struct span translation; /* NULL: damaged */
    } hashes[] = {
        {SPAN_LITERAL("\x16\x01\x01\x66\x01v\xff\xff\xff\xff\xff\xff\xff\x7f"),
         SPAN_LITERAL("\x18\x01\0\0\0\0\0\0\0\x01\x81\0\0\x3f\xff\xff\xff\xff\xff\x01\x66\x01v")},
        {SPAN_LITERAL("\x16\x01\x01\x66\x01v\x01\0\0\0\0\0\0\0"),
         SPAN_LITERAL("\x18\x01\0\0\0\0\0\0\0\x01\x01\x01\x66\x01v")},
        {SPAN_LITERAL("\x16\x01\x01\x66\x01v\0\0\0\0\0\0\0\0"), {NULL, 0}},
        {SPAN_LITERAL("\x16\x01\x01\x66\x01v\xfe\xff\xff\xff\xff\xff\xff\xff"), {NULL, 0}},
    };
    struct store_fixture fixture;
    struct buffer translation = BUFFER_EMPTY;
    store_fixture_open(&fixture);
    for (size_t i = 0; i < UNIT_COUNT(hashes); i++) {
        bool is_right = hashes[i].translation.bytes != NULL;
        ck_assert_int_eq(
            read_payload(&fixture, hashes[i].payload, RDB_VERSION_VALKEY, &translation),
            is_right ? VALUE_DECODED : VALUE_DAMAGED);
        ck_assert(!is_right || span_equal(buffer_span(&translation), hashes[i].translation));
    }
    buffer_free(&translation);
    store_fixture_close(&fixture);
}
END_TEST

START_TEST(the_version_decides_what_a_type_byte_means) {
    static const struct {
        uint8_t type;
        unsigned version;
        const char *name;
        bool is_read;
    } types[] = {
        {21, 14, "Redis 7.2 stream", true},
        {21, 80, "Redis 7.2 stream", true},
        {22, 14, "hash with field expiration in a legacy format", true},
        {22, 80, "Valkey hash with field expiration", true},
        {24, 14, "hash with field expiration", true},
        {24, 80, NULL, false},
        {26, 14, "Redis 8.6 stream", true},
        {26, 80, NULL, false},
        {28, 14, "sparse array", false},
        {29, 14, NULL, false},
        {255, 80, NULL, false},
        {22, 9, "Dragonfly hash with field expiration", true},
        {23, 17, "listpack hash with field expiration in a legacy format", true},
        {23, 81, "path hash", false},
        {30, 9, "Dragonfly JSON document", true},
        {30, 17, "hash with a template", true},
        {33, 9, "Dragonfly Bloom filter", false},
        {33, 17, "Roaring bitmap", false},
    };
    for (size_t i = 0; i < UNIT_COUNT(types); i++) {
        const char *name = rdb_type_name(types[i].type, types[i].version);
        ck_assert((name == NULL) == (types[i].name == NULL));
        ck_assert(name == NULL || strcmp(name, types[i].name) == 0);
        ck_assert_int_eq(rdb_value_is_read(types[i].type, types[i].version, span_of("", 0)),
                         types[i].is_read);
    }
}
END_TEST

/* Redis 8.8.0: ARSET k 0 v; VADD k VALUES 1 1 e. */
START_TEST(types_that_tarn_lacks_have_a_name) {
    static const struct {
        struct span payload; /* its start */
        const char *name;
    } lacks[] = {
        {SPAN_LITERAL("\x1c\x01\x00\x00\x03\x01v"), "sparse array"},
        {SPAN_LITERAL("\x07\x81\xbd\xe7-\xa2\xbb\x1e\xb4\0\x02\x01"),
         "module value of type \"vectorset\""},
    };
    for (size_t i = 0; i < UNIT_COUNT(lacks); i++) {
        struct span payload = lacks[i].payload;
        struct buffer text = BUFFER_EMPTY;
        ck_assert_int_eq(value_translate(&payload, RDB_VERSION_8_8, &text), VALUE_UNSUPPORTED);
        rdb_type_describe((uint8_t)payload.bytes[0], RDB_VERSION_8_8,
                          span_of(payload.bytes + 1, payload.length - 1), &text);
        ck_assert(span_equal(buffer_span(&text), span_of_string(lacks[i].name)));
        buffer_free(&text);
    }
}
END_TEST

int main(void) {
    const TTest *tests[] = {
        later_forms_become_forms_that_each_log_has,
        hashes_go_back_to_valkey_in_the_bytes_of_valkey,
        streams_go_to_valkey_without_what_it_lacks,
        known_forms_stay_where_they_are,
        later_forms_that_are_cut_off_are_damaged,
        later_forms_survive_every_change_of_a_byte,
        fields_expire_when_valkey_says_or_as_late_as_can_be,
        the_version_decides_what_a_type_byte_means,
        types_that_tarn_lacks_have_a_name,
    };
    return unit_run(unit_suite("payload_translation", tests, UNIT_COUNT(tests)));
}
