#include "core/store/bloom/bloom_value.h"

#include "base/hash/murmur.h"
#include "base/hash/siphash.h"
#include "base/relocation.h"
#include "core/store/entry_pack.h"

#define REDIS_SEED_64 UINT64_C(0xc6a4a7935bd1e995)
#define REDIS_SEED_32 UINT32_C(0x9747b28c)
#define VALKEY_PRIME (UINT64_MAX - 58)

/* A lookup reads so many bits before it tests them. The reads then overlap, and the test is easy to
 * predict: four bits of a full layer rule out 15 of 16 absent items. */
#define PROBES_TOGETHER 4
/* Smaller layers stay in the cache while a command runs. */
#define PREFETCH_BYTES_MIN ((uint64_t)256 * 1024)

/* ---- lifecycle ---- */

static size_t struct_bytes(uint32_t layers_count) {
    return sizeof(struct bloom) + layers_count * sizeof(struct bloom_layer);
}

void bloom_reset(struct store *store, struct table_cell *cell,
                 const struct bloom_settings *settings) {
    struct entry *entry = table_cell_element(*cell);
    struct bloom *bloom = heap_alloc(&store->heap, struct_bytes(0));
    *bloom = (struct bloom){.settings = *settings};
    if (entry_kind_is_large(entry_kind(entry))) {
        bloom_free(store, bloom_of(entry), &(size_t){SIZE_MAX});
        entry_set_fixed(entry, (uintptr_t)bloom);
    } else {
        entry_pack_leave(store, cell, bloom);
    }
}

bool bloom_takes_layer(const struct bloom *bloom, const struct bloom_layout *layout) {
    return bloom->layers_count < BLOOM_LAYERS_MAX &&
           bloom_layout_is_valid(layout, &bloom->settings) &&
           bloom_growth_of(bloom).size_bytes + layout->size_bytes <= BLOOM_BYTES_MAX;
}

void bloom_add_layer(struct store *store, struct table_cell *cell,
                     const struct bloom_layout *layout) {
    const uint32_t count = bloom_at(cell)->layers_count;
    ASSERT(count < BLOOM_LAYERS_MAX);
    struct bloom *bloom =
        heap_realloc(&store->heap, bloom_at(cell), struct_bytes(count), struct_bytes(count + 1));
    bloom->layers[bloom->layers_count++] =
        (struct bloom_layer){.layout = *layout, .pages = pages_of(layout->size_bytes)};
    entry_set_fixed(table_cell_element(*cell), (uintptr_t)bloom);
}

void *bloom_hold(struct store *store, const struct entry *entry) {
    const size_t size_bytes = struct_bytes(bloom_of(entry)->layers_count);
    struct bloom *copy = memcpy(heap_alloc(&store->heap, size_bytes), bloom_of(entry), size_bytes);
    for (uint32_t i = 0; i < copy->layers_count; i++) {
        pages_hold(&copy->layers[i].pages);
    }
    return copy;
}

bool bloom_free(struct store *store, void *large, size_t *elements) {
    struct bloom *bloom = large;
    for (uint32_t i = 0; i < bloom->layers_count; i++) {
        if (!pages_free(store, &bloom->layers[i].pages, elements)) {
            return false;
        }
    }
    heap_free(&store->heap, bloom, struct_bytes(bloom->layers_count));
    return true;
}

size_t bloom_memory_bytes(const struct store *store, const struct entry *entry, size_t samples) {
    (void)store;
    (void)samples;
    const struct bloom *bloom = bloom_of(entry);
    size_t bytes = heap_class_bytes(struct_bytes(bloom->layers_count));
    for (uint32_t i = 0; i < bloom->layers_count; i++) {
        bytes += bloom->layers[i].pages.memory_bytes;
    }
    return bytes;
}

/* ---- figures ---- */

uint64_t bloom_items(const struct bloom *bloom) {
    uint64_t items = 0;
    for (uint32_t i = 0; i < bloom->layers_count; i++) {
        items += bloom->layers[i].layout.items;
    }
    return items;
}

struct bloom_growth bloom_growth_of(const struct bloom *bloom) {
    struct bloom_growth growth = {.settings = &bloom->settings,
                                  .layers_count = bloom->layers_count};
    for (uint32_t i = 0; i < bloom->layers_count; i++) {
        growth.last = bloom->layers[i].layout;
        growth.size_bytes += growth.last.size_bytes;
        growth.capacity += growth.last.capacity;
    }
    return growth;
}

void bloom_append_header(const struct bloom *bloom, struct buffer *out) {
    bloom_header_append(out, &(struct bloom_header){.settings = bloom->settings,
                                                    .items = bloom_items(bloom),
                                                    .layers_count = bloom->layers_count});
    for (uint32_t i = 0; i < bloom->layers_count; i++) {
        bloom_layout_append(out, &bloom->layers[i].layout);
    }
}

struct bloom_layer *bloom_layer_at(struct bloom *bloom, uint64_t *offset) {
    for (uint32_t i = 0; i < bloom->layers_count; i++) {
        if (*offset < bloom->layers[i].layout.size_bytes) {
            return &bloom->layers[i];
        }
        *offset -= bloom->layers[i].layout.size_bytes;
    }
    return NULL;
}

/* ---- items ---- */

struct bloom_hash bloom_hash(const struct bloom *bloom, struct span item) {
    const struct bloom_settings *settings = &bloom->settings;
    struct bloom_hash hash;
    if (LIKELY((settings->flags & BLOOM_HASH_64) != 0)) {
        hash.a = murmur_64(item, REDIS_SEED_64);
        hash.b = murmur_64(item, hash.a);
    } else if (bloom_is_valkey(settings)) {
        hash.a = siphash_slice(item, settings->seed);
        hash.b = siphash_slice(item, settings->seed + SIPHASH_KEY_BYTES);
    } else {
        hash.a = murmur_32(item, REDIS_SEED_32);
        hash.b = murmur_32(item, (uint32_t)hash.a);
    }
    return hash;
}

/* The bits of one item in one layer. */
struct probes {
    struct bloom_hash hash;
    uint64_t modulus;
    bool is_valkey;
};

static inline struct probes probes_of(const struct bloom *bloom, const struct bloom_layer *layer,
                                      struct bloom_hash hash) {
    const uint8_t exponent = layer->layout.exponent;
    return (struct probes){.hash = hash,
                           .modulus = exponent == 0 ? layer->layout.bits : (uint64_t)1 << exponent,
                           .is_valkey = bloom_is_valkey(&bloom->settings)};
}

static inline uint64_t probes_bit(const struct probes *probes, uint32_t i) {
    uint64_t number = probes->hash.a + i * probes->hash.b;
    if (UNLIKELY(probes->is_valkey) && i > 0) {
        number = i == 1 ? probes->hash.b : number % VALKEY_PRIME;
    }
    return number % probes->modulus;
}

/* An add needs all bits of the last layer. In older layers the first bits mostly decide. */
void bloom_prefetch(const struct bloom *bloom, struct bloom_hash hash) {
    uint32_t count = bloom->layers[bloom->layers_count - 1].layout.hashes;
    for (uint32_t left = bloom->layers_count; left > 0; left--, count = PROBES_TOGETHER) {
        const struct bloom_layer *layer = &bloom->layers[left - 1];
        if (layer->layout.size_bytes < PREFETCH_BYTES_MIN) {
            return;
        }
        const struct probes probes = probes_of(bloom, layer, hash);
        for (uint32_t i = 0; i < count; i++) {
            __builtin_prefetch(pages_find(&layer->pages, probes_bit(&probes, i) / 8));
        }
    }
}

static inline bool layer_has(const struct bloom_layer *layer, struct probes probes) {
    const uint32_t hashes = layer->layout.hashes;
    unsigned all = 1;
    for (uint32_t i = 0; i < hashes && all != 0;) {
        const uint32_t end = i + PROBES_TOGETHER < hashes ? i + PROBES_TOGETHER : hashes;
        for (; i < end; i++) {
            const uint64_t bit = probes_bit(&probes, i);
            const unsigned char *byte = pages_find(&layer->pages, bit / 8);
            if (UNLIKELY(byte == NULL)) {
                return false;
            }
            all &= (unsigned)*byte >> bit % 8;
        }
    }
    return all != 0;
}

bool bloom_has(const struct bloom *bloom, struct bloom_hash hash) {
    for (uint32_t left = bloom->layers_count; left > 0; left--) {
        const struct bloom_layer *layer = &bloom->layers[left - 1];
        if (layer_has(layer, probes_of(bloom, layer, hash))) {
            return true;
        }
    }
    return false;
}

void bloom_add(struct store *store, struct bloom *bloom, struct bloom_hash hash) {
    ASSERT(!bloom_is_full(bloom));
    struct bloom_layer *layer = &bloom->layers[bloom->layers_count - 1];
    const struct probes probes = probes_of(bloom, layer, hash);
    /* Invariant 3 saves the cache miss of reading each page's reference count. */
    const bool may_be_shared = store->open_cut != NULL;
    for (uint32_t i = 0; i < layer->layout.hashes; i++) {
        const uint64_t bit = probes_bit(&probes, i);
        unsigned char *byte = pages_find(&layer->pages, bit / 8);
        if (UNLIKELY(byte == NULL || may_be_shared)) {
            byte = pages_change(store, &layer->pages, bit / 8);
        }
        *byte |= (unsigned char)(1U << bit % 8);
    }
    layer->layout.items++;
}

/* ---- compaction ---- */

bool bloom_relocate(struct store *store, void **large, struct relocation *relocation) {
    (void)store;
    struct bloom *bloom = *large;
    for (uint64_t i = relocation_resume(relocation); i < bloom->layers_count; i++) {
        if (!pages_relocate(&bloom->layers[i].pages.root, relocation)) {
            return relocation_suspend(relocation, i);
        }
    }
    *large = relocate(relocation, bloom, struct_bytes(bloom->layers_count));
    return true;
}
