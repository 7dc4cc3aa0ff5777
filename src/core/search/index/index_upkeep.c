#include "core/search/index/index_upkeep.h"

#include "base/headroom.h"
#include "base/logger.h"
#include "core/search/document/document.h"
#include "core/search/index/index_fetch.h"
#include "core/search/index/index_rows.h"
#include "core/search/index/indexer.h"
#include "core/search/syntax/syntax_error.h"
#include "core/store/hash/expiring_value.h"
#include "core/store/hidden_slots.h"

#define SLOT_WORK 5
#define KEY_WORK 5
#define LOOKUP_WORK 30
#define DUE_ROWS_PER_NEW_ROW 2
/* If the store's time goes back by more than this, the clock has been set. */
#define CLOCK_STEP_MS 1000
/* Filling leaves this much memory available, so that clients can connect and drop the index. */
#define AVAILABLE_BYTES_MIN ((size_t)40 * 1024 * 1024)

static uint64_t queued(const struct search_index *index, enum row_queue queue) {
    return pair_set_count(&index->queues[queue]);
}

static int64_t first_due_ms(const struct search_index *index) {
    return queued(index, ROWS_DUE) == 0 ? INT64_MAX
                                        : (int64_t)pair_set_first(&index->queues[ROWS_DUE]).key;
}

/* ---- rows ---- */

static void queue_row(struct search_index *index, uint32_t id, enum row_queue queue) {
    index_charge_begin(index);
    index_row_queue(index, id, queue);
    index_charge_end(index);
}

/* Makes the first row of a queue current, or else queues it as COLD. Inside a command no cold value
 * is read, because decoding a compressed hash could change the shapes that the command uses. */
static int64_t refresh_first(struct search_index *index, enum row_queue queue, int64_t now_ms,
                             bool is_in_command) {
    const uint32_t id = pair_set_first(&index->queues[queue]).value;
    const struct entry *entry = index_entry_of_row(index, id);
    if (entry == NULL ||
        (entry_expiry(entry) != ENTRY_NO_EXPIRY && entry_expiry(entry) <= now_ms)) {
        return indexer_remove(index, id);
    }
    if (is_in_command ? entry_is_cold(entry) : entry_is_on_disk(entry)) {
        queue_row(index, id, ROWS_COLD);
        return LOOKUP_WORK;
    }
    return indexer_read(index, id, &(struct indexer_input){.entry = entry, .now_ms = now_ms});
}

/* Marks a key's row. With ID_NONE, the row is created. */
static void mark(struct search_index *index, const struct place *place, uint32_t id) {
    index_charge_begin(index);
    id = id == ID_NONE ? index_row_add(index, place) : id;
    index_row_touch(index, id);
    index_row_queue(index, id, ROWS_MARKED);
    index_charge_end(index);
}

/* Keys and fields that had expired are valid again if the clock is set back. */
static void follow_clock(struct search_index *index) {
    const int64_t now_ms = index->store->now_ms;
    if (now_ms < index->clock_ms - CLOCK_STEP_MS) {
        index_note_all(index);
        index->clock_ms = now_ms;
    }
    index->clock_ms = now_ms > index->clock_ms ? now_ms : index->clock_ms;
}

static bool has_identifier(const struct index_definition *definition, struct span identifier) {
    for (uint32_t i = 0; i < definition->fields_count; i++) {
        if (span_equal(definition->fields[i].identifier, identifier)) {
            return true;
        }
    }
    return false;
}

/* Applies a change to a row if that is possible without reading the value. */
static bool apply_unread(struct search_index *index, uint32_t id, const struct entry *entry,
                         const struct key_change *change) {
    const struct index_row *row = index_row_at(index, id);
    if (row->queue == ROWS_MARKED) {
        return true;
    }
    if (row->queue == ROWS_COLD || row->has_expiring_fields || change->kind == KEY_CHANGE_ANY) {
        return false;
    }
    if (change->kind == KEY_CHANGE_FIELD) {
        return !entry_is_expiring_hash(entry) && !has_identifier(index->definition, change->field);
    }
    index_charge_begin(index);
    index_row_schedule(index, id, entry_expiry(entry));
    index_charge_end(index);
    return true;
}

/* Makes the write that creates a row pay for expired ones. Active expiry can fall behind steady
 * writes, and the next search would have to remove all of these rows. */
static void refresh_due(struct search_index *index) {
    const int64_t now_ms = index->store->now_ms;
    for (int i = 0; i < DUE_ROWS_PER_NEW_ROW && first_due_ms(index) <= now_ms; i++) {
        refresh_first(index, ROWS_DUE, now_ms, true);
    }
}

void index_note_key(struct search_index *index, const struct place *place,
                    const struct key_change *change) {
    const struct entry *entry = index_entry_at(index, place);
    const uint32_t id = index_row_find(index, place);
    if (entry == NULL) {
        if (id != ID_NONE) {
            indexer_remove(index, id);
        }
    } else if (id != ID_NONE && apply_unread(index, id, entry, change)) {
        index_row_touch(index, id);
    } else {
        follow_clock(index);
        if (id == ID_NONE) {
            refresh_due(index);
        }
        if (queued(index, ROWS_MARKED) >= INDEX_MARKS_MAX) {
            refresh_first(index, ROWS_MARKED, index->store->now_ms, true);
        }
        mark(index, place, id);
    }
}

/* ---- stale slots ---- */

static bool has_bit(const uint64_t *bits, uint32_t slot) {
    return (bits[slot / 64] >> slot % 64 & 1) != 0;
}

static void flip_bit(uint64_t *bits, uint32_t slot) {
    bits[slot / 64] ^= UINT64_C(1) << slot % 64;
}

/* Makes a slot stale, and starts its scan again. The slot is relative to the store's first. */
static void make_stale(struct search_index *index, uint32_t slot) {
    if (!has_bit(index->stale, slot)) {
        flip_bit(index->stale, slot);
        index->stale_count++;
    }
    if (index->scan.slot == slot) {
        index->scan = (struct slot_scan){.slot = slot};
    }
}

void index_note_slot(struct search_index *index, uint16_t slot) {
    const uint32_t relative = slot - index->store->slot_first;
    make_stale(index, relative);
    if (!has_bit(index->replaced, relative)) {
        flip_bit(index->replaced, relative);
    }
}

void index_note_all(struct search_index *index) {
    for (uint32_t slot = 0; (slot = store_next_slot(index->store, index->database, slot)) < SLOTS;
         slot++) {
        index_note_slot(index, (uint16_t)slot);
    }
}

void index_follow_hiding(struct search_index *index) {
    const struct store *store = index->store;
    for (uint32_t i = 0; i < store->slot_count; i++) {
        const uint16_t slot = (uint16_t)(store->slot_first + i);
        if (store_hides(store, index->database, slot) != has_bit(index->hidden, i)) {
            flip_bit(index->hidden, i);
            const struct table *table = store_table(store, index->database, slot);
            if (table != NULL && table->element_count > 0) {
                make_stale(index, i);
            }
        }
    }
}

/* Moves the scan to the next stale slot, unless it is in one. There must be one. */
static void seek_stale(struct search_index *index) {
    uint32_t slot = index->scan.slot;
    while (!has_bit(index->stale, slot)) {
        slot = index->stale[slot / 64] >> slot % 64 == 0 ? (slot / 64 + 1) * 64 : slot + 1;
        slot = slot < index->store->slot_count ? slot : 0;
    }
    if (slot != index->scan.slot) {
        index->scan = (struct slot_scan){.slot = slot};
    }
}

static void end_scan(struct search_index *index) {
    const uint32_t slot = index->scan.slot;
    if (has_bit(index->replaced, slot)) {
        flip_bit(index->replaced, slot);
    }
    flip_bit(index->stale, slot);
    index->stale_count--;
    index->scan = (struct slot_scan){.slot = slot};
}

/* Hides or shows the slot's next rows. In a replaced slot, removes the first one whose key is
 * gone. */
static int64_t scan_rows(struct search_index *index, uint16_t slot) {
    struct pair *next = &index->scan.next_row;
    const bool is_replaced = has_bit(index->replaced, index->scan.slot);
    next->key = next->key == 0 ? index_place_key(slot, 0) : next->key;
    const struct pair_run run = pair_set_read(&index->places, pair_set_rank(&index->places, *next));
    int64_t work = SLOT_WORK;
    size_t i = 0;
    for (; i < run.count && run.pairs[i].key < index_place_key(slot + 1U, 0); i++) {
        const uint32_t id = run.pairs[i].value;
        *next = (struct pair){.key = run.pairs[i].key, .value = id + 1};
        index_row_follow_hiding(index, id);
        work += is_replaced ? LOOKUP_WORK : KEY_WORK;
        if (is_replaced && index_entry_of_row(index, id) == NULL) {
            return work + indexer_remove(index, id);
        }
    }
    index->scan.is_at_keys = run.count == 0 || i < run.count;
    if (index->scan.is_at_keys && !is_replaced) {
        end_scan(index);
    }
    return work;
}

struct key_scan {
    struct search_index *index;
    uint16_t slot;
    int64_t work;
};

static void scan_key(void *element, void *context) {
    struct key_scan *scan = context;
    struct search_index *index = scan->index;
    const struct span key = entry_key(element);
    scan->work += KEY_WORK;
    if (document_has_type(index->definition, element) &&
        index_definition_covers(index->definition, key)) {
        const struct place place = index_place_of(index, scan->slot, key);
        mark(index, &place, index_row_find(index, &place));
        scan->work += LOOKUP_WORK;
    }
}

/* Marks the keys of the slot's next bucket. After the last one, the slot is no longer stale. */
static int64_t scan_keys(struct search_index *index, uint16_t slot) {
    const struct table *table = store_table(index->store, index->database, slot);
    struct key_scan scan = {.index = index, .slot = slot, .work = SLOT_WORK};
    index->scan.key_position =
        table == NULL ? 0 : table_scan(table, index->scan.key_position, scan_key, &scan);
    if (index->scan.key_position == 0) {
        end_scan(index);
    }
    return scan.work;
}

static int64_t scan_step(struct search_index *index) {
    seek_stale(index);
    const uint16_t slot = (uint16_t)(index->store->slot_first + index->scan.slot);
    return index->scan.is_at_keys ? scan_keys(index, slot) : scan_rows(index, slot);
}

uint64_t index_keys_to_scan(const struct search_index *index) {
    uint64_t keys = queued(index, ROWS_COLD);
    for (uint32_t i = 0, left = index->stale_count; left > 0; i++) {
        if (has_bit(index->replaced, i)) {
            const struct table *table = store_table(index->store, index->database,
                                                    (uint16_t)(index->store->slot_first + i));
            keys += table == NULL ? 0 : table->element_count;
        }
        left -= has_bit(index->stale, i);
    }
    return keys;
}

/* ---- settling ---- */

/* Returns the state of memory for one settling. A caller that may block cannot wait for memory. */
static enum index_memory memory_for(const struct search_index *index, bool may_block) {
    if (index->stale_count == 0) {
        return INDEX_MEMORY_AVAILABLE;
    }
    if (may_block) {
        return index->store_memory == INDEX_MEMORY_LACKING ? INDEX_MEMORY_LACKING
                                                           : INDEX_MEMORY_AVAILABLE;
    }
    return headroom_fits(AVAILABLE_BYTES_MIN) ? index->store_memory : INDEX_MEMORY_LACKING;
}

/* Whether the scan has come to keys that it must not take up now. */
static bool scan_needs_memory(const struct search_index *index) {
    if (index->memory == INDEX_MEMORY_AVAILABLE || !index->scan.is_at_keys) {
        return false;
    }
    const struct table *table = store_table(
        index->store, index->database, (uint16_t)(index->store->slot_first + index->scan.slot));
    return table != NULL && table->element_count > 0;
}

bool search_index_lacks_memory(const struct search_index *index) {
    return index->memory == INDEX_MEMORY_LACKING && scan_needs_memory(index);
}

/* Logs the first pause. The stores share the definition, so only one of them does. */
static void warn_if_paused(const struct search_index *index) {
    struct index_definition *definition = index->definition;
    if (search_index_lacks_memory(index) && !atomic_exchange(&definition->has_warned, true)) {
        log_warning("Building the search index '%.*s' is paused for lack of memory, and its "
                    "searches fail. " SEARCH_MEMORY_REMEDIES,
                    SYNTAX_SHOWN(definition->name));
    }
}

/* The scan goes on while a fetch is read, until it has found the rows of the next one. */
static bool may_scan(const struct search_index *index) {
    return index->stale_count > 0 &&
           queued(index, ROWS_COLD) < (uint64_t)2 * INDEX_FETCH_ROWS_MAX &&
           !scan_needs_memory(index);
}

int64_t index_next_work_ms(const struct search_index *index) {
    const bool can_work = queued(index, ROWS_MARKED) > 0 || may_scan(index) ||
                          (queued(index, ROWS_COLD) > 0 && !index_fetch_is_waiting(index));
    return can_work ? INT64_MIN : first_due_ms(index);
}

bool search_index_settle(struct search_index *index, int64_t due_ms, int64_t *work_left) {
    const bool may_block = *work_left > SEARCH_WORK_UNLIMITED / 2;
    const int64_t now_ms = due_ms > index->store->now_ms ? due_ms : index->store->now_ms;
    follow_clock(index);
    index->memory = memory_for(index, may_block);
    /* The marks of writes cost the caller nothing. Otherwise steady writes could starve a
     * search. */
    for (int i = 0; i < INDEX_MARKS_MAX && queued(index, ROWS_MARKED) > 0; i++) {
        refresh_first(index, ROWS_MARKED, now_ms, false);
    }
    for (;;) {
        const bool is_marked = queued(index, ROWS_MARKED) > 0;
        const bool is_due = queued(index, ROWS_DUE) > 0 && first_due_ms(index) <= due_ms;
        if (!is_marked && !is_due && index->stale_count == 0 && queued(index, ROWS_COLD) == 0) {
            index_fetch_drop(index);
            return true;
        }
        if (*work_left <= 0) {
            return false;
        }
        if (is_marked || is_due) {
            *work_left -= refresh_first(index, is_marked ? ROWS_MARKED : ROWS_DUE, now_ms, false);
        } else if (may_scan(index)) {
            *work_left -= scan_step(index);
        } else if (queued(index, ROWS_COLD) > 0 && (may_block || !index_fetch_is_waiting(index))) {
            *work_left -= index_fetch_step(index, now_ms, may_block);
        } else {
            warn_if_paused(index);
            return false;
        }
    }
}
