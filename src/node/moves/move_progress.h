/* Move progress: what the two primaries of a move know of it beyond the map. For commands and INFO.
 *
 * Thread: any. The figures are those of the replicator's last step.
 */
#ifndef TARN_REPLICATOR_MOVE_PROGRESS_H
#define TARN_REPLICATOR_MOVE_PROGRESS_H

#include "base/histogram.h"
#include "core/moves/move_source.h"
#include "core/moves/move_target.h"
#include "node/config/parts.h"

struct move_progress {
    unsigned char id[MAP_ID_BYTES];
    bool is_source;
    enum move_source_stage source_stage; /* if is_source */
    uint64_t batch_bytes;                /* that the target has applied, and no commit has yet */
    uint64_t left_bytes;                 /* of the slots that are not committed; if is_source */
    int64_t heard_ms;                    /* wall clock: the peer's last message; 0: never */
    uint64_t hold_us_max;                /* if is_source */
};

/* False: this node has no part in that move now. */
bool move_progress_read(const struct server *server, const unsigned char id[MAP_ID_BYTES],
                        struct move_progress *progress);

/* All moves since the process began. */
struct move_totals {
    uint64_t sent_bytes;
    uint64_t received_bytes;
    uint64_t slowdowns;        /* how often writers were slowed so that a copy could catch up */
    struct histogram holds_us; /* for which this node, as a source, has held writes */
};
void move_totals_read(const struct server *server, struct move_totals *totals);

#endif
