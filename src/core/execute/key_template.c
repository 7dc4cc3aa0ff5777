#include "core/execute/key_template.h"

#include "base/buffer.h"
#include "base/numbers.h"
#include "core/store/slot.h"

/* ---- building ---- */

/* Appends encoded bytes if they fit, and if nothing unknown precedes them. */
static void append(struct key_template *template, struct span bytes) {
    template->has_unknown_rest |= bytes.length > KEY_TEMPLATE_BYTES - template->length;
    if (!template->has_unknown_rest) {
        memcpy(template->bytes + template->length, bytes.bytes, bytes.length);
        template->length = (uint8_t)(template->length + bytes.length);
    }
}

void key_template_add_text(struct key_template *template, struct span text) {
    for (size_t i = 0; i < text.length && !template->has_unknown_rest; i++) {
        template->has_unknown_rest = (unsigned char)text.bytes[i] < ' ' || text.bytes[i] == '\\';
        append(template, span_of(&text.bytes[i], 1));
    }
}

void key_template_add_element(struct key_template *template, enum script_table table,
                              uint64_t index) {
    const unsigned char bytes[] = {(unsigned char)table, (unsigned char)(index - 1)};
    template->has_unknown_rest |= index == 0 || index > UINT8_MAX;
    append(template, span_of(bytes, sizeof(bytes)));
}

void key_template_add(struct key_template *template, const struct key_template *other) {
    append(template, span_of(other->bytes, other->length));
    template->has_unknown_rest |= other->has_unknown_rest;
}

/* ---- evaluating ---- */

/* Appends the known part of the key. Returns false if the run lacks one of its elements. Sets
 * *is_optional if an element is empty, which is how applications omit an optional key. */
[[nodiscard]] static bool expand(const struct key_template *template,
                                 const struct script_arguments *arguments, struct buffer *name,
                                 bool *is_optional) {
    for (size_t i = 0; i < template->length; i++) {
        const bool is_key = template->bytes[i] == SCRIPT_TABLE_KEYS;
        if (!is_key && template->bytes[i] != SCRIPT_TABLE_ARGV) {
            buffer_append(name, &template->bytes[i], 1);
            continue;
        }
        const uint8_t index = (uint8_t) template->bytes[++i];
        if (index >= (is_key ? arguments->keys_count : arguments->args_count)) {
            return false;
        }
        const struct span element = is_key ? arguments->keys[index] : arguments->args[index];
        *is_optional |= element.length == 0;
        buffer_append_span(name, element);
    }
    return true;
}

/* Whether the text contains the key between braces. */
static bool contains_as_tag(struct span text, struct span key) {
    for (size_t i = 0; i + key.length + 2 <= text.length; i++) {
        if (text.bytes[i] == '{' && text.bytes[i + key.length + 1] == '}' &&
            span_equal(span_of(text.bytes + i + 1, key.length), key)) {
            return true;
        }
    }
    return false;
}

/* Whether a name that begins with this prefix, which has no hash tag, may end up in the slot of the
 * declared keys: by becoming one of them, or by getting their tag from an argument. */
static bool may_reach_slot(struct span prefix, const struct script_arguments *arguments) {
    bool may_reach = memchr(prefix.bytes, '{', prefix.length) != nullptr;
    for (uint32_t i = 0; i < arguments->keys_count && !may_reach; i++) {
        const struct span key = arguments->keys[i];
        may_reach =
            slot_key_has_tag(key) || (key.length > prefix.length && span_starts_with(key, prefix));
    }
    for (uint32_t i = 0; i < arguments->args_count && !may_reach; i++) {
        may_reach = contains_as_tag(arguments->args[i], arguments->keys[0]);
    }
    return may_reach;
}

/* As key_template_place(), given the known part of the key. */
static enum key_place place_of_name(struct span name, bool has_unknown_rest,
                                    const struct script_arguments *arguments, bool builds_tags) {
    int64_t number = 0;
    if (name.length == 0) {
        return KEY_PLACE_UNKNOWN;
    }
    if (has_unknown_rest && !slot_key_has_tag(name)) {
        return builds_tags || may_reach_slot(name, arguments) ? KEY_PLACE_UNKNOWN
                                                              : KEY_PLACE_OUTSIDE;
    }
    if (slot_of_key(name) == slot_of_key(arguments->keys[0])) {
        return KEY_PLACE_INSIDE;
    }
    /* Applications pass a number, like an empty string, in place of an optional key. */
    return number_parse(name, &number) ? KEY_PLACE_UNKNOWN : KEY_PLACE_OUTSIDE;
}

enum key_place key_template_place(const struct key_template *template,
                                  const struct script_arguments *arguments, bool builds_tags) {
    struct buffer name = BUFFER_EMPTY;
    bool is_optional = false;
    const enum key_place place =
        arguments->keys_count > 0 && expand(template, arguments, &name, &is_optional)
            ? place_of_name(buffer_span(&name), template->has_unknown_rest, arguments, builds_tags)
            : KEY_PLACE_UNKNOWN;
    buffer_free(&name);
    return place == KEY_PLACE_OUTSIDE && is_optional ? KEY_PLACE_UNKNOWN : place;
}
