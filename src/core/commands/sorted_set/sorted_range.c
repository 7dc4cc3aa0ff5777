#include "core/commands/sorted_set/sorted.h"

#include <math.h>

/* ---- ranges ---- */

/* "(1.5" leaves out members with that score. */
static bool read_score(struct span text, bool is_low, struct sorted_bound *bound) {
    bool is_open = text.length != 0 && text.bytes[0] == '(';
    if (is_open) {
        text = span_of(text.bytes + 1, text.length - 1);
    }
    *bound = (struct sorted_bound){.is_after = is_open == is_low};
    return number_parse_bound(text, &bound->score);
}

/* "[member", "(member" without that one, or "-" and "+", which are before and behind all. */
static bool read_member(struct span text, bool is_low, struct sorted_bound *bound) {
    if (text.length == 0) {
        return false;
    }
    char first = text.bytes[0];
    if (first == '-' || first == '+') {
        *bound = (struct sorted_bound){.is_after = first == '+',
                                       .score = first == '+' ? INFINITY : -INFINITY};
        return text.length == 1 || text.bytes[1] == '\0';
    }
    *bound = (struct sorted_bound){
        .is_member = true,
        .is_after = (first == '(') == is_low,
        .member = span_of(text.bytes + 1, text.length - 1),
    };
    return first == '(' || first == '[';
}

bool sorted_range_read(struct call *call, uint32_t low, uint32_t high, struct sorted_range *range) {
    struct span low_text = call->args[low];
    struct span high_text = call->args[high];
    const char *error = NULL;
    if (range->by == SORTED_BY_RANK) {
        return call_integer(call, low, &range->ranks.start, NULL) &&
               call_integer(call, high, &range->ranks.end, NULL);
    }
    if (range->by == SORTED_BY_SCORE) {
        if (!read_score(low_text, true, &range->low) ||
            !read_score(high_text, false, &range->high)) {
            error = "ERR min or max is not a float";
        }
    } else if (!read_member(low_text, true, &range->low) ||
               !read_member(high_text, false, &range->high)) {
        error = "ERR min or max not valid string range item";
    }
    if (error != NULL) {
        reply_error(call->reply, error);
    }
    return error == NULL;
}

static struct sorted_run find_ranks(const struct range *ranks, int64_t count) {
    int64_t first = range_place(ranks->start, count);
    int64_t last = ranks->end < 0 ? count + ranks->end : ranks->end;
    last = last < count ? last : count - 1;
    return (struct sorted_run){.rank = (uint64_t)first,
                               .count = first > last ? 0 : (uint64_t)(last - first) + 1};
}

struct sorted_run sorted_range_find(const struct entry *entry, const struct sorted_range *range) {
    if (range->by == SORTED_BY_RANK) {
        return find_ranks(&range->ranks, (int64_t)sorted_value_count(entry));
    }
    uint64_t first = sorted_value_find(entry, &range->low);
    uint64_t end = sorted_value_find(entry, &range->high);
    return (struct sorted_run){.rank = first, .count = end > first ? end - first : 0};
}

/* ---- ZCOUNT, ZLEXCOUNT ---- */

static void reply_count(struct call *call, enum sorted_by by) {
    struct sorted_range range = {.by = by};
    struct entry *entry;
    if (sorted_range_read(call, 2, 3, &range) && sorted_read(call, &entry)) {
        reply_integer(call->reply,
                      entry == NULL ? 0 : (int64_t)sorted_range_find(entry, &range).count);
    }
}

static void zcount(struct call *call) {
    reply_count(call, SORTED_BY_SCORE);
}

static void zlexcount(struct call *call) {
    reply_count(call, SORTED_BY_MEMBER);
}

/* ---- ZREMRANGEBYRANK, ZREMRANGEBYSCORE, ZREMRANGEBYLEX ---- */

/* Removes at most SORTED_REMOVED_MAX consecutive members by their ranks. Observers get an effect
 * with the name of each, so the names are copied first. The last effect carries the event. */
static void remove_some(struct call *call, struct place *place, const struct sorted_run *run,
                        enum event event) {
    struct sorted_reader reader;
    struct sorted_member member;
    struct buffer names = BUFFER_EMPTY;
    size_t lengths[SORTED_REMOVED_MAX];
    sorted_reader_open(&reader, place_entry(place), run->rank, false);
    uint64_t count = 0;
    while (count < run->count && sorted_reader_next(&reader, &member)) {
        lengths[count++] = member.name.length;
        buffer_append_span(&names, member.name);
    }
    effect_apply(place, &(struct effect){.kind = EFFECT_SORTED_REMOVE,
                                         .skipped = run->rank,
                                         .number = (int64_t)count});
    const char *name = names.bytes;
    for (uint64_t i = 0; i < count; i++) {
        call_record(call, place,
                    &(struct effect){
                        .kind = EFFECT_SORTED_REMOVE,
                        .event = i + 1 == count ? event : EVENT_NONE,
                        .field = span_of(name, lengths[i]),
                    });
        name += lengths[i];
    }
    buffer_free(&names);
}

void sorted_run_remove(struct call *call, struct place *place, const struct sorted_run *run,
                       enum event event) {
    if (run->count == sorted_value_count(place_entry(place))) {
        call_emit(call, place, &(struct effect){.kind = EFFECT_KEY_DELETE, .event = event});
        call_notify(call, EVENT_DEL_ID, place->key);
        call->changes += run->count - 1;
        return;
    }
    for (uint64_t left = run->count; left > 0;) {
        struct sorted_run some = {.rank = run->rank,
                                  .count = left < SORTED_REMOVED_MAX ? left : SORTED_REMOVED_MAX};
        left -= some.count;
        remove_some(call, place, &some, left == 0 ? event : EVENT_NONE);
    }
}

static void remove_range(struct call *call, enum sorted_by by, enum event event) {
    struct sorted_range range = {.by = by};
    struct place place;
    if (!sorted_range_read(call, 2, 3, &range) ||
        !call_write_typed(call, call->args[1], VALUE_SORTED_SET, &place)) {
        return;
    }
    struct sorted_run run = {.count = 0};
    if (place.cell != NULL) {
        run = sorted_range_find(place_entry(&place), &range);
    }
    if (run.count != 0) {
        sorted_run_remove(call, &place, &run, event);
    }
    reply_integer(call->reply, (int64_t)run.count);
}

static void zremrangebyrank(struct call *call) {
    remove_range(call, SORTED_BY_RANK, EVENT_ZREMRANGEBYRANK_ID);
}

static void zremrangebyscore(struct call *call) {
    remove_range(call, SORTED_BY_SCORE, EVENT_ZREMRANGEBYSCORE_ID);
}

static void zremrangebylex(struct call *call) {
    remove_range(call, SORTED_BY_MEMBER, EVENT_ZREMRANGEBYLEX_ID);
}

/* ---- rows ---- */

const struct command sorted_range_commands[] = {
    {
        .name = "zcount",
        .arity = 4,
        .flags = COMMAND_READONLY | COMMAND_FAST,
        .keys = COMMAND_FIRST_KEY(KEY_RO | KEY_ACCESS),
        .run = zcount,
        .group = "sorted-set",
        .since = "2.0.0",
        .complexity = "O(log(N)) where N is the size of the sorted set.",
        .summary = "Counts the members whose scores are in a range.",
        .syntax = "key min(double) max(double)",
    },
    {
        .name = "zlexcount",
        .arity = 4,
        .flags = COMMAND_READONLY | COMMAND_FAST,
        .keys = COMMAND_FIRST_KEY(KEY_RO | KEY_ACCESS),
        .run = zlexcount,
        .group = "sorted-set",
        .since = "2.8.9",
        .complexity = "O(log(N)) where N is the size of the sorted set.",
        .summary = "Counts the members in a lexicographic range. All scores must be equal.",
        .syntax = "key min max",
    },
    {
        .name = "zremrangebylex",
        .arity = 4,
        .flags = COMMAND_WRITE,
        .rules = RULE_DELETES,
        .keys = COMMAND_FIRST_KEY(KEY_RW | KEY_DELETE),
        .run = zremrangebylex,
        .group = "sorted-set",
        .since = "2.8.9",
        .complexity = "O(log(N)+M) where N is the size of the sorted set and M is the number of "
                      "members removed.",
        .summary = "Removes the members in a lexicographic range. All scores must be equal.",
        .syntax = "key min max",
    },
    {
        .name = "zremrangebyrank",
        .arity = 4,
        .flags = COMMAND_WRITE,
        .rules = RULE_DELETES,
        .keys = COMMAND_FIRST_KEY(KEY_RW | KEY_DELETE),
        .run = zremrangebyrank,
        .group = "sorted-set",
        .since = "2.0.0",
        .complexity = "O(log(N)+M) where N is the size of the sorted set and M is the number of "
                      "members removed.",
        .summary = "Removes the members in a range of ranks.",
        .syntax = "key start(integer) stop(integer)",
    },
    {
        .name = "zremrangebyscore",
        .arity = 4,
        .flags = COMMAND_WRITE,
        .rules = RULE_DELETES,
        .keys = COMMAND_FIRST_KEY(KEY_RW | KEY_DELETE),
        .run = zremrangebyscore,
        .group = "sorted-set",
        .since = "1.2.0",
        .complexity = "O(log(N)+M) where N is the size of the sorted set and M is the number of "
                      "members removed.",
        .summary = "Removes the members whose scores are in a range.",
        .syntax = "key min(double) max(double)",
    },
    {.name = NULL},
};
