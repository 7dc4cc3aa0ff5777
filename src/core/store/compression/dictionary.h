/* Dictionary: sampled values that LZ4 refers to when it compresses a similar value.
 *
 * LZ4 is faster if a value directly follows its dictionary in memory. So the samples are followed
 * by work space, which compression and decompression overwrite.
 *
 * A zeroed dictionary is empty. One thread at a time, even for a const dictionary.
 */
#ifndef TARN_STORE_DICTIONARY_H
#define TARN_STORE_DICTIONARY_H

#include "base/buffer.h"

#include <stdint.h>

/* LZ4 cannot refer further back. */
#define DICTIONARY_BYTES ((size_t)64 * 1024)

struct dictionary {
    char *bytes; /* NULL if the dictionary is empty */
    size_t length;
    size_t capacity; /* including the work space */
    size_t samples;
    uint64_t references; /* counted by dictionaries.h */
};

/* LZ4's hash table for one dictionary. */
struct dictionary_index;

/* Returns the part of a value that a dictionary takes. A long value contributes only its beginning,
 * so that the dictionary covers several values. */
struct span dictionary_sample_of(struct span value);
/* Adds a sample of the value, which invalidates the dictionary's indexes. */
void dictionary_add(struct dictionary *dictionary, struct span value);
/* Whether more samples would be useless. */
bool dictionary_is_full(const struct dictionary *dictionary);
/* Frees the samples, and leaves the dictionary empty. */
void dictionary_clear(struct dictionary *dictionary);

/* Returns an index, which the caller frees with memory_free(). It refers to the dictionary's bytes,
 * but not to the struct. */
struct dictionary_index *dictionary_index_new(const struct dictionary *dictionary);
/* Compresses the value into the free space of `target`, and returns the compressed length. The
 * caller commits the bytes if it needs them. */
size_t dictionary_compress(const struct dictionary_index *index, struct span value,
                           struct buffer *target);
/* Writes exactly `length` bytes, which must be the length of the original. */
void dictionary_decompress(const struct dictionary *dictionary, struct span compressed,
                           char *target, size_t length);

#endif
