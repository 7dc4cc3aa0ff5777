#include "core/cluster/member/formats/profile.h"

#include "base/memory.h"
#include "core/access/users.h"
#include "node/server/server.h"
#include "tests/unit/unit.h"

#define WORDS_MAX 16
#define NODES_MAX 5

/* A node with the default user, and the user "shop" if there are rules. */
struct sample {
    const char *rules;
    uint32_t slots;
    const char *key;
    uint64_t option;
    bool is_unknown;
    bool is_standby;
};

static struct user *shop_with(const char *text) {
    struct span rules[WORDS_MAX];
    size_t count = 0;
    for (struct span rest = span_of_string(text); rest.length != 0; count++) {
        rules[count] = rule_take_word(&rest);
    }
    struct command_table *table =
        command_table_new(server_command_families, server_command_families_count);
    struct user *user = user_new(span_of_string("shop"), false);
    struct rule_error error;
    ck_assert(user_apply(user, &(struct rule_setting){.commands = table}, rules, count, &error));
    command_table_free(table);
    return user;
}

static struct profile *profile_of(struct sample sample) {
    if (sample.is_unknown) {
        return memory_alloc_zeroed(sizeof(struct profile));
    }
    struct users users;
    users_init(&users);
    if (sample.rules != NULL) {
        users_put(&users, shop_with(sample.rules));
    }
    struct profile *profile =
        profile_new(&users, span_of_string(sample.key == NULL ? "" : sample.key));
    profile->digests[PROFILE_OPTIONS] = sample.option;
    users_free(&users);
    return profile;
}

/* A letter for each node: L lacks a user, U has other users, O has other options. */
static void expect(const char *letters, const struct sample *samples) {
    struct profile *profiles[NODES_MAX];
    struct profile_node nodes[NODES_MAX] = {{0}};
    char found[NODES_MAX + 1] = "";
    size_t count = strlen(letters);
    for (size_t i = 0; i < count; i++) {
        profiles[i] = profile_of(samples[i]);
        nodes[i] = (struct profile_node){
            .profile = profiles[i], .slots = samples[i].slots, .is_standby = samples[i].is_standby};
    }
    profile_compare(nodes, count);
    for (size_t i = 0; i < count; i++) {
        struct profile_verdict verdict = nodes[i].verdict;
        ck_assert(verdict.has_other_users || !verdict.lacks_user);
        found[i] = (char)(verdict.lacks_user          ? 'L'
                          : verdict.has_other_users   ? 'U'
                          : verdict.has_other_options ? 'O'
                                                      : '-');
        memory_free(profiles[i]);
    }
    ck_assert_str_eq(found, letters);
}

#define EXPECT(letters, ...) expect((letters), (const struct sample[]){__VA_ARGS__})

START_TEST(the_order_of_rules_counts_only_where_it_has_a_meaning) {
    EXPECT("--", {.rules = ">a >b ~x ~y +get +set", .key = "k"},
           {.rules = ">b >a ~y ~x +set +get", .key = "k"});
    EXPECT("-U", {.rules = "+@read -@string"}, {.rules = "-@string +@read"});
    EXPECT("-U", {.rules = "~a +get (~b +set)"}, {.rules = "~b +get (~a +set)"});
}
END_TEST

START_TEST(passwords_are_compared_only_under_the_same_secret) {
    EXPECT("-U", {.rules = ">a", .key = "k"}, {.rules = ">b", .key = "k"});
    EXPECT("-O", {.rules = ">a", .key = "k"}, {.rules = ">a", .key = "other"});
    EXPECT("-U", {.rules = ">a"}, {.rules = "nopass"});
    struct profile *one = profile_of((struct sample){.rules = ">a"});
    struct profile *other = profile_of((struct sample){.rules = ">b"});
    ck_assert(profile_equal(one, other));
    memory_free(one);
    memory_free(other);
}
END_TEST

START_TEST(most_nodes_decide_what_is_usual_and_then_most_slots) {
    EXPECT("O--", {.option = 1, .slots = 9}, {.option = 2}, {.option = 2});
    EXPECT("OO-", {.option = 2, .is_standby = true}, {.option = 2, .is_standby = true},
           {.option = 1});
    EXPECT("--", {.is_unknown = true}, {.option = 2, .is_standby = true});
    EXPECT("O-", {.option = 1}, {.option = 2, .slots = 1});
    EXPECT("---", {.is_unknown = true}, {.is_unknown = true}, {.option = 2});
}
END_TEST

START_TEST(a_node_lacks_a_user_that_all_other_known_owners_have) {
    const struct sample owner = {.rules = "on", .slots = 2};
    EXPECT("L--", {.slots = 1}, owner, owner);
    EXPECT("--LL", owner, owner, {.slots = 0}, {.rules = "off"});
    EXPECT("--L", {.is_unknown = true, .slots = 1}, owner, {.slots = 0});
    EXPECT("ULL", owner, {.slots = 0}, {.slots = 0});
    EXPECT("U--", owner, {.slots = 1}, {.slots = 1});
    EXPECT("-U", {.slots = 1}, {.rules = "on"});
}
END_TEST

START_TEST(a_profile_is_read_back_whole_or_not_at_all) {
    struct profile *profile = profile_of((struct sample){.rules = "on", .key = "k", .option = 7});
    struct buffer bytes = BUFFER_EMPTY;
    profile_write(profile, &bytes);
    for (size_t length = 0; length < bytes.length; length++) {
        ck_assert_ptr_null(profile_read(span_of(bytes.bytes, length)));
    }
    struct profile *copy = profile_read(buffer_span(&bytes));
    ck_assert(profile_equal(profile, copy));
    memset(bytes.bytes + bytes.length - sizeof(uint64_t), 0, sizeof(uint64_t));
    ck_assert_ptr_null(profile_read(buffer_span(&bytes)));
    memory_free(copy);
    memory_free(profile);
    buffer_free(&bytes);
}
END_TEST

START_TEST(too_many_users_are_unknown) {
    struct users users;
    users_init(&users);
    for (size_t count = PROFILE_USERS_MAX; count <= PROFILE_USERS_MAX + 1; count++) {
        while (users.count < count) {
            char name[32];
            snprintf(name, sizeof(name), "user%06zu", users.count);
            users_put(&users, user_new(span_of_string(name), false));
        }
        struct profile *profile = profile_new(&users, span_of_string(""));
        ck_assert((profile->digests[PROFILE_RULES] == 0) == (count > PROFILE_USERS_MAX));
        memory_free(profile);
    }
    users_free(&users);
}
END_TEST

int main(void) {
    const TTest *tests[] = {
        the_order_of_rules_counts_only_where_it_has_a_meaning,
        passwords_are_compared_only_under_the_same_secret,
        most_nodes_decide_what_is_usual_and_then_most_slots,
        a_node_lacks_a_user_that_all_other_known_owners_have,
        a_profile_is_read_back_whole_or_not_at_all,
        too_many_users_are_unknown,
    };
    return unit_run(unit_suite("profile", tests, UNIT_COUNT(tests)));
}
