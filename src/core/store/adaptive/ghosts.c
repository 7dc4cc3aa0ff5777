#include "core/store/adaptive/ghosts.h"

#include "base/memory.h"

#define FINGERPRINTS (UINT16_MAX / USAGE_COUNTERS)

void ghosts_clear(struct ghosts *ghosts) {
    for (size_t i = 0; i < GHOST_SEGMENTS; i++) {
        memory_free(ghosts->segments[i].buckets);
        ghosts->segments[i] = (struct ghost_segment){0};
    }
    ghosts->size_bytes = 0;
}

void ghosts_set_limit(struct ghosts *ghosts, uint64_t count) {
    /* Rounding to a size class wastes no memory, and makes resizing rare. */
    const size_t bytes = memory_class_bytes((count / GHOST_SEGMENTS / GHOST_BUCKET_SIZE + 1) *
                                            sizeof(struct ghost_bucket));
    ghosts->segment_buckets_max = (uint32_t)(bytes / sizeof(struct ghost_bucket));
    if (ghosts->size_bytes > 2 * bytes * GHOST_SEGMENTS) {
        ghosts_clear(ghosts);
    }
}

/* Returns a fingerprint above 0, from bits that select neither the segment nor the bucket. */
static uint32_t fingerprint_of(uint64_t identity) {
    return (uint32_t)identity / GHOST_SEGMENTS % FINGERPRINTS + 1;
}

static uint16_t *bucket_of(const struct ghost_segment *segment, uint64_t identity) {
    return segment->buckets[(identity >> 32) * segment->bucket_count >> 32].ghosts;
}

/* Resizes a segment. Ghosts cannot be rehashed, so each new bucket copies the old bucket that
 * covered the middle of its hash range. Most ghosts remain reachable. */
static void resize(struct ghosts *ghosts, struct ghost_segment *segment, uint32_t count) {
    struct ghost_bucket *buckets = memory_alloc_zeroed(count * sizeof(*buckets));
    for (uint64_t i = 0; i < count && segment->buckets != NULL; i++) {
        buckets[i] = segment->buckets[(2 * i + 1) * segment->bucket_count / count / 2];
    }
    ghosts->size_bytes += count * sizeof(*buckets);
    ghosts->size_bytes -= segment->bucket_count * sizeof(*buckets);
    memory_free(segment->buckets);
    segment->buckets = buckets;
    segment->bucket_count = count;
}

/* Doubles a segment up to the limit, or shrinks it if it is clearly above the limit. */
static void review_size(struct ghosts *ghosts, struct ghost_segment *segment) {
    const uint32_t max = ghosts->segment_buckets_max;
    const uint32_t count = segment->bucket_count;
    if (count == 0) {
        resize(ghosts, segment, 1);
    } else if (count < max || count > max + max / 4 + 1) {
        resize(ghosts, segment, 2 * count < max ? 2 * count : max);
    }
    segment->additions = 0;
}

void ghosts_prefetch(const struct ghosts *ghosts, uint64_t identity) {
    const struct ghost_segment *segment = &ghosts->segments[identity % GHOST_SEGMENTS];
    if (segment->buckets != NULL) {
        __builtin_prefetch(bucket_of(segment, identity));
    }
}

void ghosts_add(struct ghosts *ghosts, uint64_t identity, uint32_t counter) {
    ASSERT(ghosts->segment_buckets_max > 0);
    struct ghost_segment *segment = &ghosts->segments[identity % GHOST_SEGMENTS];
    if (++segment->additions > segment->bucket_count) {
        review_size(ghosts, segment);
    }
    uint16_t *bucket = bucket_of(segment, identity);
    memmove(bucket + 1, bucket, (GHOST_BUCKET_SIZE - 1) * sizeof(*bucket));
    bucket[0] = (uint16_t)(fingerprint_of(identity) * USAGE_COUNTERS + counter);
}

bool ghosts_take(struct ghosts *ghosts, uint64_t identity, uint32_t *counter) {
    const struct ghost_segment *segment = &ghosts->segments[identity % GHOST_SEGMENTS];
    if (segment->buckets == NULL) {
        return false;
    }
    uint16_t *bucket = bucket_of(segment, identity);
    for (size_t i = 0; i < GHOST_BUCKET_SIZE; i++) {
        if (bucket[i] / USAGE_COUNTERS == fingerprint_of(identity)) {
            *counter = bucket[i] % USAGE_COUNTERS;
            memmove(bucket + i, bucket + i + 1, (GHOST_BUCKET_SIZE - 1 - i) * sizeof(*bucket));
            bucket[GHOST_BUCKET_SIZE - 1] = 0;
            return true;
        }
    }
    return false;
}
