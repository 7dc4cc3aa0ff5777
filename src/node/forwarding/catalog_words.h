/* Catalog words: the messages with which nodes compare and copy the definitions of search indexes.
 * They are tunnel words (tunnel_words.h), so no client can send them.
 *
 *   WORD            ARGUMENTS        REPLY
 *   indexes                          the digest of the node's catalog, as an integer
 *   decided         digest           none. The deciding shard has this digest: adopter.h
 *   fetch-indexes   digest           the serialized catalog, or null if it has this digest
 *   adopt-indexes   changes catalog  1 if adoption_may_apply() allowed the replacement, else 0. A
 *                                    node sends this word only to itself
 *
 * The last two run as commands, so they are admitted, logged and acknowledged like any other. So
 * does `survey` of turn_words.h.
 *
 * Thread: the connection's home, except as noted.
 */
#ifndef TARN_FORWARDING_CATALOG_WORDS_H
#define TARN_FORWARDING_CATALOG_WORDS_H

#include "core/forwarding/adoption.h"
#include "node/forwarding/forwarding.h"

#define TUNNEL_INDEXES "indexes"
#define TUNNEL_DECIDED "decided"
#define TUNNEL_FETCH_INDEXES "fetch-indexes"
#define TUNNEL_ADOPT_INDEXES "adopt-indexes"

/* Returns the digest of the node's catalog as these words carry it. Any thread. */
int64_t catalog_words_digest(const struct node *node);
/* Returns the node's state for core/forwarding/adoption.h. On the worker's thread. */
struct adoption_view catalog_words_view(const struct worker *worker);

/* Acts on one of these words, and sets the outcome. Returns false for any other word. */
bool catalog_words_take(struct connection *connection, struct request *request,
                        enum remote_outcome *outcome);

#endif
