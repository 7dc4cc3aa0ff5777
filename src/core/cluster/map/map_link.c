#include "core/cluster/map/map_link.h"

#include "core/cluster/map/map_sites.h"

struct map_link map_link_of(const struct map *map, struct map_link_ends ends) {
    struct map_link link = {.is_unknown = map != NULL && map_find(map, ends.replica) == MAP_NOBODY};
    if (map == NULL || !map_has_standby(map)) {
        return link;
    }
    const uint16_t source = map_find(map, ends.source);
    const uint16_t replica = map_find(map, ends.replica);
    if (source == MAP_NOBODY || replica == MAP_NOBODY) {
        return link;
    }
    link.crosses_sites = !map_same_site(map, source, replica);
    link.is_remote_copy = map_is_remote_copy(map, replica);
    if (link.crosses_sites || map_is_remote(map, replica) || map_is_remote(map, source)) {
        link.is_forbidden = map_source_of(map, replica) != source;
    }
    if (link.crosses_sites && link.is_remote_copy) {
        link.is_forbidden |= !map->nodes[replica].is_head;
        /* In a switchover the head becomes a failover candidate, and would wait for itself. */
        link.is_held_back = map_is_standby(map, replica);
    }
    return link;
}
