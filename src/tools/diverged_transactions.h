/* The outcomes of the cross-shard transactions in a divergence (core/transactions/README.md).
 *
 *   THE FILES HAVE   FURTHER EVIDENCE                                         OUTCOME
 *   an applied part  the new primary applied it again                         repeated
 *                    the new primary never had it, or aborted it              committed
 *   the decision     a shard applied its part, or the decision was deleted    committed
 *                    the primary that prepared a part also aborted it         aborted
 *                    the other shards lost their prepared parts too           committed
 *   a prepared part  another shard committed                                  unapplied
 *                    no other shard can have lost a decision                  aborted
 *
 * Any other case is unknown. An abort after a participant's own failover proves nothing, because
 * its former primary may have applied the part and replied to the client.
 *
 * Lifecycle: zeroed; observe the files; finish; observe other evidence; free. No I/O.
 */
#ifndef TARN_TOOLS_DIVERGED_TRANSACTIONS_H
#define TARN_TOOLS_DIVERGED_TRANSACTIONS_H

#include "core/transactions/promise.h"
#include "tools/diverged_group.h"

/* Where a log record was found. */
enum diverged_origin {
    ORIGIN_FILES,         /* the divergence that is replayed */
    ORIGIN_OTHER_FILES,   /* a divergence of another shard */
    ORIGIN_SUCCESSOR,     /* the WAL of the new primary */
    ORIGIN_OTHER_EARLIER, /* the WAL of another primary, before its last promotion or restart */
    ORIGIN_OTHER_CURRENT, /* the rest of that WAL */
};

enum diverged_outcome {
    TRANSACTION_COMMITTED,
    TRANSACTION_REPEATED,
    TRANSACTION_ABORTED,
    TRANSACTION_UNAPPLIED,
    TRANSACTION_UNKNOWN,
};

struct diverged_transaction {
    char id[PROMISE_ID_BYTES];
    uint16_t prepared_slot; /* of the last part that a current primary prepared */
    unsigned facts;
};

struct diverged_transactions {
    struct diverged_transaction *items; /* sorted by ID once finished */
    size_t count;
    size_t capacity;
    /* The owner sets these two. */
    bool knows_other_shards; /* their WALs were read from before the divergence */
    bool has_other_failover; /* one of them may have changed its primary since */
};

void diverged_transactions_free(struct diverged_transactions *transactions);
/* Notes what a group proves. Only ORIGIN_FILES adds transactions. */
void diverged_transactions_observe(struct diverged_transactions *transactions,
                                   const struct diverged_group *group, enum diverged_origin origin);
void diverged_transactions_finish(struct diverged_transactions *transactions);

/* Returns NULL if the ID is empty or not in the files. */
struct diverged_transaction *
diverged_transactions_find(const struct diverged_transactions *transactions, struct span id);
/* Returns the outcome by the evidence so far. NULL stands for an ordinary write, which is
 * committed. */
enum diverged_outcome
diverged_transactions_outcome(const struct diverged_transactions *transactions,
                              const struct diverged_transaction *transaction);

#endif
