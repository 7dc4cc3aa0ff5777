/* Turn words: the shard's side of a cross-shard search during slot migrations. They are tunnel
 * words (tunnel_words.h), and need feature level 15. core/forwarding/search_turns.h has the rules.
 *
 *   WORD        ARGUMENTS     REPLY
 *   layout      digest        none. The search_layout_digest() that TUNNEL_SEARCHES requires
 *   may-claim   milliseconds  1 if a search that has waited so long may claim its turn, else 0
 *   claim                     none. Transfers wait for the search
 *   survey                    0 while a transfer is in progress. Otherwise the keys that this shard
 *                             still has in slots that another one imports (key_digests.h)
 *   omit        keys          none. The surveys' keys, which the search omits from imported slots
 *   validate                  1 if nothing has changed since this tunnel's survey, else 0
 *   release                   none. Ends the claim, and forgets the survey and the keys
 *
 * A claim also ends with its tunnel. `survey` runs as a command: catalog_words.h.
 *
 * Thread: the connection's home, except as noted.
 */
#ifndef TARN_FORWARDING_TURN_WORDS_H
#define TARN_FORWARDING_TURN_WORDS_H

#include "node/forwarding/outlet.h"

#define TUNNEL_LAYOUT "layout"
#define TUNNEL_MAY_CLAIM "may-claim"
#define TUNNEL_CLAIM "claim"
#define TUNNEL_SURVEY "survey"
#define TUNNEL_OMIT "omit"
#define TUNNEL_VALIDATE "validate"
#define TUNNEL_RELEASE "release"

/* A claim delays transfers for half of cluster-forward-timeout, but at most this long, because
 * tools wait only ten seconds for a reply. */
constexpr int64_t CLAIM_MS_MAX = 5000;
/* A survey takes one step, and fails if it would list more keys than this. */
constexpr size_t SURVEY_KEYS_MAX = 1'000'000;

/* Whether all nodes of the cluster know these words. Any thread. */
static inline bool turn_words_are_known(const struct node *node) {
    return atomic_load(&node->features.agreed) >= FEATURES_SEARCH;
}

/* These act on the word of their name, and return false if its arguments are invalid. */
bool turn_words_take_layout(const struct word *word);
bool turn_words_take_may_claim(const struct word *word);
bool turn_words_take_claim(const struct word *word);
bool turn_words_take_omit(const struct word *word);
bool turn_words_take_validate(const struct word *word);
bool turn_words_take_release(const struct word *word);
/* The command of `survey`. Under a stop. */
void turn_words_survey(struct session *session);

/* Whether a request with TUNNEL_SEARCHES may run its next step. On the worker that has it. */
bool turn_words_allow(const struct connection *connection);
/* Acts like `release`. Called before the outlet is freed. */
void turn_words_release(struct connection *connection);

#endif
