/* Turns the saved log records of a batch into commands.
 *
 * A saved expiration time may have passed by now. Setting it would delete the key in the middle of
 * its history: a later PERSIST would be lost, and a later INCR would recreate the key without a
 * TTL. So the commands set a distant time, and the real times follow at the end. Those use XX,
 * because a collection loses its TTL when it becomes empty.
 */
#include "base/memory.h"
#include "base/numbers.h"
#include "base/protocol/resp_command.h"
#include "core/commands/log_export.h"
#include "tools/diverged_parts.h"

#include <stdlib.h>

/* In the year 3084, and valid for hash fields too. */
#define DISTANT_MS ((int64_t)1 << 45)

/* An expiration time that a step sets or removes. */
struct deadline {
    size_t key; /* that has the value after all renames */
    size_t step;
    struct span field;
    bool is_of_field;
    int64_t deferred_ms; /* ENTRY_NO_EXPIRY: the step's own command is sufficient */
};

struct writing {
    struct diverged_changes *changes;
    struct diverged_commands *commands;
    struct log_export export;
    size_t *steps; /* in the order of the files */
    size_t steps_count;
    size_t counted_bytes; /* of the commands that have their key noted */
};

static int compare_indexes(const void *one, const void *other) {
    return *(const size_t *)one < *(const size_t *)other
               ? -1
               : *(const size_t *)one > *(const size_t *)other;
}

/* Collects the steps of the batch's restorable keys. */
static void collect_steps(struct writing *writing, const struct diverged_batch *batch) {
    struct diverged_changes *changes = writing->changes;
    size_t capacity = 1;
    for (size_t i = 0; i < batch->count; i++) {
        capacity += changes->keys[batch->keys[i]].effects;
    }
    writing->steps = memory_alloc(capacity * sizeof(size_t));
    for (size_t i = 0; i < batch->count; i++) {
        struct diverged_entry *key = &changes->keys[batch->keys[i]];
        key->destination = batch->keys[i];
        size_t at = diverged_is_restorable(key->choice) ? key->last : DIVERGED_NONE;
        while (at != DIVERGED_NONE) {
            writing->steps[writing->steps_count++] = at;
            at = at == key->first ? DIVERGED_NONE : changes->steps[at].before;
        }
    }
    qsort(writing->steps, writing->steps_count, sizeof(size_t), compare_indexes);
}

/* Returns the record of a step. A flush becomes a deletion. */
static struct effect_record record_of(const struct diverged_changes *changes, size_t index) {
    const struct diverged_step *step = &changes->steps[index];
    if (step->change != DIVERGED_NONE) {
        return diverged_record(changes, step->change);
    }
    return (struct effect_record){
        .effect = {.kind = EFFECT_KEY_DELETE, .expiry_ms = ENTRY_NO_EXPIRY},
        .key = changes->keys[step->key].key,
        .database = changes->keys[step->key].database,
    };
}

/* Whether no other step can need the value that this one leaves. */
static bool is_last(const struct diverged_changes *changes, size_t step) {
    return changes->keys[changes->steps[step].key].last == step;
}

/* Skips a line such as "*3" or "$5" of the commands, and returns its number. */
static size_t take_length(struct writing *writing) {
    const struct buffer *bytes = &writing->commands->bytes;
    struct span rest = span_of(bytes->bytes + writing->counted_bytes + 1,
                               bytes->length - writing->counted_bytes - 1);
    struct span digits;
    uint64_t length = 0;
    const bool is_valid =
        span_take_until(&rest, '\r', &digits) && number_parse_unsigned(digits, &length);
    ASSERT(is_valid);
    writing->counted_bytes += digits.length + strlen("$\r\n");
    return length;
}

/* Notes the key of the commands that were appended since the last call. */
static void attribute(struct writing *writing, size_t key) {
    struct diverged_commands *commands = writing->commands;
    while (writing->counted_bytes < commands->bytes.length) {
        for (size_t args = take_length(writing); args > 0; args--) {
            const size_t length = take_length(writing);
            writing->counted_bytes += length + strlen("\r\n");
        }
        if (commands->count == commands->capacity) {
            commands->capacity = 2 * commands->capacity + 1;
            commands->keys = memory_realloc(commands->keys, commands->capacity * sizeof(size_t));
        }
        commands->keys[commands->count++] = key;
    }
}

/* Lists the expiration times, going backward to follow renames. Returns their number. */
static size_t collect_deadlines(const struct writing *writing, struct deadline *deadlines) {
    struct diverged_changes *changes = writing->changes;
    size_t count = 0;
    for (size_t i = writing->steps_count; i-- > 0;) {
        const size_t index = writing->steps[i];
        const struct diverged_step *step = &changes->steps[index];
        struct diverged_entry *key = &changes->keys[step->key];
        const struct effect effect = record_of(changes, index).effect;
        if (key->destination != DIVERGED_NONE &&
            (effect_kind_find(effect.kind)->parts & EFFECT_PART_EXPIRY) != 0) {
            deadlines[count++] = (struct deadline){
                .key = key->destination,
                .step = index,
                .field = effect.field,
                .is_of_field = effect_is_of_field(effect.kind),
                .deferred_ms = is_last(changes, index) ? ENTRY_NO_EXPIRY : effect.expiry_ms,
            };
        }
        if (step->other != DIVERGED_NONE) {
            key->destination = changes->keys[step->other].destination;
            changes->keys[step->other].destination = DIVERGED_NONE;
        } else if (step->is_whole && !step->keeps_expiry) {
            key->destination = DIVERGED_NONE;
        }
    }
    return count;
}

/* Orders deadlines by the key or field that they apply to. */
static int compare_subjects(const struct deadline *one, const struct deadline *other) {
    if (one->key != other->key) {
        return compare_indexes(&one->key, &other->key);
    }
    return one->is_of_field != other->is_of_field ? other->is_of_field - one->is_of_field
                                                  : span_compare(one->field, other->field);
}

static int compare_deadlines(const void *one, const void *other) {
    const int order = compare_subjects(one, other);
    return order != 0 ? order
                      : compare_indexes(&((const struct deadline *)one)->step,
                                        &((const struct deadline *)other)->step);
}

/* Appends the command that replaces a distant time with the real one. */
static void write_deadline(struct writing *writing, const struct deadline *deadline) {
    const struct diverged_entry *key = &writing->changes->keys[deadline->key];
    struct buffer *out = &writing->commands->bytes;
    char number[NUMBER_TEXT_BYTES_MAX];
    if (writing->export.database != key->database) {
        writing->export.database = key->database;
        resp_command_append(out,
                            (struct span[]){SPAN_LITERAL("SELECT"),
                                            span_of(number, number_format(number, key->database))},
                            2);
    }
    const struct span args[] = {
        span_of_string(deadline->is_of_field ? "HPEXPIREAT" : "PEXPIREAT"),
        key->key,
        span_of(number, number_format(number, deadline->deferred_ms)),
        SPAN_LITERAL("XX"),
        SPAN_LITERAL("FIELDS"),
        SPAN_LITERAL("1"),
        deadline->field,
    };
    resp_command_append(out, args, deadline->is_of_field ? sizeof(args) / sizeof(args[0]) : 4);
    attribute(writing, deadline->key);
}

/* Appends the last expiration time of each key and field, if it was deferred. */
static void write_deadlines(struct writing *writing) {
    struct deadline *deadlines = memory_alloc((writing->steps_count + 1) * sizeof(*deadlines));
    const size_t count = collect_deadlines(writing, deadlines);
    qsort(deadlines, count, sizeof(*deadlines), compare_deadlines);
    for (size_t i = 0; i < count; i++) {
        const bool is_final =
            i + 1 == count || compare_subjects(&deadlines[i], &deadlines[i + 1]) != 0;
        if (is_final && deadlines[i].deferred_ms != ENTRY_NO_EXPIRY) {
            write_deadline(writing, &deadlines[i]);
        }
    }
    memory_free(deadlines);
}

void diverged_changes_commands(struct diverged_changes *changes, const struct diverged_batch *batch,
                               struct diverged_commands *commands) {
    struct writing writing = {
        .changes = changes,
        .commands = commands,
        .export = {.database = LOG_EXPORT_NO_DATABASE},
        .counted_bytes = commands->bytes.length,
    };
    collect_steps(&writing, batch);
    for (size_t i = 0; i < writing.steps_count; i++) {
        struct effect_record record = record_of(changes, writing.steps[i]);
        if (record.effect.expiry_ms != ENTRY_NO_EXPIRY && !is_last(changes, writing.steps[i])) {
            record.effect.expiry_ms = DISTANT_MS;
        }
        log_export_commands(&writing.export, &record, &commands->bytes);
        attribute(&writing, changes->steps[writing.steps[i]].key);
    }
    write_deadlines(&writing);
    commands->effects += writing.steps_count;
    memory_free(writing.steps);
}

void diverged_commands_free(struct diverged_commands *commands) {
    buffer_free(&commands->bytes);
    memory_free(commands->keys);
}
