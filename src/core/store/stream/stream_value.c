#include "core/store/stream/stream_value.h"

#include "core/store/entry_pack.h"
#include "core/store/image/cut.h"
#include "core/store/stream/stream_type.h"

/* With the run's head this stays within one size of the allocator. */
#define RUN_BYTES_MAX ((size_t)64 * 1024)
#define RUN_BYTES_MIN ((size_t)64)

/* ---- entries ---- */

/* stream-node-max-bytes and stream-node-max-entries, 0: no limit. */
static struct entries_limits limits_of(const struct store *store) {
    const struct store_options *options = store->options;
    size_t bytes = (size_t)options->stream_node_max_bytes;
    uint64_t count = (uint64_t)options->stream_node_max_entries;
    bytes = bytes == 0 || bytes > RUN_BYTES_MAX ? RUN_BYTES_MAX : bytes;
    return (struct entries_limits){
        .bytes = (bytes > RUN_BYTES_MIN ? bytes : RUN_BYTES_MIN) - sizeof(struct run),
        .count =
            count == 0 || count > STREAM_RUN_ENTRIES_MAX ? STREAM_RUN_ENTRIES_MAX : (uint32_t)count,
    };
}

void stream_load(struct store *store, struct stream_value *stream, struct stream_id id,
                 struct span fields) {
    struct sequence_context context = runs_context(&store->heap);
    struct entries_limits limits = limits_of(store);
    entries_append(&stream->entries, &context, &limits, id, fields);
    cut_after_copy(store, context.copied_bytes);
}

void stream_end_run(struct stream_value *stream) {
    struct run *last = stream->entries.last.run;
    if (last != NULL && last->references == 1) {
        last->gone = STREAM_RUN_ENTRIES_MAX;
    }
}

void stream_add(struct store *store, struct stream_value *stream, struct stream_id id,
                struct span fields) {
    stream_load(store, stream, id, fields);
    stream->last_id = id;
    stream->entries_added++;
}

bool stream_delete(struct store *store, struct stream_value *stream, struct stream_id id) {
    struct sequence_context context = runs_context(&store->heap);
    if (!entries_delete(&stream->entries, &context, id)) {
        return false;
    }
    cut_after_copy(store, context.copied_bytes);
    if (stream_id_compare(id, stream->max_deleted_id) > 0) {
        stream->max_deleted_id = id;
    }
    return true;
}

static struct stream_value *stream_new(struct store *store) {
    struct stream_value *stream = heap_alloc(&store->heap, sizeof(*stream));
    *stream = (struct stream_value){.entries = RUNS_EMPTY};
    return stream;
}

struct stream_value *stream_hold_entries(struct store *store, const struct stream_value *stream) {
    struct stream_value *held = stream_new(store);
    held->entries = runs_hold(&stream->entries);
    return held;
}

void stream_trim(struct store *store, struct stream_value *stream, uint64_t count) {
    struct sequence_context context = runs_context(&store->heap);
    struct runs removed = RUNS_EMPTY;
    entries_trim(&stream->entries, &context, count, &removed);
    cut_after_copy(store, context.copied_bytes);
    if (removed.full.root != NULL) {
        struct stream_value *grave = stream_new(store);
        grave->entries = removed;
        store_bury_large(store, &stream_type, grave);
    }
}

uint64_t stream_whole_runs(const struct stream_value *stream, uint64_t count) {
    uint64_t skipped;
    runs_within(&stream->entries, count, &skipped);
    return skipped;
}

uint64_t stream_count_below(const struct stream_value *stream, struct stream_id id) {
    struct entries_reader reader;
    if (stream_length(stream) == 0) {
        return 0;
    }
    uint64_t run = runs_find(&stream->entries, id);
    uint64_t count = runs_count_before(&stream->entries, run);
    entries_open_run(&reader, &stream->entries, run);
    while (reader.left > 0 && entries_next(&reader) && stream_id_compare(reader.id, id) < 0) {
        count++;
    }
    return count;
}

/* ---- groups ---- */

static struct sequence_context groups_context(struct store *store) {
    return (struct sequence_context){.kind = &stream_index_plain_kind, .heap = &store->heap};
}

static int compare_name(const void *name, struct span element) {
    return span_compare(*(const struct span *)name, group_name(stream_index_object(element)));
}

struct stream_group *stream_find_group(const struct stream_value *stream, struct span name) {
    uint64_t position;
    return stream_index_find(&stream->groups, compare_name, &name, &position);
}

struct stream_group *stream_add_group(struct store *store, struct stream_value *stream,
                                      struct span name) {
    struct sequence_context context = groups_context(store);
    uint64_t position;
    const void *existing = stream_index_find(&stream->groups, compare_name, &name, &position);
    ASSERT(existing == NULL);
    ASSERT(stream_group_count(stream) < STREAM_NAMES_MAX);
    struct stream_group *group = group_new(&store->heap, name);
    stream_index_insert(&stream->groups, &context, position, group);
    return group;
}

/* Adds a group to the stream's sums, or with a `sign` of -1 subtracts it. */
static void add_to_sums(struct stream_value *stream, const struct stream_group *group,
                        int64_t sign) {
    const uint64_t consumers = group_consumer_count(group);
    stream->group_elements += (uint64_t)sign * (consumers + pending_count(&group->pending));
    stream->released_count += (uint64_t)sign * group->released_count;
    stream->extended_groups += consumers > STREAM_LEGACY_CONSUMERS_MAX ? (uint64_t)sign : 0;
}

void stream_count_group(struct stream_value *stream, const struct stream_group *group) {
    add_to_sums(stream, group, 1);
}

void stream_remove_group(struct store *store, struct stream_value *stream,
                         struct stream_group *group) {
    struct sequence_context context = groups_context(store);
    const struct span name = group_name(group);
    uint64_t position;
    stream_index_find(&stream->groups, compare_name, &name, &position);
    sequence_remove(&stream->groups, &context, position, 1, NULL);
    add_to_sums(stream, group, -1);
    /* Its lists may be long: it is buried with a stream of its own. */
    struct stream_value *grave = stream_new(store);
    stream_index_insert(&grave->groups, &context, 0, group);
    store_bury_large(store, &stream_type, grave);
}

struct stream_consumer *stream_add_consumer(struct store *store, struct stream_value *stream,
                                            struct stream_group *group, struct span name) {
    add_to_sums(stream, group, -1);
    struct stream_consumer *consumer = group_add(group, &store->heap, name);
    add_to_sums(stream, group, 1);
    return consumer;
}

void stream_deliver(struct store *store, struct stream_value *stream, struct stream_group *group,
                    const struct pending *pending) {
    struct sequence_context context = runs_context(&store->heap);
    add_to_sums(stream, group, -1);
    group_deliver(group, &context, pending);
    add_to_sums(stream, group, 1);
    cut_after_copy(store, context.copied_bytes);
}

bool stream_acknowledge(struct store *store, struct stream_value *stream,
                        struct stream_group *group, struct stream_id id) {
    struct sequence_context context = runs_context(&store->heap);
    add_to_sums(stream, group, -1);
    bool is_done = group_acknowledge(group, &context, id);
    add_to_sums(stream, group, 1);
    cut_after_copy(store, context.copied_bytes);
    return is_done;
}

void stream_remove_consumer(struct store *store, struct stream_value *stream,
                            struct stream_group *group, struct stream_consumer *consumer) {
    struct sequence_context context = runs_context(&store->heap);
    add_to_sums(stream, group, -1);
    group_remove(group, &context, consumer);
    add_to_sums(stream, group, 1);
    cut_after_copy(store, context.copied_bytes);
}

/* ---- producers ---- */

struct producers *stream_producers_for(struct store *store, struct stream_value *stream) {
    if (stream->producers == NULL) {
        stream->producers = producers_new(&store->heap);
    }
    return stream->producers;
}

void stream_set_producers(struct store *store, struct stream_value *stream,
                          const struct producers_numbers *numbers) {
    const struct producers *old = stream->producers;
    if (old != NULL && (old->numbers.duration_s != numbers->duration_s ||
                        old->numbers.messages_max != numbers->messages_max)) {
        struct stream_value *grave = stream_new(store);
        grave->producers = stream->producers;
        stream->producers = NULL;
        store_bury_large(store, &stream_type, grave);
    }
    stream_producers_for(store, stream)->numbers = *numbers;
}

bool stream_needs_8_8(const struct stream_value *stream) {
    return stream->released_count != 0 || producers_are_used(stream->producers);
}

bool stream_is_extended(const struct stream_value *stream) {
    return stream_group_count(stream) > STREAM_LEGACY_GROUPS_MAX || stream->extended_groups != 0 ||
           producers_count(stream->producers) > STREAM_LEGACY_PRODUCERS_MAX;
}

/* ---- how far a group is ---- */

bool stream_has_gaps(const struct stream_value *stream, struct stream_id first,
                     struct stream_id last) {
    struct stream_id deleted = stream->max_deleted_id;
    struct stream_id first_entry;
    return !stream_id_is_zero(deleted) && entries_first(&stream->entries, &first_entry) &&
           stream_id_compare(first_entry, deleted) <= 0 && stream_id_compare(first, deleted) <= 0 &&
           stream_id_compare(deleted, last) <= 0;
}

bool stream_count_is_good(const struct stream_value *stream, struct stream_id last_read,
                          int64_t entries_read) {
    struct stream_id first = STREAM_ID_MIN;
    entries_first(&stream->entries, &first);
    return entries_read != ENTRIES_READ_UNKNOWN && stream_id_compare(last_read, first) >= 0 &&
           !stream_has_gaps(stream, last_read, STREAM_ID_MAX);
}

int64_t stream_count_up_to(const struct stream_value *stream, struct stream_id id) {
    int64_t added = (int64_t)stream->entries_added;
    int to_last = stream_id_compare(id, stream->last_id);
    struct stream_id first;
    if (added == 0 || to_last == 0) {
        return added;
    }
    bool has_entries = entries_first(&stream->entries, &first);
    if (!has_entries && to_last < 0) {
        return added;
    }
    if (to_last > 0 || !has_entries || stream_has_gaps(stream, STREAM_ID_MIN, STREAM_ID_MAX)) {
        return ENTRIES_READ_UNKNOWN;
    }
    int to_first = stream_id_compare(id, first);
    uint64_t before_first = stream->entries_added - stream_length(stream);
    return to_first > 0 ? ENTRIES_READ_UNKNOWN : (int64_t)(before_first + (to_first == 0));
}

/* ---- as a collection ---- */

/* All that a walk visits: the stream's own numbers are an element, too. */
size_t stream_value_count(const struct entry *entry) {
    if (entry_kind(entry) == ENTRY_STREAM_PACK) {
        return 0;
    }
    const struct stream_value *stream = stream_of(entry);
    const size_t count = 1 + stream->entries.count + stream_is_extended(stream) +
                         stream_group_count(stream) + stream->group_elements;
    return producers_are_used(stream->producers) ? count + 1 + stream->producers->message_count
                                                 : count;
}

void stream_value_unpack(struct store *store, struct table_cell *cell) {
    if (entry_kind(table_cell_element(*cell)) == ENTRY_STREAM_PACK) {
        entry_pack_leave(store, cell, stream_new(store));
    }
}

static size_t group_bytes(const void *group, size_t samples) {
    return group_memory_bytes(group, samples);
}

size_t stream_value_memory_bytes(const struct store *store, const struct entry *entry,
                                 size_t samples) {
    (void)store;
    const struct stream_value *stream = stream_of(entry);
    size_t bytes = heap_class_bytes(sizeof(*stream)) + runs_memory_bytes(&stream->entries, samples);
    bytes += stream_index_memory_bytes(&stream->groups, samples, group_bytes);
    return stream->producers == NULL ? bytes
                                     : bytes + producers_memory_bytes(stream->producers, samples);
}

bool stream_value_free(struct store *store, void *large, size_t *elements) {
    struct stream_value *stream = large;
    struct sequence_context context = runs_context(&store->heap);
    if (!runs_free(&stream->entries, &context, elements)) {
        return false;
    }
    context = groups_context(store);
    while (stream_group_count(stream) > 0) {
        const uint32_t last = stream_group_count(stream) - 1;
        if (*elements == 0 || !group_free(stream_group_at(stream, last), &store->heap, elements)) {
            return false;
        }
        sequence_remove(&stream->groups, &context, last, 1, NULL);
        *elements -= *elements > 0;
    }
    if (stream->producers != NULL && !producers_free(stream->producers, &store->heap, elements)) {
        return false;
    }
    heap_free(&store->heap, stream, sizeof(*stream));
    return true;
}

void *stream_value_hold(struct store *store, const struct entry *entry) {
    const struct stream_value *stream = stream_of(entry);
    struct stream_value *held = heap_alloc(&store->heap, sizeof(*held));
    *held = *stream;
    held->entries = runs_hold(&stream->entries);
    held->groups = SEQUENCE_EMPTY;
    struct sequence_context context = groups_context(store);
    for (uint32_t i = 0; i < stream_group_count(stream); i++) {
        stream_index_insert(&held->groups, &context, i,
                            group_hold(stream_group_at(stream, i), &store->heap));
    }
    if (stream->producers != NULL) {
        held->producers = producers_hold(stream->producers, &store->heap);
    }
    return held;
}
