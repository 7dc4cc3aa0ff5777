/* Balancer: decides when slots move, on the leader of the group. The plan chooses the slots
 * (core/cluster/map/balance/balance_plan.h). A pure step; member_balance.c drives it.
 *
 *   EVEN --uneven for BALANCER_UNEVEN_PERIODS--> plan --+-- no move helps --> UNEVEN
 *     ^                                                 +-- suggest --------> SUGGESTED
 *     +--- WAITING <-- all moves have ended, or --------+-- auto -----------> MOVING
 *                      one has failed
 *
 * Invariants
 *  1. A plan is made from figures that every primary sent while no move was running.
 *  2. A plan ends when a shard, a primary, a weight or an option changes, or one of its moves
 *     fails. Moves that have begun go on.
 *  3. No move begins while `moves_max` are running. Its moves' rates add up to at most `rate_max`.
 *  4. A slot that was moved stays for BALANCER_REST_PERIODS, unless shards or weights change.
 *  5. A barred shard gets no slots. It keeps its own slots, unless its weight is 0.
 *  6. No plan is suggested or begun that the capacity rule (core/store/capacity.h) finds harmful
 *     for a target, or that exceeds the free disk space of a node in a target's shard.
 *
 * Nothing of this is in the group's state. A new leader waits for the running moves, and measures
 * anew.
 */
#ifndef TARN_MEMBER_BALANCER_H
#define TARN_MEMBER_BALANCER_H

#include "core/cluster/map/map_change.h"
#include "core/cluster/member/decisions/balance/balance_bus.h"
#include "core/store/capacity.h"

/* A burst of load moves nothing, and a node that has joined has this time to become a replica. */
#define BALANCER_UNEVEN_PERIODS 3
#define BALANCER_REST_PERIODS 12
/* The pause after a failed move doubles up to this one. A cancelled move has it at once. */
#define BALANCER_PAUSE_PERIODS_MAX 64

struct balancer;

/* The mode is not off. */
struct balancer *balancer_new(const struct balance_settings *settings);
void balancer_free(struct balancer *balancer); /* NULL is allowed */
void balancer_configure(struct balancer *balancer, const struct balance_settings *settings);

/* Takes figures that this node of the map has sent. Those of a replica are dropped. */
void balancer_take_figures(struct balancer *balancer, const struct map *map, uint16_t node,
                           struct balance_figures *figures);

/* Why a shard could not serve further slots. */
enum balancer_bar {
    BALANCER_NOT_BARRED,
    BALANCER_LACKS_USER,
    BALANCER_LACKS_QUORUM,
    BALANCER_LACKS_STANDBY,
    BALANCER_IS_SPARE,
    /* With the last two, it would be the second shard with slots. */
    BALANCER_IS_NOT_CHOSEN,  /* map_awaits_sharding_choice() */
    BALANCER_BREAKS_SCRIPTS, /* member_scripts.h */
};

/* The status while a shard has one of those two bars. */
#define BALANCER_AWAITS_CHOICE                                                                     \
    "One shard keeps all slots until you choose sharding, because scripts cannot span shards. To " \
    "shard database 0, run tarn-cluster rebalance. To shard another database instead, first run "  \
    "tarn-cluster databases --sharded DB"
#define BALANCER_AWAITS_DECISION                                                                   \
    "No slots are migrated to a second shard because scripts would fail. To list them: "           \
    "tarn-cluster scripts. Then either unshard their database (tarn-cluster databases --unshard "  \
    "DB), or accept the failures (tarn-cluster rebalance)"

/* Tells for each shard of the map whether it is barred. A change ends the plan. */
void balancer_bar(struct balancer *balancer, const struct map *map, const enum balancer_bar *bars);

/* A period is over: looks at the figures, and makes a plan if one is due. `capacities` has one
 * element for each node of the map. */
void balancer_look(struct balancer *balancer, const struct map *map,
                   const struct capacity *capacities);
/* In place of balancer_look(), while the sentence says why nothing can move. */
void balancer_wait(struct balancer *balancer, const char *sentence);

/* True if balancer_next_move() has a plan to work on. */
bool balancer_is_moving(const struct balancer *balancer);
/* Notes the moves that have ended, and writes the next one into the change, whose id and time the
 * caller has set. The caller proposes it, and calls again only when it has the answer. False: no
 * move is to begin now. */
bool balancer_next_move(struct balancer *balancer, const struct map *map,
                        struct map_change *change);
/* The group did not take the last move. */
void balancer_refused(struct balancer *balancer, const char *error);

enum balance_state balancer_state(const struct balancer *balancer);
/* Whether the balancer waits because of invariant 6. */
bool balancer_lacks_capacity(const struct balancer *balancer);
const char *balancer_sentence(const struct balancer *balancer);
/* Appends a report (balance_bus.h). */
void balancer_report(struct balancer *balancer, const struct map *map, struct buffer *out);

#endif
