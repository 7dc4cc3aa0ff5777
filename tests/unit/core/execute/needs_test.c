#include "core/execute/needs.h"

#include "base/block.h"
#include "core/execute/request_walk.h"
#include "core/execute/transaction.h"

#include "tests/unit/unit.h"

#include <stdio.h>

#define MANY_KEYS (3 * KEY_WALK_INLINE_KEYS)

static void run_session(struct session *session) {
    (void)session;
}

/* The script `w` declares that it writes. Any other one declares that it does not. */
static unsigned declared_flags(const struct worker *worker, const struct command *command,
                               const struct span *args, uint32_t args_count) {
    (void)worker;
    (void)command;
    (void)args_count;
    return span_is(args[1], "w") ? COMMAND_WRITE : COMMAND_STALE;
}

static const struct command rows[] = {
    {.name = "get", .flags = COMMAND_READONLY, .keys = COMMAND_FIRST_KEY(KEY_RO)},
    {.name = "set",
     .flags = COMMAND_WRITE | COMMAND_DENY_OOM,
     .rules = RULE_SHARES_VALUE,
     .keys = COMMAND_FIRST_KEY(KEY_OW)},
    {.name = "del",
     .flags = COMMAND_WRITE,
     .rules = RULE_DELETES,
     .keys = {{.flags = KEY_RM, .begin = 1, .last = -1, .step = 1}}},
    {.name = "pfcount",
     .flags = COMMAND_READONLY | COMMAND_MAY_REPLICATE,
     .keys = COMMAND_FIRST_KEY(KEY_RW)},
    {.name = "publish",
     .flags = COMMAND_PUBSUB | COMMAND_MAY_REPLICATE | COMMAND_GATHERS,
     .session = run_session},
    {.name = "select",
     .flags = COMMAND_FAST | COMMAND_LOADING | COMMAND_STALE,
     .databases = {.first = 1, .is_selected = true},
     .session = run_session},
    {.name = "eval",
     .flags = COMMAND_MAY_REPLICATE | COMMAND_BY_KEYS,
     .rules = RULE_RUNS_SCRIPT,
     .find_flags = declared_flags,
     .session = run_session},
};
enum { GET, SET, DEL, PFCOUNT, PUBLISH, SELECT, EVAL };
static const struct command_entry entries[] = {
    {.command = &rows[GET]},     {.command = &rows[SET]},     {.command = &rows[DEL]},
    {.command = &rows[PFCOUNT]}, {.command = &rows[PUBLISH]}, {.command = &rows[SELECT]},
    {.command = &rows[EVAL]},
};

/* Queues a command with one argument. */
static void queue(struct transaction *transaction, int row, const char *argument) {
    struct span args[] = {span_of_string(rows[row].name), span_of_string(argument)};
    ck_assert(transaction_queue(
        transaction,
        &(struct queued_command){.command = &entries[row], .args = args, .args_count = 2}));
}

static unsigned access_of(int row) {
    return needs_access(&rows[row], rows[row].flags);
}

START_TEST(access_tells_the_ways_of_writing_apart) {
    ck_assert_uint_eq(access_of(GET), 0);
    ck_assert_uint_eq(access_of(DEL), ACCESS_EFFECTS | ACCESS_LOGS | ACCESS_KEYS);
    ck_assert_uint_eq(access_of(PFCOUNT), ACCESS_EFFECTS | ACCESS_KEYS);
    ck_assert_uint_eq(access_of(PUBLISH), ACCESS_EFFECTS);
    ck_assert_uint_eq(access_of(EVAL), ACCESS_EFFECTS | ACCESS_LOGS);
}
END_TEST

START_TEST(a_row_tells_reach_lease_and_what_the_reply_waits_for) {
    const unsigned of_data = NEED_IDLE | NEED_ALL_SLOTS | NEED_LEASE | NEED_QUORUM;
    ck_assert_uint_eq(needs_of_row(&rows[GET]), of_data);
    ck_assert_uint_eq(needs_of_row(&rows[PFCOUNT]), of_data | NEED_STRICT_LEASE);
    ck_assert_uint_eq(needs_of_row(&rows[SELECT]), NEED_HOME | NEED_IDLE);
    ck_assert_uint_eq(needs_of_row(&rows[PUBLISH]),
                      NEED_STOP | NEED_IDLE | NEED_ALL_SLOTS | NEED_WHOLE_LOG);
    ck_assert_uint_eq(needs_of_row(&rows[EVAL]),
                      NEED_IDLE | NEED_ALL_SLOTS | NEED_RUN_CHECKS | NEED_QUORUM | NEED_WHOLE_LOG);
}
END_TEST

START_TEST(a_queue_may_run_only_when_all_its_commands_may) {
    struct transaction transaction;
    transaction_init(&transaction);
    queue(&transaction, SELECT, "0");
    ck_assert_uint_eq(needs_flags(&transaction.needs), rows[SELECT].flags);
    queue(&transaction, DEL, "a");
    ck_assert_uint_eq(needs_flags(&transaction.needs), COMMAND_FAST | COMMAND_WRITE);
    transaction_close(&transaction);
    ck_assert_uint_eq(needs_flags(&transaction.needs), NEEDS_COMMON_FLAGS);
    ck_assert_uint_eq(transaction.needs.any, 0);
    transaction_free(&transaction);
}
END_TEST

START_TEST(only_writes_can_take_a_rule_from_a_queue) {
    struct transaction transaction;
    transaction_init(&transaction);
    queue(&transaction, DEL, "a");
    queue(&transaction, GET, "a");
    ck_assert_uint_eq(transaction.needs.lacked_write_rules & RULE_DELETES, 0);
    queue(&transaction, SET, "a");
    ck_assert_uint_ne(transaction.needs.lacked_write_rules & RULE_DELETES, 0);
    ck_assert_uint_eq(transaction.needs.rules, RULE_DELETES | RULE_SHARES_VALUE);
    transaction_free(&transaction);
}
END_TEST

START_TEST(the_flags_of_a_script_are_left_to_exec) {
    struct transaction transaction;
    transaction_init(&transaction);
    queue(&transaction, EVAL, "w");
    struct needs needs = transaction.needs;
    ck_assert(needs.lacks_script_flags);
    ck_assert_uint_eq(needs.rules, RULE_RUNS_SCRIPT);
    ck_assert_uint_eq(needs.flags | needs.access | needs.log_bytes, 0);
    needs_add_flags(&needs, transaction.commands, queued_command_flags(NULL, transaction.commands));
    ck_assert_uint_eq(needs_flags(&needs), COMMAND_WRITE);
    ck_assert_uint_eq(needs.log_bytes, strlen("evalw") + 2 * NEEDS_ARGUMENT_OVERHEAD_BYTES);
    transaction_free(&transaction);
}
END_TEST

START_TEST(reads_and_shared_values_take_no_log_buffer) {
    struct block *block = block_try_new(BLOCK_BYTES_MIN);
    block->length = BLOCK_BYTES_MIN;
    struct span args[] = {span_of_string("set"), span_of_string("k"), block_span(block)};
    struct block *blocks[] = {NULL, NULL, block};
    struct needs needs = {0};
    needs_add(&needs,
              &(struct queued_command){.command = &entries[GET], .args = args, .args_count = 2});
    needs_add(&needs,
              &(struct queued_command){
                  .command = &entries[SET], .args = args, .blocks = blocks, .args_count = 3});
    ck_assert_uint_eq(needs.log_buffer_bytes, 4 + 2 * NEEDS_ARGUMENT_OVERHEAD_BYTES);
    ck_assert_uint_eq(needs.log_bytes, 4 + BLOCK_BYTES_MIN + 3 * NEEDS_ARGUMENT_OVERHEAD_BYTES);
    ck_assert_uint_eq(needs.copied_bytes, 8 + 5 * sizeof(struct span));
    block_release(block);
}
END_TEST

/* Database 16 does not exist, and in a cluster only some clients may select database 3. */
START_TEST(a_walk_follows_each_select_that_will_succeed) {
    static struct keyspace keyspace = {.database_count = 16, .is_in_cluster = true};
    const uint32_t expected[2][5] = {{7, 7, 7, 7, 0}, {7, 3, 3, 3, 0}};
    struct transaction transaction;
    transaction_init(&transaction);
    queue(&transaction, SELECT, "3");
    queue(&transaction, SELECT, "16");
    queue(&transaction, GET, "1");
    queue(&transaction, SELECT, "0");
    queue(&transaction, GET, "a");
    struct request_walk walk = {.database = 7,
                                .view = {.keyspace = &keyspace, .has_unsharded = _i == 1},
                                .queue = transaction.commands,
                                .count = transaction.commands_count};
    for (uint32_t i = 0; i < transaction.commands_count; i++) {
        ck_assert(request_walk_next(&walk));
        ck_assert_ptr_eq(walk.command, &transaction.commands[i]);
        ck_assert_uint_eq(walk.database, expected[_i][i]);
    }
    ck_assert(!request_walk_next(&walk));
    transaction_free(&transaction);
}
END_TEST

START_TEST(a_walk_gives_every_key_with_its_slot) {
    const int counts[] = {1, KEY_WALK_INLINE_KEYS, KEY_WALK_INLINE_KEYS + 1, MANY_KEYS};
    char texts[MANY_KEYS + 1][16];
    struct span args[MANY_KEYS + 1];
    for (int i = 0; i <= MANY_KEYS; i++) {
        args[i] = span_of(texts[i], (size_t)snprintf(texts[i], sizeof(texts[i]), "key:%d", i));
    }
    struct request_walk walk = {
        .single = {.command = &entries[DEL], .args = args, .args_count = (uint32_t)counts[_i] + 1},
        .count = 1};
    ck_assert(request_walk_next(&walk));
    int seen = 0;
    struct key_walk keys;
    for (key_walk_begin(&keys, walk.command); key_walk_next(&keys);) {
        ck_assert(span_equal(keys.key, args[++seen]));
        ck_assert_uint_eq(keys.slot, slot_of_key(args[seen]));
    }
    ck_assert_int_eq(seen, counts[_i]);
    ck_assert(!keys.is_unknown);
    ck_assert(!request_walk_next(&walk));
}
END_TEST

int main(void) {
    const TTest *tests[] = {
        access_tells_the_ways_of_writing_apart,
        a_row_tells_reach_lease_and_what_the_reply_waits_for,
        a_queue_may_run_only_when_all_its_commands_may,
        only_writes_can_take_a_rule_from_a_queue,
        the_flags_of_a_script_are_left_to_exec,
        reads_and_shared_values_take_no_log_buffer,
    };
    Suite *suite = unit_suite("needs", tests, UNIT_COUNT(tests));
    TCase *walks = tcase_create("walks");
    tcase_set_timeout(walks, UNIT_TIMEOUT_SECONDS);
    tcase_add_loop_test(walks, a_walk_follows_each_select_that_will_succeed, 0, 2);
    tcase_add_loop_test(walks, a_walk_gives_every_key_with_its_slot, 0, 4);
    suite_add_tcase(suite, walks);
    return unit_run(suite);
}
