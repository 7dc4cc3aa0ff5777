#include "core/search/index/index_rows.h"

#include "core/search/document/document.h"
#include "core/store/hidden_slots.h"

struct place index_place_of(const struct search_index *index, uint16_t slot, struct span key) {
    return (struct place){.store = index->store,
                          .key = key,
                          .hash = store_hash(index->store, key),
                          .database = index->database,
                          .slot = slot};
}

const struct entry *index_entry_at(const struct search_index *index, const struct place *place) {
    const struct table_cell *cell =
        store_find(index->store, index->database, place->slot, place->hash, place->key);
    const struct entry *entry = cell == NULL ? NULL : table_cell_element(*cell);
    return entry != NULL && document_has_type(index->definition, entry) ? entry : NULL;
}

static struct place place_of_row(const struct search_index *index, uint32_t id) {
    const struct index_row *row = index_row_at(index, id);
    return index_place_of(index, row->slot, index_row_key(row));
}

const struct entry *index_entry_of_row(const struct search_index *index, uint32_t id) {
    const struct place place = place_of_row(index, id);
    return index_entry_at(index, &place);
}

uint32_t index_row_find(const struct search_index *index, const struct place *place) {
    const uint64_t key = index_place_key(place->slot, place->hash);
    for (uint64_t rank = pair_set_rank(&index->places, (struct pair){.key = key});; rank++) {
        const struct pair_run run = pair_set_read(&index->places, rank);
        if (run.count == 0 || run.pairs[0].key != key) {
            return ID_NONE;
        }
        if (span_equal(index_row_key(index_row_at(index, run.pairs[0].value)), place->key)) {
            return run.pairs[0].value;
        }
    }
}

static void enqueue(struct search_index *index, uint32_t id, enum row_queue queue, int64_t key) {
    struct heap *heap = &index->store->heap;
    struct index_row *row = index_row_at(index, id);
    if (row->queue == queue && row->queue_key == key) {
        return;
    }
    if (row->queue != ROWS_NONE) {
        pair_set_remove(&index->queues[row->queue], heap,
                        (struct pair){.key = (uint64_t)row->queue_key, .value = id});
    }
    row->queue = queue & 7U;
    row->queue_key = key;
    if (queue != ROWS_NONE) {
        pair_set_add(&index->queues[queue], heap, (struct pair){.key = (uint64_t)key, .value = id});
        index_wake(index);
    }
}

/* Creates an unread row, which is in no queue. */
static uint32_t add_row(struct search_index *index, const struct place *place) {
    struct heap *heap = &index->store->heap;
    struct index_row *row = heap_alloc(heap, index_row_bytes(0, place->key.length));
    const struct index_row head = {.first_version = ++index->version,
                                   .key_length = (uint32_t)place->key.length,
                                   .slot = place->slot,
                                   .queue = ROWS_NONE,
                                   .state = ROW_UNREAD};
    memcpy(row, &head, index_row_bytes(0, 0));
    if (place->key.length > 0) {
        memcpy(row->cells, place->key.bytes, place->key.length);
    }
    const uint32_t id = id_table_add(&index->rows, heap, row);
    pair_set_add(&index->places, heap,
                 (struct pair){.key = index_place_key(place->slot, place->hash), .value = id});
    slot_bits_set(&index->occupied, place->slot, true);
    return id;
}

void index_row_mark(struct search_index *index, const struct place *place, uint32_t id) {
    index_charge_begin(index);
    id = id == ID_NONE ? add_row(index, place) : id;
    index_row_follow_hiding(index, id);
    index_row_touch(index, id);
    index_row_queue(index, id, ROWS_MARKED);
    index_charge_end(index);
}

static void free_row(struct search_index *index, uint32_t id) {
    struct heap *heap = &index->store->heap;
    struct index_row *row = index_row_at(index, id);
    const struct place place = place_of_row(index, id);
    index_row_queue(index, id, ROWS_NONE);
    pair_set_remove(&index->places, heap,
                    (struct pair){.key = index_place_key(place.slot, place.hash), .value = id});
    id_table_remove(&index->rows, heap, id);
    heap_free(heap, row, index_row_bytes(0, row->key_length));
}

void index_row_end(struct search_index *index, uint32_t id) {
    struct index_row *row = index_row_at(index, id);
    ASSERT(row->state != ROW_INDEXED && row->cells_count == 0);
    index_row_touch(index, id);
    index_row_charge(index, row, 0);
    index_row_set_state(index, id, ROW_UNREAD);
    if (row->first_version <= index->searched_version) {
        enqueue(index, id, ROWS_GONE, (int64_t)index->shared->steps);
    } else {
        free_row(index, id);
    }
}

bool index_row_free_gone(struct search_index *index) {
    const struct pair_set *gone = &index->queues[ROWS_GONE];
    if (pair_set_count(gone) == 0 || pair_set_first(gone).key == index->shared->steps) {
        return false;
    }
    index_charge_begin(index);
    free_row(index, pair_set_first(gone).value);
    index_charge_end(index);
    return true;
}

void index_row_touch(struct search_index *index, uint32_t id) {
    index->version++;
    index_row_at(index, id)->version = index->version;
    id_table_page(&index->rows, id)->version = index->version;
}

/* Adds the row to the index's counts and to the shown rows, or with a `sign` of -1 takes it out. */
static void count_row(struct search_index *index, uint32_t id, int64_t sign) {
    const struct index_row *row = index_row_at(index, id);
    if (row->is_hidden) {
        index->hidden_documents += row->state == ROW_INDEXED ? (uint64_t)sign : 0;
    } else if (row->state == ROW_UNSUITABLE) {
        index->failures += (uint64_t)sign;
    } else if (row->state == ROW_INDEXED) {
        index->documents += (uint64_t)sign;
        index->words_weight_parts += (uint64_t)sign * index_row_weight_parts(row);
        id_table_page(&index->rows, id)->flags ^= id_bit(id);
        ASSERT_IN_TESTS(index_shows_row(index, id) == (sign > 0));
    }
}

void index_row_set_state(struct search_index *index, uint32_t id, enum row_state state) {
    count_row(index, id, -1);
    index_row_at(index, id)->state = state & 3U;
    count_row(index, id, 1);
}

void index_row_follow_hiding(struct search_index *index, uint32_t id) {
    struct index_row *row = index_row_at(index, id);
    if (row->is_hidden != store_hides(index->store, index->database, row->slot)) {
        count_row(index, id, -1);
        row->is_hidden = !row->is_hidden;
        count_row(index, id, 1);
        index_row_touch(index, id);
    }
}

void index_row_queue(struct search_index *index, uint32_t id, enum row_queue queue) {
    ASSERT(queue != ROWS_DUE && queue != ROWS_GONE);
    enqueue(index, id, queue, 0);
}

void index_row_schedule(struct search_index *index, uint32_t id, int64_t due_ms) {
    enqueue(index, id, due_ms == ENTRY_NO_EXPIRY ? ROWS_NONE : ROWS_DUE, due_ms < 0 ? 0 : due_ms);
}

void index_row_put_cells(struct search_index *index, uint32_t id, struct cell_run cells) {
    struct heap *heap = &index->store->heap;
    struct index_row *row = index_row_at(index, id);
    if (row->cells_count != cells.count) {
        struct index_row *old = row;
        row = heap_alloc(heap, index_row_bytes(cells.count, old->key_length));
        memcpy(row, old, index_row_bytes(0, 0));
        row->cells_count = (uint32_t)cells.count;
        memcpy(row->cells + cells.count, index_row_key(old).bytes, old->key_length);
        heap_free(heap, old, index_row_bytes(old->cells_count, old->key_length));
        id_table_move(&index->rows, id, row);
    }
    if (cells.count > 0) {
        memcpy(row->cells, cells.cells, cells.count * sizeof(uint32_t));
    }
}

/* ---- what search_index.h offers ---- */

bool search_index_find_row(const struct search_index *index, struct span key, uint32_t *row) {
    const struct place place = index_place_of(index, slot_of_key(key), key);
    *row = index_row_find(index, &place);
    return index_shows_row(index, *row);
}

struct span search_row_key(const struct search_index *index, uint32_t row) {
    return index_row_key(index_row_at(index, row));
}

uint64_t search_row_version(const struct search_index *index, uint32_t row) {
    return index_shows_row(index, row) ? index_row_at(index, row)->version : 0;
}

const struct entry *search_row_entry(const struct search_index *index, uint32_t row) {
    const struct entry *entry = index_entry_of_row(index, row);
    ASSERT(entry != NULL);
    return entry;
}

bool search_row_number(const struct search_index *index, uint32_t row, uint16_t field,
                       double *number) {
    ASSERT_IN_TESTS(index_shows_row(index, row));
    ASSERT(index->definition->fields[field].type == INDEX_NUMERIC);
    const struct cell_run run =
        cells_section(index->definition, index_row_at(index, row)->cells, field);
    if (run.count > 0) {
        *number = cells_number(run.cells);
    }
    return run.count > 0;
}

bool search_row_has_plain_numbers(const struct search_index *index, uint32_t row) {
    return index_row_at(index, row)->has_plain_numbers;
}

bool search_row_sort_text(const struct search_index *index, uint32_t row, uint16_t field,
                          struct span *text) {
    ASSERT_IN_TESTS(index_shows_row(index, row));
    ASSERT(index->definition->fields[field].is_sortable &&
           index_field_has_terms(&index->definition->fields[field]));
    const struct cell_run run =
        cells_section(index->definition, index_row_at(index, row)->cells, field);
    if (run.cells[0] != 0) {
        *text = span_of(run.cells + 1, run.cells[0] - 1);
    }
    return run.cells[0] != 0;
}
