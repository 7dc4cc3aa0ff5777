/* The log of a replica is changed as its primary's plan says: cut where the two part, or begun anew
 * elsewhere. What it held beyond is kept in files before that.
 *
 *   the log is synced and let go -> what is to be cut is saved -> a snapshot that holds any of it
 *   goes -> the log is cut, or removed -> it is opened again, in the primary's history
 *
 * With two sites, an earlier snapshot replaces that snapshot, and a remote node rewinds its data
 * before the log is opened (saving_rewind.c).
 *
 * A log that cannot be synced stays open, since its last frames may be in memory only: the change
 * fails, and is tried again. It is let go only if all of it is to be removed, and others have it.
 *
 * A replica that came from another shard does not save its log while the primary there has it. Nor
 * does a node whose shard has given all slots away, or a single server whose data is in a rescue
 * snapshot or that has none. A node with persistence off only finds out which slots have diverged.
 *
 * A crash in between is one of two things at the next start: a base with its log, shorter or not,
 * or a log without its base, which is put away, and all is copied again.
 */
#include "node/snapshot/saving_change.h"
#include "node/snapshot/saving_parts.h"

#include "base/hash/hash.h"
#include "base/io/clock.h"
#include "base/io/memory_disk.h"
#include "base/logger.h"
#include "base/memory.h"
#include "base/structures/distinct.h"
#include "core/commands/effect_codec.h"
#include "core/oplog/divergence.h"
#include "core/oplog/segments.h"
#include "node/snapshot/log_cut.h"
#include "node/snapshot/log_folder.h"
#include "node/snapshot/log_place.h"
#include "node/snapshot/replication.h"
#include "node/snapshot/saving_files.h"
#include "node/snapshot/saving_rescue.h"
#include "node/snapshot/sync_marker.h"
#include "node/worker/connection/gate.h"
#include "node/worker/state/cluster.h"
#include "node/worker/state/progress.h"
#include "node/worker/store/notes.h"
#include "node/worker/store/recording.h"

void saving_change_clear(struct saving_change *change) {
    memory_free(change->plan);
    buffer_free(&change->report);
    *change = (struct saving_change){.report = BUFFER_EMPTY};
}

void saving_change_set(struct saving_change *change, const struct message_plan *plan) {
    saving_change_clear(change);
    change->plan = memory_copy(plan, sizeof(*plan));
}

/* ---- what is cut off ---- */

/* Of what is kept: how much it is, and of which keys. */
struct loss {
    struct saving_change *change;
    struct distinct keys;
};

/* Counts the log records and keys of a saved record batch, and notes the slots that it touches. */
static bool frame_is_lost(void *context, const struct history *history,
                          const struct oplog_frame *frame) {
    struct loss *loss = context;
    struct saving_change *change = loss->change;
    struct span content = frame->content;
    struct effect_record record;
    (void)history;
    while (effect_read(&content, &record) == EFFECT_READ_DONE) {
        if (effect_is_of_record(record.effect.kind)) {
            slot_set_add(&change->touched, record.slot); /* A new image brings the right records. */
        }
        if (!effect_changes_data(record.effect.kind)) {
            continue;
        }
        change->effects++;
        if (record.slot == EFFECT_NODE_SLOT) {
            slot_set_fill(&change->touched);
        } else {
            slot_set_add(&change->touched, record.slot);
            distinct_add(&loss->keys, XXH3_64bits_withSeed(record.key.bytes, record.key.length,
                                                           record.database));
        }
    }
    return true;
}

/* Whether the frame has more than digests and published messages. One that cannot be read may.
 * Records count, because only frames that are kept name the slots that must be copied anew. */
static bool frame_changes_data(const struct oplog_frame *frame) {
    struct span content = frame->content;
    struct effect_record record;
    enum effect_read_status status;
    while ((status = effect_read(&content, &record)) == EFFECT_READ_DONE) {
        if (effect_changes_data(record.effect.kind) || effect_is_of_record(record.effect.kind)) {
            return true;
        }
    }
    return status != EFFECT_READ_END;
}

/* Whether divergent writes go into files. The WAL is detached while they are saved. */
static bool keeps_loss(struct saving *saving) {
    return saving->log_kind == SAVING_LOG_KEPT || saving_files_are_expected(saving);
}

/* Logs the number of divergent writes that were discarded, and clears that count. The divergence
 * metrics tell the operator to replay files, and these writes are in none. */
static void discard_loss(struct saving_change *change) {
    if (change->effects > 0) {
        log_warning("Discarded %llu log records that the primary does not have. They were not "
                    "saved, because appendonly and the save rules are off.",
                    (unsigned long long)change->effects);
    }
    change->effects = 0;
}

/* Writes a summary of the divergent writes to the server log. */
static void tell_loss(const struct saving *saving, const struct saving_change *change,
                      const struct divergence_saved *saved) {
    if (saved->report.length > 0) {
        log_warning("Divergence: %.*s", (int)saved->report.length, saved->report.bytes);
    }
    if (change->effects > 0) {
        log_warning("Divergence: this node had %llu log records for %s%llu keys in %u slots (%llu "
                    "bytes, starting at WAL offset %llu) that the primary does not have. They were "
                    "saved in the directory %s",
                    (unsigned long long)change->effects,
                    change->keys > DISTINCT_EXACT_MAX ? "about " : "",
                    (unsigned long long)change->keys, slot_set_count(&change->touched),
                    (unsigned long long)change->bytes, (unsigned long long)saved->from,
                    disk_name(&saving->home, SAVING_DIVERGENCE).text);
    }
    if (change->is_unlisted) {
        log_warning("Divergence: the append-only log no longer includes the point where this node "
                    "diverged from the primary. Older divergent writes cannot be listed, and a "
                    "full sync is required.");
    }
}

/* Where the segment begins in which the last snapshot ends. Older log is there for the undo
 * window. */
static uint64_t start_without_window(struct saving *saving) {
    struct segments segments = SEGMENTS_EMPTY;
    uint64_t start = 0;
    mutex_lock(&saving->mutex);
    const uint64_t needed = saving->step.kept_from;
    mutex_unlock(&saving->mutex);
    segments_read(&segments, saving->log_folder);
    for (size_t i = 0; i < segments.count && segments.found[i].name.first < needed; i++) {
        start = segments.found[i].name.first;
    }
    segments_free(&segments);
    return start;
}

/* Saves the WAL from the position on in divergence files. If the WAL has nothing in common with the
 * primary's, this omits the undo window, which may fill a large part of the disk. */
static bool save_loss(struct saving *saving, struct saving_change *change, uint64_t position) {
    const bool has_files = keeps_loss(saving);
    const struct disk_name name = disk_name(&saving->home, SAVING_DIVERGENCE);
    struct disk kept;
    const int error = has_files ? disk_make_inside(&kept, &saving->home, name.text) : 0;
    if (error != 0) {
        buffer_format(&change->report, "cannot open the directory %s: %s", name.text,
                      strerror(-error));
        return false;
    }
    const uint64_t from = position == 0 ? start_without_window(saving) : position;
    struct loss loss = {.change = change};
    struct divergence_plan plan = {
        .log = saving->log_folder,
        .kept = has_files ? &kept : nullptr,
        .position = log_cut_save_from(saving->log_folder, from),
        .bytes_max = (uint64_t)saving_options(saving)->divergence_size_max,
        .frame = frame_is_lost,
        .context = &loss,
        .changes_data = frame_changes_data,
    };
    struct divergence_saved saved;
    bool is_done = divergence_save(&plan, &saved) == OPLOG_DONE;
    if (is_done) {
        change->bytes = saved.bytes;
        const uint64_t keys = distinct_count(&loss.keys);
        change->keys = keys < change->effects ? keys : change->effects;
        change->is_unlisted = saved.from > position && saving->end > position;
        change->slots = change->is_unlisted ? SLOTS : slot_set_count(&change->touched);
        if (!has_files) {
            discard_loss(change);
        }
        tell_loss(saving, change, &saved);
    } else {
        buffer_append_span(&change->report, buffer_span(&saved.report));
    }
    distinct_free(&loss.keys);
    divergence_saved_free(&saved);
    if (has_files) {
        disk_close(&kept);
    }
    return is_done;
}

/* ---- the log ---- */

/* Under a stop, while no link appends: workers look at another log, or none. */
static void attach(struct saving *saving, struct oplog *log) {
    struct node *node = &saving->server->node;
    saving->links.lock(saving->links.context);
    node_state_writable(node)->log = log;
    replication_set_log(saving->server->replication, log);
    node_state_writable(node)->log_memory =
        log != NULL && saving->log_kind == SAVING_LOG_MEMORY ? saving->log_folder : NULL;
    node_state_writable(node)->log_gates = log != NULL && saving->log_kind == SAVING_LOG_KEPT;
    for (uint32_t i = 0; i < node->worker_count; i++) {
        gate_forget_position(node->workers[i]);
        recording_configure(node->workers[i]);
        loop_wake(node->workers[i]->loop);
    }
    saving->links.unlock(saving->links.context);
}

/* Gives the workers the log that was changed. */
static void attach_log(void *context) {
    struct saving *saving = context;
    struct oplog_figures figures;
    attach(saving, saving->log);
    oplog_figures_read(saving->log, &figures);
    notes_trust_map(&saving->server->node, figures.start == figures.end);
}

struct detaching {
    struct saving *saving;
    struct saving_change *change;
};

/* Whether the node has no data that only its log could bring back. Under a stop. */
static bool is_empty(const struct node *node) {
    return node->cluster != nullptr ? atomic_load(&node->cluster->is_drained)
                                    : !saving_rescue_has_data(node);
}

/* Checks what the node leaves behind. A former primary that was started again has another epoch,
 * and does not count: that primary may have lost the end of its log. Under a stop. */
static void check_former(void *context) {
    const struct detaching *detaching = context;
    const struct cluster *cluster = detaching->saving->server->node.cluster;
    struct saving_former *former = &detaching->change->former;
    if (cluster == NULL || map_primary_epoch(cluster->map, former->id) != former->epoch) {
        former->epoch = 0;
    }
    detaching->change->is_empty = is_empty(&detaching->saving->server->node);
}

static void detach_old_log(void *context) {
    const struct detaching *detaching = context;
    check_former(context);
    attach(detaching->saving, NULL);
}

static void let_go_of_log(struct saving *saving, struct saving_change *change) {
    saving->links.set_log(saving->links.context, &(struct served_log){.log = NULL});
    struct cutting_turn *turn = &saving->server->node.cutting_turn;
    cutting_turn_take(turn);
    struct detaching detaching = {.saving = saving, .change = change};
    stop_visit(&saving->server->node, detach_old_log, &detaching);
    cutting_turn_give(turn);
    saving->end = oplog_end_position(saving->log);
    int error = oplog_close(saving->log);
    saving->log = NULL;
    if (error != 0) {
        log_warning("The log was not whole on disk when the node switched to a new append-only "
                    "log, so the old one may lack the latest writes: %s",
                    strerror(-error));
    }
}

/* Opens the directory for a replica's first WAL, which is in memory with appendonly no. */
static bool open_folder(struct saving *saving, struct buffer *report) {
    if (saving->log_folder != NULL) {
        return true;
    }
    struct disk *folder = memory_alloc_zeroed(sizeof(*folder));
    if (!saving_options(saving)->appendonly) {
        memory_disk_open(folder);
        saving->log_kind = SAVING_LOG_MEMORY;
    } else {
        if (!saving_log_claim_home(saving, report) ||
            !log_folder_put_away(&saving->home, false, report)) {
            memory_free(folder);
            return false;
        }
        int error =
            disk_make_inside(folder, &saving->home, disk_name(&saving->home, SAVING_LOG).text);
        if (error != 0) {
            buffer_format(report, "cannot open the directory %s: %s",
                          disk_name(&saving->home, SAVING_LOG).text, strerror(-error));
            memory_free(folder);
            return false;
        }
        saving->log_kind = SAVING_LOG_KEPT;
        saving->absent_is_recorded = false;
    }
    saving->log_folder = folder;
    return true;
}

static bool open_log(struct saving *saving, const struct log_place *place, struct buffer *report) {
    bool is_memory = saving->log_kind == SAVING_LOG_MEMORY;
    struct oplog_plan plan = {
        .disk = saving->log_folder,
        .sync = is_memory ? OPLOG_SYNC_NO : saving_sync(saving_options(saving)),
        .direct = is_memory ? OPLOG_DIRECT_NO : saving_direct(saving_options(saving)),
        .segment_bytes = saving_log_segment_bytes(saving, saving->log_kind),
        .progress = progress_of_log,
        .context = &saving->server->node,
    };
    log_place_set(place, &plan);
    memcpy(plan.node_id, saving->node_id, sizeof(plan.node_id));
    int error = 0;
    saving->log = oplog_open(&plan, &error);
    if (saving->log == NULL) {
        buffer_format(report, "cannot open the append-only log: %s", strerror(-error));
        return false;
    }
    saving->history = place->origin.history;
    saving->end = place->begin;
    stop_visit(&saving->server->node, attach_log, saving);
    saving->links.set_log(saving->links.context, &(struct served_log){.log = saving->log,
                                                                      .folder = saving->log_folder,
                                                                      .is_memory = is_memory});
    return true;
}

/* ---- the change ---- */

/* From where on this log is not the primary's. */
static uint64_t part_from(const struct saving *saving, const struct lineage *own,
                          const struct message_plan *plan) {
    struct lineage_log one = {.lineage = own, .end = saving->end};
    struct lineage_log other = {.lineage = &plan->lineage, .end = plan->position};
    struct lineage_part common;
    return lineage_common(&one, &other, &common) ? common.position : 0;
}

/* Whether the new primary's log has no history in common with this node's log. */
static bool is_unrelated(const struct saving *saving, const struct lineage *own,
                         const struct message_plan *plan) {
    return plan->mode == PLAN_RESET && part_from(saving, own, plan) == 0;
}

/* The former primary lives, and the log has not changed since the replica left it. A drained
 * primary becomes a replica of another shard together with its own replicas. */
static bool former_has_all(const struct saving *saving, const struct lineage *own,
                           const struct saving_change *change) {
    const struct saving_former *former = &change->former;
    struct history history = lineage_current(own);
    const bool lives =
        former->epoch != 0 || (former->has_stepped_down && is_unrelated(saving, own, change->plan));
    return change->plan->mode == PLAN_RESET && lives && former->end.position == saving->end &&
           history_equal(&former->end.history, &history);
}

static bool primary_has_all(const struct saving *saving, const struct lineage *own,
                            const struct saving_change *change) {
    struct lineage_log log = {.lineage = own, .end = saving->end};
    return log_cut_replaces(change->plan, &log);
}

/* Puts the log on disk before replies that wait for that are let go. */
static bool sync_log(struct saving *saving, const struct lineage *own,
                     struct saving_change *change) {
    int error = saving->log_kind == SAVING_LOG_KEPT ? oplog_sync_wait(saving->log) : 0;
    saving->end = oplog_end_position(saving->log);
    if (error == 0 || primary_has_all(saving, own, change)) {
        return true;
    }
    struct detaching detaching = {.saving = saving, .change = change};
    stop_visit(&saving->server->node, check_former, &detaching);
    if (former_has_all(saving, own, change)) {
        return true;
    }
    buffer_format(&change->report, "cannot sync the append-only log: %s", strerror(-error));
    return false;
}

/* Whether log is cut off that belongs to no data any more. A drained node may have been a replica
 * of its new shard before. But a single server may be empty because of writes that its successor
 * lacks, such as a FLUSHALL. So may a node whose site was cut off during the drain. */
static bool has_nothing_to_lose(const struct saving *saving, const struct lineage *own,
                                const struct saving_change *change) {
    return change->is_empty && part_from(saving, own, change->plan) < saving->end &&
           ((saving->server->node.cluster != NULL && !change->is_remote) ||
            is_unrelated(saving, own, change->plan));
}

/* Keeps the writes that no other node has in divergence files. False: the log must not be cut. */
static bool save_what_is_lost(struct saving *saving, const struct lineage *own,
                              struct saving_change *change) {
    if (former_has_all(saving, own, change)) {
        log_notice("Not keeping a copy of the old append-only log because the former primary has "
                   "all of its records.");
        return true;
    }
    if (primary_has_all(saving, own, change)) {
        return true;
    }
    const struct lineage_part end = {.history = lineage_current(own), .position = saving->end};
    const bool is_rescued = saving->server->node.cluster == nullptr &&
                            is_unrelated(saving, own, change->plan) &&
                            saving_rescue_covers(saving, &end);
    if (is_rescued || has_nothing_to_lose(saving, own, change)) {
        slot_set_fill(&change->touched);
        return true;
    }
    return save_loss(saving, change, part_from(saving, own, change->plan));
}

/* Sets the lineage of the changed log. With two sites it includes the primary's earlier histories,
 * so that the nodes that follow a head can tell exactly where they diverged. */
static void take_lineage(struct saving *saving, const struct lineage *own,
                         const struct saving_change *change) {
    const struct message_plan *plan = change->plan;
    struct replication *replication = saving->server->replication;
    bool is_known = false;
    for (size_t i = 0; i < own->count; i++) {
        is_known = is_known || history_equal(&own->parts[i].history, &plan->history);
    }
    if (plan->mode == PLAN_CUT && is_known) {
        replication_lineage_cut(replication, &plan->history);
    } else if (change->has_sites) {
        struct lineage *lineage = memory_copy(&plan->lineage, sizeof(*lineage));
        lineage_cut(lineage, &plan->history);
        replication_lineage_set(replication, lineage);
        memory_free(lineage);
    } else {
        replication_lineage_begin(replication, &plan->history, plan->position);
    }
}

/* Cuts the WAL of a server outside a cluster. The sync marker exists from before the WAL is removed
 * until the next snapshot. Returns 0 or a negative errno. */
static int cut_with_marker(struct saving *saving, const struct log_cut_plan *plan,
                           struct log_cut *cut) {
    const bool is_full_sync = plan->primary->mode == PLAN_RESET;
    int error = is_full_sync ? saving_create_sync_marker(saving) : 0;
    error = error != 0 ? error : log_cut(plan, cut);
    cut->needs_base |= is_full_sync || atomic_load(&saving->has_sync_marker);
    if (error == 0 && cut->needs_base && !is_full_sync) {
        error = saving_create_sync_marker(saving);
    }
    if (cut->needs_base) {
        saving_note_sync_marker(saving);
    }
    return error;
}

/* Truncates or removes the closed log, and rewinds a remote node. Near the primary, copying the
 * touched slots is quicker than a replay. Returns 0 or a negative errno. */
static int truncate_log(struct saving *saving, struct saving_change *change, bool leaves_log,
                        uint64_t *base_end) {
    const struct log_cut_plan plan = {.primary = change->plan,
                                      .home = &saving->home,
                                      .snapshot = saving->start_name,
                                      .log = saving->log_folder,
                                      .removes_log = leaves_log,
                                      .is_memory = saving->log_kind == SAVING_LOG_MEMORY};
    const bool has_base = change->has_sites && !leaves_log && saving_rewind_prepare(saving, change);
    const bool uses_marker = change->has_sites && !plan.is_memory;
    struct log_cut cut = {.needs_base = false};
    int error = uses_marker && !has_base ? sync_marker_create(&saving->home) : 0;
    if (error == 0) {
        error = saving->server->node.cluster == nullptr && !plan.is_memory
                    ? cut_with_marker(saving, &plan, &cut)
                    : log_cut(&plan, &cut);
    }
    change->needs_base = cut.needs_base;
    *base_end = cut.base_end;
    if (error != 0 || cut.needs_base || !uses_marker) {
        return error;
    }
    error = sync_marker_remove(&saving->home);
    if (error == 0 && has_base && change->is_remote && !slot_set_is_empty(&change->touched)) {
        saving_rewind(saving, change);
    }
    return error;
}

/* Takes the steps at the top of this file. On failure, the change's report says why. */
static bool carry_out(struct saving *saving, struct saving_change *change,
                      const struct lineage *own, uint64_t *base_end) {
    const struct message_plan *plan = change->plan;
    struct log_place place;
    if (!log_place_planned(plan, &place)) {
        buffer_append_string(&change->report, "the primary sent an invalid sync plan");
        return false;
    }
    struct log_place old = {.is_continued = true};
    bool had_log = saving->log != NULL;
    if (had_log) {
        old.origin = oplog_origin(saving->log);
        if (!sync_log(saving, own, change)) {
            return false;
        }
        let_go_of_log(saving, change);
    }
    old.begin = saving->end;
    bool is_ready = open_folder(saving, &change->report) && save_what_is_lost(saving, own, change);
    int status = 0;
    const bool leaves_log =
        is_unrelated(saving, own, plan) || has_nothing_to_lose(saving, own, change);
    if (is_ready && had_log && leaves_log) {
        saving_undo_keep_former(saving);
    }
    if (is_ready) {
        status = truncate_log(saving, change, leaves_log, base_end);
        if (plan->mode != PLAN_CUT || change->needs_base) { /* A full sync follows. */
            saving->undo.began_ms = clock_wall_ms();
        }
    }
    if (status != 0) {
        buffer_format(&change->report, "cannot truncate the append-only log: %s",
                      strerror(-status));
    }
    if (status == 0 && is_ready) {
        take_lineage(saving, own, change);
        return open_log(saving, &place, &change->report);
    }
    /* As it was: the link begins again. */
    if (had_log && !is_ready) {
        open_log(saving, &old, &change->report);
    }
    return false;
}

bool saving_change_log(struct saving *saving, struct saving_change *change, uint64_t *base_end) {
    struct lineage *own = memory_alloc_zeroed(sizeof(*own));
    uint64_t changes = 0;
    if (saving->log != NULL) {
        replication_lineage_read(saving->server->replication, own, &changes);
    }
    change->is_done = carry_out(saving, change, own, base_end);
    if (change->is_done && change->is_unlisted) {
        slot_set_fill(&change->touched);
    }
    memory_free(own);
    return change->is_done;
}
