/* An atom is the smallest part of a regular expression: a character, a class, an escape sequence or
 * an anchor. PCRE2 evaluates each atom, so case folding, Unicode properties and word boundaries are
 * the same for both matchers (json_patterns.h). Recent results are cached.
 *
 * Lifecycle: json_atom_new(), any number of json_atom_match(), json_atom_free(). One thread at a
 * time.
 */
#ifndef TARN_COMMANDS_JSON_PATTERN_ATOM_H
#define TARN_COMMANDS_JSON_PATTERN_ATOM_H

#include "base/buffer.h"

#define PCRE2_CODE_UNIT_WIDTH 8
#include <pcre2.h>

#define JSON_PATTERN_OPTIONS                                                                       \
    (PCRE2_UTF | PCRE2_UCP | PCRE2_DOLLAR_ENDONLY | PCRE2_NEVER_BACKSLASH_C)
#define JSON_ATOM_MISMATCH UINT32_MAX
#define JSON_ATOM_CACHE_BITS 9

enum json_atom_kind {
    JSON_ATOM_CHARACTER, /* matches exactly one character */
    JSON_ATOM_ANCHOR,    /* matches no character, and depends on the two adjacent ones */
    JSON_ATOM_SEQUENCE,  /* \R and \X */
};

struct json_atom {
    struct buffer source;
    uint32_t options;
    enum json_atom_kind kind;
    pcre2_code *code;
    bool knows_byte[UINT8_MAX + 1]; /* only for ASCII characters */
    bool matches_byte[UINT8_MAX + 1];
    uint64_t keys[1 << JSON_ATOM_CACHE_BITS]; /* 0: unused */
    bool results[1 << JSON_ATOM_CACHE_BITS];
};

/* The string that is searched. Positions count characters. */
struct json_subject {
    struct span text; /* valid UTF-8 */
    uint32_t length;
    uint32_t *offsets; /* the byte offset of each position, including the end */
    pcre2_match_data *match;
    int64_t work_left;
};

/* Compiles an atom with additional PCRE2 options. Returns NULL if it is invalid. */
struct json_atom *json_atom_new(struct span source, uint32_t options);
/* The part of json_atom_match() that is not inline. */
uint32_t json_atom_match_slowly(struct json_atom *atom, struct json_subject *subject,
                                uint32_t position);
/* Frees an atom. */
void json_atom_free(struct json_atom *atom);

/* Returns the position after the atom, or JSON_ATOM_MISMATCH. Charges each call of PCRE2 to the
 * subject. */
static inline uint32_t json_atom_match(struct json_atom *atom, struct json_subject *subject,
                                       uint32_t position) {
    if (position < subject->length) {
        const unsigned char byte = (unsigned char)subject->text.bytes[subject->offsets[position]];
        if (atom->knows_byte[byte]) {
            return atom->matches_byte[byte] ? position + 1 : JSON_ATOM_MISMATCH;
        }
    }
    return json_atom_match_slowly(atom, subject, position);
}

#endif
