/* Primary links: the links to this node's replicas: a feed (core/replication/feed.h) and a
 * non-blocking socket each.
 *
 *   worker: REPLCONF tarn-link -> offer -> [a log is on] -> feed -> [either side ends it] -> closed
 *
 * A link is filled for as long as its socket takes the bytes, and no further: it holds what one
 * filling makes, and what image_cutter.h says of images. Where it is in the log is a position. All
 * links end when the log that they read does; replicas come back, and go on in the next one.
 *
 * When a link is filled, and when it ends by itself: feeding_step.h.
 *
 * The replicas' reports are read immediately only while a request may be waiting for them
 * (progress_await_begin()). Otherwise they are read once per period.
 *
 * Thread: the replicator's, but for replica_links_offer().
 */
#ifndef TARN_REPLICATOR_REPLICA_LINKS_H
#define TARN_REPLICATOR_REPLICA_LINKS_H

#include "node/replication/feeding/feeding_step.h"
#include "node/replication/replicator.h"
#include "node/snapshot/replication.h"
#include "node/worker/state/connection.h"

/* One filling, and what a link reads or sends in one iteration. */
#define LINK_FILL_BYTES ((size_t)256 * 1024)
#define LINK_READ_BYTES_MAX ((size_t)256 * 1024)
#define LINK_SENT_BYTES_MAX ((size_t)4 * 1024 * 1024)
/* The log is trimmed when it has grown by so many bytes, or with each period. */
#define LINK_TRIM_BYTES ((uint64_t)4 * 1024 * 1024)

struct replica_links;

struct replica_links *replica_links_new(struct replicator *replicator);
/* Closes them all. */
void replica_links_free(struct replica_links *links);

/* The log that is on from now on, or none: all links end. */
void replica_links_set_log(struct replica_links *links, const struct served_log *log);
/* Replicas may come for what the log holds: it is kept as if one had just left. */
void replica_links_expect(struct replica_links *links);
/* There are any, of either kind: somebody reads the log. */
bool replica_links_are_on(const struct replica_links *links);
/* replica_links_step() has something to do from time to time. */
bool replica_links_want_time(const struct replica_links *links);
/* What is ready and due. True: there is more to do at once. */
bool replica_links_step(struct replica_links *links);
/* The number of replicas whose digests are awaited: those that follow the log. Remote copies count
 * only if there are no others. */
uint32_t replica_links_following(const struct replica_links *links);
/* Whether any connected replica has save rules and no WAL on disk. */
bool replica_links_rely_on_snapshots(const struct replica_links *links);
/* Slots of replicas that were healed by an image, so far. */
uint64_t replica_links_healed(const struct replica_links *links);
/* These slots of the replica with this id differ from this node's; NULL: of all replicas.
 * are_outvoted: as feed_heal() has it. */
void replica_links_heal(struct replica_links *links, const unsigned char *node_id,
                        const struct slot_set *slots, bool are_outvoted);
/* Asks that replica for values: feed_fetch(). False: it is not linked. */
bool replica_links_fetch(struct replica_links *links, const unsigned char *node_id,
                         const struct message_fetch *fetch, uint64_t position);
/* Appends "host:port" of that replica. */
void replica_links_name(const struct replica_links *links, const unsigned char *node_id,
                        struct buffer *name);
/* Ends the link that was this client, of either kind. */
void replica_links_kill(struct replica_links *links, uint64_t client_id);
/* Ends all links: this node is to be no primary for them any more. */
void replica_links_close_all(struct replica_links *links, const char *reason);

/* Returns the start of the retained WAL. A receiver that reads from `next` can continue only if
 * the result is at most `next`. */
uint64_t replica_links_log_from(const struct replica_links *links, uint64_t next);
/* The node as a source for its replicas, of every kind. */
struct feeding_source replica_links_source(const struct replica_links *links);
/* The links to replicas that are redis-servers. */
struct redis_links *replica_links_redis(struct replica_links *links);
/* Moves of slots take their images in turn with the replicas. */
struct image_cutter *replica_links_cutter(struct replica_links *links);
/* A number among REPLICATION_LINKS_MAX, for the link that was this client; false: all are taken. */
bool replica_links_take_number(struct replica_links *links, const struct client_link *client,
                               uint32_t *number);
void replica_links_return_number(struct replica_links *links, uint32_t number);

/* What becomes of a connection whose replica has said its last word before the link. */
struct link_offer {
    uint32_t version; /* of message.h */
    uint64_t seed;    /* of the link's checksums */
    const struct connection *connection;
    struct span takes_over; /* whose history is to be taken over (failover.h); empty: nobody's */
};
/* For connection_detach(). On the connection's home. */
struct detachment *replica_links_offer(struct replicator *replicator,
                                       const struct link_offer *offer);

#endif
