/* The state that carrying.c, narrowing.c and shard_clocks.c share. */
#ifndef TARN_TRANSACTIONS_CARRYING_PARTS_H
#define TARN_TRANSACTIONS_CARRYING_PARTS_H

#include "core/commands/keyspace/carriage.h"
#include "node/transactions/mentions.h"

/* How a command is carried out. */
enum way {
    WAY_CUT,   /* by plan_cut() */
    WAY_FLUSH, /* likewise, and it runs in the scratch for the commands behind it */
    WAY_SCRATCH,
    WAY_FIRST_KEY,
    WAY_STREAMS,
    /* narrowing.h replaces WAY_SCRATCH by these. The first three still run in the scratch. */
    WAY_INTERSECTION,
    WAY_DIFFERENCE,
    WAY_IF_FREE,
    WAY_PREVIEW,
    WAY_EACH_KEY,
};

/* A key that is fetched. */
struct fetch {
    uint32_t key; /* in mentions */
    enum carriage_view view;
    struct span argument;
    struct buffer request; /* holds an argument that is not part of the command */
    struct span group;     /* of XREADGROUP, which must exist; or without bytes */
    bool is_due;           /* the view has yet to be fetched */
    bool is_asked;         /* the look in progress fetches it */
    bool is_for_scratch;
    uint32_t command;    /* the first one that names the key */
    bool is_shared;      /* another command in the scratch names the key, too */
    bool is_only_moved;  /* all commands that name the key move one element, as LMOVE does */
    uint32_t pops_count; /* of these commands, those that take an element from the key */
    /* The answers. */
    struct buffer effects;
    bool lacks_group;
    uint64_t members_count; /* from a probe */
    struct buffer error;    /* from a preview, as is the next field */
    char event;
};

/* The time at which a shard runs its part: shard_clocks.h. */
struct shard_clock {
    enum { SHARD_CLOCK_UNKNOWN, SHARD_CLOCK_ASKED, SHARD_CLOCK_REPORTED } state;
    int64_t now_ms;
};

struct carrying {
    struct plan *plan;
    struct shard_clock *clocks; /* by part */
    struct mentions mentions;
    enum way *ways;     /* by command */
    uint32_t *fetch_of; /* by mention: its fetch */
    struct buffer fetches;
    bool has_looked;
    uint64_t share_bytes; /* the limit for each view in the last look */
    bool was_share_small; /* a view exceeded that limit */
    bool finds_keys;      /* a command reads keys that it does not name */
    bool tracks_reads;    /* the client may cache the reply of the command in the scratch */
    struct buffer marks;
    struct span first_marks;

    /* The items of the key that the scratch has changed last. */
    struct buffer items;
    struct buffer items_key;
    uint32_t items_database;
    bool items_write;
    size_t output_bytes; /* of all items that the scratch has made */
};

/* Adds carry-fetch for a view that has no argument and no limit. `is_taken`: see plan_piece. */
void carrying_add_view(struct plan *plan, struct scratch_key key, char view, bool is_taken);

/* Returns the number of fetches. */
static inline size_t fetches_count(const struct carrying *carrying) {
    return carrying->fetches.length / sizeof(struct fetch);
}

/* Returns a fetch. Adding another one invalidates the pointer. */
static inline struct fetch *fetch_at(const struct carrying *carrying, size_t index) {
    return (struct fetch *)(void *)carrying->fetches.bytes + index;
}

/* Returns the command's row in the command table. */
static inline const struct command *row_of(const struct plan_command *planned) {
    return planned->command.command->command;
}

/* Whether the command's row has this strategy. */
static inline bool has_strategy(const struct plan_command *planned,
                                enum cross_shard_strategy strategy) {
    return row_of(planned)->cross_shard == strategy;
}

#endif
