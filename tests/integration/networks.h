/* Networks: one of its own for each node of a cluster, so that a node can be cut off from the
 * others while its clients still reach it.
 *
 *   network 0 [lo, e 10.123.0.1] --+
 *   network 1 [lo, e 10.123.0.2] --+-- hub [bridge]
 *
 * A socket stays in the network in which it was made: who enters a node's network reaches the node
 * by 127.0.0.1. A thread is in one network at a time. The kernel's namespaces have no names, so
 * nothing is left of them when the test's process and its servers have ended.
 */
#ifndef TARN_TESTS_INTEGRATION_NETWORKS_H
#define TARN_TESTS_INTEGRATION_NETWORKS_H

#include "tests/integration/nodes.h"

#include <sched.h>

struct networks {
    int hub;
    int nodes[NODES_MAX];
};

void networks_go(int network);

void networks_enter(const struct networks *networks, size_t node);

/* iproute2's ip, in the thread's network. */
void networks_ip(const char *format, ...);

/* Begins a network, which the thread is in then; -1: that is not allowed here. */
int networks_begin(void);

/* False: this machine does not let the test have any. */
bool networks_make(struct networks *networks, size_t count);

/* The node hears nobody, and nobody hears it; or they do again. The thread is in the hub then. */
void networks_cut(const struct networks *networks, size_t node, bool is_cut);

#endif
