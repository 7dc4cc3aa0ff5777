#include "core/cluster/member/formats/overrides.h"

#include "base/memory.h"

/* New and growing users leave this much space, so that a full set still accepts deletions, and the
 * options that a recovery needs. */
#define RESERVE_BYTES ((size_t)8 * 1024)

/* ---- one item ---- */

void override_write(const struct override *change, struct buffer *out) {
    fields_put_u8(out, change->subject);
    fields_put_u8(out, change->action);
    fields_put_u64(out, change->version);
    fields_put_span(out, change->name);
    fields_put_span(out, change->value);
}

bool override_take(struct fields *fields, struct override *change) {
    if (fields->rest.length == 0) {
        return false;
    }
    const unsigned subject = fields_take_u8(fields);
    const unsigned action = fields_take_u8(fields);
    change->subject = (enum override_subject)subject;
    change->action = (enum override_action)action;
    change->version = fields_take_u64(fields);
    change->name = fields_take_span(fields);
    change->value = fields_take_span(fields);
    fields->is_bad |= subject != OVERRIDE_USER && subject != OVERRIDE_OPTION;
    fields->is_bad |= action < OVERRIDE_SET || action > OVERRIDE_RESET;
    fields->is_bad |= action == OVERRIDE_DELETE && subject != OVERRIDE_USER;
    fields->is_bad |= action != OVERRIDE_SET && change->value.length != 0;
    return !fields->is_bad;
}

bool override_equal(const struct override *item, const struct override *other) {
    if (item == NULL || other == NULL) {
        return item == other;
    }
    return item->subject == other->subject && item->action == other->action &&
           item->version == other->version && span_equal(item->name, other->name) &&
           span_equal(item->value, other->value);
}

/* Returns the item's encoded size. */
static size_t size_of(const struct override *item) {
    return OVERRIDE_HEAD_BYTES + item->name.length + item->value.length;
}

/* Orders items by subject, then by name. */
static int compare(const struct override *item, const struct override *other) {
    return item->subject != other->subject ? (int)item->subject - (int)other->subject
                                           : span_compare(item->name, other->name);
}

/* Copies an item. Its name and value share one allocation, which starts with the name. */
static struct override item_copy(const struct override *item) {
    char *bytes = memory_alloc(item->name.length + item->value.length + 1);
    memcpy(bytes, item->name.bytes, item->name.length);
    memcpy(bytes + item->name.length, item->value.bytes, item->value.length);
    struct override copy = *item;
    copy.name.bytes = bytes;
    copy.value.bytes = bytes + item->name.length;
    return copy;
}

/* Frees what item_copy() allocated. */
static void item_free(const struct override *item) {
    memory_free((void *)(uintptr_t)item->name.bytes);
}

/* ---- the set ---- */

/* Returns the index of the first item that does not sort before KEY. */
static size_t lower_bound(const struct overrides *overrides, const struct override *key) {
    size_t low = 0;
    size_t high = overrides->count;
    while (low < high) {
        const size_t middle = low + (high - low) / 2;
        if (compare(&overrides->items[middle], key) < 0) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    return low;
}

const struct override *overrides_find(const struct overrides *overrides,
                                      enum override_subject subject, struct span name) {
    const struct override key = {.subject = subject, .name = name};
    const size_t i = lower_bound(overrides, &key);
    return i < overrides->count && compare(&overrides->items[i], &key) == 0 ? &overrides->items[i]
                                                                            : NULL;
}

size_t overrides_deleted_bytes(const struct overrides *overrides) {
    size_t bytes = 0;
    for (size_t i = 0; i < overrides->count; i++) {
        bytes += overrides->items[i].action == OVERRIDE_DELETE ? size_of(&overrides->items[i]) : 0;
    }
    return bytes;
}

/* Inserts, replaces or removes one item, without checking versions or the size limit. */
static void put(struct overrides *overrides, const struct override *change) {
    const size_t i = lower_bound(overrides, change);
    struct override *items = overrides->items;
    if (i < overrides->count && compare(&items[i], change) == 0) {
        overrides->size_bytes -= size_of(&items[i]);
        item_free(&items[i]);
        overrides->count--;
        memmove(items + i, items + i + 1, (overrides->count - i) * sizeof(*items));
    }
    if (change->action != OVERRIDE_RESET) {
        items = memory_realloc(items, (overrides->count + 1) * sizeof(*items));
        memmove(items + i + 1, items + i, (overrides->count - i) * sizeof(*items));
        items[i] = item_copy(change);
        overrides->items = items;
        overrides->count++;
        overrides->size_bytes += size_of(change);
    }
}

void overrides_free(struct overrides *overrides) {
    for (size_t i = 0; i < overrides->count; i++) {
        item_free(&overrides->items[i]);
    }
    memory_free(overrides->items);
    *overrides = (struct overrides){.count = 0};
}

struct overrides overrides_copy(const struct overrides *overrides) {
    struct overrides copy = *overrides;
    copy.items = copy.count == 0 ? NULL : memory_alloc(copy.count * sizeof(*copy.items));
    for (size_t i = 0; i < copy.count; i++) {
        copy.items[i] = item_copy(&overrides->items[i]);
    }
    return copy;
}

/* Replaces the set with NEXT if that takes at most BYTES_MAX. Takes ownership of NEXT. */
static bool replace_if_fitting(struct overrides *overrides, struct overrides next,
                               size_t bytes_max) {
    if (next.size_bytes > bytes_max) {
        overrides_free(&next);
        return false;
    }
    overrides_free(overrides);
    *overrides = next;
    return true;
}

const char *overrides_apply(struct overrides *overrides, struct span changes) {
    struct fields fields = {.rest = changes};
    struct override change;
    bool sets_user = false;
    while (override_take(&fields, &change)) {
        const struct override *item = overrides_find(overrides, change.subject, change.name);
        if (change.version != (item == NULL ? 0 : item->version)) {
            return OVERRIDES_CONFLICT;
        }
        sets_user |= change.subject == OVERRIDE_USER && change.action == OVERRIDE_SET;
    }
    if (fields.is_bad) {
        return OVERRIDES_CORRUPT;
    }
    struct overrides next = overrides_copy(overrides);
    next.version++;
    for (fields.rest = changes; override_take(&fields, &change);) {
        change.version = next.version;
        put(&next, &change);
    }
    const size_t reserve = sets_user && next.size_bytes > overrides->size_bytes ? RESERVE_BYTES : 0;
    return replace_if_fitting(overrides, next, OVERRIDES_BYTES_MAX - reserve) ? NULL
                                                                              : OVERRIDES_TOO_LARGE;
}

bool overrides_exceed_limit(const struct overrides *overrides, struct span changes) {
    struct overrides trial = overrides_copy(overrides);
    const char *error = overrides_apply(&trial, changes);
    overrides_free(&trial);
    return error != NULL && strcmp(error, OVERRIDES_TOO_LARGE) == 0;
}

bool overrides_merge(struct overrides *overrides, const struct overrides *other) {
    struct overrides next = overrides_copy(overrides);
    for (size_t i = 0; i < other->count; i++) {
        const struct override *item = &other->items[i];
        if (item->action == OVERRIDE_DELETE ||
            overrides_find(overrides, item->subject, item->name) == NULL) {
            put(&next, item);
        }
    }
    return replace_if_fitting(overrides, next, OVERRIDES_BYTES_MAX);
}

void overrides_add(struct overrides *overrides, const struct override *item) {
    if (overrides_find(overrides, item->subject, item->name) == NULL &&
        overrides->size_bytes + size_of(item) <= OVERRIDES_BYTES_MAX) {
        put(overrides, item);
    }
}

void overrides_keep_hiding(struct overrides *overrides, const struct override *old) {
    ASSERT(old->subject == OVERRIDE_USER);
    struct override item = *old;
    item.action = span_equal(item.name, span_of_string("default")) ? OVERRIDE_SET : OVERRIDE_DELETE;
    item.value.length = 0;
    overrides_add(overrides, &item);
}

/* ---- encoding ---- */

void overrides_write(const struct overrides *overrides, struct buffer *out) {
    fields_put_u64(out, overrides->version);
    fields_put_u32(out, (uint32_t)overrides->count);
    for (size_t i = 0; i < overrides->count; i++) {
        override_write(&overrides->items[i], out);
    }
}

void overrides_take(struct fields *fields, struct overrides *overrides) {
    overrides->version = fields_take_u64(fields);
    const size_t count = fields_take_u32(fields);
    for (size_t i = 0; i < count; i++) {
        struct override item;
        if (!override_take(fields, &item) || item.action == OVERRIDE_RESET ||
            lower_bound(overrides, &item) != i ||
            overrides->size_bytes + size_of(&item) > OVERRIDES_BYTES_MAX) {
            fields->is_bad = true;
            return;
        }
        put(overrides, &item);
    }
}
