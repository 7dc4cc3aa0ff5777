/* Batch feed: the payloads of one batch of a move, as the source makes them
 * (node/worker/slots/move_payload.h).
 *
 *   1. "empty", then the images of the slots. They are cut in rounds, in turn with those for
 *      replicas (node/snapshot/image_cutter.h).
 *   2. The log's effects on the slots, from each image on (batch_log.h).
 *   3. Once, the digests. The workers take each at a position of its own, and the log is not read
 *      meanwhile. Then each slot is named in the stream where the log reaches its position.
 *
 * The keys of whole databases are stored under all slots. So a batch that carries these databases
 * has an image and a digest for each of the 16384 slots.
 *
 * Memory: the images that wait are bounded by the cutter. Effects wait in the log.
 *
 * Lifecycle: batch_feed_new() while the node has a log, batch_feed_free(). Thread: the
 * replicator's.
 */
#ifndef TARN_REPLICATOR_BATCH_FEED_H
#define TARN_REPLICATOR_BATCH_FEED_H

#include "node/moves/move_side.h"

struct batch_feed;

/* has_whole_databases: the batch has SLOT_ANCHOR, and whole databases may have keys. */
struct batch_feed *batch_feed_new(struct moves *moves, const struct slot_set *batch,
                                  uint64_t memory_bytes, bool has_whole_databases);
void batch_feed_free(struct batch_feed *feed);
/* Never splits a write between payloads, so that the target can apply it atomically. */
void batch_feed_keep_writes_whole(struct batch_feed *feed);

/* Appends the next payload to the empty buffer. False: there is none for now. */
bool batch_feed_next(struct batch_feed *feed, struct buffer *payload);
/* Begins step 3. */
void batch_feed_digest(struct batch_feed *feed);

/* held_position: the log's end when writes were held, or UINT64_MAX if they are not. */
void batch_feed_progress(struct batch_feed *feed, uint64_t held_position,
                         struct move_source_progress *progress);
bool batch_feed_has_sent_images(const struct batch_feed *feed);

/* From where on the feed needs the log, or RETENTION_NOBODY. */
uint64_t batch_feed_needs_log(const struct batch_feed *feed);
/* The log is about to be another one: the feed fails, and does not touch it again. */
void batch_feed_leave_log(struct batch_feed *feed);

#endif
