#include "tests/simulation/node_world.h"

#include "base/io/memory_disk.h"
#include "base/io/own_file.h"
#include "base/memory.h"
#include "core/oplog/recovery.h"
#include "node/config/data_folder.h"
#include "node/config/options.h"
#include "node/server/start_step.h"
#include "node/snapshot/log_folder.h"
#include "tests/simulation/drill.h"
#include "tests/simulation/snapshot_chunks.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <sysexits.h>

size_t machine_of(const struct node *node) {
    return node->number < 2 ? 0 : 1;
}

/* ---- the end ---- */

void node_kill(struct node *node) {
    if (!node->is_up) {
        return;
    }
    node_promise(node);
    node->lacks_base = node->copy.needs_base || node->step.has_stale_log;
    node_link_close(node);
    node_links_close(node);
    simulated_disk_stop(node->simulated);
    node_saving_end(node);
    simulated_disk_start(node->simulated);
    applier_free(node->applier);
    drill_store_free(node->store);
    memory_free(node->change);
    node->change = NULL;
    node->is_up = false;
    node->is_ending = false;
    node->holds_writes = false;
    node->last_job = 0;
}

void node_end(struct node *node) {
    static const int flags[] = {0, SHUTDOWN_FLAG_SAVE, SHUTDOWN_FLAG_NOSAVE, SHUTDOWN_FLAG_NOW,
                                SHUTDOWN_FLAG_FORCE};
    if (node->is_up && !node->is_ending) {
        node->is_ending = true;
        shutdown_step_init(&node->shutdown, &(struct shutdown_wish){
                                                .flags = flags[world_below(node->world, 5)],
                                                .has_save_rules = world_below(node->world, 2) == 0,
                                                .has_timeout = world_below(node->world, 2) == 0,
                                                .may_follow = true,
                                            });
    }
}

/* False: it goes on. */
static bool save_last(struct node *node, enum shutdown_result *result) {
    bool has_failed = false;
    if (!node_is_whole(node)) {
        node->last_job = 0;
        *result = SHUTDOWN_IS_PARTIAL;
        return true;
    }
    if (node->last_job == 0) {
        saving_step_give_up(&node->step);
        node->last_job = saving_step_ask(&node->step, SAVING_SNAPSHOT);
        return false;
    }
    if (!saving_step_is_done(&node->step, node->last_job, &has_failed)) {
        return false;
    }
    node->last_job = 0;
    *result = has_failed ? SHUTDOWN_HAS_FAILED : SHUTDOWN_IS_DONE;
    bool is_here = node->is_saved && node->follows == WORLD_NOBODY;
    world_check(node->world,
                has_failed || !is_here || world_is_at(node->world, node->store, &node->saved),
                "what a node holds when it ends is in its last snapshot");
    return true;
}

void node_end_step(struct node *node) {
    if (!node->is_up || !node->is_ending) {
        return;
    }
    enum shutdown_action action = shutdown_step_next(&node->shutdown);
    enum shutdown_result result = SHUTDOWN_IS_DONE;
    switch (action) {
    case SHUTDOWN_HAND_OVER:
    case SHUTDOWN_AWAIT_REPLICAS:
        result = world_below(node->world, 8) == 0 ? SHUTDOWN_IS_CALLED_OFF : SHUTDOWN_IS_DONE;
        break;
    case SHUTDOWN_CHECK_SLOTS:
        break; /* These nodes are in no cluster. */
    case SHUTDOWN_HOLD_WRITES:
        node->holds_writes = true;
        break;
    case SHUTDOWN_SAVE:
        if (!save_last(node, &result)) {
            return;
        }
        break;
    case SHUTDOWN_END:
    case SHUTDOWN_END_UNSAVED:
        if (node->oplog != NULL) {
            oplog_sync_wait(node->oplog);
        }
        node_kill(node);
        node->world->shutdowns++;
        return;
    case SHUTDOWN_REFUSE:
    case SHUTDOWN_ABORT:
        node->is_ending = false;
        node->holds_writes = false;
        return;
    }
    shutdown_step_done(&node->shutdown, action, result);
}

void machine_lose_power(struct world *world, size_t machine) {
    for (size_t i = 0; i < WORLD_NODES; i++) {
        if (machine_of(&world->nodes[i]) == machine) {
            node_kill(&world->nodes[i]);
            world->nodes[i].was_power_lost = true;
        }
    }
    simulated_disk_heal(world->machines[machine]);
    simulated_disk_lose_power(world->machines[machine]);
}

/* ---- the start ---- */

struct start {
    struct node *node;
    struct snapshot_reader *snapshot; /* NULL: there is none */
    struct snapshot_load load;
    struct lineage_part found;
    bool does_fit;
};

static bool load_frame(void *context, const struct oplog_frame *frame) {
    struct start *start = context;
    start->does_fit =
        start->does_fit && snapshot_load_frame(&start->load, frame->position, frame->content,
                                               &start->node->world->report);
    return start->does_fit;
}

static void name_found(void *context, const char *name) {
    struct start *start = context;
    start->does_fit = start->does_fit || strcmp(name, start->node->name) == 0;
}

/* False: the disk failed. */
static bool find_snapshot(struct start *start) {
    struct node *node = start->node;
    start->does_fit = false;
    if (node->home.list(node->home.context, name_found, start) != 0) {
        return false;
    }
    bool is_there = start->does_fit;
    start->does_fit = true;
    if (!is_there) {
        return true;
    }
    if (node->home.sync_names(node->home.context) != 0) {
        return false;
    }
    enum snapshot_read_status status =
        snapshot_reader_open(&node->home, node->name, &start->snapshot, &node->world->report);
    if (!world_check(node->world, status == SNAPSHOT_READ_DONE,
                     "a snapshot under its name can be read")) {
        return false;
    }
    start->load.reader = start->snapshot;
    start->found = (struct lineage_part){.history = start->snapshot->header.history,
                                         .position = start->snapshot->end.end};
    for (uint32_t i = 0; i < start->snapshot->chunks_count; i++) {
        world_check(node->world, snapshot_load_chunk(&start->load, i, &node->world->report),
                    "a snapshot's chunks can be loaded");
    }
    return true;
}

static int open_folder(struct node *node, bool makes) {
    struct disk *folder = memory_alloc_zeroed(sizeof(*folder));
    int error = makes ? disk_make_inside(folder, &node->home, SAVING_LOG)
                      : disk_open_inside(folder, &node->home, SAVING_LOG);
    if (error == 0) {
        error = folder->lock(folder->context);
        world_check(node->world, error != -EBUSY, "nobody has the log of a node that is down");
        node->log_folder = folder;
        node->log_kind = SAVING_LOG_KEPT;
        return error;
    }
    memory_free(folder);
    return error;
}

static void log_folder_close(struct node *node) {
    if (node->log_folder != NULL) {
        disk_close(node->log_folder);
        memory_free(node->log_folder);
        node->log_folder = NULL;
    }
}

/* As a replica begins without what it cannot read. */
static bool put_log_away(struct node *node) {
    node_window_cut(node);
    log_folder_close(node);
    return log_folder_put_away(&node->home, false, &node->world->report) &&
           open_folder(node, true) == 0;
}

static void lineage_find(struct node *node, const struct oplog_recovery *recovery) {
    for (size_t i = 0; i < recovery->histories_count && !recovery->is_behind; i++) {
        const struct oplog_recovery_history *found = &recovery->histories[i];
        if (found->is_unrelated) {
            node->lineage.count = 0;
        }
        lineage_add(&node->lineage, &found->history, found->begin);
    }
}

/* False: the disk failed. */
static bool find_log(struct start *start) {
    struct node *node = start->node;
    struct oplog_recovery recovery;
    struct oplog_recovery_plan plan = {
        .disk = node->log_folder,
        .from = start->found.position,
        .history = start->snapshot == NULL ? NULL : &start->found.history,
        .apply = load_frame,
        .context = start,
    };
    enum oplog_status status = oplog_recover(&plan, &recovery);
    bool is_done = status == OPLOG_DONE;
    if (is_done) {
        lineage_find(node, &recovery);
        start->found = (struct lineage_part){.history = recovery.history, .position = recovery.end};
    } else if (status == OPLOG_DAMAGED) {
        buffer_append_span(&node->world->report, buffer_span(&recovery.report));
        /* What follows has to tell whether anything that was promised is lost. */
        is_done = world_check(node->world, node->lacks_base || node->follows != WORLD_NOBODY,
                              "no damage is found where there is none") &&
                  put_log_away(node);
    }
    world_check(node->world, start->does_fit, "what is recovered fits the data");
    oplog_recovery_free(&recovery);
    return is_done;
}

static void check_found(struct start *start) {
    const struct node *node = start->node;
    struct world *world = node->world;
    world_check(world, world_is_at(world, node->store, &start->found),
                "what a start loads is the data of one moment");
    world_check(world, world_includes(world, &start->found, &node->saved),
                "a start finds what a snapshot held");
    const struct lineage_part *promised = node->was_power_lost ? &node->synced : &node->written;
    /* Offset 0 acknowledges no write, and a WAL without a base is set aside with its history. */
    const bool owes_nothing = node->lacks_base && promised->position == 0;
    world_check(world, owes_nothing || world_includes(world, &start->found, promised),
                "a start finds what was acknowledged");
}

/* The log begins. False: the disk failed. */
static bool open_log(struct start *start) {
    struct node *node = start->node;
    const struct start_found found = {
        .is_replica = node->follows != WORLD_NOBODY,
        .has_history = !history_is_none(&start->found.history),
        .has_log = node->log_folder != NULL,
        .is_shared = start->snapshot != NULL && start->snapshot->header.is_shared,
    };
    enum start_log log = start_log(&found);
    bool goes_on = start_goes_on(&found);
    node->before = (struct log_before){.origin = {.history = start->found.history},
                                       .end = start->found.position};
    if (log == START_NO_LOG) {
        log_folder_close(node);
        return true;
    }
    if (log == START_LOG_IN_MEMORY) {
        node->log_folder = memory_alloc_zeroed(sizeof(*node->log_folder));
        memory_disk_open(node->log_folder);
        node->log_kind = SAVING_LOG_MEMORY;
    }
    if (node->lineage.count == 0 && !history_is_none(&start->found.history)) {
        lineage_add(&node->lineage, &start->found.history, 0);
    }
    struct log_place place = log_place_recovered(&node->lineage, start->found.position, goes_on);
    if (!goes_on) {
        world_branch(node->world, &place.origin.history, &start->found);
        world_note(node, &place.origin.history, place.begin);
    }
    if (!node_log_open(node, &place)) {
        return false;
    }
    if (!goes_on) {
        lineage_add(&node->lineage, &place.origin.history, place.begin);
    }
    return true;
}

/* False: the disk failed. */
static bool prepare(struct start *start) {
    struct node *node = start->node;
    struct log_folder log;
    struct buffer *report = &node->world->report;
    int code = log_folder_check_all(&node->home, !node->appendonly, &log, report);
    world_check(node->world, code == 0 || code == EX_IOERR, "a node's folders are its own");
    char name[WORLD_NAME_BYTES];
    snprintf(name, sizeof(name), "temp-%zu", node->number);
    own_file_remove(&node->home, name, OWN_FILE_MAGIC);
    log_folder_remove(&node->home, SAVING_LOG_TEMPORARY, report);
    if (code != 0 || !find_snapshot(start)) {
        return false;
    }
    if ((log.is_there || node->appendonly) && open_folder(node, !log.is_there) != 0) {
        return false;
    }
    if (node->log_folder != NULL && !find_log(start)) {
        return false;
    }
    check_found(start);
    return open_log(start);
}

static void begin_role(struct node *node) {
    memset(&node->slots, 0, sizeof(node->slots));
    node->copy = (struct replica_copy){.needs_base = false};
    node->generation = 0;
    node->is_cut_off = node->follows != WORLD_NOBODY;
    following_step_init(&node->following);
    if (node->follows != WORLD_NOBODY) {
        replica_copy_begin(&node->copy, node->oplog != NULL);
    }
}

void node_start(struct node *node) {
    struct world *world = node->world;
    struct start start = {.node = node, .does_fit = true};
    if (node->is_up || disk_make_inside(&node->home, &node->root, node->start_dir) != 0) {
        return;
    }
    memcpy(node->dir, node->start_dir, sizeof(node->dir));
    memcpy(node->saved_dir, node->start_dir, sizeof(node->saved_dir));
    node->store = drill_attach(world_store_new(world));
    node->applier = applier_new(node->store);
    node->lineage.count = 0;
    start.load.store = node->store;
    saving_step_init(&node->step, world->now_ms);
    node->started_ms = world->now_ms;
    node->is_up = true;
    bool is_done = prepare(&start);
    buffer_free(&start.load.content);
    node->step.kept_from = start.snapshot == NULL ? 0 : start.snapshot->end.end;
    if (start.snapshot != NULL) {
        snapshot_reader_close(start.snapshot);
    }
    begin_role(node);
    if (!is_done) {
        /* Its promises stay what they were. */
        struct lineage_part written = node->written;
        struct lineage_part synced = node->synced;
        bool lacks_base = node->lacks_base;
        node_kill(node);
        node->written = written;
        node->synced = synced;
        node->lacks_base = lacks_base;
        return;
    }
    node->was_power_lost = false;
    world->starts++;
}
