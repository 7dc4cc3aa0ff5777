/* What a node sends to the leader: its profile, and its unsafe scripts. Both survive a round trip,
 * and a profile equals itself. */
#include "core/cluster/member/formats/profile.h"

#include "base/memory.h"
#include "core/cluster/member/formats/unsafe_scripts.h"

int LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t length);

/* A table that was merged from any valid input can be encoded and read again. */
static void check_scripts(struct span bytes) {
    struct unsafe_scripts input;
    if (!unsafe_scripts_read(&input, bytes)) {
        return;
    }
    struct unsafe_scripts merged = {0};
    struct buffer out = BUFFER_EMPTY;
    unsafe_scripts_merge(&merged, &input, (struct unsafe_window){.length_ms = UINT64_MAX});
    unsafe_scripts_write(&merged, &out);
    const bool is_valid = unsafe_scripts_read(&input, buffer_span(&out));
    ASSERT(is_valid && input.count == merged.count);
    buffer_free(&out);
}

int LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t length) {
    check_scripts(span_of(bytes, length));
    struct profile *profile = profile_read(span_of(bytes, length));
    if (profile == NULL) {
        return 0;
    }
    struct buffer out = BUFFER_EMPTY;
    profile_write(profile, &out);
    struct profile *copy = profile_read(buffer_span(&out));
    ASSERT(copy != NULL && profile_equal(profile, copy));
    copy->digests[PROFILE_RULES]++; /* So the names are searched. */
    struct profile_node nodes[] = {{.profile = profile, .slots = 1}, {.profile = copy}};
    profile_compare(nodes, 2);
    ASSERT(!nodes[1].verdict.lacks_user && !nodes[1].verdict.has_other_options);
    buffer_free(&out);
    memory_free(copy);
    memory_free(profile);
    return 0;
}
