/* Stretch plan: chooses the commands of a read stretch, divides them among the shards, and
 * assembles their replies. A stretch consists of nonblocking reads that name all of their keys.
 * MGET, EXISTS and TOUCH may span shards. Any other request ends the stretch.
 *
 * Lifecycle: zeroed; stretch_plan_make(); stretch_plan_free(). Thread: the connection's home.
 */
#ifndef TARN_TRANSACTIONS_STRETCH_PLAN_H
#define TARN_TRANSACTIONS_STRETCH_PLAN_H

#include "core/transactions/read_stretch.h"
#include "node/forwarding/inlet.h"

/* A larger command gains little from a stretch, and is expensive to repeat. */
#define STRETCH_ARGS_MAX 2048

struct planned_leg {
    uint16_t shard;
    uint32_t inlet;      /* its number; 0 until the reads are sent */
    struct buffer flags; /* for TUNNEL_OPTIMISTIC */
    struct reply answers;
    struct buffer ends;     /* struct reply_mark: where each answer ends */
    uint32_t merged_count;  /* answers that have been merged, completely or in part */
    struct reply_mark next; /* the first byte that has not been merged */
};

struct stretch_plan {
    struct read_stretch stretch;
    struct planned_leg *legs; /* parallel to stretch.legs */
    bool suits_replicas;      /* replica_reads_suit() holds for all commands */
    struct buffer commands;
    struct buffer key_legs; /* uint16_t: the leg of each key of the commands that span shards */
};

/* Whether the connection's next requests are worth a stretch. If not, sets *count to the number of
 * requests that need not be examined again. */
bool stretch_plan_is_worthwhile(struct connection *connection, uint32_t *count);
/* Plans the longest stretch that begins with the connection's next request. */
void stretch_plan_make(struct stretch_plan *plan, struct connection *connection);
/* Frees the plan's contents, including the stored replies. */
void stretch_plan_free(struct stretch_plan *plan);

/* Adds the leg's reads to the inlet's flight. */
void stretch_plan_add_reads(const struct stretch_plan *plan, uint32_t leg, struct inlet *inlet);
/* Stores the reply to the leg's next read. */
void stretch_plan_take_answer(struct planned_leg *leg, const struct reply *reply);
/* Appends the reply of a command. Commands must be merged in order. */
void stretch_plan_merge(struct stretch_plan *plan, uint32_t command, struct reply *out);

#endif
