/* The structures of a matcher, for the files of this directory.
 *
 * A filter is a conjunction of conditions: the operands of the AND nodes at its root, or else the
 * root. If a phrase is a condition, so are its words. A walk has three phases, each in bounded
 * steps:
 *
 *   1. Estimate the cost of gathering the rows of each node (match_plan.h).
 *   2. Gather the rows of the cheapest conditions into sets, while that is cheaper than checking.
 *   3. Combine the sets, and check the other conditions on the cells of each row (match_row.h).
 *
 * The index may change between steps. The sets are then still right for every row that has kept its
 * version since the walk began, and all other rows are checked in full.
 */
#ifndef TARN_SEARCH_MATCHER_PARTS_H
#define TARN_SEARCH_MATCHER_PARTS_H

#include "core/search/index/index_parts.h"
#include "core/search/index/matcher.h"
#include "core/search/index/row_set.h"

#define MATCH_SETS_MAX 4
#define NODE_NONE UINT32_MAX

/* The terms that a whole word matches. The last two count only in fields with stems. */
enum word_form { FORM_WORD, FORM_STEM_AS_WORD, FORM_STEM, WORD_FORMS };

/* The positions in the counts. Each scored whole word has the number of documents of each form. */
enum { MATCH_COUNT_DOCUMENTS, MATCH_COUNT_WEIGHT_PARTS, MATCH_COUNTS_OF_WORDS };

/* What the matcher knows about the query's node at the same position. */
struct match_node {
    uint32_t parent;     /* NODE_NONE for the root */
    bool is_negated;     /* some ancestor is a NOT */
    bool is_conjunction; /* its operands are conditions */
    bool has_scored_words;

    /* The list of operands, which NODE_NONE ends. A wide node has left some out, and a row puts
     * those that it triggers in front of the others (match_triggers.h). */
    uint32_t first_operand;
    uint32_t next_operand;
    uint32_t first_fired;
    bool is_wide;
    bool is_left_out;
    bool triggers_parent;
    uint64_t fired_row;  /* matcher.rows_begun when one of its triggers last matched */
    uint64_t listed_row; /* matcher.rows_begun when first_fired was set */

    /* From the estimate. */
    bool may_be_exact; /* its gathered rows may all match */
    uint32_t cheapest; /* AND and PHRASE: the operand that is gathered */
    uint64_t cost;

    /* A whole word's terms, or ID_NONE. They are valid in one attachment. */
    uint64_t attachment;
    uint32_t terms[WORD_FORMS];

    /* A scored word's position in the counts, and the node's result for the row being scored. */
    uint32_t counts_at;
    uint32_t counted_like; /* an earlier scored word with the same terms, or the word itself */
    bool matches;
    double score;
};

struct condition {
    uint32_t node;
    bool is_gathered;
    bool is_decided; /* by the sets, for unchanged rows */
};

struct match_set {
    struct row_set rows;
    struct condition *condition;
    bool is_negated; /* the rows are those that fail the condition */
    bool is_exact;   /* false: the rows are a superset */
};

/* A position in the rows of one node. It consists of keys, so it survives changes of the index. */
struct gathering {
    uint32_t root;
    uint32_t node;
    uint32_t form;
    struct buffer term; /* the text of the term that an affix has reached, or empty */
    struct pair next;   /* the next row; in a range, also its number */
};

enum match_phase { MATCH_IDLE, MATCH_CHOOSING, MATCH_GATHERING, MATCH_WALKING };

struct matcher {
    const struct query *query;
    const struct index_definition *definition;
    struct match_node *nodes;
    struct condition *conditions;
    uint32_t conditions_count;
    uint32_t text_fields_count;
    uint32_t scored_words_count;
    uint32_t counts_length;
    bool (*is_hidden)(void *context, struct span key);
    void *hiding_context;
    bool maps_terms;           /* scoring uses match_terms.h */
    struct match_terms *terms; /* NULL before its first use */
    uint8_t *visits;           /* for each node: 1 if it is evaluated for the row being scored */
    uint64_t weight;           /* see match_triggers_weigh() */
    struct match_triggers *triggers; /* null before their first use */
    uint64_t wide_weight_min;
    uint64_t rows_begun;
    const struct index_row *unfired_row; /* the current row, until its triggers have been fired */
    bool scores_by_triggers;             /* instead of `visits` */
    struct buffer scored_nodes;          /* the matching nodes of the row being scored */
    int64_t score_work;                  /* of the last row that was scored by triggers */

    const struct search_index *index;
    uint64_t serial;
    uint64_t attachment; /* changes with the index and its version */
    uint64_t attached_version;
    int64_t work; /* of checks, since the caller has last taken it */

    enum match_phase phase;
    uint64_t walk_version;  /* of the index, when the walk began */
    uint64_t found_version; /* of the index, at the last matcher_next() */
    uint32_t estimated_count;
    uint64_t candidates;
    bool is_decided; /* all conditions are */
    struct match_set sets[MATCH_SETS_MAX];
    uint32_t sets_count;
    struct gathering gathering;
    uint32_t counted_row; /* the next one in the rows or the posting list being counted */
};

/* Returns the first node of a node's subtree. */
static inline uint32_t match_first_node(const struct matcher *matcher, uint32_t node) {
    return node + 1 - matcher->query->nodes[node].subtree_count;
}

static inline int64_t match_take_work(struct matcher *matcher) {
    const int64_t work = matcher->work;
    matcher->work = 0;
    return work;
}

#endif
