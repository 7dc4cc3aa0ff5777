/* RENAME, COPY and MOVE of a large value take many ticks, and other clients are served between
 * them. The result is always that of the same command in a transaction, which runs at once. */
#include "core/commands/families.h"
#include "core/commands/keyspace/copying.h"

#define WORKERS_OWN_COMMANDS                                                                       \
    generic_commands, expire_commands, set_commands, hash_commands, hash_expiry_commands,          \
        list_commands, list_pop_commands, sorted_commands, stream_commands, stream_group_commands, \
        stream_read_commands, json_set_commands, json_array_commands, bloom_commands

#include "tests/unit/node/worker/workers.h"

#include "base/io/mutex_ranks.h"
#include "core/commands/effect_codec.h"
#include "core/store/value.h"
#include "node/worker/connection/connection_control.h"
#include "node/worker/connection/transit.h"
#include "node/worker/request/key_holds.h"
#include "node/worker/slots/long_copy.h"
#include "node/worker/slots/measuring.h"
#include "node/worker/store/recording.h"

#define ELEMENTS 6000
#define TICKS_MAX 10000
/* With two workers, "near" is in the store of "source", and "target" in the other one. */
#define SOURCE "{a}source"
#define NEAR "{d}near"
#define TARGET "{b}target"

#define TEXT_32 "abcdefghijklmnopqrstuvwxyz-ABCDE"
#define TEXT_256 TEXT_32 TEXT_32 TEXT_32 TEXT_32 TEXT_32 TEXT_32 TEXT_32 TEXT_32

static const struct model {
    const char *first;  /* commands before all elements */
    const char *before; /* of each element's number */
    const char *behind;
    const char *last; /* commands after all elements */
} models[] = {
    {"PING", "SADD " SOURCE " member:", " " TEXT_32, "SADD " SOURCE " 1 2 3"},
    {"PING", "RPUSH " SOURCE " ", TEXT_256 TEXT_256 " a " TEXT_256 " " TEXT_256 TEXT_32,
     "LPOP " SOURCE " 7\r\nPEXPIREAT " SOURCE " 4000000000000"},
    {"PING", "ZADD " SOURCE " 1.5 " TEXT_32, "", "ZADD " SOURCE " -0 zero"},
    {"PING", "HSET " SOURCE " field:", " " TEXT_32, "PING"},
    {"PING", "HSET " SOURCE " field:", " " TEXT_32,
     "HPEXPIREAT " SOURCE " 4000000000000 FIELDS 1 field:7"},
    /* This payload is much larger than the value, so it outgrows its first block. */
    {"XGROUP CREATE " SOURCE " g 0 MKSTREAM\r\nXGROUP CREATE " SOURCE " h 0", "XADD " SOURCE " 1-",
     " f v",
     "XREADGROUP GROUP g one COUNT 10 STREAMS " SOURCE
     " >\r\nXREADGROUP GROUP g two STREAMS " SOURCE " >\r\nXREADGROUP GROUP h one STREAMS " SOURCE
     " >\r\nXDEL " SOURCE " 1-5"},
    {"PING", "XADD " SOURCE " 1-", " f " TEXT_256, "XTRIM " SOURCE " MINID 1-3"},
    {"JSON.SET " SOURCE " $ []", "JSON.ARRAPPEND " SOURCE " $ '[", ",\"" TEXT_32 TEXT_32 "\"]'",
     "PING"},
    {"BF.RESERVE " SOURCE " 0.001 300000", "BF.ADD " SOURCE " item:", "", "PING"},
};

struct scene {
    struct workers *workers;
    struct peer sender;
    struct peer other;
    struct write_watch watch;
    struct buffer records; /* what the WAL would have */
};

/* ---- the scene ---- */

static struct place place_of(const struct keyspace *keyspace, uint32_t database, const char *name) {
    struct place place = {.key = span_of_string(name), .database = database};
    place.slot = slot_of_key(place.key);
    place.store = keyspace_store(keyspace, place.slot);
    place.hash = store_hash(place.store, place.key);
    place_find(&place);
    return place;
}

static const struct entry *entry_of(const struct scene *scene, uint32_t database, const char *key) {
    struct place place = place_of(scene->workers->node.keyspace, database, key);
    return place_entry(&place);
}

static void tick(const struct scene *scene) {
    for (uint32_t i = 0; i < scene->workers->node.worker_count; i++) {
        workers_tick(scene->workers, i);
    }
}

static bool has_reply(const struct peer *peer) {
    char byte;
    return recv(peer->fd, &byte, 1, MSG_PEEK) > 0;
}

/* Ticks until the peer has a reply, which must be this one. */
static void await(const struct scene *scene, const struct peer *peer, const char *wanted) {
    for (int i = 0; i < TICKS_MAX && !has_reply(peer); i++) {
        tick(scene);
    }
    peer_expect(peer, wanted);
}

static void ask(const struct scene *scene, const char *command, const char *wanted) {
    peer_say(&scene->other, command);
    await(scene, &scene->other, wanted);
}

/* Creates the model's value. */
static void fill(const struct scene *scene, const struct model *model) {
    struct buffer text = BUFFER_EMPTY;
    buffer_format(&text, "CLIENT REPLY OFF\r\n%s\r\n", model->first);
    for (int i = 1; i <= ELEMENTS; i++) {
        buffer_format(&text, "%s%d%s\r\n", model->before, i, model->behind);
    }
    buffer_format(&text, "%s\r\nCLIENT REPLY ON\r\n", model->last);
    for (size_t sent = 0; sent < text.length; tick(scene)) {
        sent += peer_send(&scene->other, text.bytes + sent, text.length - sent);
    }
    await(scene, &scene->other, "+OK\r\n");
    buffer_free(&text);
}

static void record(void *context, const struct worker *worker, const struct place *place,
                   const struct effect *effect) {
    struct scene *scene = context;
    struct effect_record written = {.effect = *effect, .slot = EFFECT_NODE_SLOT};
    (void)worker;
    written.effect.block = NULL;
    if (place != NULL) {
        written.key = place->key;
        written.database = place->database;
        written.slot = place->slot;
    }
    effect_write(&scene->records, &written);
}

/* From now on, effects are recorded, so commands need a payload. */
static void begin_recording(struct scene *scene) {
    scene->watch = (struct write_watch){.written = record, .context = scene};
    recording_set_watch(&scene->workers->node, &scene->watch);
}

static struct scene scene_new(uint32_t workers_count, const struct model *model) {
    struct scene scene = {.workers = workers_new(workers_count), .records = BUFFER_EMPTY};
    scene.workers->node.key_holds = key_holds_new();
    for (uint32_t i = 0; i < workers_count; i++) {
        recording_configure(workers_at(scene.workers, i));
    }
    scene.sender = peer_new(scene.workers, 0);
    scene.other = peer_new(scene.workers, workers_count - 1);
    fill(&scene, model);
    return scene;
}

static void scene_free(struct scene *scene) {
    struct key_holds *holds = scene->workers->node.key_holds;
    close(scene->sender.fd);
    close(scene->other.fd);
    workers_free(scene->workers);
    key_holds_free(holds);
    buffer_free(&scene->records);
}

/* Sends the command, and returns after its first run, which must leave it unfinished. */
static void begin(const struct scene *scene, const char *command) {
    peer_say(&scene->sender, command);
    for (int i = 0; !key_holds_any(&scene->workers->node); i++) {
        ck_assert_int_lt(i, TICKS_MAX);
        tick(scene);
    }
    peer_expect(&scene->sender, "");
}

/* Asserts that no copy has left anything, and returns the memory of all stores. */
static size_t settled_bytes(const struct scene *scene) {
    const struct node *node = &scene->workers->node;
    size_t bytes = 0;
    workers_settle(scene->workers);
    ck_assert(!key_holds_any(node));
    ck_assert_uint_eq(work_budget_bound(node), 0);
    ck_assert_uint_eq(atomic_load(&node->counters.copy_payload_bytes), 0);
    ck_assert_uint_eq(atomic_load(&node->counters.copy_clone_bytes), 0);
    for (uint32_t i = 0; i < node->worker_count; i++) {
        struct store *store = node->keyspace->stores[i];
        ck_assert(!watch_table_is_used(&store->watches));
        store_bury_step(store, SIZE_MAX);
        bytes += store->heap.used_bytes - store->watches.heap_bytes;
    }
    return bytes;
}

/* ---- digests ---- */

struct summing {
    const struct type *type;
    uint64_t sum;
};

static void sum_element(struct span name, struct span value, void *context) {
    struct summing *summing = context;
    char scratch[ELEMENT_SCRATCH_BYTES];
    if (summing->type->compared != NULL) {
        value = summing->type->compared(name, value, scratch);
    }
    summing->sum += hash_bytes(value, hash_bytes(name, 0));
}

/* Returns a digest of the form, the expiry and all elements. A stream's groups are elements. */
static uint64_t digest_of(const struct entry *entry) {
    ck_assert_ptr_nonnull(entry);
    struct summing summing = {type_of(entry), entry_kind(entry) + (uint64_t)entry_expiry(entry)};
    value_each(entry, sum_element, &summing);
    return summing.sum;
}

/* Replays the recorded effects into an empty keyspace, and returns the digest of a key there. */
static uint64_t replayed_digest(const struct scene *scene, uint32_t database, const char *key) {
    struct keyspace *keyspace =
        keyspace_new(&scene->workers->store_options, 1, 16, (const uint64_t[]){3, 4});
    struct effect_record read;
    for (struct span rest = buffer_span(&scene->records);
         effect_read(&rest, &read) == EFFECT_READ_DONE;) {
        ck_assert_int_eq(effect_replay(keyspace, &read), EFFECT_REPLAY_DONE);
    }
    struct place place = place_of(keyspace, database, key);
    const uint64_t digest = digest_of(place_entry(&place));
    keyspace_free(keyspace);
    return digest;
}

/* ---- tests ---- */

/* Runs the command in a transaction, and returns its log records. */
static struct buffer records_at_once(struct scene *scene, const char *command, const char *reply) {
    char wanted[32];
    snprintf(wanted, sizeof(wanted), "*1\r\n%s", reply);
    ask(scene, "MULTI\r\n", "+OK\r\n");
    ask(scene, command, "+QUEUED\r\n");
    peer_say(&scene->other, "EXEC\r\n");
    tick(scene);
    peer_expect(&scene->other, wanted);
    const struct buffer records = scene->records;
    scene->records = BUFFER_EMPTY;
    return records;
}

START_TEST(a_copy_in_steps_has_the_value_and_the_log_records_of_a_copy_at_once) {
    struct scene scene = scene_new(1 + (uint32_t)_i % 2, &models[_i / 2]);
    const uint64_t digest = digest_of(entry_of(&scene, 0, SOURCE));
    const size_t bytes = settled_bytes(&scene);
    begin_recording(&scene);
    struct buffer wanted = records_at_once(&scene, "COPY " SOURCE " " TARGET "\r\n", ":1\r\n");
    ck_assert_uint_eq(digest_of(entry_of(&scene, 0, TARGET)), digest);
    ask(&scene, "DEL " TARGET "\r\n", ":1\r\n");
    const size_t bytes_with_table = settled_bytes(&scene);
    ck_assert_uint_lt(bytes_with_table, bytes + 4096);
    buffer_clear(&scene.records);

    begin(&scene, "COPY " SOURCE " " TARGET "\r\n");
    size_t served = 0;
    for (; !has_reply(&scene.sender); served++) {
        ask(&scene, "PING\r\n", "+PONG\r\n");
    }
    ck_assert_uint_ge(served, 2);
    peer_expect(&scene.sender, ":1\r\n");
    ck_assert(span_equal(buffer_span(&scene.records), buffer_span(&wanted)));
    ck_assert_uint_eq(replayed_digest(&scene, 0, TARGET), digest);
    ck_assert_uint_eq(digest_of(entry_of(&scene, 0, SOURCE)), digest);

    /* The clone shares nothing that goes with its source. */
    ask(&scene, "DEL " SOURCE "\r\n", ":1\r\n");
    settled_bytes(&scene);
    ck_assert_uint_eq(digest_of(entry_of(&scene, 0, TARGET)), digest);
    buffer_free(&wanted);
    scene_free(&scene);
}
END_TEST

/* In one store the value is handed over, and only the payload takes steps. */
START_TEST(a_rename_replaces_its_target_in_its_last_run) {
    struct scene scene = scene_new(2, &models[_i / 2]);
    const char *target = _i % 2 == 0 ? NEAR : TARGET;
    const struct keyspace *keyspace = scene.workers->node.keyspace;
    ck_assert((place_of(keyspace, 0, target).store == place_of(keyspace, 0, SOURCE).store) ==
              (_i % 2 == 0));
    const uint64_t digest = digest_of(entry_of(&scene, 0, SOURCE));
    ask(&scene, "MSET " NEAR " old " TARGET " old\r\n", "+OK\r\n");
    begin_recording(&scene);
    begin(&scene,
          _i % 2 == 0 ? "RENAME " SOURCE " " NEAR "\r\n" : "RENAME " SOURCE " " TARGET "\r\n");
    for (; entry_of(&scene, 0, SOURCE) != NULL; tick(&scene)) {
        ck_assert(entry_is_string(entry_of(&scene, 0, target)));
        ck_assert_uint_eq(scene.records.length, 0);
    }
    await(&scene, &scene.sender, "+OK\r\n");
    ck_assert_uint_eq(digest_of(entry_of(&scene, 0, target)), digest);
    ck_assert_uint_eq(replayed_digest(&scene, 0, target), digest);
    settled_bytes(&scene);
    scene_free(&scene);
}
END_TEST

START_TEST(a_move_to_an_unsharded_database_takes_steps) {
    struct scene scene = scene_new(1, &models[0]);
    struct keyspace *keyspace = scene.workers->node.keyspace;
    struct database_set sharded = {0};
    database_set_fill(&sharded, 1);
    keyspace->is_in_cluster = true;
    keyspace_spread(keyspace, &sharded);
    const uint64_t digest = digest_of(entry_of(&scene, 0, SOURCE));
    begin_recording(&scene);
    struct copying copying;
    struct reply reply;
    copying_init(&copying);
    copying.starts_left = 1;
    reply_init(&reply, 2);
    const struct span args[] = {SPAN_LITERAL("move"), SPAN_LITERAL(SOURCE), SPAN_LITERAL("1")};
    struct call call = {.environment = &workers_at(scene.workers, 0)->executor.environment,
                        .command = command_table_row(scene.workers->node.commands, "move"),
                        .args = args,
                        .args_count = UNIT_COUNT(args),
                        .reply = &reply,
                        .sees_all_databases = true,
                        .copying = &copying};
    size_t runs = 0;
    do {
        ck_assert_uint_eq(reply_bytes(&reply) + scene.records.length, 0);
        copying.is_unfinished = false;
        call.command->run(&call);
        runs++;
    } while (copying.is_unfinished);
    copying_end(&copying);
    ck_assert_uint_ge(runs, 2);
    ck_assert(span_is(buffer_span(&reply.buffer), ":1\r\n"));
    ck_assert_ptr_null(entry_of(&scene, 0, SOURCE));
    ck_assert_uint_eq(digest_of(entry_of(&scene, 1, SOURCE)), digest);
    ck_assert_uint_eq(replayed_digest(&scene, 1, SOURCE), digest);
    reply_free(&reply);
    scene_free(&scene);
}
END_TEST

START_TEST(it_counts_as_one_command_with_one_hit) {
    struct scene scene = scene_new(1, &models[0]);
    const struct executor *executor = &workers_at(scene.workers, 0)->executor;
    const uint64_t commands = executor->commands_processed;
    const uint64_t hits = executor->environment.hits;
    begin(&scene, "COPY " SOURCE " " TARGET "\r\n");
    await(&scene, &scene.sender, ":1\r\n");
    ck_assert_uint_eq(executor->commands_processed, commands + 1);
    ck_assert_uint_eq(executor->environment.hits, hits + 1);
    scene_free(&scene);
}
END_TEST

START_TEST(only_writes_to_its_keys_wait) {
    struct scene scene = scene_new(1 + (uint32_t)_i / 2, &models[0]);
    begin_recording(&scene);
    begin(&scene, "COPY " SOURCE " " TARGET "\r\n");
    ask(&scene, "EXISTS " TARGET "\r\n", ":0\r\n");
    ask(&scene, "INCR another\r\n", ":1\r\n");
    peer_expect(&scene.sender, "");
    ask(&scene, _i % 2 == 0 ? "SREM " TARGET " member:1\r\n" : "SREM " SOURCE " member:1\r\n",
        ":1\r\n");
    await(&scene, &scene.sender, ":1\r\n");
    ask(&scene, "SISMEMBER " TARGET " member:1\r\n", _i % 2 == 0 ? ":0\r\n" : ":1\r\n");
    scene_free(&scene);
}
END_TEST

START_TEST(a_blocked_client_is_served_from_the_target) {
    struct scene scene = scene_new(1 + (uint32_t)_i, &models[1]);
    ask(&scene, "RPUSH " SOURCE " last\r\n", ":23994\r\n");
    peer_say(&scene.other, "BRPOP " TARGET " 0\r\n");
    workers_settle(scene.workers);
    begin(&scene, "COPY " SOURCE " " TARGET "\r\n");
    await(&scene, &scene.other, "*2\r\n$9\r\n" TARGET "\r\n$4\r\nlast\r\n");
    await(&scene, &scene.sender, ":1\r\n");
    scene_free(&scene);
}
END_TEST

/* Replaces one member, as a script would that has not declared the key. The count stays. */
static void change_source(const struct scene *scene, int number) {
    char old[32];
    char new[32];
    snprintf(old, sizeof(old), "member:%d", number);
    snprintf(new, sizeof(new), "changed:%d", number);
    struct place place = place_of(scene->workers->node.keyspace, 0, SOURCE);
    effect_apply(&place, &(struct effect){.kind = EFFECT_SET_REMOVE, .field = span_of_string(old)});
    effect_apply(&place, &(struct effect){.kind = EFFECT_SET_ADD, .field = span_of_string(new)});
}

/* The changes come at random ticks, and in the first case at every tick. */
START_TEST(the_copy_has_every_change_before_its_last_run) {
    struct scene scene = scene_new(1 + (uint32_t)_i % 2, &models[0]);
    struct random random;
    random_seed(&random, (uint64_t)_i);
    begin_recording(&scene);
    begin(&scene, "COPY " SOURCE " " TARGET "\r\n");
    int changes = 0;
    for (; entry_of(&scene, 0, TARGET) == NULL; tick(&scene)) {
        if (random_below(&random, 1 + (uint64_t)_i) == 0) {
            change_source(&scene, ++changes);
        }
    }
    ck_assert_int_le(changes, LONG_COPY_STARTS_MAX);
    const uint64_t digest = digest_of(entry_of(&scene, 0, SOURCE));
    ck_assert_uint_eq(digest_of(entry_of(&scene, 0, TARGET)), digest);
    ck_assert_uint_eq(replayed_digest(&scene, 0, TARGET), digest);
    await(&scene, &scene.sender, ":1\r\n");
    settled_bytes(&scene);
    scene_free(&scene);
}
END_TEST

START_TEST(a_flush_or_a_swap_does_not_wait_and_takes_the_source) {
    struct scene scene = scene_new(1, &models[0]);
    begin_recording(&scene);
    begin(&scene, "COPY " SOURCE " " TARGET "\r\n");
    ask(&scene, _i == 0 ? "FLUSHDB\r\n" : "SWAPDB 0 1\r\n", "+OK\r\n");
    await(&scene, &scene.sender, ":0\r\n");
    ck_assert_ptr_null(entry_of(&scene, 0, TARGET));
    settled_bytes(&scene);
    scene_free(&scene);
}
END_TEST

START_TEST(a_source_that_expires_is_not_copied) {
    struct scene scene = scene_new(1, &models[0]);
    const size_t bytes = settled_bytes(&scene);
    begin(&scene, "COPY " SOURCE " " TARGET "\r\n");
    struct place place = place_of(scene.workers->node.keyspace, 0, SOURCE);
    effect_apply(&place, &(struct effect){.kind = EFFECT_KEY_EXPIRE_AT, .expiry_ms = 1});
    await(&scene, &scene.sender, ":0\r\n");
    ck_assert_ptr_null(entry_of(&scene, 0, TARGET));
    ck_assert_uint_lt(settled_bytes(&scene), bytes / 8);
    scene_free(&scene);
}
END_TEST

/* Without the release, the pipeline's next write would wait for its own client forever. */
START_TEST(a_refusal_in_the_middle_releases_the_keys) {
    struct scene scene = scene_new(1, &models[0]);
    const size_t bytes = settled_bytes(&scene);
    begin(&scene, "COPY " SOURCE " " TARGET "\r\nDEL " TARGET "\r\nBLPOP nothing 0\r\n");
    scene.workers->store_options.maxmemory = 1;
    ck_assert_uint_gt(atomic_load(&scene.workers->node.counters.copy_clone_bytes), 0);
    workers_settle(scene.workers);
    peer_expect(&scene.sender,
                "-OOM command not allowed when used memory > 'maxmemory'.\r\n:0\r\n");
    ck_assert(!key_holds_any(&scene.workers->node));
    connection_close(scene.sender.connection);
    ck_assert_uint_eq(settled_bytes(&scene), bytes);
    scene_free(&scene);
}
END_TEST

START_TEST(its_clone_does_not_count_toward_maxmemory_before_the_last_run) {
    struct scene scene = scene_new(1, &models[3]);
    const struct node *node = &scene.workers->node;
    const uint64_t heap_bytes = node_heap_bytes(node);
    begin(&scene, "COPY " SOURCE " " TARGET "\r\n");
    tick(&scene);
    const uint64_t grown_bytes = node_heap_bytes(node) - heap_bytes;
    ck_assert_uint_gt(grown_bytes, heap_bytes / 4);
    ck_assert_uint_lt(node_counted_memory(node) - atomic_load(&node->counters.memory_counted_bytes),
                      heap_bytes + grown_bytes / 4);
    scene_free(&scene);
}
END_TEST

/* Measures in the middle of a command, as another worker can. */
static void measure(void *node, const struct worker *, const struct place *,
                    const struct effect *) {
    node_measure_memory(node);
}

START_TEST(a_measurement_during_a_run_does_not_count_the_new_slabs) {
    struct scene scene = scene_new(2, &models[2]);
    struct node *node = &scene.workers->node;
    for (int i = 0; i < 200; i++) { /* A single run copies this many members. */
        char command[128];
        snprintf(command, sizeof(command), "ZADD " NEAR " 1 " TEXT_32 "%d\r\n", i);
        ask(&scene, command, ":1\r\n");
    }
    scene.workers->store_options.maxmemory = INT32_MAX;
    mutex_init(&node->memory_mutex, MUTEX_MEMORY_MEASURE);
    scene.watch = (struct write_watch){.written = measure, .context = node};
    recording_set_watch(node, &scene.watch);
    node_measure_memory(node);
    const uint64_t counted_bytes = atomic_load(&node->counters.memory_counted_bytes);
    const uint64_t held_bytes = node_heap_held_bytes(node);
    ask(&scene, "COPY " NEAR " " TARGET "\r\n", ":1\r\n");
    const uint64_t grown_bytes = node_heap_held_bytes(node) - held_bytes;
    ck_assert_uint_lt(atomic_load(&node->counters.memory_counted_bytes),
                      counted_bytes + grown_bytes / 2);
    begin(&scene, "COPY " SOURCE " " TARGET " REPLACE\r\n");
    ck_assert_uint_eq(transit_bound(node), work_budget_bound(node));
    await(&scene, &scene.sender, ":1\r\n");
    ck_assert_uint_eq(transit_bound(node), 0);
    scene_free(&scene);
}
END_TEST

START_TEST(a_connection_that_is_closed_in_the_middle_leaves_nothing) {
    struct scene scene = scene_new(2, &models[_i]);
    const size_t bytes = settled_bytes(&scene);
    begin(&scene, "COPY " SOURCE " " TARGET "\r\n");
    connection_close(scene.sender.connection);
    ck_assert_uint_eq(settled_bytes(&scene), bytes);
    ck_assert_ptr_null(entry_of(&scene, 0, TARGET));
    /* The workers end in the middle of the next one. */
    close(scene.sender.fd);
    scene.sender = peer_new(scene.workers, 0);
    begin_recording(&scene);
    begin(&scene, "COPY " SOURCE " " TARGET "\r\n");
    scene_free(&scene);
}
END_TEST

START_TEST(a_client_that_only_ends_its_side_gets_its_copy) {
    struct scene scene = scene_new(1, &models[0]);
    begin(&scene, "COPY " SOURCE " " TARGET "\r\n");
    shutdown(scene.sender.fd, SHUT_WR);
    await(&scene, &scene.sender, ":1\r\n");
    scene_free(&scene);
}
END_TEST

int main(void) {
    const int types = (int)UNIT_COUNT(models);
    Suite *suite = suite_create("long_copy");
    TCase *cases = tcase_create("long_copy");
    tcase_set_timeout(cases, UNIT_TIMEOUT_SECONDS);
    tcase_add_loop_test(cases, a_copy_in_steps_has_the_value_and_the_log_records_of_a_copy_at_once,
                        0, 2 * types);
    tcase_add_loop_test(cases, a_rename_replaces_its_target_in_its_last_run, 0, 2 * types);
    tcase_add_test(cases, a_move_to_an_unsharded_database_takes_steps);
    tcase_add_test(cases, it_counts_as_one_command_with_one_hit);
    tcase_add_loop_test(cases, only_writes_to_its_keys_wait, 0, 4);
    tcase_add_loop_test(cases, a_blocked_client_is_served_from_the_target, 0, 2);
    tcase_add_loop_test(cases, the_copy_has_every_change_before_its_last_run, 0, 12);
    tcase_add_loop_test(cases, a_flush_or_a_swap_does_not_wait_and_takes_the_source, 0, 2);
    tcase_add_test(cases, a_source_that_expires_is_not_copied);
    tcase_add_test(cases, a_refusal_in_the_middle_releases_the_keys);
    tcase_add_test(cases, its_clone_does_not_count_toward_maxmemory_before_the_last_run);
    tcase_add_test(cases, a_measurement_during_a_run_does_not_count_the_new_slabs);
    tcase_add_loop_test(cases, a_connection_that_is_closed_in_the_middle_leaves_nothing, 0, types);
    tcase_add_test(cases, a_client_that_only_ends_its_side_gets_its_copy);
    suite_add_tcase(suite, cases);
    return unit_run(suite);
}
