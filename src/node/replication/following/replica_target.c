/* What a replica's follower tells: to the log, to the workers, to the saving thread. With the
 * replica's mutex, on the replicator's thread. */
#include "node/replication/feeding/anti_entropy.h"
#include "node/replication/feeding/replica_links.h"
#include "node/replication/following/replica.h"
#include "node/snapshot/saving.h"
#include "node/snapshot/saving_rescue.h"

#include "base/logger.h"
#include "node/snapshot/replication.h"
#include "node/worker/slots/applying.h"
#include "node/worker/state/node.h"

static struct node *node_of(void *context) {
    return &((struct replica *)context)->server->node;
}

static void target_log(void *context, struct follower_log *log) {
    struct replica *replica = context;
    uint64_t changes = 0;
    const struct oplog *oplog = node_state(node_of(context))->log;
    if (oplog != NULL) {
        replication_lineage_read(replica->server->replication, &log->lineage, &changes);
        log->end = oplog_end_position(oplog);
    }
}

/* Outside a cluster, only a full sync from an unrelated history needs a rescue snapshot. */
static bool accept_outside_cluster(struct replica *replica, struct saving *saving,
                                   bool is_unrelated, struct buffer *report) {
    const struct node *node = node_of(replica);
    const struct oplog *log = node_state(node)->log;
    struct lineage_part own = replica_data_stamp(replica);
    bool has_data = !node_has_flag(node, NODE_IS_INCOMPLETE);
    if (log == nullptr) {
        has_data = has_data && replica->began_with_data;
    } else {
        own.history = replication_history(replica->server->replication);
        own.position = oplog_end_position(log);
        has_data = has_data && own.position > 0 && (replica_signs(replica) & REPLICA_WHOLE) != 0;
    }
    return saving_rescue_permits_sync(saving, is_unrelated && has_data ? &own : nullptr, report);
}

/* Rejects the plan while a rescue snapshot is missing. An unfinished sync cannot be saved. */
static bool target_accept(void *context, const struct message_plan *plan, uint64_t common,
                          struct buffer *report) {
    struct replica *replica = context;
    struct saving *saving = atomic_load(&replica->server->saving);
    struct oplog *log = node_state(node_of(context))->log;
    if (saving != nullptr && node_of(context)->cluster == nullptr) {
        return accept_outside_cluster(replica, saving, plan->mode == PLAN_RESET && common == 0,
                                      report);
    }
    if (saving == NULL || log == NULL || (replica_signs(replica) & REPLICA_WHOLE) == 0) {
        return true;
    }
    struct oplog_figures figures;
    oplog_figures_read(log, &figures);
    const struct rescue_loss loss = {
        .common = common,
        .start = figures.start,
        .end = oplog_end_position(log),
        .lineage = &plan->lineage,
    };
    return saving_rescue_permits(saving, atomic_load(&replica->rescue_scope), loss, report);
}

/* Hands the plan to the saving thread. */
static enum follower_change change_begin(struct replica *replica, const struct message_plan *plan,
                                         struct buffer *report) {
    struct saving *saving = atomic_load(&replica->server->saving);
    if (saving == NULL) {
        buffer_append_string(report, "the node is shutting down");
        return FOLLOWER_CHANGE_FAILED;
    }
    saving_change_set(&replica->change, plan);
    replica->change.former = replica->former;
    replica->change.has_sites = atomic_load(&replica->has_sites);
    replica->change.is_remote = atomic_load(&replica->is_remote);
    applying_set_remote(node_state(node_of(replica))->applying, atomic_load(&replica->is_remote));
    replica_copy_change(&replica->copy);
    saving_request_change(saving, &replica->change);
    return FOLLOWER_CHANGE_LATER;
}

static enum follower_change target_cut(void *context, const struct message_plan *plan,
                                       struct slot_set *touched, struct buffer *report) {
    struct replica *replica = context;
    (void)touched;
    log_notice("Truncating the append-only log at offset %llu because the primary does not have "
               "the later writes.",
               (unsigned long long)plan->position);
    return change_begin(replica, plan, report);
}

static enum follower_change target_reset(void *context, const struct message_plan *plan,
                                         struct buffer *report) {
    struct replica *replica = context;
    bool is_full = plan->mode == PLAN_RESET;
    replica->full_syncs += is_full;
    log_notice("%s resync from MASTER, starting at WAL offset %llu",
               is_full ? "Full" : "Partial (changed slots only)",
               (unsigned long long)plan->position);
    return change_begin(replica, plan, report);
}

static void target_await(void *context, const struct slot_set *slots) {
    struct replica *replica = context;
    struct saving *saving = atomic_load(&replica->server->saving);
    log_notice("MASTER <-> REPLICA sync: receiving %u slots", slot_set_count(slots));
    replica_copy_await(&replica->copy);
    if (saving != NULL) {
        saving_give_up(saving);
    }
    atomic_store(&replica->is_untouched, false);
    node_set_flag(node_of(context), NODE_IS_INCOMPLETE, true);
    replica_links_close_all(replica->server->replicator->replica_links,
                            "this node is resyncing from its own primary");
    applying_set_remote(node_state(node_of(replica))->applying, atomic_load(&replica->is_remote));
    applying_await(node_state(node_of(context))->applying, slots);
}

static bool target_heal(void *context, const struct slot_set *slots, bool is_outvoted) {
    return replica_heal_begin(context, slots, is_outvoted);
}

static void target_fetch(void *context, const struct message_fetch *fetch) {
    const struct replica *replica = context;
    anti_entropy_fetch(replica->server->replicator->anti_entropy, fetch);
}

static bool target_image(void *context, struct span chunk, struct buffer *report) {
    (void)report;
    struct replica *replica = context;
    if (replica_heal_awaits(replica) && !replica_heal_keep(replica, chunk)) {
        /* Too much to be kept: the slot is missing until all of it is here. */
        struct slot_set slots = {{0}};
        struct buffer kept = BUFFER_EMPTY;
        slot_set_add(&slots, replica_heal_give_up(replica, &kept));
        slot_set_add_all(&replica->slots->missing, &slots);
        target_await(replica, &slots);
        applying_image(node_state(node_of(context))->applying, buffer_span(&kept));
        buffer_free(&kept);
    }
    if (!replica_heal_awaits(replica)) {
        applying_image(node_state(node_of(context))->applying, chunk);
    }
    return true;
}

static bool target_slot(void *context, const struct message_slot *slot, struct buffer *report) {
    (void)report;
    struct replica *replica = context;
    if (replica_heal_awaits(replica)) {
        replica_heal_whole(replica, slot);
        return true;
    }
    applying_slot(node_state(node_of(context))->applying, slot->slot, slot->position);
    return true;
}

static bool target_complete(void *context, struct buffer *report) {
    (void)report;
    struct replica *replica = context;
    if (replica_heal_is_on(replica)) {
        const struct oplog *log = node_state(node_of(context))->log;
        replica_heal_step(replica, log == NULL ? 0 : oplog_end_position(log));
        return true;
    }
    replica_copy_complete(&replica->copy, applying_mark(node_state(node_of(context))->applying),
                          replica->slots);
    return true;
}

static bool target_turn(void *context, const struct message_turn *turn, struct buffer *report) {
    struct replica *replica = context;
    struct history_origin origin = {
        .history = turn->history, .parent = turn->parent, .begin = turn->position};
    struct oplog *log = node_state(node_of(context))->log;
    if (log == NULL || oplog_turn(log, &origin) != OPLOG_RECEIVED) {
        buffer_append_string(
            report,
            "the primary sent a replication history that does not continue this replica's history");
        return false;
    }
    replication_lineage_turn(replica->server->replication, &origin.history, origin.begin);
    return true;
}

static bool target_frame(void *context, const struct message_frame *frame, struct buffer *report) {
    struct node *node = node_of(context);
    const struct node_state *state = node_state(node);
    if (state->log == NULL || oplog_end_position(state->log) != frame->position) {
        buffer_format(
            report,
            "the record batch at offset %llu does not start at the end of this replica's WAL",
            (unsigned long long)frame->position);
        return false;
    }
    if (!applying_frame(state->applying, frame, report)) {
        return false;
    }
    struct oplog_batch batch = OPLOG_BATCH_EMPTY;
    buffer_append_span(&batch.bytes, frame->part);
    struct oplog_received_frame received = {.position = frame->position, .time_ms = frame->time_ms};
    enum oplog_received answer = replica_append(context, &received, &batch);
    ASSERT(answer == OPLOG_RECEIVED);
    oplog_batch_free(&batch);
    replica_heal_step(context, oplog_end_position(state->log));
    return true;
}

const struct follower_target replica_target = {
    .log = target_log,
    .accept = target_accept,
    .cut = target_cut,
    .reset = target_reset,
    .await = target_await,
    .heal = target_heal,
    .fetch = target_fetch,
    .image = target_image,
    .slot = target_slot,
    .complete = target_complete,
    .turn = target_turn,
    .frame = target_frame,
};
