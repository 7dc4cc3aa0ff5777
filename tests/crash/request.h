/* Requests of a crash test. A request is a few steps, each one command; more than one of them is a
 * transaction. All that a step carries comes from its seed, so a request is small however large its
 * values are.
 *
 * Keys, fields and elements are numbers here, and names on the server. Texts belong to the caller.
 */
#ifndef TARN_TESTS_CRASH_REQUEST_H
#define TARN_TESTS_CRASH_REQUEST_H

#include <stddef.h>
#include <stdint.h>

#define MODEL_DATABASES 2
#define MODEL_KEYS 96
#define MODEL_FIELDS 300 /* also the items of a Bloom filter, which are numbers */
#define MODEL_NAME_BYTES 32
#define REQUEST_STEPS_MAX 6
/* Values are at most so long when a step brings them; APPEND and SETRANGE make longer ones. */
#define MODEL_VALUE_BYTES_MAX ((size_t)300 * 1024)

enum step_kind {
    STEP_SET,
    STEP_INCREMENT,
    STEP_APPEND,
    STEP_SET_RANGE,
    STEP_SET_MANY, /* two keys */
    STEP_HASH_SET,
    STEP_HASH_DELETE,
    STEP_LIST_PUSH_FIRST,
    STEP_LIST_PUSH_LAST,
    STEP_LIST_POP_FIRST,
    STEP_LIST_POP_LAST,
    STEP_LIST_PUT,
    STEP_LIST_INSERT,
    STEP_LIST_REMOVE,
    STEP_LIST_MOVE, /* to another key */
    STEP_SET_ADD,
    STEP_SET_REMOVE,
    STEP_SET_MOVE, /* to another key */
    STEP_BLOOM_ADD,
    STEP_SORTED_ADD,
    STEP_SORTED_INCREMENT,
    STEP_SORTED_REMOVE,
    STEP_SORTED_REMOVE_RANKS,
    STEP_SORTED_POP,
    STEP_JSON_CREATE,
    STEP_JSON_APPEND,
    STEP_JSON_DELETE,
    STEP_STREAM_ADD,
    STEP_STREAM_TRIM,
    STEP_DELETE,    /* two keys */
    STEP_EXPIRE_AT, /* far from now */
    STEP_PERSIST,
    STEP_RENAME,
    STEP_COPY,        /* replaces */
    STEP_COPY_ACROSS, /* to the other database */
    STEP_FLUSH,
    STEP_SWAP,
    STEP_KINDS,
};

struct step {
    enum step_kind kind;
    uint32_t database;
    uint32_t key;
    uint32_t other;
    uint32_t length;
    uint32_t offset;
    uint64_t seed;
};

struct request {
    struct step steps[REQUEST_STEPS_MAX];
    uint32_t count;
};

/* Numbers that follow from a seed. */
uint64_t model_random(uint64_t *state);

void request_make(struct request *request, uint64_t *state);

/* ---- what a step brings ---- */

struct model_text {
    char *bytes; /* ends with 0; NULL: there is none */
    size_t length;
};

/* Its value; more: 0, and 1 for the second one of STEP_SET_MANY. */
struct model_text step_value(const struct step *step, uint32_t more);
uint32_t step_fields(const struct step *step);
uint32_t step_field(const struct step *step, uint32_t i);
int64_t step_expiry(const struct step *step);
/* Elements, which come again and again; half of all keys have numbers. */
uint32_t step_items(const struct step *step);
struct model_text step_item(const struct step *step, uint32_t i);
/* In halves, so that not all scores are whole numbers. */
uint32_t step_score(const struct step *step, uint32_t i);
/* How many elements go. */
uint32_t step_count(const struct step *step);
uint32_t step_length_max(const struct step *step); /* of a stream that is trimmed */
/* A place in a list, counted from its end if it is below 0; a first rank. */
int32_t step_place(const struct step *step);
bool step_is_first(const struct step *step);       /* that end of a list, or before an element */
bool step_is_other_first(const struct step *step); /* the same of the other key's list */

/* ---- its command ---- */

#define STEP_ARGUMENTS_MAX 160
struct step_command {
    int count;
    char *arguments[STEP_ARGUMENTS_MAX];
    size_t lengths[STEP_ARGUMENTS_MAX];
};
/* The model's databases are base and base + 1 on the server. */
void step_command_make(struct step_command *command, const struct step *step, uint32_t base);
void step_command_free(struct step_command *command);

void model_key_name(char name[MODEL_NAME_BYTES], uint32_t key);
void model_score_name(char name[MODEL_NAME_BYTES], uint32_t halves);
/* False: no such field's name. */
bool model_field_number(const char *name, uint32_t *field);

#endif
