#include "core/search/index/indexer.h"

#include "core/search/document/document.h"
#include "core/search/index/index_rows.h"
#include "core/search/syntax/analyzer.h"
#include "core/search/syntax/syntax_error.h"
#include "core/search/vectors/vector_column.h"

/* Larger scratch buffers are freed after use. */
#define KEPT_BYTES_MAX ((size_t)64 * 1024)
/* Keeps the sum of all rows' weights within 64 bits. */
#define WORDS_WEIGHT_MAX 1e9

/* The memory of the shared structures for one row, posting, number, or term with one row. */
#define ROW_SHARE_BYTES 32
#define POSTING_SHARE_BYTES 6
#define NUMBER_SHARE_BYTES 16
#define TERM_SHARE_BYTES 64

#define ROW_WORK 80
#define HASH_FIELD_WORK 8
#define JSON_FIELD_WORK 25
#define WORD_WORK 6
#define POSTING_WORK 15
#define TERM_WORK 60
#define BYTES_PER_WORK 16

enum { IN_OLD = 1, IN_NEW = 2 };

/* A term of the old or the new content of a row. */
struct term_use {
    uint32_t id;
    uint32_t contents; /* IN_OLD and IN_NEW; 0: this place of the hash table is free */
    double weight;     /* in the new content */
};

struct indexer {
    struct document *document;
    struct analyzer *analyzer;
    struct buffer cells;
    struct buffer uses; /* a hash table with open addressing */
    size_t uses_mask;
    /* Of the current operation. */
    int64_t work;
    uint64_t share_bytes;
};

struct indexer *indexer_new(void) {
    struct indexer *indexer = memory_alloc_zeroed(sizeof(*indexer));
    indexer->document = document_new();
    indexer->analyzer = analyzer_new();
    return indexer;
}

void indexer_free(struct indexer *indexer) {
    document_free(indexer->document);
    analyzer_free(indexer->analyzer);
    buffer_free(&indexer->cells);
    buffer_free(&indexer->uses);
    memory_free(indexer);
}

/* ---- from a document to cells ---- */

static struct cell_run new_cells(const struct indexer *indexer) {
    return (struct cell_run){.cells = (const void *)indexer->cells.bytes,
                             .count = indexer->cells.length / sizeof(uint32_t)};
}

static bool is_full(const struct indexer *indexer) {
    return new_cells(indexer).count >= INDEXER_CELLS_MAX;
}

static void append_cell(struct indexer *indexer, uint32_t cell) {
    buffer_append(&indexer->cells, &cell, sizeof(cell));
}

static void note_field(struct term *term, uint16_t field) {
    if (term->field != field) {
        term->field = TERM_MANY_FIELDS;
    }
}

/* Finds or creates a term that occurs in the field. */
static struct term *obtain_term(struct search_index *index, struct term_name name, uint16_t field) {
    struct term *term = vocabulary_find(&index->vocabulary, name);
    if (term == NULL) {
        index->indexer->work += TERM_WORK;
        return vocabulary_add(&index->vocabulary, &index->store->heap, name, field);
    }
    note_field(term, field);
    return term;
}

/* Finds or creates a word. Only a new word is stemmed, even in a field without stems, so that a
 * word's link to its stem never changes. */
static struct term *obtain_word(struct search_index *index, struct span text, uint16_t field) {
    const uint64_t words_count = index->vocabulary.words_count;
    struct term *word =
        obtain_term(index, (struct term_name){.space = SPACE_WORDS, .text = text}, field);
    if (index->vocabulary.words_count != words_count) {
        const struct term_name stem = {.space = SPACE_STEMS,
                                       .text = analyzer_stem(index->indexer->analyzer, text)};
        if (stem.text.length > 0 && !span_equal(stem.text, text)) {
            term_link_stem(word, obtain_term(index, stem, field));
        }
    } else if (word->stem != ID_NONE) {
        note_field(vocabulary_term(&index->vocabulary, word->stem), field);
    }
    return word;
}

static void append_sort_value(struct indexer *indexer, const struct index_field *field,
                              const struct field_values *values) {
    if (values->count == 0) {
        append_cell(indexer, 0);
        return;
    }
    const struct span text = field->keeps_sort_form
                                 ? values->texts[0]
                                 : analyzer_fold(indexer->analyzer, values->texts[0]);
    append_cell(indexer, (uint32_t)text.length + 1);
    buffer_append_span(&indexer->cells, text);
    while (indexer->cells.length % sizeof(uint32_t) != 0) {
        buffer_append_byte(&indexer->cells, 0);
    }
}

/* Appends the tags or words of one value. */
static void append_terms(struct search_index *index, uint16_t position, struct span value) {
    struct indexer *indexer = index->indexer;
    const struct index_field *field = &index->definition->fields[position];
    struct term_name name = {.space = position};
    indexer->work += (int64_t)(value.length / BYTES_PER_WORK);
    if (field->type == INDEX_TAG) {
        while (!is_full(indexer) &&
               analyzer_next_tag(indexer->analyzer, field, &value, &name.text)) {
            append_cell(indexer, obtain_term(index, name, position)->id);
        }
        return;
    }
    while (!is_full(indexer) &&
           analyzer_next_word(indexer->analyzer, index->definition, &value, &name.text)) {
        append_cell(indexer, obtain_word(index, name.text, position)->id);
    }
}

/* Appends a field's section. Vectors go to their column at once. */
static void append_section(struct search_index *index, uint32_t id, uint16_t position,
                           const struct field_values *values) {
    struct indexer *indexer = index->indexer;
    const struct index_field *field = &index->definition->fields[position];
    if (field->type == INDEX_NUMERIC) {
        buffer_append(&indexer->cells, values->numbers, values->count * sizeof(double));
        indexer->share_bytes += values->count * NUMBER_SHARE_BYTES;
        return;
    }
    if (field->type == INDEX_VECTOR) {
        vector_column_put(index->fields[position].vectors, &index->store->heap, id, values->vectors,
                          values->count);
        const size_t components = values->count * field->vector.dimensions;
        indexer->work += (int64_t)components;
        indexer->share_bytes +=
            components * (index->definition->is_on_json ? 1 + sizeof(float) : 1);
        return;
    }
    if (field->is_sortable) {
        append_sort_value(indexer, field, values);
    }
    for (size_t i = 0; i < values->count && !field->is_unsearchable; i++) {
        if (i > 0 && field->type == INDEX_TEXT) {
            append_cell(indexer, ID_NONE);
        }
        append_terms(index, position, values->texts[i]);
    }
}

/* Records that the row's document is left out because of the field, which has just been read. */
static void note_failure(struct search_index *index, uint32_t id, const struct index_field *field) {
    const struct index_row *row = index_row_at(index, id);
    if (row->is_hidden) {
        return;
    }
    const struct span key = index_row_key(row);
    struct buffer *cause = &index->last_failure.cause;
    index->last_failure.time_ms = index->store->now_ms;
    buffer_clear(&index->last_failure.key);
    buffer_append(&index->last_failure.key, key.bytes,
                  key.length < INDEX_FAILURE_KEY_BYTES_MAX ? key.length
                                                           : INDEX_FAILURE_KEY_BYTES_MAX);
    buffer_clear(cause);
    buffer_format(cause, "Invalid value in field '%.*s': ", SYNTAX_SHOWN(field->name));
    if (is_full(index->indexer)) {
        buffer_append_string(cause, "the document has too many words, tags or numbers");
    } else {
        document_explain(index->indexer->document, field, cause);
    }
}

/* Converts the open document to cells, and returns whether it is suitable. If not, the remaining
 * sections are empty. New terms have no rows yet. */
static bool read_cells(struct search_index *index, uint32_t id) {
    struct indexer *indexer = index->indexer;
    const struct index_definition *definition = index->definition;
    for (uint32_t i = 0; i < definition->fields_count; i++) {
        append_cell(indexer, 0);
    }
    bool is_suitable = true;
    for (uint16_t i = 0; i < (uint16_t)definition->fields_count; i++) {
        const bool was_suitable = is_suitable;
        struct field_values values;
        is_suitable =
            is_suitable && document_read(indexer->document, &definition->fields[i], &values);
        if (!is_suitable) {
            values = (struct field_values){.count = 0};
        }
        append_section(index, id, i, &values);
        is_suitable &= !is_full(indexer);
        if (was_suitable && !is_suitable) {
            note_failure(index, id, &definition->fields[i]);
        }
        const uint32_t end = (uint32_t)new_cells(indexer).count;
        memcpy(indexer->cells.bytes + i * sizeof(end), &end, sizeof(end));
        indexer->work += definition->is_on_json ? JSON_FIELD_WORK : HASH_FIELD_WORK;
    }
    return is_suitable;
}

/* ---- from old cells to new cells ---- */

/* What becomes of a row's content. Either run may be empty. */
struct rewrite {
    struct search_index *index;
    uint32_t id;
    struct cell_run old;
    struct cell_run new;
    bool is_indexed; /* false: the new cells only name terms that may have been created */
    double words_weight;
    double frequency_max;
};

static struct cell_run values_of(const struct rewrite *rewrite, struct cell_run cells,
                                 uint32_t field) {
    return cells.count == 0 ? cells : cells_values(rewrite->index->definition, cells.cells, field);
}

/* Clears the table of uses, which gets a place for each term and stem of both contents. */
static void clear_uses(struct indexer *indexer, const struct rewrite *rewrite) {
    const size_t by_cells = 2 * (rewrite->old.count + rewrite->new.count);
    const size_t by_terms = rewrite->index->vocabulary.by_id.count;
    const size_t terms_max = by_cells < by_terms ? by_cells : by_terms;
    size_t capacity = 2;
    while (capacity <= terms_max + terms_max / 4) {
        capacity *= 2;
    }
    indexer->uses_mask = capacity - 1;
    const size_t bytes = capacity * sizeof(struct term_use);
    memset(buffer_reserve(&indexer->uses, bytes), 0, bytes);
}

static struct term_use *use_at(const struct indexer *indexer, size_t place) {
    return (struct term_use *)(void *)indexer->uses.bytes + place;
}

/* Notes that the term is in these contents, and adds to its weight. Returns the sum. */
static double note_use(struct indexer *indexer, uint32_t id, uint32_t contents, double weight) {
    size_t place = (size_t)(id * UINT64_C(0x9e3779b97f4a7c15) >> 32) & indexer->uses_mask;
    while (use_at(indexer, place)->contents != 0 && use_at(indexer, place)->id != id) {
        place = (place + 1) & indexer->uses_mask;
    }
    struct term_use *use = use_at(indexer, place);
    use->id = id;
    use->contents |= contents;
    use->weight += weight;
    return use->weight;
}

static double larger(double one, double other) {
    return one > other ? one : other;
}

/* Notes the terms of one field in one content, and their stems. */
static void note_uses(struct rewrite *rewrite, uint32_t position, uint32_t content) {
    struct indexer *indexer = rewrite->index->indexer;
    const struct index_field *field = &rewrite->index->definition->fields[position];
    const struct cell_run run =
        values_of(rewrite, content == IN_OLD ? rewrite->old : rewrite->new, position);
    const double weight = content == IN_NEW && field->type == INDEX_TEXT ? field->weight : 0;
    indexer->work += (int64_t)run.count * WORD_WORK;
    for (size_t i = 0; i < run.count; i++) {
        if (run.cells[i] == ID_NONE) {
            continue;
        }
        double frequency = note_use(indexer, run.cells[i], content, weight);
        const struct term *term = vocabulary_term(&rewrite->index->vocabulary, run.cells[i]);
        const uint32_t stem = term->stem;
        if (term->rows_count > 1) {
            __builtin_prefetch(term->postings);
        }
        if (stem != ID_NONE) {
            const double stem_weight = field->has_no_stems ? 0 : weight;
            frequency = larger(frequency, note_use(indexer, stem, content, stem_weight));
        }
        rewrite->frequency_max = larger(rewrite->frequency_max, frequency);
        rewrite->words_weight += weight;
    }
}

/* Updates the posting lists of the noted terms, and frees the terms that have no row. */
static void change_postings(const struct rewrite *rewrite) {
    struct search_index *index = rewrite->index;
    struct indexer *indexer = index->indexer;
    struct heap *heap = &index->store->heap;
    for (size_t i = 0; i <= indexer->uses_mask; i++) {
        const struct term_use *use = use_at(indexer, i);
        if (use->contents == 0) {
            continue;
        }
        struct term *term = vocabulary_term(&index->vocabulary, use->id);
        const bool was_posted = (use->contents & IN_OLD) != 0;
        const bool is_posted = (use->contents & IN_NEW) != 0 && rewrite->is_indexed;
        if (was_posted != is_posted) {
            (is_posted ? vocabulary_post : vocabulary_unpost)(&index->vocabulary, heap, term,
                                                              rewrite->id);
            indexer->work += POSTING_WORK;
        }
        if (is_posted) {
            indexer->share_bytes +=
                term->rows_count == 1 ? TERM_SHARE_BYTES + term->length : POSTING_SHARE_BYTES;
        } else if (term->rows_count == 0) {
            vocabulary_remove(&index->vocabulary, heap, term);
            indexer->work += TERM_WORK;
        }
    }
}

static void change_numbers(const struct rewrite *rewrite, uint32_t position) {
    struct search_index *index = rewrite->index;
    const struct cell_run old = values_of(rewrite, rewrite->old, position);
    const struct cell_run new = rewrite->is_indexed ? values_of(rewrite, rewrite->new, position)
                                                    : (struct cell_run){.count = 0};
    if (span_equal(span_of(old.cells, old.count * sizeof(uint32_t)),
                   span_of(new.cells, new.count * sizeof(uint32_t)))) {
        return;
    }
    struct pair pair = {.value = rewrite->id};
    for (size_t i = 0; i < old.count; i += NUMBER_CELLS) {
        pair.key = pair_key_of_number(cells_number(old.cells + i));
        pair_set_remove(&index->fields[position].numbers, &index->store->heap, pair);
    }
    for (size_t i = 0; i < new.count; i += NUMBER_CELLS) {
        pair.key = pair_key_of_number(cells_number(new.cells + i));
        pair_set_add(&index->fields[position].numbers, &index->store->heap, pair);
    }
    index->indexer->work += (int64_t)(old.count + new.count) * POSTING_WORK;
}

/* Gives the row the indexer's cells if its new state is ROW_INDEXED, and otherwise no content. */
static void rewrite_row(struct search_index *index, uint32_t id, enum row_state state) {
    struct index_row *row = index_row_at(index, id);
    struct rewrite rewrite = {.index = index,
                              .id = id,
                              .old = {.cells = row->cells, .count = row->cells_count},
                              .new = new_cells(index->indexer),
                              .is_indexed = state == ROW_INDEXED};
    clear_uses(index->indexer, &rewrite);
    for (uint32_t i = 0; i < index->definition->fields_count; i++) {
        const struct index_field *field = &index->definition->fields[i];
        if (index_field_has_terms(field)) {
            note_uses(&rewrite, i, IN_OLD);
            note_uses(&rewrite, i, IN_NEW);
        } else if (field->type == INDEX_NUMERIC && !field->is_unsearchable) {
            change_numbers(&rewrite, i);
        } else if (field->type == INDEX_VECTOR && !rewrite.is_indexed) {
            vector_column_put(index->fields[i].vectors, &index->store->heap, id, NULL, 0);
        }
    }
    change_postings(&rewrite);
    index_row_set_state(index, id, ROW_UNREAD);
    const double weight = rewrite.is_indexed ? rewrite.words_weight : 0;
    row->words_weight = (float)(weight < WORDS_WEIGHT_MAX ? weight : WORDS_WEIGHT_MAX);
    row->frequency_max = (float)(rewrite.frequency_max < WORDS_WEIGHT_MAX ? rewrite.frequency_max
                                                                          : WORDS_WEIGHT_MAX);
    index_row_put_cells(index, id,
                        rewrite.is_indexed ? rewrite.new : (struct cell_run){.count = 0});
    row = index_row_at(index, id);
    index_row_charge(index, row,
                     ROW_SHARE_BYTES + index_row_bytes(row->cells_count, row->key_length) +
                         (rewrite.is_indexed ? index->indexer->share_bytes : 0));
    index_row_set_state(index, id, state);
    index_row_touch(index, id);
}

/* ---- operations ---- */

/* Empties the scratch buffers, and returns the work of the operation. */
static int64_t finish(struct indexer *indexer) {
    buffer_clear(&indexer->cells);
    if (indexer->cells.capacity + indexer->uses.capacity > KEPT_BYTES_MAX) {
        buffer_free(&indexer->cells);
        buffer_free(&indexer->uses);
    }
    const int64_t work = ROW_WORK + indexer->work;
    indexer->work = 0;
    indexer->share_bytes = 0;
    return work;
}

int64_t indexer_remove(struct search_index *index, uint32_t id) {
    index_charge_begin(index);
    if (index_row_at(index, id)->state == ROW_INDEXED) {
        rewrite_row(index, id, ROW_UNREAD);
    }
    index_row_end(index, id);
    index_charge_end(index);
    return finish(index->indexer);
}

int64_t indexer_read(struct search_index *index, uint32_t id, const struct indexer_input *source) {
    struct indexer *indexer = index->indexer;
    struct document *document = indexer->document;
    if (source->fetched != NULL
            ? !document_open_fetched(document, index->store, source->entry, *source->fetched,
                                     source->now_ms)
            : !document_open(document, index->store, source->entry, source->now_ms)) {
        return indexer_remove(index, id);
    }
    if (entry_is_cold(source->entry)) {
        indexer->work += entry_locator(source->entry).length / BYTES_PER_WORK;
    }
    const int64_t fields_ms = document_fields_due_ms(document, index->definition);
    const int64_t key_ms = entry_expiry(source->entry);
    const bool is_key_first =
        fields_ms == ENTRY_NO_EXPIRY || (key_ms != ENTRY_NO_EXPIRY && key_ms < fields_ms);
    const int64_t due_ms = is_key_first ? key_ms : fields_ms;
    ASSERT(due_ms == ENTRY_NO_EXPIRY || due_ms > source->now_ms);

    index_charge_begin(index);
    rewrite_row(index, id, read_cells(index, id) ? ROW_INDEXED : ROW_UNSUITABLE);
    index_row_at(index, id)->has_expiring_fields = fields_ms != ENTRY_NO_EXPIRY;
    index_row_at(index, id)->has_plain_numbers =
        document_has_plain_numbers(document, index->definition);
    index_row_schedule(index, id, due_ms);
    index_charge_end(index);
    document_close(document);
    return finish(indexer);
}
