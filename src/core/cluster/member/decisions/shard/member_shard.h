/* Decisions within a shard: roles, leases, the in-sync set, and failovers. member.h has the
 * invariants. */
#ifndef TARN_MEMBER_MEMBER_SHARD_H
#define TARN_MEMBER_MEMBER_SHARD_H

#include "core/cluster/member/common/member_core.h"

/* The state that was last reported to the outlet and the server log. */
struct told_state {
    uint64_t role_hash;       /* of what was told last */
    uint64_t explained_epoch; /* it was told why this node does not succeed */
};

/* member_lease.c */
struct lease_state {
    uint64_t promised_until_ms;
    uint64_t promised_epoch;   /* of the last promise of this process */
    uint64_t longest_until_ms; /* until then a promise as long as file.promise_ms may stand */
    uint64_t lease_until_ms;
    uint64_t asks_since_ms;   /* for a lease in this epoch; 0: it does not */
    uint64_t voters_until_ms; /* the lease of the voters, for a shard with reserves */
    uint64_t voters_ask_ms;   /* they are asked again then; 0: their lease is not needed */
};

/* member_sync.c */
struct sync_state {
    bool is_sync_proposed;
    uint64_t sync_index;     /* of the map whose shard the followers are of */
    uint64_t sync_set_hash;  /* the set that marks are for */
    uint64_t quorum_reading; /* of readings, when the quorum was to change; 0: it is not ... */
    uint64_t quorum_mark;    /* ... and where the log ended at the next one, 0: not read yet */
};

/* member_memory.c */
struct memory_relief {
    uint64_t epoch;                 /* of the last promotion */
    uint64_t promoted_ms;           /* 0: this node is not a primary */
    bool is_over;                   /* this primary no longer spares keys */
    uint64_t progress_ms;           /* the promotion, or the last progress of a replica that fits */
    uint64_t retry_ms;              /* no planned failover begins before then */
    struct raft_id successor_start; /* the target process of the current attempt, or none */
    struct raft_id avoided_start;   /* the process that last got the role in this way */
    uint64_t avoided_until_ms;
};

/* member_handover.c */
struct handover_state {
    struct member_wish fail_over; /* CLUSTER FAILOVER here */
    enum member_failover fail_over_how;
    uint64_t fail_over_epoch;
    uint64_t make_way_ms;    /* it was asked last */
    struct member_wish hand; /* this primary makes way */
    struct raft_id hand_to;
    struct raft_id hand_asker; /* the node that runs SENTINEL FAILOVER, or none */
    uint64_t hand_linked_ms;   /* its replication link was last seen to work, or the wish began */
    uint64_t trouble_since_ms; /* the disk of this primary takes no writes; 0: it does */
    uint64_t relief_ms;        /* not before then does it hand over by itself again */
    struct member_wish leave;
    uint64_t coming_ms;   /* last progress of a replica that `leave` waits for; 0: none */
    bool is_spared;       /* the leader can go on without this node, which is about to stop */
    uint64_t hand_due_ms; /* the next planned failover to the home site may begin then */
    struct memory_relief memory;
};

/* member_step_down.c: this node waits for a primary to hand over. */
struct member_step_down {
    struct member_wish wish;
    struct raft_id primary;
    uint64_t epoch;    /* of the primary's shard */
    uint64_t asked_ms; /* when the primary was asked last; 0: not yet */
};

/* member_port.c */
enum port_party { PARTY_PRIMARY, PARTY_SUCCESSOR, PARTY_WITNESS, PARTY_ANY, PORT_PARTIES };
struct port_check {
    /* The check of this primary's port. */
    bool is_active;
    uint64_t epoch;
    struct raft_id parties[PORT_PARTIES];
    size_t step;
    uint64_t asked_ms; /* when the last probe was requested; also its number */
    enum port_state answer;
    bool was_inconclusive;   /* the last check ended without showing that the port is open */
    uint64_t rests_until_ms; /* after a failover, no check begins before then */
    unsigned doublings;      /* of that pause */

    /* The probe that this node runs for a primary. */
    struct raft_id asker; /* none: there is no probe */
    struct member_port_probe probe;
    bool is_connecting;
};

/* member_yield.c */
struct member_yield {
    uint64_t lacks_ms; /* this primary has too few replication links since then; 0: it has enough */
    uint64_t epoch;    /* it has given up this epoch ... */
    uint64_t until_ms; /* ... and is no candidate until then */
    unsigned doublings; /* of its patience: how often it has yielded since a link worked */
    bool is_outside;    /* of the in-sync set, at the last look */
};

/* A node of this shard, while this node is its primary. */
struct mate_peer {
    uint64_t granted_until_ms;
    bool is_joining;          /* perhaps it is in the in-sync set: a proposal is on its way */
    bool is_leaving;          /* it does not count for the quorum, and is to be removed */
    uint64_t leaving_ms;      /* when it ceased to count */
    uint64_t leaving_reading; /* of member.readings, at that time */
    uint64_t leaving_mark;    /* where the log ended at the next one, 0: not read yet */
    bool has_mark;
    uint64_t mark; /* in the set it may be when it holds so much */
    /* Of member.readings, when it became an heir on its way into the set; 0: it is not ... */
    uint64_t heir_reading;
    uint64_t heir_mark;  /* ... and where the log ended at the next one, 0: not read yet */
    uint64_t trouble_ms; /* its disk took no writes, last; 0: it always did */
    /* When its CLUSTER FAILOVER stops waiting for a replication link; 0: it is not waiting. */
    uint64_t reconnect_due_ms;
    uint64_t fits_until_ms; /* until then it counts as having enough memory: member_memory.c */
};

/* Any node, while this node leads. */
struct election_peer {
    uint64_t missing_epoch; /* its shard, of that epoch, is without this primary ... */
    uint64_t missing_ms;    /* ... since then */
    uint64_t incomplete_ms; /* a member of that election was last down or loading */
    uint64_t loading_epoch; /* the last election whose wait for a loading node was logged */
    uint64_t failed_ms;     /* as a primary the map shows it as failed since then; 0: not */
    uint64_t yielded_ms;    /* it was last heard to yield; 0: never */
    uint64_t proposed_ms;   /* something about it was proposed */
};

/* ---- member_pulses.c ---- */

void member_pulse_send(struct member *member, const struct member_node *node);
void member_pulse_received(struct member *member, struct member_node *node,
                           const struct member_pulse *pulse);
void member_pulse_own(struct member *member);
void member_detector_beat(struct member *member);

/* ---- member_lease.c ---- */

/* How long a promise lasts that a primary with the same options asks for. */
uint64_t member_promise_ms(const struct member *member);
/* The process before this one may have promised. */
void member_lease_open(struct member *member);
void member_lease_asked(struct member *member, struct member_node *node,
                        const struct member_pulse *pulse);
void member_lease_granted(struct member *member, struct member_node *node,
                          const struct member_pulse *pulse);
void member_lease_ask(const struct member *member, const struct member_node *node,
                      struct member_pulse *pulse);
/* The node's last pulse is the first one of its epoch. */
void member_lease_epoch_heard(struct member *member, const struct member_node *node);
void member_lease_settle(struct member *member);
/* A read of the group's log, which was asked for at that time, is confirmed. */
void member_lease_confirmed(struct member *member, uint64_t asked_ms);
/* How long a lease of the voters may last, by the clock of another node. */
uint64_t member_voters_promise_ms(void);
/* Of a member of the in-sync set: it is asked, and does not promise any more. */
bool member_holds_up_lease(const struct member *member, const struct member_node *node);
/* A worker of this primary runs one command for so long that the node is to be replaced. */
bool member_hangs(const struct member *member);
/* Ends the promise to a primary that has given its role away with this entry. */
void member_lease_release(struct member *member, const struct map *before,
                          const struct member_entry *entry);

/* ---- member_role.c ---- */

/* False: nothing has changed. */
bool member_role_settle(struct member *member);
/* Forgets the epoch and the elections, when this node changes its group. */
void member_shard_forget(struct member *member);

/* ---- member_sync.c ---- */

bool member_sync_settle(struct member *member);
void member_sync_forget(struct member *member);
/* On a primary: whether the replica is in the in-sync set, or on its way there. */
bool member_is_heir(struct member *member, uint16_t place);
/* Whether the leader must drop this forwarded entry, which its sender will repeat. */
bool member_sync_must_drop(const struct member *member, struct span bytes);

/* ---- member_yield.c ---- */

/* True: this primary has given up its epoch. */
bool member_yield_settle(struct member *member);
/* On a primary: the replica runs and is heard on the bus, but not on a replication link. */
bool member_lacks_data_link(const struct member *member, const struct member_node *node);
/* This node is no candidate in the election of its shard. */
bool member_yields(const struct member *member);

/* ---- member_failover.c ---- */

/* This node helps no primary of its shard's epoch any more, as the map of that index says. */
void member_refuse_epoch(struct member *member, uint64_t map_index);
/* A node in no in-sync set need not refuse: nobody asks for its promise. */
void member_refusal_settle(struct member *member);
void member_reports_asked(struct member *member, const struct member_pulse *pulse);
/* The leader misses the primary of that node's shard: it is to report. */
uint64_t member_epoch_asked(struct member *member, const struct member_node *node);
/* How many of so many members must report, so that one of them has each confirmed write. */
uint32_t member_reports_needed(const struct map_shard *shard, uint32_t members);
/* Tells once why a replica stays one though its primary has failed. */
void member_failover_explain(struct member *member);
void member_failover_lead(struct member *member);

/* ---- member_handover.c ---- */

void member_make_way_received(struct member *member, struct member_node *node,
                              const struct member_message *message);
bool member_handover_settle(struct member *member);
/* Whether a planned failover away from a full or failing disk has stopped making progress. */
bool member_relief_is_stuck(const struct member *member);
/* Begins a hand-over to the best replica, for the asker. Returns false if no replica is fit. */
bool member_hand_to_best(struct member *member, const struct raft_id *asker);
/* Whether this primary could now begin a planned failover to the node. */
bool member_can_hand_to(struct member *member, uint16_t place);
/* Begins a planned failover to the replica. This primary's writes wait from now on. */
void member_hand_begin(struct member *member, const struct raft_id *to);
/* Returns when the replica was last seen to load its data, to get a full sync, or to catch up with
 * this primary. 0: never. */
uint64_t member_coming_ms(const struct member *member, const struct member_node *node);
/* Starts member_fail_over(). */
void member_fail_over_begin(struct member *member, uint64_t ticket, enum member_failover how);
/* Starts member_leave(). */
void member_leave_begin(struct member *member, uint64_t ticket, uint64_t timeout_ms);
/* Implements member_stay(). */
void member_leave_cancel(struct member *member);

/* ---- member_memory.c ---- */

/* Whether this primary must not evict yet, because a replica with more memory may take over. */
bool member_spares_keys(const struct member *member);
/* Needs a place in the topology. Returns true if the role has to be told again. */
bool member_memory_settle(struct member *member);

/* ---- member_port.c ---- */

/* Implements member_check_port(). Returns true if a planned failover has begun. */
bool member_port_advance(struct member *member, struct member_port_news news);
/* Takes a request for a probe, or its answer. */
void member_port_received(struct member *member, const struct raft_id *source,
                          const struct member_port_probe *probe);

/* ---- member_step_down.c ---- */

/* Takes a MEMBER_STEP_DOWN, or its answer. */
void member_step_down_received(struct member *member, const struct raft_id *source,
                               const struct member_message *message);
/* Tells the asker, which may be this node, why this primary does not hand over. */
void member_step_down_refuse(struct member *member, const struct raft_id *asker, const char *error);
/* Asks the primary again, or answers the wish. Returns true if something has changed. */
bool member_step_down_settle(struct member *member);
/* Starts member_step_down(). */
void member_step_down_begin(struct member *member, uint64_t ticket, uint16_t slot);

#endif
