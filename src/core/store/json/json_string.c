#include "core/store/json/json_string.h"

#include "base/hex.h"

#define SURROGATE_HIGH 0xd800
#define SURROGATE_LOW 0xdc00
#define SURROGATE_END 0xe000
#define CODE_MAX 0x10ffff

/* The letters behind a backslash, and the bytes that they stand for. */
static const char escape_letters[] = "\"\\bfnrt/";
static const char escaped_bytes[] = "\"\\\b\f\n\r\t/";
/* The first code point that takes so many bytes in UTF-8. */
static const uint32_t first_codes[] = {[2] = 0x80, [3] = 0x800, [4] = 0x10000};

static void advance(struct span *text, size_t count) {
    *text = span_of(text->bytes + count, text->length - count);
}

static bool is_continuation(char byte) {
    return ((unsigned char)byte & 0xc0) == 0x80;
}

static bool is_surrogate(uint32_t code) {
    return code >= SURROGATE_HIGH && code < SURROGATE_END;
}

/* Takes \uXXXX. */
static bool take_unit(struct span *text, uint32_t *unit) {
    if (text->length < JSON_CHARACTER_BYTES_MAX || memcmp(text->bytes, "\\u", 2) != 0) {
        return false;
    }
    *unit = 0;
    for (size_t i = 2; i < JSON_CHARACTER_BYTES_MAX; i++) {
        const int digit = hex_digit(text->bytes[i]);
        if (digit < 0) {
            return false;
        }
        *unit = *unit << 4 | (uint32_t)digit;
    }
    advance(text, JSON_CHARACTER_BYTES_MAX);
    return true;
}

static const char *take_escape(struct span *text, uint32_t *code) {
    const char *letter = text->length < 2
                             ? NULL
                             : memchr(escape_letters, text->bytes[1], sizeof(escape_letters) - 1);
    if (letter != NULL) {
        *code = (unsigned char)escaped_bytes[letter - escape_letters];
        advance(text, 2);
        return NULL;
    }
    if (!take_unit(text, code)) {
        advance(text, 1);
        return "invalid escape";
    }
    if (is_surrogate(*code)) {
        uint32_t low;
        if (*code >= SURROGATE_LOW || !take_unit(text, &low) || low < SURROGATE_LOW ||
            low >= SURROGATE_END) {
            return "lone leading surrogate in hex escape";
        }
        *code = first_codes[4] + ((*code - SURROGATE_HIGH) << 10) + (low - SURROGATE_LOW);
    }
    return NULL;
}

/* Takes a character of two to four bytes, as RFC 3629 allows them. */
static bool take_multibyte(struct span *text, uint32_t *code) {
    const unsigned first = (unsigned char)text->bytes[0];
    const size_t length = first < 0xe0 ? 2 : first < 0xf0 ? 3 : 4;
    if (first < 0xc0 || first >= 0xf8 || text->length < length) {
        return false;
    }
    *code = first & (0x7fU >> length);
    for (size_t i = 1; i < length; i++) {
        if (!is_continuation(text->bytes[i])) {
            return false;
        }
        *code = *code << 6 | ((unsigned char)text->bytes[i] & 0x3fU);
    }
    if (*code < first_codes[length] || *code > CODE_MAX || is_surrogate(*code)) {
        return false;
    }
    advance(text, length);
    return true;
}

static char *write_escape(char *place, uint32_t code) {
    const char *known = memchr(escaped_bytes, (int)code, sizeof(escaped_bytes) - 1);
    *place++ = '\\';
    if (known != NULL) {
        *place++ = escape_letters[known - escaped_bytes];
        return place;
    }
    memcpy(place, code < 16 ? "u000" : "u001", 4);
    place[4] = "0123456789abcdef"[code % 16];
    return place + 5;
}

char *json_character_write(char *place, uint32_t code) {
    if (code < ' ' || code == '"' || code == '\\') {
        return write_escape(place, code);
    }
    if (code < first_codes[2]) {
        *place = (char)code;
        return place + 1;
    }
    const size_t length = code < first_codes[3] ? 2 : code < first_codes[4] ? 3 : 4;
    for (size_t i = length - 1; i > 0; i--, code >>= 6) {
        place[i] = (char)(0x80 | (code & 0x3f));
    }
    place[0] = (char)(0xff00U >> length | code);
    return place + length;
}

const char *json_character_take(struct span *text, char **out) {
    uint32_t code = (unsigned char)text->bytes[0];
    const char *error = NULL;
    if (code >= first_codes[2]) {
        error = take_multibyte(text, &code) ? NULL : "invalid UTF-8";
    } else if (code == '\\') {
        error = take_escape(text, &code);
    } else if (code < ' ') {
        error = "control character (\\u0000-\\u001F) found while parsing a string";
    } else {
        advance(text, 1);
    }
    if (error == NULL) {
        *out = json_character_write(*out, code);
    }
    return error;
}

/* Takes the bytes before the next escape. */
static struct span take_plain(struct span *stored) {
    const char *escape = stored->length == 0 ? NULL : memchr(stored->bytes, '\\', stored->length);
    const struct span plain =
        span_of(stored->bytes, escape == NULL ? stored->length : (size_t)(escape - stored->bytes));
    advance(stored, plain.length);
    return plain;
}

void json_string_decode(struct span stored, struct buffer *bytes) {
    buffer_append_span(bytes, take_plain(&stored));
    while (stored.length > 0) {
        uint32_t code = 0;
        take_escape(&stored, &code);
        buffer_append_byte(bytes, (char)code);
        buffer_append_span(bytes, take_plain(&stored));
    }
}

static size_t escape_bytes(const char *escape) {
    return escape[1] == 'u' ? JSON_CHARACTER_BYTES_MAX : 2;
}

size_t json_string_length(struct span stored) {
    size_t length = take_plain(&stored).length;
    while (stored.length > 0) {
        advance(&stored, escape_bytes(stored.bytes));
        length += 1 + take_plain(&stored).length;
    }
    return length;
}

struct span json_string_prefix(struct span stored, size_t bytes_max) {
    if (stored.length <= bytes_max) {
        return stored;
    }
    struct span rest = span_of(stored.bytes, bytes_max);
    take_plain(&rest);
    while (rest.length > 0 && escape_bytes(rest.bytes) <= rest.length) {
        advance(&rest, escape_bytes(rest.bytes));
        take_plain(&rest);
    }
    size_t length = bytes_max - rest.length;
    while (is_continuation(stored.bytes[length])) {
        length--;
    }
    return span_of(stored.bytes, length);
}
