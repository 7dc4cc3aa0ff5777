/* INFO reuse: limits how often INFO without arguments makes an entry node ask all other nodes.
 * Many clients send that command when they connect, and it stops the workers of each node it
 * reaches.
 *
 *  1. Up to INFO_REUSE_BURST requests in a row get current statistics, so an occasional INFO is
 *     exact. One more is allowed every INFO_REUSE_INTERVAL_MS.
 *  2. Further requests get the cluster-wide sections of the last such reply, unless those are older
 *     than INFO_REUSE_AGE_MS_MAX. Their other sections are always current.
 *
 * Lifecycle: zeroed; info_reuse_clear(). Times are monotonic. Thread: any one at a time.
 */
#ifndef TARN_FORWARDING_INFO_REUSE_H
#define TARN_FORWARDING_INFO_REUSE_H

#include "base/buffer.h"

#include <stdint.h>

constexpr int64_t INFO_REUSE_BURST = 32;
constexpr int64_t INFO_REUSE_INTERVAL_MS = 100;
constexpr int64_t INFO_REUSE_AGE_MS_MAX = 1000;

struct info_reuse {
    struct buffer sections; /* the cluster-wide sections of the last merged reply */
    int64_t stored_ms;
    int64_t refilled_ms; /* when a whole burst is allowed again */
};

/* Accounts for one request. Returns the sections that it must reuse, or an empty span if it gets
 * current statistics. The span is valid until the next change. */
[[nodiscard]] struct span info_reuse_take(struct info_reuse *reuse, int64_t now_ms);
/* Remembers the cluster-wide sections of a merged reply. */
void info_reuse_store(struct info_reuse *reuse, struct span merged, int64_t now_ms);
/* Frees the remembered sections, and leaves a zeroed struct. */
void info_reuse_clear(struct info_reuse *reuse);

struct info_splice {
    struct span own;    /* the entry node's reply */
    struct span reused; /* from info_reuse_take() */
};
/* Appends the entry node's reply, with the reused sections in place of its own. */
void info_reuse_splice(const struct info_splice *splice, struct buffer *out);

#endif
