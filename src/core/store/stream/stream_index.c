#include "core/store/stream/stream_index.h"

/* Groups and consumers differ widely in size, so a few samples would not represent them. */
#define SAMPLES_MIN 256

const struct sequence_kind stream_index_plain_kind = {STREAM_INDEX_LAYOUT};

void *stream_index_at(const struct sequence *index, uint64_t position) {
    return stream_index_object(sequence_get(index, &stream_index_plain_kind, position).bytes);
}

void *stream_index_find(const struct sequence *index,
                        int (*compare)(const void *key, struct span element), const void *key,
                        uint64_t *position) {
    if (index->count == 1) { /* Most streams have one group. */
        const struct span only = sequence_get(index, &stream_index_plain_kind, 0).bytes;
        const int order = compare(key, only);
        *position = order > 0;
        return order == 0 ? stream_index_object(only) : NULL;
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
