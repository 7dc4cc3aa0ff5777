/* Prepared transactions are resolved after CLUSTER OVERRIDE has renumbered the epochs. DEBUG RECORD
 * writes the records that a coordinator leaves when it dies, so no timing is involved. */
#include "core/cluster/map/map.h"
#include "core/store/slot.h"
#include "core/transactions/promise.h"
#include "tests/integration/tunnels.h"

#define OPTIONS "--enable-debug-command yes --appendonly yes --cluster-require-full-coverage %s"
/* The epoch of a long-lived cluster. The test's own changes never reach it. */
#define OLD_EPOCH 100000
#define SCRIPT "return redis.call('incr', KEYS[1])"

enum { WRITER, DECIDER, VOTER, NODES };

/* Returns the id of a transaction that the node's shard decides. */
static struct promise_id id_at(const struct server *node, uint64_t holder) {
    struct promise_id id = {.epoch = OLD_EPOCH, .holder = holder, .slot = SLOTS - 1};
    ck_assert(map_id_parse(span_of_string(node_ask(node, "CLUSTER MYSHARDID").bytes), id.shard));
    return id;
}

/* Writes a record, and frees the value. */
static void put_record(const struct server *node, int slot, struct span name,
                       struct buffer *value) {
    redisContext *client = server_connect(node);
    redisReply *reply = redisCommand(client, "DEBUG RECORD %d %b %b", slot, name.bytes, name.length,
                                     value->bytes, value->length);
    ck_assert_ptr_nonnull(reply);
    ck_assert_str_eq(reply->str, "OK");
    freeReplyObject(reply);
    redisFree(client);
    buffer_free(value);
}

/* Prepares a part that increments the key twice: with a script, and then with a command. */
static void put_part(const struct server *node, const struct promise_id *id, const char *key) {
    const uint16_t slot = slot_of_key(span_of_string(key));
    char slots[sizeof(slot)];
    char name[PROMISE_NAME_BYTES];
    struct buffer value = BUFFER_EMPTY;
    bytes_store_u16(slots, slot);
    promise_part_write(&(struct promise_part){.slots = span_of(slots, sizeof(slots))}, &value);
    buffer_format(&value, "*4\r\n$4\r\neval\r\n$%zu\r\n%s\r\n$1\r\n1\r\n$%zu\r\n%s\r\n",
                  strlen(SCRIPT), SCRIPT, strlen(key), key);
    buffer_format(&value, "*2\r\n$4\r\nincr\r\n$%zu\r\n%s\r\n", strlen(key), key);
    put_record(node, slot, promise_name(RECORD_PART, id, name), &value);
}

static void put_decision(const struct server *node, const struct promise_id *id,
                         const void *writer) {
    char name[PROMISE_NAME_BYTES];
    struct buffer value = BUFFER_EMPTY;
    promise_decision_write(
        &(struct promise_decision){.shards = span_of(writer, PROMISE_SHARD_BYTES)}, &value);
    put_record(node, id->slot, promise_name(RECORD_DECISION, id, name), &value);
}

/* Prepares three parts, overrides the cluster, and checks that only the committed one runs. */
static void check_override(bool needs_coverage) {
    const struct reply_text options = text_of(OPTIONS, needs_coverage ? "yes" : "no");
    struct server nodes[NODES];
    faces_start(nodes, NODES, options.bytes);
    nodes_meet(nodes, NODES);
    node_expect_soon(&nodes[WRITER], "+OK", "CLUSTER ADDSLOTSRANGE 0 8191");
    node_expect_soon(&nodes[DECIDER], "+OK", "CLUSTER ADDSLOTSRANGE 8192 16383");
    nodes_expect_voters(nodes, NODES);
    const struct server entry = standalone_of(&nodes[WRITER]);
    node_expect_soon(&entry, "+OK", "MSET a 0 b 0 c 0 f 0");
    /* A SETSLOT that has timed out can mark a locked slot. The script must still create its key. */
    node_expect_soon(&entry, ":1", "DEL b");
    const int slot = slot_of_key(span_of_string("b"));
    node_do(&nodes[WRITER],
            text_of("CLUSTER SETSLOT %d MIGRATING %s", slot, node_id(&nodes[DECIDER]).bytes).bytes);
    const struct promise_id committed = id_at(&nodes[DECIDER], 1);
    const struct promise_id undecided = id_at(&nodes[DECIDER], 2);
    const struct promise_id of_writer = id_at(&nodes[WRITER], 3);
    const struct promise_id of_lost_shard = {.epoch = OLD_EPOCH, .holder = 4};

    /* Only one node runs at a time, so no resolver gets an answer before the override. */
    server_pause(&nodes[WRITER]);
    server_kill(&nodes[VOTER]);
    put_decision(&nodes[DECIDER], &committed, of_writer.shard);
    server_kill(&nodes[DECIDER]);
    server_resume(&nodes[WRITER]);
    put_part(&nodes[WRITER], &committed, "b");
    put_part(&nodes[WRITER], &undecided, "c");
    node_expect_soon(&nodes[WRITER], "+OK", "CLUSTER OVERRIDE");
    /* ASK would create a second key. */
    node_expect_soon(&nodes[WRITER], needs_coverage ? "-CLUSTERDOWN" : "-TRYAGAIN", "INCR b");
    put_part(&nodes[WRITER], &of_lost_shard, "f");
    node_restart(&nodes[DECIDER], options.bytes);

    node_expect_soon(&nodes[WRITER], "[]", "DEBUG RECORD");
    node_expect_soon(&nodes[WRITER], "+OK", text_of("CLUSTER SETSLOT %d STABLE", slot).bytes);
    node_expect_soon(&entry, "[0 2 0 0]", "MGET a b c f");
    node_expect_soon(&nodes[DECIDER], "[]", "DEBUG RECORD");
    node_expect_soon(&entry, "+OK", "MSET a 2 b 2 c 2 f 2");
    node_restart(&nodes[VOTER], options.bytes);
    nodes_stop(nodes, NODES);
}

START_TEST(parts_from_before_an_override_end_as_they_were_decided) {
    check_override(true);
}
END_TEST

START_TEST(parts_also_end_as_decided_without_full_coverage) {
    check_override(false);
}
END_TEST

int main(void) {
    const TTest *tests[] = {
        parts_from_before_an_override_end_as_they_were_decided,
        parts_also_end_as_decided_without_full_coverage,
    };
    return unit_run(unit_suite("transaction_recovery", tests, UNIT_COUNT(tests)));
}
