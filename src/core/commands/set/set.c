#include "core/commands/set/set.h"

#include "base/headroom.h"
#include "base/memory.h"
#include "core/commands/arguments.h"
#include "core/commands/collection.h"
#include "core/commands/keyspace/keys.h"
#include "core/commands/long_read/reads.h"
#include "core/commands/result_size.h"
#include "core/store/value.h"

bool set_read(struct call *call, uint32_t i, struct set_view *set) {
    bool is_wrong;
    struct span key = call->args[i];
    set->entry = call_read_typed(call, key, VALUE_SET, &is_wrong);
    set->finger = (struct set_finger){.count = 0};
    set->store = call_store(call, call->first_key == i ? call->first_slot : slot_of_key(key));
    return !is_wrong;
}

static bool place_has(struct place *place, struct span member) {
    const struct entry *entry = place_entry(place);
    return entry != NULL && set_value_has(place->store, entry, member);
}

/* ---- SADD, SREM ---- */

struct change {
    enum effect_kind kind;
    enum event event;
};

static void change_member(struct call *call, struct place *place, const struct change *change,
                          struct span member) {
    arguments_notify_new(call, place);
    call_emit(call, place,
              &(struct effect){.kind = change->kind, .event = change->event, .field = member});
}

/* Adds or removes the members that follow the key. Returns how many of them changed, or -1 after
 * an error reply.
 *
 * An applied effect counts as a write, for example for WATCH, even if it changes nothing. So no
 * effect is applied before the first member that has to change. Each effect is recorded only when
 * the next change is known, because the last effect carries the event. */
static int64_t change_members(struct call *call, struct place *place, const struct change *change) {
    if (!call_write_typed(call, call->args[1], VALUE_SET, place)) {
        return -1;
    }
    const bool removes = change->kind == EFFECT_SET_REMOVE;
    uint32_t i = 2;
    while (i < call->args_count && place_has(place, call->args[i]) != removes) {
        i++;
    }
    if (i == call->args_count) {
        return 0;
    }
    arguments_notify_new(call, place);
    struct effect unrecorded = {.kind = change->kind, .field = call->args[i]};
    struct effect next = unrecorded;
    int64_t changed = effect_apply(place, &unrecorded);
    while (++i < call->args_count && place->cell != NULL) {
        next.field = call->args[i];
        if (effect_apply(place, &next) != 0) {
            call_record(call, place, &unrecorded);
            unrecorded.field = next.field;
            changed++;
        }
    }
    unrecorded.event = change->event;
    call_record(call, place, &unrecorded);
    return changed;
}

static void sadd(struct call *call) {
    struct place place;
    const struct change change = {.kind = EFFECT_SET_ADD, .event = EVENT_SADD_ID};
    int64_t added = change_members(call, &place, &change);
    if (added >= 0) {
        reply_integer(call->reply, added);
    }
}

static void srem(struct call *call) {
    struct place place;
    const struct change change = {.kind = EFFECT_SET_REMOVE, .event = EVENT_SREM_ID};
    int64_t removed = change_members(call, &place, &change);
    if (removed > 0) {
        arguments_notify_end(call, &place);
    }
    if (removed >= 0) {
        reply_integer(call->reply, removed);
    }
}

/* ---- SMOVE ---- */

static bool is_of_other_type(const struct entry *entry) {
    return entry != NULL && value_type_of(entry) != VALUE_SET;
}

static void smove(struct call *call) {
    struct span member = call->args[3];
    struct place source;
    struct place target;
    const struct entry *from = keys_write(call, call->args[1], &source);
    const struct entry *to = keys_write(call, call->args[2], &target);
    if (from == NULL) {
        reply_integer(call->reply, 0);
        return;
    }
    if (is_of_other_type(from) || is_of_other_type(to)) {
        call_reply_wrong_type(call);
        return;
    }
    bool is_there = set_value_has(source.store, from, member);
    reply_integer(call->reply, is_there);
    if (!is_there || from == to) {
        return;
    }
    change_member(call, &source, &(struct change){EFFECT_SET_REMOVE, EVENT_SREM_ID}, member);
    arguments_notify_end(call, &source);
    if (!place_has(&target, member)) {
        change_member(call, &target, &(struct change){EFFECT_SET_ADD, EVENT_SADD_ID}, member);
    }
}

/* ---- SPOP ---- */

#define MEMBER_BYTES_USUAL 128
#define SAMPLED_MEMBERS 16

/* Removes a member by chance, which the reply has then. */
static void pop(struct call *call, struct place *place, enum event event) {
    struct element drawn;
    char usual[MEMBER_BYTES_USUAL];
    set_value_random(place_entry(place), call->environment->random, &drawn);
    /* The log reads it when the set has it no more. */
    size_t length = drawn.name.length;
    char *copy = length <= sizeof(usual) ? usual : memory_alloc(length);
    memcpy(copy, drawn.name.bytes, length);
    struct span member = span_of(copy, length);
    reply_bulk(call->reply, member);
    result_reply_keep(call->reply);
    change_member(call, place, &(struct change){EFFECT_SET_REMOVE, event}, member);
    if (copy != usual) {
        memory_free(copy);
    }
}

static void reply_members(struct call *call, const struct entry *entry) {
    reply_set(call->reply, entry == NULL ? 0 : set_value_count(entry));
    if (entry != NULL) {
        table_reply(call, entry, collection_of_set.name);
    }
}

/* All members: the key goes as a whole. */
static void pop_all(struct call *call, struct place *place) {
    const struct entry *entry = place_entry(place);
    size_t count = set_value_count(entry);
    const struct reply_mark mark = reply_mark_here(call->reply);
    reply_members(call, entry);
    if (!result_reply_check(call, mark)) {
        return;
    }
    call_notify(call, EVENT_SPOP_ID, place->key);
    call_emit(call, place, &(struct effect){.kind = EFFECT_KEY_DELETE, .event = EVENT_DEL_ID});
    call->changes = count;
}

/* Whether this many members of average size fit in the reply and the WAL. If not, the reply says
 * so. Only a refusal is worth measuring all members. */
static bool may_pop(struct call *call, struct place *place, size_t wanted) {
    const struct entry *entry = place_entry(place);
    const size_t count = set_value_count(entry);
    return wanted < SAMPLED_MEMBERS ||
           headroom_fits(value_memory_bytes(place->store, entry, SAMPLED_MEMBERS) / count * wanted *
                         2) ||
           working_memory_check(call,
                                value_memory_bytes(place->store, entry, 0) / count * wanted * 2);
}

/* SPOP key count */
static void pop_some(struct call *call) {
    int64_t wanted;
    struct place place;
    if (!number_parse(call->args[2], &wanted) || wanted < 0) {
        reply_error(call->reply, "ERR value is out of range, must be positive");
        return;
    }
    if (!call_write_typed(call, call->args[1], VALUE_SET, &place)) {
        return;
    }
    if (place.cell == NULL || wanted == 0) {
        reply_members(call, NULL);
        return;
    }
    if ((uint64_t)wanted >= set_value_count(place_entry(&place))) {
        pop_all(call, &place);
        return;
    }
    if (!may_pop(call, &place, (size_t)wanted)) {
        return;
    }
    reply_set(call->reply, (size_t)wanted);
    for (; wanted > 1; wanted--) {
        pop(call, &place, EVENT_NONE);
    }
    pop(call, &place, EVENT_SPOP_ID);
}

static void spop(struct call *call) {
    struct place place;
    if (call->args_count > 3) {
        call_reply_syntax_error(call);
    } else if (call->args_count == 3) {
        pop_some(call);
    } else if (!call_write_typed(call, call->args[1], VALUE_SET, &place)) {
        return;
    } else if (place.cell == NULL) {
        reply_null(call->reply);
    } else {
        pop(call, &place, EVENT_SPOP_ID);
        arguments_notify_end(call, &place);
    }
}

/* ---- reading ---- */

static void scard(struct call *call) {
    struct set_view set;
    if (set_read(call, 1, &set)) {
        reply_integer(call->reply, (int64_t)set_view_count(&set));
    }
}

static void sismember(struct call *call) {
    struct set_view set;
    if (set_read(call, 1, &set)) {
        reply_integer(call->reply, set_view_has(&set, call->args[2]));
    }
}

static void smismember(struct call *call) {
    struct set_view set;
    if (!set_read(call, 1, &set)) {
        return;
    }
    reply_array(call->reply, call->args_count - 2);
    for (uint32_t i = 2; i < call->args_count; i++) {
        reply_integer(call->reply, set_view_has(&set, call->args[i]));
    }
}

static void smembers(struct call *call) {
    struct set_view set;
    if (set_read(call, 1, &set)) {
        reply_members(call, set.entry);
    }
}

static void srandmember(struct call *call) {
    collection_random(call, &collection_of_set);
}

static void sscan(struct call *call) {
    collection_scan(call, &collection_of_set);
}

/* ---- rows ---- */

const struct command set_commands[] = {
    {
        .name = "sadd",
        .arity = -3,
        .flags = COMMAND_WRITE | COMMAND_DENY_OOM | COMMAND_FAST,
        .keys = COMMAND_FIRST_KEY(KEY_RW | KEY_INSERT),
        .element = 2,
        .run = sadd,
        .group = "set",
        .since = "1.0.0",
        .complexity = "O(N) where N is the number of members given.",
        .summary = "Adds members to a set, creating the set if needed.",
        .syntax = "key member [member ...]",
    },
    {
        .name = "scard",
        .arity = 2,
        .flags = COMMAND_READONLY | COMMAND_FAST,
        .keys = COMMAND_FIRST_KEY(KEY_RO),
        .run = scard,
        .group = "set",
        .since = "1.0.0",
        .complexity = "O(1)",
        .summary = "Returns the number of members in a set.",
        .syntax = "key",
    },
    {
        .name = "sismember",
        .arity = 3,
        .flags = COMMAND_READONLY | COMMAND_FAST,
        .keys = COMMAND_FIRST_KEY(KEY_RO),
        .element = 2,
        .run = sismember,
        .group = "set",
        .since = "1.0.0",
        .complexity = "O(1)",
        .summary = "Checks whether a set has a member.",
        .syntax = "key member",
    },
    {
        .name = "smembers",
        .arity = 2,
        .flags = COMMAND_READONLY,
        .rules = RULE_READS_LONG,
        .keys = COMMAND_FIRST_KEY(KEY_RO | KEY_ACCESS),
        .run = smembers,
        .group = "set",
        .since = "1.0.0",
        .complexity = "O(N) where N is the number of members.",
        .summary = "Returns all members of a set.",
        .syntax = "key",
        .tips = COMMAND_TIPS("nondeterministic_output_order"),
    },
    {
        .name = "smismember",
        .arity = -3,
        .flags = COMMAND_READONLY | COMMAND_FAST,
        .keys = COMMAND_FIRST_KEY(KEY_RO | KEY_ACCESS),
        .element = 2,
        .run = smismember,
        .group = "set",
        .since = "6.2.0",
        .complexity = "O(N) where N is the number of members requested.",
        .summary = "Checks whether each of the given members is in a set.",
        .syntax = "key member [member ...]",
    },
    {
        .name = "smove",
        .arity = 4,
        .flags = COMMAND_WRITE | COMMAND_FAST,
        .keys = {{.flags = KEY_RW | KEY_ACCESS | KEY_DELETE, .begin = 1, .step = 1},
                 {.flags = KEY_RW | KEY_INSERT, .begin = 2, .step = 1}},
        .run = smove,
        .cross_shard = CROSS_SHARD_MOVE_MEMBER,
        .group = "set",
        .since = "1.0.0",
        .complexity = "O(1)",
        .summary = "Moves a member from one set to another.",
        .syntax = "source destination member",
    },
    {
        .name = "spop",
        .arity = -2,
        .flags = COMMAND_WRITE | COMMAND_FAST,
        .rules = RULE_DELETES | RULE_TAKES_COUNT,
        .keys = COMMAND_FIRST_KEY(KEY_RW | KEY_ACCESS | KEY_DELETE),
        .run = spop,
        .group = "set",
        .since = "1.0.0",
        .complexity = "O(N) where N is the number of members removed.",
        .summary = "Removes and returns randomly chosen members of a set.",
        .syntax = "key [count]@3.2.0",
        .tips = COMMAND_TIPS("nondeterministic_output"),
    },
    {
        .name = "srandmember",
        .arity = -2,
        .flags = COMMAND_READONLY,
        .keys = COMMAND_FIRST_KEY(KEY_RO | KEY_ACCESS),
        .run = srandmember,
        .group = "set",
        .since = "1.0.0",
        .complexity = "O(N) where N is the number of members returned.",
        .summary = "Returns randomly chosen members of a set.",
        .syntax = "key [count]@2.6.0",
        .tips = COMMAND_TIPS("nondeterministic_output"),
    },
    {
        .name = "srem",
        .arity = -3,
        .flags = COMMAND_WRITE | COMMAND_FAST,
        .rules = RULE_DELETES,
        .keys = COMMAND_FIRST_KEY(KEY_RW | KEY_DELETE),
        .element = 2,
        .run = srem,
        .group = "set",
        .since = "1.0.0",
        .complexity = "O(N) where N is the number of members given.",
        .summary = "Removes members from a set. An empty set is deleted.",
        .syntax = "key member [member ...]",
    },
    {
        .name = "sscan",
        .arity = -3,
        .flags = COMMAND_READONLY,
        .keys = COMMAND_FIRST_KEY(KEY_RO | KEY_ACCESS),
        .run = sscan,
        .group = "set",
        .since = "2.8.0",
        .complexity =
            "O(1) per call, O(N) for a complete iteration where N is the number of members.",
        .summary = "Iterates over the members of a set with a cursor.",
        .syntax = "key cursor [MATCH pattern] [COUNT count]",
        .tips = COMMAND_TIPS("nondeterministic_output"),
    },
    {.name = NULL},
};
