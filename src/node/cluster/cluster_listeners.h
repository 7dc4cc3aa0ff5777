/* Cluster listeners: the sockets at which other nodes knock (cluster_links.h).
 *
 * Thread: the cluster's.
 */
#ifndef TARN_CLUSTER_CLUSTER_LISTENERS_H
#define TARN_CLUSTER_CLUSTER_LISTENERS_H

#include "base/io/bound_addresses.h"
#include "base/io/loop.h"

/* The listening sockets of the bus. The thread that reads the options opens them, so that CONFIG
 * SET can report a failure. The cluster thread closes them. */
struct cluster_sockets {
    int fds[NETWORK_LISTENERS_MAX];
    int count;
    char addresses[BOUND_ADDRESSES_BYTES];
};

struct cluster_listener {
    struct loop_watch watch;
    int fd;
    bool is_ready;
    bool is_paused; /* the system has no descriptors left */
};

/* Stays where it is from open to close. */
struct cluster_listeners {
    struct loop *loop;
    struct cluster_listener items[NETWORK_LISTENERS_MAX];
    size_t count;
};

/* Closes the current sockets, and accepts on these instead. */
void cluster_listeners_take(struct cluster_listeners *listeners, struct loop *loop,
                            const struct cluster_sockets *sockets);
void cluster_listeners_close(struct cluster_listeners *listeners);

/* The connection of somebody who knocks, or -1. */
int cluster_listeners_accept(struct cluster_listeners *listeners);
/* Accepts again after a pause: from time to time. */
void cluster_listeners_resume(struct cluster_listeners *listeners);

#endif
