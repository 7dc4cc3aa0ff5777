#include "core/store/type.h"

#include "base/structures/intset.h"
#include "core/store/image/debug_digest.h"
#include "core/store/set/set_codec.h"
#include "core/store/set/set_value.h"

static const char *encoding(const struct entry *entry) {
    if (entry_kind(entry) == ENTRY_SET_LARGE) {
        return "hashtable";
    }
    return set_value_is_integers(entry) ? "intset" : "listpack";
}

static void add_member(struct span member, struct span value, void *digest) {
    (void)value;
    debug_digest_add(digest, member);
}

static void debug_digest(const struct entry *entry, unsigned char digest[SHA1_BYTES]) {
    uint64_t position = 0;
    do {
        position = set_value_walk(entry, position, add_member, digest);
    } while (position != 0);
}

static bool add(struct store *store, struct table_cell *cell, struct span name, struct span value) {
    (void)value;
    return set_value_add(store, cell, name);
}

/* Whether they are integers is not known: the larger limit counts. */
static bool fits_pack(const struct store_options *options, const struct pack_size *size) {
    int64_t count = (int64_t)size->count;
    return count <= options->set_max_intset_entries ||
           (count <= options->set_max_listpack_entries &&
            size->longest_bytes <= (size_t)options->set_max_listpack_value);
}

static bool is_element(struct span name, struct span value) {
    (void)name;
    return value.length == 0;
}

const struct type set_type = {
    .name = "set",
    .encoding = encoding,
    .count = set_value_count,
    .walk = set_value_walk,
    .scan = set_value_scan,
    .random = set_value_random,
    .encode = set_codec_encode,
    .rdb_elements = RDB_TYPE_SET,
    .encode_element = set_codec_encode_element,
    .debug_digest = debug_digest,
    .empty = INTSET_EMPTY_SPAN,
    .add = add,
    .unpack = set_value_unpack,
    .fits_pack = fits_pack,
    .is_pack = set_value_is_pack,
    .is_element = is_element,
    .has_names = true,
    .image_kind = 9,
    .memory_bytes = set_value_memory_bytes,
    .free = set_value_free,
    .relocate = set_value_relocate,
    .table = set_value_table,
    .hold = set_value_hold,
};
