/* A move survives the loss of its source's or its target's primary in each stage, and no confirmed
 * write is lost. Two shards with a replica each pass one slot back and forth.
 *
 * The suite runs some of the cases. TARN_MOVE_FAULTS=all runs every stage, side and fault. */
#include "tests/integration/collections.h"
#include "tests/integration/move_load.h"

#define NODES 4
#define OPTIONS                                                                                    \
    "--workers 2 --appendonly yes --write-quorum 2 --cluster-allow-replica-migration no "          \
    "--enable-debug-command yes"

static const char *const stages[] = {"copying", "catching-up", "ending", "committing"};

struct fault {
    size_t stage;
    bool is_of_source;
    bool freezes; /* else the process is killed */
};

/* Nodes 0 and 1 are one shard, 2 and 3 the other. */
static struct server nodes[NODES];

static bool has(const struct server *node, const char *command, const char *part) {
    return strstr(node_ask(node, command).bytes, part) != NULL;
}

/* All nodes are up, each replica is in sync, and one voter can be lost. */
static bool is_whole(void) {
    for (size_t i = 0; i < NODES; i++) {
        const struct reply_text shards = node_ask(&nodes[i], "CLUSTER SHARDS");
        if (strstr(shards.bytes, "health loading") != NULL ||
            strstr(shards.bytes, "health fail") != NULL ||
            !has(&nodes[i], "CLUSTER INFO", "cluster_state:ok") ||
            has(&nodes[i], "INFO replication", "master_link_status:down") ||
            has(&nodes[i], "INFO cluster", "tarn_cluster_voters:1") ||
            has(&nodes[i], "INFO cluster", "tarn_cluster_voters:2")) {
            return false;
        }
    }
    return true;
}

static void await_whole(void) {
    for (struct patience patience = PATIENCE_WITH(.interval_ms = 50); !is_whole();) {
        patience_wait(&patience, "the cluster does not recover");
    }
}

static void pause_moves(const struct server *node, const char *stage) {
    char command[64];
    snprintf(command, sizeof(command), "DEBUG PAUSE-MOVES %s", stage);
    ck_assert_str_eq(node_ask(node, command).bytes, "+OK");
}

/* Returns the node of the shard that has accepted the move: its primary. */
static size_t begin_move_to(size_t shard, struct reply_text *id) {
    for (struct patience patience = PATIENCE_WITH(.interval_ms = 50);;) {
        const size_t node = 2 * shard + patience.attempts % 2;
        *id = node_ask(&nodes[node], "CLUSTER MIGRATION IMPORT " MOVE_SLOT " " MOVE_SLOT);
        if (id->bytes[0] != '-') {
            return node;
        }
        patience_wait(&patience, "the migration is refused: %s", id->bytes);
    }
}

/* Returns the node of the shard on which the move stands still: its primary. */
static size_t await_pause(size_t shard, const struct reply_text *id) {
    char line[96];
    snprintf(line, sizeof(line), "has stopped migration %.40s", id->bytes);
    for (struct patience patience = PATIENCE_WITH(.interval_ms = 50);;) {
        const size_t node = 2 * shard + patience.attempts % 2;
        char *log = server_log(&nodes[node]);
        const bool is_there = strstr(log, line) != NULL;
        free(log);
        if (is_there) {
            return node;
        }
        patience_wait(&patience, "no server log has '%s'", line);
    }
}

/* Moves the slot from this shard to the other one. The lost node returns only afterwards. */
static void move_with_fault(size_t shard, const struct fault *fault, struct move_load *load) {
    struct reply_text id;
    await_whole();
    move_load_await(load);
    pause_moves(&nodes[2 * shard], stages[fault->stage]);
    pause_moves(&nodes[2 * shard + 1], stages[fault->stage]);
    const size_t target = begin_move_to(1 - shard, &id);
    const size_t source = await_pause(shard, &id);
    const size_t lost = fault->is_of_source ? source : target;
    pause_moves(&nodes[source ^ 1], "off");
    if (fault->freezes) {
        server_pause(&nodes[lost]);
    } else {
        server_kill(&nodes[lost]);
    }
    if (lost != source) {
        pause_moves(&nodes[source], "off");
    }
    move_expect_end(&nodes[lost == target ? target ^ 1 : target], &id, "completed");
    if (fault->freezes) {
        server_resume(&nodes[lost]);
        pause_moves(&nodes[lost], "off");
    } else {
        node_restart(&nodes[lost], OPTIONS);
    }
}

static void start_shards(void) {
    char command[64];
    nodes_start_with(nodes, NODES, OPTIONS);
    nodes_meet(nodes, NODES);
    node_expect_soon(&nodes[0], "+OK", "CLUSTER ADDSLOTSRANGE 1 16383");
    node_expect_soon(&nodes[2], "+OK", "CLUSTER ADDSLOTS 0");
    for (size_t i = 0; i < NODES; i += 2) {
        snprintf(command, sizeof(command), "CLUSTER REPLICATE %.40s", node_id(&nodes[i]).bytes);
        node_expect_soon(&nodes[i + 1], "+OK", command);
        server_expect_log(&nodes[i], "In sync with this primary: 1 replicas.");
    }
    barrier_cluster(nodes, NODES);
    await_whole();
}

/* The digests of the collections, which nobody changes, at the primary of the shard. */
static struct reply_text digests_at(size_t shard) {
    const bool is_first = has(&nodes[2 * shard], "INFO replication", "role:master");
    return node_ask(&nodes[2 * shard + !is_first],
                    "DEBUG DIGEST-VALUE " FILTER_KEYS " " COLLECTION_KEYS " " DOCUMENT_KEYS);
}

static void run_faults(const struct fault *faults, size_t count) {
    struct move_load load;
    start_shards();
    node_expect_soon(&nodes[0], "+OK", "SET {t}there 1");
    redisContext *client = server_connect(&nodes[0]);
    collections_fill(client);
    collections_fill_filters(client);
    collections_fill_documents(client);
    redisFree(client);
    const struct reply_text digests = digests_at(0);
    ck_assert_msg(digests.bytes[0] == '[', "%s", digests.bytes);
    move_load_begin(&load, nodes, NODES, "{t}hash");
    for (size_t i = 0; i < count; i++) {
        move_with_fault(i % 2, &faults[i], &load);
    }
    await_whole();
    move_load_end(&load);
    const struct reply_text moved = digests_at(count % 2);
    ck_assert_str_eq(moved.bytes, digests.bytes);
    nodes_stop(nodes, NODES);
}

START_TEST(move_outlives_its_primaries_without_losing_a_confirmed_write) {
    static const struct fault faults[] = {
        {.stage = 0, .is_of_source = true},
        {.stage = 1, .is_of_source = false},
        {.stage = 2, .is_of_source = true, .freezes = true},
        {.stage = 3, .is_of_source = false},
    };
    run_faults(faults, UNIT_COUNT(faults));
}
END_TEST

/* The loop's number is the stage. */
START_TEST(move_outlives_each_fault_in_this_stage) {
    struct fault faults[4];
    for (size_t i = 0; i < UNIT_COUNT(faults); i++) {
        faults[i] =
            (struct fault){.stage = (size_t)_i, .is_of_source = i % 2 == 0, .freezes = i >= 2};
    }
    run_faults(faults, UNIT_COUNT(faults));
}
END_TEST

int main(void) {
    const TTest *const tests[] = {move_outlives_its_primaries_without_losing_a_confirmed_write};
    Suite *suite = unit_suite("move_faults", tests, UNIT_COUNT(tests));
    if (getenv("TARN_MOVE_FAULTS") != NULL) {
        TCase *all = tcase_create("all");
        tcase_set_timeout(all, UNIT_TIMEOUT_SECONDS);
        tcase_add_loop_test(all, move_outlives_each_fault_in_this_stage, 0,
                            (int)UNIT_COUNT(stages));
        suite_add_tcase(suite, all);
    }
    return unit_run(suite);
}
