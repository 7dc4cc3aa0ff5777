/* The scores of rows. Source: Redis' documentation, "Scoring documents"; for BM25, S. Robertson and
 * H. Zaragoza, The Probabilistic Relevance Framework, 2009.
 *
 * A score is computed from the row and from integer counts, always in the order of the query and of
 * the row's words. So it does not depend on how the documents are divided among stores.
 */
#define _GNU_SOURCE 1

#include "base/compare.h"
#include "core/search/index/match_row.h"
#include "core/search/index/match_terms.h"
#include "core/search/index/match_triggers.h"

#include <math.h>
#include <stdlib.h>

#define BM25_K1 1.2
#define BM25_B 0.75

#define ROW_WORK 10
#define WORD_WORK 5
#define CELLS_PER_WORK 2
/* A row is assumed to be scanned for this many words, and for a fraction of any others. */
#define FEW_WORDS_MAX 3
#define WORDS_PER_SCAN 4

static bool is_scored_word(const struct matcher *matcher, uint32_t node) {
    return matcher->query->nodes[node].op == QUERY_WORD && matcher->nodes[node].has_scored_words;
}

static bool is_counted_word(const struct matcher *matcher, uint32_t node) {
    return is_scored_word(matcher, node) && matcher->query->nodes[node].affix == QUERY_WHOLE;
}

/* ---- counts ---- */

size_t matcher_counts_length(const struct matcher *matcher) {
    return matcher->scored_words_count == 0 ? 0 : matcher->counts_length;
}

void matcher_hide(struct matcher *matcher, bool (*is_hidden)(void *context, struct span key),
                  void *context) {
    matcher->is_hidden = is_hidden;
    matcher->hiding_context = context;
}

/* Whether a row is shown, and matcher_hide() does not hide it. */
static bool is_counted_row(struct matcher *matcher, uint32_t id) {
    const bool is_shown = index_shows_row(matcher->index, id);
    if (!is_shown || matcher->is_hidden == nullptr) {
        return is_shown;
    }
    matcher->work += ROW_WORK;
    return !matcher->is_hidden(matcher->hiding_context,
                               index_row_key(index_row_at(matcher->index, id)));
}

/* Returns the term of a counted word in one form, or NULL. */
static const struct term *counted_term(struct matcher *matcher, uint32_t node, uint32_t form) {
    const uint32_t id =
        is_counted_word(matcher, node) ? match_word_terms(matcher, node)[form] : ID_NONE;
    return id == ID_NONE ? NULL : vocabulary_term(&matcher->index->vocabulary, id);
}

/* Adds counted rows of a term, and returns whether the last one has been added. While any rows
 * are hidden, that takes a call for each part of the posting list. */
static bool count_term(struct matcher *matcher, const struct term *term, uint64_t *count) {
    const uint32_t rank = term_rank(term, matcher->counted_row);
    matcher->work += WORD_WORK;
    if ((matcher->index->hidden_documents == 0 && matcher->is_hidden == nullptr) ||
        rank == term->rows_count) {
        *count += term->rows_count - rank;
        return true;
    }
    const struct posting_run run = term_read(term, rank);
    for (size_t i = 0; i < run.count; i++) {
        *count += is_counted_row(matcher, run.rows[i]);
    }
    matcher->counted_row = run.rows[run.count - 1] + 1;
    matcher->work += (int64_t)run.count / CELLS_PER_WORK;
    return false;
}

/* Adds counted rows to the totals, and returns whether the last one has been added. With
 * matcher_hide(), that takes a call for each row. */
static bool count_totals(struct matcher *matcher, uint64_t *counts) {
    const struct search_index *index = matcher->index;
    if (matcher->is_hidden == nullptr) {
        counts[MATCH_COUNT_DOCUMENTS] += index->documents;
        counts[MATCH_COUNT_WEIGHT_PARTS] += index->words_weight_parts;
        return true;
    }
    const uint32_t id = matcher->counted_row++;
    if (is_counted_row(matcher, id)) {
        counts[MATCH_COUNT_DOCUMENTS]++;
        counts[MATCH_COUNT_WEIGHT_PARTS] += index_row_weight_parts(index_row_at(index, id));
    }
    return id / ID_PAGE_IDS >= index->rows.pages_count;
}

/* The cursor is 0 for the totals, and then one for each form of each node.
 * Returns the next cursor. */
static uint32_t count_lists(struct matcher *matcher, uint32_t cursor, uint64_t *counts) {
    if (cursor == 0) {
        if (!count_totals(matcher, counts)) {
            return cursor;
        }
    } else {
        const uint32_t node = (cursor - 1) / WORD_FORMS;
        const uint32_t form = (cursor - 1) % WORD_FORMS;
        const struct term *term = counted_term(matcher, node, form);
        const struct match_node *known = &matcher->nodes[node];
        if (is_counted_word(matcher, node) && known->counted_like != node) {
            counts[known->counts_at + form] =
                counts[matcher->nodes[known->counted_like].counts_at + form];
        } else if (term != NULL && !count_term(matcher, term, &counts[known->counts_at + form])) {
            return cursor;
        }
    }
    matcher->counted_row = 0;
    return cursor == matcher->query->nodes_count * WORD_FORMS ? MATCHER_END : cursor + 1;
}

void matcher_count(struct matcher *matcher, uint32_t *cursor, uint64_t *counts,
                   int64_t *work_left) {
    if (matcher->scored_words_count == 0) {
        *cursor = MATCHER_END;
    }
    while (*cursor != MATCHER_END && *work_left > 0) {
        *cursor = count_lists(matcher, *cursor, counts);
        *work_left -= 1 + match_take_work(matcher);
    }
}

/* ---- scores ---- */

struct scoring {
    struct matcher *matcher;
    const struct index_row *row;
    enum search_scorer scorer;
    const uint64_t *counts;
    const struct match_terms *terms; /* null if the map is not used */
};

/* Returns the first visited node from this one on, or NODE_NONE. */
static uint32_t next_visit(const struct matcher *matcher, uint32_t node) {
    const uint8_t *found = memchr(matcher->visits + node, 1, matcher->query->nodes_count - node);
    return found == NULL ? NODE_NONE : (uint32_t)(found - matcher->visits);
}

/* Returns the last visited node before `end`, or NODE_NONE. */
static uint32_t previous_visit(const struct matcher *matcher, uint32_t end) {
    const uint8_t *found = memrchr(matcher->visits, 1, end);
    return found == NULL ? NODE_NONE : (uint32_t)(found - matcher->visits);
}

/* Like word_test_count(), but reads the texts of only those cells that may have an affix. */
static bool count_word(const struct scoring *scoring, uint32_t node, const struct word_test *test,
                       struct cell_run run, size_t counts[WORD_FORMS]) {
    if (test->affix == NULL || scoring->terms == nullptr) {
        return word_test_count(test, run, counts);
    }
    for (size_t i = 0; i < run.count; i++) {
        if (match_terms_allow(scoring->terms, node, run.cells[i])) {
            word_test_count(test, (struct cell_run){.cells = run.cells + i, .count = 1}, counts);
        }
    }
    return counts[FORM_WORD] > 0;
}

/* Returns the score of a term with this weighted frequency in the row. The counts may be older than
 * the row, so they may lack it. */
static double term_score(const struct scoring *scoring, double frequency, uint64_t having_count) {
    const uint64_t documents_count = scoring->counts[MATCH_COUNT_DOCUMENTS];
    const double having = (double)(having_count == 0 ? 1 : having_count);
    const double documents = fmax((double)documents_count, having);
    if (scoring->scorer == SCORER_TFIDF) {
        return frequency * logb(1 + (documents + 1) / having);
    }
    const double mean_weight =
        (double)scoring->counts[MATCH_COUNT_WEIGHT_PARTS] / WEIGHT_PARTS / documents;
    const double length = mean_weight == 0 ? 1 : (double)scoring->row->words_weight / mean_weight;
    return log(1 + (documents - having + 0.5) / (having + 0.5)) * frequency * (BM25_K1 + 1) /
           (frequency + BM25_K1 * (1 - BM25_B + BM25_B * length));
}

/* Sets whether the row has the word, and the word's score. */
static void score_word(const struct scoring *scoring, uint32_t node) {
    struct matcher *matcher = scoring->matcher;
    const struct query_node *word = &matcher->query->nodes[node];
    struct match_node *known = &matcher->nodes[node];
    double frequencies[WORD_FORMS] = {0};
    known->matches = false;
    for (uint32_t i = 0; i < word->fields_count; i++) {
        const struct word_test test = match_word_test(matcher, node, word->fields[i]);
        const struct cell_run run =
            cells_values(matcher->definition, scoring->row->cells, word->fields[i]);
        size_t counts[WORD_FORMS] = {0};
        known->matches |= count_word(scoring, node, &test, run, counts);
        for (uint32_t form = 0; form < WORD_FORMS; form++) {
            frequencies[form] +=
                (double)counts[form] * matcher->definition->fields[word->fields[i]].weight;
        }
    }
    known->score = 0;
    for (uint32_t form = 0; form < WORD_FORMS; form++) {
        if (frequencies[form] > 0) {
            const uint64_t having =
                word->affix == QUERY_WHOLE ? scoring->counts[known->counts_at + form] : 1;
            known->score += term_score(scoring, frequencies[form], having);
        }
    }
}

/* Sets `matches` of an AND or an OR whose operands with scored words have theirs. */
static void match_operator(const struct scoring *scoring, uint32_t node) {
    struct matcher *matcher = scoring->matcher;
    const bool is_union = matcher->query->nodes[node].op == QUERY_OR;
    bool matches = !is_union;
    for (uint32_t end = node; end > match_first_node(matcher, node) && matches != is_union;
         end = match_first_node(matcher, end - 1)) {
        matches = matcher->nodes[end - 1].has_scored_words
                      ? matcher->visits[end - 1] != 0 && matcher->nodes[end - 1].matches
                      : match_row(matcher, end - 1, scoring->row);
    }
    matcher->nodes[node].matches = matches;
}

/* Evaluates the visited nodes, the operands first. The row is known to match the root. */
static void match_scored_nodes(const struct scoring *scoring) {
    struct matcher *matcher = scoring->matcher;
    for (uint32_t node = 0; (node = next_visit(matcher, node)) != NODE_NONE; node++) {
        struct match_node *known = &matcher->nodes[node];
        const enum query_operator op = matcher->query->nodes[node].op;
        if (op == QUERY_WORD) {
            score_word(scoring, node);
        } else if (known->parent == NODE_NONE || matcher->nodes[known->parent].is_conjunction) {
            known->matches = true;
        } else if (op == QUERY_PHRASE) {
            known->matches = match_row(matcher, node, scoring->row);
        } else {
            match_operator(scoring, node);
        }
    }
}

static void add_scored_node(struct matcher *matcher, uint32_t node) {
    buffer_append(&matcher->scored_nodes, &node, sizeof(node));
}

static uint32_t *scored_nodes(const struct matcher *matcher) {
    return (void *)matcher->scored_nodes.bytes;
}

static size_t scored_nodes_count(const struct matcher *matcher) {
    return matcher->scored_nodes.length / sizeof(uint32_t);
}

/* Lists the scored words whose ancestors all match, from the last to the first. */
static void find_words_by_visits(struct scoring *scoring) {
    struct matcher *matcher = scoring->matcher;
    /* distance_of() is slow without the map. */
    matcher->maps_terms |= scoring->scorer == SCORER_TFIDF && matcher->scored_words_count > 1;
    if (matcher->maps_terms) {
        match_terms_find(matcher, scoring->row);
        scoring->terms = matcher->terms;
    }
    match_scored_nodes(scoring);
    for (uint32_t node = previous_visit(matcher, matcher->query->nodes_count); node != NODE_NONE;) {
        const bool is_skipped = !matcher->nodes[node].matches;
        if (!is_skipped && is_scored_word(matcher, node)) {
            add_scored_node(matcher, node);
        }
        node = previous_visit(matcher, is_skipped ? match_first_node(matcher, node) : node);
    }
}

static int compare_descending(const void *one, const void *other) {
    return COMPARE(*(const uint32_t *)other, *(const uint32_t *)one);
}

/* The same for a long query. It descends from the root, and uses the list as its queue. */
static void find_words_by_triggers(const struct scoring *scoring) {
    struct matcher *matcher = scoring->matcher;
    size_t words = 0;
    add_scored_node(matcher, matcher->query->nodes_count - 1);
    for (size_t i = 0; i < scored_nodes_count(matcher); i++) {
        const uint32_t node = scored_nodes(matcher)[i];
        const bool is_union = matcher->query->nodes[node].op == QUERY_OR;
        for (uint32_t at = match_first_operand(matcher, node); at != NODE_NONE;
             at = matcher->nodes[at].next_operand) {
            if (matcher->nodes[at].has_scored_words &&
                (!is_union || match_row(matcher, at, scoring->row))) {
                add_scored_node(matcher, at);
            }
        }
        if (is_scored_word(matcher, node)) {
            score_word(scoring, node);
            scored_nodes(matcher)[words++] = node;
            matcher->work += WORD_WORK + scoring->row->cells_count / CELLS_PER_WORK;
        }
    }
    matcher->scored_nodes.length = words * sizeof(uint32_t);
    qsort(scored_nodes(matcher), words, sizeof(uint32_t), compare_descending);
}

static bool has_field(const struct query_node *word, uint32_t field) {
    for (uint32_t i = 0; i < word->fields_count; i++) {
        if (word->fields[i] == field) {
            return true;
        }
    }
    return false;
}

/* Returns the least distance between two words of the row, whose texts count as concatenated. */
static double distance_of(const struct scoring *scoring, const uint32_t words[2]) {
    struct matcher *matcher = scoring->matcher;
    uint64_t position = 0;
    uint64_t last[2] = {0};
    uint64_t least = UINT64_MAX;
    for (uint32_t field = 0; field < matcher->definition->fields_count; field++) {
        if (matcher->definition->fields[field].type != INDEX_TEXT) {
            continue;
        }
        const struct cell_run run = cells_values(matcher->definition, scoring->row->cells, field);
        const struct word_test tests[2] = {match_word_test(matcher, words[0], field),
                                           match_word_test(matcher, words[1], field)};
        const bool counts[2] = {has_field(&matcher->query->nodes[words[0]], field),
                                has_field(&matcher->query->nodes[words[1]], field)};
        matcher->work += (int64_t)run.count;
        for (size_t at = 0; at < run.count; at++) {
            position++;
            for (int i = 0; i < 2; i++) {
                if (counts[i] && match_terms_allow(scoring->terms, words[i], run.cells[at]) &&
                    word_test_finds(&tests[i],
                                    (struct cell_run){.cells = run.cells + at, .count = 1})) {
                    last[i] = position;
                    const uint64_t distance = position - last[1 - i];
                    least = last[1 - i] != 0 && distance < least ? distance : least;
                }
            }
        }
    }
    return least == UINT64_MAX ? 0 : (double)least;
}

/* Sums the scores of the listed words. TFIDF is divided by the row's highest
 * frequency, and by the distances between consecutive words. */
static double sum_scores(const struct scoring *scoring) {
    struct matcher *matcher = scoring->matcher;
    double sum = 0;
    double squared_distances = 0;
    const uint32_t *words = scored_nodes(matcher);
    for (size_t i = 0; i < scored_nodes_count(matcher); i++) {
        sum += matcher->nodes[words[i]].score;
        if (scoring->scorer == SCORER_TFIDF && i > 0) {
            const double distance = distance_of(scoring, (uint32_t[]){words[i], words[i - 1]});
            squared_distances += distance * distance;
        }
    }
    if (scoring->scorer == SCORER_TFIDF && scoring->row->frequency_max > 0) {
        sum = sum / (double)scoring->row->frequency_max / fmax(1, floor(sqrt(squared_distances)));
    }
    return sum;
}

int64_t matcher_score_work(const struct matcher *matcher, uint32_t row) {
    if (matcher->scored_words_count == 0) {
        return 0;
    }
    if (matcher->scores_by_triggers) {
        return ROW_WORK + matcher->score_work;
    }
    const int64_t cells = index_row_at(matcher->index, row)->cells_count;
    const int64_t words = matcher->scored_words_count;
    const int64_t scans = words <= FEW_WORDS_MAX ? words : FEW_WORDS_MAX + words / WORDS_PER_SCAN;
    return 2 * (int64_t)matcher->query->nodes_count + scans * (WORD_WORK + cells / CELLS_PER_WORK);
}

double matcher_score(struct matcher *matcher, uint32_t row, enum search_scorer scorer,
                     const uint64_t *counts) {
    if (matcher->scored_words_count == 0) {
        return matcher->definition->score;
    }
    struct scoring scoring = {.matcher = matcher,
                              .row = index_row_at(matcher->index, row),
                              .scorer = scorer,
                              .counts = counts};
    buffer_clear(&matcher->scored_nodes);
    match_triggers_begin_row(matcher, scoring.row);
    if (matcher->scores_by_triggers) {
        find_words_by_triggers(&scoring);
    } else {
        find_words_by_visits(&scoring);
    }
    const double score = sum_scores(&scoring) * matcher->definition->score;
    matcher->score_work = match_take_work(matcher);
    return score;
}
