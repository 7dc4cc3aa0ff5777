#include "core/cluster/map/map.h"

#include "base/bytes.h"
#include "base/hex.h"
#include "base/memory.h"
#include "core/cluster/map/map_moves.h"

#define HEAD_BYTES 44
#define NODE_TAIL_BYTES (2 + 1 + MAP_ID_BYTES)
#define SHARD_BYTES (MAP_ID_BYTES + 2 + 8 + 8 + 2 + MAP_ID_BYTES)
#define RUN_BYTES 10
#define FLAG_IN_SYNC 1
#define FLAG_FAILED 2
#define FLAG_NO_FAILOVER 4
#define FLAG_RESERVE 8
#define LACKS_MEMBER 0x8000
#define RUN_STEP 64 /* slots that are compared at once */

static_assert(MAP_ID_BYTES == ID_INDEX_ID_BYTES && MAP_NODES_MAX <= ID_INDEX_IDS_MAX,
              "an id index holds the nodes of a map");
static_assert(MAP_NOBODY == 0xffff, "a slot of nobody is bytes of ones");

struct map *map_new(const unsigned char group[MAP_ID_BYTES]) {
    struct map *map = memory_alloc(sizeof(*map));
    memset(map, 0, offsetof(struct map, slots));
    memset(map->slots, 0xff, sizeof(map->slots)); /* all four fields MAP_NOBODY */
    atomic_init(&map->references, 1);
    memcpy(map->group, group, MAP_ID_BYTES);
    database_set_fill(&map->sharded, 1);
    map->used_databases = 1;
    return map;
}

static void *list_copy(const void *list, size_t bytes) {
    return bytes == 0 ? NULL : memory_copy(list, bytes);
}

struct map *map_copy(const struct map *map) {
    struct map *copy = memory_alloc(sizeof(*copy));
    /* All but the count of references, which other threads change. */
    const size_t from = offsetof(struct map, group);
    memcpy((char *)copy + from, (const char *)map + from, sizeof(*map) - from);
    atomic_init(&copy->references, 1);
    copy->nodes = list_copy(map->nodes, map->nodes_count * sizeof(map->nodes[0]));
    copy->shards = list_copy(map->shards, map->nodes_count * sizeof(map->shards[0]));
    copy->moves = list_copy(map->moves, map->moves_count * sizeof(map->moves[0]));
    return copy;
}

struct map *map_borrow(struct map *map) {
    atomic_fetch_add_explicit(&map->references, 1, memory_order_relaxed);
    return map;
}

void map_return(struct map *map) {
    if (map != NULL && atomic_fetch_sub_explicit(&map->references, 1, memory_order_acq_rel) == 1) {
        memory_free(map->nodes);
        memory_free(map->shards);
        memory_free(map->moves);
        memory_free(map);
    }
}

void map_lookup_renew(struct map *map) {
    struct map_lookup *lookup = &map->lookup;
    memset(&lookup->ids, 0, sizeof(lookup->ids));
    memset(lookup->first_of_shard, 0xff, sizeof(lookup->first_of_shard)); /* MAP_NOBODY */
    for (uint16_t i = 0; i < map->nodes_count; i++) {
        id_index_add(&lookup->ids, map->nodes[i].id, i);
    }
    for (uint16_t i = map->nodes_count; i-- > 0;) {
        uint16_t *first = &lookup->first_of_shard[map->nodes[i].shard];
        lookup->next_of_node[i] = *first;
        *first = i;
    }
}

/* ---- questions ---- */

/* In the midst of a change the lookup is out of date, so a miss there is checked by a walk. */
uint16_t map_find(const struct map *map, const unsigned char id[MAP_ID_BYTES]) {
    struct id_array nodes = {map->nodes, sizeof(*map->nodes), map->nodes_count};
    uint16_t found = id_index_find(&map->lookup.ids, nodes, id);
    if (found != ID_INDEX_NONE) {
        return found;
    }
    for (uint16_t i = 0; i < map->nodes_count; i++) {
        if (memcmp(map->nodes[i].id, id, MAP_ID_BYTES) == 0) {
            return i;
        }
    }
    return MAP_NOBODY;
}

uint16_t map_find_text(const struct map *map, struct span text) {
    unsigned char id[MAP_ID_BYTES];
    return map_id_parse(text, id) ? map_find(map, id) : MAP_NOBODY;
}

bool map_was_removed(const struct map *map, const unsigned char id[MAP_ID_BYTES]) {
    for (uint16_t i = 0; i < map->removed_count; i++) {
        if (memcmp(map->removed[i], id, MAP_ID_BYTES) == 0) {
            return true;
        }
    }
    return false;
}

uint64_t map_primary_epoch(const struct map *map, const unsigned char id[MAP_ID_BYTES]) {
    uint16_t node = map_find(map, id);
    bool is_there = node != MAP_NOBODY && map_is_primary(map, node) && !map->nodes[node].has_failed;
    return is_there ? map->shards[map->nodes[node].shard].epoch : 0;
}

uint16_t map_find_shard(const struct map *map, const unsigned char id[MAP_ID_BYTES]) {
    for (uint16_t i = 0; i < map->nodes_count; i++) {
        if (map->shards[i].epoch != 0 && memcmp(map->shards[i].id, id, MAP_ID_BYTES) == 0) {
            return i;
        }
    }
    return MAP_NOBODY;
}

uint32_t map_shard_nodes(const struct map *map, uint16_t shard) {
    uint32_t count = 0;
    MAP_FOR_SHARD(map, shard, i) {
        count++;
    }
    return count;
}

bool map_has_reserves(const struct map *map, uint16_t shard) {
    MAP_FOR_SHARD(map, shard, node) {
        if (map->nodes[node].is_reserve) {
            return true;
        }
    }
    return false;
}

bool map_next_range(const struct map *map, uint16_t shard, uint32_t from, struct map_range *range) {
    while (from < SLOTS && map->slots[from].owner != shard) {
        from++;
    }
    if (from == SLOTS) {
        return false;
    }
    uint32_t end = from + 1;
    while (end < SLOTS && map->slots[end].owner == shard) {
        end++;
    }
    *range = (struct map_range){.first = (uint16_t)from, .last = (uint16_t)(end - 1)};
    return true;
}

/* The first slot behind this one that has another owner or other marks; SLOTS: there is none. Few
 * slots differ from their neighbours, so a look at all goes from run to run. */
static uint32_t run_end(const struct map *map, uint32_t slot) {
    const struct map_slot *slots = map->slots;
    while (slot + RUN_STEP < SLOTS &&
           memcmp(&slots[slot], &slots[slot + 1], RUN_STEP * sizeof(*slots)) == 0) {
        slot += RUN_STEP;
    }
    while (slot + 1 < SLOTS && memcmp(&slots[slot], &slots[slot + 1], sizeof(*slots)) == 0) {
        slot++;
    }
    return slot + 1;
}

static void add_run(struct slot_set *slots, uint32_t from, uint32_t end) {
    while (from < end) {
        if (from % 8 == 0 && from + 8 <= end) {
            memset(slots->bits + from / 8, 0xff, (end - from) / 8);
            from = end / 8 * 8;
        } else {
            slot_set_add(slots, (uint16_t)from++);
        }
    }
}

void map_add_slots(const struct map *map, uint16_t shard, struct slot_set *slots) {
    uint32_t end;
    for (uint32_t slot = 0; slot < SLOTS; slot = end) {
        end = run_end(map, slot);
        if (map->slots[slot].owner == shard) {
            add_run(slots, slot, end);
        }
    }
}

void map_add_whole_slots(const struct map *map, uint16_t shard, struct slot_set *slots) {
    uint32_t end;
    for (uint32_t slot = 0; slot < SLOTS; slot = end) {
        end = run_end(map, slot);
        if (map->slots[slot].owner == shard && map->slots[slot].migrating_to == MAP_NOBODY) {
            add_run(slots, slot, end);
        }
    }
}

bool map_is_ok(const struct map *map, bool requires_full_coverage) {
    if (requires_full_coverage && map->slots_owned < SLOTS) {
        return false;
    }
    for (uint16_t i = 0; i < map->nodes_count; i++) {
        const struct map_shard *shard = &map->shards[map->nodes[i].shard];
        if (requires_full_coverage && shard->primary == i && shard->slots > 0 &&
            map->nodes[i].has_failed) {
            return false;
        }
    }
    return true;
}

bool map_has_majority(const struct map *map) {
    uint32_t owners = 0;
    uint32_t failed = 0;
    for (uint16_t i = 0; i < map->nodes_count; i++) {
        bool is_owner = map_is_slot_owner(map, i);
        owners += is_owner;
        failed += is_owner && map->nodes[i].has_failed;
    }
    return owners == 0 || owners - failed > owners / 2;
}

const char *map_id_format(char text[MAP_ID_TEXT_BYTES], const unsigned char id[MAP_ID_BYTES]) {
    hex_write(text, id, MAP_ID_BYTES);
    text[MAP_ID_TEXT_BYTES - 1] = '\0';
    return text;
}

bool map_id_parse(struct span text, unsigned char id[MAP_ID_BYTES]) {
    if (text.length != MAP_ID_TEXT_BYTES - 1) {
        return false;
    }
    for (size_t i = 0; i < MAP_ID_BYTES; i++) {
        int high = hex_digit(text.bytes[2 * i]);
        int low = hex_digit(text.bytes[2 * i + 1]);
        if (high < 0 || low < 0) {
            return false;
        }
        id[i] = (unsigned char)(high << 4 | low);
    }
    return true;
}

/* ---- writing ---- */

static void put_u16(struct buffer *out, uint16_t number) {
    bytes_store_u16(buffer_reserve(out, 2), number);
    buffer_commit(out, 2);
}

static void put_u32(struct buffer *out, uint32_t number) {
    bytes_store_u32(buffer_reserve(out, 4), number);
    buffer_commit(out, 4);
}

static void put_u64(struct buffer *out, uint64_t number) {
    bytes_store_u64(buffer_reserve(out, 8), number);
    buffer_commit(out, 8);
}

static void put_text(struct buffer *out, const char *text) {
    size_t length = strlen(text);
    buffer_append_byte(out, (char)length);
    buffer_append(out, text, length);
}

void map_facts_write(const struct map_facts *facts, struct buffer *out) {
    put_text(out, facts->ip);
    put_text(out, facts->hostname);
    put_text(out, facts->human_name);
    put_text(out, facts->zone);
    put_u16(out, facts->port);
    put_u16(out, facts->tls_port);
    put_u16(out, facts->bus_port);
}

void map_ports_write(const struct map_ports *ports, struct buffer *out) {
    put_u16(out, ports->standalone);
    put_u16(out, ports->standalone_tls);
    put_u16(out, ports->sentinel);
    put_u16(out, ports->sentinel_tls);
    put_u16(out, ports->replica);
    put_u16(out, ports->replica_tls);
}

static void write_slots(const struct map *map, struct buffer *out) {
    uint32_t end;
    for (uint32_t slot = 0; slot < SLOTS; slot = end) {
        const struct map_slot *first = &map->slots[slot];
        end = run_end(map, slot);
        put_u16(out, (uint16_t)(end - slot));
        put_u16(out, first->owner);
        put_u16(out, first->migrating_to);
        put_u16(out, first->importing_from);
        put_u16(out, first->importer);
    }
}

void map_write(const struct map *map, struct buffer *out) {
    put_u32(out, MAP_FORMAT);
    buffer_append(out, map->group, MAP_ID_BYTES);
    put_u64(out, map->index);
    put_u64(out, map->current_epoch);
    put_u16(out, map->nodes_count);
    put_u16(out, map->shards_count);
    for (uint16_t i = 0; i < map->nodes_count; i++) {
        const struct map_node *node = &map->nodes[i];
        map_facts_write(&node->facts, out);
        put_u16(out, node->shard);
        buffer_append_byte(out, (char)((node->is_in_sync ? FLAG_IN_SYNC : 0) |
                                       (node->has_failed ? FLAG_FAILED : 0) |
                                       (node->is_reserve ? FLAG_RESERVE : 0) |
                                       (node->no_failover ? FLAG_NO_FAILOVER : 0)));
        buffer_append(out, node->id, MAP_ID_BYTES);
    }
    for (uint16_t i = 0; i < map->nodes_count; i++) {
        const struct map_shard *shard = &map->shards[i];
        if (shard->epoch != 0) {
            buffer_append(out, shard->id, MAP_ID_BYTES);
            put_u16(out, shard->primary);
            put_u64(out, shard->epoch);
            put_u64(out, shard->config_epoch);
            put_u16(out, (uint16_t)(shard->quorum | (shard->lacks_member ? LACKS_MEMBER : 0)));
            buffer_append(out, shard->granted, MAP_ID_BYTES);
        }
    }
    put_u16(out, map->removed_count);
    buffer_append(out, map->removed, map->removed_count * (size_t)MAP_ID_BYTES);
    write_slots(map, out);
}

/* ---- reading ---- */

static const char *take(struct span *bytes, size_t length) {
    const char *front = bytes->bytes;
    if (bytes->length < length) {
        return NULL;
    }
    *bytes = span_of(front + length, bytes->length - length);
    return front;
}

static bool take_u16(struct span *bytes, uint16_t *number) {
    const char *front = take(bytes, 2);
    if (front != NULL) {
        *number = bytes_load_u16(front);
    }
    return front != NULL;
}

/* text[capacity]; false too for what is no C string. */
static bool take_text(struct span *bytes, char *text, size_t capacity) {
    const char *length_byte = take(bytes, 1);
    if (length_byte == NULL) {
        return false;
    }
    size_t length = (unsigned char)*length_byte;
    const char *front = take(bytes, length);
    if (front == NULL || length >= capacity || memchr(front, '\0', length) != NULL) {
        return false;
    }
    memcpy(text, front, length);
    memset(text + length, 0, capacity - length);
    return true;
}

bool map_facts_read(struct span *bytes, struct map_facts *facts) {
    return take_text(bytes, facts->ip, sizeof(facts->ip)) &&
           take_text(bytes, facts->hostname, sizeof(facts->hostname)) &&
           take_text(bytes, facts->human_name, sizeof(facts->human_name)) &&
           take_text(bytes, facts->zone, sizeof(facts->zone)) && take_u16(bytes, &facts->port) &&
           take_u16(bytes, &facts->tls_port) && take_u16(bytes, &facts->bus_port);
}

bool map_ports_read(struct span *bytes, struct map_ports *ports) {
    return take_u16(bytes, &ports->standalone) && take_u16(bytes, &ports->standalone_tls) &&
           take_u16(bytes, &ports->sentinel) && take_u16(bytes, &ports->sentinel_tls) &&
           take_u16(bytes, &ports->replica) && take_u16(bytes, &ports->replica_tls);
}

static bool read_nodes(struct map *map, struct span *bytes) {
    for (uint16_t i = 0; i < map->nodes_count; i++) {
        struct map_node *node = &map->nodes[i];
        const char *tail =
            map_facts_read(bytes, &node->facts) ? take(bytes, NODE_TAIL_BYTES) : NULL;
        if (tail == NULL) {
            return false;
        }
        node->shard = bytes_load_u16(tail);
        node->is_in_sync = (tail[2] & FLAG_IN_SYNC) != 0;
        node->is_reserve = (tail[2] & FLAG_RESERVE) != 0;
        node->has_failed = (tail[2] & FLAG_FAILED) != 0;
        node->no_failover = (tail[2] & FLAG_NO_FAILOVER) != 0;
        if (node->shard >= map->shards_count ||
            map_find(map, (const unsigned char *)tail + 3) < i) {
            return false;
        }
        memcpy(node->id, tail + 3, MAP_ID_BYTES);
    }
    return true;
}

static bool read_shards(struct map *map, struct span *bytes) {
    for (uint16_t i = 0; i < map->shards_count; i++) {
        struct map_shard *shard = &map->shards[i];
        const char *front = take(bytes, SHARD_BYTES);
        if (front == NULL) {
            return false;
        }
        memcpy(shard->id, front, MAP_ID_BYTES);
        shard->primary = bytes_load_u16(front + MAP_ID_BYTES);
        shard->epoch = bytes_load_u64(front + MAP_ID_BYTES + 2);
        shard->config_epoch = bytes_load_u64(front + MAP_ID_BYTES + 10);
        uint16_t quorum = bytes_load_u16(front + MAP_ID_BYTES + 18);
        shard->quorum = quorum & (LACKS_MEMBER - 1);
        shard->lacks_member = (quorum & LACKS_MEMBER) != 0;
        memcpy(shard->granted, front + MAP_ID_BYTES + 20, MAP_ID_BYTES);
        if (shard->quorum == 0 || shard->epoch == 0 || shard->epoch > map->index ||
            shard->primary >= map->nodes_count || map->nodes[shard->primary].shard != i ||
            !map->nodes[shard->primary].is_in_sync) {
            return false;
        }
    }
    return true;
}

static bool read_removed(struct map *map, struct span *bytes) {
    if (!take_u16(bytes, &map->removed_count) || map->removed_count > MAP_REMOVED_MAX) {
        return false;
    }
    size_t length = map->removed_count * (size_t)MAP_ID_BYTES;
    const char *front = take(bytes, length);
    if (front != NULL) {
        memcpy(map->removed, front, length);
    }
    return front != NULL;
}

static bool is_node(const struct map *map, uint16_t node) {
    return node == MAP_NOBODY || node < map->nodes_count;
}

static bool slot_fits(const struct map *map, const struct map_slot *slot) {
    return (slot->owner == MAP_NOBODY || slot->owner < map->shards_count) &&
           is_node(map, slot->migrating_to) && is_node(map, slot->importing_from) &&
           is_node(map, slot->importer) &&
           (slot->migrating_to == MAP_NOBODY || slot->owner != MAP_NOBODY) &&
           (slot->importer == MAP_NOBODY) == (slot->importing_from == MAP_NOBODY) &&
           (slot->importer == MAP_NOBODY || map->nodes[slot->importer].shard != slot->owner);
}

static bool read_slots(struct map *map, struct span *bytes) {
    for (uint32_t slot = 0; slot < SLOTS;) {
        const char *front = take(bytes, RUN_BYTES);
        if (front == NULL) {
            return false;
        }
        uint32_t count = bytes_load_u16(front);
        struct map_slot run = {
            .owner = bytes_load_u16(front + 2),
            .migrating_to = bytes_load_u16(front + 4),
            .importing_from = bytes_load_u16(front + 6),
            .importer = bytes_load_u16(front + 8),
        };
        if (count == 0 || count > SLOTS - slot || !slot_fits(map, &run)) {
            return false;
        }
        if (run.owner != MAP_NOBODY) {
            map->shards[run.owner].slots += count;
            map->slots_owned += count;
        }
        while (count-- > 0) {
            map->slots[slot++] = run;
        }
    }
    return bytes->length == 0;
}

struct map *map_read(struct span bytes) {
    const char *head = take(&bytes, HEAD_BYTES);
    if (head == NULL || bytes_load_u32(head) != MAP_FORMAT) {
        return NULL;
    }
    struct map *map = map_new((const unsigned char *)head + 4);
    map->index = bytes_load_u64(head + 24);
    map->current_epoch = bytes_load_u64(head + 32);
    uint16_t nodes = bytes_load_u16(head + 40);
    map->shards_count = bytes_load_u16(head + 42);
    bool is_read = nodes <= MAP_NODES_MAX && map->shards_count <= nodes;
    if (is_read && nodes > 0) {
        map->nodes_count = nodes;
        map->nodes = memory_alloc_zeroed(nodes * sizeof(map->nodes[0]));
        map->shards = memory_alloc_zeroed(nodes * sizeof(map->shards[0]));
    }
    if (!is_read || !read_nodes(map, &bytes) || !read_shards(map, &bytes) ||
        !read_removed(map, &bytes) || !read_slots(map, &bytes)) {
        map_return(map);
        return NULL;
    }
    map_lookup_renew(map);
    map_check(map);
    return map;
}

/* ---- invariants ---- */

void map_check(const struct map *map) {
    uint16_t used = 0;
    for (uint16_t i = 0; i < map->nodes_count; i++) {
        const struct map_shard *shard = &map->shards[i];
        used = (uint16_t)(used + (shard->epoch != 0));
        ASSERT((shard->epoch != 0) == (i < map->shards_count));
        ASSERT(shard->epoch == 0 || shard->primary < map->nodes_count);
        ASSERT(shard->epoch == 0 || map->nodes[shard->primary].shard == i);
        ASSERT(shard->epoch == 0 || map->nodes[shard->primary].is_in_sync);
        ASSERT(map->nodes[i].shard < map->nodes_count);
        ASSERT(map->shards[map->nodes[i].shard].epoch != 0);
        ASSERT(map_find(map, map->nodes[i].id) == i);
    }
    ASSERT(used == map->shards_count);
    uint32_t owned = 0;
    uint32_t end;
    for (uint32_t slot = 0; slot < SLOTS; slot = end) {
        const struct map_slot *place = &map->slots[slot];
        end = run_end(map, slot);
        ASSERT(place->owner == MAP_NOBODY || map->shards[place->owner].epoch != 0);
        ASSERT(place->migrating_to == MAP_NOBODY || place->owner != MAP_NOBODY);
        ASSERT(place->importer == MAP_NOBODY || map->nodes[place->importer].shard != place->owner);
        owned += place->owner != MAP_NOBODY ? end - slot : 0;
    }
    ASSERT(owned == map->slots_owned);
}
