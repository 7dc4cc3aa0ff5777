#include "node/worker/request/key_holds.h"

#include "node/worker/state/cluster.h"

#include "tests/unit/core/cluster/map/maps.h"
#include "tests/unit/node/worker/workers.h"

static struct workers *workers;
static const int owner;
static const int other;

static void begin(uint32_t count) {
    workers = workers_new(count);
    workers->node.key_holds = key_holds_new();
}

static void end(void) {
    key_holds_free(workers->node.key_holds);
    workers->node.key_holds = NULL;
    workers_free(workers);
}

static struct key_hold hold_of(const char *key, const void *holder) {
    return (struct key_hold){.key = span_of_string(key), .owner = holder};
}

static void let_go(struct key_hold *hold) {
    key_holds_remove(&workers->node, hold);
    key_holds_wake(&workers->node);
}

START_TEST(writes_to_a_held_key_wait_and_reads_go_on) {
    begin((uint32_t)_i);
    struct peer writer = peer_new(workers, 0);
    struct peer reader = peer_new(workers, 0);
    struct key_hold hold = hold_of("key", &owner);
    ck_assert(key_holds_add(&workers->node, &hold));
    peer_say(&writer, "SET key 1\r\nGET key\r\n");
    peer_say(&reader, "GET key\r\nSET another 1\r\nSTRLEN key\r\n");
    workers_settle(workers);
    peer_expect(&writer, "");
    peer_expect(&reader, "$-1\r\n+OK\r\n:0\r\n");
    let_go(&hold);
    workers_settle(workers);
    peer_expect(&writer, "+OK\r\n$1\r\n1\r\n");
    close(writer.fd);
    close(reader.fd);
    workers_settle(workers);
    end();
}
END_TEST

/* More than have room on the stack. */
#define MANY_KEYS 200

START_TEST(a_write_waits_for_each_of_its_keys_however_many_there_are) {
    const char *const held[] = {"key 0", "key 199"};
    begin(1);
    for (size_t i = 0; i < UNIT_COUNT(held); i++) {
        struct peer peer = peer_new(workers, 0);
        struct key_hold hold = hold_of(held[i], &owner);
        struct buffer command = BUFFER_EMPTY;
        ck_assert(key_holds_add(&workers->node, &hold));
        buffer_append_string(&command, "MSET");
        for (int j = 0; j < MANY_KEYS; j++) {
            buffer_format(&command, " \"key %d\" 1", j);
        }
        buffer_append(&command, "\r\n", sizeof("\r\n"));
        peer_say(&peer, (const char *)command.bytes);
        workers_settle(workers);
        peer_expect(&peer, "");
        let_go(&hold);
        workers_settle(workers);
        peer_expect(&peer, "+OK\r\n");
        buffer_free(&command);
        close(peer.fd);
    }
    workers_settle(workers);
    end();
}
END_TEST

START_TEST(a_write_that_names_no_key_waits_for_all_of_them) {
    begin(1);
    struct peer peer = peer_new(workers, 0);
    struct key_hold hold = hold_of("key", &owner);
    ck_assert(key_holds_add(&workers->node, &hold));
    peer_say(&peer, "DBSIZE\r\nFLUSHALL\r\n");
    workers_settle(workers);
    peer_expect(&peer, ":0\r\n");
    let_go(&hold);
    workers_settle(workers);
    peer_expect(&peer, "+OK\r\n");
    close(peer.fd);
    workers_settle(workers);
    end();
}
END_TEST

static const struct command script_row = {
    .name = "eval",
    .arity = -3,
    .rules = RULE_RUNS_SCRIPT,
    .keys = {{.flags = KEY_RW, .begin = 2, .keynum_first = 1, .keynum_step = 1}},
};

START_TEST(a_narrow_hold_delays_only_scripts_that_declare_its_key) {
    const struct command_entry entry = {.command = &script_row};
    struct span args[] = {span_of_string("EVAL"), span_of_string("return 1"), span_of_string("0"),
                          span_of_string("other")};
    struct queued_command script = {.command = &entry, .args = args, .args_count = 4};
    begin(1);
    struct key_hold hold = hold_of("key", &owner);
    hold.is_narrow = true;
    ck_assert(key_holds_add(&workers->node, &hold));
    ck_assert(!key_holds_has(&workers->node, &script));
    args[2] = span_of_string("1");
    ck_assert(!key_holds_has(&workers->node, &script));
    args[3] = span_of_string("key");
    ck_assert(key_holds_has(&workers->node, &script));
    key_holds_remove(&workers->node, &hold);
    end();
}
END_TEST

START_TEST(a_script_waits_for_all_keys_that_it_may_write) {
    const struct command_entry entry = {.command = &script_row};
    struct span args[] = {span_of_string("EVAL"), span_of_string("return 1"), span_of_string("0"),
                          span_of_string("other")};
    struct queued_command script = {.command = &entry, .args = args, .args_count = 4};
    begin(1);
    struct key_hold hold = hold_of("key", &owner);
    ck_assert(key_holds_add(&workers->node, &hold));
    ck_assert(key_holds_has(&workers->node, &script));
    args[2] = span_of_string("1");
    ck_assert(key_holds_has(&workers->node, &script));
    key_holds_remove(&workers->node, &hold);
    end();
}
END_TEST

START_TEST(in_a_cluster_a_script_waits_for_keys_of_all_slots_that_the_node_serves) {
    const struct command_entry entry = {.command = &script_row};
    struct span args[] = {span_of_string("EVAL"), span_of_string("return 1"), span_of_string("1"),
                          span_of_string("other")};
    const struct queued_command script = {.command = &entry, .args = args, .args_count = 4};
    const uint16_t slot = slot_of_key(span_of_string("key"));
    begin(1);
    maps_begin();
    maps_fill();
    ck_assert(maps_apply(maps_slots(MAP_SLOTS_DELETE, '\0', 0, SLOTS - 1)));
    ck_assert(maps_apply(maps_slots(MAP_SLOTS_ADD, 'a', slot, slot)));
    struct cluster cluster = {.map = maps.map, .myself = maps_find('a')};
    workers->node.cluster = &cluster;
    struct key_hold hold = hold_of("key", &owner);
    ck_assert(key_holds_add(&workers->node, &hold));
    ck_assert(key_holds_has(&workers->node, &script));
    cluster.myself = maps_find('b');
    ck_assert(!key_holds_has(&workers->node, &script));
    maps.map->slots[slot].importer = cluster.myself;
    ck_assert(key_holds_has(&workers->node, &script));
    workers->node.cluster = NULL;
    key_holds_remove(&workers->node, &hold);
    maps_end();
    end();
}
END_TEST

START_TEST(exec_waits_for_what_its_queue_writes) {
    begin(1);
    struct peer peer = peer_new(workers, 0);
    struct key_hold hold = hold_of("key", &owner);
    ck_assert(key_holds_add(&workers->node, &hold));
    peer_say(&peer, "MULTI\r\nGET key\r\nEXEC\r\n");
    workers_settle(workers);
    peer_expect(&peer, "+OK\r\n+QUEUED\r\n*1\r\n$-1\r\n");
    peer_say(&peer, "MULTI\r\nSET key 1\r\nEXEC\r\n");
    workers_settle(workers);
    peer_expect(&peer, "+OK\r\n+QUEUED\r\n");
    let_go(&hold);
    workers_settle(workers);
    peer_expect(&peer, "*1\r\n+OK\r\n");
    close(peer.fd);
    workers_settle(workers);
    end();
}
END_TEST

START_TEST(a_key_has_one_holder) {
    begin(1);
    struct key_hold first = hold_of("key", &owner);
    struct key_hold again = hold_of("key", &owner);
    struct key_hold others = hold_of("key", &other);
    ck_assert(key_holds_add(&workers->node, &first));
    ck_assert(key_holds_add(&workers->node, &again));
    ck_assert(!key_holds_add(&workers->node, &others));
    /* What was not linked lets nothing go. */
    key_holds_remove(&workers->node, &again);
    key_holds_remove(&workers->node, &others);
    ck_assert(key_holds_has_key(&workers->node, first.key));
    ck_assert(!key_holds_has_key(&workers->node, span_of_string("another")));
    key_holds_remove(&workers->node, &first);
    ck_assert(!key_holds_any(&workers->node));
    ck_assert(key_holds_add(&workers->node, &others));
    key_holds_remove(&workers->node, &others);
    end();
}
END_TEST

int main(void) {
    Suite *suite = suite_create("key_holds");
    TCase *tcase = tcase_create("key_holds");
    tcase_add_loop_test(tcase, writes_to_a_held_key_wait_and_reads_go_on, 1, 4);
    tcase_add_test(tcase, a_write_waits_for_each_of_its_keys_however_many_there_are);
    tcase_add_test(tcase, a_write_that_names_no_key_waits_for_all_of_them);
    tcase_add_test(tcase, a_narrow_hold_delays_only_scripts_that_declare_its_key);
    tcase_add_test(tcase, a_script_waits_for_all_keys_that_it_may_write);
    tcase_add_test(tcase, in_a_cluster_a_script_waits_for_keys_of_all_slots_that_the_node_serves);
    tcase_add_test(tcase, exec_waits_for_what_its_queue_writes);
    tcase_add_test(tcase, a_key_has_one_holder);
    suite_add_tcase(suite, tcase);
    return unit_run(suite);
}
