#include "core/forwarding/key_digests.h"

#include "base/bytes.h"
#include "base/hash/hash.h"
#include "base/memory.h"

/* A hash table with linear probing. At least half of the cells are empty, which is 0. */
struct key_digests {
    size_t cells_count;
    uint64_t cells[];
};

static uint64_t digest_of(struct span key) {
    const uint64_t digest = checksum_bytes(key);
    return digest == 0 ? 1 : digest;
}

/* Returns the cell that has the digest, or the empty one where it belongs. */
static size_t find_cell(const struct key_digests *digests, uint64_t digest) {
    size_t cell = digest % digests->cells_count;
    while (digests->cells[cell] != 0 && digests->cells[cell] != digest) {
        cell = (cell + 1) % digests->cells_count;
    }
    return cell;
}

void key_digests_append(struct buffer *serialized, struct span key) {
    char bytes[KEY_DIGEST_BYTES];
    bytes_store_u64(bytes, digest_of(key));
    buffer_append(serialized, bytes, sizeof(bytes));
}

struct key_digests *key_digests_new(struct span serialized) {
    if (serialized.length % KEY_DIGEST_BYTES != 0) {
        return nullptr;
    }
    const size_t cells_count = 2 * (serialized.length / KEY_DIGEST_BYTES) + 1;
    struct key_digests *digests =
        memory_alloc_zeroed(sizeof(*digests) + cells_count * sizeof(digests->cells[0]));
    digests->cells_count = cells_count;
    for (size_t at = 0; at < serialized.length; at += KEY_DIGEST_BYTES) {
        const uint64_t digest = bytes_load_u64(serialized.bytes + at);
        digests->cells[find_cell(digests, digest)] = digest;
    }
    return digests;
}

void key_digests_free(const struct key_digests *digests) {
    memory_free((void *)(uintptr_t)digests);
}

bool key_digests_has(const struct key_digests *digests, struct span key) {
    return digests->cells[find_cell(digests, digest_of(key))] != 0;
}
