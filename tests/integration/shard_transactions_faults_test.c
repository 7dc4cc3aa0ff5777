/* Transactions over shards stay whole and in order through crashes, freezes, partitions, failovers
 * and moves. shard_load.h has the clients and their checks.
 *
 * Each fault comes once. TARN_TRANSACTIONS_ROUNDS adds so many faults at random, and
 * TARN_TRANSACTIONS_SEED chooses them. */
#define _GNU_SOURCE 1

#include "tests/integration/networks.h"
#include "tests/integration/shard_load.h"
#include "tests/integration/variables.h"

/* Node i belongs to shard i % SHARDS. */
#define SHARDS 3
#define OPTIONS "--enable-debug-command yes --appendonly yes --cluster-allow-replica-migration no"
#define WRITE_ALL_TAGS "MSET {a}x 1 {b}x 1 {c}x 1 {d}x 1 {f}x 1 {g}x 1"
#define LOOK_MS 20

struct scene {
    struct server nodes[2 * SHARDS];
    size_t count;
    struct reply_text options;
    struct shard_load *load;
    size_t decider; /* the shard with the lowest id, which decides all transactions that write it */
    unsigned seed;
    bool has_network; /* of its own, in which the nodes speak to each other at 127.0.1.x */
};

/* ---- the cluster ---- */

/* The time of the monotonic clock. */
static long now_ms(void) {
    struct timespec now;
    clock_gettime(CLOCK_MONOTONIC, &now);
    return now.tv_sec * 1000 + now.tv_nsec / 1000000;
}

/* The last byte of the node's address in the test's network. */
static size_t host_of(const struct scene *scene, const struct server *node) {
    return (size_t)(node - scene->nodes) + 1;
}

/* Starts the node, or starts the node again. Clients reach each node at 127.0.0.1. */
static void start(const struct scene *scene, struct server *node) {
    const size_t host = host_of(scene, node);
    const struct reply_text addresses =
        text_of("--bind 127.0.0.1 127.0.1.%zu --bind-source-addr 127.0.1.%zu --cluster-announce-ip "
                "127.0.1.%zu --protected-mode no",
                host, host, host);
    const struct reply_text options =
        text_of("%s %s", scene->options.bytes, scene->has_network ? addresses.bytes : "");
    if (node->port == 0) {
        *node = face_start(options.bytes);
    } else {
        node_restart(node, options.bytes);
    }
}

/* Drops all packets between the node and the other nodes, or lets the packets pass again. */
static void cut(const struct scene *scene, const struct server *node, bool is_cut) {
    const char *verb = is_cut ? "add" : "del";
    networks_ip("rule %s pref 1 from 127.0.1.%zu blackhole", verb, host_of(scene, node));
    networks_ip("rule %s pref 1 to 127.0.1.%zu blackhole", verb, host_of(scene, node));
}

/* Whether the node's reply to the command has the part. */
static bool says(const struct server *node, const char *part, const char *command) {
    return strstr(node_ask(node, command).bytes, part) != NULL;
}

/* Waits until the shard has a primary that its replica follows, and returns the primary. */
static struct server *primary_of(struct scene *scene, size_t shard) {
    struct server *one = &scene->nodes[shard];
    struct server *other = &scene->nodes[shard + SHARDS];
    for (struct patience patience = PATIENCE_WITH(.interval_ms = LOOK_MS); scene->count > SHARDS;
         patience_wait(&patience, "shard %zu has no linked replica", shard)) {
        if (says(one, "master_link_status:up", "INFO replication")) {
            return other;
        }
        if (says(other, "master_link_status:up", "INFO replication")) {
            break;
        }
    }
    return one;
}

/* The other node of this node's shard. */
static struct server *partner_of(struct scene *scene, const struct server *node) {
    return &scene->nodes[((size_t)(node - scene->nodes) + SHARDS) % scene->count];
}

/* Waits until the replica has taken its primary's place. False: the replica was no heir when its
 * primary failed, so the shard waits for the primary. */
static bool takes_over(const struct server *replica) {
    struct patience patience = PATIENCE_WITH(.timeout_ms = 10000, .interval_ms = LOOK_MS);
    do {
        if (says(replica, "[master", "ROLE")) {
            return true;
        }
    } while (patience_pause(&patience));
    printf("# port %d has not taken over\n", replica->port);
    return false;
}

/* Asks the shard to import the slot of a tag that may move. Returns false if the shard has the slot
 * already. */
static bool ask_for_slot(struct scene *scene, size_t shard, char tag) {
    const struct server *target = primary_of(scene, shard);
    if (says(target, ":1", text_of("EXISTS {%c}account", tag).bytes) &&
        !says(target, "MOVED", text_of("EXISTS {%c}account", tag).bytes)) {
        return false;
    }
    const struct reply_text slot = node_ask(target, text_of("CLUSTER KEYSLOT %c", tag).bytes);
    node_ask(target,
             text_of("CLUSTER MIGRATION IMPORT %s %s", slot.bytes + 1, slot.bytes + 1).bytes);
    return true;
}

/* Repeats a write to all shards until it succeeds. The entry node closes the connection if the
 * outcome is unknown, as when a primary's lease expires during the commit. */
static void write_all_tags(const struct server *front) {
    for (struct patience patience = PATIENCE;;) {
        redisContext *client = server_connect(front);
        redisReply *reply = redisCommand(client, WRITE_ALL_TAGS);
        const struct reply_text text = text_of("%s", reply == NULL ? client->errstr : reply->str);
        freeReplyObject(reply);
        redisFree(client);
        if (strcmp(text.bytes, "OK") == 0) {
            return;
        }
        patience_wait(&patience, "a write to all shards fails: %s", text.bytes);
    }
}

/* ---- faults ---- */

/* Kills the primary, and starts it again when its replica has taken over. Prints after how long
 * all slots of the accounts were free. */
static void kill_primary(struct scene *scene, size_t shard) {
    struct server *primary = primary_of(scene, shard);
    const long killed_ms = now_ms();
    server_kill(primary);
    if (takes_over(partner_of(scene, primary))) {
        const struct server front = standalone_of(partner_of(scene, primary));
        node_expect_soon(&front, "[", "MGET " LOAD_ACCOUNTS);
        printf("# all slots were free %ld ms after the %s primary was killed\n",
               now_ms() - killed_ms, shard == scene->decider ? "decider's" : "other");
        shard_load_await(scene->load);
    }
    start(scene, primary);
}

/* Kills the primary, and starts it again at once. */
static void restart_primary(struct scene *scene, size_t shard) {
    struct server *primary = primary_of(scene, shard);
    server_kill(primary);
    start(scene, primary);
}

/* Kills a node that is only a front and an heir. The shards go on without the node. */
static void kill_replica(struct scene *scene, size_t shard) {
    struct server *replica = partner_of(scene, primary_of(scene, shard));
    server_kill(replica);
    shard_load_await(scene->load);
    start(scene, replica);
}

/* Freezes the primary until its replica has taken over. The old primary wakes with its pins. */
static void freeze_primary(struct scene *scene, size_t shard) {
    const struct server *primary = primary_of(scene, shard);
    server_pause(primary);
    takes_over(partner_of(scene, primary));
    server_resume(primary);
}

/* Freezes a front until the other shards have ended its transactions without it. */
static void freeze_replica(struct scene *scene, size_t shard) {
    const struct server *primary = primary_of(scene, shard);
    const struct server front = standalone_of(primary);
    server_pause(partner_of(scene, primary));
    write_all_tags(&front);
    server_resume(partner_of(scene, primary));
}

/* Cuts the primary off from the other nodes until its replica has taken over. The primary goes on
 * as a front, with its pins and its clients. */
static void cut_primary(struct scene *scene, size_t shard) {
    const struct server *primary = primary_of(scene, shard);
    if (scene->has_network) {
        cut(scene, primary, true);
        takes_over(partner_of(scene, primary));
        cut(scene, primary, false);
    }
}

/* Cuts a front off until the other shards have ended its transactions without it. */
static void cut_replica(struct scene *scene, size_t shard) {
    const struct server *primary = primary_of(scene, shard);
    const struct server front = standalone_of(primary);
    if (scene->has_network) {
        cut(scene, partner_of(scene, primary), true);
        write_all_tags(&front);
        cut(scene, partner_of(scene, primary), false);
    }
}

/* Makes the replica the primary, by a planned failover. */
static void hand_over(struct scene *scene, size_t shard) {
    const struct server *replica = partner_of(scene, primary_of(scene, shard));
    for (struct patience patience = PATIENCE_WITH(.interval_ms = LOOK_MS);
         !says(replica, "[master", "ROLE");) {
        if (patience.attempts % 10 == 0) {
            node_ask(replica, "CLUSTER FAILOVER");
        }
        patience_wait(&patience, "port %d does not become a primary", replica->port);
    }
}

/* Moves the slots of all tags that may move to the shard. */
static void move_slots(struct scene *scene, size_t shard) {
    for (size_t i = LOAD_FIXED_TAGS; i < LOAD_TAGS_COUNT; i++) {
        for (struct patience patience = PATIENCE_WITH(.interval_ms = LOOK_MS);
             ask_for_slot(scene, shard, LOAD_TAGS[i]);) {
            patience_wait(&patience, "the slot does not migrate to shard %zu", shard);
        }
    }
}

/* Kills any primary while slots are on their way to the shard. */
static void break_move(struct scene *scene, size_t shard) {
    for (size_t i = LOAD_FIXED_TAGS; i < LOAD_TAGS_COUNT; i++) {
        ask_for_slot(scene, shard, LOAD_TAGS[i]);
    }
    server_sleep_ms(rand_r(&scene->seed) % LOOK_MS);
    restart_primary(scene, (size_t)rand_r(&scene->seed) % SHARDS);
}

/* Kills all nodes at once, and starts them again, from this shard on. */
static void restart_all(struct scene *scene, size_t shard) {
    for (size_t i = 0; i < scene->count; i++) {
        kill(scene->nodes[i].pid, SIGKILL);
    }
    for (size_t i = 0; i < scene->count; i++) {
        struct server *node = &scene->nodes[(shard + i) % scene->count];
        server_kill(node);
        start(scene, node);
    }
}

struct fault {
    const char *name;
    void (*run)(struct scene *scene, size_t shard);
    size_t shard; /* the first time: so many behind the decider */
};

/* ---- the run ---- */

/* Runs a fault, and waits until all shards are whole and all clients are served again. */
static void suffer(struct scene *scene, const struct fault *fault, size_t shard) {
    const long began_ms = now_ms();
    fault->run(scene, shard);
    for (size_t i = 0; i < SHARDS; i++) {
        primary_of(scene, i);
    }
    shard_load_await(scene->load);
    printf("# %s, shard %zu: %ld ms\n", fault->name, shard, now_ms() - began_ms);
}

/* Finds the shard with the lowest id. */
static size_t find_decider(const struct scene *scene) {
    size_t lowest = 0;
    for (size_t i = 1; i < SHARDS; i++) {
        if (strcmp(node_ask(&scene->nodes[i], "CLUSTER MYSHARDID").bytes,
                   node_ask(&scene->nodes[lowest], "CLUSTER MYSHARDID").bytes) < 0) {
            lowest = i;
        }
    }
    return lowest;
}

/* Enters a network in which rules can stand before the routes of local addresses. Returns false if
 * the machine does not allow that. */
static bool make_network(void) {
    if (networks_begin() < 0 || system("ip rule add pref 2 lookup local") != 0) { // NOLINT
        unit_skip("no network of its own is allowed here");
        return false;
    }
    networks_ip("rule del pref 0");
    return true;
}

/* Runs the faults under load in a cluster of so many nodes. In the end no node has a record, and a
 * flush, which needs all slots, finds no pin. */
static void run_faults(size_t count, const char *workers, const struct fault *faults,
                       size_t faults_count) {
    struct scene scene = {
        .count = count,
        .options = text_of("%s " OPTIONS, workers),
        .seed = (unsigned)variable_number("TARN_TRANSACTIONS_SEED", 1),
    };
    setvbuf(stdout, NULL, _IOLBF, 0);
    scene.has_network = count > SHARDS && make_network();
    for (size_t i = 0; i < count; i++) {
        start(&scene, &scene.nodes[i]);
    }
    faces_form(scene.nodes, count, SHARDS);
    nodes_expect_voters(scene.nodes, count == SHARDS ? SHARDS : count - 1); /* An odd number. */
    scene.decider = find_decider(&scene);
    scene.load = shard_load_begin(scene.nodes, count, scene.seed);
    shard_load_await(scene.load);
    for (size_t i = 0; i < faults_count; i++) {
        suffer(&scene, &faults[i], (scene.decider + faults[i].shard) % SHARDS);
    }
    for (uint64_t left = variable_number("TARN_TRANSACTIONS_ROUNDS", 0); left > 0; left--) {
        const struct fault *fault = &faults[(size_t)rand_r(&scene.seed) % faults_count];
        suffer(&scene, fault, (size_t)rand_r(&scene.seed) % SHARDS);
    }
    shard_load_end(scene.load);
    for (size_t i = 0; i < count; i++) {
        node_expect_soon(&scene.nodes[i], "[]", "DEBUG RECORD");
    }
    const struct server front = standalone_of(&scene.nodes[0]);
    node_expect_soon(&front, "+OK", "FLUSHALL");
    nodes_stop(scene.nodes, count);
}

START_TEST(shards_with_replicas_keep_transactions_whole) {
    static const struct fault faults[] = {
        {"kill a primary", kill_primary, 0},     {"move slots", move_slots, 1},
        {"kill a primary", kill_primary, 1},     {"hand over", hand_over, 0},
        {"kill a replica", kill_replica, 2},     {"freeze a primary", freeze_primary, 0},
        {"cut a primary off", cut_primary, 0},   {"break a move", break_move, 0},
        {"freeze a replica", freeze_replica, 1}, {"cut a replica off", cut_replica, 2},
        {"restart all nodes", restart_all, 1},
    };
    run_faults((size_t)2 * SHARDS, "--workers 3", faults, UNIT_COUNT(faults));
}
END_TEST

START_TEST(shards_without_replicas_keep_transactions_whole) {
    static const struct fault faults[] = {
        {"restart a primary", restart_primary, 0},
        {"move slots", move_slots, 2},
        {"restart a primary", restart_primary, 1},
        {"restart all nodes", restart_all, 2},
    };
    run_faults(SHARDS, "--workers 1", faults, UNIT_COUNT(faults));
}
END_TEST

int main(void) {
    Suite *suite = suite_create("shard_transactions_faults");
    const TTest *tests[] = {shards_with_replicas_keep_transactions_whole,
                            shards_without_replicas_keep_transactions_whole};
    for (size_t i = 0; i < UNIT_COUNT(tests); i++) {
        TCase *tcase = tcase_create(i == 0 ? "replicas" : "alone");
        tcase_set_timeout(tcase, UNIT_TIMEOUT_SECONDS +
                                     10 * (double)variable_number("TARN_TRANSACTIONS_ROUNDS", 0));
        tcase_add_test(tcase, tests[i]);
        suite_add_tcase(suite, tcase);
    }
    return unit_run(suite);
}
