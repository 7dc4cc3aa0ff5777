/* A member's part in balancing the cluster (core/cluster/member/member.h).
 *
 *   leader                                   each node
 *   a period is over: balancer_look()
 *   report --------------------------------> keeps it, for CLUSTER REBALANCE
 *                                            a primary: outlet.measure()
 *   balancer_take_figures() <--------------- member_figures_tell()
 *   with each heartbeat: proposes a move
 *
 * With cluster-rebalance off nothing is sent or measured.
 */
#ifndef TARN_MEMBER_MEMBER_BALANCE_H
#define TARN_MEMBER_MEMBER_BALANCE_H

#include "core/cluster/member/decisions/balance/balance_bus.h"

struct member;
struct member_message;
struct member_node;

/* Answers outlet.measure(), outside of the callback. The slots ascend. */
void member_figures_tell(struct member *member, const struct balance_figure *slots, size_t count,
                         uint64_t now_ms);

/* The bytes of the leader's last report; empty if the leader sends none. Valid until the next
 * event. */
struct span member_balance_report(const struct member *member);

/* ---- for the other parts of the member ---- */

struct member_balance {
    struct balancer *balancer; /* while this node leads, and the mode is not off */
    uint64_t period_ms;        /* when the last period began */
    bool is_proposing;
    bool awaits_decision;    /* BALANCER_AWAITS_DECISION was logged, and its end was not */
    bool awaits_choice;      /* BALANCER_AWAITS_CHOICE was logged, and still holds */
    bool lacks_capacity;     /* the server log says that the plan is on hold */
    enum balance_state said; /* the state that the log was told last */
    struct buffer report;
    enum balance_mode mode;   /* of that report ... */
    uint64_t report_until_ms; /* ... which counts until then */
};

/* With each heartbeat. */
void member_balance_beat(struct member *member);
void member_balance_received(struct member *member, const struct member_node *node,
                             const struct member_message *message);
/* True if the leader has cluster-rebalance auto. */
bool member_balance_is_auto(const struct member *member);
/* map_awaits_sharding_choice(), by this node's options. The member must have a topology. */
bool member_balance_awaits_choice(const struct member *member);
void member_balance_free(struct member *member);

#endif
