/* Cluster dials: whom a node is to be linked with, at which address, and when it is next tried
 * (cluster_links.h).
 *
 *   idle ------ due, and the node has no link --> has a link   [connect_to() in cluster_links.c]
 *   has a link -- that has ended ---------------> idle         [dial_link_ended()]
 *
 * A name is looked up beside that, again and again while its node has no link. Its last addresses
 * are dialed meanwhile, one after the other. So a name server that fails or hangs keeps no node
 * from another one that has stayed where it was.
 *
 * Thread: the cluster's. Nothing here waits.
 */
#ifndef TARN_CLUSTER_CLUSTER_DIALS_H
#define TARN_CLUSTER_CLUSTER_DIALS_H

#include "base/io/lookup.h"
#include "core/cluster/member/member.h"

/* Between two rounds of tries to connect: at first, and at the most. */
#define DIAL_RETRY_MS 50
#define DIAL_RETRY_MS_MAX 1000
/* A guess is tried when its node has had no link for so long. */
#define DIAL_GUESS_MS 500
/* Between two lookups of a name. */
#define DIAL_LOOKUP_MS 1000
/* Lookups under way. Further names wait. */
#define DIAL_LOOKUPS_MAX 32

struct dial {
    struct member_target target;
    bool is_name;               /* the target's host is no address */
    struct lookup *lookup;      /* under way, or NULL */
    uint64_t lookup_ms;         /* the next one does not begin before */
    bool is_failure_told;       /* since the last lookup that found something */
    struct lookup_result found; /* the addresses to dial */
    size_t turn;                /* the one that is tried now, or next */
    bool has_served;            /* a link to that one has */
    /* The node has answered another dial there: tried once, ahead of the others. */
    char seen_ip[LOOKUP_ADDRESS_BYTES];
    uint16_t seen_port; /* 0: it has not */
    bool was_detour;    /* the last try went there, so the next one does not */
    uint64_t link;      /* the number of its link; 0: it has none */
    uint64_t next_ms;
    uint64_t wait_ms; /* after the last round that failed; 0: there was none since a link */
};

struct cluster_dials {
    struct dial *dials;
    size_t count;
    size_t lookups; /* under way */
};

struct dial_address {
    const char *ip;
    uint16_t port;
    bool is_sure; /* if it refuses the connection, the node's process is gone */
};

/* Those that stay the same keep their state. */
void dials_set(struct cluster_dials *dials, const struct member_target *targets, size_t count,
               uint64_t now_ms);
void dials_free(struct cluster_dials *dials);

/* Takes the result of the dial's lookup, and begins the next one if a link is wanted. Answers NULL,
 * or why the name has no address: once, until it has had one again. */
const char *dial_look_up(struct cluster_dials *dials, struct dial *dial, bool is_wanted,
                         uint64_t now_ms);
/* It has an address and no link, and has waited long enough. */
bool dial_is_due(const struct dial *dial, uint64_t now_ms);
/* Takes the address to connect to, of a dial that is due. The text stays the dial's. */
struct dial_address dial_address(struct dial *dial);
/* When the dial has to be looked at again; UINT64_MAX: not before something happens. */
uint64_t dial_due_ms(const struct dial *dial, bool is_wanted, uint64_t now_ms);

/* The dial of that link, or NULL. */
struct dial *dials_find(struct cluster_dials *dials, uint64_t link);
/* Its link has ended; it had served for a while, or was never of use. */
void dial_link_ended(struct dial *dial, bool had_served, uint64_t now_ms);
/* The link to the node has ended, whoever began it. */
void dials_node_lost(struct cluster_dials *dials, const struct raft_id *id, uint64_t now_ms);
/* Somebody at this address says to be the node. */
void dials_node_seen(struct cluster_dials *dials, const struct raft_id *id,
                     struct dial_address address);

/* 127.0.0.0/8 or ::1. */
bool dial_is_loopback(const char *ip);

#endif
