/* The structures of an index, for the files of this directory.
 *
 * A key that an index covers has a row from its first change on. Readers see only the shown rows:
 * those whose document is indexed and whose slot is not hidden. Hidden keys are indexed too, so a
 * slot migration pays for indexing while it runs, and its commit only changes a bit of each row.
 *
 *   changed key, stale slot -> MARKED --+-> NONE, or DUE if something in the document will expire
 *                                       +-> COLD, if the value is on disk -> NONE or DUE
 *   deleted or expired key  -> GONE   --+-> freed, after the next search_indexes_step()
 *                                       +-> MARKED, if the key is created again before that
 *
 * A GONE row has no content, and only reserves its number. A row that no search can have seen is
 * freed at once instead.
 *
 * Invariants
 *  1. A row is in the posting list of exactly the terms in its cells and of their stems, and in the
 *     sets of exactly the numbers in its cells. So it can be removed without the old value.
 *  2. Between operations, every term has a row.
 *  3. Any change of a row gives it, its page and the index a new version.
 *  4. A row is current unless it is MARKED or COLD, its due time has come, or its slot is stale
 *     or waits for the group's rescan.
 */
#ifndef TARN_SEARCH_INDEX_PARTS_H
#define TARN_SEARCH_INDEX_PARTS_H

#include "base/list.h"
#include "core/search/index/search_index.h"
#include "core/search/index/slot_bits.h"
#include "core/search/index/vocabulary.h"

enum row_queue { ROWS_MARKED, ROWS_COLD, ROWS_DUE, ROWS_GONE, ROW_QUEUES, ROWS_NONE = ROW_QUEUES };

enum row_state { ROW_UNREAD, ROW_INDEXED, ROW_UNSUITABLE };

/* The key follows the cells. Only an indexed row has cells: first the position after each field's
 * section, then the sections.
 *
 *   FIELD      SECTION
 *   TAG        the ID of each tag
 *   TEXT       the ID of each word in order, and ID_NONE between two values
 *   NUMERIC    two cells for each number
 *   VECTOR     nothing
 *
 * The section of a SORTABLE tag or text begins with the sort value: 0 if there is none, or else its
 * length plus 1, and its bytes in whole cells. */
struct index_row {
    uint64_t version;
    uint64_t first_version;
    int64_t queue_key; /* ROWS_DUE: the time. ROWS_GONE: index_shared.steps. Otherwise 0 */
    uint32_t key_length;
    uint32_t cells_count;
    uint32_t share_bytes; /* an estimate of the index's memory for this row */
    float words_weight;   /* of all words, by the weights of their fields */
    float frequency_max;  /* the same for the most frequent word or stem */
    uint16_t slot;
    uint8_t queue : 3;
    uint8_t state : 2;
    bool is_hidden : 1;
    bool has_plain_numbers : 1; /* document_has_plain_numbers() */
    bool has_expiring_fields;
    uint32_t cells[];
};

/* The fields' weights are summed in these parts, so that the sums are exact in any order. */
#define WEIGHT_PARTS 1024

union field_index {
    struct pair_set numbers; /* each with its row */
    struct vector_column *vectors;
};

/* State shared by all indexes of a store. */
struct index_shared {
    struct list awake; /* the indexes that the next search_indexes_step() visits */
    uint64_t steps;    /* the calls of search_indexes_step() */
    struct cold_waker waker;
    enum index_memory memory; /* see search_indexes_set_memory() */
};

/* How many slots and keys a group's filling has passed since the group was created. */
struct fill_point {
    uint64_t slots;
    uint64_t keys;
};

struct search_index {
    struct store *store;
    struct index_definition *definition;
    struct indexer *indexer; /* shared with the store's other indexes */
    struct index_shared *shared;
    struct index_group *group;
    struct list link; /* in shared.awake, or in the store's list of indexes with due rows */
    bool is_awake;
    uint32_t database;
    uint64_t serial;
    uint64_t version;
    uint64_t searched_version; /* at the last search_index_settle() that succeeded */
    size_t heap_bytes;
    size_t heap_began_bytes; /* of the store, at index_charge_begin() */

    struct id_table rows;   /* a page's flags are its shown rows */
    struct pair_set places; /* the slot and hash of each row's key */
    struct pair_set queues[ROW_QUEUES];
    uint64_t documents; /* shown rows */
    uint64_t failures;  /* unsuitable rows that are not hidden */
    uint64_t hidden_documents;
    uint64_t words_weight_parts; /* of the shown rows */
    struct vocabulary vocabulary;
    struct {
        int64_t time_ms;
        struct buffer key;
        struct buffer cause;
    } last_failure; /* see struct index_failure */

    struct slot_bits occupied; /* it may have rows */
    struct slot_bits stale;    /* its rows must be checked */
    struct slot_bits replaced; /* it is stale, and its keys may be gone */
    struct row_check {
        uint16_t slot;        /* a stale one, if there is any */
        struct pair next_row; /* in `places`; zeroed at first */
    } check;
    struct fill_point filled_at; /* its round of filling ends there */
    bool has_scanned_rows;       /* a scan has marked rows since the index was last settled */
    struct index_fetch *fetch;

    struct {
        uint32_t row;
        uint32_t term;
    } burial; /* cursors */
    union field_index fields[];
};

struct cell_run {
    const uint32_t *cells;
    size_t count;
};

/* Makes the next search_indexes_step() visit the index. */
static inline void index_wake(struct search_index *index) {
    if (!index->is_awake) {
        index->is_awake = true;
        list_remove(&index->link);
        list_push_back(&index->shared->awake, &index->link);
    }
}

static inline struct index_row *index_row_at(const struct search_index *index, uint32_t id) {
    return id_table_get(&index->rows, id);
}

/* Accepts any number. */
static inline bool index_shows_row(const struct search_index *index, uint32_t id) {
    return id / ID_PAGE_IDS < index->rows.pages_count &&
           (id_table_page(&index->rows, id)->flags & id_bit(id)) != 0;
}

static inline struct span index_row_key(const struct index_row *row) {
    return span_of(row->cells + row->cells_count, row->key_length);
}

static inline size_t index_row_bytes(size_t cells_count, size_t key_length) {
    return offsetof(struct index_row, cells) + cells_count * sizeof(uint32_t) + key_length;
}

static inline bool index_field_has_terms(const struct index_field *field) {
    return field->type == INDEX_TAG || field->type == INDEX_TEXT;
}

/* Returns a field's section in the cells of a row. */
static inline struct cell_run cells_section(const struct index_definition *definition,
                                            const uint32_t *cells, uint32_t field) {
    const uint32_t first = field == 0 ? definition->fields_count : cells[field - 1];
    return (struct cell_run){.cells = cells + first, .count = cells[field] - first};
}

/* Returns the cells of the length and the bytes of a sort value, given its first cell. */
static inline size_t sort_value_cells(uint32_t first_cell) {
    return 1 + ((size_t)first_cell + sizeof(uint32_t) - 2) / sizeof(uint32_t);
}

/* Returns the section without its sort value. */
static inline struct cell_run cells_values(const struct index_definition *definition,
                                           const uint32_t *cells, uint32_t field) {
    struct cell_run run = cells_section(definition, cells, field);
    if (definition->fields[field].is_sortable &&
        index_field_has_terms(&definition->fields[field])) {
        const size_t skipped = sort_value_cells(run.cells[0]);
        run = (struct cell_run){.cells = run.cells + skipped, .count = run.count - skipped};
    }
    return run;
}

#define NUMBER_CELLS (sizeof(double) / sizeof(uint32_t))

static inline double cells_number(const uint32_t *cells) {
    double number;
    memcpy(&number, cells, sizeof(number));
    return number;
}

static inline uint64_t index_row_weight_parts(const struct index_row *row) {
    return (uint64_t)((double)row->words_weight * WEIGHT_PARTS);
}

#endif
