/* CLUSTER, READONLY, READWRITE, ASKING. What changes the map waits for it: cluster.h. */
#include "core/cluster/map/map_sites.h"
#include "core/store/features.h"
#include "core/store/hidden_slots.h"
#include "node/cluster/cluster_answers.h"
#include "node/cluster/cluster_follow.h"
#include "node/cluster/cluster_member.h"
#include "node/cluster/cluster_placement.h"
#include "node/cluster/cluster_plans.h"
#include "node/cluster/cluster_saveconfig.h"
#include "node/cluster/cluster_scripts.h"
#include "node/cluster/cluster_sites.h"
#include "node/cluster/cluster_slot_stats.h"
#include "node/cluster/move_commands.h"
#include "node/config/parts.h"
#include "node/transactions/open_transactions.h"
#include "node/worker/connection/gate.h"

#define IS_DISABLED "ERR This instance has cluster support disabled"

/* Returns the node's seat. NULL: the client is not to see a cluster, and the reply says so. */
static struct cluster_seat *seat_of(struct session *session) {
    struct cluster_seat *seat =
        connection_sees_one_server(session->connection) ? NULL : session_server(session)->seat;
    if (seat == NULL) {
        reply_error(session->reply, IS_DISABLED);
    }
    return seat;
}

/* ---- what changes something ---- */

static const struct {
    const char *name;
    cluster_planner planner;
    uint32_t args_max; /* 0: the row's arity says enough */
} planners[] = {
    {"addslots", plan_add_slots, 0},
    {"addslotsrange", plan_add_ranges, 0},
    {"bumpepoch", plan_bump_epoch, 0},
    {"cancelslotmigrations", plan_cancel_exports, 0},
    {"delslots", plan_delete_slots, 0},
    {"delslotsrange", plan_delete_ranges, 0},
    {"failover", plan_failover, 3},
    {"flushslots", plan_flush_slots, 0},
    {"forget", plan_forget, 0},
    {"meet", plan_meet, 6},
    {"migrateslots", plan_migrate_slots, 0},
    {"override", plan_override, 0},
    {"replicate", plan_replicate, 0},
    {"reset", plan_reset, 3},
    {"set-config-epoch", plan_set_epoch, 0},
    {"set-databases", plan_set_databases, 0},
    {"set-sharded-databases", plan_set_sharded_databases, 0},
    {"setslot", plan_set_slot, 0},
    {"site", plan_site, 4},
};

/* Of a row; its session function is change_command(). */
static size_t planner_index(const struct command *command) {
    size_t i = 0;
    while (strcmp(planners[i].name, command->name) != 0) {
        i++;
        ASSERT(i < sizeof(planners) / sizeof(planners[0]));
    }
    return i;
}

static void change_command(struct session *session) {
    size_t i = planner_index(session->command->command);
    if (seat_of(session) == NULL) {
        return;
    }
    if (planners[i].args_max != 0 && session->args_count > planners[i].args_max) {
        session_reply_usage_error(session);
        return;
    }
    cluster_run(session, planners[i].planner);
}

/* CLUSTER MIGRATION: STATUS is answered at once, IMPORT and CANCEL change the map. */
static void migration_command(struct session *session) {
    const struct cluster_seat *seat = seat_of(session);
    if (seat != NULL && span_is(session->args[2], "status")) {
        moves_reply_as_redis(session, seat);
    } else if (seat != NULL) {
        cluster_run(session, plan_migration);
    }
}

/* CLUSTER FOLLOW. */
static void follow_command(struct session *session) {
    struct cluster_seat *seat = seat_of(session);
    if (seat != NULL) {
        cluster_follow_run(session, seat);
    }
}

static void getslotmigrations_command(struct session *session) {
    const struct cluster_seat *seat = seat_of(session);
    if (seat != NULL) {
        moves_reply_as_valkey(session, seat);
    }
}

cluster_planner cluster_planner_of(const struct queued_command *queued) {
    const struct command *command = queued->command->command;
    const uint32_t args_count = queued->args_count;
    if (command->session == migration_command) {
        return span_is(queued->args[2], "status") ? NULL : plan_migration;
    }
    if (command->session != change_command) {
        return NULL;
    }
    size_t i = planner_index(command);
    return planners[i].args_max != 0 && args_count > planners[i].args_max ? NULL
                                                                          : planners[i].planner;
}

/* ---- the map ---- */

static void nodes_command(struct session *session) {
    if (seat_of(session) != NULL) {
        cluster_answers_reply(session, CLUSTER_ANSWER_NODES);
    }
}

static void slots_command(struct session *session) {
    if (seat_of(session) != NULL) {
        cluster_answers_reply(session, CLUSTER_ANSWER_SLOTS);
    }
}

static void shards_command(struct session *session) {
    if (seat_of(session) != NULL) {
        cluster_answers_reply(session, CLUSTER_ANSWER_SHARDS);
    }
}

static void info_command(struct session *session) {
    struct cluster_seat *seat = seat_of(session);
    if (seat == NULL) {
        return;
    }
    struct buffer text = BUFFER_EMPTY;
    cluster_answers_append_info(seat, &text);
    reply_verbatim(session->reply, "txt", buffer_span(&text));
    buffer_free(&text);
}

static void reply_id(struct session *session, const unsigned char id[MAP_ID_BYTES]) {
    char text[MAP_ID_TEXT_BYTES];
    reply_bulk_string(session->reply, map_id_format(text, id));
}

static void myid_command(struct session *session) {
    const struct cluster_seat *seat = seat_of(session);
    if (seat != NULL) {
        reply_id(session, seat->id);
    }
}

static void myshardid_command(struct session *session) {
    const struct cluster_seat *seat = seat_of(session);
    if (seat != NULL) {
        const struct map *map = seat->face.map;
        reply_id(session, map->shards[map->nodes[seat->face.myself].shard].id);
    }
}

/* MAP_NOBODY: the reply says so. */
static uint16_t named_node(struct session *session, const struct cluster_seat *seat) {
    struct span id = session->args[2];
    uint16_t node = map_find_text(seat->face.map, id);
    if (node == MAP_NOBODY) {
        reply_error_format(session->reply, "ERR Unknown node %.*s", (int)id.length, id.bytes);
    }
    return node;
}

struct node_question {
    struct session *session;
    uint16_t node;
};

static void reply_replicas(const struct map_view *view, void *context) {
    const struct node_question *question = context;
    map_view_replicas(view, question->node, question->session->reply);
}

static void replicas_command(struct session *session) {
    struct cluster_seat *seat = seat_of(session);
    struct node_question question = {.session = session};
    if (seat == NULL || (question.node = named_node(session, seat)) == MAP_NOBODY) {
        return;
    }
    if (!map_is_primary(seat->face.map, question.node)) {
        reply_error(session->reply, "ERR The specified node is not a master");
        return;
    }
    cluster_answers_look(session, reply_replicas, &question);
}

static void reply_reports(const struct map_view *view, void *context) {
    const struct node_question *question = context;
    bool is_missed =
        view->map->nodes[question->node].has_failed || view->peers[question->node].is_suspected;
    reply_integer(question->session->reply, is_missed ? 1 : 0);
}

static void failure_reports_command(struct session *session) {
    struct cluster_seat *seat = seat_of(session);
    struct node_question question = {.session = session};
    if (seat != NULL && (question.node = named_node(session, seat)) != MAP_NOBODY) {
        cluster_answers_look(session, reply_reports, &question);
    }
}

static void links_command(struct session *session) {
    const struct cluster_seat *seat = seat_of(session);
    if (seat == NULL) {
        return;
    }
    struct reply_mark mark = reply_mark_here(session->reply);
    size_t count = cluster_member_reply_links(seat->member, session->reply);
    reply_array_at(session->reply, mark, count);
}

/* CLUSTER PLACEMENT. */
static void placement_command(struct session *session) {
    struct cluster_seat *seat = seat_of(session);
    if (seat != NULL) {
        cluster_placement_reply(seat, session->args + 2, session->args_count - 2, session->reply);
    }
}

/* CLUSTER SITES. */
static void sites_command(struct session *session) {
    const struct cluster_seat *seat = seat_of(session);
    if (seat != NULL) {
        cluster_sites_reply(seat->face.map, session->reply);
    }
}

static void rebalance_command(struct session *session) {
    const struct cluster_seat *seat = seat_of(session);
    if (seat != NULL) {
        cluster_member_reply_balance(seat->member, session->reply);
    }
}

/* Lists or resets the scripts that are unsafe to shard. */
static void unsafe_scripts_command(struct session *session) {
    if (seat_of(session) != NULL) {
        cluster_scripts_command(session);
    }
}

/* CLUSTER SAVECONFIG. */
static void saveconfig_command(struct session *session) {
    const struct cluster_seat *seat = seat_of(session);
    if (seat != NULL) {
        cluster_saveconfig(session, seat);
    }
}

/* ---- keys ---- */

static void keyslot_command(struct session *session) {
    if (seat_of(session) != NULL) {
        reply_integer(session->reply, slot_of_key(session->args[2]));
    }
}

/* Tools end a move when the slot has no keys left. So the reply waits like a read, if this node
 * serves or imports the slot. A new primary has no replicas yet, and is asked about other slots. */
static void note_slot_shown(const struct session *session, uint16_t slot) {
    const struct cluster *cluster = session_node(session)->cluster;
    if (map_slot_owner(cluster->map, slot) == cluster->myself ||
        cluster->map->slots[slot].importer == cluster->myself) {
        gate_note_data(session->connection);
    }
}

/* Returns the slot's visible keys in the client's database, or NULL, and notes that the reply
 * shows them. As in Valkey, the other databases do not count. */
static const struct table *show_slot(struct session *session, uint16_t slot) {
    const struct store *store = keyspace_store(session_node(session)->keyspace, slot);
    const uint32_t database = session->connection->database;
    note_slot_shown(session, slot);
    return store_hides(store, database, slot) ? NULL : store_table(store, database, slot);
}

static void countkeysinslot_command(struct session *session) {
    int64_t slot;
    if (seat_of(session) == NULL || !session_integer(session, 2, &slot, NULL)) {
        return;
    }
    if (slot < 0 || slot >= SLOTS) {
        reply_error(session->reply, "ERR Invalid slot");
        return;
    }
    const struct table *table = show_slot(session, (uint16_t)slot);
    reply_integer(session->reply, table == NULL ? 0 : (int64_t)table->element_count);
}

struct key_listing {
    struct reply *reply;
    size_t count;
    size_t wanted;
};

static void list_key(void *element, void *context) {
    struct key_listing *listing = context;
    if (listing->count < listing->wanted) {
        reply_bulk(listing->reply, entry_key(element));
        listing->count++;
    }
}

static void getkeysinslot_command(struct session *session) {
    int64_t slot;
    int64_t count;
    if (seat_of(session) == NULL || !session_integer(session, 2, &slot, NULL) ||
        !session_integer(session, 3, &count, NULL)) {
        return;
    }
    if (slot < 0 || slot >= SLOTS || count < 0) {
        reply_error(session->reply, "ERR Invalid slot or number of keys");
        return;
    }
    const struct table *table = show_slot(session, (uint16_t)slot);
    struct key_listing listing = {.reply = session->reply, .wanted = (size_t)count};
    struct reply_mark mark = reply_mark_here(session->reply);
    for (uint64_t position = 0; table != NULL && table->element_count > 0;) {
        position = table_scan(table, position, list_key, &listing);
        if (position == 0 || listing.count == listing.wanted) {
            break;
        }
    }
    reply_array_at(session->reply, mark, listing.count);
}

static void slot_stats_command(struct session *session) {
    const struct cluster_seat *seat = seat_of(session);
    if (seat != NULL) {
        cluster_slot_stats_reply(session, seat);
    }
}

/* ---- the connection ---- */

/* Runs READONLY, READWRITE or ASKING. Outside cluster mode, the first two require CLIENT CAPA
 * redirect, cluster-standalone-replica-reads or a standby site. */
static void set_flag(struct session *session, unsigned flag, bool is_on) {
    struct connection *connection = session->connection;
    bool needs_cluster = flag != CONNECTION_READONLY || !connection->client.follows_redirects;
    const bool chooses_replicas = flag == CONNECTION_READONLY &&
                                  connection->face == FACE_STANDALONE &&
                                  (connection->flags & CONNECTION_IN_SCRIPT) == 0 &&
                                  (session_node(session)->options->standalone_replica_reads ||
                                   map_has_standby(session_node(session)->cluster->map));
    if (needs_cluster && !chooses_replicas && seat_of(session) == NULL) {
        return;
    }
    is_on &= chooses_replicas || !connection_sees_one_server(connection);
    connection->flags = is_on ? connection->flags | flag : connection->flags & ~flag;
    reply_ok(session->reply);
}

static void readonly_command(struct session *session) {
    set_flag(session, CONNECTION_READONLY, true);
}

static void readwrite_command(struct session *session) {
    set_flag(session, CONNECTION_READONLY, false);
}

static void asking_command(struct session *session) {
    set_flag(session, CONNECTION_ASKING, true);
}

/* ---- HELP ---- */

static void help_command(struct session *session) {
    if (seat_of(session) != NULL) {
        session_help(session);
    }
}

/* ---- rows ---- */

#define CHANGE_FLAGS (COMMAND_ADMIN | COMMAND_STALE | COMMAND_NO_ASYNC_LOADING | COMMAND_WAITS)
#define CHANGE(row_name, row_arity, row_syntax, row_since, row_summary)                            \
    .name = (row_name), .arity = (row_arity), .rules = RULE_CHANGES_MAP | RULE_WHILE_INCOMPLETE,   \
    .group = "cluster", .syntax = (row_syntax), .since = (row_since), .summary = (row_summary)
#define QUESTION(row_name, row_arity, function, row_syntax, row_since, row_summary)                \
    .name = (row_name), .arity = (row_arity), .session = (function), .group = "cluster",           \
    .syntax = (row_syntax), .since = (row_since), .summary = (row_summary)
#define MAP_QUESTION(row_name, row_arity, function, row_syntax, row_since, row_summary)            \
    QUESTION(row_name, row_arity, function, row_syntax, row_since, row_summary),                   \
        .rules = RULE_WHILE_INCOMPLETE
static const char *const slot_stats_tips[] = {"nondeterministic_output",
                                              "request_policy:all_shards", NULL};
#define BY_SLOTS "O(N) where N is the number of slots"
#define BY_NODES "O(N) where N is the number of nodes"

static const char *const changing_tips[] = {"nondeterministic_output", NULL};

static const struct command cluster_subcommands[] = {
    {CHANGE("addslots", -3, "slot [slot ...]", "3.0.0", "Assigns unowned slots to this node."),
     .flags = CHANGE_FLAGS, .session = change_command, .complexity = BY_SLOTS,
     .is_for_inspection = true},
    {CHANGE("addslotsrange", -4, "start-slot end-slot [start-slot end-slot ...]", "7.0.0",
            "Assigns ranges of unowned slots to this node."),
     .flags = CHANGE_FLAGS, .session = change_command, .complexity = BY_SLOTS,
     .is_for_inspection = true},
    {CHANGE("bumpepoch", 2, "", "3.0.0", "Raises the node's epoch above all others."),
     .flags = CHANGE_FLAGS, .session = change_command, .complexity = "O(1)", .tips = changing_tips},
    {CHANGE("cancelslotmigrations", 2, "", "9.0.0",
            "Cancels this shard's outgoing slot migrations."),
     .flags = CHANGE_FLAGS, .session = change_command,
     .complexity = "O(N) where N is the number of slot migrations"},
    {MAP_QUESTION("count-failure-reports", 3, failure_reports_command, "node-id", "3.0.0",
                  "Reports whether a node is considered unreachable."),
     .flags = COMMAND_ADMIN | COMMAND_STALE, .complexity = "O(1)", .tips = changing_tips},
    {QUESTION("countkeysinslot", 3, countkeysinslot_command, "slot", "3.0.0",
              "Counts the keys that this node has in a slot."),
     .flags = COMMAND_STALE | COMMAND_ALL_WORKERS, .complexity = "O(1)"},
    {CHANGE("delslots", -3, "slot [slot ...]", "3.0.0", "Unassigns slots from this node."),
     .flags = CHANGE_FLAGS, .session = change_command, .complexity = BY_SLOTS},
    {CHANGE("delslotsrange", -4, "start-slot end-slot [start-slot end-slot ...]", "7.0.0",
            "Unassigns ranges of slots from this node."),
     .flags = CHANGE_FLAGS, .session = change_command, .complexity = BY_SLOTS},
    {CHANGE("failover", -2, "[FORCE|TAKEOVER]", "3.0.0",
            "Makes this replica the primary of its shard."),
     .flags = CHANGE_FLAGS, .session = change_command, .complexity = "O(1)"},
    {CHANGE("flushslots", 2, "", "3.0.0", "Unassigns all slots from this node."),
     .flags = CHANGE_FLAGS, .session = change_command, .complexity = BY_SLOTS},
    /* The redis-server may send any type of value, so all nodes must know all of them. */
    {QUESTION("follow", -4, follow_command,
              "<args=<host-port=host port>|<no-one=NO ONE>> [TLS] [AUTH username password]",
              "7.2.4",
              "Replaces this shard's data with that of a Redis server and replicates its writes."),
     .flags =
         COMMAND_ADMIN | COMMAND_STALE | COMMAND_NO_SCRIPT | COMMAND_NO_MULTI | COMMAND_ALL_WORKERS,
     .features = FEATURES_OLDEST, .complexity = "O(1)"},
    {CHANGE("forget", 3, "node-id", "3.0.0", "Removes a node from the cluster."),
     .flags = CHANGE_FLAGS, .session = change_command, .complexity = BY_SLOTS},
    {QUESTION("getkeysinslot", 4, getkeysinslot_command, "slot count", "3.0.0",
              "Lists some of the keys that this node has in a slot."),
     .flags = COMMAND_STALE | COMMAND_ALL_WORKERS,
     .complexity = "O(N) where N is the number of keys requested", .tips = changing_tips},
    {MAP_QUESTION("getslotmigrations", 2, getslotmigrations_command, "", "9.0.0",
                  "Lists this shard's incoming and outgoing slot migrations."),
     .flags = COMMAND_ADMIN | COMMAND_STALE | COMMAND_NO_ASYNC_LOADING, .complexity = BY_SLOTS,
     .is_for_inspection = true},
    {COMMAND_HELP, .session = help_command, .group = "cluster", .since = "5.0.0"},
    {MAP_QUESTION("info", 2, info_command, "", "3.0.0", "Returns the state of the cluster."),
     .flags = COMMAND_STALE, .complexity = BY_NODES, .tips = changing_tips,
     .is_for_inspection = true},
    {MAP_QUESTION("keyslot", 3, keyslot_command, "key(string)", "3.0.0",
                  "Returns the slot of a key."),
     .flags = COMMAND_STALE, .complexity = "O(N) where N is the number of bytes in the key"},
    {MAP_QUESTION("links", 2, links_command, "", "7.0.0",
                  "Lists the cluster bus connections to other nodes."),
     .flags = COMMAND_STALE, .complexity = BY_NODES, .tips = changing_tips,
     .is_for_inspection = true},
    {CHANGE("meet", -4, "ip port [cluster_bus_port]@4.0.0 [OLD-DATA-WINS]", "3.0.0",
            "Joins this node and another node into one cluster."),
     .flags = CHANGE_FLAGS, .session = change_command, .complexity = "O(1)",
     .is_for_inspection = true},
    {CHANGE("migrateslots", -4,
            "SLOTSRANGE start-slot end-slot [start-slot end-slot ...] NODE node-id", "9.0.0",
            "Starts migrating slots from this node to another."),
     .flags = CHANGE_FLAGS, .session = change_command, .complexity = BY_SLOTS},
    {CHANGE("migration", -4,
            "<IMPORT start-slot end-slot [start-slot end-slot ...]|CANCEL <ID task-id|ALL>|STATUS "
            "<ID task-id|ALL>>",
            "8.4.0", "Starts migrating slots to this node, or cancels or lists migrations."),
     .flags = CHANGE_FLAGS, .session = migration_command, .complexity = BY_SLOTS},
    {MAP_QUESTION("myid", 2, myid_command, "", "3.0.0", "Returns the ID of this node."),
     .flags = COMMAND_STALE, .complexity = "O(1)", .is_for_inspection = true},
    {MAP_QUESTION("myshardid", 2, myshardid_command, "", "7.2.0",
                  "Returns the ID of this node's shard."),
     .flags = COMMAND_STALE, .complexity = "O(1)", .tips = changing_tips,
     .is_for_inspection = true},
    {MAP_QUESTION("nodes", 2, nodes_command, "", "3.0.0",
                  "Returns the cluster topology, one line per node."),
     .flags = COMMAND_STALE, .complexity = BY_NODES, .tips = changing_tips,
     .is_for_inspection = true},
    {MAP_QUESTION("replicas", 3, replicas_command, "node-id", "5.0.0",
                  "Lists a primary's replicas."),
     .flags = COMMAND_ADMIN | COMMAND_STALE, .complexity = BY_NODES, .tips = changing_tips},
    {CHANGE("override", 2, "", "7.2.4",
            "Re-creates the cluster from the remaining nodes after a majority of voters is "
            "permanently lost."),
     .flags = CHANGE_FLAGS, .session = change_command, .complexity = BY_NODES},
    {MAP_QUESTION(
         "placement", -2, placement_command,
         "[IDLE node-id [IDLE node-id ...]] [DOWN node-id [DOWN node-id ...]]", "7.2.4",
         "Returns what each shard can survive, and the replica moves that would improve it."),
     .flags = COMMAND_STALE, .complexity = "O(N^2) where N is the number of cluster nodes",
     .tips = changing_tips},
    {MAP_QUESTION("rebalance", 2, rebalance_command, "", "7.2.4",
                  "Returns the state of the balancer and its planned slot migrations."),
     .flags = COMMAND_ADMIN | COMMAND_STALE, .complexity = BY_SLOTS, .tips = changing_tips,
     .is_for_inspection = true},
    {CHANGE("replicate", 3, "node-id", "3.0.0", "Makes this node a replica of a primary."),
     .flags = CHANGE_FLAGS, .session = change_command, .complexity = "O(1)"},
    {CHANGE("reset", -2, "[HARD|SOFT]", "3.0.0", "Removes this node from its cluster."),
     .flags = COMMAND_ADMIN | COMMAND_STALE | COMMAND_NO_SCRIPT | COMMAND_WAITS,
     .session = change_command, .complexity = BY_NODES},
    {MAP_QUESTION("saveconfig", 2, saveconfig_command, "", "3.0.0",
                  "Checks that the disk accepts writes. The topology is saved automatically."),
     .flags = CHANGE_FLAGS, .complexity = "O(1)"},
    {CHANGE("set-config-epoch", 3, "config-epoch", "3.0.0", "Sets a new node's epoch."),
     .flags = CHANGE_FLAGS, .session = change_command, .complexity = "O(1)"},
    {CHANGE("set-databases", 3, "count", "7.2.4",
            "Sets how many databases are distributed across shards (cluster-databases). Allowed "
            "only while one shard owns all slots."),
     .flags = CHANGE_FLAGS, .session = change_command, .complexity = BY_SLOTS},
    {CHANGE("set-sharded-databases", -3, "databases [databases ...]", "7.2.4",
            "Sets which databases are distributed across shards: numbers and ranges such as "
            "0,2,5-9, or none. Allowed only while one shard owns all slots."),
     .flags = CHANGE_FLAGS, .session = change_command, .complexity = BY_SLOTS},
    {CHANGE("setslot", -4, "slot <IMPORTING node-id|MIGRATING node-id|NODE node-id|STABLE>",
            "3.0.0", "Marks a slot as migrating or importing, or assigns it to a node."),
     .flags = CHANGE_FLAGS, .session = change_command, .complexity = "O(1)"},
    {MAP_QUESTION("shards", 2, shards_command, "", "7.0.0",
                  "Returns the cluster topology by shard."),
     .flags = COMMAND_STALE | COMMAND_LOADING, .complexity = BY_NODES, .tips = changing_tips,
     .is_for_inspection = true},
    {CHANGE("site", -3, "<SWITCH site|<promotion=PROMOTE [FORCE]>|DETACH>", "7.2.4",
            "Starts a switchover to a site, promotes this node's site, or stops waiting for an "
            "unreachable standby site."),
     .flags = CHANGE_FLAGS, .session = change_command, .complexity = BY_NODES},
    {MAP_QUESTION("sites", 2, sites_command, "", "7.2.4",
                  "Returns the home site, the standby site, and the site of each node."),
     .flags = COMMAND_STALE | COMMAND_LOADING, .complexity = BY_NODES, .tips = changing_tips,
     .is_for_inspection = true},
    {MAP_QUESTION("slaves", 3, replicas_command, "node-id", "3.0.0", "Lists a primary's replicas."),
     .flags = COMMAND_ADMIN | COMMAND_STALE, .complexity = BY_NODES, .tips = changing_tips,
     .deprecated_since = "5.0.0", .replaced_by = "`CLUSTER REPLICAS`"},
    {QUESTION("slot-stats", -4, slot_stats_command,
              "<SLOTSRANGE start-slot end-slot|ORDERBY metric [LIMIT limit] [ASC|DESC]>", "8.2.0",
              "Returns the key count, memory, CPU time and network traffic of this shard's slots."),
     .flags = COMMAND_STALE | COMMAND_LOADING | COMMAND_ALL_WORKERS,
     .complexity = "O(N log N) where N is the number of slots", .tips = slot_stats_tips,
     .is_for_inspection = true},
    {MAP_QUESTION("slots", 2, slots_command, "", "3.0.0",
                  "Returns the cluster topology by slot range."),
     .flags = COMMAND_STALE | COMMAND_LOADING, .complexity = BY_NODES, .tips = changing_tips,
     .deprecated_since = "7.0.0", .replaced_by = "`CLUSTER SHARDS`", .is_for_inspection = true},
    {QUESTION("transactions", 2, open_transactions_command, "", "7.2.4",
              "Lists the open cross-shard transactions that involve this shard."),
     .flags = COMMAND_STALE | COMMAND_ALL_WORKERS,
     .complexity = "O(N) where N is the number of open transactions", .tips = changing_tips,
     .is_for_inspection = true},
    {MAP_QUESTION("unsafe-scripts", -2, unsafe_scripts_command, "[RESET]", "7.2.4",
                  "Lists the recent scripts and functions that need their database on one shard. "
                  "RESET makes all nodes forget them until they run again."),
     .flags = COMMAND_ADMIN | COMMAND_STALE | COMMAND_NO_SCRIPT, .complexity = "O(1)",
     .tips = changing_tips},
    {0},
};

const struct command cluster_commands[] = {
    {
        .name = "asking",
        .arity = 1,
        .flags = COMMAND_FAST,
        .rules = RULE_ASKS,
        .categories = CATEGORY_CONNECTION,
        .session = asking_command,
        .group = "cluster",
        .since = "3.0.0",
        .complexity = "O(1)",
        .summary = "Marks the next command as following an ASK redirection.",
        .syntax = "",
    },
    {
        .name = "cluster",
        .arity = -2,
        .subcommands = cluster_subcommands,
        .group = "cluster",
        .since = "3.0.0",
        .complexity = "Depends on the subcommand.",
        .summary = "Inspects and manages the cluster.",
        .syntax = "",
    },
    {
        .name = "readonly",
        .arity = 1,
        .flags = COMMAND_FAST | COMMAND_LOADING | COMMAND_STALE,
        .categories = CATEGORY_CONNECTION,
        .session = readonly_command,
        .group = "cluster",
        .since = "3.0.0",
        .complexity = "O(1)",
        .summary = "Lets this connection read from a replica.",
        .syntax = "",
    },
    {
        .name = "readwrite",
        .arity = 1,
        .flags = COMMAND_FAST | COMMAND_LOADING | COMMAND_STALE,
        .categories = CATEGORY_CONNECTION,
        .session = readwrite_command,
        .group = "cluster",
        .since = "3.0.0",
        .complexity = "O(1)",
        .summary = "Cancels READONLY for this connection.",
        .syntax = "",
    },
    {0},
};
