#include "core/search/index/index_upkeep.h"

#include "base/headroom.h"
#include "base/logger.h"
#include "core/search/document/document.h"
#include "core/search/document/json_coverage.h"
#include "core/search/index/index_fetch.h"
#include "core/search/index/index_group.h"
#include "core/search/index/index_rows.h"
#include "core/search/index/indexer.h"
#include "core/search/syntax/syntax_error.h"
#include "core/store/hash/expiring_value.h"

constexpr int64_t INDEX_WORK = 10;
constexpr int64_t GONE_ROW_WORK = 50;
constexpr int GONE_ROWS_PER_WRITE = 2;
#define SLOT_WORK 5
#define KEY_WORK 5
#define LOOKUP_WORK 30
#define DUE_ROWS_PER_NEW_ROW 2
/* Filling leaves this much memory available, so that clients can connect and drop the index. */
#define AVAILABLE_BYTES_MIN ((size_t)40 * 1024 * 1024)

static uint64_t queued(const struct search_index *index, enum row_queue queue) {
    return pair_set_count(&index->queues[queue]);
}

int64_t index_first_due_ms(const struct search_index *index) {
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

static bool has_identifier(const struct index_definition *definition, struct span identifier) {
    for (uint32_t i = 0; i < definition->fields_count; i++) {
        if (span_equal(definition->fields[i].identifier, identifier)) {
            return true;
        }
    }
    return false;
}

static bool covers_edit(const struct index_definition *definition,
                        const struct key_change *change) {
    for (uint32_t i = 0; i < definition->fields_count; i++) {
        if (json_path_covers(definition->fields[i].path, change->edit, change->is_of_scalar)) {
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
    if (row->queue == ROWS_COLD || row->queue == ROWS_GONE || row->has_expiring_fields ||
        change->kind == KEY_CHANGE_ANY) {
        return false;
    }
    if (change->kind == KEY_CHANGE_JSON) {
        return !covers_edit(index->definition, change);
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
    for (int i = 0; i < DUE_ROWS_PER_NEW_ROW && index_first_due_ms(index) <= now_ms; i++) {
        refresh_first(index, ROWS_DUE, now_ms, true);
    }
}

static void free_few_gone(struct search_index *index) {
    for (int i = 0; i < GONE_ROWS_PER_WRITE && index_row_free_gone(index); i++) {
    }
}

void index_note_key(struct search_index *index, const struct place *place,
                    const struct key_change *change) {
    const struct entry *entry = index_entry_at(index, place);
    const uint32_t id = index_row_find(index, place);
    if (entry == NULL) {
        if (id != ID_NONE) {
            indexer_remove(index, id);
            free_few_gone(index);
        }
    } else if (id != ID_NONE && apply_unread(index, id, entry, change)) {
        index_row_touch(index, id);
    } else {
        index_group_follow_clock(index->group);
        if (id == ID_NONE) {
            refresh_due(index);
            free_few_gone(index);
        }
        if (queued(index, ROWS_MARKED) >= INDEX_MARKS_MAX) {
            refresh_first(index, ROWS_MARKED, index->store->now_ms, true);
        }
        index_row_mark(index, place, id);
    }
}

/* ---- stale slots ---- */

static void end_check(struct search_index *index) {
    const uint16_t slot = index->check.slot;
    slot_bits_set(&index->replaced, slot, false);
    slot_bits_set(&index->stale, slot, false);
    if (index->stale.count > 0) {
        index->check = (struct row_check){.slot = slot_bits_seek(&index->stale, slot)};
    }
}

/* Hides or shows the next rows of a stale slot. In a replaced slot, removes the first one whose key
 * is gone. */
static int64_t check_rows(struct search_index *index) {
    const uint16_t slot = index->check.slot;
    struct pair *next = &index->check.next_row;
    const bool is_replaced = slot_bits_have(&index->replaced, slot);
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
    if (run.count == 0 || i < run.count) {
        end_check(index);
    }
    return work;
}

/* Returns the rows that a scan has marked and that are not indexed yet, at most. */
static uint64_t scanned_rows(const struct search_index *index) {
    return index->has_scanned_rows ? queued(index, ROWS_MARKED) + queued(index, ROWS_COLD) : 0;
}

uint64_t index_keys_to_scan(const struct search_index *index) {
    return index_unscanned_keys(index) +
           (index->has_scanned_rows ? scanned_rows(index) : queued(index, ROWS_COLD));
}

/* ---- settling ---- */

/* Returns the state of memory for one settling. A caller that may block cannot wait for memory. */
static enum index_memory memory_for(const struct search_index *index, bool may_block) {
    const enum index_memory memory = index->shared->memory;
    if (may_block) {
        return memory == INDEX_MEMORY_LACKING ? INDEX_MEMORY_LACKING : INDEX_MEMORY_AVAILABLE;
    }
    return headroom_fits(AVAILABLE_BYTES_MIN) ? memory : INDEX_MEMORY_LACKING;
}

/* Whether the index has come to existing keys that it must not index now. */
static bool needs_memory(const struct search_index *index) {
    return index->group->memory != INDEX_MEMORY_AVAILABLE &&
           (scanned_rows(index) > 0 ||
            (index_awaits_scan(index) && index_group_is_at_keys(index->group)));
}

bool search_index_lacks_memory(const struct search_index *index) {
    return index->group->memory == INDEX_MEMORY_LACKING && needs_memory(index);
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
    return index_awaits_scan(index) && !needs_memory(index) &&
           queued(index, ROWS_COLD) < (uint64_t)2 * INDEX_FETCH_ROWS_MAX;
}

/* Whether marked and cold rows may be read. Those of writes need no free memory. */
static bool may_read(const struct search_index *index) {
    return !index->has_scanned_rows || index->group->memory == INDEX_MEMORY_AVAILABLE;
}

/* Indexes up to `free_marks` marked rows without counting their work. */
static bool settle(struct search_index *index, int64_t due_ms, int64_t *work_left, int free_marks) {
    const bool may_block = *work_left > SEARCH_WORK_UNLIMITED / 2;
    const int64_t now_ms = due_ms > index->store->now_ms ? due_ms : index->store->now_ms;
    index_group_follow_clock(index->group);
    index->has_scanned_rows = scanned_rows(index) > 0;
    if (index->has_scanned_rows || index_awaits_scan(index)) {
        index->group->memory = memory_for(index, may_block);
    }
    for (int i = 0; i < free_marks && queued(index, ROWS_MARKED) > 0 && may_read(index); i++) {
        refresh_first(index, ROWS_MARKED, now_ms, false);
    }
    for (;;) {
        const bool is_marked = queued(index, ROWS_MARKED) > 0;
        const bool is_cold = queued(index, ROWS_COLD) > 0;
        const bool is_due = queued(index, ROWS_DUE) > 0 && index_first_due_ms(index) <= due_ms;
        if (!is_marked && !is_cold && !is_due && index->stale.count == 0 &&
            !index_awaits_scan(index)) {
            index->has_scanned_rows = false;
            index_fetch_drop(index);
            return true;
        }
        if (*work_left <= 0) {
            return false;
        }
        if (is_marked && may_read(index)) {
            *work_left -= refresh_first(index, ROWS_MARKED, now_ms, false);
        } else if (is_due) {
            *work_left -= refresh_first(index, ROWS_DUE, now_ms, false);
        } else if (index->stale.count > 0) {
            *work_left -= check_rows(index);
        } else if (may_scan(index)) {
            *work_left -= index_group_scan(index->group);
        } else if (is_cold && may_read(index) && (may_block || !index_fetch_is_waiting(index))) {
            *work_left -= index_fetch_step(index, now_ms, may_block);
        } else {
            warn_if_paused(index);
            return false;
        }
    }
}

/* The marks of writes cost a search nothing. Otherwise steady writes could starve it. */
bool search_index_settle(struct search_index *index, int64_t due_ms, int64_t *work_left) {
    const bool is_settled = settle(index, due_ms, work_left, INDEX_MARKS_MAX);
    if (is_settled) {
        index->searched_version = index->version;
    }
    return is_settled;
}

/* An index that only waits costs no work, so that many of them do not count as work to do. */
bool index_maintain(struct search_index *index, int64_t *work_left) {
    while (*work_left > 0 && index_row_free_gone(index)) {
        *work_left -= GONE_ROW_WORK;
    }
    if (!settle(index, index->store->now_ms, work_left, 0)) {
        return false;
    }
    *work_left -= INDEX_WORK;
    return queued(index, ROWS_GONE) == 0;
}
