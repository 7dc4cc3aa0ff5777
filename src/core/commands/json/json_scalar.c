#include "core/commands/json/json.h"

#include "core/commands/json/json_update.h"
#include "core/store/json/json_number.h"

#include <math.h>
#include <stdckdint.h>

/* ---- numbers ---- */

enum operation { ADD, MULTIPLY, RAISE };

struct calculation {
    enum operation operation;
    bool has_operand;
    struct json_number operand;
    struct buffer results; /* an item of a pack for each match: the new number, or null */
};

/* Returns false if the result does not fit. */
static bool integer_power(json_integer base, json_integer exponent, json_integer *result) {
    if (exponent < 0 || exponent > UINT32_MAX) {
        return false;
    }
    for (*result = 1; exponent > 0; exponent /= 2) {
        if ((exponent % 2 == 1 && ckd_mul(result, *result, base)) ||
            (exponent > 1 && ckd_mul(&base, base, base))) {
            return false;
        }
    }
    return true;
}

/* Two integers give an integer, and anything else a double. Returns false on an overflow. */
static bool apply_operation(const struct calculation *calculation, struct json_number *number) {
    const struct json_number *operand = &calculation->operand;
    number->is_integer &= operand->is_integer;
    switch (calculation->operation) {
    case ADD:
        number->real += operand->real;
        number->integer += operand->integer;
        return true;
    case MULTIPLY:
        number->real *= operand->real;
        return !number->is_integer || !ckd_mul(&number->integer, number->integer, operand->integer);
    default:
        number->real = pow(number->real, operand->real);
        return !number->is_integer ||
               integer_power(number->integer, operand->integer, &number->integer);
    }
}

/* Valkey adds integers exactly while the sum fits 64 bits with a sign. Any other result is a
 * double, and becomes an integer if its value is one. */
static void round_as_valkey(enum operation operation, struct json_number *number) {
    if (operation != ADD || !number->is_integer || number->integer != (int64_t)number->integer) {
        number->is_integer =
            fabs(number->real) < (double)INT64_MAX && number->real == trunc(number->real);
        number->integer = number->is_integer ? (int64_t)number->real : 0;
    }
}

static bool read_operand(struct json_update *update, struct calculation *calculation) {
    if (!json_update_parse(update, update->request.call->args[3])) {
        return false;
    }
    const struct json_value operand = json_update_operand(update);
    if (operand.kind != JSON_NUMBER) {
        return json_request_fail(&update->request, "bad input number");
    }
    calculation->operand = json_number_read(operand.content);
    calculation->has_operand = true;
    return true;
}

/* As in Redis, the operand is read only once a match is a number. */
static bool plan_number(struct json_update *update, const struct json_match *match,
                        struct calculation *calculation) {
    if (!calculation->has_operand && !read_operand(update, calculation)) {
        return false;
    }
    char text[JSON_NUMBER_BYTES_MAX];
    struct json_number number = json_number_read(match->value.content);
    const bool fits = apply_operation(calculation, &number);
    if (update->request.call->dialect == DIALECT_VALKEY) {
        round_as_valkey(calculation->operation, &number);
    }
    const size_t length = fits || !number.is_integer ? json_number_write(text, &number) : 0;
    if (length == 0) {
        return json_request_fail(&update->request, number.is_integer
                                                       ? "ERR numeric overflow"
                                                       : "ERR result is not a number");
    }
    json_pack_append(&calculation->results, JSON_NUMBER, span_of(text, length));
    json_update_use(update, JSON_NUMBER, span_of(text, length));
    return json_update_plan(update, &(struct json_intent){.kind = JSON_EDIT_PUT, .match = match});
}

static bool plan_numbers(struct json_update *update, struct calculation *calculation) {
    const size_t start = json_pack_open(&calculation->results);
    for (size_t i = 0; i < json_request_count(&update->request); i++) {
        const struct json_match *match = json_selection_at(&update->request.selection, i);
        if (match->value.kind != JSON_NUMBER) {
            json_pack_append(&calculation->results, JSON_NULL, span_of("", 0));
        } else if (!plan_number(update, match, calculation)) {
            return false;
        }
    }
    json_pack_close(&calculation->results, start, JSON_ARRAY);
    return true;
}

/* RESP3 gets an array of numbers. RESP2 gets that array as text, or the last number for a legacy
 * path. */
static void reply_results(struct json_update *update, struct json_value results) {
    struct json_request *request = &update->request;
    if (request->call->reply->protocol == 3) {
        request->format = JSON_FORMAT_EXPAND;
    } else if (request->path.is_legacy && update->edits.count == 0) {
        json_request_fail(request, JSON_ERROR_NO_PATH " or does not contains a number");
        return;
    } else if (request->path.is_legacy) {
        results = json_update_operand(update);
    }
    json_reply_value(request, &results);
}

static void calculate(struct call *call, enum operation operation, enum event event) {
    struct calculation calculation = {.operation = operation};
    struct json_update update;
    json_update_begin(&update, call);
    if (json_update_select(&update, call->args[2]) && plan_numbers(&update, &calculation)) {
        reply_results(&update, json_pack_value(buffer_span(&calculation.results)));
        json_update_order(&update, 0, false);
        json_update_emit(&update, event);
    }
    buffer_free(&calculation.results);
    json_update_end(&update);
}

static void numincrby(struct call *call) {
    calculate(call, ADD, EVENT_JSON_NUMINCRBY_ID);
}

static void nummultby(struct call *call) {
    calculate(call, MULTIPLY, EVENT_JSON_NUMMULTBY_ID);
}

static void numpowby(struct call *call) {
    calculate(call, RAISE, EVENT_JSON_NUMPOWBY_ID);
}

/* ---- booleans and strings ---- */

static bool toggle_match(struct json_update *update, const struct json_match *match,
                         const void *context) {
    (void)context;
    const enum json_kind kind = match->value.kind == JSON_TRUE ? JSON_FALSE : JSON_TRUE;
    if (update->request.path.is_legacy) {
        reply_bulk(update->request.call->reply, json_word(kind));
    } else {
        reply_integer(update->request.call->reply, kind == JSON_TRUE);
    }
    json_update_use(update, kind, span_of("", 0));
    return json_update_plan(update, &(struct json_intent){.kind = JSON_EDIT_PUT, .match = match});
}

static void toggle(struct call *call) {
    static const struct json_changer changer = {
        .kinds = JSON_KIND_BIT(JSON_FALSE) | JSON_KIND_BIT(JSON_TRUE),
        .no_match = JSON_ERROR_NO_PATH " or not a bool",
        .event = EVENT_JSON_TOGGLE_ID,
        .change = toggle_match,
    };
    struct json_update update;
    json_update_begin(&update, call);
    json_update_each(&update, json_path_argument(call, 2), &changer);
    json_update_end(&update);
}

/* `context` is the argument with the suffix, which is read only once a match is a string. */
static bool append_to_match(struct json_update *update, const struct json_match *match,
                            const void *context) {
    if (update->operand.length == 0 && !json_update_parse(update, *(const struct span *)context)) {
        return false;
    }
    const struct json_value suffix = json_update_operand(update);
    if (suffix.kind != JSON_STRING) {
        return json_request_fail(&update->request, JSON_ERROR_EXPECTED "string");
    }
    reply_integer(update->request.call->reply,
                  (int64_t)(json_length(&match->value) + json_length(&suffix)));
    return json_update_plan(update,
                            &(struct json_intent){.kind = JSON_EDIT_APPEND, .match = match});
}

static void strappend(struct call *call) {
    const bool has_path = call->args_count > 3;
    const struct json_changer changer = {
        .kinds = JSON_KIND_BIT(JSON_STRING),
        .no_match = JSON_ERROR_NO_PATH " or not a string",
        .event = EVENT_JSON_STRAPPEND_ID,
        .change = append_to_match,
        .context = &call->args[has_path ? 3 : 2],
    };
    struct json_update update;
    json_update_begin(&update, call);
    json_update_each(&update, has_path ? call->args[2] : span_of(".", 1), &changer);
    json_update_end(&update);
}

const struct command json_scalar_commands[] = {
    {
        .name = "json.numincrby",
        .arity = 4,
        JSON_WRITES(0),
        .run = numincrby,
        .since = "8.0.0",
        .complexity = JSON_BY_PATH,
        .summary = "Increments JSON numbers.",
        .syntax = "key path value(double)",
    },
    {
        .name = "json.nummultby",
        .arity = 4,
        JSON_WRITES(0),
        .run = nummultby,
        .since = "8.0.0",
        .complexity = JSON_BY_PATH,
        .summary = "Multiplies JSON numbers.",
        .syntax = "key path value(double)",
    },
    {
        .name = "json.numpowby",
        .arity = 4,
        JSON_WRITES(0),
        .run = numpowby,
        .since = "8.0.0",
        .complexity = JSON_BY_PATH,
        .summary = "Raises JSON numbers to a power.",
        .syntax = "key path value(double)",
    },
    {
        .name = "json.toggle",
        .arity = -2,
        JSON_WRITES(0),
        .run = toggle,
        .since = "8.0.0",
        .complexity = JSON_BY_PATH,
        .summary = "Inverts JSON booleans.",
        .syntax = "key [path]",
    },
    {
        .name = "json.strappend",
        .arity = -3,
        JSON_WRITES(COMMAND_DENY_OOM),
        .run = strappend,
        .since = "8.0.0",
        .complexity = JSON_BY_SIZE,
        .summary = "Appends to JSON strings.",
        .syntax = "key [path] value",
    },
    {.name = NULL},
};
