/* Replica's link: the connection to the primary, from one to the next.
 *
 *   WAITING -> RESOLVING -> CONNECTING -> SHAKING -> STREAM
 *
 *   WAITING     until it is time; what the last link brought is applied     [retry_at_ms]
 *   RESOLVING   a thread resolves the name and connects; an address goes to CONNECTING at once
 *   CONNECTING  the socket is on its way                                    [writable]
 *   SHAKING     who we are is said, in the protocol of clients              [+TARN]
 *   STREAM      core/replication/follower.h
 *   any -> WAITING  the connection broke, the peer was silent for repl-timeout, broke the protocol,
 *                   or another primary is to be followed
 *
 * When it connects, reads and gives up: following_step.h.
 * Thread: the replicator's.
 */
#ifndef TARN_REPLICATOR_PRIMARY_LINK_H
#define TARN_REPLICATOR_PRIMARY_LINK_H

#include "core/replication/message.h"
#include "node/replication/replicator.h"

/* Bytes of one read, each of which makes at most APPLYING_RESERVE_PARTS parts; and of one step. */
#define PRIMARY_LINK_READ_BYTES ((size_t)32 * 1024)
#define PRIMARY_LINK_STEP_BYTES ((size_t)1024 * 1024)

struct primary_link *primary_link_new(struct replicator *replicator);
void primary_link_free(struct primary_link *link);
/* There is a connection, or one is on its way. */
bool primary_link_is_on(const struct primary_link *link);
/* The primary has closed the connection, though primary_link_step() may not have seen it yet. */
bool primary_link_has_left(const struct primary_link *link);
/* There is a primary, so primary_link_step() has something to do from time to time. */
bool primary_link_wants_time(const struct primary_link *link);
/* In each iteration of the replicator's loop. */
void primary_link_step(struct primary_link *link);
/* This node's digest of a slot, for the primary. */
void primary_link_digest(struct primary_link *link, const struct message_digest *digest);
/* A part of a value that the primary has asked for. */
void primary_link_value(struct primary_link *link, const struct message_value *value);
/* Ends the link if it is this client; it begins again. */
void primary_link_kill(struct primary_link *link, uint64_t client_id);

#endif
