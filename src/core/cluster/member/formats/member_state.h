/* What the entries of a group's log lead to: the map, who was answered last, and how far groups
 * that merge have come. The same on all nodes at the same index. Pure.
 *
 *   free ---- merge_begin ----> stands still ---- merge_end (refused) ----> free
 *                                   |
 *                                   +-- the other group adopts it, and its nodes go over
 *
 * An entry
 *   OFFSET  SIZE  MEANING
 *   0       1     kind: enum member_entry_kind, permanent
 *   1       20    who asks; zero: nobody waits for an answer
 *   21      8     session of who asks: grows with each start
 *   29      8     number in the session
 *   37      ...   by kind
 *                 changes      bytes of map_change.h
 *                 merge_begin  target group 20, contact 20, ip (length 1 before it), bus port 2
 *                 merge_end    number of the merge 8, error (length 1 before it)
 *                 adopt        group 20, number of the merge 8, its state
 *                 features     level 2 (core/store/features.h), nodes 8: a hash of the map's, all
 *                              of whom know it
 *                 adopt_known  level 2 that all nodes of the group know, nodes 8 likewise of the
 *                              adopting one; then as adopt
 *                 overrides    a batch of changes (overrides.h)
 * Who asks numbers upwards, so an entry that comes twice, or behind a later one of the same node,
 * changes nothing.
 *
 * Bytes of a state, for a snapshot: format 4 (MEMBER_STATE_FORMAT), map (length 4 before it), merge
 * (is there one 1, number 8, group 20, contact 20, ip, bus port 2), tickets (count 2; each: node
 * 20, session 8, number 8, error), absorbed groups (count 2; each: group 20, number 8); in
 * MEMBER_STATE_FORMAT_FEATURES the level 2 of what the group writes, else that is 0. Then,
 * each from its level on (core/store/features.h): the moves (moves_codec.h); the ports of each
 * node, in the order of the map (map_ports_write()), and the databases (map_databases_write()); the
 * overrides; the listings (map_listing.h); the sites (map_sites.h).
 */
#ifndef TARN_MEMBER_MEMBER_STATE_H
#define TARN_MEMBER_MEMBER_STATE_H

#include "core/cluster/map/map.h"
#include "core/cluster/member/formats/overrides.h"
#include "core/cluster/raft/fields.h"
#include "core/cluster/raft/raft_log.h"

#define MEMBER_STATE_FORMAT 1
#define MEMBER_STATE_FORMAT_FEATURES 2
#define MEMBER_ERROR_MAX 255 /* bytes of an error, its zero not counted */
#define MEMBER_ENTRY_HEAD_BYTES 37
#define MEMBER_TICKETS_MAX (2 * MAP_NODES_MAX)
#define MEMBER_ABSORBED_MAX 1024 /* the oldest is forgotten first */
#define MEMBER_FEATURES_CLASH                                                                      \
    "ERR One cluster uses data formats that older nodes in the other cluster cannot read: "        \
    "upgrade them first"
#define MEMBER_NODES_CHANGED "ERR The cluster's nodes have changed meanwhile: try again"
#define MEMBER_DATABASES_NOT_AGREED                                                                \
    "TRYAGAIN The cluster has not yet enabled support for multiple databases"
#define MEMBER_MOVES_NOT_AGREED                                                                    \
    "TRYAGAIN The cluster has not yet enabled support for atomic slot migration"
#define MEMBER_PORTS_NOT_AGREED                                                                    \
    "TRYAGAIN The cluster has not yet enabled support for standalone ports"
/* What is asked of a group that is to become part of another. */
#define MEMBER_STANDS_STILL "ERR The cluster is being merged with another one: try again"

/* Permanent. */
enum member_entry_kind {
    MEMBER_ENTRY_CHANGES = 1,
    MEMBER_ENTRY_MERGE_BEGIN = 2,
    MEMBER_ENTRY_MERGE_END = 3,
    MEMBER_ENTRY_ADOPT = 4,
    MEMBER_ENTRY_FEATURES = 5,
    MEMBER_ENTRY_ADOPT_KNOWN = 6, /* in bytes; else it is ADOPT, with features */
    MEMBER_ENTRY_OVERRIDES = 7,
};

struct member_contact {
    struct raft_id id;
    char ip[MAP_IP_BYTES];
    uint16_t bus_port;
};

void member_contact_write(const struct member_contact *contact, struct buffer *out);
void member_contact_take(struct fields *fields, struct member_contact *contact);

/* The group stands still, since it is to become part of another. */
struct member_merge {
    uint64_t number; /* index of the entry that began it; 0: there is none */
    struct raft_id group;
    struct member_contact contact; /* a node there */
};

struct member_ticket {
    struct raft_id node;
    uint64_t session;
    uint64_t number;
    char error[MEMBER_ERROR_MAX + 1]; /* "": done */
};

/* A group whose nodes are this one's now. */
struct member_absorbed {
    struct raft_id group;
    uint64_t number; /* of its merge; 0: it has no majority any more, and was overridden */
};

struct member_state {
    struct map *map; /* NULL: nothing has come yet */
    struct member_merge merge;
    struct member_ticket *tickets;
    size_t ticket_count;
    struct member_absorbed *absorbed; /* oldest first */
    size_t absorbed_count;
    uint16_t features; /* what the group may write; every node of the map knows it */
    struct overrides overrides;
};

#define MEMBER_STATE_EMPTY ((struct member_state){.map = NULL})

void member_state_free(struct member_state *state);

struct member_entry {
    enum member_entry_kind kind;
    struct raft_id asker;
    uint64_t session;
    uint64_t number;
    struct span changes;              /* CHANGES, OVERRIDES */
    struct raft_id group;             /* MERGE_BEGIN, ADOPT */
    struct member_contact contact;    /* MERGE_BEGIN */
    uint64_t merge;                   /* MERGE_END, ADOPT */
    char error[MEMBER_ERROR_MAX + 1]; /* MERGE_END */
    struct span map;                  /* ADOPT: a state */
    uint16_t features;                /* FEATURES; ADOPT: what the other group's nodes know */
    uint64_t nodes;                   /* FEATURES, ADOPT: member_state_nodes() */
};

void member_entry_write(const struct member_entry *entry, struct buffer *out);
/* It points into the bytes. False: they are no entry. */
bool member_entry_read(struct span bytes, struct member_entry *entry);
/* Returns the topology changes in an encoded entry. Empty if it is invalid or of another kind. */
struct span member_entry_changes(struct span bytes);

enum member_outcome {
    MEMBER_APPLIED,
    MEMBER_REFUSED, /* the report has the error */
    MEMBER_SECOND,  /* it came before, or a later one did */
};

/* Applies an entry of the log; of what cannot be read nothing is applied. */
enum member_outcome member_state_apply(struct member_state *state, uint64_t index,
                                       struct span bytes, struct buffer *report);

/* The last one of that node; NULL: there is none. */
const struct member_ticket *member_state_ticket(const struct member_state *state,
                                                const struct raft_id *node);
const struct member_absorbed *member_state_absorbed(const struct member_state *state,
                                                    const struct raft_id *group);
void member_state_absorb(struct member_state *state, const struct member_absorbed *absorbed);
/* This group was founded from that one by CLUSTER OVERRIDE. It stays known behind a merge: by a row
 * of a group that does not exist, which nodes of version 0.1.0 keep, too. */
void member_state_override(struct member_state *state, const struct raft_id *group);
bool member_state_overrides(const struct member_state *state, const struct raft_id *group);

/* Another number when another node comes into the map, or one leaves it. */
uint64_t member_state_nodes(const struct member_state *state);

void member_state_write(const struct member_state *state, struct buffer *out);
/* In place of what the state held. False: the bytes are none, and it is unchanged. */
bool member_state_read(struct member_state *state, struct span bytes);

/* Records the entry's ticket without applying the entry, for the first state of a new group. */
void member_state_put_ticket(struct member_state *state, const struct member_entry *entry);

#endif
