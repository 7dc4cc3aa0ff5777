/* Notices: what one worker tells another in passing: messages for its subscribers, lines for its
 * monitors, changed keys for its clients that cache.
 *
 * Each target has its own posts. They leave before the worker releases its stores, or with the
 * tick's mail before any connection that travels. A worker takes in its notices whenever it locks a
 * store. So notices of one key, and of one connection, come in the order of their commands. The
 * target frees the posts. Equal posts of a burst share their bytes (connection/shared_pushes.h).
 * With maxmemory and under a stop, a burst is delivered while it is still growing.
 *
 * A worker that is slow to take its mail is told of no more than NOTICES_BYTES_MAX bytes at a time.
 * With maxmemory, a burst of any kind but PUBLISH is also limited by overflow_burst_bytes_max().
 * What is beyond that is lost, and all of its connections that would have been told of that kind
 * are closed, as those that read too slowly are: no receiver ever misses a line without knowing.
 * Clients that cache are told to drop everything instead. Lost messages of PUBLISH are only logged,
 * as on the cluster bus.
 *
 * Thread: the worker's, or who makes it stand still.
 */
#ifndef TARN_WORKER_NOTICES_H
#define TARN_WORKER_NOTICES_H

#include "base/span.h"
#include "node/worker/state/worker_parts.h"

#include <stdint.h>

/* Bytes on their way to one worker, beyond the first notice. */
#define NOTICES_BYTES_MAX ((size_t)64 * 1024 * 1024)

struct node;
struct worker;

enum notice {
    NOTICE_MESSAGE,      /* a keyspace event, for pubsub_deliver_event() */
    NOTICE_LOGGED_EVENT, /* likewise, from the log of a primary */
    NOTICE_PUBLISH,      /* a message of returned_messages.h, for pubsub_deliver() */
    NOTICE_SPUBLISH,     /* likewise, for a shard channel */
    NOTICE_MONITOR_LINE, /* for monitor_deliver(); it has no channel */
    NOTICE_INVALIDATION, /* a key and its readers, for invalidation_deliver() */
    NOTICE_BROADCAST,    /* a key and its author, for broadcast_collect() */
    NOTICE_RELAYED,      /* keys in RESP3 and a client's id, for invalidation_take_relayed() */
};

struct notices *notices_new(void);
void notices_free(struct notices *notices);

/* Tells the workers whose bits are set; never the worker itself. The spans are copied. */
void notices_add(struct worker *worker, uint64_t targets, enum notice kind, struct span channel,
                 struct span text);
/* Closes whoever was not told something. Once a period, and when notices arrive. */
void notices_settle_losses(struct worker *worker);
/* Sends what this tick has collected, and takes in what others have sent. */
void notices_send(struct worker *worker);
void notices_receive(struct worker *worker);
/* Whether other workers have added notices that this worker has not delivered yet. Any thread. */
bool notices_are_pending(const struct worker *worker);
/* Sends and receives for all workers, while they stand still. Notices that are added later come
 * behind all earlier ones. */
void notices_exchange(const struct node *node);

#endif
