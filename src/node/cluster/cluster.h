/* Cluster: a node's seat in its cluster. It joins what clients ask for (CLUSTER ADDSLOTS ...), what
 * the group decides, and what the workers see of it (node/worker/state/cluster.h).
 *
 *   worker                   the cluster's thread                      cluster_member.h
 *   cluster_run() ---------> plans under a stop of the workers,
 *   (the command waits)      one question at a time -----------------> propose(), meet() ...
 *                            cluster_publish() <---------------------- committed
 *   (it is answered) <------ cluster_answer() <----------------------- its outcome
 *
 *  1. The map that the workers see changes under a stop of all of them, before whoever asked for
 *     the change is answered. The thread does not wait for that stop, so heartbeats go on while a
 *     worker is busy. The thread waits for a stop only when the node gives up its lease.
 *  2. What one question asks for is one entry of the group's log: all of it takes place or none.
 *     EXEC with several CLUSTER commands is one question (cluster_plan_queue()).
 *  3. A question is planned against a published map, and not before the one before it is answered,
 *     unless that is a MEET. Each is answered within a bounded time, if only with an error that the
 *     outcome is unknown.
 *
 * Lifecycle: cluster_open() before the workers run; cluster_start() when they do, cluster_loaded()
 * when they have their data; cluster_end() while they still run; cluster_close(). Without
 * cluster-enabled server->seat is NULL, and these do nothing.
 * Thread: publish, answer and the peers: the cluster's thread; commands: workers.
 */
#ifndef TARN_CLUSTER_CLUSTER_H
#define TARN_CLUSTER_CLUSTER_H

#include "base/io/disk.h"
#include "base/io/inbox.h"
#include "base/io/mutex.h"
#include "base/io/thread.h"
#include "core/cluster/map/map_change.h"
#include "core/cluster/member/member.h"
#include "node/cluster/cluster_claims.h"
#include "node/cluster/cluster_links.h"
#include "node/cluster/cluster_overrides.h"
#include "node/cluster/cluster_profile.h"
#include "node/cluster/cluster_strays.h"
#include "node/cluster/restarts.h"
#include "node/config/cluster_options.h"
#include "node/config/data_folder.h"
#include "node/worker/state/cluster.h"
#include "node/worker/state/stop.h"

#include <stdatomic.h>

/* Names of nodes that were forgotten: the first FORGET does it for all, the others are told so. */
#define CLUSTER_FORGOTTEN_KEPT 64
#define CLUSTER_WEAKNESS_BYTES 8192
#define CLUSTER_WEAKNESSES_BYTES 512
/* How often the workers are told what is known of the other nodes, if nothing happens. */
#define CLUSTER_PEERS_PERIOD_MS 500

struct options;
struct server;
struct session;
struct cluster_seat;

/* ---- what is asked for ---- */

enum cluster_wish_kind {
    CLUSTER_WISH_NOTHING, /* a change of the map, if its entry is not empty */
    CLUSTER_WISH_MEET,
    CLUSTER_WISH_FAILOVER,
    CLUSTER_WISH_STEP_DOWN, /* SENTINEL FAILOVER */
    CLUSTER_WISH_RESET,
    CLUSTER_WISH_OVERRIDE,
    CLUSTER_WISH_PROMOTE, /* CLUSTER SITE PROMOTE */
};

struct cluster_wish {
    enum cluster_wish_kind kind;
    char ip[MAP_IP_BYTES]; /* MEET */
    uint16_t bus_port;
    bool old_data_wins; /* likewise: member.h */
    enum member_failover failover;
    bool is_hard;   /* RESET: under a new name, and with no epoch */
    bool is_forced; /* PROMOTE */
};

/* What the options say: of the node itself, and of how it takes part. */
struct cluster_settings {
    struct map_facts facts;
    struct member_settings member;
    struct cluster_links_settings links;
    bool replicates_with_tls;
};

/* ---- the seat ---- */

/* What INFO tells of the node's part in its group. */
struct cluster_figures {
    uint64_t map_index; /* these five are of the map that the workers see */
    uint32_t nodes;
    uint32_t sharded_prefix; /* the lowest unsharded database */
    uint32_t used_databases;
    bool is_anchored;
    char leader[MAP_ID_TEXT_BYTES]; /* "": nobody is known to lead */
    bool is_leader;
    bool is_voter;
    bool is_rolled_back;
    bool is_refilled; /* see struct member_status */
    uint64_t voters;
    uint64_t quorum; /* of the shard: members that have each confirmed write */
    uint64_t links;
    uint64_t links_bytes;
    uint64_t unknown_messages; /* skipped: a later version's */
    bool has_other_config;     /* than most nodes */
    bool has_unlinked_partner; /* link_trials.h */
    bool cannot_reconnect;     /* a stop is unsafe: link_trials.h */
    bool awaits_swap;          /* the planner will change the shard's replicas */
    const char *problem_code;  /* see struct member_status */
    bool has_weakness;
    char weakness
        [CLUSTER_WEAKNESS_BYTES]; /* sentences of core/cluster/member/safety/weakness.h ... */
    char weaknesses[CLUSTER_WEAKNESSES_BYTES]; /* ... and how many there are of each kind */
    char waiting_for[MEMBER_WAITING_BYTES];    /* see struct member_status */
    struct member_site_status sites;
};

/* The node's role, according to the workers' copy of the cluster map. */
enum cluster_standing {
    STANDING_NO_CLUSTER,  /* no slot has an owner */
    STANDING_OUT_OF_SYNC, /* a replica that could not take over */
    STANDING_IN_SYNC,     /* a replica that could */
    STANDING_SITE_COPY,   /* a remote replica that serves reads */
    STANDING_EMPTY,       /* a primary without slots */
    STANDING_OWNER,       /* a primary with slots */
};

struct cluster_answers;
struct cluster_member;
struct cluster_question;
struct cluster_publications;
struct cluster_role;

/* A map on its way to the workers. One visit is under way at a time; it takes the newest. With the
 * mutex. */
struct cluster_publication {
    struct visit visit;
    bool is_under_way;
    struct map *map; /* NULL: none waits */
    unsigned char id[MAP_ID_BYTES];
    uint64_t number; /* of maps that were published so far ... */
    uint64_t shown;  /* ... and of the last one that the workers see */
};

/* `redis-cli --cluster fix` gives an uncovered slot to one node, and only then marks it as
 * importing at the other nodes with keys. So these keys go to a file only after a grace period. */
struct cluster_grace {
    struct slot_set slots;         /* that this node had before they were uncovered; under a stop */
    atomic_int_least64_t until_us; /* monotonic clock; 0: no keys wait */
    atomic_bool is_ending;         /* the visit is under way */
    struct visit visit;
};

/* The state that the subscribers of the Sentinel ports were told of last: sentinel.h. Under a
 * stop. */
struct sentinel_told {
    struct map *map; /* borrowed; NULL: none yet */
    uint16_t myself;
    struct map_ports own_ports;
    bool is_cut_off;
};

struct cluster_seat {
    struct inbox inbox; /* takes messages until cluster_end() */
    struct server *server;
    struct loop *loop;
    struct thread thread;
    struct loop_timer timer;
    struct loop_timer lock_timer; /* ends the current question's pause for slot locks */
    uint16_t bus_port;
    struct cluster_sockets sockets; /* the latest ones; under a stop */
    int64_t now_ms;                 /* the boot clock, of this iteration */
    bool is_stopping;
    bool is_running;                /* the thread */
    struct disk disk;               /* of CLUSTER_FOLDER */
    bool has_notes_mark;            /* in that folder; the thread's, once it runs */
    bool has_removal_mark;          /* likewise */
    bool has_strays_mark;           /* likewise */
    unsigned char id[MAP_ID_BYTES]; /* changes under a stop of all workers: RESET HARD */
    struct cluster face;            /* node->cluster: what the workers see */
    atomic_bool lacks_leader;       /* as struct redirect_state has it, from the next ... */
    atomic_bool lacks_primary;      /* ... cluster_publish() on */
    atomic_bool lacks_owner;        /* likewise */
    atomic_bool is_held_up;         /* likewise */
    atomic_bool is_fenced;          /* likewise */
    atomic_bool has_whole_data; /* with two sites: the data is loaded, and of one point in time */
    atomic_bool may_claim;      /* see struct member_status */
    atomic_int standing;        /* enum cluster_standing, for threads that no stop holds */
    atomic_int stop_risk;       /* enum stop_risk, likewise */
    atomic_uint_least64_t stop_shortage_bytes; /* member_stop_shortage_bytes(), likewise */
    struct cluster_member *member;
    struct cluster_role *role;
    struct link_trials *trials;
    struct cluster_files *files;
    struct restarts restarts; /* constant after startup */
    struct cluster_publication publication;
    struct cluster_traffic traffic;
    struct cluster_profile profile;
    struct cluster_overrides overrides;
    struct cluster_publications *publications;
    struct slot_set counted; /* slots of this shard, in which the load is counted */
    struct slot_set owned;   /* own slots, and others whose keys still await their cleanup */
    bool has_copy; /* the data is what was copied as a replica, and no slot of it has come since */
    bool has_sought_strays; /* since it became a primary: find_stray_slots() */
    bool drops_copy;        /* after a RESET, the copy is still to be deleted */
    bool drops_records;     /* a new or reset node has yet to delete its transaction records */
    struct cluster_claims claims;
    struct cluster_grace grace;
    struct cluster_strays strays;
    struct sentinel_told sentinel_told;
    unsigned char forgotten[CLUSTER_FORGOTTEN_KEPT][MAP_ID_BYTES]; /* changed under a stop */
    uint64_t forgotten_count; /* so far: the last ones are kept */

    struct mutex mutex;    /* of what follows */
    struct list questions; /* that are not answered yet, oldest first */
    uint64_t tickets;
    /* The last ticket that was issued before the latest topology refresh began. */
    uint64_t refreshed_ticket;
    /* The last ticket that was issued before a topology change failed without a majority. */
    atomic_uint_least64_t skipped_ticket;
    struct map_peer *peers; /* of the published map's nodes */
    const struct map *peers_map;
    struct cluster_figures figures;
    uint32_t peers_count;
    atomic_uint_least64_t shown_version; /* rises with what CLUSTER NODES and its like show */
    struct cluster_answers *answers[KEYSPACE_STORES_MAX]; /* each worker's own */
    struct cluster_question *current; /* is being carried out: the next ones wait for it */
    atomic_bool is_leaving;           /* cluster_leave() has been called, and is not answered yet */
    /* Takes a BUS_PAGE frame, on the cluster's thread. Set before that thread begins; or NULL. */
    void (*receive_page)(struct server *server, const struct raft_id *source, struct span body);
    atomic_size_t page_inbox_bytes; /* of such frames that wait for the page's thread */
};

/* The ticket of cluster_leave(). */
#define CLUSTER_LEAVE_TICKET UINT64_MAX

/* The port that other nodes speak on; above UINT16_MAX there is none. */
int64_t cluster_bus_port(const struct options *options);
/* The standalone and Sentinel ports that this node tells other nodes and clients of. */
struct map_ports cluster_announced_ports(const struct options *options);

/* Reads or draws the node's name and opens the part. 0 or an exit code of sysexits(3), the log says
 * why. */
int cluster_open(struct server *server);
/* The thread begins. 0 or an exit code. */
int cluster_start(struct server *server);
/* All data is loaded: the part may act. */
void cluster_loaded(struct server *server);
/* The node is to end: what it does in the cluster is handed over. It is over when
 * cluster_is_leaving() is false, at the latest after so long. The main thread. */
void cluster_leave(struct server *server, uint64_t timeout_ms);
bool cluster_is_leaving(const struct server *server);
/* The node does not end after all. */
void cluster_stay(struct server *server);
void cluster_end(struct server *server); /* the thread ends; allowed where none began */
void cluster_close(struct server *server);
/* Options have changed: the state that workers see follows; the part is told. Under a stop. */
void cluster_options_changed(struct server *server);
/* Moves the bus to the addresses in bind. Returns false and logs the reason if that fails. The bus
 * then accepts no links until the next call. Under a stop. */
bool cluster_rebind(struct server *server);

/* Sends a BUS_PAGE frame to a node, or to all other nodes if `target` is NULL. A node without a
 * link does not get it. Any thread. */
void cluster_send_page(struct cluster_seat *seat, const struct raft_id *target, struct span body);

/* For INFO. Any thread; all zero without a cluster. */
void cluster_figures_read(struct cluster_seat *seat, struct cluster_figures *figures);
/* Appends the set of sharded databases as text. Any thread may call it. */
void cluster_format_sharded(struct cluster_seat *seat, struct buffer *text);

/* Keys that this node holds in the slot: on the slot's worker, or under a stop. */
uint64_t cluster_slot_keys(const struct server *server, uint16_t slot);
/* Whether the node has loaded its data and opened its WAL. Under a stop. */
bool cluster_has_loaded(const struct cluster_seat *seat);
/* Whether the node is a primary that may append to its WAL. Under a stop. */
bool cluster_is_writer(const struct cluster_seat *seat);
/* Writes a slots note if the map or the role has made one due (node/worker/store/notes.h). `before`
 * has the whole slots of the former map. Under a stop. */
void cluster_note_slots(struct cluster_seat *seat, const struct slot_set *before);
/* Deletes a replica's data once CLUSTER RESET has made the node a lone primary, as Redis does.
 * A new or reset node also deletes its transaction records. Called under a stop, after a successful
 * RESET and after each change of the topology or the role. */
void cluster_drop_copy(struct cluster_seat *seat);
/* Deletes the keys and transaction records of a released stand-in. Under a stop. */
void cluster_drop_released_copy(struct cluster_seat *seat);
/* The id is one of the last that went out of the map while this node runs. Under a stop. */
bool cluster_was_forgotten(const struct cluster_seat *seat, struct span id);

/* What the options say. Under a stop, or before the workers run. */
void cluster_settings_read(const struct cluster_seat *seat, struct cluster_settings *settings);

/* ---- for the part, on the cluster's thread ---- */

/* The workers see this map from their next stop on, and this node under that id in it; at once, if
 * they do not run yet. */
void cluster_publish(struct cluster_seat *seat, struct map *map,
                     const unsigned char id[MAP_ID_BYTES]);
/* Copies what is known of the map's nodes, in its order; unless the workers see another map. */
void cluster_set_peers(struct cluster_seat *seat, const struct map *map,
                       const struct map_peer *peers);
void cluster_set_figures(struct cluster_seat *seat, const struct cluster_figures *figures);
/* NULL, or an error with its code word. It is given once the workers see what was published. Also
 * under a stop. */
void cluster_answer(struct cluster_seat *seat, uint64_t ticket, const char *error);

/* ---- questions: what commands ask for (cluster_questions.c) ---- */

/* The type of the reply to a plan that succeeds. */
enum cluster_reply_form { CLUSTER_REPLY_STATUS, CLUSTER_REPLY_BULK, CLUSTER_REPLY_COUNT };

struct cluster_plan {
    struct server *server;
    const struct map *map; /* with what the commands before this one change */
    uint16_t myself;
    struct cluster_wish *wish;
    /* Slots of other nodes that a DELSLOTS of this transaction has named. */
    struct slot_set *disowned;
    /* Slots that these CLUSTER commands want to mark as migrating or give up. */
    struct slot_set *released;
    struct buffer *entry;  /* changes are appended */
    struct buffer *error;  /* why it cannot be, with its code word; else it stays empty */
    struct buffer *status; /* what the client gets in place of OK, with its zero */
    enum cluster_reply_form form;
    int64_t count;             /* the reply, in that form */
    bool is_refused_for_keys;  /* the error tells that this node has keys: it shows data */
    bool is_refused_for_locks; /* a cross-shard transaction needs one of the released slots */
    bool is_repeated; /* an earlier plan was refused for locks, and has logged its messages */
    bool is_local;    /* the client is on this machine; set only for overrides */
};
/* What a command wants. Under a stop of all workers. */
typedef void (*cluster_planner)(struct cluster_plan *plan, const struct span *args,
                                uint32_t args_count);

/* The session function of a COMMAND_WAITS command with RULE_CHANGES_MAP: it waits, or is
 * answered. */
void cluster_run(struct session *session, cluster_planner planner);

void cluster_questions_free(struct cluster_seat *seat);
/* The workers may see a new map: clients that wait for it are answered, and the next question
 * begins. On the thread, or under a stop. */
void cluster_published(struct cluster_seat *seat);
/* For node->plan_queue. */
struct blocked *cluster_plan_queue(struct worker *worker, struct connection *connection);
/* Returns the planner of a queued command, or NULL if it changes nothing (cluster_commands.c). */
cluster_planner cluster_planner_of(const struct queued_command *queued);

/* Commands whose planners append changes of the overrides to the entry. */
struct cluster_batch {
    const struct connection *connection;
    const struct queued_command *commands;
    uint32_t count;
    /* Returns NULL for a command that changes no override. */
    cluster_planner (*planner_of)(const struct connection *connection,
                                  const struct queued_command *command);
};
/* Commits the batch as one entry. Returns the wait for its outcome, for connection.plan. */
struct blocked *cluster_plan_overrides(struct worker *worker, const struct cluster_batch *batch);
/* Writes the reply of the next planned command. Returns false if that is an error. */
bool cluster_plan_reply(struct blocked *plan, struct reply *reply);

/* Ended by a row without name. */
extern const struct command cluster_commands[]; /* CLUSTER, READONLY, READWRITE, ASKING */

#endif
