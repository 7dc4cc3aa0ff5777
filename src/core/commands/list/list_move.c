#include "core/commands/list/list.h"

#include "base/memory.h"
#include "core/commands/result_size.h"
#include "core/commands/wait.h"

/* Pushes before it pops, so that the key of a list of one element that is turned stays. */
static void move_element(struct call *call, struct place *source, struct place *target,
                         const enum list_end *ends) {
    const struct entry *entry = place_entry(source);
    char scratch[ELEMENT_SCRATCH_BYTES];
    struct sequence_element element;
    list_value_get(entry, list_end_index(entry, ends[0]), scratch, &element);
    list_reply_element(call->reply, &element);
    void *copy = NULL;
    if (span_equal(source->key, target->key) && element.block == NULL) {
        copy = memory_copy(element.bytes.bytes, element.bytes.length);
        element.bytes.bytes = copy;
    }
    list_push(call, target, ends[1], &element,
              ends[1] == LIST_LEFT ? EVENT_LPUSH_ID : EVENT_RPUSH_ID);
    list_pop(call, source, ends[0], 1);
    call->changes--; /* As in Redis, both together are one. */
    memory_free(copy);
}

/* ends: those of source and destination. False: the source has no elements, and there is no reply.
 */
static bool move(struct call *call, const enum list_end *ends) {
    struct place source;
    struct place target;
    if (!call_write_typed(call, call->args[1], VALUE_LIST, &source)) {
        return true;
    }
    if (source.cell == NULL) {
        return false;
    }
    if (call_write_typed(call, call->args[2], VALUE_LIST, &target)) {
        move_element(call, &source, &target, ends);
    }
    return true;
}

static bool parse_ends(struct call *call, enum list_end *ends) {
    return list_parse_end(call, 3, &ends[0]) && list_parse_end(call, 4, &ends[1]);
}

/* ---- LMOVE, RPOPLPUSH ---- */

static const enum list_end right_to_left[] = {LIST_RIGHT, LIST_LEFT};

static void lmove(struct call *call) {
    enum list_end ends[2];
    if (parse_ends(call, ends) && !move(call, ends)) {
        reply_null(call->reply);
    }
}

static void rpoplpush(struct call *call) {
    if (!move(call, right_to_left)) {
        reply_null(call->reply);
    }
}

/* ---- BLMOVE, BRPOPLPUSH ---- */

static void move_or_wait(struct call *call, const enum list_end *ends, uint32_t timeout) {
    int64_t timeout_ms;
    if (!call_timeout_seconds(call, timeout, &timeout_ms) || move(call, ends)) {
        return;
    }
    if (!call_may_wait(call)) {
        reply_null(call->reply);
        return;
    }
    call_wait(call, &(struct call_wait){
                        .type = VALUE_LIST,
                        .first_key = 1,
                        .keys_count = 1,
                        .timeout_ms = timeout_ms,
                    });
}

static void blmove(struct call *call) {
    enum list_end ends[2];
    if (parse_ends(call, ends)) {
        move_or_wait(call, ends, 5);
    }
}

static void brpoplpush(struct call *call) {
    move_or_wait(call, right_to_left, 3);
}

/* ---- LMOVEM, BLMOVEM ---- */

/* The arguments behind the keys. */
struct batch {
    enum list_end ends[2]; /* of source and destination */
    uint64_t count;
    bool is_exact;    /* EXACTLY: a shorter source gives nothing */
    bool is_reversed; /* the destination has the elements in the opposite order of the source */
};

/* [COUNT|EXACTLY count OBO|BULK], from argument i on. False: the reply says what is wrong. */
static bool parse_batch(struct call *call, uint32_t i, struct batch *batch) {
    int64_t count;
    batch->count = 1;
    if (i == call->args_count) {
        return true;
    }
    batch->is_exact = span_is(call->args[i], "exactly");
    if (i + 3 != call->args_count || (!batch->is_exact && !span_is(call->args[i], "count")) ||
        (!span_is(call->args[i + 2], "obo") && !span_is(call->args[i + 2], "bulk"))) {
        call_reply_syntax_error(call);
        return false;
    }
    if (!number_parse(call->args[i + 1], &count) || count < 1) {
        reply_error(call->reply, "ERR count should be greater than 0");
        return false;
    }
    batch->count = (uint64_t)count;
    batch->is_reversed = span_is(call->args[i + 2], "obo") && batch->ends[0] == batch->ends[1];
    return true;
}

/* Copies the elements that move, in the order that the destination will have. Long ones are held,
 * not copied. first: the lowest of their indexes. */
static struct sequence_element *copy_elements(const struct entry *source, uint64_t first,
                                              const struct batch *batch) {
    struct sequence_element *elements = memory_alloc(batch->count * sizeof(*elements));
    struct list_reader reader;
    list_reader_open(&reader, source, batch->is_reversed ? first + batch->count - 1 : first,
                     batch->is_reversed);
    for (uint64_t i = 0; i < batch->count && list_reader_next(&reader, &elements[i]); i++) {
        if (elements[i].block != NULL) {
            block_hold(elements[i].block);
        } else {
            elements[i].bytes.bytes =
                memory_copy(elements[i].bytes.bytes, elements[i].bytes.length);
        }
    }
    return elements;
}

static void free_elements(struct sequence_element *elements, uint64_t count) {
    for (uint64_t i = 0; i < count; i++) {
        if (elements[i].block != NULL) {
            block_release(elements[i].block);
        } else {
            memory_free((void *)elements[i].bytes.bytes);
        }
    }
    memory_free(elements);
}

/* Elements that return to the end that they came from are replaced where they stand. A pop could
 * delete the key, and its expiry with it. */
static void move_batch(struct call *call, struct place *source, struct place *target,
                       const struct batch *batch) {
    const struct entry *entry = place_entry(source);
    bool from_left = batch->ends[0] == LIST_LEFT;
    bool to_left = batch->ends[1] == LIST_LEFT;
    bool is_in_place = from_left == to_left && span_equal(source->key, target->key);
    uint64_t first = from_left ? 0 : list_value_length(entry) - batch->count;
    struct sequence_element *elements = copy_elements(entry, first, batch);
    enum event pushed = to_left ? EVENT_LPUSH_ID : EVENT_RPUSH_ID;
    reply_array(call->reply, batch->count);
    for (uint64_t i = 0; i < batch->count; i++) {
        enum event event = i + 1 == batch->count ? pushed : EVENT_NONE;
        if (!reply_is_full(call->reply)) {
            list_reply_element(call->reply, &elements[i]);
        }
        if (is_in_place) {
            call_emit(call, target,
                      &(struct effect){.kind = EFFECT_LIST_PUT,
                                       .event = event,
                                       .value = elements[i].bytes,
                                       .block = elements[i].block,
                                       .number = (int64_t)(first + i)});
        } else {
            list_push(call, target, batch->ends[1], &elements[to_left ? batch->count - 1 - i : i],
                      event);
        }
    }
    if (is_in_place) {
        call_notify(call, from_left ? EVENT_LPOP_ID : EVENT_RPOP_ID, source->key);
    } else {
        list_pop(call, source, batch->ends[0], batch->count);
    }
    free_elements(elements, batch->count);
}

/* False: the source has too few elements, and there is no reply. */
static bool move_many(struct call *call, struct batch *batch) {
    struct place source;
    struct place target;
    if (!call_write_typed(call, call->args[1], VALUE_LIST, &source)) {
        return true;
    }
    uint64_t length = source.cell == NULL ? 0 : list_value_length(place_entry(&source));
    if (length < (batch->is_exact ? batch->count : 1)) {
        return false;
    }
    batch->count = length < batch->count ? length : batch->count;
    if (call_write_typed(call, call->args[2], VALUE_LIST, &target) &&
        working_memory_check(call, 2 * batch->count * sizeof(struct sequence_element))) {
        move_batch(call, &source, &target, batch);
    }
    return true;
}

static void lmovem(struct call *call) {
    struct batch batch = {.count = 0};
    if (parse_ends(call, batch.ends) && parse_batch(call, 5, &batch) && !move_many(call, &batch)) {
        reply_null_array(call->reply);
    }
}

static void blmovem(struct call *call) {
    struct batch batch = {.count = 0};
    struct call_wait wait = {.type = VALUE_LIST, .first_key = 1, .keys_count = 1};
    if (parse_ends(call, batch.ends) && call_timeout_seconds(call, 5, &wait.timeout_ms) &&
        parse_batch(call, 6, &batch) && !move_many(call, &batch)) {
        call_wait(call, &wait);
    }
}

/* ---- rows ---- */

#define BATCH_SYNTAX                                                                               \
    "[how-many=<selector=COUNT count(integer)|EXACTLY exactly(integer)> <ordering=OBO|BULK>]"

#define SOURCE_AND_DESTINATION                                                                     \
    {                                                                                              \
        {.flags = KEY_RW | KEY_ACCESS | KEY_DELETE, .begin = 1, .step = 1}, {                      \
            .flags = KEY_RW | KEY_INSERT, .begin = 2, .step = 1                                    \
        }                                                                                          \
    }

const struct command list_move_commands[] = {
    {
        .name = "blmove",
        .arity = 6,
        .flags = COMMAND_WRITE | COMMAND_DENY_OOM | COMMAND_BLOCKING | COMMAND_SAMPLED,
        .keys = SOURCE_AND_DESTINATION,
        .run = blmove,
        .cross_shard = CROSS_SHARD_MOVE_ELEMENT,
        .timeout_index = -1,
        .group = "list",
        .since = "6.2.0",
        .complexity = "O(1)",
        .summary = "Moves an element from one list to another, blocking until one is available.",
        .syntax = "source destination <wherefrom=LEFT|RIGHT> <whereto=LEFT|RIGHT> "
                  "timeout(double)",
    },
    {
        .name = "blmovem",
        .arity = -6,
        .flags = COMMAND_WRITE | COMMAND_DENY_OOM | COMMAND_BLOCKING,
        .keys = SOURCE_AND_DESTINATION,
        .run = blmovem,
        .cross_shard = CROSS_SHARD_MOVE_ELEMENTS,
        .timeout_index = 5,
        .group = "list",
        .since = "8.10.0",
        .complexity = "O(N) where N is the number of elements moved.",
        .summary =
            "Moves several elements from one list to another, blocking until they are available.",
        .syntax = "source destination <wherefrom=LEFT|RIGHT> <whereto=LEFT|RIGHT> "
                  "timeout(double) " BATCH_SYNTAX,
    },
    {
        .name = "brpoplpush",
        .arity = 4,
        .flags = COMMAND_WRITE | COMMAND_DENY_OOM | COMMAND_BLOCKING | COMMAND_SAMPLED,
        .keys = SOURCE_AND_DESTINATION,
        .run = brpoplpush,
        .cross_shard = CROSS_SHARD_MOVE_ELEMENT,
        .timeout_index = -1,
        .group = "list",
        .since = "2.2.0",
        .complexity = "O(1)",
        .summary = "Moves the last element of a list to the head of another, blocking until one is "
                   "available.",
        .syntax = "source destination timeout(double)",
        .deprecated_since = "6.2.0",
        .replaced_by = "`BLMOVE` with the `RIGHT` and `LEFT` arguments",
    },
    {
        .name = "lmove",
        .arity = 5,
        .flags = COMMAND_WRITE | COMMAND_DENY_OOM | COMMAND_SAMPLED,
        .keys = SOURCE_AND_DESTINATION,
        .run = lmove,
        .cross_shard = CROSS_SHARD_MOVE_ELEMENT,
        .group = "list",
        .since = "6.2.0",
        .complexity = "O(1)",
        .summary = "Moves an element from either end of a list to either end of another.",
        .syntax = "source destination <wherefrom=LEFT|RIGHT> <whereto=LEFT|RIGHT>",
    },
    {
        .name = "lmovem",
        .arity = -5,
        .flags = COMMAND_WRITE | COMMAND_DENY_OOM,
        .keys = SOURCE_AND_DESTINATION,
        .run = lmovem,
        .cross_shard = CROSS_SHARD_MOVE_ELEMENTS,
        .group = "list",
        .since = "8.10.0",
        .complexity = "O(N) where N is the number of elements moved.",
        .summary = "Moves several elements from either end of a list to either end of another.",
        .syntax = "source destination <wherefrom=LEFT|RIGHT> <whereto=LEFT|RIGHT> " BATCH_SYNTAX,
    },
    {
        .name = "rpoplpush",
        .arity = 3,
        .flags = COMMAND_WRITE | COMMAND_DENY_OOM | COMMAND_SAMPLED,
        .keys = SOURCE_AND_DESTINATION,
        .run = rpoplpush,
        .cross_shard = CROSS_SHARD_MOVE_ELEMENT,
        .group = "list",
        .since = "1.2.0",
        .complexity = "O(1)",
        .summary = "Moves the last element of a list to the head of another.",
        .syntax = "source destination",
        .deprecated_since = "6.2.0",
        .replaced_by = "`LMOVE` with the `RIGHT` and `LEFT` arguments",
    },
    {.name = NULL},
};
