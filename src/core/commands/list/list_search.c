#include "core/commands/list/list.h"

#include "core/commands/arguments.h"

#include <limits.h>

/* The value that a command searches for, from the left or from the right. */
struct search {
    struct span value;
    bool goes_back;
    uint64_t skipped_max; /* so many matches are passed over ... */
    uint64_t found_max;   /* ... so many are wanted ... */
    uint64_t seen_max;    /* ... and so many elements looked at */
};

static void open_search(struct list_reader *reader, const struct entry *entry, bool goes_back) {
    list_reader_open(reader, entry, list_end_index(entry, goes_back ? LIST_RIGHT : LIST_LEFT),
                     goes_back);
}

/* The index of the first match. False: there is none. */
static bool find(const struct entry *entry, struct span value, bool goes_back, uint64_t *index) {
    struct list_reader reader;
    struct sequence_element element;
    open_search(&reader, entry, goes_back);
    while (list_reader_next(&reader, &element)) {
        if (span_equal(element.bytes, value)) {
            *index = list_reader_last(&reader);
            return true;
        }
    }
    return false;
}

/* ---- LPOS ---- */

static bool parse_rank(struct call *call, uint32_t i, struct search *search) {
    int64_t rank;
    if (!call_integer(call, i, &rank, NULL)) {
        return false;
    }
    if (rank == INT64_MIN) {
        reply_error_format(call->reply, "ERR value is out of range, value must between %ld and %ld",
                           -LONG_MAX, LONG_MAX);
        return false;
    }
    if (rank == 0) {
        reply_error(call->reply, "ERR RANK can't be zero: use 1 to start from the first match, 2 "
                                 "from the second ... or use negative to start from the end of the "
                                 "list");
        return false;
    }
    search->goes_back = rank < 0;
    search->skipped_max = (uint64_t)(rank < 0 ? -rank : rank) - 1;
    return true;
}

/* 0: no limit. */
static bool parse_limit(struct call *call, uint32_t i, uint64_t *limit, const char *error) {
    int64_t number;
    if (!call_integer(call, i, &number, error)) {
        return false;
    }
    if (number < 0) {
        reply_error(call->reply, error);
        return false;
    }
    *limit = number == 0 ? UINT64_MAX : (uint64_t)number;
    return true;
}

/* False: the reply says what is wrong. */
static bool parse_search(struct call *call, struct search *search, bool *has_count) {
    *search = (struct search){.value = call->args[2], .found_max = 1, .seen_max = UINT64_MAX};
    *has_count = false;
    for (uint32_t i = 3; i < call->args_count; i += 2) {
        bool is_right = false;
        if (i + 1 == call->args_count) {
            call_reply_syntax_error(call);
        } else if (span_is(call->args[i], "rank")) {
            is_right = parse_rank(call, i + 1, search);
        } else if (span_is(call->args[i], "count")) {
            is_right = parse_limit(call, i + 1, &search->found_max, "ERR COUNT can't be negative");
            *has_count = true;
        } else if (span_is(call->args[i], "maxlen")) {
            is_right = parse_limit(call, i + 1, &search->seen_max, "ERR MAXLEN can't be negative");
        } else {
            call_reply_syntax_error(call);
        }
        if (!is_right) {
            return false;
        }
    }
    return true;
}

/* Answers how many there are. */
static uint64_t reply_matches(struct reply *reply, const struct entry *entry,
                              const struct search *search) {
    struct list_reader reader;
    struct sequence_element element;
    uint64_t skipped = 0;
    uint64_t found = 0;
    open_search(&reader, entry, search->goes_back);
    for (uint64_t seen = 0; seen < search->seen_max && found < search->found_max &&
                            list_reader_next(&reader, &element);
         seen++) {
        if (!span_equal(element.bytes, search->value)) {
            continue;
        }
        if (skipped < search->skipped_max) {
            skipped++;
        } else {
            reply_integer(reply, (int64_t)list_reader_last(&reader));
            found++;
        }
    }
    return found;
}

static void lpos(struct call *call) {
    struct search search;
    bool has_count;
    bool is_wrong;
    if (!parse_search(call, &search, &has_count)) {
        return;
    }
    const struct entry *entry = call_read_typed(call, call->args[1], VALUE_LIST, &is_wrong);
    if (is_wrong) {
        return;
    }
    struct reply_mark mark = reply_mark_here(call->reply);
    uint64_t found = entry == NULL ? 0 : reply_matches(call->reply, entry, &search);
    if (has_count) {
        reply_array_at(call->reply, mark, found);
    } else if (found == 0) {
        reply_null(call->reply);
    }
}

/* ---- LINSERT, LREM ---- */

static void linsert(struct call *call) {
    bool is_after = span_is(call->args[2], "after");
    struct place place;
    uint64_t index;
    if (!is_after && !span_is(call->args[2], "before")) {
        call_reply_syntax_error(call);
        return;
    }
    if (!call_write_typed(call, call->args[1], VALUE_LIST, &place)) {
        return;
    }
    if (place.cell == NULL) {
        reply_integer(call->reply, 0);
        return;
    }
    if (!find(place_entry(&place), call->args[3], false, &index)) {
        reply_integer(call->reply, -1);
        return;
    }
    reply_integer(call->reply, call_emit(call, &place,
                                         &(struct effect){
                                             .kind = is_after ? EFFECT_LIST_INSERT_AFTER
                                                              : EFFECT_LIST_INSERT_BEFORE,
                                             .event = EVENT_LINSERT_ID,
                                             .field = call->args[3],
                                             .value = call->args[4],
                                             .block = call_block(call, 4),
                                             .number = (int64_t)index,
                                         }));
}

static void lrem(struct call *call) {
    int64_t count;
    struct place place;
    uint64_t index;
    if (!call_integer(call, 2, &count, NULL) ||
        !call_write_typed(call, call->args[1], VALUE_LIST, &place)) {
        return;
    }
    const struct entry *entry = place_entry(&place);
    if (entry == NULL || !find(entry, call->args[3], count < 0, &index)) {
        reply_integer(call->reply, 0);
        return;
    }
    int64_t removed =
        call_emit(call, &place,
                  &(struct effect){
                      .kind = EFFECT_LIST_REMOVE,
                      .event = EVENT_LREM_ID,
                      .value = call->args[3],
                      .number = count,
                      .skipped = count < 0 ? list_value_length(entry) - 1 - index : index,
                  });
    call->changes += (uint64_t)removed - 1;
    arguments_notify_end(call, &place);
    reply_integer(call->reply, removed);
}

/* ---- rows ---- */

const struct command list_search_commands[] = {
    {
        .name = "linsert",
        .arity = 5,
        .flags = COMMAND_WRITE | COMMAND_DENY_OOM,
        .keys = COMMAND_FIRST_KEY(KEY_RW | KEY_INSERT),
        .run = linsert,
        .group = "list",
        .since = "2.2.0",
        .complexity = "O(N) where N is the number of elements before the pivot.",
        .summary = "Inserts a list element before or after the first occurrence of a value.",
        .syntax = "key <where=BEFORE|AFTER> pivot element",
    },
    {
        .name = "lpos",
        .arity = -3,
        .flags = COMMAND_READONLY,
        .keys = COMMAND_FIRST_KEY(KEY_RO | KEY_ACCESS),
        .run = lpos,
        .group = "list",
        .since = "6.0.6",
        .complexity = "O(N) where N is the number of elements examined.",
        .summary = "Returns the indexes of list elements that equal a value.",
        .syntax = "key element [RANK rank(integer)] [COUNT num-matches(integer)] "
                  "[MAXLEN len(integer)]",
    },
    {
        .name = "lrem",
        .arity = 4,
        .flags = COMMAND_WRITE,
        .rules = RULE_DELETES,
        .keys = COMMAND_FIRST_KEY(KEY_RW | KEY_DELETE),
        .run = lrem,
        .group = "list",
        .since = "1.0.0",
        .complexity = "O(N) where N is the length of the list.",
        .summary = "Removes some or all occurrences of a value from a list.",
        .syntax = "key count element",
    },
    {.name = NULL},
};
