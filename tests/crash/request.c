#include "tests/crash/request.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define EXPIRY_FIRST_MS INT64_C(4000000000000)
/* Few different ones, so that LREM, SMOVE and their like find some. */
#define ITEMS 250
#define ITEMS_OF_LISTS 40
#define ITEMS_AT_ONCE 60
#define PLACES 24

uint64_t model_random(uint64_t *state) {
    uint64_t mixed = *state += UINT64_C(0x9e3779b97f4a7c15);
    mixed = (mixed ^ (mixed >> 30)) * UINT64_C(0xbf58476d1ce4e5b9);
    mixed = (mixed ^ (mixed >> 27)) * UINT64_C(0x94d049bb133111eb);
    return mixed ^ (mixed >> 31);
}

static uint32_t random_below(uint64_t *state, uint32_t bound) {
    return (uint32_t)(model_random(state) % bound);
}

/* ---- what a step brings ---- */

/* Letters only, so that no such value is a number. Every other one compresses well. */
struct model_text step_value(const struct step *step, uint32_t more) {
    struct model_text value = {.bytes = malloc(step->length + 1), .length = step->length};
    uint64_t state = step->seed + more;
    bool is_even = state % 2 == 0;
    uint64_t word = model_random(&state);
    for (size_t i = 0; i < value.length; i++) {
        if (i % 8 == 0 && (!is_even || i % 512 == 0)) {
            word = model_random(&state);
        }
        value.bytes[i] = (char)('a' + (word >> (i % 8 * 8)) % 26);
    }
    value.bytes[value.length] = '\0';
    return value;
}

/* The i-th number that a step draws. */
static uint32_t step_draw(const struct step *step, uint32_t i, uint32_t bound) {
    uint64_t state = step->seed + i;
    return random_below(&state, bound);
}

uint32_t step_fields(const struct step *step) {
    return 1 + (uint32_t)(step->seed % 5);
}

uint32_t step_field(const struct step *step, uint32_t i) {
    return step_draw(step, i, MODEL_FIELDS);
}

int64_t step_expiry(const struct step *step) {
    return EXPIRY_FIRST_MS + (int64_t)(step->seed % 1000000007);
}

uint32_t step_items(const struct step *step) {
    return 1 + (uint32_t)(step->seed % 4 == 0 ? step->seed / 4 % ITEMS_AT_ONCE : step->seed % 4);
}

static bool is_of_lists(enum step_kind kind) {
    return kind >= STEP_LIST_PUSH_FIRST && kind <= STEP_LIST_MOVE;
}

struct model_text step_item(const struct step *step, uint32_t i) {
    uint32_t item = step_draw(step, i, is_of_lists(step->kind) ? ITEMS_OF_LISTS : ITEMS);
    struct model_text text;
    if (step->key % 2 == 0) { /* of all sizes that a set of integers has */
        long long number = (long long)item * item * item * item - 1000;
        text.bytes = malloc(MODEL_NAME_BYTES);
        text.length = (size_t)snprintf(text.bytes, MODEL_NAME_BYTES, "%lld", number);
        return text;
    }
    int more = item % 8 == 0 ? (int)(item * 337 % 12000) : 0;
    text.bytes = malloc(MODEL_NAME_BYTES + (size_t)more);
    text.length = (size_t)snprintf(text.bytes, MODEL_NAME_BYTES, "item:%u", item);
    memset(text.bytes + text.length, ' ', (size_t)more);
    text.length += (size_t)more;
    text.bytes[text.length] = '\0';
    return text;
}

uint32_t step_score(const struct step *step, uint32_t i) {
    return step_draw(step, i + ITEMS_AT_ONCE, 100);
}

uint32_t step_count(const struct step *step) {
    return 1 + (uint32_t)(step->seed % 8);
}

uint32_t step_length_max(const struct step *step) {
    return 50 * step_count(step);
}

int32_t step_place(const struct step *step) {
    return (int32_t)step_draw(step, 2 * ITEMS_AT_ONCE, PLACES) - PLACES / 4;
}

bool step_is_first(const struct step *step) {
    return step->seed / 8 % 2 == 0;
}

bool step_is_other_first(const struct step *step) {
    return step->seed / 16 % 2 == 0;
}

/* ---- its command ---- */

static void add_text(struct step_command *command, struct model_text text) {
    command->arguments[command->count] = text.bytes;
    command->lengths[command->count++] = text.length;
}

static void add_word(struct step_command *command, const char *word) {
    add_text(command, (struct model_text){.bytes = strdup(word), .length = strlen(word)});
}

static void add_number(struct step_command *command, long long number) {
    char word[MODEL_NAME_BYTES];
    snprintf(word, sizeof(word), "%lld", number);
    add_word(command, word);
}

void model_score_name(char name[MODEL_NAME_BYTES], uint32_t halves) {
    snprintf(name, MODEL_NAME_BYTES, "%u%s", halves / 2, halves % 2 == 0 ? "" : ".5");
}

static void add_score(struct step_command *command, uint32_t halves) {
    char name[MODEL_NAME_BYTES];
    model_score_name(name, halves);
    add_word(command, name);
}

void model_key_name(char name[MODEL_NAME_BYTES], uint32_t key) {
    snprintf(name, MODEL_NAME_BYTES, "key:%u", key);
}

bool model_field_number(const char *name, uint32_t *field) {
    char rest;
    return sscanf(name, "field:%u%c", field, &rest) == 1 && *field < MODEL_FIELDS;
}

static void add_key(struct step_command *command, uint32_t key) {
    char name[MODEL_NAME_BYTES];
    model_key_name(name, key);
    add_word(command, name);
}

static void add_fields(struct step_command *command, const struct step *step) {
    for (uint32_t i = 0; i < step_fields(step); i++) {
        char name[MODEL_NAME_BYTES];
        snprintf(name, sizeof(name), "field:%u", step_field(step, i));
        add_word(command, name);
        if (step->kind == STEP_HASH_SET) {
            add_text(command, step_value(step, 0));
        }
    }
}

static void add_items(struct step_command *command, const struct step *step) {
    for (uint32_t i = 0; i < step_items(step); i++) {
        if (step->kind == STEP_SORTED_ADD) {
            add_score(command, step_score(step, i));
        }
        add_text(command, step_item(step, i));
    }
}

/* A JSON document is an array of strings inside an object. */
static void add_rest_of_document(struct step_command *command, const struct step *step) {
    if (step->kind == STEP_JSON_CREATE) {
        add_word(command, "$");
        add_word(command, "{\"items\":[]}");
        add_word(command, "NX");
    } else if (step->kind == STEP_JSON_DELETE) {
        char path[MODEL_NAME_BYTES];
        snprintf(path, sizeof(path), "$.items[1:%u]", 1 + step_count(step));
        add_word(command, path);
    } else {
        add_word(command, ".items");
        for (uint32_t i = 0; i < step_items(step); i++) {
            const struct model_text item = step_item(step, i);
            const struct model_text quoted = {.bytes = malloc(item.length + 3),
                                              .length = item.length + 2};
            snprintf(quoted.bytes, quoted.length + 1, "\"%s\"", item.bytes);
            add_text(command, quoted);
            free(item.bytes);
        }
    }
}

/* The error rate is so low that the filter answers like a set. The second layer has many pages. */
static void add_rest_of_filter(struct step_command *command, const struct step *step) {
    static const char *const options[] = {"ERROR",     "1e-12", "CAPACITY", "100",
                                          "EXPANSION", "100",   "ITEMS"};
    for (size_t i = 0; i < sizeof(options) / sizeof(options[0]); i++) {
        add_word(command, options[i]);
    }
    for (uint32_t i = 0; i < step_items(step); i++) {
        add_number(command, step_field(step, i));
    }
}

static const char *const step_names[STEP_KINDS] = {
    [STEP_SET] = "SET",
    [STEP_INCREMENT] = "INCR",
    [STEP_APPEND] = "APPEND",
    [STEP_SET_RANGE] = "SETRANGE",
    [STEP_SET_MANY] = "MSET",
    [STEP_HASH_SET] = "HSET",
    [STEP_HASH_DELETE] = "HDEL",
    [STEP_LIST_PUSH_FIRST] = "LPUSH",
    [STEP_LIST_PUSH_LAST] = "RPUSH",
    [STEP_LIST_POP_FIRST] = "LPOP",
    [STEP_LIST_POP_LAST] = "RPOP",
    [STEP_LIST_PUT] = "LSET",
    [STEP_LIST_INSERT] = "LINSERT",
    [STEP_LIST_REMOVE] = "LREM",
    [STEP_LIST_MOVE] = "LMOVE",
    [STEP_SET_ADD] = "SADD",
    [STEP_SET_REMOVE] = "SREM",
    [STEP_SET_MOVE] = "SMOVE",
    [STEP_BLOOM_ADD] = "BF.INSERT",
    [STEP_SORTED_ADD] = "ZADD",
    [STEP_SORTED_INCREMENT] = "ZINCRBY",
    [STEP_SORTED_REMOVE] = "ZREM",
    [STEP_SORTED_REMOVE_RANKS] = "ZREMRANGEBYRANK",
    [STEP_SORTED_POP] = "ZPOPMIN",
    [STEP_JSON_CREATE] = "JSON.SET",
    [STEP_JSON_APPEND] = "JSON.ARRAPPEND",
    [STEP_JSON_DELETE] = "JSON.DEL",
    [STEP_STREAM_ADD] = "XADD",
    [STEP_STREAM_TRIM] = "XTRIM",
    [STEP_DELETE] = "DEL",
    [STEP_EXPIRE_AT] = "PEXPIREAT",
    [STEP_PERSIST] = "PERSIST",
    [STEP_RENAME] = "RENAME",
    [STEP_COPY] = "COPY",
    [STEP_COPY_ACROSS] = "COPY",
    [STEP_FLUSH] = "FLUSHDB",
    [STEP_SWAP] = "SWAPDB",
};

/* What follows the key of a list, set, sorted set or stream. */
static void add_rest_of_collection(struct step_command *command, const struct step *step) {
    switch (step->kind) {
    case STEP_LIST_POP_FIRST:
    case STEP_LIST_POP_LAST:
    case STEP_SORTED_POP:
        add_number(command, step_count(step));
        break;
    case STEP_LIST_PUT:
        add_number(command, step_place(step));
        add_text(command, step_item(step, 0));
        break;
    case STEP_LIST_INSERT:
        add_word(command, step_is_first(step) ? "BEFORE" : "AFTER");
        add_text(command, step_item(step, 0));
        add_text(command, step_item(step, 1));
        break;
    case STEP_LIST_REMOVE:
        add_number(command, step_place(step));
        add_text(command, step_item(step, 0));
        break;
    case STEP_LIST_MOVE:
        add_key(command, step->other);
        add_word(command, step_is_first(step) ? "LEFT" : "RIGHT");
        add_word(command, step_is_other_first(step) ? "LEFT" : "RIGHT");
        break;
    case STEP_SET_MOVE:
        add_key(command, step->other);
        add_text(command, step_item(step, 0));
        break;
    case STEP_BLOOM_ADD:
        add_rest_of_filter(command, step);
        break;
    case STEP_SORTED_INCREMENT:
        add_score(command, step_score(step, 0));
        add_text(command, step_item(step, 0));
        break;
    case STEP_SORTED_REMOVE_RANKS:
        add_number(command, step_place(step));
        add_number(command, step_place(step) + (int32_t)step_count(step));
        break;
    case STEP_JSON_CREATE:
    case STEP_JSON_APPEND:
    case STEP_JSON_DELETE:
        add_rest_of_document(command, step);
        break;
    case STEP_STREAM_ADD:
        add_word(command, "1-*");
        add_word(command, "item");
        add_text(command, step_item(step, 0));
        break;
    case STEP_STREAM_TRIM:
        add_word(command, "MAXLEN");
        add_number(command, step_length_max(step));
        break;
    default:
        add_items(command, step);
        break;
    }
}

/* What follows the key otherwise. */
static void add_rest(struct step_command *command, const struct step *step, uint32_t base) {
    switch (step->kind) {
    case STEP_SET_RANGE:
        add_number(command, step->offset);
        add_text(command, step_value(step, 0));
        break;
    case STEP_SET:
    case STEP_APPEND:
        add_text(command, step_value(step, 0));
        break;
    case STEP_SET_MANY:
        add_text(command, step_value(step, 0));
        add_key(command, step->other);
        add_text(command, step_value(step, 1));
        break;
    case STEP_HASH_SET:
    case STEP_HASH_DELETE:
        add_fields(command, step);
        break;
    case STEP_EXPIRE_AT:
        add_number(command, step_expiry(step));
        break;
    case STEP_DELETE:
    case STEP_RENAME:
        add_key(command, step->other);
        break;
    case STEP_COPY_ACROSS:
    case STEP_COPY:
        add_key(command, step->other);
        if (step->kind == STEP_COPY_ACROSS) {
            add_word(command, "DB");
            add_number(command, base + 1 - step->database);
        }
        add_word(command, "REPLACE");
        break;
    default:
        break;
    }
}

static bool is_of_collection(enum step_kind kind) {
    return kind >= STEP_LIST_PUSH_FIRST && kind <= STEP_STREAM_TRIM;
}

void step_command_make(struct step_command *command, const struct step *step, uint32_t base) {
    command->count = 0;
    add_word(command, step_names[step->kind]);
    if (step->kind == STEP_SWAP) {
        add_number(command, base);
        add_number(command, base + 1);
    } else if (step->kind != STEP_FLUSH) {
        add_key(command, step->key);
        if (is_of_collection(step->kind)) {
            add_rest_of_collection(command, step);
        } else {
            add_rest(command, step, base);
        }
    }
}

void step_command_free(struct step_command *command) {
    for (int i = 0; i < command->count; i++) {
        free(command->arguments[i]);
    }
}

/* ---- requests ---- */

static uint32_t random_length(uint64_t *state) {
    uint32_t kind = random_below(state, 200);
    if (kind < 150) {
        return 1 + random_below(state, 64);
    }
    if (kind < 190) {
        return 1 + random_below(state, 2000);
    }
    return 1 + random_below(state, kind < 198 ? 40000 : (uint32_t)MODEL_VALUE_BYTES_MAX);
}

/* Keys are mostly used as one type. */
enum use {
    USE_ANY,
    USE_NUMBER,
    USE_STRING,
    USE_HASH,
    USE_LIST,
    USE_SET,
    USE_BLOOM,
    USE_SORTED,
    USE_JSON,
    USE_STREAM,
    USES
};

static const struct {
    uint32_t weight; /* how often it comes, of the sum of all */
    enum use use;
} step_rows[STEP_KINDS] = {
    [STEP_SET] = {300, USE_STRING},
    [STEP_INCREMENT] = {150, USE_NUMBER},
    [STEP_APPEND] = {80, USE_STRING},
    [STEP_SET_RANGE] = {80, USE_STRING},
    [STEP_SET_MANY] = {60, USE_STRING},
    [STEP_HASH_SET] = {250, USE_HASH},
    [STEP_HASH_DELETE] = {80, USE_HASH},
    [STEP_LIST_PUSH_FIRST] = {100, USE_LIST},
    [STEP_LIST_PUSH_LAST] = {100, USE_LIST},
    [STEP_LIST_POP_FIRST] = {60, USE_LIST},
    [STEP_LIST_POP_LAST] = {60, USE_LIST},
    [STEP_LIST_PUT] = {40, USE_LIST},
    [STEP_LIST_INSERT] = {40, USE_LIST},
    [STEP_LIST_REMOVE] = {40, USE_LIST},
    [STEP_LIST_MOVE] = {40, USE_LIST},
    [STEP_SET_ADD] = {200, USE_SET},
    [STEP_SET_REMOVE] = {80, USE_SET},
    [STEP_SET_MOVE] = {40, USE_SET},
    [STEP_BLOOM_ADD] = {150, USE_BLOOM},
    [STEP_SORTED_ADD] = {200, USE_SORTED},
    [STEP_SORTED_INCREMENT] = {80, USE_SORTED},
    [STEP_SORTED_REMOVE] = {60, USE_SORTED},
    [STEP_SORTED_REMOVE_RANKS] = {20, USE_SORTED},
    [STEP_SORTED_POP] = {20, USE_SORTED},
    [STEP_JSON_CREATE] = {60, USE_JSON},
    [STEP_JSON_APPEND] = {150, USE_JSON},
    [STEP_JSON_DELETE] = {60, USE_JSON},
    [STEP_STREAM_ADD] = {300, USE_STREAM},
    [STEP_STREAM_TRIM] = {10, USE_STREAM},
    [STEP_DELETE] = {60, USE_ANY},
    [STEP_EXPIRE_AT] = {60, USE_ANY},
    [STEP_PERSIST] = {20, USE_ANY},
    [STEP_RENAME] = {40, USE_ANY},
    [STEP_COPY] = {40, USE_ANY},
    [STEP_COPY_ACROSS] = {20, USE_ANY},
    [STEP_FLUSH] = {1, USE_ANY},
    [STEP_SWAP] = {4, USE_ANY},
};

static enum step_kind random_kind(uint64_t *state) {
    uint32_t sum = 0;
    for (uint32_t i = 0; i < STEP_KINDS; i++) {
        sum += step_rows[i].weight;
    }
    uint32_t at = random_below(state, sum);
    uint32_t kind = 0;
    while (at >= step_rows[kind].weight) {
        at -= step_rows[kind++].weight;
    }
    return (enum step_kind)kind;
}

/* One of those for this use, and now and then any. Two of them get half of all steps, so that they
 * grow: a snapshot is then often in the middle of one that changes. */
static uint32_t random_key(uint64_t *state, enum use use, bool is_even) {
    const uint32_t count = MODEL_KEYS / (USES - 1);
    uint32_t kind = random_below(state, 16);
    if (kind == 0) {
        return random_below(state, MODEL_KEYS);
    }
    return ((uint32_t)use - 1) * count + random_below(state, kind < 8 && !is_even ? 2 : count);
}

static void step_make(struct step *step, uint64_t *state, uint32_t database) {
    step->kind = random_kind(state);
    step->database = database;
    enum use use = step_rows[step->kind].use;
    bool is_even = use == USE_ANY;
    if (use == USE_ANY) { /* two keys of one type, whichever */
        use = (enum use)(USE_NUMBER + random_below(state, USES - 1));
    }
    step->key = random_key(state, use, is_even);
    do {
        step->other = random_key(state, use, is_even);
    } while (step->other == step->key);
    step->length = random_length(state);
    step->offset = random_length(state);
    step->seed = model_random(state);
    if (step->kind == STEP_HASH_SET) {
        step->length %= 400;
    }
}

void request_make(struct request *request, uint64_t *state) {
    uint32_t database = random_below(state, MODEL_DATABASES);
    request->count =
        random_below(state, 8) == 0 ? 2 + random_below(state, REQUEST_STEPS_MAX - 1) : 1;
    for (uint32_t i = 0; i < request->count; i++) {
        step_make(&request->steps[i], state, database);
    }
}
