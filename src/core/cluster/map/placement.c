#include "core/cluster/map/placement.h"

bool placement_is_one_host(const struct map_facts *a, const struct map_facts *b) {
    return a->ip[0] != '\0' && strcmp(a->ip, b->ip) == 0;
}

bool placement_is_one_zone(const struct map_facts *a, const struct map_facts *b) {
    bool has_zone = a->zone[0] != '\0' || b->zone[0] != '\0';
    return has_zone ? strcmp(a->zone, b->zone) == 0 : placement_is_one_host(a, b);
}

uint32_t placement_nearness(const struct map_facts *a, const struct map_facts *b) {
    return (placement_is_one_zone(a, b) ? MAP_NODES_MAX + 1 : 0) +
           (uint32_t)placement_is_one_host(a, b);
}
