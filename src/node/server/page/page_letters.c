#include "node/server/page/page_letters.h"

#include "core/cluster/map/map_sites.h"

#include <stdlib.h>

#define ALPHABET 26

static const unsigned char no_shard[MAP_ID_BYTES];

static bool is_free(const struct page_letters *letters, uint16_t letter) {
    return memcmp(letters->shards[letter], no_shard, MAP_ID_BYTES) == 0;
}

/* Sets of_shard from the table, and frees the letters of shards that the map lacks. Returns true if
 * the table had exactly the shards of the map. */
static bool match_shards(struct page_letters *letters, const struct map *map) {
    const uint16_t end = letters->count;
    uint32_t listed = 0;
    uint32_t found = 0;
    for (uint16_t shard = 0; shard < map->shards_count; shard++) {
        letters->of_shard[shard] = MAP_NOBODY;
    }
    letters->count = 0;
    for (uint16_t letter = 0; letter < end; letter++) {
        const uint16_t shard = map_find_shard(map, letters->shards[letter]);
        listed += !is_free(letters, letter);
        if (shard == MAP_NOBODY || letters->of_shard[shard] != MAP_NOBODY) {
            memset(letters->shards[letter], 0, MAP_ID_BYTES);
        } else {
            letters->of_shard[shard] = letter;
            letters->count = letter + 1;
            found++;
        }
    }
    return found == listed && found == map->shards_count;
}

/* Orders nodes by their place in cluster-peers, and then by address. */
static int compare_nodes(const void *a, const void *b) {
    const struct map_node *one = *(const struct map_node *const *)a;
    const struct map_node *other = *(const struct map_node *const *)b;
    if (one->listing.position != other->listing.position) {
        return one->listing.position - other->listing.position;
    }
    int order = strcmp(map_facts_host(&one->facts), map_facts_host(&other->facts));
    if (order == 0) {
        order = map_facts_port(&one->facts, false) - map_facts_port(&other->facts, false);
    }
    return order != 0 ? order : memcmp(one->id, other->id, MAP_ID_BYTES);
}

/* Lists the nodes in the order in which their shards get letters. The standby site has its own
 * cluster-peers, so its nodes come last. */
static void sort_nodes(const struct map *map, const struct map_node *nodes[MAP_NODES_MAX]) {
    size_t home = 0;
    size_t standby = map->nodes_count;
    for (uint16_t i = 0; i < map->nodes_count; i++) {
        nodes[map_is_standby(map, i) ? --standby : home++] = &map->nodes[i];
    }
    qsort((void *)nodes, home, sizeof(struct map_node *), compare_nodes);
    qsort((void *)(nodes + home), map->nodes_count - home, sizeof(struct map_node *),
          compare_nodes);
}

/* Gives letters to the new shards with slots, or to those without. Returns their number. */
static uint32_t deal(struct page_letters *letters, const struct map *map, bool with_slots) {
    const struct map_node *nodes[MAP_NODES_MAX];
    sort_nodes(map, nodes);
    uint32_t dealt = 0;
    uint16_t letter = 0;
    for (uint16_t node = 0; node < map->nodes_count; node++) {
        const uint16_t shard = nodes[node]->shard;
        if (letters->of_shard[shard] != MAP_NOBODY ||
            (map->shards[shard].slots > 0) != with_slots) {
            continue;
        }
        while (!is_free(letters, letter)) {
            letter++;
        }
        ASSERT(letter < MAP_NODES_MAX);
        memcpy(letters->shards[letter], map->shards[shard].id, MAP_ID_BYTES);
        letters->of_shard[shard] = letter;
        letters->count = letter < letters->count ? letters->count : letter + 1;
        dealt++;
    }
    return dealt;
}

bool page_letters_follow(struct page_letters *letters, const struct map *map, uint64_t now_ms) {
    if (letters->dealt_ms == 0 || memcmp(letters->group, map->group, MAP_ID_BYTES) != 0) {
        *letters = (struct page_letters){.dealt_ms = map->slots_owned == SLOTS ? now_ms : 0};
        memcpy(letters->group, map->group, MAP_ID_BYTES);
    }
    if (match_shards(letters, map)) {
        return false;
    }
    const uint32_t owners = deal(letters, map, true);
    if (owners + deal(letters, map, false) > 0) {
        letters->grown_ms = now_ms;
    }
    return letters->dealt_ms != 0;
}

struct letter_table page_letters_table(const struct page_letters *letters) {
    return (struct letter_table){
        .dealt_ms = letters->dealt_ms,
        .grown_ms = letters->grown_ms,
        .shards = span_of(letters->shards, (size_t)letters->count * MAP_ID_BYTES),
    };
}

/* Negative if the first table wins. The bytes decide a tie, so that all nodes choose alike. */
static int compare_tables(struct letter_table one, struct letter_table other) {
    if (one.dealt_ms != other.dealt_ms) {
        return one.dealt_ms < other.dealt_ms ? -1 : 1;
    }
    if (one.grown_ms != other.grown_ms) {
        return one.grown_ms < other.grown_ms ? -1 : 1;
    }
    return span_compare(one.shards, other.shards);
}

enum page_offer page_letters_consider(struct page_letters *letters, const struct map *map,
                                      struct letter_table table) {
    struct page_letters offered = {.dealt_ms = table.dealt_ms, .grown_ms = table.grown_ms};
    const size_t length = table.shards.length;
    if (table.dealt_ms == 0 || letters->dealt_ms == 0 || length == 0 ||
        length > sizeof(offered.shards) || length % MAP_ID_BYTES != 0) {
        return PAGE_OFFER_IGNORED;
    }
    memcpy(offered.group, letters->group, MAP_ID_BYTES);
    memcpy(offered.shards, table.shards.bytes, length);
    offered.count = (uint16_t)(length / MAP_ID_BYTES);
    if (!match_shards(&offered, map)) {
        return PAGE_OFFER_IGNORED;
    }
    const int order = compare_tables(page_letters_table(&offered), page_letters_table(letters));
    if (order < 0) {
        *letters = offered;
        return PAGE_OFFER_TAKEN;
    }
    return order == 0 ? PAGE_OFFER_IGNORED : PAGE_OFFER_BEATEN;
}

const char *page_letter_format(char text[PAGE_LETTER_TEXT_BYTES], uint16_t letter) {
    ASSERT(letter < MAP_NODES_MAX);
    char *first = &text[PAGE_LETTER_TEXT_BYTES - 1];
    *first = '\0';
    for (int rest = letter; rest >= 0; rest = rest / ALPHABET - 1) {
        *--first = (char)('A' + rest % ALPHABET);
    }
    return first;
}
