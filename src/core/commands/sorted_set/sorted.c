#include "core/commands/sorted_set/sorted.h"

#include "base/memory.h"
#include "core/commands/collection.h"

#include <math.h>

bool sorted_read(struct call *call, struct entry **entry) {
    bool is_wrong;
    *entry = call_read_typed(call, call->args[1], VALUE_SORTED_SET, &is_wrong);
    return !is_wrong;
}

void sorted_reply_pair(struct reply *reply, const struct sorted_member *member, bool is_nested) {
    if (is_nested) {
        reply_array(reply, 2);
    }
    reply_bulk(reply, member->name);
    reply_double(reply, member->score);
}

/* The store of the first argument's key. */
static const struct store *store_of(const struct call *call) {
    return call_store(call, call->first_key == 1 ? call->first_slot : slot_of_key(call->args[1]));
}

/* ---- ZADD, ZINCRBY ---- */

#define PAIRS_ON_STACK 16

/* The last change carries the event: so each waits until the next one is found. */
struct addition {
    struct call *call;
    struct place place;
    unsigned options;
    bool has_waiting;
    struct sorted_member waiting;
    int64_t added;
    int64_t updated;
};

static void emit_waiting(struct addition *addition, enum event event) {
    struct call *call = addition->call;
    char bytes[SCORE_BYTES_MAX];
    arguments_notify_new(call, &addition->place);
    call_emit(call, &addition->place,
              &(struct effect){
                  .kind = EFFECT_SORTED_PUT,
                  .event = event,
                  .field = addition->waiting.name,
                  .value = score_write(bytes, addition->waiting.score),
              });
}

static void change(struct addition *addition, const struct sorted_member *member) {
    if (addition->has_waiting) {
        if (span_equal(addition->waiting.name, member->name)) {
            addition->call->changes++;
        } else {
            emit_waiting(addition, EVENT_NONE);
        }
    }
    addition->has_waiting = true;
    addition->waiting = *member;
}

static bool find_score(struct addition *addition, struct span name, double *score) {
    if (addition->has_waiting && span_equal(addition->waiting.name, name)) {
        *score = addition->waiting.score;
        return true;
    }
    const struct entry *entry = place_entry(&addition->place);
    return entry != NULL && sorted_value_score(addition->place.store, entry, name, score);
}

enum add_status {
    ADD_DONE,
    ADD_REFUSED, /* by an option */
    ADD_NAN,
};

/* Afterwards the member's score is the one that it has now. */
static enum add_status add(struct addition *addition, struct sorted_member *member) {
    unsigned options = addition->options;
    double before;
    if (!find_score(addition, member->name, &before)) {
        if ((options & SORTED_ADD_XX) != 0) {
            return ADD_REFUSED;
        }
        addition->added++;
        change(addition, member);
        return ADD_DONE;
    }
    if ((options & SORTED_ADD_NX) != 0) {
        return ADD_REFUSED;
    }
    if ((options & SORTED_ADD_INCR) != 0) {
        member->score += before;
        if (isnan(member->score)) {
            return ADD_NAN;
        }
    }
    if (((options & SORTED_ADD_LT) != 0 && member->score >= before) ||
        ((options & SORTED_ADD_GT) != 0 && member->score <= before)) {
        return ADD_REFUSED;
    }
    if (member->score != before) {
        addition->updated++;
        change(addition, member);
    }
    return ADD_DONE;
}

uint32_t sorted_add_options(const struct call *call, unsigned allowed, unsigned *options) {
    static const struct {
        const char *word;
        enum sorted_add_option option;
    } words[] = {{"nx", SORTED_ADD_NX}, {"xx", SORTED_ADD_XX}, {"gt", SORTED_ADD_GT},
                 {"lt", SORTED_ADD_LT}, {"ch", SORTED_ADD_CH}, {"incr", SORTED_ADD_INCR}};
    uint32_t i = 2;
    for (; i < call->args_count; i++) {
        unsigned found = 0;
        for (size_t j = 0; j < sizeof(words) / sizeof(words[0]); j++) {
            found |= span_is(call->args[i], words[j].word) ? (unsigned)words[j].option : 0U;
        }
        if ((found & allowed) == 0) {
            break;
        }
        *options |= found;
    }
    return i;
}

/* False: the reply says which options do not go together. */
static bool check_options(struct call *call, unsigned options, uint32_t pairs) {
    const char *error = NULL;
    unsigned comparisons = options & (SORTED_ADD_GT | SORTED_ADD_LT);
    if ((options & SORTED_ADD_NX) != 0 && (options & SORTED_ADD_XX) != 0) {
        error = "ERR XX and NX options at the same time are not compatible";
    } else if (((options & SORTED_ADD_NX) != 0 && comparisons != 0) ||
               comparisons == (SORTED_ADD_GT | SORTED_ADD_LT)) {
        error = "ERR GT, LT, and/or NX options at the same time are not compatible";
    } else if ((options & SORTED_ADD_INCR) != 0 && pairs > 1) {
        error = "ERR INCR option supports a single increment-element pair";
    }
    if (error != NULL) {
        reply_error(call->reply, error);
    }
    return error == NULL;
}

/* False: the reply says that one is no number. */
static bool read_scores(struct call *call, uint32_t first, double *scores) {
    for (uint32_t i = first; i < call->args_count; i += 2) {
        if (!number_parse_double(call->args[i], scores++)) {
            reply_error(call->reply, "ERR value is not a valid float");
            return false;
        }
    }
    return true;
}

void sorted_add(struct call *call, const struct sorted_addition *what) {
    struct addition addition = {.call = call, .options = what->options};
    if (!call_write_typed(call, call->args[1], VALUE_SORTED_SET, &addition.place)) {
        return;
    }
    const double *scores = what->scores;
    struct sorted_member member = {.score = 0};
    enum add_status status = ADD_REFUSED;
    for (uint32_t i = what->first_member; i < call->args_count; i += what->step) {
        member = (struct sorted_member){.name = call->args[i], .score = *scores++};
        status = add(&addition, &member);
    }
    bool is_increment = (what->options & SORTED_ADD_INCR) != 0;
    if (addition.has_waiting) {
        emit_waiting(&addition, is_increment ? EVENT_ZINCR_ID : EVENT_ZADD_ID);
    }
    if (status == ADD_NAN) {
        reply_error(call->reply, "ERR resulting score is not a number (NaN)");
    } else if (!is_increment) {
        bool has_updated = (what->options & SORTED_ADD_CH) != 0;
        reply_integer(call->reply, addition.added + (has_updated ? addition.updated : 0));
    } else if (status == ADD_DONE) {
        reply_double(call->reply, member.score);
    } else {
        reply_null(call->reply);
    }
}

static void add_with(struct call *call, unsigned options) {
    uint32_t first = sorted_add_options(call, ~0U, &options);
    uint32_t left = call->args_count - first;
    if (left == 0 || left % 2 != 0) {
        call_reply_syntax_error(call);
        return;
    }
    uint32_t pairs = left / 2;
    if (!check_options(call, options, pairs)) {
        return;
    }
    double few[PAIRS_ON_STACK];
    double *scores = pairs <= PAIRS_ON_STACK ? few : memory_alloc(pairs * sizeof(*scores));
    if (read_scores(call, first, scores)) {
        sorted_add(call, &(struct sorted_addition){
                             .options = options,
                             .first_member = first + 1,
                             .step = 2,
                             .scores = scores,
                         });
    }
    if (scores != few) {
        memory_free(scores);
    }
}

static void zadd(struct call *call) {
    add_with(call, 0);
}

static void zincrby(struct call *call) {
    add_with(call, SORTED_ADD_INCR);
}

/* ---- ZREM ---- */

static void remove_member(struct call *call, struct place *place, uint32_t i, enum event event) {
    call_emit(
        call, place,
        &(struct effect){.kind = EFFECT_SORTED_REMOVE, .event = event, .field = call->args[i]});
}

/* As HDEL: a member is removed when the next one to go is found. */
static void zrem(struct call *call) {
    struct place place;
    if (!call_write_typed(call, call->args[1], VALUE_SORTED_SET, &place)) {
        return;
    }
    int64_t removed = 0;
    uint32_t waiting = 0;
    for (uint32_t i = 2; place.cell != NULL && i < call->args_count; i++) {
        double score;
        if (!sorted_value_score(place.store, place_entry(&place), call->args[i], &score) ||
            (waiting != 0 && span_equal(call->args[waiting], call->args[i]))) {
            continue;
        }
        if (waiting != 0) {
            remove_member(call, &place, waiting, EVENT_NONE);
        }
        waiting = i;
        removed++;
    }
    if (waiting != 0) {
        remove_member(call, &place, waiting, EVENT_ZREM_ID);
        arguments_notify_end(call, &place);
    }
    reply_integer(call->reply, removed);
}

/* ---- ZCARD, ZSCORE, ZMSCORE ---- */

static void zcard(struct call *call) {
    struct entry *entry;
    if (sorted_read(call, &entry)) {
        reply_integer(call->reply, entry == NULL ? 0 : (int64_t)sorted_value_count(entry));
    }
}

static void reply_score(struct call *call, const struct entry *entry, struct span member) {
    double score;
    if (entry != NULL && sorted_value_score(store_of(call), entry, member, &score)) {
        reply_double(call->reply, score);
    } else {
        reply_null(call->reply);
    }
}

static void zscore(struct call *call) {
    struct entry *entry;
    if (sorted_read(call, &entry)) {
        reply_score(call, entry, call->args[2]);
    }
}

static void zmscore(struct call *call) {
    struct entry *entry;
    if (!sorted_read(call, &entry)) {
        return;
    }
    reply_array(call->reply, call->args_count - 2);
    for (uint32_t i = 2; i < call->args_count; i++) {
        reply_score(call, entry, call->args[i]);
    }
}

/* ---- ZRANK, ZREVRANK ---- */

static void reply_rank(struct call *call, bool is_from_end) {
    bool has_score = call->args_count == 4;
    if (call->args_count > 4) {
        call_reply_wrong_arity(call);
        return;
    }
    if (has_score && !span_is(call->args[3], "withscore")) {
        call_reply_syntax_error(call);
        return;
    }
    struct entry *entry;
    if (!sorted_read(call, &entry)) {
        return;
    }
    uint64_t rank;
    double score;
    if (entry == NULL || !sorted_value_rank(store_of(call), entry, call->args[2], &rank, &score)) {
        if (has_score) {
            reply_null_array(call->reply);
        } else {
            reply_null(call->reply);
        }
        return;
    }
    if (has_score) {
        reply_array(call->reply, 2);
    }
    reply_integer(call->reply,
                  (int64_t)(is_from_end ? sorted_value_count(entry) - 1 - rank : rank));
    if (has_score) {
        reply_double(call->reply, score);
    }
}

static void zrank(struct call *call) {
    reply_rank(call, false);
}

static void zrevrank(struct call *call) {
    reply_rank(call, true);
}

/* ---- ZRANDMEMBER, ZSCAN ---- */

static void zrandmember(struct call *call) {
    collection_random(call, &collection_of_sorted_set);
}

static void zscan(struct call *call) {
    collection_scan(call, &collection_of_sorted_set);
}

/* ---- rows ---- */

const struct command sorted_commands[] = {
    {
        .name = "zadd",
        .arity = -4,
        .flags = COMMAND_WRITE | COMMAND_DENY_OOM | COMMAND_FAST,
        .keys = COMMAND_FIRST_KEY(KEY_RW | KEY_UPDATE),
        .element = 3,
        .run = zadd,
        .group = "sorted-set",
        .since = "1.2.0",
        .complexity = "O(log(N)) per member where N is the size of the sorted set.",
        .summary =
            "Adds members to a sorted set or updates their scores, creating the key if needed.",
        .syntax = "key [condition=NX|XX]@3.0.2 [comparison=GT|LT]@6.2.0 [change=CH]@3.0.2 "
                  "[increment=INCR]@3.0.2 score(double) member [score(double) member ...]",
    },
    {
        .name = "zcard",
        .arity = 2,
        .flags = COMMAND_READONLY | COMMAND_FAST,
        .keys = COMMAND_FIRST_KEY(KEY_RO),
        .run = zcard,
        .group = "sorted-set",
        .since = "1.2.0",
        .complexity = "O(1)",
        .summary = "Returns the number of members in a sorted set.",
        .syntax = "key",
    },
    {
        .name = "zincrby",
        .arity = 4,
        .flags = COMMAND_WRITE | COMMAND_DENY_OOM | COMMAND_FAST,
        .keys = COMMAND_FIRST_KEY(KEY_RW | KEY_ACCESS | KEY_UPDATE),
        .element = 3,
        .run = zincrby,
        .group = "sorted-set",
        .since = "1.2.0",
        .complexity = "O(log(N)) where N is the size of the sorted set.",
        .summary = "Adds a number to the score of a member. A missing member counts as 0.",
        .syntax = "key increment member",
    },
    {
        .name = "zmscore",
        .arity = -3,
        .flags = COMMAND_READONLY | COMMAND_FAST,
        .keys = COMMAND_FIRST_KEY(KEY_RO | KEY_ACCESS),
        .element = 2,
        .run = zmscore,
        .group = "sorted-set",
        .since = "6.2.0",
        .complexity = "O(N) where N is the number of members requested.",
        .summary = "Returns the scores of the given members.",
        .syntax = "key member [member ...]",
    },
    {
        .name = "zrandmember",
        .arity = -2,
        .flags = COMMAND_READONLY,
        .keys = COMMAND_FIRST_KEY(KEY_RO | KEY_ACCESS),
        .run = zrandmember,
        .group = "sorted-set",
        .since = "6.2.0",
        .complexity = "O(N) where N is the number of members returned.",
        .summary = "Returns randomly chosen members of a sorted set.",
        .syntax = "key [options=count [WITHSCORES]]",
        .tips = COMMAND_TIPS("nondeterministic_output"),
    },
    {
        .name = "zrank",
        .arity = -3,
        .flags = COMMAND_READONLY | COMMAND_FAST,
        .keys = COMMAND_FIRST_KEY(KEY_RO | KEY_ACCESS),
        .element = 2,
        .run = zrank,
        .group = "sorted-set",
        .since = "2.0.0",
        .complexity = "O(log(N)) where N is the size of the sorted set.",
        .summary = "Returns the zero-based rank of a member, lowest score first.",
        .syntax = "key member [WITHSCORE]@7.2.0",
    },
    {
        .name = "zrem",
        .arity = -3,
        .flags = COMMAND_WRITE | COMMAND_FAST,
        .rules = RULE_DELETES,
        .keys = COMMAND_FIRST_KEY(KEY_RW | KEY_DELETE),
        .element = 2,
        .run = zrem,
        .group = "sorted-set",
        .since = "1.2.0",
        .complexity = "O(M*log(N)) where N is the size of the sorted set and M is the number of "
                      "members given.",
        .summary = "Removes members from a sorted set. An empty sorted set is deleted.",
        .syntax = "key member [member ...]",
    },
    {
        .name = "zrevrank",
        .arity = -3,
        .flags = COMMAND_READONLY | COMMAND_FAST,
        .keys = COMMAND_FIRST_KEY(KEY_RO | KEY_ACCESS),
        .element = 2,
        .run = zrevrank,
        .group = "sorted-set",
        .since = "2.0.0",
        .complexity = "O(log(N)) where N is the size of the sorted set.",
        .summary = "Returns the zero-based rank of a member, highest score first.",
        .syntax = "key member [WITHSCORE]@7.2.0",
    },
    {
        .name = "zscan",
        .arity = -3,
        .flags = COMMAND_READONLY,
        .keys = COMMAND_FIRST_KEY(KEY_RO | KEY_ACCESS),
        .run = zscan,
        .group = "sorted-set",
        .since = "2.8.0",
        .complexity =
            "O(1) per call, O(N) for a complete iteration where N is the number of members.",
        .summary = "Iterates over the members of a sorted set with a cursor.",
        .syntax = "key cursor [MATCH pattern] [COUNT count] [NOSCORES]",
        .tips = COMMAND_TIPS("nondeterministic_output"),
    },
    {
        .name = "zscore",
        .arity = 3,
        .flags = COMMAND_READONLY | COMMAND_FAST,
        .keys = COMMAND_FIRST_KEY(KEY_RO | KEY_ACCESS),
        .element = 2,
        .run = zscore,
        .group = "sorted-set",
        .since = "1.2.0",
        .complexity = "O(1)",
        .summary = "Returns the score of a member.",
        .syntax = "key member",
    },
    {.name = NULL},
};
