#include "core/store/set/set_value.h"

#include "base/bytes.h"
#include "base/numbers.h"
#include "base/relocation.h"
#include "base/structures/intset.h"
#include "base/structures/sequence.h"
#include "base/structures/sorted_search.h"
#include "core/store/entry_pack.h"
#include "core/store/fields.h"
#include "core/store/image/cut.h"

/* With the node's head a size class of the heap. */
#define LEAF_BYTES 1008
#define INTSET_WIDTH_MAX 8

/* Positions of walks and scans that are among the integers. */
#define AMONG_INTEGERS (UINT64_C(1) << 62)
/* A scan stands between integers of which these bits differ: a position has room for the others. */
#define SCAN_DROPPED_BITS 3
#define SCAN_INTEGERS 16 /* of a step, at least */

struct large_set {
    struct table others;
    struct sequence integers;
};

static bool is_pack(const struct entry *entry) {
    return entry_kind(entry) == ENTRY_SET_PACK;
}

static struct large_set *large_of(const struct entry *entry) {
    ASSERT(entry_kind(entry) == ENTRY_SET_LARGE);
    return entry_large(entry);
}

/* ---- integers ---- */

/* In the order of the numbers. */
static uint64_t place_of(int64_t number) {
    return (uint64_t)number ^ UINT64_C(1) << 63;
}

static int64_t number_of(struct span element) {
    int64_t number;
    memcpy(&number, element.bytes, sizeof(number));
    return number;
}

static uint64_t place_at(const void *element) {
    return place_of(number_of(span_of(element, sizeof(int64_t))));
}

static uint64_t hint(struct span element) {
    return place_of(number_of(element));
}

static const struct sequence_kind integers_kind = {
    .leaf_bytes = LEAF_BYTES, .element_bytes = sizeof(int64_t), .hint = hint};

/* Returns the place of the finger's integer with this index. */
static uint64_t finger_place(const struct set_finger *finger, size_t index) {
    return place_at(finger->leaf + index * sizeof(int64_t));
}

/* Searches for a number. Unless `first` is NULL, sets it to the index of the leaf's first one. */
static inline struct set_finger finger_at(const struct sequence *integers, int64_t number,
                                          uint64_t *first) {
    const struct sequence_rest leaf = sequence_find_leaf(integers, place_of(number), first);
    const struct sorted_records records = {
        .first = leaf.bytes, .count = leaf.count, .record_bytes = sizeof(number)};
    return (struct set_finger){.leaf = leaf.bytes,
                               .count = leaf.count,
                               .index = sorted_search(records, place_at, place_of(number)),
                               .sought = number};
}

static bool finger_has_found(const struct set_finger *finger) {
    return finger->index < finger->count &&
           finger_place(finger, finger->index) == place_of(finger->sought);
}

/* Returns whether the number is there. Unless `index` is NULL, sets it to the index that the number
 * has or would have. */
static bool find_integer(const struct sequence *integers, int64_t number, uint64_t *index) {
    const struct set_finger finger = finger_at(integers, number, index);
    if (index != NULL) {
        *index += finger.index;
    }
    return finger_has_found(&finger);
}

static bool add_integer(struct store *store, struct large_set *large, int64_t number) {
    uint64_t index;
    bool is_there = find_integer(&large->integers, number, &index);
    if (!is_there) {
        struct sequence_context context = {.kind = &integers_kind, .heap = &store->heap};
        sequence_insert(
            &large->integers, &context, index,
            &(struct sequence_element){.bytes = span_of((const char *)&number, sizeof(number))});
        cut_after_copy(store, context.copied_bytes);
    }
    return !is_there;
}

static bool remove_integer(struct store *store, struct large_set *large, int64_t number) {
    uint64_t index;
    bool is_there = find_integer(&large->integers, number, &index);
    if (is_there) {
        struct sequence_context context = {.kind = &integers_kind, .heap = &store->heap};
        sequence_remove(&large->integers, &context, index, 1, NULL);
        cut_after_copy(store, context.copied_bytes);
    }
    return is_there;
}

/* ---- large sets ---- */

static bool large_add(struct store *store, struct large_set *large, struct span member) {
    int64_t number;
    if (number_parse(member, &number)) {
        return add_integer(store, large, number);
    }
    uint64_t hash = fields_hash(store, member);
    if (fields_find(&large->others, hash, member) != NULL) {
        return false;
    }
    fields_add(store, &large->others, hash,
               &(struct field){.name = member, .value = span_of(NULL, 0)});
    return true;
}

static bool large_remove(struct store *store, struct large_set *large, struct span member) {
    int64_t number;
    if (number_parse(member, &number)) {
        return remove_integer(store, large, number);
    }
    uint64_t hash = fields_hash(store, member);
    struct table_cell *cell = fields_find(&large->others, hash, member);
    if (cell != NULL) {
        fields_remove(store, &large->others, hash, cell);
    }
    return cell != NULL;
}

static bool large_has(const struct store *store, const struct large_set *large,
                      struct span member) {
    int64_t number;
    if (number_parse(member, &number)) {
        return find_integer(&large->integers, number, NULL);
    }
    return fields_find(&large->others, fields_hash(store, member), member) != NULL;
}

/* ---- packs ---- */

static bool is_integers(const unsigned char *pack) {
    return bytes_load_u32(pack) <= INTSET_WIDTH_MAX && bytes_load_u32(pack) != LISTPACK_EMPTY_BYTES;
}

bool set_value_is_integers(const struct entry *entry) {
    return is_pack(entry) && is_integers(entry_pack(entry));
}

static void visit_pack(const unsigned char *pack, element_visit *visit, void *context) {
    char scratch[NUMBER_TEXT_BYTES_MAX];
    if (is_integers(pack)) {
        for (size_t i = 0; i < intset_count(pack); i++) {
            size_t length = number_format(scratch, intset_get(pack, i));
            visit(span_of(scratch, length), span_of(NULL, 0), context);
        }
        return;
    }
    for (size_t position = listpack_first(pack); position != LISTPACK_END;
         position = listpack_next(pack, position)) {
        visit(listpack_text(pack, position, scratch), span_of(NULL, 0), context);
    }
}

struct conversion {
    struct store *store;
    struct large_set *large;
};

static void convert_visit(struct span member, struct span value, void *context) {
    const struct conversion *conversion = context;
    (void)value;
    large_add(conversion->store, conversion->large, member);
}

void set_value_unpack(struct store *store, struct table_cell *cell) {
    const struct entry *entry = table_cell_element(*cell);
    if (!is_pack(entry)) {
        return;
    }
    struct large_set *large = heap_alloc(&store->heap, sizeof(*large));
    *large = (struct large_set){.others = TABLE_EMPTY, .integers = SEQUENCE_EMPTY};
    visit_pack(entry_pack(entry), convert_visit, &(struct conversion){store, large});
    entry_pack_leave(store, cell, large);
}

/* As redis-server 7.2 decides. bytes: of a list pack without the member. */
static bool fits_listpack(const struct store_options *options, size_t count, size_t bytes,
                          struct span member) {
    return count <= (size_t)options->set_max_listpack_entries &&
           member.length <= (size_t)options->set_max_listpack_value &&
           bytes + listpack_element_bytes(member) <= ENTRY_PACK_BYTES_MAX;
}

static void text_visit(struct span member, struct span value, void *context) {
    (void)value;
    listpack_insert(context, LISTPACK_END, member);
}

/* No list pack of these integers is larger. */
static size_t listpack_bytes_for(const unsigned char *integers) {
    const size_t integer_bytes_max = 10;
    return LISTPACK_EMPTY_BYTES + intset_count(integers) * integer_bytes_max;
}

/* A member that is no integer comes: the integers become a list pack with room for it. */
static void integers_leave(struct store *store, struct table_cell *cell) {
    const unsigned char *integers = entry_pack(table_cell_element(*cell));
    struct buffer pack = BUFFER_EMPTY;
    listpack_init((unsigned char *)buffer_reserve(&pack, listpack_bytes_for(integers)));
    visit_pack(integers, text_visit, pack.bytes);
    size_t bytes = listpack_bytes((const unsigned char *)pack.bytes);
    memcpy(entry_pack_resize(store, cell, bytes), pack.bytes, bytes);
    buffer_free(&pack);
}

static bool add_to_integers(struct store *store, struct table_cell *cell, int64_t number) {
    const unsigned char *pack = entry_pack(table_cell_element(*cell));
    size_t index;
    if (intset_find(pack, number, &index)) {
        return false;
    }
    size_t bytes = intset_bytes_with(pack, number);
    if (intset_count(pack) < (size_t)store->options->set_max_intset_entries &&
        bytes <= ENTRY_PACK_BYTES_MAX) {
        intset_insert(entry_pack_resize(store, cell, bytes), index, number);
        return true;
    }
    set_value_unpack(store, cell);
    return add_integer(store, large_of(table_cell_element(*cell)), number);
}

static bool add_to_listpack(struct store *store, struct table_cell *cell, struct span member) {
    const unsigned char *pack = entry_pack(table_cell_element(*cell));
    if (listpack_find(pack, listpack_first(pack), member, 0) != LISTPACK_END) {
        return false;
    }
    if (fits_listpack(store->options, listpack_count(pack) + 1, listpack_bytes(pack), member)) {
        entry_pack_insert(store, cell, LISTPACK_END, member);
        return true;
    }
    set_value_unpack(store, cell);
    return large_add(store, large_of(table_cell_element(*cell)), member);
}

static bool pack_add(struct store *store, struct table_cell *cell, struct span member) {
    const unsigned char *pack = entry_pack(table_cell_element(*cell));
    int64_t number;
    if (!is_integers(pack)) {
        return add_to_listpack(store, cell, member);
    }
    if (number_parse(member, &number)) {
        return add_to_integers(store, cell, number);
    }
    if (!fits_listpack(store->options, intset_count(pack) + 1, listpack_bytes_for(pack), member)) {
        set_value_unpack(store, cell);
        return large_add(store, large_of(table_cell_element(*cell)), member);
    }
    integers_leave(store, cell);
    entry_pack_insert(store, cell, LISTPACK_END, member);
    return true;
}

static bool pack_remove(struct store *store, struct table_cell *cell, struct span member) {
    unsigned char *pack = entry_content_bytes(table_cell_element(*cell));
    if (is_integers(pack)) {
        int64_t number;
        size_t index;
        if (!number_parse(member, &number) || !intset_find(pack, number, &index)) {
            return false;
        }
        intset_delete(pack, index);
        entry_pack_resize(store, cell, intset_bytes(pack));
        return true;
    }
    size_t position = listpack_find(pack, listpack_first(pack), member, 0);
    if (position != LISTPACK_END) {
        entry_pack_delete(store, cell, position, 1);
    }
    return position != LISTPACK_END;
}

static bool pack_has(const unsigned char *pack, struct span member) {
    int64_t number;
    size_t index;
    return is_integers(pack) ? number_parse(member, &number) && intset_find(pack, number, &index)
                             : listpack_find(pack, listpack_first(pack), member, 0) != LISTPACK_END;
}

bool set_value_is_pack(struct span bytes) {
    const unsigned char *pack = (const unsigned char *)bytes.bytes;
    if (bytes.length >= INTSET_HEAD_BYTES && is_integers(pack)) {
        return intset_is_valid(pack, bytes.length) && intset_count(pack) > 0;
    }
    return listpack_is_valid(pack, bytes.length) && listpack_count(pack) > 0;
}

bool set_value_can_be_pack(const struct store_options *options, const unsigned char *pack) {
    int64_t number;
    size_t position = listpack_first(pack);
    char scratch[LISTPACK_NUMBER_TEXT_MAX];
    if (position == LISTPACK_END || number_parse(listpack_text(pack, position, scratch), &number) ||
        listpack_count(pack) > (size_t)options->set_max_listpack_entries ||
        listpack_bytes(pack) > ENTRY_PACK_BYTES_MAX) {
        return false;
    }
    for (; position != LISTPACK_END; position = listpack_next(pack, position)) {
        if (listpack_text(pack, position, scratch).length >
            (size_t)options->set_max_listpack_value) {
            return false;
        }
    }
    return !listpack_has_twins(pack, 0);
}

/* ---- sets ---- */

static size_t pack_count(const unsigned char *pack) {
    return is_integers(pack) ? intset_count(pack) : listpack_count(pack);
}

size_t set_value_count(const struct entry *entry) {
    if (is_pack(entry)) {
        return pack_count(entry_pack(entry));
    }
    const struct large_set *large = large_of(entry);
    return large->others.element_count + (size_t)large->integers.count;
}

bool set_value_has(const struct store *store, const struct entry *entry, struct span member) {
    return is_pack(entry) ? pack_has(entry_pack(entry), member)
                          : large_has(store, large_of(entry), member);
}

bool set_value_has_next(const struct store *store, const struct entry *entry, struct span member,
                        struct set_finger *finger) {
    int64_t number;
    if (is_pack(entry) || large_of(entry)->integers.count == 0 || !number_parse(member, &number)) {
        return set_value_has(store, entry, member);
    }
    if (finger->count != 0 && number >= finger->sought &&
        place_of(number) <= finger_place(finger, finger->count - 1)) {
        finger->sought = number;
        while (finger_place(finger, finger->index) < place_of(number)) {
            finger->index++;
        }
    } else {
        *finger = finger_at(&large_of(entry)->integers, number, NULL);
    }
    return finger_has_found(finger);
}

bool set_value_add(struct store *store, struct table_cell *cell, struct span member) {
    const struct entry *entry = table_cell_element(*cell);
    return is_pack(entry) ? pack_add(store, cell, member)
                          : large_add(store, large_of(entry), member);
}

bool set_value_remove(struct store *store, struct table_cell *cell, struct span member) {
    const struct entry *entry = table_cell_element(*cell);
    return is_pack(entry) ? pack_remove(store, cell, member)
                          : large_remove(store, large_of(entry), member);
}

/* ---- walking ---- */

static void visit_integer(int64_t number, element_visit *visit, void *context) {
    char text[NUMBER_TEXT_BYTES_MAX];
    visit(span_of(text, number_format(text, number)), span_of(NULL, 0), context);
}

/* A leaf of them. */
static uint64_t walk_integers(const struct sequence *integers, uint64_t index, element_visit *visit,
                              void *context) {
    if (index >= integers->count) {
        return 0;
    }
    struct sequence_run run;
    sequence_read(integers, &integers_kind, index, &run);
    uint64_t end = run.first + run.count;
    for (uint64_t i = index; i < end; i++) {
        visit_integer(number_of(sequence_run_element(&run, i).bytes), visit, context);
    }
    return end < integers->count ? AMONG_INTEGERS | end : 0;
}

/* Buckets of the table, then leaves. */
uint64_t set_value_walk(const struct entry *entry, uint64_t position, element_visit *visit,
                        void *context) {
    if (is_pack(entry)) {
        visit_pack(entry_pack(entry), visit, context);
        return 0;
    }
    const struct large_set *large = large_of(entry);
    if ((position & AMONG_INTEGERS) != 0 || large->others.bucket_count == 0) {
        return walk_integers(&large->integers, position & ~AMONG_INTEGERS, visit, context);
    }
    uint64_t next = fields_walk(&large->others, position, visit, context);
    return next == 0 && large->integers.count != 0 ? AMONG_INTEGERS : next;
}

/* The position is the next integer's place, without its last bits: all that are alike but for these
 * are visited in one step. */
static uint64_t scan_integers(const struct sequence *integers, uint64_t position,
                              element_visit *visit, void *context) {
    int64_t first = (int64_t)(position << SCAN_DROPPED_BITS ^ UINT64_C(1) << 63);
    uint64_t index;
    find_integer(integers, first, &index);
    struct sequence_run run = {.count = 0};
    uint64_t last = 0;
    for (unsigned visited = 0; index < integers->count; index++, visited++) {
        if (run.count == 0 || index - run.first >= run.count) {
            sequence_read(integers, &integers_kind, index, &run);
        }
        int64_t number = number_of(sequence_run_element(&run, index).bytes);
        uint64_t place = place_of(number) >> SCAN_DROPPED_BITS;
        if (visited >= SCAN_INTEGERS && place != last) {
            return AMONG_INTEGERS | place;
        }
        last = place;
        visit_integer(number, visit, context);
    }
    return 0;
}

uint64_t set_value_scan(const struct store *store, const struct entry *entry, uint64_t position,
                        element_visit *visit, void *context) {
    if (is_pack(entry)) {
        visit_pack(entry_pack(entry), visit, context);
        return 0;
    }
    const struct large_set *large = large_of(entry);
    if ((position & AMONG_INTEGERS) != 0) {
        return scan_integers(&large->integers, position & ~AMONG_INTEGERS, visit, context);
    }
    uint64_t next = fields_scan(store, &large->others, position, visit, context);
    return next == 0 && large->integers.count != 0 ? AMONG_INTEGERS : next;
}

static void random_from_pack(const unsigned char *pack, struct random *random,
                             struct element *element) {
    size_t index = (size_t)random_below(random, pack_count(pack));
    if (is_integers(pack)) {
        size_t length = number_format(element->name_scratch, intset_get(pack, index));
        element->name = span_of(element->name_scratch, length);
    } else {
        size_t position = listpack_seek(pack, (int64_t)index);
        element->name = listpack_text(pack, position, element->name_scratch);
    }
    element->token = index + 1;
}

void set_value_random(const struct entry *entry, struct random *random, struct element *element) {
    element->value = span_of(NULL, 0);
    if (is_pack(entry)) {
        random_from_pack(entry_pack(entry), random, element);
        return;
    }
    const struct large_set *large = large_of(entry);
    uint64_t index = random_below(random, set_value_count(entry));
    if (index >= large->integers.count) {
        fields_random(&large->others, random, element);
        return;
    }
    struct sequence_element drawn = sequence_get(&large->integers, &integers_kind, index);
    size_t length = number_format(element->name_scratch, number_of(drawn.bytes));
    element->name = span_of(element->name_scratch, length);
    element->token = AMONG_INTEGERS | index; /* no address has this bit */
}

/* ---- the end, memory, cuts ---- */

size_t set_value_memory_bytes(const struct store *store, const struct entry *entry,
                              size_t samples) {
    (void)store;
    if (is_pack(entry)) {
        return 0;
    }
    const struct large_set *large = large_of(entry);
    return heap_class_bytes(sizeof(*large)) +
           fields_memory_bytes(&large->others, samples, entry_key(entry)) +
           sequence_memory_bytes(&large->integers, samples);
}

bool set_value_free(struct store *store, void *large, size_t *members) {
    struct large_set *set = large;
    struct sequence_context context = {.kind = &integers_kind, .heap = &store->heap};
    if (!fields_drain(store, &set->others, members) ||
        !sequence_free(&set->integers, &context, members)) {
        return false;
    }
    heap_free(&store->heap, set, sizeof(*set));
    return true;
}

struct table *set_value_table(const struct entry *entry) {
    return is_pack(entry) ? NULL : &large_of(entry)->others;
}

void *set_value_hold(struct store *store, const struct entry *entry) {
    const struct large_set *large = large_of(entry);
    if (large->integers.count == 0) {
        return NULL;
    }
    struct large_set *held = heap_alloc(&store->heap, sizeof(*held));
    *held = (struct large_set){.others = TABLE_EMPTY, .integers = sequence_hold(&large->integers)};
    return held;
}

/* ---- compaction ---- */

bool set_value_relocate(struct store *store, void **large, struct relocation *relocation) {
    struct large_set *set = *large;
    if (relocation_resume(relocation) == 0 && !fields_relocate(&set->others, relocation)) {
        return relocation_suspend(relocation, 0);
    }
    if (!sequence_relocate(&set->integers, NULL, relocation)) {
        return relocation_suspend(relocation, 1);
    }
    *large =
        relocate_counted(relocation, set, sizeof(*set), fields_references(store, &set->others));
    return true;
}
