/* Weaknesses: what a cluster could not survive now, or needs a person for. INFO cluster and the log
 * tell them.
 *
 *   weakness_find()    the map, who is away, whose disk is full -> what is weak at this moment
 *   weakness_follow()  that, and the time -> what has lasted long enough to be told, or is over
 *   weakness_write()   sentences for people; weakness_write_counts(): numbers for programs
 *
 * Pure functions. Each kind is a row of the table in core/health/health_rules.h.
 */
#ifndef TARN_MEMBER_WEAKNESS_H
#define TARN_MEMBER_WEAKNESS_H

#include "core/cluster/member/member.h"
#include "core/health/health_rules.h"

/* Of more at a time, some are not told. */
#define WEAKNESSES_MAX 256
/* A sentence names no more shards or nodes. */
#define WEAKNESS_NAMES_MAX 8
/* An election or a restart passes sooner, and is not told. */
#define WEAKNESS_LASTING_MS 2000
/* A slot that a tool moves key by key mostly arrives sooner. */
#define WEAKNESS_HALF_MOVED_MS 5000
/* A switchover normally ends sooner. */
#define WEAKNESS_SWITCHOVER_MS 30000
#define WEAKNESS_NAME_BYTES (MAP_NAME_BYTES + 48)

struct weakness {
    enum weakness_kind kind;
    unsigned char subject[MAP_ID_BYTES]; /* the shard or node; zero: the cluster */
    char name[WEAKNESS_NAME_BYTES];      /* its address; "" for the cluster */
};

struct weaknesses {
    size_t count;
    struct weakness items[WEAKNESSES_MAX];
};

/* What a node knows of another one. */
struct weakness_node {
    bool is_away;
    bool is_voter;
    bool is_linked;  /* its process runs, even if it is away */
    bool is_syncing; /* a remote node that is known to be loading, or in a full sync */
    bool is_disk_low;
    bool has_other_users;
    bool has_other_options;
    enum member_disk disk;
};

struct weakness_view {
    const struct map *map;             /* NULL: none has come yet */
    const struct weakness_node *nodes; /* of the map, in its order */
    size_t voters;
    uint16_t min_replicas; /* this node's min-replicas-to-write */
    bool awaits_peers;     /* cluster-peers has not formed the cluster yet */
    bool has_leader;
    bool is_standby;        /* this node is in the standby site */
    bool awaits_other_site; /* elections wait for the other site after a restart */
    bool is_overridden;     /* two clusters take writes for the same slots */
    bool is_unmarked;       /* the caller knows that no slot is migrating or importing */
};

void weakness_find(const struct weakness_view *view, struct weaknesses *found);
/* Returns how many weaknesses of this kind the list has. */
size_t weakness_count(const struct weaknesses *list, enum weakness_kind kind);

/* ---- over time ---- */

struct weakness_record {
    struct weakness weakness;
    uint64_t since_ms; /* it began, or ended */
    bool is_there;
    bool is_told;
};

struct weakness_history {
    size_t count;
    struct weakness_record records[WEAKNESSES_MAX];
};

/* Answers what is to be told now: what has begun, and what is over. */
void weakness_follow(struct weakness_history *history, const struct weaknesses *found,
                     uint64_t now_ms, struct weaknesses *begun, struct weaknesses *over);
/* All that was told, and is not over. */
void weakness_told(const struct weakness_history *history, struct weaknesses *told);

/* ---- texts ---- */

/* Appends a sentence for all of this kind. False: there are none. */
bool weakness_write_kind(const struct weaknesses *list, enum weakness_kind kind,
                         struct buffer *text);
/* The same without an explanation: what is over. */
bool weakness_write_title(const struct weaknesses *list, enum weakness_kind kind,
                          struct buffer *text);
/* Appends the sentences of all kinds, with WEAKNESS_SEPARATOR between them. */
void weakness_write(const struct weaknesses *list, struct buffer *text);
/* Appends "single_copy=2,one_zone=0 ...": each kind with the number of its shards or nodes. */
void weakness_write_counts(const struct weaknesses *list, struct buffer *text);

#endif
