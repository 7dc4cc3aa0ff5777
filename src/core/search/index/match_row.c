#define _GNU_SOURCE 1

#include "core/search/index/match_row.h"

#include "core/search/index/match_triggers.h"

#define LOOKUP_WORK 10
#define CELLS_PER_WORK 4
#define LANES 4

bool match_text(const struct query_node *node, struct span text) {
    const struct span part = node->text;
    const bool is_anchored = node->affix == QUERY_WHOLE || node->affix == QUERY_PREFIX;
    if (text.length < part.length || (is_anchored && text.bytes[0] != part.bytes[0])) {
        return false;
    }
    switch (node->affix) {
    case QUERY_PREFIX:
        return span_starts_with(text, part);
    case QUERY_SUFFIX:
        return span_equal(span_of(text.bytes + text.length - part.length, part.length), part);
    case QUERY_INFIX:
        return memmem(text.bytes, text.length, part.bytes, part.length) != NULL;
    default:
        return span_equal(text, part);
    }
}

static uint32_t find_term(struct matcher *matcher, uint16_t space, struct span text) {
    if (text.length == 0) {
        return ID_NONE;
    }
    const struct term *term = vocabulary_find(&matcher->index->vocabulary,
                                              (struct term_name){.space = space, .text = text});
    matcher->work += LOOKUP_WORK;
    return term == NULL ? ID_NONE : term->id;
}

const uint32_t *match_word_terms(struct matcher *matcher, uint32_t node) {
    const struct query_node *word = &matcher->query->nodes[node];
    struct match_node *known = &matcher->nodes[node];
    if (known->attachment != matcher->attachment) {
        known->attachment = matcher->attachment;
        known->terms[FORM_WORD] = find_term(matcher, SPACE_WORDS, word->text);
        known->terms[FORM_STEM_AS_WORD] = span_equal(word->stem, word->text)
                                              ? ID_NONE
                                              : find_term(matcher, SPACE_WORDS, word->stem);
        known->terms[FORM_STEM] = find_term(matcher, SPACE_STEMS, word->stem);
    }
    return known->terms;
}

struct word_test match_word_test(struct matcher *matcher, uint32_t node, uint32_t field) {
    const struct query_node *word = &matcher->query->nodes[node];
    struct word_test test = {.vocabulary = &matcher->index->vocabulary};
    if (word->affix != QUERY_WHOLE) {
        test.affix = word;
        return test;
    }
    memcpy(test.terms, match_word_terms(matcher, node), sizeof(test.terms));
    if (matcher->definition->fields[field].has_no_stems) {
        test.terms[FORM_STEM_AS_WORD] = ID_NONE;
        test.terms[FORM_STEM] = ID_NONE;
    }
    return test;
}

static size_t count_cells(struct cell_run run, uint32_t id) {
    if (id == ID_NONE) {
        return 0;
    }
    /* With a fixed number of lanes, the compiler uses vector instructions. */
    uint32_t lanes[LANES] = {0};
    size_t at = 0;
    for (; at + LANES <= run.count; at += LANES) {
        for (size_t i = 0; i < LANES; i++) {
            lanes[i] += run.cells[at + i] == id;
        }
    }
    size_t count = 0;
    for (size_t i = 0; i < LANES; i++) {
        count += lanes[i] + (at + i < run.count && run.cells[at + i] == id);
    }
    return count;
}

bool word_test_count(const struct word_test *test, struct cell_run run, size_t counts[WORD_FORMS]) {
    const struct vocabulary *vocabulary = test->vocabulary;
    if (test->affix != NULL) {
        for (size_t i = 0; i < run.count; i++) {
            counts[FORM_WORD] +=
                run.cells[i] != ID_NONE &&
                match_text(test->affix, term_text(vocabulary_term(vocabulary, run.cells[i])));
        }
        return counts[FORM_WORD] > 0;
    }
    counts[FORM_WORD] += count_cells(run, test->terms[FORM_WORD]);
    counts[FORM_STEM_AS_WORD] += count_cells(run, test->terms[FORM_STEM_AS_WORD]);
    for (uint32_t id = test->terms[FORM_STEM]; id != ID_NONE;) {
        id = vocabulary_term(vocabulary, id)->next_word;
        counts[FORM_STEM] +=
            id == test->terms[FORM_WORD] ? counts[FORM_WORD] : count_cells(run, id);
    }
    return counts[FORM_WORD] + counts[FORM_STEM_AS_WORD] + counts[FORM_STEM] > 0;
}

static struct cell_run values_of(struct matcher *matcher, const struct index_row *row,
                                 uint32_t field) {
    const struct cell_run run = cells_values(matcher->definition, row->cells, field);
    matcher->work += 1 + (int64_t)(run.count / CELLS_PER_WORK);
    return run;
}

static bool has_tag(struct matcher *matcher, const struct query_node *node,
                    const struct index_row *row) {
    const struct cell_run run = values_of(matcher, row, node->fields[0]);
    for (size_t i = 0; i < run.count; i++) {
        if (match_text(node,
                       term_text(vocabulary_term(&matcher->index->vocabulary, run.cells[i])))) {
            return true;
        }
    }
    return false;
}

static bool has_number(struct matcher *matcher, const struct query_node *node,
                       const struct index_row *row) {
    const struct cell_run run = values_of(matcher, row, node->fields[0]);
    for (size_t i = 0; i < run.count; i += NUMBER_CELLS) {
        const double number = cells_number(run.cells + i);
        if (number >= node->min && number <= node->max) {
            return true;
        }
    }
    return false;
}

static bool has_word(struct matcher *matcher, uint32_t node, const struct index_row *row) {
    const struct query_node *word = &matcher->query->nodes[node];
    for (uint32_t i = 0; i < word->fields_count; i++) {
        const struct word_test test = match_word_test(matcher, node, word->fields[i]);
        if (word_test_finds(&test, values_of(matcher, row, word->fields[i]))) {
            return true;
        }
    }
    return false;
}

/* Whether the cells begin with the words of a phrase. */
static bool begins_phrase(struct matcher *matcher, uint32_t phrase, const uint32_t *cells) {
    for (uint32_t word = match_first_node(matcher, phrase); word < phrase; word++, cells++) {
        if (*cells == ID_NONE || *cells != match_word_terms(matcher, word)[FORM_WORD]) {
            return false;
        }
        matcher->work++;
    }
    return true;
}

static bool has_phrase(struct matcher *matcher, uint32_t phrase, const struct index_row *row) {
    const uint32_t first = match_first_node(matcher, phrase);
    const struct query_node *word = &matcher->query->nodes[first];
    const uint32_t first_term = match_word_terms(matcher, first)[FORM_WORD];
    for (uint32_t i = 0; i < word->fields_count; i++) {
        const struct cell_run run = values_of(matcher, row, word->fields[i]);
        for (size_t at = 0; at + (phrase - first) <= run.count; at++) {
            if (run.cells[at] == first_term && begins_phrase(matcher, phrase, run.cells + at)) {
                return true;
            }
        }
    }
    return false;
}

/* A phrase counts as a leaf, and so does a list whose operands have all been left out. */
static bool match_leaf(struct matcher *matcher, uint32_t node, const struct index_row *row) {
    const struct query_node *leaf = &matcher->query->nodes[node];
    matcher->work++;
    switch (leaf->op) {
    case QUERY_TAG:
        return has_tag(matcher, leaf, row);
    case QUERY_RANGE:
        return has_number(matcher, leaf, row);
    case QUERY_WORD:
        return has_word(matcher, node, row);
    case QUERY_PHRASE:
        return has_phrase(matcher, node, row);
    default:
        ASSERT(leaf->op != QUERY_NOT);
        return leaf->op == QUERY_ALL || leaf->op == QUERY_AND;
    }
}

/* An operand that decides its parent, or is its last one, gives the parent its result. So no stack
 * is needed. */
bool match_row(struct matcher *matcher, uint32_t node, const struct index_row *row) {
    const struct query_node *nodes = matcher->query->nodes;
    for (uint32_t at = node;; at = matcher->nodes[at].next_operand) {
        while (nodes[at].op != QUERY_PHRASE && match_first_operand(matcher, at) != NODE_NONE) {
            at = match_first_operand(matcher, at);
        }
        bool matches = match_leaf(matcher, at, row);
        while (at != node) {
            const uint32_t parent = matcher->nodes[at].parent;
            if (matcher->nodes[at].next_operand != NODE_NONE &&
                matches != (nodes[parent].op == QUERY_OR)) {
                break;
            }
            matches = matches != (nodes[parent].op == QUERY_NOT);
            at = parent;
        }
        if (at == node) {
            return matches;
        }
    }
}
