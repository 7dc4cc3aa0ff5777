/* Whole nodes in one process and from one seed, as far as their data, logs, snapshots and folders
 * go. What a node's threads would carry out is carried out here, step by step, on disks that fail,
 * fill and lose power; what is decided, and what changes the disk, is the product's: saving_step.h,
 * feeding_step.h, following_step.h, replica_copy.h, log_place.h, log_cut.h, log_folder.h, the log,
 * snapshots, feeds and followers, undo_window.h, undo_folder.h, and core/undo/.
 *
 *   node_data.c    the data, and what is known of it: states, histories
 *   node_saving.c  what the saving thread does
 *   node_links.c   what the replicator does
 *   node_life.c    starts and ends
 *   node_undo.c    the undo window, and what the thread of an undo does
 *   node_space.c   disks of limited size, and a shard that fills them
 *
 * Machines have a disk each. A machine's nodes have folders of their own on it, and may be sent to
 * another's. One thread.
 */
#ifndef TARN_TESTS_SIMULATION_NODE_WORLD_H
#define TARN_TESTS_SIMULATION_NODE_WORLD_H

#include "base/random.h"
#include "core/oplog/retention.h"
#include "core/replication/applier.h"
#include "core/replication/feed.h"
#include "core/replication/follower.h"
#include "core/snapshot/snapshot_writer.h"
#include "core/store/image/cut.h"
#include "node/replication/feeding/feeding_step.h"
#include "node/replication/following/following_step.h"
#include "node/replication/following/replica_copy.h"
#include "node/server/shutdown_step.h"
#include "node/snapshot/log_place.h"
#include "node/snapshot/saving_step.h"
#include "tests/simulation/disk.h"

#define WORLD_NODES 3
#define WORLD_MACHINES 2 /* the first two nodes share one */
#define WORLD_TAGS 6     /* slots that are used */
#define WORLD_KEYS_OF_TAG 6
#define WORLD_KEYS (WORLD_TAGS * WORLD_KEYS_OF_TAG)
#define WORLD_FOLDERS 2 /* of each node */
#define WORLD_NOBODY SIZE_MAX
#define WORLD_NAME_BYTES 32

/* The data behind a position. */
struct state {
    struct lineage_part place;
    uint64_t digest;
    uint64_t keys[WORLD_KEYS]; /* world_key_digest() */
    int64_t since_ms;          /* when the data became so */
    size_t before;             /* the index of the state that it came from; or WORLD_NOBODY */
};

/* Where a history comes from: also where its log names no parent. */
struct branch {
    struct history history;
    struct lineage_part from;
};

/* A snapshot that is being taken. */
struct taking {
    struct snapshot_writer *writer; /* NULL: none is */
    struct cut *cut;                /* NULL: all images are taken */
    struct buffer room;
    struct history history;
    uint64_t begin;
    int error;
};

/* A node's own disk, in a world with has_small_disks. */
struct node_space {
    uint64_t disk_bytes;
    uint64_t foreign_bytes; /* that another program takes */
    uint64_t reserve_bytes;
    uint64_t log_bytes_max;
    uint64_t deletions_end; /* the WAL offset at which the space for deletions ends */
};

struct world;
struct undoing;

struct node {
    struct world *world;
    size_t number;
    struct simulated_disk *simulated; /* its machine's */
    struct disk root;
    struct node_space space;

    char dir[WORLD_NAME_BYTES];       /* the option; a folder of the root */
    char start_dir[WORLD_NAME_BYTES]; /* where a start looks */
    char saved_dir[WORLD_NAME_BYTES]; /* of the last snapshot */
    char name[WORLD_NAME_BYTES];      /* of snapshots */
    bool appendonly;
    size_t follows; /* WORLD_NOBODY: it is a primary */

    bool is_up;
    struct store *store;
    struct applier *applier;
    struct oplog *oplog; /* NULL: no log is on */
    enum saving_log_kind log_kind;
    struct disk *log_folder; /* NULL: it has none */
    struct lineage lineage;
    struct log_before before; /* where the data stood when the last log was closed */
    struct disk home;
    struct disk place; /* of the snapshot under way */
    bool has_place;

    struct saving_step step;
    struct saving_action action; /* that is being carried out; REST: none */
    struct saving_outcome last;  /* of the last snapshot */
    struct taking taking;

    struct following_step following;
    uint64_t generation; /* of whom it follows */
    bool is_cut_off;     /* a replica that may feed nobody */
    struct replica_copy copy;
    struct replica_slots slots;
    struct message_plan *change; /* of the log; NULL: none */
    struct slot_set touched;     /* by the last one */
    bool is_changed;             /* the follower is to be told */
    bool change_failed;

    struct feed *feed; /* its primary's side; NULL: the link is down */
    struct follower *follower;
    struct buffer down;
    struct buffer up;
    uint32_t next_slot; /* of its images */
    bool has_rows;      /* the chunk before them was given */
    struct message_slot rows[MESSAGE_SLOTS_MAX];
    size_t rows_count;
    struct slot_set wanted;

    int64_t started_ms;
    int64_t window_ms;
    uint64_t window_bytes_max;
    int64_t reach_ms;        /* moments in the window from then on must be found; or INT64_MAX */
    struct undoing *undoing; /* NULL: no undo runs */

    struct shutdown_step shutdown;
    bool is_ending;    /* SHUTDOWN is under way */
    bool holds_writes; /* for it */
    bool has_written;  /* to its clients' orders, on top of what it copied before */
    uint64_t last_job; /* number of the last snapshot; 0: none is asked for */
    bool is_saved;     /* a start finds the last SAVING_SNAPSHOT */

    /* What the next start must find: acknowledged by this node, or reported to its primary. */
    struct lineage_part written; /* after a crash */
    struct lineage_part synced;  /* after a loss of power */
    struct lineage_part saved;   /* after both */
    bool was_power_lost;         /* since it was up */
    bool lacks_base;             /* its log had no snapshot to go on from when it ended */
};

struct world {
    struct random random;
    struct store_options options;
    int64_t now_ms;
    bool is_steady;       /* logs stay on and in their folders, so windows keep earlier snapshots */
    bool has_forks;       /* replicas are often promoted, and then return to their primary */
    bool has_small_disks; /* one for each node, in place of the machines' disks */
    struct simulated_disk *machines[WORLD_MACHINES];
    bool may_fail[WORLD_MACHINES]; /* the disk was told to, and has not been healed for sure */
    struct node nodes[WORLD_NODES];
    uint16_t slots[WORLD_TAGS];
    struct oplog_batch batch;
    struct state *states;
    size_t states_count;
    size_t states_capacity;
    struct branch *branches;
    size_t branches_count;
    size_t branches_capacity;
    struct buffer report;
    const char *broken;

    uint64_t snapshots; /* what happened, for the totals */
    uint64_t copies;
    uint64_t cuts;
    uint64_t rewinds;
    uint64_t starts;
    uint64_t shutdowns;
    uint64_t undos;
    uint64_t outages;
    uint64_t skips; /* syncs for lack of disk space */
};

/* False: the property does not hold, and the run is over. */
bool world_check(struct world *world, bool fact, const char *sentence);
uint64_t world_below(struct world *world, uint64_t bound);

/* ---- node_data.c ---- */

struct store *world_store_new(struct world *world);
uint64_t world_digest(const struct world *world, const struct store *store);
/* Keys have numbers below WORLD_KEYS. The place's key is in `name`. */
struct place world_key_place(struct store *store, size_t key, char name[WORLD_NAME_BYTES]);
/* 0: the key is not there. */
uint64_t world_key_digest(struct store *store, size_t key);
/* The node's data is that of this place from now on. The history has just begun, by
 * world_branch(). */
void world_note(struct node *node, const struct history *history, uint64_t position);
/* A new history of the node begins behind that place. Gives it an id of the seed. */
void world_branch(struct world *world, struct history *history, const struct lineage_part *from);
/* The store holds what was noted for this place. */
bool world_is_at(const struct world *world, const struct store *store,
                 const struct lineage_part *place);
/* Who is at `place` has what was written before `earlier`. */
bool world_includes(const struct world *world, const struct lineage_part *place,
                    const struct lineage_part *earlier);
/* Where the node's data is. */
struct lineage_part node_place(const struct node *node);
/* What the node's lineage had at that time, as far as its log is written. NULL: the lineage does
 * not reach back so far. */
const struct state *node_state_at(const struct node *node, int64_t time_ms);
bool node_takes_writes(const struct node *node);
/* What is in the world's batch has been applied, and goes into the node's log. */
void node_append(struct node *node);
/* A client changes something, if it may. */
void node_write(struct node *node);
/* Appends an incompressible element of this size to some list. */
void node_push(struct node *node, size_t size_bytes);
/* Deletes the key, or all keys if it is WORLD_NOBODY. */
void node_delete(struct node *node, size_t key);
/* Returns the size of the data in memory. */
uint64_t node_data_bytes(const struct node *node);

/* ---- node_saving.c ---- */

struct replica_copy_progress node_progress(const struct node *node);
bool node_is_whole(const struct node *node);
/* What its primary hears of it. */
struct follower_progress node_report(const struct node *node);
/* The saving thread goes one step further. False: there is nothing to do. */
bool node_save_step(struct node *node);
/* The log is closed, and what is under way ends. */
void node_saving_end(struct node *node);
/* Opens a log as the plan says, in node->log_folder. */
bool node_log_open(struct node *node, const struct log_place *place);
/* What was acknowledged now. */
void node_promise(struct node *node);

/* ---- node_links.c ---- */

void node_link_step(struct node *replica);
void node_link_close(struct node *replica);
/* Those to its replicas, too. */
void node_links_close(struct node *node);
void node_follow(struct node *node, size_t primary);
void node_promote(struct node *node);
/* Restores a snapshot from before the fork. Returns false if the node cannot rewind. */
bool node_rewind_prepare(struct node *node);
/* Rebuilds the touched slots after the truncation, and checks them. */
void node_rewind(struct node *node);
/* The saving thread has changed the log. */
void node_changed(struct node *node, bool is_done, bool needs_base);

/* ---- node_undo.c ---- */

/* Chooses the options of the node's window. */
void node_window_make(struct node *node);
/* A snapshot is about to take the name of the one that a start loads. */
void node_window_keep(struct node *node);
/* The node has a base as of now, and a log that goes on from it. */
void node_window_based(struct node *node);
/* A border: earlier moments may be out of reach. */
void node_window_cut(struct node *node);
/* Removes what the window does not keep. Answers where the log may be trimmed. */
uint64_t node_window_fit(struct node *node, const struct retention *retention);
/* A primary begins to go back to some moment, if it can. */
void node_undo_begin(struct node *node);
void node_undo_step(struct node *node);
/* An undo that runs is given up. */
void node_undo_end(struct node *node);
/* A client has written that key. */
void node_undo_written(struct node *node, size_t key);

/* ---- node_space.c ---- */

/* Chooses the size of the node's disk, and its log-size-max. */
void node_space_make(struct node *node);
/* Sets the fields that are about disk space. */
void node_space_describe(const struct node *node, struct following_room *room);
/* Applies feeding_step_skips_log() to the replica's link. */
bool node_space_skips_log(const struct node *replica);
/* Counts and checks a plan that skips the WAL. */
void node_space_note_skip(struct node *replica);
/* Runs the outages on nodes that have just started. */
void world_run_out_of_space(struct world *world);

/* ---- node_life.c ---- */

void node_start(struct node *node);
/* The process ends where it is. */
void node_kill(struct node *node);
/* SHUTDOWN, and how it goes on. */
void node_end(struct node *node);
void node_end_step(struct node *node);
/* All of the machine's nodes end. */
void machine_lose_power(struct world *world, size_t machine);
size_t machine_of(const struct node *node);

#endif
