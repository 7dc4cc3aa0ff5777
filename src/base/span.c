#include "base/span.h"

int span_compare(struct span a, struct span b) {
    size_t common = a.length < b.length ? a.length : b.length;
    int order = common == 0 ? 0 : memcmp(a.bytes, b.bytes, common);
    if (order != 0) {
        return order;
    }
    return a.length < b.length ? -1 : a.length > b.length;
}

static unsigned char byte_lower(char byte) {
    return (unsigned char)(byte >= 'A' && byte <= 'Z' ? byte - 'A' + 'a' : byte);
}

/* Not strncasecmp, which would stop at a zero byte and ask the locale. */
bool span_equal_nocase(struct span a, struct span b) {
    if (a.length != b.length) {
        return false;
    }
    for (size_t i = 0; i < a.length; i++) {
        if (byte_lower(a.bytes[i]) != byte_lower(b.bytes[i])) {
            return false;
        }
    }
    return true;
}

bool span_is(struct span a, const char *word) {
    return span_equal_nocase(a, span_of_string(word));
}

bool span_take_until(struct span *rest, char separator, struct span *piece) {
    const char *found = rest->length == 0 ? NULL : memchr(rest->bytes, separator, rest->length);
    if (found == NULL) {
        return false;
    }
    *piece = span_of(rest->bytes, (size_t)(found - rest->bytes));
    *rest = span_of(found + 1, rest->length - piece->length - 1);
    return true;
}

bool span_take_line(struct span *rest, struct span *line) {
    if (!span_take_until(rest, '\n', line)) {
        return false;
    }
    line->length -= line->length != 0 && line->bytes[line->length - 1] == '\r';
    return true;
}
