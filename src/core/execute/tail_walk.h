/* Tail walk: the effects of a snapshot's tail that its images do not hold yet, in their order.
 *
 * An effect of node scope (a flush) may concern some slots only: whoever is told looks at their
 * positions. Thread: any; blocks.
 */
#ifndef TARN_EXECUTE_TAIL_WALK_H
#define TARN_EXECUTE_TAIL_WALK_H

#include "core/commands/effect_codec.h"
#include "core/snapshot/snapshot_reader.h"

struct tail_effect {
    uint64_t position; /* of its frame */
    const struct effect_record *record;
    struct span bytes; /* its entry; gone with the next one */
};

/* What the images hold of each slot is what the log has up to there. */
struct tail_positions {
    uint64_t of_slot[SLOTS]; /* 0: it has no image */
    uint64_t end;            /* none is behind it */
};
void tail_positions_read(const struct snapshot_reader *reader, struct tail_positions *positions);

/* False: the visitor answered that, or the tail cannot be read: then a sentence is appended to the
 * report. */
typedef bool tail_visit(void *context, const struct tail_effect *effect);
bool tail_walk(const struct snapshot_reader *reader, const struct tail_positions *positions,
               tail_visit *visit, void *context, struct buffer *report);
/* The same, but the effects on records of transactions over shards are visited, too. */
bool tail_walk_with_records(const struct snapshot_reader *reader,
                            const struct tail_positions *positions, tail_visit *visit,
                            void *context, struct buffer *report);

#endif
