/* Match row: evaluates the nodes of a query on the cells of one row. The cost depends on the query
 * and on the row, but not on the size of the index. It is added to matcher.work.
 */
#ifndef TARN_SEARCH_MATCH_ROW_H
#define TARN_SEARCH_MATCH_ROW_H

#include "core/search/index/matcher_parts.h"

/* Whether the row matches the subtree that ends at the node. The row must be the current one
 * (match_triggers.h). */
bool match_row(struct matcher *matcher, uint32_t node, const struct index_row *row);
/* Whether a tag or word matches the node's text and affix. */
bool match_text(const struct query_node *node, struct span text);

/* Returns the terms of a whole word by enum word_form. A term that the index lacks is ID_NONE. */
const uint32_t *match_word_terms(struct matcher *matcher, uint32_t node);

/* A WORD node in one field. */
struct word_test {
    const struct vocabulary *vocabulary;
    const struct query_node *affix; /* NULL for a whole word */
    uint32_t terms[WORD_FORMS];
};

struct word_test match_word_test(struct matcher *matcher, uint32_t node, uint32_t field);

/* Adds to zeroed counts how many cells have each form. An affix has only FORM_WORD. Returns whether
 * any has. */
bool word_test_count(const struct word_test *test, struct cell_run run, size_t counts[WORD_FORMS]);

static inline bool word_test_finds(const struct word_test *test, struct cell_run run) {
    size_t counts[WORD_FORMS] = {0};
    return word_test_count(test, run, counts);
}

#endif
