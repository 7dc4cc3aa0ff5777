#include "core/cluster/member/safety/weakness.h"

#include "base/memory.h"
#include "core/cluster/map/map_sites.h"
#include "core/cluster/map/placement.h"
#include "core/cluster/member/safety/shard_safety.h"

#include <stdio.h>

/* ---- finding ---- */

static struct weakness *add(struct weaknesses *found, enum weakness_kind kind) {
    if (found->count == WEAKNESSES_MAX) {
        return NULL;
    }
    struct weakness *weakness = &found->items[found->count++];
    *weakness = (struct weakness){.kind = kind};
    return weakness;
}

static void write_address(const struct map_node *node, char name[WEAKNESS_NAME_BYTES]) {
    const struct map_facts *facts = &node->facts;
    snprintf(name, WEAKNESS_NAME_BYTES, "%s:%u", map_facts_host(facts),
             map_facts_port(facts, false));
}

static struct weakness *add_shard(struct weaknesses *found, enum weakness_kind kind,
                                  const struct map *map, uint16_t shard) {
    struct weakness *weakness = add(found, kind);
    if (weakness != NULL) {
        memcpy(weakness->subject, map->shards[shard].id, MAP_ID_BYTES);
        write_address(&map->nodes[map->shards[shard].primary], weakness->name);
    }
    return weakness;
}

static void add_node(struct weaknesses *found, enum weakness_kind kind,
                     const struct map_node *node) {
    struct weakness *weakness = add(found, kind);
    if (weakness != NULL) {
        memcpy(weakness->subject, node->id, MAP_ID_BYTES);
        write_address(node, weakness->name);
    }
}

/* If all home nodes name the same zone, the site is not meant to outlive that zone. */
static bool has_several_zones(const struct map *map) {
    const char *previous = NULL;
    for (uint16_t i = 0; i < map->nodes_count; i++) {
        if (map_is_standby(map, i)) {
            continue;
        }
        if (previous != NULL && strcmp(map->nodes[i].facts.zone, previous) != 0) {
            return true;
        }
        previous = map->nodes[i].facts.zone;
    }
    return false;
}

/* Finds what a shard lacks: a primary, its write quorum, or copies that stand apart. A shard
 * without slots has no data to lose, but its copies must stand apart before it gets any. */
static void find_in_shard(const struct weakness_view *view, uint16_t shard, bool has_zones,
                          struct weaknesses *found) {
    const struct map *map = view->map;
    const struct map_shard *place = &map->shards[shard];
    const bool has_slots = place->slots > 0;
    if (has_slots && map->nodes[place->primary].has_failed) {
        add_shard(found, WEAKNESS_SHARD_DOWN, map, shard);
    }
    if (view->nodes[place->primary].is_away) {
        return;
    }
    /* Ignore the huge min-replicas-to-write with which move-from-redis blocks writes. */
    const uint16_t min_replicas = view->min_replicas < MAP_NODES_MAX ? view->min_replicas : 0;
    struct copies copies;
    copies_begin(&copies, map, shard, min_replicas);
    uint32_t running = 0; /* min-replicas-to-write also counts replicas that are not in sync */
    MAP_FOR_SHARD(map, shard, i) {
        running += !view->nodes[i].is_away && !map_is_remote_copy(map, i);
        if (map->nodes[i].is_in_sync && !view->nodes[i].is_away) {
            copies_add(&copies, i);
        }
    }
    const struct shard_safety safety = shard_safety_of(&copies);
    const bool lacks_quorum = copies.count < place->quorum;
    if (has_slots && !safety.has_quorum && (lacks_quorum || running <= min_replicas)) {
        struct weakness *weakness = add_shard(found, WEAKNESS_NO_QUORUM, map, shard);
        size_t length = weakness == NULL ? 0 : strlen(weakness->name);
        if (weakness != NULL) {
            snprintf(weakness->name + length, sizeof(weakness->name) - length,
                     " has %u of %u members%s", lacks_quorum ? copies.count : running,
                     lacks_quorum ? place->quorum : min_replicas + 1U,
                     lacks_quorum ? "" : " for min-replicas-to-write");
        }
    }
    if (!safety.is_redundant) {
        if (has_slots) {
            add_shard(found, WEAKNESS_SINGLE_COPY, map, shard);
        }
        return;
    }
    if (has_zones && safety.weak_zone != MAP_NOBODY) {
        add_shard(found, WEAKNESS_ONE_ZONE, map, shard);
    }
    if (safety.weak_host != MAP_NOBODY) {
        add_shard(found, WEAKNESS_ONE_HOST, map, shard);
    }
}

/* Finds the nodes whose disk takes no writes, or soon will not. A failing disk may be the reason
 * why a running node is away. */
static void find_disks(const struct weakness_view *view, struct weaknesses *found) {
    for (uint16_t i = 0; i < view->map->nodes_count; i++) {
        const struct weakness_node *node = &view->nodes[i];
        const bool is_known =
            !node->is_away || (node->is_linked && node->disk == MEMBER_DISK_FAILS);
        if (is_known && (node->disk != MEMBER_DISK_WRITES || node->is_disk_low)) {
            add_node(found,
                     node->disk == MEMBER_DISK_FULL    ? WEAKNESS_DISK_FULL
                     : node->disk == MEMBER_DISK_FAILS ? WEAKNESS_DISK_FAILS
                                                       : WEAKNESS_DISK_LOW,
                     &view->map->nodes[i]);
        }
    }
}

/* Finds the nodes whose users or options are not those of most nodes. Half of the history
 * stays free for failures that begin later. */
static void find_differences(const struct weakness_view *view, struct weaknesses *found) {
    for (uint16_t i = 0; i < view->map->nodes_count && found->count < WEAKNESSES_MAX / 2; i++) {
        const struct weakness_node *node = &view->nodes[i];
        if (!node->is_away && node->has_other_users) {
            add_node(found, WEAKNESS_USERS_DIFFER, &view->map->nodes[i]);
        }
        if (!node->is_away && node->has_other_options) {
            add_node(found, WEAKNESS_OPTIONS_DIFFER, &view->map->nodes[i]);
        }
    }
}

/* Two nodes share the largest thing that the cluster has several of: a zone, or else a host. */
static bool are_together(const struct map_node *a, const struct map_node *b, bool has_zones) {
    return has_zones ? placement_is_one_zone(&a->facts, &b->facts)
                     : placement_is_one_host(&a->facts, &b->facts);
}

/* Finds a majority of the voters in one zone or on one host, if their site has nodes elsewhere. */
static void find_voters(const struct weakness_view *view, bool has_zones,
                        struct weaknesses *found) {
    const struct map *map = view->map;
    for (uint16_t i = 0; i < map->nodes_count; i++) {
        size_t voters = 0;
        size_t nodes = 0;
        for (uint16_t j = 0; view->nodes[i].is_voter && j < map->nodes_count; j++) {
            bool is_near =
                map_same_site(map, i, j) && are_together(&map->nodes[i], &map->nodes[j], has_zones);
            nodes += is_near;
            voters += is_near && view->nodes[j].is_voter;
        }
        if (2 * voters > view->voters && nodes < map_site_nodes(map, map->nodes[i].site)) {
            add_node(found, WEAKNESS_VOTERS_TOGETHER, &map->nodes[i]);
        }
    }
}

/* A shard's slots that CLUSTER SETSLOT has marked as migrating or importing. */
struct marked {
    uint32_t count;
    uint16_t first;
};

/* Finds the shards with marked slots. The first such slot is a part of the subject. So a tool that
 * gets on from slot to slot causes only short weaknesses, which are never told. */
static void find_half_moved(const struct map *map, struct weaknesses *found) {
    struct marked *shards = memory_alloc_zeroed((map->nodes_count + 1u) * sizeof(*shards));
    for (uint16_t slot = 0; slot < SLOTS; slot++) {
        const struct map_slot *place = &map->slots[slot];
        uint16_t shard = place->owner == MAP_NOBODY && place->importer != MAP_NOBODY
                             ? map->nodes[place->importer].shard
                             : place->owner;
        if ((place->migrating_to != MAP_NOBODY || place->importer != MAP_NOBODY) &&
            shard != MAP_NOBODY && shards[shard].count++ == 0) {
            shards[shard].first = slot;
        }
    }
    for (uint16_t shard = 0; shard < map->nodes_count; shard++) {
        const struct marked *marked = &shards[shard];
        struct weakness *weakness =
            marked->count == 0 ? NULL : add_shard(found, WEAKNESS_HALF_MOVED, map, shard);
        if (weakness != NULL) {
            memcpy(weakness->subject, &marked->first, sizeof(marked->first));
            size_t length = strlen(weakness->name);
            snprintf(weakness->name + length, sizeof(weakness->name) - length, " has %u",
                     marked->count);
        }
    }
    memory_free(shards);
}

/* Finds what the standby site would lack to take over a shard with slots. */
static void find_in_standby(const struct weakness_view *view, uint16_t shard,
                            struct weaknesses *found) {
    const struct map *map = view->map;
    uint32_t running = 0;
    bool has_copy = false;
    MAP_FOR_SHARD(map, shard, i) {
        if (map_is_standby(map, i) && !view->nodes[i].is_away) {
            running++;
            has_copy |= map->nodes[i].is_in_sync ||
                        (map->nodes[i].is_complete && !view->nodes[i].is_syncing);
        }
    }
    if (!has_copy) {
        add_shard(found, WEAKNESS_NO_STANDBY_COPY, map, shard);
    } else if (running < STANDBY_NODES_MIN || running < map->shards[shard].quorum) {
        add_shard(found, WEAKNESS_FEW_STANDBY_NODES, map, shard);
    }
}

/* Finds the warnings about a standby site. Half of the history stays free for later failures. */
static void find_sites(const struct weakness_view *view, struct weaknesses *found) {
    const struct map *map = view->map;
    if (map->sites.is_switching) {
        add(found, WEAKNESS_SWITCHOVER);
    } else if (map_has_standby(map)) {
        for (uint16_t shard = 0; shard < map->shards_count && found->count < WEAKNESSES_MAX / 2;
             shard++) {
            if (map->shards[shard].slots > 0) {
                find_in_standby(view, shard, found);
            }
        }
    }
}

/* Finds whether this node needs contact with the other site. Warnings about voters and primaries
 * would then be outdated, or give the wrong advice. */
static bool find_separation(const struct weakness_view *view, struct weaknesses *found) {
    const bool is_cut_off = !view->has_leader && view->is_standby && !view->map->sites.is_switching;
    const bool awaits_contact = view->has_leader && view->awaits_other_site;
    if (is_cut_off || awaits_contact) {
        add(found, is_cut_off ? WEAKNESS_HOME_UNREACHABLE : WEAKNESS_AWAITS_CONTACT);
    }
    return is_cut_off || awaits_contact;
}

void weakness_find(const struct weakness_view *view, struct weaknesses *found) {
    found->count = 0;
    if (view->map == NULL) {
        add(found, WEAKNESS_NO_MAP);
        return;
    }
    if (view->is_overridden) {
        add(found, WEAKNESS_TWO_CLUSTERS);
    }
    if (find_separation(view, found)) {
        find_disks(view, found);
        find_sites(view, found);
        return;
    }
    if (!view->has_leader) {
        add(found, WEAKNESS_NO_MAJORITY);
    }
    if (!view->is_unmarked) {
        find_half_moved(view->map, found);
    }
    bool has_zones = has_several_zones(view->map);
    if (view->voters >= SAFE_VOTERS_MIN) {
        find_voters(view, has_zones, found);
    } else if (!view->awaits_peers) {
        add(found, WEAKNESS_FEW_VOTERS);
    }
    find_disks(view, found);
    for (uint16_t shard = 0; shard < view->map->nodes_count; shard++) {
        if (view->map->shards[shard].epoch != 0) {
            find_in_shard(view, shard, has_zones, found);
        }
    }
    find_sites(view, found);
    find_differences(view, found);
}

/* ---- over time ---- */

static struct weakness_record *record_of(struct weakness_history *history,
                                         const struct weakness *weakness) {
    for (size_t i = 0; i < history->count; i++) {
        struct weakness_record *record = &history->records[i];
        if (record->weakness.kind == weakness->kind &&
            memcmp(record->weakness.subject, weakness->subject, MAP_ID_BYTES) == 0) {
            return record;
        }
    }
    if (history->count == WEAKNESSES_MAX) {
        return NULL;
    }
    struct weakness_record *record = &history->records[history->count++];
    *record = (struct weakness_record){.weakness = *weakness};
    return record;
}

static void list_add(struct weaknesses *list, const struct weakness *weakness) {
    list->items[list->count++] = *weakness;
}

/* Returns how long a warning must last before it is reported. */
static uint64_t delay_ms_of(enum weakness_kind kind) {
    return kind == WEAKNESS_HALF_MOVED   ? WEAKNESS_HALF_MOVED_MS
           : kind == WEAKNESS_SWITCHOVER ? WEAKNESS_SWITCHOVER_MS
                                         : WEAKNESS_LASTING_MS;
}

/* Tells of a weakness once it has been there, or has been gone, for long enough. False: there is
 * nothing to remember any more. */
static bool record_follow(struct weakness_record *record, bool is_there, uint64_t now_ms,
                          struct weaknesses *begun, struct weaknesses *over) {
    if (is_there != record->is_there) {
        record->is_there = is_there;
        record->since_ms = now_ms;
    }
    uint64_t lasting_ms = is_there ? delay_ms_of(record->weakness.kind) : WEAKNESS_LASTING_MS;
    if (is_there != record->is_told && now_ms - record->since_ms >= lasting_ms) {
        record->is_told = is_there;
        list_add(is_there ? begun : over, &record->weakness);
    }
    return record->is_there || record->is_told;
}

void weakness_follow(struct weakness_history *history, const struct weaknesses *found,
                     uint64_t now_ms, struct weaknesses *begun, struct weaknesses *over) {
    bool is_found[WEAKNESSES_MAX] = {false};
    begun->count = 0;
    over->count = 0;
    for (size_t i = 0; i < found->count; i++) {
        struct weakness_record *record = record_of(history, &found->items[i]);
        if (record != NULL) {
            record->weakness = found->items[i]; /* its name may be another one */
            is_found[record - history->records] = true;
        }
    }
    size_t kept = 0;
    for (size_t i = 0; i < history->count; i++) {
        if (record_follow(&history->records[i], is_found[i], now_ms, begun, over)) {
            history->records[kept++] = history->records[i];
        }
    }
    history->count = kept;
}

void weakness_told(const struct weakness_history *history, struct weaknesses *told) {
    told->count = 0;
    for (size_t i = 0; i < history->count; i++) {
        if (history->records[i].is_told) {
            list_add(told, &history->records[i].weakness);
        }
    }
}

/* ---- texts ---- */

size_t weakness_count(const struct weaknesses *list, enum weakness_kind kind) {
    size_t count = 0;
    for (size_t i = 0; i < list->count; i++) {
        count += list->items[i].kind == kind;
    }
    return count;
}

static void write_names(const struct weaknesses *list, enum weakness_kind kind,
                        struct buffer *text) {
    size_t written = 0;
    for (size_t i = 0; i < list->count && written < WEAKNESS_NAMES_MAX; i++) {
        const struct weakness *weakness = &list->items[i];
        if (weakness->kind == kind && weakness->name[0] != '\0') {
            buffer_format(text, "%s%s", written++ == 0 ? " (" : ", ", weakness->name);
        }
    }
    size_t count = weakness_count(list, kind);
    if (written > 0 && count > written) {
        buffer_format(text, " and %zu more", count - written);
    }
    if (written > 0) {
        buffer_append_byte(text, ')');
    }
}

bool weakness_write_title(const struct weaknesses *list, enum weakness_kind kind,
                          struct buffer *text) {
    if (weakness_count(list, kind) == 0) {
        return false;
    }
    buffer_append_string(text, health_rules[kind].title);
    write_names(list, kind, text);
    return true;
}

bool weakness_write_kind(const struct weaknesses *list, enum weakness_kind kind,
                         struct buffer *text) {
    if (!weakness_write_title(list, kind, text)) {
        return false;
    }
    if (health_rules[kind].explanation != NULL) {
        buffer_format(text, ": %s", health_rules[kind].explanation);
    }
    buffer_append_byte(text, '.');
    return true;
}

void weakness_write(const struct weaknesses *list, struct buffer *text) {
    for (enum weakness_kind kind = 0; kind < WEAKNESS_KINDS; kind++) {
        size_t before = text->length;
        if (before > 0) {
            buffer_append_string(text, WEAKNESS_SEPARATOR);
        }
        if (!weakness_write_kind(list, kind, text)) {
            text->length = before;
        }
    }
}

void weakness_write_counts(const struct weaknesses *list, struct buffer *text) {
    for (enum weakness_kind kind = 0; kind < WEAKNESS_KINDS; kind++) {
        buffer_format(text, "%s%s=%zu", kind == 0 ? "" : ",", health_rules[kind].code,
                      weakness_count(list, kind));
    }
}
