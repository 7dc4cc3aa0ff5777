/* Quorum gate: replies of connections with write-quorum W wait until W members, the node itself
 * counted, hold what they show; those of connections with READ R, until R members have confirmed
 * that they follow this node. For write-quorum auto, W is WRITE_QUORUM_HEIRS (state/cluster.h).
 *
 *   run -> mark per reply -> [tick's append] -> taken -> held -> passed -> written
 *                                                          \-> due: an error in its place
 *
 *  1. A reply waits for the position that gate.h gives it, in this node's log (as there) and in W -
 *     1 replicas' (written; synced where appendfsync is always). Reads wait like writes.
 *  2. A reply that shows no data (MULTI, PING, INFO, CONFIG, most refusals) waits for this node's
 *     log only, so that a node without its quorum can still be looked at and mended. A refusal that
 *     depends on keys, such as ASK, shows data.
 *  3. Replies leave in order. Meanwhile the connection's later requests run; they wait only when
 *     QUORUM_GATE_REPLIES_MAX of its replies are held. What is held counts for its output limit.
 *  4. A reply that is due is replaced by an error: the outcome is unknown, since what it answers
 *     has happened here, and may have happened or yet happen elsewhere. Messages that are due are
 *     left out; they promise nothing. Pushes for a connection that takes part in tracking need no
 *     quorum. A write that waits for this node's log alone is due only if
 *     that fails.
 *     While too few members are connected, reads wait for the timeout all together: once it has
 *     passed, later ones are due at once.
 *  5. Other connections are never held.
 *  6. R is for reads: replies that show data, of commands that changed nothing, and of
 *     transactions. They have run when the members are asked, in one question for all that a tick
 *     answers (quorum_ask()). So whoever would take this node's place without its knowing has not
 *     got R of the members, and where R + W is more than all, no confirmed write that a read
 *     should have shown. A replica confirms nothing: there a read with R is due at once.
 *  7. Where replicas read under leases, a reply also waits for the watermark (state/read_leases.h).
 *     At a primary that wait ends with the leases, so it has no timeout. At a replica it ends with
 *     MOVED if the link to the primary ends, or after QUORUM_GATE_WATERMARK_MS.
 *  8. Each request gets one reply. When a connection enters the gate, its unsent output may be many
 *     replies. Their requests ran without a quorum, so these replies wait for this node's log only.
 *
 * A connection has CONNECTION_QUORUM while its W or R is above 1, while read leases are used, or
 * while any of its output is held. Its marks travel with it and belong to whoever runs its
 * requests; the rest is home's.
 */
#ifndef TARN_WORKER_QUORUM_GATE_H
#define TARN_WORKER_QUORUM_GATE_H

#include "core/replication/quorum.h"
#include "node/worker/state/connection_parts.h"
#include "node/worker/state/worker.h"

#define QUORUM_GATE_REPLIES_MAX 65536
/* Another replica's lease can hold the watermark up, so this is several leases long. */
#define QUORUM_GATE_WATERMARK_MS 1000
/* The largest W: all replicas, and the node itself. */
#define QUORUM_GATE_MEMBERS_MAX (QUORUM_MEMBERS_MAX + 1)

struct quorum_gate;

struct quorum_choice {
    uint32_t members;   /* W; 0: what the node's options say */
    uint32_t readers;   /* R */
    int64_t timeout_ms; /* negative: what the node's options say */
};

/* Returns the connection's current W. The replies of a replica, and those of a Sentinel port, wait
 * for no other node. */
uint32_t quorum_gate_members_of(const struct connection *connection);

/* What the connection asks for. */
struct quorum_choice quorum_gate_choice(const struct connection *connection);
/* Sets what the connection asks for. At home. */
void quorum_gate_choose(struct connection *connection, const struct quorum_choice *choice);
/* The options may have changed, or the connection is new. At home, or under a stop of all. */
void quorum_gate_configure(struct connection *connection);
/* Counts the waits of a closing connection's held replies. Called on its home worker. */
void quorum_gate_abandon(struct connection *connection);
void quorum_gate_free(struct connection *connection);

/* For connections with CONNECTION_QUORUM. */

/* Makes the current request's reply wait for the watermark: it reads the slot under this replica's
 * lease. */
void quorum_gate_note_leased(const struct connection *connection, uint16_t slot);
/* What was written to the reply since the last mark is one reply, or pushes. */
void quorum_gate_mark(const struct worker *worker, struct connection *connection, bool is_push);
/* Sets the mark of the request that has just ended aside, because a long read will write its reply
 * later. The reply then waits for what it would have waited for now. Any connection. */
void quorum_gate_postpone(struct connection *connection);
/* Gives that mark to the reply that has just been appended, and starts its timeout. At home. */
void quorum_gate_resume(struct connection *connection);
/* Marks the reply of the running request, which starts at `begin`, and forgets what was noted of
 * that request. */
void quorum_gate_end_request(const struct worker *worker, struct connection *connection,
                             struct reply_mark begin);
/* The tick has been appended: the marks get their positions. */
void quorum_gate_settle(const struct worker *worker, struct connection *connection);
/* Takes what is new, lets go of what may pass. True: there is nothing to write for now. At home. */
bool quorum_gate_holds(struct worker *worker, struct connection *connection);
/* The reply is empty: what was in it has been written, or put aside to be. */
void quorum_gate_emptied(struct connection *connection);

/* Nothing of the connection's output is held. */
bool quorum_gate_is_empty(const struct connection *connection);
/* The wait of the oldest held reply, as waits_current(). There must be one. */
struct wait_span quorum_gate_current_wait(const struct connection *connection);
/* Too much is held for more requests to run. */
bool quorum_gate_is_full(const struct connection *connection);
/* Bytes that are held, with what is noted of them. */
size_t quorum_gate_bytes(const struct connection *connection);
/* The same with the gate's own memory, but a block that others also hold counts only by its
 * share. */
size_t quorum_gate_memory_bytes(const struct connection *connection);
/* Removes the marks of the pushes after `begin`, so that the next mark covers them all. Returns
 * false, and changes nothing, if a mark of other output is among them. */
bool quorum_gate_unmark_pushes(struct connection *connection, struct reply_mark begin);

/* After progress (state/progress.h): queues the connections whose first held reply may pass or is
 * due. */
void quorum_gate_open_step(struct worker *worker);
/* When the first of them will be due, by clock_monotonic_us(), or INT64_MAX. */
int64_t quorum_gate_next_due_us(const struct worker *worker);
/* The log is another one: positions of the old one mean nothing, and what is held has an unknown
 * outcome. Under a stop. */
void quorum_gate_void(struct worker *worker);

#endif
