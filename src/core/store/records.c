#include "core/store/records.h"

#include "base/memory.h"
#include "core/store/pins.h"
#include "core/store/store.h"

#define BUCKETS_MIN 16

void records_init(struct records *records) {
    *records = (struct records){.count = 0};
    list_init(&records->all);
}

/* ---- one set of records ---- */

/* The chain for this slot and name. The set has buckets. */
static struct record **bucket_of(const struct store *store, const struct records *records,
                                 uint16_t slot, struct span name) {
    return &records->buckets[hash_bytes(name, store->secret + slot) & (records->bucket_count - 1)];
}

/* The set's record with this slot and name, or NULL. */
static struct record *find(const struct store *store, const struct records *records, uint16_t slot,
                           struct span name) {
    struct record *record = records->count == 0 ? NULL : *bucket_of(store, records, slot, name);
    while (record != NULL && (record->slot != slot || !span_equal(record->name, name))) {
        record = record->next;
    }
    return record;
}

/* Puts the record at the front of its chain. */
static void chain(const struct store *store, struct records *records, struct record *record) {
    struct record **bucket = bucket_of(store, records, record->slot, record->name);
    record->next = *bucket;
    *bucket = record;
}

/* Makes room for one more record. A set allocates nothing before its first record. */
static void make_room(const struct store *store, struct records *records) {
    if (records->slots == NULL) {
        records->slots = memory_alloc(store->slot_count * sizeof(struct list));
        for (uint32_t i = 0; i < store->slot_count; i++) {
            list_init(&records->slots[i]);
        }
    }
    if (records->count < records->bucket_count) {
        return;
    }
    records->bucket_count = records->bucket_count == 0 ? BUCKETS_MIN : 2 * records->bucket_count;
    memory_free(records->buckets);
    records->buckets = memory_alloc_zeroed(records->bucket_count * sizeof(struct record *));
    LIST_FOR_EACH(link, &records->all) {
        chain(store, records, LIST_ENTRY(link, struct record, link));
    }
}

/* The pins in which the set's records count, or NULL. Incoming records do not count. */
static struct pins *pins_of(const struct store *store, const struct records *records) {
    return records == &store->records ? store->pins : NULL;
}

/* Whether the value of a part ends with RECORD_RESERVES. */
static bool reserves_shard(struct span value) {
    const size_t length = sizeof(RECORD_RESERVES) - 1;
    return value.length >= length &&
           memcmp(value.bytes + value.length - length, RECORD_RESERVES, length) == 0;
}

/* Adds the record to the set as its newest one, and pins the slot if the record's kind does so. */
static void attach(const struct store *store, struct records *records, struct record *record) {
    make_room(store, records);
    chain(store, records, record);
    list_push_back(&records->all, &record->link);
    list_push_back(&records->slots[record->slot - store->slot_first], &record->slot_link);
    records->count++;
    struct pins *pins = pins_of(store, records);
    if (pins == NULL) {
        return;
    }
    if (record->name.bytes[0] == RECORD_PART) {
        atomic_fetch_add(&pins->parts, 1);
        atomic_fetch_add(&pins->reservations, reserves_shard(record->value) ? 1 : 0);
    }
    atomic_fetch_add(&pins->records, 1);
    atomic_store(&pins->has_had_records, true);
    if (record_name_pins(record->name)) {
        atomic_fetch_add(&pins->count, 1);
        atomic_fetch_add(&pins->recorded[record->slot], 1);
    }
}

/* Reverses attach(). The caller owns the record afterwards. */
static void detach(const struct store *store, struct records *records, struct record *record) {
    struct record **at = bucket_of(store, records, record->slot, record->name);
    while (*at != record) {
        at = &(*at)->next;
    }
    *at = record->next;
    list_remove(&record->link);
    list_remove(&record->slot_link);
    records->count--;
    struct pins *pins = pins_of(store, records);
    if (pins == NULL) {
        return;
    }
    if (record_name_pins(record->name)) {
        atomic_fetch_sub(&pins->recorded[record->slot], 1);
        atomic_fetch_sub(&pins->count, 1);
    }
    if (record->name.bytes[0] == RECORD_PART) {
        atomic_fetch_sub(&pins->parts, 1);
        atomic_fetch_sub(&pins->reservations, reserves_shard(record->value) ? 1 : 0);
    }
    atomic_fetch_sub(&pins->records, 1);
}

/* Takes the record out of the set, and frees the record. NULL is allowed. */
static void discard(const struct store *store, struct records *records, struct record *record) {
    if (record != NULL) {
        detach(store, records, record);
        memory_free(record);
    }
}

/* Makes a record in one allocation with copies of its name and value. */
static struct record *record_new(const struct store *store, uint16_t slot, struct span name,
                                 struct span value) {
    struct record *record = memory_alloc(sizeof(*record) + name.length + value.length);
    char *bytes = (char *)(record + 1);
    memcpy(bytes, name.bytes, name.length);
    if (value.length != 0) {
        memcpy(bytes + name.length, value.bytes, value.length);
    }
    *record = (struct record){.name = span_of(bytes, name.length),
                              .value = span_of(bytes + name.length, value.length),
                              .slot = slot,
                              .since_ms = store->now_ms};
    return record;
}

/* Puts or deletes a record. A new record comes before the old one goes, so that other threads
 * never see the slot without its pin. */
static void change(const struct store *store, struct records *records, uint16_t slot,
                   struct span name, const struct span *value) {
    ASSERT(store_owns(store, slot));
    ASSERT(record_name_is_valid(name));
    struct record *old = find(store, records, slot, name);
    if (value != NULL) {
        attach(store, records, record_new(store, slot, name, *value));
    }
    discard(store, records, old);
}

/* The set's oldest record in the slot, or NULL. */
static struct record *first_in(const struct store *store, const struct records *records,
                               uint16_t slot) {
    const struct list *head =
        records->count == 0 ? NULL : &records->slots[slot - store->slot_first];
    return head == NULL || list_is_empty(head) ? NULL
                                               : LIST_ENTRY(head->next, struct record, slot_link);
}

/* Frees all records of the set, and its tables. */
static void clear(const struct store *store, struct records *records) {
    while (records->count != 0) {
        discard(store, records, LIST_ENTRY(records->all.next, struct record, link));
    }
    memory_free(records->buckets);
    memory_free(records->slots);
    records_init(records);
}

/* ---- the store's records ---- */

const struct record *records_find(const struct store *store, uint16_t slot, struct span name) {
    return find(store, &store->records, slot, name);
}

const struct list *records_all(const struct store *store) {
    return &store->records.all;
}

const struct record *records_first_in(const struct store *store, uint16_t slot) {
    return first_in(store, &store->records, slot);
}

const struct record *records_next_in(const struct store *store, const struct record *record) {
    const struct list *next = record->slot_link.next;
    return next == &store->records.slots[record->slot - store->slot_first]
               ? NULL
               : LIST_ENTRY(next, struct record, slot_link);
}

void records_change(struct store *store, uint16_t slot, struct span name,
                    const struct span *value) {
    change(store, &store->records, slot, name, value);
    store_raise_version(store, slot);
}

void records_clear(struct store *store) {
    clear(store, &store->records);
}

/* ---- incoming records ---- */

void records_put_incoming(struct store *store, uint16_t slot, struct span name, struct span value) {
    change(store, &store->incoming_records, slot, name, &value);
}

void records_take_incoming(struct store *store, uint16_t slot) {
    size_t old_count = 0;
    for (const struct record *old = records_first_in(store, slot); old != NULL;
         old = records_next_in(store, old)) {
        old_count++;
    }
    /* The old records go last, so that a slot which stays pinned never looks free. */
    for (struct record *record;
         (record = first_in(store, &store->incoming_records, slot)) != NULL;) {
        detach(store, &store->incoming_records, record);
        attach(store, &store->records, record);
    }
    for (; old_count != 0; old_count--) {
        discard(store, &store->records, first_in(store, &store->records, slot));
    }
}

void records_drop_incoming(struct store *store, uint16_t slot) {
    for (struct record *record;
         (record = first_in(store, &store->incoming_records, slot)) != NULL;) {
        discard(store, &store->incoming_records, record);
    }
}

void records_drop_all_incoming(struct store *store) {
    clear(store, &store->incoming_records);
}
