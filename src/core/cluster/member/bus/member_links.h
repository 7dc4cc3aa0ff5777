/* Sends messages to other nodes: over their links, through relays, and to new addresses. */
#ifndef TARN_MEMBER_MEMBER_LINKS_H
#define TARN_MEMBER_MEMBER_LINKS_H

#include "core/cluster/member/common/member_core.h"

#define MEMBER_PROBES_SEEN 256

/* How messages get to a node: member_routes.c. */
struct member_route {
    uint64_t heard_ms;    /* a message came over the direct link, or the link went down */
    uint64_t expected_ms; /* last heartbeat at which the node was to send pulses to this one */
    uint64_t seeks_ms;    /* the direct link is in doubt since then; 0: it is not */
    uint64_t sought_ms;   /* a probe of the node came through relays; 0: none did */
    uint64_t probed_ms;   /* probes were sent last; 0: the next heartbeat sends them */
    uint64_t found_ms;    /* a probe came back on `path`; 0: none did */
    uint32_t unanswered;  /* rounds of probes since then */
    bool has_own_doubt;   /* false: this node only reacts to probes of the other one */
    bool is_used;         /* messages take `path` */
    struct member_path path;
};

struct member_routes {
    bool has_work;                       /* the next heartbeat looks at all nodes */
    uint64_t map_index;                  /* of the last heartbeat */
    size_t next_helper;                  /* place in member.nodes of the relay to try next */
    uint64_t spread[MEMBER_PROBES_SEEN]; /* hashes of probes that this node has spread */
    /* The messages that this node's probes may still cause: in its own searches, and in those of
     * other nodes. These are separate, so that neither kind can starve the other. */
    uint32_t own_budget;
    uint32_t relay_budget;
    uint64_t late_answer_ms; /* when a probe last came back late; 0: never */
};

/* member_addresses.c and member_own_address.c */
struct search_state {
    struct member_addresses addresses; /* of voters, as another node told them */
    size_t addresses_asked;            /* place in `nodes` of the node that was asked last */
    struct map *located;           /* the topology with the addresses of linked nodes, or NULL */
    struct map *located_base;      /* borrowed: the topology of which that is a copy */
    char outward_ip[MAP_IP_BYTES]; /* this end of a link with another host, or "" */
    unsigned corrections;          /* recent ones, of this node's address */
    uint64_t corrected_ms;
};

/* ---- member_send.c ---- */

/* Sends over the link to the node, or through relays. Drops the message if there is neither. */
void member_send(struct member *member, const struct raft_id *target,
                 struct member_message *message);
/* Sends over the link to the node, if there is one. */
void member_send_direct(struct member *member, const struct raft_id *target,
                        struct member_message *message);
/* Whether the node is connected and below the oldest level, or a member below the group's. */
bool member_is_outdated(const struct member *member, const struct member_node *node);
/* Whether a message from or to the node must be dropped, because of its version or its history. */
bool member_is_excluded(const struct member *member, const struct member_node *node,
                        enum member_message_kind kind);
/* Whether messages of this kind pass between different groups. */
bool member_message_is_about_joining(enum member_message_kind kind);
bool member_message_is_about_routes(enum member_message_kind kind);
/* Relays serve one group. So messages between two groups need a link. */
bool member_message_may_be_relayed(enum member_message_kind kind);

/* ---- member_routes.c ---- */

/* Whether there is a link to the node, or a path through relays. NULL is allowed. */
bool member_reaches(const struct member_node *node);
/* Messages for the node take the direct link again, and no other path is sought. */
void member_route_end(struct member *member, struct member_node *node);
/* With each heartbeat, before the pulses are sent. */
void member_routes_beat(struct member *member);
/* Takes a probe, its answer, or a relayed frame that has come over the link of `sender`. Returns
 * the source of a frame that is for this node, else NULL. */
struct member_node *member_route_received(struct member *member, const struct member_node *sender,
                                          struct member_message *message);
/* Notes that a message has arrived over the node's direct link. */
void member_route_heard(const struct member *member, struct member_node *node);
/* Call before the node's link is recorded as down. */
void member_route_link_down(struct member *member, struct member_node *node);
/* Drops all routes, when this node changes its group. */
void member_routes_forget(struct member *member);

/* ---- member_addresses.c ---- */

/* With each heartbeat: a node that knows no leader asks where the voters are. */
void member_addresses_beat(struct member *member);
void member_addresses_received(struct member *member, const struct member_node *node,
                               const struct member_message *message);
/* Returns the topology for workers and clients. In a standby site without a leader, it has the
 * current addresses of the linked nodes. */
struct map *member_located_map(const struct member *member);
/* Frees that copy of the topology. */
void member_located_map_drop(struct member *member);

#endif
