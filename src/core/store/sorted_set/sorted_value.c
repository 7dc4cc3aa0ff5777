#include "core/store/sorted_set/sorted_value.h"

#include "base/bytes.h"
#include "base/numbers.h"
#include "base/relocation.h"
#include "core/store/entry_pack.h"
#include "core/store/fields.h"
#include "core/store/open_reads.h"

#include <math.h>

#define ADDRESS_BYTES 6
/* A leaf of 64 addresses: a search waits for memory twice (base/structures/sequence.c). */
#define LEAF_BYTES (64 * ADDRESS_BYTES)
/* So many members ahead, a reader has the next one fetched into the cache. */
#define FETCH_AHEAD 8

struct large_sorted {
    struct table members;
    struct sequence order;
};

static bool is_pack(const struct entry *entry) {
    return entry_kind(entry) == ENTRY_SORTED_PACK;
}

static struct large_sorted *large_of(const struct entry *entry) {
    ASSERT(entry_kind(entry) == ENTRY_SORTED_LARGE);
    return entry_large(entry);
}

/* ---- scores ---- */

struct span score_write(char place[SCORE_BYTES_MAX], double score) {
    if (score >= INT32_MIN && score <= INT32_MAX && !(score == 0 && signbit(score))) {
        int32_t whole = (int32_t)score;
        if ((double)whole == score) {
            bytes_store_u32(place, (uint32_t)whole);
            return span_of(place, sizeof(whole));
        }
    }
    uint64_t bits;
    memcpy(&bits, &score, sizeof(bits));
    bytes_store_u64(place, bits);
    return span_of(place, sizeof(bits));
}

double score_read(struct span bytes) {
    if (LIKELY(bytes.length == sizeof(int32_t))) {
        return (int32_t)bytes_load_u32(bytes.bytes);
    }
    uint64_t bits = bytes_load_u64(bytes.bytes);
    double score;
    memcpy(&score, &bits, sizeof(score));
    return score;
}

bool score_is_valid(struct span bytes) {
    char canonical[SCORE_BYTES_MAX];
    return (bytes.length == sizeof(int32_t) || bytes.length == sizeof(uint64_t)) &&
           !isnan(score_read(bytes)) &&
           score_write(canonical, score_read(bytes)).length == bytes.length;
}

/* ---- the order ---- */

/* Above 0: a member with this score and name stands before that one. Different scores take no
 * further branch, because a search could not predict it. */
static int order_of(double score, struct span name, const struct sorted_member *other) {
    if (score != other->score) {
        return 2 * (score < other->score) - 1;
    }
    return span_compare(other->name, name);
}

/* In two parts: a copy of six bytes would have to reach memory before eight are read there. */
static const void *address_of(struct span element) {
    uint32_t low;
    uint16_t high;
    static_assert(sizeof(low) + sizeof(high) == ADDRESS_BYTES, "an address has two parts");
    memcpy(&low, element.bytes, sizeof(low));
    memcpy(&high, element.bytes + sizeof(low), sizeof(high));
    return (const void *)((uintptr_t)high << 32 | low); // NOLINT
}

/* In the order of the scores. */
static uint64_t hint_of(double score) {
    uint64_t bits;
    score += 0.0; /* -0 is 0 */
    memcpy(&bits, &score, sizeof(bits));
    return bits >> 63 != 0 ? ~bits : bits | UINT64_C(1) << 63;
}

static uint64_t hint(struct span element) {
    return hint_of(score_read(field_read(address_of(element)).value));
}

static void fetch(struct span element) {
    __builtin_prefetch(address_of(element));
}

static const struct sequence_kind order_kind = {
    .leaf_bytes = LEAF_BYTES, .element_bytes = ADDRESS_BYTES, .hint = hint, .fetch = fetch};

static int compare_member(const void *sought, struct span element) {
    struct field field = field_read(address_of(element));
    return order_of(score_read(field.value), field.name, sought);
}

/* The rank that the member would have. */
static uint64_t find_place(const struct large_sorted *large, const struct sorted_member *member) {
    struct sequence_sought sought = {
        .hint = hint_of(member->score), .compare = compare_member, .context = member};
    return sequence_find(&large->order, &order_kind, &sought);
}

/* The rank of the member that has this allocation. */
static uint64_t find_rank(const struct large_sorted *large, const void *allocation) {
    struct field field = field_read(allocation);
    struct sorted_member member = {.name = field.name, .score = score_read(field.value)};
    uint64_t address = (uint64_t)(uintptr_t)allocation;
    struct sequence_sought sought = {.hint = hint_of(member.score),
                                     .compare = compare_member,
                                     .context = &member,
                                     .element = (const char *)&address};
    return sequence_find(&large->order, &order_kind, &sought);
}

static void order_add(struct store *store, struct large_sorted *large, const void *allocation,
                      uint64_t rank) {
    struct sequence_context context = {.kind = &order_kind, .heap = &store->heap};
    uint64_t address = (uint64_t)(uintptr_t)allocation;
    sequence_insert(
        &large->order, &context, rank,
        &(struct sequence_element){.bytes = span_of((const char *)&address, ADDRESS_BYTES)});
}

static void order_remove(struct store *store, struct large_sorted *large, uint64_t rank) {
    struct sequence_context context = {.kind = &order_kind, .heap = &store->heap};
    sequence_remove(&large->order, &context, rank, 1, NULL);
}

static void order_replace(struct store *store, struct large_sorted *large, const void *allocation,
                          uint64_t rank) {
    struct sequence_context context = {.kind = &order_kind, .heap = &store->heap};
    uint64_t address = (uint64_t)(uintptr_t)allocation;
    sequence_replace(
        &large->order, &context, rank,
        &(struct sequence_element){.bytes = span_of((const char *)&address, ADDRESS_BYTES)});
}

/* ---- large ones ---- */

/* Lets long reads copy a member that is about to be changed or freed. */
static void before_change(const struct store *store, const struct large_sorted *large,
                          const void *allocation) {
    if (open_reads_exist(store)) {
        open_reads_before_member(store, &large->members, allocation);
    }
}

/* Sets the score of a member. Returns true if the member is new. */
static bool large_put(struct store *store, struct large_sorted *large,
                      const struct sorted_member *member) {
    char place[SCORE_BYTES_MAX];
    struct span score = score_write(place, member->score);
    uint64_t hash = fields_hash(store, member->name);
    struct table_cell *cell = fields_find(&large->members, hash, member->name);
    sequence_fetch(&large->order, hint_of(member->score));
    if (cell == NULL) {
        const void *allocation = fields_add(store, &large->members, hash,
                                            &(struct field){.name = member->name, .value = score});
        order_add(store, large, allocation, find_place(large, member));
        return true;
    }
    const void *allocation = table_cell_element(*cell);
    if (score_read(field_read(allocation).value) == member->score) {
        return false;
    }
    before_change(store, large, allocation);
    uint64_t before = find_rank(large, allocation);
    uint64_t after = find_place(large, member); /* with the member where it was */
    allocation = fields_replace(store, &large->members, hash, cell, score);
    if (after == before || after == before + 1) {
        order_replace(store, large, allocation, before);
    } else {
        order_remove(store, large, before);
        order_add(store, large, allocation, after > before ? after - 1 : after);
    }
    return false;
}

static bool large_remove(struct store *store, struct large_sorted *large, struct span name) {
    uint64_t hash = fields_hash(store, name);
    struct table_cell *cell = fields_find(&large->members, hash, name);
    if (cell == NULL) {
        return false;
    }
    before_change(store, large, table_cell_element(*cell));
    order_remove(store, large, find_rank(large, table_cell_element(*cell)));
    fields_remove(store, &large->members, hash, cell);
    return true;
}

static bool large_score(const struct store *store, const struct large_sorted *large,
                        struct span name, double *score) {
    const struct table_cell *cell = fields_find(&large->members, fields_hash(store, name), name);
    if (cell == NULL) {
        return false;
    }
    *score = score_read(field_read(table_cell_element(*cell)).value);
    return true;
}

/* ---- packs ---- */

static double pack_score(const unsigned char *pack, size_t position) {
    int64_t whole;
    if (listpack_integer(pack, position, &whole)) {
        return (double)whole;
    }
    char scratch[LISTPACK_NUMBER_TEXT_MAX];
    double score = 0;
    number_parse_double(listpack_text(pack, position, scratch), &score);
    return score;
}

/* The member at this position, and where the next one is. */
static size_t pack_read(const unsigned char *pack, size_t position, char *scratch,
                        struct sorted_member *member) {
    member->name = listpack_text(pack, position, scratch);
    position = listpack_next(pack, position);
    member->score = pack_score(pack, position);
    return listpack_next(pack, position);
}

static size_t pack_find(const unsigned char *pack, struct span name) {
    return listpack_find(pack, listpack_first(pack), name, 1);
}

/* Returns the position before which a new member belongs. Scores often rise, so the last member is
 * tried first. */
static size_t pack_find_place(const unsigned char *pack, const struct sorted_member *member) {
    char scratch[LISTPACK_NUMBER_TEXT_MAX];
    struct sorted_member other;
    size_t position = listpack_first(pack);
    if (position != LISTPACK_END) {
        pack_read(pack, listpack_previous(pack, listpack_last(pack)), scratch, &other);
        position = order_of(other.score, other.name, member) < 0 ? position : LISTPACK_END;
    }
    while (position != LISTPACK_END) {
        size_t next = pack_read(pack, position, scratch, &other);
        if (order_of(other.score, other.name, member) < 0) {
            break;
        }
        position = next;
    }
    return position;
}

/* Returns the text of a score in a pack. -0 becomes 0, as in redis-server. */
static struct span pack_score_text(char text[NUMBER_DOUBLE_TEXT_BYTES_MAX], double score) {
    return span_of(text, number_format_double(text, score + 0.0));
}

/* Inserts a member that the pack does not have. */
static void pack_add(struct store *store, struct table_cell *cell,
                     const struct sorted_member *member) {
    const unsigned char *old = entry_pack(table_cell_element(*cell));
    const size_t position = pack_find_place(old, member);
    char text[NUMBER_DOUBLE_TEXT_BYTES_MAX];
    const struct span score = pack_score_text(text, member->score);
    unsigned char *pack = entry_pack_resize(
        store, cell,
        listpack_bytes(old) + listpack_element_bytes(member->name) + listpack_element_bytes(score));
    listpack_insert(pack, listpack_insert(pack, position, score), member->name);
}

void sorted_value_unpack(struct store *store, struct table_cell *cell) {
    const struct entry *entry = table_cell_element(*cell);
    if (!is_pack(entry)) {
        return;
    }
    struct large_sorted *large = heap_alloc(&store->heap, sizeof(*large));
    *large = (struct large_sorted){.members = TABLE_EMPTY, .order = SEQUENCE_EMPTY};
    const unsigned char *pack = entry_pack(entry);
    for (size_t position = listpack_first(pack); position != LISTPACK_END;) {
        char scratch[LISTPACK_NUMBER_TEXT_MAX];
        struct sorted_member member;
        position = pack_read(pack, position, scratch, &member);
        large_put(store, large, &member);
    }
    entry_pack_leave(store, cell, large);
}

/* Adds a new member, and makes the set large when redis-server would. */
static void pack_add_or_unpack(struct store *store, struct table_cell *cell,
                               const struct sorted_member *member) {
    const struct store_options *options = store->options;
    const unsigned char *pack = entry_pack(table_cell_element(*cell));
    if (listpack_count(pack) / 2 < (size_t)options->zset_max_listpack_entries &&
        member->name.length <= (size_t)options->zset_max_listpack_value &&
        listpack_bytes(pack) + member->name.length <= ENTRY_PACK_BYTES_MAX) {
        pack_add(store, cell, member);
    } else {
        sorted_value_unpack(store, cell);
        large_put(store, large_of(table_cell_element(*cell)), member);
    }
}

/* Sets the score of a member. Returns true if the member is new. */
static bool pack_put(struct store *store, struct table_cell *cell,
                     const struct sorted_member *member) {
    const unsigned char *pack = entry_pack(table_cell_element(*cell));
    size_t position = pack_find(pack, member->name);
    if (position != LISTPACK_END) {
        if (pack_score(pack, listpack_next(pack, position)) != member->score) {
            entry_pack_delete(store, cell, position, 2);
            pack_add(store, cell, member);
        }
        return false;
    }
    pack_add_or_unpack(store, cell, member);
    return true;
}

bool sorted_value_is_pack(struct span bytes) {
    const unsigned char *pack = (const unsigned char *)bytes.bytes;
    if (!listpack_is_valid(pack, bytes.length) || listpack_count(pack) == 0 ||
        listpack_count(pack) % 2 != 0) {
        return false;
    }
    char scratches[2][LISTPACK_NUMBER_TEXT_MAX];
    struct sorted_member before = {.score = -INFINITY, .name = span_of("", 0)};
    size_t count = 0;
    for (size_t position = listpack_first(pack); position != LISTPACK_END; count++) {
        struct sorted_member member;
        char scratch[LISTPACK_NUMBER_TEXT_MAX];
        double score;
        int64_t whole;
        const size_t score_position = listpack_next(pack, position);
        if (!listpack_integer(pack, score_position, &whole) &&
            !number_parse_double(listpack_text(pack, score_position, scratch), &score)) {
            return false;
        }
        position = pack_read(pack, position, scratches[count % 2], &member);
        if (count != 0 && order_of(before.score, before.name, &member) <= 0) {
            return false;
        }
        before = member;
    }
    return true;
}

/* Returns whether the score at this position is written as pack_add() would write it. */
static bool pack_score_is_canonical(const unsigned char *pack, size_t position) {
    const int64_t exact_max = INT64_C(1) << 53;
    int64_t whole;
    if (listpack_integer(pack, position, &whole)) {
        return whole >= -exact_max && whole <= exact_max;
    }
    char scratch[LISTPACK_NUMBER_TEXT_MAX];
    char text[NUMBER_DOUBLE_TEXT_BYTES_MAX];
    return span_equal(listpack_text(pack, position, scratch),
                      pack_score_text(text, pack_score(pack, position)));
}

bool sorted_value_can_be_pack(const struct store_options *options, struct span bytes) {
    const unsigned char *pack = (const unsigned char *)bytes.bytes;
    if (bytes.length > ENTRY_PACK_BYTES_MAX || !sorted_value_is_pack(bytes) ||
        listpack_count(pack) / 2 > (size_t)options->zset_max_listpack_entries) {
        return false;
    }
    for (size_t position = listpack_first(pack); position != LISTPACK_END;) {
        char scratch[LISTPACK_NUMBER_TEXT_MAX];
        const size_t length = listpack_text(pack, position, scratch).length;
        position = listpack_next(pack, position);
        if (length > (size_t)options->zset_max_listpack_value ||
            !pack_score_is_canonical(pack, position)) {
            return false;
        }
        position = listpack_next(pack, position);
    }
    return !listpack_has_twins(pack, 1);
}

/* ---- sorted sets ---- */

size_t sorted_value_count(const struct entry *entry) {
    return is_pack(entry) ? listpack_count(entry_pack(entry)) / 2
                          : large_of(entry)->members.element_count;
}

bool sorted_value_score(const struct store *store, const struct entry *entry, struct span member,
                        double *score) {
    if (!is_pack(entry)) {
        return large_score(store, large_of(entry), member, score);
    }
    const unsigned char *pack = entry_pack(entry);
    size_t position = pack_find(pack, member);
    if (position != LISTPACK_END) {
        *score = pack_score(pack, listpack_next(pack, position));
    }
    return position != LISTPACK_END;
}

bool sorted_value_rank(const struct store *store, const struct entry *entry, struct span member,
                       uint64_t *rank, double *score) {
    if (!is_pack(entry)) {
        const struct large_sorted *large = large_of(entry);
        const struct table_cell *cell =
            fields_find(&large->members, fields_hash(store, member), member);
        if (cell == NULL) {
            return false;
        }
        const void *allocation = table_cell_element(*cell);
        *score = score_read(field_read(allocation).value);
        *rank = find_rank(large, allocation);
        return true;
    }
    const unsigned char *pack = entry_pack(entry);
    size_t end = pack_find(pack, member);
    if (end == LISTPACK_END) {
        return false;
    }
    *score = pack_score(pack, listpack_next(pack, end));
    *rank = 0;
    for (size_t position = listpack_first(pack); position != end; (*rank)++) {
        position = listpack_next(pack, listpack_next(pack, position));
    }
    return true;
}

bool sorted_value_put(struct store *store, struct table_cell *cell, struct span member,
                      double score) {
    const struct entry *entry = table_cell_element(*cell);
    struct sorted_member put = {.name = member, .score = score};
    return is_pack(entry) ? pack_put(store, cell, &put) : large_put(store, large_of(entry), &put);
}

/* Returns whether the member belongs before all others. */
static bool is_lowest(const struct large_sorted *large, const struct sorted_member *member) {
    return large->order.count == 0 ||
           compare_member(member, sequence_get(&large->order, &order_kind, 0).bytes) < 0;
}

bool sorted_value_load(struct store *store, struct table_cell *cell, struct span member,
                       double score) {
    const struct entry *entry = table_cell_element(*cell);
    if (is_pack(entry) ||
        !is_lowest(large_of(entry), &(struct sorted_member){.name = member, .score = score})) {
        return sorted_value_put(store, cell, member, score);
    }
    struct large_sorted *large = large_of(entry);
    const uint64_t hash = fields_hash(store, member);
    if (fields_find(&large->members, hash, member) != NULL) {
        return sorted_value_put(store, cell, member, score);
    }
    char place[SCORE_BYTES_MAX];
    const struct field field = {.name = member, .value = score_write(place, score)};
    order_add(store, large, fields_add(store, &large->members, hash, &field), 0);
    return true;
}

void sorted_value_append(struct store *store, struct table_cell *cell, struct span member,
                         double score) {
    if (is_pack(table_cell_element(*cell))) {
        pack_add_or_unpack(store, cell, &(struct sorted_member){.name = member, .score = score});
        return;
    }
    struct large_sorted *large = large_of(table_cell_element(*cell));
    char place[SCORE_BYTES_MAX];
    const void *allocation =
        fields_add(store, &large->members, fields_hash(store, member),
                   &(struct field){.name = member, .value = score_write(place, score)});
    order_add(store, large, allocation, large->order.count);
}

bool sorted_value_remove(struct store *store, struct table_cell *cell, struct span member) {
    const struct entry *entry = table_cell_element(*cell);
    if (!is_pack(entry)) {
        return large_remove(store, large_of(entry), member);
    }
    size_t position = pack_find(entry_pack(entry), member);
    if (position != LISTPACK_END) {
        entry_pack_delete(store, cell, position, 2);
    }
    return position != LISTPACK_END;
}

/* ---- ranges ---- */

static bool is_before(const struct sorted_bound *bound, double score, struct span name) {
    if (bound->is_member) {
        int order = span_compare(name, bound->member);
        return order < 0 || (order == 0 && bound->is_after);
    }
    return score < bound->score || (score == bound->score && bound->is_after);
}

static int compare_bound(const void *bound, struct span element) {
    struct field field = field_read(address_of(element));
    return 2 * is_before(bound, score_read(field.value), field.name) - 1;
}

uint64_t sorted_value_find(const struct entry *entry, const struct sorted_bound *bound) {
    if (!bound->is_member && bound->is_after && bound->score == INFINITY) {
        return sorted_value_count(entry); /* Most ranges that are open to one side. */
    }
    if (!is_pack(entry)) {
        const struct sequence *order = &large_of(entry)->order;
        struct sequence_sought sought = {
            .hint = hint_of(bound->score), .compare = compare_bound, .context = bound};
        if (bound->is_member) {
            sought.hint = hint(sequence_get(order, &order_kind, 0).bytes);
        }
        return sequence_find(order, &order_kind, &sought);
    }
    const unsigned char *pack = entry_pack(entry);
    uint64_t rank = 0;
    for (size_t position = listpack_first(pack); position != LISTPACK_END; rank++) {
        char scratch[LISTPACK_NUMBER_TEXT_MAX];
        struct sorted_member member;
        position = pack_read(pack, position, scratch, &member);
        if (!is_before(bound, member.score, member.name)) {
            break;
        }
    }
    return rank;
}

void sorted_reader_open(struct sorted_reader *reader, const struct entry *entry, uint64_t rank,
                        bool goes_back) {
    reader->entry = entry;
    reader->rank = rank;
    reader->count = sorted_value_count(entry);
    reader->step = goes_back ? -1 : 1;
    reader->run.count = 0;
    reader->position = is_pack(entry) && rank < reader->count
                           ? listpack_seek(entry_pack(entry), (int64_t)rank * 2)
                           : LISTPACK_END;
}

static void read_from_pack(struct sorted_reader *reader, struct sorted_member *member) {
    const unsigned char *pack = entry_pack(reader->entry);
    size_t position = reader->position;
    reader->position = pack_read(pack, position, reader->scratch, member);
    if (reader->step < 0) {
        position = listpack_previous(pack, position);
        reader->position = position == LISTPACK_END ? position : listpack_previous(pack, position);
    }
}

/* Returns the address of the member with this rank, and prefetches those that follow. */
static inline const void *address_at(const struct sequence *order, struct sequence_run *run,
                                     uint64_t rank, int step) {
    if (run->count == 0 || rank - run->first >= run->count) {
        sequence_read(order, &order_kind, rank, run);
        for (uint64_t i = 0, next = rank; i < FETCH_AHEAD && next - run->first < run->count;
             i++, next += (uint64_t)(int64_t)step) {
            fetch(sequence_run_element(run, next).bytes);
        }
    }
    uint64_t ahead = rank + (uint64_t)(int64_t)(step * FETCH_AHEAD);
    if (ahead - run->first < run->count) {
        fetch(sequence_run_element(run, ahead).bytes);
    }
    return address_of(sequence_run_element(run, rank).bytes);
}

bool sorted_reader_next(struct sorted_reader *reader, struct sorted_member *member) {
    if (reader->rank >= reader->count) { /* before the first one, too */
        return false;
    }
    if (is_pack(reader->entry)) {
        read_from_pack(reader, member);
    } else {
        struct field field = field_read(
            address_at(&large_of(reader->entry)->order, &reader->run, reader->rank, reader->step));
        *member = (struct sorted_member){.name = field.name, .score = score_read(field.value)};
    }
    reader->rank += (uint64_t)(int64_t)reader->step;
    return true;
}

static bool is_same_allocation(const void *element, const void *sought) {
    return element == sought;
}

/* The order loses all members in one operation, and their buckets are prefetched together. */
void sorted_value_remove_ranks(struct store *store, struct table_cell *cell,
                               struct sorted_ranks ranks) {
    const struct entry *entry = table_cell_element(*cell);
    ASSERT(ranks.count <= SORTED_REMOVED_MAX);
    ASSERT(ranks.first + ranks.count <= sorted_value_count(entry));
    if (is_pack(entry)) {
        entry_pack_delete(store, cell, listpack_seek(entry_pack(entry), (int64_t)ranks.first * 2),
                          ranks.count * 2);
        return;
    }
    struct large_sorted *large = large_of(entry);
    struct sequence_run run;
    const void *allocations[SORTED_REMOVED_MAX];
    uint64_t hashes[SORTED_REMOVED_MAX];
    struct table_prospect prospects[SORTED_REMOVED_MAX];
    run.count = 0;
    for (uint64_t i = 0; i < ranks.count; i++) {
        allocations[i] = address_at(&large->order, &run, ranks.first + i, 1);
        hashes[i] = fields_hash(store, field_read(allocations[i]).name);
        prospects[i] = (struct table_prospect){.table = &large->members, .hash = hashes[i]};
        before_change(store, large, allocations[i]);
    }
    table_prefetch(prospects, (uint32_t)ranks.count, 1);
    struct sequence_context context = {.kind = &order_kind, .heap = &store->heap};
    sequence_remove(&large->order, &context, ranks.first, ranks.count, NULL);
    for (uint64_t i = 0; i < ranks.count; i++) {
        fields_remove(store, &large->members, hashes[i],
                      table_find(&large->members, hashes[i], is_same_allocation, allocations[i]));
    }
}

void *sorted_value_hold_order(struct store *store, const struct entry *entry) {
    struct large_sorted *held = heap_alloc(&store->heap, sizeof(*held));
    *held = (struct large_sorted){.members = TABLE_EMPTY,
                                  .order = sequence_hold(&large_of(entry)->order)};
    return held;
}

const void *sorted_order_address(const void *held, struct sequence_run *run, uint64_t rank,
                                 int step) {
    return address_at(&((const struct large_sorted *)held)->order, run, rank, step);
}

/* ---- walking ---- */

static void visit_pack(const unsigned char *pack, element_visit *visit, void *context) {
    for (size_t position = listpack_first(pack); position != LISTPACK_END;) {
        char scratch[LISTPACK_NUMBER_TEXT_MAX];
        char score[SCORE_BYTES_MAX];
        struct sorted_member member;
        position = pack_read(pack, position, scratch, &member);
        visit(member.name, score_write(score, member.score), context);
    }
}

uint64_t sorted_value_walk(const struct entry *entry, uint64_t position, element_visit *visit,
                           void *context) {
    if (is_pack(entry)) {
        visit_pack(entry_pack(entry), visit, context);
        return 0;
    }
    return fields_walk(&large_of(entry)->members, position, visit, context);
}

uint64_t sorted_value_scan(const struct store *store, const struct entry *entry, uint64_t position,
                           element_visit *visit, void *context) {
    if (is_pack(entry)) {
        visit_pack(entry_pack(entry), visit, context);
        return 0;
    }
    return fields_scan(store, &large_of(entry)->members, position, visit, context);
}

void sorted_value_random(const struct entry *entry, struct random *random,
                         struct element *element) {
    if (!is_pack(entry)) {
        fields_random(&large_of(entry)->members, random, element);
        return;
    }
    const unsigned char *pack = entry_pack(entry);
    uint64_t rank = random_below(random, listpack_count(pack) / 2);
    struct sorted_member member;
    pack_read(pack, listpack_seek(pack, (int64_t)rank * 2), element->name_scratch, &member);
    element->name = member.name;
    element->value = score_write(element->value_scratch, member.score);
    element->token = rank + 1;
}

/* ---- the end, and memory ---- */

size_t sorted_value_memory_bytes(const struct store *store, const struct entry *entry,
                                 size_t samples) {
    (void)store;
    if (is_pack(entry)) {
        return 0;
    }
    const struct large_sorted *large = large_of(entry);
    return heap_class_bytes(sizeof(*large)) +
           fields_memory_bytes(&large->members, samples, entry_key(entry)) +
           sequence_memory_bytes(&large->order, samples);
}

bool sorted_value_free(struct store *store, void *large, size_t *members) {
    struct large_sorted *sorted = large;
    struct sequence_context context = {.kind = &order_kind, .heap = &store->heap};
    if (!fields_drain(store, &sorted->members, members) ||
        !sequence_free(&sorted->order, &context, members)) {
        return false;
    }
    heap_free(&store->heap, sorted, sizeof(*sorted));
    return true;
}

struct table *sorted_value_table(const struct entry *entry) {
    return is_pack(entry) ? NULL : &large_of(entry)->members;
}

/* ---- compaction ---- */

struct member_owner {
    struct store *store;
    struct large_sorted *large;
    bool is_being_read; /* a long read has the addresses of the members */
};

/* Relocates a member, and updates its address in the order of scores. */
static bool member_relocate(struct table_cell *cell, struct relocation *relocation, void *context) {
    const struct member_owner *owner = context;
    void *member = table_cell_element(*cell);
    if (relocation_visit(relocation, member, field_bytes(member)) && !owner->is_being_read) {
        const uint64_t rank = find_rank(owner->large, member);
        member = relocation_move(relocation, member, field_bytes(member));
        table_cell_move(cell, member);
        order_replace(owner->store, owner->large, member, rank);
        relocation_spend(relocation, RELOCATION_SEARCH_WORK);
    }
    return true;
}

bool sorted_value_relocate(struct store *store, void **large, struct relocation *relocation) {
    struct large_sorted *sorted = *large;
    struct member_owner owner = {
        .store = store, .large = sorted, .is_being_read = open_reads_use(store, &sorted->members)};
    if (relocation_resume(relocation) == 0 &&
        !table_relocate(&sorted->members, relocation, member_relocate, &owner)) {
        return relocation_suspend(relocation, 0);
    }
    if (!sequence_relocate(&sorted->order, NULL, relocation)) {
        return relocation_suspend(relocation, 1);
    }
    *large = relocate_counted(relocation, sorted, sizeof(*sorted),
                              fields_references(store, &sorted->members));
    return true;
}
