/* A member's part in a cluster with two sites. core/cluster/map/map_sites.h defines the terms, and
 * README.md gives the reasons. 
 *
 *   member_sites.c    messages, this node's site, the end of a switchover, the lag
 *   site_copies.c     a primary tracks its remote nodes, and chooses the head and the complete ones
 *   site_promotion.c  promotion and fencing
 *   site_rescue.c     when a standby node saves its data before it follows a primary
 *   site_retention.c  the WAL that each node retains for the other site
 *
 * Invariants
 *  1. Outside a switchover, a standby node does not vote and is in no in-sync set of a home
 *     primary.
 *  2. A node becomes complete only with the WAL that existed when migrations began to wait for it.
 *     Only an operator takes the flag from a shard's last complete node.
 *  3. A node that has answered a promotion's query acknowledges nothing more to its primary.
 *  4. A node that hears of a later generation stops serving, stores the generation, and joins it.
 *  5. After all nodes of a site have restarted, no primary is elected until the other site has been
 *     heard or detached.
 *
 * Body of a MEMBER_SITE message; numbers are little endian
 *   SIZE  MEANING
 *   1     enum site_message_kind
 *   1     enum site_message_flag
 *   8     attempt of a promotion
 *   20    start of the sender's process
 *   8     index of its topology
 *   28    history of its WAL: epoch, ID
 *   24    WAL offsets: end, written, synced
 */
#ifndef TARN_MEMBER_SITES_MEMBER_SITES_H
#define TARN_MEMBER_SITES_MEMBER_SITES_H

#include "core/cluster/map/map_sites.h"
#include "core/cluster/member/common/member_core.h"
#include "core/replication/lag.h"

/* Permanent. */
enum site_message_kind {
    SITE_REPORT = 1,  /* from a remote node to its primary */
    SITE_QUERY = 2,   /* from the node that runs a promotion to the others of its site */
    SITE_ANSWER = 3,  /* to a query */
    SITE_RELEASE = 4, /* the promotion has failed */
    SITE_OFFSET = 5,  /* periodically, to all nodes of the shard */
};

enum site_message_flag {
    SITE_IS_WHOLE = 1,    /* the sender's data is loaded, and of one point in time */
    SITE_HAS_BASE = 2,    /* a restart would recover that data */
    SITE_HEARS_OTHER = 4, /* it still reaches the other site */
    /* Only in answers. */
    SITE_CHECKS_DISK = 8,    /* its test write has not finished */
    SITE_CANNOT_WRITE = 16,  /* that write has failed, or its WAL accepts no writes */
    SITE_IS_SHORT = 32,      /* of disk space or memory */
    SITE_AWAITS_RESCUE = 64, /* see struct member_replication */
};

struct site_message {
    enum site_message_kind kind;
    unsigned flags;
    uint64_t attempt;
    struct raft_id start;
    uint64_t map_index;
    struct history history;
    uint64_t position;
    uint64_t written;
    uint64_t synced;
};

/* A remote node's progress, as tracked by its primary. Reset with each epoch. */
struct site_copy {
    struct site_message report; /* the last one */
    uint64_t reported_ms;       /* 0: there is none */
    uint64_t present_ms;        /* it has reported without interruption since then */
    uint64_t data_ms;           /* its WAL last advanced, or was up to date */
    uint64_t map_ms;            /* likewise its topology */
    uint64_t head_ms;           /* it last worked as the head, or was appointed */
    uint64_t awaited_reading;   /* migrations wait for it since this reading; 0: only if complete */
    bool is_dismissed;          /* a proposal may have ended its completeness */
    bool has_mark;
    uint64_t mark; /* the end of the WAL at the following reading */
};

/* The state of another node that outlasts an epoch. */
struct site_peer {
    struct site_message site_answer; /* to this node's promotion */
    uint64_t retained_from; /* the WAL offset from which it would resume: site_retention.c */
    struct raft_id witness; /* the start of its process: site_rescue.c */
};

/* The state of the shard's replication between the sites. Reset with each epoch. */
struct site_epoch {
    uint64_t began_ms;
    uint64_t shard_hash;  /* of the shard's slots and complete nodes */
    uint64_t shard_index; /* of the topology that last changed them */
    bool has_acknowledged;
    uint64_t acknowledged; /* see struct standby_progress */
    struct lag lag;
};

struct member_sites {
    struct site_epoch epoch;
    struct standby_progress told;
    bool has_met_other_site; /* this process has heard the other site, or a node that has */
    bool has_explained_wait; /* the server log says that elections wait for that */
    uint64_t reported_hash;  /* of the last report that this node sent */
    uint64_t current_ms;     /* a remote node has all writes up to this time; 0: unknown */
    uint64_t lacking_bytes;  /* and lacks this much of the WAL that it has heard of */
    uint64_t name_due_ms;    /* cluster-site may be proposed then */
    uint64_t end_due_ms;     /* the end of the switchover may be proposed then */
    uint64_t offset_due_ms;  /* SITE_OFFSET is sent then */

    struct raft_id data_shard;      /* the shard that this node's data belongs to */
    struct lineage_part seen_end;   /* of this node's WAL at the last event */
    enum rescue_scope rescue_scope; /* as last told to the outlet */

    struct raft_id promoter; /* whose query this node has answered ... */
    uint64_t muted_until_ms; /* ... which binds it until then */
    uint64_t attempt;        /* of this node's own promotion */
    bool is_forced;
    struct member_wish promotion;
};

/* ---- member_sites.c ---- */

void member_sites_open(struct member *member);
/* How long a node of the other site may be silent or stalled before that has consequences. */
uint64_t member_sites_patience_ms(const struct member *member);
/* Describes this node in a message. The member must have a topology. */
struct site_message member_sites_describe(const struct member *member, enum site_message_kind kind);
void member_sites_send(struct member *member, const struct raft_id *target,
                       const struct site_message *message);
/* Returns false if the body is too short. Ignores additional bytes. */
bool site_message_read(struct span bytes, struct site_message *message);
void member_sites_received(struct member *member, struct member_node *node, struct span bytes);
/* Does what is due after an event. */
void member_sites_settle(struct member *member);

/* ---- site_copies.c: on a primary ---- */

/* Forgets the remote nodes at the start of an epoch. */
void site_copies_forget(struct member *member);
void site_copies_take_report(struct member *member, struct member_node *node,
                             const struct site_message *report);
/* Appends the next change of the shard's head or complete nodes, if there is one. */
void site_copies_plan(struct member *member, struct buffer *changes);
/* Updates and returns what the remote nodes have. */
struct standby_progress site_copies_measure(struct member *member);
/* Whether each complete node has reported that its data is not whole. */
bool site_copies_are_syncing(struct member *member);
/* Whether the replica may join the in-sync set. */
bool site_copies_may_join(const struct member *member, uint16_t node);
/* Whether a switchover has made this member of the in-sync set unnecessary. */
bool site_copies_must_leave(const struct member *member, uint16_t node);

/* ---- site_rescue.c ---- */

/* Tracks the origin of this node's data, and tells the outlet which losses need a rescue snapshot.
 * The node must be in the topology. */
void site_rescue_settle(struct member *member);

/* ---- site_retention.c ---- */

void site_retention_take_offset(const struct member *member, struct member_node *node,
                                const struct site_message *message);
/* Sends this node's offset when that is due. Returns standby_progress.retained_from. */
uint64_t site_retention_settle(struct member *member);

/* ---- site_promotion.c ---- */

/* Starts member_promote_site(). Returns false if it was refused. */
bool member_promote_site_begin(struct member *member, uint64_t ticket, bool is_forced);
/* Takes a query, an answer or a release. */
void site_promotion_received(struct member *member, struct member_node *node,
                             const struct site_message *message);
/* Advances this node's promotion. Returns true if the node's role must end, as after fencing. */
bool site_promotion_settle(struct member *member);
/* Fences this node if the hello comes from a later generation. If it returns true, the caller must
 * end the node's role before anything is written to disk. */
bool site_fence_if_superseded(struct member *member, const struct member_message *hello);
/* Notes whether the node's last pulse shows that the other site has not been promoted. */
void site_note_pulse(struct member *member, const struct member_node *node);
/* Whether the other site may have been promoted while this one was down. */
bool site_may_be_superseded(const struct member *member);

#endif
