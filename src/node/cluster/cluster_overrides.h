/* Passes the cluster's overrides from the member to the workers. They travel with the topology, so
 * a client that is answered after a publication also sees the overrides.
 *
 *   cluster thread                 stop of the workers           cluster thread
 *   cluster_overrides_offer() ---> cluster_overrides_show() ---> member_overrides_applied()
 */
#ifndef TARN_CLUSTER_CLUSTER_OVERRIDES_H
#define TARN_CLUSTER_CLUSTER_OVERRIDES_H

#include "core/cluster/member/decisions/config/member_overrides.h"

struct cluster_seat;
struct server;

struct cluster_overrides {
    uint64_t offered_serial;       /* the cluster thread's */
    struct overrides_view offered; /* protected by the seat's mutex; serial 0: none is waiting */
    struct overrides_view shown;   /* changes under a stop */
    /* Puts `shown` into effect, under a stop. Set before the first cluster_overrides_show(). */
    void (*apply)(struct server *server, const struct overrides_view *before);
};

/* Copies the member's view if it has changed. Returns true if the caller must publish it. */
bool cluster_overrides_offer(struct cluster_seat *seat, const struct member *member);
/* Puts the offered view into effect, if there is one. Under a stop. */
void cluster_overrides_show(struct cluster_seat *seat);
/* Appends the fields of CLUSTER INFO, unless the cluster has never used overrides. Any worker. */
void cluster_overrides_append_info(const struct cluster_seat *seat, struct buffer *text);
/* Frees both views, after all threads have stopped. */
void cluster_overrides_free(struct cluster_overrides *overrides);

#endif
