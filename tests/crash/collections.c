#include "tests/crash/collections.h"

#include "base/compare.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* ---- arrays of texts ---- */

static int text_compare(const struct model_text *one, const struct model_text *other) {
    size_t shorter = one->length < other->length ? one->length : other->length;
    int order = memcmp(one->bytes, other->bytes, shorter);
    return order != 0 ? order : COMPARE(one->length, other->length);
}

/* The value's from here on. */
static void items_insert(struct model_value *value, uint32_t at, struct model_text item) {
    struct model_text *items = realloc(value->items, (value->count + 1) * sizeof(item));
    if (items == NULL) {
        abort();
    }
    value->items = items;
    memmove(&value->items[at + 1], &value->items[at], (value->count - at) * sizeof(item));
    value->items[at] = item;
    value->count++;
}

/* The caller's from here on. */
static struct model_text items_take(struct model_value *value, uint32_t at) {
    struct model_text item = value->items[at];
    value->count--;
    memmove(&value->items[at], &value->items[at + 1], (value->count - at) * sizeof(item));
    return item;
}

static void items_remove(struct model_value *value, uint32_t at) {
    struct model_text item = items_take(value, at);
    model_text_clear(&item);
}

/* Of the first one, or the count. */
static uint32_t items_find(const struct model_value *value, const struct model_text *item) {
    uint32_t at = 0;
    while (at < value->count && text_compare(&value->items[at], item) != 0) {
        at++;
    }
    return at;
}

static void items_insert_in_order(struct model_value *value, struct model_text item) {
    uint32_t at = 0;
    while (at < value->count && text_compare(&value->items[at], &item) < 0) {
        at++;
    }
    items_insert(value, at, item);
}

/* A collection without elements is no key. */
static void items_settle(struct model_value *value) {
    if (value->count == 0) {
        model_value_clear(value);
    }
}

void collection_clear(struct model_value *value) {
    for (uint32_t i = 0; i < value->count; i++) {
        model_text_clear(&value->items[i]);
    }
    free(value->items);
    value->items = NULL;
    value->count = 0;
}

void collection_copy(struct model_value *target, const struct model_value *source) {
    for (uint32_t i = 0; i < source->count; i++) {
        items_insert(target, i, model_text_copy(source->items[i].bytes, source->items[i].length));
    }
}

bool collection_equals(const struct model_value *one, const struct model_value *other) {
    bool is_equal = one->count == other->count;
    for (uint32_t i = 0; is_equal && i < one->count; i++) {
        is_equal = text_compare(&one->items[i], &other->items[i]) == 0;
    }
    return is_equal;
}

static struct answer answer_integer(int64_t integer) {
    return (struct answer){.kind = ANSWER_INTEGER, .integer = integer};
}

/* ---- lists ---- */

/* False: there is no such place. */
static bool list_index(const struct model_value *value, int32_t place, uint32_t *index) {
    *index = (uint32_t)(place < 0 ? place + (int32_t)value->count : place);
    return *index < value->count;
}

static struct answer list_push(struct model_value *value, const struct step *step) {
    value->kind = MODEL_LIST;
    for (uint32_t i = 0; i < step_items(step); i++) {
        uint32_t at = step->kind == STEP_LIST_PUSH_FIRST ? 0 : value->count;
        items_insert(value, at, step_item(step, i));
    }
    return answer_integer(value->count);
}

static struct answer list_pop(struct model_value *value, const struct step *step) {
    struct answer answer = {.kind = value->count == 0 ? ANSWER_NIL : ANSWER_TEXTS};
    for (uint32_t i = 0; value->count > 0 && i < step_count(step); i++) {
        uint32_t at = step->kind == STEP_LIST_POP_FIRST ? 0 : value->count - 1;
        model_add_to_sum(&answer.sum, value->items[at].bytes, value->items[at].length);
        items_remove(value, at);
    }
    items_settle(value);
    return answer;
}

static struct answer list_put(struct model_value *value, const struct step *step) {
    uint32_t at = 0;
    if (!list_index(value, step_place(step), &at)) {
        return (struct answer){.kind = ANSWER_ERROR};
    }
    model_text_clear(&value->items[at]);
    value->items[at] = step_item(step, 0);
    return (struct answer){.kind = ANSWER_OK};
}

static struct answer list_insert(struct model_value *value, const struct step *step) {
    struct model_text neighbour = step_item(step, 0);
    uint32_t at = items_find(value, &neighbour);
    model_text_clear(&neighbour);
    if (at == value->count) {
        return answer_integer(value->count == 0 ? 0 : -1);
    }
    items_insert(value, step_is_first(step) ? at : at + 1, step_item(step, 1));
    return answer_integer(value->count);
}

static struct answer list_remove(struct model_value *value, const struct step *step) {
    int32_t place = step_place(step);
    uint32_t most = place == 0 ? UINT32_MAX : (uint32_t)abs(place);
    struct model_text item = step_item(step, 0);
    uint32_t removed = 0;
    for (uint32_t seen = 0, count = value->count; seen < count && removed < most; seen++) {
        uint32_t at = place < 0 ? count - 1 - seen : seen - removed;
        if (text_compare(&value->items[at], &item) == 0) {
            items_remove(value, at);
            removed++;
        }
    }
    model_text_clear(&item);
    items_settle(value);
    return answer_integer(removed);
}

static struct answer list_move(struct model_value *value, struct model_value *other,
                               const struct step *step) {
    if (value->count == 0) {
        return (struct answer){.kind = ANSWER_NIL};
    }
    struct answer answer = {.kind = ANSWER_TEXTS};
    struct model_text item = items_take(value, step_is_first(step) ? 0 : value->count - 1);
    model_add_to_sum(&answer.sum, item.bytes, item.length);
    other->kind = MODEL_LIST;
    items_insert(other, step_is_other_first(step) ? 0 : other->count, item);
    items_settle(value);
    return answer;
}

/* ---- sets ---- */

/* Takes the item over. */
static bool set_add(struct model_value *value, struct model_text item) {
    value->kind = MODEL_SET;
    if (items_find(value, &item) < value->count) {
        model_text_clear(&item);
        return false;
    }
    items_insert_in_order(value, item);
    return true;
}

/* Takes the item over. */
static bool set_remove(struct model_value *value, struct model_text item) {
    uint32_t at = items_find(value, &item);
    model_text_clear(&item);
    if (at == value->count) {
        return false;
    }
    items_remove(value, at);
    items_settle(value);
    return true;
}

static struct answer set_change(struct model_value *value, const struct step *step) {
    int64_t changed = 0;
    for (uint32_t i = 0; i < step_items(step); i++) {
        changed += step->kind == STEP_SET_ADD ? set_add(value, step_item(step, i))
                                              : set_remove(value, step_item(step, i));
    }
    return answer_integer(changed);
}

static struct answer set_move(struct model_value *value, struct model_value *other,
                              const struct step *step) {
    bool is_there = set_remove(value, step_item(step, 0));
    if (is_there) {
        set_add(other, step_item(step, 0));
    }
    return answer_integer(is_there);
}

/* ---- Bloom filters ---- */

static struct answer filter_add(struct model_value *value, const struct step *step) {
    struct answer answer = {.kind = ANSWER_TEXTS};
    for (uint32_t i = 0; i < step_items(step); i++) {
        char item[MODEL_NAME_BYTES];
        snprintf(item, sizeof(item), "%u", step_field(step, i));
        const bool is_new = set_add(value, model_text_copy(item, strlen(item)));
        model_add_to_sum(&answer.sum, is_new ? "1" : "0", 1);
    }
    value->kind = MODEL_BLOOM;
    return answer;
}

/* ---- sorted sets ---- */

/* Of this member, or the count. */
static uint32_t sorted_find(const struct model_value *value, const struct model_text *member) {
    for (uint32_t i = 0; i < value->count; i++) {
        const struct model_text *item = &value->items[i];
        if (item->length == MODEL_SCORE_BYTES + member->length &&
            memcmp(item->bytes + MODEL_SCORE_BYTES, member->bytes, member->length) == 0) {
            return i;
        }
    }
    return value->count;
}

static uint32_t score_of(const struct model_text *item) {
    return (uint32_t)strtoul(item->bytes, NULL, 10);
}

/* With the score in front. */
static struct model_text sorted_item(uint32_t score, const char *member, size_t length) {
    struct model_text item = {.length = MODEL_SCORE_BYTES + length};
    item.bytes = malloc(item.length + 1);
    snprintf(item.bytes, MODEL_SCORE_BYTES + 1, "%08u ", score);
    memcpy(item.bytes + MODEL_SCORE_BYTES, member, length);
    item.bytes[item.length] = '\0';
    return item;
}

static void add_score_to_sum(uint64_t *sum, uint32_t score) {
    char name[MODEL_NAME_BYTES];
    model_score_name(name, score);
    model_add_to_sum(sum, name, strlen(name));
}

static struct answer sorted_add(struct model_value *value, const struct step *step) {
    struct answer answer = {.kind = ANSWER_INTEGER};
    value->kind = MODEL_SORTED;
    for (uint32_t i = 0; i < step_items(step); i++) {
        struct model_text member = step_item(step, i);
        uint32_t at = sorted_find(value, &member);
        answer.integer += at == value->count;
        if (at < value->count) {
            items_remove(value, at);
        }
        items_insert_in_order(value, sorted_item(step_score(step, i), member.bytes, member.length));
        model_text_clear(&member);
    }
    return answer;
}

static struct answer sorted_increment(struct model_value *value, const struct step *step) {
    struct answer answer = {.kind = ANSWER_TEXTS};
    struct model_text member = step_item(step, 0);
    uint32_t score = step_score(step, 0);
    uint32_t at = sorted_find(value, &member);
    if (at < value->count) {
        score += score_of(&value->items[at]);
        items_remove(value, at);
    }
    value->kind = MODEL_SORTED;
    items_insert_in_order(value, sorted_item(score, member.bytes, member.length));
    model_text_clear(&member);
    add_score_to_sum(&answer.sum, score);
    return answer;
}

static struct answer sorted_remove(struct model_value *value, const struct step *step) {
    struct answer answer = {.kind = ANSWER_INTEGER};
    for (uint32_t i = 0; i < step_items(step); i++) {
        struct model_text member = step_item(step, i);
        uint32_t at = sorted_find(value, &member);
        model_text_clear(&member);
        if (at < value->count) {
            items_remove(value, at);
            answer.integer++;
        }
    }
    items_settle(value);
    return answer;
}

static int64_t rank_from_start(const struct model_value *value, int64_t rank) {
    return rank < 0 ? rank + value->count : rank;
}

static struct answer sorted_remove_ranks(struct model_value *value, const struct step *step) {
    struct answer answer = {.kind = ANSWER_INTEGER};
    int64_t first = rank_from_start(value, step_place(step));
    int64_t last = rank_from_start(value, step_place(step) + (int64_t)step_count(step));
    first = first < 0 ? 0 : first;
    for (; first <= last && first < value->count; last--) {
        items_remove(value, (uint32_t)first);
        answer.integer++;
    }
    items_settle(value);
    return answer;
}

static struct answer sorted_pop(struct model_value *value, const struct step *step) {
    struct answer answer = {.kind = ANSWER_TEXTS};
    for (uint32_t i = 0; value->count > 0 && i < step_count(step); i++) {
        const struct model_text *item = &value->items[0];
        model_add_to_sum(&answer.sum, item->bytes + MODEL_SCORE_BYTES,
                         item->length - MODEL_SCORE_BYTES);
        add_score_to_sum(&answer.sum, score_of(item));
        items_remove(value, 0);
    }
    items_settle(value);
    return answer;
}

/* ---- JSON documents: the first item is the "[" with which JSON.RESP begins an array ---- */

static struct answer json_create(struct model_value *value) {
    if (value->kind == MODEL_JSON) {
        return (struct answer){.kind = ANSWER_NIL};
    }
    value->kind = MODEL_JSON;
    items_insert(value, 0, model_text_copy("[", 1));
    return (struct answer){.kind = ANSWER_OK};
}

static struct answer json_append(struct model_value *value, const struct step *step) {
    if (value->kind == MODEL_NONE) {
        return (struct answer){.kind = ANSWER_ERROR};
    }
    for (uint32_t i = 0; i < step_items(step); i++) {
        items_insert(value, value->count, step_item(step, i));
    }
    return answer_integer(value->count - 1);
}

/* Deletes elements behind the array's first one. */
static struct answer json_delete(struct model_value *value, const struct step *step) {
    uint32_t deleted = 0;
    for (; value->count > 2 && deleted < step_count(step); deleted++) {
        items_remove(value, 2);
    }
    return answer_integer(deleted);
}

/* ---- streams: all ids are of one millisecond, and the last entry always stays ---- */

static struct answer stream_add(struct model_value *value, const struct step *step) {
    struct answer answer = {.kind = ANSWER_TEXTS};
    struct model_text text = step_item(step, 0);
    uint32_t number = value->count == 0 ? 0 : score_of(&value->items[value->count - 1]) + 1;
    char id[MODEL_NAME_BYTES];
    snprintf(id, sizeof(id), "1-%u", number);
    model_add_to_sum(&answer.sum, id, strlen(id));
    value->kind = MODEL_STREAM;
    items_insert(value, value->count, sorted_item(number, text.bytes, text.length));
    model_text_clear(&text);
    return answer;
}

static struct answer stream_trim(struct model_value *value, const struct step *step) {
    struct answer answer = {.kind = ANSWER_INTEGER};
    for (; value->count > step_length_max(step); answer.integer++) {
        items_remove(value, 0);
    }
    return answer;
}

/* ---- all of them ---- */

static enum model_kind kind_of(enum step_kind kind) {
    return kind <= STEP_LIST_MOVE     ? MODEL_LIST
           : kind <= STEP_SET_MOVE    ? MODEL_SET
           : kind == STEP_BLOOM_ADD   ? MODEL_BLOOM
           : kind <= STEP_SORTED_POP  ? MODEL_SORTED
           : kind <= STEP_JSON_DELETE ? MODEL_JSON
                                      : MODEL_STREAM;
}

static bool is_other_kind(const struct model_value *value, const struct step *step) {
    return value->kind != MODEL_NONE && value->kind != kind_of(step->kind);
}

struct answer collection_apply(struct model_value *value, struct model_value *other,
                               const struct step *step) {
    bool is_move = step->kind == STEP_LIST_MOVE || step->kind == STEP_SET_MOVE;
    /* The other key of a move matters only if there is something to be moved. */
    if (is_other_kind(value, step) ||
        (is_move && value->kind != MODEL_NONE && is_other_kind(other, step))) {
        return (struct answer){.kind = ANSWER_ERROR};
    }
    switch (step->kind) {
    case STEP_LIST_PUSH_FIRST:
    case STEP_LIST_PUSH_LAST:
        return list_push(value, step);
    case STEP_LIST_POP_FIRST:
    case STEP_LIST_POP_LAST:
        return list_pop(value, step);
    case STEP_LIST_PUT:
        return list_put(value, step);
    case STEP_LIST_INSERT:
        return list_insert(value, step);
    case STEP_LIST_REMOVE:
        return list_remove(value, step);
    case STEP_LIST_MOVE:
        return list_move(value, other, step);
    case STEP_SET_ADD:
    case STEP_SET_REMOVE:
        return set_change(value, step);
    case STEP_SET_MOVE:
        return set_move(value, other, step);
    case STEP_SORTED_ADD:
        return sorted_add(value, step);
    case STEP_SORTED_INCREMENT:
        return sorted_increment(value, step);
    case STEP_SORTED_REMOVE:
        return sorted_remove(value, step);
    case STEP_SORTED_REMOVE_RANKS:
        return sorted_remove_ranks(value, step);
    case STEP_BLOOM_ADD:
        return filter_add(value, step);
    case STEP_SORTED_POP:
        return sorted_pop(value, step);
    case STEP_JSON_CREATE:
        return json_create(value);
    case STEP_JSON_APPEND:
        return json_append(value, step);
    case STEP_JSON_DELETE:
        return json_delete(value, step);
    case STEP_STREAM_ADD:
        return stream_add(value, step);
    case STEP_STREAM_TRIM:
        return stream_trim(value, step);
    default:
        abort();
    }
}

void collection_found(struct model_value *value, enum model_kind kind, const char *bytes,
                      size_t length, const char *score) {
    value->kind = kind;
    if (kind == MODEL_SET || kind == MODEL_BLOOM) {
        items_insert_in_order(value, model_text_copy(bytes, length));
    } else if (kind == MODEL_SORTED) {
        uint32_t halves = (uint32_t)(strtod(score, NULL) * 2);
        items_insert(value, value->count, sorted_item(halves, bytes, length));
    } else if (kind == MODEL_STREAM) {
        uint32_t number = (uint32_t)strtoul(score + strlen("1-"), NULL, 10);
        items_insert(value, value->count, sorted_item(number, bytes, length));
    } else {
        items_insert(value, value->count, model_text_copy(bytes, length));
    }
}
