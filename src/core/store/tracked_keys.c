#include "core/store/tracked_keys.h"

#include "base/memory.h"
#include "base/relocation.h"
#include "core/store/place.h"
#include "core/store/slot_set.h"

/* Up to so many readers, a key has no spare room. Beyond, its room doubles. */
#define EXACT_READERS_MAX 4

struct tracked_slots {
    struct list link;       /* among the dropped ones */
    struct slot_set filled; /* slots whose table has keys */
    struct slot_set lost;   /* those of them whose keys are marked */
    uint32_t lost_count;
    uint32_t next_victim;  /* slot from which tracked_keys_take_any() looks on */
    struct table tables[]; /* of struct tracked_key, by slot - store.slot_first */
};

/* ---- one key ---- */

static size_t room_for(uint32_t readers_count) {
    return readers_count <= EXACT_READERS_MAX
               ? readers_count
               : (size_t)2 << (31 - __builtin_clz(readers_count - 1));
}

static size_t key_bytes(uint32_t readers_count, size_t name_length) {
    return sizeof(struct tracked_key) + room_for(readers_count) * sizeof(uint64_t) + name_length;
}

struct span tracked_key_name(const struct tracked_key *key) {
    return span_of(key->readers + room_for(key->readers_count), key->name_length);
}

static bool key_is(const void *element, const void *sought) {
    return span_equal(tracked_key_name(element), *(const struct span *)sought);
}

static uint64_t hash_of_key(const void *element, const void *context) {
    return store_hash(context, tracked_key_name(element));
}

/* A key with room for so many readers, which the caller fills in. NULL: no memory. */
static struct tracked_key *key_new(struct heap *heap, struct span name, uint32_t readers_count) {
    struct tracked_key *key = name.length > UINT32_MAX
                                  ? NULL
                                  : heap_try_alloc(heap, key_bytes(readers_count, name.length));
    if (key != NULL) {
        key->name_length = (uint32_t)name.length;
        key->readers_count = readers_count;
        memcpy(key->readers + room_for(readers_count), name.bytes, name.length);
    }
    return key;
}

static void key_free(void *element, void *heap) {
    struct tracked_key *key = element;
    heap_free(heap, key, key_bytes(key->readers_count, key->name_length));
}

void tracked_key_free(struct store *store, struct tracked_key *key) {
    const size_t bytes_before = store->heap.used_bytes;
    key_free(key, &store->heap);
    store->tracked.heap_bytes -= bytes_before - store->heap.used_bytes;
}

/* The index of the first reader that is not below this one. */
static uint32_t find_reader(const struct tracked_key *key, uint64_t reader) {
    uint32_t low = 0;
    uint32_t high = key->readers_count;
    while (low < high) {
        const uint32_t middle = low + (high - low) / 2;
        if (key->readers[middle] < reader) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    return low;
}

/* Adds a reader to the key in `cell`, which moves if it needs more room. Answers as
 * tracked_keys_add(). */
static uint32_t add_reader(struct store *store, struct table_cell *cell, uint64_t reader) {
    struct tracked_key *key = table_cell_element(*cell);
    const uint32_t count = key->readers_count;
    const uint32_t at = find_reader(key, reader);
    if (at < count && key->readers[at] == reader) {
        return count;
    }
    if (count == room_for(count)) {
        struct tracked_key *larger = key_new(&store->heap, tracked_key_name(key), count + 1);
        if (larger == NULL) {
            return 0;
        }
        memcpy(larger->readers, key->readers, count * sizeof(reader));
        key_free(key, &store->heap);
        key = larger;
        table_cell_move(cell, key);
    }
    memmove(key->readers + at + 1, key->readers + at, (count - at) * sizeof(reader));
    key->readers[at] = reader;
    key->readers_count = count + 1;
    store->tracked.readers_count++;
    return count + 1;
}

/* ---- the tables ---- */

static struct table *table_of(const struct store *store, uint32_t slot) {
    return &store->tracked.slots->tables[slot - store->slot_first];
}

static void set_count(struct tracked_keys *tracked, size_t count) {
    atomic_store_explicit(&tracked->count, count, memory_order_relaxed);
}

static void take_steps(struct store *store, struct table *table) {
    const struct table_elements elements = {.hash = hash_of_key, .context = store};
    for (int i = 0; i < TABLE_STEPS_MAX && table_wants_step(table); i++) {
        table_step(table, &store->heap, &elements);
    }
}

/* Adds a key with its first reader. Answers as tracked_keys_add(). */
static uint32_t add_key(const struct place *place, uint64_t reader) {
    struct store *store = place->store;
    struct tracked_key *key = key_new(&store->heap, place->key, 1);
    if (key == NULL) {
        return 0;
    }
    key->readers[0] = reader;
    table_insert(table_of(store, place->slot), &store->heap, place->hash, key);
    take_steps(store, table_of(store, place->slot));
    slot_set_add(&store->tracked.slots->filled, place->slot);
    set_count(&store->tracked, tracked_keys_count(&store->tracked) + 1);
    store->tracked.readers_count++;
    return 1;
}

uint32_t tracked_keys_add(const struct place *place, uint64_t reader) {
    struct store *store = place->store;
    struct tracked_keys *tracked = &store->tracked;
    if (UNLIKELY(tracked->slots == NULL)) {
        tracked->slots = memory_alloc_zeroed(sizeof(*tracked->slots) +
                                             (size_t)store->slot_count * sizeof(struct table));
    }
    const size_t bytes_before = store->heap.used_bytes;
    struct table_cell *cell =
        table_find(table_of(store, place->slot), place->hash, key_is, &place->key);
    const uint32_t count = cell == NULL ? add_key(place, reader) : add_reader(store, cell, reader);
    tracked->heap_bytes += store->heap.used_bytes - bytes_before;
    return count;
}

struct tracked_key *tracked_keys_take(const struct place *place) {
    struct store *store = place->store;
    struct tracked_keys *tracked = &store->tracked;
    if (tracked->slots == NULL) {
        return NULL;
    }
    struct table *table = table_of(store, place->slot);
    struct table_cell *cell = table_find(table, place->hash, key_is, &place->key);
    if (cell == NULL) {
        return NULL;
    }
    struct tracked_key *key = table_cell_element(*cell);
    const size_t bytes_before = store->heap.used_bytes;
    table_remove(table, &store->heap, place->hash, cell);
    take_steps(store, table);
    if (table->element_count == 0) {
        table_free(table, &store->heap);
        tracked->slots->lost_count -= slot_set_has(&tracked->slots->lost, place->slot);
        slot_set_remove(&tracked->slots->lost, place->slot);
        slot_set_remove(&tracked->slots->filled, place->slot);
    }
    tracked->heap_bytes += store->heap.used_bytes - bytes_before;
    tracked->readers_count -= key->readers_count;
    set_count(tracked, tracked_keys_count(tracked) - 1);
    return key;
}

/* Takes any key of the set's next slot. The slots take turns, and the set is not empty. */
static struct tracked_key *take_next_of(struct store *store, const struct slot_set *set) {
    struct tracked_slots *slots = store->tracked.slots;
    uint32_t slot = slot_set_next(set, slots->next_victim);
    if (slot == SLOTS) {
        slot = slot_set_next(set, store->slot_first);
    }
    slots->next_victim = slot + 1;
    const struct span name = tracked_key_name(table_random(table_of(store, slot), &store->random));
    return tracked_keys_take(&(struct place){
        .store = store, .key = name, .hash = store_hash(store, name), .slot = (uint16_t)slot});
}

struct tracked_key *tracked_keys_take_any(struct store *store) {
    const struct tracked_keys *tracked = &store->tracked;
    return tracked_keys_count(tracked) == 0 ? NULL : take_next_of(store, &tracked->slots->filled);
}

void tracked_keys_lose(struct store *store, const struct slot_set *slots) {
    struct tracked_slots *own = store->tracked.slots;
    for (uint32_t i = 0; own != NULL && (i = slot_set_next(slots, i)) < SLOTS; i++) {
        const uint16_t slot = (uint16_t)i;
        if (slot_set_has(&own->filled, slot) && !slot_set_has(&own->lost, slot)) {
            slot_set_add(&own->lost, slot);
            own->lost_count++;
        }
    }
}

struct tracked_key *tracked_keys_take_lost(struct store *store) {
    const struct tracked_slots *slots = store->tracked.slots;
    return slots == NULL || slots->lost_count == 0 ? NULL : take_next_of(store, &slots->lost);
}

/* ---- all at once ---- */

void tracked_keys_drop_all(struct store *store) {
    struct tracked_keys *tracked = &store->tracked;
    if (tracked->slots != NULL) {
        list_push_back(&tracked->dropped, &tracked->slots->link);
        tracked->slots = NULL;
        tracked->readers_count = 0;
        set_count(tracked, 0);
    }
}

bool tracked_keys_free_step(struct store *store, size_t count) {
    struct tracked_keys *tracked = &store->tracked;
    const size_t bytes_before = store->heap.used_bytes;
    uint32_t slot = 0;
    while (count > 0 && !list_is_empty(&tracked->dropped)) {
        struct tracked_slots *slots = LIST_ENTRY(tracked->dropped.next, struct tracked_slots, link);
        slot = slot_set_next(&slots->filled, slot);
        if (slot == SLOTS) {
            list_remove(&slots->link);
            memory_free(slots);
            slot = 0;
            continue;
        }
        struct table *table = &slots->tables[slot - store->slot_first];
        const size_t keys = table->element_count;
        if (!table_drain(table, &store->heap, count, key_free, &store->heap)) {
            break;
        }
        slot_set_remove(&slots->filled, (uint16_t)slot);
        count -= keys < count ? keys : count;
    }
    tracked->heap_bytes -= bytes_before - store->heap.used_bytes;
    return list_is_empty(&tracked->dropped);
}

/* ---- compaction ---- */

static bool key_relocate(struct table_cell *cell, struct relocation *relocation, void *context) {
    (void)context;
    struct tracked_key *key = table_cell_element(*cell);
    table_cell_move(cell,
                    relocate(relocation, key, key_bytes(key->readers_count, key->name_length)));
    return true;
}

bool tracked_keys_relocate(struct store *store, struct relocation *relocation) {
    if (store->tracked.slots == NULL) {
        return true;
    }
    const struct slot_set *filled = &store->tracked.slots->filled;
    for (uint32_t slot = slot_set_next(filled, (uint32_t)relocation_resume(relocation));
         slot < SLOTS; slot = slot_set_next(filled, slot + 1)) {
        if (!table_relocate(table_of(store, slot), relocation, key_relocate, NULL)) {
            return relocation_suspend(relocation, slot);
        }
    }
    return true;
}
