/* Search turns: how cross-shard searches and slot migrations take turns on one primary.
 *
 * A *transfer* is a MIGRATE, a CLUSTER SETSLOT, or the cutover of an atomic migration's batch.
 *
 *   search:    may_claim() on all shards -> claim() and survey() on all shards -> its rounds
 *              -> is_valid() on all shards -> release()
 *   transfer:  begin(), repeated until it succeeds -> end()
 *
 * Invariants
 *  1. If a surveyed claim is valid, no transfer has been in progress and no key has arrived since
 *     the survey. Exact results depend only on this, and not on any time.
 *  2. A claim delays transfers for at most its limit. A transfer waits no longer than that limit,
 *     however many searches arrive.
 *  3. A transfer that has waited gives all transfers a turn of the same length, up to half of the
 *     limit. So a migration keeps at least a third of the time.
 *  4. A search waits for at most one such turn on each shard. It has no claim meanwhile, so
 *     searches and transfers on different shards cannot wait for each other in a circle.
 *
 * A pure step. All structs are zeroed initially. Times are monotonic, and above 0.
 */
#ifndef TARN_FORWARDING_SEARCH_TURNS_H
#define TARN_FORWARDING_SEARCH_TURNS_H

#include <stdint.h>

/* A transfer no longer counts as waiting if it has not asked for this long. */
constexpr int64_t SEARCH_TURNS_LAPSE_MS = 200;

struct search_turns {
    uint64_t changes;   /* transfers that have begun, and keys that have arrived */
    uint32_t transfers; /* in progress */

    uint32_t claims;       /* of the current generation */
    uint64_t generation;   /* grows when a transfer overrides the claims */
    int64_t limit_ms;      /* of the latest claim */
    int64_t claims_end_ms; /* when the latest claim expires */

    int64_t awaited_until_ms; /* a transfer counts as waiting until then */
    int64_t turn_end_ms;      /* of the transfers' latest turn */
    int64_t previous_end_ms;  /* of the turn before that */
};

/* One search's state on one shard. */
struct search_claim {
    bool is_held;
    bool is_surveyed;
    uint64_t generation;
    uint64_t changes; /* at the survey, or at search_turns_watch() */
};

struct transfer_turn {
    bool has_begun;
    int64_t since_ms;         /* the start of its wait */
    int64_t awaited_until_ms; /* a later attempt starts a new wait */
};

/* ---- searches ---- */

/* Whether a search that has waited for `waited_ms` may claim its turn. */
bool search_turns_may_claim(const struct search_turns *turns, int64_t now_ms, int64_t waited_ms);
/* Makes new transfers wait, for at most `limit_ms`. A claim that is held already is not extended,
 * and only forgets its survey. */
void search_turns_claim(struct search_turns *turns, struct search_claim *claim, int64_t now_ms,
                        int64_t limit_ms);
/* Starts the claim's validity. Returns false while a transfer is in progress. */
[[nodiscard]] bool search_turns_survey(const struct search_turns *turns,
                                       struct search_claim *claim);
/* Starts the validity of a search without a turn. Does nothing after a survey. */
void search_turns_watch(const struct search_turns *turns, struct search_claim *claim);
/* Whether nothing has changed since the validity started. */
bool search_turns_is_valid(const struct search_turns *turns, const struct search_claim *claim);
/* Ends the claim, if it is held, and zeroes it. */
void search_turns_release(struct search_turns *turns, struct search_claim *claim);

/* ---- transfers ---- */

/* Returns true once the transfer has begun, which is at once unless `may_wait` is set. After false,
 * the caller tries again within SEARCH_TURNS_LAPSE_MS, or gives up without a further call. */
[[nodiscard]] bool search_turns_begin(struct search_turns *turns, struct transfer_turn *transfer,
                                      int64_t now_ms, bool may_wait);
/* Ends the transfer, if it has begun, and zeroes it. */
void search_turns_end(struct search_turns *turns, struct transfer_turn *transfer);
/* Notes that another node's MIGRATE delivers a key. That MIGRATE may have timed out long ago. */
void search_turns_note_arrival(struct search_turns *turns);

#endif
