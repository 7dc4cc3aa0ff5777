#include "core/search/index/match_gather.h"

#include "core/search/index/match_row.h"

#define SEARCH_WORK 20
#define LOOKUP_WORK 10
#define TERM_WORK 3
#define RUN_WORK 3
#define ROWS_PER_WORK 6

/* ---- the terms of a node ---- */

enum term_fit {
    TERM_NEVER_MATCHES, /* none of its rows matches because of it */
    TERM_MAY_MATCH,
    TERM_MATCHES,
};

/* Returns whether a term occurs only in the fields in which it counts for a WORD node. */
static enum term_fit fit_of(const struct matcher *matcher, const struct query_node *node,
                            const struct term *term, enum word_form form) {
    if (node->op == QUERY_TAG) {
        return TERM_MATCHES;
    }
    uint32_t fields_count = 0;
    for (uint32_t i = 0; i < node->fields_count; i++) {
        if (form == FORM_WORD || !matcher->definition->fields[node->fields[i]].has_no_stems) {
            if (node->fields[i] == term->field) {
                return TERM_MATCHES;
            }
            fields_count++;
        }
    }
    if (fields_count == 0 || term->field != TERM_MANY_FIELDS) {
        return TERM_NEVER_MATCHES;
    }
    return fields_count == matcher->text_fields_count ? TERM_MATCHES : TERM_MAY_MATCH;
}

const struct term *match_whole_term(struct matcher *matcher, uint32_t node, enum word_form form) {
    const struct vocabulary *vocabulary = &matcher->index->vocabulary;
    const struct query_node *leaf = &matcher->query->nodes[node];
    if (leaf->op == QUERY_TAG) {
        if (form != FORM_WORD) {
            return NULL;
        }
        matcher->work += LOOKUP_WORK;
        return vocabulary_find(vocabulary,
                               (struct term_name){.space = leaf->fields[0], .text = leaf->text});
    }
    const uint32_t id = match_word_terms(matcher, node)[form];
    const struct term *term = id == ID_NONE ? NULL : vocabulary_term(vocabulary, id);
    return term == NULL || fit_of(matcher, leaf, term, form) == TERM_NEVER_MATCHES ? NULL : term;
}

struct term_name match_affix_prefix(const struct query_node *node) {
    return (struct term_name){.space = node->op == QUERY_TAG ? node->fields[0] : SPACE_WORDS,
                              .text = node->affix == QUERY_PREFIX ? node->text : span_of("", 0)};
}

/* ---- leaves ---- */

/* One call of match_gather_step(). Each function below returns whether its part is complete, and
 * makes progress even without work left. */
struct gather_step {
    struct matcher *matcher;
    struct match_set *set;
    int64_t *work_left;
};

static bool gather_term(const struct gather_step *step, const struct term *term,
                        enum word_form form) {
    struct gathering *gathering = &step->matcher->gathering;
    const struct query_node *node = &step->matcher->query->nodes[gathering->node];
    const enum term_fit fit = fit_of(step->matcher, node, term, form);
    step->set->is_exact &= fit != TERM_MAY_MATCH;
    uint32_t rank =
        fit == TERM_NEVER_MATCHES ? term->rows_count : term_rank(term, gathering->next.value);
    while (rank < term->rows_count) {
        const struct posting_run run = term_read(term, rank);
        for (size_t i = 0; i < run.count; i++) {
            row_set_add(&step->set->rows, run.rows[i]);
        }
        rank += (uint32_t)run.count;
        *step->work_left -= RUN_WORK + (int64_t)(run.count / ROWS_PER_WORK);
        if (*step->work_left <= 0 && rank < term->rows_count) {
            gathering->next.value = run.rows[run.count - 1] + 1;
            return false;
        }
    }
    gathering->next.value = 0;
    return true;
}

static bool gather_whole(const struct gather_step *step) {
    struct gathering *gathering = &step->matcher->gathering;
    for (; gathering->form < WORD_FORMS; gathering->form++) {
        const struct term *term = match_whole_term(step->matcher, gathering->node, gathering->form);
        if (term != NULL && !gather_term(step, term, gathering->form)) {
            return false;
        }
        gathering->next.value = 0;
    }
    return true;
}

/* Remembers the term with which an affix goes on. Always returns false. */
static bool pause_at(struct gathering *gathering, const struct term *term) {
    buffer_clear(&gathering->term);
    buffer_append_span(&gathering->term, term_text(term));
    return false;
}

static bool gather_affix(const struct gather_step *step) {
    const struct vocabulary *vocabulary = &step->matcher->index->vocabulary;
    struct gathering *gathering = &step->matcher->gathering;
    const struct query_node *node = &step->matcher->query->nodes[gathering->node];
    struct term_name from = match_affix_prefix(node);
    const uint64_t end = vocabulary_rank_after(vocabulary, from);
    if (gathering->term.length > 0) {
        from.text = buffer_span(&gathering->term);
        if (vocabulary_find(vocabulary, from) == NULL) {
            gathering->next.value = 0;
        }
    }
    const uint64_t first = vocabulary_rank(vocabulary, from);
    *step->work_left -= (int64_t)2 * SEARCH_WORK;
    struct pair_run run = {.count = 0};
    for (uint64_t rank = first; rank < end; rank++, run.pairs++, run.count--) {
        run = run.count == 0 ? pair_set_read(&vocabulary->ordered, rank) : run;
        const struct term *term = vocabulary_term(vocabulary, run.pairs[0].value);
        if (*step->work_left <= 0 && rank > first) {
            return pause_at(gathering, term);
        }
        *step->work_left -= TERM_WORK;
        if (match_text(node, term_text(term)) && !gather_term(step, term, FORM_WORD)) {
            return pause_at(gathering, term);
        }
    }
    return true;
}

static bool gather_range(const struct gather_step *step) {
    struct gathering *gathering = &step->matcher->gathering;
    const struct query_node *node = &step->matcher->query->nodes[gathering->node];
    const struct pair_set *numbers = &step->matcher->index->fields[node->fields[0]].numbers;
    const uint64_t key_max = pair_key_of_number(node->max);
    if (gathering->next.key == 0) {
        gathering->next.key = pair_key_of_number(node->min);
    }
    *step->work_left -= SEARCH_WORK;
    for (uint64_t rank = pair_set_rank(numbers, gathering->next); rank < pair_set_count(numbers);) {
        const struct pair_run run = pair_set_read(numbers, rank);
        for (size_t i = 0; i < run.count; i++) {
            if (run.pairs[i].key > key_max) {
                return true;
            }
            row_set_add(&step->set->rows, run.pairs[i].value);
        }
        rank += run.count;
        *step->work_left -= RUN_WORK + (int64_t)(2 * run.count / ROWS_PER_WORK);
        if (*step->work_left <= 0) {
            gathering->next = run.pairs[run.count - 1];
            gathering->next.value++;
            return false;
        }
    }
    return true;
}

/* ---- subtrees ---- */

static void move_to(struct gathering *gathering, uint32_t node) {
    gathering->node = node;
    gathering->form = 0;
    gathering->next = (struct pair){.key = 0};
    buffer_clear(&gathering->term);
}

void match_gather_begin(struct matcher *matcher, uint32_t node) {
    matcher->gathering.root = node;
    move_to(&matcher->gathering, node);
}

/* Whether the current node is gathered, given that its parent is. */
static bool is_chosen(const struct matcher *matcher) {
    const uint32_t node = matcher->gathering.node;
    const uint32_t parent = matcher->nodes[node].parent;
    return node == matcher->gathering.root || matcher->query->nodes[parent].op == QUERY_OR ||
           matcher->nodes[parent].cheapest == node;
}

static bool gather_node(const struct gather_step *step) {
    const struct query_node *node = &step->matcher->query->nodes[step->matcher->gathering.node];
    ASSERT(node->op != QUERY_ALL && node->op != QUERY_NOT);
    if (node->op == QUERY_RANGE) {
        return gather_range(step);
    }
    if (node->op == QUERY_TAG || node->op == QUERY_WORD) {
        return node->affix == QUERY_WHOLE ? gather_whole(step) : gather_affix(step);
    }
    return true;
}

/* Visits the nodes from the root backwards, so that a subtree that is not chosen can be skipped. */
bool match_gather_step(struct matcher *matcher, struct match_set *set, int64_t *work_left) {
    const struct gather_step step = {.matcher = matcher, .set = set, .work_left = work_left};
    struct gathering *gathering = &matcher->gathering;
    do {
        const bool is_gathered = is_chosen(matcher);
        if (is_gathered && !gather_node(&step)) {
            return false;
        }
        const uint32_t done =
            is_gathered ? gathering->node : match_first_node(matcher, gathering->node);
        if (done == match_first_node(matcher, gathering->root)) {
            return true;
        }
        move_to(gathering, done - 1);
        *work_left -= 1 + match_take_work(matcher);
    } while (*work_left > 0);
    return false;
}
