/* The profile that a node sends to the leader: it survives a round trip, and equals itself. */
#include "core/cluster/member/profile.h"

#include "base/memory.h"

int LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t length);

int LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t length) {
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
