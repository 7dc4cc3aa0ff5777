#include "core/commands/string/string.h"

#include "base/numbers.h"
#include "core/commands/arguments.h"
#include "core/commands/string/string_options.h"

#include <float.h>
#include <math.h>
#include <stdckdint.h>

/* Options beside those of enum set_option. */
enum bound_option {
    BOUND_BYINT = 1 << 16,
    BOUND_BYFLOAT = 1 << 17,
    BOUND_LOWER = 1 << 18,
    BOUND_UPPER = 1 << 19,
    BOUND_SATURATE = 1 << 20,
    BOUND_ENX = 1 << 21,
};

#define EXPIRY_OPTIONS (SET_EXPIRIES | SET_PERSIST)
#define WITH_ARGUMENT (BOUND_BYINT | BOUND_BYFLOAT | BOUND_LOWER | BOUND_UPPER | SET_EXPIRIES)

struct bounded {
    struct set_options options; /* the expiry; enum bound_option stands in `given`, too */
    uint32_t by;                /* arguments; 0: not given */
    uint32_t lower;
    uint32_t upper;
};

/* ---- arguments ---- */

/* No option may stand twice. */
static const struct {
    const char *word;
    unsigned option;
    unsigned excluded;
} option_rows[] = {
    {"byint", BOUND_BYINT, BOUND_BYINT | BOUND_BYFLOAT},
    {"byfloat", BOUND_BYFLOAT, BOUND_BYINT | BOUND_BYFLOAT},
    {"lbound", BOUND_LOWER, BOUND_LOWER},
    {"ubound", BOUND_UPPER, BOUND_UPPER},
    {"saturate", BOUND_SATURATE, BOUND_SATURATE},
    {"ex", SET_EX, EXPIRY_OPTIONS},
    {"px", SET_PX, EXPIRY_OPTIONS},
    {"exat", SET_EXAT, EXPIRY_OPTIONS},
    {"pxat", SET_PXAT, EXPIRY_OPTIONS},
    {"persist", SET_PERSIST, EXPIRY_OPTIONS | BOUND_ENX},
    {"enx", BOUND_ENX, BOUND_ENX | (unsigned)SET_PERSIST},
};

static unsigned option_at(const struct call *call, uint32_t i, unsigned given) {
    for (size_t k = 0; k < sizeof(option_rows) / sizeof(option_rows[0]); k++) {
        if (span_is(call->args[i], option_rows[k].word)) {
            return (given & option_rows[k].excluded) != 0 ? 0 : option_rows[k].option;
        }
    }
    return 0;
}

static uint32_t *argument_of(struct bounded *bounded, unsigned option) {
    switch (option) {
    case BOUND_BYINT:
    case BOUND_BYFLOAT:
        return &bounded->by;
    case BOUND_LOWER:
        return &bounded->lower;
    case BOUND_UPPER:
        return &bounded->upper;
    default:
        return &bounded->options.expiry;
    }
}

/* False: the reply says what is wrong. */
static bool parse(struct call *call, struct bounded *bounded) {
    *bounded = (struct bounded){.by = 0};
    unsigned *given = &bounded->options.given;
    for (uint32_t i = 2; i < call->args_count; i++) {
        unsigned option = option_at(call, i, *given);
        bool has_argument = (option & WITH_ARGUMENT) != 0;
        if (option == 0 || (has_argument && i + 1 == call->args_count)) {
            call_reply_syntax_error(call);
            return false;
        }
        *given |= option;
        if (has_argument) {
            *argument_of(bounded, option) = ++i;
        }
    }
    if ((*given & BOUND_ENX) != 0 && bounded->options.expiry == 0) {
        reply_error(call->reply, "ERR ENX flag requires an expiration");
        return false;
    }
    return true;
}

/* ---- the key ---- */

/* Gives the key, which has just been set, the expiry that the options ask for. */
static void set_expiry(struct call *call, struct place *place, const struct bounded *bounded,
                       int64_t expiry_ms) {
    bool has_expiry = entry_has(place_entry(place), ENTRY_FLAG_EXPIRY);
    unsigned given = bounded->options.given;
    struct effect effect = {.kind = EFFECT_KEY_EXPIRE_AT, .expiry_ms = expiry_ms};
    if ((given & SET_PERSIST) != 0) {
        effect.event = EVENT_PERSIST_ID;
        if (has_expiry) {
            call_emit(call, place, &effect);
        }
    } else if (bounded->options.expiry != 0 && !(has_expiry && (given & BOUND_ENX) != 0)) {
        effect.event = EVENT_EXPIRE_ID;
        if (call_is_past(call, expiry_ms)) {
            effect = (struct effect){.kind = EFFECT_KEY_DELETE, .event = EVENT_DEL_ID};
        }
        call_emit(call, place, &effect);
    }
}

/* ---- integers ---- */

/* Reads argument i, if it is given. False: the reply says that it is no integer. */
static bool read_integer(struct call *call, uint32_t i, const char *error, int64_t *number) {
    return i == 0 || call_integer(call, i, number, error);
}

struct integer_step {
    int64_t by;
    int64_t lower;
    int64_t upper;
};

static bool read_integers(struct call *call, const struct bounded *bounded,
                          struct integer_step *step) {
    *step = (struct integer_step){.by = 1, .lower = INT64_MIN, .upper = INT64_MAX};
    if (!read_integer(call, bounded->by, "ERR Increment is not an integer or out of range",
                      &step->by) ||
        !read_integer(call, bounded->lower, "ERR LBOUND is not an integer or out of range",
                      &step->lower) ||
        !read_integer(call, bounded->upper, "ERR UBOUND is not an integer or out of range",
                      &step->upper)) {
        return false;
    }
    if (step->lower > step->upper) {
        reply_error(call->reply, "ERR LBOUND can't be greater than UBOUND");
        return false;
    }
    return true;
}

/* Adds to the number. False: the sum is out of bounds, and *number is the bound that it crossed. */
static bool add_integer(const struct integer_step *step, int64_t *number) {
    int64_t sum;
    bool overflows = ckd_add(&sum, *number, step->by);
    if (overflows ? step->by > 0 : sum > step->upper) {
        *number = step->upper;
        return false;
    }
    if (overflows || sum < step->lower) {
        *number = step->lower;
        return false;
    }
    *number = sum;
    return true;
}

static void reply_integers(struct call *call, int64_t number, int64_t applied) {
    reply_array(call->reply, 2);
    reply_integer(call->reply, number);
    reply_integer(call->reply, applied);
}

static void increase_integer(struct call *call, const struct bounded *bounded, int64_t expiry_ms) {
    struct integer_step step;
    struct place place;
    if (!read_integers(call, bounded, &step) ||
        !call_write_typed(call, call->args[1], VALUE_STRING, &place)) {
        return;
    }
    int64_t old = 0;
    if (place.cell != NULL && !value_string_is_integer(place_entry(&place), &old)) {
        reply_error(call->reply, "ERR value is not an integer or out of range");
        return;
    }
    int64_t number = old;
    if (!add_integer(&step, &number) && (bounded->options.given & BOUND_SATURATE) == 0) {
        reply_integers(call, old, 0);
        return;
    }
    int64_t applied;
    if (ckd_sub(&applied, number, old)) {
        reply_error(call->reply, "ERR applied increment would overflow");
        return;
    }
    arguments_notify_new(call, &place);
    call_emit(
        call, &place,
        &(struct effect){.kind = EFFECT_INTEGER_PUT, .event = EVENT_INCRBY_ID, .number = number});
    set_expiry(call, &place, bounded, expiry_ms);
    reply_integers(call, number, applied);
}

/* ---- floats ---- */

struct float_step {
    long double by;
    long double lower;
    long double upper;
};

/* Reads argument i, if it is given. False: the reply says that it is no number. */
static bool read_float(struct call *call, uint32_t i, const char *error, long double *number) {
    if (i == 0 || number_parse_long_double(call->args[i], number)) {
        return true;
    }
    reply_error(call->reply, error);
    return false;
}

static bool read_floats(struct call *call, const struct bounded *bounded, struct float_step *step) {
    *step = (struct float_step){.lower = -LDBL_MAX, .upper = LDBL_MAX};
    if (!read_float(call, bounded->by, "ERR Increment is not a valid float", &step->by) ||
        !read_float(call, bounded->lower, "ERR LBOUND is not a valid float", &step->lower) ||
        !read_float(call, bounded->upper, "ERR UBOUND is not a valid float", &step->upper)) {
        return false;
    }
    if (isinf(step->by)) {
        reply_error(call->reply, "ERR BYFLOAT increment cannot be Infinity");
        return false;
    }
    /* An infinite bound is none: the number stays finite. */
    step->lower = fmaxl(step->lower, -LDBL_MAX);
    step->upper = fminl(step->upper, LDBL_MAX);
    if (step->lower > step->upper) {
        reply_error(call->reply, "ERR LBOUND can't be greater than UBOUND");
        return false;
    }
    return true;
}

/* The number at the key; 0 when there is none. False: the reply says why it is none. */
static bool read_old_float(struct call *call, const struct entry *entry, long double *number) {
    *number = 0;
    if (entry == NULL) {
        return true;
    }
    char scratch[NUMBER_TEXT_BYTES_MAX];
    if (!number_parse_long_double(value_string(entry, scratch), number)) {
        reply_error(call->reply, "ERR value is not a valid float");
        return false;
    }
    if (isinf(*number)) {
        reply_error(call->reply, "ERR value cannot be Infinity");
        return false;
    }
    return true;
}

static void reply_floats(struct call *call, long double number, long double applied) {
    char text[NUMBER_LONG_DOUBLE_TEXT_BYTES_MAX];
    reply_array(call->reply, 2);
    reply_double_text(call->reply, span_of(text, number_format_long_double(text, number)));
    reply_double_text(call->reply, span_of(text, number_format_long_double(text, applied)));
}

static void put_float(struct call *call, struct place *place, long double number) {
    const struct entry *entry = place_entry(place);
    char text[NUMBER_LONG_DOUBLE_TEXT_BYTES_MAX];
    struct effect effect = {
        .kind = EFFECT_VALUE_PUT,
        .event = EVENT_INCRBYFLOAT_ID,
        .value = span_of(text, number_format_long_double(text, number)),
        .is_text = true,
        .expiry_ms = entry == NULL ? ENTRY_NO_EXPIRY : entry_expiry(entry),
    };
    arguments_notify_new(call, place);
    call_emit(call, place, &effect);
}

static void increase_float(struct call *call, const struct bounded *bounded, int64_t expiry_ms) {
    struct float_step step;
    struct place place;
    long double old;
    if (!read_floats(call, bounded, &step) ||
        !call_write_typed(call, call->args[1], VALUE_STRING, &place) ||
        !read_old_float(call, place_entry(&place), &old)) {
        return;
    }
    long double number = old + step.by;
    long double applied = step.by;
    if (number > step.upper || number < step.lower) {
        if ((bounded->options.given & BOUND_SATURATE) == 0) {
            reply_floats(call, old, 0);
            return;
        }
        number = number > step.upper ? step.upper : step.lower;
        applied = number - old;
    }
    if (isinf(applied)) {
        reply_error(call->reply, "ERR applied increment would be Infinity");
        return;
    }
    put_float(call, &place, number);
    set_expiry(call, &place, bounded, expiry_ms);
    reply_floats(call, number, applied);
}

static void increx(struct call *call) {
    struct bounded bounded;
    int64_t expiry_ms;
    if (!parse(call, &bounded) || !set_options_expiry(call, &bounded.options, &expiry_ms)) {
        return;
    }
    if ((bounded.options.given & BOUND_BYFLOAT) != 0) {
        increase_float(call, &bounded, expiry_ms);
    } else {
        increase_integer(call, &bounded, expiry_ms);
    }
}

const struct command string_bounds_commands[] = {
    {
        .name = "increx",
        .arity = -2,
        .flags = COMMAND_WRITE | COMMAND_DENY_OOM | COMMAND_FAST,
        .keys = COMMAND_FIRST_KEY(KEY_RW | KEY_ACCESS | KEY_UPDATE),
        .run = increx,
        .group = "string",
        .since = "8.8.0",
        .complexity = "O(1)",
        .summary = "Increments a number within bounds and sets its TTL. A missing key counts as 0.",
        .syntax =
            "key [increment=BYFLOAT float(double)|BYINT integer(integer)] [LBOUND lowerbound] "
            "[UBOUND upperbound] [SATURATE] [expiration=EX seconds|PX milliseconds|EXAT "
            "unix-time-seconds|PXAT unix-time-milliseconds|PERSIST] [ENX]",
    },
    {.name = NULL},
};
