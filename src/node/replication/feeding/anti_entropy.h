/* Anti-entropy: finds slots of which a replica has other data than this primary, and repairs them.
 * It compares digests slot by slot, all slots once in digest-check-period seconds
 * (core/replication/digest_rounds.h, node/worker/slots/digesting.h). A wrong replica gets an image
 * of the slot. If most copies agree against the primary, that takes the values of a replica
 * (primary_heal.h).
 *
 * Lifecycle: the replicator's; workers digest from the first link on. Thread: the replicator's.
 */
#ifndef TARN_REPLICATOR_ANTI_ENTROPY_H
#define TARN_REPLICATOR_ANTI_ENTROPY_H

#include "core/replication/message.h"
#include "node/replication/replicator.h"

/* Digests that are asked for in one step. */
#define ANTI_ENTROPY_ASKED_MAX 64
/* A round reads all cold values, on average no faster than this. */
#define ANTI_ENTROPY_COLD_BYTES_PER_MS 16000

struct anti_entropy;

struct anti_entropy *anti_entropy_new(struct replicator *replicator);
/* While the workers run, if there was a link. */
void anti_entropy_free(struct anti_entropy *entropy);

/* In each iteration, with the number of replicas that follow the log. */
void anti_entropy_step(struct anti_entropy *entropy, uint32_t replicas);
/* This node's slots are digested from now on, where the log asks for it. */
void anti_entropy_attach(struct anti_entropy *entropy);
/* A replica's digest came. */
void anti_entropy_report(struct anti_entropy *entropy, const unsigned char *node_id,
                         const struct message_digest *digest, bool is_awaited);
/* A part of a value came, for this primary's own copy. */
void anti_entropy_value(struct anti_entropy *entropy, const struct message_value *value);
/* This replica's primary wants values. With the replica's mutex. */
void anti_entropy_fetch(struct anti_entropy *entropy, const struct message_fetch *fetch);

#endif
