/* Prefix map: finds the indexes that cover a key, with one binary search over all their prefixes.
 *
 * Lifecycle: prefix_map_add() for each index; prefix_map_finish(); lookups; prefix_map_clear(),
 * which must precede the freeing of any of these indexes. A zeroed map is cleared.
 */
#ifndef TARN_SEARCH_PREFIX_MAP_H
#define TARN_SEARCH_PREFIX_MAP_H

#include "core/search/index/search_index.h"

struct prefix_entry {
    struct span prefix;
    struct search_index *index;
    /* The nearest earlier entry whose prefix begins this one, and the nearest such entry with a
     * shorter prefix. Both can be null. */
    const struct prefix_entry *next;
    const struct prefix_entry *shorter;
};

struct prefix_map {
    struct buffer entries; /* sorted by prefix */
    bool is_finished;
};

void prefix_map_add(struct prefix_map *map, struct search_index *index,
                    const struct index_definition *definition);
void prefix_map_finish(struct prefix_map *map);
/* Returns the entry of an index that covers the key, or null. Following `next` gives each other
 * such index once. */
[[nodiscard]] const struct prefix_entry *prefix_map_find(const struct prefix_map *map,
                                                         struct span key);
void prefix_map_clear(struct prefix_map *map);

#endif
