/* Value sample: estimates how much memory value-compression would save for each key pattern.
 *
 * Workers only copy a few MiB of values into mapped memory. The thread that finishes the census
 * compresses the copies with private dictionaries, so nothing counts toward maxmemory.
 *
 * A zeroed struct value_sample is ready for use. One thread at a time.
 */
#ifndef TARN_STORE_VALUE_SAMPLE_H
#define TARN_STORE_VALUE_SAMPLE_H

#include "core/store/store.h"
#include "core/store/usage/key_pattern.h"

struct value_sample {
    char *records; /* NULL before the first copy */
    size_t length;
    double credit; /* a value is copied whenever this is positive */
};

/* A key that the census has counted. */
struct value_offer {
    const struct store *store;
    const struct entry *entry;
    uint32_t database;
    size_t memory_bytes;     /* of the key and its value */
    double weight;           /* the number of keys that it stands for */
    double total_bytes;      /* of all keys of the node */
    struct key_group *group; /* valid until value_sample_compress() */
};

/* Adds a key whose value could be compressed to savable_bytes of its group, and may copy the value.
 * Returns the number of bytes processed. */
size_t value_sample_offer(struct value_sample *sample, const struct value_offer *offer);
/* Compresses the copies, and adds the results to their groups. Takes tens of milliseconds. */
void value_sample_compress(const struct value_sample *sample);
/* Reduces savable_bytes to the estimated saving. Call it once for each group, after folding. */
void value_sample_conclude(struct key_group *group);
void value_sample_free(struct value_sample *sample);

#endif
