/* The data of a batch in simulated clusters (cluster_slots.h): what the two steps of a move call
 * (core/moves/move_source.h, core/moves/move_target.h). Images are cut one by one, the log is read
 * late, payloads are applied late, and a disk that takes no writes fails the batch.
 */
#ifndef TARN_TESTS_SIMULATION_CLUSTER_STREAMS_H
#define TARN_TESTS_SIMULATION_CLUSTER_STREAMS_H

#include "core/moves/move_source.h"
#include "core/moves/move_target.h"
#include "tests/simulation/cluster_slots.h"

/* One side of a batch. The steps' context begins with it. */
struct stream {
    struct slots *slots;
    struct node *node;
    bool is_open;
    uint64_t epoch; /* of the node, at the begin */
    struct slot_set batch;
    bool has_digest;
    uint64_t digest;

    /* At the source. */
    uint16_t next_image;
    size_t cuts[DATA_SLOTS]; /* where the log ended at each image */
    size_t read;             /* of the log */
    bool wants_digest;
    size_t digest_place;
    uint64_t pace; /* a payload is there at one call of so many, at least */
    uint32_t
        pin_looks; /* under a hold, a transaction over shards has the batch for so many steps */

    /* At the target. */
    struct buffer waiting; /* payloads */
    uint64_t taken_bytes;
    uint64_t applied_bytes;
    uint64_t keep_bytes;
    size_t keep_place; /* in the log, once keep_bytes are applied; SIZE_MAX before */
};

extern const struct move_source_data stream_source_data;
extern const struct move_target_data stream_target_data;

/* The target applies some of its payloads. */
void stream_turn(struct stream *stream);

#endif
