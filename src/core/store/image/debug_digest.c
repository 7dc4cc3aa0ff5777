#include "core/store/image/debug_digest.h"

#include "core/store/cold/cold_pass.h"
#include "core/store/value.h"

void debug_digest_add(unsigned char digest[SHA1_BYTES], struct span bytes) {
    unsigned char one[SHA1_BYTES];
    sha1_bytes(bytes, one);
    for (size_t i = 0; i < SHA1_BYTES; i++) {
        digest[i] ^= one[i];
    }
}

void debug_digest_mix(unsigned char digest[SHA1_BYTES], struct span bytes) {
    unsigned char sum[SHA1_BYTES];
    debug_digest_add(digest, bytes);
    sha1_bytes(span_of(digest, SHA1_BYTES), sum);
    memcpy(digest, sum, sizeof(sum));
}

static void mix_element(struct span name, struct span value, void *digest) {
    debug_digest_mix(digest, name);
    debug_digest_mix(digest, value);
}

void debug_digest_elements(const struct entry *entry, unsigned char digest[SHA1_BYTES]) {
    value_each(entry, mix_element, digest);
}

static void mix_number(unsigned char digest[SHA1_BYTES], uint32_t number) {
    const unsigned char bytes[] = {(unsigned char)(number >> 24), (unsigned char)(number >> 16),
                                   (unsigned char)(number >> 8), (unsigned char)number};
    debug_digest_mix(digest, span_of(bytes, sizeof(bytes)));
}

/* Redis has one number for all hashes. Every type after streams is a module's there. */
static uint32_t redis_type_number(enum value_type type) {
    enum { REDIS_MODULE = 5, REDIS_STREAM = 6 };
    switch (type) {
    case VALUE_EXPIRING_HASH:
        return VALUE_HASH;
    case VALUE_STREAM:
        return REDIS_STREAM;
    default:
        return type <= VALUE_HASH ? (uint32_t)type : REDIS_MODULE;
    }
}

void debug_digest_value(const struct entry *entry, unsigned char digest[SHA1_BYTES]) {
    enum value_type type = value_type_of(entry);
    mix_number(digest, redis_type_number(type));
    if (type == VALUE_STRING) {
        char scratch[NUMBER_TEXT_BYTES_MAX];
        debug_digest_mix(digest, value_string(entry, scratch));
    } else {
        value_types[type]->debug_digest(entry, digest);
    }
    if (entry_has(entry, ENTRY_FLAG_EXPIRY)) {
        debug_digest_add(digest, span_of_string("!!expire!!"));
    }
}

/* Adds one key with its value to the digest. */
static void entry_visit(const struct entry *entry, void *context) {
    unsigned char *digest = context;
    unsigned char one[SHA1_BYTES] = {0};
    debug_digest_mix(one, entry_key(entry));
    debug_digest_value(entry, one);
    debug_digest_add(digest, span_of(one, sizeof(one)));
}

/* Adds the store's keys of one database to the digest. */
static void add_database(const struct store *store, uint32_t database, void *digest) {
    struct cold_pass pass = {.store = store, .visit = entry_visit, .context = digest};
    for (uint32_t slot = store_next_slot(store, database, store->slot_first); slot < SLOTS;
         slot = store_next_slot(store, database, slot + 1)) {
        cold_pass_add(&pass, store_table(store, database, (uint16_t)slot));
    }
    cold_pass_finish(&pass);
}

void debug_digest_keyspace(const struct keyspace *keyspace, unsigned char digest[SHA1_BYTES]) {
    memset(digest, 0, SHA1_BYTES);
    for (uint32_t database = 0; database < keyspace->database_count; database++) {
        if (keyspace_keys(keyspace, database) == 0) {
            continue;
        }
        mix_number(digest, database);
        for (uint32_t i = 0; i < keyspace->store_count; i++) {
            add_database(keyspace->stores[i], database, digest);
        }
    }
}
