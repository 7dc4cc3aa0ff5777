#include "tools/diverged_replay.h"

#include "tools/diverged_report.h"
#include "tools/diverged_write.h"

#include <inttypes.h>
#include <stdio.h>
#include <sysexits.h>

/* Chooses the keys, writes them if the plan says so, and prints the result. */
static int run(const struct diverged_replay_plan *plan, struct diverged_servers *servers) {
    if (servers->is_cluster) {
        diverged_changes_route(plan->changes, &servers->sharded);
        diverged_changes_hold_apart(plan->changes, servers->primaries->owners);
    }
    if (!diverged_servers_check(servers, NULL, NULL)) {
        return EX_UNAVAILABLE;
    }
    diverged_changes_choose(plan->changes, plan->by_time);
    const uint64_t effects = plan->writes ? diverged_write(servers, plan->by_time) : 0;
    diverged_servers_print_report(servers);
    const int code = diverged_report(plan);
    if (plan->writes) {
        printf("%" PRIu64 " log records were written\n", effects);
    }
    return code;
}

int diverged_replay(const struct diverged_replay_plan *plan) {
    struct diverged_servers servers = {
        .plan = plan->client, .fork = plan->fork, .changes = plan->changes};
    const int code = diverged_servers_open(&servers) ? run(plan, &servers) : EX_UNAVAILABLE;
    diverged_servers_close(&servers);
    return code;
}
