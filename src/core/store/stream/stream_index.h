/* Index: a sorted set of pointers, for a stream's groups, consumers and producers. Applications
 * that generate names accumulate millions of them, so every operation takes logarithmic time.
 *
 * An index is a sequence (base/structures/sequence.h) whose elements are the pointers. Use the
 * sequence's own count, and sequence_hold() for a snapshot. If the kind has `hold` and `release`,
 * the index owns one reference to each object.
 *
 * Thread: the store's.
 */
#ifndef TARN_STORE_STREAM_INDEX_H
#define TARN_STORE_STREAM_INDEX_H

#include "base/structures/sequence.h"

#include <string.h>

/* The limit for a stream's groups, its producers, and each group's consumers. */
#define STREAM_NAMES_MAX ((uint32_t)1 << 30)

/* The limits of versions before 0.4.0. A stream that exceeds one is called extended. */
#define STREAM_LEGACY_GROUPS_MAX ((uint32_t)1 << 18)
#define STREAM_LEGACY_CONSUMERS_MAX ((uint32_t)1 << 20)
#define STREAM_LEGACY_PRODUCERS_MAX ((uint32_t)1 << 20)

/* The initializers that the sequence_kind of every index has. */
#define STREAM_INDEX_LAYOUT .leaf_bytes = 126 * sizeof(void *), .element_bytes = sizeof(void *)

/* The kind of an index that does not own its objects. */
extern const struct sequence_kind stream_index_plain_kind;

/* Returns the pointer in an element of the sequence. */
static inline void *stream_index_object(struct span element) {
    void *object;
    memcpy((void *)&object, element.bytes, sizeof(object));
    return object;
}

/* Overwrites the pointer in an element, because compaction has moved the object. */
static inline void stream_index_store(char *element, const void *object) {
    memcpy(element, (const void *)&object, sizeof(object));
}

/* Returns the object at a position below the count. */
void *stream_index_at(const struct sequence *index, uint64_t position);

/* Returns the object with this key, or NULL. Sets *position to where it is, or would be inserted.
 * `compare` is positive if the key sorts after the element. */
void *stream_index_find(const struct sequence *index,
                        int (*compare)(const void *key, struct span element), const void *key,
                        uint64_t *position);

/* Inserts the object. An owning index takes over the caller's reference. */
void stream_index_insert(struct sequence *index, struct sequence_context *context,
                         uint64_t position, void *object);

/* Replaces a pointer without releasing the old object. Afterwards no snapshot shares the pointer's
 * leaf, so the old object's reference count includes the snapshots. */
void stream_index_replace(struct sequence *index, struct sequence_context *context,
                          uint64_t position, void *object);

/* Estimates the memory of the index and its objects from `samples` of them; 0 means all. */
size_t stream_index_memory_bytes(const struct sequence *index, size_t samples,
                                 size_t (*bytes_of)(const void *object, size_t samples));

#endif
