/* Read stretch: consecutive read-only commands of a pipeline that run on all of their shards at
 * once, and still appear to run in order. This is the entry node's side; read_set.h is a shard's.
 *
 *   READING -> VALIDATING -> ENDED
 *
 * A leg is one shard's share of the stretch. A command has one read in each leg that has its keys.
 *
 * Invariants
 *  1. Validation begins only after every leg has finished reading. All values that pass it were
 *     therefore current at one point in time, between the two rounds.
 *  2. The client gets only the replies before the first command that has an unanswered or outdated
 *     read. The other commands run again later.
 *
 * A pure step. A zeroed stretch is empty.
 */
#ifndef TARN_TRANSACTIONS_READ_STRETCH_H
#define TARN_TRANSACTIONS_READ_STRETCH_H

#include "base/buffer.h"

#include <stdint.h>

/* Commands that need fewer round trips than this one after another are not worth a stretch. */
#define STRETCH_ROUND_TRIPS_MIN 10
/* A stretch that exhausts its reply budget in fewer commands than this counts as a conflict. */
#define STRETCH_PROGRESS_MIN 16

enum stretch_phase { STRETCH_PLANNING, STRETCH_READING, STRETCH_VALIDATING, STRETCH_ENDED };

struct stretch_leg {
    struct buffer commands; /* uint32_t: the command of each read, ascending */
    bool is_busy;
};

struct read_stretch {
    enum stretch_phase phase;
    struct stretch_leg *legs;
    uint32_t legs_count;
    uint32_t next_leg; /* the first that has not been considered in this phase */
    uint32_t busy_count;
    uint32_t commands_count;
    uint32_t valid_count; /* leading commands whose replies have not been ruled out */
    bool is_over_budget;  /* the size of the replies has set valid_count, and not a conflict */
};

/* When a client may begin its next stretch. Positions count all commands of the client. */
struct stretch_pace {
    uint64_t resumes_at;     /* earlier commands run one after another */
    uint64_t conflict_until; /* the end of a stretch that has had its first conflict */
};

/* Gives the command a read in the leg. Returns false if it already has one there. Commands and legs
 * are both numbered from 0, in the order of their first use. */
bool read_stretch_add(struct read_stretch *stretch, uint32_t command, uint32_t leg);
/* Frees the legs, and leaves an empty stretch. */
void read_stretch_free(struct read_stretch *stretch);

/* Finds a leg that must be sent the step of the current phase. Returns false if the stretch is
 * waiting for replies, or has ended. */
bool read_stretch_next(struct read_stretch *stretch, uint32_t *leg);
/* Returns how many of the leg's reads belong to the first valid_count commands. */
uint32_t read_stretch_reads(const struct read_stretch *stretch, uint32_t leg);

/* Returns the command to which a read of the leg belongs. */
static inline uint32_t read_stretch_command(const struct stretch_leg *leg, uint32_t read) {
    return ((const uint32_t *)(const void *)leg->commands.bytes)[read];
}

/* The outcome of a leg's step. */
struct stretch_result {
    uint32_t leg;
    uint32_t reads_count; /* leading reads that were answered, or are valid; 0 after a failure */
    bool is_over_budget;  /* the shard stopped reading because of the size of its replies */
};

/* Ends a leg's step. Rules out the commands from its first unanswered or outdated read on. */
void read_stretch_take(struct read_stretch *stretch, struct stretch_result result);

/* Updates the pace after the end of a stretch that began at `position`. After one conflict, the
 * affected command runs alone. After a second one, so do all remaining commands of the stretch. */
void read_stretch_pace(const struct read_stretch *stretch, uint64_t position,
                       struct stretch_pace *pace);

#endif
