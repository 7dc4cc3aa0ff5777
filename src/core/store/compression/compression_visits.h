/* Visits: a value that a command has decompressed stays plain for a while, and keeps a copy of its
 * compressed bytes. If the value is unchanged afterwards, it returns to that copy. So a value in
 * steady use is rarely decompressed, and reading never causes compression.
 *
 * As in core/store/cold/cold_visits.h, a checksum tells whether the value is unchanged, so code
 * that changes, moves or deletes keys need not know of visits. A decompressed entry is marked
 * (entry_with_mark()), which makes the sweep skip it. The copies count in the store's heap.
 * A new string in a full cache also gets a visit, without a copy or a mark.
 *
 * A costly value (costly_values.h) stays plain after its visit if the store may spare it.
 *
 * One thread: the store's.
 */
#ifndef TARN_STORE_COMPRESSION_VISITS_H
#define TARN_STORE_COMPRESSION_VISITS_H

#include "core/store/place.h"

#define COMPRESSION_VISIT_MS 2000
/* Even the visit of a busy value ends, because its copy may be outdated, and holds a dictionary. */
#define COMPRESSION_VISIT_EXTENSIONS_MAX 30
/* Visits keep this fraction of a full store, even if keys must be evicted for them. */
#define COMPRESSION_VISITS_PART 256

struct compression_visits {
    struct list queue; /* the oldest first */
    uint64_t count;
    uint32_t copying_reads; /* for compression_visit_try_skip(); may wrap */
    size_t bytes;           /* the memory that the visits added when they began */
    size_t own_bytes;       /* the memory of the visits themselves, with their copies */
    size_t added_bytes;     /* the part since the last housekeeping or repayment */
};

/* For a command that only copies the value to its reply. Returns true, and counts a decompression,
 * if the command should use compression_read(). A visit costs more than decompressing a short
 * string, so only a sample of such reads begins one. */
bool compression_visit_try_skip(const struct place *place);
/* Decompresses the value at the place, and begins its visit. */
void compression_visit_begin(const struct place *place);
/* A new or cold key has been given a string, and the heap had this size before. In a full cache,
 * that begins a visit without a copy: the sweep would pass many compressed keys to find the
 * value. */
void compression_visit_written(const struct place *place, size_t heap_bytes_before);
/* Ends the oldest visit, which must exist. If `returns` is set, the value is compressed again
 * unless it is spared. Returns the work, in the unit of COMPRESSION_STEP_WORK. Never inside a
 * command. */
size_t compression_visit_end(struct store *store, bool returns);
/* Makes the oldest visit, which must exist, the newest if its value is costly, is still in use, and
 * cannot be spared. Returns whether it did. */
bool compression_visit_try_extend(struct store *store);

/* Ends excessive visits until they make up for added_bytes, and resets that field. Reads never wait
 * for memory, so they could otherwise exceed the limit without bound. */
void compression_visits_repay(struct store *store);

/* Whether a visit has lasted for COMPRESSION_VISIT_MS. */
bool compression_visit_is_due(const struct store *store);
/* Whether the visits exceed their fraction of the store. They have none while the option is off. */
bool compression_visits_are_excessive(const struct store *store);

#endif
