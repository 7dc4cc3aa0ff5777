#include "node/worker/connection/budgets.h"

/* A cluster node lowers maxclients by at most this number to make room for links. */
#define LINKS_SHARE_MAX 512
/* Links to one node other than those of workers: two for the bus, replication and migration. */
#define LINKS_PER_NODE 4

/* Returns the smaller number. */
static uint64_t least(uint64_t one, uint64_t other) {
    return one < other ? one : other;
}

/* Returns the number of links that the node may need. Each worker dials one forwarding link to each
 * other node, and accepts about as many. */
static uint64_t links_of(const struct budgets_demand *demand) {
    const uint64_t peers = demand->nodes == 0 ? 0 : demand->nodes - 1;
    return LINKS_PER_NODE + peers * (LINKS_PER_NODE + 2 * (uint64_t)demand->workers);
}

uint64_t budgets_descriptors(const struct budgets_demand *demand) {
    return BUDGETS_FILES + demand->clients + demand->sentinel_clients + links_of(demand) +
           4 * (uint64_t)BUDGETS_CANDIDATES_MAX;
}

struct budgets budgets_divide(const struct budgets_demand *demand) {
    const uint64_t limit = demand->descriptors;
    const uint64_t usable = limit > BUDGETS_FILES ? limit - BUDGETS_FILES : 1;
    const uint64_t shared = usable - (demand->nodes == 0 ? 0 : least(usable / 4, LINKS_SHARE_MAX));
    struct budgets budgets;
    budgets.clients = least(demand->clients, shared - least(demand->sentinel_clients, shared / 4));
    budgets.sentinel_clients = least(demand->sentinel_clients, shared - budgets.clients);

    const uint64_t spare = usable - budgets.clients - budgets.sentinel_clients;
    budgets.candidates = least(BUDGETS_CANDIDATES_MIN + spare / 4, BUDGETS_CANDIDATES_MAX);
    budgets.first_reserved_fd =
        demand->nodes == 0 ? limit
                           : limit - least(budgets.candidates + links_of(demand), limit / 2);
    return budgets;
}
