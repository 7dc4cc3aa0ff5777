#include "core/commands/sort/sort_pattern.h"

#include "base/headroom.h"
#include "core/commands/hash/hash.h"
#include "core/commands/keyspace/keys.h"

/* Where the arrow is in front of a field's name; the length: there is none. */
static size_t find_arrow(struct span text) {
    for (size_t i = 0; i + 2 < text.length; i++) {
        if (memcmp(text.bytes + i, "->", 2) == 0) {
            return i;
        }
    }
    return text.length;
}

struct sort_pattern sort_pattern_parse(struct span text) {
    struct sort_pattern pattern = {.is_element = span_equal(text, span_of("#", 1))};
    const char *star = text.length == 0 ? NULL : memchr(text.bytes, '*', text.length);
    if (star == NULL) {
        return pattern;
    }
    size_t before = (size_t)(star - text.bytes);
    pattern.has_star = true;
    pattern.before = span_of(text.bytes, before);
    pattern.behind = span_of(star + 1, text.length - before - 1);
    size_t arrow = find_arrow(pattern.behind);
    if (arrow != pattern.behind.length) {
        pattern.field =
            span_of(pattern.behind.bytes + arrow + 2, pattern.behind.length - arrow - 2);
        pattern.behind.length = arrow;
    }
    return pattern;
}

bool sort_pattern_find_slot(const struct sort_pattern *pattern, uint16_t *slot) {
    *slot = slot_of_key(pattern->before);
    return slot_key_has_tag(pattern->before);
}

/* Reads a key that a pattern names. An expired key stays if its slot is pinned. Cold values stay in
 * memory until the command ends, so their memory is checked. */
static const struct entry *read_named_key(struct sort_reading *reading, struct span key) {
    struct call *call = reading->call;
    const struct heap *heap = &call_store(call, slot_of_key(key))->heap;
    const size_t before = heap->used_bytes;
    const bool keeps_expired = call->keeps_expired;
    call->keeps_expired = keeps_expired || keys_is_pinned(call, key);
    const struct entry *entry = call_read(call, key);
    call->keeps_expired = keeps_expired;
    reading->warmed_bytes += heap->used_bytes > before ? heap->used_bytes - before : 0;
    if (reading->warmed_bytes > HEADROOM_SMALL_BYTES && !call->is_of_primary) {
        reading->lacks_memory = !headroom_fits(reading->warmed_bytes);
        reading->warmed_bytes = 0;
    }
    return entry;
}

bool sort_pattern_read(struct sort_reading *reading, const struct sort_pattern *pattern,
                       struct span element, char *scratch, struct sort_value *value) {
    *value = (struct sort_value){.text = element};
    if (!pattern->has_star) {
        return pattern->is_element;
    }
    buffer_clear(&reading->key);
    buffer_append_span(&reading->key, pattern->before);
    buffer_append_span(&reading->key, element);
    buffer_append_span(&reading->key, pattern->behind);
    /* An unused buffer has a null address, which memchr() does not accept. */
    struct span key = reading->key.length == 0 ? span_of_string("") : buffer_span(&reading->key);
    const struct entry *entry = reading->lacks_memory ? NULL : read_named_key(reading, key);
    if (entry == NULL) {
        return false;
    }
    if (pattern->field.length != 0) {
        struct timed_value found;
        bool is_hash = value_type_of(entry) == VALUE_HASH || entry_is_expiring_hash(entry);
        bool is_found =
            is_hash && hash_find(reading->call, call_store(reading->call, slot_of_key(key)), entry,
                                 pattern->field, scratch, &found);
        value->text = is_found ? found.value : value->text;
        return is_found;
    }
    if (value_type_of(entry) != VALUE_STRING) {
        return false;
    }
    value->string = entry;
    value->text = value_string(entry, scratch);
    return true;
}
