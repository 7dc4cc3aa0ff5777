#include "core/cluster/map/map_sites.h"

#include "base/bytes.h"

#include <ctype.h>

enum { FLAG_SECOND_SITE = 1, FLAG_SWITCHING = 2, SITES_FLAGS = 3 };
enum { FLAG_HEAD = 2, FLAG_COMPLETE = 4, NODE_FLAGS = 7 };

/* ---- names ---- */

bool map_site_name_is_valid(struct span name) {
    bool is_valid = name.length < MAP_SITE_BYTES;
    for (size_t i = 0; is_valid && i < name.length; i++) {
        const unsigned char byte = (unsigned char)name.bytes[i];
        is_valid = (isascii(byte) && isalnum(byte)) || byte == '-' || byte == '_' || byte == '.';
    }
    return is_valid;
}

void map_site_name_set(char stored[MAP_SITE_BYTES], struct span name) {
    ASSERT(name.length < MAP_SITE_BYTES);
    memset(stored, 0, MAP_SITE_BYTES);
    if (!span_is(name, MAP_SITE_DEFAULT)) {
        memcpy(stored, name.bytes, name.length);
    }
}

const char *map_site_name(const struct map *map, unsigned site) {
    return map->sites.names[site][0] == '\0' ? MAP_SITE_DEFAULT : map->sites.names[site];
}

/* ---- questions ---- */

uint32_t map_site_nodes(const struct map *map, unsigned site) {
    uint32_t count = 0;
    for (uint16_t i = 0; i < map->nodes_count; i++) {
        count += map->nodes[i].site == site;
    }
    return count;
}

uint16_t map_shard_head(const struct map *map, uint16_t shard) {
    MAP_FOR_SHARD(map, shard, i) {
        if (map->nodes[i].is_head) {
            return i;
        }
    }
    return MAP_NOBODY;
}

uint16_t map_source_of(const struct map *map, uint16_t node) {
    const uint16_t head =
        map_is_remote_copy(map, node) ? map_shard_head(map, map->nodes[node].shard) : node;
    return head == node || head == MAP_NOBODY ? map_primary_of(map, node) : head;
}

bool map_has_complete_node(const struct map *map) {
    for (uint16_t i = 0; map_has_standby(map) && i < map->nodes_count; i++) {
        if (map->nodes[i].is_complete && map->shards[map->nodes[i].shard].slots > 0) {
            return true;
        }
    }
    return false;
}

bool map_is_promotable(const struct map *map) {
    bool is_promotable = map->slots_owned > 0;
    for (uint16_t shard = 0; is_promotable && shard < map->shards_count; shard++) {
        is_promotable = map->shards[shard].slots == 0;
        MAP_FOR_SHARD(map, shard, i) {
            is_promotable |= map->nodes[i].is_complete && !map->nodes[i].has_failed;
        }
    }
    return is_promotable;
}

bool map_shards_are_home(const struct map *map) {
    for (uint16_t i = 0; i < map->nodes_count; i++) {
        if (map_is_standby(map, i) && map->nodes[i].is_in_sync &&
            map->shards[map->nodes[i].shard].slots > 0) {
            return false;
        }
    }
    return true;
}

bool map_generation_supersedes(const struct map_generation *one,
                               const struct map_generation *other) {
    return one->cluster != 0 && one->cluster == other->cluster &&
           (one->number != other->number ? one->number > other->number : one->nonce > other->nonce);
}

/* ---- encoding ---- */

bool map_sites_are_used(const struct map *map) {
    return map->sites.names[0][0] != '\0' || map->sites.names[1][0] != '\0';
}

/* Consumes `length` bytes and returns them, or NULL if there are fewer. */
static const char *take(struct span *bytes, size_t length) {
    if (bytes->length < length) {
        return NULL;
    }
    const char *taken = bytes->bytes;
    *bytes = span_of(taken + length, bytes->length - length);
    return taken;
}

bool map_site_name_read(struct span *bytes, char name[MAP_SITE_BYTES]) {
    const char *padded = take(bytes, MAP_SITE_BYTES);
    if (padded == NULL) {
        return false;
    }
    const struct span text = span_of(padded, strnlen(padded, MAP_SITE_BYTES));
    if (!map_site_name_is_valid(text)) {
        return false;
    }
    map_site_name_set(name, text);
    return memcmp(name, padded, MAP_SITE_BYTES) == 0;
}

void map_generation_write(const struct map_generation *generation, struct buffer *out) {
    char bytes[MAP_GENERATION_BYTES];
    bytes_store_u64(bytes, generation->cluster);
    bytes_store_u64(bytes + 8, generation->number);
    bytes_store_u64(bytes + 16, generation->nonce);
    buffer_append(out, bytes, sizeof(bytes));
}

bool map_generation_read(struct span *bytes, struct map_generation *generation) {
    const char *at = take(bytes, MAP_GENERATION_BYTES);
    if (at != NULL) {
        *generation = (struct map_generation){.cluster = bytes_load_u64(at),
                                              .number = bytes_load_u64(at + 8),
                                              .nonce = bytes_load_u64(at + 16)};
    }
    return at != NULL;
}

void map_sites_write(const struct map *map, struct buffer *out) {
    const struct map_sites *sites = &map->sites;
    buffer_append(out, sites->names, sizeof(sites->names));
    buffer_append_byte(out, (char)(sites->home | (sites->is_switching ? FLAG_SWITCHING : 0)));
    map_generation_write(&sites->generation, out);
    for (uint16_t i = 0; i < map->nodes_count; i++) {
        const struct map_node *node = &map->nodes[i];
        buffer_append_byte(out, (char)(node->site | (node->is_head ? FLAG_HEAD : 0) |
                                       (node->is_complete ? FLAG_COMPLETE : 0)));
    }
}

/* Consumes one byte of flags, of which only `known` may be set. */
static bool take_flags(struct span *bytes, unsigned known, unsigned *flags) {
    const char *byte = take(bytes, 1);
    *flags = byte == NULL ? 0 : (unsigned char)*byte;
    return byte != NULL && *flags <= known;
}

bool map_sites_read(struct map *map, struct span *bytes) {
    struct map_sites *sites = &map->sites;
    unsigned flags = 0;
    bool is_valid =
        map_site_name_read(bytes, sites->names[0]) && map_site_name_read(bytes, sites->names[1]) &&
        take_flags(bytes, SITES_FLAGS, &flags) && map_generation_read(bytes, &sites->generation);
    sites->home = flags & FLAG_SECOND_SITE;
    sites->is_switching = (flags & FLAG_SWITCHING) != 0;
    for (uint16_t i = 0; is_valid && i < map->nodes_count; i++) {
        is_valid = take_flags(bytes, NODE_FLAGS, &flags);
        map->nodes[i].site = flags & FLAG_SECOND_SITE;
        map->nodes[i].is_head = (flags & FLAG_HEAD) != 0;
        map->nodes[i].is_complete = (flags & FLAG_COMPLETE) != 0;
        sites->has_standby |= map_is_standby(map, i);
    }
    return is_valid;
}
