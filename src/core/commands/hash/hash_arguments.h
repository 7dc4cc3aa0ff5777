/* Hash arguments: what commands about fields that expire have behind the key: options, and the
 * fields behind the word FIELDS and their number.
 *
 * Options may stand before the fields or behind them, as in Redis 8.
 */
#ifndef TARN_COMMANDS_HASH_ARGUMENTS_H
#define TARN_COMMANDS_HASH_ARGUMENTS_H

#include "core/commands/call.h"

enum hash_option {
    HASH_NX = 1 << 0, /* HEXPIRE: only fields without an expiry. HSETEX: only a new key */
    HASH_XX = 1 << 1,
    HASH_GT = 1 << 2,
    HASH_LT = 1 << 3,
    HASH_EX = 1 << 4,
    HASH_PX = 1 << 5,
    HASH_EXAT = 1 << 6,
    HASH_PXAT = 1 << 7,
    HASH_PERSIST = 1 << 8,
    HASH_KEEPTTL = 1 << 9,
    HASH_FNX = 1 << 10, /* only if none of the fields is there */
    HASH_FXX = 1 << 11, /* only if all are */
    HASH_TIMES = HASH_EX | HASH_PX | HASH_EXAT | HASH_PXAT,
};

/* The arguments that a command takes, and its errors. */
struct hash_form {
    uint32_t first; /* argument */
    unsigned taken; /* enum hash_option */
    uint32_t step;  /* arguments per field: 2 with values */
    const char *bad_count;
    const char *too_many_times; /* of HASH_TIMES and their like */
};

struct hash_arguments {
    unsigned given;    /* enum hash_option */
    int64_t expiry_ms; /* with one of HASH_TIMES */
    uint32_t first;    /* the argument with the first field */
    uint32_t end;      /* behind the last one */
};

/* False: the reply says what is wrong. */
bool hash_arguments_parse(struct call *call, const struct hash_form *form,
                          struct hash_arguments *arguments);

/* The moment that argument i means, in units since base_ms. False: likewise. */
bool hash_arguments_moment(struct call *call, uint32_t i, int64_t base_ms, int64_t unit_ms,
                           int64_t *expiry_ms);

#endif
