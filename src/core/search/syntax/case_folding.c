#include "core/search/syntax/case_folding.h"

#include <utf8proc.h>

#define CHARACTER_BYTES_MAX 4
#define FINAL_SIGMA 0x3c2
#define SIGMA 0x3c3

static bool is_ascii(char byte) {
    return (unsigned char)byte < 0x80;
}

static bool is_upper(char byte) {
    return byte >= 'A' && byte <= 'Z';
}

/* Appends the first character of `text`, and returns its length in `text`. */
static size_t fold_character(struct buffer *target, struct span text) {
    utf8proc_int32_t character;
    const utf8proc_ssize_t length = utf8proc_iterate((const utf8proc_uint8_t *)text.bytes,
                                                     (utf8proc_ssize_t)text.length, &character);
    if (length <= 0) {
        buffer_append_byte(target, text.bytes[0]);
        return 1;
    }
    /* The capital sigma has two lowercase forms. */
    character = character == FINAL_SIGMA ? SIGMA : utf8proc_tolower(character);
    utf8proc_uint8_t *place = (utf8proc_uint8_t *)buffer_reserve(target, CHARACTER_BYTES_MAX);
    buffer_commit(target, (size_t)utf8proc_encode_char(character, place));
    return (size_t)length;
}

void case_fold_append(struct buffer *target, struct span text) {
    for (size_t at = 0; at < text.length;) {
        const char byte = text.bytes[at];
        if (is_ascii(byte)) {
            buffer_append_byte(target, (char)(is_upper(byte) ? byte - 'A' + 'a' : byte));
            at++;
        } else {
            at += fold_character(target, span_of(text.bytes + at, text.length - at));
        }
    }
}

struct span case_fold(struct buffer *scratch, struct span text) {
    size_t same = 0;
    while (same < text.length && is_ascii(text.bytes[same]) && !is_upper(text.bytes[same])) {
        same++;
    }
    if (same == text.length) {
        return text;
    }
    buffer_clear(scratch);
    buffer_append(scratch, text.bytes, same);
    case_fold_append(scratch, span_of(text.bytes + same, text.length - same));
    return buffer_span(scratch);
}
