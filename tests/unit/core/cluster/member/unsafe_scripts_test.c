#include "core/cluster/member/formats/unsafe_scripts.h"

#include "tests/unit/unit.h"

#define WINDOW ((struct unsafe_window){.now_ms = 5000, .length_ms = 2000})

/* Records a run of the script with this number. */
static void record(struct unsafe_scripts *table, unsigned number, struct unsafe_script run) {
    snprintf(run.name, sizeof(run.name), "%u", number);
    unsafe_access_add_key(&run.access, span_of("a\0b", 3));
    unsafe_scripts_record(table, &run);
}

START_TEST(an_old_copy_does_not_undo_a_reset_but_a_new_run_does) {
    struct unsafe_scripts table = {0};
    record(&table, 1, (struct unsafe_script){.seen_ms = 5000, .failed_ms = 5000});
    struct unsafe_scripts copy = table;
    unsafe_scripts_reset(&table, 4000); /* This node's clock is behind. */
    unsafe_scripts_merge(&table, &copy, WINDOW);
    unsafe_scripts_merge(&copy, &table, WINDOW);
    ck_assert(!unsafe_script_is_active(&table.items[0]));
    ck_assert(!unsafe_script_is_active(&copy.items[0]));
    ck_assert_uint_eq(copy.items[0].access.key_count, 0);
    record(&table, 1, (struct unsafe_script){.seen_ms = 4001});
    unsafe_scripts_merge(&copy, &table, WINDOW);
    ck_assert(unsafe_script_is_active(&copy.items[0]));
    ck_assert_uint_eq(unsafe_script_failed_ms(&copy.items[0]), 0);
}
END_TEST

START_TEST(flushall_is_remembered_until_a_reset) {
    struct unsafe_scripts table = {0};
    record(&table, 1, (struct unsafe_script){.seen_ms = 2});
    record(&table, 1, (struct unsafe_script){.seen_ms = 1, .access.reason = UNSAFE_FLUSHES_ALL});
    record(&table, 1, (struct unsafe_script){.seen_ms = 3});
    ck_assert_int_eq(table.items[0].access.reason, UNSAFE_FLUSHES_ALL);
    ck_assert_uint_eq(table.version, 2);
    unsafe_scripts_reset(&table, 4);
    record(&table, 1, (struct unsafe_script){.seen_ms = 5});
    ck_assert_int_eq(table.items[0].access.reason, UNSAFE_DECLARED_KEYS);
}
END_TEST

START_TEST(entries_outside_the_window_expire_and_do_not_return) {
    struct unsafe_scripts table = {0};
    record(&table, 1, (struct unsafe_script){.seen_ms = 3000});
    record(&table, 2, (struct unsafe_script){.seen_ms = 3000});
    record(&table, 2, (struct unsafe_script){.seen_ms = 3001});
    record(&table, 3, (struct unsafe_script){.seen_ms = 7000});
    ck_assert_uint_eq(table.version, 3);
    const struct unsafe_scripts copy = table;
    unsafe_scripts_expire(&table, WINDOW);
    unsafe_scripts_merge(&table, &copy, WINDOW);
    ck_assert_uint_eq(table.count, 1);
    ck_assert_str_eq(table.items[0].name, "2");
}
END_TEST

START_TEST(generated_scripts_displace_no_other_database_and_no_failure) {
    struct unsafe_scripts table = {0};
    record(&table, 0, (struct unsafe_script){.seen_ms = 1, .access.database = 7});
    record(&table, 1, (struct unsafe_script){.seen_ms = 1, .failed_ms = 1});
    for (unsigned i = 2; i < 3 * UNSAFE_SCRIPTS_MAX; i++) {
        record(&table, i, (struct unsafe_script){.seen_ms = i});
    }
    ck_assert_uint_eq(table.count, UNSAFE_SCRIPTS_MAX);
    ck_assert_uint_eq(table.version, UNSAFE_SCRIPTS_MAX);
    ck_assert_str_eq(table.items[0].name, "0");
    ck_assert_str_eq(table.items[1].name, "1");
    for (size_t i = 2; i < table.count; i++) {
        ck_assert_uint_gt(table.items[i].seen_ms, (uint64_t)2 * UNSAFE_SCRIPTS_MAX);
    }
}
END_TEST

START_TEST(truncated_oversized_and_unprintable_tables_are_rejected) {
    struct unsafe_scripts table = {0};
    struct unsafe_scripts copy;
    struct buffer bytes = BUFFER_EMPTY;
    record(&table, 1, (struct unsafe_script){.seen_ms = 1});
    unsafe_script_set_name(&table.items[0], span_of("f\n\0", 3));
    unsafe_scripts_write(&table, &bytes);
    for (size_t length = 1; length <= bytes.length; length++) {
        ck_assert(unsafe_scripts_read(&copy, span_of(bytes.bytes, length)) ==
                  (length == bytes.length));
    }
    ck_assert_str_eq(copy.items[0].name, "f??");
    ck_assert_mem_eq(copy.items[0].access.keys[0].bytes, "a\0b", 3);
    for (size_t count = 2; count <= UNSAFE_SCRIPTS_MAX + 1; count++) {
        unsafe_scripts_write(&table, &bytes);
        ck_assert(unsafe_scripts_read(&copy, buffer_span(&bytes)) == (count <= UNSAFE_SCRIPTS_MAX));
    }
    buffer_clear(&bytes);
    table.items[0].name[0] = '\n';
    unsafe_scripts_write(&table, &bytes);
    ck_assert(!unsafe_scripts_read(&copy, buffer_span(&bytes)));
    buffer_free(&bytes);
}
END_TEST

int main(void) {
    const TTest *tests[] = {
        an_old_copy_does_not_undo_a_reset_but_a_new_run_does,
        flushall_is_remembered_until_a_reset,
        entries_outside_the_window_expire_and_do_not_return,
        generated_scripts_displace_no_other_database_and_no_failure,
        truncated_oversized_and_unprintable_tables_are_rejected,
    };
    return unit_run(unit_suite("unsafe_scripts", tests, UNIT_COUNT(tests)));
}
