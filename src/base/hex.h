/* Hexadecimal digits, in which ids and digests are shown. */
#ifndef TARN_BASE_HEX_H
#define TARN_BASE_HEX_H

#include <stddef.h>

/* Writes two digits for each byte, and no zero behind them. */
static inline void hex_write(char *text, const unsigned char *bytes, size_t count) {
    static const char digits[] = "0123456789abcdef";
    for (size_t i = 0; i < count; i++) {
        text[2 * i] = digits[bytes[i] >> 4];
        text[2 * i + 1] = digits[bytes[i] & 15];
    }
}

/* The value of a digit in either case, or -1. */
static inline int hex_digit(char byte) {
    if (byte >= '0' && byte <= '9') {
        return byte - '0';
    }
    char lower = (char)(byte | 0x20);
    return lower >= 'a' && lower <= 'f' ? lower - 'a' + 10 : -1;
}

#endif
