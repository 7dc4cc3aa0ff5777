#include "core/store/type.h"

#include "base/decimal.h"
#include "base/numbers.h"
#include "base/structures/listpack.h"
#include "core/store/cloning.h"
#include "core/store/image/debug_digest.h"
#include "core/store/sorted_set/sorted_codec.h"
#include "core/store/sorted_set/sorted_value.h"

#include <math.h>

static const char *encoding(const struct entry *entry) {
    return entry_kind(entry) == ENTRY_SORTED_PACK ? "listpack" : "skiplist";
}

/* Formats a score as Redis 7.2 and later and Valkey do for DEBUG DIGEST. Unlike in a reply, a whole
 * number can be scientific, such as "1e+8". */
static struct span digest_score(double score, char text[NUMBER_DOUBLE_TEXT_BYTES_MAX]) {
    if (score == 0 || !isfinite(score)) {
        return span_of(text, number_format_double(text, score));
    }
    size_t length = 0;
    if (score < 0) {
        text[length++] = '-';
    }
    struct decimal decimal;
    decimal_from_double(&decimal, fabs(score));
    return span_of(text, length + decimal_layout(text + length, &decimal));
}

/* Adds one member and its score to the digest. */
static void add_member(struct span member, struct span score, void *digest) {
    unsigned char one[SHA1_BYTES] = {0};
    char text[NUMBER_DOUBLE_TEXT_BYTES_MAX];
    debug_digest_mix(one, member);
    debug_digest_mix(one, digest_score(score_read(score), text));
    debug_digest_add(digest, span_of(one, sizeof(one)));
}

static void debug_digest(const struct entry *entry, unsigned char digest[SHA1_BYTES]) {
    uint64_t position = 0;
    do {
        position = sorted_value_walk(entry, position, add_member, digest);
    } while (position != 0);
}

static bool add(struct store *store, struct table_cell *cell, struct span name, struct span value) {
    return sorted_value_put(store, cell, name, score_read(value));
}

/* Copies members in the order of their ranks, so that none needs a search. The position is a
 * rank. */
static void clone_members(struct cloning *cloning, const struct entry *entry) {
    struct builder *builder = &cloning->builder;
    struct sorted_reader reader;
    struct sorted_member member;
    sorted_reader_open(&reader, entry, cloning->position, false);
    while (cloning->work < CLONING_STEP_WORK && sorted_reader_next(&reader, &member)) {
        sorted_value_append(builder->store, &builder->cell, member.name, member.score);
        cloning->work += CLONING_ELEMENT_WORK + member.name.length;
        cloning->position++;
    }
    if (cloning->position == sorted_value_count(entry)) {
        cloning->position = 0;
    }
}

static bool fits_pack(const struct store_options *options, const struct pack_size *size) {
    return size->count <= (size_t)options->zset_max_listpack_entries &&
           size->longest_bytes <= (size_t)options->zset_max_listpack_value;
}

static bool is_element(struct span name, struct span value) {
    (void)name;
    return score_is_valid(value);
}

static_assert(SCORE_BYTES_MAX <= ELEMENT_SCRATCH_BYTES, "a score fits the scratch");

/* A pack does not keep the sign of a zero. */
static struct span compared(struct span name, struct span value,
                            char scratch[ELEMENT_SCRATCH_BYTES]) {
    (void)name;
    return score_write(scratch, score_read(value) + 0.0);
}

const struct type sorted_type = {
    .name = "zset",
    .encoding = encoding,
    .count = sorted_value_count,
    .walk = sorted_value_walk,
    .scan = sorted_value_scan,
    .random = sorted_value_random,
    .encode = sorted_codec_encode,
    .rdb_elements = RDB_TYPE_SORTED_SET,
    .encode_element = sorted_codec_encode_element,
    .compared = compared,
    .debug_digest = debug_digest,
    .empty = LISTPACK_EMPTY_SPAN,
    .add = add,
    .unpack = sorted_value_unpack,
    .fits_pack = fits_pack,
    .is_pack = sorted_value_is_pack,
    .is_element = is_element,
    .has_names = true,
    .image_kind = 11,
    .memory_bytes = sorted_value_memory_bytes,
    .clone = clone_members,
    .free = sorted_value_free,
    .relocate = sorted_value_relocate,
    .table = sorted_value_table,
};
