/* Feeding step: when a replica is given this node's data, and why its link ends. Pure: what is
 * known of the node, the link and the time goes in, answers come out. replica_links.c carries them
 * out; tests/simulation/node_simulation does so on simulated nodes.
 *
 *   TAKING OVER -> WAITING -> FED -> ended
 *
 *   TAKING OVER  only if the replica is a primary that hands over to this node (failover.h)
 *                [it goes on with the link: this node takes over]
 *   WAITING      [the node has a log, and data that may be copied]
 *   FED          from one log, and no other
 *   any -> ended the replica has left or is silent, or the node cannot go on with it
 *
 * Deletions must reach a replica that lacks disk space (following_step.h). While it is SHORT, the
 * primary rejects other writes whose quorum needs it, so that its reserve remains for deletions
 * (quorum_lacks_space()). Once it is EXHAUSTED, the deletions lie behind WAL that it cannot store.
 * It then skips that WAL with a sync, as soon as data has been deleted.
 *
 * The caller ends all links, too, when this node follows another primary or is copied anew.
 */
#ifndef TARN_REPLICATOR_FEEDING_STEP_H
#define TARN_REPLICATOR_FEEDING_STEP_H

#include "core/replication/feed.h"
#include "core/replication/lag.h"

/* A replica may take nothing for so long while others wait for that, or the log lacks room. */
#define FEEDING_STALL_MS 10000
/* The same for a remote copy (core/cluster/map/map_link.h). */
#define FEEDING_REMOTE_STALL_MS 2000
/* A remote copy that is silent for so long has a half-open link. */
#define FEEDING_REMOTE_SILENCE_MS 10000
/* The other site waits at most so long for a write to reach all failover candidates. */
#define FEEDING_HOLD_MS 2000
/* Data counts as deleted once the primary has this fraction less than the replica. */
#define FEEDING_DELETED_PARTS 8

enum feeding_action {
    FEEDING_WAITS,
    FEEDING_GOES_ON, /* to the next state */
    FEEDING_ENDS,    /* reason */
};

struct feeding_move {
    enum feeding_action action;
    const char *reason;
};

/* A link that is not fed yet. */
struct feeding_wait {
    bool has_left;   /* the replica closed it */
    bool has_spoken; /* the replica sent something */
    int64_t began_ms;
    int64_t now_ms;
    int64_t timeout_ms; /* repl-timeout */
};

/* The node, as a source for its replicas. */
struct feeding_source {
    bool has_log;
    bool is_whole;   /* all data is here, and of one moment */
    bool is_cut_off; /* a replica whose own link is down */
};

/* GOES_ON: this node takes over. The old primary speaks on the link first: it may have given up the
 * hand-over since it began the link. */
struct feeding_move feeding_step_take_over(const struct feeding_wait *wait);
/* GOES_ON: the replica gets data from now on. */
struct feeding_move feeding_step_begin(const struct feeding_wait *wait,
                                       const struct feeding_source *source);

/* A head, and a replica in its site that asks for a plan. */
struct feeding_chain {
    struct lineage_log own;
    struct lineage_log replica;
    uint64_t primary_end; /* of the primary's WAL; UINT64_MAX: not known yet */
};
/* Whether the replica has WAL that the head has yet to receive. A plan would discard that WAL, so
 * the replica must wait until the head has reached it, or has learned of a fork. */
bool feeding_step_is_ahead(const struct feeding_chain *chain);

/* Keeps the other site from getting ahead of the next primary. Initially all zero. */
struct feeding_hold {
    struct lag lag;
    uint64_t released;
};
struct feeding_offsets {
    uint64_t end;  /* of the WAL */
    uint64_t kept; /* quorum_kept() */
};
/* Returns the WAL offset up to which a head may be fed. */
uint64_t feeding_step_release(struct feeding_hold *hold, struct feeding_offsets offsets,
                              int64_t now_ms);

/* Whether the replica has discarded its WAL for a sync, has not saved the new data yet, and is
 * still able to do so. */
bool feeding_step_is_resyncing(enum feed_stage stage, const struct feed_figures *figures);

struct feeding_space {
    struct message_space replica;
    uint64_t data_bytes; /* of this node */
    bool is_other_resyncing;
};
/* Whether a replica is to skip the WAL with a sync. A sync discards the replica's copy on disk, so
 * it waits until it can help, and until no other replica is incomplete. */
bool feeding_step_skips_log(const struct feeding_space *space);

/* A link that is fed. */
struct feeding_link {
    enum feed_stage stage;
    bool is_remote_copy; /* see struct map_link */
    bool is_of_log;      /* the log that it is fed from is still the node's */
    bool is_memory;      /* that log is in memory alone */
    uint64_t log_from;   /* it may lose what is before this position */
    uint64_t sent;       /* position up to which the replica got the log */
    bool is_awaited;     /* other receivers wait until the replica takes images */
    bool is_short;       /* the log comes near log-size-max */
    bool skips_log;      /* feeding_step_skips_log() */
    int64_t heard_ms;    /* when the replica was last heard */
    int64_t moved_ms;    /* when it last took bytes */
    int64_t needs_ms;    /* when it last came to need less of the log, or needed none */
    int64_t now_ms;
    int64_t timeout_ms;
};

/* Why the link ends; NULL: it goes on. */
const char *feeding_step_end(const struct feeding_link *link);
/* The same, if the log no longer has what the replica needs next, or may lose it at any
 * time; otherwise NULL. */
const char *feeding_step_lacks_log(const struct feeding_link *link);

/* A replica whose link has ended. */
struct feeding_past {
    bool is_known;  /* it has said who it is */
    bool is_node;   /* a tool that reads the log has no name, and does not come back */
    uint64_t needs; /* feed_needs() */
};
/* True: the log is kept from past.needs on, since the replica may come back. */
bool feeding_step_keeps_log(const struct feeding_past *past);

/* The time without replicas. */
struct feeding_backlog {
    int64_t since_ms; /* when the last one left */
    int64_t now_ms;
    int64_t ttl_ms; /* repl-backlog-ttl; 0: no limit */
};
/* True: no replica is expected any more, and a log that is only for replicas ends. */
bool feeding_step_is_deserted(const struct feeding_backlog *backlog);

#endif
