/* The flushes and configuration changes that a node reports to the web UI. */
#include "node/server/page/page_changes.h"

#include "tests/unit/unit.h"

static struct page_changes changes;

static bool report_has(struct page_changes_query query, const char *text) {
    struct buffer out = BUFFER_EMPTY;
    page_changes_write(&changes, &query, &out);
    buffer_append_byte(&out, '\0');
    const bool has_text = strstr(out.bytes, text) != NULL;
    buffer_free(&out);
    return has_text;
}

START_TEST(flushes_displace_only_flushes_and_old_ones_are_sent_on_request) {
    changes = (struct page_changes){.users = NULL};
    struct page_change change = page_change_of_option(&(struct option_report){.name = "timeout"});
    page_changes_add(&changes, &change, 0);
    for (uint32_t i = 0; i <= PAGE_CHANGES_MAX; i++) {
        change = page_change_of_flush(&(struct flush_report){.database = i});
        page_changes_add(&changes, &change, i);
    }
    const struct page_changes_query all = {.since_ms = 0};
    ck_assert(report_has(all, "Database 1 "));
    ck_assert(!report_has(all, "Database 0 "));
    const struct page_changes_query recent = {.since_ms = 3, .count_min = 1};
    ck_assert(report_has(recent, "Database 3 "));
    ck_assert(!report_has(recent, "Database 2 "));
    ck_assert(report_has(recent, "Option timeout"));
}
END_TEST

START_TEST(a_long_value_is_truncated) {
    char value[PAGE_CHANGE_TEXT_BYTES];
    memset(value, 'x', sizeof(value));
    const struct page_change change = page_change_of_option(
        &(struct option_report){.name = "save", .before = span_of(value, sizeof(value))});
    ck_assert(strstr(change.text, "x...\" to \"\"") != NULL);
}
END_TEST

START_TEST(only_users_that_differ_from_the_last_reading_are_changes) {
    changes = (struct page_changes){.users = NULL};
    struct users users;
    users_init(&users);
    struct user *last = user_new(span_of_string("zed"), false);
    users_put(&users, last);
    users_put(&users, user_new(span_of_string("same"), false));
    page_changes_follow_users(&changes, &users, 1);
    users_put(&users, user_new(span_of_string("app"), false));
    user_set_password(users.default_user, span_of_string("secret"));
    users_remove(&users, last);
    user_free(last);
    page_changes_follow_users(&changes, &users, 2);
    page_changes_follow_users(&changes, &users, 3);
    const struct page_change *list = changes.lists[PAGE_CHANGE_USER];
    ck_assert_uint_eq(changes.last_serial, 3);
    ck_assert_str_eq(list[2].text, "User \"app\" was created");
    ck_assert_str_eq(list[1].text, "User \"default\" was changed");
    ck_assert_str_eq(list[0].text, "User \"zed\" was deleted");
    users_free(&users);
    page_changes_free(&changes);
}
END_TEST

int main(void) {
    const TTest *tests[] = {
        flushes_displace_only_flushes_and_old_ones_are_sent_on_request,
        a_long_value_is_truncated,
        only_users_that_differ_from_the_last_reading_are_changes,
    };
    return unit_run(unit_suite("page_changes", tests, UNIT_COUNT(tests)));
}
