/* Adoption: decides when a primary announces or fetches the definitions of search indexes. The
 * primary of slot 16383 decides on them, and every other primary follows it.
 *
 *   deciding shard --- announces its digest ---> follower
 *                  <-- fetches, if it differs --
 *
 * Invariants
 *  1. An announcement is only a hint. A follower takes nothing but the answer to its own fetch, so
 *     old and lost messages are harmless, and definitions need no version.
 *  2. An answer is applied only if the follower's catalog has not changed since it asked. A slot
 *     migration that delivers the catalog counts as a change. So the catalog never goes back to an
 *     earlier state of the deciding shard.
 *  3. A node without definitions sends nothing, except for one announcement after the last drop. So
 *     a follower with definitions also fetches when no announcement comes.
 *
 * Pure. node/forwarding/adopter.h sends the messages.
 */
#ifndef TARN_FORWARDING_ADOPTION_H
#define TARN_FORWARDING_ADOPTION_H

#include <stdint.h>

/* The time between two announcements, and before a failed fetch is repeated. */
#define ADOPTION_PERIOD_MS 1000
/* A follower with definitions fetches after this long without a matching announcement. */
#define ADOPTION_SILENCE_MS 2500

enum adoption_role {
    ADOPTION_PASSIVE, /* a replica, or a primary that may not serve */
    ADOPTION_DECIDES,
    ADOPTION_FOLLOWS,
};

/* The node's current state. */
struct adoption_view {
    int64_t now_ms;
    enum adoption_role role;
    uint64_t map_version;
    uint64_t changes; /* counts the changes of the node's catalog */
    int64_t digest;   /* of that catalog; 0 if it is empty */
};

/* All zero at startup. */
struct adoption {
    struct adoption_view last; /* of the last step */
    int64_t due_ms;
    uint64_t asked_changes; /* adoption_view.changes when the fetch began */
    bool is_pending;        /* a message is due even without definitions */
    bool is_fetching;
};

enum adoption_action {
    ADOPTION_WAIT,
    ADOPTION_ANNOUNCE, /* send the digest to every other primary */
    ADOPTION_FETCH,    /* ask the deciding shard; adoption_end_fetch() must follow */
};

/* Returns what the node must do now. Call it regularly, and after each of the functions below. */
enum adoption_action adoption_step(struct adoption *adoption, const struct adoption_view *view);
/* Takes a digest that is said to be the deciding shard's. */
void adoption_hear(struct adoption *adoption, const struct adoption_view *view, int64_t digest);
/* Ends a fetch. is_done: the catalog now equals the answer. */
void adoption_end_fetch(struct adoption *adoption, int64_t now_ms, bool is_done);

/* Whether the answer to a fetch may replace a catalog that has had this many changes. The check and
 * the replacement must be atomic. */
static inline bool adoption_may_apply(uint64_t changes, uint64_t asked_changes) {
    return changes == asked_changes;
}

#endif
