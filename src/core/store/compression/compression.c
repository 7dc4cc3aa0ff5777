#include "core/store/compression/compression.h"

#include "base/memory.h"
#include "core/store/cold/cold.h"
#include "core/store/cold/cold_codec.h"
#include "core/store/slot_memory.h"
#include "core/store/value.h"

/* Each class needs dictionaries, so a store gets one class for so many bytes of maxmemory. */
#define CLASS_MEMORY_BYTES ((uint64_t)4 * 1024 * 1024)
/* The test for random data reads a few short runs. Among their 64 bytes, random data has about 57
 * distinct ones, Base64 about 41, and text fewer. */
#define PROBE_RUNS 4
#define PROBE_RUN_BYTES 16
#define PROBE_DISTINCT_MIN 49
#define RANDOM_SKIPS_MAX 255

static_assert(DICTIONARIES_MAX == 1U << COMPRESSED_DICTIONARY_BITS, "a head names any dictionary");

void compression_attach(struct store *store) {
    ASSERT(store->compression == NULL);
    store->compression = memory_alloc_zeroed(sizeof(*store->compression));
    list_init(&store->compression->visits.queue);
}

void compression_detach(struct store *store) {
    while (store->compression->visits.count > 0) {
        compression_visit_end(store, false);
    }
    compression_drop_samples(store);
    ASSERT(store->compression->dictionaries.count == 0);
    ASSERT(compression_totals(store).bytes == 0);
    memory_free(store->compression);
    store->compression = NULL;
}

void compression_drop_samples(struct store *store) {
    regrouping_reset(store);
    dictionaries_reset(&store->compression->dictionaries);
}

void compression_note_flush(struct store *store) {
    for (uint32_t i = 0; i < store->database_count; i++) {
        if (store_keys(store, i) > 0) {
            return;
        }
    }
    compression_drop_samples(store);
    store->compression->sweep.arrived_bytes = 0;
    store->compression->sweep.owed_bytes = 0;
}

/* ---- counting ---- */

struct compressed_sums compression_totals(const struct store *store) {
    return store->compression->totals;
}

uint64_t compression_expanded_bytes(const struct store *store) {
    if (store->compression == NULL) {
        return store->heap.used_bytes;
    }
    const struct compressed_sums *totals = &store->compression->totals;
    return store->heap.used_bytes + totals->plain_bytes - totals->bytes;
}

/* Adds `part` to the sums, or subtracts it if `sign` is -1. */
static void sums_add(struct compressed_sums *sums, const struct compressed_sums *part,
                     int64_t sign) {
    sums->keys += (uint64_t)sign * part->keys;
    sums->bytes += (uint64_t)sign * part->bytes;
    sums->original_bytes += (uint64_t)sign * part->original_bytes;
    sums->plain_bytes += (uint64_t)sign * part->plain_bytes;
    sums->quick_bytes += (uint64_t)sign * part->quick_bytes;
    sums->costly_saved_bytes += sign * part->costly_saved_bytes;
}

/* Counts a compressed entry in the sums of its dictionary and in the totals. */
static void count_entry(struct store *store, const struct entry *entry, int64_t sign) {
    const struct compressed_head head = entry_compressed_head(entry);
    const size_t bytes = entry_value(entry).length;
    const size_t plain_bytes = entry_plain_bytes(entry);
    const struct compressed_sums part = {
        .keys = 1,
        .bytes = bytes,
        .original_bytes = head.last_offset + 1U,
        .plain_bytes = plain_bytes,
        .quick_bytes = head.is_thorough ? 0 : bytes,
        .costly_saved_bytes =
            costly_is(entry, plain_bytes) ? (int64_t)plain_bytes - (int64_t)bytes : 0,
    };
    sums_add(&store->compression->sums[head.dictionary], &part, sign);
    sums_add(&store->compression->totals, &part, sign);
}

void compression_forget(struct store *store, const struct entry *entry) {
    count_entry(store, entry, -1);
    dictionaries_release(&store->compression->dictionaries,
                         entry_compressed_head(entry).dictionary);
}

/* ---- decompressing ---- */

struct span compression_payload(const struct entry *entry) {
    const struct span content = entry_value(entry);
    const size_t at = compressed_head_bytes(entry_compressed_head(entry));
    return span_of(content.bytes + at, content.length - at);
}

void compression_read(const struct store *store, const struct entry *entry, char *target) {
    const struct compressed_head head = entry_compressed_head(entry);
    dictionary_decompress(&store->compression->dictionaries.rows[head.dictionary],
                          compression_payload(entry), target, head.last_offset + 1U);
}

uint64_t compression_expand(const struct place *place) {
    struct store *store = place->store;
    struct entry *entry = table_cell_element(*place->cell);
    const size_t length = entry_locator(entry).length;
    store_charge(store, place->slot);
    /* A short string is decompressed directly into its new entry. */
    struct entry *plain = entry_compressed_head(entry).kind == ENTRY_BYTES
                              ? cold_codec_decode(store, entry, span_of(NULL, length))
                              : NULL;
    char *bytes = plain != NULL ? (char *)entry_content_bytes(plain) : memory_alloc(length);
    compression_read(store, entry, bytes);
    const uint64_t checksum = store_hash(store, span_of(bytes, length));
    if (plain == NULL) {
        plain = cold_codec_decode(store, entry, span_of(bytes, length));
        memory_free(bytes);
    }
    table_cell_move(place->cell, plain);
    value_free(store, entry);
    return checksum;
}

/* ---- compressing ---- */

void compression_put(const struct place *place, struct span content) {
    struct store *store = place->store;
    struct entry *old = table_cell_element(*place->cell);
    struct entry_plan plan = entry_plan_of(old);
    plan.kind = ENTRY_COLD;
    plan.value = content;
    store_charge(store, place->slot);
    struct entry *entry = entry_new_direct(&store->heap, &plan);
    table_cell_move(place->cell, entry);
    dictionaries_hold(&store->compression->dictionaries, entry_compressed_head(entry).dictionary);
    count_entry(store, entry, 1);
    value_free_at_once(store, old);
}

/* All elements are measured. A sample can miss the long ones, which hides the gain. */
size_t compression_candidate_bytes(const struct store *store, uint32_t database,
                                   const struct entry *entry) {
    const size_t bytes = entry_is_cold(entry) ? 0 : cold_codec_bytes(entry);
    if (bytes < (store->compression->is_drilled ? 1 : COMPRESSION_VALUE_BYTES_MIN) ||
        bytes > COMPRESSION_VALUE_BYTES_MAX || cold_is_kept_warm(store, database, entry)) {
        return 0;
    }
    return entry_kind_is_large(entry_kind(entry)) ? type_of(entry)->memory_bytes(store, entry, 0)
                                                  : bytes;
}

/* Whether the value seems to be compressed or encrypted already. */
static bool looks_random(struct span value) {
    if (value.length < (size_t)PROBE_RUNS * PROBE_RUN_BYTES) {
        return false;
    }
    bool seen[UINT8_MAX + 1] = {false};
    unsigned distinct = 0;
    for (size_t run = 1; run <= PROBE_RUNS; run++) {
        const char *bytes = value.bytes + value.length / PROBE_RUNS * run - PROBE_RUN_BYTES;
        for (size_t i = 0; i < PROBE_RUN_BYTES; i++) {
            distinct += !seen[(uint8_t)bytes[i]];
            seen[(uint8_t)bytes[i]] = true;
        }
    }
    return distinct >= PROBE_DISTINCT_MIN;
}

static uint32_t class_of(const struct place *place, struct span key, struct span value) {
    const struct store *store = place->store;
    const uint64_t affordable =
        (uint64_t)store->options->maxmemory / SLOTS * store->slot_count / CLASS_MEMORY_BYTES + 1;
    return dictionaries_route(&store->compression->dictionaries,
                              dictionaries_classify(place->database, key), value, affordable);
}

/* Compresses the encoded value of the place. Returns false if that saves too little. */
static bool compress(const struct place *place, struct span value, size_t plain_bytes) {
    struct compression *compression = place->store->compression;
    const struct entry *entry = table_cell_element(*place->cell);
    struct compressed_head head = {
        .kind = entry_kind(entry) & COLD_LOCATOR_KIND_MAX,
        .is_compressed = true,
        .last_offset = (value.length - 1) & (COMPRESSION_VALUE_BYTES_MAX - 1),
    };
    struct buffer content = BUFFER_EMPTY;
    buffer_append(&content, &head, sizeof(head));
    if (compressed_head_bytes(head) > sizeof(head)) {
        const size_t bytes =
            plain_bytes < COMPRESSED_PLAIN_BYTES_MAX ? plain_bytes : COMPRESSED_PLAIN_BYTES_MAX;
        const struct compressed_collection collection = {
            .elements = cold_codec_describe(entry).elements,
            .plain_bytes = bytes & COMPRESSED_PLAIN_BYTES_MAX,
        };
        buffer_append(&content, &collection, sizeof(collection));
    }
    const uint32_t number = dictionaries_compress(
        &compression->dictionaries, class_of(place, entry_key(entry), value), value, &content);
    head.dictionary = number & (DICTIONARIES_MAX - 1);
    memcpy(content.bytes, &head, sizeof(head));
    /* Thorough compression and regrouping can improve a poor result, but they ignore plain
     * values. */
    const bool may_improve = compression->sweep.owed_bytes > 0 && content.length < plain_bytes;
    const bool is_worthwhile = compression->is_drilled || may_improve ||
                               compression_is_worthwhile(plain_bytes, content.length);
    if (is_worthwhile) {
        compression_put(place, buffer_span(&content));
    }
    buffer_free(&content);
    return is_worthwhile;
}

/* Some random-looking values are tried anyway, because they may repeat themselves or each other. */
bool compression_take_skip(struct store *store, struct span value) {
    const bool skips = store->compression->random_skips_left > 0 && looks_random(value);
    store->compression->random_skips_left -= skips;
    return skips;
}

size_t compression_try(const struct place *place, size_t plain_bytes) {
    struct store *store = place->store;
    struct compression *compression = store->compression;
    struct entry *entry = table_cell_element(*place->cell);
    struct buffer scratch = BUFFER_EMPTY;
    const struct span value = cold_codec_encode(entry, &scratch);
    const bool is_random = scratch.length == 0 && looks_random(value);
    if (is_random && compression->random_skips_left > 0) {
        compression->random_skips_left--;
        return 0;
    }
    const bool is_done =
        value.length <= COMPRESSION_VALUE_BYTES_MAX && compress(place, value, plain_bytes);
    buffer_free(&scratch);
    if (is_random) {
        compression->random_skips =
            is_done ? 0 : (2 * compression->random_skips + 1) & RANDOM_SKIPS_MAX;
        compression->random_skips_left = compression->random_skips;
    }
    if (is_done) {
        compression->statistics.compressions++;
    } else {
        compression->statistics.failures++;
        store_charge(store, place->slot);
        table_cell_move(place->cell, entry_with_mark(&store->heap, entry, true));
    }
    return value.length;
}

void compression_replace(const struct place *place, struct span payload, uint32_t dictionary) {
    const struct entry *entry = table_cell_element(*place->cell);
    struct compressed_head head = entry_compressed_head(entry);
    head.dictionary = dictionary & (DICTIONARIES_MAX - 1);
    head.is_thorough = true;
    struct buffer content = BUFFER_EMPTY;
    buffer_append(&content, entry_value(entry).bytes, compressed_head_bytes(head));
    memcpy(content.bytes, &head, sizeof(head));
    buffer_append_span(&content, payload);
    compression_put(place, buffer_span(&content));
    buffer_free(&content);
}

void compression_tighten(const struct place *place) {
    const struct entry *entry = table_cell_element(*place->cell);
    const uint32_t dictionary = entry_compressed_head(entry).dictionary;
    const size_t length = entry_locator(entry).length;
    char *value = memory_alloc(length);
    compression_read(place->store, entry, value);
    struct buffer tight = BUFFER_EMPTY;
    dictionaries_compress_thoroughly(&place->store->compression->dictionaries, dictionary,
                                     span_of(value, length), &tight);
    const struct span old = compression_payload(entry);
    compression_replace(place, tight.length < old.length ? buffer_span(&tight) : old, dictionary);
    buffer_free(&tight);
    memory_free(value);
}
