/* Gate: what a tick changed goes into the log, and no reply leaves before the log holds what it
 * shows.
 *
 *   execute -> effects -> batch -> append -> [position is safe?] -> write
 *                                             \-> gated: waits for the log's progress
 *
 * With several workers, the batch goes into the log's open frame whenever a worker releases its
 * stores. The first worker whose replies need that frame appends it.
 *
 * A reply waits for what it looked at, its own and others' changes alike: so a read shows nothing
 * that a crash could take back. For a command of one key that is the last change of the key's slot;
 * all other output waits for the last change of the stores that its worker has used
 * (CONNECTION_FOLLOWS). While its output waits for the log, a connection runs no further requests
 * unless a script is busy, and pushes for it are deferred. Output that waits for other members of a
 * quorum, too, goes through the quorum gate instead, behind which requests run on (quorum_gate.h).
 *
 * INFO and the commands of a handshake wait only for their own connection (RULE_SKIPS_WAL),
 * so that monitoring works while the disk hangs.
 *
 * While the log cannot be written or synced, only answers to changes wait: new changes are refused,
 * and reads go on, with what they would show had the disk not failed. After GATE_FAILURE_MS an
 * error comes in the place of what waits, and says that the outcome is unknown: the change was made
 * here, and is written first when the disk takes writes again. That goes for all answers of one
 * pipeline that wait together.
 *
 * node_state.log is NULL while nothing reads a log. It is set and cleared under a stop of all
 * workers.
 */
#ifndef TARN_WORKER_GATE_H
#define TARN_WORKER_GATE_H

#include "node/worker/connection/batch_memory.h"
#include "node/worker/connection/quorum_gate.h"
#include "node/worker/state/worker.h"

/* Shorter troubles of the disk are not told to those whose changes are under way. */
#define GATE_FAILURE_MS 1000

/* Forgets the positions of the former log, and ends the waits for them. Under a stop. */
void gate_follow_log(struct worker *worker);

/* The effects to come are not of the group of those before: another request, another key that
 * goes. */
static inline void gate_begin_group(struct worker *worker) {
    worker->gate.group.is_open = false;
    worker->gate.group.is_watched = false;
}

/* Adds a log record to the open group, or begins a group with it. */
static inline void gate_record(struct worker *worker, struct effect_record *record) {
    record->is_joined = worker->gate.group.is_open;
    worker->gate.group.is_open = true;
    batch_memory_write(worker, record);
}

/* Notes that the group may need a change note: store/notes.h. */
static inline void gate_watch_group(struct worker *worker) {
    worker->gate.group.is_watched = true;
}

/* Continues a group that other requests have interrupted. */
static inline void gate_resume_group(struct worker *worker, struct record_group group) {
    worker->gate.group = group;
}

/* Notes a change of all slots that is not in the log yet. */
static inline void gate_open_all(struct worker *worker) {
    worker->gate.has_changed_all = true;
}

/* Makes the worker's replies wait at least for this log position. */
static inline void gate_follow_position(struct worker *worker, uint64_t position) {
    if (worker->gate.appended < position) {
        worker->gate.appended = position;
    }
}

/* The node has another log, in which the worker has appended nothing. Under a stop. */
static inline void gate_forget_position(struct worker *worker) {
    worker->gate.appended = 0;
}

/* The call is of a command that may write: a client that is told of an effect of others need not
 * know what became of it. */
static inline bool gate_is_write(const struct call *call) {
    return call->command != NULL &&
           (call->command->flags & (COMMAND_WRITE | COMMAND_MAY_REPLICATE)) != 0;
}

/* Moves what was recorded into the log's open frame, before the worker releases its stores. */
void gate_add(struct worker *worker);
/* Appends what was recorded, and the open frame if this worker's replies wait for it. */
void gate_append(struct worker *worker);

/* Others may have appended what this worker's replies show from here on. */
static inline void gate_follow(struct worker *worker) {
    if (node_state(worker->node)->log != NULL) {
        worker->gate.appended = oplog_open_position(node_state(worker->node)->log);
    }
}

/* In node_slot(), changed: by the worker that has the store, and not in the log yet. */
#define GATE_SLOT_OPEN UINT64_MAX

/* Notes that the slot has a change which is not in the log yet. The worker has its store. */
static inline void gate_open_slot(struct worker *worker, uint16_t slot) {
    uint64_t *changed = &node_slot_writable(worker->node, slot)->changed;
    if (*changed != GATE_SLOT_OPEN) {
        *changed = GATE_SLOT_OPEN;
        worker->gate.changed_slots[worker->gate.changed_count++] = slot;
    }
}

static inline void gate_raise(struct connection *connection, uint64_t position) {
    if (connection->gate < position) {
        connection->gate = position;
    }
}

/* Makes the reply of a single-key command wait for the last change to its slot. Without a WAL, the
 * slot is not read, which saves a cache miss. */
static inline void gate_look(const struct worker *worker, struct connection *connection,
                             uint16_t slot) {
    const struct node *node = worker->node;
    if (node_state(node)->log == NULL) {
        return;
    }
    uint64_t changed = node_slot(node, slot)->changed;
    if (changed == GATE_SLOT_OPEN || worker->gate.has_changed_all) {
        connection->flags |= CONNECTION_FOLLOWS;
    } else {
        gate_raise(connection, changed > node_state(node)->all_changed
                                   ? changed
                                   : node_state(node)->all_changed);
    }
}

/* What the connection has changed has been appended. */
static inline void gate_note_change(const struct worker *worker, struct connection *connection) {
    if ((connection->flags & CONNECTION_WROTE) != 0) {
        connection->flags &= ~(unsigned)CONNECTION_WROTE;
        connection->last_change = worker->gate.appended;
    }
}

/* The connection leaves for another worker, or its output is to leave: the tick has been
 * appended. */
static inline void gate_carry(const struct worker *worker, struct connection *connection) {
    gate_note_change(worker, connection);
    if ((connection->flags & CONNECTION_FOLLOWS) != 0) {
        connection->flags &= ~(unsigned)CONNECTION_FOLLOWS;
        gate_raise(connection, worker->gate.appended);
    }
    if (UNLIKELY((connection->flags & CONNECTION_QUORUM) != 0)) {
        quorum_gate_settle(worker, connection);
    }
}

/* Makes the running request's reply wait like a read of several keys. For a reply that shows data,
 * although the command's row does not say so. */
void gate_note_data(struct connection *connection);
/* The same for a reply that shows only one slot, whose store the worker has locked. */
void gate_note_slot(const struct worker *worker, struct connection *connection, uint16_t slot);

/* Whether RULE_SKIPS_WAL applies to this connection. It does not if the client may use the reply as
 * a barrier for its own writes, for invalidations or for messages. */
bool gate_may_skip(const struct node *node, const struct connection *connection);

/* True: the connection's output must wait; it has been put among those that do. */
bool gate_holds(struct worker *worker, struct connection *connection);
/* Writes the replies that have become safe. Call progress_begin_tick() first, and blocking_step()
 * afterwards. */
void gate_open_step(struct worker *worker);

/* Returns where the output begins that has not passed the gate. Earlier bytes wait only for the
 * socket. They must stay as they are, because the transport may have encrypted them already. */
struct reply_mark gate_first_held(const struct connection *connection);
/* Appends a MISCONF error to the connection's output for each reply in `held`. Errors and pushes
 * are appended unchanged. At home. */
void gate_deny_each(struct connection *connection, const struct reply *held, int error);

/* Whether writes must wait for space in the WAL buffer. If so, its progress wakes the worker. */
bool gate_awaits_space(struct worker *worker);

#endif
