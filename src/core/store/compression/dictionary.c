#include "core/store/compression/dictionary.h"

#include "base/assertion.h"
#include "base/memory.h"

#include <lz4.h>

#define SAMPLE_BYTES_MAX (DICTIONARY_BYTES / 8)
/* Small values gain little from a dictionary that exceeds both of these limits. */
#define ENOUGH_SAMPLES 96
#define ENOUGH_BYTES (DICTIONARY_BYTES / 4)
/* The work space is as large as this many average samples. */
#define WORK_SAMPLES 2

struct dictionary_index {
    LZ4_stream_t stream;
    char *work;
    size_t work_bytes;
};

struct span dictionary_sample_of(struct span value) {
    return span_of(value.bytes, value.length < SAMPLE_BYTES_MAX ? value.length : SAMPLE_BYTES_MAX);
}

void dictionary_add(struct dictionary *dictionary, struct span value) {
    ASSERT(dictionary->references == 0);
    const size_t wanted = dictionary->length + dictionary_sample_of(value).length;
    const size_t length = wanted < DICTIONARY_BYTES ? wanted : DICTIONARY_BYTES;
    dictionary->samples++;
    dictionary->capacity = memory_class_bytes(length + length / dictionary->samples * WORK_SAMPLES);
    dictionary->bytes = memory_realloc(dictionary->bytes, dictionary->capacity);
    memcpy(dictionary->bytes + dictionary->length, value.bytes, length - dictionary->length);
    dictionary->length = length;
}

bool dictionary_is_full(const struct dictionary *dictionary) {
    return dictionary->length >=
           (dictionary->samples >= ENOUGH_SAMPLES ? ENOUGH_BYTES : DICTIONARY_BYTES);
}

void dictionary_clear(struct dictionary *dictionary) {
    memory_free(dictionary->bytes);
    *dictionary = (struct dictionary){0};
}

struct dictionary_index *dictionary_index_new(const struct dictionary *dictionary) {
    struct dictionary_index *index = memory_alloc(sizeof(*index));
    LZ4_initStream(&index->stream, sizeof(index->stream));
    LZ4_loadDict(&index->stream, dictionary->bytes, (int)dictionary->length);
    index->work = dictionary->bytes == NULL ? NULL : dictionary->bytes + dictionary->length;
    index->work_bytes = dictionary->capacity - dictionary->length;
    return index;
}

/* Compression changes the stream, so it works on a copy: the shared library of LZ4 1.9 lacks
 * LZ4_attach_dictionary(). */
size_t dictionary_compress(const struct dictionary_index *index, struct span value,
                           struct buffer *target) {
    LZ4_stream_t stream;
    memcpy(&stream, &index->stream, sizeof(stream));
    if (value.length < index->work_bytes) {
        value.bytes = memcpy(index->work, value.bytes, value.length);
    }
    const int bound = LZ4_compressBound((int)value.length);
    const int length = LZ4_compress_fast_continue(
        &stream, value.bytes, buffer_reserve(target, (size_t)bound), (int)value.length, bound, 1);
    ASSERT(length > 0);
    return (size_t)length;
}

void dictionary_decompress(const struct dictionary *dictionary, struct span compressed,
                           char *target, size_t length) {
    ASSERT(dictionary->references > 0);
    const size_t work_bytes = dictionary->capacity - dictionary->length;
    const bool fits = length < work_bytes;
    char *output = fits ? dictionary->bytes + dictionary->length : target;
    const int written = LZ4_decompress_safe_usingDict(
        compressed.bytes, output, (int)compressed.length, (int)(fits ? work_bytes : length),
        dictionary->bytes, (int)dictionary->length);
    ASSERT(written == (int)length);
    if (fits) {
        memcpy(target, output, length);
    }
}
