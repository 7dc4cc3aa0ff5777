#include "core/store/image/digest.h"

#include "core/store/cold/cold_pass.h"

uint64_t digest_owner_seed(const struct digest_owner *owner, uint64_t seed) {
    enum value_type type = owner->type == VALUE_EXPIRING_HASH ? VALUE_HASH : owner->type;
    const uint64_t head[] = {owner->database, (uint64_t)type, (uint64_t)owner->expiry_ms};
    return hash_bytes(owner->key, hash_bytes(span_of(head, sizeof(head)), seed));
}

uint64_t digest_element(enum value_type type, struct span name, struct span value,
                        uint64_t owner_seed) {
    char scratch[ELEMENT_SCRATCH_BYTES];
    if (value_types[type]->compared != NULL) {
        value = value_types[type]->compared(name, value, scratch);
    }
    return hash_bytes(value, hash_bytes(name, owner_seed));
}

uint64_t digest_string(struct span part, uint64_t offset, uint64_t owner_seed) {
    ASSERT(offset % DIGEST_PIECE_BYTES == 0);
    uint64_t sum = 0;
    do {
        size_t length = part.length < DIGEST_PIECE_BYTES ? part.length : DIGEST_PIECE_BYTES;
        sum += hash_bytes(span_of(part.bytes, length), owner_seed + offset);
        part = span_of(part.bytes + length, part.length - length);
        offset += length;
    } while (part.length > 0);
    return sum;
}

struct elements_digest {
    enum value_type type;
    uint64_t seed;
    uint64_t sum;
};

static void digest_visit(struct span name, struct span value, void *context) {
    struct elements_digest *digest = context;
    digest->sum += digest_element(digest->type, name, value, digest->seed);
}

uint64_t digest_entry(uint32_t database, const struct entry *entry, uint64_t seed) {
    struct digest_owner owner = {
        .key = entry_key(entry),
        .database = database,
        .type = value_type_of(entry),
        .expiry_ms = entry_expiry(entry),
    };
    struct elements_digest digest = {.type = owner.type, .seed = digest_owner_seed(&owner, seed)};
    if (owner.type != VALUE_STRING) {
        value_each(entry, digest_visit, &digest);
        return digest.sum;
    }
    char scratch[NUMBER_TEXT_BYTES_MAX];
    return digest_string(value_string(entry, scratch), 0, digest.seed);
}

struct slot_sum {
    uint64_t seed;
    uint64_t sum;
    uint32_t database;
};

/* Adds one key to the slot's sum. */
static void entry_visit(const struct entry *entry, void *context) {
    struct slot_sum *slot = context;
    slot->sum += digest_entry(slot->database, entry, slot->seed);
}

uint64_t digest_batch_slot(const struct store *store, const struct slot_set *batch, uint16_t slot,
                           uint64_t seed) {
    const unsigned kinds = store_batch_kinds(batch, slot);
    struct slot_sum sum = {.seed = seed};
    struct cold_pass pass = {.store = store, .visit = entry_visit, .context = &sum};
    for (; store_seek_database(store, kinds, &sum.database); sum.database++) {
        cold_pass_add(&pass, store_table(store, sum.database, slot));
        cold_pass_finish(&pass);
    }
    return sum.sum;
}

uint64_t digest_slot(const struct store *store, uint16_t slot, uint64_t seed) {
    return digest_batch_slot(store, NULL, slot, seed);
}
