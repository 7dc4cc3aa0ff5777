/* List pack: many small strings in one run of bytes, for small hashes, lists, sets
 * and sorted sets.
 *
 * The format is that of Redis' listpacks, byte for byte (so that DUMP and RDB files carry it as it
 * is):
 *
 *   OFFSET  SIZE  MEANING
 *   0       4     total bytes, little endian, header and end included
 *   4       2     number of elements, little endian; 65535: unknown, count by walking
 *   6       ...   elements: encoding + content, then the element's length backwards (1-5 bytes)
 *   last    1     0xFF
 *
 * The functions never own memory: they work on bytes[0..size) of the caller. A change is planned
 * first (listpack_element_bytes() and listpack_stored_bytes() give what it adds and
 * removes), then done in place in a run
 * that the caller made large enough: so a pack can live inside an entry. Walking positions are
 * offsets; LISTPACK_END is "no more". A pack that came from outside is checked whole by
 * listpack_is_valid() before anything else touches it.
 *
 * Source: antirez' listpack specification.
 */
#ifndef TARN_STRUCTURES_LISTPACK_H
#define TARN_STRUCTURES_LISTPACK_H

#include "base/buffer.h"
#include "base/span.h"

#include <stdint.h>

#define LISTPACK_EMPTY_BYTES ((size_t)7)
#define LISTPACK_END ((size_t)0)
#define LISTPACK_NUMBER_TEXT_MAX 21
/* An empty pack. */
#define LISTPACK_EMPTY_SPAN SPAN_LITERAL("\x07\0\0\0\0\0\xff")

/* Writes an empty pack of LISTPACK_EMPTY_BYTES bytes. */
void listpack_init(unsigned char *pack);
size_t listpack_bytes(const unsigned char *pack);
size_t listpack_count(const unsigned char *pack);

/* Walking, from front or back. */
size_t listpack_first(const unsigned char *pack);
size_t listpack_last(const unsigned char *pack);
size_t listpack_next(const unsigned char *pack, size_t position);
size_t listpack_previous(const unsigned char *pack, size_t position);
/* Element by number from the front, or from the back for negative ones (-1 is the last). */
size_t listpack_seek(const unsigned char *pack, int64_t index);

/* The element's text. That of a number is written to scratch[LISTPACK_NUMBER_TEXT_MAX]. */
struct span listpack_text(const unsigned char *pack, size_t position, char *scratch);
/* True if the element is kept as a number; *number is it. */
bool listpack_integer(const unsigned char *pack, size_t position, int64_t *number);
/* The same, and if it is a number, advances *position to the next element. */
bool listpack_take_integer(const unsigned char *pack, size_t *position, int64_t *number);
/* The first element from position on whose text is `text`, looking at every (skip + 1)th only. */
size_t listpack_find(const unsigned char *pack, size_t position, struct span text, uint32_t skip);
/* Two of these elements are alike: each (skip + 1)th. */
bool listpack_has_twins(const unsigned char *pack, uint32_t skip);

/* Bytes that an element of this text takes in a pack. */
size_t listpack_element_bytes(struct span text);
/* Bytes that the element at position takes. */
size_t listpack_stored_bytes(const unsigned char *pack, size_t position);

/* Puts text before the element at position (LISTPACK_END: behind the last). The run has room for
 * listpack_element_bytes(text) more. Answers the new element's position. `text` must not point into
 * the pack. */
size_t listpack_insert(unsigned char *pack, size_t position, struct span text);
/* Puts text in the place of the element; room for the growth must be there. */
void listpack_replace(unsigned char *pack, size_t position, struct span text);
/* Removes count elements from position on. Answers the position that follows, or LISTPACK_END. */
size_t listpack_delete(unsigned char *pack, size_t position, size_t count);

/* ---- writing a whole pack ---- */

/* Appends elements faster than listpack_insert(). `bytes` is BUFFER_EMPTY at first, and the caller
 * frees it. A writer can be opened again for another pack. */
struct listpack_writer {
    struct buffer bytes;
    size_t count;
};

void listpack_writer_open(struct listpack_writer *writer);
void listpack_writer_add(struct listpack_writer *writer, struct span text);
void listpack_writer_add_number(struct listpack_writer *writer, int64_t number);
/* Returns the pack, which is in the writer's buffer. */
struct span listpack_writer_finish(struct listpack_writer *writer);

/* ---- bodies ----
 * A body is an element without the size behind it. A run of bodies can only be read forwards.
 * listpack_text() reads a body, too. */

/* Bytes of the body of this text, and that body. */
size_t listpack_body_bytes(struct span text);
void listpack_body_write(unsigned char *place, struct span text);
/* Bytes of the first `count` bodies of a run. */
size_t listpack_bodies_bytes(const unsigned char *bodies, size_t count);

/* A pack of pairs (name, value, name, value) can be kept in two parts: a pack of its names, and the
 * bodies of its values. */

/* True if the pairs have these names and no others, in the same order and encoding. */
bool listpack_has_names(const unsigned char *pairs, const unsigned char *names);
/* Writes the bodies of the values, and answers their bytes. They may overwrite the pack, from its
 * first element on. */
size_t listpack_take_values(const unsigned char *pairs, unsigned char *values);
/* Bytes of the pack of pairs, and that pack. There are fewer than 32768 names. */
size_t listpack_joined_bytes(const unsigned char *names, const unsigned char *values);
void listpack_join(unsigned char *pairs, const unsigned char *names, const unsigned char *values);

/* True if bytes[0..size) is a well-formed pack, every length checked. */
bool listpack_is_valid(const unsigned char *bytes, size_t size);

#endif
