#include "core/snapshot/rdb_compression.h"

#include "core/store/payload/rdb_form.h"

#define INPUT_BYTES_PER_SAVED_BYTE 32
/* Sampling begins when the debt reaches this many of the class's shortest strings. */
#define DEBT_STRINGS_MAX 1024
/* A prime, so that the samples rarely follow a pattern in the data. */
#define SAMPLE_INTERVAL 31

void rdb_compression_append(struct rdb_compression *compression, struct buffer *target,
                            struct span string, bool compresses) {
    const int index = 63 - __builtin_clzll(string.length | 1);
    if (!compresses || index >= RDB_COMPRESSION_CLASSES) {
        rdb_string_append(target, string, compresses);
        return;
    }
    struct rdb_compression_class *state = &compression->classes[index];
    const int32_t debt_max = DEBT_STRINGS_MAX << index;
    if (state->debt_bytes == debt_max && ++state->skipped < SAMPLE_INTERVAL) {
        rdb_string_append(target, string, false);
        return;
    }
    const size_t before = target->length;
    rdb_string_append(target, string, true);
    const int32_t length = (int32_t)string.length;
    const int32_t saved = length + 1 - (int32_t)(target->length - before); /* 1: the length byte */
    int32_t debt = state->debt_bytes + length;
    if (saved > 0) {
        debt -= saved * INPUT_BYTES_PER_SAVED_BYTE;
        debt = debt < 0 ? 0 : debt;
    }
    *state = (struct rdb_compression_class){.debt_bytes = debt < debt_max ? debt : debt_max};
}
