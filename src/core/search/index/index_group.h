/* Index group: the indexes of one database in one store, and the scans of its keys that they share.
 * So the cost of filling does not grow with the number of indexes.
 *
 *   SCAN      VISITS                                 FOR
 *   rescan    the slots that have been replaced      all indexes
 *   filling   all slots, in a circle                 each new index, for one round
 *
 * A scan only marks rows. Each index then reads its own documents (index_upkeep.h), so a search
 * does not wait for the documents of other indexes. Any index that waits for a scan advances it.
 *
 * A group stays with its keys when databases are swapped. Thread: the store's.
 */
#ifndef TARN_SEARCH_INDEX_GROUP_H
#define TARN_SEARCH_INDEX_GROUP_H

#include "core/search/index/index_parts.h"
#include "core/search/index/prefix_map.h"

struct index_group {
    struct store *store;
    uint32_t database;
    struct search_index **indexes; /* first the named ones, sorted by name, and then the spares */
    size_t count;
    size_t named_count;
    struct prefix_map covering; /* of all indexes; built on demand */
    struct slot_bits hidden;    /* as of the last call of index_group_follow_hiding() */
    int64_t clock_ms;           /* the store's latest time */
    enum index_memory memory;   /* what applied to the last settling that needed memory */

    struct {
        struct slot_bits slots;
        uint16_t slot;         /* one of `slots`, unless that is empty */
        uint64_t key_position; /* in the slot's table */
        uint64_t keys_left;    /* an estimate */
    } rescan;
    struct {
        struct prefix_map covering; /* of at least the indexes that are filling; built on demand */
        struct fill_point reached;
        uint64_t key_position; /* in the table of the next slot */
    } filling;
};

/* Returns a group without indexes. */
[[nodiscard]] struct index_group *index_group_new(struct store *store, uint32_t database);
/* The caller has buried the group's indexes. */
void index_group_free(struct index_group *group);
/* Call this after any change of group.indexes. */
void index_group_note_members(struct index_group *group);
/* Makes a new member wait for a round of filling, unless the database is empty. */
void index_group_fill(struct index_group *group, struct search_index *index);
/* Returns the indexes that cover a key, as prefix_map_find() does. */
[[nodiscard]] const struct prefix_entry *index_group_covering(struct index_group *group,
                                                              struct span key);

/* Any keys of the slot may have changed. */
void index_group_note_slot(struct index_group *group, uint16_t slot);
/* Makes the slots stale that have been hidden or shown since the last call. */
void index_group_follow_hiding(struct index_group *group);
/* Rescans all slots if the clock has been set back, because expired keys may be valid again. */
void index_group_follow_clock(struct index_group *group);

/* Whether the index needs keys that its group has not scanned yet. */
[[nodiscard]] bool index_awaits_scan(const struct search_index *index);
/* Returns an estimate of the keys that the index waits for. It is 0 only if there are none. */
[[nodiscard]] uint64_t index_unscanned_keys(const struct search_index *index);
/* Whether the next index_group_scan() may create rows. Some index must await a scan. */
[[nodiscard]] bool index_group_is_at_keys(const struct index_group *group);
/* Marks the keys of one bucket, or skips empty slots. Some index must await a scan. Returns the
 * work. */
[[nodiscard]] int64_t index_group_scan(struct index_group *group);

#endif
