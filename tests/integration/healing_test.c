/* A primary and its replicas as processes: bits flip in the memory of a replica, which serves while
 * its slot is compared, told of and healed. */
#include "core/store/slot.h"
#include "tests/integration/replicas.h"
#include "tests/integration/tarn_log.h"

#include <pthread.h>
#include <stdatomic.h>
#include <unistd.h>

#define KEYS 2000
/* Slots are compared in their order: what flips is compared soon, yet not first. */
#define SLOT_MIN 50
#define SLOT_MAX 300
/* More than a replica keeps aside of an image. */
#define LARGE_BYTES 5000000

static const char debug[] = "--enable-debug-command yes --save";
static const char *const workers[] = {"--workers 1", "--workers 3"};

static struct server start(const char *options) {
    return server_start(options, debug, "--digest-check-period 0", NULL);
}

/* A key whose slot is compared soon. */
static const char *soon(const char *prefix, char text[32]) {
    for (int i = 0;; i++) {
        int length = snprintf(text, 32, "%s:%d", prefix, i);
        uint16_t slot = slot_of_key(span_of(text, (size_t)length));
        if (slot >= SLOT_MIN && slot < SLOT_MAX) {
            return text;
        }
    }
}

static void flip(redisContext *client, const char *key) {
    char command[64];
    snprintf(command, sizeof(command), "DEBUG FLIP-BIT %s 9", key);
    EXPECT(client, "+OK", command);
}

static bool is_same(redisContext *one, redisContext *other) {
    struct reply_text text = client_ask(one, "DEBUG DIGEST");
    return strcmp(text.bytes, client_ask(other, "DEBUG DIGEST").bytes) == 0;
}

/* Nobody writes. */
static void wait_until_same(redisContext *one, redisContext *other) {
    eventually(is_same(one, other));
}

/* Until it is at least so much; the client's server serves all the while, if it is to. */
static void wait_for(redisContext *client, const char *name, long long least, bool serves) {
    for (struct patience patience = PATIENCE; info(client, name) < least;) {
        if (serves) {
            EXPECT(client, "here", "GET there");
        }
        patience_wait(&patience, "%s is below %lld", name, least);
    }
}

START_TEST(a_bit_that_flips_in_a_replica_is_found_told_of_and_healed_while_it_serves) {
    struct server one = start(workers[_i]);
    struct server two = start(workers[1 - _i]);
    redisContext *primary = server_connect(&one);
    redisContext *replica = server_connect(&two);
    char key[32];
    char command[64];
    EXPECT(primary, "+OK", "DEBUG POPULATE 2000 key 100");
    EXPECT(primary, "+OK", "SET there here");
    snprintf(command, sizeof(command), "SET %s value", soon("mine", key));
    EXPECT(primary, "+OK", command);
    follow(replica, one.port);
    wait_for_link(replica, true);
    expect_same(primary, replica);
    flip(replica, key);
    ck_assert(!is_same(primary, replica));
    EXPECT(primary, "+OK", "CONFIG SET digest-check-period 1");
    wait_for(replica, "tarn_slots_healed", 1, true);
    EXPECT(primary, "+OK", "CONFIG SET digest-check-period 0");
    expect_same(primary, replica);
    /* More than one, if the next round came to the slot before its image. */
    ck_assert_int_ge(info(primary, "tarn_digest_differences"), 1);
    ck_assert_int_ge(info(primary, "tarn_digest_keys"), 1);
    ck_assert_int_ge(info(primary, "tarn_digest_slots_healed"), 1);
    ck_assert_int_ge(info(replica, "tarn_slots_healed"), 1);
    ck_assert_int_eq(info(replica, "tarn_syncs_of_all_slots"), 1);
    char told[128];
    snprintf(told, sizeof(told),
             "Slot %u of replica 127.0.0.1:%d differs from this node's copy in 1 keys: \"%s\"",
             slot_of_key(span_of_string(key)), two.port, key);
    server_expect_log(&one, told);
    server_expect_log(&two, "is being replaced with a slot snapshot");
    /* What is written to it goes on as everywhere. */
    snprintf(command, sizeof(command), "APPEND %s more", key);
    EXPECT(primary, ":9", command);
    expect_same(primary, replica);
    redisFree(primary);
    redisFree(replica);
    server_stop(&one);
    server_stop(&two);
}
END_TEST

/* Values of all types, and one of more than a message, in one slot. */
START_TEST(a_bit_that_flips_in_a_primary_is_healed_from_the_copies_that_agree) {
    static const char *const names[] = {"string", "large", "hash", "list", "set", "sorted"};
    struct server servers[3];
    redisContext *clients[3];
    char tag[32];
    char command[128];
    char told[128];
    soon("tag", tag);
    for (int i = 0; i < 3; i++) {
        servers[i] = start(workers[(_i + i) % 2]);
        clients[i] = server_connect(&servers[i]);
    }
    static const char *const fills[] = {"SET {%s}string value PX 100000000",
                                        "SETRANGE {%s}large 1000000 end",
                                        "HSET {%s}hash one 1 two 2",
                                        "RPUSH {%s}list one two",
                                        "SADD {%s}set one two",
                                        "ZADD {%s}sorted 1 one 2 two"};
    for (size_t i = 0; i < UNIT_COUNT(fills); i++) {
        snprintf(command, sizeof(command), fills[i], tag);
        client_ask(clients[0], command);
    }
    for (int i = 1; i < 3; i++) {
        follow(clients[i], servers[0].port);
        wait_for_link(clients[i], true);
        expect_same(clients[0], clients[i]);
    }
    for (size_t i = 0; i < UNIT_COUNT(names); i++) {
        snprintf(command, sizeof(command), "{%s}%s", tag, names[i]);
        flip(clients[0], command);
    }
    ck_assert(!is_same(clients[0], clients[1]));
    EXPECT(clients[0], "+OK", "CONFIG SET digest-check-period 1");
    wait_for(clients[0], "tarn_digest_own_slots_healed", 1, false);
    EXPECT(clients[0], "+OK", "CONFIG SET digest-check-period 0");
    snprintf(command, sizeof(command), "GET {%s}string", tag);
    EXPECT(clients[0], "value", command);
    snprintf(command, sizeof(command), "APPEND {%s}string more", tag);
    EXPECT(clients[0], ":9", command);
    for (int i = 1; i < 3; i++) {
        expect_same(clients[0], clients[i]);
        ck_assert_int_eq(info(clients[i], "tarn_slots_healed"), 0);
    }
    snprintf(told, sizeof(told), "Slot %u of this primary differs from most other copies in 6 keys",
             slot_of_key(span_of_string(tag)));
    server_expect_log(&servers[0], told);
    for (int i = 0; i < 3; i++) {
        redisFree(clients[i]);
        server_stop(&servers[i]);
    }
}
END_TEST

/* The part of a server's log from `begin` to `end`. */
static void find_in_log(const struct server *server, const char *begin, const char *end,
                        char *found, size_t size) {
    server_expect_log(server, begin);
    char *log = server_log(server);
    char *from = strstr(log, begin);
    ck_assert_ptr_nonnull(from);
    const char *to = strstr(from, end);
    ck_assert(to != NULL && (size_t)(to - from) < size);
    snprintf(found, size, "%.*s", (int)(to - from), from);
    free(log);
}

/* With two copies: the bit flips in the primary, and the replica takes its copy. */
START_TEST(what_may_have_been_right_is_kept_and_can_be_replayed) {
    struct server one = start(workers[_i]);
    struct server two = start(workers[1 - _i]);
    redisContext *primary = server_connect(&one);
    redisContext *replica = server_connect(&two);
    char key[32];
    char command[1024];
    char *output = malloc(OUTPUT_BYTES);
    snprintf(command, sizeof(command), "SET %s value", soon("mine", key));
    EXPECT(primary, "+OK", command);
    follow(replica, one.port);
    wait_for_link(replica, true);
    expect_same(primary, replica);
    flip(primary, key);
    EXPECT(primary, "+OK", "CONFIG SET digest-check-period 1");
    wait_for(replica, "tarn_slots_healed", 1, false);
    EXPECT(primary, "+OK", "CONFIG SET digest-check-period 0");
    expect_same(primary, replica);
    server_expect_log(&one, "No majority shows which copy is correct");
    find_in_log(&two, "diverged dump ", "`", command, sizeof(command));
    ck_assert_int_eq(tarn_log_run(output, "%s", command + strlen("diverged ")), 0);
    tarn_log_expect(output, key);
    tarn_log_expect(output, "value");
    /* It may be wrong as well, so it goes only if it is named. */
    tarn_log_run(output, "replay %s 127.0.0.1 %d --write", two.folder, one.port);
    ck_assert_ptr_null(strstr(output, "restored"));
    find_in_log(&two, "diverged replay ", "`", command, sizeof(command));
    ck_assert_int_eq(tarn_log_run(output, "%s", command + strlen("diverged ")), 0);
    tarn_log_expect(output, "1 keys restored, 0 skipped");
    snprintf(command, sizeof(command), "GET %s", key);
    EXPECT(primary, "value", command);
    expect_same(primary, replica);
    free(output);
    redisFree(primary);
    redisFree(replica);
    server_stop(&one);
    server_stop(&two);
}
END_TEST

START_TEST(a_replica_without_persistence_saves_no_copy_of_a_healed_slot) {
    struct server one = start(workers[_i]);
    struct server two = server_start(workers[1 - _i], debug, "--appendonly no --save", NULL);
    redisContext *primary = server_connect(&one);
    redisContext *replica = server_connect(&two);
    char key[32];
    char text[1024];
    snprintf(text, sizeof(text), "SET %s value", soon("mine", key));
    EXPECT(primary, "+OK", text);
    follow(replica, one.port);
    wait_for_link(replica, true);
    expect_same(primary, replica);
    flip(primary, key);
    EXPECT(primary, "+OK", "CONFIG SET digest-check-period 1");
    wait_for(replica, "tarn_slots_healed", 1, false);
    expect_same(primary, replica);
    snprintf(text, sizeof(text), "%s/divergence", two.folder);
    ck_assert_int_ne(access(text, F_OK), 0);
    redisFree(primary);
    redisFree(replica);
    server_stop(&one);
    server_stop(&two);
}
END_TEST

START_TEST(a_slot_that_is_too_large_to_be_kept_aside_is_healed_too) {
    struct server one = start(workers[_i]);
    struct server two = start(workers[1 - _i]);
    redisContext *primary = server_connect(&one);
    redisContext *replica = server_connect(&two);
    char key[32];
    char command[64];
    snprintf(command, sizeof(command), "SETRANGE %s %d end", soon("large", key), LARGE_BYTES - 3);
    EXPECT(primary, ":5000000", command);
    follow(replica, one.port);
    wait_for_link(replica, true);
    expect_same(primary, replica);
    flip(replica, key);
    EXPECT(primary, "+OK", "CONFIG SET digest-check-period 1");
    wait_for(replica, "tarn_slots_healed", 1, false);
    EXPECT(primary, "+OK", "CONFIG SET digest-check-period 0");
    expect_same(primary, replica);
    redisFree(primary);
    redisFree(replica);
    server_stop(&one);
    server_stop(&two);
}
END_TEST

#define ELEMENTS 3000

START_TEST(lists_sets_and_sorted_sets_are_healed_too) {
    static const char *const commands[] = {"RPUSH %s %d element:%d", "SADD %s %d element:%d",
                                           "ZADD %s %d element:%d"};
    struct server one = start(workers[_i]);
    struct server two = start(workers[1 - _i]);
    redisContext *primary = server_connect(&one);
    redisContext *replica = server_connect(&two);
    char keys[UNIT_COUNT(commands)][32];
    for (size_t i = 0; i < UNIT_COUNT(commands); i++) {
        char prefix[16];
        snprintf(prefix, sizeof(prefix), "type%zu", i);
        soon(prefix, keys[i]);
        for (int j = 0; j < ELEMENTS; j++) {
            redisAppendCommand(primary, commands[i], keys[i], j, j);
        }
        for (int j = 0; j < ELEMENTS; j++) {
            redisReply *reply = NULL;
            ck_assert_int_eq(redisGetReply(primary, (void **)&reply), REDIS_OK);
            ck_assert_int_eq(reply->type, REDIS_REPLY_INTEGER);
            freeReplyObject(reply);
        }
    }
    follow(replica, one.port);
    wait_for_link(replica, true);
    expect_same(primary, replica);
    for (size_t i = 0; i < UNIT_COUNT(commands); i++) {
        flip(replica, keys[i]);
        ck_assert(!is_same(primary, replica));
    }
    EXPECT(primary, "+OK", "CONFIG SET digest-check-period 1");
    wait_for(replica, "tarn_slots_healed", UNIT_COUNT(commands), false);
    EXPECT(primary, "+OK", "CONFIG SET digest-check-period 0");
    expect_same(primary, replica);
    redisFree(primary);
    redisFree(replica);
    server_stop(&one);
    server_stop(&two);
}
END_TEST

/* What is wrong in the middle may be given on, as it heals what hangs below it; then that is healed
 * as well. */
START_TEST(what_flips_in_a_chain_of_replicas_is_healed_in_all_of_them) {
    struct server servers[3];
    redisContext *clients[3];
    char keys[2][32];
    for (int i = 0; i < 3; i++) {
        servers[i] = start(workers[(_i + i) % 2]);
        clients[i] = server_connect(&servers[i]);
    }
    EXPECT(clients[0], "+OK", "DEBUG POPULATE 2000 key 100");
    EXPECT(clients[0], "+OK", "SET there here");
    for (int i = 0; i < 2; i++) {
        char command[64];
        snprintf(command, sizeof(command), "SET %s value",
                 soon(i == 0 ? "first" : "second", keys[i]));
        EXPECT(clients[0], "+OK", command);
    }
    follow(clients[1], servers[0].port);
    wait_for_link(clients[1], true);
    follow(clients[2], servers[1].port);
    wait_for_link(clients[2], true);
    expect_same(clients[0], clients[2]);
    flip(clients[1], keys[0]);
    flip(clients[2], keys[1]);
    EXPECT(clients[0], "+OK", "CONFIG SET digest-check-period 1");
    wait_for(clients[1], "tarn_slots_healed", 1, true);
    /* Its own, and the one that it was given: that one is healed twice, unless the one before it
     * was quicker. */
    wait_for(clients[2], "tarn_slots_healed", 2, true);
    wait_until_same(clients[0], clients[1]);
    wait_until_same(clients[0], clients[2]);
    EXPECT(clients[0], "+OK", "CONFIG SET digest-check-period 0");
    expect_same(clients[0], clients[1]);
    expect_same(clients[0], clients[2]);
    /* More than one, if the next round came to the slot before its image. */
    ck_assert_int_ge(info(clients[0], "tarn_digest_differences"), 1);
    for (int i = 0; i < 3; i++) {
        redisFree(clients[i]);
        server_stop(&servers[i]);
    }
}
END_TEST

/* ---- under load ---- */

struct load {
    const struct server *server;
    pthread_t thread;
    atomic_bool ends;
    const char *tag; /* of keys in one slot, some of the writes */
};

static void load_one(const struct load *load, redisContext *client, unsigned *seed) {
    char command[512];
    int key = rand_r(seed) % KEYS;
    int number = rand_r(seed);
    switch (rand_r(seed) % 11) {
    case 0:
        snprintf(command, sizeof(command), "SET key:%d %d", key, number);
        break;
    case 1:
        snprintf(command, sizeof(command), "APPEND {%s}:%d %d", load->tag, key % 20, number);
        break;
    case 2:
        snprintf(command, sizeof(command), "HSET hash:%d field%d %d", key % 50, key, number);
        break;
    case 3:
        snprintf(command, sizeof(command), "MSET a:%d %d {%s}:b %d c:%d %d", key, number, load->tag,
                 number, key, number);
        break;
    case 4:
        snprintf(command, sizeof(command), "SET short:%d 1 PX %d", key, number % 300 + 1);
        break;
    case 5: /* These grow until they are digested in pieces. */
        snprintf(command, sizeof(command), "RPUSH {%s}:list %d %0400d", load->tag, number, key);
        break;
    case 6:
        snprintf(command, sizeof(command), "LINSERT {%s}:list AFTER %0400d %d", load->tag, key,
                 number);
        break;
    case 7:
        snprintf(command, sizeof(command), "SADD {%s}:set %d %0400d", load->tag, key, number);
        break;
    case 8:
        snprintf(command, sizeof(command), "ZADD {%s}:sorted %d %0400d", load->tag, number, key);
        break;
    case 9:
        snprintf(command, sizeof(command), "LPOP {%s}:list", load->tag);
        break;
    default:
        snprintf(command, sizeof(command), "DEL key:%d {%s}:%d", key, load->tag, key % 20);
        break;
    }
    client_ask(client, command);
}

static void *load_main(void *context) {
    struct load *load = context;
    redisContext *client = server_connect(load->server);
    unsigned seed = 7;
    while (!atomic_load(&load->ends)) {
        load_one(load, client, &seed);
    }
    redisFree(client);
    return NULL;
}

START_TEST(no_difference_is_seen_under_load_where_there_is_none_and_one_that_is_there_is_healed) {
    struct server one = start(workers[_i]);
    struct server two = start(workers[1 - _i]);
    redisContext *primary = server_connect(&one);
    redisContext *replica = server_connect(&two);
    char key[32];
    char command[64];
    EXPECT(primary, "+OK", "DEBUG POPULATE 2000 key 100");
    EXPECT(primary, "+OK", "SET there here");
    snprintf(command, sizeof(command), "SET {%s} value", soon("tag", key));
    EXPECT(primary, "+OK", command);
    struct load load = {.server = &one, .tag = key};
    ck_assert_int_eq(pthread_create(&load.thread, NULL, load_main, &load), 0);
    follow(replica, one.port);
    wait_for_link(replica, true);
    EXPECT(primary, "+OK", "CONFIG SET digest-check-period 1");
    wait_for(primary, "tarn_digests_compared", 600, false);
    ck_assert_int_eq(info(primary, "tarn_digest_differences"), 0);
    EXPECT(primary, "+OK", "CONFIG SET digest-check-period 0");
    snprintf(command, sizeof(command), "{%s}", key);
    flip(replica, command);
    EXPECT(primary, "+OK", "CONFIG SET digest-check-period 1");
    wait_for(replica, "tarn_slots_healed", 1, true);
    EXPECT(primary, "+OK", "CONFIG SET digest-check-period 0");
    atomic_store(&load.ends, true);
    pthread_join(load.thread, NULL);
    expect_same(primary, replica);
    /* More than one, if the next round came to the slot before its image. */
    ck_assert_int_ge(info(primary, "tarn_digest_differences"), 1);
    ck_assert_int_eq(info(replica, "tarn_syncs_of_all_slots"), 1);
    redisFree(primary);
    redisFree(replica);
    server_stop(&one);
    server_stop(&two);
}
END_TEST

int main(void) {
    const TTest *tests[] = {
        a_bit_that_flips_in_a_replica_is_found_told_of_and_healed_while_it_serves,
        a_bit_that_flips_in_a_primary_is_healed_from_the_copies_that_agree,
        what_may_have_been_right_is_kept_and_can_be_replayed,
        a_replica_without_persistence_saves_no_copy_of_a_healed_slot,
        a_slot_that_is_too_large_to_be_kept_aside_is_healed_too,
        lists_sets_and_sorted_sets_are_healed_too,
        what_flips_in_a_chain_of_replicas_is_healed_in_all_of_them,
        no_difference_is_seen_under_load_where_there_is_none_and_one_that_is_there_is_healed,
    };
    Suite *suite = suite_create("healing");
    TCase *cases = tcase_create("workers");
    tcase_set_timeout(cases, UNIT_TIMEOUT_SECONDS);
    for (size_t i = 0; i < UNIT_COUNT(tests); i++) {
        tcase_add_loop_test(cases, tests[i], SERVER_WORKER_OPTIONS_FROM, (int)UNIT_COUNT(workers));
    }
    suite_add_tcase(suite, cases);
    return unit_run(suite);
}
