/* Proves that the WALs which a replay has read cover every owner of a slot since the divergence.
 *
 * The proof uses transfer notes (core/commands/note.h) and no clock. It starts at the current
 * owner, and goes back from each arrival to the matching departure in another WAL, until it reaches
 * the divergence. A WAL is read to its end, so it has every write after an arrival that it shows.
 *
 * The proof fails if an owner has left the cluster or trimmed its WAL. It also fails if a note was
 * never written, because of a failover at that instant or an earlier version.
 *
 * Lifecycle: zero it; diverged_owners_add() in the order of each WAL; diverged_owners_free(). Pure.
 */
#ifndef TARN_TOOLS_DIVERGED_OWNERS_H
#define TARN_TOOLS_DIVERGED_OWNERS_H

#include "core/commands/note.h"
#include "tools/diverged_changes.h"

struct diverged_owners {
    struct buffer events[SLOTS];
};

/* Records a transfer of these slots. `source` is NULL for the divergence files. */
void diverged_owners_add(struct diverged_owners *owners, const struct diverged_source *source,
                         const struct note_transfer *transfer, const struct slot_set *slots);
/* Whether the WAL shows that its shard began to import the slot, and does not own it yet. */
bool diverged_owners_is_importer(const struct diverged_owners *owners,
                                 const struct diverged_source *source, uint16_t slot);
/* Whether the chain of owners from the divergence to this shard is complete. If so, `exits` is how
 * often the slot left a shard other than the diverged one along that chain. */
bool diverged_owners_are_known(const struct diverged_owners *owners,
                               const struct diverged_source *source, uint16_t slot,
                               uint32_t *exits);
void diverged_owners_free(struct diverged_owners *owners);

#endif
