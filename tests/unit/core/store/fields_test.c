#include "core/store/fields.h"

#include "tests/unit/core/store/store_fixture.h"
#include "tests/unit/unit.h"

/* Both sides of each length that changes the head. */
static const size_t name_lengths[] = {0, 1, 62, 63, 64, 127, 128, 16384};
static const size_t value_lengths[] = {0, 1, 3, 4, 5, 8, 9, 12, 127, 128, 16384};

#define TEXT_BYTES 20000
#define FRONT_BYTES 3

/* A table with at most one field, whose name and values are cut from a text. */
struct fixture {
    struct store_fixture base;
    struct table table;
    struct span name;
    uint64_t hash;
    char text[TEXT_BYTES];
};

static void fixture_open(struct fixture *fixture, size_t name_length) {
    store_fixture_open(&fixture->base);
    for (size_t i = 0; i < TEXT_BYTES; i++) {
        fixture->text[i] = (char)random_next(&fixture->base.store->random);
    }
    fixture->table = TABLE_EMPTY;
    fixture->name = span_of(fixture->text + 1000, name_length);
    fixture->hash = fields_hash(fixture->base.store, fixture->name);
}

static struct table_cell *cell_of(const struct fixture *fixture) {
    return fields_find(&fixture->table, fixture->hash, fixture->name);
}

static void fixture_close(struct fixture *fixture) {
    fields_remove(fixture->base.store, &fixture->table, fixture->hash, cell_of(fixture));
    ck_assert_uint_eq(fixture->base.store->heap.used_bytes, 0);
    store_fixture_close(&fixture->base);
}

static void check(const struct fixture *fixture, struct span value, bool is_marked) {
    const void *element = table_cell_element(*cell_of(fixture));
    ck_assert(span_equal(field_read(element).value, value));
    ck_assert(field_is_marked(element) == is_marked);
}

static void put(struct fixture *fixture, struct span value) {
    fields_put(fixture->base.store, &fixture->table,
               &(struct field){.name = fixture->name, .value = value});
    check(fixture, value, false);
}

START_TEST(field_goes_from_a_value_of_any_length_to_any_other) {
    for (size_t i = 0; i < UNIT_COUNT(name_lengths); i++) {
        struct fixture fixture;
        fixture_open(&fixture, name_lengths[i]);
        for (size_t from = 0; from < UNIT_COUNT(value_lengths); from++) {
            for (size_t to = 0; to < UNIT_COUNT(value_lengths); to++) {
                put(&fixture, span_of(fixture.text, value_lengths[from]));
                put(&fixture, span_of(fixture.text + 1, value_lengths[to]));
            }
        }
        fixture_close(&fixture);
    }
}
END_TEST

START_TEST(field_of_any_lengths_gets_and_loses_a_mark) {
    for (size_t i = 0; i < UNIT_COUNT(name_lengths); i++) {
        struct fixture fixture;
        fixture_open(&fixture, name_lengths[i]);
        for (size_t k = 0; k < UNIT_COUNT(value_lengths); k++) {
            struct span whole = span_of(fixture.text, value_lengths[k]);
            if (whole.length < FRONT_BYTES) {
                continue;
            }
            struct field field = {
                .name = fixture.name,
                .value = span_of(whole.bytes + FRONT_BYTES, whole.length - FRONT_BYTES)};
            fields_set(fixture.base.store, &fixture.table, fixture.hash, cell_of(&fixture), &field,
                       span_of(whole.bytes, FRONT_BYTES));
            check(&fixture, whole, true);
            put(&fixture, whole);
        }
        fixture_close(&fixture);
    }
}
END_TEST

START_TEST(field_without_a_value_or_with_a_score_has_a_head_of_one_byte) {
    struct fixture fixture;
    fixture_open(&fixture, FIELD_NAME_MASK);
    for (size_t length = 0; length <= sizeof(double); length += sizeof(int32_t)) {
        put(&fixture, span_of(fixture.text, length));
        const char *element = table_cell_element(*cell_of(&fixture));
        ck_assert_ptr_eq(field_read(element).name.bytes, element + 1);
    }
    fixture_close(&fixture);
}
END_TEST

int main(void) {
    const TTest *tests[] = {
        field_goes_from_a_value_of_any_length_to_any_other,
        field_of_any_lengths_gets_and_loses_a_mark,
        field_without_a_value_or_with_a_score_has_a_head_of_one_byte,
    };
    return unit_run(unit_suite("fields", tests, UNIT_COUNT(tests)));
}
