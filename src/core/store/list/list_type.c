#include "core/store/type.h"

#include "base/structures/listpack.h"
#include "core/store/image/debug_digest.h"
#include "core/store/list/list_codec.h"
#include "core/store/list/list_value.h"

static const char *encoding(const struct entry *entry) {
    return entry_kind(entry) == ENTRY_LIST_PACK ? "listpack" : "quicklist";
}

static void mix_element(struct span name, struct span value, void *digest) {
    (void)name;
    debug_digest_mix(digest, value);
}

static void debug_digest(const struct entry *entry, unsigned char digest[SHA1_BYTES]) {
    uint64_t position = 0;
    do {
        position = list_value_walk(entry, position, mix_element, digest);
    } while (position != 0);
}

static bool add(struct store *store, struct table_cell *cell, struct span name, struct span value) {
    (void)name;
    list_value_insert(store, cell, list_value_length(table_cell_element(*cell)),
                      &(struct sequence_element){.bytes = value});
    return true;
}

static bool fits_pack(const struct store_options *options, const struct pack_size *size) {
    return list_value_fits_pack(options, size->count, size->bytes);
}

static bool is_pack(struct span bytes) {
    const unsigned char *pack = (const unsigned char *)bytes.bytes;
    return listpack_is_valid(pack, bytes.length) && listpack_count(pack) > 0;
}

static struct table *table(const struct entry *entry) {
    (void)entry;
    return NULL;
}

const struct type list_type = {
    .name = "list",
    .encoding = encoding,
    .count = list_value_length,
    .walk = list_value_walk,
    .encode = list_codec_encode,
    .encoded_bytes_max = list_codec_bytes_max,
    .rdb_elements = RDB_TYPE_LIST,
    .encode_element = list_codec_encode_element,
    .debug_digest = debug_digest,
    .empty = LISTPACK_EMPTY_SPAN,
    .add = add,
    .unpack = list_value_unpack,
    .fits_pack = fits_pack,
    .is_pack = is_pack,
    .image_kind = 7,
    .memory_bytes = list_value_memory_bytes,
    .clone = list_value_clone,
    .free = list_value_free,
    .relocate = list_value_relocate,
    .table = table,
    .hold = list_value_hold,
};
