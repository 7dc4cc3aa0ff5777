#include "core/store/stream/stream_index.h"

/* Groups and consumers differ widely in size, so a few samples would not represent them. */
#define SAMPLES_MIN 256

const struct sequence_kind stream_index_plain_kind = {STREAM_INDEX_LAYOUT};

void *stream_index_at(const struct sequence *index, uint64_t position) {
    return stream_index_object(sequence_get(index, &stream_index_plain_kind, position).bytes);
}

/* Implements stream_index_find() for an index with a single leaf, which is the usual case. */
static void *find_in_leaf(struct sequence_rest leaf,
                          int (*compare)(const void *key, struct span element), const void *key,
                          uint64_t *position) {
    uint64_t low = 0;
    uint64_t high = leaf.count;
    while (low < high) {
        const uint64_t middle = (low + high) / 2;
        const struct span element = span_of(leaf.bytes + middle * sizeof(void *), sizeof(void *));
        const int order = compare(key, element);
        if (order == 0) {
            *position = middle;
            return stream_index_object(element);
        }
        if (order > 0) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    *position = low;
    return NULL;
}

void *stream_index_find(const struct sequence *index,
                        int (*compare)(const void *key, struct span element), const void *key,
                        uint64_t *position) {
    if (index->count > 0) {
        const struct sequence_rest leaf = sequence_read_rest(index, &stream_index_plain_kind, 0);
        if (leaf.count == index->count) {
            return find_in_leaf(leaf, compare, key, position);
        }
    }
    const struct sequence_sought sought = {.compare = compare, .context = key};
    return sequence_find_equal(index, &stream_index_plain_kind, &sought, position)
               ? stream_index_at(index, *position)
               : NULL;
}

void stream_index_insert(struct sequence *index, struct sequence_context *context,
                         uint64_t position, void *object) {
    const struct span bytes = span_of((const char *)&object, sizeof(object));
    sequence_insert(index, context, position, &(struct sequence_element){.bytes = bytes});
}

void stream_index_replace(struct sequence *index, struct sequence_context *context,
                          uint64_t position, void *object) {
    const struct span bytes = span_of((const char *)&object, sizeof(object));
    sequence_replace(index, context, position, &(struct sequence_element){.bytes = bytes});
}

size_t stream_index_memory_bytes(const struct sequence *index, size_t samples,
                                 size_t (*bytes_of)(const void *object, size_t samples)) {
    const uint64_t wanted = samples > SAMPLES_MIN ? samples : SAMPLES_MIN;
    const uint64_t count = samples == 0 || index->count < wanted ? index->count : wanted;
    if (count == 0) {
        return 0;
    }
    size_t bytes = 0;
    for (uint64_t i = 0; i < count; i++) {
        bytes += bytes_of(stream_index_at(index, i * index->count / count), samples);
    }
    return index->count * sizeof(void *) +
           (size_t)((double)bytes * ((double)index->count / (double)count));
}
