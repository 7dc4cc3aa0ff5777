/* Connectivity: the state that the workers, which have the forwarding links, share with the cluster
 * thread, which has the bus. It holds the node's core/cluster/member/bus/reachability.h, and two
 * queues of BUS_FORWARDING messages. Both sides poll the queues.
 *
 * Thread: any.
 */
#ifndef TARN_FORWARDING_CONNECTIVITY_H
#define TARN_FORWARDING_CONNECTIVITY_H

#include "base/buffer.h"
#include "base/io/mutex.h"
#include "base/list.h"
#include "core/cluster/member/bus/reachability.h"

#include <stdatomic.h>

struct peer_message {
    struct list link;
    struct raft_id peer; /* the source or the target */
    bool is_suspect;     /* outgoing: the direct bus link to the peer may be broken */
    size_t length;
    char body[]; /* begins with an enum reachability_message */
};

/* What the cluster bus knows about a node that does not answer. Both can apply. */
enum absence {
    ABSENCE_SUSPECTED, /* CLUSTER NODES flags it with "fail?" */
    ABSENCE_DEAD,      /* it refuses connections, so its process has ended */
    ABSENCES,
};

struct connectivity {
    atomic_int state; /* enum entry_state */
    atomic_bool is_entry_node;
    atomic_bool has_local_reads;
    atomic_bool hides_ports;
    atomic_bool needs_probes;
    atomic_bool is_doubted;   /* the cluster thread clears it */
    atomic_bool is_monitored; /* a health check has asked for the node's readiness */
    /* Worker 0 adds to the time and sets the flag. Each step of the cluster thread clears both. */
    atomic_int_least64_t unattended_ms;
    atomic_bool is_bus_stalled;

    struct mutex mutex; /* guards the rest */
    struct reachability reachability;
    struct buffer absent[ABSENCES]; /* concatenated node IDs */
    struct list outgoing;           /* for the cluster thread */
    struct list incoming;           /* for the resolver */
};

struct connectivity *connectivity_new(void);
void connectivity_free(struct connectivity *connectivity);
/* Starts in the state of a removed node, which lasts until the node joins or creates a cluster.
 * Call it before the first step. */
void connectivity_restore_removal(struct connectivity *connectivity);

/* The node's state. A node whose cluster thread hangs hears no other node, so it is partitioned. */
static inline enum entry_state connectivity_state(const struct connectivity *connectivity) {
    const enum entry_state state = (enum entry_state)atomic_load(&connectivity->state);
    return atomic_load(&connectivity->is_bus_stalled) && state < ENTRY_PARTITIONED
               ? ENTRY_PARTITIONED
               : state;
}

/* Whether the node is in a standby site that has lost the home site, and still serves reads. */
static inline bool connectivity_only_reads(const struct connectivity *connectivity) {
    return atomic_load(&connectivity->has_local_reads) &&
           atomic_load(&connectivity->state) >= ENTRY_PARTITIONED;
}

/* Removes the ports that Sentinel clients must not be sent to now. */
void connectivity_filter_ports(const struct connectivity *connectivity, struct map_ports *ports);

/* Runs reachability_step(), and publishes its results. Returns true if `hides_ports` has
 * changed. */
bool connectivity_step(struct connectivity *connectivity, const struct reachability_input *input);
/* Replaces the lists of absent nodes with copies of these. */
void connectivity_set_absent(struct connectivity *connectivity,
                             const struct buffer ids[static ABSENCES]);
/* Whether the node with this ID is absent in that way. */
bool connectivity_is_absent(struct connectivity *connectivity, enum absence absence,
                            const unsigned char *node);
/* As reachability_observe(). */
bool connectivity_observe(struct connectivity *connectivity, const unsigned char *primary,
                          enum link_health health, uint64_t now_ms);
/* Handles the body of a BUS_FORWARDING frame. */
void connectivity_receive(struct connectivity *connectivity, const struct raft_id *source,
                          struct span body, uint64_t now_ms);
/* Queues a message of the resolver. The message may be lost. */
void connectivity_send(struct connectivity *connectivity, const struct raft_id *target,
                       struct span body);

/* Each removes the oldest message, or returns NULL. Free the message with memory_free(). */
struct peer_message *connectivity_take_outgoing(struct connectivity *connectivity);
struct peer_message *connectivity_take_incoming(struct connectivity *connectivity,
                                                enum reachability_message kind);

#endif
