#include "core/search/index/index_group.h"

#include "base/compare.h"
#include "core/search/document/document.h"
#include "core/search/index/index_rows.h"
#include "core/store/hidden_slots.h"

constexpr int64_t BUCKET_WORK = 5;
constexpr int64_t KEY_WORK = 5;
constexpr int64_t MARK_WORK = 30;
/* If the store's time goes back by more than this, the clock has been set. */
constexpr int64_t CLOCK_STEP_MS = 1000;

static uint64_t keys_in(const struct index_group *group, uint16_t slot) {
    const struct table *table = store_table(group->store, group->database, slot);
    return table == nullptr ? 0 : table->element_count;
}

/* ---- members ---- */

struct index_group *index_group_new(struct store *store, uint32_t database) {
    struct index_group *group = memory_alloc(sizeof(*group));
    *group = (struct index_group){.store = store,
                                  .database = database,
                                  .hidden = slot_bits_new(store),
                                  .clock_ms = store->now_ms,
                                  .rescan.slots = slot_bits_new(store)};
    index_group_follow_hiding(group);
    return group;
}

void index_group_free(struct index_group *group) {
    prefix_map_clear(&group->covering);
    prefix_map_clear(&group->filling.covering);
    slot_bits_free(&group->hidden);
    slot_bits_free(&group->rescan.slots);
    memory_free(group->indexes);
    memory_free(group);
}

/* Makes sure that housekeeping advances the rescan. One index suffices for that. */
static void wake_for_rescan(const struct index_group *group) {
    if (group->rescan.slots.count > 0 && group->count > 0) {
        index_wake(group->indexes[0]);
    }
}

void index_group_note_members(struct index_group *group) {
    prefix_map_clear(&group->covering);
    prefix_map_clear(&group->filling.covering);
    wake_for_rescan(group);
}

static bool is_filling(const struct search_index *index) {
    return index->group->filling.reached.slots < index->filled_at.slots;
}

void index_group_fill(struct index_group *group, struct search_index *index) {
    const uint64_t keys = store_keys(group->store, group->database);
    if (keys > 0) {
        /* A slot that the scan has begun is visited again at the end of the round. */
        const uint64_t slots = group->store->slot_count + (group->filling.key_position != 0);
        index->filled_at = (struct fill_point){.slots = group->filling.reached.slots + slots,
                                               .keys = group->filling.reached.keys + keys};
        index_wake(index);
    }
}

/* Returns the map of all indexes, or of those that are filling. */
static const struct prefix_map *map_of(struct index_group *group, bool is_for_filling) {
    struct prefix_map *map = is_for_filling ? &group->filling.covering : &group->covering;
    if (!map->is_finished) {
        for (size_t i = 0; i < group->count; i++) {
            if (!is_for_filling || is_filling(group->indexes[i])) {
                prefix_map_add(map, group->indexes[i], group->indexes[i]->definition);
            }
        }
        prefix_map_finish(map);
    }
    return map;
}

const struct prefix_entry *index_group_covering(struct index_group *group, struct span key) {
    return prefix_map_find(map_of(group, false), key);
}

/* ---- changes of whole slots ---- */

/* Adds a slot to the rescan, or starts it again. */
static void rescan_slot(struct index_group *group, uint16_t slot) {
    const uint64_t keys = keys_in(group, slot);
    if (keys == 0) {
        return;
    }
    if (group->rescan.slots.count == 0 || group->rescan.slot == slot) {
        group->rescan.slot = slot;
        group->rescan.key_position = 0;
    }
    group->rescan.keys_left += slot_bits_have(&group->rescan.slots, slot) ? 0 : keys;
    slot_bits_set(&group->rescan.slots, slot, true);
    wake_for_rescan(group);
}

/* Makes the index check its rows in the slot, if it may have any. */
static void make_stale(struct search_index *index, uint16_t slot, bool is_replaced) {
    if (!slot_bits_have(&index->occupied, slot)) {
        return;
    }
    if (index->stale.count == 0 || index->check.slot == slot) {
        index->check = (struct row_check){.slot = slot};
    }
    slot_bits_set(&index->stale, slot, true);
    if (is_replaced) {
        slot_bits_set(&index->replaced, slot, true);
    }
    index_wake(index);
}

void index_group_note_slot(struct index_group *group, uint16_t slot) {
    rescan_slot(group, slot);
    for (size_t i = 0; i < group->count; i++) {
        make_stale(group->indexes[i], slot, true);
    }
}

void index_group_follow_hiding(struct index_group *group) {
    const struct store *store = group->store;
    if (store->hidden == nullptr && group->hidden.count == 0) {
        return;
    }
    for (uint32_t slot = store->slot_first; slot < store->slot_first + store->slot_count; slot++) {
        const bool is_hidden = store_hides(store, group->database, slot);
        if (is_hidden == slot_bits_have(&group->hidden, slot)) {
            continue;
        }
        slot_bits_set(&group->hidden, slot, is_hidden);
        const size_t count = keys_in(group, (uint16_t)slot) > 0 ? group->count : 0;
        for (size_t i = 0; i < count; i++) {
            make_stale(group->indexes[i], (uint16_t)slot, false);
        }
    }
}

void index_group_follow_clock(struct index_group *group) {
    const int64_t now_ms = group->store->now_ms;
    if (now_ms >= group->clock_ms - CLOCK_STEP_MS) {
        group->clock_ms = LARGER(group->clock_ms, now_ms);
        return;
    }
    group->clock_ms = now_ms;
    for (uint32_t slot = 0; (slot = store_next_slot(group->store, group->database, slot)) < SLOTS;
         slot++) {
        rescan_slot(group, (uint16_t)slot);
    }
}

/* ---- scans ---- */

bool index_awaits_scan(const struct search_index *index) {
    return index->group->rescan.slots.count > 0 || is_filling(index);
}

uint64_t index_unscanned_keys(const struct search_index *index) {
    const struct index_group *group = index->group;
    const uint64_t reached = group->filling.reached.keys;
    const uint64_t unfilled =
        is_filling(index) ? LARGER(index->filled_at.keys, reached) - reached : 0;
    return LARGER(group->rescan.keys_left + unfilled, (uint64_t)index_awaits_scan(index));
}

/* The rescan comes before filling, because all indexes wait for it. */
static uint16_t next_slot(const struct index_group *group) {
    const struct store *store = group->store;
    return group->rescan.slots.count > 0
               ? group->rescan.slot
               : (uint16_t)(store->slot_first + group->filling.reached.slots % store->slot_count);
}

bool index_group_is_at_keys(const struct index_group *group) {
    return keys_in(group, next_slot(group)) > 0;
}

struct bucket_scan {
    struct index_group *group;
    uint16_t slot;
    bool is_for_filling;
    uint64_t keys;
    int64_t work;
};

/* Filling skips a key that has a row, because a write has made that row since. */
static void scan_key(void *element, void *context) {
    struct bucket_scan *scan = context;
    scan->keys++;
    scan->work += KEY_WORK;
    if (!document_has_any_type(element)) {
        return;
    }
    const struct span key = entry_key(element);
    for (const struct prefix_entry *entry =
             prefix_map_find(map_of(scan->group, scan->is_for_filling), key);
         entry != nullptr; entry = entry->next) {
        struct search_index *index = entry->index;
        scan->work++;
        if ((scan->is_for_filling && !is_filling(index)) ||
            !document_has_type(index->definition, element)) {
            continue;
        }
        const struct place place = index_place_of(index, scan->slot, key);
        const uint32_t id = index_row_find(index, &place);
        if (id == ID_NONE || !scan->is_for_filling) {
            index_row_mark(index, &place, id);
            index->has_scanned_rows = true;
        }
        scan->work += MARK_WORK;
    }
}

/* Scans the bucket at the position, which becomes 0 after the slot's last bucket. */
static void scan_bucket(struct bucket_scan *scan, uint64_t *position) {
    const struct table *table = store_table(scan->group->store, scan->group->database, scan->slot);
    *position = table == nullptr ? 0 : table_scan(table, *position, scan_key, scan);
}

static void rescan_step(struct index_group *group, struct bucket_scan *scan) {
    scan_bucket(scan, &group->rescan.key_position);
    group->rescan.keys_left -= SMALLER(scan->keys, group->rescan.keys_left);
    if (group->rescan.key_position != 0) {
        return;
    }
    slot_bits_set(&group->rescan.slots, scan->slot, false);
    if (group->rescan.slots.count > 0) {
        group->rescan.slot = slot_bits_seek(&group->rescan.slots, scan->slot);
    } else {
        group->rescan.keys_left = 0;
    }
}

static void filling_step(struct index_group *group, struct bucket_scan *scan) {
    const struct store *store = group->store;
    scan_bucket(scan, &group->filling.key_position);
    group->filling.reached.keys += scan->keys;
    if (group->filling.key_position == 0) {
        const uint32_t end = store->slot_first + store->slot_count;
        const uint32_t next =
            scan->slot + 1U < end ? store_next_slot(store, group->database, scan->slot + 1U) : end;
        group->filling.reached.slots += SMALLER(next, end) - scan->slot;
    }
}

int64_t index_group_scan(struct index_group *group) {
    struct bucket_scan scan = {.group = group,
                               .slot = next_slot(group),
                               .is_for_filling = group->rescan.slots.count == 0,
                               .work = BUCKET_WORK};
    (scan.is_for_filling ? filling_step : rescan_step)(group, &scan);
    return scan.work;
}
