/* A RESTORE with a large payload takes many ticks, and other clients are served between them. */
#include "core/commands/families.h"

#define WORKERS_OWN_COMMANDS                                                                       \
    dump_commands, generic_commands, expire_commands, set_commands, hash_commands,                 \
        hash_expiry_commands, list_commands, sorted_commands, stream_commands,                     \
        stream_group_commands, stream_read_commands

#include "tests/unit/node/worker/workers.h"

#include "core/commands/keyspace/restoring.h"
#include "core/store/payload/dump_footer.h"
#include "core/store/slot_memory.h"
#include "core/store/stream/stream_value.h"
#include "node/worker/connection/connection_control.h"
#include "node/worker/request/key_holds.h"
#include "node/worker/state/worker.h"

#define ELEMENTS 8000
/* The elements alone need so many steps. */
#define TICKS_MIN (ELEMENTS * DECODING_ELEMENT_WORK / DECODING_STEP_WORK)
#define TICKS_MAX 10000

struct scene {
    struct workers *workers;
    struct peer sender;
    struct peer other;
    struct buffer dumped; /* of the key "model" */
};

static struct store *store_of(const struct scene *scene, const char *key) {
    return keyspace_store(scene->workers->node.keyspace, slot_of_key(span_of_string(key)));
}

static const struct entry *entry_of(const struct scene *scene, const char *name) {
    const struct store *store = store_of(scene, name);
    struct span key = span_of_string(name);
    const struct table_cell *cell =
        store_find(store, 0, slot_of_key(key), store_hash(store, key), key);
    return cell == NULL ? NULL : table_cell_element(*cell);
}

static void tick(const struct scene *scene) {
    for (uint32_t i = 0; i < scene->workers->node.worker_count; i++) {
        workers_tick(scene->workers, i);
    }
}

/* Sends all bytes. The workers tick while the socket is full. */
static void send_all(const struct scene *scene, const struct peer *peer, struct span bytes) {
    for (size_t sent = 0;
         (sent += peer_send(peer, bytes.bytes + sent, bytes.length - sent)) < bytes.length;) {
        tick(scene);
    }
}

/* Ticks until the peer has a reply, which must be this one. */
static void await(const struct scene *scene, const struct peer *peer, const char *wanted) {
    char byte;
    for (int i = 0; i < TICKS_MAX && recv(peer->fd, &byte, 1, MSG_PEEK) < 0; i++) {
        tick(scene);
    }
    peer_expect(peer, wanted);
}

static void ask(const struct scene *scene, const char *command, const char *wanted) {
    peer_say(&scene->other, command);
    await(scene, &scene->other, wanted);
}

/* The packs of a list are taken whole, so only their bytes count as work. */
#define PADDING                                                                                    \
    "-0123456789abcdefghijklmnopqrstuvwxyz-0123456789abcdefghijklmnopqrstuvwxyz-"                  \
    "0123456789abcdefgh"

static const struct model {
    const char *before; /* of each element's number */
    const char *behind;
    const char *last; /* a command behind all elements */
} models[] = {
    {"SADD model member:", "", "PING"},
    {"RPUSH model element:", PADDING, "PING"},
    {"ZADD model 1.5 member:", "", "PING"},
    {"HSET model field:", " value", "PING"},
    {"HSET model field:", " value", "HPEXPIREAT model 4000000000000 FIELDS 1 field:7"},
    {"XADD model 1-", " field value",
     "XGROUP CREATE model g 0\r\nXREADGROUP GROUP g one COUNT 10 STREAMS model >\r\n"
     "XREADGROUP GROUP g two STREAMS model >"},
};

/* Workers with the key "model", and its payload. */
static struct scene scene_new(uint32_t workers_count, const struct model *model) {
    struct scene scene = {.workers = workers_new(workers_count), .dumped = BUFFER_EMPTY};
    scene.workers->node.key_holds = key_holds_new();
    scene.sender = peer_new(scene.workers, 0);
    scene.other = peer_new(scene.workers, workers_count - 1);
    struct buffer commands = BUFFER_EMPTY;
    buffer_append_string(&commands, "CLIENT REPLY OFF\r\n");
    for (int i = 1; i <= ELEMENTS; i++) {
        buffer_format(&commands, "%s%d%s\r\n", model->before, i, model->behind);
    }
    buffer_format(&commands, "%s\r\nCLIENT REPLY ON\r\n", model->last);
    send_all(&scene, &scene.other, buffer_span(&commands));
    await(&scene, &scene.other, "+OK\r\n");
    buffer_free(&commands);
    ck_assert_ptr_nonnull(entry_of(&scene, "model"));
    value_encode(entry_of(&scene, "model"), false, &scene.dumped);
    dump_footer_append(&scene.dumped, value_payload_version(buffer_span(&scene.dumped)));
    return scene;
}

static void scene_free(struct scene *scene) {
    buffer_free(&scene->dumped);
    close(scene->sender.fd);
    close(scene->other.fd);
    struct key_holds *holds = scene->workers->node.key_holds;
    workers_free(scene->workers);
    key_holds_free(holds);
}

/* Sends a RESTORE of "key" that lives for 100,000 seconds. */
static void send_restore(const struct scene *scene, bool replaces) {
    struct buffer command = BUFFER_EMPTY;
    buffer_format(&command, "*%d\r\n$7\r\nRESTORE\r\n$3\r\nkey\r\n$9\r\n100000000\r\n$%zu\r\n",
                  replaces ? 5 : 4, scene->dumped.length);
    buffer_append_span(&command, buffer_span(&scene->dumped));
    buffer_append_string(&command, replaces ? "\r\n$7\r\nREPLACE\r\n" : "\r\n");
    send_all(scene, &scene->sender, buffer_span(&command));
    buffer_free(&command);
}

/* The same, and the first run is over. */
static void begin_restore(const struct scene *scene, bool replaces) {
    send_restore(scene, replaces);
    for (int i = 0; !key_holds_any(&scene->workers->node); i++) {
        ck_assert_int_lt(i, TICKS_MAX);
        tick(scene);
    }
    peer_expect(&scene->sender, "");
}

static void expect_copy(const struct scene *scene) {
    const struct entry *entries[2] = {entry_of(scene, "model"), entry_of(scene, "key")};
    unsigned char digests[2][SHA1_BYTES] = {{0}};
    for (int i = 0; i < 2; i++) {
        ck_assert_ptr_nonnull(entries[i]);
        type_of(entries[i])->debug_digest(entries[i], digests[i]);
    }
    ck_assert_int_eq(entry_kind(entries[0]), entry_kind(entries[1]));
    ck_assert_uint_eq(value_elements(entries[0]), value_elements(entries[1]));
    ck_assert_mem_eq(digests[0], digests[1], SHA1_BYTES);
}

/* Ticks until the restoring has gone, and frees what it has left. Answers the store's memory. */
static size_t settled_bytes(const struct scene *scene) {
    struct store *store = store_of(scene, "key");
    workers_settle(scene->workers);
    ck_assert(!key_holds_any(&scene->workers->node));
    store_bury_step(store, SIZE_MAX);
    return store->heap.used_bytes;
}

START_TEST(others_are_served_and_the_key_appears_whole) {
    struct scene scene = scene_new(1, &models[_i]);
    begin_restore(&scene, false);
    size_t served = 0;
    for (; entry_of(&scene, "key") == NULL; served++) {
        peer_expect(&scene.sender, "");
        ask(&scene, "PING\r\n", "+PONG\r\n");
    }
    ck_assert_uint_ge(served, TICKS_MIN);
    expect_copy(&scene);
    await(&scene, &scene.sender, "+OK\r\n");
    scene_free(&scene);
}
END_TEST

START_TEST(it_counts_once_and_its_time_to_live_from_the_first_run) {
    struct scene scene = scene_new(1, &models[0]);
    const struct worker *worker = workers_at(scene.workers, 0);
    const uint64_t commands = worker->executor.commands_processed;
    begin_restore(&scene, false);
    const int64_t begun_ms = worker->now_ms;
    usleep(3000);
    await(&scene, &scene.sender, "+OK\r\n");
    ck_assert_int_le(entry_expiry(entry_of(&scene, "key")), begun_ms + 100000000);
    ck_assert_uint_eq(worker->executor.commands_processed, commands + 1);
    ck_assert_uint_eq(scene.sender.connection->commands, 1);
    scene_free(&scene);
}
END_TEST

START_TEST(reads_of_the_key_go_on_and_writes_come_after_it) {
    struct scene scene = scene_new(1 + (uint32_t)_i, &models[0]);
    ask(&scene, "SET key old\r\n", "+OK\r\n");
    begin_restore(&scene, true);
    ask(&scene, "GET key\r\n", "$3\r\nold\r\n");
    ask(&scene, "SET another value\r\n", "+OK\r\n");
    peer_expect(&scene.sender, "");
    ask(&scene, "SREM key member:1\r\n", ":1\r\n");
    await(&scene, &scene.sender, "+OK\r\n");
    ask(&scene, "SISMEMBER key member:1\r\n", ":0\r\n");
    scene_free(&scene);
}
END_TEST

START_TEST(a_client_that_only_ends_its_side_gets_its_key) {
    struct scene scene = scene_new(1 + (uint32_t)_i, &models[0]);
    begin_restore(&scene, false);
    shutdown(scene.sender.fd, SHUT_WR);
    await(&scene, &scene.sender, "+OK\r\n");
    expect_copy(&scene);
    scene_free(&scene);
}
END_TEST

START_TEST(a_payload_that_is_damaged_at_its_end_leaves_nothing) {
    struct scene scene = scene_new(1, &models[_i]);
    const size_t bytes = settled_bytes(&scene);
    scene.dumped.bytes[scene.dumped.length - 1] ^= 1;
    send_restore(&scene, false);
    await(&scene, &scene.sender, "-ERR DUMP payload version or checksum are wrong\r\n");
    scene.dumped.length -= DUMP_FOOTER_BYTES + 1;
    dump_footer_append(&scene.dumped, RDB_VERSION_7_4);
    send_restore(&scene, false);
    await(&scene, &scene.sender, "-ERR Bad data format\r\n");
    ck_assert_ptr_null(entry_of(&scene, "key"));
    ck_assert_uint_eq(settled_bytes(&scene), bytes);
    scene_free(&scene);
}
END_TEST

START_TEST(a_connection_that_is_closed_in_the_middle_leaves_nothing) {
    struct scene scene = scene_new(1, &models[_i]);
    const size_t bytes = settled_bytes(&scene);
    begin_restore(&scene, false);
    connection_close(scene.sender.connection);
    ck_assert_uint_eq(settled_bytes(&scene), bytes);
    ck_assert_ptr_null(entry_of(&scene, "key"));
    /* The workers end in the middle of the next one. */
    close(scene.sender.fd);
    scene.sender = peer_new(scene.workers, 0);
    begin_restore(&scene, false);
    scene_free(&scene);
}
END_TEST

START_TEST(a_transaction_restores_at_once) {
    struct scene scene = scene_new(1, &models[0]);
    peer_say(&scene.sender, "MULTI\r\n");
    await(&scene, &scene.sender, "+OK\r\n");
    send_restore(&scene, false);
    await(&scene, &scene.sender, "+QUEUED\r\n");
    peer_say(&scene.sender, "EXEC\r\n");
    tick(&scene);
    peer_expect(&scene.sender, "*1\r\n+OK\r\n");
    expect_copy(&scene);
    scene_free(&scene);
}
END_TEST

int main(void) {
    const int types = (int)UNIT_COUNT(models);
    Suite *suite = suite_create("long_restore");
    TCase *cases = tcase_create("long_restore");
    tcase_set_timeout(cases, UNIT_TIMEOUT_SECONDS);
    tcase_add_loop_test(cases, others_are_served_and_the_key_appears_whole, 0, types);
    tcase_add_test(cases, it_counts_once_and_its_time_to_live_from_the_first_run);
    tcase_add_loop_test(cases, reads_of_the_key_go_on_and_writes_come_after_it, 0, 2);
    tcase_add_loop_test(cases, a_client_that_only_ends_its_side_gets_its_key, 0, 2);
    tcase_add_loop_test(cases, a_payload_that_is_damaged_at_its_end_leaves_nothing, 0, types);
    tcase_add_loop_test(cases, a_connection_that_is_closed_in_the_middle_leaves_nothing, 0, types);
    tcase_add_test(cases, a_transaction_restores_at_once);
    suite_add_tcase(suite, cases);
    return unit_run(suite);
}
