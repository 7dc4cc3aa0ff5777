/* Key digests: a set of keys, each of which is known only by a 64-bit hash. Between nodes, the set
 * is a sequence of these hashes, so the concatenation of two sets is their union.
 *
 * Lifecycle: key_digests_new(), key_digests_free(). The set does not change.
 */
#ifndef TARN_FORWARDING_KEY_DIGESTS_H
#define TARN_FORWARDING_KEY_DIGESTS_H

#include "base/buffer.h"

constexpr size_t KEY_DIGEST_BYTES = sizeof(uint64_t);

struct key_digests;

/* Appends a key to a serialized set. */
void key_digests_append(struct buffer *serialized, struct span key);

/* Returns nullptr if the bytes are not a serialized set. */
[[nodiscard]] struct key_digests *key_digests_new(struct span serialized);
/* Accepts nullptr. */
void key_digests_free(const struct key_digests *digests);
bool key_digests_has(const struct key_digests *digests, struct span key);

#endif
