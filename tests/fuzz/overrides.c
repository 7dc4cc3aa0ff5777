/* A set of overrides, followed by a batch of changes. A rejected batch changes nothing, and every
 * resulting set survives a round trip. */
#include "core/cluster/member/formats/overrides.h"

int LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t length);

/* Asserts that encoding and decoding SET yields EXPECTED. */
static void check_round_trip(const struct overrides *set, const struct overrides *expected) {
    struct buffer out = BUFFER_EMPTY;
    overrides_write(set, &out);
    struct fields fields = {.rest = buffer_span(&out)};
    struct overrides copy = {.count = 0};
    overrides_take(&fields, &copy);
    ASSERT(fields_end(&fields));
    ASSERT(copy.version == expected->version);
    ASSERT(copy.count == expected->count);
    ASSERT(copy.size_bytes == expected->size_bytes);
    for (size_t i = 0; i < copy.count; i++) {
        const struct override *item = &copy.items[i];
        ASSERT(override_equal(item, overrides_find(expected, item->subject, item->name)));
    }
    overrides_free(&copy);
    buffer_free(&out);
}

int LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t length) {
    struct fields fields = {.rest = span_of(bytes, length)};
    struct overrides before = {.count = 0};
    overrides_take(&fields, &before);
    if (!fields.is_bad) {
        struct overrides after = overrides_copy(&before);
        const bool is_applied = overrides_apply(&after, fields.rest) == NULL;
        check_round_trip(&after, is_applied ? &after : &before);
        (void)overrides_merge(&after, &before);
        check_round_trip(&after, &after);
        overrides_free(&after);
    }
    overrides_free(&before);
    return 0;
}
