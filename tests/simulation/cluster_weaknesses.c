#include "tests/simulation/cluster_weaknesses.h"

#include <stdio.h>

#define PLACES 3 /* zones, or hosts: cluster_world.c */
#define COUNTS_BYTES 128

/* Of a shard's members, by their places. */
struct spread {
    size_t members;
    size_t in_place[PLACES];
};

static struct spread spread_of(const struct world *world, const struct map *map, uint16_t shard) {
    struct spread spread = {.members = 0};
    for (size_t i = 0; i < world->count; i++) {
        uint16_t place = map_find(map, world->nodes[i].id.bytes);
        if (place != MAP_NOBODY && map->nodes[place].shard == shard &&
            map->nodes[place].is_in_sync && !map->nodes[place].has_failed) {
            spread.members++;
            spread.in_place[i % PLACES]++;
        }
    }
    return spread;
}

/* With a quorum of two, two members must be left for writes, and all but one for a failover. */
static bool would_stop(const struct spread *spread, uint16_t quorum) {
    bool is_any = false;
    for (size_t i = 0; i < PLACES; i++) {
        size_t left = spread->members - spread->in_place[i];
        bool loses_too_many = quorum == 2 && spread->members > 2 && spread->in_place[i] > 1;
        is_any |= left == 0 || loses_too_many;
    }
    return is_any && spread->members > 1;
}

/* As the end of member_status.weakness_counts. */
static void write_expected(const struct world *world, const struct map *map,
                           char counts[COUNTS_BYTES]) {
    size_t single = 0;
    size_t together = 0;
    for (uint16_t shard = 0; shard < map->nodes_count; shard++) {
        if (map->shards[shard].epoch != 0) {
            struct spread spread = spread_of(world, map, shard);
            single += spread.members == 1 && map->shards[shard].slots > 0;
            together += would_stop(&spread, map->shards[shard].quorum);
        }
    }
    snprintf(counts, COUNTS_BYTES, ",single_copy=%zu,one_zone=%zu,one_host=%zu", single,
             world->names_no_zones ? 0 : together, world->names_no_zones ? together : 0);
}

/* Of nodes that the cluster has not lost. One that cannot write its part of the group's log is. */
static size_t full_disks(const struct world *world, const struct map *map) {
    size_t count = 0;
    for (size_t i = 0; i < world->count; i++) {
        uint16_t place = map_find(map, world->nodes[i].id.bytes);
        count += place != MAP_NOBODY && !map->nodes[place].has_failed &&
                 world->nodes[i].state_of_disk == MEMBER_DISK_FULL;
    }
    return count;
}

static bool tells_truth(const struct world *world, const struct node *node) {
    char counts[COUNTS_BYTES];
    char disks[COUNTS_BYTES];
    struct member_status status;
    member_status_read(node->member, &status);
    write_expected(world, node->map, counts);
    snprintf(disks, sizeof(disks), ",disk_full=%zu,disk_fails=0,", full_disks(world, node->map));
    return status.problem != NULL || (strstr(status.weakness_counts, counts) != NULL &&
                                      strstr(status.weakness_counts, disks) != NULL);
}

static bool all_tell(const struct world *world) {
    for (size_t i = 0; i < world->count; i++) {
        if (!tells_truth(world, &world->nodes[i])) {
            return false;
        }
    }
    return true;
}

void await_weaknesses(struct world *world, uint64_t limit_ms) {
    uint64_t until = world->now_ms + limit_ms;
    while (world->broken == NULL && !all_tell(world)) {
        world_turn(world);
        world_that(world, world->now_ms < until, "all nodes tell the same true weaknesses");
    }
}
