/* Visits: a warmed value keeps its record for a moment. If the value is unchanged then, it returns
 * to that record. So a cold read costs no write, and a scan drives no warm value out.
 *
 * The record's checksum tells whether the value is unchanged. So no code that changes, moves or
 * deletes keys has to know of visits.
 *
 * One thread: the store's.
 */
#ifndef TARN_STORE_COLD_VISITS_H
#define TARN_STORE_COLD_VISITS_H

#include "base/buffer.h"
#include "core/store/place.h"

#define COLD_VISIT_MS 100

/* Decides which visiting values stay in memory. */
enum cold_memory {
    COLD_MEMORY_IS_FREE,     /* all */
    COLD_MEMORY_IS_FULL,     /* changed values, and values that were used shortly before */
    COLD_MEMORY_IS_EXCEEDED, /* only changed values */
};

struct cold_visits {
    struct buffer queue; /* of visits, the oldest first */
    size_t ended_bytes;  /* at the queue's front */
    size_t value_bytes;  /* of all visiting values */
};

/* The cold value at the place is about to be warmed with these bytes. */
void cold_visit_begin(const struct place *place, struct span value);
/* Ends the visits that are older than COLD_VISIT_MS, and more until the other values have at most
 * bytes_max. Never inside a command. */
void cold_visits_end(struct store *store, enum cold_memory memory, size_t bytes_max);

#endif
