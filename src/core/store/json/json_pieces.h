/* JSON pieces: a document as a run of bounded elements, for images, digests and moves
 * (core/store/type.h).
 *
 * A value with more than JSON_PIECE_BYTES of text first comes empty, and later pieces append its
 * content. So the pieces that have arrived are always a valid document:
 *
 *   {"id":7,"rows":[1,2,3,4],"end":true}      LEVEL  VALUE
 *                                             0      {}
 *                                             1      {"id":7,"rows":[]}
 *                                             2      [1,2]
 *                                             2      [3,4]
 *                                             1      {"end":true}
 *
 * An element's value is a pack. Its name is the level (1 byte) and the piece's position (4 bytes,
 * little endian). Level 0 sets the root, level 1 appends to the root, level 2 to the root's last
 * child, and so on. A position is an offset in the document's text.
 *
 * Pieces depend on the text alone, not on packs, trees or earlier changes. So equal documents have
 * equal digests, and the rules for cutting pieces are permanent.
 */
#ifndef TARN_STORE_JSON_PIECES_H
#define TARN_STORE_JSON_PIECES_H

#include "core/store/json/json_edit.h"
#include "core/store/type.h"

#define JSON_PIECE_BYTES ((size_t)32 * 1024)

/* Visits the piece at the position. Returns the next position, or 0 behind the last piece. */
uint64_t json_piece_visit(const struct entry *entry, uint64_t position, element_visit *visit,
                          void *context);
/* The same, but appends the piece's part of the document's text. */
uint64_t json_piece_print(const struct entry *entry, uint64_t position, struct buffer *text);

bool json_piece_is_valid(struct span name, struct span value);
/* Sets kind and location of the edit that adds the valid piece with this name. The location is
 * written to the empty buffer. Returns false if the document, which may be NULL, lacks the
 * level. */
bool json_piece_locate(const struct entry *entry, struct span name, struct json_edit *edit,
                       struct buffer *location);

#endif
