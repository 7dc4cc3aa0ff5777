/* Replay: the effects of the log's frames, applied to a store whose slots may be of different
 * moments: what a slot's image holds already is left out.
 *
 *   image of slot 7 at position 500:   frame 300  frame 450 | frame 500  frame 620
 *                                      \---- left out ----/ \---- applied ----/
 *
 * Frames go in their order, each once. All that is read is checked; a failure leaves what came
 * before it. Thread: the store's.
 */
#ifndef TARN_COMMANDS_REPLAY_H
#define TARN_COMMANDS_REPLAY_H

#include "base/buffer.h"
#include "core/store/store.h"

struct effect_record;
struct value_content;

struct replay {
    struct store *store;
    /* The position of the slot's image: it holds what stands before. Asked for frames before
     * images_end only. */
    uint64_t (*image_position)(const void *context, uint16_t slot);
    const void *context;
    uint64_t images_end; /* no image is of a later position; 0: there is none */
    /* Called before an effect on a slot is applied. May warm and spill values. Can be NULL. */
    void (*prepare)(void *context, const struct effect_record *record);
    void *prepare_context;
    /* Returns the value of a value_restore if it was decoded ahead, or else NULL. Can be NULL. */
    struct value_content *(*decoded)(void *context, const struct effect_record *record);
    void *decoded_context;
    /* Told of each effect that was applied; NULL: nobody is. */
    void (*applied)(void *context, const struct effect_record *record);
    void *applied_context;
    uint64_t effects; /* applied so far */
};

/* Applies those effects of a frame's content that concern the store and are not in an image. False:
 * a sentence is appended to the report. */
bool replay_frame(struct replay *replay, uint64_t position, struct span content,
                  struct buffer *report);
/* The same for all stores of a keyspace, in one pass: owners[slot] is the index of a slot's replay.
 * An effect of node scope is applied to each of the `count` replays, in order. */
bool replay_frame_to_stores(struct replay *const *replays, uint32_t count, const uint8_t *owners,
                            uint64_t position, struct span content, struct buffer *report);

#endif
