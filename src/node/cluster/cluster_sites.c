#include "node/cluster/cluster_sites.h"

#include "core/cluster/map/map_sites.h"
#include "node/cluster/cluster_plans.h"
#include "node/cluster/reply_fields.h"
#include "node/config/parts.h"

/* Plans a switchover to the named site. */
static void plan_switch(struct cluster_plan *plan, struct span name) {
    for (unsigned site = 0; site < 2; site++) {
        if (span_equal(name, span_of_string(map_site_name(plan->map, site)))) {
            struct map_change *change = plan_change_new(plan, MAP_SITE_SWITCH);
            change->flag = true;
            map_site_name_set(change->site, name);
            plan_change(plan, change);
            return;
        }
    }
    plan_refuse(plan, "Unknown site. The sites are %s and %s", map_site_name(plan->map, 0),
                map_site_name(plan->map, 1));
}

void plan_site(struct cluster_plan *plan, const struct span *args, uint32_t args_count) {
    const bool switches = span_is(args[2], "switch") && args_count == 4;
    const bool detaches = span_is(args[2], "detach") && args_count == 3;
    const bool is_forced = args_count == 4 && span_is(args[3], "force");
    const bool promotes = span_is(args[2], "promote") && (args_count == 3 || is_forced);
    if (!switches && !detaches && !promotes) {
        plan_refuse(plan, "syntax error");
    } else if (!map_has_standby(plan->map) && atomic_load(&plan->server->seat->is_fenced)) {
        plan_refuse(plan, "The other site was promoted, and has not sent its topology yet");
    } else if (!map_has_standby(plan->map)) {
        plan_refuse(plan, "The cluster has no standby site");
    } else if (switches) {
        plan_switch(plan, args[3]);
    } else if (detaches) {
        plan_change(plan, plan_change_new(plan, MAP_SITE_DETACH));
    } else {
        *plan->wish = (struct cluster_wish){.kind = CLUSTER_WISH_PROMOTE, .is_forced = is_forced};
    }
}

void cluster_sites_reply(const struct map *map, struct reply *reply) {
    const struct map_sites *sites = &map->sites;
    reply_map(reply, 5);
    reply_text_field(reply, "home", map_site_name(map, sites->home));
    reply_text_field(reply, "standby", sites->has_standby ? map_site_name(map, !sites->home) : "");
    reply_number_field(reply, "switching", sites->is_switching);
    reply_number_field(reply, "generation", sites->generation.number);
    reply_bulk_string(reply, "nodes");
    reply_array(reply, map->nodes_count);
    for (uint16_t i = 0; i < map->nodes_count; i++) {
        const struct map_node *node = &map->nodes[i];
        char id[MAP_ID_TEXT_BYTES];
        reply_map(reply, 5);
        reply_text_field(reply, "id", map_id_format(id, node->id));
        reply_text_field(reply, "site", map_site_name(map, node->site));
        reply_number_field(reply, "head", node->is_head);
        reply_number_field(reply, "complete", node->is_complete);
        reply_number_field(reply, "in-sync", node->is_in_sync);
    }
}
