/* A brute-force model of search, for index_test.c. It reads documents with ordinary commands from
 * the harness's twin, and evaluates random queries on their texts.
 *
 * Both indexes of a database have the same fields. Documents have short values without escapes.
 */
#ifndef TARN_TESTS_UNIT_SEARCH_INDEX_MODEL_H
#define TARN_TESTS_UNIT_SEARCH_INDEX_MODEL_H

#include "core/search/syntax/query.h"
#include "core/store/hidden_slots.h"
#include "tests/unit/core/store/cold/cold_fixture.h"

#include <math.h>

#define MODEL_VALUES_MAX 24
#define MODEL_TEXT_BYTES 24
#define MODEL_NODES_MAX 48

enum { FIELD_TAG, FIELD_NUMBER, FIELD_TEXT, FIELD_PLAIN_TEXT, FIELD_VECTOR, FIELDS };

#define MODEL_VECTOR "VECTOR FLAT 6 TYPE FLOAT32 DIM 2 DISTANCE_METRIC L2"
#define MODEL_HASH_SOURCE                                                                          \
    "ON HASH PREFIX 1 d: SCHEMA g TAG SORTABLE n NUMERIC t TEXT u TEXT NOSTEM WEIGHT 2 "           \
    "v " MODEL_VECTOR
#define MODEL_JSON_SOURCE                                                                          \
    "ON JSON PREFIX 1 d: SCHEMA $.g AS g TAG $.n AS n NUMERIC $.t AS t TEXT "                      \
    "$.u AS u TEXT NOSTEM WEIGHT 2 $.v AS v " MODEL_VECTOR

/* Tags, numbers or words. An empty string separates two values of a text. */
struct model_field {
    unsigned count;
    char values[MODEL_VALUES_MAX][MODEL_TEXT_BYTES];
};

struct model_document {
    bool exists;
    bool is_json;
    bool is_suitable;
    struct model_field fields[FIELDS];
};

/* ---- documents ---- */

static inline void model_add(struct model_field *field, struct span value) {
    ck_assert(field->count < MODEL_VALUES_MAX && value.length < MODEL_TEXT_BYTES);
    snprintf(field->values[field->count++], MODEL_TEXT_BYTES, "%.*s", (int)value.length,
             value.bytes);
}

/* Splits a hash field or a JSON text into values. */
static inline void model_split(struct model_field *field, struct span text, bool is_text) {
    for (size_t at = 0, first = 0; at <= text.length; at++) {
        if (at == text.length || strchr(" ,[]\"", text.bytes[at]) != NULL) {
            if (at > first || (is_text && at < text.length && text.bytes[at] == ',')) {
                model_add(field, span_of(text.bytes + first, at - first));
            }
            first = at + 1;
        }
    }
}

/* Runs a read on the twin, which deletes no expired key. */
static inline const char *model_ask(struct call_harness *harness, const char *command,
                                    const char *key, const char *rest) {
    char line[128];
    snprintf(line, sizeof(line), "%s %s %s", command, key, rest);
    harness->environment.keyspace = harness->twin;
    harness->keeps_expired = true;
    const char *reply = call_harness_line(harness, line);
    harness->environment.keyspace = harness->keyspace;
    harness->keeps_expired = false;
    return reply;
}

/* Reads a key of the harness's database. */
static inline void model_read(struct call_harness *harness, const char *key,
                              struct model_document *document) {
    static const char *const paths[FIELDS] = {"$.g", "$.n", "$.t", "$.u", "$.v"};
    const uint16_t slot = slot_of_key(span_of_string(key));
    const char *type = model_ask(harness, "TYPE", key, "");
    document->is_json = strcmp(type, "+ReJSON-RL\r\n") == 0;
    document->exists = key[0] == 'd' &&
                       !store_hides(keyspace_store(harness->twin, slot), harness->database, slot) &&
                       (document->is_json || (strcmp(type, "+hash\r\n") == 0 &&
                                              model_ask(harness, "HKEYS", key, "")[1] != '0'));
    document->is_suitable = true;
    for (unsigned i = 0; i < FIELDS && document->exists; i++) {
        const char *reply = document->is_json ? model_ask(harness, "JSON.GET", key, paths[i])
                                              : model_ask(harness, "HGET", key, paths[i] + 2);
        document->fields[i].count = 0;
        if (reply[1] != '-') {
            struct span text;
            call_harness_bulk(reply, &text);
            model_split(&document->fields[i], text, i == FIELD_TEXT || i == FIELD_PLAIN_TEXT);
        }
        document->is_suitable &=
            document->fields[i].count == 0 || strcmp(document->fields[i].values[0], "bad") != 0;
    }
}

/* ---- queries ---- */

struct model_query {
    struct query query;
    struct query_node nodes[MODEL_NODES_MAX];
    char texts[MODEL_NODES_MAX][2][MODEL_TEXT_BYTES];
    struct analyzer *analyzer;
    struct random *dice;
};

/* Many tags and words share more bytes than the keys of the vocabulary's order have. */
static inline const char *model_any_word(struct random *dice, char word[MODEL_TEXT_BYTES]) {
    static const char *const common[] = {"run",  "runs",   "running", "dog",  "dogs",
                                         "agre", "agreed", "agree",   "cats", "red"};
    const unsigned number = (unsigned)random_below(dice, 120);
    if (random_below(dice, 3) != 0) {
        snprintf(word, MODEL_TEXT_BYTES, "%s", common[number % UNIT_COUNT(common)]);
    } else {
        snprintf(word, MODEL_TEXT_BYTES, number % 2 == 0 ? "w%u" : "lengthy%u", number);
    }
    return word;
}

static inline struct query_node *model_push(struct model_query *model, enum query_operator op,
                                            uint32_t operands_count) {
    struct query_node *node = &model->nodes[model->query.nodes_count++];
    *node = (struct query_node){.op = op, .operands_count = operands_count, .subtree_count = 1};
    for (uint32_t i = 0; i < operands_count; i++) {
        node->subtree_count += (node - node->subtree_count)->subtree_count;
    }
    return node;
}

/* Appends a tag or a word. `fields` chooses among the fields of a word. */
static inline struct query_node *model_push_term(struct model_query *model, enum query_operator op,
                                                 unsigned fields) {
    static const uint16_t positions[] = {FIELD_TEXT, FIELD_PLAIN_TEXT, FIELD_TAG};
    char *text = model->texts[model->query.nodes_count][0];
    struct query_node *node = model_push(model, op, 0);
    node->text = span_of_string(model_any_word(model->dice, text));
    node->fields = &positions[op == QUERY_TAG ? 2 : fields % 2];
    node->fields_count = op == QUERY_WORD && fields == 2 ? 2 : 1;
    return node;
}

static inline void model_push_leaf(struct model_query *model) {
    static const uint16_t number_field = FIELD_NUMBER;
    const unsigned kind = (unsigned)random_below(model->dice, 24);
    const unsigned fields = (unsigned)random_below(model->dice, 3);
    if (kind < 2) {
        model_push(model, kind == 0 ? QUERY_ALL : QUERY_NONE, 0);
    } else if (kind < 4) {
        model_push_term(model, QUERY_WORD, fields);
        model_push_term(model, QUERY_WORD, fields);
        model_push(model, QUERY_PHRASE, 2);
    } else if (kind < 9) {
        struct query_node *node = model_push(model, QUERY_RANGE, 0);
        const double bound = (double)random_below(model->dice, 40) - 10;
        node->fields = &number_field;
        node->fields_count = 1;
        node->min = kind == 4 ? -INFINITY : bound;
        node->max = kind == 5 ? INFINITY : bound + (double)fields * 4;
    } else {
        char *stem = model->texts[model->query.nodes_count][1];
        struct query_node *node = model_push_term(model, kind % 2 ? QUERY_TAG : QUERY_WORD, fields);
        if (kind < 15) {
            const size_t length = 1 + random_below(model->dice, node->text.length);
            const size_t rest = node->text.length - length;
            node->affix = kind < 11 ? QUERY_PREFIX : kind < 13 ? QUERY_SUFFIX : QUERY_INFIX;
            node->text.bytes += kind < 11 ? 0 : kind < 13 ? rest : rest / 2;
            node->text.length = length;
        } else if (node->op == QUERY_WORD && kind != 16) {
            const struct span found = analyzer_stem(model->analyzer, node->text);
            node->stem = span_of(memcpy(stem, found.bytes, found.length), found.length);
        }
    }
}

/* Builds a random filter. The analyzer and the dice are set. */
static inline void model_draw_query(struct model_query *model) {
    model->query = (struct query){.nodes = model->nodes};
    uint32_t subtrees = 0;
    for (uint64_t leaves = 1 + random_below(model->dice, 7); leaves > 0; leaves--) {
        model_push_leaf(model);
        subtrees++;
        if (subtrees > 1 && (leaves == 1 || random_below(model->dice, 3) == 0)) {
            const uint32_t count =
                leaves == 1 ? subtrees : 2 + (uint32_t)random_below(model->dice, subtrees - 1);
            model_push(model, random_below(model->dice, 2) == 0 ? QUERY_AND : QUERY_OR, count);
            subtrees -= count - 1;
        }
        if (random_below(model->dice, 4) == 0) {
            model_push(model, QUERY_NOT, 1);
        }
    }
}

static inline bool model_has_part(const struct query_node *node, struct span value) {
    for (size_t at = 0; at + node->text.length <= value.length; at++) {
        const bool is_first = at == 0;
        const bool is_last = at + node->text.length == value.length;
        if (span_equal(span_of(value.bytes + at, node->text.length), node->text) &&
            (is_first || node->affix == QUERY_SUFFIX || node->affix == QUERY_INFIX) &&
            (is_last || node->affix == QUERY_PREFIX || node->affix == QUERY_INFIX)) {
            return true;
        }
    }
    return false;
}

/* Whether the value at this position of a field matches a leaf, or begins a phrase. */
static inline bool model_value_matches(const struct model_query *model,
                                       const struct query_node *node,
                                       const struct model_field *field, unsigned at) {
    const struct span value = span_of_string(field->values[at]);
    if (node->op == QUERY_RANGE) {
        const double number = strtod(field->values[at], NULL);
        return number >= node->min && number <= node->max;
    }
    if (node->op == QUERY_PHRASE) {
        return at + 1 < field->count && span_equal(value, node[-2].text) &&
               span_equal(span_of_string(field->values[at + 1]), node[-1].text);
    }
    return model_has_part(node, value) ||
           (node->stem.length > 0 && value.length > 0 && value.bytes[0] == node->stem.bytes[0] &&
            (span_equal(value, node->stem) ||
             span_equal(analyzer_stem(model->analyzer, value), node->stem)));
}

static inline bool model_leaf_matches(const struct model_query *model,
                                      const struct query_node *node,
                                      const struct model_document *document) {
    const struct query_node *scope = node->op == QUERY_PHRASE ? node - 1 : node;
    for (uint32_t i = 0; i < scope->fields_count; i++) {
        const struct model_field *field = &document->fields[scope->fields[i]];
        struct query_node unstemmed = *node;
        unstemmed.stem.length = 0;
        const bool has_no_stems = node->op == QUERY_WORD && scope->fields[i] == FIELD_PLAIN_TEXT;
        for (unsigned at = 0; at < field->count; at++) {
            if (model_value_matches(model, has_no_stems ? &unstemmed : node, field, at)) {
                return true;
            }
        }
    }
    return node->op == QUERY_ALL;
}

static inline bool model_matches(const struct model_query *model,
                                 const struct model_document *document) {
    bool stack[MODEL_NODES_MAX] = {false};
    uint32_t depth = 0;
    for (uint32_t i = 0; i < model->query.nodes_count; i++) {
        const struct query_node *node = &model->nodes[i];
        uint32_t matching = 0;
        for (uint32_t left = node->operands_count; left > 0; left--) {
            matching += stack[--depth];
        }
        stack[depth++] = node->op == QUERY_AND   ? matching == node->operands_count
                         : node->op == QUERY_OR  ? matching > 0
                         : node->op == QUERY_NOT ? matching == 0
                                                 : model_leaf_matches(model, node, document);
    }
    return stack[0];
}

#endif
