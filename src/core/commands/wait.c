#include "core/commands/wait.h"

#include "base/units.h"
#include "core/commands/command.h"

#include <math.h>

void call_wait(struct call *call, const struct call_wait *wait) {
    if (!call_may_wait(call)) {
        reply_null_array(call->reply);
        return;
    }
    ASSERT((call->command->flags & COMMAND_BLOCKING) != 0);
    ASSERT(wait->keys_count > 0 && wait->first_key + wait->keys_count <= call->args_count);
    call->waiting->is_wanted = true;
    call->waiting->wanted = *wait;
}

/* The moment at which the timeout ends must fit an int64_t. */
static bool check_timeout(struct call *call, long double timeout_ms) {
    if (timeout_ms < 0) {
        reply_error(call->reply, "ERR timeout is negative");
        return false;
    }
    if (timeout_ms > (long double)(INT64_MAX - call->now_ms)) {
        reply_error(call->reply, "ERR timeout is out of range");
        return false;
    }
    return true;
}

bool call_timeout_seconds(struct call *call, uint32_t i, int64_t *timeout_ms) {
    long double seconds = 0;
    if (!number_parse_long_double(call->args[i], &seconds)) {
        reply_error(call->reply, "ERR timeout is not a float or out of range");
        return false;
    }
    long double rounded_ms = ceill(seconds * MS_PER_SECOND);
    if (!check_timeout(call, rounded_ms)) {
        return false;
    }
    *timeout_ms = (int64_t)rounded_ms;
    return true;
}

bool call_timeout_ms(struct call *call, uint32_t i, int64_t *timeout_ms) {
    int64_t wanted_ms;
    if (!call_integer(call, i, &wanted_ms, "ERR timeout is not an integer or out of range") ||
        !check_timeout(call, (long double)wanted_ms)) {
        return false;
    }
    *timeout_ms = wanted_ms;
    return true;
}

/* Returns the BLOCK option of XREAD or XREADGROUP, or 0. */
static int64_t block_option_ms(const struct span *args, uint32_t args_count) {
    int64_t timeout_ms = 0;
    for (uint32_t i = 1; i + 1 < args_count && !span_is(args[i], "streams"); i++) {
        if (span_is(args[i], "group")) {
            i += 2;
        } else if (span_is(args[i], "block") && !number_parse(args[++i], &timeout_ms)) {
            return 0;
        }
    }
    return timeout_ms;
}

int64_t wait_timeout_ms(const struct command *command, const struct span *args,
                        uint32_t args_count) {
    const uint32_t index =
        command->timeout_index < 0 ? args_count - 1 : (uint32_t)command->timeout_index;
    long double timeout_ms = 0;
    long double seconds = 0;
    if (index != 0 && number_parse_long_double(args[index], &seconds)) {
        timeout_ms = ceill(seconds * MS_PER_SECOND);
    } else if ((command->flags & COMMAND_BLOCKING) != 0 && command->keys[0].keyword != NULL) {
        timeout_ms = (long double)block_option_ms(args, args_count);
    }
    return timeout_ms > 0 && timeout_ms <= UINT32_MAX ? (int64_t)timeout_ms : 0;
}
