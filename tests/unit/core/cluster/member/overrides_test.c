#include "core/cluster/member/formats/overrides.h"

#include "base/memory.h"
#include "tests/unit/unit.h"

/* Returns a change of the named user, based on this version. */
static struct override change(enum override_action action, const char *name, uint64_t version) {
    return (struct override){.subject = OVERRIDE_USER,
                             .action = action,
                             .version = version,
                             .name = span_of_string(name),
                             .value = span_of_string(action == OVERRIDE_SET ? "on" : "")};
}

/* Applies a batch that ends with an empty change. Returns the error, or "". */
static const char *apply(struct overrides *set, const struct override *changes) {
    struct buffer bytes = BUFFER_EMPTY;
    for (; changes->name.bytes != NULL; changes++) {
        override_write(changes, &bytes);
    }
    const char *error = overrides_apply(set, buffer_span(&bytes));
    buffer_free(&bytes);
    return error == NULL ? "" : error;
}

#define APPLY(set, ...) apply((set), (const struct override[]){__VA_ARGS__, {.version = 0}})

/* Returns the named user's override, or NULL. */
static const struct override *user(const struct overrides *set, const char *name) {
    return overrides_find(set, OVERRIDE_USER, span_of_string(name));
}

START_TEST(a_deletion_is_kept_until_it_is_reset) {
    struct overrides set = {.count = 0};
    ck_assert_str_eq(APPLY(&set, change(OVERRIDE_SET, "a", 0), change(OVERRIDE_DELETE, "a", 0)),
                     "");
    ck_assert_int_eq(user(&set, "a")->action, OVERRIDE_DELETE);
    ck_assert_ptr_null(overrides_find(&set, OVERRIDE_OPTION, span_of_string("a")));
    ck_assert_str_eq(APPLY(&set, change(OVERRIDE_RESET, "a", 1)), "");
    ck_assert_ptr_null(user(&set, "a"));
    ck_assert_uint_eq(set.size_bytes, 0);
    ck_assert_uint_eq(set.version, 2);
    overrides_free(&set);
}
END_TEST

START_TEST(one_outdated_change_rejects_the_whole_batch) {
    struct overrides set = {.count = 0};
    APPLY(&set, change(OVERRIDE_SET, "a", 0));
    APPLY(&set, change(OVERRIDE_DELETE, "a", 1));
    ck_assert_str_eq(APPLY(&set, change(OVERRIDE_SET, "b", 0), change(OVERRIDE_SET, "a", 1)),
                     OVERRIDES_CONFLICT);
    ck_assert_ptr_null(user(&set, "b"));
    ck_assert_int_eq(user(&set, "a")->action, OVERRIDE_DELETE);
    ck_assert_str_eq(APPLY(&set, change(OVERRIDE_SET, "b", 0)), "");
    overrides_free(&set);
}
END_TEST

START_TEST(a_set_that_is_full_of_users_still_takes_deletions) {
    struct overrides set = {.count = 0};
    struct overrides other = {.count = 0};
    char *rules = memory_alloc_zeroed(OVERRIDES_BYTES_MAX);
    struct override large = change(OVERRIDE_SET, "a", 0);
    large.value = span_of(rules, OVERRIDES_BYTES_MAX - (size_t)8 * 1024 - OVERRIDE_HEAD_BYTES);
    ck_assert_str_eq(APPLY(&set, large), OVERRIDES_TOO_LARGE);
    large.value.length--;
    ck_assert_str_eq(APPLY(&set, large), "");
    ck_assert_str_eq(APPLY(&set, change(OVERRIDE_DELETE, "c", 0)), "");
    large.name = span_of_string("b");
    APPLY(&other, large);
    ck_assert(!overrides_merge(&set, &other));
    ck_assert_uint_eq(set.count, 2);
    ck_assert_str_eq(APPLY(&set, change(OVERRIDE_DELETE, "a", 1)), "");
    ck_assert(overrides_merge(&set, &other));
    memory_free(rules);
    overrides_free(&other);
    overrides_free(&set);
}
END_TEST

START_TEST(users_that_an_older_set_hid_stay_hidden) {
    struct overrides newer = {.count = 0};
    struct overrides older = {.count = 0};
    APPLY(&newer, change(OVERRIDE_SET, "again", 0));
    APPLY(&older, change(OVERRIDE_DELETE, "again", 0), change(OVERRIDE_DELETE, "purged", 0),
          change(OVERRIDE_SET, "gone", 0), change(OVERRIDE_SET, "default", 0));
    for (size_t i = 0; i < older.count; i++) {
        overrides_keep_hiding(&newer, &older.items[i]);
    }
    ck_assert_uint_eq(newer.count, 4);
    ck_assert_int_eq(user(&newer, "default")->action, OVERRIDE_SET);
    ck_assert_int_eq(user(&newer, "gone")->action, OVERRIDE_DELETE);
    ck_assert_int_eq(user(&newer, "again")->action, OVERRIDE_SET);
    ck_assert_int_eq(user(&newer, "purged")->action, OVERRIDE_DELETE);
    overrides_free(&older);
    overrides_free(&newer);
}
END_TEST

START_TEST(a_truncated_set_is_rejected) {
    struct overrides set = {.count = 0};
    struct buffer bytes = BUFFER_EMPTY;
    APPLY(&set, change(OVERRIDE_SET, "b", 0), change(OVERRIDE_DELETE, "a", 0));
    overrides_write(&set, &bytes);
    for (size_t length = 0; length <= bytes.length; length++) {
        struct fields fields = {.rest = span_of(bytes.bytes, length)};
        overrides_free(&set);
        overrides_take(&fields, &set);
        ck_assert_int_eq(fields_end(&fields), length == bytes.length);
    }
    ck_assert(span_is(user(&set, "b")->value, "on"));
    ck_assert_str_eq(overrides_apply(&set, span_of_string("\1")), OVERRIDES_CORRUPT);
    buffer_free(&bytes);
    overrides_free(&set);
}
END_TEST

int main(void) {
    const TTest *tests[] = {
        a_deletion_is_kept_until_it_is_reset,
        one_outdated_change_rejects_the_whole_batch,
        a_set_that_is_full_of_users_still_takes_deletions,
        users_that_an_older_set_hid_stay_hidden,
        a_truncated_set_is_rejected,
    };
    return unit_run(unit_suite("overrides", tests, UNIT_COUNT(tests)));
}
