/* Image spool: a queue of chunks on disk, for a receiver that cannot keep up with a cut.
 *
 *   image_spool_put() -> pending -> stored in a file -> loaded -> image_spool_take()
 *
 * The node's spooler does the disk operations of all spools in turn, on one helper thread.
 *
 * Invariants
 *  1. Only image_spooler_free() waits for the disk.
 *  2. A spool has at most IMAGE_SPOOL_BATCH_BYTES and one chunk in each of three places in memory:
 *     pending, being written, and loaded.
 *  3. A failed write loses nothing. The spool accepts no more chunks, and delivers those it has.
 *  4. Spools grow to at most half of the available disk space, and half of the unused part of
 *     log-size-max. They are discarded when other files need that space.
 *
 * Errors are negative errno values. -ETIMEDOUT means a hung disk, and -EFBIG means log-size-max.
 *
 * Thread: the replicator's.
 */
#ifndef TARN_SAVING_IMAGE_SPOOL_H
#define TARN_SAVING_IMAGE_SPOOL_H

#include "node/worker/slots/cutting.h"

#define IMAGE_SPOOL_BATCH_BYTES ((size_t)1024 * 1024)

struct image_spooler;
struct image_spool;

/* The helper thread calls `ready` when a step is due. */
struct image_spooler *image_spooler_new(struct node *node, void (*ready)(void *context),
                                        void *context);
/* Collects the finished disk operations, and starts the next ones. */
void image_spooler_step(struct image_spooler *spooler);
/* Whether periodic steps are unnecessary. */
bool image_spooler_is_idle(const struct image_spooler *spooler);
/* All spools must have been released. */
void image_spooler_free(struct image_spooler *spooler);

struct image_spool *image_spool_new(struct image_spooler *spooler);
/* Discards the spool and its content. Later steps close the file. */
void image_spool_release(struct image_spool *spool);

/* Whether image_spool_put() may be called now. */
bool image_spool_accepts(const struct image_spool *spool);
/* Takes ownership of a chunk from cutting_try_take(). */
void image_spool_put(struct image_spool *spool, struct image_chunk *chunk);
/* Removes the oldest chunk, and appends it to `content`. Returns false if it is not loaded yet. */
bool image_spool_take(struct image_spool *spool, struct buffer *content);

/* Returns why the spool cannot store more chunks, or 0. */
int image_spool_write_error(const struct image_spool *spool);
/* Returns why the spool cannot deliver its chunks and must be released, or 0. */
int image_spool_fatal_error(const struct image_spool *spool);
/* Describes either error for the server log. */
const char *image_spool_error_text(int error);

#endif
