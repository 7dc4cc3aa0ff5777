#include "node/worker/admission/slot_admission.h"

#include "base/memory.h"
#include "core/cluster/map/map_databases.h"
#include "core/commands/keyspace/keyspace_scan.h"
#include "core/search/run/search_merge.h"
#include "node/worker/admission/admission.h"
#include "node/worker/admission/search_reach.h"
#include "node/worker/admission/turn_keeper.h"
#include "node/worker/connection/quorum_gate.h"
#include "node/worker/request/blocked.h"
#include "node/worker/request/client_transaction.h"
#include "node/worker/request/databases.h"
#include "node/worker/request/script_evidence.h"
#include "node/worker/request/script_footprint.h"
#include "node/worker/request/script_needs.h"
#include "node/worker/state/cluster.h"
#include "node/worker/state/progress.h"
#include "node/worker/state/read_leases.h"
#include "node/worker/state/remote.h"

#include <string.h>

#define KEYS_AT_ONCE 64

#define ANCHOR_IS_MARKED                                                                           \
    "TRYAGAIN Unsharded databases are read-only while slot 16383 is being migrated with CLUSTER "  \
    "SETSLOT"
#define INDEXES_ARE_FIXED                                                                          \
    "TRYAGAIN Search indexes cannot be created or dropped while slot 16383 is being migrated "     \
    "with CLUSTER SETSLOT"
#define DATABASE_0_IS_UNSHARDED                                                                    \
    "ERR Database 0 is unsharded, so cluster clients cannot use it. Connect a standalone client "  \
    "to cluster-standalone-port, or select a sharded database (cluster-sharded-databases)"
#define MOVES_DURING_REHASHING "TRYAGAIN Multiple keys request during rehashing of slot"

/* ---- what a request asks for ---- */

/* Some commands are served where others are redirected. EXEC has a privilege if all of its commands
 * that name slots have it. */
enum privilege {
    PRIVILEGE_CHANNELS = 1 << 0, /* SPUBLISH and its like: channels stay while keys move */
    PRIVILEGE_MIGRATE = 1 << 1,  /* MIGRATE runs at both ends of a move */
    PRIVILEGE_IMPORT = 1 << 2,   /* the importer of a slot runs the command without ASKING */
};

/* The arguments that name slots, of one command or of all that EXEC runs. */
struct inquiry {
    const struct worker *worker;
    const struct connection *connection;
    const struct queued_command *command;
    const struct cluster *cluster; /* NULL: databases do not matter */
    uint32_t database;             /* of the name that is looked at */
    bool has_spread_key;           /* a key is in a spread database */
    bool has_whole_key;            /* a key is in a whole database */
    bool has_whole_0_key;          /* a key is in database 0, which is whole */
    bool fills_whole;              /* a whole database may get a new key */
    bool changes_database;         /* MOVE or COPY takes a key to another database */
    bool search_spans_shards;      /* an FT command cannot run on this shard alone */
    bool queues_keyless; /* a queued script, or a command on a whole database, names no slot */
    bool has_waited;     /* it was admitted before, and is blocked since */
    uint32_t names;      /* keys and sharded channels */
    struct span first_name;
    bool has_other_name; /* than the first */
    unsigned lacks;      /* enum privilege: a command that names slots does not have these */
    uint16_t slot;       /* of the first, and of all unless it crosses slots */
    bool crosses_slots;
    bool crosses_shards;     /* the slots do not all have one owner */
    bool has_migrating_slot; /* it crosses slots, and one of them is marked as migrating */
    bool has_leaving_slot;   /* it crosses slots, and a later one is not among those that stay */
    bool is_queued;          /* it joins the queue of MULTI, and does not run now */
    bool is_for_importer;    /* CLUSTERSCAN: a replica cannot answer it */
    bool is_in_part;         /* it is a call of a script in a cross-shard transaction */
    bool is_counting;
    struct redirect_keys keys;                   /* if is_counting */
    void (*visit)(void *context, uint16_t slot); /* if set, it gets each slot; nothing is noted */
    void *context;
    struct script_footprint *footprint; /* if set, it gets each key */
};

/* Begins an inquiry about a command of the connection, in the connection's database. */
static struct inquiry inquiry_of(const struct worker *worker, const struct connection *connection,
                                 const struct queued_command *command) {
    return (struct inquiry){
        .worker = worker,
        .connection = connection,
        .command = command,
        .cluster = worker->node->cluster,
        .database = connection->database,
    };
}

/* Whether the names that are looked at now are keys of a whole database. */
static bool is_in_whole_database(const struct inquiry *inquiry) {
    return inquiry->cluster != NULL && cluster_keeps_whole(inquiry->cluster, inquiry->database);
}

/* Whether the connection may name several slots of one shard in a request. */
static bool may_cross_slots(const struct cluster *cluster, const struct connection *connection) {
    return cluster->allows_cross_slot || connection->client.crosses_slots ||
           connection_sees_one_server(connection);
}

static bool is_migrating(const struct cluster *cluster, uint16_t slot) {
    return cluster->map->slots[slot].migrating_to != MAP_NOBODY;
}

/* Whether the request's cross-shard transaction has locked the slot. A MIGRATING mark is then
 * newer than the lock and can be ignored, because MIGRATE moves no key out of a locked slot. */
static bool has_locked(const struct inquiry *inquiry, uint16_t slot) {
    return inquiry->is_in_part &&
           inquiry->worker->node->remote->step_has_slot(inquiry->connection, slot);
}

/* Counts the key as here or missing. In a request over several slots only keys of migrating slots
 * matter. A key of a store that is not locked is left out: the request is admitted again when the
 * worker has all of its stores. A transaction's own slot lock makes each key count as here. */
static void count_key(struct inquiry *inquiry, struct span key) {
    const struct worker *worker = inquiry->worker;
    uint16_t slot = inquiry->crosses_slots ? slot_of_key(key) : inquiry->slot;
    if (inquiry->crosses_slots &&
        (!is_migrating(worker->node->cluster, slot) || !worker_has_slot(worker, slot))) {
        return;
    }
    const struct store *store = keyspace_store(worker->node->keyspace, slot);
    bool is_here =
        store_has(store, inquiry->database, key, worker->now_ms) || has_locked(inquiry, slot);
    inquiry->keys.here += is_here;
    inquiry->keys.missing += !is_here;
}

/* Notes a slot that is not the request's first one. */
static void look_at_other_slot(struct inquiry *inquiry, uint16_t slot) {
    const struct cluster *cluster = inquiry->worker->node->cluster;
    const struct map_slot *slots = cluster->map->slots;
    inquiry->crosses_slots = true;
    inquiry->has_leaving_slot |= !slot_set_has(&cluster->staying, slot);
    inquiry->crosses_shards |= slots[slot].owner != slots[inquiry->slot].owner;
    inquiry->has_migrating_slot |=
        is_migrating(cluster, slot) || is_migrating(cluster, inquiry->slot);
}

/* Notes a name, and the slot whose owner has it. */
static void look_at_slot(struct inquiry *inquiry, struct span name, uint16_t slot) {
    if (inquiry->visit != NULL) {
        inquiry->visit(inquiry->context, slot);
        return;
    }
    if (inquiry->names++ == 0) {
        inquiry->slot = slot;
        inquiry->first_name = name;
    } else if (!inquiry->has_other_name) {
        inquiry->has_other_name = !span_equal(name, inquiry->first_name);
    }
    if (slot != inquiry->slot) {
        look_at_other_slot(inquiry, slot);
    }
}

/* Notes that the request uses a whole database. Its keys never migrate, so none is counted. */
static void look_at_anchor(struct inquiry *inquiry, struct span name) {
    if (!inquiry->is_counting) {
        inquiry->has_whole_key = true;
        inquiry->has_whole_0_key |= inquiry->database == 0;
        look_at_slot(inquiry, name, SLOT_ANCHOR);
    }
}

/* Notes the slot that a key belongs to; in the second pass, counts the key. */
static void look_at_key(struct inquiry *inquiry, struct span key) {
    struct script_footprint *footprint = inquiry->footprint;
    if (is_in_whole_database(inquiry)) {
        look_at_anchor(inquiry, key);
        if (footprint != NULL && !script_footprint_covers(footprint, inquiry->database)) {
            script_footprint_note_key(footprint, inquiry->database, key, slot_of_key(key));
        }
    } else if (inquiry->is_counting) {
        count_key(inquiry, key);
    } else {
        const uint16_t slot = slot_of_key(key);
        inquiry->has_spread_key = true;
        look_at_slot(inquiry, key, slot);
        if (footprint != NULL) {
            script_footprint_note_key(footprint, inquiry->database, key, slot);
        }
    }
}

/* Notes that a command may add a key to the database. */
static void note_filling(struct inquiry *inquiry, uint32_t database) {
    inquiry->fills_whole |= cluster_keeps_whole(inquiry->cluster, database);
}

/* Channels of sharded publish/subscribe have slots, too. */
static void look_at_channels(struct inquiry *inquiry, const struct key_spec *spec,
                             const struct span *args, uint32_t args_count) {
    if (inquiry->is_counting) {
        return; /* A channel stays with the slot's owner until the move has ended. */
    }
    uint32_t last = spec->last < 0 ? args_count - 1 : (uint32_t)(spec->begin + spec->last);
    for (uint32_t i = (uint32_t)spec->begin; i <= last && i < args_count; i++) {
        look_at_slot(inquiry, args[i], slot_of_key(args[i]));
    }
}

/* A cursor of CLUSTERSCAN has a slot, unless it is the first one. Where the scan is to go on at the
 * importer of the slot, the owner redirects as for a key that is not here. */
static void look_at_cursor(struct inquiry *inquiry, struct span text) {
    struct cluster_cursor cursor;
    if (!cluster_cursor_parse(text, &cursor) || cursor.is_start) {
        return;
    }
    inquiry->is_for_importer = cursor.is_at_importer;
    if (inquiry->is_counting) {
        inquiry->keys.missing += cursor.is_at_importer;
    } else {
        look_at_key(inquiry, text);
    }
}

/* The same for SCAN of a client that sees one server. */
static void look_at_scan(struct inquiry *inquiry, struct span text) {
    struct cluster_cursor cursor;
    if (!scan_cursor_parse_spread(text, &cursor)) {
        return;
    }
    if (is_in_whole_database(inquiry)) {
        look_at_anchor(inquiry, text);
    } else if (inquiry->is_counting) {
        inquiry->keys.missing += cursor.is_at_importer;
    } else {
        inquiry->has_spread_key = true;
        look_at_slot(inquiry, text, cursor.slot);
    }
}

/* Looks at the keys, channels or cursor in the arguments. */
static void look_at_names(struct inquiry *inquiry, const struct command *command,
                          const struct span *args, uint32_t args_count) {
    if ((command->keys[0].flags & KEY_NOT_KEY) != 0 && (command->flags & COMMAND_BY_CURSOR) != 0) {
        look_at_cursor(inquiry, args[1]);
        return;
    }
    const bool sees_one_server =
        inquiry->connection != NULL && connection_sees_one_server(inquiry->connection);
    if (sees_one_server && (command->flags & COMMAND_BY_CURSOR) != 0) {
        look_at_scan(inquiry, args[1]);
        return;
    }
    if ((command->keys[0].flags & KEY_NOT_KEY) != 0) {
        if (!sees_one_server) { /* One server has every shard channel. */
            look_at_channels(inquiry, &command->keys[0], args, args_count);
        }
        return;
    }
    uint32_t at_once[KEYS_AT_ONCE];
    uint32_t *indexes = at_once;
    int count = command_keys(command, args, args_count, indexes, KEYS_AT_ONCE);
    if (UNLIKELY(count > KEYS_AT_ONCE)) {
        indexes = memory_alloc((size_t)count * sizeof(*indexes));
        command_keys(command, args, args_count, indexes, count);
    }
    for (int i = 0; i < count; i++) {
        look_at_key(inquiry, args[indexes[i]]);
    }
    if (UNLIKELY(indexes != at_once)) {
        memory_free(indexes);
    }
}

void cluster_each_slot(const struct queued_command *command,
                       void (*visit)(void *context, uint16_t slot), void *context) {
    struct inquiry inquiry = {.visit = visit, .context = context};
    look_at_names(&inquiry, command->command->command, command->args, command->args_count);
}

/* SWAPDB needs the anchor. With a spread database it needs all slots to be at rest on one shard. */
static void look_at_swap(struct inquiry *inquiry, const uint32_t databases[2]) {
    if (databases[0] == databases[1] || !connection_sees_all_databases(inquiry->connection)) {
        return;
    }
    look_at_anchor(inquiry, span_of_string(""));
    for (uint32_t i = 0; i < 2; i++) {
        note_filling(inquiry, databases[i]);
        inquiry->crosses_shards |= !cluster_keeps_whole(inquiry->cluster, databases[i]) &&
                                   !map_rests_on_one_shard(inquiry->cluster->map);
    }
}

/* MOVE and COPY have their first key in the client's database, and their last one in `target`. */
static void look_at_transfer(struct inquiry *inquiry, const struct queued_command *queued,
                             uint32_t target) {
    const uint32_t source = inquiry->database;
    look_at_key(inquiry, queued->args[1]);
    inquiry->database = target;
    look_at_key(inquiry, queued->args[queued->command->command->keys[1].flags == 0 ? 1 : 2]);
    inquiry->database = source;
    inquiry->changes_database |= target != source;
    note_filling(inquiry, target);
}

/* Whether the command may add a key to an empty database. A blocking command needs a key that is
 * there already. */
static bool may_add_key(const struct worker *worker, const struct queued_command *queued) {
    const unsigned flags = queued_command_flags(worker, queued);
    return (needs_access(queued->command->command, flags) & ACCESS_KEYS) != 0 &&
           (flags & COMMAND_BLOCKING) == 0;
}

/* Whether a cluster client sends FLUSHDB in database 0. If that database is unsharded, the command
 * would delete keys that the client cannot see. DBSIZE stays allowed, because tools need it. */
static bool is_cluster_flush_of_0(const struct inquiry *inquiry, const struct command *command) {
    return inquiry->database == 0 && !connection_sees_all_databases(inquiry->connection) &&
           strcmp(command->name, "flushdb") == 0;
}

/* An FT command needs the anchor, unless it is this shard's part of a fanout. Definitions do not
 * travel with MIGRATE, so they must not change while the anchor is marked. */
static void look_at_search(struct inquiry *inquiry, const struct queued_command *queued) {
    const struct connection *connection = inquiry->connection;
    const bool is_part = connection->face == FACE_TUNNEL && !connection_in_multi(connection) &&
                         (connection->flags & CONNECTION_IN_SCRIPT) == 0 &&
                         search_is_part(queued->args, queued->args_count);
    if (is_part || inquiry->is_counting) {
        return;
    }
    inquiry->has_whole_key = true;
    inquiry->has_whole_0_key |= inquiry->database == 0 && is_in_whole_database(inquiry);
    inquiry->fills_whole |= (queued->command->command->flags & COMMAND_WRITE) != 0;
    inquiry->search_spans_shards |=
        inquiry->is_in_part || search_reach_spans_shards(inquiry->cluster, inquiry->database);
    look_at_slot(inquiry, span_of_string(""), SLOT_ANCHOR);
}

/* Looks at all that one command uses, in the inquiry's database and in those that it names. */
static void look_at_command(struct inquiry *inquiry, const struct queued_command *queued) {
    const struct command *command = queued->command->command;
    if (UNLIKELY(search_reach_applies(command))) {
        look_at_search(inquiry, queued);
        return;
    }
    uint32_t named[2];
    const uint32_t named_count = databases_named(inquiry->connection, queued, named);
    if (named_count == 2) {
        look_at_swap(inquiry, named);
        return;
    }
    if (named_count == 1 && !command->databases.is_selected) {
        look_at_transfer(inquiry, queued, named[0]);
        return;
    }
    const uint32_t names = inquiry->names;
    look_at_names(inquiry, command, queued->args, queued->args_count);
    if (!is_in_whole_database(inquiry)) {
        return;
    }
    if ((command->rules & RULE_RUNS_SCRIPT) != 0 || is_cluster_flush_of_0(inquiry, command)) {
        look_at_anchor(inquiry, span_of_string(""));
    }
    if (inquiry->names != names && may_add_key(inquiry->worker, queued)) {
        note_filling(inquiry, inquiry->database);
    }
}

void cluster_each_owning_slot(const struct connection *connection, uint32_t database,
                              const struct queued_command *command,
                              void (*visit)(void *context, uint16_t slot), void *context) {
    struct inquiry inquiry = inquiry_of(connection->home, connection, command);
    inquiry.database = database;
    inquiry.visit = visit;
    inquiry.context = context;
    look_at_command(&inquiry, command);
}

static unsigned privileges_of(const struct command *command) {
    if ((command->keys[0].flags & KEY_NOT_KEY) != 0 && (command->flags & COMMAND_PUBSUB) != 0) {
        return PRIVILEGE_CHANNELS;
    }
    if ((command->rules & RULE_MOVES_KEYS) != 0) {
        return PRIVILEGE_MIGRATE | PRIVILEGE_IMPORT;
    }
    return (command->flags & COMMAND_ASKING) != 0 ? PRIVILEGE_IMPORT : 0;
}

static bool has_privilege(const struct inquiry *inquiry, enum privilege privilege) {
    const struct command *command = inquiry->command->command->command;
    return (command->rules & RULE_RUNS_QUEUE) != 0 ? (inquiry->lacks & privilege) == 0
                                                   : (privileges_of(command) & privilege) != 0;
}

/* Looks at the names of the request's command, or at those of all commands that EXEC would run. */
static void look_at_all(struct inquiry *inquiry) {
    const struct queued_command *asked = inquiry->command;
    const struct command *command = asked->command->command;
    if ((command->rules & RULE_RUNS_QUEUE) == 0) {
        look_at_command(inquiry, asked);
        return;
    }
    for (struct request_walk walk = databases_walk_queue(inquiry->connection);
         request_walk_next(&walk);) {
        const uint32_t names = inquiry->names;
        inquiry->database = walk.database;
        look_at_command(inquiry, walk.command);
        const struct command *row = walk.command->command->command;
        inquiry->queues_keyless |=
            inquiry->names == names &&
            ((row->rules & RULE_RUNS_SCRIPT) != 0 || needs_whole_database(row));
        inquiry->lacks |= inquiry->names == names ? 0 : ~privileges_of(row);
    }
    if (inquiry->connection->transaction != NULL) {
        inquiry->database = databases_of_queue(inquiry->connection);
    }
}

/* Tells redirect_decide() how many of the request's keys are here, and if their slot is locked. */
static void count_keys(void *context, struct redirect_keys *keys) {
    struct inquiry *inquiry = context;
    inquiry->is_counting = true;
    look_at_all(inquiry);
    *keys = inquiry->keys;
    keys->is_locked = pins_has(inquiry->worker->node->keyspace->pins, inquiry->slot);
}

/* ---- the decision ---- */

/* SPUBLISH and its like: as in Redis, their channels stay while keys of the slot move. */
static bool names_channels(const struct inquiry *inquiry) {
    return has_privilege(inquiry, PRIVILEGE_CHANNELS);
}

/* Whether the answer depends on which keys are here: the keys' only slot is on its way, or MIGRATE
 * names a slot of another node. */
static bool is_moving(const struct inquiry *inquiry, const struct cluster *cluster) {
    const struct map_slot *slot = &cluster->map->slots[inquiry->slot];
    const bool may_find_strays =
        (inquiry->command->command->command->rules & RULE_MOVES_KEYS) != 0 &&
        map_slot_owner(cluster->map, inquiry->slot) != cluster->myself;
    return inquiry->has_spread_key &&
           (slot->migrating_to != MAP_NOBODY || slot->importer != MAP_NOBODY || may_find_strays) &&
           !names_channels(inquiry) && !inquiry->crosses_slots;
}

/* Whether the request names slots that cannot be served together. MIGRATE keeps to one slot,
 * unless its client sees one server and none of the slots is migrating. */
static bool crosses_too_much(const struct inquiry *inquiry, const struct cluster *cluster) {
    const struct connection *connection = inquiry->connection;
    const bool is_allowed =
        (inquiry->command->command->command->rules & RULE_MOVES_KEYS) == 0
            ? may_cross_slots(cluster, connection)
            : connection_sees_one_server(connection) && !inquiry->has_migrating_slot;
    return inquiry->crosses_shards || (inquiry->crosses_slots && !is_allowed);
}

/* Whether the decision has to wait until the worker has locked the slot's store. */
static bool is_for_owner(const struct inquiry *inquiry, const struct cluster *cluster) {
    return is_moving(inquiry, cluster) && !worker_has_slot(inquiry->worker, inquiry->slot);
}

static void count_none(void *context, struct redirect_keys *keys) {
    (void)context;
    *keys = (struct redirect_keys){.here = 0};
}

/* Asks core/cluster/map/redirect.h about the request. Of a command over several slots that is only
 * queued, no key is looked at: EXEC does that, with the locks of all stores. */
static enum redirect_kind decide(struct inquiry *inquiry, const struct cluster *cluster,
                                 uint16_t *target) {
    const struct command_entry *command = inquiry->command->command;
    unsigned flags = queued_command_flags(inquiry->worker, inquiry->command);
    bool is_sharded_pubsub = names_channels(inquiry);
    bool is_left_to_exec = inquiry->is_queued && inquiry->crosses_slots;
    bool counts = !inquiry->has_waited && !is_sharded_pubsub && !is_left_to_exec;
    bool blocks = (flags & COMMAND_BLOCKING) != 0 && !inquiry->is_queued &&
                  (inquiry->connection->flags & CONNECTION_IN_SCRIPT) == 0;
    struct redirect_plan plan = {
        .map = cluster->map,
        .myself = cluster->myself,
        .state = cluster->state,
        .count = counts ? count_keys : count_none,
        .context = inquiry,
    };
    /* A client that sees one server keeps the keys of this shard while another shard is down. */
    plan.state.is_ok |= connection_sees_one_server(inquiry->connection);
    struct redirect_request request = {
        .slot = inquiry->slot,
        .writes = (flags & COMMAND_WRITE) != 0 ||
                  ((command->command->rules & RULE_RUNS_QUEUE) != 0 &&
                   (transaction_flags(inquiry->worker, inquiry->connection) & COMMAND_WRITE) != 0),
        .is_sharded_pubsub = is_sharded_pubsub,
        .is_migrate = has_privilege(inquiry, PRIVILEGE_MIGRATE) && !inquiry->has_whole_key,
        .is_asking = !inquiry->has_whole_key &&
                     ((inquiry->connection->flags & CONNECTION_ASKING) != 0 ||
                      has_privilege(inquiry, PRIVILEGE_IMPORT) || inquiry->has_waited),
        .client_is_readonly =
            (inquiry->connection->flags & CONNECTION_READONLY) != 0 && !inquiry->is_for_importer,
        .has_many_keys = inquiry->has_other_name,
        .crosses_slots = inquiry->crosses_slots,
        .has_migrating_slot = inquiry->has_migrating_slot,
        .may_block = blocks,
        .is_admitted = inquiry->is_in_part,
    };
    return redirect_decide(&plan, &request, target);
}

/* ---- read leases ---- */

/* Whether the request may run only under a read lease. Channels need none. */
static bool needs_read_lease(const struct inquiry *inquiry, const struct cluster *cluster) {
    return cluster_reads_under_lease(cluster) && !names_channels(inquiry);
}

/* Whether the replica's lease lets it read the keys now. Then the reply will wait for the
 * watermark. */
static bool take_read_lease(const struct inquiry *inquiry, const struct cluster *cluster) {
    const bool is_held = slot_set_has(&cluster->staying, inquiry->slot) &&
                         !inquiry->has_leaving_slot && read_leases_is_held(cluster->read_leases);
    if (is_held) {
        quorum_gate_note_leased(inquiry->connection, inquiry->slot);
    }
    return is_held;
}

/* MIGRATE and ASK put keys of a migrating slot on another shard. A replica with a lease and an
 * older map would call these keys missing. */
static bool waits_for_holders(struct worker *worker, const struct inquiry *inquiry) {
    const struct node *node = worker->node;
    if (LIKELY(!is_migrating(node->cluster, inquiry->slot)) || !node->cluster->is_primary) {
        return false;
    }
    progress_await_quorum(worker);
    return !read_leases_know_map(node);
}

/* ---- databases ---- */

/* The error for a request whose slots cannot be served together. */
static const char *crossing_error(const struct inquiry *inquiry) {
    return inquiry->crosses_shards && connection_sees_one_server(inquiry->connection)
               ? CLUSTER_CROSSES_SHARDS
               : REDIRECT_CROSSSLOT;
}

/* Whether MOVE or COPY names another database for a slot that MIGRATE is carrying. The key could
 * end up in a database that the moving tool has emptied already. */
static bool transfers_while_moving(const struct inquiry *inquiry, const struct cluster *cluster) {
    const struct map_slot *slot = &cluster->map->slots[inquiry->slot];
    const bool is_ours = map_slot_owner(cluster->map, inquiry->slot) == cluster->myself;
    return inquiry->changes_database && inquiry->has_spread_key &&
           (is_ours ? slot->migrating_to != MAP_NOBODY || inquiry->has_migrating_slot
                    : slot->importer == cluster->myself &&
                          (inquiry->connection->flags & CONNECTION_ASKING) != 0);
}

/* Whether a request that this node serves would add a key to a whole database that takes none. */
static bool fills_closed_database(const struct inquiry *inquiry) {
    return UNLIKELY(inquiry->fills_whole) && !inquiry->is_queued && inquiry->cluster->is_primary &&
           !databases_are_open(inquiry->cluster);
}

/* Whether a cluster client uses an unsharded database 0. The client routes by key, so MOVED 16383
 * would send it in circles. SELECT keeps such clients out of the other unsharded databases. */
static bool is_barred_from_database_0(const struct inquiry *inquiry) {
    return UNLIKELY(inquiry->has_whole_0_key) &&
           !connection_sees_all_databases(inquiry->connection);
}

/* ---- requests ---- */

enum cluster_admission cluster_admit(struct worker *worker, const struct connection *connection,
                                     const struct request *request, struct buffer *error) {
    const struct cluster *cluster = worker->node->cluster;
    const struct queued_command command = request_command(connection, request);
    struct inquiry inquiry = inquiry_of(worker, connection, &command);
    inquiry.is_queued = request_is_queued(connection, request);
    if (inquiry.is_queued) {
        inquiry.database = databases_of_queue(connection);
    }
    if (request_has_one_key(request) && !is_in_whole_database(&inquiry)) {
        inquiry.names = 1;
        inquiry.has_spread_key = true;
        inquiry.slot = request->first_slot;
    } else {
        look_at_all(&inquiry);
    }
    if (inquiry.names == 0) {
        return CLUSTER_SERVED;
    }
    if (is_barred_from_database_0(&inquiry)) {
        buffer_append_string(error, DATABASE_0_IS_UNSHARDED);
        return CLUSTER_REFUSED;
    }
    if (UNLIKELY(inquiry.search_spans_shards) && connection_in_multi(connection)) {
        buffer_append_string(error, SEARCH_SPANS_SHARDS);
        return CLUSTER_REFUSED;
    }
    /* As in Redis, that nobody serves the first key comes before what the others are. */
    if (crosses_too_much(&inquiry, cluster) &&
        map_slot_owner(cluster->map, inquiry.slot) != MAP_NOBODY) {
        if ((command.command->command->rules & RULE_RUNS_SCRIPT) != 0 &&
            may_cross_slots(cluster, connection)) {
            script_evidence_record_refusal(worker, connection, inquiry.database, &command);
        }
        buffer_append_string(error, crossing_error(&inquiry));
        return CLUSTER_REFUSED;
    }
    if (UNLIKELY(transfers_while_moving(&inquiry, cluster))) {
        buffer_append_string(error, MOVES_DURING_REHASHING);
        return CLUSTER_REFUSED;
    }
    if (UNLIKELY(is_for_owner(&inquiry, cluster))) {
        return CLUSTER_SERVED;
    }
    if (waits_for_holders(worker, &inquiry)) {
        return CLUSTER_HELD;
    }
    uint16_t target = MAP_NOBODY;
    enum redirect_kind kind = decide(&inquiry, cluster, &target);
    if (kind == REDIRECT_NONE && needs_read_lease(&inquiry, cluster) &&
        !take_read_lease(&inquiry, cluster)) {
        kind = REDIRECT_MOVED;
        target = map_slot_owner(cluster->map, inquiry.slot);
    }
    if (kind == REDIRECT_NONE && fills_closed_database(&inquiry)) {
        buffer_append_string(error, search_reach_applies(command.command->command)
                                        ? INDEXES_ARE_FIXED
                                        : ANCHOR_IS_MARKED);
        return CLUSTER_REFUSED;
    }
    if (LIKELY(kind == REDIRECT_NONE)) {
        if (UNLIKELY((command.command->command->flags & COMMAND_ASKING) != 0) &&
            cluster->turn_keeper != nullptr) {
            turn_keeper_note_arrival(cluster->turn_keeper);
        }
        return CLUSTER_SERVED;
    }
    struct map_view view = cluster_view(cluster, NULL, transport_is_tls(&connection->transport));
    redirect_format(&view, kind, inquiry.slot, target, error);
    return inquiry.is_counting ? CLUSTER_REFUSED_FOR_KEYS : CLUSTER_REFUSED;
}

uint64_t cluster_stores_to_queue(const struct worker *worker, const struct connection *connection,
                                 const struct request *request) {
    const struct node *node = worker->node;
    const struct queued_command command = request_command(connection, request);
    struct inquiry inquiry = inquiry_of(worker, connection, &command);
    inquiry.database = databases_of_queue(connection);
    look_at_all(&inquiry);
    return inquiry.names > 0 && is_moving(&inquiry, node->cluster)
               ? node_store_bit(node, inquiry.slot)
               : 0;
}

bool cluster_lost_watched_key(const struct worker *worker, const struct connection *connection,
                              const struct watched_key *watched) {
    const struct cluster *cluster = worker->node->cluster;
    if (cluster_keeps_whole(cluster, watched->database)) {
        return cluster->map->slots[SLOT_ANCHOR].owner != cluster->map->nodes[cluster->myself].shard;
    }
    const struct map_slot *slot = &cluster->map->slots[watched->slot];
    if (slot_set_has(&cluster->hidden, watched->slot)) {
        return true;
    }
    if (!may_cross_slots(cluster, connection) || slot->importer == cluster->myself) {
        return false;
    }
    return slot->owner != cluster->map->nodes[cluster->myself].shard ||
           (slot->migrating_to != MAP_NOBODY &&
            !store_has(keyspace_store(worker->node->keyspace, watched->slot), watched->database,
                       watched->key, worker->now_ms));
}

/* ---- requests with scripts: core/execute/script_reach.h ---- */

/* Whether the client sees one server, and more than one shard owns slots. */
static bool sees_shards_as_one(const struct cluster *cluster, const struct connection *connection) {
    const struct map *map = cluster->map;
    const uint16_t anchor = map->slots[SLOT_ANCHOR].owner;
    return connection_sees_one_server(connection) &&
           (anchor == MAP_NOBODY || map->shards[anchor].slots != map->slots_owned);
}

/* Whether the queue of this EXEC and its watched keys need more than one slot. */
static bool queues_several_slots(const struct worker *worker, const struct connection *connection,
                                 const struct request *request) {
    const struct transaction *transaction = connection->transaction;
    const struct queued_command command = request_command(connection, request);
    struct inquiry inquiry = inquiry_of(worker, connection, &command);
    look_at_all(&inquiry);
    if (inquiry.queues_keyless) {
        look_at_anchor(&inquiry, span_of_string(""));
    }
    for (uint32_t i = 0; i < transaction->watched_count; i++) {
        const struct watched_key *watched = &transaction->watched[i];
        look_at_slot(&inquiry, watched->key,
                     cluster_owning_slot(inquiry.cluster, watched->database, watched->slot));
    }
    return inquiry.crosses_slots;
}

const char *cluster_refuses_scripts_of(struct worker *worker, const struct connection *connection,
                                       const struct request *request) {
    const struct cluster *cluster = worker->node->cluster;
    const struct command *row = request->command->command;
    if (!transaction_runs_script(connection, row) || !sees_shards_as_one(cluster, connection)) {
        return nullptr;
    }
    const struct script_rules rules = {
        .keeps_one_slot = !cluster->allows_cross_slot,
        .needs_prediction =
            (row->rules & RULE_RUNS_QUEUE) != 0 &&
            (connection_has_part(connection) ||
             (!cluster->allows_cross_slot && queues_several_slots(worker, connection, request))),
    };
    return script_needs_refusal(worker, connection, request, rules);
}

/* ---- commands of scripts ---- */

#define SCRIPT_CROSSES_SLOTS "ERR Script attempted to access keys that do not hash to the same slot"
/* This error ends with a period, because " script: NAME" may follow. */
#define SCRIPT_FLUSHES_SHARDS                                                                      \
    "CROSSSLOT A script cannot flush all shards. Use FLUSHDB in an unsharded database, or send "   \
    "FLUSHALL outside of the script."
#define SCRIPT_IS_NOT_LOCAL "ERR Script attempted to access a non local key in a cluster node"

/* The error for a key of another shard. A client that sees one server is told the remedy. */
static const char *not_local_error(const struct connection *connection) {
    return connection_sees_one_server(connection) ? SCRIPT_LEAVES_SLOT : SCRIPT_IS_NOT_LOCAL;
}

/* Whether a client that sees one server asks about all keys of a database, of which this shard has
 * only a part. */
static bool spans_shards(const struct inquiry *inquiry) {
    const struct command *row = inquiry->command->command->command;
    const struct cluster *cluster = inquiry->cluster;
    const struct map *map = cluster->map;
    return row->keys[0].flags == 0 && (row->categories & CATEGORY_KEYSPACE) != 0 &&
           connection_sees_one_server(inquiry->connection) &&
           (!is_in_whole_database(inquiry) || (row->rules & RULE_FLUSHES_ALL) != 0) &&
           row->databases.first == 0 &&
           map->shards[map->nodes[cluster->myself].shard].slots != map->slots_owned;
}

/* Whether a script's call breaks rule 1 of script_reach.h. A part is exempt: PIN has admitted its
 * scripts, possibly by the rules of an earlier version, and the transaction may have committed. */
static bool leaves_own_slot(const struct inquiry *inquiry) {
    const struct script_footprint *footprint = inquiry->footprint;
    const uint16_t own =
        cluster_owning_slot(inquiry->cluster, footprint->database, footprint->slot);
    return inquiry->names > 0 && (inquiry->crosses_slots || inquiry->slot != own) &&
           !inquiry->is_in_part && !inquiry->cluster->allows_cross_slot &&
           sees_shards_as_one(inquiry->cluster, inquiry->connection);
}

bool cluster_moves_script(const struct connection *connection, uint16_t slot,
                          struct buffer *error) {
    const struct cluster *cluster = connection->home->node->cluster;
    const struct redirect_plan plan = {
        .map = cluster->map,
        .myself = cluster->myself,
        .state = cluster->state,
        .count = count_none,
    };
    const struct redirect_request request = {.slot = slot, .writes = true, .is_asking = true};
    uint16_t target = MAP_NOBODY;
    if (redirect_decide(&plan, &request, &target) != REDIRECT_MOVED) {
        return false;
    }
    struct map_view view = cluster_view(cluster, NULL, transport_is_tls(&connection->transport));
    redirect_format(&view, REDIRECT_MOVED, slot, target, error);
    return true;
}

/* Returns why a script may not make the call that the inquiry has looked at, or NULL. */
static const char *refusal_of_call(struct inquiry *inquiry, const struct script_admission *script,
                                   struct buffer *text) {
    const struct connection *connection = inquiry->connection;
    const struct queued_command *command = inquiry->command;
    if (UNLIKELY(spans_shards(inquiry))) {
        const bool flushes_all = (command->command->command->rules & RULE_FLUSHES_ALL) != 0;
        return flushes_all ? SCRIPT_FLUSHES_SHARDS : SCRIPT_SPANS_SHARDS;
    }
    if (UNLIKELY(inquiry->search_spans_shards)) {
        return SEARCH_SPANS_SHARDS;
    }
    if (inquiry->names == 0) {
        return NULL;
    }
    if (is_barred_from_database_0(inquiry)) {
        return DATABASE_0_IS_UNSHARDED;
    }
    if (UNLIKELY(leaves_own_slot(inquiry))) {
        return SCRIPT_LEAVES_SLOT;
    }
    const struct cluster *cluster = inquiry->cluster;
    if (crosses_too_much(inquiry, cluster)) {
        if (may_cross_slots(cluster, connection)) {
            /* Several slots are allowed, but not several shards. */
            return not_local_error(connection);
        }
        buffer_format(
            text,
            "ERR Command '%s' in script attempted to access keys that don't hash to the same slot",
            command->command->full_name);
        buffer_append_byte(text, '\0');
        return text->bytes;
    }
    if (transfers_while_moving(inquiry, cluster) && !has_locked(inquiry, inquiry->slot)) {
        return MOVES_DURING_REHASHING;
    }
    uint16_t target = MAP_NOBODY;
    switch (is_for_owner(inquiry, cluster) ? REDIRECT_NONE : decide(inquiry, cluster, &target)) {
    case REDIRECT_NONE:
        break;
    case REDIRECT_DOWN:
        return "ERR Script attempted to execute a command while the cluster is down";
    case REDIRECT_DOWN_FOR_WRITES:
        return "ERR Script attempted to execute a write command while the cluster is down and "
               "readonly";
    case REDIRECT_NOT_SERVED:
        return "ERR Script attempted to access a slot not served";
    case REDIRECT_TRY_AGAIN:
        buffer_format(text,
                      "ERR Unable to execute command '%s' in script because undeclared keys were "
                      "accessed during rehashing of the slot",
                      command->command->full_name);
        buffer_append_byte(text, '\0');
        return text->bytes;
    default:
        return not_local_error(connection);
    }
    /* The holder of the anchor's slot lock may create the key. This node refuses to give up the
     * anchor while the lock is held, and afterward because the key exists. */
    if (fills_closed_database(inquiry) && !has_locked(inquiry, SLOT_ANCHOR)) {
        return ANCHOR_IS_MARKED;
    }
    /* The slot of the script's declared keys was admitted under the lease already. In a tunnel
     * that covers the whole shard: node/forwarding/replica_reads.h. */
    if (*script->slot != inquiry->slot && connection->face != FACE_TUNNEL &&
        needs_read_lease(inquiry, cluster) && !take_read_lease(inquiry, cluster)) {
        return SCRIPT_IS_NOT_LOCAL;
    }
    bool is_another = *script->slot >= 0 && *script->slot != inquiry->slot;
    *script->slot = inquiry->slot;
    bool may_cross = script->allows_cross_slot || may_cross_slots(cluster, connection);
    return is_another && !may_cross ? SCRIPT_CROSSES_SLOTS : NULL;
}

/* Whether a script's call needs a shard other than this node's. */
static bool needs_other_shard(const struct inquiry *inquiry) {
    const struct cluster *cluster = inquiry->cluster;
    const uint16_t owner = cluster->map->slots[inquiry->slot].owner;
    if (inquiry->crosses_slots && !may_cross_slots(cluster, inquiry->connection)) {
        return false;
    }
    return spans_shards(inquiry) || inquiry->search_spans_shards || inquiry->crosses_shards ||
           (inquiry->names > 0 && owner != MAP_NOBODY &&
            owner != cluster->map->nodes[cluster->myself].shard);
}

const char *cluster_refuses_script(struct worker *worker, const struct connection *connection,
                                   const struct queued_command *command,
                                   const struct script_admission *script, struct buffer *text) {
    struct script_footprint *footprint = script->footprint;
    const uint32_t access_count = footprint->count;
    struct inquiry inquiry = inquiry_of(worker, connection, command);
    inquiry.footprint = footprint;
    inquiry.is_in_part = remote_step_of(connection).runs_part;
    look_at_all(&inquiry);
    script_footprint_note_command(footprint, command);
    const char *refusal = refusal_of_call(&inquiry, script, text);
    if (LIKELY(refusal == NULL)) {
        return NULL;
    }
    if (needs_other_shard(&inquiry) || leaves_own_slot(&inquiry)) {
        footprint->has_failed = true;
    } else {
        footprint->count = access_count; /* The call fails with any number of shards. */
    }
    return refusal;
}

/* ---- blocked commands ---- */

bool cluster_sends_after_key(const struct cluster *cluster, bool is_tls, uint16_t slot,
                             struct buffer *error) {
    uint16_t target = cluster->map->slots[slot].migrating_to;
    if (map_slot_owner(cluster->map, slot) != cluster->myself || target == MAP_NOBODY) {
        return false;
    }
    struct map_view view = cluster_view(cluster, NULL, is_tls);
    redirect_format(&view, REDIRECT_ASK, slot, target, error);
    return true;
}

bool cluster_refuses_blocked(const struct connection *connection, struct buffer *error) {
    struct inquiry inquiry =
        inquiry_of(connection->home, connection, &connection->blocked->command);
    inquiry.has_waited = true;
    look_at_all(&inquiry);
    if (is_barred_from_database_0(&inquiry)) {
        buffer_append_string(error, DATABASE_0_IS_UNSHARDED);
    } else if (inquiry.crosses_shards) {
        buffer_append_string(error, crossing_error(&inquiry));
    } else if (inquiry.names != 0) {
        uint16_t target = MAP_NOBODY;
        const enum redirect_kind kind = decide(&inquiry, inquiry.cluster, &target);
        if (kind != REDIRECT_NONE) {
            struct map_view view =
                cluster_view(inquiry.cluster, NULL, transport_is_tls(&connection->transport));
            redirect_format(&view, kind, inquiry.slot, target, error);
        }
    }
    return error->length != 0;
}
