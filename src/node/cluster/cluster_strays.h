/* Protects stray keys from atomic migrations. Stray keys belong to another shard's slot, but exist
 * only in this shard, after an abandoned key-by-key import or a manual change of the slot's owner.
 * Once an atomic migration has begun, all keys outside the slot's owner are hidden and deleted as
 * copies (node/worker/slots/moved_slots.h). A primary therefore first saves stray keys to a
 * divergence file. This rescue runs in the background, and is retried until it succeeds.
 *
 * Invariants
 *  1. A slot is in cluster.unsaved while its keys may be stray, on replicas too. No migration
 *     deletes the keys of such a slot.
 *  2. Keys count as copies only if a migration in the topology accounts for them. This protects the
 *     keys of a node that was down.
 *  3. A node with stray keys keeps a marker file. After a restart with the marker, no keys count as
 *     copies, because a target could not tell its stray keys from a partial import.
 *
 * In doubt, a copy is treated as stray keys. It is then saved, raises the alert, and is served if
 * the slot is assigned to this shard manually before the rescue ends.
 *
 * Thread: under a stop, unless a function says otherwise.
 */
#ifndef TARN_CLUSTER_CLUSTER_STRAYS_H
#define TARN_CLUSTER_CLUSTER_STRAYS_H

#include "core/store/slot_set.h"
#include "node/worker/state/stop.h"

#include <stdatomic.h>

struct cluster_seat;

struct cluster_strays {
    /* As of the previous call of cluster_strays_follow(). */
    struct slot_set ours; /* the shard's slots */
    uint64_t index;       /* of the topology */
    bool blocks_import;   /* a migration to this shard waited for the rescue */

    /* These stay set until a call finds the data complete, because the keys that arrive during a
     * sync must also be checked after a promotion. */
    bool was_replica;
    bool was_out_of_sync;

    struct slot_set rescuing; /* the slots that the running rescue saves */
    int64_t pause_us;         /* before the next attempt after a failure; 0 after a success */
    /* When the running rescue or the pause may end, on the monotonic clock; 0: there is neither. */
    atomic_int_least64_t due_us;
    atomic_bool needs_mark; /* the cluster thread keeps the marker file while this is set */
    atomic_bool is_visiting;
    struct visit visit;
};

/* Restores the state of a node that has the marker file. Called before the first topology. */
void cluster_strays_restore(struct cluster_seat *seat);
/* Updates cluster.unsaved after a change of the topology or the role, and starts a rescue if one is
 * needed. `ours` has the shard's slots. Called before moved_slots_follow() hides any slot. */
void cluster_strays_follow(struct cluster_seat *seat, const struct slot_set *ours);
/* Called when the set of sharded databases has changed. Stray keys may now belong to other slots,
 * so a node that may have any suspects all slots. */
void cluster_strays_regroup(struct cluster_seat *seat);
/* Whether the node has unsaved stray keys, visible or hidden. A primary must then not become a
 * replica or be reset. Visible keys of unassigned slots are not stray, so a replica can still be
 * reset after it or its primary has left the cluster. */
bool cluster_strays_remain(const struct cluster_seat *seat);
/* Counts the saved keys of one slot as a divergence, which raises the operator's alert. */
void cluster_strays_report(const struct cluster_seat *seat, uint64_t keys);
/* Completes a rescue that has ended, or retries a failed one. On the cluster thread. */
void cluster_strays_step(struct cluster_seat *seat);

#endif
