/* Arrivals: values that come from an image or a log, and not from a client.
 *
 * While memory is full, the keys of an image go to disk as soon as they are whole. So a start, a
 * full copy or a move drives no warm value out, and the values of a slot lie in one run.
 *
 * A very long string comes in many parts. The sweep leaves such a string in memory meanwhile.
 * Otherwise a string that fills the memory would go to disk and back for each part.
 *
 * One thread: the store's.
 */
#ifndef TARN_STORE_COLD_ARRIVALS_H
#define TARN_STORE_COLD_ARRIVALS_H

#include "core/store/place.h"

struct image_record;

/* The state of one chunk's loading. Zeroed before the chunk's first record. */
struct cold_arrivals {
    bool go_to_disk;  /* set by the caller, for a store with a cold space */
    bool is_incoming; /* set by the caller: the records go to image_load_incoming() */
    /* No record says that a collection is whole, so a collection waits for the next key. The sweep
     * takes a chunk's last collection. The key points into the chunk; a NULL store means none. */
    struct place collection;
};

/* The record has been loaded. Spills the keys that are whole now, if go_to_disk is set. */
void cold_arrivals_note(struct cold_arrivals *arrivals, struct store *store,
                        const struct image_record *record);

/* ---- growing strings ---- */

/* A string stays for this time after its last part. */
#define COLD_GROWING_MS 1000
/* The images of several workers or nodes can arrive in turns. */
#define COLD_GROWING_MAX 4

struct cold_growing {
    uint64_t hash; /* of the key */
    int64_t grown_ms;
};

/* A record or an effect is about to build on the value at the place.
 * Warms a cold value, and notes a very long string as growing. */
void cold_arrivals_continue(const struct place *place);
/* Whether the warm entry is a growing string. */
bool cold_arrivals_is_growing(const struct store *store, const struct entry *entry);

#endif
