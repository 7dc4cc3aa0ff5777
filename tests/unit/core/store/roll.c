#include "tests/unit/core/store/roll.h"

#include "base/relocation.h"
#include "core/store/entry_pack.h"
#include "core/store/image/cut.h"
#include "core/store/image/debug_digest.h"
#include "core/store/value.h"

struct roll {
    uint32_t count;
    uint32_t leaves_count;
    struct roll_leaf *leaves[ROLL_LEAVES_MAX];
};

static bool is_pack(const struct entry *entry) {
    return !entry_kind_is_large(entry_kind(entry));
}

static const char *roll_encoding(const struct entry *entry) {
    return is_pack(entry) ? "array" : "leaves";
}

static size_t roll_count(const struct entry *entry) {
    return is_pack(entry) ? entry_content(entry).length / sizeof(uint32_t)
                          : ((const struct roll *)entry_large(entry))->count;
}

static void visit_numbers(const void *numbers, uint32_t first, uint32_t count, element_visit *visit,
                          void *context) {
    for (uint32_t i = 0; i < count; i++) {
        uint32_t place = first + i;
        const char *number = (const char *)numbers + i * sizeof(uint32_t);
        visit(span_of(&place, sizeof(place)), span_of(number, sizeof(uint32_t)), context);
    }
}

/* A piece is a leaf. */
static uint64_t roll_walk(const struct entry *entry, uint64_t position, element_visit *visit,
                          void *context) {
    if (is_pack(entry)) {
        visit_numbers(entry_content(entry).bytes, 0, (uint32_t)roll_count(entry), visit, context);
        return 0;
    }
    const struct roll *roll = entry_large(entry);
    const struct roll_leaf *leaf = roll->leaves[position];
    visit_numbers(leaf->numbers, (uint32_t)position * ROLL_LEAF_NUMBERS, leaf->count, visit,
                  context);
    return position + 1 < roll->leaves_count ? position + 1 : 0;
}

static void roll_encode_element(struct span name, struct span value, bool compresses,
                                struct buffer *payload) {
    (void)name;
    rdb_string_append(payload, value, compresses);
}

static enum value_decode_status read_number(struct decoding *decoding) {
    struct span number;
    enum rdb_status status = rdb_text_read(&decoding->left, &decoding->scratches[0], &number);
    if (status != RDB_DONE) {
        return value_decode_failure(status);
    }
    return roll_is_number(number) ? builder_add(&decoding->builder, span_of(NULL, 0), number)
                                  : VALUE_DAMAGED;
}

void roll_codec_begin(struct decoding *decoding) {
    decoding_count(decoding, read_number);
}

static void mix_number(struct span name, struct span value, void *digest) {
    (void)name;
    debug_digest_mix(digest, value);
}

static void roll_debug_digest(const struct entry *entry, unsigned char digest[SHA1_BYTES]) {
    value_each(entry, mix_number, digest);
}

/* The leaf for a change: a copy, if a cut holds the leaf too. */
static struct roll_leaf *own_leaf(struct store *store, struct roll_leaf **leaf) {
    if ((*leaf)->references > 1) {
        struct roll_leaf *copy = heap_alloc(&store->heap, sizeof(*copy));
        *copy = **leaf;
        copy->references = 1;
        (*leaf)->references--;
        *leaf = copy;
        cut_after_copy(store, sizeof(*copy));
    }
    return *leaf;
}

static void push(struct store *store, struct roll *roll, uint32_t number) {
    if (roll->count++ % ROLL_LEAF_NUMBERS == 0) {
        ASSERT(roll->leaves_count < ROLL_LEAVES_MAX);
        struct roll_leaf *leaf = heap_alloc(&store->heap, sizeof(*leaf));
        *leaf = (struct roll_leaf){.references = 1};
        roll->leaves[roll->leaves_count++] = leaf;
    }
    struct roll_leaf *last = own_leaf(store, &roll->leaves[roll->leaves_count - 1]);
    last->numbers[last->count++] = number;
}

static void roll_unpack(struct store *store, struct table_cell *cell) {
    struct entry *entry = table_cell_element(*cell);
    if (!is_pack(entry)) {
        return;
    }
    struct roll *roll = heap_alloc(&store->heap, sizeof(*roll));
    *roll = (struct roll){.count = 0};
    for (size_t i = 0; i < roll_count(entry); i++) {
        uint32_t number;
        memcpy(&number, entry_content(entry).bytes + i * sizeof(number), sizeof(number));
        push(store, roll, number);
    }
    entry_pack_leave(store, cell, roll);
}

static bool roll_fits_pack(const struct store_options *options, const struct pack_size *size) {
    (void)options;
    return size->count <= ROLL_PACK_NUMBERS_MAX;
}

static bool roll_add(struct store *store, struct table_cell *cell, struct span name,
                     struct span value) {
    (void)name;
    struct entry *entry = table_cell_element(*cell);
    if (is_pack(entry) && roll_count(entry) == ROLL_PACK_NUMBERS_MAX) {
        roll_unpack(store, cell);
        entry = table_cell_element(*cell);
    }
    if (is_pack(entry)) {
        size_t length = entry_content(entry).length;
        memcpy(entry_pack_resize(store, cell, length + value.length) + length, value.bytes,
               value.length);
    } else {
        uint32_t number;
        memcpy(&number, value.bytes, sizeof(number));
        push(store, entry_large(entry), number);
    }
    return true;
}

static bool roll_is_pack(struct span bytes) {
    return bytes.length != 0 && bytes.length % sizeof(uint32_t) == 0;
}

static size_t roll_memory_bytes(const struct store *store, const struct entry *entry,
                                size_t samples) {
    (void)store;
    (void)samples;
    const struct roll *roll = entry_large(entry);
    return heap_class_bytes(sizeof(*roll)) +
           roll->leaves_count * heap_class_bytes(sizeof(struct roll_leaf));
}

static bool roll_free(struct store *store, void *large, size_t *elements) {
    struct roll *roll = large;
    while (roll->leaves_count != 0 && *elements != 0) {
        struct roll_leaf *leaf = roll->leaves[--roll->leaves_count];
        *elements -= leaf->count < *elements ? leaf->count : *elements;
        if (--leaf->references == 0) {
            heap_free(&store->heap, leaf, sizeof(*leaf));
        }
    }
    if (roll->leaves_count != 0) {
        return false;
    }
    heap_free(&store->heap, roll, sizeof(*roll));
    return true;
}

static bool roll_relocate(struct store *store, void **large, struct relocation *relocation) {
    (void)store;
    struct roll *roll = *large;
    for (uint64_t i = relocation_resume(relocation); i < roll->leaves_count; i++) {
        if (relocation_is_spent(relocation)) {
            return relocation_suspend(relocation, i);
        }
        struct roll_leaf *leaf = roll->leaves[i];
        roll->leaves[i] = relocate_counted(relocation, leaf, sizeof(*leaf), leaf->references);
    }
    *large = relocate(relocation, roll, sizeof(*roll));
    return true;
}

static struct table *roll_table(const struct entry *entry) {
    (void)entry;
    return NULL;
}

static void *roll_hold(struct store *store, const struct entry *entry) {
    struct roll *held = heap_alloc(&store->heap, sizeof(*held));
    *held = *(const struct roll *)entry_large(entry);
    for (uint32_t i = 0; i < held->leaves_count; i++) {
        held->leaves[i]->references++;
    }
    return held;
}

bool roll_is_number(struct span value) {
    return value.length == sizeof(uint32_t);
}

static bool roll_is_element(struct span name, struct span value) {
    (void)name;
    return roll_is_number(value);
}

const struct type roll_type = {
    .name = "roll",
    .encoding = roll_encoding,
    .count = roll_count,
    .walk = roll_walk,
    .encode = value_encode_elements,
    .rdb_elements = RDB_TYPE_ROLL,
    .encode_element = roll_encode_element,
    .debug_digest = roll_debug_digest,
    .empty = SPAN_LITERAL(""),
    .add = roll_add,
    .unpack = roll_unpack,
    .fits_pack = roll_fits_pack,
    .is_pack = roll_is_pack,
    .is_element = roll_is_element,
    .memory_bytes = roll_memory_bytes,
    .free = roll_free,
    .relocate = roll_relocate,
    .table = roll_table,
    .hold = roll_hold,
};

void roll_set(struct store *store, const struct entry *entry, uint32_t place, uint32_t number) {
    struct roll *roll = entry_large(entry);
    own_leaf(store, &roll->leaves[place / ROLL_LEAF_NUMBERS])->numbers[place % ROLL_LEAF_NUMBERS] =
        number;
}
