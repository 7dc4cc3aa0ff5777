#include "core/search/index/vocabulary.h"

#include "base/compare.h"
#include "base/hash/hash.h"
#include "base/structures/sorted_search.h"

#define LEAF_POSTINGS 125
/* The bytes of a text that its key in the order has. */
#define KEY_TEXT_BYTES 6

static size_t term_bytes(size_t length) {
    return offsetof(struct term, text) + length;
}

static struct term_name name_of(const struct term *term) {
    return (struct term_name){.space = term->space, .text = term_text(term)};
}

/* ---- the order of terms ---- */

struct sought_term {
    const struct vocabulary *vocabulary;
    struct span text;
    uint64_t key;
    bool is_after_prefix; /* the place after all terms that begin with the text is sought */
};

/* Returns the key of a name, whose text is padded with this byte. */
static uint64_t key_of(struct term_name name, uint8_t padding) {
    uint64_t key = name.space;
    for (size_t i = 0; i < KEY_TEXT_BYTES; i++) {
        key = key << 8 | (i < name.text.length ? (uint8_t)name.text.bytes[i] : padding);
    }
    return key;
}

static int compare_term(const void *context, struct span element) {
    const struct sought_term *sought = context;
    const struct pair *pair = (const struct pair *)element.bytes;
    if (sought->key != pair->key) {
        return COMPARE(sought->key, pair->key);
    }
    const struct span text = term_text(vocabulary_term(sought->vocabulary, pair->value));
    return sought->is_after_prefix && span_starts_with(text, sought->text)
               ? 1
               : span_compare(sought->text, text);
}

static uint64_t find_rank(const struct vocabulary *vocabulary, struct term_name name,
                          bool is_after_prefix) {
    const struct sought_term sought = {.vocabulary = vocabulary,
                                       .text = name.text,
                                       .key = key_of(name, is_after_prefix ? UINT8_MAX : 0),
                                       .is_after_prefix = is_after_prefix};
    return sequence_find(
        &vocabulary->ordered.pairs, &pair_kind,
        &(struct sequence_sought){.hint = sought.key, .compare = compare_term, .context = &sought});
}

uint64_t vocabulary_rank(const struct vocabulary *vocabulary, struct term_name name) {
    return find_rank(vocabulary, name, false);
}

uint64_t vocabulary_rank_after(const struct vocabulary *vocabulary, struct term_name prefix) {
    return find_rank(vocabulary, prefix, true);
}

/* ---- terms ---- */

static uint64_t hash_of(const struct vocabulary *vocabulary, struct term_name name) {
    return hash_bytes(name.text, vocabulary->secret + name.space);
}

static uint64_t element_hash(const void *term, const void *vocabulary) {
    return hash_of(vocabulary, name_of(term));
}

static bool has_name(const void *element, const void *sought) {
    const struct term *term = element;
    const struct term_name *name = sought;
    return term->space == name->space && span_equal(term_text(term), name->text);
}

/* Grows or shrinks the hash table after an insertion or a removal. */
static void fit_table(struct vocabulary *vocabulary, struct heap *heap) {
    const struct table_elements elements = {.hash = element_hash, .context = vocabulary};
    for (int i = 0; i < TABLE_STEPS_MAX && table_wants_step(&vocabulary->by_text); i++) {
        table_step(&vocabulary->by_text, heap, &elements);
    }
}

struct term *vocabulary_find(const struct vocabulary *vocabulary, struct term_name name) {
    const struct table_cell *cell =
        table_find(&vocabulary->by_text, hash_of(vocabulary, name), has_name, &name);
    return cell == NULL ? NULL : table_cell_element(*cell);
}

struct term *vocabulary_add(struct vocabulary *vocabulary, struct heap *heap, struct term_name name,
                            uint16_t field) {
    ASSERT(name.text.length > 0 && name.text.length <= UINT32_MAX);
    struct term *term = heap_alloc(heap, term_bytes(name.text.length));
    term->rows_count = 0;
    term->id = id_table_add(&vocabulary->by_id, heap, term);
    term->stem = ID_NONE;
    term->next_word = ID_NONE;
    term->length = (uint32_t)name.text.length;
    term->space = name.space;
    term->field = field;
    memcpy(term->text, name.text.bytes, name.text.length);
    table_insert(&vocabulary->by_text, heap, hash_of(vocabulary, name), term);
    fit_table(vocabulary, heap);
    if (name.space != SPACE_STEMS) {
        const struct pair pair = {.key = key_of(name, 0), .value = term->id};
        struct sequence_context context = {.kind = &pair_kind, .heap = heap};
        sequence_insert(&vocabulary->ordered.pairs, &context, vocabulary_rank(vocabulary, name),
                        &(struct sequence_element){.bytes = span_of(&pair, sizeof(pair))});
    }
    vocabulary->words_count += name.space == SPACE_WORDS;
    return term;
}

/* Frees a term that only the ID table refers to. */
static void free_term(struct vocabulary *vocabulary, struct heap *heap, struct term *term) {
    vocabulary->words_count -= term->space == SPACE_WORDS;
    id_table_remove(&vocabulary->by_id, heap, term->id);
    heap_free(heap, term, term_bytes(term->length));
}

/* Takes a word out of its stem's list, or a stem away from its words. */
static void unlink_stem(const struct vocabulary *vocabulary, const struct term *term) {
    if (term->stem != ID_NONE) {
        struct term *previous = vocabulary_term(vocabulary, term->stem);
        while (previous->next_word != term->id) {
            previous = vocabulary_term(vocabulary, previous->next_word);
        }
        previous->next_word = term->next_word;
    }
    for (uint32_t id = term->space == SPACE_STEMS ? term->next_word : ID_NONE; id != ID_NONE;) {
        struct term *word = vocabulary_term(vocabulary, id);
        word->stem = ID_NONE;
        id = word->next_word;
    }
}

void vocabulary_remove(struct vocabulary *vocabulary, struct heap *heap, struct term *term) {
    ASSERT(term->rows_count == 0);
    unlink_stem(vocabulary, term);
    const struct term_name name = name_of(term);
    if (name.space != SPACE_STEMS) {
        const uint64_t rank = vocabulary_rank(vocabulary, name);
        ASSERT_IN_TESTS(pair_set_read(&vocabulary->ordered, rank).pairs[0].value == term->id);
        struct sequence_context context = {.kind = &pair_kind, .heap = heap};
        sequence_remove(&vocabulary->ordered.pairs, &context, rank, 1, NULL);
    }
    const uint64_t hash = hash_of(vocabulary, name);
    table_remove(&vocabulary->by_text, heap, hash,
                 table_find(&vocabulary->by_text, hash, has_name, &name));
    fit_table(vocabulary, heap);
    free_term(vocabulary, heap, term);
}

/* ---- posting lists ---- */

static uint64_t row_at(const void *posting) {
    uint32_t row;
    memcpy(&row, posting, sizeof(row));
    return row;
}

static uint64_t posting_hint(struct span element) {
    return row_at(element.bytes);
}

static const struct sequence_kind posting_kind = {
    .leaf_bytes = LEAF_POSTINGS * sizeof(uint32_t),
    .element_bytes = sizeof(uint32_t),
    .hint = posting_hint,
};

/* Returns the list of a term with several rows. */
static struct sequence list_of(const struct term *term) {
    ASSERT_IN_TESTS(term->rows_count > 1);
    return (struct sequence){.root = term->postings, .count = term->rows_count};
}

static void list_insert(struct sequence *list, struct heap *heap, uint32_t rank, uint32_t row) {
    struct sequence_context context = {.kind = &posting_kind, .heap = heap};
    sequence_insert(list, &context, rank,
                    &(struct sequence_element){.bytes = span_of(&row, sizeof(row))});
}

uint32_t term_rank(const struct term *term, uint32_t row) {
    if (term->rows_count <= 1 || row == 0) {
        return term->rows_count == 1 && term->only_row < row;
    }
    const struct sequence list = list_of(term);
    uint64_t first;
    const struct sequence_rest leaf = sequence_find_leaf(&list, row, &first);
    const struct sorted_records rows = {
        .first = leaf.bytes, .count = leaf.count, .record_bytes = sizeof(uint32_t)};
    return (uint32_t)(first + sorted_search(rows, row_at, row));
}

struct posting_run term_read(const struct term *term, uint32_t rank) {
    ASSERT(rank < term->rows_count);
    if (term->rows_count == 1) {
        return (struct posting_run){.rows = &term->only_row, .count = 1};
    }
    const struct sequence list = list_of(term);
    const struct sequence_rest rest = sequence_read_rest(&list, &posting_kind, rank);
    return (struct posting_run){.rows = (const void *)rest.bytes, .count = rest.count};
}

void vocabulary_post(struct vocabulary *vocabulary, struct heap *heap, struct term *term,
                     uint32_t row) {
    const uint32_t rank = term_rank(term, row);
    ASSERT_IN_TESTS(rank == term->rows_count || term_read(term, rank).rows[0] != row);
    if (term->rows_count == 0) {
        term->only_row = row;
    } else {
        struct sequence list = term->rows_count == 1 ? SEQUENCE_EMPTY : list_of(term);
        if (term->rows_count == 1) {
            list_insert(&list, heap, 0, term->only_row);
        }
        list_insert(&list, heap, rank, row);
        term->postings = list.root;
    }
    term->rows_count++;
    vocabulary->postings_count++;
}

void vocabulary_unpost(struct vocabulary *vocabulary, struct heap *heap, struct term *term,
                       uint32_t row) {
    const uint32_t rank = term_rank(term, row);
    ASSERT_IN_TESTS(term_read(term, rank).rows[0] == row);
    struct sequence_context context = {.kind = &posting_kind, .heap = heap};
    if (term->rows_count > 2) {
        struct sequence list = list_of(term);
        sequence_remove(&list, &context, rank, 1, NULL);
        term->postings = list.root;
    } else if (term->rows_count == 2) {
        struct sequence list = list_of(term);
        term->only_row = term_read(term, 1 - rank).rows[0];
        sequence_remove(&list, &context, 0, 2, NULL);
    }
    term->rows_count--;
    vocabulary->postings_count--;
}

/* ---- memory ---- */

static void ignore_element(void *element, void *context) {
    (void)element;
    (void)context;
}

bool vocabulary_free_part(struct vocabulary *vocabulary, struct heap *heap, uint32_t *cursor) {
    if (pair_set_free_leaf(&vocabulary->ordered, heap)) {
        return true;
    }
    if (vocabulary->by_text.root != NULL) {
        table_drain(&vocabulary->by_text, heap, TABLE_BUCKET_CELLS, ignore_element, NULL);
        return true;
    }
    *cursor = id_table_next(&vocabulary->by_id, *cursor);
    if (*cursor == ID_NONE) {
        return false;
    }
    struct term *term = vocabulary_term(vocabulary, *cursor);
    if (term->rows_count > 1) {
        struct sequence list = list_of(term);
        struct sequence_context context = {.kind = &posting_kind, .heap = heap};
        size_t elements = 1;
        if (!sequence_free(&list, &context, &elements)) {
            return true;
        }
    }
    free_term(vocabulary, heap, term);
    return true;
}

static bool term_relocate(struct table_cell *cell, struct relocation *relocation, void *context) {
    struct vocabulary *vocabulary = context;
    struct term *term = table_cell_element(*cell);
    if (term->rows_count > 1) {
        struct sequence list = list_of(term);
        if (!sequence_relocate(&list, NULL, relocation)) {
            return false;
        }
        term->postings = list.root;
    }
    if (relocation_visit(relocation, term, term_bytes(term->length))) {
        term = relocation_move(relocation, term, term_bytes(term->length));
        table_cell_move(cell, term);
        id_table_move(&vocabulary->by_id, term->id, term);
    }
    return true;
}

bool vocabulary_relocate(struct vocabulary *vocabulary, struct relocation *relocation) {
    const uint64_t part = relocation_resume(relocation);
    if (part == 0 && !table_relocate(&vocabulary->by_text, relocation, term_relocate, vocabulary)) {
        return relocation_suspend(relocation, 0);
    }
    if (part <= 1 && !id_table_relocate(&vocabulary->by_id, relocation, NULL, NULL)) {
        return relocation_suspend(relocation, 1);
    }
    return pair_set_relocate(&vocabulary->ordered, relocation) || relocation_suspend(relocation, 2);
}
