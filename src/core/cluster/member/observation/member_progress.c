/* Judges this node's disk, and a primary's replicas, by their progress. Heartbeats only prove that
 * a node's cluster thread runs.
 *
 * A primary whose disk hangs yields (member_yield.c). A stalled replica leaves the in-sync set if
 * the write quorum can do without it (member_sync.c).
 */
#include "core/cluster/member/common/member_core.h"
#include "core/cluster/member/observation/member_lag.h"
#include "core/cluster/member/observation/member_observation.h"

/* A link may reconnect so often within one write before repeated bytes count as a stall. */
#define RESTARTS_MAX 2

/* ---- this node ---- */

/* Whether some worker has not run for this long. */
static bool is_worker_blocked(const struct member *member, uint64_t duration_ms) {
    return member->now_ms >= member->replication.workers_ms + duration_ms;
}

void member_progress_judge_disk(struct member *member) {
    struct member_replication *replication = &member->replication;
    const struct disk_stall stall = replication->disk_stall;
    const uint64_t limit_ms = member->timing.stall_ms;
    /* After the process was suspended, its operations look old until their threads have run. */
    if (!member->disk->is_disk_stalled &&
        member->now_ms - member->woke_ms < member->timing.heartbeat_ms) {
        return;
    }
    /* A worker may wait for the disk indirectly, through a background thread. */
    member->disk->is_disk_hung = stall.blocking_ms >= limit_ms ||
                                 (stall.any_ms >= limit_ms && is_worker_blocked(member, limit_ms));
    const bool is_stalled =
        member->disk->is_disk_hung || stall.any_ms >= DISK_WATCH_BACKGROUND_FACTOR * limit_ms;
    if (is_stalled && !member->disk->is_disk_stalled) {
        member_say(member, MEMBER_WARNING,
                   "The disk is not responding: an operation has been pending for %llu ms. Check "
                   "the storage device.",
                   (unsigned long long)stall.any_ms);
    } else if (!is_stalled && member->disk->is_disk_stalled) {
        member_say(member, MEMBER_NOTICE, "The disk is responding again.");
    }
    member->disk->is_disk_stalled = is_stalled;
    if (is_stalled) {
        replication->disk = MEMBER_DISK_FAILS;
    }
}

bool member_disk_is_suspect(const struct member *member) {
    return member->replication.disk_stall.blocking_ms >= member->timing.stall_ms / 2;
}

bool member_disk_hangs(const struct member_node *node) {
    return (node->pulse.flags & MEMBER_PULSE_DISK_HANGS) != 0;
}

/* ---- the replicas of a primary ---- */

void member_replicas_note(struct member *member) {
    ASSERT(member->role == MEMBER_PRIMARY);
    const struct member_replication *replication = &member->replication;
    MEMBER_FOR_MATES(member, i) {
        member_node_at(member, i)->replica->is_follower = false;
    }
    for (size_t i = 0; i < replication->follower_count; i++) {
        struct member_node *node = member_node_find(member, &replication->followers[i].id);
        uint16_t place = map_find(member->state.map, replication->followers[i].id.bytes);
        if (node == NULL || place == MAP_NOBODY || !member_is_mate(member, place)) {
            continue;
        }
        uint64_t position = replication->followers[i].position;
        if (position != node->replica->position || position >= replication->position) {
            node->replica->moved_ms = member->now_ms;
        }
        node->replica->is_follower = true;
        node->replica->position = position;
    }
}

void member_replica_forget(const struct member *member, struct member_node *node) {
    *node->replica = (struct replica_peer){.moved_ms = member->now_ms};
}

void member_replica_left(struct member_node *node) {
    node->replica->is_follower = false;
    node->replica->progress = (struct member_progress){.owed = 0};
    node->replica->lag = (struct replica_lag){};
}

void member_replica_relinked(struct member_node *node) {
    node->replica->progress.partial_bytes = 0;
    node->replica->progress.restarts = 0;
}

/* Returns what the replica has reported on its replication link, or NULL if it has no link. After a
 * reconnect the old link may still be listed, so the one heard last counts. */
static const struct member_follower *report_of(const struct member *member,
                                               const struct member_node *node) {
    const struct member_follower *found = NULL;
    for (size_t i = 0; i < member->replication.follower_count; i++) {
        const struct member_follower *follower = &member->replication.followers[i];
        if (raft_id_equal(&follower->id, &node->id) &&
            (found == NULL || follower->heard_ms > found->heard_ms)) {
            found = follower;
        }
    }
    return found;
}

/* Restarts the timer of each offset that has advanced, or that has nothing to catch up with.
 * Receiving more of a large write counts as an advance. */
static void note_report(const struct member *member, struct member_progress *progress,
                        const struct member_follower *report) {
    progress->synced = report->synced;
    if (report->position != progress->written) {
        progress->written = report->position;
        progress->written_ms = member->now_ms;
        progress->partial_bytes = 0;
        progress->restarts = 0;
    }
    if (report->partial_bytes < progress->partial_bytes && progress->restarts < RESTARTS_MAX) {
        progress->partial_bytes = 0;
        progress->restarts++;
    }
    if (report->partial_bytes > progress->partial_bytes) {
        progress->partial_bytes = report->partial_bytes;
        progress->partial_ms = member->now_ms;
        progress->written_ms = member->now_ms;
    }
    if (report->applied != progress->applied || report->applied >= report->position) {
        progress->applied = report->applied;
        progress->applied_ms = member->now_ms;
    }
    if ((member->replication.awaits_sync ? report->synced : report->position) >= progress->owed) {
        progress->owed = 0;
    }
}

void member_progress_follow(struct member *member, struct member_node *node, bool is_heir) {
    const struct member_replication *replication = &member->replication;
    /* Replicas are not to blame while this primary may be unable to send them its WAL. They must
     * stay in sync, because one of them may have to take over. */
    const bool is_excused = replication->disk != MEMBER_DISK_WRITES ||
                            member_disk_is_suspect(member) ||
                            is_worker_blocked(member, member->timing.stall_ms / 2);
    struct member_progress *progress = &node->replica->progress;
    progress->is_heir = is_heir;
    if (is_heir && progress->owed == 0) {
        progress->owed = replication->awaited;
        progress->owed_ms = member->now_ms;
    }
    const struct member_follower *report = report_of(member, node);
    if (report != NULL) {
        note_report(member, progress, report);
    } else {
        progress->applied_ms = member->now_ms;
    }
    if (progress->written >= replication->position) {
        progress->written_ms = member->now_ms;
    }
    if (is_excused || progress->excused_ms == 0) {
        progress->excused_ms = member->now_ms;
    }
}

/* Returns the time since then for which the replica is responsible. */
static uint64_t blamed_ms(const struct member *member, const struct member_progress *progress,
                          uint64_t since_ms) {
    return member->now_ms - (since_ms > progress->excused_ms ? since_ms : progress->excused_ms);
}

/* A replica that logs without applying delays no write, and may just be running a long read. So it
 * gets as much time as a primary gets for one command. */
const char *member_stall_of(const struct member *member, const struct member_node *node) {
    const struct member_progress *progress = &node->replica->progress;
    const char *lag = member_lag_fault(member, node);
    if (lag != NULL) {
        return lag;
    }
    /* After this process was suspended, the replica's reports may still be unread. */
    if (progress->excused_ms == member->now_ms ||
        member->now_ms - member->woke_ms < 2 * member->timing.heartbeat_ms) {
        return NULL;
    }
    if (member_disk_hangs(node)) {
        return "its disk is not responding";
    }
    if (blamed_ms(member, progress, progress->written_ms) >= member->timing.stall_ms) {
        return "it has stopped acknowledging writes. Check its replication link";
    }
    if (progress->owed != 0 &&
        blamed_ms(member, progress, progress->owed_ms) >= member->timing.stall_ms) {
        return "it delays cross-shard transactions. Check its replication link and its disk";
    }
    if (blamed_ms(member, progress, progress->applied_ms) >= member->timing.hanging_ms) {
        return "it has stopped applying writes";
    }
    return NULL;
}
