/* Heal step: when a slot of a replica that differs from the primary's is replaced by an image of
 * it, while the node serves. Pure: what comes on the link goes in, answers come out.
 *
 *   OFF -> KEEPING -> WHOLE -> OFF
 *
 *   KEEPING  the image comes, and is kept aside                [its slot is told: whole]
 *            -> OFF, when it is more than bytes_max: then the slot is missing, and the
 *            node tells its clients LOADING, until all of it is here
 *   WHOLE    the log goes on to the position that the image was taken at
 *            [there] the slot is replaced in one tick: nobody sees half of it, nor a slot that is
 *            ahead of others
 *   any -> OFF  the link ended: the slot is as it was, and the next round finds it again
 *
 * One owner, one thread at a time.
 */
#ifndef TARN_REPLICATOR_HEAL_STEP_H
#define TARN_REPLICATOR_HEAL_STEP_H

#include "base/buffer.h"
#include "core/replication/message.h"

/* Of an image that is kept: a tick takes all of it. */
#define HEAL_BYTES_MAX ((size_t)4 * 1024 * 1024)

struct heal_step {
    bool is_on;
    bool is_whole;
    struct message_slot slot;
    struct buffer image;
    uint64_t count;       /* slots that were healed, so far */
    struct slot_set news; /* of those, what this node's replicas are not told yet, ... */
    bool has_news;
    uint64_t mark; /* ... as it is not before this mark of node/worker/slots/applying.h */
};

/* These slots are to be healed. False: not without that they are missing meanwhile. */
bool heal_step_begin(struct heal_step *heal, const struct slot_set *slots);
/* What comes next of images belongs to it. */
bool heal_step_awaits(const struct heal_step *heal);
/* False: it would be more than bytes_max, heal_step_give_up() is due. */
bool heal_step_keep(struct heal_step *heal, struct span chunk, size_t bytes_max);
/* The slot is missing from now on. Answers it, and appends what was kept of the image. */
uint16_t heal_step_give_up(struct heal_step *heal, struct buffer *kept);
/* All of the image has come. */
void heal_step_whole(struct heal_step *heal, const struct message_slot *slot);
/* The log has come to this position. True: heal.image takes the place of heal.slot now; then
 * heal_step_replaced(), with the mark behind which that is done. */
bool heal_step_is_due(const struct heal_step *heal, uint64_t position);
void heal_step_replaced(struct heal_step *heal, uint64_t mark);
/* The link has ended: the slot is as it was. */
void heal_step_end(struct heal_step *heal);

#endif
