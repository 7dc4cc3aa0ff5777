/* Applier: what a replica's link brings, taken into a store: images of slots, then the log's
 * frames, without what the images hold already.
 *
 * One per store; what it is given is in the order of the stream. Everything is checked; a failure
 * leaves what came before it, and the slot that it was in must be imaged again. Thread: the
 * store's.
 */
#ifndef TARN_REPLICATION_APPLIER_H
#define TARN_REPLICATION_APPLIER_H

#include "base/buffer.h"
#include "core/replication/message.h"
#include "core/store/store.h"

struct applier;
struct effect_record;
struct replay;

struct applier *applier_new(struct store *store);
void applier_free(struct applier *applier);
/* The function is told of each effect of a frame that was applied. */
void applier_observe(struct applier *applier,
                     void (*applied)(void *context, const struct effect_record *record),
                     void *context);

/* What the slots' images held is of no use any more: the log is another. */
void applier_forget_images(struct applier *applier);
/* Images of these slots are to come: what came of them so far goes; what the slots hold stays until
 * their image is whole, or until applier_discard_outdated(). */
void applier_await(struct applier *applier, const struct slot_set *slots);
/* Whether the values of the next chunks go straight to disk: core/store/cold/cold_arrivals.h. */
void applier_send_to_disk(struct applier *applier, bool goes_to_disk);
/* Takes those records of a chunk that are of the store's slots. False: a sentence is appended to
 * the report. */
bool applier_image(struct applier *applier, struct span chunk, struct buffer *report);

struct applier_discard {
    size_t bytes;                /* stops after freeing about this much */
    const struct slot_set *kept; /* never emptied */
    void (*discarded)(void *context, uint16_t slot);
    void *context;
};
/* Frees memory during a full sync: first keys that are already deleted, then the old keys of
 * awaited slots. Without this, a slot is in memory twice until its snapshot is complete. */
void applier_discard_outdated(struct applier *applier, const struct applier_discard *discard);

/* The slot's image is whole, and takes its place: it holds what the log does before the
 * position. */
void applier_slot(struct applier *applier, uint16_t slot, uint64_t position);

/* Whether a log record has a value that takes several steps to decode. Any thread. */
bool applier_has_large_value(const struct effect_record *record);
/* Decodes a bounded part of such a value for the store, ahead of its record batch. Returns true
 * when the record needs no further step. The record's bytes must stay in place until
 * applier_drop_decoded(). An invalid value is reported when its batch is applied. */
bool applier_decode_step(struct applier *applier, const struct effect_record *record);
/* Frees the values that were decoded ahead and have not been applied. */
void applier_drop_decoded(struct applier *applier);

/* False: a sentence is appended to the report. */
bool applier_frame(struct applier *applier, uint64_t position, struct span content,
                   struct buffer *report);
/* For frames that come now, and go to several stores at once: replay_frame_to_stores(). */
struct replay *applier_replay(struct applier *applier);

#endif
