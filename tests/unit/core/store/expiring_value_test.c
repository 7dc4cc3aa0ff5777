/* Hashes with fields that expire: their forms in RDB files, and their order under changes. */
#include "core/store/hash/expiring_value.h"

#include "base/structures/listpack.h"
#include "core/store/hash/hash_value.h"
#include "core/store/payload/value_codec.h"
#include "core/store/value.h"

#include "tests/unit/core/store/store_fixture.h"
#include "tests/unit/unit.h"

#include <stdio.h>

#define FIELDS 200
#define SPAN(text) span_of(text, sizeof(text) - 1)
#define EXPIRY_MS INT64_C(1700000001000)

static enum value_decode_status restore(struct store_fixture *fixture, struct span payload) {
    struct value_content content;
    struct place place = store_fixture_place(fixture, 0, span_of_string("key"));
    enum value_decode_status status = value_decode(fixture->store, payload, &content);
    if (status == VALUE_DECODED) {
        value_content_put(&place, &(struct value_content_put){.content = &content,
                                                              .expiry_ms = ENTRY_NO_EXPIRY,
                                                              .access = VALUE_ACCESS_NEW});
    }
    return status;
}

static void expect(struct store_fixture *fixture, const char *name, const char *value,
                   int64_t expiry_ms) {
    char scratch[ELEMENT_SCRATCH_BYTES];
    struct timed_value timed;
    const struct entry *entry = store_fixture_entry(fixture, 0, "key");
    ck_assert(expiring_value_get(fixture->store, entry, span_of_string(name), scratch, &timed));
    ck_assert(span_equal(timed.value, span_of_string(value)));
    ck_assert_int_eq(timed.expiry_ms, expiry_ms);
}

/* As Redis 7.4 writes them: the field a is 1 and expires, b is 2 and does not. */
static const struct span payloads[] = {
    SPAN_LITERAL(
        "\x16\x02\x81\x00\x00\x01\x8b\xcf\xe5\x6b\xe8\x01\x61\x01\x31\x00\x01\x62\x01\x32"),
    SPAN_LITERAL("\x17\x1d\x1d\x00\x00\x00\x06\x00\x81\x61\x02\x01\x01\xf4\xe8\x6b\xe5\xcf\x8b\x01"
                 "\x00\x00\x09\x81\x62\x02\x02\x01\x00\x01\xff"),
    SPAN_LITERAL(
        "\x18\xe3\x6b\xe5\xcf\x8b\x01\x00\x00\x02\x06\x01\x61\x01\x31\x00\x01\x62\x01\x32"),
    SPAN_LITERAL("\x19\xe8\x6b\xe5\xcf\x8b\x01\x00\x00\x1d\x1d\x00\x00\x00\x06\x00\x81\x61\x02\x01"
                 "\x01\xf4\xe8\x6b\xe5\xcf\x8b\x01\x00\x00\x09\x81\x62\x02\x02\x01\x00\x01\xff"),
};

START_TEST(expiring_hash_is_read_from_each_form_of_redis) {
    for (size_t i = 0; i < UNIT_COUNT(payloads); i++) {
        for (int64_t entries = 0; entries < 10; entries += 5) {
            struct store_fixture fixture;
            store_fixture_open(&fixture);
            fixture.options.hash_max_listpack_value = 64;
            fixture.options.hash_max_listpack_entries = entries;
            ck_assert_int_eq(restore(&fixture, payloads[i]), VALUE_DECODED);
            expect(&fixture, "a", "1", EXPIRY_MS);
            expect(&fixture, "b", "2", ENTRY_NO_EXPIRY);
            const struct entry *entry = store_fixture_entry(&fixture, 0, "key");
            ck_assert_str_eq(value_encoding(entry), entries == 0 ? "hashtable" : "listpackex");
            struct buffer again = BUFFER_EMPTY;
            value_encode(entry, true, &again);
            ck_assert_int_eq(again.bytes[0], RDB_TYPE_HASH_EXPIRING);
            ck_assert_int_eq(restore(&fixture, buffer_span(&again)), VALUE_DECODED);
            expect(&fixture, "a", "1", EXPIRY_MS);
            expect(&fixture, "b", "2", ENTRY_NO_EXPIRY);
            buffer_free(&again);
            store_fixture_close(&fixture);
        }
    }
}
END_TEST

START_TEST(expiring_hash_that_is_cut_off_or_has_more_is_refused) {
    struct store_fixture fixture;
    store_fixture_open(&fixture);
    for (size_t i = 0; i < UNIT_COUNT(payloads); i++) {
        struct buffer longer = BUFFER_EMPTY;
        buffer_append_span(&longer, payloads[i]);
        buffer_append_byte(&longer, 'x');
        ck_assert_int_eq(restore(&fixture, buffer_span(&longer)), VALUE_DAMAGED);
        buffer_free(&longer);
        for (size_t length = 1; length < payloads[i].length; length++) {
            ck_assert_int_eq(restore(&fixture, span_of(payloads[i].bytes, length)), VALUE_DAMAGED);
        }
    }
    ck_assert_int_eq(restore(&fixture, SPAN("\x16\x00")), VALUE_EMPTY);
    /* Later than any field may expire, and a field that comes twice. */
    ck_assert_int_eq(restore(&fixture, SPAN("\x16\x01\x81\x00\x00\x40\x00\x00\x00\x00\x00\x01"
                                            "a\x01"
                                            "1")),
                     VALUE_DAMAGED);
    ck_assert_int_eq(restore(&fixture, SPAN("\x16\x02\x00\x01"
                                            "a\x01"
                                            "1\x00\x01"
                                            "a\x01"
                                            "1")),
                     VALUE_DAMAGED);
    ck_assert_uint_eq(store_keys(fixture.store, 0), 0);
    store_fixture_close(&fixture);
}
END_TEST

/* What the hash holds, beside it: 0 is no field, ENTRY_NO_EXPIRY one that does not expire. */
struct model {
    int64_t expiries[FIELDS];
};

static int64_t earliest_of(const struct model *model) {
    int64_t earliest_ms = ENTRY_NO_EXPIRY;
    for (int i = 0; i < FIELDS; i++) {
        int64_t expiry_ms = model->expiries[i];
        if (expiry_ms > 0 && (earliest_ms == ENTRY_NO_EXPIRY || expiry_ms < earliest_ms)) {
            earliest_ms = expiry_ms;
        }
    }
    return earliest_ms;
}

static void compare(const struct model *model, const struct entry *entry, int64_t now_ms) {
    size_t count = 0;
    size_t past = 0;
    for (int i = 0; i < FIELDS; i++) {
        count += model->expiries[i] != 0;
        past += model->expiries[i] > 0 && model->expiries[i] <= now_ms;
    }
    ck_assert_uint_eq(expiring_value_count(entry), count);
    ck_assert_uint_eq(expiring_value_count_past(entry, now_ms), past);
    ck_assert_uint_eq(expiring_value_view.count(entry, now_ms), count - past);
    ck_assert_int_eq(expiring_value_is_past(entry, now_ms), count == past);
    ck_assert_int_eq(expiring_value_earliest(entry), earliest_of(model));
    char scratch[ELEMENT_SCRATCH_BYTES];
    struct span name;
    ck_assert_int_eq(expiring_value_find_past(entry, now_ms, scratch, &name), past != 0);
    if (past != 0) {
        int64_t number;
        ck_assert(number_parse(name, &number));
        ck_assert_int_le(model->expiries[number], now_ms);
    }
}

START_TEST(expiring_hash_agrees_with_a_list_of_expiries) {
    for (uint64_t seed = 1; seed <= 6; seed++) {
        struct store_fixture fixture;
        struct random random;
        struct model model = {{ENTRY_NO_EXPIRY}};
        random_seed(&random, seed);
        store_fixture_open(&fixture);
        fixture.options.hash_max_listpack_value = 64;
        fixture.options.hash_max_listpack_entries = seed % 2 == 0 ? FIELDS : 20;
        struct place place = store_fixture_place(&fixture, 0, span_of_string("key"));
        place.cell = hash_value_new(place.store, 0, place.slot, place.hash, place.key);
        /* It is a plain one first, and always has the field 0. */
        hash_value_put(place.store, place.cell, span_of("0", 1), span_of("value", 5));
        expiring_value_begin(&place);
        for (int i = 0; i < 4000; i++) {
            char text[NUMBER_TEXT_BYTES_MAX];
            uint64_t field = 1 + random_below(&random, FIELDS - 1);
            struct span name = span_of(text, number_format(text, (int64_t)field));
            int64_t expiry_ms = random_below(&random, 3) == 0
                                    ? ENTRY_NO_EXPIRY
                                    : 1 + (int64_t)random_below(&random, 100);
            struct timed_value timed = {.value = name, .expiry_ms = expiry_ms};
            bool is_there = model.expiries[field] != 0;
            switch (random_below(&random, 3)) {
            case 0:
                ck_assert(expiring_value_put(place.store, place.cell, name, &timed) != is_there);
                model.expiries[field] = expiry_ms;
                break;
            case 1:
                ck_assert(expiring_value_expire(place.store, place.cell, name, expiry_ms) ==
                          is_there);
                model.expiries[field] = is_there ? expiry_ms : 0;
                break;
            default:
                ck_assert(expiring_value_remove(place.store, place.cell, name) == is_there);
                model.expiries[field] = 0;
            }
            compare(&model, table_cell_element(*place.cell), (int64_t)random_below(&random, 101));
        }
        store_fixture_close(&fixture);
    }
}
END_TEST

START_TEST(large_hash_takes_the_form_without_a_look_at_its_fields) {
    struct store_fixture fixture;
    store_fixture_open(&fixture);
    struct place place = store_fixture_place(&fixture, 0, span_of_string("key"));
    place.cell = hash_value_new(place.store, 0, place.slot, place.hash, place.key);
    hash_value_make_table(place.store, place.cell);
    hash_value_put(place.store, place.cell, span_of("0", 1), span_of("value", 5));
    const struct table *table = hash_value_table(table_cell_element(*place.cell));
    expiring_value_begin(&place);
    ck_assert_ptr_eq(expiring_value_table(table_cell_element(*place.cell)), table);
    expect(&fixture, "0", "value", ENTRY_NO_EXPIRY);
    store_fixture_close(&fixture);
}
END_TEST

static bool is_pack_of(struct span name, struct span stamped) {
    unsigned char pack[64];
    listpack_init(pack);
    listpack_insert(pack, LISTPACK_END, name);
    if (stamped.bytes != NULL) {
        listpack_insert(pack, LISTPACK_END, stamped);
    }
    size_t length = listpack_bytes(pack);
    ck_assert(!expiring_value_is_pack(span_of((const char *)pack, length - 1)));
    return expiring_value_is_pack(span_of((const char *)pack, length));
}

/* A forged image may say anything. */
START_TEST(pack_with_a_value_that_has_no_room_for_its_expiry_is_none) {
    static const struct span empty = LISTPACK_EMPTY_SPAN;
    ck_assert(!expiring_value_is_pack(empty));
    ck_assert(is_pack_of(SPAN("a"), SPAN("\xff")));
    ck_assert(is_pack_of(SPAN("a"), SPAN("\0\0\0\0\0\1")));
    ck_assert(!is_pack_of(SPAN("a"), SPAN("\0\0\0\0\1")));
    ck_assert(!is_pack_of(SPAN("a"), SPAN("")));
    ck_assert(!is_pack_of(SPAN("a"), (struct span){0}));
}
END_TEST

int main(void) {
    const TTest *tests[] = {
        expiring_hash_is_read_from_each_form_of_redis,
        expiring_hash_that_is_cut_off_or_has_more_is_refused,
        expiring_hash_agrees_with_a_list_of_expiries,
        large_hash_takes_the_form_without_a_look_at_its_fields,
        pack_with_a_value_that_has_no_room_for_its_expiry_is_none,
    };
    return unit_run(unit_suite("expiring_value", tests, UNIT_COUNT(tests)));
}
