#include "core/store/type.h"

#include "base/structures/listpack.h"
#include "core/store/hash/hash_codec.h"
#include "core/store/hash/hash_value.h"
#include "core/store/image/debug_digest.h"

static const char *encoding(const struct entry *entry) {
    return entry_kind(entry) == ENTRY_HASH_PACK ? "listpack" : "hashtable";
}

static void debug_digest_field(struct span field, struct span value, void *context) {
    unsigned char one[SHA1_BYTES] = {0};
    debug_digest_mix(one, field);
    debug_digest_mix(one, value);
    debug_digest_add(context, span_of(one, sizeof(one)));
}

static void debug_digest(const struct entry *entry, unsigned char digest[SHA1_BYTES]) {
    hash_value_each(entry, debug_digest_field, digest);
}

static bool fits_pack(const struct store_options *options, const struct pack_size *size) {
    return size->count <= (size_t)options->hash_max_listpack_entries &&
           size->longest_bytes <= (size_t)options->hash_max_listpack_value;
}

static bool is_pack(struct span bytes) {
    const unsigned char *pack = (const unsigned char *)bytes.bytes;
    return listpack_is_valid(pack, bytes.length) && listpack_count(pack) % 2 == 0 &&
           listpack_count(pack) > 0;
}

const struct type hash_type = {
    .name = "hash",
    .encoding = encoding,
    .count = hash_value_length,
    .walk = hash_value_walk,
    .scan = hash_value_scan,
    .random = hash_value_random,
    .encode = hash_codec_encode,
    .rdb_elements = RDB_TYPE_HASH,
    .encode_element = hash_codec_encode_element,
    .debug_digest = debug_digest,
    .empty = LISTPACK_EMPTY_SPAN,
    .add = hash_value_put,
    .unpack = hash_value_make_table,
    .fits_pack = fits_pack,
    .is_pack = is_pack,
    .has_names = true,
    .image_kind = 5,
    .memory_bytes = hash_value_memory_bytes,
    .free = hash_fields_free,
    .relocate = hash_fields_relocate,
    .table = hash_value_table,
};
