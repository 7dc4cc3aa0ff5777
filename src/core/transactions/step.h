/* Step: what a coordinator or a resolver asks of a shard in two-phase commit, and the shard's view
 * of the cluster topology. node/transactions/step_words.h describes how steps travel.
 *
 * No state, any thread.
 */
#ifndef TARN_TRANSACTIONS_STEP_H
#define TARN_TRANSACTIONS_STEP_H

#include "core/transactions/promise.h"

#define STEP_GROUP_BYTES 20
#define STEP_TENURE_BYTES (STEP_GROUP_BYTES + sizeof(uint64_t))
#define STEP_PIN_BYTES (PROMISE_ID_BYTES + sizeof(uint16_t))
#define STEP_ENTRY_BYTES (PROMISE_NAME_BYTES + sizeof(uint16_t) + sizeof(uint64_t))

static_assert(STEP_TENURE_BYTES < PROMISE_ID_BYTES,
              "earlier versions ignore the tenure in ASK because it is shorter than an id");

/* A step travels as this one byte. */
enum step {
    STEP_READ = 'r',
    STEP_CHECK = 'k',
    STEP_PIN = 'p',
    STEP_LOOK = 'l',
    STEP_RUN = 'u',
    STEP_PREPARE = 'P',
    STEP_DECIDE = 'D',
    STEP_COMMIT = 'C',
    STEP_ABORT = 'A',
    STEP_LIST = 'L',
    STEP_ASK = '?',
    STEP_FORGET = 'F',
};

enum verdict {
    VERDICT_COMMIT = 'c',
    VERDICT_ABORT = 'a',
    VERDICT_NONE = '?', /* the node is not that shard's primary, or may have been replaced */
};

/* One primary's time in charge of a shard: the consensus group's id, then the shard's epoch (little
 * endian). An epoch alone is ambiguous, because CLUSTER OVERRIDE and a merge of clusters renumber
 * the epochs. Tenures have no order. */
struct tenure {
    char bytes[STEP_TENURE_BYTES];
};

/* A node's view of the cluster topology, which may be out of date. */
struct step_topology {
    const unsigned char *group; /* STEP_GROUP_BYTES */
    const void *context;
    /* Returns the epoch of the shard with this id, or 0 if there is no such shard. */
    uint64_t (*epoch_of)(const void *context, const unsigned char *shard);
};

struct tenure tenure_of(const unsigned char group[STEP_GROUP_BYTES], uint64_t epoch);
bool tenure_equal(const struct tenure *one, const struct tenure *other);

/* Whether the step is admitted like any EXEC, and so waits for locked slots. The other steps belong
 * to a transaction that is in progress. */
bool step_needs_admission(enum step step);
/* Whether the step runs the queued commands, and replies with their results. */
bool step_runs_queue(enum step step);
/* Whether the step may write to the WAL even if no queued command does. */
bool step_writes_records(enum step step);

#endif
