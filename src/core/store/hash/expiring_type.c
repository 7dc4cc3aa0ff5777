#include "core/store/type.h"

#include "base/structures/listpack.h"
#include "core/store/hash/expiring_codec.h"
#include "core/store/hash/expiring_value.h"
#include "core/store/image/debug_digest.h"
#include "core/store/image/image.h"

static const char *encoding(const struct entry *entry) {
    return entry_kind(entry) == ENTRY_EXPIRING_PACK ? "listpackex" : "hashtable";
}

static void add_field(struct span name, struct span stamped, void *digest) {
    unsigned char one[SHA1_BYTES] = {0};
    debug_digest_mix(one, name);
    debug_digest_mix(one, stamp_read(stamped).value);
    debug_digest_add(digest, span_of(one, sizeof(one)));
}

/* That of a plain hash, with a mark behind it as redis-server has one. */
static void debug_digest(const struct entry *entry, unsigned char digest[SHA1_BYTES]) {
    uint64_t position = 0;
    do {
        position = expiring_value_walk(entry, position, add_field, digest);
    } while (position != 0);
    if (expiring_value_earliest(entry) != ENTRY_NO_EXPIRY) {
        debug_digest_add(digest, span_of_string("!!hexpire!!"));
    }
}

static bool fits_pack(const struct store_options *options, const struct pack_size *size) {
    return size->count <= (size_t)options->hash_max_listpack_entries &&
           size->longest_bytes <= (size_t)options->hash_max_listpack_value + STAMP_BYTES_MAX;
}

static bool is_element(struct span name, struct span stamped) {
    (void)name;
    return stamp_is_valid(stamped);
}

/* A field without an expiry has the digest that it has in a plain hash. */
static struct span compared(struct span name, struct span value,
                            // NOLINTNEXTLINE(readability-non-const-parameter): the row's signature
                            char scratch[ELEMENT_SCRATCH_BYTES]) {
    (void)name;
    (void)scratch;
    struct timed_value timed = stamp_read(value);
    return timed.expiry_ms == ENTRY_NO_EXPIRY ? timed.value : value;
}

const struct type expiring_type = {
    .name = "hash",
    .encoding = encoding,
    .count = expiring_value_count,
    .walk = expiring_value_walk,
    .encode = expiring_codec_encode,
    .rdb_elements = RDB_TYPE_HASH_EXPIRING,
    .rdb_front = EXPIRING_CODEC_FRONT,
    .encode_element = expiring_codec_encode_element,
    .compared = compared,
    .debug_digest = debug_digest,
    .empty = LISTPACK_EMPTY_SPAN,
    .add = expiring_value_add,
    .unpack = expiring_value_unpack,
    .fits_pack = fits_pack,
    .is_pack = expiring_value_is_pack,
    .is_element = is_element,
    .has_names = true,
    .image_kind = IMAGE_PACK,
    .view = &expiring_value_view,
    .earliest = expiring_value_earliest,
    .memory_bytes = expiring_value_memory_bytes,
    .free = expiring_value_free,
    .relocate = expiring_value_relocate,
    .table = expiring_value_table,
    .leave_table = expiring_value_leave_table,
};
