#include "core/store/usage/value_sample.h"

#include "base/memory.h"
#include "core/store/cold/cold_codec.h"
#include "core/store/compression/compression.h"
#include "core/store/value.h"

#include <math.h>

/* The memory of the sampled keys. Their copies can be larger, because hashes share field names. */
#define SAMPLE_BYTES (3.0 * 1024 * 1024)
#define MAPPED_BYTES ((size_t)8 * 1024 * 1024)

/* The encoded value follows. */
struct value_record {
    struct key_group *group;
    float weight;
    uint32_t key_hash; /* dictionaries_classify() */
    uint32_t memory_bytes;
    uint32_t plain_bytes; /* of the value alone */
    uint32_t key_bytes;   /* of the entry without its value */
    uint32_t length;      /* 0: the value cannot be compressed */
};

static bool has_suitable_size(const struct entry *entry) {
    const size_t bytes = cold_codec_bytes(entry);
    return bytes >= COMPRESSION_VALUE_BYTES_MIN && bytes <= COMPRESSION_VALUE_BYTES_MAX;
}

/* Whether the value may be compressible. Large collections are measured only when copied. */
static bool is_candidate(const struct value_offer *offer) {
    if (entry_is_cold(offer->entry)) {
        return false;
    }
    return entry_kind_is_large(entry_kind(offer->entry))
               ? offer->memory_bytes <= 2 * COMPRESSION_VALUE_BYTES_MAX
               : has_suitable_size(offer->entry);
}

/* Appends a record that stands for `weight` keys, if it fits. The offered size is an estimate, so a
 * copied value is measured exactly. */
static void copy_value(struct value_sample *sample, const struct value_offer *offer,
                       double weight) {
    const struct entry *entry = offer->entry;
    struct buffer scratch = BUFFER_EMPTY;
    const struct span value =
        has_suitable_size(entry) ? cold_codec_encode(entry, &scratch) : span_of("", 0);
    const size_t memory_bytes =
        value.length > 0 ? value_memory_bytes(offer->store, entry, 0) : offer->memory_bytes;
    const struct value_record record = {
        .group = offer->group,
        .weight = (float)weight,
        .key_hash = dictionaries_classify(offer->database, entry_key(entry)),
        .memory_bytes = (uint32_t)memory_bytes,
        .plain_bytes = (uint32_t)(entry_kind_is_large(entry_kind(entry)) ? memory_bytes
                                                                         : cold_codec_bytes(entry)),
        .key_bytes = (uint32_t)(entry_bytes(entry) - entry_value(entry).length),
        .length = (uint32_t)value.length,
    };
    if (sample->records == NULL) {
        sample->records = memory_map(MAPPED_BYTES);
        memory_map_huge(sample->records, MAPPED_BYTES, false);
    }
    if (sizeof(record) + value.length <= MAPPED_BYTES - sample->length) {
        memcpy(sample->records + sample->length, &record, sizeof(record));
        memcpy(sample->records + sample->length + sizeof(record), value.bytes, value.length);
        sample->length += sizeof(record) + value.length;
    }
    buffer_free(&scratch);
}

size_t value_sample_offer(struct value_sample *sample, const struct value_offer *offer) {
    if (!is_candidate(offer)) {
        return 0;
    }
    offer->group->savable_bytes += offer->weight * (double)offer->memory_bytes;
    const double chance = fmin(1, offer->weight * SAMPLE_BYTES / offer->total_bytes);
    sample->credit += chance;
    if (sample->credit <= 0) {
        return 0;
    }
    sample->credit--;
    copy_value(sample, offer, offer->weight / chance);
    return offer->memory_bytes;
}

/* Returns the memory that the key would free if its value became an LZ4 block of this length. */
static size_t saving_of(const struct value_record *record, size_t block_bytes) {
    const size_t content = sizeof(struct compressed_head) + block_bytes;
    const size_t after = heap_packed_bytes(record->key_bytes + content) + TABLE_ELEMENT_BYTES;
    return compression_is_worthwhile(record->plain_bytes, content) && after < record->memory_bytes
               ? record->memory_bytes - after
               : 0;
}

void value_sample_compress(const struct value_sample *sample) {
    struct dictionaries dictionaries = {0};
    uint32_t current[DICTIONARY_CLASSES_MAX] = {DICTIONARY_EMPTY};
    struct buffer block = BUFFER_EMPTY;
    for (size_t at = 0; at < sample->length;) {
        struct value_record record;
        memcpy(&record, sample->records + at, sizeof(record));
        const struct span value = span_of(sample->records + at + sizeof(record), record.length);
        at += sizeof(record) + value.length;
        const uint32_t class =
            dictionaries_route(&dictionaries, record.key_hash, value, DICTIONARY_CLASSES_MAX);
        size_t saving = 0;
        if (value.length > 0) {
            buffer_clear(&block);
            current[class] = dictionaries_compress(&dictionaries, class, value, &block);
            saving = saving_of(&record, block.length);
        }
        /* A store trains on as few values as the sample does, so these stand for no others. */
        const float weight = current[class] == DICTIONARY_EMPTY ? 1 : record.weight;
        record.group->tried_bytes += weight * (float)record.memory_bytes;
        record.group->tried_saving_bytes += weight * (float)saving;
    }
    buffer_free(&block);
    dictionaries_reset(&dictionaries);
}

void value_sample_conclude(struct key_group *group) {
    group->savable_bytes *=
        group->tried_bytes > 0 ? (double)(group->tried_saving_bytes / group->tried_bytes) : 0;
}

void value_sample_free(struct value_sample *sample) {
    if (sample->records != NULL) {
        memory_unmap(sample->records, MAPPED_BYTES);
    }
}
