#include "node/replication/following/redis_primary.h"

#include "base/io/clock.h"
#include "base/logger.h"
#include "base/memory.h"
#include "core/commands/catalog_changes.h"
#include "core/commands/value_needs.h"
#include "core/execute/importer.h"
#include "core/snapshot/rdb_reader.h"
#include "node/replication/following/replica.h"
#include "node/scripts/imported_scripts.h"
#include "node/snapshot/replication.h"
#include "node/snapshot/saving.h"
#include "node/snapshot/saving_rescue.h"
#include "node/snapshot/sync_marker.h"
#include "node/worker/cold/intake.h"
#include "node/worker/cold/replay_fetch.h"
#include "node/worker/connection/gate.h"
#include "node/worker/pubsub/pubsub.h"
#include "node/worker/slots/applying.h"
#include "node/worker/store/notes.h"
#include "node/worker/store/recording.h"

#include <errno.h>
#include <sys/uio.h>

/* The client that change notes name. */
#define NOTED_CLIENT "primary"
/* The keys of one command whose cold values are read ahead. */
#define FETCHED_KEYS_MAX 16

struct redis_primary {
    struct replicator *replicator;
    struct node *node;
    struct replica *replica;
    struct redis_follower *follower; /* NULL: there is no link */
    uint64_t generation;             /* of the replica, when the link was begun */
    struct buffer reason;
    uint64_t failed_commands; /* told to the log so far */
    unsigned left_out;        /* the same: enum left_out */
    enum dialect dialect;     /* of the server that wrote the last RDB file */

    /* The rescue snapshot before a full sync. */
    bool awaits_rescue; /* the RDB file is complete, and its load has not begun */
    uint64_t own_keys;

    /* Unsupported data, since the last full sync began. */
    bool skips_unsupported; /* on this link */
    struct skipped skipped;
    size_t logged_groups;  /* that the server log has named */
    uint64_t logged_count; /* when the server log last showed the whole list */

    /* The file. */
    struct disk disk; /* its folder is not open any more */
    struct disk_file *file;
    uint64_t file_bytes; /* written, then read */
    uint64_t loaded_bytes;
    struct rdb_reader *reader; /* while it is loaded */
    enum rdb_read_status read_status;
    bool has_flushed;
    struct buffer piece;

    /* For the visit that is under way. */
    bool was_made;
    struct buffer *report;
    const struct redis_command *commands;
    size_t count;
    size_t done; /* of them */
    struct replay_fetch fetch;
    bool needs_values; /* the last visit has ended before a group that lacks cold values */
    struct importer importer;
    struct imported_scripts scripts;
};

/* ---- visits: while all workers stand still ---- */

/* True: it was made, and the node follows whom it did before. */
static bool visit(struct redis_primary *redis, void (*run)(void *context), struct buffer *report) {
    redis->was_made = false;
    redis->report = report;
    mutex_unlock(&redis->replica->mutex);
    stop_visit(redis->node, run, redis);
    mutex_lock(&redis->replica->mutex);
    return redis->was_made && redis->generation == redis->replica->generation;
}

/* False: another primary is to be followed, or none, and nothing is to be done. */
static bool visit_begin(struct redis_primary *redis) {
    struct replica *replica = redis->replica;
    mutex_lock(&replica->mutex);
    redis->was_made = replica->state != REPLICA_OFF && replica->generation == redis->generation;
    mutex_unlock(&replica->mutex);
    return redis->was_made;
}

/* Changes are those of one worker, whoever has the slots. */
static struct worker *hand(const struct redis_primary *redis) {
    return redis->node->workers[0];
}

/* Returns the list for unsupported data, or NULL if this link refuses such data. */
static struct skipped *skipped_of(struct redis_primary *redis) {
    return redis->skips_unsupported ? &redis->skipped : NULL;
}

/* Writes the whole list of skipped data to the server log, if the list has grown. */
static void log_skipped(struct redis_primary *redis) {
    if (redis->skipped.count != redis->logged_count) {
        skipped_log(&redis->skipped, 0);
    }
    redis->logged_count = redis->skipped.count;
    redis->logged_groups = redis->skipped.groups_count;
}

/* Prepares the importer for one visit. */
static void import_begin(struct redis_primary *redis) {
    importer_init(&redis->importer,
                  &(struct importer_plan){
                      .environment = &hand(redis)->executor.environment,
                      .commands = redis->node->commands,
                      .scripts = {.context = &redis->scripts, .run = imported_scripts_run},
                      .room = {.context = redis->node, .make = intake_bound_import},
                      .now_ms = clock_wall_ms(),
                      .keeps_expired = true,
                      .skipped = skipped_of(redis),
                  });
    redis->importer.dialect = redis->dialect;
}

static void import_end(struct redis_primary *redis) {
    struct worker *worker = hand(redis);
    const struct import_result *result = &redis->importer.result;
    worker->executor.changes += result->keys + result->commands;
    if (result->failed_commands > 0 && redis->failed_commands++ == 0) {
        log_warning("A command replicated from the primary failed on this node, so its data "
                    "differs from the primary's: %s",
                    result->failure);
    }
    importer_log_left_out(result->left_out & ~redis->left_out);
    redis->left_out |= result->left_out;
    source_indexes_log(&result->indexes);
    imported_scripts_end(&redis->scripts);
    importer_free(&redis->importer);
    if (node_state(redis->node)->log != NULL) {
        gate_append(worker);
    }
    for (uint32_t i = 0; i < redis->node->worker_count; i++) {
        loop_wake(redis->node->workers[i]->loop);
    }
}

/* ---- from one kind of primary to the other ---- */

static void set_follows_redis(struct redis_primary *redis, bool follows_redis) {
    struct node *node = redis->node;
    for (uint32_t i = 0; node_state(node)->log != NULL && i < node->worker_count; i++) {
        gate_append(node->workers[i]);
    }
    node_state_writable(node)->follows_redis = follows_redis;
    node_state_writable(node)->is_replica = !follows_redis;
    for (uint32_t i = 0; i < node->worker_count; i++) {
        recording_configure(node->workers[i]);
        gate_follow(node->workers[i]);
    }
}

/* Starts to follow a Redis primary. The WAL continues under a new replication ID. The data of an
 * unfinished sync stays incomplete until another sync has replaced it. */
static void enter(void *context) {
    struct redis_primary *redis = context;
    struct server *server = redis->replicator->server;
    if (!visit_begin(redis)) {
        return;
    }
    if (node_state(redis->node)->log != NULL) {
        struct history_origin origin = oplog_fork(node_state(redis->node)->log);
        replication_lineage_turn(server->replication, &origin.history, origin.begin);
    }
    slot_set_clear(&redis->replica->slots->missing);
    redis->replica->redis_stand.id[0] = '\0';
    replica_copy_begin(&redis->replica->copy, !node_has_flag(redis->node, NODE_IS_INCOMPLETE));
    set_follows_redis(redis, true);
}

/* Stops following Redis, because a Tarn primary now answers at the same address. */
static void leave(void *context) {
    struct redis_primary *redis = context;
    const struct node *node = redis->node;
    const struct node_state *state = node_state(node);
    if (!visit_begin(redis)) {
        return;
    }
    set_follows_redis(redis, false);
    redis->replica->began_with_data = saving_rescue_has_data(node);
    replica_note_missing(redis->replica);
    applying_begin(state->applying, state->log == NULL ? 0 : oplog_end_position(state->log));
}

bool redis_primary_leave(struct redis_primary *redis) {
    redis->generation = redis->replica->generation;
    return !node_state(redis->node)->follows_redis || visit(redis, leave, NULL);
}

/* ---- the file ---- */

/* Releases the replica's mutex before a disk operation, so that a hung disk does not block INFO and
 * REPLICAOF. */
static void disk_wait_begin(const struct redis_primary *redis) {
    mutex_unlock(&redis->replica->mutex);
}

/* Takes the mutex again. Returns false, with a report, if the node has meanwhile been promoted or
 * given another primary. */
static bool disk_wait_end(const struct redis_primary *redis, struct buffer *report) {
    mutex_lock(&redis->replica->mutex);
    const bool is_followed = redis->replica->generation == redis->generation;
    if (!is_followed) {
        buffer_append_string(report, "switching to a different primary");
    }
    return is_followed;
}

static void file_close(struct redis_primary *redis) {
    if (redis->reader != NULL) {
        rdb_reader_free(redis->reader);
        redis->reader = NULL;
    }
    if (redis->file != NULL) {
        redis->disk.close(redis->file);
        redis->file = NULL;
    }
    buffer_free(&redis->piece);
}

/* Creates an unnamed temporary file for the primary's RDB data. */
static bool target_file_begin(void *context, struct buffer *report) {
    struct redis_primary *redis = context;
    char name[DISK_NAME_BYTES_MAX];
    /* Until it is open: then it has none. */
    saving_temporary_name(redis->replicator->server, SAVING_TEMPORARY_PRIMARY, name);
    disk_wait_begin(redis);
    file_close(redis);
    redis->file_bytes = 0;
    int error = disk_open(&redis->disk, ".");
    if (error == 0) {
        redis->disk.remove(redis->disk.context, name);
        redis->file = redis->disk.open(redis->disk.context, name, true, &error);
        redis->disk.remove(redis->disk.context, name);
        disk_close(&redis->disk);
    }
    if (!disk_wait_end(redis, report)) {
        return false;
    }
    if (redis->file == NULL) {
        buffer_format(report, "cannot create a file for the primary's data: %s", strerror(-error));
        return false;
    }
    log_notice("MASTER <-> REPLICA sync: receiving an RDB file from the primary");
    return true;
}

/* Appends received bytes to the temporary file. */
static bool target_file_bytes(void *context, struct span bytes, struct buffer *report) {
    struct redis_primary *redis = context;
    const struct iovec part = {.iov_base = (void *)(uintptr_t)bytes.bytes, .iov_len = bytes.length};
    disk_wait_begin(redis);
    int error = redis->disk.write(redis->file, &part, 1, redis->file_bytes);
    if (!disk_wait_end(redis, report)) {
        return false;
    }
    if (error != 0) {
        buffer_format(report, "cannot write the primary's data to a file: %s", strerror(-error));
    }
    redis->file_bytes += bytes.length;
    return error == 0;
}

/* ---- loading it ---- */

static bool key_seen(void *context, const struct rdb_key *key) {
    struct redis_primary *redis = context;
    gate_begin_group(hand(redis));
    return importer_key(&redis->importer, key, redis->report);
}

static void field_seen(void *context, struct span name, struct span value) {
    struct redis_primary *redis = context;
    importer_field(&redis->importer, name, value);
    redis->dialect = redis->importer.dialect;
}

static void functions_seen(void *context, struct span code) {
    importer_library(&((struct redis_primary *)context)->importer, code);
}

static void empty_module_record_seen(void *context) {
    ((struct redis_primary *)context)->importer.result.left_out |= LEFT_OUT_MODULE_RECORDS;
}

/* Creates the sync marker. Returns false if the load must not begin. */
static bool create_marker(struct redis_primary *redis, struct saving *saving,
                          struct buffer *report) {
    disk_wait_begin(redis);
    const int error = saving_create_sync_marker(saving);
    if (!disk_wait_end(redis, report)) {
        return false;
    }
    if (error != 0) {
        buffer_format(report, "cannot create the file %s: %s",
                      server_file_name(redis->replicator->server, SYNC_MARKER_NAME).text,
                      strerror(-error));
    }
    return error == 0;
}

/* Declares the data incomplete before a load replaces it. A running snapshot is interrupted, since
 * it could replace the last good one, and the replica's mutex keeps a new one from starting.
 * Returns false, and leaves the data in service, if the load must not begin. */
static bool mark_incomplete(struct redis_primary *redis, struct buffer *report) {
    struct saving *saving = atomic_load(&redis->replicator->server->saving);
    /* A WAL that is just being turned on can also record a part of the load. */
    const bool needs_marker =
        saving != NULL && (saving_is_turning_log_on(saving) || node_state(redis->node)->log_gates);
    const bool may_load = !needs_marker || create_marker(redis, saving, report);
    if (may_load && saving != NULL) {
        saving_give_up(saving);
    }
    if (needs_marker) {
        saving_note_sync_marker(saving); /* The file may exist even if the load does not begin. */
    }
    if (!may_load) {
        return false;
    }
    redis->replica->copy.is_complete = false;
    if (!node_has_flag(redis->node, NODE_IS_INCOMPLETE)) {
        atomic_store(&redis->replica->is_untouched, true);
    }
    node_set_flag(redis->node, NODE_IS_INCOMPLETE, true);
    return true;
}

/* Begins to load the RDB file. During an import the keys are ordinary writes of a primary, so
 * replicas and snapshots continue. */
static bool load_begin(struct redis_primary *redis, struct buffer *report) {
    if (!redis->replica->is_import && !mark_incomplete(redis, report)) {
        return false;
    }
    const struct rdb_observer observer = {
        .context = redis,
        .field = field_seen,
        .key = key_seen,
        .functions = functions_seen,
        .empty_module_record = empty_module_record_seen,
        .skipped = skipped_of(redis),
        .indexes = &redis->importer.result.indexes,
    };
    skipped_clear(&redis->skipped);
    redis->logged_count = 0;
    redis->reader = rdb_reader_new(NULL, &observer, &redis->reason);
    redis->report = report;
    redis->loaded_bytes = 0;
    redis->has_flushed = false;
    redis->dialect = DIALECT_OLDER_REDIS;
    log_notice("MASTER <-> REPLICA sync: Loading DB in memory");
    return true;
}

/* Counts what a full sync would discard. */
static void count_data(void *context) {
    struct redis_primary *redis = context;
    const struct keyspace *keyspace = redis->node->keyspace;
    if (!visit_begin(redis)) {
        return;
    }
    redis->own_keys = 0;
    for (uint32_t i = 0; i < keyspace->database_count; i++) {
        redis->own_keys += keyspace_keys(keyspace, i);
    }
}

/* Whether the RDB file has under half of the node's keys. Its replication ID would tell nothing,
 * because that also changes when Redis fails over, or restarts with its data. */
static bool is_file_much_smaller(const struct redis_primary *redis) {
    struct redis_follower_figures figures;
    redis_follower_figures_read(redis->follower, &figures);
    return 2 * figures.keys < redis->own_keys;
}

/* Returns whether the load may begin. Otherwise, a rescue snapshot is being saved or retried. */
static bool rescue_data(struct redis_primary *redis) {
    struct saving *saving = atomic_load(&redis->replicator->server->saving);
    const struct lineage_part own = replica_data_stamp(redis->replica);
    const bool is_loss =
        !node_has_flag(redis->node, NODE_IS_INCOMPLETE) && is_file_much_smaller(redis);
    struct buffer ignored = BUFFER_EMPTY;
    const bool may_load =
        saving == nullptr || saving_rescue_permits_sync(saving, is_loss ? &own : nullptr, &ignored);
    buffer_free(&ignored);
    return may_load;
}

/* Begins the load, unless the data needs a rescue snapshot first. The link then stays open, so that
 * the primary need not send the file again. */
static bool target_file_end(void *context, struct buffer *report) {
    struct redis_primary *redis = context;
    if (redis->node->cluster != nullptr) {
        return load_begin(redis, report);
    }
    if (!visit(redis, count_data, report)) {
        buffer_append_string(report, "switching to a different primary");
        return false;
    }
    redis->awaits_rescue = !rescue_data(redis);
    if (redis->awaits_rescue) {
        log_notice("MASTER <-> REPLICA sync: waiting for a rescue snapshot of the current data");
    }
    return redis->awaits_rescue || load_begin(redis, report);
}

/* What the node held goes. */
static void flush(struct redis_primary *redis) {
    struct call call = {.environment = &hand(redis)->executor.environment,
                        .reply = &redis->importer.reply};
    notes_flush_all(hand(redis), &(struct note_change){.command = span_of_string("full sync"),
                                                       .client = span_of_string(NOTED_CLIENT)});
    if (keyspace_store(redis->node->keyspace, 0)->libraries.count != 0) {
        call_emit_to_database(&call, &(struct effect){.kind = EFFECT_LIBRARY_DELETE});
    }
    for (uint32_t i = 0; i < redis->node->keyspace->database_count; i++) {
        catalog_emit_flush(&call, i);
    }
    redis->has_flushed = true;
    atomic_store(&redis->replica->is_untouched, false);
}

static void load_piece(void *context) {
    struct redis_primary *redis = context;
    if (!visit_begin(redis)) {
        return;
    }
    import_begin(redis);
    if (!redis->has_flushed) {
        flush(redis);
    }
    struct span bytes = buffer_span(&redis->piece);
    redis->read_status = rdb_reader_feed(redis->reader, &bytes);
    import_end(redis);
}

static bool fail_reading(struct redis_primary *redis, int64_t error) {
    buffer_format(&redis->reason, "cannot read the primary's data from its file: %s",
                  strerror(error == 0 ? EIO : (int)-error));
    buffer_append_byte(&redis->reason, '\0');
    return false;
}

/* Ends a full sync, and applies the commands that arrived with it. The link is reported as up
 * first, because clients can read the data while those commands are applied. */
static bool loaded(struct redis_primary *redis) {
    struct saving *saving = atomic_load(&redis->replicator->server->saving);
    const struct node_state *state = node_state(redis->node);
    const bool has_marker = saving != nullptr && state->log_gates && !redis->replica->is_import;
    const uint64_t end = has_marker ? oplog_open_position(state->log) : 0;
    disk_wait_begin(redis);
    file_close(redis);
    if (has_marker) {
        saving_end_sync_marker(saving, end);
    }
    if (!disk_wait_end(redis, &redis->reason)) {
        buffer_append_byte(&redis->reason, '\0');
        return false;
    }
    redis->replica->copy.is_complete = true;
    redis->replica->copy.was_changed = true;
    replica_mark_connected(redis->replica, redis->replicator->now_ms);
    applying_forget_discarded(node_state(redis->node)->applying);
    node_set_flag(redis->node, NODE_IS_INCOMPLETE, false);
    redis->replica->full_syncs++;
    log_skipped(redis);
    log_notice("MASTER <-> REPLICA sync: Finished with success");
    return redis_follower_loaded(redis->follower, redis->replicator->now_ms);
}

/* Reads the next piece of the RDB file and loads it. Returns false if the link must end. */
static bool load_step(struct redis_primary *redis) {
    buffer_clear(&redis->piece);
    disk_wait_begin(redis);
    int64_t count =
        redis->disk.read(redis->file, buffer_reserve(&redis->piece, REDIS_PRIMARY_LOAD_BYTES),
                         REDIS_PRIMARY_LOAD_BYTES, redis->loaded_bytes);
    if (!disk_wait_end(redis, &redis->reason)) {
        buffer_append_byte(&redis->reason, '\0');
        return false;
    }
    if (count <= 0) {
        return fail_reading(redis, count);
    }
    buffer_commit(&redis->piece, (size_t)count);
    redis->loaded_bytes += (uint64_t)count;
    if (!visit(redis, load_piece, &redis->reason)) {
        return false;
    }
    if (redis->read_status == RDB_READ_DONE) {
        return loaded(redis);
    }
    if (redis->read_status != RDB_READ_MORE) {
        buffer_append_byte(&redis->reason, '\0');
        return false;
    }
    return true;
}

/* ---- commands ---- */

static bool is_message(const struct redis_command *command) {
    return command->args_count == 3 &&
           (span_is(command->args[0], "publish") || span_is(command->args[0], "spublish"));
}

/* To the subscribers of all workers, and of this node's replicas. */
static void publish(struct redis_primary *redis, const struct redis_command *command) {
    enum pubsub_kind kind =
        span_is(command->args[0], "spublish") ? PUBSUB_SHARD_CHANNEL : PUBSUB_CHANNEL;
    for (uint32_t i = 0; i < redis->node->worker_count; i++) {
        pubsub_deliver(redis->node->workers[i], kind, command->args[1], command->args[2]);
    }
    pubsub_tell_replicas(hand(redis), kind, command->args[1], command->args[2]);
}

static struct aof_command command_of(const struct redis_command *command) {
    return (struct aof_command){
        .args = command->args, .args_count = command->args_count, .database = command->database};
}

/* Behind the commands that take effect together with this one. */
static size_t group_end(const struct redis_primary *redis, size_t begin) {
    size_t end = begin + 1;
    while (end < redis->count && redis->commands[end].is_joined) {
        end++;
    }
    return end;
}

static bool knows_group(struct redis_primary *redis, size_t begin, size_t end) {
    bool knows = true;
    for (size_t i = begin; knows && i < end; i++) {
        const struct aof_command command = command_of(&redis->commands[i]);
        knows = is_message(&redis->commands[i]) ||
                importer_knows(&redis->importer, &command, redis->report);
    }
    return knows;
}

/* Calls the function for the keys whose values the command needs. */
static void visit_keys(struct redis_primary *redis, const struct redis_command *command,
                       void (*take)(struct replay_fetch *fetch, uint32_t database,
                                    struct span key)) {
    const struct command_entry *container;
    const struct command_entry *entry = command_table_resolve(redis->node->commands, command->args,
                                                              command->args_count, &container);
    if (entry == NULL || !command_arity_fits(entry->command, command->args_count)) {
        return;
    }
    const struct command *row = entry->command;
    uint32_t indexes[FETCHED_KEYS_MAX];
    const int count =
        command_keys(row, command->args, command->args_count, indexes, FETCHED_KEYS_MAX);
    for (int i = 0; i < count && i < FETCHED_KEYS_MAX; i++) {
        const struct span key = command->args[indexes[i]];
        if (value_is_needed(row, command->args, command->args_count, key)) {
            take(&redis->fetch, command->database, key);
        }
    }
}

/* Lists the cold values of the next group, which ends at `end`, and of later commands. Returns
 * whether values have to be read before that group. */
static bool list_values(struct redis_primary *redis, size_t end) {
    for (size_t i = redis->done;
         i < end || (i < redis->count && replay_fetch_wants_more(&redis->fetch)); i++) {
        visit_keys(redis, &redis->commands[i], replay_fetch_list_key);
    }
    if (replay_fetch_is_due(&redis->fetch)) {
        return true;
    }
    replay_fetch_read(&redis->fetch); /* Only ends the listing. */
    return false;
}

/* Leaves a change note behind a group that needs one. Several commands were a transaction or a
 * script, which the stream does not tell apart. */
static void note_group(struct redis_primary *redis, size_t begin, size_t end) {
    if (!notes_may_be_due(hand(redis))) {
        return;
    }
    struct buffer room = BUFFER_EMPTY;
    struct note_change origin = {.command = span_of_string("EXEC"),
                                 .client = span_of_string(NOTED_CLIENT)};
    if (end - begin == 1) {
        const struct redis_command *command = &redis->commands[begin];
        notes_describe_command(command->args, command->args_count, &origin, &room);
    }
    notes_end_group(hand(redis), &origin);
    buffer_free(&room);
}

/* False: a command was refused when it ran. If a part of its transaction has taken effect, the
 * stream cannot go on there: the next link copies the data anew. */
static bool apply_group(struct redis_primary *redis, size_t begin, size_t end) {
    gate_begin_group(hand(redis));
    notes_watch_group(hand(redis));
    for (size_t i = begin; i < end; i++) {
        const struct aof_command command = command_of(&redis->commands[i]);
        if (redis->fetch.batches_count > 0) {
            visit_keys(redis, &redis->commands[i], replay_fetch_warm_key);
        }
        if (is_message(&redis->commands[i])) {
            publish(redis, &redis->commands[i]);
        } else if (!importer_command(&redis->importer, &command, redis->report)) {
            if (i > begin) {
                redis->replica->redis_stand.id[0] = '\0';
            }
            return false;
        }
    }
    return true;
}

/* Applies groups up to one that is refused, or that lacks cold values. A group waits only once. */
static void apply_commands(void *context) {
    struct redis_primary *redis = context;
    if (!visit_begin(redis)) {
        return;
    }
    import_begin(redis);
    while (redis->done < redis->count) {
        size_t end = group_end(redis, redis->done);
        redis->needs_values =
            !redis->needs_values && replay_fetch_is_needed(redis->node) && list_values(redis, end);
        if (redis->needs_values || !knows_group(redis, redis->done, end)) {
            break;
        }
        const bool is_applied = apply_group(redis, redis->done, end);
        note_group(redis, redis->done, end);
        if (!is_applied) {
            break;
        }
        redis->done = end;
    }
    import_end(redis);
}

/* Applies the commands in a visit. Cold values are read between visits, while the workers run. */
static size_t target_commands(void *context, const struct redis_command *commands, size_t count,
                              struct buffer *report) {
    struct redis_primary *redis = context;
    redis->commands = commands;
    redis->count = count;
    redis->done = 0;
    redis->needs_values = false;
    bool is_followed;
    while ((is_followed = visit(redis, apply_commands, report)) && redis->needs_values) {
        mutex_unlock(&redis->replica->mutex);
        replay_fetch_read(&redis->fetch);
        mutex_lock(&redis->replica->mutex);
    }
    replay_fetch_clear(&redis->fetch);
    /* A kind of command is logged when it first occurs. The totals follow when the link ends. */
    if (redis->skipped.groups_count > redis->logged_groups) {
        skipped_log(&redis->skipped, redis->logged_groups);
        redis->logged_groups = redis->skipped.groups_count;
    }
    if (!is_followed) {
        /* Where this one's stream stands is of no use any more. */
        buffer_append_string(report, "switching to a different primary");
        return 0;
    }
    return redis->done;
}

/* ---- the link ---- */

bool redis_primary_begin(struct redis_primary *redis) {
    struct replica *replica = redis->replica;
    redis_primary_end(redis);
    redis->generation = replica->generation;
    if (!node_state(redis->node)->follows_redis && !visit(redis, enter, NULL)) {
        return false;
    }
    redis->skips_unsupported = replica->skips_unsupported;
    redis->follower = redis_follower_new(
        &(struct redis_follower_plan){.target = {.context = redis,
                                                 .file_begin = target_file_begin,
                                                 .file_bytes = target_file_bytes,
                                                 .file_end = target_file_end,
                                                 .commands = target_commands},
                                      .stand = &replica->redis_stand,
                                      .now_ms = redis->replicator->now_ms,
                                      .skips_unsupported = redis->skips_unsupported});
    replica->state = REPLICA_SYNCING;
    return true;
}

void redis_primary_end(struct redis_primary *redis) {
    redis_follower_free(redis->follower);
    redis->follower = NULL;
    redis->awaits_rescue = false;
    log_skipped(redis);
    file_close(redis);
    buffer_clear(&redis->reason);
    redis->importer.reason = IMPORT_DONE;
}

bool redis_primary_may_read(const struct redis_primary *redis) {
    const struct node *node = redis->node;
    return redis_follower_stage(redis->follower) != REDIS_FOLLOWER_LOAD &&
           (node_state(node)->log == NULL || !oplog_is_full(node_state(node)->log)) &&
           !node_log_is_at_max(node) && !intake_disk_is_behind(node);
}

bool redis_primary_receive(struct redis_primary *redis, struct span bytes) {
    bool was_answered = redis_follower_stage(redis->follower) != REDIS_FOLLOWER_ANSWER;
    bool is_up = redis_follower_receive(redis->follower, bytes, redis->replicator->now_ms);
    if (is_up && !was_answered && redis_follower_stage(redis->follower) == REDIS_FOLLOWER_STREAM) {
        redis->replica->partial_syncs++;
        log_notice("MASTER <-> REPLICA sync: Master accepted a Partial Resynchronization.");
    }
    return is_up;
}

bool redis_primary_step(struct redis_primary *redis, bool *has_more) {
    struct replica *replica = redis->replica;
    const struct node *node = redis->node;
    if (redis->awaits_rescue && rescue_data(redis)) {
        redis->awaits_rescue = false;
        if (!load_begin(redis, &redis->reason)) {
            buffer_append_byte(&redis->reason, '\0');
            return false;
        }
    }
    *has_more = redis_follower_stage(redis->follower) == REDIS_FOLLOWER_LOAD &&
                !redis->awaits_rescue &&
                (node_state(node)->log == NULL || !oplog_is_full(node_state(node)->log)) &&
                !intake_disk_is_behind(node);
    if (*has_more && !load_step(redis)) {
        return false;
    }
    struct redis_follower_figures figures;
    redis_follower_figures_read(redis->follower, &figures);
    replica->figures.heard_ms = figures.heard_ms;
    replica->figures.image_bytes = figures.file_bytes;
    replica->figures.image_bytes_total = figures.file_length;
    return redis_follower_stage(redis->follower) != REDIS_FOLLOWER_ENDED;
}

void redis_primary_fill(struct redis_primary *redis, struct buffer *out) {
    redis_follower_fill(redis->follower, out, redis->replicator->now_ms);
}

const char *redis_primary_reason(const struct redis_primary *redis) {
    const char *reason = redis_follower_reason(redis->follower);
    return reason[0] == '\0' && redis->reason.length > 0 ? redis->reason.bytes : reason;
}

bool redis_primary_is_refused(const struct redis_primary *redis) {
    return redis->importer.reason == IMPORT_REFUSED || redis_follower_is_refused(redis->follower);
}

bool redis_primary_is_in_stream(const struct redis_primary *redis) {
    return redis_follower_stage(redis->follower) == REDIS_FOLLOWER_STREAM;
}

/* ---- lifecycle ---- */

struct redis_primary *redis_primary_new(struct replicator *replicator) {
    struct redis_primary *redis = memory_alloc_zeroed(sizeof(*redis));
    redis->replicator = replicator;
    redis->node = &replicator->server->node;
    redis->replica = replicator->server->replica;
    redis->scripts.node = redis->node;
    redis->fetch =
        (struct replay_fetch){.node = redis->node, .stores = node_all_workers(redis->node)};
    return redis;
}

void redis_primary_free(struct redis_primary *redis) {
    redis_primary_end(redis);
    buffer_free(&redis->reason);
    skipped_clear(&redis->skipped);
    memory_free(redis);
}
