#include "core/store/database_set.h"

#include "base/bytes.h"
#include "base/numbers.h"

#define LENGTH_BYTES 2

/* Returns the length of the bitmap without trailing zeros. */
static size_t bitmap_bytes(const struct database_set *set) {
    return (set->end + 7) / 8;
}

/* Advances `prefix` after members were added. */
static void extend_prefix(struct database_set *set) {
    while (database_set_has(set, set->prefix)) {
        set->prefix++;
    }
}

/* Adds the databases from `first` to `last`, inclusive. */
static void add_range(struct database_set *set, uint32_t first, uint32_t last) {
    ASSERT(first <= last && last < STORE_DATABASES_MAX);
    const uint8_t head = (uint8_t)(UINT8_MAX << first % 8);
    const uint8_t tail = (uint8_t)(UINT8_MAX >> (7 - last % 8));
    if (first / 8 == last / 8) {
        set->bits[first / 8] |= head & tail;
    } else {
        set->bits[first / 8] |= head;
        memset(&set->bits[first / 8 + 1], UINT8_MAX, last / 8 - first / 8 - 1);
        set->bits[last / 8] |= tail;
    }
    set->end = last < set->end ? set->end : last + 1;
    set->prefix = first <= set->prefix && set->prefix <= last ? last + 1 : set->prefix;
    extend_prefix(set);
}

void database_set_fill(struct database_set *set, uint32_t count) {
    memset(set, 0, sizeof(*set));
    if (count > 0) {
        add_range(set, 0, count - 1);
    }
}

bool database_set_equal(const struct database_set *one, const struct database_set *other) {
    return one->end == other->end && memcmp(one->bits, other->bits, bitmap_bytes(one)) == 0;
}

bool database_set_includes(const struct database_set *set, const struct database_set *subset) {
    for (size_t i = 0; i < bitmap_bytes(subset); i++) {
        if ((subset->bits[i] & ~set->bits[i]) != 0) {
            return false;
        }
    }
    return true;
}

/* ---- text ---- */

/* Adds one nonempty item, "N" or "FIRST-LAST". Returns false if it is invalid. */
static bool add_item(struct database_set *set, struct span item) {
    const char *dash = memchr(item.bytes, '-', item.length);
    const struct span low = dash == NULL ? item : span_of(item.bytes, (size_t)(dash - item.bytes));
    const struct span high = dash == NULL ? item : span_of(dash + 1, item.length - low.length - 1);
    int64_t first;
    int64_t last;
    if (!number_parse(low, &first) || !number_parse(high, &last) || first > last ||
        last >= STORE_DATABASES_MAX) {
        return false;
    }
    add_range(set, (uint32_t)first, (uint32_t)last);
    return true;
}

/* Adds all items of one argument. Returns false if one is invalid. */
static bool add_items(struct database_set *set, struct span text) {
    size_t start = 0;
    for (size_t i = 0; i <= text.length; i++) {
        if (i < text.length && text.bytes[i] != ',' && text.bytes[i] != ' ') {
            continue;
        }
        if (i > start && !add_item(set, span_of(text.bytes + start, i - start))) {
            return false;
        }
        start = i + 1;
    }
    return true;
}

bool database_set_parse(struct database_set *set, const struct span *args, size_t count) {
    database_set_fill(set, 0);
    if (count == 1 && span_is(args[0], "none")) {
        return true;
    }
    for (size_t i = 0; i < count; i++) {
        if (!add_items(set, args[i])) {
            return false;
        }
    }
    return set->end > 0;
}

void database_set_format(const struct database_set *set, struct buffer *text) {
    if (set->end == 0) {
        buffer_append_string(text, "none");
    }
    const char *separator = "";
    for (uint32_t i = 0; i < set->end; i++) {
        if (!database_set_has(set, i)) {
            continue;
        }
        if (i == 0 || !database_set_has(set, i - 1)) {
            buffer_format(text, "%s%u", separator, i);
            separator = ",";
        } else if (!database_set_has(set, i + 1)) {
            buffer_format(text, "-%u", i);
        }
    }
}

/* ---- bytes ---- */

void database_set_write(const struct database_set *set, struct buffer *out) {
    bytes_store_u16(buffer_reserve(out, LENGTH_BYTES), (uint16_t)bitmap_bytes(set));
    buffer_commit(out, LENGTH_BYTES);
    buffer_append(out, set->bits, bitmap_bytes(set));
}

bool database_set_read(struct span *bytes, struct database_set *set) {
    if (bytes->length < LENGTH_BYTES) {
        return false;
    }
    const uint32_t length = bytes_load_u16(bytes->bytes);
    const char *bitmap = bytes->bytes + LENGTH_BYTES;
    if (length > sizeof(set->bits) || length > bytes->length - LENGTH_BYTES ||
        (length > 0 && bitmap[length - 1] == 0)) {
        return false;
    }
    database_set_fill(set, 0);
    memcpy(set->bits, bitmap, length);
    set->end = length * 8;
    while (set->end > 0 && !database_set_has(set, set->end - 1)) {
        set->end--;
    }
    extend_prefix(set);
    *bytes = span_of(bitmap + length, bytes->length - LENGTH_BYTES - length);
    return true;
}
