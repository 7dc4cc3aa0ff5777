#include "core/store/entry.h"

/* A mark may enlarge an entry's allocation by this fraction, or by HEAP_FINE_STEP_BYTES. */
#define MARK_GROWTH_PART 16

static size_t value_bytes(const struct entry_plan *plan) {
    return entry_kind_is_sized(plan->kind) ? plan->value.length + plan->value_end.length
                                           : sizeof(plan->fixed);
}

/* The first form that holds these numbers. */
static inline enum entry_form form_for(size_t key_length, size_t value_length, int64_t expiry_ms) {
    if (UNLIKELY(key_length > UINT8_MAX || value_length > UINT16_MAX)) {
        return ENTRY_WIDE;
    }
    if (expiry_ms != ENTRY_NO_EXPIRY &&
        UNLIKELY(expiry_ms < ENTRY_NEAR_FIRST_MS || expiry_ms > ENTRY_NEAR_LAST_MS)) {
        return ENTRY_FAR;
    }
    return value_length > UINT8_MAX ? ENTRY_MEDIUM : ENTRY_SHORT;
}

static size_t key_length_bytes(enum entry_form form) {
    return form == ENTRY_WIDE ? sizeof(uint32_t) : sizeof(uint8_t);
}

static size_t value_length_bytes(enum entry_form form) {
    return form == ENTRY_SHORT  ? sizeof(uint8_t)
           : form == ENTRY_WIDE ? sizeof(uint32_t)
                                : sizeof(uint16_t);
}

/* The form and the sizes of the entry that a plan describes. */
struct measures {
    enum entry_form form;
    size_t key_at;
    size_t value_length;
    size_t size_bytes;
};

/* Returns the size of everything before the key. */
static inline size_t key_offset(const struct entry_plan *plan, enum entry_form form) {
    size_t key_at = sizeof(struct entry) + key_length_bytes(form);
    key_at += entry_kind_is_sized(plan->kind) ? value_length_bytes(form) : 0;
    key_at += plan->expiry_ms != ENTRY_NO_EXPIRY ? entry_form_expiry_bytes(form) : 0;
    return key_at;
}

static inline struct measures measure(const struct entry_plan *plan) {
    size_t value_length = value_bytes(plan);
    enum entry_form form = form_for(plan->key.length, value_length, plan->expiry_ms);
    size_t key_at = key_offset(plan, form);
    return (struct measures){.form = form,
                             .key_at = key_at,
                             .value_length = value_length,
                             .size_bytes = key_at + plan->key.length + value_length};
}

/* Writes a length of 1, 2 or 4 bytes; answers what is behind it. */
static inline uint8_t *write_length(uint8_t *at, size_t length_bytes, size_t length) {
    if (LIKELY(length_bytes == sizeof(uint8_t))) {
        *at = (uint8_t)length;
    } else if (length_bytes == sizeof(uint16_t)) {
        memcpy(at, &(uint16_t){(uint16_t)length}, sizeof(uint16_t));
    } else {
        ASSERT(length <= UINT32_MAX);
        memcpy(at, &(uint32_t){(uint32_t)length}, sizeof(uint32_t));
    }
    return at + length_bytes;
}

static inline void write_expiry(uint8_t *at, enum entry_form form, int64_t expiry_ms) {
    if (LIKELY(form < ENTRY_FAR)) {
        int64_t near_ms = expiry_ms - ENTRY_NEAR_FIRST_MS;
        memcpy(at, &(uint32_t){(uint32_t)near_ms}, sizeof(uint32_t));
        at[sizeof(uint32_t)] = (uint8_t)(near_ms >> 32);
    } else {
        memcpy(at, &expiry_ms, sizeof(expiry_ms));
    }
}

/* Writes all that stands before the key. */
static inline void write_head(struct entry *entry, const struct entry_plan *plan,
                              const struct measures *measures) {
    ASSERT_IN_TESTS(plan->kind < ENTRY_KINDS_DIRECT);
    enum entry_form form = measures->form;
    unsigned head = (unsigned)plan->kind | (unsigned)form | (plan->is_raw ? ENTRY_FLAG_RAW : 0U);
    uint8_t *at = write_length(entry->rest, key_length_bytes(form), plan->key.length);
    if (entry_kind_is_sized(plan->kind)) {
        at = write_length(at, value_length_bytes(form), measures->value_length);
    }
    if (plan->expiry_ms != ENTRY_NO_EXPIRY) {
        head |= ENTRY_FLAG_EXPIRY;
        write_expiry(at, form, plan->expiry_ms);
    }
    entry->head[0] = (uint8_t)head;
    entry_set_access(entry, plan->access);
}

static void write_value(char *at, const struct entry_plan *plan) {
    if (!entry_kind_is_sized(plan->kind)) {
        memcpy(at, &plan->fixed, sizeof(plan->fixed));
        return;
    }
    if (plan->value.bytes != NULL) {
        memcpy(at, plan->value.bytes, plan->value.length);
    }
    if (plan->value_end.length != 0) {
        memcpy(at + plan->value.length, plan->value_end.bytes, plan->value_end.length);
    }
}

size_t entry_bytes(const struct entry *entry) {
    struct entry_layout layout = entry_layout(entry);
    return (size_t)layout.key_at + layout.key_length + layout.value_length;
}

uint8_t entry_escape_byte(const struct entry *entry) {
    return ((const uint8_t *)entry)[entry_bytes(entry) - 1];
}

/* Returns the sizes of a compressed value. A string counts as one element. */
static struct compressed_collection collection_of(const struct entry *entry) {
    const struct compressed_head head = entry_compressed_head(entry);
    struct compressed_collection collection = {
        .elements = 1, .plain_bytes = (head.last_offset + 1U) & COMPRESSED_PLAIN_BYTES_MAX};
    if (compressed_head_bytes(head) > sizeof(head)) {
        memcpy(&collection, entry_value(entry).bytes + sizeof(head), sizeof(collection));
    }
    return collection;
}

size_t entry_plain_bytes(const struct entry *entry) {
    return collection_of(entry).plain_bytes;
}

struct cold_locator entry_locator(const struct entry *entry) {
    ASSERT(entry_is_cold(entry));
    const char *content = entry_value(entry).bytes;
    const struct compressed_head head = entry_compressed_head(entry);
    if (!head.is_compressed) {
        struct cold_locator locator;
        memcpy(&locator, content, sizeof(locator));
        return locator;
    }
    return (struct cold_locator){.kind = head.kind,
                                 .is_compressed = true,
                                 .elements = collection_of(entry).elements,
                                 .length = head.last_offset + 1U};
}

enum value_type entry_cold_type(const struct entry *entry) {
    return entry_kind_type((enum entry_kind)entry_locator(entry).kind);
}

struct entry *entry_new_direct(struct heap *heap, const struct entry_plan *plan) {
    struct measures measures = measure(plan);
    struct entry *entry = heap_packed_alloc(heap, measures.size_bytes);
    write_head(entry, plan, &measures);
    char *key = (char *)entry + measures.key_at;
    memcpy(key, plan->key.bytes, plan->key.length);
    write_value(key + plan->key.length, plan);
    return entry;
}

void entry_free(struct heap *heap, struct entry *entry) {
    heap_packed_free(heap, entry, entry_bytes(entry));
}

struct entry *entry_rewrite_direct(struct heap *heap, struct entry *entry,
                                   const struct entry_plan *plan) {
    struct entry_layout layout = entry_layout(entry);
    size_t old_bytes = (size_t)layout.key_at + layout.key_length + layout.value_length;
    struct measures measures = measure(plan);
    if (old_bytes != measures.size_bytes &&
        heap_packed_bytes(old_bytes) != heap_packed_bytes(measures.size_bytes)) {
        struct entry *moved = entry_new_direct(heap, plan);
        heap_packed_free(heap, entry, old_bytes);
        return moved;
    }
    /* The key moves first: a longer head would overwrite it. */
    char *key = (char *)entry + measures.key_at;
    if (measures.key_at != layout.key_at) {
        memmove(key, (char *)entry + layout.key_at, layout.key_length);
    }
    write_head(entry, plan, &measures);
    write_value(key + plan->key.length, plan);
    return entry;
}

/* Asserts that an entry made from the plan reads back with the plan's kind. */
static inline void assert_kind(const struct entry_plan *plan) {
    ASSERT(plan->kind < ENTRY_KINDS);
    ASSERT(plan->kind != ENTRY_COLD || plan->value.length > sizeof(struct compressed_head));
    ASSERT(!plan->is_raw || plan->kind <= ENTRY_BLOCK);
}

/* Writes the entry of a plan whose kind needs the escape. OLD is the entry to rewrite, or NULL. */
static struct entry *write_escaped(struct heap *heap, struct entry *old,
                                   const struct entry_plan *plan) {
    ASSERT(plan->value_end.length == 0);
    const uint8_t escape_byte = (uint8_t)(plan->kind - ENTRY_KINDS_DIRECT);
    struct entry_plan direct = *plan;
    direct.kind = ENTRY_ESCAPE_BITS;
    direct.value_end = span_of(&escape_byte, sizeof(escape_byte));
    if (!entry_kind_is_sized(plan->kind)) {
        direct.value = span_of(&plan->fixed, sizeof(plan->fixed));
    }
    struct entry *entry =
        old == NULL ? entry_new_direct(heap, &direct) : entry_rewrite_direct(heap, old, &direct);
    entry->head[0] |= ENTRY_FLAG_ESCAPED;
    return entry;
}

struct entry *entry_new(struct heap *heap, const struct entry_plan *plan) {
    assert_kind(plan);
    return LIKELY(plan->kind < ENTRY_KINDS_DIRECT) ? entry_new_direct(heap, plan)
                                                   : write_escaped(heap, NULL, plan);
}

struct entry *entry_rewrite(struct heap *heap, struct entry *entry, const struct entry_plan *plan) {
    assert_kind(plan);
    return LIKELY(plan->kind < ENTRY_KINDS_DIRECT) ? entry_rewrite_direct(heap, entry, plan)
                                                   : write_escaped(heap, entry, plan);
}

/* Copies the entry into a new one with this much content. */
static struct entry *resize_by_copy(struct heap *heap, struct entry *entry, size_t content_bytes) {
    struct entry_plan plan = entry_plan_of(entry);
    struct span content = plan.value;
    plan.value = span_of(NULL, content_bytes);
    struct entry *moved = entry_new(heap, &plan);
    memcpy(entry_content_bytes(moved), content.bytes,
           content_bytes < content.length ? content_bytes : content.length);
    entry_free(heap, entry);
    return moved;
}

/* Gives the entry a value of this length, an escape's byte included. Returns NULL, and changes
 * nothing, if the length needs another form. */
static inline struct entry *resize_in_form(struct heap *heap, struct entry *entry, size_t length) {
    struct entry_layout layout = entry_layout(entry);
    size_t before = (size_t)layout.key_at + layout.key_length;
    enum entry_form form = entry_form(entry);
    if (UNLIKELY(form != form_for(layout.key_length, length, entry_expiry(entry)))) {
        return NULL;
    }
    entry = heap_packed_realloc(heap, entry, before + layout.value_length, before + length);
    write_length(entry->rest + key_length_bytes(form), value_length_bytes(form), length);
    return entry;
}

struct entry *entry_resize(struct heap *heap, struct entry *entry, size_t content_bytes) {
    ASSERT(entry_kind_is_sized(entry_kind(entry)));
    struct entry *resized;
    if (entry_is_escaped(entry)) {
        uint8_t escape_byte = entry_escape_byte(entry);
        resized = resize_in_form(heap, entry, content_bytes + sizeof(escape_byte));
        if (resized != NULL) {
            entry_content_bytes(resized)[content_bytes] = escape_byte;
        }
    } else {
        resized = resize_in_form(heap, entry, content_bytes);
    }
    return LIKELY(resized != NULL) ? resized : resize_by_copy(heap, entry, content_bytes);
}

struct entry_plan entry_plan_of(const struct entry *entry) {
    struct entry_plan plan = {
        .kind = entry_kind(entry),
        .is_raw = entry_is_raw(entry),
        .expiry_ms = entry_expiry(entry),
        .access = entry_access(entry),
        .key = entry_key(entry),
    };
    if (entry_kind_is_sized(plan.kind)) {
        plan.value = plan.kind == ENTRY_COLD ? entry_value(entry) : entry_content(entry);
    } else {
        plan.fixed = entry_fixed(entry);
    }
    return plan;
}

struct entry *entry_with_expiry(struct heap *heap, struct entry *entry, int64_t expiry_ms) {
    struct entry_layout layout = entry_layout(entry);
    enum entry_form form = entry_form(entry);
    if (expiry_ms != ENTRY_NO_EXPIRY && entry_has(entry, ENTRY_FLAG_EXPIRY) &&
        form == form_for(layout.key_length, layout.value_length, expiry_ms)) {
        write_expiry((uint8_t *)entry + layout.expiry_at, form, expiry_ms);
        return entry;
    }
    if (expiry_ms == ENTRY_NO_EXPIRY && !entry_has(entry, ENTRY_FLAG_EXPIRY)) {
        return entry;
    }
    struct entry_plan plan = entry_plan_of(entry);
    plan.expiry_ms = expiry_ms;
    struct entry *moved = entry_new(heap, &plan);
    entry_free(heap, entry);
    return moved;
}

/* Returns the form that the entry has without a mark. */
static enum entry_form needed_form(const struct entry *entry) {
    const struct entry_layout layout = entry_layout(entry);
    return form_for(layout.key_length, layout.value_length, entry_expiry(entry));
}

bool entry_is_marked(const struct entry *entry) {
    return entry_form(entry) != ENTRY_SHORT && entry_form(entry) != needed_form(entry);
}

struct entry *entry_with_mark(struct heap *heap, struct entry *entry, bool is_marked) {
    enum entry_form form = needed_form(entry);
    if (is_marked && form != ENTRY_WIDE) {
        form += ENTRY_MEDIUM - ENTRY_SHORT;
    }
    const struct entry_layout layout = entry_layout(entry);
    /* The flag of an escape is the same bit as ENTRY_FLAG_RAW, so this plan keeps it too. */
    const struct entry_plan plan = {.kind = entry_kind_bits(entry),
                                    .is_raw = entry_has(entry, ENTRY_FLAG_RAW),
                                    .expiry_ms = entry_expiry(entry),
                                    .access = entry_access(entry),
                                    .key = entry_key(entry)};
    const size_t key_at = key_offset(&plan, form);
    const size_t rest = (size_t)layout.key_length + layout.value_length;
    struct entry *result = entry;
    if (key_at != layout.key_at) {
        const size_t before = heap_packed_bytes(layout.key_at + rest);
        const size_t after = heap_packed_bytes(key_at + rest);
        if (after > before + HEAP_FINE_STEP_BYTES && after > before + before / MARK_GROWTH_PART) {
            return entry;
        }
        result = after == before ? entry : heap_packed_alloc(heap, key_at + rest);
        memmove((char *)result + key_at, plan.key.bytes, rest);
    }
    write_head(result, &plan,
               &(struct measures){.form = form, .value_length = layout.value_length});
    if (result != entry) {
        heap_packed_free(heap, entry, layout.key_at + rest);
    }
    return result;
}
