#include "core/search/index/pair_set.h"

#include "base/compare.h"

#define LEAF_PAIRS 41

static uint64_t key_of(struct span element) {
    return ((const struct pair *)element.bytes)->key;
}

const struct sequence_kind pair_kind = {
    .leaf_bytes = LEAF_PAIRS * sizeof(struct pair),
    .element_bytes = sizeof(struct pair),
    .hint = key_of,
};

static int compare(const void *context, struct span element) {
    const struct pair *sought = context;
    const struct pair *pair = (const struct pair *)element.bytes;
    return sought->key != pair->key ? COMPARE(sought->key, pair->key)
                                    : COMPARE(sought->value, pair->value);
}

static struct sequence_sought sought_of(const struct pair *pair) {
    return (struct sequence_sought){.hint = pair->key, .compare = compare, .context = pair};
}

void pair_set_add(struct pair_set *set, struct heap *heap, struct pair pair) {
    const struct sequence_sought sought = sought_of(&pair);
    uint64_t rank;
    if (!sequence_find_equal(&set->pairs, &pair_kind, &sought, &rank)) {
        struct sequence_context context = {.kind = &pair_kind, .heap = heap};
        sequence_insert(&set->pairs, &context, rank,
                        &(struct sequence_element){.bytes = span_of(&pair, sizeof(pair))});
    }
}

void pair_set_remove(struct pair_set *set, struct heap *heap, struct pair pair) {
    const struct sequence_sought sought = sought_of(&pair);
    uint64_t rank;
    if (sequence_find_equal(&set->pairs, &pair_kind, &sought, &rank)) {
        struct sequence_context context = {.kind = &pair_kind, .heap = heap};
        sequence_remove(&set->pairs, &context, rank, 1, NULL);
    }
}

uint64_t pair_set_rank(const struct pair_set *set, struct pair pair) {
    const struct sequence_sought sought = sought_of(&pair);
    return sequence_find(&set->pairs, &pair_kind, &sought);
}

struct pair_run pair_set_read(const struct pair_set *set, uint64_t rank) {
    if (rank == pair_set_count(set)) {
        return (struct pair_run){.count = 0};
    }
    const struct sequence_rest rest = sequence_read_rest(&set->pairs, &pair_kind, rank);
    return (struct pair_run){.pairs = (const struct pair *)rest.bytes, .count = rest.count};
}

bool pair_set_free_leaf(struct pair_set *set, struct heap *heap) {
    if (set->pairs.root == NULL) {
        return false;
    }
    struct sequence_context context = {.kind = &pair_kind, .heap = heap};
    size_t elements = 1;
    sequence_free(&set->pairs, &context, &elements);
    return true;
}

uint64_t pair_key_of_number(double number) {
    const uint64_t sign = UINT64_C(1) << 63;
    uint64_t bits;
    memcpy(&bits, &number, sizeof(bits));
    return bits > sign ? ~bits : bits | sign;
}
