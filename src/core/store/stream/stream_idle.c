#include "core/store/stream/stream_idle.h"

#include "base/assertion.h"
#include "base/compare.h"

#define LEAF_KEYS 42

/* ---- the index ---- */

struct idle_key {
    uint64_t rank;
    struct stream_id base;
};

static struct idle_key read_key(struct span element) {
    struct idle_key key;
    memcpy(&key, element.bytes, sizeof(key));
    return key;
}

/* Orders keys by rank, and then by base ID. */
static int compare_keys(struct idle_key lhs, struct idle_key rhs) {
    return lhs.rank != rhs.rank ? COMPARE(lhs.rank, rhs.rank)
                                : stream_id_compare(lhs.base, rhs.base);
}

static int compare_element(const void *key, struct span element) {
    return compare_keys(*(const struct idle_key *)key, read_key(element));
}

static uint64_t hint(struct span element) {
    return read_key(element).rank;
}

const struct sequence_kind idle_index_kind = {
    .leaf_bytes = LEAF_KEYS * sizeof(struct idle_key),
    .element_bytes = sizeof(struct idle_key),
    .hint = hint,
};

static struct idle_key key_of_run(const struct pending_list *list, uint64_t run) {
    struct run_reference reference;
    runs_get(&list->runs, run, &reference);
    return (struct idle_key){.rank = reference.run->mark.sequence, .base = reference.base};
}

static bool has_index(const struct pending_list *list) {
    return list->has_deliveries && runs_length(&list->runs) > 1;
}

/* Returns whether the index has the key. Sets *position to where the key belongs. */
static bool find_key(const struct pending_list *list, struct idle_key key, uint64_t *position) {
    const struct sequence_sought sought = {
        .hint = key.rank, .compare = compare_element, .context = &key};
    return sequence_find_equal(&list->idle, &idle_index_kind, &sought, position);
}

void idle_index_add(struct pending_list *list, struct heap *heap, uint64_t run) {
    if (!has_index(list)) {
        return;
    }
    struct sequence_context context = {.kind = &idle_index_kind, .heap = heap};
    const struct idle_key key = key_of_run(list, run);
    uint64_t position;
    const bool is_indexed = find_key(list, key, &position);
    ASSERT(!is_indexed);
    sequence_insert(&list->idle, &context, position,
                    &(struct sequence_element){.bytes = span_of((const char *)&key, sizeof(key))});
}

void idle_index_remove(struct pending_list *list, struct heap *heap, uint64_t run) {
    if (!has_index(list)) {
        return;
    }
    struct sequence_context context = {.kind = &idle_index_kind, .heap = heap};
    uint64_t position;
    const bool is_indexed = find_key(list, key_of_run(list, run), &position);
    ASSERT(is_indexed);
    sequence_remove(&list->idle, &context, position, 1, NULL);
}

/* ---- the heap of open runs ---- */

static struct pending_cursor *cursors_of(const struct idle_reader *reader) {
    void *cursors = reader->cursors.bytes;
    return cursors;
}

static size_t cursor_count(const struct idle_reader *reader) {
    return reader->cursors.length / sizeof(struct pending_cursor);
}

/* Runs do not overlap, so their bases order entries of equal rank as their IDs would. */
static struct idle_key key_of_cursor(const struct pending_cursor *cursor) {
    return (struct idle_key){.rank = cursor->rank, .base = cursor->reference.base};
}

static bool is_before(const struct pending_cursor *lhs, const struct pending_cursor *rhs) {
    return compare_keys(key_of_cursor(lhs), key_of_cursor(rhs)) < 0;
}

static void push(struct idle_reader *reader, struct pending_cursor cursor) {
    size_t hole = cursor_count(reader);
    buffer_append(&reader->cursors, &cursor, sizeof(cursor));
    struct pending_cursor *cursors = cursors_of(reader);
    for (; hole > 0 && is_before(&cursor, &cursors[(hole - 1) / 2]); hole = (hole - 1) / 2) {
        cursors[hole] = cursors[(hole - 1) / 2];
    }
    cursors[hole] = cursor;
}

static void replace_top(struct idle_reader *reader, struct pending_cursor cursor) {
    struct pending_cursor *cursors = cursors_of(reader);
    const size_t count = cursor_count(reader);
    size_t hole = 0;
    for (size_t child = 1; child < count; child = 2 * hole + 1) {
        child += child + 1 < count && is_before(&cursors[child + 1], &cursors[child]);
        if (!is_before(&cursors[child], &cursor)) {
            break;
        }
        cursors[hole] = cursors[child];
        hole = child;
    }
    cursors[hole] = cursor;
}

/* ---- reading ---- */

void idle_open(struct idle_reader *reader, const struct pending_list *list) {
    ASSERT(list->has_deliveries);
    ASSERT(list->idle.count == (has_index(list) ? runs_length(&list->runs) : 0));
    *reader = (struct idle_reader){.list = list, .cursors = BUFFER_EMPTY};
}

/* Opens the next run of the index if it has the next entry. */
static void open_due_run(struct idle_reader *reader) {
    const struct pending_list *list = reader->list;
    if (reader->opened_runs == runs_length(&list->runs)) {
        return;
    }
    const struct idle_key key =
        has_index(list)
            ? read_key(sequence_get(&list->idle, &idle_index_kind, reader->opened_runs).bytes)
            : key_of_run(list, 0);
    if (cursor_count(reader) == 0 || compare_keys(key, key_of_cursor(cursors_of(reader))) < 0) {
        const struct pending_cursor cursor =
            pending_cursor_open(list, runs_find(&list->runs, key.base));
        ASSERT(cursor.rank == key.rank);
        push(reader, cursor);
        reader->opened_runs++;
    }
}

bool idle_next(struct idle_reader *reader, struct pending *pending) {
    open_due_run(reader);
    if (cursor_count(reader) == 0) {
        return false;
    }
    struct pending_cursor cursor = cursors_of(reader)[0];
    if (!pending_cursor_take(&cursor, pending)) {
        reader->cursors.length -= sizeof(cursor);
        cursor = cursors_of(reader)[cursor_count(reader)];
    }
    replace_top(reader, cursor);
    return true;
}

void idle_close(struct idle_reader *reader) {
    buffer_free(&reader->cursors);
}
