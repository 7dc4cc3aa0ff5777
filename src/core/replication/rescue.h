/* Rescue: a standby node saves its data in a rescue snapshot before it follows a primary that lacks
 * that data, as after the home site has restarted empty or from old files. Pure.
 *
 *   the primary's plan would discard data -> the plan is rejected, and a snapshot is saved
 *     -> the node reconnects -> the plan is accepted
 *
 * Invariants
 *  1. Until the snapshot is durable, the node's data and WAL stay as they are. It serves reads, and
 *     can be promoted.
 *  2. A snapshot permits only the loss of the WAL that it contains.
 */
#ifndef TARN_REPLICATION_RESCUE_H
#define TARN_REPLICATION_RESCUE_H

#include "core/replication/lineage.h"

/* The pause after a failed snapshot. */
#define RESCUE_RETRY_MS 5000

/* Which losses need a rescue snapshot. */
enum rescue_scope {
    RESCUE_NEVER,
    RESCUE_IF_ABANDONED, /* like the next, unless the last failover explains the loss */
    RESCUE_IF_UNLOGGED,  /* only those that divergence files cannot hold, as in a failover */
    RESCUE_ALWAYS,
};

/* To follow its primary, a node must discard its WAL from `common` to `end`. Divergence files can
 * preserve those writes only if the node still has that whole range, and if it fits their limit. */
struct rescue_loss {
    uint64_t common; /* the offset up to which both WALs are equal; 0: they share nothing */
    uint64_t start;  /* the oldest offset that this node's WAL retains */
    uint64_t end;    /* the end of this node's WAL */
    uint64_t divergence_bytes_max; /* the size limit of divergence files; 0: none */
    const struct lineage *lineage; /* the primary's histories */
};
bool rescue_is_needed(enum rescue_scope scope, const struct rescue_loss *loss);

/* All zero at startup. */
struct rescue {
    struct lineage_part end; /* of the WAL, when the last snapshot was requested */
    bool is_running;
    bool is_saved;
    bool has_failed; /* the last finished attempt */
    int64_t retry_ms;
};

enum rescue_step {
    RESCUE_BEGIN, /* request a snapshot, and call rescue_finish() when it has ended */
    RESCUE_WAIT,
    RESCUE_DONE,
};
/* Advances the rescue of a WAL that ends at `end`. */
enum rescue_step rescue_advance(struct rescue *rescue, const struct lineage_part *end,
                                int64_t now_ms);
void rescue_finish(struct rescue *rescue, bool is_saved, int64_t now_ms);

#endif
