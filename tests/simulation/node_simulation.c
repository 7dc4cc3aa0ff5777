/* Nodes that write, save, copy each other, change their folders and their logs, are promoted, end
 * and lose power, all at any moment and on disks that fail: node_world.h says what of it is the
 * product's code.
 *
 *   - What a start finds is the data as it was at one moment, and has all that the node
 *     acknowledged, to its clients or to its primary, and all that a snapshot of it held.
 *   - So is each snapshot in any folder, whole and of one moment.
 *   - A log that another node uses is left alone.
 *   - A primary goes back to earlier moments: node_undo.c has those properties.
 *   - When faults stop, all nodes hold the same, and save it.
 *   - Deleting data ends an outage for lack of disk space: node_space.c has those properties.
 *
 * node_simulation [--seed N] [--seeds COUNT]: seeds N to N + COUNT - 1. Prints the seed that failed
 * and how to repeat it. The last line is one that utils/test adds up.
 */
#include "tests/simulation/node_world.h"

#include "base/memory.h"
#include "core/oplog/segments.h"
#include "node/config/data_folder.h"
#include "tests/simulation/drill.h"
#include "tests/simulation/seeds.h"
#include "tests/simulation/snapshot_chunks.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>

#define SEEDS_DEFAULT (160 / SEEDS_PART)
#define STEPS_MAX 1200
#define CALM_STEPS 20000
#define FORK_STEPS 15       /* between two calls of fork_or_return(), on average */
#define FORK_LINK_STEPS 6   /* links must be fast to finish between faults */
#define SMALL_DISK_SEEDS 16 /* one of so many seeds also runs a world with small disks */
#define UNDO_STEPS 10       /* between two tries of an undo, on average */

/* ---- what may happen ---- */

static struct node *any_node(struct world *world) {
    return &world->nodes[world_below(world, WORLD_NODES)];
}

static void folder_name(char name[WORLD_NAME_BYTES], const struct node *node, uint64_t folder) {
    snprintf(name, WORLD_NAME_BYTES, "%zu%c", node->number, (char)('a' + folder));
}

/* CONFIG SET appendonly. */
static void set_appendonly(struct node *node) {
    node->appendonly = !node->appendonly;
    if (node->is_up) {
        saving_step_ask(&node->step, node->appendonly ? SAVING_LOG_ON : SAVING_LOG_OFF);
    }
}

/* CONFIG SET dir. */
static void set_dir(struct node *node) {
    if (node->is_up) {
        folder_name(node->dir, node, world_below(node->world, WORLD_FOLDERS));
    }
}

/* Of the log that a start of the node would find. */
static size_t segments_of(const struct node *node) {
    struct segments segments = SEGMENTS_EMPTY;
    struct disk home;
    struct disk log;
    size_t count = 0;
    if (disk_open_inside(&home, &node->root, node->start_dir) != 0) {
        return 0;
    }
    if (disk_open_inside(&log, &home, SAVING_LOG) == 0) {
        count = segments_read(&segments, &log) == 0 ? segments.count : 0;
        segments_free(&segments);
        disk_close(&log);
    }
    disk_close(&home);
    return count;
}

/* Somebody sends a node to the folder of its neighbour, which may be down, and switches its log on
 * there. */
static void visit(struct node *node) {
    struct world *world = node->world;
    const struct node *host = &world->nodes[1 - node->number % 2];
    size_t segments = machine_of(host) == machine_of(node) ? segments_of(host) : 0;
    if (!node->is_up || segments == 0) {
        return;
    }
    char dir[WORLD_NAME_BYTES];
    memcpy(dir, node->dir, sizeof(dir));
    memcpy(node->dir, host->start_dir, sizeof(node->dir));
    saving_step_ask(&node->step, SAVING_LOG_OFF);
    saving_step_ask(&node->step, SAVING_LOG_ON);
    while (node_save_step(node)) {
    }
    memcpy(node->dir, dir, sizeof(dir));
    simulated_disk_heal(node->simulated);
    world_check(world, segments_of(host) == segments, "a log that another node uses is left alone");
    saving_step_ask(&node->step, node->appendonly ? SAVING_LOG_ON : SAVING_LOG_OFF);
}

static void change_role(struct node *node) {
    size_t primary = world_below(node->world, WORLD_NODES);
    if (!node->is_up || node->copy.is_changing) {
        return;
    }
    if (primary == node->number || world_below(node->world, 3) == 0) {
        node_promote(node);
    } else {
        node_follow(node, primary);
    }
}

/* Promotes a replica that has synced, or makes a node that has diverged follow the first node. */
static void fork_or_return(struct node *node) {
    if (node->number == 0 || !node->is_up || node->copy.is_changing) {
        return;
    }
    if (node->follows == WORLD_NOBODY) {
        node_follow(node, 0);
    } else if (!node->is_cut_off && !node->copy.needs_base) {
        node_promote(node);
    }
}

/* A slot of a replica is copied anew, as where it is found to differ. */
static void heal(const struct node *replica) {
    struct slot_set slots = {{0}};
    slot_set_add(&slots, replica->world->slots[world_below(replica->world, WORLD_TAGS)]);
    if (replica->feed != NULL && feed_stage(replica->feed) == FEED_LOG) {
        feed_heal(replica->feed, &slots, false);
    }
}

static void disk_break(struct world *world) {
    size_t machine = world_below(world, WORLD_MACHINES);
    struct simulated_disk *disk = world->machines[machine];
    world->may_fail[machine] = true;
    uint64_t count = world_below(world, 3) == 0 ? UINT64_MAX : 1 + world_below(world, 4);
    simulated_disk_fail(disk, world_below(world, 20), count,
                        world_below(world, 2) == 0 ? ENOSPC : EIO);
}

static void ask(struct node *node) {
    static const enum saving_job jobs[] = {SAVING_SNAPSHOT, SAVING_REWRITE, SAVING_COPY};
    if (node->is_up) {
        saving_step_ask(&node->step, jobs[world_below(node->world, 3)]);
        node->step.trim_is_due = true;
    }
}

static void log_step(struct node *node) {
    if (node->oplog != NULL) {
        if (world_below(node->world, 3) == 0) {
            oplog_step_sync(node->oplog);
        } else {
            oplog_step_write(node->oplog);
        }
    }
}

static void rare_step(struct world *world) {
    struct node *node = any_node(world);
    uint64_t dice = world_below(world, 15);
    if (world->is_steady && dice <= 3) {
        dice = 14; /* a snapshot in place of the first cases */
    }
    switch (dice) {
    case 0:
        set_appendonly(node);
        break;
    case 1:
        set_dir(node);
        break;
    case 2:
        visit(node);
        break;
    case 3:
    case 4:
        change_role(node);
        break;
    case 5:
        disk_break(world);
        break;
    case 6:
    case 7:
        simulated_disk_heal(node->simulated);
        world->may_fail[machine_of(node)] = false;
        break;
    case 8:
        node_kill(node);
        break;
    case 9:
        node_end(node);
        break;
    case 10:
        machine_lose_power(world, machine_of(node));
        break;
    case 11:
    case 12:
        heal(node);
        break;
    default:
        ask(node);
        break;
    }
}

static void step(struct world *world) {
    struct node *node = any_node(world);
    drill_step(node->is_up ? node->store : NULL);
    world->now_ms += (int64_t)world_below(world, 20);
    uint64_t dice = world_below(world, 100);
    if (dice < 20) {
        node_write(node);
    } else if (dice < 40) {
        log_step(node);
    } else if (dice < 65) {
        node_save_step(node);
    } else if (dice < 90) {
        node_link_step(node);
    } else if (dice < 92) {
        node_end_step(node);
    } else if (dice < 95) {
        node_start(node);
    } else {
        rare_step(world);
    }
    for (int i = 0; world->has_forks && i < FORK_LINK_STEPS; i++) {
        node_link_step(node);
    }
    if (world->has_forks && world_below(world, FORK_STEPS) == 0) {
        fork_or_return(node);
    }
    if (world_below(world, UNDO_STEPS) == 0) {
        node_undo_begin(node);
    }
    node_undo_step(node);
    node_promise(node);
}

/* ---- snapshots in any folder ---- */

struct look {
    struct world *world;
    const struct disk *folder;
};

static void check_snapshot(void *context, const char *name) {
    const struct look *look = context;
    struct world *world = look->world;
    if (strstr(name, SAVING_FILE_SUFFIX) == NULL) {
        return;
    }
    struct snapshot_reader *reader = NULL;
    snapshot_reader_open(look->folder, name, &reader, &world->report);
    world_check(world, reader != NULL, "a snapshot is whole");
    if (reader == NULL) {
        return;
    }
    struct snapshot_load load = {.reader = reader, .store = world_store_new(world)};
    for (uint32_t i = 0; i < reader->chunks_count; i++) {
        world_check(world, snapshot_load_chunk(&load, i, &world->report),
                    "a snapshot can be loaded");
    }
    struct lineage_part end = {.history = reader->header.history, .position = reader->end.end};
    world_check(world, world_is_at(world, load.store, &end), "a snapshot is of one moment");
    buffer_free(&load.content);
    store_free(load.store);
    snapshot_reader_close(reader);
}

static void check_folders(struct world *world) {
    for (size_t i = 0; i < WORLD_NODES; i++) {
        for (uint64_t j = 0; j < WORLD_FOLDERS; j++) {
            const struct node *node = &world->nodes[i];
            char name[WORLD_NAME_BYTES];
            struct disk folder;
            folder_name(name, node, j);
            if (disk_open_inside(&folder, &node->root, name) == 0) {
                folder.list(folder.context, check_snapshot,
                            &(struct look){.world = world, .folder = &folder});
                disk_close(&folder);
            }
        }
    }
}

/* ---- the end ---- */

static void disks_heal(struct world *world) {
    for (size_t i = 0; i < WORLD_MACHINES; i++) {
        simulated_disk_heal(world->machines[i]);
    }
}

static bool is_level(const struct world *world) {
    struct lineage_part first = node_place(&world->nodes[0]);
    for (size_t i = 0; i < WORLD_NODES; i++) {
        const struct node *node = &world->nodes[i];
        struct lineage_part place = node_place(node);
        if (!node->is_up || node->oplog == NULL || (node->feed == NULL) != (i == 0) ||
            !node_is_whole(node) || node->copy.needs_base || place.position != first.position ||
            saving_step_is_busy(&node->step) ||
            oplog_written_position(node->oplog) != place.position) {
            return false;
        }
    }
    return true;
}

/* No faults any more: the first node is the primary of the others. */
static void calm(struct world *world) {
    disks_heal(world);
    for (size_t i = 0; i < WORLD_NODES; i++) {
        node_start(&world->nodes[i]);
        world_check(world, world->nodes[i].is_up, "a node starts on a working disk");
    }
    uint64_t steps = 0;
    for (; world->broken == NULL && steps < CALM_STEPS && !is_level(world); steps++) {
        struct node *node = &world->nodes[steps % WORLD_NODES];
        world->now_ms += 10;
        node_end_step(node);
        node_start(node);
        if (!node->is_up) {
            continue;
        }
        if (node->number == 0) {
            node_promote(node);
        } else if (node->follows != 0 && !node->copy.is_changing &&
                   world->nodes[0].follows == WORLD_NOBODY) {
            node_follow(node, 0);
        }
        node_save_step(node);
        log_step(node);
        node_link_step(node);
    }
    world_check(world, steps < CALM_STEPS, "all nodes come to hold the same when faults stop");
}

static void end(struct world *world) {
    calm(world);
    check_folders(world);
    for (size_t i = 0; i < WORLD_NODES && world->broken == NULL; i++) {
        struct node *node = &world->nodes[i];
        memcpy(node->dir, node->start_dir, sizeof(node->dir));
        uint64_t number = saving_step_ask(&node->step, SAVING_SNAPSHOT);
        while (node_save_step(node)) {
        }
        bool has_failed = false;
        world_check(world, saving_step_is_done(&node->step, number, &has_failed) && !has_failed,
                    "a node on a working disk can be saved");
    }
    for (size_t i = 0; i < WORLD_MACHINES && world->broken == NULL; i++) {
        machine_lose_power(world, i);
    }
    for (size_t i = 0; i < WORLD_NODES && world->broken == NULL; i++) {
        node_start(&world->nodes[i]);
        world_check(world, world->nodes[i].is_up, "a node starts after it was saved");
    }
}

/* ---- the program ---- */

struct totals {
    uint64_t snapshots;
    uint64_t copies;
    uint64_t cuts;
    uint64_t rewinds;
    uint64_t starts;
    uint64_t shutdowns;
    uint64_t undos;
    uint64_t outages;
    uint64_t skips;
};

/* Gives a node its disk and its options. */
static void node_make(struct world *world, size_t number) {
    struct node *node = &world->nodes[number];
    node->world = world;
    node->number = number;
    node->simulated =
        world->has_small_disks ? simulated_disk_new(number) : world->machines[machine_of(node)];
    node->root = simulated_disk_interface(node->simulated);
    node->follows = WORLD_NOBODY;
    node->appendonly = world->is_steady || world_below(world, 3) != 0;
    node_window_make(node);
    if (world->has_small_disks) {
        node->appendonly = true;
        node->window_ms = 0;
        node_space_make(node);
    }
    folder_name(node->start_dir, node, 0);
    snprintf(node->name, sizeof(node->name), "dump%zu" SAVING_FILE_SUFFIX, number);
}

/* Returns a world whose nodes have started as primaries. */
static struct world *world_new(uint64_t seed, bool has_small_disks) {
    struct world *world = memory_alloc_zeroed(sizeof(*world));
    random_seed(&world->random, seed);
    store_options_init(&world->options);
    world->now_ms = 1000;
    world->has_small_disks = has_small_disks;
    world->is_steady = world_below(world, 3) == 0;
    world->has_forks = world->is_steady && seed % 2 == 0;
    world->batch = OPLOG_BATCH_EMPTY;
    for (int i = 0; i < WORLD_TAGS; i++) {
        world->slots[i] = slot_of_key(span_of((const char[]){(char)('0' + i)}, 1));
    }
    for (size_t i = 0; i < WORLD_MACHINES; i++) {
        world->machines[i] = simulated_disk_new(seed * WORLD_MACHINES + i);
    }
    for (size_t i = 0; i < WORLD_NODES; i++) {
        node_make(world, i);
        node_start(&world->nodes[i]);
    }
    return world;
}

static void world_free(struct world *world) {
    for (size_t i = 0; i < WORLD_NODES; i++) {
        node_kill(&world->nodes[i]);
        buffer_free(&world->nodes[i].down);
        buffer_free(&world->nodes[i].up);
        if (world->has_small_disks) {
            simulated_disk_free(world->nodes[i].simulated);
        }
    }
    for (size_t i = 0; i < WORLD_MACHINES; i++) {
        simulated_disk_free(world->machines[i]);
    }
    oplog_batch_free(&world->batch);
    store_options_clear(&world->options);
    buffer_free(&world->report);
    memory_free(world->states);
    memory_free(world->branches);
    memory_free(world);
}

static void run_faults(struct world *world) {
    uint64_t steps = world_below(world, STEPS_MAX);
    if (world->has_forks) {
        calm(world);
    }
    for (uint64_t i = 0; i < steps && world->broken == NULL; i++) {
        step(world);
    }
    if (world->broken == NULL) {
        end(world);
    }
}

/* Reports a broken property, adds to the totals, and frees the world. Returns whether it passed. */
static bool world_finish(struct world *world, struct totals *totals) {
    bool is_whole = world->broken == NULL;
    if (!is_whole) {
        printf("FAILED: %s\n  %.*s\n", world->broken, (int)world->report.length,
               world->report.length == 0 ? "" : world->report.bytes);
    }
    totals->snapshots += world->snapshots;
    totals->copies += world->copies;
    totals->cuts += world->cuts;
    totals->rewinds += world->rewinds;
    totals->starts += world->starts;
    totals->shutdowns += world->shutdowns;
    totals->undos += world->undos;
    totals->outages += world->outages;
    totals->skips += world->skips;
    world_free(world);
    return is_whole;
}

/* Runs a world with faults, and for some seeds another one with small disks. */
static bool run_seed(uint64_t seed, void *context) {
    struct world *world = world_new(seed, false);
    run_faults(world);
    if (!world_finish(world, context)) {
        return false;
    }
    if (seed % SMALL_DISK_SEEDS != 1) {
        return true;
    }
    world = world_new(seed, true);
    world_run_out_of_space(world);
    return world_finish(world, context);
}

static void totals_print(const void *context) {
    const struct totals *totals = context;
    printf("%llu snapshots, %llu copies of nodes, %llu logs changed, %llu starts, %llu shutdowns, "
           "%llu undos, %llu rewinds, %llu full-disk outages, %llu syncs that ended them\n",
           (unsigned long long)totals->snapshots, (unsigned long long)totals->copies,
           (unsigned long long)totals->cuts, (unsigned long long)totals->starts,
           (unsigned long long)totals->shutdowns, (unsigned long long)totals->undos,
           (unsigned long long)totals->rewinds, (unsigned long long)totals->outages,
           (unsigned long long)totals->skips);
}

int main(int count, char **arguments) {
    struct totals totals = {0};
    return seeds_main(
        count, arguments,
        &(struct seeds_plan){
            .count = SEEDS_DEFAULT, .run = run_seed, .print = totals_print, .totals = &totals});
}
