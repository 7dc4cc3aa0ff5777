#include "node/server/page/json.h"

#include "base/hex.h"
#include "base/numbers.h"

static void begin_value(struct buffer *out, const char *name) {
    if (out->length > 0 && strchr("{[\n", out->bytes[out->length - 1]) == NULL) {
        buffer_append_byte(out, ',');
    }
    if (name != NULL) {
        buffer_append_byte(out, '"');
        buffer_append_string(out, name);
        buffer_append_string(out, "\":");
    }
}

void json_open(struct buffer *out, const char *name, char bracket) {
    begin_value(out, name);
    buffer_append_byte(out, bracket);
}

void json_close(struct buffer *out, char bracket) {
    buffer_append_byte(out, bracket);
}

void json_number(struct buffer *out, const char *name, uint64_t number) {
    begin_value(out, name);
    buffer_commit(out, number_format_unsigned(buffer_reserve(out, NUMBER_TEXT_BYTES_MAX), number));
}

void json_bool(struct buffer *out, const char *name, bool value) {
    begin_value(out, name);
    buffer_append_string(out, value ? "true" : "false");
}

void json_bytes(struct buffer *out, const char *name, struct span bytes) {
    begin_value(out, name);
    buffer_append_byte(out, '"');
    for (size_t i = 0; i < bytes.length; i++) {
        const unsigned char byte = (unsigned char)bytes.bytes[i];
        if (byte >= ' ' && byte <= '~' && byte != '"' && byte != '\\') {
            buffer_append_byte(out, (char)byte);
        } else {
            buffer_append_string(out, "\\u00");
            hex_write(buffer_reserve(out, 2), &byte, 1);
            buffer_commit(out, 2);
        }
    }
    buffer_append_byte(out, '"');
}

void json_text(struct buffer *out, const char *name, const char *text) {
    json_bytes(out, name, span_of_string(text));
}
