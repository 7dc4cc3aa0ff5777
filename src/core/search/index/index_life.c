#include "core/search/index/index_life.h"

#include "core/search/index/index_fetch.h"
#include "core/search/index/index_rows.h"
#include "core/search/index/index_upkeep.h"
#include "core/search/vectors/vector_column.h"
#include "core/store/type.h"

struct search_index *index_new(struct index_group *group, struct index_definition *definition) {
    struct store *store = group->store;
    struct search_index *index =
        memory_alloc_zeroed(sizeof(*index) + definition->fields_count * sizeof(*index->fields));
    index->store = store;
    index->definition = index_definition_hold(definition);
    index->group = group;
    index->database = group->database;
    list_init(&index->link);
    index->vocabulary.secret = store->secret;
    index->occupied = slot_bits_new(store);
    index->stale = slot_bits_new(store);
    index->replaced = slot_bits_new(store);
    index_charge_begin(index);
    for (uint32_t i = 0; i < definition->fields_count; i++) {
        if (definition->fields[i].type == INDEX_VECTOR) {
            index->fields[i].vectors = vector_column_new(
                &store->heap, &definition->fields[i].vector, definition->is_on_json);
        }
    }
    index_charge_end(index);
    return index;
}

/* ---- burial ---- */

/* Frees one part that rows share. Returns false if none was left. */
static bool free_shared_part(struct search_index *index) {
    struct heap *heap = &index->store->heap;
    if (vocabulary_free_part(&index->vocabulary, heap, &index->burial.term) ||
        pair_set_free_leaf(&index->places, heap)) {
        return true;
    }
    for (int i = 0; i < ROW_QUEUES; i++) {
        if (pair_set_free_leaf(&index->queues[i], heap)) {
            return true;
        }
    }
    for (uint32_t i = 0; i < index->definition->fields_count; i++) {
        if (index->definition->fields[i].type == INDEX_NUMERIC &&
            pair_set_free_leaf(&index->fields[i].numbers, heap)) {
            return true;
        }
    }
    return false;
}

static void free_next_row(struct search_index *index) {
    struct heap *heap = &index->store->heap;
    const uint32_t id = id_table_next(&index->rows, index->burial.row);
    struct index_row *row = index_row_at(index, id);
    index_row_charge(index, row, 0);
    for (uint32_t i = 0; i < index->definition->fields_count; i++) {
        if (index->definition->fields[i].type == INDEX_VECTOR) {
            vector_column_put(index->fields[i].vectors, heap, id, NULL, 0);
        }
    }
    id_table_remove(&index->rows, heap, id);
    heap_free(heap, row, index_row_bytes(row->cells_count, row->key_length));
    index->burial.row = id + 1;
}

/* Frees parts and rows, of which it counts down `elements`. Returns whether the index has nothing
 * left in the heap. An index without rows has no shared parts. */
static bool free_content(struct search_index *index, size_t *elements) {
    for (; index->rows.count > 0; --*elements) {
        if (*elements == 0) {
            return false;
        }
        if (index->burial.row != 0 || !free_shared_part(index)) {
            free_next_row(index);
        }
    }
    for (uint32_t i = 0; i < index->definition->fields_count; i++) {
        if (index->definition->fields[i].type == INDEX_VECTOR) {
            vector_column_free(index->fields[i].vectors, &index->store->heap);
        }
    }
    return true;
}

/* The `free` of struct type. */
static bool free_step(struct store *store, void *large, size_t *elements) {
    struct search_index *index = large;
    ASSERT(index->store == store);
    index_charge_begin(index);
    const bool is_empty = free_content(index, elements);
    index_charge_end(index);
    if (!is_empty) {
        return false;
    }
    ASSERT(index->heap_bytes == 0);
    index_definition_release(index->definition);
    buffer_free(&index->last_failure.key);
    buffer_free(&index->last_failure.cause);
    slot_bits_free(&index->occupied);
    slot_bits_free(&index->stale);
    slot_bits_free(&index->replaced);
    memory_free(index);
    return true;
}

void index_bury(struct search_index *index) {
    static const struct type buried_index = {.free = free_step};
    index_fetch_drop(index);
    list_remove(&index->link);
    index->indexer = NULL;
    index->shared = nullptr;
    index->group = nullptr;
    struct store *store = index->store;
    size_t none = 0;
    if (!free_step(store, index, &none)) {
        store_bury_large(store, &buried_index, index);
    }
}

/* ---- relocation ---- */

enum {
    PART_ROWS,
    PART_PLACES,
    PART_VOCABULARY,
    PART_QUEUES,
    PART_FIELDS = PART_QUEUES + ROW_QUEUES,
};

static void *row_relocate(void *object, struct relocation *relocation, void *context) {
    const struct index_row *row = object;
    (void)context;
    return relocate(relocation, object, index_row_bytes(row->cells_count, row->key_length));
}

static bool part_relocate(struct search_index *index, uint64_t part,
                          struct relocation *relocation) {
    if (part >= PART_FIELDS) {
        union field_index *field = &index->fields[part - PART_FIELDS];
        const enum index_field_type type = index->definition->fields[part - PART_FIELDS].type;
        return type == INDEX_VECTOR
                   ? vector_column_relocate(&field->vectors, relocation)
                   : type != INDEX_NUMERIC || pair_set_relocate(&field->numbers, relocation);
    }
    switch (part) {
    case PART_ROWS:
        return id_table_relocate(&index->rows, relocation, row_relocate, NULL);
    case PART_PLACES:
        return pair_set_relocate(&index->places, relocation);
    case PART_VOCABULARY:
        return vocabulary_relocate(&index->vocabulary, relocation);
    default:
        return pair_set_relocate(&index->queues[part - PART_QUEUES], relocation);
    }
}

bool index_relocate(struct search_index *index, struct relocation *relocation) {
    const uint64_t parts = PART_FIELDS + index->definition->fields_count;
    for (uint64_t i = relocation_resume(relocation); i < parts; i++) {
        if (relocation_is_spent(relocation) || !part_relocate(index, i, relocation)) {
            return relocation_suspend(relocation, i);
        }
    }
    return true;
}

/* ---- what search_index.h offers ---- */

struct index_definition *search_index_definition(const struct search_index *index) {
    return index->definition;
}

uint64_t search_index_serial(const struct search_index *index) {
    return index->serial;
}

const struct vector_column *search_index_vectors(const struct search_index *index, uint16_t field) {
    ASSERT(index->definition->fields[field].type == INDEX_VECTOR);
    return index->fields[field].vectors;
}

struct index_failure search_index_last_failure(const struct search_index *index) {
    return (struct index_failure){.time_ms = index->last_failure.time_ms,
                                  .key = buffer_span(&index->last_failure.key),
                                  .cause = buffer_span(&index->last_failure.cause)};
}

void search_index_count(const struct search_index *index, struct index_statistics *sum) {
    sum->documents += index->documents;
    sum->terms += index->vocabulary.words_count;
    sum->records += index->vocabulary.postings_count;
    sum->failures += index->failures;
    sum->bytes += index->heap_bytes;
    sum->paused += search_index_lacks_memory(index);
    sum->keys_to_scan += index_keys_to_scan(index);
    for (uint32_t i = 0; i < index->definition->fields_count; i++) {
        const enum index_field_type type = index->definition->fields[i].type;
        sum->records += type == INDEX_NUMERIC ? pair_set_count(&index->fields[i].numbers) : 0;
        sum->vector_bytes +=
            type == INDEX_VECTOR ? vector_column_bytes(index->fields[i].vectors) : 0;
    }
}
