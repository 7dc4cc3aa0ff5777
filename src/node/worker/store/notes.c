#include "node/worker/store/notes.h"

#include "base/io/clock.h"
#include "core/execute/secrets.h"
#include "core/search/run/search_merge.h"
#include "node/worker/connection/gate.h"
#include "node/worker/request/session.h"
#include "node/worker/state/cluster.h"
#include "node/worker/state/progress.h"

#include <ctype.h>
#include <stdlib.h>
#include <string.h>

/* A slower reading of both clocks was interrupted, and cannot be used to compare them. */
#define CLOCK_READING_MS_MAX 2
/* Each shard runs a relaxed write of many keys with its own keys. Its change note has this text
 * instead of the keys, so that undo recognizes the notes as parts of one request. */
static constexpr char SHARE_ARGUMENTS[] = "(one shard of a relaxed request)";

/* ---- change notes ---- */

static bool writes_change_notes(const struct node *node) {
    const struct node_state *state = node_state(node);
    return state->log != NULL && state->log_gates && !state->is_replica;
}

/* Adds the note to the worker's open group, or as a new group if there is none. */
static void add_note(struct worker *worker, const struct note *note) {
    if (!writes_change_notes(worker->node)) {
        return;
    }
    struct buffer room = BUFFER_EMPTY;
    struct effect_record record = {.effect = note_effect(note, &room), .slot = EFFECT_NODE_SLOT};
    gate_record(worker, &record);
    buffer_free(&room);
}

static void add_change(struct worker *worker, const struct note_change *change) {
    add_note(worker, &(struct note){.kind = NOTE_CHANGE, .change = *change});
}

void notes_write_undo(struct worker *worker, enum note_kind kind) {
    gate_begin_group(worker);
    add_note(worker, &(struct note){.kind = kind});
    gate_begin_group(worker);
}

void notes_write_change(struct worker *worker, const struct note_change *change) {
    gate_begin_group(worker);
    add_change(worker, change);
    gate_begin_group(worker);
}

void notes_describe_client(const struct connection *connection, struct note_change *change,
                           struct buffer *room) {
    const size_t client_at = room->length;
    note_append_word(room, span_of_string(connection->origin.peer));
    const size_t name_at = room->length;
    if (connection->client.name != NULL) {
        note_append_word(room, span_of_string(connection->client.name));
    }
    const size_t user_at = room->length;
    note_append_word(room, span_of_string(connection->user->name));
    change->client = span_of(room->bytes + client_at, name_at - client_at);
    change->name = span_of(room->bytes + name_at, user_at - name_at);
    change->user = span_of(room->bytes + user_at, room->length - user_at);
}

static const char *name_of(enum databases_change change) {
    return change == DATABASES_ALL_FLUSHED ? "FLUSHALL"
           : change == DATABASES_FLUSHED   ? "FLUSHDB"
                                           : "SWAPDB";
}

void notes_report_flush(void *context, const struct call *call, enum databases_change change,
                        uint64_t keys) {
    struct node *node = ((struct worker *)context)->node;
    if (change != DATABASES_SWAPPED && node->report_flush != NULL) {
        node->report_flush(node, &(struct flush_report){.is_all = change == DATABASES_ALL_FLUSHED,
                                                        .database = call->database,
                                                        .keys = keys});
    }
}

/* The gravest change of a group names its note. The keys of a flush are the removed ones. */
void notes_count_databases(void *context, const struct call *call, enum databases_change change,
                           uint64_t keys) {
    struct worker *worker = context;
    notes_report_flush(worker, call, change, keys);
    notes_watch_group(worker);
    if (worker->notes.databases_change == DATABASES_SWAPPED && change != DATABASES_SWAPPED) {
        worker->notes.databases_keys = 0;
    }
    if (change > worker->notes.databases_change || (change == DATABASES_FLUSHED && keys > 0)) {
        worker->notes.flushed_database = call->database;
    }
    if (change > worker->notes.databases_change) {
        worker->notes.databases_change = change;
    }
    if (change != DATABASES_SWAPPED || worker->notes.databases_change == DATABASES_SWAPPED) {
        worker->notes.databases_keys += keys;
    }
}

void notes_mark_command(void *context, uint64_t keys) {
    struct worker *worker = context;
    notes_watch_group(worker);
    worker->notes.command_is_marked = true;
    worker->notes.marked_keys = keys;
}

/* A flush inside EXEC or a script is noted under its own name. Its arguments name the command
 * around it. Those of FLUSHDB end with the database, unless that is 0. */
static void add_databases_change(struct worker *worker, const struct note_change *origin) {
    struct buffer arguments = BUFFER_EMPTY;
    struct note_change change = *origin;
    change.command = span_of_string(name_of(worker->notes.databases_change));
    change.keys = worker->notes.databases_keys;
    if (span_equal(change.command, origin->command)) {
        buffer_append_span(&arguments, origin->arguments);
    } else {
        buffer_append_string(&arguments, "(in ");
        buffer_append_span(&arguments, origin->command);
        buffer_append_string(&arguments, origin->arguments.length == 0 ? "" : " ");
        buffer_append_span(&arguments, origin->arguments);
        buffer_append_byte(&arguments, ')');
    }
    if (worker->notes.databases_change == DATABASES_FLUSHED &&
        worker->notes.flushed_database != 0) {
        buffer_format(&arguments, "%s(db %u)", arguments.length == 0 ? "" : " ",
                      worker->notes.flushed_database);
    }
    change.arguments = buffer_span(&arguments);
    add_change(worker, &change);
    buffer_free(&arguments);
}

/* A group that flushes and also changes many keys gets both notes. Readers take the keys of the
 * first one for those of the flush. */
void notes_end_group(struct worker *worker, const struct note_change *origin) {
    if (worker->notes.databases_change != DATABASES_KEPT) {
        add_databases_change(worker, origin);
    }
    struct note_change change = *origin;
    change.keys =
        writes_change_notes(worker->node) ? key_tally_count(&worker->notes.group_keys).written : 0;
    if (change.keys > NOTE_KEYS_MIN) {
        add_change(worker, &change);
    } else if (worker->notes.command_is_marked) {
        change.keys = worker->notes.marked_keys;
        add_change(worker, &change);
    }
    gate_begin_group(worker);
    key_tally_free(&worker->notes.group_keys);
}

void notes_describe_command(const struct span *args, uint32_t args_count,
                            struct note_change *change, struct buffer *room) {
    note_append_word(room, args[0]);
    const size_t name_length = room->length;
    for (size_t i = 0; i < name_length; i++) {
        room->bytes[i] = (char)toupper((unsigned char)room->bytes[i]);
    }
    note_append_arguments(room, args + 1, args_count - 1);
    change->command = span_of(room->bytes, name_length);
    change->arguments = span_of(room->bytes + name_length, room->length - name_length);
}

/* The note of a client's command, with the room for its texts. */
struct description {
    struct note_change change;
    struct buffer command_room;
    struct buffer client_room;
};

/* Describes a command and its client. A subcommand counts as the first argument. A shard's part
 * of an FT command is described as the client sent it. */
static struct description describe(const struct connection *connection,
                                   const struct queued_command *command, uint64_t redacted) {
    const struct command_entry *entry = command->command;
    struct span args[1 + NOTE_ARGUMENTS_MAX] = {
        span_of_string((entry->parent != NULL ? entry->parent : entry)->full_name)};
    for (uint32_t i = 1; i < command->args_count && i <= NOTE_ARGUMENTS_MAX; i++) {
        args[i] =
            argument_is_redacted(redacted, i) ? span_of_string(REDACTED_TEXT) : command->args[i];
    }
    const bool is_part = (entry->command->rules & RULE_SEARCHES) != 0 &&
                         search_is_part(command->args, command->args_count);
    struct description text = {.command_room = BUFFER_EMPTY, .client_room = BUFFER_EMPTY};
    notes_describe_command(args, command->args_count - (is_part ? 2 : 0), &text.change,
                           &text.command_room);
    notes_describe_client(connection, &text.change, &text.client_room);
    return text;
}

static void description_free(struct description *text) {
    buffer_free(&text->command_room);
    buffer_free(&text->client_room);
}

/* Whether the command is EXEC. */
static bool is_exec(const struct queued_command *command) {
    return (command->command->command->rules & RULE_RUNS_QUEUE) != 0;
}

/* Adds the note of one command inside EXEC or a script. The group stays open. */
static void add_inner_change(struct worker *worker, enum note_kind kind,
                             const struct connection *connection,
                             const struct queued_command *command, uint64_t keys) {
    struct description text = describe(connection, command, secrets_find(command));
    struct buffer arguments = BUFFER_EMPTY;
    buffer_append_span(&arguments, text.change.arguments);
    if (!is_exec(command)) {
        buffer_format(&arguments, "%s(in %s)", arguments.length == 0 ? "" : " ",
                      (connection->flags & CONNECTION_IN_SCRIPT) != 0 ? "a script" : "EXEC");
    }
    text.change.arguments = buffer_span(&arguments);
    text.change.keys = keys;
    add_note(worker, &(struct note){.kind = kind, .change = text.change});
    buffer_free(&arguments);
    description_free(&text);
}

/* A command that is answered while a script is busy must leave the script's group alone. */
void notes_end_command(struct worker *worker, const struct connection *connection,
                       const struct queued_command *command, uint64_t redacted) {
    if ((connection->flags & CONNECTION_IN_GROUP) != 0) {
        if (worker->notes.command_is_marked) {
            add_inner_change(worker, NOTE_CHANGE, connection, command, worker->notes.marked_keys);
            worker->notes.command_is_marked = false;
        }
    } else if (node_state(worker->node)->busy_error == NULL) {
        struct description text = describe(connection, command, redacted);
        if ((connection->flags & CONNECTION_BULK_SHARE) != 0) {
            worker->notes.marked_keys = key_tally_count(&worker->notes.group_keys).written;
            worker->notes.command_is_marked = worker->notes.marked_keys > 0;
            text.change.arguments = span_of_string(SHARE_ARGUMENTS);
        }
        notes_end_group(worker, &text.change);
        description_free(&text);
    }
}

void notes_add_step(struct worker *worker, const struct connection *connection,
                    const struct queued_command *command, uint64_t keys) {
    struct description text = describe(connection, command, 0);
    text.change.keys = keys;
    add_note(worker, &(struct note){.kind = NOTE_STEP, .change = text.change});
    description_free(&text);
}

void notes_end_part(struct worker *worker, const struct connection *connection,
                    const struct queued_command *command, uint32_t shards) {
    if (!worker->gate.group.is_watched || worker->notes.group_keys.runs * shards <= NOTE_KEYS_MIN) {
        return;
    }
    const uint64_t keys = key_tally_count(&worker->notes.group_keys).written;
    if (keys > NOTE_KEYS_MIN && !is_exec(command)) { /* notes_end_command() covers a large EXEC. */
        add_inner_change(worker, NOTE_CHANGE, connection, command, keys);
        key_tally_free(&worker->notes.group_keys);
    } else if (keys <= NOTE_KEYS_MIN && keys * shards > NOTE_KEYS_MIN) {
        add_inner_change(worker, NOTE_PART, connection, command, keys);
    }
}

void notes_flush_all(struct worker *worker, const struct note_change *origin) {
    ASSERT(node_is_stopped(worker->node));
    const struct keyspace *keyspace = worker->node->keyspace;
    struct call call = {.environment = &worker->executor.environment, .now_ms = worker->now_ms};
    gate_begin_group(worker);
    for (uint32_t i = 0; i < keyspace->database_count; i++) {
        if (keyspace_keys(keyspace, i) > 0) {
            call_emit_to_database(
                &call, &(struct effect){.kind = EFFECT_DATABASE_FLUSH, .number = (int64_t)i});
        }
    }
    if (call.changes > 0 && origin != NULL) {
        notes_count_databases(worker, &call, DATABASES_ALL_FLUSHED, call.changes);
        notes_end_group(worker, origin);
    }
    worker->executor.changes += call.changes;
}

/* ---- slots notes ---- */

uint64_t notes_append(struct node *node, const struct note *note) {
    struct buffer room = BUFFER_EMPTY;
    struct oplog_batch batch = OPLOG_BATCH_EMPTY;
    effect_write(&batch.bytes, &(struct effect_record){.effect = note_effect(note, &room),
                                                       .slot = EFFECT_NODE_SLOT});
    const uint64_t end = oplog_append(node_state(node)->log, &batch, OPLOG_NOW);
    oplog_batch_free(&batch);
    buffer_free(&room);
    progress_of_log(node);
    return end;
}

void notes_write_slots(struct node *node) {
    const struct cluster *cluster = node->cluster;
    if (node_state(node)->log == NULL || node_is_led(node) || !cluster->is_primary) {
        return;
    }
    const struct note note = {.kind = NOTE_SLOTS,
                              .slots = cluster->noted,
                              .slots_after = cluster->whole,
                              .sharded = cluster->noted_databases,
                              .sharded_after = cluster->sharded};
    atomic_store(&node->cluster->noted_position, notes_append(node, &note));
}

/* Sets what the next slots note is to say. */
static void set_noted(struct cluster *cluster, const struct slot_set *slots,
                      const struct database_set *databases) {
    cluster->noted_databases = *databases;
    cluster->noted = *slots;
    atomic_store(&cluster->is_noted, true);
}

void notes_trust_map(const struct node *node, bool is_log_empty) {
    ASSERT(node_is_stopped(node));
    if (node->cluster == NULL) {
        return;
    }
    atomic_store(&node->cluster->is_drained, false);
    if (is_log_empty || atomic_load(&node->cluster->is_noted)) {
        set_noted(node->cluster, &node->cluster->whole, &node->cluster->sharded);
    }
}

/* Notes which slots the node imports by hand. True: one of them is new. */
static bool follow_imports(struct cluster *cluster) {
    struct slot_set importing = {.bits = {0}};
    bool has_new = false;
    for (uint16_t slot = 0; slot < SLOTS; slot++) {
        if (cluster->map->slots[slot].importer == cluster->myself) {
            slot_set_add(&importing, slot);
            has_new |= !slot_set_has(&cluster->importing, slot);
        }
    }
    cluster->importing = importing;
    return has_new;
}

/* A writer's note is written even if the log is at its maximum: it must precede the next write. */
void notes_follow_map(struct node *node, struct cluster *cluster, const struct slot_set *before,
                      bool is_writer) {
    ASSERT(node_is_stopped(node));
    if (!is_writer) {
        /* A primary of an earlier version writes no notes, so the map must tell of losses. */
        struct slot_set lost = *before;
        slot_set_remove_all(&lost, &cluster->whole);
        slot_set_remove_all(&cluster->noted, &lost);
        return;
    }
    if (follow_imports(cluster) || memcmp(&cluster->noted, &cluster->whole, SLOT_SET_BYTES) != 0 ||
        !database_set_equal(&cluster->noted_databases, &cluster->sharded)) {
        notes_write_slots(node);
    }
    set_noted(cluster, &cluster->whole, &cluster->sharded);
}

void notes_learn(const struct node *node, const struct effect *effect) {
    struct note note;
    if (node->cluster != NULL && note_read(effect, &note) && note.kind == NOTE_SLOTS) {
        set_noted(node->cluster, &note.slots_after, &note.sharded_after);
        atomic_store(&node->cluster->is_drained, slot_set_is_empty(&note.slots_after));
    }
}

/* Whether the worker may append a note that no request has caused. */
static bool may_write_unasked(const struct worker *worker) {
    return node_state(worker->node)->log != NULL && !worker->is_paused && !worker->log_has_failed &&
           !worker->lease.is_lacking && !node_log_is_at_max(worker->node);
}

/* Writes nothing while a client waits for replicas. A GETACK follows each frame then, so the log
 * would owe padding again at once. */
void notes_pay_padding(const struct worker *worker) {
    struct node *node = worker->node;
    if (!may_write_unasked(worker) || !oplog_owes_padding(node_state(node)->log) ||
        node_is_led(node) || quorum_is_awaited(&node->quorum)) {
        return;
    }
    struct oplog_batch batch = OPLOG_BATCH_EMPTY;
    note_write_padding(&batch.bytes, 0);
    oplog_append(node_state(node)->log, &batch, OPLOG_NOW);
    oplog_batch_free(&batch);
    progress_of_log(node);
}

/* Whether new record batches get their timestamps from this node's clock. */
static bool writes_timestamps(struct node *node) {
    return node_state(node)->log != NULL && !node_is_led(node) &&
           !node_has_flag(node, NODE_IS_LOADING) &&
           (node->cluster == NULL || node->cluster->is_primary);
}

bool notes_write_clock(struct worker *worker, const struct note_clock *step) {
    if (!writes_timestamps(worker->node) || !may_write_unasked(worker)) {
        return false;
    }
    notes_append(worker->node, &(struct note){.kind = NOTE_CLOCK, .clock = *step});
    return true;
}

void notes_start_clock(struct worker *worker) {
    worker->notes.clock_check =
        (struct clock_check){.wall_ms = clock_wall_ms(), .boot_ms = clock_boot_ms()};
}

void notes_check_clock(struct worker *worker) {
    struct node *node = worker->node;
    const bool is_writer = writes_timestamps(node);
    const struct clock_check last = worker->notes.clock_check;
    struct clock_check now = {.position =
                                  is_writer ? oplog_end_position(node_state(node)->log) : 0};
    now.boot_ms = clock_boot_ms();
    now.wall_ms = clock_wall_ms();
    if (clock_boot_ms() - now.boot_ms > CLOCK_READING_MS_MAX) {
        return;
    }
    const struct note_clock step = {.position = last.position,
                                    .from_ms = last.wall_ms,
                                    .to_ms = now.wall_ms - (now.boot_ms - last.boot_ms)};
    if (now.position != 0 && llabs(step.to_ms - step.from_ms) > NOTE_CLOCK_STEP_MS_MIN &&
        !notes_write_clock(worker, &step)) {
        return; /* The next check sees the same step. */
    }
    worker->notes.clock_check = now;
}

/* This note only saves a reader time. So it leaves the log alone while writes are paused or
 * refused. */
void notes_look(const struct worker *worker) {
    struct node *node = worker->node;
    if (!may_write_unasked(worker)) {
        return;
    }
    const uint64_t noted_position = atomic_load(&node->cluster->noted_position);
    if (oplog_end_position(node_state(node)->log) - noted_position >= NOTES_DISTANCE_BYTES) {
        notes_write_slots(node);
    }
}

void notes_whole_slots(const struct node *node, struct slot_set *slots) {
    slot_set_fill(slots);
    if (node->cluster != NULL) {
        slot_set_keep(slots, &node->cluster->whole);
        slot_set_keep(slots, &node->cluster->noted);
    }
}

bool notes_is_whole_slot(const struct node *node, uint16_t slot) {
    const struct cluster *cluster = node->cluster;
    return cluster == NULL ||
           (slot_set_has(&cluster->whole, slot) && slot_set_has(&cluster->noted, slot));
}
