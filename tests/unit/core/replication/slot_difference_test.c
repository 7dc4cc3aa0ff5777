#include "core/replication/slot_difference.h"

#include "core/commands/log_export.h"
#include "tests/unit/core/store/store_fixture.h"
#include "tests/unit/unit.h"

/* In the database, or among what is to take its place. */
static void put(struct store_fixture *fixture, uint32_t database, const char *key,
                const char *value) {
    struct place place = store_fixture_place(fixture, database, span_of_string(key));
    struct string_put put = {.bytes = span_of_string(value), .expiry_ms = ENTRY_NO_EXPIRY};
    value_string_put(place.store, database, place.slot, place.hash, place.key, place.cell, &put);
}

START_TEST(what_goes_is_told_as_effects_that_bring_it_back) {
    struct store_fixture fixture;
    store_fixture_open(&fixture);
    uint32_t next = store_incoming(fixture.store, 0);
    uint16_t slot = slot_of_key(span_of_string("{s}same"));
    put(&fixture, 0, "{s}same", "1");
    put(&fixture, next, "{s}same", "1");
    put(&fixture, 0, "{s}other", "old");
    put(&fixture, next, "{s}other", "new");
    put(&fixture, 0, "{s}gone", "old");
    put(&fixture, next, "{s}new", "new");
    put(&fixture, 1, "{s}gone", "old");
    struct buffer effects = BUFFER_EMPTY;
    struct buffer text = BUFFER_EMPTY;
    ck_assert_uint_eq(slot_difference(fixture.store, slot, &effects), 4);
    struct span rest = buffer_span(&effects);
    struct effect_record record;
    while (effect_read(&rest, &record) == EFFECT_READ_DONE) {
        log_export_line(&record, &text);
    }
    ck_assert_uint_eq(rest.length, 0);
    buffer_append_byte(&text, '\0');
    static const char *const parts[] = {"value_restore database=0 slot=", "key=\"{s}other\"",
                                        "value_restore database=1 slot=", "key_delete database=0"};
    for (size_t i = 0; i < UNIT_COUNT(parts); i++) {
        ck_assert_msg(strstr(text.bytes, parts[i]) != NULL, "no %s in %s", parts[i], text.bytes);
    }
    ck_assert_ptr_null(strstr(text.bytes, "{s}same"));
    buffer_free(&effects);
    buffer_free(&text);
    store_fixture_close(&fixture);
}
END_TEST

int main(void) {
    const TTest *tests[] = {what_goes_is_told_as_effects_that_bring_it_back};
    return unit_run(unit_suite("slot_difference", tests, UNIT_COUNT(tests)));
}
