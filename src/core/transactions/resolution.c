#include "core/transactions/resolution.h"

#include "base/bytes.h"
#include "base/memory.h"

#include <stdlib.h>

/* A listed record. */
struct item {
    enum record_kind kind;
    struct resolution_action action;
    struct span shards; /* to be asked: a part's deciding shard, or a decision's other writers */
    size_t place;       /* of a part: the index of its verdict in the answer */
    bool is_settled;
};

/* ---- questions ---- */

/* Returns the question for a shard that a record names, or NULL if the shard has left. */
static struct resolution_question *question_of(const struct resolution *resolution,
                                               const void *shard) {
    for (size_t i = 0; i < resolution->questions_count; i++) {
        if (memcmp(resolution->questions[i].shard, shard, PROMISE_SHARD_BYTES) == 0) {
            return &resolution->questions[i];
        }
    }
    return NULL;
}

/* Like question_of(), but adds the question if the topology has the shard. */
static struct resolution_question *want_answer(struct resolution *resolution, const void *shard,
                                               const struct step_topology *topology) {
    struct resolution_question *question = question_of(resolution, shard);
    if (question == NULL && topology->epoch_of(topology->context, shard) != 0) {
        const size_t count = ++resolution->questions_count;
        resolution->questions = memory_realloc(resolution->questions, count * sizeof(*question));
        question = &resolution->questions[count - 1];
        *question = (struct resolution_question){.progress = RESOLUTION_ASKED};
        memcpy(question->shard, shard, PROMISE_SHARD_BYTES);
    }
    return question;
}

/* Removes the first entry from the list. Returns false if it is not a valid part or decision. */
static bool take_item(struct span *listed, struct item *item) {
    const struct span name = span_of(listed->bytes, PROMISE_NAME_BYTES);
    const struct span slot = span_of(name.bytes + name.length, sizeof(uint16_t));
    const struct span value =
        span_of(listed->bytes + STEP_ENTRY_BYTES, bytes_load_u64(slot.bytes + slot.length));
    ASSERT(value.length <= listed->length - STEP_ENTRY_BYTES);
    *listed = span_of(value.bytes + value.length, listed->length - STEP_ENTRY_BYTES - value.length);
    *item =
        (struct item){.action = {.id = span_of(name.bytes + 1, PROMISE_ID_BYTES), .slot = slot}};
    struct promise_id id;
    struct promise_decision decision;
    if (!promise_name_read(name, &item->kind, &id)) {
        return false;
    }
    if (item->kind == RECORD_DECISION && promise_decision_read(value, &decision)) {
        item->shards = decision.shards;
        return true;
    }
    item->shards = span_of(item->action.id.bytes, PROMISE_SHARD_BYTES);
    return item->kind == RECORD_PART && promise_part_read(value, &item->action.part);
}

/* Adds the item to the round, and to the questions for its shards. */
static void add_item(struct resolution *resolution, struct item *item,
                     const struct step_topology *topology) {
    for (size_t at = 0; at < item->shards.length; at += PROMISE_SHARD_BYTES) {
        struct resolution_question *question =
            want_answer(resolution, item->shards.bytes + at, topology);
        if (question != NULL && item->kind == RECORD_PART) {
            item->place = question->ids_count++;
            buffer_append_span(&question->request, item->action.id);
        }
    }
    buffer_append(&resolution->items, item, sizeof(*item));
}

void resolution_begin(struct resolution *resolution, struct span listed,
                      const struct step_topology *topology) {
    ASSERT(resolution->items.length == 0);
    while (listed.length >= STEP_ENTRY_BYTES) {
        struct item item;
        if (take_item(&listed, &item)) {
            add_item(resolution, &item, topology);
        }
    }
    for (size_t i = 0; i < resolution->questions_count; i++) {
        struct resolution_question *question = &resolution->questions[i];
        const struct tenure tenure =
            tenure_of(topology->group, topology->epoch_of(topology->context, question->shard));
        buffer_append(&question->request, tenure.bytes, STEP_TENURE_BYTES);
    }
}

void resolution_end(struct resolution *resolution) {
    for (size_t i = 0; i < resolution->questions_count; i++) {
        buffer_free(&resolution->questions[i].request);
        buffer_free(&resolution->questions[i].answer);
    }
    memory_free(resolution->questions);
    buffer_free(&resolution->items);
    *resolution = (struct resolution){.questions = NULL};
}

/* ---- answers ---- */

static int compare_ids(const void *one, const void *other) {
    return memcmp(one, other, PROMISE_ID_BYTES);
}

/* Returns the number of prepared parts that the answer lists. */
static size_t parts_count(const struct resolution_question *question) {
    ASSERT(question->answer.length >= question->ids_count);
    return (question->answer.length - question->ids_count) / PROMISE_ID_BYTES;
}

void resolution_take_answer(struct resolution *resolution, size_t index, struct span answer) {
    ASSERT(index < resolution->questions_count);
    struct resolution_question *question = &resolution->questions[index];
    if (question->progress != RESOLUTION_ASKED || answer.length < question->ids_count ||
        (answer.length - question->ids_count) % PROMISE_ID_BYTES != 0) {
        return;
    }
    question->progress = RESOLUTION_ANSWERED;
    buffer_append_span(&question->answer, answer);
    if (parts_count(question) > 1) {
        qsort(question->answer.bytes + question->ids_count, parts_count(question), PROMISE_ID_BYTES,
              compare_ids);
    }
}

void resolution_take_kept(struct resolution *resolution, size_t index) {
    ASSERT(index < resolution->questions_count);
    if (resolution->questions[index].progress == RESOLUTION_ANSWERED) {
        resolution->questions[index].progress = RESOLUTION_KEPT;
        resolution->next_item = 0;
    }
}

/* ---- actions ---- */

/* Returns what the deciding shard has said about a part. */
static enum verdict verdict_of(const struct resolution *resolution, const struct item *item) {
    const struct resolution_question *decider = question_of(resolution, item->shards.bytes);
    if (decider == NULL) {
        return VERDICT_ABORT;
    }
    if (decider->progress != RESOLUTION_KEPT) {
        return VERDICT_NONE;
    }
    ASSERT(item->place < decider->answer.length);
    return (enum verdict)decider->answer.bytes[item->place];
}

static bool lists_part(const struct resolution_question *question, struct span id) {
    return parts_count(question) != 0 &&
           bsearch(id.bytes, question->answer.bytes + question->ids_count, parts_count(question),
                   PROMISE_ID_BYTES, compare_ids) != NULL;
}

/* Whether any shard may still have a part of the decided transaction. */
static bool is_needed(const struct resolution *resolution, const struct item *item) {
    for (size_t at = 0; at < item->shards.length; at += PROMISE_SHARD_BYTES) {
        const struct resolution_question *writer = question_of(resolution, item->shards.bytes + at);
        if (writer != NULL &&
            (writer->progress != RESOLUTION_KEPT || lists_part(writer, item->action.id))) {
            return true;
        }
    }
    return false;
}

/* Chooses the step that ends the record. Returns false if the record must stay. */
static bool choose_step(const struct resolution *resolution, struct item *item) {
    if (item->kind == RECORD_DECISION) {
        item->action.step = STEP_FORGET;
        return !is_needed(resolution, item);
    }
    ASSERT(item->kind == RECORD_PART);
    const enum verdict verdict = verdict_of(resolution, item);
    item->action.step = verdict == VERDICT_COMMIT ? STEP_COMMIT : STEP_ABORT;
    return verdict == VERDICT_COMMIT || verdict == VERDICT_ABORT;
}

bool resolution_next(struct resolution *resolution, struct resolution_action *action) {
    struct item *items = (struct item *)(void *)resolution->items.bytes;
    while (resolution->next_item < resolution->items.length / sizeof(*items)) {
        struct item *item = &items[resolution->next_item++];
        if (!item->is_settled && choose_step(resolution, item)) {
            item->is_settled = true;
            *action = item->action;
            return true;
        }
    }
    return false;
}
