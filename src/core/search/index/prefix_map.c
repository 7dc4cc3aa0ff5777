#include "core/search/index/prefix_map.h"

#include <stdlib.h>

static struct prefix_entry *entries_of(const struct prefix_map *map) {
    return (void *)map->entries.bytes;
}

static size_t count_of(const struct prefix_map *map) {
    return map->entries.length / sizeof(struct prefix_entry);
}

static int compare_entries(const void *one, const void *other) {
    return span_compare(((const struct prefix_entry *)one)->prefix,
                        ((const struct prefix_entry *)other)->prefix);
}

static void sort_from(struct prefix_map *map, size_t first) {
    if (count_of(map) > first + 1) {
        qsort(entries_of(map) + first, count_of(map) - first, sizeof(struct prefix_entry),
              compare_entries);
    }
}

/* A prefix that begins with another one of the same index is left out. */
void prefix_map_add(struct prefix_map *map, struct search_index *index,
                    const struct index_definition *definition) {
    ASSERT(!map->is_finished);
    const size_t first = count_of(map);
    for (uint32_t i = 0; i < definition->prefixes_count; i++) {
        const struct prefix_entry entry = {.prefix = definition->prefixes[i], .index = index};
        buffer_append(&map->entries, &entry, sizeof(entry));
    }
    sort_from(map, first);
    struct prefix_entry *entries = entries_of(map);
    size_t kept = first;
    for (size_t i = first; i < count_of(map); i++) {
        if (i == first || !span_starts_with(entries[i].prefix, entries[kept - 1].prefix)) {
            entries[kept++] = entries[i];
        }
    }
    map->entries.length = kept * sizeof(*entries);
}

/* Returns the last entry whose prefix begins the text, given the last entry that is not greater
 * than the text. Every prefix of the text that is in the map also begins that entry's prefix. */
static const struct prefix_entry *longest_prefix(const struct prefix_entry *entry,
                                                 struct span text) {
    while (entry != nullptr && !span_starts_with(text, entry->prefix)) {
        entry = entry->shorter;
    }
    return entry;
}

void prefix_map_finish(struct prefix_map *map) {
    sort_from(map, 0);
    for (size_t i = 1; i < count_of(map); i++) {
        struct prefix_entry *entry = &entries_of(map)[i];
        const struct prefix_entry *next = longest_prefix(entry - 1, entry->prefix);
        entry->next = next;
        entry->shorter =
            next != nullptr && next->prefix.length == entry->prefix.length ? next->shorter : next;
    }
    map->is_finished = true;
}

const struct prefix_entry *prefix_map_find(const struct prefix_map *map, struct span key) {
    ASSERT_IN_TESTS(map->is_finished);
    const struct prefix_entry *entries = entries_of(map);
    size_t low = 0;
    for (size_t high = count_of(map); low < high;) {
        const size_t middle = low + (high - low) / 2;
        if (span_compare(entries[middle].prefix, key) <= 0) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    return low == 0 ? nullptr : longest_prefix(&entries[low - 1], key);
}

void prefix_map_clear(struct prefix_map *map) {
    buffer_free(&map->entries);
    *map = (struct prefix_map){};
}
