/* Notes: when a node writes the notes of core/commands/note.h into its log.
 *
 * Change notes go only into a kept log that is the node's own. A worker tallies the keys of a
 * group that may be large, and adds the note as the group's last effect. The DEL of a large
 * collection and a change of functions mark their command instead. A marked command gets a note
 * under its own name, also inside EXEC or a script.
 *
 * Slots notes go into any log of a cluster's primary, since a replica may keep it. An undo deletes
 * all keys of a slot that a note wrongly says the shard had. So in doubt a note leaves a slot out.
 *
 *  1. When the whole slots or the set of sharded databases change, the stop that shows the map
 *     writes a note with the former ones.
 *  2. A note stands behind the data of a move before the target says that it is ready, and where a
 *     classic import begins.
 *  3. A node that does not write the log learns from the notes that it applies or loads what the
 *     next note is to say. If it becomes the primary under a map that differs, it writes that note
 *     before its first write. So a note that was lost with a primary is made up for.
 *  4. A log that an earlier version wrote is ended by a note without slots
 *     (node/cluster/cluster.c).
 *  5. A note follows about each NOTES_DISTANCE_BYTES of log, so a reader never searches far.
 */
#ifndef TARN_WORKER_NOTES_H
#define TARN_WORKER_NOTES_H

#include "core/commands/note.h"
#include "core/execute/queued_command.h"
#include "node/worker/connection/gate.h"
#include "node/worker/state/worker.h"

#define NOTES_DISTANCE_BYTES ((uint64_t)16 * 1024 * 1024)

/* ---- change notes ---- */

/* Has the running group watched from here on, unless it is already: it may change many keys. */
static inline void notes_watch_group(struct worker *worker) {
    if (!worker->gate.group.is_watched) {
        gate_watch_group(worker);
        key_tally_clear(&worker->notes.group_keys);
        worker->notes.databases_change = DATABASES_KEPT;
        worker->notes.databases_keys = 0;
        worker->notes.command_is_marked = false;
    }
}

/* Counts the key of an effect that goes into the log. A command by itself changes only keys that it
 * names, so most commands need no watch. */
static inline void notes_count_key(struct worker *worker, const struct call *call,
                                   const struct place *place, const struct effect *effect) {
    if (UNLIKELY(worker->gate.group.is_watched || call->args_count > NOTE_KEYS_MIN) &&
        !event_is_unasked(effect->event)) {
        notes_watch_group(worker);
        key_tally_add(&worker->notes.group_keys, place->hash + place->database, false);
    }
}

struct flush_report {
    bool is_all;
    uint32_t database; /* unless is_all */
    uint64_t keys;
};

/* The observer of FLUSHALL, FLUSHDB and SWAPDB on a node without a WAL. Passes flushes to
 * node.report_flush. The context is the worker. */
void notes_report_flush(void *context, const struct call *call, enum databases_change change,
                        uint64_t keys);
/* The observer on a node with a WAL. It also prepares the note of the running group. */
void notes_count_databases(void *context, const struct call *call, enum databases_change change,
                           uint64_t keys);

/* Gives the running command a note, though the command has changed only so many keys. The context
 * is the worker. */
void notes_mark_command(void *context, uint64_t keys);

/* Whether the watched group may need a note. Then one of the next two functions ends it. */
static inline bool notes_may_be_due(const struct worker *worker) {
    return UNLIKELY(worker->gate.group.is_watched) &&
           (worker->notes.group_keys.runs > NOTE_KEYS_MIN ||
            worker->notes.databases_change != DATABASES_KEPT || worker->notes.command_is_marked);
}

/* A command has run. Unless EXEC or a script has called it, its group ends. `redacted` has a bit
 * for each argument that nobody may see. */
void notes_end_command(struct worker *worker, const struct connection *connection,
                       const struct queued_command *command, uint64_t redacted);
/* A command that runs in steps has changed data in a step after its first one. Adds a step note to
 * the open group. */
void notes_add_step(struct worker *worker, const struct connection *connection,
                    const struct queued_command *command, uint64_t keys);
/* A group ends that no client has asked for. `origin` has the texts, and gets the keys. */
void notes_end_group(struct worker *worker, const struct note_change *origin);
/* A shard has run its part of a cross-shard request that wrote to at most `shards` shards. The note
 * names `command`, which may be EXEC. A large request has changed more than NOTE_KEYS_MIN / shards
 * keys in at least one part, so each such part gets a note. core/undo/changes.h finds the rest. */
void notes_end_part(struct worker *worker, const struct connection *connection,
                    const struct queued_command *command, uint32_t shards);

/* Empties all databases as one group, for `origin`. If that is NULL, no note is written. Under a
 * stop; the caller appends. */
void notes_flush_all(struct worker *worker, const struct note_change *origin);

/* Adds a change note as a group of its own, if the node writes a kept log. The worker has its
 * store, and appends afterwards. */
void notes_write_change(struct worker *worker, const struct note_change *change);
/* Fills in command and arguments. The text is put into `room`, which is empty. Of the arguments,
 * only the first NOTE_ARGUMENTS_MAX are read. */
void notes_describe_command(const struct span *args, uint32_t args_count,
                            struct note_change *change, struct buffer *room);
/* Fills in client, name and user of a connection. The text is appended to `room`, which must not
 * grow while the change is used. */
void notes_describe_client(const struct connection *connection, struct note_change *change,
                           struct buffer *room);

/* Adds NOTE_UNDO_BEGIN or NOTE_UNDO_END to the worker's effects, as a group of its own. */
void notes_write_undo(struct worker *worker, enum note_kind kind);

/* ---- padding notes ---- */

/* Appends a padding note if the log owes padding that no write has brought. So an idle primary
 * reaches the offset of its redis-server replicas. On worker 0, each period. */
void notes_pay_padding(const struct worker *worker);

/* ---- clock notes ---- */

/* Takes the first reading of the clocks, before the worker's thread starts. */
void notes_start_clock(struct worker *worker);

/* Appends a clock note if a primary's wall clock was stepped since the last call. On worker 0, each
 * period. */
void notes_check_clock(struct worker *worker);
/* Appends a clock note. Returns false if the node cannot write to its WAL now. On worker 0. */
bool notes_write_clock(struct worker *worker, const struct note_clock *step);

/* ---- slots notes ---- */

/* Appends a note as a frame of its own, and returns its end. The node must be writing a log. */
uint64_t notes_append(struct node *node, const struct note *note);
/* A replica's log was cut, or begins anew with a copy: only the map tells which slots the shard
 * has. It says nothing of log that an earlier version wrote. Under a stop. */
void notes_trust_map(const struct node *node, bool is_log_empty);
/* The map or the role may have changed. `before` has the whole slots of the former map. is_writer:
 * the node is a primary that has its data. Under a stop, before anything else is written. */
void notes_follow_map(struct node *node, struct cluster *cluster, const struct slot_set *before,
                      bool is_writer);
/* The node has applied or loaded an effect of node scope. Under a stop, or on worker 0 while the
 * node loads. */
void notes_learn(const struct node *node, const struct effect *effect);
/* Appends a slots note at once, if the node is a primary with a log. On any worker. */
void notes_write_slots(struct node *node);
/* Appends a slots note if the last one is far behind. On worker 0, each period. */
void notes_look(const struct worker *worker);

/* The slots that the node's shard has whole now; all without a cluster. A replica leaves out the
 * slots whose arrival its log does not show yet. On a worker, or under a stop. */
void notes_whole_slots(const struct node *node, struct slot_set *slots);
bool notes_is_whole_slot(const struct node *node, uint16_t slot);

#endif
