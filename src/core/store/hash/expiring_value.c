#include "core/store/hash/expiring_value.h"

#include "base/bytes.h"
#include "base/memory.h"
#include "base/relocation.h"
#include "base/structures/sequence.h"
#include "core/store/entry_pack.h"
#include "core/store/fields.h"
#include "core/store/hash/shaped_hash.h"
#include "core/store/image/cut.h"

#define NO_STAMP 0xff
/* An element of the sequence: both parts little endian. */
#define MOMENT_BYTES 6
#define ADDRESS_BYTES 6
#define ORDER_BYTES (MOMENT_BYTES + ADDRESS_BYTES)
#define LEAF_BYTES (64 * ORDER_BYTES)
/* A random field is drawn so many times at most. If all of these have expired, the others are
 * counted. */
#define DRAWS_MAX 1000
/* Enough for the values of a pack with the default limits. */
#define STAMPED_BYTES_USUAL 128

struct large_expiring {
    struct table *fields; /* NULL: a cut has it */
    struct sequence order;
};

static bool is_pack(const struct entry *entry) {
    return entry_kind(entry) == ENTRY_EXPIRING_PACK;
}

static struct large_expiring *large_of(const struct entry *entry) {
    ASSERT(entry_kind(entry) == ENTRY_EXPIRING_LARGE);
    return entry_large(entry);
}

/* ---- stamps ---- */

struct timed_value stamp_read(struct span stamped) {
    const unsigned char *bytes = (const unsigned char *)stamped.bytes;
    struct timed_value timed = {.value = stamped, .expiry_ms = ENTRY_NO_EXPIRY};
    if (stamped.length != 0 && bytes[0] == NO_STAMP) {
        timed.value = span_of(stamped.bytes + 1, stamped.length - 1);
    } else if (stamped.length >= STAMP_BYTES_MAX) {
        static_assert(STAMP_BYTES_MAX == sizeof(uint32_t) + sizeof(uint16_t), "two loads");
        timed.expiry_ms = (int64_t)__builtin_bswap32(bytes_load_u32(bytes)) << 16 |
                          __builtin_bswap16(bytes_load_u16(bytes + sizeof(uint32_t)));
        timed.value = span_of(stamped.bytes + STAMP_BYTES_MAX, stamped.length - STAMP_BYTES_MAX);
    }
    return timed;
}

bool stamp_is_valid(struct span stamped) {
    if (stamped.length != 0 && (unsigned char)stamped.bytes[0] == NO_STAMP) {
        return true;
    }
    return stamped.length >= STAMP_BYTES_MAX &&
           stamp_read(stamped).expiry_ms <= FIELD_EXPIRY_MAX_MS;
}

/* Answers its bytes. */
static size_t stamp_write(char place[STAMP_BYTES_MAX], int64_t expiry_ms) {
    if (expiry_ms == ENTRY_NO_EXPIRY) {
        place[0] = (char)NO_STAMP;
        return 1;
    }
    for (int i = 0; i < STAMP_BYTES_MAX; i++) {
        place[i] = (char)(expiry_ms >> 8 * (STAMP_BYTES_MAX - 1 - i));
    }
    return STAMP_BYTES_MAX;
}

void stamp_append(struct buffer *buffer, const struct timed_value *timed) {
    buffer_commit(buffer, stamp_write(buffer_reserve(buffer, STAMP_BYTES_MAX), timed->expiry_ms));
    buffer_append_span(buffer, timed->value);
}

/* Of an allocation in the table. */
static struct timed_value allocation_read(const void *allocation) {
    struct span value = field_read(allocation).value;
    return field_is_marked(allocation)
               ? stamp_read(value)
               : (struct timed_value){.value = value, .expiry_ms = ENTRY_NO_EXPIRY};
}

/* ---- the order ---- */

struct moment {
    int64_t expiry_ms;
    uint64_t address;
};

/* Reads whole words, because a copy of six bytes would stall the load that follows it. */
static struct moment moment_read(struct span element) {
    const unsigned unused_bits = 8 * (sizeof(uint64_t) - MOMENT_BYTES);
    static_assert(MOMENT_BYTES == ADDRESS_BYTES, "both parts leave the same bits unused");
    return (struct moment){
        .expiry_ms = (int64_t)(bytes_load_u64(element.bytes) << unused_bits >> unused_bits),
        .address = bytes_load_u64(element.bytes + ORDER_BYTES - sizeof(uint64_t)) >> unused_bits,
    };
}

static uint64_t hint(struct span element) {
    return (uint64_t)moment_read(element).expiry_ms;
}

static const struct sequence_kind order_kind = {
    .leaf_bytes = LEAF_BYTES, .element_bytes = ORDER_BYTES, .hint = hint};

/* Returns 1 if the element is before the sought moment, and otherwise 0, without a branch. That is
 * all that sequence_find() needs. */
static int compare_moment(const void *context, struct span element) {
    const struct moment *sought = context;
    const struct moment found = moment_read(element);
    return found.expiry_ms < sought->expiry_ms + (found.address < sought->address);
}

static uint64_t order_find(const struct sequence *order, const struct moment *moment) {
    struct sequence_sought sought = {
        .hint = (uint64_t)moment->expiry_ms, .compare = compare_moment, .context = moment};
    return sequence_find(order, &order_kind, &sought);
}

static void order_add(struct store *store, struct large_expiring *large, const void *allocation,
                      int64_t expiry_ms) {
    struct sequence_context context = {.kind = &order_kind, .heap = &store->heap};
    struct moment moment = {.expiry_ms = expiry_ms, .address = (uint64_t)(uintptr_t)allocation};
    char element[ORDER_BYTES];
    memcpy(element, &moment.expiry_ms, MOMENT_BYTES);
    memcpy(element + MOMENT_BYTES, &moment.address, ADDRESS_BYTES);
    sequence_insert(&large->order, &context, order_find(&large->order, &moment),
                    &(struct sequence_element){.bytes = span_of(element, sizeof(element))});
}

/* Before the allocation changes or goes. */
static void order_remove(struct store *store, struct large_expiring *large,
                         const void *allocation) {
    struct timed_value timed = allocation_read(allocation);
    if (timed.expiry_ms != ENTRY_NO_EXPIRY) {
        struct sequence_context context = {.kind = &order_kind, .heap = &store->heap};
        struct moment moment = {.expiry_ms = timed.expiry_ms,
                                .address = (uint64_t)(uintptr_t)allocation};
        sequence_remove(&large->order, &context, order_find(&large->order, &moment), 1, NULL);
    }
}

static uint64_t order_count_past(const struct large_expiring *large, int64_t now_ms) {
    return order_find(&large->order, &(struct moment){.expiry_ms = now_ms + 1});
}

/* ---- large ones ---- */

static struct large_expiring *large_new(struct store *store, struct table *fields) {
    struct large_expiring *large = heap_alloc(&store->heap, sizeof(*large));
    *large = (struct large_expiring){.fields = fields, .order = SEQUENCE_EMPTY};
    return large;
}

/* Sets a field, given its hash and its cell, which is NULL for a new field. */
static void large_set(struct store *store, struct large_expiring *large, uint64_t hash,
                      struct table_cell *cell, const struct field *field, int64_t expiry_ms) {
    if (cell != NULL) {
        order_remove(store, large, table_cell_element(*cell));
    }
    char stamp[STAMP_BYTES_MAX];
    bool expires = expiry_ms != ENTRY_NO_EXPIRY;
    const void *allocation =
        fields_set(store, large->fields, hash, cell, field,
                   span_of(stamp, expires ? stamp_write(stamp, expiry_ms) : 0));
    if (expires) {
        order_add(store, large, allocation, expiry_ms);
    }
}

/* Sets a field. Returns true if it is new. */
static bool large_put(struct store *store, struct large_expiring *large, struct span name,
                      const struct timed_value *timed) {
    uint64_t hash = fields_hash(store, name);
    struct table_cell *cell = fields_find(large->fields, hash, name);
    large_set(store, large, hash, cell, &(struct field){.name = name, .value = timed->value},
              timed->expiry_ms);
    return cell == NULL;
}

/* Sets the expiration time of a field. Returns false if there is no such field. If one time
 * replaces another, the field keeps its allocation. */
static bool large_expire(struct store *store, struct large_expiring *large, struct span name,
                         int64_t expiry_ms) {
    uint64_t hash = fields_hash(store, name);
    struct table_cell *cell = fields_find(large->fields, hash, name);
    if (cell == NULL) {
        return false;
    }
    char *allocation = table_cell_element(*cell);
    const struct timed_value old = allocation_read(allocation);
    if (old.expiry_ms == expiry_ms) {
        return true;
    }
    if (old.expiry_ms == ENTRY_NO_EXPIRY || expiry_ms == ENTRY_NO_EXPIRY) {
        large_set(store, large, hash, cell, &(struct field){.name = name, .value = old.value},
                  expiry_ms);
    } else {
        order_remove(store, large, allocation);
        cut_before_field_change(store, large->fields, hash);
        stamp_write(allocation + (old.value.bytes - allocation) - STAMP_BYTES_MAX, expiry_ms);
        order_add(store, large, allocation, expiry_ms);
    }
    return true;
}

static bool large_remove(struct store *store, struct large_expiring *large, struct span name) {
    uint64_t hash = fields_hash(store, name);
    struct table_cell *cell = fields_find(large->fields, hash, name);
    if (cell != NULL) {
        order_remove(store, large, table_cell_element(*cell));
        fields_remove(store, large->fields, hash, cell);
    }
    return cell != NULL;
}

/* ---- packs ---- */

static struct timed_value pack_read(const unsigned char *pack, size_t position, char *scratch) {
    return stamp_read(listpack_text(pack, listpack_next(pack, position), scratch));
}

static size_t pack_next(const unsigned char *pack, size_t position) {
    return listpack_next(pack, listpack_next(pack, position));
}

static void visit_pack(const unsigned char *pack, element_visit *visit, void *context) {
    char scratches[2][LISTPACK_NUMBER_TEXT_MAX];
    for (size_t position = listpack_first(pack); position != LISTPACK_END;
         position = pack_next(pack, position)) {
        visit(listpack_text(pack, position, scratches[0]),
              listpack_text(pack, listpack_next(pack, position), scratches[1]), context);
    }
}

struct conversion {
    struct store *store;
    struct large_expiring *large;
};

static void convert_visit(struct span name, struct span stamped, void *context) {
    const struct conversion *conversion = context;
    struct timed_value timed = stamp_read(stamped);
    large_put(conversion->store, conversion->large, name, &timed);
}

static struct table *table_new(struct store *store) {
    struct table *table = heap_alloc(&store->heap, sizeof(*table));
    *table = TABLE_EMPTY;
    return table;
}

void expiring_value_unpack(struct store *store, struct table_cell *cell) {
    const struct entry *entry = table_cell_element(*cell);
    if (is_pack(entry)) {
        struct conversion conversion = {.store = store,
                                        .large = large_new(store, table_new(store))};
        visit_pack(entry_pack(entry), convert_visit, &conversion);
        entry_pack_leave(store, cell, conversion.large);
    }
}

/* By the limits of plain hashes: as in redis-server, stamps do not count. */
static bool pack_has_room(const struct store *store, const unsigned char *pack, struct span name,
                          const struct timed_value *timed, bool is_new) {
    const struct store_options *options = store->options;
    size_t length_max = (size_t)options->hash_max_listpack_value;
    return name.length <= length_max && timed->value.length <= length_max &&
           listpack_bytes(pack) + name.length + timed->value.length <= ENTRY_PACK_BYTES_MAX &&
           listpack_count(pack) / 2 + is_new <= (size_t)options->hash_max_listpack_entries;
}

/* Sets the field at this position, or a new one at LISTPACK_END. The value may point into the
 * pack. */
static void pack_set(struct store *store, struct table_cell *cell, size_t position,
                     struct span name, const struct timed_value *timed) {
    char usual[STAMPED_BYTES_USUAL];
    const size_t bytes_max = STAMP_BYTES_MAX + timed->value.length;
    char *bytes = bytes_max <= sizeof(usual) ? usual : memory_alloc(bytes_max);
    const size_t stamp_bytes = stamp_write(bytes, timed->expiry_ms);
    bytes_copy_few(bytes + stamp_bytes, timed->value.bytes, timed->value.length);
    const struct span stamped = span_of(bytes, stamp_bytes + timed->value.length);
    const unsigned char *pack = entry_pack(table_cell_element(*cell));
    if (!pack_has_room(store, pack, name, timed, position == LISTPACK_END)) {
        const struct timed_value copy = stamp_read(stamped);
        expiring_value_unpack(store, cell);
        large_put(store, large_of(table_cell_element(*cell)), name, &copy);
    } else if (position == LISTPACK_END) {
        entry_pack_insert(store, cell, LISTPACK_END, name);
        entry_pack_insert(store, cell, LISTPACK_END, stamped);
    } else {
        entry_pack_replace(store, cell, listpack_next(pack, position), stamped);
    }
    if (bytes != usual) {
        memory_free(bytes);
    }
}

/* Sets a field. Returns true if it is new. */
static bool pack_put(struct store *store, struct table_cell *cell, struct span name,
                     const struct timed_value *timed) {
    const unsigned char *pack = entry_pack(table_cell_element(*cell));
    const size_t position = listpack_find(pack, listpack_first(pack), name, 1);
    pack_set(store, cell, position, name, timed);
    return position == LISTPACK_END;
}

bool expiring_value_is_pack(struct span bytes) {
    const unsigned char *pack = (const unsigned char *)bytes.bytes;
    if (!listpack_is_valid(pack, bytes.length) || listpack_count(pack) == 0 ||
        listpack_count(pack) % 2 != 0) {
        return false;
    }
    for (size_t position = listpack_first(pack); position != LISTPACK_END;
         position = pack_next(pack, position)) {
        char scratch[LISTPACK_NUMBER_TEXT_MAX];
        if (!stamp_is_valid(listpack_text(pack, listpack_next(pack, position), scratch))) {
            return false;
        }
    }
    return true;
}

/* ---- from a plain hash, and back ---- */

/* The pack of the entry becomes one of the other kind, with stamps or without. */
static void rewrite_pack(struct store *store, struct table_cell *cell, enum entry_kind kind) {
    struct entry *entry = table_cell_element(*cell);
    const unsigned char *old = entry_pack(entry);
    struct buffer pack = BUFFER_EMPTY;
    struct buffer stamped = BUFFER_EMPTY;
    /* A stamp makes a text of a number, which may then take more bytes. */
    size_t more = listpack_count(old) * (LISTPACK_NUMBER_TEXT_MAX + 1);
    unsigned char *bytes = (unsigned char *)buffer_reserve(&pack, listpack_bytes(old) + more);
    listpack_init(bytes);
    for (size_t position = listpack_first(old); position != LISTPACK_END;
         position = pack_next(old, position)) {
        char scratch[LISTPACK_NUMBER_TEXT_MAX];
        listpack_insert(bytes, LISTPACK_END, listpack_text(old, position, scratch));
        struct span value = listpack_text(old, listpack_next(old, position), scratch);
        if (kind == ENTRY_EXPIRING_PACK) {
            buffer_clear(&stamped);
            stamp_append(&stamped,
                         &(struct timed_value){.value = value, .expiry_ms = ENTRY_NO_EXPIRY});
            value = buffer_span(&stamped);
        } else {
            value = stamp_read(value).value;
        }
        listpack_insert(bytes, LISTPACK_END, value);
    }
    struct entry_plan plan = entry_plan_of(entry);
    plan.kind = kind;
    plan.value = span_of(bytes, listpack_bytes(bytes));
    table_cell_move(cell, entry_rewrite(&store->heap, entry, &plan));
    buffer_free(&pack);
    buffer_free(&stamped);
}

static void rewrite_large(struct store *store, struct table_cell *cell, enum entry_kind kind,
                          const void *large) {
    struct entry *entry = table_cell_element(*cell);
    struct entry_plan plan = entry_plan_of(entry);
    plan.kind = kind;
    plan.fixed = (uint64_t)(uintptr_t)large;
    table_cell_move(cell, entry_rewrite(&store->heap, entry, &plan));
}

void expiring_value_begin(struct place *place) {
    struct store *store = place->store;
    struct entry *entry = table_cell_element(*place->cell);
    if (entry_is_expiring_hash(entry)) {
        return;
    }
    if (entry_kind(entry) == ENTRY_HASH_PACK) {
        shaped_hash_leave(store, place->cell);
        rewrite_pack(store, place->cell, ENTRY_EXPIRING_PACK);
    } else {
        rewrite_large(store, place->cell, ENTRY_EXPIRING_LARGE,
                      large_new(store, entry_large(entry)));
    }
    store_expiring_changed(store, place->database, place->slot, 1);
}

/* Returns whether any field has an expiration time. */
static bool has_expiry(const struct entry *entry) {
    if (!is_pack(entry)) {
        return large_of(entry)->order.count != 0;
    }
    const unsigned char *pack = entry_pack(entry);
    for (size_t position = listpack_first(pack); position != LISTPACK_END;
         position = pack_next(pack, position)) {
        char scratch[LISTPACK_NUMBER_TEXT_MAX];
        if (pack_read(pack, position, scratch).expiry_ms != ENTRY_NO_EXPIRY) {
            return true;
        }
    }
    return false;
}

void expiring_value_end(struct place *place) {
    struct store *store = place->store;
    struct entry *entry = table_cell_element(*place->cell);
    if (!entry_is_expiring_hash(entry) || has_expiry(entry)) {
        return;
    }
    if (is_pack(entry)) {
        rewrite_pack(store, place->cell, ENTRY_HASH_PACK);
        shaped_hash_enter(store, place->cell);
    } else if (store->open_cut == NULL) {
        struct large_expiring *large = large_of(entry);
        ASSERT(large->order.root == NULL);
        rewrite_large(store, place->cell, ENTRY_HASH_TABLE, large->fields);
        heap_free(&store->heap, large, sizeof(*large));
    } else {
        return; /* The cut may have the address. */
    }
    store_expiring_changed(store, place->database, place->slot, -1);
}

/* ---- changes ---- */

bool expiring_value_put(struct store *store, struct table_cell *cell, struct span name,
                        const struct timed_value *timed) {
    const struct entry *entry = table_cell_element(*cell);
    return is_pack(entry) ? pack_put(store, cell, name, timed)
                          : large_put(store, large_of(entry), name, timed);
}

bool expiring_value_add(struct store *store, struct table_cell *cell, struct span name,
                        struct span stamped) {
    struct timed_value timed = stamp_read(stamped);
    return expiring_value_put(store, cell, name, &timed);
}

bool expiring_value_expire(struct store *store, struct table_cell *cell, struct span name,
                           int64_t expiry_ms) {
    const struct entry *entry = table_cell_element(*cell);
    if (!is_pack(entry)) {
        return large_expire(store, large_of(entry), name, expiry_ms);
    }
    const unsigned char *pack = entry_pack(entry);
    const size_t position = listpack_find(pack, listpack_first(pack), name, 1);
    if (position == LISTPACK_END) {
        return false;
    }
    char scratch[ELEMENT_SCRATCH_BYTES];
    struct timed_value timed = pack_read(pack, position, scratch);
    timed.expiry_ms = expiry_ms;
    pack_set(store, cell, position, name, &timed);
    return true;
}

bool expiring_value_remove(struct store *store, struct table_cell *cell, struct span name) {
    const struct entry *entry = table_cell_element(*cell);
    if (!is_pack(entry)) {
        return large_remove(store, large_of(entry), name);
    }
    size_t position = listpack_find(entry_pack(entry), listpack_first(entry_pack(entry)), name, 1);
    if (position != LISTPACK_END) {
        entry_pack_delete(store, cell, position, 2);
    }
    return position != LISTPACK_END;
}

/* ---- reading ---- */

size_t expiring_value_count(const struct entry *entry) {
    if (is_pack(entry)) {
        return listpack_count(entry_pack(entry)) / 2;
    }
    const struct large_expiring *large = large_of(entry);
    return large->fields == NULL ? (size_t)large->order.count : large->fields->element_count;
}

size_t expiring_value_count_past(const struct entry *entry, int64_t now_ms) {
    if (!is_pack(entry)) {
        return order_count_past(large_of(entry), now_ms);
    }
    const unsigned char *pack = entry_pack(entry);
    size_t count = 0;
    for (size_t position = listpack_first(pack); position != LISTPACK_END;
         position = pack_next(pack, position)) {
        char scratch[LISTPACK_NUMBER_TEXT_MAX];
        struct timed_value timed = pack_read(pack, position, scratch);
        count += timed_value_is_past(&timed, now_ms);
    }
    return count;
}

bool expiring_value_is_past(const struct entry *entry, int64_t now_ms) {
    if (!is_pack(entry)) {
        const struct large_expiring *large = large_of(entry);
        return large->order.count == large->fields->element_count &&
               order_count_past(large, now_ms) == large->order.count;
    }
    const unsigned char *pack = entry_pack(entry);
    for (size_t position = listpack_first(pack); position != LISTPACK_END;
         position = pack_next(pack, position)) {
        char scratch[LISTPACK_NUMBER_TEXT_MAX];
        struct timed_value timed = pack_read(pack, position, scratch);
        if (!timed_value_is_past(&timed, now_ms)) {
            return false;
        }
    }
    return true;
}

bool expiring_value_get(const struct store *store, const struct entry *entry, struct span name,
                        char *scratch, struct timed_value *timed) {
    if (is_pack(entry)) {
        const unsigned char *pack = entry_pack(entry);
        size_t position = listpack_find(pack, listpack_first(pack), name, 1);
        if (position != LISTPACK_END) {
            *timed = pack_read(pack, position, scratch);
        }
        return position != LISTPACK_END;
    }
    const struct table_cell *cell =
        fields_find(large_of(entry)->fields, fields_hash(store, name), name);
    if (cell != NULL) {
        *timed = allocation_read(table_cell_element(*cell));
    }
    return cell != NULL;
}

int64_t expiring_value_earliest(const struct entry *entry) {
    int64_t earliest_ms = ENTRY_NO_EXPIRY;
    if (!is_pack(entry)) {
        const struct sequence *order = &large_of(entry)->order;
        return order->count == 0 ? ENTRY_NO_EXPIRY
                                 : moment_read(sequence_get(order, &order_kind, 0).bytes).expiry_ms;
    }
    const unsigned char *pack = entry_pack(entry);
    for (size_t position = listpack_first(pack); position != LISTPACK_END;
         position = pack_next(pack, position)) {
        char scratch[LISTPACK_NUMBER_TEXT_MAX];
        int64_t expiry_ms = pack_read(pack, position, scratch).expiry_ms;
        if (expiry_ms != ENTRY_NO_EXPIRY &&
            (earliest_ms == ENTRY_NO_EXPIRY || expiry_ms < earliest_ms)) {
            earliest_ms = expiry_ms;
        }
    }
    return earliest_ms;
}

int64_t expiring_value_latest(const struct entry *entry) {
    if (!is_pack(entry)) {
        const struct large_expiring *large = large_of(entry);
        const uint64_t count = large->order.count;
        return count == 0 || count < large->fields->element_count
                   ? ENTRY_NO_EXPIRY
                   : moment_read(sequence_get(&large->order, &order_kind, count - 1).bytes)
                         .expiry_ms;
    }
    int64_t latest_ms = ENTRY_NO_EXPIRY;
    const unsigned char *pack = entry_pack(entry);
    for (size_t position = listpack_first(pack); position != LISTPACK_END;
         position = pack_next(pack, position)) {
        char scratch[LISTPACK_NUMBER_TEXT_MAX];
        const int64_t expiry_ms = pack_read(pack, position, scratch).expiry_ms;
        if (expiry_ms == ENTRY_NO_EXPIRY) {
            return ENTRY_NO_EXPIRY;
        }
        latest_ms = expiry_ms > latest_ms ? expiry_ms : latest_ms;
    }
    return latest_ms;
}

bool expiring_value_find_past(const struct entry *entry, int64_t now_ms,
                              char scratch[ELEMENT_SCRATCH_BYTES], struct span *name) {
    if (!is_pack(entry)) {
        const struct sequence *order = &large_of(entry)->order;
        if (order->count == 0) {
            return false;
        }
        struct moment first = moment_read(sequence_get(order, &order_kind, 0).bytes);
        *name = field_read((const void *)(uintptr_t)first.address).name; // NOLINT
        return first.expiry_ms <= now_ms;
    }
    const unsigned char *pack = entry_pack(entry);
    for (size_t position = listpack_first(pack); position != LISTPACK_END;
         position = pack_next(pack, position)) {
        struct timed_value timed = pack_read(pack, position, scratch);
        if (timed_value_is_past(&timed, now_ms)) {
            *name = listpack_text(pack, position, scratch);
            return true;
        }
    }
    return false;
}

/* ---- walking ---- */

/* Gives the allocations of a table as elements: those without a mark get the stamp that they lack.
 */
struct stamping {
    element_visit *visit;
    void *context;
    struct buffer stamped;
};

static void visit_allocation(void *allocation, void *context) {
    struct stamping *stamping = context;
    struct field field = field_read(allocation);
    if (!field_is_marked(allocation)) {
        buffer_clear(&stamping->stamped);
        stamp_append(&stamping->stamped,
                     &(struct timed_value){.value = field.value, .expiry_ms = ENTRY_NO_EXPIRY});
        field.value = buffer_span(&stamping->stamped);
    }
    stamping->visit(field.name, field.value, stamping->context);
}

uint64_t expiring_value_walk(const struct entry *entry, uint64_t position, element_visit *visit,
                             void *context) {
    if (is_pack(entry)) {
        visit_pack(entry_pack(entry), visit, context);
        return 0;
    }
    const struct table *table = large_of(entry)->fields;
    struct stamping stamping = {.visit = visit, .context = context, .stamped = BUFFER_EMPTY};
    table_visit_bucket(table, (uint32_t)position, visit_allocation, &stamping);
    buffer_free(&stamping.stamped);
    return position + 1 < table->bucket_count ? position + 1 : 0;
}

/* ---- what clients see ---- */

struct present {
    int64_t now_ms;
    element_visit *visit;
    void *context;
};

static void visit_present(struct span name, const struct timed_value *timed,
                          const struct present *present) {
    if (!timed_value_is_past(timed, present->now_ms)) {
        present->visit(name, timed->value, present->context);
    }
}

static void visit_present_stamped(struct span name, struct span stamped, void *context) {
    struct timed_value timed = stamp_read(stamped);
    visit_present(name, &timed, context);
}

static void visit_present_allocation(void *allocation, void *context) {
    struct timed_value timed = allocation_read(allocation);
    visit_present(field_read(allocation).name, &timed, context);
}

uint64_t expiring_fields_walk(const struct table *table, uint64_t index, int64_t now_ms,
                              element_visit *visit, void *context) {
    struct present present = {.now_ms = now_ms, .visit = visit, .context = context};
    table_visit_bucket(table, (uint32_t)index, visit_present_allocation, &present);
    return index + 1 < table->bucket_count ? index + 1 : 0;
}

static size_t view_count(const struct entry *entry, int64_t now_ms) {
    return expiring_value_count(entry) - expiring_value_count_past(entry, now_ms);
}

static void view_each(const struct entry *entry, int64_t now_ms, element_visit *visit,
                      void *context) {
    struct present present = {.now_ms = now_ms, .visit = visit, .context = context};
    if (is_pack(entry)) {
        visit_pack(entry_pack(entry), visit_present_stamped, &present);
        return;
    }
    const struct table *table = large_of(entry)->fields;
    for (uint32_t i = 0; i < table->bucket_count; i++) {
        table_visit_bucket(table, i, visit_present_allocation, &present);
    }
}

static uint64_t view_scan(const struct store *store, const struct entry *entry, int64_t now_ms,
                          uint64_t position, element_visit *visit, void *context) {
    struct present present = {.now_ms = now_ms, .visit = visit, .context = context};
    if (is_pack(entry)) {
        visit_pack(entry_pack(entry), visit_present_stamped, &present);
        return 0;
    }
    struct table_elements elements = fields_elements(store);
    return table_scan_piece(large_of(entry)->fields, position, &elements, visit_present_allocation,
                            &present);
}

/* The field that is reached after `left` others. */
struct choice {
    struct element *element;
    uint64_t left;
};

static void choose(struct span name, struct span value, void *context) {
    struct choice *choice = context;
    if (choice->left-- == 0) {
        struct element *element = choice->element;
        element->name = name;
        element->value = value;
        if (name.length != 0 && name.length <= sizeof(element->name_scratch)) {
            memcpy(element->name_scratch, name.bytes, name.length);
            element->name = span_of(element->name_scratch, name.length);
        }
        if (value.length != 0 && value.length <= sizeof(element->value_scratch)) {
            memcpy(element->value_scratch, value.bytes, value.length);
            element->value = span_of(element->value_scratch, value.length);
        }
    }
}

static void view_random(const struct entry *entry, int64_t now_ms, struct random *random,
                        struct element *element) {
    for (int i = 0; !is_pack(entry) && i < DRAWS_MAX; i++) {
        const void *drawn = table_random(large_of(entry)->fields, random);
        struct timed_value timed = allocation_read(drawn);
        if (!timed_value_is_past(&timed, now_ms)) {
            element->name = field_read(drawn).name;
            element->value = timed.value;
            element->token = (uint64_t)(uintptr_t)drawn;
            return;
        }
    }
    uint64_t index = random_below(random, view_count(entry, now_ms));
    struct choice choice = {.element = element, .left = index};
    view_each(entry, now_ms, choose, &choice);
    element->token = index + 1;
}

const struct type_view expiring_value_view = {
    .count = view_count,
    .each = view_each,
    .scan = view_scan,
    .random = view_random,
};

/* ---- the end, and memory ---- */

struct table *expiring_value_table(const struct entry *entry) {
    return is_pack(entry) ? NULL : large_of(entry)->fields;
}

void expiring_value_leave_table(const struct entry *entry) {
    large_of(entry)->fields = NULL;
}

size_t expiring_value_memory_bytes(const struct store *store, const struct entry *entry,
                                   size_t samples) {
    (void)store;
    if (is_pack(entry)) {
        return 0;
    }
    const struct large_expiring *large = large_of(entry);
    return heap_class_bytes(sizeof(*large)) + heap_class_bytes(sizeof(struct table)) +
           fields_memory_bytes(large->fields, samples, entry_key(entry)) +
           sequence_memory_bytes(&large->order, samples);
}

bool expiring_value_free(struct store *store, void *pointer, size_t *fields) {
    struct large_expiring *large = pointer;
    struct sequence_context context = {.kind = &order_kind, .heap = &store->heap};
    if (large->fields != NULL) {
        if (!fields_drain(store, large->fields, fields)) {
            return false;
        }
        heap_free(&store->heap, large->fields, sizeof(*large->fields));
        large->fields = NULL;
    }
    if (!sequence_free(&large->order, &context, fields)) {
        return false;
    }
    heap_free(&store->heap, large, sizeof(*large));
    return true;
}

/* ---- compaction ---- */

/* Relocates a field. Fields that expire together are ordered by address, so an expiring field is
 * inserted into the order again. */
static bool field_relocate(struct table_cell *cell, struct relocation *relocation, void *context) {
    const struct conversion *owner = context;
    void *field = table_cell_element(*cell);
    if (!relocation_visit(relocation, field, field_bytes(field))) {
        return true;
    }
    const int64_t expiry_ms = allocation_read(field).expiry_ms;
    order_remove(owner->store, owner->large, field);
    field = relocation_move(relocation, field, field_bytes(field));
    table_cell_move(cell, field);
    if (expiry_ms != ENTRY_NO_EXPIRY) {
        order_add(owner->store, owner->large, field, expiry_ms);
        relocation_spend(relocation, (size_t)2 * RELOCATION_SEARCH_WORK);
    }
    return true;
}

bool expiring_value_relocate(struct store *store, void **large, struct relocation *relocation) {
    struct large_expiring *hash = *large;
    struct conversion owner = {.store = store, .large = hash};
    if (relocation_resume(relocation) == 0 &&
        !table_relocate(hash->fields, relocation, field_relocate, &owner)) {
        return relocation_suspend(relocation, 0);
    }
    if (!sequence_relocate(&hash->order, NULL, relocation)) {
        return relocation_suspend(relocation, 1);
    }
    const uint32_t references = fields_references(store, hash->fields);
    hash->fields = relocate_counted(relocation, hash->fields, sizeof(struct table), references);
    *large = relocate_counted(relocation, hash, sizeof(*hash), references);
    return true;
}
