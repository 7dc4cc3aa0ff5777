#include "core/store/cold/cold_codec.h"

#include "base/memory.h"
#include "base/structures/table_order.h"
#include "base/varint.h"
#include "core/store/fields.h"
#include "core/store/hash/shaped_hash.h"
#include "core/store/image/image.h"
#include "core/store/json/json_value.h"
#include "core/store/value.h"

static size_t up_to(size_t bytes, size_t bytes_max) {
    return bytes <= bytes_max ? bytes : 0;
}

/* cold_codec_bytes() for a hash, list, set or sorted set. */
static size_t collection_bytes(const struct entry *entry) {
    if (!entry_kind_is_large(entry_kind(entry))) {
        return up_to(entry_content(entry).length, COLD_COLLECTION_BYTES_MAX);
    }
    return value_elements(entry) > COLD_ELEMENTS_MAX
               ? 0
               : up_to(value_content_bytes(entry, COLD_COLLECTION_BYTES_MAX),
                       COLD_COLLECTION_BYTES_MAX);
}

/* cold_codec_bytes() for a JSON document. */
static size_t document_bytes(const struct entry *entry) {
    const struct json_value root = json_root(entry);
    return root.tree == NULL ? entry_content(entry).length
                             : up_to(json_text_bytes(&root), COLD_DOCUMENT_BYTES_MAX);
}

size_t cold_codec_bytes(const struct entry *entry) {
    switch (value_type_of(entry)) {
    case VALUE_STRING:
        return entry_kind_bits(entry) == ENTRY_INTEGER
                   ? 0
                   : up_to(value_string_length(entry), UINT32_MAX);
    case VALUE_LIST:
    case VALUE_SET:
    case VALUE_SORTED_SET:
    case VALUE_HASH:
        return collection_bytes(entry);
    case VALUE_JSON:
        return document_bytes(entry);
    default:
        return 0;
    }
}

struct cold_locator cold_codec_describe(const struct entry *entry) {
    const size_t elements = value_elements(entry);
    struct cold_locator locator = {
        .kind = entry_kind(entry) & COLD_LOCATOR_KIND_MAX,
        .elements = COLD_LOCATOR_ELEMENTS_MAX,
    };
    if (elements < COLD_LOCATOR_ELEMENTS_MAX) {
        locator.elements = elements & COLD_LOCATOR_ELEMENTS_MAX;
    }
    return locator;
}

static void encode_element(struct span name, struct span value, void *bytes) {
    image_append_element(bytes, name, value);
}

struct span cold_codec_encode(const struct entry *entry, struct buffer *scratch) {
    ASSERT(scratch->length == 0);
    const enum entry_kind kind = entry_kind(entry);
    if (kind == ENTRY_BLOCK) {
        return block_span(entry_block(entry));
    }
    if (entry_kind_is_large(kind)) {
        value_each(entry, encode_element, scratch);
        varint_append(scratch, 0);
    } else if (entry_is_shaped_hash(entry)) {
        shaped_hash_append_pack(entry, scratch);
    } else {
        return entry_content(entry);
    }
    return buffer_span(scratch);
}

/* A block with a copy of the string, counted in the store's heap. */
static struct block *decode_block(struct store *store, struct span value) {
    struct block *block = block_try_new(value.length);
    ASSERT(block != NULL);
    memcpy(block->bytes, value.bytes, value.length);
    block->length = value.length;
    heap_account(&store->heap, block_occupied_bytes(block));
    return block;
}

/* Makes the empty pack in the cell a large collection with these elements. */
static void decode_elements(struct store *store, struct table_cell *cell, struct span elements) {
    const struct type *type = type_of(table_cell_element(*cell));
    struct span name;
    struct span value;
    type->unpack(store, cell);
    while (image_next_element(&elements, &name, &value)) {
        const bool is_new = type->add(store, cell, name, value);
        ASSERT(is_new);
    }
}

/* Gives a decoded collection its former order, because clients pair the replies of HKEYS and
 * HVALS. The elements of the table come first among `elements`. */
static void restore_order(struct store *store, const struct entry *entry, struct span elements) {
    struct table *table = type_of(entry)->table(entry);
    if (table == NULL || table->element_count < 2) {
        return;
    }
    uint64_t *hashes = memory_alloc_zeroed(table->element_count * sizeof(*hashes));
    struct span name;
    struct span value;
    for (uint32_t i = 0; i < table->element_count && image_next_element(&elements, &name, &value);
         i++) {
        hashes[i] = fields_hash(store, name);
    }
    const struct table_elements fields = fields_elements(store);
    table_restore_order(table, &store->heap, &fields, hashes);
    memory_free(hashes);
}

struct entry *cold_codec_decode(struct store *store, const struct entry *cold, struct span value) {
    const enum entry_kind kind = (enum entry_kind)entry_locator(cold).kind;
    struct entry_plan plan = entry_plan_of(cold);
    plan.kind = kind;
    plan.value = value;
    if (kind == ENTRY_BLOCK) {
        plan.fixed = (uint64_t)(uintptr_t)decode_block(store, value);
    } else if (entry_kind_is_large(kind)) {
        plan.kind = entry_kind_of_pack(entry_kind_type(kind));
        plan.value = value_types[entry_kind_type(kind)]->empty;
    }
    struct table_cell cell;
    table_cell_move(&cell, entry_new(&store->heap, &plan));
    if (entry_kind_is_large(kind)) {
        decode_elements(store, &cell, value);
        restore_order(store, table_cell_element(cell), value);
    }
    shaped_hash_enter(store, &cell);
    return table_cell_element(cell);
}
