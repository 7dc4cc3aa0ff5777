#include "core/commands/bloom/bloom_request.h"

#include "base/bytes.h"

#include <math.h>

#define RESERVE_ARGS_MAX 7

static bool refuse(struct call *call, const char *error) {
    reply_error(call->reply, error);
    return false;
}

/* ---- limits and errors ---- */

/* A Redis primary has accepted the command already, so a refusal would lose its write. */
uint64_t bloom_bytes_max(const struct call *call) {
    const struct store_options *options = call->environment->options;
    uint64_t limit = (uint64_t)options->bloom_bytes_max;
    if (options->maxmemory != 0 && (uint64_t)options->maxmemory < limit) {
        limit = (uint64_t)options->maxmemory;
    }
    return call->is_of_primary || limit > BLOOM_BYTES_MAX ? BLOOM_BYTES_MAX : limit;
}

void bloom_reply_refusal(struct call *call, const char *start, enum bloom_sizing sizing) {
    const uint64_t limit = bloom_bytes_max(call);
    if (sizing == BLOOM_FULL) {
        reply_error(call->reply, "ERR non scaling filter is full");
    } else if (sizing == BLOOM_EXHAUSTED) {
        reply_error_format(
            call->reply,
            "%s: the error rate would reach 0, or the number of sub-filters would exceed %d", start,
            BLOOM_LAYERS_MAX);
    } else {
        reply_error_format(call->reply, "%s: the filter would exceed %s (%llu bytes)", start,
                           limit > 0 && limit == (uint64_t)call->environment->options->maxmemory
                               ? "maxmemory"
                               : "bf.bloom-memory-usage-limit",
                           (unsigned long long)limit);
    }
}

struct bloom *bloom_read_existing(struct call *call) {
    bool is_wrong;
    const struct entry *entry = call_read_typed(call, call->args[1], VALUE_BLOOM, &is_wrong);
    if (entry == NULL && !is_wrong) {
        reply_error(call->reply, BLOOM_NOT_FOUND);
    }
    return entry == NULL ? NULL : bloom_of(entry);
}

/* ---- defaults ---- */

/* Sets what follows from the form and the expansion, once all options are read. */
static void settle(struct bloom_settings *settings) {
    if (settings->expansion == 0) {
        settings->flags |= BLOOM_NONSCALING;
    }
    if (bloom_is_valkey(settings)) {
        settings->expansion = bloom_scales(settings) ? settings->expansion : 0;
    } else {
        settings->flags |= BLOOM_EXACT_SIZE | BLOOM_HASH_64;
        settings->error = fmin(settings->error, BLOOM_REDIS_ERROR_MAX);
    }
}

static struct bloom_request request_of_options(const struct call *call) {
    const struct store_options *options = call->environment->options;
    return (struct bloom_request){
        .settings = {.expansion = (uint32_t)options->bloom_expansion,
                     .error = options->bloom_error,
                     .tightening = options->bloom_tightening},
        .capacity = options->bloom_capacity,
        .may_create = true,
    };
}

struct bloom_request bloom_request_default(const struct call *call) {
    struct bloom_request request = request_of_options(call);
    settle(&request.settings);
    return request;
}

/* Valkey and earlier versions of Redis accept larger numbers. So a primary may send them. */
static bool is_capacity(const struct call *call, int64_t number) {
    return number >= 1 && (number <= BLOOM_REDIS_CAPACITY_MAX || call->is_of_primary);
}

static bool is_expansion(const struct call *call, int64_t number) {
    return number >= 0 && number <= (call->is_of_primary ? UINT32_MAX : BLOOM_REDIS_EXPANSION_MAX);
}

/* ---- BF.RESERVE ---- */

/* Returns the index of an option of BF.RESERVE, or 0. Redis ignores all other words. */
static uint32_t find_option(const struct call *call, const char *word) {
    for (uint32_t i = 4; i < call->args_count; i++) {
        if (span_is(call->args[i], word)) {
            return i;
        }
    }
    return 0;
}

static bool read_reserve_scaling(struct call *call, struct bloom_settings *settings) {
    const uint32_t at = find_option(call, "expansion");
    int64_t expansion;
    settings->flags = find_option(call, "nonscaling") != 0 ? BLOOM_NONSCALING : 0;
    if (at == 0) {
        return true;
    }
    if (at + 1 == call->args_count) {
        return refuse(call, "ERR no expansion");
    }
    if (!call_integer(call, at + 1, &expansion, "ERR bad expansion")) {
        return false;
    }
    if (expansion != 0 && !bloom_scales(settings)) {
        return refuse(call, "Nonscaling filters cannot expand");
    }
    settings->expansion = (uint32_t)expansion;
    return is_expansion(call, expansion) ||
           refuse(call, "ERR expansion must be in the range [0, 32768]");
}

bool bloom_request_of_reserve(struct call *call, struct bloom_request *request) {
    *request = request_of_options(call);
    if (call->args_count > RESERVE_ARGS_MAX) {
        call_reply_wrong_arity(call);
        return false;
    }
    if (!number_parse_double(call->args[2], &request->settings.error)) {
        return refuse(call, "ERR bad error rate");
    }
    if (!bloom_is_rate(request->settings.error)) {
        return refuse(call, "ERR error rate must be in the range (0.000000, 1.000000)");
    }
    if (!call_integer(call, 3, &request->capacity, "ERR bad capacity")) {
        return false;
    }
    if (!is_capacity(call, request->capacity)) {
        return refuse(call, "ERR capacity must be in the range [1, 1073741824]");
    }
    const bool is_read = read_reserve_scaling(call, &request->settings);
    settle(&request->settings);
    return is_read;
}

/* ---- BF.INSERT ---- */

/* The words from WORD_ERROR on are followed by a value. */
enum word {
    WORD_ITEMS,
    WORD_NOCREATE,
    WORD_NONSCALING,
    WORD_ERROR,
    WORD_EXPANSION,
    WORD_CAPACITY,
    WORD_SEED,
    WORD_TIGHTENING,
    WORD_SCALE_TO,
    WORD_UNKNOWN,
};

/* Redis looks only at the first letters of its options. */
static enum word word_of(struct span argument) {
    static const char *const starts[WORD_UNKNOWN] = {
        "i", "noc", "n", "er", "e", "c", "seed", "tightening", "validatescaleto"};
    for (enum word word = 0; word < WORD_UNKNOWN; word++) {
        const size_t length = strlen(starts[word]);
        if (argument.length >= length && span_is(span_of(argument.bytes, length), starts[word])) {
            return word;
        }
    }
    return WORD_UNKNOWN;
}

/* Reads the value of an option that only Valkey has. Returns NULL, or the error. */
static const char *read_valkey_value(enum word word, struct span value,
                                     struct bloom_request *request) {
    struct bloom_settings *settings = &request->settings;
    if (word == WORD_SCALE_TO) {
        return number_parse(value, &request->scale_to) && request->scale_to > 0
                   ? NULL
                   : "ERR bad capacity";
    }
    settings->flags |= BLOOM_VALKEY;
    if (word == WORD_TIGHTENING) {
        if (!number_parse_double(value, &settings->tightening)) {
            return "ERR bad tightening ratio";
        }
        return bloom_is_rate(settings->tightening) ? NULL : "ERR (0 < tightening ratio range < 1)";
    }
    if (value.length != BLOOM_SEED_BYTES) {
        return "ERR invalid seed";
    }
    memcpy(settings->seed, value.bytes, BLOOM_SEED_BYTES);
    return NULL;
}

/* Reads the value of any option. Returns NULL, or the error. */
static const char *read_value(const struct call *call, enum word word, struct span value,
                              struct bloom_request *request) {
    struct bloom_settings *settings = &request->settings;
    int64_t number = 0;
    const bool is_number = number_parse(value, &number);
    switch (word) {
    case WORD_ERROR:
        return number_parse_double(value, &settings->error) && bloom_is_rate(settings->error)
                   ? NULL
                   : "Bad error rate";
    case WORD_EXPANSION:
        settings->expansion = (uint32_t)number;
        return is_number && is_expansion(call, number) ? NULL : "Bad expansion";
    case WORD_CAPACITY:
        request->capacity = number;
        return is_number && is_capacity(call, number) ? NULL : "Bad capacity";
    default:
        return read_valkey_value(word, value, request);
    }
}

/* Reads all options, up to ITEMS. first_item stays 0 if ITEMS is missing. */
static bool read_insert_options(struct call *call, struct bloom_request *request) {
    const char *error = NULL;
    for (uint32_t i = 2; i < call->args_count && request->first_item == 0 && error == NULL; i++) {
        const enum word word = word_of(call->args[i]);
        if (word == WORD_ITEMS) {
            request->first_item = i + 1;
        } else if (word == WORD_NOCREATE) {
            request->may_create = false;
        } else if (word == WORD_NONSCALING) {
            request->settings.flags |= BLOOM_NONSCALING;
        } else if (word == WORD_UNKNOWN) {
            error = "Unknown argument received";
        } else if (++i < call->args_count) {
            error = read_value(call, word, call->args[i], request);
        } else {
            call_reply_wrong_arity(call);
            return false;
        }
    }
    return error == NULL || refuse(call, error);
}

/* Checks that the requested filter could grow to the capacity of VALIDATESCALETO. */
static bool validate_scaling(struct call *call, const struct bloom_request *request) {
    if (!bloom_scales(&request->settings)) {
        return refuse(call, "ERR cannot use NONSCALING and VALIDATESCALETO options together");
    }
    struct bloom_growth growth = {.settings = &request->settings,
                                  .last = {.capacity = (uint64_t)request->capacity}};
    enum bloom_sizing sizing = BLOOM_SIZED;
    while (sizing == BLOOM_SIZED && growth.capacity < (uint64_t)request->scale_to) {
        sizing = bloom_growth_step(&growth, bloom_bytes_max(call));
    }
    if (sizing != BLOOM_SIZED) {
        reply_error_format(call->reply, "ERR provided VALIDATESCALETO causes %s",
                           sizing == BLOOM_TOO_LARGE ? "bloom object to exceed memory limit"
                                                     : "false positive to degrade to 0");
    }
    return sizing == BLOOM_SIZED;
}

bool bloom_request_of_insert(struct call *call, struct bloom_request *request) {
    *request = request_of_options(call);
    for (size_t at = 0; at < BLOOM_SEED_BYTES; at += sizeof(uint64_t)) {
        bytes_store_u64(request->settings.seed + at, random_next(call->environment->random));
    }
    if (!read_insert_options(call, request)) {
        return false;
    }
    settle(&request->settings);
    /* Valkey needs no items, and Redis does. */
    const bool has_valkey_option = bloom_is_valkey(&request->settings) || request->scale_to != 0;
    if (request->first_item == 0 && (has_valkey_option || call->is_of_primary)) {
        request->first_item = call->args_count;
    } else if (request->first_item == 0 || request->first_item == call->args_count) {
        call_reply_wrong_arity(call);
        return false;
    }
    return request->scale_to == 0 || call->is_of_primary || validate_scaling(call, request);
}
