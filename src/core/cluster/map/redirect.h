/* Redirect: whether this node serves a request that has keys, or where the client is to go.
 *
 * A cluster is down when a slot is not covered (cluster-require-full-coverage). Then all requests
 * are refused. redis-server also refuses them when most primaries are gone. Here a shard whose
 * primary is there goes on: the primary's lease decides what it may answer, and others send clients
 * to it.
 *
 * A pure function of the map and the request. Which keys are here is asked only where it decides:
 * while the slot is on its way by the classic way (MIGRATING, IMPORTING). Source: the Redis Cluster
 * specification; texts and order of the checks are redis-server's.
 */
#ifndef TARN_MAP_REDIRECT_H
#define TARN_MAP_REDIRECT_H

#include "core/cluster/map/map_view.h"

struct redirect_request {
    uint16_t slot; /* of its first key, and of all unless it crosses slots */
    bool writes;
    bool is_sharded_pubsub;
    bool is_migrate;         /* MIGRATE runs at both ends of a move, and wherever its keys are */
    bool is_asking;          /* ASKING came before, or the command implies it */
    bool client_is_readonly; /* READONLY: it reads from replicas */
    bool has_many_keys;
    /* cluster-allow-cross-slot: its keys are in several slots, which all have one owner. */
    bool crosses_slots;
    bool has_migrating_slot; /* it crosses slots, and one of them is marked as migrating */
    bool may_block;          /* it crosses slots, and may use its keys long after this decision */
    /* The request belongs to an admitted cross-shard transaction, so it runs even if the cluster is
     * down or the site is fenced. */
    bool is_admitted;
};

struct redirect_state {
    bool is_ok;           /* all slots that must be served have a primary that is there */
    bool lacks_leader;    /* nobody leads the cluster: a primary that is gone is not replaced ... */
    bool lacks_primary;   /* ... and this node does not hear that of its shard */
    bool lacks_primaries; /* !map_has_majority() */
    bool is_held_up;      /* a shard's member is silent, and the group does not take it out */
    bool allows_reads_when_down;
    bool allows_pubsub_when_down;
    bool is_fenced;     /* another site has, or may have, replaced this node's site */
    bool has_site_copy; /* this remote node may serve reads, even while the cluster is down */
};

enum redirect_kind {
    REDIRECT_NONE, /* it is served here */
    REDIRECT_MOVED,
    REDIRECT_ASK,
    REDIRECT_TRY_AGAIN,
    REDIRECT_NOT_SERVED, /* the slot is nobody's */
    REDIRECT_DOWN,
    REDIRECT_DOWN_FOR_WRITES,
};

/* How many of the request's keys this node holds; asked at most once. Of a request that crosses
 * slots, only the keys in migrating slots count. */
struct redirect_keys {
    uint32_t here;
    uint32_t missing;
    bool is_locked; /* a cross-shard transaction has locked the request's slot */
};
typedef void (*redirect_count)(void *context, struct redirect_keys *keys);

struct redirect_plan {
    const struct map *map;
    uint16_t myself;
    struct redirect_state state;
    redirect_count count;
    void *context;
};

/* Decides whether this node serves the request. For MOVED and ASK, sets *target to the node. */
enum redirect_kind redirect_decide(const struct redirect_plan *plan,
                                   const struct redirect_request *request, uint16_t *target);

/* Several slots in one request. */
#define REDIRECT_CROSSSLOT "CROSSSLOT Keys in request don't hash to the same slot"

/* The error, with its code word; kind is not NONE. */
void redirect_format(const struct map_view *view, enum redirect_kind kind, uint16_t slot,
                     uint16_t target, struct buffer *out);

#endif
