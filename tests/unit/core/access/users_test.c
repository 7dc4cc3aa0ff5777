#include "core/access/users.h"

#include "base/glob.h"
#include "base/random.h"
#include "core/access/permit.h"
#include "node/server/server.h"
#include "tests/unit/unit.h"

#define WORDS_MAX 16
#define GLOB_ROUNDS 200000
#define GLOB_BYTES_MAX 14
#define MANY_PATTERNS 100000

/* SHA-256 of "abc" (FIPS 180-4). */
#define ABC_HASH "ba7816bf8f01cfea414140de5dae2223b00361a396177a9cb410ff61f20015ad"

static struct rule_setting setting;
static struct users users;

static void set_up(void) {
    setting.commands = command_table_new(server_command_families, server_command_families_count);
    users_init(&users);
}

static void tear_down(void) {
    users_free(&users);
    command_table_free((struct command_table *)(uintptr_t)setting.commands);
}

static bool apply(struct user *user, const char *text) {
    struct span rules[WORDS_MAX];
    size_t count = 0;
    for (struct span rest = span_of_string(text); rest.length != 0; count++) {
        rules[count] = rule_take_word(&rest);
    }
    struct rule_error error;
    return user_apply(user, &setting, rules, count, &error);
}

static struct user *add(struct users *table, const char *name, const char *rules) {
    struct user *user = user_new(span_of_string(name), false);
    ck_assert(apply(user, rules));
    users_put(table, user);
    return users_find(table, span_of_string(name));
}

static const struct user *enter(const char *name, const char *password) {
    return users_authenticate(&users, span_of_string(name), span_of_string(password));
}

START_TEST(a_user_comes_in_with_one_of_its_passwords_only) {
    const struct user *ann = add(&users, "ann", "on >secret #" ABC_HASH);
    ck_assert_ptr_eq(enter("ann", "secret"), ann);
    ck_assert_ptr_eq(enter("ann", "abc"), ann);
    static const char *const wrong[] = {"", "secreT", "secre", "secretsecret", ABC_HASH};
    for (size_t i = 0; i < UNIT_COUNT(wrong); i++) {
        ck_assert_ptr_null(enter("ann", wrong[i]));
    }
    ck_assert(!user_password_fits(ann, span_of("secret\0", sizeof("secret"))));
    ck_assert_ptr_null(enter("Ann", "secret"));
    ck_assert_ptr_null(enter("an", "secret"));
}
END_TEST

START_TEST(nobody_comes_in_as_a_user_that_is_off_or_has_no_password_yet) {
    add(&users, "off", "off nopass");
    add(&users, "new", "on");
    ck_assert_ptr_null(enter("off", ""));
    ck_assert_ptr_null(enter("new", ""));
    ck_assert_ptr_eq(enter("default", "anything"), users.default_user);
    ck_assert(!users_need_login(&users));
    ck_assert(apply(users.default_user, "off"));
    ck_assert(users_need_login(&users));
}
END_TEST

START_TEST(a_faulty_rule_changes_nothing) {
    struct user *ann = add(&users, "ann", "on >secret ~a*");
    ck_assert(!apply(ann, "reset +nosuch"));
    ck_assert_ptr_eq(enter("ann", "secret"), ann);
    ck_assert(permit_key_name(ann, 0, span_of_string("a1"), false));
}
END_TEST

START_TEST(only_a_selector_that_allows_everything_needs_no_checks) {
    static const char *const less[] = {"-get", "resetkeys %R~*", "resetchannels", "db=0"};
    for (size_t i = 0; i < UNIT_COUNT(less); i++) {
        struct user *ann = add(&users, "ann", "~* &* +@all");
        ck_assert(ann->is_unrestricted);
        ck_assert(apply(ann, less[i]));
        ck_assert(!ann->is_unrestricted);
    }
}
END_TEST

START_TEST(reading_a_key_needs_a_pattern_for_reading_in_any_selector) {
    const struct user *ann = add(&users, "ann", "%W~w* %R~r* (~s*)");
    ck_assert(permit_key_name(ann, 0, span_of_string("r1"), false));
    ck_assert(permit_key_name(ann, 0, span_of_string("s1"), false));
    ck_assert(!permit_key_name(ann, 0, span_of_string("w1"), false));
    ck_assert(permit_key_name(&user_superuser, 0, span_of_string("w1"), false));
    ck_assert(!permit_key_name(&user_deleted, 0, span_of_string("r1"), false));
    const struct user *bob = add(&users, "bob", "~* db=1 (~s* db=2)");
    ck_assert(permit_key_name(bob, 1, span_of_string("s1"), true));
    ck_assert(permit_key_name(bob, 2, span_of_string("s1"), false));
    ck_assert(!permit_key_name(bob, 2, span_of_string("s1"), true));
    ck_assert(!permit_key_name(bob, 0, span_of_string("s1"), false));
}
END_TEST

START_TEST(users_that_a_new_table_keeps_stay_at_their_addresses) {
    const struct user *ann = add(&users, "ann", "on >old");
    const struct user *default_user = users.default_user;
    add(&users, "bob", "on nopass");
    struct users fresh;
    users_init(&fresh);
    add(&fresh, "ann", "on >new");
    add(&fresh, "cy", "on nopass");
    users_replace(&users, &fresh);
    users_free(&fresh);
    ck_assert_ptr_eq(enter("ann", "new"), ann);
    ck_assert_ptr_eq(enter("default", ""), default_user);
    ck_assert_ptr_eq(users.default_user, default_user);
    ck_assert_ptr_null(enter("bob", ""));
    ck_assert_ptr_nonnull(enter("cy", ""));
}
END_TEST

START_TEST(passwords_and_first_arguments_have_limits) {
    struct user *ann = add(&users, "ann", "on");
    char rule[COMMAND_NAME_BYTES_MAX];
    size_t count = 0;
    do {
        snprintf(rule, sizeof(rule), ">%zu", count++);
    } while (apply(ann, rule));
    ck_assert_uint_eq(user_passwords_count(ann), USER_PASSWORDS_MAX);
    do {
        snprintf(rule, sizeof(rule), "+select|%0100zu", count++);
    } while (apply(ann, rule));
    size_t length = ann->selectors[0].commands.rules.length;
    ck_assert_uint_gt(length + strlen(rule), COMMAND_SET_RULES_BYTES_MAX);
}
END_TEST

static struct span draw(struct random *random, const char *letters, char *bytes) {
    size_t length = random_below(random, GLOB_BYTES_MAX + 1);
    for (size_t i = 0; i < length; i++) {
        bool is_usual = random_below(random, GLOB_BYTES_MAX) != 0;
        bytes[i] = letters[is_usual ? 0 : random_below(random, strlen(letters))];
    }
    return span_of(bytes, length);
}

START_TEST(the_short_cuts_of_a_pattern_agree_with_the_glob) {
    struct random random;
    random_seed(&random, 1);
    size_t matches = 0;
    for (int round = 0; round < GLOB_ROUNDS; round++) {
        char glob_bytes[GLOB_BYTES_MAX + 1];
        char name_bytes[GLOB_BYTES_MAX];
        struct span glob = draw(&random, "abb*?[]\\", glob_bytes);
        glob_bytes[glob.length] = '*';
        glob.length += round % 2 == 0;
        struct span name = draw(&random, "ab*", name_bytes);
        struct patterns patterns = {.count = 0};
        patterns_add(&patterns, glob, PATTERN_READ);
        bool is_match = patterns_match(&patterns, name, PATTERN_READ);
        ck_assert(is_match == glob_match(glob, name));
        matches += is_match;
        patterns_free(&patterns);
    }
    ck_assert_uint_gt(matches, GLOB_ROUNDS / GLOB_BYTES_MAX);
}
END_TEST

START_TEST(equal_patterns_of_a_long_list_become_one_with_both_rights) {
    struct patterns patterns = {.count = 0};
    char glob[COMMAND_NAME_BYTES_MAX];
    for (int i = 0; i < 2 * MANY_PATTERNS; i++) {
        snprintf(glob, sizeof(glob), "%d:*", i % MANY_PATTERNS);
        patterns_add(&patterns, span_of_string(glob),
                     i < MANY_PATTERNS ? PATTERN_READ : PATTERN_WRITE);
    }
    patterns_settle(&patterns);
    ck_assert_uint_eq(patterns.count, MANY_PATTERNS);
    ck_assert(span_is(patterns_text(&patterns, 2), "2:*"));
    ck_assert(patterns_match(&patterns, span_of_string("777:x"), PATTERN_READ_WRITE));
    patterns_free(&patterns);
}
END_TEST

int main(void) {
    const TTest *tests[] = {
        a_user_comes_in_with_one_of_its_passwords_only,
        nobody_comes_in_as_a_user_that_is_off_or_has_no_password_yet,
        a_faulty_rule_changes_nothing,
        only_a_selector_that_allows_everything_needs_no_checks,
        reading_a_key_needs_a_pattern_for_reading_in_any_selector,
        users_that_a_new_table_keeps_stay_at_their_addresses,
        passwords_and_first_arguments_have_limits,
        the_short_cuts_of_a_pattern_agree_with_the_glob,
        equal_patterns_of_a_long_list_become_one_with_both_rights,
    };
    set_up();
    int status = unit_run(unit_suite("users", tests, UNIT_COUNT(tests)));
    tear_down();
    return status;
}
