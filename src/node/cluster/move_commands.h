/* Move commands: the two ways to begin, watch and cancel moves of slots
 * (core/cluster/map/map_moves.h). Valkey's CLUSTER MIGRATESLOTS is sent to the source, Redis'
 * CLUSTER MIGRATION IMPORT to the target. Both begin the same kind of move, and each family of
 * commands shows all moves of the node's shard.
 */
#ifndef TARN_CLUSTER_MOVE_COMMANDS_H
#define TARN_CLUSTER_MOVE_COMMANDS_H

#include "node/cluster/cluster.h"

/* Planners (cluster.h): MIGRATESLOTS, CANCELSLOTMIGRATIONS, and MIGRATION IMPORT or CANCEL. */
void plan_migrate_slots(struct cluster_plan *plan, const struct span *args, uint32_t args_count);
void plan_cancel_exports(struct cluster_plan *plan, const struct span *args, uint32_t args_count);
void plan_migration(struct cluster_plan *plan, const struct span *args, uint32_t args_count);

/* The arguments `ALL` or `ID id` of MIGRATION STATUS and CANCEL. */
struct move_choice {
    bool is_all;
    bool has_id; /* a text that is no id chooses nothing */
    unsigned char id[MAP_ID_BYTES];
};
/* Returns NULL, or an error without its code word. */
const char *move_choice_read(const struct span *args, uint32_t args_count,
                             struct move_choice *choice);

static inline bool move_is_chosen(const struct move_choice *choice, const struct map_move *move) {
    return choice->is_all || (choice->has_id && memcmp(choice->id, move->id, MAP_ID_BYTES) == 0);
}

/* Write the replies of GETSLOTMIGRATIONS and of MIGRATION STATUS. */
void moves_reply_as_valkey(struct session *session, const struct cluster_seat *seat);
void moves_reply_as_redis(struct session *session, const struct cluster_seat *seat);

#endif
