#include "core/commands/hyperloglog/hyperloglog.h"

#include "base/bytes.h"
#include "core/commands/arguments.h"
#include "core/commands/hyperloglog/registers.h"
#include "core/commands/string/string.h"

void hyperloglog_reply_damaged(struct call *call) {
    reply_error(call->reply, "INVALIDOBJ Corrupted HLL object detected");
}

bool hyperloglog_string(struct call *call, const struct entry *entry, struct span *string) {
    char scratch[NUMBER_TEXT_BYTES_MAX];
    *string = value_string(entry, scratch);
    if (registers_is_header(*string)) { /* No number is one. */
        return true;
    }
    reply_error(call->reply, "WRONGTYPE Key is not a valid HyperLogLog string value.");
    return false;
}

/* ---- writing a changed copy ---- */

/* Strings are compared in blocks of this size, and then in words and in bytes. */
#define COMPARED_BYTES 512

/* Returns the number of equal bytes at the start of two arrays. */
static size_t common_prefix(const char *a, const char *b, size_t length) {
    size_t at = 0;
    while (length - at >= COMPARED_BYTES && memcmp(a + at, b + at, COMPARED_BYTES) == 0) {
        at += COMPARED_BYTES;
    }
    while (length - at >= sizeof(uint64_t) && bytes_load_u64(a + at) == bytes_load_u64(b + at)) {
        at += sizeof(uint64_t);
    }
    while (at < length && a[at] == b[at]) {
        at++;
    }
    return at;
}

/* Returns the length of two arrays without the equal bytes at their end. */
static size_t trim_common_suffix(const char *a, const char *b, size_t length) {
    while (length >= COMPARED_BYTES &&
           memcmp(a + length - COMPARED_BYTES, b + length - COMPARED_BYTES, COMPARED_BYTES) == 0) {
        length -= COMPARED_BYTES;
    }
    while (length >= sizeof(uint64_t) && bytes_load_u64(a + length - sizeof(uint64_t)) ==
                                             bytes_load_u64(b + length - sizeof(uint64_t))) {
        length -= sizeof(uint64_t);
    }
    while (length != 0 && a[length - 1] == b[length - 1]) {
        length--;
    }
    return length;
}

bool hyperloglog_put(struct call *call, struct place *place, const struct registers_copy *copy,
                     enum event event) {
    struct span now = registers_string(copy);
    struct effect effect = {.kind = EFFECT_VALUE_PUT,
                            .event = event,
                            .is_raw = true,
                            .value = now,
                            .expiry_ms = ENTRY_NO_EXPIRY};
    const struct entry *entry = place_entry(place);
    if (entry != NULL) {
        char scratch[NUMBER_TEXT_BYTES_MAX];
        struct span before = value_string(entry, scratch);
        effect.expiry_ms = entry_expiry(entry);
        if (before.length <= now.length) {
            size_t first = common_prefix(before.bytes, now.bytes, before.length);
            size_t length = now.length - first;
            if (before.length == now.length) {
                length = trim_common_suffix(before.bytes + first, now.bytes + first, length);
            }
            effect.kind = EFFECT_STRING_PATCH;
            effect.number = (int64_t)first;
            effect.value = span_of(now.bytes + first, length);
            if (!string_reserve(call, place, now.length)) {
                return false;
            }
        }
    }
    arguments_notify_new(call, place);
    call_emit(call, place, &effect);
    return true;
}

/* ---- PFADD ---- */

/* The last change carries the event: so each waits until the next one is found. */
struct addition {
    struct call *call;
    struct place *place;
    struct register_rank waiting; /* rank 0: none */
    uint64_t raised;
};

static struct span dense_string(struct addition *addition) {
    char scratch[NUMBER_TEXT_BYTES_MAX];
    return value_string(place_entry(addition->place), scratch);
}

static void emit_patch(struct addition *addition, size_t offset, struct span bytes,
                       enum event event) {
    call_emit(addition->call, addition->place,
              &(struct effect){.kind = EFFECT_STRING_PATCH,
                               .event = event,
                               .value = bytes,
                               .number = (int64_t)offset});
}

static void emit_waiting(struct addition *addition, enum event event) {
    struct registers_patch patch =
        registers_dense_patch(dense_string(addition), &addition->waiting);
    emit_patch(addition, patch.offset, span_of(patch.bytes, patch.length), event);
}

/* The estimate does not hold any more. */
static void forget_estimate(struct addition *addition) {
    uint64_t estimate;
    struct span string = dense_string(addition);
    if (registers_estimate(string, &estimate)) {
        size_t last = REGISTERS_ESTIMATE_AT + sizeof(estimate) - 1;
        char byte = (char)(string.bytes[last] | 0x80);
        emit_patch(addition, last, span_of(&byte, 1), EVENT_NONE);
    }
}

static void raise_waiting(struct addition *addition, const struct register_rank *put) {
    if (addition->waiting.rank == 0) {
        forget_estimate(addition);
    } else if (addition->waiting.index != put->index) {
        emit_waiting(addition, EVENT_NONE);
    }
    addition->waiting = *put;
    addition->raised++;
}

/* The first element that changes a string. */
struct change {
    uint32_t argument; /* args_count: none does */
    struct register_rank put;
    struct registers_start start;
};

static struct change find_change(const struct call *call, struct span string) {
    struct change change = {.argument = 2};
    for (; change.argument < call->args_count; change.argument++) {
        change.put = cardinality_rank(call->args[change.argument]);
        change.start = (struct registers_start){0};
        if (registers_compare(string, &change.put, &change.start) != REGISTERS_SAME) {
            break;
        }
    }
    return change;
}

/* Writes a byte or two for each register. False: there is no memory, and the reply says so. */
static bool add_to_dense(struct call *call, struct place *place, struct span string,
                         uint64_t *raised) {
    struct addition addition = {.call = call, .place = place};
    struct change first = find_change(call, string);
    if (first.argument == call->args_count) {
        return true;
    }
    if (!string_reserve(call, place, REGISTERS_DENSE_BYTES)) {
        return false;
    }
    raise_waiting(&addition, &first.put);
    for (uint32_t i = first.argument + 1; i < call->args_count; i++) {
        struct register_rank put = cardinality_rank(call->args[i]);
        uint8_t rank = addition.waiting.index == put.index
                           ? addition.waiting.rank
                           : registers_dense_rank(dense_string(&addition), put.index);
        if (rank < put.rank) {
            raise_waiting(&addition, &put);
        }
    }
    emit_waiting(&addition, EVENT_PFADD_ID);
    *raised = addition.raised;
    return true;
}

/* Raises the registers of the first element that changes the copy, and of those behind it. False:
 * the string is damaged. */
static bool raise_all(const struct call *call, const struct change *first,
                      struct registers_copy *copy, uint64_t *raised) {
    size_t sparse_bytes_max = (size_t)call->environment->options->hll_sparse_max_bytes;
    struct change next = *first;
    while (next.argument < call->args_count) {
        enum registers_status status =
            registers_raise(copy, &next.put, sparse_bytes_max, &next.start);
        if (status == REGISTERS_DAMAGED) {
            return false;
        }
        *raised += status == REGISTERS_RAISED;
        next.argument++;
        if (next.argument < call->args_count) {
            next.put = cardinality_rank(call->args[next.argument]);
            next.start = (struct registers_start){0};
        }
    }
    return true;
}

/* string: empty where there is no key yet. False: the reply says what is wrong. */
static bool add_to_copy(struct call *call, struct place *place, struct span string,
                        uint64_t *raised) {
    struct registers_copy copy;
    bool is_new = string.length == 0;
    if (is_new) {
        registers_new(&copy);
        string = registers_string(&copy);
        *raised = 1;
    }
    struct change first = find_change(call, string);
    if (first.argument == call->args_count && !is_new) {
        return true;
    }
    if ((!is_new && !registers_load(&copy, string)) || !raise_all(call, &first, &copy, raised)) {
        hyperloglog_reply_damaged(call);
        return false;
    }
    registers_forget_estimate(&copy);
    return hyperloglog_put(call, place, &copy, EVENT_PFADD_ID);
}

static void pfadd(struct call *call) {
    struct place place;
    struct span string = span_of("", 0);
    if (!call_write_typed(call, call->args[1], VALUE_STRING, &place) ||
        (place.cell != NULL && !hyperloglog_string(call, place_entry(&place), &string))) {
        return;
    }
    uint64_t changes = call->changes;
    uint64_t raised = 0;
    bool is_dense = string.length != 0 && registers_is_dense(string);
    if (!(is_dense ? add_to_dense(call, &place, string, &raised)
                   : add_to_copy(call, &place, string, &raised))) {
        return;
    }
    call->changes = changes + raised; /* As Redis counts them. */
    reply_integer(call->reply, raised != 0);
}

/* ---- PFCOUNT ---- */

/* Keeps the estimate in the string, unless reads change nothing here. */
static void keep_estimate(struct call *call, uint64_t estimate) {
    struct place place;
    call_place(call, call->args[1], &place);
    if (call->keeps_expired ||
        !value_string_reserve(place.store, place.cell, value_string_length(place_entry(&place)))) {
        return;
    }
    char bytes[sizeof(estimate)];
    bytes_store_u64(bytes, estimate);
    call_emit(call, &place,
              &(struct effect){.kind = EFFECT_STRING_PATCH,
                               .value = span_of(bytes, sizeof(bytes)),
                               .number = REGISTERS_ESTIMATE_AT});
}

static void count_one(struct call *call) {
    bool is_wrong;
    const struct entry *entry = call_read_typed(call, call->args[1], VALUE_STRING, &is_wrong);
    if (entry == NULL) {
        if (!is_wrong) {
            reply_integer(call->reply, 0);
        }
        return;
    }
    struct span string;
    if (!hyperloglog_string(call, entry, &string)) {
        return;
    }
    uint64_t estimate;
    if (!registers_estimate(string, &estimate)) {
        struct rank_counts ranks;
        if (!registers_count_ranks(string, &ranks)) {
            hyperloglog_reply_damaged(call);
            return;
        }
        estimate = cardinality_estimate(&ranks);
        keep_estimate(call, estimate);
    }
    reply_integer(call->reply, (int64_t)estimate);
}

/* The registers of several keys, raised to the highest rank that any of them has. */
struct merge {
    alignas(REGISTERS_RANKS_ALIGNMENT) uint8_t ranks[REGISTERS_COUNT];
    bool has_dense;
};

/* Of all keys among the arguments. False: the reply says what is wrong with one. */
static bool merge_keys(struct call *call, struct merge *merge) {
    memset(merge, 0, sizeof(*merge));
    for (uint32_t i = 1; i < call->args_count; i++) {
        bool is_wrong;
        const struct entry *entry = call_read_typed(call, call->args[i], VALUE_STRING, &is_wrong);
        if (is_wrong) {
            return false;
        }
        if (entry == NULL) {
            continue;
        }
        struct span string;
        if (!hyperloglog_string(call, entry, &string)) {
            return false;
        }
        merge->has_dense |= registers_is_dense(string);
        if (!registers_merge(string, merge->ranks)) {
            hyperloglog_reply_damaged(call);
            return false;
        }
    }
    return true;
}

static void pfcount(struct call *call) {
    if (call->args_count == 2) {
        count_one(call);
        return;
    }
    struct merge merge;
    if (!merge_keys(call, &merge)) {
        return;
    }
    struct rank_counts ranks;
    registers_count_merged(merge.ranks, &ranks);
    reply_integer(call->reply, (int64_t)cardinality_estimate(&ranks));
}

/* ---- PFMERGE ---- */

/* The destination is one of the merged keys, so the merged ranks include its own. */
static void pfmerge(struct call *call) {
    struct merge merge;
    struct place place;
    if (!merge_keys(call, &merge)) {
        return;
    }
    call_place(call, call->args[1], &place);
    struct registers_copy copy;
    registers_new(&copy);
    if (place.cell != NULL) {
        char scratch[NUMBER_TEXT_BYTES_MAX];
        if (!registers_load(&copy, value_string(place_entry(&place), scratch))) {
            hyperloglog_reply_damaged(call);
            return;
        }
    }
    if (merge.has_dense) {
        registers_write_dense(&copy, merge.ranks);
    } else {
        registers_raise_all(&copy, merge.ranks,
                            (size_t)call->environment->options->hll_sparse_max_bytes);
    }
    registers_forget_estimate(&copy);
    if (hyperloglog_put(call, &place, &copy, EVENT_PFADD_ID)) {
        reply_ok(call->reply);
    }
}

/* ---- rows ---- */

const struct command hyperloglog_commands[] = {
    {
        .name = "pfadd",
        .arity = -2,
        .flags = COMMAND_WRITE | COMMAND_DENY_OOM | COMMAND_FAST,
        .keys = COMMAND_FIRST_KEY(KEY_RW | KEY_INSERT),
        .run = pfadd,
        .group = "hyperloglog",
        .since = "2.8.9",
        .complexity = "O(1) per element.",
        .summary = "Adds elements to a HyperLogLog, creating it if needed.",
        .syntax = "key [element ...]",
    },
    {
        .name = "pfcount",
        .arity = -2,
        .flags = COMMAND_READONLY,
        .keys = {{.flags = KEY_RW | KEY_ACCESS,
                  .begin = 1,
                  .last = -1,
                  .step = 1,
                  .notes = "RW because it may change the internal representation of the key, and "
                           "propagate to replicas"}},
        .run = pfcount,
        .group = "hyperloglog",
        .since = "2.8.9",
        .complexity = "O(1) for a key that has not changed since it was last counted, else O(N) "
                      "where N is the number of keys.",
        .summary = "Estimates how many distinct elements were added to the HyperLogLogs.",
        .syntax = "key [key ...]",
    },
    {
        .name = "pfmerge",
        .arity = -2,
        .flags = COMMAND_WRITE | COMMAND_DENY_OOM,
        .keys = {{.flags = KEY_RW | KEY_ACCESS | KEY_INSERT, .begin = 1, .step = 1},
                 {.flags = KEY_RO | KEY_ACCESS, .begin = 2, .last = -1, .step = 1}},
        .run = pfmerge,
        .group = "hyperloglog",
        .since = "2.8.9",
        .complexity = "O(N) where N is the number of keys.",
        .summary = "Merges HyperLogLogs into a destination key.",
        .syntax = "destkey [sourcekey(key) ...]",
    },
    {.name = NULL},
};
