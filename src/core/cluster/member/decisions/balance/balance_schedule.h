/* Balance schedule: a plan as a list of moves, one for each pair of a source and a target, and
 * which of them have begun. Shards are numbered as in the map that the plan was made for. Pure.
 */
#ifndef TARN_MEMBER_BALANCE_SCHEDULE_H
#define TARN_MEMBER_BALANCE_SCHEDULE_H

#include "core/cluster/map/balance/balance_plan.h"
#include "core/cluster/member/decisions/balance/balance_bus.h"

struct scheduled_slot {
    uint16_t source;
    uint16_t target;
    uint16_t slot;
    uint64_t bytes;
};

/* Begins as zeros, which is empty. */
struct balance_schedule {
    uint32_t move_count;                /* that the plan had at first */
    uint32_t slot_count;                /* of moves that have not begun; 0 empties the schedule */
    struct scheduled_slot slots[SLOTS]; /* by source, target and slot */
};

struct scheduled_move {
    uint16_t source;
    uint16_t target;
    struct slot_set slots;
};

/* Makes the plan for the problem, in place of what the schedule held. */
void balance_schedule_make(struct balance_schedule *schedule,
                           const struct balance_problem *problem);

/* Takes the first move out that can begin. A move has to wait if it would leave a shard with a
 * weight without slots, since its primary would become a replica then. False: there is none. */
bool balance_schedule_take(struct balance_schedule *schedule, const struct map *map,
                           const struct balance_holder *holders, struct scheduled_move *move);

uint64_t balance_schedule_bytes(const struct balance_schedule *schedule);
/* Appends the moves as a report has them, up to `bytes_max`. The last one may lack ranges. */
void balance_schedule_list(const struct balance_schedule *schedule, const struct map *map,
                           size_t bytes_max, struct buffer *moves);

#endif
