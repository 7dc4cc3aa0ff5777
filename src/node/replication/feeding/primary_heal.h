/* Primary's heal: a slot of this primary differs from what most copies of it hold. Its keys that
 * differ take the values that a replica with a right copy has.
 *
 *   OFF -> FETCHING -> OFF
 *
 *   OFF       writes to these keys wait (node/worker/request/key_holds.h), and the replica is asked
 *             for their values, as they are behind all that this node's log holds [begin]
 *   FETCHING  the values come -> they are written as any change is: log and replicas get them, too
 *             it takes longer than VALUE_WAIT_MS, or the link ends -> nothing has changed
 *
 * The slot is compared again afterwards (core/replication/digest_rounds.h), so what did not succeed
 * is tried again. One slot at a time; value_step.h decides.
 *
 * Thread: the replicator's, while the workers run.
 */
#ifndef TARN_REPLICATOR_PRIMARY_HEAL_H
#define TARN_REPLICATOR_PRIMARY_HEAL_H

#include "core/replication/digest_rounds.h"
#include "node/replication/replicator.h"

#define PRIMARY_HEAL_KEYS_MAX 10000

struct primary_heal;

struct primary_heal *primary_heal_new(struct replicator *replicator);
/* What waits for a value goes on. */
void primary_heal_free(struct primary_heal *heal);

/* The verdict says that this node's copy is wrong, and in which keys. NULL, or why it cannot be
 * healed by values. */
const char *primary_heal_begin(struct primary_heal *heal, const struct digest_verdict *verdict);
void primary_heal_value(struct primary_heal *heal, const struct message_value *value);
/* In each iteration: ends what takes too long. */
void primary_heal_step(struct primary_heal *heal);
/* Slots that were healed, so far. */
uint64_t primary_heal_count(const struct primary_heal *heal);

#endif
