/* Vocabulary: the terms of an index, each with its posting list: the ascending numbers of the rows
 * that contain it.
 *
 * A term is a text in a space. Each TAG field has its own space, whose number is the field's. All
 * TEXT fields share SPACE_WORDS. SPACE_STEMS has the stems of the words that differ from their
 * stems. Terms are found by text, by ID, and except for stems also in the order of their texts.
 *
 * A zeroed vocabulary with a secret is empty, and an empty one has no memory. Thread: the store's.
 */
#ifndef TARN_SEARCH_VOCABULARY_H
#define TARN_SEARCH_VOCABULARY_H

#include "base/structures/table.h"
#include "core/search/index/id_table.h"
#include "core/search/syntax/index_definition.h"

enum { SPACE_WORDS = INDEX_FIELDS_MAX, SPACE_STEMS };

#define TERM_MANY_FIELDS UINT16_MAX

struct term {
    /* Most terms have one row, and need no sequence. */
    union {
        uint32_t only_row;
        struct sequence_node *postings;
    };
    uint32_t rows_count;
    uint32_t id;
    uint32_t stem; /* the ID of a word's stem, or ID_NONE */
    /* A stem's first word, or the next word with the same stem, or ID_NONE. */
    uint32_t next_word;
    uint32_t length;
    uint16_t space;
    /* The only field in which the term has ever occurred, or TERM_MANY_FIELDS. */
    uint16_t field;
    char text[];
};

struct vocabulary {
    uint64_t secret;
    struct table by_text;
    struct id_table by_id;
    struct pair_set ordered; /* the space and the first bytes, and the ID; ordered by text */
    uint64_t words_count;
    uint64_t postings_count;
};

struct term_name {
    uint16_t space;
    struct span text;
};

static inline struct span term_text(const struct term *term) {
    return span_of(term->text, term->length);
}

static inline struct term *vocabulary_term(const struct vocabulary *vocabulary, uint32_t id) {
    return id_table_get(&vocabulary->by_id, id);
}

/* Returns the term, or NULL. */
struct term *vocabulary_find(const struct vocabulary *vocabulary, struct term_name name);
/* Creates a term without rows. */
struct term *vocabulary_add(struct vocabulary *vocabulary, struct heap *heap, struct term_name name,
                            uint16_t field);
/* Gives a new word its stem. */
static inline void term_link_stem(struct term *word, struct term *stem) {
    word->stem = stem->id;
    word->next_word = stem->next_word;
    stem->next_word = word->id;
}

/* Frees a term without rows. The words of a stem lose their stem, and must be freed next. */
void vocabulary_remove(struct vocabulary *vocabulary, struct heap *heap, struct term *term);

/* ---- the order of terms: ranks in `ordered` ---- */

/* Returns the rank of the first term that is not less than the name. */
uint64_t vocabulary_rank(const struct vocabulary *vocabulary, struct term_name name);
/* Returns the rank after the last term that begins with the name. */
uint64_t vocabulary_rank_after(const struct vocabulary *vocabulary, struct term_name prefix);

/* ---- posting lists ---- */

/* Adds a row that the list lacks. */
void vocabulary_post(struct vocabulary *vocabulary, struct heap *heap, struct term *term,
                     uint32_t row);
/* Removes a row that the list has. */
void vocabulary_unpost(struct vocabulary *vocabulary, struct heap *heap, struct term *term,
                       uint32_t row);

/* Rows with consecutive ranks in a posting list. */
struct posting_run {
    const uint32_t *rows;
    size_t count;
};

/* Returns the number of the term's rows below `row`. */
uint32_t term_rank(const struct term *term, uint32_t row);
/* Returns at least one row from this rank on. The rank is less than rows_count. */
struct posting_run term_read(const struct term *term, uint32_t rank);

/* ---- memory ---- */

/* Frees one term or leaf of a vocabulary that is no longer read. Returns false if nothing was left.
 * The cursor is 0 in the first call. */
bool vocabulary_free_part(struct vocabulary *vocabulary, struct heap *heap, uint32_t *cursor);
bool vocabulary_relocate(struct vocabulary *vocabulary, struct relocation *relocation);

#endif
