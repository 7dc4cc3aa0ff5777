#include "core/store/bloom/bloom_type.h"

#include "base/bytes.h"
#include "core/store/bloom/bloom_codec.h"
#include "core/store/image/debug_digest.h"
#include "core/store/value.h"

/* One piece of a walk passes over so many pages of zeros at most. */
#define PIECE_PAGES 16

/* ---- reading ---- */

static size_t count(const struct entry *entry) {
    const struct bloom *bloom = bloom_of(entry);
    size_t elements = 1;
    for (uint32_t i = 0; i < bloom->layers_count; i++) {
        elements += pages_count(&bloom->layers[i].pages);
    }
    return elements;
}

/* Position 0 is the header. Any other position is 1 plus the offset of a page. */
static uint64_t walk(const struct entry *entry, uint64_t position, element_visit *visit,
                     void *context) {
    struct bloom *bloom = bloom_of(entry);
    if (position == 0) {
        struct buffer header = BUFFER_EMPTY;
        bloom_append_header(bloom, &header);
        visit(buffer_span(&header), span_of("", 0), context);
        buffer_free(&header);
        return 1;
    }
    for (int i = 0; i < PIECE_PAGES; i++) {
        uint64_t offset = position - 1;
        const struct bloom_layer *layer = bloom_layer_at(bloom, &offset);
        if (layer == NULL) {
            return 0;
        }
        const struct span page = pages_content(&layer->pages, offset / PAGES_BYTES);
        if (page.length > 0) {
            char name[BLOOM_OFFSET_BYTES];
            bytes_store_u64(name, position - 1);
            visit(span_of(name, sizeof(name)), page, context);
            return position + page.length;
        }
        const uint64_t left = layer->layout.size_bytes - offset;
        position += left < PAGES_BYTES ? left : PAGES_BYTES;
    }
    return position;
}

/* ---- building ---- */

/* Makes the smallest filter. So a key is valid even if a damaged image has no header for it. */
static void unpack(struct store *store, struct table_cell *cell) {
    if (entry_kind_is_large(entry_kind(table_cell_element(*cell)))) {
        return;
    }
    bloom_reset(store, cell, &(struct bloom_settings){.flags = BLOOM_NONSCALING});
    bloom_add_layer(store, cell,
                    &(struct bloom_layout){.size_bytes = 8,
                                           .bits = 64,
                                           .capacity = 1,
                                           .error = 0.5,
                                           .bits_per_item = 1,
                                           .hashes = 1});
}

static bool is_element(struct span name, struct span value) {
    struct bloom_header header;
    return value.length == 0 ? bloom_header_read(name, &header) : name.length == BLOOM_OFFSET_BYTES;
}

bool bloom_takes_bits(struct bloom *bloom, struct span name, struct span value) {
    if (name.length != BLOOM_OFFSET_BYTES) {
        return false;
    }
    uint64_t offset = bytes_load_u64(name.bytes);
    const struct bloom_layer *layer = bloom_layer_at(bloom, &offset);
    return layer != NULL && value.length <= layer->layout.size_bytes - offset;
}

/* A header replaces the whole filter. An element that does not fit is left out. */
static bool add(struct store *store, struct table_cell *cell, struct span name, struct span value) {
    struct bloom_header header;
    if (bloom_header_read(name, &header)) {
        bloom_reset(store, cell, &header.settings);
        for (uint32_t i = 0; i < header.layers_count; i++) {
            const struct bloom_layout layout =
                bloom_layout_read(header.layers + i * BLOOM_LAYER_HEADER_BYTES);
            bloom_add_layer(store, cell, &layout);
        }
        return true;
    }
    unpack(store, cell);
    if (!bloom_takes_bits(bloom_at(cell), name, value)) {
        return false;
    }
    uint64_t offset = bytes_load_u64(name.bytes);
    struct bloom_layer *layer = bloom_layer_at(bloom_at(cell), &offset);
    pages_write(store, &layer->pages, offset, value);
    return true;
}

/* ---- the row ---- */

static struct table *table(const struct entry *entry) {
    (void)entry;
    return NULL;
}

static bool is_pack(struct span bytes) {
    (void)bytes;
    return false;
}

static bool fits_pack(const struct store_options *options, const struct pack_size *size) {
    (void)options;
    (void)size;
    return false;
}

/* OBJECT ENCODING is "raw" for every module type in Redis. */
static const char *encoding(const struct entry *entry) {
    (void)entry;
    return "raw";
}

const struct type bloom_type = {
    .name = "MBbloom--",
    .encoding = encoding,
    .count = count,
    .walk = walk,
    .encode = bloom_codec_encode,
    .encoded_bytes_max = bloom_codec_bytes_max,
    .debug_digest = debug_digest_elements,
    .empty = SPAN_LITERAL(""),
    .add = add,
    .unpack = unpack,
    .fits_pack = fits_pack,
    .is_pack = is_pack,
    .is_element = is_element,
    .memory_bytes = bloom_memory_bytes,
    .free = bloom_free,
    .relocate = bloom_relocate,
    .table = table,
    .hold = bloom_hold,
};
