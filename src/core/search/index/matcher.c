#include "core/search/index/matcher.h"

#include "base/hash/hash.h"
#include "base/units.h"
#include "core/search/index/match_plan.h"
#include "core/search/index/match_row.h"
#include "core/search/index/match_terms.h"
#include "core/search/index/match_triggers.h"

#define ROW_WORK 3
#define PAGES_PER_WORK 4
#define PREFETCHED_TEXT_LINES 6
/* Scoring looks for this many whole words one by one. */
#define FEW_WORDS_MAX 2
constexpr size_t RECENT_WORDS = 256;
/* From this weight of a query on, scoring finds a row's words by their triggers. */
constexpr uint64_t TRIGGERED_SCORES_WEIGHT_MIN = 256;
/* With more conditions, a row is checked from the root, where triggers can skip them. */
constexpr uint32_t FEW_CONDITIONS_MAX = 16;

/* ---- lifecycle ---- */

static void link_parents(struct matcher *matcher) {
    const struct query_node *nodes = matcher->query->nodes;
    for (uint32_t i = 0; i < matcher->query->nodes_count; i++) {
        struct match_node *known = &matcher->nodes[i];
        known->parent = known->first_operand = known->next_operand = NODE_NONE;
        for (uint32_t end = i; end > match_first_node(matcher, i);
             end -= nodes[end - 1].subtree_count) {
            matcher->nodes[end - 1].parent = i;
            matcher->nodes[end - 1].next_operand = known->first_operand;
            known->first_operand = end - 1;
        }
    }
}

/* Finds the conditions and the negated nodes. Going backwards meets a parent first. */
static void find_conditions(struct matcher *matcher) {
    const struct query_node *nodes = matcher->query->nodes;
    for (uint32_t i = matcher->query->nodes_count; i-- > 0;) {
        struct match_node *known = &matcher->nodes[i];
        const bool is_root = known->parent == NODE_NONE;
        known->is_negated = !is_root && (matcher->nodes[known->parent].is_negated ||
                                         nodes[known->parent].op == QUERY_NOT);
        if (is_root || matcher->nodes[known->parent].is_conjunction) {
            known->is_conjunction = nodes[i].op == QUERY_AND || nodes[i].op == QUERY_PHRASE;
            if (nodes[i].op != QUERY_AND) {
                matcher->conditions[matcher->conditions_count++].node = i;
            }
        }
    }
}

/* Returns an earlier word that equals this one, or else the word itself. `recent` has the position
 * after the latest word with each hash, so a word that is repeated often is found. */
static uint32_t find_equal_word(const struct matcher *matcher, uint32_t *recent, uint32_t node) {
    const struct query_node *word = &matcher->query->nodes[node];
    uint32_t *end = &recent[hash_bytes(word->text, 0) % RECENT_WORDS];
    if (*end == 0 || !span_equal(matcher->query->nodes[*end - 1].text, word->text) ||
        !span_equal(matcher->query->nodes[*end - 1].stem, word->stem)) {
        *end = node + 1;
    }
    return *end - 1;
}

static void find_scored_words(struct matcher *matcher) {
    uint32_t recent[RECENT_WORDS] = {};
    matcher->counts_length = MATCH_COUNTS_OF_WORDS;
    for (uint32_t i = 0; i < matcher->query->nodes_count; i++) {
        const struct query_node *node = &matcher->query->nodes[i];
        struct match_node *known = &matcher->nodes[i];
        if (node->op == QUERY_WORD && !known->is_negated) {
            known->has_scored_words = true;
            known->counts_at = matcher->counts_length;
            known->counted_like =
                node->affix == QUERY_WHOLE ? find_equal_word(matcher, recent, i) : i;
            matcher->counts_length += node->affix == QUERY_WHOLE ? WORD_FORMS : 0;
            matcher->scored_words_count++;
            matcher->maps_terms |=
                node->affix == QUERY_PREFIX || matcher->scored_words_count > FEW_WORDS_MAX;
        }
        matcher->visits[i] = known->has_scored_words;
        if (known->has_scored_words && known->parent != NODE_NONE) {
            matcher->nodes[known->parent].has_scored_words = true;
        }
    }
}

struct matcher *matcher_new(const struct query *query, const struct index_definition *definition) {
    const size_t node_bytes =
        sizeof(struct match_node) + sizeof(struct condition) + sizeof(uint8_t);
    struct matcher *matcher =
        memory_alloc_zeroed(sizeof(*matcher) + query->nodes_count * node_bytes);
    matcher->query = query;
    matcher->definition = definition;
    matcher->nodes = (struct match_node *)(matcher + 1);
    matcher->conditions = (struct condition *)(matcher->nodes + query->nodes_count);
    matcher->visits = (uint8_t *)(matcher->conditions + query->nodes_count);
    for (uint32_t i = 0; i < definition->fields_count; i++) {
        matcher->text_fields_count +=
            definition->fields[i].type == INDEX_TEXT && !definition->fields[i].is_unsearchable;
    }
    link_parents(matcher);
    find_conditions(matcher);
    find_scored_words(matcher);
    matcher->wide_weight_min = MATCH_WIDE_WEIGHT_MIN;
    matcher->weight = match_triggers_weigh(query);
    matcher->scores_by_triggers = matcher->weight >= TRIGGERED_SCORES_WEIGHT_MIN;
    return matcher;
}

void matcher_free(struct matcher *matcher) {
    if (matcher != NULL) {
        match_plan_reset(matcher);
        match_terms_free(matcher->terms);
        match_triggers_free(matcher->triggers);
        buffer_free(&matcher->scored_nodes);
        memory_free(matcher);
    }
}

size_t matcher_bytes(const struct matcher *matcher) {
    size_t bytes = memory_block_bytes(matcher) + matcher->gathering.term.capacity +
                   matcher->scored_nodes.capacity + match_triggers_bytes(matcher->triggers);
    for (uint32_t i = 0; i < MATCH_SETS_MAX; i++) {
        const struct row_set *set = &matcher->sets[i].rows;
        bytes += set->words != nullptr ? memory_block_bytes(set->words) : set->listed.capacity;
    }
    if (matcher->terms != nullptr) {
        bytes += memory_block_bytes(matcher->terms) + matcher->terms->links.capacity;
    }
    return bytes;
}

void matcher_attach(struct matcher *matcher, const struct search_index *index) {
    const bool is_other = matcher->index == NULL || matcher->serial != index->serial;
    if (is_other) {
        ASSERT_IN_TESTS(span_equal(index->definition->source, matcher->definition->source));
        match_plan_reset(matcher);
    }
    matcher->attachment += is_other || matcher->attached_version != index->version;
    matcher->index = index;
    matcher->serial = index->serial;
    matcher->attached_version = index->version;
}

/* ---- walking ---- */

static bool passes_filter(struct matcher *matcher, const struct index_row *row) {
    match_triggers_begin_row(matcher, row);
    return match_row(matcher, matcher->query->nodes_count - 1, row);
}

bool matcher_accepts(struct matcher *matcher, uint32_t row) {
    const bool accepts = index_shows_row(matcher->index, row) &&
                         passes_filter(matcher, index_row_at(matcher->index, row));
    matcher->work = 0;
    return accepts;
}

bool matcher_still_accepts(struct matcher *matcher, uint32_t row) {
    if (!index_shows_row(matcher->index, row)) {
        return false;
    }
    const struct index_row *found = index_row_at(matcher->index, row);
    return found->version <= matcher->found_version ||
           (found->first_version <= matcher->walk_version && matcher_accepts(matcher, row));
}

void matcher_prefetch(const struct matcher *matcher, uint32_t row) {
    if (index_shows_row(matcher->index, row)) {
        const char *start = (const char *)index_row_at(matcher->index, row);
        const size_t lines = matcher->scored_words_count > 0 ? PREFETCHED_TEXT_LINES : 2;
        for (size_t i = 0; i < lines; i++) {
            __builtin_prefetch(start + i * CACHE_LINE_BYTES);
        }
    }
    /* GCC removes the calls of a function that only prefetches. */
    __asm__ volatile("");
}

/* Returns the first page from this one on that may have a matching row. */
static uint32_t skip_pages(const struct matcher *matcher, uint32_t page) {
    if (matcher->index->version != matcher->walk_version) {
        return page;
    }
    for (uint32_t i = 0; i < matcher->sets_count; i++) {
        page = matcher->sets[i].is_negated ? page : row_set_skip(&matcher->sets[i].rows, page);
    }
    return page;
}

/* Returns those of a page's rows that the sets allow. */
static uint64_t apply_sets(const struct matcher *matcher, uint32_t page, uint64_t rows) {
    for (uint32_t i = 0; i < matcher->sets_count && rows != 0; i++) {
        const uint64_t word = row_set_page(&matcher->sets[i].rows, page);
        rows &= matcher->sets[i].is_negated ? ~word : word;
    }
    return rows;
}

/* Returns those of a page's rows that have changed since the walk began. Removes the rows that are
 * newer than the walk from `rows`, because their keys may have been met under other numbers. */
static uint64_t changed_rows(struct matcher *matcher, const struct id_page *page, uint64_t *rows) {
    uint64_t changed = 0;
    for (uint64_t left = *rows; page->version > matcher->walk_version && left != 0;
         left &= left - 1) {
        const struct index_row *row = page->cells[__builtin_ctzll(left)];
        if (row->first_version > matcher->walk_version) {
            *rows &= ~(left & -left);
        } else if (row->version > matcher->walk_version) {
            changed |= left & -left;
        }
        matcher->work++;
    }
    return changed;
}

static bool passes_conditions(struct matcher *matcher, const struct index_row *row,
                              bool is_changed) {
    matcher->work += ROW_WORK;
    if (is_changed || matcher->conditions_count > FEW_CONDITIONS_MAX) {
        return passes_filter(matcher, row);
    }
    matcher->work += matcher->conditions_count / PAGES_PER_WORK;
    match_triggers_begin_row(matcher, row);
    for (uint32_t i = 0; i < matcher->conditions_count; i++) {
        const struct condition *condition = &matcher->conditions[i];
        if (!condition->is_decided && !match_row(matcher, condition->node, row)) {
            return false;
        }
    }
    return true;
}

/* The arguments and the result of one matcher_next(). */
struct walk_step {
    uint32_t cursor;
    uint32_t *rows;
    size_t rows_max;
    size_t count;
    int64_t work_max;
};

/* Walks the cursor's page from the cursor on. Checks at least one row, if there is any. */
static void walk_page(struct matcher *matcher, struct walk_step *step) {
    const uint32_t number = step->cursor / ID_PAGE_IDS;
    const struct id_page *page = &matcher->index->rows.pages[number];
    uint64_t shown = page->flags & ~(id_bit(step->cursor) - 1);
    const uint64_t changed = changed_rows(matcher, page, &shown);
    const uint64_t candidates = apply_sets(matcher, number, shown) | changed;
    const uint64_t checked = matcher->is_decided ? changed : candidates;
    for (uint64_t left = checked; left != 0; left &= left - 1) {
        matcher_prefetch(matcher, number * ID_PAGE_IDS + (uint32_t)__builtin_ctzll(left));
    }
    matcher->work += __builtin_popcountll(candidates) / PAGES_PER_WORK;
    for (uint64_t left = candidates; left != 0; left &= left - 1) {
        const uint32_t cell = (uint32_t)__builtin_ctzll(left);
        if ((checked & id_bit(cell)) == 0 ||
            passes_conditions(matcher, page->cells[cell], (changed & id_bit(cell)) != 0)) {
            step->rows[step->count++] = number * ID_PAGE_IDS + cell;
        }
        if (step->count == step->rows_max || matcher->work >= step->work_max) {
            step->cursor = number * ID_PAGE_IDS + cell + 1;
            return;
        }
    }
    step->cursor = (number + 1) * ID_PAGE_IDS;
}

size_t matcher_next(struct matcher *matcher, uint32_t *cursor, uint32_t *rows, size_t rows_max,
                    int64_t *work_left) {
    if (*cursor == MATCHER_END || rows_max == 0 || !match_plan_step(matcher, work_left)) {
        return 0;
    }
    struct walk_step step = {.cursor = *cursor, .rows_max = rows_max, .work_max = *work_left};
    step.rows = rows;
    matcher->found_version = matcher->index->version;
    for (uint32_t pages = 0; step.count < rows_max && (pages == 0 || matcher->work < *work_left);
         matcher->work += pages++ % PAGES_PER_WORK == 0) {
        const uint32_t page = skip_pages(matcher, step.cursor / ID_PAGE_IDS);
        if (page >= matcher->index->rows.pages_count) {
            step.cursor = MATCHER_END;
            match_plan_reset(matcher);
            break;
        }
        step.cursor = page == step.cursor / ID_PAGE_IDS ? step.cursor : page * ID_PAGE_IDS;
        walk_page(matcher, &step);
    }
    *cursor = step.cursor;
    *work_left -= match_take_work(matcher);
    return step.count;
}
