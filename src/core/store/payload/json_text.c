#include "core/store/payload/json_text.h"

#include "core/store/json/json_string.h"

#include <math.h>

bool json_text_wants_name(const struct json_text *text) {
    return text->depth > 0 && text->levels[text->depth - 1].is_object &&
           text->levels[text->depth - 1].items_left % 2 == 0;
}

bool json_text_is_whole(const struct json_text *text) {
    return text->depth == 0 && text->bytes.length > 0;
}

/* Closes the arrays and objects that the last item has filled, and writes the next separator. */
static bool end_item(struct json_text *text) {
    for (; text->depth > 0; text->depth--) {
        struct json_text_level *level = &text->levels[text->depth - 1];
        const bool was_name = json_text_wants_name(text);
        if (--level->items_left > 0) {
            buffer_append_byte(&text->bytes, was_name ? ':' : ',');
            break;
        }
        buffer_append_byte(&text->bytes, level->is_object ? '}' : ']');
    }
    return text->bytes.length <= JSON_TEXT_BYTES_MAX;
}

static bool write_value(struct json_text *text, struct span value) {
    buffer_append_span(&text->bytes, value);
    return value.length > 0 && !json_text_wants_name(text) && end_item(text);
}

bool json_text_word(struct json_text *text, const char *word) {
    return write_value(text, span_of_string(word));
}

bool json_text_open(struct json_text *text, bool is_object, uint64_t count) {
    if (text->depth == JSON_DEPTH_MAX || count > JSON_TEXT_BYTES_MAX / 2 ||
        json_text_wants_name(text)) {
        return false;
    }
    if (count == 0) {
        return json_text_word(text, is_object ? "{}" : "[]");
    }
    buffer_append_byte(&text->bytes, is_object ? '{' : '[');
    text->levels[text->depth++] = (struct json_text_level){
        .items_left = (uint32_t)(is_object ? 2 * count : count), .is_object = is_object};
    return true;
}

bool json_text_string(struct json_text *text, struct span unescaped) {
    struct buffer *bytes = &text->bytes;
    buffer_append_byte(bytes, '"');
    for (size_t i = 0; i < unescaped.length && bytes->length <= JSON_TEXT_BYTES_MAX; i++) {
        const unsigned char byte = (unsigned char)unescaped.bytes[i];
        if (byte < ' ' || byte == '"' || byte == '\\') {
            char *place = buffer_reserve(bytes, JSON_CHARACTER_BYTES_MAX);
            buffer_commit(bytes, (size_t)(json_character_write(place, byte) - place));
        } else {
            buffer_append_byte(bytes, (char)byte);
        }
    }
    buffer_append_byte(bytes, '"');
    return end_item(text);
}

static bool write_number(struct json_text *text, const struct json_number *number) {
    char digits[JSON_NUMBER_BYTES_MAX];
    return write_value(text, span_of(digits, json_number_write(digits, number)));
}

bool json_text_integer(struct json_text *text, json_integer number) {
    return write_number(text, &(struct json_number){.is_integer = true, .integer = number});
}

bool json_text_real(struct json_text *text, double number) {
    return isfinite(number) ? write_number(text, &(struct json_number){.real = number})
                            : json_text_word(text, "null");
}
