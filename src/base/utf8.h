/* Validation of UTF-8, as RFC 3629 defines it. */
#ifndef TARN_BASE_UTF8_H
#define TARN_BASE_UTF8_H

#include "base/span.h"

/* Returns the length of the first character of a nonempty span, or 0 if it is invalid. The bounds
 * of the second byte exclude overlong forms, surrogates and numbers that are too large. */
static inline size_t utf8_character_length(struct span span) {
    const unsigned char *text = (const unsigned char *)span.bytes;
    const unsigned char first = text[0];
    if (first < 0x80) {
        return 1;
    }
    const size_t count = first >= 0xf0 ? 4 : first >= 0xe0 ? 3 : 2;
    const unsigned char min = first == 0xe0 ? 0xa0 : first == 0xf0 ? 0x90 : 0x80;
    const unsigned char max = first == 0xed ? 0x9f : first == 0xf4 ? 0x8f : 0xbf;
    if (first < 0xc2 || first > 0xf4 || count > span.length || text[1] < min || text[1] > max) {
        return 0;
    }
    for (size_t i = 2; i < count; i++) {
        if ((text[i] & 0xc0) != 0x80) {
            return 0;
        }
    }
    return count;
}

#endif
