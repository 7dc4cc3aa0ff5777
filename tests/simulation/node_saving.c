#include "tests/simulation/node_world.h"

#include "base/io/memory_disk.h"
#include "base/memory.h"
#include "core/oplog/divergence.h"
#include "core/snapshot/snapshot_store.h"
#include "node/config/data_folder.h"
#include "node/snapshot/log_cut.h"
#include "node/snapshot/log_folder.h"
#include "node/snapshot/sync_marker.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>

#define CUT_STEP 200 /* bytes */
#define SMALL_DISK_SEGMENT_BYTES ((uint64_t)64 * 1024)

static bool is_replica(const struct node *node) {
    return node->follows != WORLD_NOBODY;
}

struct replica_copy_progress node_progress(const struct node *node) {
    return (struct replica_copy_progress){
        .lacks_slots = !slot_set_is_empty(&node->slots.missing),
        .has_passed = true,
        .applied = node_place(node).position,
    };
}

bool node_is_whole(const struct node *node) {
    struct replica_copy_progress progress = node_progress(node);
    return !is_replica(node) || replica_copy_is_whole(&node->copy, &progress);
}

struct follower_progress node_report(const struct node *node) {
    struct replica_copy_progress progress = node_progress(node);
    if (node->oplog == NULL) {
        return replica_copy_report(&node->copy, &progress, NULL);
    }
    struct replica_copy_log log = {
        .is_kept = node->log_kind == SAVING_LOG_KEPT,
        .written = oplog_written_position(node->oplog),
        .synced = oplog_synced_position(node->oplog),
    };
    return replica_copy_report(&node->copy, &progress, &log);
}

/* CONFIG SET appendonly no has been answered. */
static bool is_switched_off(const struct node *node) {
    const struct saving_step *step = &node->step;
    bool is_asked = step->running == SAVING_LOG_OFF;
    for (uint32_t i = 0; i < step->queued; i++) {
        is_asked = is_asked || step->queue[i] == SAVING_LOG_OFF;
    }
    return is_asked;
}

void node_promise(struct node *node) {
    struct lineage_part place = node_place(node);
    bool is_promised = node->is_up && node->oplog != NULL && node->log_kind == SAVING_LOG_KEPT &&
                       !is_switched_off(node);
    struct follower_progress report = node_report(node);
    bool is_answered = node->follows == WORLD_NOBODY && node->has_written;
    if (is_promised && is_answered) {
        place.position = oplog_written_position(node->oplog);
        node->written = place;
        place.position = oplog_synced_position(node->oplog);
        node->synced = place;
    } else if (is_promised && (report.written > 0 || !node->copy.needs_base)) {
        place.position = report.written;
        node->written = place;
        place.position = report.synced;
        node->synced = place;
    }
}

/* ---- the log ---- */

static void no_progress(void *context) {
    (void)context;
}

bool node_log_open(struct node *node, const struct log_place *place) {
    struct oplog_plan plan = {
        .disk = node->log_folder,
        .sync = OPLOG_SYNC_EVERYSEC,
        .segment_bytes = 1000 + world_below(node->world, 10000),
        .progress = no_progress,
        .is_stepwise = true,
    };
    if (node->world->has_small_disks) {
        plan.segment_bytes = SMALL_DISK_SEGMENT_BYTES;
    }
    log_place_set(place, &plan);
    int error = 0;
    node->oplog = oplog_open(&plan, &error);
    return node->oplog != NULL;
}

static void folder_close(struct node *node, struct disk *folder, enum saving_log_kind kind) {
    if (kind == SAVING_LOG_MEMORY) {
        memory_disk_close(folder);
    } else {
        disk_close(folder);
    }
    memory_free(folder);
    if (kind == SAVING_LOG_OF_SNAPSHOT) {
        log_folder_remove(&node->place, SAVING_LOG_TEMPORARY, &node->world->report);
    }
}

/* The log that is on is closed; what it held is where the data stands. */
static void log_close(struct node *node) {
    struct lineage_part place = node_place(node);
    node_undo_end(node);
    node->before = (struct log_before){.origin = oplog_origin(node->oplog), .end = place.position};
    oplog_close(node->oplog);
    node->oplog = NULL;
}

static void lineage_go_on(struct node *node, const struct log_place *place, bool has_before) {
    if (!place->is_continued) {
        node->lineage.count = has_before ? node->lineage.count : 0;
        lineage_add(&node->lineage, &place->origin.history, place->begin);
        world_note(node, &place->origin.history, place->begin);
    }
}

static bool log_begin(struct node *node, enum saving_log_kind kind) {
    struct world *world = node->world;
    struct disk *folder = memory_alloc_zeroed(sizeof(*folder));
    if (kind == SAVING_LOG_MEMORY) {
        memory_disk_open(folder);
    } else if (!log_folder_begin(&node->place, SAVING_LOG_TEMPORARY, folder, &world->report)) {
        memory_free(folder);
        return false;
    }
    struct lineage_part from = node_place(node);
    struct log_before before = node->before;
    if (node->oplog != NULL) {
        before = (struct log_before){
            .has_log = true, .origin = oplog_origin(node->oplog), .end = from.position};
    }
    struct log_place place = log_place_next(&before, is_replica(node));
    if (!place.is_continued) {
        world_branch(world, &place.origin.history, &from);
    }
    struct oplog *old = node->oplog;
    struct disk *old_folder = node->log_folder;
    enum saving_log_kind old_kind = node->log_kind;
    node->log_folder = folder;
    if (!node_log_open(node, &place)) {
        node->oplog = old;
        node->log_folder = old_folder;
        folder_close(node, folder, kind);
        return false;
    }
    node_links_close(node);
    node_undo_end(node);
    node_window_cut(node);
    node->log_kind = kind;
    lineage_go_on(node, &place, before.has_log);
    if (old != NULL) {
        oplog_close(old);
    }
    if (old_folder != NULL) {
        folder_close(node, old_folder, old_kind);
    }
    return true;
}

static void log_end(struct node *node, enum saving_log_kind next) {
    if (next == SAVING_LOG_MEMORY && log_begin(node, next)) {
        return;
    }
    node_links_close(node);
    node_window_cut(node);
    log_close(node);
    folder_close(node, node->log_folder, node->log_kind);
    node->log_folder = NULL;
    node->lineage.count = 0; /* What changes from now on is in no history. */
}

static void log_trim(struct node *node, bool syncs) {
    if (node->oplog == NULL || node->log_kind == SAVING_LOG_OF_SNAPSHOT) {
        return;
    }
    if (syncs) {
        oplog_sync_wait(node->oplog);
    }
    struct retention retention = {
        .end = oplog_written_position(node->oplog),
        .snapshot =
            node->log_kind == SAVING_LOG_KEPT ? node->step.kept_from : (uint64_t)RETENTION_NOBODY,
        .connected = RETENTION_NOBODY,
        .absent = RETENTION_NOBODY,
    };
    for (size_t i = 0; i < WORLD_NODES; i++) {
        const struct node *replica = &node->world->nodes[i];
        if (replica->feed != NULL && replica->follows == node->number) {
            uint64_t needs = feed_needs(replica->feed);
            retention.connected = needs < retention.connected ? needs : retention.connected;
        }
    }
    struct oplog_segment *segments = oplog_segments(node->oplog, &retention.segments_count);
    retention.segments = segments;
    oplog_trim(node->oplog, node->log_kind == SAVING_LOG_KEPT ? node_window_fit(node, &retention)
                                                              : retention_position(&retention));
    memory_free(segments);
}

static bool log_keep(struct node *node, struct saving_outcome *outcome) {
    struct disk home;
    bool is_at_home = strcmp(node->saved_dir, node->start_dir) == 0;
    if (disk_open_inside(&home, &node->place, ".") != 0) {
        return false;
    }
    enum log_folder_kept kept =
        log_folder_keep(&node->place, SAVING_LOG_TEMPORARY, is_at_home, &node->world->report);
    if (kept != LOG_FOLDER_KEPT) {
        disk_close(&home);
        outcome->leaves_log = kept == LOG_FOLDER_LEFT && is_at_home;
        return false;
    }
    disk_close(&node->home);
    node->home = home;
    node->log_kind = SAVING_LOG_KEPT;
    memcpy(node->start_dir, node->saved_dir, sizeof(node->start_dir));
    node->last.is_for_start = true;
    node_window_based(node);
    node->saved =
        (struct lineage_part){.history = node->taking.history, .position = node->last.end};
    return true;
}

/* ---- a replica's log is changed ---- */

static bool change_folder(struct node *node) {
    if (node->log_folder != NULL) {
        return true;
    }
    struct disk *folder = memory_alloc_zeroed(sizeof(*folder));
    node->log_kind = node->appendonly ? SAVING_LOG_KEPT : SAVING_LOG_MEMORY;
    if (!node->appendonly) {
        memory_disk_open(folder);
    } else if (!log_folder_put_away(&node->home, false, &node->world->report) ||
               disk_make_inside(folder, &node->home, SAVING_LOG) != 0) {
        memory_free(folder);
        return false;
    }
    node->log_folder = folder;
    return true;
}

static bool change_save(struct node *node) {
    struct lineage_log own = {.lineage = &node->lineage, .end = node->before.end};
    struct lineage_log other = {.lineage = &node->change->lineage, .end = node->change->position};
    struct lineage_part common = {.position = 0};
    struct disk kept;
    lineage_common(&own, &other, &common);
    if (disk_make_inside(&kept, &node->home, SAVING_DIVERGENCE) != 0) {
        return false;
    }
    struct divergence_plan plan = {.log = node->log_folder,
                                   .kept = &kept,
                                   .position =
                                       log_cut_save_from(node->log_folder, common.position)};
    struct divergence_saved saved;
    bool is_done = divergence_save(&plan, &saved) == OPLOG_DONE;
    slot_set_clear(&node->touched);
    for (int i = 0; i < WORLD_TAGS && node->before.end > common.position; i++) {
        slot_set_add(&node->touched, node->world->slots[i]);
    }
    divergence_saved_free(&saved);
    disk_close(&kept);
    return is_done;
}

static void change_lineage(struct node *node) {
    const struct message_plan *plan = node->change;
    size_t i = 0;
    while (i < node->lineage.count &&
           !history_equal(&node->lineage.parts[i].history, &plan->history)) {
        i++;
    }
    if (plan->mode == PLAN_CUT && i < node->lineage.count) {
        lineage_cut(&node->lineage, &plan->history);
    } else {
        node->lineage.count = 0;
        lineage_add(&node->lineage, &plan->history, plan->position);
    }
}

static bool change_log(struct node *node, struct saving_outcome *outcome) {
    struct log_place place;
    struct log_cut cut = {.needs_base = true};
    struct world *world = node->world;
    bool had_log = node->oplog != NULL;
    if (!world_check(world, log_place_planned(node->change, &place), "a plan makes sense")) {
        return false;
    }
    struct lineage_log own = {.lineage = &node->lineage, .end = node_place(node).position};
    bool is_replaced = log_cut_replaces(node->change, &own);
    slot_set_clear(&node->touched);
    if (had_log && oplog_sync_wait(node->oplog) != 0 && !is_replaced) {
        node_changed(node, false, false);
        return false;
    }
    node->written = node->synced = node->saved = (struct lineage_part){.position = 0};
    node_window_cut(node);
    node_links_close(node);
    if (had_log) {
        log_close(node);
    }
    bool is_ready = change_folder(node) && (is_replaced || change_save(node));
    /* The first node stands for a cluster without sites. */
    const bool has_sites = is_ready && node->number > 0 && node->change->mode == PLAN_CUT &&
                           node->log_kind == SAVING_LOG_KEPT;
    const bool rewinds = has_sites && node_rewind_prepare(node);
    bool is_done = is_ready && (!has_sites || rewinds || sync_marker_create(&node->home) == 0) &&
                   log_cut(&(struct log_cut_plan){.primary = node->change,
                                                  .home = &node->home,
                                                  .snapshot = node->name,
                                                  .log = node->log_folder,
                                                  .is_memory = node->log_kind == SAVING_LOG_MEMORY},
                           &cut) == 0;
    if (is_done && rewinds && !cut.needs_base && !slot_set_is_empty(&node->touched)) {
        node_rewind(node);
    }
    if (is_done) {
        change_lineage(node);
        is_done = node_log_open(node, &place);
    } else if (had_log && !is_ready) {
        node_log_open(node, &(struct log_place){.origin = node->before.origin,
                                                .begin = node->before.end,
                                                .is_continued = true});
    }
    world->cuts += is_done;
    outcome->base_end = cut.base_end;
    outcome->end = node->change->position;
    outcome->leaves_log = node->oplog == NULL && node->log_kind == SAVING_LOG_KEPT;
    node_changed(node, is_done, cut.needs_base);
    return is_done;
}

/* ---- snapshots ---- */

static uint64_t cut_position(void *context) {
    return node_place(context).position;
}

static void cut_chunk(void *context, struct image_chunk *chunk) {
    struct taking *taking = &((struct node *)context)->taking;
    if (taking->error == 0) {
        taking->error = snapshot_write_chunk(taking->writer, chunk, &taking->room);
    }
    image_chunk_free(chunk);
}

static void cut_slot_done(void *context, uint16_t slot, uint64_t position, uint64_t keys) {
    struct taking *taking = &((struct node *)context)->taking;
    snapshot_writer_slot(taking->writer, slot, position, keys);
}

static void temporary_name(const struct node *node, char name[WORLD_NAME_BYTES]) {
    snprintf(name, WORLD_NAME_BYTES, "temp-%zu", node->number);
}

static void taking_begin(struct node *node) {
    struct taking *taking = &node->taking;
    char name[WORLD_NAME_BYTES];
    struct lineage_part place = node_place(node);
    temporary_name(node, name);
    taking->history = place.history;
    taking->begin = place.position;
    taking->error = 0;
    /* Its log is where dir was before. */
    if (node->action.job != SAVING_REWRITE && strcmp(node->saved_dir, node->dir) != 0) {
        taking->error = -EAGAIN;
        return;
    }
    struct snapshot_writer_plan plan = {
        .disk = node->place,
        .name = name,
        .header = {.history = place.history,
                   .begin = place.position,
                   .databases = 1,
                   .is_shared = node->log_kind == SAVING_LOG_MEMORY},
        .is_compressed = node->world->has_small_disks,
        .report = &node->world->report,
    };
    taking->writer = snapshot_writer_new(&plan, &taking->error);
    if (taking->writer != NULL) {
        taking->cut = cut_new(&(struct cut_plan){
            .store = node->store,
            .target = {.context = node,
                       .position = cut_position,
                       .chunk = cut_chunk,
                       .slot_done = cut_slot_done},
            .slot_count = SLOTS,
            .step_bytes = CUT_STEP,
        });
    }
}

static void taking_end(struct node *node) {
    struct taking *taking = &node->taking;
    if (taking->cut != NULL) {
        cut_free(taking->cut);
        taking->cut = NULL;
    }
    if (taking->writer != NULL) {
        snapshot_writer_abandon(taking->writer);
        taking->writer = NULL;
    }
    buffer_free(&taking->room);
}

/* All images are there: the log's tail, and the end. */
static int taking_finish(struct node *node, const char *name) {
    struct taking *taking = &node->taking;
    struct lineage_part end = node_place(node);
    if (!history_equal(&end.history, &taking->history)) {
        return -EAGAIN;
    }
    while (oplog_error(node->oplog) == 0 && oplog_written_position(node->oplog) < end.position &&
           oplog_step_write(node->oplog)) {
    }
    if (oplog_written_position(node->oplog) < end.position) {
        return -EIO;
    }
    struct snapshot_tail tail = {.log = node->log_folder,
                                 .begin = taking->begin,
                                 .end = end.position,
                                 .report = &node->world->report};
    int error = snapshot_write_tail(taking->writer, &tail);
    if (error != 0) {
        return error;
    }
    struct snapshot_finish finish = {
        .name = name, .end = end.position, .end_ms = node->world->now_ms};
    error = log_settle(node->oplog);
    if (error != 0) {
        return error;
    }
    node->last.end = end.position;
    if (name == node->name && strcmp(node->saved_dir, node->start_dir) == 0) {
        node_window_keep(node);
    }
    error = snapshot_writer_finish(taking->writer, &finish);
    taking->writer = NULL;
    return error;
}

/* False: it goes on. */
static bool taking_step(struct node *node, struct saving_outcome *outcome) {
    struct taking *taking = &node->taking;
    struct cut_work work = {0};
    if (taking->error == 0 && cut_step(taking->cut, &work)) {
        cut_free(taking->cut);
        taking->cut = NULL;
    }
    if (taking->error == 0 && saving_step_gives_up(&node->step)) {
        taking->error = -ECANCELED;
    }
    if (taking->error == 0 && taking->cut != NULL) {
        return false;
    }
    bool is_copy = node->action.job == SAVING_COPY;
    if (taking->error == 0) {
        taking->error = taking_finish(node, is_copy ? "temp-copy" : node->name);
    }
    taking_end(node);
    outcome->is_done = taking->error == 0;
    outcome->lacked_room = taking->error == -ENOSPC;
    outcome->is_for_start = !is_copy && strcmp(node->saved_dir, node->start_dir) == 0;
    if (outcome->is_done && outcome->is_for_start) {
        node->saved = (struct lineage_part){.history = taking->history, .position = node->last.end};
        node_window_based(node);
    }
    node->last.is_for_start = outcome->is_for_start;
    return true;
}

/* ---- the thread ---- */

static bool look(struct node *node, enum saving_job job) {
    const char *dir = job == SAVING_REWRITE ? node->start_dir : node->dir;
    if (!node_is_whole(node) || disk_make_inside(&node->place, &node->root, dir) != 0) {
        return false;
    }
    memcpy(node->saved_dir, dir, sizeof(node->saved_dir));
    node->has_place = true;
    return true;
}

/* False: it goes on. */
static bool carry_out(struct node *node, struct saving_outcome *outcome) {
    const struct saving_action *action = &node->action;
    outcome->is_done = true;
    switch (action->kind) {
    case SAVING_CHANGE_LOG:
        outcome->is_done = change_log(node, outcome);
        return true;
    case SAVING_LOOK:
        outcome->is_done = look(node, action->job);
        return true;
    case SAVING_BEGIN_LOG:
        outcome->is_done = log_begin(node, action->log);
        return true;
    case SAVING_TAKE_SNAPSHOT:
        if (!taking_step(node, outcome)) {
            return false;
        }
        break;
    case SAVING_TRIM_LOG:
        log_trim(node, action->job != SAVING_JOBS);
        return true;
    case SAVING_KEEP_LOG:
        outcome->is_done = log_keep(node, outcome);
        break;
    case SAVING_END_LOG:
        log_end(node, action->log);
        return true;
    case SAVING_PUT_LOG_AWAY:
        outcome->is_done = log_folder_put_away(&node->home, true, &node->world->report);
        return true;
    default:
        return true;
    }
    outcome->is_for_start = node->last.is_for_start;
    outcome->end = node->last.end;
    return true;
}

static void place_close(struct node *node) {
    if (node->has_place) {
        disk_close(&node->place);
        node->has_place = false;
    }
}

static void tell(struct node *node) {
    place_close(node);
    node->world->snapshots += node->action.has_saved;
    if (node->action.has_saved && node->action.job == SAVING_SNAPSHOT) {
        node->is_saved = node->last.is_for_start;
        saving_step_rdb_done(&node->step, true, node->world->now_ms);
    }
}

bool node_save_step(struct node *node) {
    if (!node->is_up) {
        return false;
    }
    if (node->action.kind == SAVING_REST) {
        struct saving_facts facts = {
            .log = node->oplog == NULL ? SAVING_LOG_NONE : node->log_kind,
            .is_replica = is_replica(node),
            .is_at_home = strcmp(node->saved_dir, node->start_dir) == 0,
            .now_ms = node->world->now_ms,
            .store_bytes = node->world->has_small_disks ? node_data_bytes(node) : 0,
        };
        node->action = saving_step_next(&node->step, &facts);
        if (node->action.kind == SAVING_REST || node->action.kind == SAVING_END) {
            node->action.kind = SAVING_REST;
            return false;
        }
        if (node->action.kind == SAVING_TAKE_SNAPSHOT) {
            taking_begin(node);
        }
    }
    struct saving_outcome outcome = {.is_done = false};
    if (node->action.kind == SAVING_TELL) {
        tell(node);
        node->action.kind = SAVING_REST;
    } else if (carry_out(node, &outcome)) {
        saving_step_done(&node->step, &node->action, &outcome);
        node->action.kind = SAVING_REST;
    }
    return true;
}

void node_saving_end(struct node *node) {
    taking_end(node);
    if (node->oplog != NULL) {
        log_close(node);
    }
    if (node->log_folder != NULL) {
        /* What is in a folder of its own stays, as a crash leaves it. */
        bool is_memory = node->log_kind == SAVING_LOG_MEMORY;
        folder_close(node, node->log_folder, is_memory ? SAVING_LOG_MEMORY : SAVING_LOG_KEPT);
        node->log_folder = NULL;
    }
    place_close(node);
    disk_close(&node->home);
    node->action.kind = SAVING_REST;
}
