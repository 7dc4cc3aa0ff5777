/* Intersections, unions and differences of sets: answered, counted, or stored.
 *
 * A result is found by asking sets for the members of others. Where that costs more than to build
 * it (a union of many sets, or a difference of many), it is built as a set without a key, even if
 * it is only to be answered.
 */
#include "base/compare.h"
#include "base/memory.h"
#include "core/commands/collection.h"
#include "core/commands/hyperloglog/cardinality.h"
#include "core/commands/result_size.h"
#include "core/commands/set/set.h"
#include "core/commands/value_needs.h"
#include "core/store/value.h"

#include <stdlib.h>

/* A member is added to a set in the time in which so many are sought. */
#define SOUGHT_PER_ADDED 4
/* The approximate memory of a member beside its text. */
#define MEMBER_BYTES 16

struct algebra {
    struct call *call;
    const struct operation *operation;
    struct set_view *sets; /* those that exist, in the order of the keys; owned */
    size_t count;
    bool is_empty; /* the result, since a set does not exist */
    /* Members of the result go to the builder, or to the reply, or are counted only. */
    struct builder *builder;
    struct reply *reply;
    uint64_t found;
    uint64_t limit;
    struct working_memory memory; /* of the builder */
    bool is_stored;
};

struct operation {
    size_t needed; /* so many of the first sets have to exist, or the result is empty */
    /* The sets are there, and at least one. */
    void (*run)(struct algebra *algebra);
    /* True: run() needs a builder. */
    bool (*is_built)(const struct algebra *algebra);
    enum event event; /* when the result is stored */
};

/* ---- the sets ---- */

/* False: a key has another type, and the reply says so. */
static bool open_sets(struct algebra *algebra, uint32_t first_key, uint32_t keys_count) {
    algebra->limit = UINT64_MAX;
    algebra->memory.call = algebra->call;
    algebra->sets = memory_alloc(keys_count * sizeof(*algebra->sets));
    for (uint32_t i = 0; i < keys_count; i++) {
        struct set_view set;
        if (!set_read(algebra->call, first_key + i, &set)) {
            memory_free(algebra->sets);
            return false;
        }
        if (set.entry != NULL) {
            algebra->sets[algebra->count++] = set;
        } else {
            algebra->is_empty |= i < algebra->operation->needed;
        }
    }
    algebra->is_empty |= algebra->count == 0;
    return true;
}

/* Orders sets from the smallest to the largest. */
static int compare_counts(const void *one, const void *other) {
    size_t a = set_view_count(one);
    size_t b = set_view_count(other);
    return COMPARE(a, b);
}

/* The smallest first. */
static void sort_sets(struct set_view *sets, size_t count) {
    qsort(sets, count, sizeof(*sets), compare_counts);
}

static uint64_t count_members(const struct algebra *algebra) {
    uint64_t members = 0;
    for (size_t i = 0; i < algebra->count; i++) {
        members += set_view_count(&algebra->sets[i]);
    }
    return members;
}

/* The last one is asked first. */
static bool any_has(struct set_view *sets, size_t count, struct span member) {
    for (size_t i = count; i != 0; i--) {
        if (set_view_has(&sets[i - 1], member)) {
            return true;
        }
    }
    return false;
}

/* ---- members of the result ---- */

/* Visits the members of a set, and stops soon after the result has reached its limit. */
static void walk(const struct algebra *algebra, size_t index, element_visit *visit, void *context) {
    uint64_t position = 0;
    while (algebra->found < algebra->limit && !algebra->memory.is_exhausted &&
           (position = set_value_walk(algebra->sets[index].entry, position, visit, context)) != 0) {
    }
}

/* Adds a member to the result. Only the builder may be given one twice. */
static void take(struct algebra *algebra, struct span member) {
    if (algebra->builder != NULL) {
        if (!algebra->memory.is_exhausted &&
            builder_add(algebra->builder, member, span_of(NULL, 0)) == VALUE_DECODED) {
            algebra->found++;
            /* A stored set has yet to be serialized and copied to the WAL. */
            working_memory_add(&algebra->memory,
                               MEMBER_BYTES + (algebra->is_stored ? 2 : 1) * member.length);
        }
    } else if (algebra->found < algebra->limit) {
        algebra->found++;
        if (algebra->reply != NULL && !reply_is_full(algebra->reply)) {
            reply_bulk(algebra->reply, member);
        }
    }
}

static void take_visit(struct span member, struct span value, void *algebra) {
    (void)value;
    take(algebra, member);
}

/* ---- intersections ---- */

static void intersect_visit(struct span member, struct span value, void *context) {
    struct algebra *algebra = context;
    (void)value;
    for (size_t i = 1; i < algebra->count; i++) {
        if (!set_view_has(&algebra->sets[i], member)) {
            return;
        }
    }
    take(algebra, member);
}

static void intersect(struct algebra *algebra) {
    sort_sets(algebra->sets, algebra->count);
    walk(algebra, 0, intersect_visit, algebra);
}

static bool is_never_built(const struct algebra *algebra) {
    (void)algebra;
    return false;
}

static const struct operation intersection = {
    .needed = SIZE_MAX,
    .run = intersect,
    .is_built = is_never_built,
    .event = EVENT_SINTERSTORE_ID,
};

/* ---- unions ---- */

struct addend {
    struct algebra *algebra;
    size_t index; /* of the set: those before it have given their members */
};

static void unite_visit(struct span member, struct span value, void *context) {
    const struct addend *addend = context;
    (void)value;
    if (!any_has(addend->algebra->sets, addend->index, member)) {
        take(addend->algebra, member);
    }
}

static void unite(struct algebra *algebra) {
    for (size_t i = 0; i < algebra->count; i++) {
        if (algebra->builder != NULL) {
            walk(algebra, i, take_visit, algebra);
        } else {
            struct addend addend = {.algebra = algebra, .index = i};
            walk(algebra, i, unite_visit, &addend);
        }
    }
}

static bool is_union_built(const struct algebra *algebra) {
    uint64_t sought = 0;
    for (size_t i = 0; i < algebra->count; i++) {
        sought += i * set_view_count(&algebra->sets[i]);
    }
    return sought > SOUGHT_PER_ADDED * count_members(algebra);
}

static const struct operation set_union = {
    .run = unite,
    .is_built = is_union_built,
    .event = EVENT_SUNIONSTORE_ID,
};

/* A HyperLogLog of the members so far. */
struct sketch {
    uint8_t registers[REGISTERS_COUNT];
    struct rank_counts ranks;
    struct algebra *algebra;
    uint64_t members;
};

/* The estimate is compared with the limit after so many members. */
#define MEMBERS_PER_ESTIMATE 1024

static void sketch_visit(struct span member, struct span value, void *context) {
    struct sketch *sketch = context;
    struct register_rank found = cardinality_rank(member);
    uint8_t *rank = &sketch->registers[found.index];
    (void)value;
    if (found.rank > *rank) {
        sketch->ranks.counts[*rank]--;
        sketch->ranks.counts[found.rank]++;
        *rank = found.rank;
    }
    if (++sketch->members % MEMBERS_PER_ESTIMATE == 0) {
        sketch->algebra->found = cardinality_estimate(&sketch->ranks);
    }
}

/* SUNIONCARD APPROX: what PFCOUNT would answer for the members. Only counts. */
static void estimate_union(struct algebra *algebra) {
    struct sketch sketch = {.ranks.counts[0] = REGISTERS_COUNT, .algebra = algebra};
    for (size_t i = 0; i < algebra->count; i++) {
        walk(algebra, i, sketch_visit, &sketch);
    }
    algebra->found = cardinality_estimate(&sketch.ranks);
}

static const struct operation estimated_union = {.run = estimate_union, .is_built = is_never_built};

/* ---- differences ---- */

static void subtract_visit(struct span member, struct span value, void *context) {
    struct algebra *algebra = context;
    (void)value;
    if (!any_has(algebra->sets + 1, algebra->count - 1, member)) {
        take(algebra, member);
    }
}

static void remove_visit(struct span member, struct span value, void *context) {
    struct builder *builder = context;
    (void)value;
    set_value_remove(builder->store, &builder->cell, member);
}

/* The choice is that of Redis: members of the first set are sought in all others, or those of all
 * others are removed from a copy of the first. */
static bool is_difference_built(const struct algebra *algebra) {
    return set_view_count(&algebra->sets[0]) * algebra->count / 2 > count_members(algebra);
}

static void subtract(struct algebra *algebra) {
    const struct entry *first = algebra->sets[0].entry;
    if (!is_difference_built(algebra)) {
        sort_sets(algebra->sets + 1, algebra->count - 1);
        walk(algebra, 0, subtract_visit, algebra);
        return;
    }
    value_each(first, take_visit, algebra);
    for (size_t i = 1; i < algebra->count; i++) {
        value_each(algebra->sets[i].entry, remove_visit, algebra->builder);
    }
}

static const struct operation difference = {
    .needed = 1,
    .run = subtract,
    .is_built = is_difference_built,
    .event = EVENT_SDIFFSTORE_ID,
};

/* ---- SINTER, SUNION, SDIFF ---- */

static void answer_built(struct algebra *algebra) {
    struct call *call = algebra->call;
    struct builder builder;
    collection_build(call, call->args[1], VALUE_SET, &builder);
    algebra->builder = &builder;
    algebra->operation->run(algebra);
    const struct entry *built = table_cell_element(builder.cell);
    if (!algebra->memory.is_exhausted) {
        reply_set(call->reply, set_value_count(built));
        value_each(built, collection_of_set.name, call->reply);
    }
    collection_drop(&builder);
}

static void answer(struct call *call, const struct operation *operation) {
    struct algebra algebra = {.call = call, .operation = operation};
    if (!open_sets(&algebra, 1, call->args_count - 1)) {
        return;
    }
    if (algebra.is_empty) {
        reply_set(call->reply, 0);
    } else if (operation->is_built(&algebra)) {
        answer_built(&algebra);
    } else {
        struct reply_mark mark = reply_mark_here(call->reply);
        algebra.reply = call->reply;
        operation->run(&algebra);
        reply_set_at(call->reply, mark, algebra.found);
    }
    memory_free(algebra.sets);
}

static void sinter(struct call *call) {
    answer(call, &intersection);
}

static void sunion(struct call *call) {
    answer(call, &set_union);
}

static void sdiff(struct call *call) {
    answer(call, &difference);
}

/* ---- SINTERSTORE, SUNIONSTORE, SDIFFSTORE ---- */

static void store(struct call *call, const struct operation *operation) {
    struct algebra algebra = {.call = call, .operation = operation, .is_stored = true};
    if (!open_sets(&algebra, 2, call->args_count - 2)) {
        return;
    }
    struct builder builder;
    collection_build(call, call->args[1], VALUE_SET, &builder);
    algebra.builder = &builder;
    if (!algebra.is_empty) {
        operation->run(&algebra);
    }
    memory_free(algebra.sets);
    if (algebra.memory.is_exhausted) {
        collection_drop(&builder);
        return;
    }
    size_t count = collection_put(call, call->args[1], &builder, operation->event);
    reply_integer(call->reply, (int64_t)count);
}

static void sinterstore(struct call *call) {
    store(call, &intersection);
}

static void sunionstore(struct call *call) {
    store(call, &set_union);
}

static void sdiffstore(struct call *call) {
    store(call, &difference);
}

/* ---- SINTERCARD, SUNIONCARD, SDIFFCARD ---- */

/* Reads LIMIT and APPROX, from argument i on. False: the reply says what is wrong. */
static bool read_options(struct algebra *algebra, uint32_t i, int64_t *limit) {
    struct call *call = algebra->call;
    bool may_estimate = algebra->operation == &set_union;
    for (; i < call->args_count; i++) {
        if (may_estimate && span_is(call->args[i], "approx")) {
            algebra->operation = &estimated_union;
        } else if (!span_is(call->args[i], "limit") || i + 1 == call->args_count) {
            call_reply_syntax_error(call);
            return false;
        } else if (!number_parse(call->args[++i], limit) || *limit < 0) {
            reply_error(call->reply, "ERR LIMIT can't be negative");
            return false;
        }
    }
    return true;
}

/* The members of the result. The number may be above the limit. */
static uint64_t count_result(struct algebra *algebra) {
    if (!algebra->operation->is_built(algebra)) {
        algebra->operation->run(algebra);
        return algebra->found;
    }
    struct builder builder;
    collection_build(algebra->call, algebra->call->args[2], VALUE_SET, &builder);
    algebra->builder = &builder;
    algebra->operation->run(algebra);
    algebra->builder = NULL;
    uint64_t count = set_value_count(table_cell_element(builder.cell));
    collection_drop(&builder);
    return count;
}

/* numkeys key [key ...] and options: answers how many members the result has. */
static void answer_count(struct call *call, const struct operation *operation) {
    int64_t keys_count;
    int64_t limit = 0;
    if (!number_parse(call->args[1], &keys_count) || keys_count < 1) {
        reply_error(call->reply, "ERR numkeys should be greater than 0");
        return;
    }
    if (keys_count > (int64_t)call->args_count - 2) {
        reply_error(call->reply, "ERR Number of keys can't be greater than number of args");
        return;
    }
    struct algebra algebra = {.call = call, .operation = operation};
    if (!read_options(&algebra, 2 + (uint32_t)keys_count, &limit) ||
        !open_sets(&algebra, 2, (uint32_t)keys_count)) {
        return;
    }
    algebra.limit = limit == 0 ? UINT64_MAX : (uint64_t)limit;
    uint64_t count = algebra.is_empty ? 0 : count_result(&algebra);
    memory_free(algebra.sets);
    if (!algebra.memory.is_exhausted) {
        reply_integer(call->reply, (int64_t)(count < algebra.limit ? count : algebra.limit));
    }
}

static void sintercard(struct call *call) {
    answer_count(call, &intersection);
}

static void sunioncard(struct call *call) {
    answer_count(call, &set_union);
}

static void sdiffcard(struct call *call) {
    answer_count(call, &difference);
}

/* ---- rows ---- */

#define KEYS_OF_SETS(begin_at)                                                                     \
    { .flags = KEY_RO | KEY_ACCESS, .begin = (begin_at), .last = -1, .step = 1 }
#define COUNTED_KEYS_OF_SETS                                                                       \
    { .flags = KEY_RO | KEY_ACCESS, .begin = 1, .keynum_first = 1, .keynum_step = 1 }
#define COMPLEXITY_OF_INTERSECTIONS                                                                \
    "O(N*M) at most where N is the number of members in the smallest set and M is the number of "  \
    "sets."
#define COMPLEXITY_OF_OTHERS "O(N) where N is the number of members in all sets."

static const char *const tips_of_any_order[] = {"nondeterministic_output_order", NULL};

const struct command set_algebra_commands[] = {
    {
        .name = "sdiff",
        .arity = -2,
        .flags = COMMAND_READONLY,
        .keys = {KEYS_OF_SETS(1)},
        .run = sdiff,
        .cross_shard = CROSS_SHARD_DIFFERENCE,
        .group = "set",
        .since = "1.0.0",
        .complexity = COMPLEXITY_OF_OTHERS,
        .summary = "Returns the members of the first set that are in no other.",
        .syntax = "key [key ...]",
        .tips = tips_of_any_order,
    },
    {
        .name = "sdiffcard",
        .arity = -3,
        .flags = COMMAND_READONLY | COMMAND_MOVABLE_KEYS,
        .keys = {COUNTED_KEYS_OF_SETS},
        .run = sdiffcard,
        .cross_shard = CROSS_SHARD_DIFFERENCE,
        .group = "set",
        .since = "8.10.0",
        .complexity = COMPLEXITY_OF_OTHERS,
        .summary = "Counts the members of the first set that are in no other, up to a limit.",
        .syntax = "numkeys key [key ...] [LIMIT limit]",
    },
    {
        .name = "sdiffstore",
        .arity = -3,
        .flags = COMMAND_WRITE | COMMAND_DENY_OOM,
        .keys = {{.flags = KEY_OW | KEY_UPDATE, .begin = 1, .step = 1}, KEYS_OF_SETS(2)},
        .run = sdiffstore,
        .skips_value = value_skip_first,
        .cross_shard = CROSS_SHARD_DIFFERENCE,
        .group = "set",
        .since = "1.0.0",
        .complexity = COMPLEXITY_OF_OTHERS,
        .summary = "Stores the members of the first set that are in no other.",
        .syntax = "destination key [key ...]",
    },
    {
        .name = "sinter",
        .arity = -2,
        .flags = COMMAND_READONLY,
        .keys = {KEYS_OF_SETS(1)},
        .run = sinter,
        .cross_shard = CROSS_SHARD_INTERSECTION,
        .group = "set",
        .since = "1.0.0",
        .complexity = COMPLEXITY_OF_INTERSECTIONS,
        .summary = "Returns the members in the intersection of sets.",
        .syntax = "key [key ...]",
        .tips = tips_of_any_order,
    },
    {
        .name = "sintercard",
        .arity = -3,
        .flags = COMMAND_READONLY | COMMAND_MOVABLE_KEYS,
        .keys = {COUNTED_KEYS_OF_SETS},
        .run = sintercard,
        .cross_shard = CROSS_SHARD_INTERSECTION,
        .group = "set",
        .since = "7.0.0",
        .complexity = COMPLEXITY_OF_INTERSECTIONS,
        .summary = "Counts the members in the intersection of sets, up to a limit.",
        .syntax = "numkeys key [key ...] [LIMIT limit]",
    },
    {
        .name = "sinterstore",
        .arity = -3,
        .flags = COMMAND_WRITE | COMMAND_DENY_OOM,
        .keys = {{.flags = KEY_OW | KEY_UPDATE, .begin = 1, .step = 1}, KEYS_OF_SETS(2)},
        .run = sinterstore,
        .skips_value = value_skip_first,
        .cross_shard = CROSS_SHARD_INTERSECTION,
        .group = "set",
        .since = "1.0.0",
        .complexity = COMPLEXITY_OF_INTERSECTIONS,
        .summary = "Stores the members in the intersection of sets.",
        .syntax = "destination key [key ...]",
    },
    {
        .name = "sunion",
        .arity = -2,
        .flags = COMMAND_READONLY,
        .keys = {KEYS_OF_SETS(1)},
        .run = sunion,
        .group = "set",
        .since = "1.0.0",
        .complexity = COMPLEXITY_OF_OTHERS,
        .summary = "Returns the members in the union of sets.",
        .syntax = "key [key ...]",
        .tips = tips_of_any_order,
    },
    {
        .name = "sunioncard",
        .arity = -3,
        .flags = COMMAND_READONLY | COMMAND_MOVABLE_KEYS,
        .keys = {COUNTED_KEYS_OF_SETS},
        .run = sunioncard,
        .group = "set",
        .since = "8.10.0",
        .complexity = COMPLEXITY_OF_OTHERS,
        .summary = "Counts or estimates the members in the union of sets, up to a limit.",
        .syntax = "numkeys key [key ...] [APPROX] [LIMIT limit]",
    },
    {
        .name = "sunionstore",
        .arity = -3,
        .flags = COMMAND_WRITE | COMMAND_DENY_OOM,
        .keys = {{.flags = KEY_OW | KEY_UPDATE, .begin = 1, .step = 1}, KEYS_OF_SETS(2)},
        .run = sunionstore,
        .skips_value = value_skip_first,
        .group = "set",
        .since = "1.0.0",
        .complexity = COMPLEXITY_OF_OTHERS,
        .summary = "Stores the members in the union of sets.",
        .syntax = "destination key [key ...]",
    },
    {.name = NULL},
};
