/* Match triggers: finds the few operands of a long list that can matter for a row, so that checking
 * a row costs about as much with 10,000 tags, words, affixes or ranges as with ten.
 *
 * Each node has triggers, which are some of its leaves, and a default: its result for a row that
 * matches none of them. A leaf is its own trigger, with the default false. NOT has its operand's.
 * An operand is neutral if its default does not decide its AND or OR. If all operands are neutral,
 * the node has the triggers of all. Otherwise it has those of the cheapest other operand.
 *
 * A node is wide if checking all its neutral operands would be expensive. Those operands are then
 * left out of its list (match_first_operand()), and a row's values bring back the ones that they
 * trigger. Triggers are found by text and by number, so they stay valid while the index changes.
 * They affect only the speed of a search, never its result.
 */
#ifndef TARN_SEARCH_MATCH_TRIGGERS_H
#define TARN_SEARCH_MATCH_TRIGGERS_H

#include "core/search/index/matcher_parts.h"

/* The leaf weight at which looking up a row's value costs as much as checking each leaf. */
constexpr uint64_t MATCH_WIDE_WEIGHT_MIN = 48;

/* Returns the cost of checking each leaf of a query, relative to that of a whole word. */
[[nodiscard]] uint64_t match_triggers_weigh(const struct query *query);
/* Makes this the current row. The first call finds the triggers. */
void match_triggers_begin_row(struct matcher *matcher, const struct index_row *row);
/* The slow half of match_first_operand(). */
void match_triggers_fire(struct matcher *matcher);
/* Returns the memory of the triggers, which may be null. */
size_t match_triggers_bytes(const struct match_triggers *triggers);
void match_triggers_free(struct match_triggers *triggers);

/* Returns the first operand that can matter for the current row, or NODE_NONE. */
static inline uint32_t match_first_operand(struct matcher *matcher, uint32_t node) {
    const struct match_node *known = &matcher->nodes[node];
    if (!known->is_wide) {
        return known->first_operand;
    }
    if (matcher->unfired_row != nullptr) {
        match_triggers_fire(matcher);
    }
    return known->listed_row == matcher->rows_begun ? known->first_fired : known->first_operand;
}

#endif
