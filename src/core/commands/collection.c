#include "core/commands/collection.h"

#include "core/store/sorted_set/sorted_value.h"

#include <math.h>
#include <stdio.h>

/* The smallest number of 17 digits. */
#define LONG_DIGITS_MIN UINT64_C(10000000000000000)
/* Between these bounds, "%.17g" writes no exponent and at most 19 decimals. */
#define PLAIN_SCORE_MIN 0.001
#define PLAIN_SCORE_MAX 1e15

static void reply_name(struct span name, struct span value, void *reply) {
    (void)value;
    if (!reply_is_full(reply)) {
        reply_bulk(reply, name);
    }
}

static void reply_value(struct span name, struct span value, void *reply) {
    (void)name;
    reply_bulk(reply, value);
}

static void reply_score(struct span name, struct span value, void *reply) {
    (void)name;
    reply_double(reply, score_read(value));
}

/* Formats a score from PLAIN_SCORE_MIN to below PLAIN_SCORE_MAX as "%.17g" would, but faster.
 * Returns the length. The mantissa is multiplied by ten in exact integer arithmetic until the score
 * has 17 digits, and is rounded only once. */
static size_t format_plain_score(char *place, double score) {
    int exponent;
    unsigned __int128 scaled = (uint64_t)(frexp(score, &exponent) * 0x1p53);
    const int shift = 53 - exponent;
    uint64_t unit = 1;
    for (; scaled < (unsigned __int128)LONG_DIGITS_MIN << shift; unit *= 10) {
        scaled *= 10;
    }
    const uint64_t is_odd = (uint64_t)(scaled >> shift) & 1; /* A tie goes to the even digit. */
    const uint64_t half = UINT64_C(1) << (shift - 1);
    const uint64_t digits = (uint64_t)((scaled + half - 1 + is_odd) >> shift);
    const size_t point = number_format_unsigned(place, digits / unit);
    if (digits % unit == 0) {
        return point;
    }
    /* Adding the unit keeps the leading zeros. The point replaces its digit. */
    size_t length = point + number_format_unsigned(place + point, unit + digits % unit);
    place[point] = '.';
    while (place[length - 1] == '0') {
        length--;
    }
    return length;
}

/* ZSCAN shows 17 digits of the scores of large sets, as in Redis. */
static void reply_long_score(struct span name, struct span value, void *reply) {
    (void)name;
    char text[NUMBER_DOUBLE_TEXT_BYTES_MAX];
    const double score = score_read(value);
    size_t length;
    if (fabs(score) >= PLAIN_SCORE_MIN && fabs(score) < PLAIN_SCORE_MAX) {
        text[0] = '-';
        length = score < 0;
        length += format_plain_score(text + length, fabs(score));
    } else {
        length = (size_t)snprintf(text, sizeof(text), "%.17g", score);
    }
    reply_bulk(reply, span_of(text, length));
}

const struct collection_reply collection_of_hash = {
    .type = VALUE_HASH,
    .name = reply_name,
    .value = reply_value,
    .value_option = "withvalues",
};
const struct collection_reply collection_of_set = {.type = VALUE_SET, .name = reply_name};
const struct collection_reply collection_of_sorted_set = {
    .type = VALUE_SORTED_SET,
    .name = reply_name,
    .value = reply_score,
    .scanned = reply_long_score,
    .value_option = "withscores",
};
