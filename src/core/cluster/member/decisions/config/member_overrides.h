/* A member's part in the cluster's overrides (overrides.h): which ones the node uses, whether they
 * are recent enough to authenticate clients, and how a change reaches all nodes.
 *
 * After startup
 *   MISSING -> UNCONFIRMED   the node has joined its cluster
 *   UNCONFIRMED -> USABLE    a Raft read has completed, or no leader has answered in time
 *   any -> MISSING           the node is fenced, because a disk was restored or cloned
 * A node that awaits a briefing (member_briefing.h) is UNCONFIRMED, unless it was USABLE and is not
 * fenced.
 *
 * A change
 *   wait for a leader and the feature level -> commit -> wait until the nodes report it as applied
 * A change that does not fit is retried after a purge of deletions (member_deletions.h).
 *
 * Invariants
 *  1. The overrides in use never go back to an older version, unless a leader has confirmed them.
 *     That happens only after the node has left a Raft history, where a briefing also suffices.
 *  2. When a change succeeds, every node has applied it, except nodes that are down or that did not
 *     respond within the node timeout. A change of options waits only for the node's own site.
 *
 * MEMBER_OVERRIDES on the bus: enum overrides_step (1), and a body. That of a question or an answer
 * is a version (8). The receiver of a question answers once it has applied that version.
 *
 * Thread: the member's.
 */
#ifndef TARN_MEMBER_MEMBER_OVERRIDES_H
#define TARN_MEMBER_MEMBER_OVERRIDES_H

#include "core/cluster/member/common/member_wish.h"
#include "core/cluster/member/decisions/config/member_briefing.h"
#include "core/cluster/member/decisions/config/member_salvage.h"
#include "core/cluster/member/formats/overrides.h"

struct member_node;

/* A starting node waits for a leader for cluster-node-timeout, within these bounds. */
#define OVERRIDES_CONFIRM_MS_MIN 3000
#define OVERRIDES_CONFIRM_MS_MAX 10000

enum overrides_freshness { OVERRIDES_MISSING, OVERRIDES_UNCONFIRMED, OVERRIDES_USABLE };

/* The overrides that a node must put into effect, through member_salvage_preview(). */
struct overrides_view {
    struct overrides set;
    struct overrides lost; /* only to be reported: member_salvage.h */
    enum overrides_freshness freshness;
    uint64_t serial; /* increases whenever the other fields change */
};

/* Returns the current view, which is valid until the next event. */
const struct overrides_view *member_overrides(const struct member *member);

/* ---- for the other parts of the member ---- */

/* These values are permanent. */
enum overrides_step {
    OVERRIDES_ANSWER = 0,
    OVERRIDES_QUESTION = 1,
    OVERRIDES_BRIEFING_REQUEST = 2,
    OVERRIDES_BRIEFING = 3,
    OVERRIDES_SALVAGE = 4,
};

struct member_overrides {
    struct overrides_view view;
    struct raft_id view_group;      /* the last confirmed group whose overrides the view took */
    struct raft_id confirmed_group; /* the group in which a Raft read last completed */
    uint64_t joined_ms;             /* when the wait for the first such read began */
    uint64_t read_due_ms;
    uint32_t doubts;         /* counts the calls of member_overrides_doubt() */
    struct member_wish wish; /* the active change; is_done once it is committed */
    struct buffer changes;   /* its batch */
    bool is_proposed;
    bool lacks_space;       /* it waits for a purge of deletions */
    uint64_t tried_version; /* the last version into which it did not fit */
    uint64_t committed;     /* the version that the nodes must apply */
    uint64_t ask_due_ms;
    struct briefing_state briefing;
    struct raft_id briefed_group; /* whose briefing is in the view, until a leader confirms it */
    struct buffer briefed_notes;  /* its fork_notes_write(); empty after a restart */
    uint64_t poll_due_ms;
    size_t polled; /* the place in member.nodes that was last asked for newer overrides */
    struct salvage_state salvage;
};

struct config_peer {
    uint64_t overrides_applied; /* the version that the node has reported */
    uint64_t overrides_awaited; /* it waits for this node to apply that version; 0: it does not */
    struct briefing_peer briefing;
};

/* Set in the ID of a Raft read that confirms a node's overrides. The low bits are `doubts`. */
#define MEMBER_READ_OVERRIDES (UINT64_C(1) << 62)

/* Notes that this read has succeeded. Ignores a read that began before the latest call of
 * member_overrides_doubt(), because its result may be older than the overrides that the node has
 * adopted since. */
void member_overrides_confirmed(struct member *member, uint64_t read_id);
/* Has the next leader confirm the overrides again, even if its version of them is lower. */
void member_overrides_doubt(struct member *member);
/* Uses a copy of SET until the Raft log has newer or confirmed overrides. */
void member_overrides_adopt(struct member *member, const struct overrides *set);
/* Returns the newest known overrides of this group, from its Raft log or from a briefing. */
const struct overrides *member_overrides_latest(const struct member *member);
/* Whether the overrides in use may come from an earlier group: the node has entered a group, but
 * has received neither its topology nor a briefing. False for a member that cannot reopen its Raft
 * log, which lacks a topology too, but has not changed groups. */
bool member_overrides_may_be_foreign(const struct member *member);
/* Uses the overrides of a briefing that an earlier process has stored, if they are still newer. */
void member_overrides_recall(struct member *member, const struct overrides *set);
/* Whether the cluster has overrides, or may have acquired some while this node was down. */
bool member_overrides_are_expected(const struct member *member);
/* Sends a MEMBER_OVERRIDES message. */
void member_overrides_send(struct member *member, const struct member_node *node,
                           enum overrides_step step, struct span body);
/* Whether the node has put this version of its group's overrides, or a later one, into effect. */
bool member_overrides_has_applied(struct member *member, uint64_t version);
/* Takes a MEMBER_OVERRIDES message. */
void member_overrides_received(struct member *member, struct member_node *node, struct span bytes);
/* Updates the view, and advances the active change. */
void member_overrides_settle(struct member *member);
void member_overrides_free(struct member *member);
/* Starts member_overrides_change(). */
void member_overrides_change_begin(struct member *member, uint64_t ticket, struct span changes);
/* Implements member_overrides_applied(). */
void member_overrides_note_applied(struct member *member, uint64_t version);

#endif
