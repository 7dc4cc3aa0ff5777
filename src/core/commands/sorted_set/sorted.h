/* Sorted sets: ZADD, ZRANGE and their relatives. The rows run on any store; none knows a
 * connection.
 *
 *     sorted.c           single members: ZADD, ZINCRBY, ZREM, ZSCORE, ZRANK ...
 *     sorted_range.c     what a range is, and commands that need no member of it: ZCOUNT,
 *                        ZREMRANGEBYSCORE ...
 *     sorted_walk.c      the members of a range: ZRANGE, ZRANGEBYSCORE, ZRANGESTORE ...
 *     sorted_pop.c       either end: ZPOPMIN, ZMPOP, BZPOPMIN ...
 *     sorted_algebra.c   several sets: ZUNION, ZINTERSTORE, ZDIFF ...
 *
 * A command sends one event, as Redis does; it travels with the last of the command's effects. What
 * a sorted set holds is in core/store/sorted_set/sorted_value.h.
 */
#ifndef TARN_COMMANDS_SORTED_H
#define TARN_COMMANDS_SORTED_H

#include "core/commands/arguments.h"
#include "core/commands/command.h"
#include "core/store/sorted_set/sorted_value.h"

extern const struct command sorted_commands[];
extern const struct command sorted_range_commands[];
extern const struct command sorted_walk_commands[];
extern const struct command sorted_pop_commands[];
extern const struct command sorted_algebra_commands[];

/* Finds the sorted set at the first argument for a command that reads. False: it has another type,
 * and the reply says so. *entry is NULL when there is no such key. */
bool sorted_read(struct call *call, struct entry **entry);

/* A member with its score: one behind the other, or nested, which RESP3 clients get mostly. */
void sorted_reply_pair(struct reply *reply, const struct sorted_member *member, bool is_nested);

/* ---- adding ---- */

enum sorted_add_option {
    SORTED_ADD_NX = 1 << 0,
    SORTED_ADD_XX = 1 << 1,
    SORTED_ADD_GT = 1 << 2,
    SORTED_ADD_LT = 1 << 3,
    SORTED_ADD_CH = 1 << 4,
    SORTED_ADD_INCR = 1 << 5,
};

/* Reads these options behind the key. Answers the index of the argument behind them. */
uint32_t sorted_add_options(const struct call *call, unsigned allowed, unsigned *options);

/* Members among the arguments: one at first_member, the next ones `step` further on each. */
struct sorted_addition {
    unsigned options; /* enum sorted_add_option */
    uint32_t first_member;
    uint32_t step;
    const double *scores; /* one for each */
};
/* Adds them to the sorted set at the first argument, and replies as ZADD does. */
void sorted_add(struct call *call, const struct sorted_addition *what);

/* ---- ranges ---- */

enum sorted_by {
    SORTED_BY_RANK,
    SORTED_BY_SCORE,
    SORTED_BY_MEMBER, /* where all have one score */
};

/* A range as a command names it. */
struct sorted_range {
    enum sorted_by by;
    struct range ranks; /* by rank: both inside; negative ones count from the end */
    struct sorted_bound low;
    struct sorted_bound high;
};

/* Members that follow each other. */
struct sorted_run {
    uint64_t rank; /* of the first one */
    uint64_t count;
};

/* Reads the range from arguments low and high. False: the reply says what is wrong. */
bool sorted_range_read(struct call *call, uint32_t low, uint32_t high, struct sorted_range *range);
struct sorted_run sorted_range_find(const struct entry *entry, const struct sorted_range *range);

/* Removes members, one at least, and the key with the last one. */
void sorted_run_remove(struct call *call, struct place *place, const struct sorted_run *run,
                       enum event event);

#endif
