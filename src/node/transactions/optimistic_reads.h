/* Optimistic reads: a shard's side of a read stretch (pipelined_reads.h), in one tunnel. The reads
 * are ordinary forwarded requests, so ACLs, tracking, tiered storage and reply barriers apply as
 * usual. Three words of the tunnel surround them:
 *
 *   WORD        ARGUMENT  REPLY    MEANING
 *   optimistic  flags     no       the following requests are optimistic reads. `flags` has a byte
 *                                  for each: 0 if another shard counts its command as a call
 *   validate    count     integer  how many of the first `count` reads are still valid
 *   accept      count     no       the client got the first `count` reads; ends the stretch
 *
 * A read enters the statistics only when it is accepted, and the entry node shows it to monitors. A
 * read that admission rejects is refused instead, and gets its error when it runs alone.
 *
 * Thread: the worker that has the connection. Words are taken at home.
 */
#ifndef TARN_TRANSACTIONS_OPTIMISTIC_READS_H
#define TARN_TRANSACTIONS_OPTIMISTIC_READS_H

#include "node/forwarding/forwarding.h"

#define TUNNEL_OPTIMISTIC "optimistic"
#define TUNNEL_VALIDATE "validate"
#define TUNNEL_ACCEPT "accept"

/* A stretch waits this long for a slot lock or a migration. Then the affected command runs alone,
 * so that the client gets the replies before it. */
#define OPTIMISTIC_WAIT_MS 250
/* A read with a larger reply runs alone. Otherwise the entry node could hold one for each shard. */
#define OPTIMISTIC_REPLY_BYTES_MAX ((size_t)1024 * 1024)

/* Acts on one of the three words, and sets the outcome. Returns false for any other request. */
bool optimistic_reads_take_word(struct connection *connection, const struct request *request,
                                enum remote_outcome *outcome);

/* Called before each attempt to dispatch a read. */
void optimistic_read_begin(struct worker *worker, struct connection *connection);
/* Called when the read's reply, which begins at the mark, is complete. Its stores are still
 * locked. */
void optimistic_read_end(struct worker *worker, struct connection *connection,
                         struct reply_mark mark);

/* Ends the tunnel's stretch, if any. Validated reads count as accepted, because a client that
 * disconnects after its last reply can close the tunnel before `accept` is read. */
void optimistic_reads_finish(struct connection *connection);

#endif
