/* Moves: slots that the cluster carries from one shard to another by itself. A move is part of the
 * map, so it outlives every node. The primaries of its two shards carry it out.
 *
 *   move_begin --> RUNNING --move_commit (its last slots)--> COMPLETED
 *                   |   ^  \-move_fail, or too many move_retry, or the map no longer fits--> FAILED
 *                   |   |   \-move_cancel--> CANCELLED
 *                   +---+ move_commit (some slots), move_retry
 *
 * Invariants
 *  1. A slot that is left in a running move belongs to the move's source, has no mark of the
 *     classic way, and is left in no other running move.
 *  2. A commit counts only in the attempt, and under the epochs of both shards, in which the slots
 *     were copied. So a retry, an end, a failover and a restart each fence every earlier commit
 *     that is still on its way.
 *  3. Committed slots stay with the target, however the move ends.
 *
 * Moves are not in the map's bytes. The group's state has them after those
 * (core/cluster/member/formats/member_state.h).
 */
#ifndef TARN_MAP_MAP_MOVES_H
#define TARN_MAP_MAP_MOVES_H

#include "core/cluster/map/map.h"

#define MAP_MOVES_RUNNING_MAX 64
#define MAP_MOVES_ENDED_MAX 32 /* the one that ended first is forgotten first */
/* A move fails after so many retries without a commit in between. */
#define MAP_MOVE_RETRIES_MAX 10
#define MAP_MOVE_ERROR_BYTES 200 /* with its zero */

/* Permanent. */
enum map_move_state {
    MAP_MOVE_RUNNING = 1,
    MAP_MOVE_COMPLETED = 2,
    MAP_MOVE_FAILED = 3,
    MAP_MOVE_CANCELLED = 4,
};

struct map_move {
    unsigned char id[MAP_ID_BYTES];
    unsigned char source[MAP_ID_BYTES];      /* a shard */
    unsigned char target[MAP_ID_BYTES];      /* a shard */
    unsigned char source_node[MAP_ID_BYTES]; /* their primaries, now or when the move ended */
    unsigned char target_node[MAP_ID_BYTES];
    enum map_move_state state;
    bool is_balancing;                /* the balancer began it */
    uint64_t attempt;                 /* retries so far */
    uint32_t failures;                /* retries since the last commit */
    uint64_t created_ms;              /* by the wall clock of the node that asked ... */
    uint64_t updated_ms;              /* ... and of the last change */
    uint64_t ended_index;             /* of the entry that ended it; else 0 */
    uint64_t bytes;                   /* sent for the committed slots */
    uint64_t hold_us_max;             /* the longest hold of writes that the source has reported */
    uint64_t rate_max;                /* bytes of images per second; 0: no limit */
    char error[MAP_MOVE_ERROR_BYTES]; /* the last one, a sentence; or "" */
    struct slot_set slots;            /* that were asked for */
    struct slot_set left;             /* of them, not committed */
};

/* The part of a change (map_change.h) that concerns its move. */
struct map_move_change {
    unsigned char id[MAP_ID_BYTES];
    uint64_t time_ms;                 /* by the wall clock of the node that asks */
    uint64_t attempt;                 /* commit, retry: the one that it belongs to */
    uint64_t source_epoch;            /* commit: of the shard, while the slots were copied */
    uint64_t target_epoch;            /* commit: likewise */
    uint64_t bytes;                   /* commit: sent for its slots */
    uint64_t hold_us;                 /* commit, retry: the longest hold of writes so far */
    uint64_t rate_max;                /* begin */
    char error[MAP_MOVE_ERROR_BYTES]; /* retry, fail */
};

/* Returns the move with this id, or NULL. */
const struct map_move *map_move_find(const struct map *map, const unsigned char id[MAP_ID_BYTES]);
/* Returns the running move that still has to carry the slot, or NULL. */
const struct map_move *map_move_of_slot(const struct map *map, uint16_t slot);
/* Return the index of the move's source or target shard; MAP_NOBODY if it is gone. Both shards of
 * a running move exist. */
uint16_t map_move_source(const struct map *map, const struct map_move *move);
uint16_t map_move_target(const struct map *map, const struct map_move *move);

uint32_t map_moves_running(const struct map *map);

/* Adds the slots that running moves still have to bring to the shard, or take from it. */
void map_add_arriving_slots(const struct map *map, uint16_t shard, struct slot_set *slots);
void map_add_leaving_slots(const struct map *map, uint16_t shard, struct slot_set *slots);
/* Adds the slots that the shard has committed as the source of the listed moves that had not ended
 * by the entry `after_index`. */
void map_add_sent_slots(const struct map *map, uint16_t shard, uint64_t after_index,
                        struct slot_set *slots);
/* Adds the slots of which the shard may still have a copy, because it is the source of a listed
 * move. */
void map_add_retained_slots(const struct map *map, uint16_t shard, struct slot_set *slots);
/* Adds the slots of which the shard may have a partial copy, because a listed move to it has not
 * committed them. The move may be running, or may have ended. */
void map_add_unreceived_slots(const struct map *map, uint16_t shard, struct slot_set *slots);

/* ---- changing a map that is not published yet ---- */

struct map_change;

/* Applies a change of a move, but for the owners of a commit's slots, which the caller sets. False:
 * the change is refused, and the report has the error. */
bool map_moves_apply(struct map *map, const struct map_change *change, struct buffer *report);
/* Fails the running moves that no longer fit the map, and notes the primaries of the others. */
void map_moves_settle(struct map *map);
/* Fails all running moves, for a map that may lack their last commits. Keys outside of their slot's
 * owner no longer count as a copy, since they may be the only ones. */
void map_moves_abandon(struct map *map, const char *error);
/* Takes in the running moves of a cluster whose shards have been added to the map. */
void map_moves_adopt(struct map *map, const struct map *other);

#endif
