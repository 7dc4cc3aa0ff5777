/* The messages between nodes of a cluster, byte by byte. What carries them proves who sends, and
 * frames them.
 *
 * A message; numbers are little endian
 *   OFFSET  SIZE  MEANING
 *   0       1     version of the format: MEMBER_BUS_VERSION or MEMBER_BUS_VERSION_HELLO
 *   1       1     kind: enum member_message_kind, permanent
 *   2       20    group of the sender
 *   22      ...   by kind
 *
 *   KIND  NAME           BODY
 *   1     hello          nodes of the group 2, merge that the group stands still for 8, ip at which
 *                        the sender sees the receiver (length 1 before it), facts (map.h); from
 *                        version 2 on levels of core/store/features.h: what the sender knows 2,
 *                        what all nodes of its group know 2, what the group writes 2; struct
 *                        member_databases: 4, 4, 4; map_generation_write(), timeline_write(),
 *                        whether its cluster is provisional 1, its migration barrier 2, its
 *                        maxmemory in MiB 4, struct member_capacity: 4, 4, 1, is_move_due 1,
 *                        the receiver's struct member_watermark: 6 times 8, and struct
 *                        member_timeouts: 2, 2
 *   2     pulse          flags 2, start 20, map index 8, shard's epoch 8, history's epoch 8,
 *                        position 8, asked epoch 8, asked at index 8, lease: sent 8, for 4,
 *                        granted: sent 8; in version 2, the sender's watermark, rollback 1, and
 *                        from 0.5.0 on its struct capacity: six sizes 4 each, in units of 64 KiB,
 *                        policy 1, flags 1 (1: it compresses, 2: it has evicted, and from 0.6.0
 *                        on 4: it syncs each write)
 *   3     forward        an entry (member_state.h), for the leader
 *   4     raft           a message of raft_message.h, its seed zero
 *   5     welcome        absorbed group 20, number of its merge 8
 *   6     meet back      nothing: the sender's group is the larger one
 *   7     meet refused   error
 *   8     adopt          who is answered 20, group 20, number of the merge 8, map
 *   9     adopt answer   who is answered 20, group 20, number of the merge 8, verdict 1, error
 *   10    hand over      shard's epoch 8
 *   11    hand over      shard's epoch 8, error
 *         answer
 *   12    stranger       index of the map 8: the receiver is not in it
 *   13    census         index of the map 8, a list (length 4 before it) of: position 8, flags 1;
 *                        in version 2, a list (length 4 before it) of watermarks
 *   18    balance        the balancer's report (length 4 before it): balance/balance_bus.h
 *   19    figures        of the sender's slots (length 4 before them): balance/balance_bus.h
 *   20    where          nothing: the sender knows no leader, and asks for addresses
 *   21    addresses      count 1; for each voter: id 20, ip (length 1 before it), bus port 2
 *   22    probe          path: count 1, ids 20 each, from the source over the relays to the
 *                        target; the source's time 8; flags 1 (1: relays try further relays, 2:
 *                        the source only reacts to a probe of the target)
 *   23    probe answer   the probe's path backwards, the probe's time 8, 0
 *   24    relayed        path, kind of a frame 1 (bus_link.h), its body (length 4 before it)
 *   25    step down      epoch 8 of the receiver's shard: the receiver is to hand over
 *   26    step down      shard's epoch 8, error
 *         answer
 *   27    profile        of the sender, for the leader (length 4 before it): profile.h
 *   28    peer query     struct member_peering: condition 1, list hash 8, listing (map_listing.h),
 *                        receiver's name 8, cluster 20, site 32, is remote 1, rejects site 1
 *   29    peer status    the same, in answer to a query
 *   30    overrides      length 4, bytes of member_overrides.h
 *   31    scripts        length 4, bytes of unsafe_scripts.h
 *   32    site           length 4, bytes of sites/member_sites.h
 *   33    deletions      length 4, bytes of member_deletions.h
 *   34    port probe     struct member_port_probe: number 8, node 20, state 1
 *   35    recovery       length 4, bytes of member_recovery.h
 *
 * The flags of a pulse, and of a place in a census, tell whether the node's disk is full, nearly
 * full or fails, and those of a pulse which nodes are about to stop.
 *
 * A reader takes both versions, of which the second may have more bytes behind these, and skips
 * kinds that it does not know. So more can be added to a message by version 2 alone.
 * Everything is checked; what no honest peer sends is no message.
 */
#ifndef TARN_MEMBER_MEMBER_BUS_H
#define TARN_MEMBER_MEMBER_BUS_H

#include "core/cluster/member/formats/member_state.h"
#include "core/cluster/member/formats/profile.h"
#include "core/cluster/member/formats/timeline.h"
#include "core/cluster/member/member.h"

#define MEMBER_BUS_VERSION 1
#define MEMBER_BUS_VERSION_HELLO 2

/* Permanent. */
enum member_message_kind {
    MEMBER_HELLO = 1,
    MEMBER_PULSE = 2,
    MEMBER_FORWARD = 3,
    MEMBER_RAFT = 4,
    MEMBER_WELCOME = 5,
    MEMBER_MEET_BACK = 6,
    MEMBER_MEET_REFUSED = 7,
    MEMBER_ADOPT = 8,
    MEMBER_ADOPT_ANSWER = 9,
    MEMBER_MAKE_WAY = 10,
    MEMBER_MAKE_WAY_ANSWER = 11,
    MEMBER_STRANGER = 12,
    MEMBER_CENSUS = 13,
    MEMBER_BALANCE = 18,
    MEMBER_FIGURES = 19,
    MEMBER_WHERE = 20,
    MEMBER_ADDRESSES = 21,
    MEMBER_PROBE = 22,
    MEMBER_PROBE_ANSWER = 23,
    MEMBER_RELAYED = 24,
    MEMBER_STEP_DOWN = 25,
    MEMBER_STEP_DOWN_ANSWER = 26,
    MEMBER_PROFILE = 27,
    MEMBER_PEER_QUERY = 28,
    MEMBER_PEER_STATUS = 29,
    MEMBER_OVERRIDES = 30,
    MEMBER_SCRIPTS = 31,
    MEMBER_SITE = 32,
    MEMBER_DELETIONS = 33,
    MEMBER_PORT_PROBE = 34,
    MEMBER_RECOVERY = 35,
};

/* How much of its WAL a node has synced: member_watermarks.h. */
struct member_watermark {
    uint64_t shard;           /* a hash of its ID */
    uint64_t epoch;           /* of that shard; 0: there is no watermark */
    uint64_t history;         /* a hash of the WAL's struct history; 0: it is too new to count */
    uint64_t position;        /* 0: nothing is known to be synced */
    uint64_t quorum_position; /* the part that a write quorum has synced, which elections keep */
    uint64_t serial;          /* higher in each later watermark of the node */
};

/* How a node's WAL falls short of its watermark. Permanent. */
enum member_rollback { ROLLBACK_NONE, ROLLBACK_SHORTER, ROLLBACK_OTHER_HISTORY };

/* The values of cluster-node-timeout by which a node judges others. */
struct member_timeouts {
    uint16_t current_ms;
    uint16_t lowest_ms; /* since startup, because Raft keeps the timeout that it was opened with */
};

struct member_hello {
    uint16_t nodes;
    uint64_t merge;
    char seen_ip[MAP_IP_BYTES];
    struct map_facts facts;
    struct member_features features;
    struct member_databases databases;
    struct map_generation generation;
    struct timeline timeline;
    bool is_provisional; /* peers/peers_provisional.c */
    uint16_t barrier;    /* member_placement_barrier() */
    uint32_t memory_mib;
    struct member_capacity capacity;
    bool is_move_due;                  /* this primary's shard is about to give or get a replica */
    struct member_watermark watermark; /* of the receiver */
    struct member_timeouts timeouts;
};

enum member_pulse_flag {
    MEMBER_PULSE_WAITS = 1,         /* its role is to wait, or it hangs: it serves nothing */
    MEMBER_PULSE_HEARS_PRIMARY = 2, /* its shard's primary is not silent */
    MEMBER_PULSE_LOADING = 4,       /* recovery is not over */
    MEMBER_PULSE_REPORTS = 8,       /* it refuses the epoch; position is what it will stay at */
    MEMBER_PULSE_REFUSES = 16,      /* no lease in that epoch any more */
    MEMBER_PULSE_LEADS = 32,        /* the sender leads the group */
    MEMBER_PULSE_DISK_FULL = 64,
    MEMBER_PULSE_DISK_FAILS = 128,
    MEMBER_PULSE_STOPS = 256,  /* the sender's process is about to end */
    MEMBER_PULSE_SPARES = 512, /* the receiver's may: the sender leads, and can go on without it */
    MEMBER_PULSE_DISK_LOW = 1024,
    MEMBER_PULSE_KNOWN = 2048, /* the sender leads, and all nodes have the receiver in their maps */
    MEMBER_PULSE_YIELDS = 4096, /* it waits as a primary, and is no candidate: member_yield.c */
    MEMBER_PULSE_BUSY = 8192,   /* one of its workers is held up by a long command or the disk */
    /* Its disk blocks requests. */
    MEMBER_PULSE_DISK_HANGS = 16384,
    MEMBER_PULSE_MET_OTHER_SITE = 32768, /* see struct member_sites */
    MEMBER_PULSE_FLAGS = 65535,
};

struct member_pulse {
    unsigned flags;
    struct raft_id start; /* of the sender's process */
    uint64_t map_index;
    uint64_t epoch;         /* of the sender's shard, as its map has it */
    uint64_t history_epoch; /* of its log's history */
    uint64_t position;      /* and where the log ends */
    uint64_t asked_epoch;   /* the receiver is to report: the leader misses its primary. 0: not */
    uint64_t asked_index;   /* of the map that says so */
    uint64_t lease_sent_ms; /* a primary asks for a lease: when, by its clock; 0: it does not */
    uint32_t lease_ms;      /* for how long it asks, or grants */
    uint64_t granted_ms;    /* it is granted, for the ask that was sent then; 0: none is */
    struct member_watermark watermark;
    enum member_rollback rollback;
    struct capacity capacity;
    bool syncs_always; /* it has a WAL with appendfsync always; sent with the capacity */
};

enum member_verdict { MEMBER_ADOPTED, MEMBER_ADOPT_REFUSED, MEMBER_VERDICTS };

struct member_adopt {
    struct raft_id asker;
    struct raft_id group;
    uint64_t merge;
    struct span map;             /* of ADOPT */
    enum member_verdict verdict; /* of its answer ... */
    char error[MEMBER_ERROR_MAX + 1];
};

struct member_make_way {
    uint64_t epoch;
    char error[MEMBER_ERROR_MAX + 1]; /* of the answer */
};

/* Voters that the sender is linked with, and where they are now. */
struct member_addresses {
    struct member_contact voters[RAFT_VOTERS_MAX];
    size_t count;
};

/* A source, up to seven relays, and a target. */
#define MEMBER_PATH_NODES_MAX 9

struct member_path {
    struct raft_id nodes[MEMBER_PATH_NODES_MAX];
    uint8_t count;
};

/* A message that follows a path: member_routes.c. */
struct member_relay {
    struct member_path path;
    uint64_t sent_ms; /* of a probe and its answer: by the clock of the probe's source */
    bool spreads;     /* of a probe */
    bool is_reaction; /* of a probe: it starts no search at its target */
    unsigned kind;    /* of a relayed frame */
    struct span body;
};

/* Permanent. From PEER_JOINING on, the node belongs to a cluster. */
enum peer_condition {
    PEER_UNDECIDED, /* it is loading, has keys without slots, or is changing its cluster */
    PEER_EMPTY,
    PEER_JOIN_ONLY, /* it is empty, and has cluster-bootstrap no */
    PEER_REMOVED,
    PEER_JOINING, /* it has no leader, and has not seen its cluster's slots */
    PEER_LEADERLESS,
    PEER_OUTDATED, /* sent by 0.5.0 while it has not heard all members */
    PEER_MEMBER,   /* it can admit nodes */
};

/* An empty node and its peers exchange this: peers/member_peers.h. */
struct member_peering {
    enum peer_condition condition;
    uint64_t list_hash; /* of cluster-peers and cluster-copies */
    struct map_listing listing;
    uint64_t receiver_name; /* the entry at which the sender found the receiver, or 0 */
    /* In a query, the cluster that the sender wants to join. In a status, the cluster that has
     * admitted the receiver. Otherwise none. */
    struct raft_id cluster;
    char site[MAP_SITE_BYTES]; /* the sender's cluster-site */
    bool is_remote;            /* the receiver is not one of the sender's cluster-peers */
    bool rejects_site; /* in a status: those two fields of the query do not fit the topology */
};

/* Permanent. */
enum port_state { PORT_UNKNOWN, PORT_OPEN, PORT_CLOSED };

/* A request to connect to a node's client port, or its answer: member_port.c. */
struct member_port_probe {
    uint64_t number;
    struct raft_id node;
    enum port_state state; /* PORT_UNKNOWN in a request */
};

struct member_message {
    enum member_message_kind kind;
    struct raft_id group;
    union {
        struct member_hello hello;
        struct member_pulse pulse;
        struct span bytes; /* FORWARD, RAFT, BALANCE, FIGURES, PROFILE, and the list of CENSUS */
        struct member_absorbed welcome;
        char error[MEMBER_ERROR_MAX + 1]; /* MEET_REFUSED */
        struct member_adopt adopt;
        struct member_make_way make_way; /* also of STEP_DOWN and its answer */
        struct member_addresses addresses;
        struct member_relay relay;
        struct member_peering peering;
        struct member_port_probe port_probe;
        uint64_t map_index; /* STRANGER */
    };
    uint64_t census_index;
    struct span census_watermarks; /* one for each node of the topology, or none */
};

void member_message_write(const struct member_message *message, struct buffer *out);
/* It points into the bytes. False: they are no message. */
bool member_message_read(struct span bytes, struct member_message *message);

/* Its version may be spoken with, but its kind is of a later one: it is to be skipped. */
bool member_message_is_unknown(struct span bytes);

/* The list of a census: a place for each node of the map. */
struct member_count {
    uint64_t position;
    bool is_heard;
    bool is_loading;
    bool is_disk_low;
    struct profile_verdict verdict; /* without lacks_user, which only the leader needs */
    enum member_disk disk;
};
#define MEMBER_COUNT_BYTES 9
void member_count_write(const struct member_count *count, struct buffer *out);
struct member_count member_count_at(struct span list, size_t i);

#define MEMBER_WATERMARK_BYTES 48
void member_watermark_write(const struct member_watermark *watermark, struct buffer *out);
struct member_watermark member_watermark_take(struct fields *fields);

#endif
