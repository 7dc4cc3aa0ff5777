#include "core/search/index/match_triggers.h"

#include "base/compare.h"
#include "base/hash/hash.h"

#include <stdlib.h>

constexpr uint64_t VALUE_WEIGHT = 4;
constexpr uint64_t AFFIX_WEIGHT = 8;
/* A longer affix is found by this many of its bytes. */
constexpr size_t AFFIX_BYTES_MAX = 63;

constexpr int64_t NODE_WORK = 8;
constexpr int64_t LOOKUP_WORK = 2;

/* A leaf with a text. Equal hashes suffice, because a triggered operand is checked. */
struct text_trigger {
    uint64_t hash;
    uint32_t node;
    uint32_t next; /* as in the buckets */
};

struct range_trigger {
    double min;
    double max;
    uint32_t node;
    uint32_t wider; /* the position after the nearest earlier range with a greater max, or 0 */
    uint16_t field;
};

/* The triggers of one field. */
struct field_triggers {
    bool has_whole_texts;
    uint64_t affix_lengths[QUERY_INFIX + 1]; /* by enum query_affix: a bit for each length */
    uint32_t first_range;
    uint32_t ranges_count;
};

struct match_triggers {
    uint64_t secret;
    struct buffer texts;
    uint32_t *buckets; /* the position after the first text, or 0 */
    size_t buckets_mask;
    struct buffer ranges; /* sorted by field and min */
    struct field_triggers fields[];
};

/* ---- choosing the triggers ---- */

/* Working state for one query node, used while the triggers are chosen. */
struct choice {
    uint64_t weight; /* of its leaves */
    bool by_default;
    bool triggers_parent; /* the parent has its triggers */
    bool is_needed;       /* an operand that has been left out has its triggers */
};

static uint64_t leaf_weight(const struct query_node *node) {
    if (node->op == QUERY_WORD) {
        return node->affix == QUERY_WHOLE ? 1 : AFFIX_WEIGHT;
    }
    return node->operands_count == 0 ? VALUE_WEIGHT : 0;
}

uint64_t match_triggers_weigh(const struct query *query) {
    uint64_t weight = 0;
    for (uint32_t i = 0; i < query->nodes_count; i++) {
        weight += leaf_weight(&query->nodes[i]);
    }
    return weight;
}

/* Whether an operand can be left out of a wide node. One that matches by default may have words
 * with scores, which scoring must find. */
static bool is_dispensable(const struct matcher *matcher, const struct choice *choices,
                           uint32_t operand) {
    const struct match_node *known = &matcher->nodes[operand];
    const enum query_operator op = matcher->query->nodes[known->parent].op;
    return choices[operand].by_default ? op == QUERY_AND && !known->has_scored_words
                                       : op == QUERY_OR;
}

static void leave_out_operands(struct matcher *matcher, const struct choice *choices,
                               uint32_t node) {
    matcher->nodes[node].is_wide = true;
    uint32_t *link = &matcher->nodes[node].first_operand;
    while (*link != NODE_NONE) {
        struct match_node *operand = &matcher->nodes[*link];
        operand->is_left_out = is_dispensable(matcher, choices, *link);
        if (operand->is_left_out) {
            *link = operand->next_operand;
        } else {
            link = &operand->next_operand;
        }
    }
}

/* Chooses for an AND, a PHRASE or an OR. */
static void choose_operands(struct matcher *matcher, struct choice *choices, uint32_t node) {
    const struct match_node *nodes = matcher->nodes;
    const bool neutral = matcher->query->nodes[node].op != QUERY_OR;
    uint32_t deciding = NODE_NONE;
    uint64_t dispensable_weight = 0;
    for (uint32_t at = nodes[node].first_operand; at != NODE_NONE; at = nodes[at].next_operand) {
        choices[node].weight += choices[at].weight;
        dispensable_weight += is_dispensable(matcher, choices, at) ? choices[at].weight : 0;
        if (choices[at].by_default != neutral &&
            (deciding == NODE_NONE || nodes[at].cost < nodes[deciding].cost)) {
            deciding = at;
        }
    }
    choices[node].by_default = deciding == NODE_NONE ? neutral : !neutral;
    for (uint32_t at = nodes[node].first_operand; at != NODE_NONE; at = nodes[at].next_operand) {
        choices[at].triggers_parent = deciding == NODE_NONE || at == deciding;
    }
    if (dispensable_weight >= matcher->wide_weight_min) {
        leave_out_operands(matcher, choices, node);
    }
}

static void choose(struct matcher *matcher, struct choice *choices, uint32_t node) {
    const struct query_node *at = &matcher->query->nodes[node];
    if (at->operands_count == 0) {
        choices[node] =
            (struct choice){.weight = leaf_weight(at), .by_default = at->op == QUERY_ALL};
    } else if (at->op == QUERY_NOT) {
        choices[node].weight = choices[node - 1].weight;
        choices[node].by_default = !choices[node - 1].by_default;
        choices[node - 1].triggers_parent = true;
    } else {
        choose_operands(matcher, choices, node);
    }
}

/* ---- the tables of triggers ---- */

/* The kind of a text that is looked up. */
struct text_kind {
    uint32_t space; /* as in the vocabulary */
    enum query_affix affix;
};

static uint64_t hash_text(const struct match_triggers *triggers, struct text_kind kind,
                          struct span text) {
    return hash_bytes(text, triggers->secret + kind.space * (QUERY_INFIX + 1) + kind.affix);
}

static void add_text(struct match_triggers *triggers, const struct query_node *leaf,
                     struct span text, uint32_t node) {
    const struct text_kind kind = {.space = leaf->op == QUERY_TAG ? leaf->fields[0] : SPACE_WORDS,
                                   .affix = leaf->affix};
    if (kind.affix != QUERY_WHOLE && text.length > AFFIX_BYTES_MAX) {
        const size_t skipped = kind.affix == QUERY_SUFFIX ? text.length - AFFIX_BYTES_MAX : 0;
        text = span_of(text.bytes + skipped, AFFIX_BYTES_MAX);
    }
    for (uint32_t i = 0; i < leaf->fields_count; i++) {
        struct field_triggers *field = &triggers->fields[leaf->fields[i]];
        if (kind.affix == QUERY_WHOLE) {
            field->has_whole_texts = true;
        } else {
            field->affix_lengths[kind.affix] |= UINT64_C(1) << text.length;
        }
    }
    const struct text_trigger trigger = {.hash = hash_text(triggers, kind, text), .node = node};
    buffer_append(&triggers->texts, &trigger, sizeof(trigger));
}

static void add_leaf(struct match_triggers *triggers, const struct query_node *leaf,
                     uint32_t node) {
    if (leaf->op == QUERY_RANGE) {
        const struct range_trigger trigger = {
            .min = leaf->min, .max = leaf->max, .node = node, .field = leaf->fields[0]};
        buffer_append(&triggers->ranges, &trigger, sizeof(trigger));
    } else if (leaf->op == QUERY_TAG || leaf->op == QUERY_WORD) {
        add_text(triggers, leaf, leaf->text, node);
        if (leaf->stem.length > 0 && !span_equal(leaf->stem, leaf->text)) {
            add_text(triggers, leaf, leaf->stem, node);
        }
    }
}

static void link_texts(struct match_triggers *triggers) {
    struct text_trigger *texts = (void *)triggers->texts.bytes;
    const size_t count = triggers->texts.length / sizeof(*texts);
    size_t capacity = 1;
    while (capacity < 2 * count) {
        capacity *= 2;
    }
    triggers->buckets = memory_alloc_zeroed(capacity * sizeof(*triggers->buckets));
    triggers->buckets_mask = capacity - 1;
    for (uint32_t i = 0; i < count; i++) {
        uint32_t *bucket = &triggers->buckets[texts[i].hash & triggers->buckets_mask];
        texts[i].next = *bucket;
        *bucket = i + 1;
    }
}

static int compare_ranges(const void *one, const void *other) {
    const struct range_trigger *first = one;
    const struct range_trigger *second = other;
    return first->field != second->field ? COMPARE(first->field, second->field)
                                         : COMPARE(first->min, second->min);
}

static void link_ranges(struct match_triggers *triggers) {
    struct range_trigger *ranges = (void *)triggers->ranges.bytes;
    const size_t count = triggers->ranges.length / sizeof(*ranges);
    if (count > 1) {
        qsort(ranges, count, sizeof(*ranges), compare_ranges);
    }
    for (uint32_t i = 0; i < count; i++) {
        struct field_triggers *field = &triggers->fields[ranges[i].field];
        field->first_range = i - field->ranges_count++;
        uint32_t end = i;
        while (end > field->first_range && ranges[end - 1].max <= ranges[i].max) {
            end = ranges[end - 1].wider;
        }
        ranges[i].wider = end;
    }
}

/* Going backwards meets a parent before its operands. */
static void add_needed_leaves(struct matcher *matcher, struct choice *choices) {
    for (uint32_t i = matcher->query->nodes_count; i-- > 0;) {
        struct match_node *known = &matcher->nodes[i];
        known->triggers_parent = choices[i].triggers_parent && choices[known->parent].is_needed;
        choices[i].is_needed = known->is_left_out || known->triggers_parent;
        if (choices[i].is_needed) {
            add_leaf(matcher->triggers, &matcher->query->nodes[i], i);
        }
    }
}

static void find_triggers(struct matcher *matcher) {
    const uint32_t count = matcher->query->nodes_count;
    struct choice *choices = memory_alloc_zeroed(count * sizeof(*choices));
    matcher->triggers =
        memory_alloc_zeroed(sizeof(struct match_triggers) +
                            matcher->definition->fields_count * sizeof(struct field_triggers));
    matcher->triggers->secret = matcher->index->vocabulary.secret;
    for (uint32_t i = 0; i < count; i++) {
        choose(matcher, choices, i);
    }
    add_needed_leaves(matcher, choices);
    link_texts(matcher->triggers);
    link_ranges(matcher->triggers);
    memory_free(choices);
    matcher->work += count * NODE_WORK;
}

size_t match_triggers_bytes(const struct match_triggers *triggers) {
    return triggers == nullptr ? 0
                               : memory_block_bytes(triggers) + triggers->texts.capacity +
                                     triggers->ranges.capacity +
                                     (triggers->buckets_mask + 1) * sizeof(*triggers->buckets);
}

void match_triggers_free(struct match_triggers *triggers) {
    if (triggers != nullptr) {
        buffer_free(&triggers->texts);
        buffer_free(&triggers->ranges);
        memory_free(triggers->buckets);
        memory_free(triggers);
    }
}

/* ---- rows ---- */

/* Puts each operand that has been left out and has this trigger back into its list. */
static void fire(struct matcher *matcher, uint32_t leaf) {
    for (uint32_t at = leaf; matcher->nodes[at].fired_row != matcher->rows_begun;) {
        struct match_node *known = &matcher->nodes[at];
        known->fired_row = matcher->rows_begun;
        matcher->work++;
        if (known->is_left_out) {
            struct match_node *parent = &matcher->nodes[known->parent];
            known->next_operand = match_first_operand(matcher, known->parent);
            parent->first_fired = at;
            parent->listed_row = matcher->rows_begun;
        }
        at = known->triggers_parent ? known->parent : at;
    }
}

static void fire_text(struct matcher *matcher, struct text_kind kind, struct span text) {
    const struct match_triggers *triggers = matcher->triggers;
    const uint64_t hash = hash_text(triggers, kind, text);
    matcher->work += LOOKUP_WORK;
    for (uint32_t end = triggers->buckets[hash & triggers->buckets_mask]; end != 0;) {
        const struct text_trigger *trigger =
            (const struct text_trigger *)(const void *)triggers->texts.bytes + end - 1;
        if (trigger->hash == hash) {
            fire(matcher, trigger->node);
        }
        end = trigger->next;
        matcher->work++;
    }
}

static void fire_affixes(struct matcher *matcher, struct text_kind kind, uint64_t lengths,
                         struct span text) {
    for (; lengths != 0 && (size_t)__builtin_ctzll(lengths) <= text.length;
         lengths &= lengths - 1) {
        const size_t length = (size_t)__builtin_ctzll(lengths);
        const size_t last = kind.affix == QUERY_PREFIX ? 0 : text.length - length;
        for (size_t at = kind.affix == QUERY_SUFFIX ? last : 0; at <= last; at++) {
            fire_text(matcher, kind, span_of(text.bytes + at, length));
        }
    }
}

static void fire_term(struct matcher *matcher, const struct field_triggers *field, uint32_t id) {
    const struct vocabulary *vocabulary = &matcher->index->vocabulary;
    const struct term *term = vocabulary_term(vocabulary, id);
    struct text_kind kind = {.space = term->space, .affix = QUERY_WHOLE};
    if (field->has_whole_texts) {
        fire_text(matcher, kind, term_text(term));
    }
    if (field->has_whole_texts && term->stem != ID_NONE) {
        fire_text(matcher, kind, term_text(vocabulary_term(vocabulary, term->stem)));
    }
    for (kind.affix = QUERY_PREFIX; kind.affix <= QUERY_INFIX; kind.affix++) {
        fire_affixes(matcher, kind, field->affix_lengths[kind.affix], term_text(term));
    }
}

/* Finds the ranges that begin at or before the number, and visits them backwards. */
static void fire_number(struct matcher *matcher, const struct field_triggers *field,
                        double number) {
    const struct range_trigger *ranges = (const void *)matcher->triggers->ranges.bytes;
    uint32_t end = field->first_range;
    for (uint32_t high = end + field->ranges_count; end < high; matcher->work++) {
        const uint32_t middle = end + (high - end) / 2;
        if (ranges[middle].min <= number) {
            end = middle + 1;
        } else {
            high = middle;
        }
    }
    for (; end > field->first_range; matcher->work++) {
        if (ranges[end - 1].max >= number) {
            fire(matcher, ranges[--end].node);
        } else {
            end = ranges[end - 1].wider;
        }
    }
}

static bool has_texts(const struct field_triggers *field) {
    return field->has_whole_texts ||
           (field->affix_lengths[QUERY_PREFIX] | field->affix_lengths[QUERY_SUFFIX] |
            field->affix_lengths[QUERY_INFIX]) != 0;
}

void match_triggers_begin_row(struct matcher *matcher, const struct index_row *row) {
    if (matcher->triggers == nullptr && matcher->weight >= matcher->wide_weight_min) {
        find_triggers(matcher);
    }
    matcher->rows_begun++;
    matcher->unfired_row = row;
}

void match_triggers_fire(struct matcher *matcher) {
    const struct index_row *row = matcher->unfired_row;
    matcher->unfired_row = nullptr;
    for (uint32_t i = 0; i < matcher->definition->fields_count; i++) {
        const struct field_triggers *field = &matcher->triggers->fields[i];
        if (field->ranges_count > 0) {
            const struct cell_run run = cells_values(matcher->definition, row->cells, i);
            for (size_t at = 0; at < run.count; at += NUMBER_CELLS) {
                fire_number(matcher, field, cells_number(run.cells + at));
            }
        } else if (has_texts(field)) {
            const struct cell_run run = cells_values(matcher->definition, row->cells, i);
            for (size_t at = 0; at < run.count; at++) {
                if (run.cells[at] != ID_NONE) {
                    fire_term(matcher, field, run.cells[at]);
                }
            }
        }
    }
    matcher->work += matcher->definition->fields_count / NODE_WORK;
}
