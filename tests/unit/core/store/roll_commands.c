#include "tests/unit/core/store/roll.h"

#include "core/commands/call.h"
#include "core/store/value.h"

int64_t roll_effect_push(struct place *place, const struct effect *effect) {
    if (place->cell == NULL) {
        value_begin(place, VALUE_ROLL);
    }
    roll_type.add(place->store, place->cell, span_of(NULL, 0), effect->value);
    return (int64_t)value_elements(table_cell_element(*place->cell));
}

/* Appends the numbers from 0 to count - 1, and replies with the roll's length. */
static void push_command(struct call *call) {
    struct place place;
    int64_t count = 0;
    int64_t length = 0;
    if (!call_integer(call, 2, &count, NULL) ||
        !call_write_typed(call, call->args[1], VALUE_ROLL, &place)) {
        return;
    }
    for (uint32_t number = 0; number < count; number++) {
        length = call_emit(call, &place,
                           &(struct effect){.kind = (enum effect_kind)EFFECT_ROLL_PUSH,
                                            .value = span_of(&number, sizeof(number))});
    }
    reply_integer(call->reply, length);
}

const struct command roll_commands[] = {
    {
        .name = "roll.push",
        .arity = 3,
        .flags = COMMAND_WRITE | COMMAND_DENY_OOM,
        .features = FEATURES_ROLL,
        .keys = COMMAND_FIRST_KEY(KEY_RW | KEY_INSERT),
        .run = push_command,
        .group = "generic",
        .since = "7.2.4",
    },
    {0},
};
