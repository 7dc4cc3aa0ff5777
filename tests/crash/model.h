/* What two databases must hold after a sequence of requests: the recorder's half of a crash test.
 * model_apply() does what the server should do and says what it should answer.
 *
 * Memory: a model owns copies of all values.
 */
#ifndef TARN_TESTS_CRASH_MODEL_H
#define TARN_TESTS_CRASH_MODEL_H

#include "tests/crash/request.h"

/* What a step answers. */
enum answer_kind { ANSWER_OK, ANSWER_ERROR, ANSWER_NIL, ANSWER_INTEGER, ANSWER_TEXTS };

struct answer {
    enum answer_kind kind;
    int64_t integer;
    uint64_t sum; /* of the texts, one or an array of them: model_add_to_sum() from 0 on */
};

enum model_kind {
    MODEL_NONE,
    MODEL_STRING,
    MODEL_HASH,
    MODEL_LIST,
    MODEL_SET,
    MODEL_SORTED,
    MODEL_STREAM,
    MODEL_JSON,
    MODEL_BLOOM, /* kept like a set */
    MODEL_KINDS,
};

struct model_value {
    enum model_kind kind;
    int64_t expiry_ms; /* -1: none */
    struct model_text text;
    struct model_text *fields; /* MODEL_FIELDS of them */
    /* Of a list; of a set in the order of their bytes; of a sorted set in its order, each with its
     * score in front: MODEL_SCORE_BYTES; of a stream likewise with the number in their ids. */
    struct model_text *items;
    uint32_t count;
};

struct model {
    struct model_value values[MODEL_DATABASES][MODEL_KEYS];
};

struct model *model_new(void);
void model_free(struct model *model);
void model_copy(struct model *target, const struct model *source);
void model_apply(struct model *model, const struct request *request,
                 struct answer answers[REQUEST_STEPS_MAX]);

/* Sets a value as it was found on a server. */
void model_put_text(struct model_value *value, const char *bytes, size_t length);
void model_put_field(struct model_value *value, uint32_t field, const char *bytes, size_t length);

/* True if they hold the same; otherwise says where they do not. */
bool model_equals(const struct model *expected, const struct model *found, char *difference,
                  size_t size);

void model_add_to_sum(uint64_t *sum, const char *bytes, size_t length);

/* ---- for collections.c ---- */

struct model_text model_text_copy(const char *bytes, size_t length);
void model_text_clear(struct model_text *text);
void model_value_clear(struct model_value *value);

#endif
