/* Match row: evaluates the nodes of a query on the cells of one row. The cost depends on the query
 * and on the row, but not on the size of the index. It is added to matcher.work.
 */
#ifndef TARN_SEARCH_MATCH_ROW_H
#define TARN_SEARCH_MATCH_ROW_H

#include "core/search/index/matcher_parts.h"

/* Whether the row matches the subtree that ends at the node. */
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

/* Returns a bit for each form that the word in a cell has. An affix has only FORM_WORD. */
static inline unsigned word_test_forms(const struct word_test *test, uint32_t cell) {
    if (cell == ID_NONE) {
        return 0;
    }
    if (test->affix != NULL) {
        return match_text(test->affix, term_text(vocabulary_term(test->vocabulary, cell)));
    }
    const bool has_stem = test->terms[FORM_STEM] != ID_NONE &&
                          vocabulary_term(test->vocabulary, cell)->stem == test->terms[FORM_STEM];
    return (unsigned)(cell == test->terms[FORM_WORD]) << FORM_WORD |
           (unsigned)(cell == test->terms[FORM_STEM_AS_WORD]) << FORM_STEM_AS_WORD |
           (unsigned)has_stem << FORM_STEM;
}

#endif
