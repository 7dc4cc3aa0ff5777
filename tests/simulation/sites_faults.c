/* The faults of a cluster in two sites. Each has a time at which it ends. */
#include "tests/simulation/cluster_distance.h"
#include "tests/simulation/sites_world.h"

#define SHORT_MS_MAX 1000
#define LONG_MS_MAX 9000 /* longer than a primary waits for a remote node */

enum fault {
    FAULT_CRASH,
    FAULT_SITE_CRASH,
    FAULT_PAUSE,
    FAULT_LAG,
    FAULT_STALL,
    FAULT_LINK_CUT,
    FAULT_ONE_WAY_CUT,
    FAULT_PARTIAL_CUT,
    FAULT_ISOLATION,
    FAULTS,
};

static void extend(uint64_t *until_ms, uint64_t later_ms) {
    *until_ms = later_ms > *until_ms ? later_ms : *until_ms;
}

void sites_cut(struct sites *sites, const struct node *from, const struct node *to, enum cut cut,
               uint64_t until_ms) {
    if (from != to) {
        extend(&sites->bus_cut_until[from->number][to->number],
               (cut & CUT_BUS) != 0 ? until_ms : 0);
        extend(&sites->data_cut_until[from->number][to->number],
               (cut & CUT_DATA) != 0 ? until_ms : 0);
    }
}

void sites_cut_link(struct sites *sites, enum cut cut, uint64_t until_ms) {
    FOR_NODES(sites, from) {
        FOR_NODES(sites, to) {
            sites_cut(sites, from, to, cut, site_of(from) != site_of(to) ? until_ms : 0);
        }
    }
}

void sites_crash(struct sites *sites, struct node *node, uint64_t until_ms) {
    if (sites->world->broken != NULL) {
        return; /* The report shows the state at the failure. */
    }
    const bool loses_power = world_below(sites->world, 2) == 0;
    sites_check_protocol(sites); /* An operator's command may just have changed the node. */
    world_stop(node, loses_power);
    if (loses_power) {
        sites_excuse_unsynced(sites, node);
        distance_lose_unsynced(node);
    }
    extend(&node->down_until, until_ms);
    sites->observed[node->number].answered = 0;
}

void sites_crash_site(struct sites *sites, unsigned site, uint64_t until_ms) {
    FOR_NODES(sites, node) {
        if (site_of(node) == site) {
            sites_crash(sites, node, until_ms);
        }
    }
}

/* Cuts the connections that the fault affects. Each has an end in the victim's site. */
static void cut_some(struct sites *sites, enum fault fault, const struct node *victim,
                     uint64_t until_ms) {
    struct world *world = sites->world;
    const enum cut cut = (enum cut)(1 + world_below(world, CUT_BOTH));
    const uint64_t sender = world_below(world, 2);
    FOR_NODES(sites, from) {
        FOR_NODES(sites, to) {
            const bool crosses = site_of(from) != site_of(to);
            const bool is_near = crosses || site_of(from) == site_of(victim);
            if ((fault == FAULT_LINK_CUT && crosses) ||
                (fault == FAULT_ONE_WAY_CUT && crosses && site_of(from) == sender) ||
                (fault == FAULT_PARTIAL_CUT && is_near && world_below(world, 5) == 0) ||
                (fault == FAULT_ISOLATION && (from == victim || to == victim))) {
                sites_cut(sites, from, to, cut, until_ms);
            }
        }
    }
}

void sites_strike(struct sites *sites, unsigned site) {
    struct world *world = sites->world;
    struct node *victim = sites_any_node(sites, site);
    const uint64_t soon_ms = world->now_ms + 1 + world_below(world, SHORT_MS_MAX);
    const uint64_t until_ms =
        soon_ms + (world_below(world, 3) == 0 ? world_below(world, LONG_MS_MAX) : 0);
    const uint64_t sender = world_below(world, 2);
    const enum fault fault = (enum fault)world_below(world, FAULTS);
    switch (fault) {
    case FAULT_CRASH:
        sites_crash(sites, victim, until_ms);
        break;
    case FAULT_SITE_CRASH:
        sites_crash_site(sites, site, soon_ms);
        break;
    case FAULT_PAUSE:
        extend(&victim->paused_until, soon_ms);
        break;
    case FAULT_LAG:
        victim->server.lags_until = until_ms;
        break;
    case FAULT_STALL:
        extend(&world->network.stalled_until_ms[sender][!sender], soon_ms);
        break;
    default:
        cut_some(sites, fault, victim, until_ms);
    }
}

void sites_faults_turn(struct sites *sites) {
    struct world *world = sites->world;
    bool has_healed = false;
    for (size_t from = 0; from < world->count; from++) {
        for (size_t to = 0; to < world->count; to++) {
            const bool is_cut = sites->bus_cut_until[from][to] > world->now_ms;
            has_healed |= world->network.is_cut[from][to] && !is_cut;
            world->network.is_cut[from][to] = is_cut;
            world->is_data_cut[from][to] = sites->data_cut_until[from][to] > world->now_ms;
        }
    }
    if (has_healed) {
        world_greet(world);
    }
}

void sites_heal(struct sites *sites) {
    memset(sites->bus_cut_until, 0, sizeof(sites->bus_cut_until));
    memset(sites->data_cut_until, 0, sizeof(sites->data_cut_until));
    FOR_NODES(sites, node) {
        node->server.lags_until = 0;
        node->down_until = node->member == NULL ? sites->world->now_ms : 0;
    }
}
