/* Match gather: adds the rows of a subtree to a set, from posting lists and numbers. The set gets
 * every matching row that does not change meanwhile. An affix is expanded to all its terms.
 */
#ifndef TARN_SEARCH_MATCH_GATHER_H
#define TARN_SEARCH_MATCH_GATHER_H

#include "core/search/index/matcher_parts.h"

/* Begins with a node whose cost is bounded, so neither ALL nor NOT is reached. */
void match_gather_begin(struct matcher *matcher, uint32_t node);
/* Returns true when the set is complete. Clears set.is_exact if it may have added other rows. */
bool match_gather_step(struct matcher *matcher, struct match_set *set, int64_t *work_left);

/* Returns the term of a whole tag or word in this form, or NULL if it has none that can match. */
const struct term *match_whole_term(struct matcher *matcher, uint32_t node, enum word_form form);
/* Returns what all terms that an affix can match begin with. */
struct term_name match_affix_prefix(const struct query_node *node);

#endif
