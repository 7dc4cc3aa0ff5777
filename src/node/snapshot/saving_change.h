/* A change of the log that a primary's plan asks of its replica, and what came of it: for the
 * saving thread, see saving_follow.c. One owner at a time.
 */
#ifndef TARN_SAVING_SAVING_CHANGE_H
#define TARN_SAVING_SAVING_CHANGE_H

#include "core/cluster/map/map.h"
#include "core/replication/message.h"
#include "node/config/data_folder.h"

/* The primary that a replica left for one of another shard. The replica's log was a copy of this
 * primary's, up to `end`. */
struct saving_former {
    unsigned char id[MAP_ID_BYTES];
    uint64_t epoch;        /* of its shard then; 0: there is no such primary */
    bool has_stepped_down; /* the primary was alive then, but had become a replica itself */
    struct lineage_part end;
};

struct saving_change {
    struct message_plan *plan;
    struct saving_former former;
    bool is_empty;  /* the node has no keys of its own, as after a drain */
    bool has_sites; /* its cluster has a standby site */
    bool is_remote; /* its shard's primary is in the other site */

    bool is_done;
    struct buffer report;    /* why it is not */
    struct slot_set touched; /* by what was cut off, and not rewound */
    uint64_t bytes;          /* that were cut off, and are kept */
    uint64_t effects;
    uint64_t keys; /* an estimate above DISTINCT_EXACT_MAX */
    uint32_t slots;
    bool is_unlisted; /* more was cut off than could be told */
    bool needs_base;  /* the log goes on from no snapshot that is on disk */
};

void saving_change_set(struct saving_change *change, const struct message_plan *plan);
void saving_change_clear(struct saving_change *change);

#endif
