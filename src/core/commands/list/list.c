#include "core/commands/list/list.h"

#include "core/commands/arguments.h"
#include "core/commands/long_read/reads.h"

/* ---- what the families of this type share ---- */

bool list_parse_end(struct call *call, uint32_t i, enum list_end *end) {
    *end = span_is(call->args[i], "left") ? LIST_LEFT : LIST_RIGHT;
    if (*end == LIST_RIGHT && !span_is(call->args[i], "right")) {
        call_reply_syntax_error(call);
        return false;
    }
    return true;
}

void list_push(struct call *call, struct place *place, enum list_end end,
               const struct sequence_element *element, enum event event) {
    arguments_notify_new(call, place);
    call_emit(call, place,
              &(struct effect){
                  .kind = end == LIST_LEFT ? EFFECT_LIST_PUSH_FIRST : EFFECT_LIST_PUSH_LAST,
                  .event = event,
                  .value = element->bytes,
                  .block = element->block,
              });
}

static void pop(struct call *call, struct place *place, enum list_end end, uint64_t count,
                enum event event) {
    call_emit(call, place,
              &(struct effect){
                  .kind = end == LIST_LEFT ? EFFECT_LIST_POP_FIRST : EFFECT_LIST_POP_LAST,
                  .event = event,
                  .number = (int64_t)count,
              });
    call->changes += count - 1;
}

void list_pop(struct call *call, struct place *place, enum list_end end, uint64_t count) {
    pop(call, place, end, count, end == LIST_LEFT ? EVENT_LPOP_ID : EVENT_RPOP_ID);
    arguments_notify_end(call, place);
}

void list_reply_element(struct reply *reply, const struct sequence_element *element) {
    if (UNLIKELY(element->block != NULL) && element->bytes.length >= BLOCK_BYTES_MIN) {
        reply_bulk_block(reply, element->block, 0, element->bytes.length);
    } else {
        reply_bulk(reply, element->bytes);
    }
}

void list_reply_elements(struct reply *reply, const struct entry *entry, uint64_t index,
                         uint64_t count, bool goes_back) {
    struct list_reader reader;
    struct sequence_element element;
    reply_array(reply, count);
    list_reader_open(&reader, entry, index, goes_back);
    for (; count > 0 && !reply_is_full(reply) && list_reader_next(&reader, &element); count--) {
        list_reply_element(reply, &element);
    }
}

/* Finds the list at the first argument for a command that reads. False: it has another type, and
 * the reply says so. *entry is NULL when there is no such key. */
static bool read_list(struct call *call, struct entry **entry) {
    bool is_wrong;
    *entry = call_read_typed(call, call->args[1], VALUE_LIST, &is_wrong);
    return !is_wrong;
}

/* ---- LPUSH, RPUSH, LPUSHX, RPUSHX ---- */

static void push_all(struct call *call, enum list_end end, bool needs_list) {
    struct place place;
    if (!call_write_typed(call, call->args[1], VALUE_LIST, &place)) {
        return;
    }
    if (needs_list && place.cell == NULL) {
        reply_integer(call->reply, 0);
        return;
    }
    for (uint32_t i = 2; i < call->args_count; i++) {
        enum event event = end == LIST_LEFT ? EVENT_LPUSH_ID : EVENT_RPUSH_ID;
        list_push(call, &place, end,
                  &(struct sequence_element){.bytes = call->args[i], .block = call_block(call, i)},
                  i + 1 == call->args_count ? event : EVENT_NONE);
    }
    reply_integer(call->reply, (int64_t)list_value_length(place_entry(&place)));
}

static void lpush(struct call *call) {
    push_all(call, LIST_LEFT, false);
}

static void rpush(struct call *call) {
    push_all(call, LIST_RIGHT, false);
}

static void lpushx(struct call *call) {
    push_all(call, LIST_LEFT, true);
}

static void rpushx(struct call *call) {
    push_all(call, LIST_RIGHT, true);
}

/* ---- LLEN, LINDEX, LSET ---- */

static void llen(struct call *call) {
    struct entry *entry;
    if (read_list(call, &entry)) {
        reply_integer(call->reply, entry == NULL ? 0 : (int64_t)list_value_length(entry));
    }
}

/* Parses argument 2 as the place of an element; negative ones count from the end. Answers the
 * length if there is no such place. False: the reply says that it is no number. */
static bool parse_place(struct call *call, const struct entry *entry, uint64_t *index) {
    int64_t number;
    if (!call_integer(call, 2, &number, NULL)) {
        return false;
    }
    uint64_t length = list_value_length(entry);
    *index = number < 0 ? (uint64_t)number + length : (uint64_t)number;
    *index = *index < length ? *index : length;
    return true;
}

static void lindex(struct call *call) {
    struct entry *entry;
    uint64_t index;
    if (!read_list(call, &entry)) {
        return;
    }
    if (entry == NULL) {
        reply_null(call->reply);
    } else if (parse_place(call, entry, &index)) {
        char scratch[ELEMENT_SCRATCH_BYTES];
        struct sequence_element element;
        if (index == list_value_length(entry)) {
            reply_null(call->reply);
            return;
        }
        list_value_get(entry, index, scratch, &element);
        list_reply_element(call->reply, &element);
    }
}

static void lset(struct call *call) {
    struct place place;
    uint64_t index;
    if (!call_write_typed(call, call->args[1], VALUE_LIST, &place)) {
        return;
    }
    if (place.cell == NULL) {
        reply_error(call->reply, "ERR no such key");
        return;
    }
    if (!parse_place(call, place_entry(&place), &index)) {
        return;
    }
    if (index == list_value_length(place_entry(&place))) {
        reply_error(call->reply, "ERR index out of range");
        return;
    }
    call_emit(call, &place,
              &(struct effect){
                  .kind = EFFECT_LIST_PUT,
                  .event = EVENT_LSET_ID,
                  .value = call->args[3],
                  .block = call_block(call, 3),
                  .number = (int64_t)index,
              });
    reply_ok(call->reply);
}

/* ---- LRANGE, LTRIM ---- */

/* Elements that follow each other. */
struct part {
    uint64_t first;
    uint64_t count;
};

/* The elements that the range names in a list of this length. */
static struct part part_of(const struct range *range, uint64_t length) {
    int64_t end = range->end < 0 ? range->end + (int64_t)length : range->end;
    int64_t start = range_place(range->start, (int64_t)length);
    if (end >= (int64_t)length) {
        end = (int64_t)length - 1;
    }
    return start > end ? (struct part){.count = 0}
                       : (struct part){(uint64_t)start, (uint64_t)(end - start) + 1};
}

static void lrange(struct call *call) {
    struct range range;
    struct entry *entry;
    if (!arguments_range(call, 2, &range) || !read_list(call, &entry)) {
        return;
    }
    if (entry == NULL) {
        reply_array(call->reply, 0);
        return;
    }
    struct part part = part_of(&range, list_value_length(entry));
    reply_array(call->reply, part.count);
    list_range_reply(call, entry, (struct rank_range){.next = part.first, .count = part.count});
}

/* WATCH takes it for a change, as in Redis, though nothing goes. */
static void trim_nothing(struct call *call, const struct place *place) {
    if (watch_table_is_used(&place->store->watches)) {
        watch_touch(&place->store->watches, place->database, place->key, WATCH_CHANGES);
    }
    call_notify(call, EVENT_LTRIM_ID, place->key);
}

static void trim(struct call *call, struct place *place, const struct range *range) {
    uint64_t length = list_value_length(place_entry(place));
    struct part kept = part_of(range, length);
    uint64_t behind = length - kept.first - kept.count;
    if (kept.count == length) {
        trim_nothing(call, place);
        return;
    }
    if (behind > 0) {
        pop(call, place, LIST_RIGHT, behind, kept.first == 0 ? EVENT_LTRIM_ID : EVENT_NONE);
    }
    if (kept.first > 0) {
        pop(call, place, LIST_LEFT, kept.first, EVENT_LTRIM_ID);
    }
    arguments_notify_end(call, place);
}

static void ltrim(struct call *call) {
    struct range range;
    struct place place;
    if (!arguments_range(call, 2, &range) ||
        !call_write_typed(call, call->args[1], VALUE_LIST, &place)) {
        return;
    }
    if (place.cell != NULL) {
        trim(call, &place, &range);
    }
    reply_ok(call->reply);
}

/* ---- rows ---- */

const struct command list_commands[] = {
    {
        .name = "lindex",
        .arity = 3,
        .flags = COMMAND_READONLY | COMMAND_SAMPLED,
        .keys = COMMAND_FIRST_KEY(KEY_RO | KEY_ACCESS),
        .run = lindex,
        .group = "list",
        .since = "1.0.0",
        .complexity = "O(log(N)) where N is the length of the list.",
        .summary = "Returns the list element at an index.",
        .syntax = "key index",
    },
    {
        .name = "llen",
        .arity = 2,
        .flags = COMMAND_READONLY | COMMAND_FAST,
        .keys = COMMAND_FIRST_KEY(KEY_RO),
        .run = llen,
        .group = "list",
        .since = "1.0.0",
        .complexity = "O(1)",
        .summary = "Returns the number of elements in a list.",
        .syntax = "key",
    },
    {
        .name = "lpush",
        .arity = -3,
        .flags = COMMAND_WRITE | COMMAND_DENY_OOM | COMMAND_FAST,
        .keys = COMMAND_FIRST_KEY(KEY_RW | KEY_INSERT),
        .run = lpush,
        .group = "list",
        .since = "1.0.0",
        .complexity = "O(N) where N is the number of elements given.",
        .summary = "Adds elements to the head of a list, creating the list if needed.",
        .syntax = "key element [element ...]",
    },
    {
        .name = "lpushx",
        .arity = -3,
        .flags = COMMAND_WRITE | COMMAND_DENY_OOM | COMMAND_FAST,
        .keys = COMMAND_FIRST_KEY(KEY_RW | KEY_INSERT),
        .run = lpushx,
        .group = "list",
        .since = "2.2.0",
        .complexity = "O(N) where N is the number of elements given.",
        .summary = "Adds elements to the head of an existing list.",
        .syntax = "key element [element ...]",
    },
    {
        .name = "lrange",
        .arity = 4,
        .flags = COMMAND_READONLY,
        .rules = RULE_READS_LONG,
        .keys = COMMAND_FIRST_KEY(KEY_RO | KEY_ACCESS),
        .run = lrange,
        .group = "list",
        .since = "1.0.0",
        .complexity = "O(log(N)+M) where N is the length of the list and M is the number of "
                      "elements returned.",
        .summary = "Returns the list elements in an inclusive index range.",
        .syntax = "key start stop(integer)",
    },
    {
        .name = "lset",
        .arity = 4,
        .flags = COMMAND_WRITE | COMMAND_DENY_OOM | COMMAND_SAMPLED,
        .keys = COMMAND_FIRST_KEY(KEY_RW | KEY_UPDATE),
        .run = lset,
        .group = "list",
        .since = "1.0.0",
        .complexity = "O(log(N)) where N is the length of the list.",
        .summary = "Replaces the list element at an index.",
        .syntax = "key index element",
    },
    {
        .name = "ltrim",
        .arity = 4,
        .flags = COMMAND_WRITE,
        .rules = RULE_DELETES,
        .keys = COMMAND_FIRST_KEY(KEY_RW | KEY_DELETE),
        .run = ltrim,
        .group = "list",
        .since = "1.0.0",
        .complexity = "O(log(N)) where N is the length of the list.",
        .summary = "Trims a list to an inclusive index range.",
        .syntax = "key start stop(integer)",
    },
    {
        .name = "rpush",
        .arity = -3,
        .flags = COMMAND_WRITE | COMMAND_DENY_OOM | COMMAND_FAST,
        .keys = COMMAND_FIRST_KEY(KEY_RW | KEY_INSERT),
        .run = rpush,
        .group = "list",
        .since = "1.0.0",
        .complexity = "O(N) where N is the number of elements given.",
        .summary = "Adds elements to the tail of a list, creating the list if needed.",
        .syntax = "key element [element ...]",
    },
    {
        .name = "rpushx",
        .arity = -3,
        .flags = COMMAND_WRITE | COMMAND_DENY_OOM | COMMAND_FAST,
        .keys = COMMAND_FIRST_KEY(KEY_RW | KEY_INSERT),
        .run = rpushx,
        .group = "list",
        .since = "2.2.0",
        .complexity = "O(N) where N is the number of elements given.",
        .summary = "Adds elements to the tail of an existing list.",
        .syntax = "key element [element ...]",
    },
    {.name = NULL},
};
