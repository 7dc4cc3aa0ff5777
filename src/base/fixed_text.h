/* Builds a string in the caller's memory, and truncates what does not fit. Async-signal-safe. */
#ifndef TARN_BASE_FIXED_TEXT_H
#define TARN_BASE_FIXED_TEXT_H

#include "base/span.h"

#include <stdint.h>
#include <string.h>

/* Every append leaves a terminating zero, which `capacity` includes. */
struct fixed_text {
    char *bytes;
    size_t capacity;
    size_t length;
};

/* Returns how many more bytes fit. */
static inline size_t fixed_text_space(const struct fixed_text *text) {
    return text->capacity - 1 - text->length;
}

static inline void fixed_text_span(struct fixed_text *text, struct span span) {
    for (size_t i = 0; i < span.length && fixed_text_space(text) > 0; i++) {
        text->bytes[text->length++] = span.bytes[i];
    }
    text->bytes[text->length] = '\0';
}

static inline void fixed_text_string(struct fixed_text *text, const char *string) {
    fixed_text_span(text, span_of_string(string));
}

/* Appends a number in base 10 or 16, with leading zeros up to `width` digits. */
static inline void fixed_text_digits(struct fixed_text *text, uint64_t number, unsigned base,
                                     size_t width) {
    char digits[20];
    size_t start = sizeof(digits);
    do {
        digits[--start] = "0123456789abcdef"[number % base];
        number /= base;
    } while (start > 0 && (number != 0 || sizeof(digits) - start < width));
    fixed_text_span(text, span_of(digits + start, sizeof(digits) - start));
}

/* Appends the prefix and a decimal number. */
static inline void fixed_text_decimal(struct fixed_text *text, const char *prefix,
                                      uint64_t number) {
    fixed_text_string(text, prefix);
    fixed_text_digits(text, number, 10, 1);
}

/* Appends the prefix and at least two hexadecimal digits. */
static inline void fixed_text_hex(struct fixed_text *text, const char *prefix, uint64_t number) {
    fixed_text_string(text, prefix);
    fixed_text_digits(text, number, 16, 2);
}

#endif
