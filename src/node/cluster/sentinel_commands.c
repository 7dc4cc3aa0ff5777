/* SENTINEL and its subcommands. Only the Sentinel port has them. */
#include "base/glob.h"
#include "node/cluster/sentinel.h"
#include "node/config/parts.h"
#include "node/forwarding/dismissal.h"
#include "node/worker/access/sentinel_face.h"

#define NO_SUCH_PRIMARY "ERR No such master with that name"
/* The code word is the one that Sentinel's client specification has for this case. */
#define CUT_OFF "IDONTKNOW This node cannot reach the rest of its cluster. Ask another Sentinel"

/* Whether the session's third argument is the name of a primary that the view has. */
static bool is_known_name(const struct sentinel_view *view, const struct session *session) {
    return span_equal(session->args[2], span_of_string(view->name)) &&
           sentinel_view_named(view) != MAP_NOBODY;
}

/* Closes the connection without a reply if the client must ask another node about this cluster.
 * Several libraries take nil or an error as final, and try the next Sentinel only if the connection
 * fails. Returns whether the client is sent away. */
static bool send_away(const struct sentinel_view *view, struct session *session) {
    if (!span_equal(session->args[2], span_of_string(view->name)) ||
        !dismissal_closes_sentinel(session_node(session)->cluster)) {
        return false;
    }
    session->connection->flags |= CONNECTION_CLOSE_AFTER_REPLY;
    return true;
}

/* As is_known_name(), with the error for an unknown name. A removed node sends the client away. */
static bool check_name(const struct sentinel_view *view, struct session *session) {
    const bool is_known = is_known_name(view, session);
    if (!is_known && !send_away(view, session)) {
        reply_error(session->reply, NO_SUCH_PRIMARY);
    }
    return is_known;
}

/* The same, for an answer that a node must not give while it is cut off. */
static bool check_knowledge(const struct sentinel_view *view, struct session *session) {
    if (!check_name(view, session)) {
        return false;
    }
    if (view->is_cut_off) {
        reply_error(session->reply, CUT_OFF);
    }
    return !view->is_cut_off;
}

/* ---- questions: each gets the session as its context ---- */

/* GET-MASTER-ADDR-BY-NAME. Until a node without a leader sends its clients away, it names the last
 * primary that it knew. That node forwards requests if it has been replaced. */
static void answer_address(const struct sentinel_view *view, void *context) {
    struct session *session = context;
    if (send_away(view, session)) {
        return;
    }
    if (!is_known_name(view, session)) {
        reply_null_array(session->reply);
        return;
    }
    const uint16_t named = sentinel_view_named(view);
    reply_array(session->reply, 2);
    reply_bulk_string(session->reply, sentinel_view_host(view, named));
    reply_bulk_integer(session->reply, sentinel_view_port(view, named, SENTINEL_PRIMARY));
}

/* MASTER. */
static void answer_primary(const struct sentinel_view *view, void *context) {
    struct session *session = context;
    if (check_knowledge(view, session)) {
        sentinel_view_record(view, sentinel_view_named(view), SENTINEL_PRIMARY, session->reply);
    }
}

/* MASTERS. A node that is cut off flags the primary as down: redis-py would not ask the next
 * Sentinel after an error. */
static void answer_primaries(const struct sentinel_view *view, void *context) {
    const struct session *session = context;
    sentinel_view_records(view, SENTINEL_PRIMARY, session->reply);
}

/* REPLICAS and SLAVES. A standby site's replicas remain usable while it is cut off. */
static void answer_replicas(const struct sentinel_view *view, void *context) {
    struct session *session = context;
    const bool has_reads =
        atomic_load(&session_node(session)->cluster->connectivity->has_local_reads);
    if (has_reads ? check_name(view, session) : check_knowledge(view, session)) {
        sentinel_view_records(view, SENTINEL_REPLICA, session->reply);
    }
}

/* SENTINELS. A node that is cut off answers, too: the list helps its client to another node. */
static void answer_watchers(const struct sentinel_view *view, void *context) {
    struct session *session = context;
    if (check_name(view, session)) {
        sentinel_view_records(view, SENTINEL_WATCHER, session->reply);
    }
}

/* MYID. */
static void answer_id(const struct sentinel_view *view, void *context) {
    const struct session *session = context;
    char id[MAP_ID_TEXT_BYTES];
    map_id_format(id, view->cluster.map->nodes[view->cluster.myself].id);
    reply_bulk_string(session->reply, id);
}

/* CKQUORUM. The voters decide on a failover, so the answer is whether the voters have a leader. */
static void answer_quorum(const struct sentinel_view *view, void *context) {
    struct session *session = context;
    if (!check_name(view, session)) {
        return;
    }
    uint32_t usable = 1;
    for (uint16_t node = 0; node < view->cluster.map->nodes_count; node++) {
        usable +=
            sentinel_view_lists(view, node, SENTINEL_WATCHER) && !sentinel_view_is_down(view, node);
    }
    if (session_node(session)->cluster->state.lacks_leader) {
        reply_error_format(session->reply,
                           "NOQUORUM %u usable Sentinels. This node cannot reach a majority of the "
                           "cluster's voters",
                           usable);
        return;
    }
    struct buffer text = BUFFER_EMPTY;
    buffer_format(&text, "OK %u usable Sentinels. Quorum and failover authorization can be reached",
                  usable);
    buffer_append_byte(&text, '\0');
    reply_status(session->reply, text.bytes);
    buffer_free(&text);
}

/* IS-MASTER-DOWN-BY-ADDR. This node never votes for a Sentinel. */
static void answer_is_down(const struct sentinel_view *view, void *context) {
    struct session *session = context;
    int64_t port = 0;
    int64_t epoch = 0;
    if (!session_integer(session, 3, &port, NULL) || !session_integer(session, 4, &epoch, NULL)) {
        return;
    }
    const uint16_t named = sentinel_view_named(view);
    const bool is_named =
        named != MAP_NOBODY && port == sentinel_view_port(view, named, SENTINEL_PRIMARY) &&
        span_equal(session->args[2], span_of_string(sentinel_view_host(view, named)));
    reply_array(session->reply, 3);
    reply_integer(session->reply,
                  is_named && (view->is_cut_off || sentinel_view_is_down(view, named)));
    reply_bulk_string(session->reply, "*");
    reply_integer(session->reply, 0);
}

/* RESET counts the names that match. The map has nothing outdated to forget. */
static void answer_reset(const struct sentinel_view *view, void *context) {
    const struct session *session = context;
    reply_integer(session->reply, sentinel_view_named(view) != MAP_NOBODY &&
                                      glob_match(session->args[2], span_of_string(view->name)));
}

static const struct {
    const char *name;
    sentinel_look answer;
} questions[] = {
    {"ckquorum", answer_quorum},   {"get-master-addr-by-name", answer_address},
    {"master", answer_primary},    {"is-master-down-by-addr", answer_is_down},
    {"masters", answer_primaries}, {"myid", answer_id},
    {"replicas", answer_replicas}, {"reset", answer_reset},
    {"slaves", answer_replicas},   {"sentinels", answer_watchers},
};

/* Runs a subcommand that is answered from the map. */
static void question_command(struct session *session) {
    size_t i = 0;
    while (strcmp(questions[i].name, session->command->command->name) != 0) {
        i++;
        ASSERT(i < sizeof(questions) / sizeof(questions[0]));
    }
    sentinel_look_at(session, questions[i].answer, session);
}

/* ---- FAILOVER ---- */

/* Asks the primary of SLOT_ANCHOR to hand over. */
static void plan_step_down(struct cluster_plan *plan, const struct span *args,
                           uint32_t args_count) {
    (void)args_count;
    if (!span_equal(args[2], span_of_string(plan->server->options->cluster.sentinel_name)) ||
        map_slot_owner(plan->map, SLOT_ANCHOR) == MAP_NOBODY) {
        buffer_append_string(plan->error, NO_SUCH_PRIMARY);
        return;
    }
    *plan->wish = (struct cluster_wish){.kind = CLUSTER_WISH_STEP_DOWN};
}

/* Answers once this node's map has the new primary. */
static void failover_command(struct session *session) {
    if (sentinel_face_may_fail_over(session)) {
        cluster_run(session, plan_step_down);
    }
}

/* ---- what a cluster does not need ---- */

/* Every change of the map is on disk before it counts. */
static void flushconfig_command(struct session *session) {
    reply_ok(session->reply);
}

/* No scripts are run for events. */
static void pending_scripts_command(struct session *session) {
    reply_array(session->reply, 0);
}

/* Refuses a subcommand that sets a Sentinel up. */
static void refused_command(struct session *session) {
    reply_error_format(session->reply,
                       "ERR '%s' is not available: the built-in Sentinel only monitors its own "
                       "cluster. Use CLUSTER and CONFIG on the node's main port",
                       session->command->full_name);
}

/* ---- rows ---- */

#define ANSWER_FLAGS (COMMAND_ADMIN | COMMAND_LOADING | COMMAND_STALE)
#define ROW(row_name, row_arity, row_syntax, row_since, row_summary)                               \
    .name = (row_name), .arity = (row_arity), .group = "sentinel", .syntax = (row_syntax),         \
    .since = (row_since), .summary = (row_summary),                                                \
    .complexity = "O(N) where N is the number of nodes"
#define QUESTION(name, arity, syntax, since, summary)                                              \
    { ROW(name, arity, syntax, since, summary), .flags = ANSWER_FLAGS, .session = question_command }
#define REFUSED(name, since)                                                                       \
    {                                                                                              \
        ROW(name, -2, "", since,                                                                   \
            "Returns an error, because Sentinel emulation needs no configuration."),               \
            .flags = ANSWER_FLAGS, .session = refused_command                                      \
    }

static const struct command sentinel_subcommands[] = {
    QUESTION("ckquorum", 3, "master-name", "2.8.4",
             "Checks that enough voters are reachable for a failover."),
    REFUSED("config", "6.2.0"),
    REFUSED("debug", "7.0.0"),
    {ROW("failover", 3, "master-name", "2.8.4",
         "Starts a planned failover from the primary to a replica."),
     .flags = ANSWER_FLAGS | COMMAND_WAITS, .session = failover_command},
    {ROW("flushconfig", 2, "", "2.8.4",
         "Returns OK. The cluster topology is always saved automatically."),
     .flags = ANSWER_FLAGS, .session = flushconfig_command},
    QUESTION("get-master-addr-by-name", 3, "master-name", "2.8.4",
             "Returns the primary's host and its port for non-cluster clients "
             "(cluster-standalone-port)."),
    {COMMAND_HELP, .session = session_help, .group = "sentinel", .since = "6.2.0"},
    REFUSED("info-cache", "3.2.0"),
    QUESTION("is-master-down-by-addr", 6, "ip port current-epoch runid", "2.8.4",
             "Returns whether the primary at the given address is down."),
    QUESTION("master", 3, "master-name", "2.8.4", "Returns the state of the primary."),
    QUESTION("masters", 2, "", "2.8.4",
             "Lists the monitored primaries and their state. Tarn reports only one."),
    REFUSED("monitor", "2.8.4"),
    QUESTION("myid", 2, "", "6.2.0", "Returns the ID of this node."),
    {ROW("pending-scripts", 2, "", "2.8.4",
         "Returns an empty list, because Tarn does not run Sentinel scripts."),
     .flags = ANSWER_FLAGS, .session = pending_scripts_command},
    REFUSED("remove", "2.8.4"),
    QUESTION("replicas", 3, "master-name", "5.0.0",
             "Lists the replicas that have a sentinel-replica-port."),
    QUESTION("reset", 3, "pattern", "2.8.4",
             "Returns the number of matching master names, without resetting anything."),
    QUESTION("sentinels", 3, "master-name", "2.8.4",
             "Lists the other nodes that have a Sentinel port."),
    REFUSED("set", "2.8.4"),
    REFUSED("simulate-failure", "3.2.0"),
    {ROW("slaves", 3, "master-name", "2.8.0", "Lists the replicas, as REPLICAS does."),
     .flags = ANSWER_FLAGS, .session = question_command, .deprecated_since = "5.0.0",
     .replaced_by = "`SENTINEL REPLICAS`"},
    {0},
};

const struct command sentinel_commands[] = {
    {
        .name = "sentinel",
        .arity = -2,
        .flags = COMMAND_ADMIN,
        .rules = RULE_SENTINEL_ONLY,
        .subcommands = sentinel_subcommands,
        .group = "sentinel",
        .since = "2.8.4",
        .complexity = "Depends on the subcommand.",
        .summary = "Emulates Redis Sentinel. Available only on the Sentinel port.",
        .syntax = "",
    },
    {0},
};
