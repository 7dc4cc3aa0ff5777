/* A simulated cluster in two sites, with clients and slot migrations. See sites_simulation.c.
 *
 *   sites_world.c     time, and the operator's commands
 *   sites_faults.c    faults of nodes and links
 *   sites_protocol.c  checks of votes, in-sync sets, fencing and messages
 *   sites_data.c      checks of the data that a promotion keeps
 */
#ifndef TARN_TESTS_SIMULATION_SITES_WORLD_H
#define TARN_TESTS_SIMULATION_SITES_WORLD_H

#include "core/cluster/member/common/member_core.h"
#include "tests/simulation/cluster_movers.h"

#define SITES_SHARDS 2
#define SITES_FOREVER UINT64_MAX
/* A promotion is answered under this ticket plus the number of its node. */
#define SITES_PROMOTION_TICKET 8

#define FOR_NODES(sites, name)                                                                     \
    for (struct node * (name) = (sites)->world->nodes;                                             \
         (name) < (sites)->world->nodes + (sites)->world->count; (name)++)

/* What the checks remember of a node, also while it is down. */
struct observed {
    struct map *map;                  /* its last topology */
    struct map_generation generation; /* the latest that it has known */
    uint64_t reported_index;          /* of the topology in its last report */
    uint64_t answered;                /* the attempt of a promotion that its process has answered */
    uint64_t answered_ms;
    size_t acknowledged;          /* as a primary: the WAL before this offset is in `durable` */
    uint64_t held_ms[DATA_SLOTS]; /* for how long a migration has held back writes */
};

struct sites_totals {
    uint64_t switchovers;
    uint64_t promotions;
    uint64_t safe_promotions;
    uint64_t migrated_slots;
    uint64_t pause_ms;    /* the longest in a switchover without faults */
    uint64_t recovery_ms; /* the longest from a promotion until all shards had written */
};

struct sites {
    struct world *world;
    struct slots slots;
    struct movers *movers;
    struct sites_totals *totals;
    struct observed observed[DATA_NODES_MAX];
    uint64_t bus_cut_until[DATA_NODES_MAX][DATA_NODES_MAX];
    uint64_t data_cut_until[DATA_NODES_MAX][DATA_NODES_MAX];
    uint64_t migrations; /* begun so far */
    bool migrates;
    bool was_detached;    /* since the cluster was last healthy */
    bool was_forced;      /* likewise, a promotion that may lose older data */
    bool is_home_healthy; /* so its clients must notice nothing */

    uint32_t durable[DATA_SLOTS]; /* values that a promotion must keep */
    struct buffer arrivals;       /* of migrated slots, in this generation */
    struct buffer lost_writes;    /* a byte for each write: a power loss has taken it from a node */
};

/* Sites are numbered as the network's zones, not as in the topology. */
static inline unsigned site_of(const struct node *node) {
    return node->world->network.zones[node->number];
}

static inline bool is_same_group(const struct map *one, const struct map *other) {
    return one != NULL && other != NULL && memcmp(one->group, other->group, MAP_ID_BYTES) == 0;
}

/* ---- sites_world.c ---- */

struct sites *sites_new(uint64_t seed, struct sites_totals *totals);
void sites_free(struct sites *sites);
void sites_run(struct sites *sites, uint64_t duration_ms);
/* Runs until the condition holds. The seed fails with `what` if that takes too long. */
void sites_await(struct sites *sites, bool (*holds)(const struct sites *), const char *what);
/* Ends all faults, and waits until both sites have fully recovered. */
void sites_recover(struct sites *sites);
/* Whether all nodes have one topology, and are in sync at home or complete in the standby site. */
bool sites_are_healthy(const struct sites *sites);

/* These three go by the newest topology. */
unsigned sites_home(const struct sites *sites);
struct node *sites_node_at(const struct sites *sites, uint16_t place);
struct node *sites_primary(const struct sites *sites, uint16_t shard);
struct node *sites_any_node(const struct sites *sites, unsigned site);
/* Returns the running node of the site that has the newest topology, or any if none runs. */
struct node *sites_newest_node(const struct sites *sites, unsigned site);

/* Begins to migrate the slot to the other shard, if that is possible now. */
void sites_migrate(struct sites *sites, uint16_t slot);
/* The CLUSTER SITE commands. A node that does not run ignores them. */
void sites_switch(struct node *node, unsigned site);
void sites_detach(struct sites *sites, struct node *node);
void sites_promote(struct node *node, bool is_forced);

/* ---- sites_faults.c ---- */

enum cut { CUT_BUS = 1, CUT_DATA = 2, CUT_BOTH = 3 };

/* Cuts one direction between two nodes until that time. */
void sites_cut(struct sites *sites, const struct node *from, const struct node *to, enum cut cut,
               uint64_t until_ms);
/* Cuts both directions between the sites. */
void sites_cut_link(struct sites *sites, enum cut cut, uint64_t until_ms);
/* Ends the node's process until that time, perhaps by a power loss. */
void sites_crash(struct sites *sites, struct node *node, uint64_t until_ms);
void sites_crash_site(struct sites *sites, unsigned site, uint64_t until_ms);
/* Begins a random fault of the site or of the link. */
void sites_strike(struct sites *sites, unsigned site);
/* Ends the cuts whose time has passed. */
void sites_faults_turn(struct sites *sites);
void sites_heal(struct sites *sites);

/* ---- sites_protocol.c ---- */

struct bus_observer sites_bus_observer(struct sites *sites);
void sites_check_protocol(struct sites *sites);

/* ---- sites_data.c ---- */

/* Continues in the generation that the node has just created from the topology `before`. */
void sites_note_promotion(struct sites *sites, const struct node *promoter,
                          const struct map *before);
/* Excuses the loss of the clients' writes that the node has not synced. */
void sites_excuse_unsynced(struct sites *sites, const struct node *node);
/* Runs the clients for a turn, and checks the data of both sites. */
void sites_data_turn(struct sites *sites);

#endif
