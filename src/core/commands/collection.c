#include "core/commands/collection.h"

#include "core/store/sorted_set/sorted_value.h"

#include <stdio.h>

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

/* ZSCAN shows 17 digits of the scores of large sets, as in Redis. */
static void reply_long_score(struct span name, struct span value, void *reply) {
    (void)name;
    char text[NUMBER_DOUBLE_TEXT_BYTES_MAX];
    int length = snprintf(text, sizeof(text), "%.17g", score_read(value));
    reply_bulk(reply, span_of(text, (size_t)length));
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
