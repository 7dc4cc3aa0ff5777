/* Cold codec: which values can go to disk, and their bytes there. The bytes are those of the value
 * in an image's record (core/store/image/image.h):
 *
 *   KIND OF THE ENTRY    BYTES
 *   string               the string
 *   pack                 the pack. A shaped hash goes as a list pack
 *   large collection     per element: length + 1, name, length, value; then 0
 *
 * A decoded value has the form that it had before, whatever the limits of packs are by then.
 * One thread: the store's.
 */
#ifndef TARN_STORE_COLD_CODEC_H
#define TARN_STORE_COLD_CODEC_H

#include "base/buffer.h"
#include "core/store/store.h"

/* A worker encodes and decodes a value at once, so larger collections stay in memory. */
#define COLD_ELEMENTS_MAX 4096
#define COLD_COLLECTION_BYTES_MAX ((size_t)256 * 1024)
#define COLD_DOCUMENT_BYTES_MAX ((size_t)8 * 1024 * 1024)

/* The bytes of a warm value's content, or 0 if the value has to stay in memory. */
size_t cold_codec_bytes(const struct entry *entry);
/* Returns a locator that has only the kind and the number of elements of a warm value. */
struct cold_locator cold_codec_describe(const struct entry *entry);
/* Encodes a value that need not stay. The bytes lie in the entry, or are appended to `scratch`,
 * which must be empty. */
struct span cold_codec_encode(const struct entry *entry, struct buffer *scratch);
/* Makes a warm entry from a cold one and its value's bytes. No table holds the new entry. */
struct entry *cold_codec_decode(struct store *store, const struct entry *cold, struct span value);

#endif
