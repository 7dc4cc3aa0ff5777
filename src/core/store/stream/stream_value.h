/* Streams: entries in the order of their ids, and consumer groups that read them.
 *
 *   struct stream_value -> entries                       stream_entries.h
 *                 -> groups, by name               stream_group.h
 *                 -> producers                     stream_producers.h
 *
 * A stream is always a large collection: its pack exists only between value_begin() and
 * stream_value_unpack(). Unlike other collections it exists without entries, too. Thread: the
 * store's.
 */
#ifndef TARN_STORE_STREAM_VALUE_H
#define TARN_STORE_STREAM_VALUE_H

#include "core/store/stream/stream_entries.h"
#include "core/store/stream/stream_group.h"
#include "core/store/stream/stream_producers.h"
#include "core/store/type.h"

struct stream_value {
    struct runs entries;
    struct stream_id last_id;        /* that an entry ever had */
    struct stream_id max_deleted_id; /* the largest one that XDEL deleted, or zero */
    uint64_t entries_added;          /* ever */
    struct sequence groups;          /* a plain index by name, which snapshots do not share */
    struct producers *producers;     /* NULL until XADD IDMP or XCFGSET */
    /* Sums over all groups, so that no step of a copy has to visit them. */
    uint64_t group_elements; /* consumers and pending ids */
    uint64_t released_count;
    uint64_t extended_groups; /* with more than STREAM_LEGACY_CONSUMERS_MAX consumers */
};

/* Returns whether the entry is a stream whose value is in memory. */
static inline bool entry_is_stream(const struct entry *entry) {
    static_assert(ENTRY_STREAM_LARGE < ENTRY_KINDS_DIRECT, "the kind is not escaped");
    return entry_kind_bits(entry) == ENTRY_STREAM_LARGE;
}

static inline struct stream_value *stream_of(const struct entry *entry) {
    ASSERT(entry_kind(entry) == ENTRY_STREAM_LARGE);
    return entry_large(entry);
}

static inline uint64_t stream_length(const struct stream_value *stream) {
    return stream->entries.count;
}

/* ---- entries ---- */

/* Adds an entry with an id above last_id, and counts it. */
void stream_add(struct store *store, struct stream_value *stream, struct stream_id id,
                struct span fields);
/* The same without any count: for a stream in the making. */
void stream_load(struct store *store, struct stream_value *stream, struct stream_id id,
                 struct span fields);
/* The next entry begins a run. */
void stream_end_run(struct stream_value *stream);
/* True: it was there. */
bool stream_delete(struct store *store, struct stream_value *stream, struct stream_id id);
/* Removes the first so many entries; what they held is freed by and by. */
void stream_trim(struct store *store, struct stream_value *stream, uint64_t count);
/* How many of the first entries stand in runs that hold nothing else, without passing that count:
 * what XTRIM with "~" removes. */
uint64_t stream_whole_runs(const struct stream_value *stream, uint64_t count);

/* Returns a stream that shares the current entries and has nothing else, for
 * stream_value_free(). */
struct stream_value *stream_hold_entries(struct store *store, const struct stream_value *stream);

/* How many entries have a smaller id. */
uint64_t stream_count_below(const struct stream_value *stream, struct stream_id id);

/* ---- groups ---- */

static inline uint32_t stream_group_count(const struct stream_value *stream) {
    return (uint32_t)stream->groups.count;
}

/* Returns the group at this position in the order of names. */
static inline struct stream_group *stream_group_at(const struct stream_value *stream,
                                                   uint64_t position) {
    return stream_index_at(&stream->groups, position);
}

/* NULL: there is none. */
struct stream_group *stream_find_group(const struct stream_value *stream, struct span name);
/* There is none of this name, and fewer than STREAM_NAMES_MAX. */
struct stream_group *stream_add_group(struct store *store, struct stream_value *stream,
                                      struct span name);
void stream_remove_group(struct store *store, struct stream_value *stream,
                         struct stream_group *group);
/* Changes of a group's lists, as in stream_group.h. They keep the stream's sums current. */
struct stream_consumer *stream_add_consumer(struct store *store, struct stream_value *stream,
                                            struct stream_group *group, struct span name);
void stream_deliver(struct store *store, struct stream_value *stream, struct stream_group *group,
                    const struct pending *pending);
bool stream_acknowledge(struct store *store, struct stream_value *stream,
                        struct stream_group *group, struct stream_id id);
void stream_remove_consumer(struct store *store, struct stream_value *stream,
                            struct stream_group *group, struct stream_consumer *consumer);
/* Adds a group to the stream's sums, after a decoder has filled its lists directly. */
void stream_count_group(struct stream_value *stream, const struct stream_group *group);

/* ---- producers ---- */

/* Makes them if there are none. */
struct producers *stream_producers_for(struct store *store, struct stream_value *stream);
/* Valid numbers. Another duration or size forgets all messages, as in Redis. */
void stream_set_producers(struct store *store, struct stream_value *stream,
                          const struct producers_numbers *numbers);

/* Tells whether the stream has producers or released ids, which need Redis 8.8's RDB format. */
bool stream_needs_8_8(const struct stream_value *stream);
/* Returns whether the stream exceeds a legacy limit (stream_index.h). */
bool stream_is_extended(const struct stream_value *stream);

/* ---- how far a group is (Redis' own estimate) ---- */

/* Whether entries may have been deleted in this range of ids. */
bool stream_has_gaps(const struct stream_value *stream, struct stream_id first,
                     struct stream_id last);
/* Whether a group's entries-read is good enough to compute its lag. It is not if entries were
 * deleted or trimmed that the group had not read. */
bool stream_count_is_good(const struct stream_value *stream, struct stream_id last_read,
                          int64_t entries_read);
/* How many entries were ever added up to this id; ENTRIES_READ_UNKNOWN: that is not known. */
int64_t stream_count_up_to(const struct stream_value *stream, struct stream_id id);

/* ---- functions of struct type ---- */

size_t stream_value_count(const struct entry *entry);
void stream_value_unpack(struct store *store, struct table_cell *cell);
size_t stream_value_memory_bytes(const struct store *store, const struct entry *entry,
                                 size_t samples);
bool stream_value_free(struct store *store, void *large, size_t *elements);
bool stream_value_relocate(struct store *store, void **large, struct relocation *relocation);
void *stream_value_hold(struct store *store, const struct entry *entry);

#endif
