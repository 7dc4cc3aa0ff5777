#include "core/search/index/match_plan.h"

#include "core/search/index/match_gather.h"
#include "core/search/index/match_row.h"

/* The unit of costs is gathering one row. */
#define COST_UNBOUNDED (UINT64_C(1) << 60)
#define LEAF_COST 8
#define TERM_COST 16
#define CHECKED_ROW_COST 16
#define CHECKED_NODE_COST 8
/* The terms of a prefix whose rows are counted. */
#define PREFIX_SAMPLES 8
/* A suffix or an infix is assumed to match this fraction of the rows. */
#define AFFIX_SHARE 16

#define SEARCH_WORK 20
#define CONDITIONS_PER_WORK 8

/* ---- estimates ---- */

static uint64_t affix_cost(struct matcher *matcher, const struct query_node *node) {
    const struct vocabulary *vocabulary = &matcher->index->vocabulary;
    const struct term_name prefix = match_affix_prefix(node);
    const uint64_t first = vocabulary_rank(vocabulary, prefix);
    const uint64_t terms = vocabulary_rank_after(vocabulary, prefix) - first;
    matcher->work += (int64_t)2 * SEARCH_WORK;
    if (node->affix != QUERY_PREFIX) {
        return terms * TERM_COST + matcher->index->documents / AFFIX_SHARE;
    }
    const uint64_t samples = terms < PREFIX_SAMPLES ? terms : PREFIX_SAMPLES;
    uint64_t rows = 0;
    for (uint64_t i = 0; i < samples; i++) {
        const struct pair_run run =
            pair_set_read(&vocabulary->ordered, first + i * terms / samples);
        rows += vocabulary_term(vocabulary, run.pairs[0].value)->rows_count;
        matcher->work += SEARCH_WORK;
    }
    return terms == 0 ? 0 : terms * (TERM_COST + rows / samples);
}

static uint64_t leaf_cost(struct matcher *matcher, uint32_t position) {
    const struct query_node *node = &matcher->query->nodes[position];
    if (node->op == QUERY_RANGE) {
        const struct pair_set *numbers = &matcher->index->fields[node->fields[0]].numbers;
        const struct pair first = {.key = pair_key_of_number(node->min)};
        const struct pair end = {.key = pair_key_of_number(node->max), .value = ID_NONE};
        matcher->work += (int64_t)2 * SEARCH_WORK;
        return pair_set_rank(numbers, end) - pair_set_rank(numbers, first);
    }
    if (node->affix != QUERY_WHOLE) {
        return affix_cost(matcher, node);
    }
    uint64_t rows = 0;
    for (uint32_t form = 0; form < WORD_FORMS; form++) {
        const struct term *term = match_whole_term(matcher, position, form);
        rows += term == NULL ? 0 : term->rows_count;
    }
    return rows;
}

/* Estimates an AND, a PHRASE or an OR. Of the first two, only one operand is gathered. */
static void estimate_operator(struct matcher *matcher, uint32_t position) {
    const struct query_node *nodes = matcher->query->nodes;
    const bool is_union = nodes[position].op == QUERY_OR;
    struct match_node *known = &matcher->nodes[position];
    known->may_be_exact = is_union;
    known->cost = is_union ? 0 : UINT64_MAX;
    for (uint32_t end = position; end > match_first_node(matcher, position);
         end -= nodes[end - 1].subtree_count) {
        const struct match_node *operand = &matcher->nodes[end - 1];
        if (is_union) {
            known->may_be_exact &= operand->may_be_exact;
            known->cost = known->cost + operand->cost < COST_UNBOUNDED ? known->cost + operand->cost
                                                                       : COST_UNBOUNDED;
        } else if (operand->cost < known->cost) {
            known->cost = operand->cost;
            known->cheapest = end - 1;
        }
    }
    matcher->work += nodes[position].operands_count / CONDITIONS_PER_WORK;
}

static void estimate(struct matcher *matcher, uint32_t position) {
    struct match_node *known = &matcher->nodes[position];
    known->may_be_exact = true;
    matcher->work++;
    switch (matcher->query->nodes[position].op) {
    case QUERY_NONE:
        known->cost = 0;
        break;
    case QUERY_ALL:
    case QUERY_NOT:
        known->cost = COST_UNBOUNDED;
        break;
    case QUERY_AND:
    case QUERY_PHRASE:
    case QUERY_OR:
        estimate_operator(matcher, position);
        break;
    default: {
        const uint64_t cost = LEAF_COST + leaf_cost(matcher, position);
        known->cost = cost < COST_UNBOUNDED ? cost : COST_UNBOUNDED;
    }
    }
}

/* ---- sets ---- */

static bool is_negation(const struct matcher *matcher, const struct condition *condition) {
    return matcher->query->nodes[condition->node].op == QUERY_NOT;
}

/* Returns the node whose rows are gathered for a condition. */
static uint32_t gathered_node(const struct matcher *matcher, const struct condition *condition) {
    return condition->node - is_negation(matcher, condition);
}

/* Returns the cheapest condition that costs less to gather than to check, or NULL. */
static struct condition *choose(struct matcher *matcher) {
    struct condition *best = NULL;
    uint64_t best_cost = COST_UNBOUNDED;
    for (uint32_t i = 0; i < matcher->conditions_count; i++) {
        struct condition *condition = &matcher->conditions[i];
        const struct match_node *known = &matcher->nodes[gathered_node(matcher, condition)];
        const uint64_t nodes = matcher->query->nodes[condition->node].subtree_count;
        const uint64_t check_cost =
            matcher->candidates * (CHECKED_ROW_COST + nodes * CHECKED_NODE_COST);
        if (!condition->is_gathered && known->cost < best_cost && known->cost < check_cost &&
            (known->may_be_exact || !is_negation(matcher, condition))) {
            best = condition;
            best_cost = known->cost;
        }
    }
    matcher->work += matcher->conditions_count / CONDITIONS_PER_WORK;
    return best;
}

static void begin_walking(struct matcher *matcher) {
    matcher->phase = MATCH_WALKING;
    matcher->is_decided = true;
    for (uint32_t i = 0; i < matcher->conditions_count && matcher->is_decided; i++) {
        matcher->is_decided = matcher->conditions[i].is_decided;
    }
}

static void begin_set(struct matcher *matcher) {
    struct condition *condition = matcher->sets_count < MATCH_SETS_MAX ? choose(matcher) : NULL;
    if (condition == NULL) {
        begin_walking(matcher);
        return;
    }
    const uint32_t node = gathered_node(matcher, condition);
    struct match_set *set = &matcher->sets[matcher->sets_count++];
    condition->is_gathered = true;
    set->condition = condition;
    set->is_negated = is_negation(matcher, condition);
    set->is_exact = matcher->nodes[node].may_be_exact;
    row_set_begin(&set->rows, matcher->index->rows.pages_count);
    match_gather_begin(matcher, node);
    matcher->phase = MATCH_GATHERING;
}

static void end_set(struct matcher *matcher, struct match_set *set) {
    if (set->is_negated && !set->is_exact) {
        /* The complement of a superset would exclude matching rows. */
        row_set_free(&set->rows);
    }
    row_set_end(&set->rows);
    set->condition->is_decided = set->is_exact;
    if (!set->is_negated && set->rows.added < matcher->candidates) {
        matcher->candidates = set->rows.added;
    }
    matcher->phase = MATCH_CHOOSING;
}

/* ---- steps ---- */

static void begin_walk(struct matcher *matcher) {
    matcher->phase = MATCH_CHOOSING;
    matcher->walk_version = matcher->index->version;
    matcher->estimated_count = 0;
    matcher->candidates = matcher->index->documents;
    for (uint32_t i = 0; i < matcher->conditions_count; i++) {
        struct condition *condition = &matcher->conditions[i];
        const enum query_operator op = matcher->query->nodes[condition->node].op;
        condition->is_gathered = op == QUERY_PHRASE; /* Its words are gathered instead. */
        condition->is_decided = op == QUERY_ALL;
    }
    matcher->work += matcher->conditions_count / CONDITIONS_PER_WORK;
}

bool match_plan_step(struct matcher *matcher, int64_t *work_left) {
    while (matcher->phase != MATCH_WALKING && *work_left > 0) {
        if (matcher->phase == MATCH_IDLE) {
            begin_walk(matcher);
        } else if (matcher->phase == MATCH_GATHERING) {
            struct match_set *set = &matcher->sets[matcher->sets_count - 1];
            if (match_gather_step(matcher, set, work_left)) {
                end_set(matcher, set);
            }
        } else if (matcher->estimated_count < matcher->query->nodes_count) {
            estimate(matcher, matcher->estimated_count++);
        } else {
            begin_set(matcher);
        }
        *work_left -= match_take_work(matcher);
    }
    return matcher->phase == MATCH_WALKING;
}

void match_plan_reset(struct matcher *matcher) {
    while (matcher->sets_count > 0) {
        row_set_free(&matcher->sets[--matcher->sets_count].rows);
    }
    buffer_free(&matcher->gathering.term);
    matcher->phase = MATCH_IDLE;
}
