#include "core/commands/hyperloglog/hyperloglog.h"

#include "base/bytes.h"
#include "core/store/value.h"

#include <stdio.h>

/* ---- PFDEBUG ---- */

/* Brings the string at place to the dense form. False: the reply says what is wrong. */
static bool make_dense(struct call *call, struct place *place, struct span string) {
    struct registers_copy copy;
    if (registers_is_dense(string)) {
        return true;
    }
    if (!registers_load(&copy, string) || !registers_make_dense(&copy)) {
        hyperloglog_reply_damaged(call);
        return false;
    }
    return hyperloglog_put(call, place, &copy, EVENT_NONE);
}

static void reply_ranks(struct call *call, struct place *place, struct span string) {
    if (!make_dense(call, place, string)) {
        return;
    }
    char scratch[NUMBER_TEXT_BYTES_MAX];
    string = value_string(place_entry(place), scratch);
    reply_array(call->reply, REGISTERS_COUNT);
    for (uint32_t i = 0; i < REGISTERS_COUNT; i++) {
        reply_integer(call->reply, registers_dense_rank(string, i));
    }
}

/* Each run in redis-server's notation: "z:3", "Z:300" for the form of two bytes, "v:rank,count". */
static void reply_runs(struct call *call, struct span string) {
    if (registers_is_dense(string)) {
        reply_error(call->reply, "ERR HLL encoding is not sparse");
        return;
    }
    struct buffer text = BUFFER_EMPTY;
    for (size_t at = REGISTERS_HEADER_BYTES; at < string.length;) {
        struct registers_run run = registers_run_read(string, at);
        char word[32];
        int length = run.rank != 0 ? snprintf(word, sizeof(word), " v:%u,%u", run.rank, run.count)
                                   : snprintf(word, sizeof(word), " %c:%u",
                                              run.bytes == 1 ? 'z' : 'Z', run.count);
        buffer_append(&text, word, (size_t)length);
        at += run.bytes;
    }
    reply_bulk(call->reply,
               text.length == 0 ? span_of("", 0) : span_of(text.bytes + 1, text.length - 1));
    buffer_free(&text);
}

static void pfdebug(struct call *call) {
    struct place place;
    struct span word = call->args[1];
    struct span string;
    if (!call_write_typed(call, call->args[2], VALUE_STRING, &place)) {
        return;
    }
    if (place.cell == NULL) {
        reply_error(call->reply, "ERR The specified key does not exist");
        return;
    }
    if (!hyperloglog_string(call, place_entry(&place), &string)) {
        return;
    }
    bool is_dense = registers_is_dense(string);
    if (span_is(word, "getreg")) {
        reply_ranks(call, &place, string);
    } else if (span_is(word, "decode")) {
        reply_runs(call, string);
    } else if (span_is(word, "encoding")) {
        reply_status(call->reply, is_dense ? "dense" : "sparse");
    } else if (!span_is(word, "todense")) {
        reply_error_format(call->reply, "ERR Unknown PFDEBUG subcommand '%.*s'", (int)word.length,
                           word.bytes);
    } else if (make_dense(call, &place, string)) {
        reply_integer(call->reply, !is_dense);
    }
}

/* ---- PFSELFTEST ---- */

#define TEST_ELEMENTS 100000
/* Four times the standard error of so many registers, in thousandths. */
#define TEST_ERROR_THOUSANDTHS 33

/* Both forms hold the same registers, which give an estimate near the truth. */
static bool test_estimate(const struct registers_copy *sparse, const struct registers_copy *dense,
                          uint64_t count) {
    struct rank_counts ranks[2];
    if (!registers_count_ranks(registers_string(sparse), &ranks[0]) ||
        !registers_count_ranks(registers_string(dense), &ranks[1]) ||
        memcmp(&ranks[0], &ranks[1], sizeof(ranks[0])) != 0) {
        return false;
    }
    uint64_t estimate = cardinality_estimate(&ranks[0]);
    uint64_t error = estimate > count ? estimate - count : count - estimate;
    return error * 1000 <= count * TEST_ERROR_THOUSANDTHS;
}

/* Adds elements to both forms, and compares at 1, 10, 100 ... of them. */
static void pfselftest(struct call *call) {
    struct registers_copy sparse;
    struct registers_copy dense;
    registers_new(&sparse);
    registers_new(&dense);
    registers_make_dense(&dense);
    uint64_t next = 1;
    for (uint64_t i = 1; i <= TEST_ELEMENTS; i++) {
        char element[sizeof(i)];
        bytes_store_u64(element, i);
        struct register_rank put = cardinality_rank(span_of(element, sizeof(element)));
        enum registers_status status = registers_raise(&dense, &put, 0, NULL);
        if (registers_raise(&sparse, &put, (size_t)call->environment->options->hll_sparse_max_bytes,
                            NULL) != status ||
            (i == next && !test_estimate(&sparse, &dense, i))) {
            reply_error_format(call->reply, "TESTFAILED after %llu elements",
                               (unsigned long long)i);
            return;
        }
        next *= i == next ? 10 : 1;
    }
    reply_ok(call->reply);
}

/* ---- rows ---- */

const struct command hyperloglog_debug_commands[] = {
    {
        .name = "pfdebug",
        .arity = 3,
        .flags = COMMAND_WRITE | COMMAND_DENY_OOM | COMMAND_ADMIN | COMMAND_SYSTEM,
        .keys = {{.flags = KEY_RW | KEY_ACCESS, .begin = 2, .step = 1}},
        .run = pfdebug,
        .group = "hyperloglog",
        .since = "2.8.9",
        .complexity = "N/A",
        .summary = "Shows the registers of a HyperLogLog and how they are stored.",
        .syntax = "subcommand key",
    },
    {
        .name = "pfselftest",
        .arity = 1,
        .flags = COMMAND_ADMIN | COMMAND_SYSTEM,
        .run = pfselftest,
        .group = "hyperloglog",
        .since = "2.8.9",
        .complexity = "N/A",
        .summary = "Runs a self-test of HyperLogLog accuracy.",
        .syntax = "",
    },
    {.name = NULL},
};
