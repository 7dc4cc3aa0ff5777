#include "core/store/list/list_value.h"

#include "base/memory.h"
#include "base/relocation.h"
#include "base/structures/sequence_clone.h"
#include "base/varint.h"
#include "core/store/cloning.h"
#include "core/store/entry_pack.h"
#include "core/store/image/cut.h"
#include "core/store/type.h"

/* With the node's head a size class of the heap. */
#define LEAF_BYTES 1012
#define PACK_ENTRIES_BYTES_MAX 8192 /* where list-max-listpack-size counts entries */
#define PACK_ELEMENT_MORE_BYTES 3   /* of an element in a pack than in a leaf, at most */
#define PACK_LEAVES_MAX 8           /* of a list that may become a pack again */

static const struct sequence_kind list_kind = {.leaf_bytes = LEAF_BYTES};

static bool is_pack(const struct entry *entry) {
    return entry_kind(entry) == ENTRY_LIST_PACK;
}

static struct sequence *sequence_of(const struct entry *entry) {
    ASSERT(entry_kind(entry) == ENTRY_LIST_SEQUENCE);
    return entry_large(entry);
}

size_t list_value_length(const struct entry *entry) {
    return is_pack(entry) ? listpack_count(entry_pack(entry)) : sequence_of(entry)->count;
}

size_t list_value_bytes(const struct entry *entry) {
    return is_pack(entry) ? entry_content(entry).length : sequence_bytes(sequence_of(entry));
}

/* ---- changes ---- */

/* list-max-listpack-size: a number of entries, or -1 to -5 for 4 to 64 KiB. */
bool list_value_fits_pack(const struct store_options *options, size_t count, size_t bytes) {
    int64_t limit = options->list_max_listpack_size;
    if (limit >= 0) {
        return count <= (size_t)(limit == 0 ? 1 : limit) && bytes <= PACK_ENTRIES_BYTES_MAX;
    }
    const int64_t smallest = -5;
    return bytes <= (size_t)2048 << -(limit < smallest ? smallest : limit);
}

static struct sequence_context context_of(struct store *store) {
    return (struct sequence_context){.kind = &list_kind, .heap = &store->heap};
}

/* Inserts into a large list. A log is replayed with the memory that its writer had, so this does
 * not fail. */
static void insert(struct store *store, struct sequence *sequence, uint64_t index,
                   const struct sequence_element *element) {
    struct sequence_context context = context_of(store);
    bool is_done = index == sequence->count && element->block == NULL
                       ? sequence_append(sequence, &context, &element->bytes, 1)
                       : sequence_insert(sequence, &context, index, element);
    ASSERT(is_done);
    cut_after_copy(store, context.copied_bytes);
}

void list_value_unpack(struct store *store, struct table_cell *cell) {
    const struct entry *entry = table_cell_element(*cell);
    if (!is_pack(entry)) {
        return;
    }
    struct sequence *sequence = heap_alloc(&store->heap, sizeof(*sequence));
    *sequence = SEQUENCE_EMPTY;
    const unsigned char *pack = entry_pack(entry);
    for (size_t position = listpack_first(pack); position != LISTPACK_END;
         position = listpack_next(pack, position)) {
        char scratch[LISTPACK_NUMBER_TEXT_MAX];
        insert(store, sequence, sequence->count,
               &(struct sequence_element){.bytes = listpack_text(pack, position, scratch)});
    }
    entry_pack_leave(store, cell, sequence);
}

/* The pack's element of this index; at the length its end. */
static size_t seek(const unsigned char *pack, uint64_t index) {
    return listpack_seek(pack, (int64_t)index);
}

void list_value_insert(struct store *store, struct table_cell *cell, uint64_t index,
                       const struct sequence_element *element) {
    const struct entry *entry = table_cell_element(*cell);
    if (is_pack(entry)) {
        const unsigned char *pack = entry_pack(entry);
        if (list_value_fits_pack(store->options, listpack_count(pack) + 1,
                                 listpack_bytes(pack) + element->bytes.length)) {
            entry_pack_insert(store, cell, seek(pack, index), element->bytes);
            return;
        }
        list_value_unpack(store, cell);
    }
    insert(store, sequence_of(table_cell_element(*cell)), index, element);
}

void list_value_append(struct store *store, struct table_cell *cell, const struct span *strings,
                       size_t count) {
    size_t done = 0;
    for (; done < count && is_pack(table_cell_element(*cell)); done++) {
        list_value_insert(store, cell, list_value_length(table_cell_element(*cell)),
                          &(struct sequence_element){.bytes = strings[done]});
    }
    if (done < count) {
        struct sequence_context context = context_of(store);
        bool is_done = sequence_append(sequence_of(table_cell_element(*cell)), &context,
                                       strings + done, count - done);
        ASSERT(is_done);
        cut_after_copy(store, context.copied_bytes);
    }
}

void list_value_replace(struct store *store, struct table_cell *cell, uint64_t index,
                        const struct sequence_element *element) {
    const struct entry *entry = table_cell_element(*cell);
    if (is_pack(entry)) {
        const unsigned char *pack = entry_pack(entry);
        if (list_value_fits_pack(store->options, 1, listpack_bytes(pack) + element->bytes.length)) {
            entry_pack_replace(store, cell, seek(pack, index), element->bytes);
            return;
        }
        list_value_unpack(store, cell);
    }
    struct sequence_context context = context_of(store);
    bool is_done =
        sequence_replace(sequence_of(table_cell_element(*cell)), &context, index, element);
    ASSERT(is_done);
    cut_after_copy(store, context.copied_bytes);
}

/* ---- removing ---- */

static void remove_from_sequence(struct store *store, struct sequence *sequence, uint64_t index,
                                 uint64_t count) {
    struct sequence_context context = context_of(store);
    struct sequence removed = SEQUENCE_EMPTY;
    sequence_remove(sequence, &context, index, count, &removed);
    cut_after_copy(store, context.copied_bytes);
    if (removed.root != NULL) {
        struct sequence *grave = heap_alloc(&store->heap, sizeof(*grave));
        *grave = removed;
        store_bury_large(store, &list_type, grave);
    }
}

/* bytes_max: that the pack may take. */
static void pack(struct store *store, struct table_cell *cell, size_t bytes_max) {
    const struct entry *entry = table_cell_element(*cell);
    struct sequence *sequence = sequence_of(entry);
    unsigned char *run = memory_alloc(bytes_max);
    struct list_reader reader;
    struct sequence_element element;
    listpack_init(run);
    list_reader_open(&reader, entry, 0, false);
    while (list_reader_next(&reader, &element)) {
        listpack_insert(run, LISTPACK_END, element.bytes);
    }
    entry_pack_enter(store, cell, span_of((const char *)run, listpack_bytes(run)));
    memory_free(run);
    size_t elements = SIZE_MAX;
    bool is_done = list_value_free(store, sequence, &elements);
    ASSERT(is_done);
}

/* Between the length now and that of before: the last indexes differ in their highest bit. */
static bool has_passed_power_of_two(uint64_t now, uint64_t before) {
    return ((now - 1) ^ (before - 1)) > ((now - 1) & (before - 1));
}

/* So many elements have gone from a large list: it becomes a pack if it has half of what one may
 * have, as in Redis. That is looked at when its length passes a power of two, and few leaves hold
 * it: so it costs a pop next to nothing, and a list that has halved has passed one. */
static void pack_small(struct store *store, struct table_cell *cell, uint64_t gone) {
    const struct entry *entry = table_cell_element(*cell);
    uint64_t count = list_value_length(entry);
    if (count == 0 || !has_passed_power_of_two(count, count + gone)) {
        return;
    }
    size_t bytes = sequence_bytes_within(sequence_of(entry), PACK_LEAVES_MAX);
    if (bytes != SIZE_MAX && list_value_fits_pack(store->options, 2 * count, 2 * (bytes + count))) {
        pack(store, cell, LISTPACK_EMPTY_BYTES + bytes + count * PACK_ELEMENT_MORE_BYTES);
    }
}

void list_value_remove(struct store *store, struct table_cell *cell, uint64_t index,
                       uint64_t count) {
    const struct entry *entry = table_cell_element(*cell);
    if (count == 0) {
        return;
    }
    if (is_pack(entry)) {
        entry_pack_delete(store, cell, seek(entry_pack(entry), index), count);
        return;
    }
    remove_from_sequence(store, sequence_of(entry), index, count);
    pack_small(store, cell, count);
}

static uint64_t remove_matches_from_pack(struct store *store, struct table_cell *cell,
                                         const struct list_matches *matches, uint64_t most) {
    unsigned char *pack = entry_content_bytes(table_cell_element(*cell));
    bool goes_back = matches->count < 0;
    int64_t first = (int64_t)matches->skipped;
    size_t position = listpack_seek(pack, goes_back ? -first - 1 : first);
    uint64_t removed = 0;
    while (position != LISTPACK_END && removed < most) {
        char scratch[LISTPACK_NUMBER_TEXT_MAX];
        bool is_match = span_equal(listpack_text(pack, position, scratch), matches->value);
        size_t next = goes_back ? listpack_previous(pack, position) : listpack_next(pack, position);
        if (is_match) {
            size_t behind = listpack_delete(pack, position, 1);
            next = goes_back ? next : behind;
            removed++;
        }
        position = next;
    }
    entry_pack_resize(store, cell, listpack_bytes(pack));
    return removed;
}

/* Neighbours, which go together. */
struct run {
    uint64_t first;
    uint64_t count;
};

/* The next matches from index on; at most so many. False: there are none. */
static bool find_run(const struct entry *entry, const struct list_matches *matches, uint64_t index,
                     uint64_t most, struct run *run) {
    bool goes_back = matches->count < 0;
    struct list_reader reader;
    struct sequence_element element;
    *run = (struct run){.count = 0};
    list_reader_open(&reader, entry, index, goes_back);
    while (run->count < most && list_reader_next(&reader, &element)) {
        if (span_equal(element.bytes, matches->value)) {
            run->first = goes_back || run->count == 0 ? list_reader_last(&reader) : run->first;
            run->count++;
        } else if (run->count != 0) {
            break;
        }
    }
    return run->count != 0;
}

uint64_t list_value_remove_matches(struct store *store, struct table_cell *cell,
                                   const struct list_matches *matches) {
    const struct entry *entry = table_cell_element(*cell);
    bool goes_back = matches->count < 0;
    uint64_t most = goes_back ? -(uint64_t)matches->count : (uint64_t)matches->count;
    most = most == 0 ? UINT64_MAX : most;
    if (is_pack(entry)) {
        return remove_matches_from_pack(store, cell, matches, most);
    }
    struct sequence *sequence = sequence_of(entry);
    uint64_t index = goes_back ? sequence->count - 1 - matches->skipped : matches->skipped;
    uint64_t removed = 0;
    struct run run;
    while (removed < most && find_run(entry, matches, index, most - removed, &run)) {
        remove_from_sequence(store, sequence, run.first, run.count);
        index = goes_back ? run.first - 1 : run.first;
        removed += run.count;
    }
    if (removed > 0) {
        pack_small(store, cell, removed);
    }
    return removed;
}

/* ---- reading ---- */

void list_value_get(const struct entry *entry, uint64_t index, char scratch[ELEMENT_SCRATCH_BYTES],
                    struct sequence_element *element) {
    if (is_pack(entry)) {
        const unsigned char *pack = entry_pack(entry);
        *element =
            (struct sequence_element){.bytes = listpack_text(pack, seek(pack, index), scratch)};
    } else {
        *element = sequence_get(sequence_of(entry), &list_kind, index);
    }
}

void list_reader_open(struct list_reader *reader, const struct entry *entry, uint64_t index,
                      bool goes_back) {
    reader->entry = entry;
    reader->index = index;
    reader->length = list_value_length(entry);
    reader->step = goes_back ? -1 : 1;
    reader->rest.count = 0;
    reader->run.count = 0;
    reader->position = is_pack(entry) ? seek(entry_pack(entry), index) : 0;
}

static void read_from_pack(struct list_reader *reader, struct sequence_element *element) {
    const unsigned char *pack = entry_pack(reader->entry);
    *element =
        (struct sequence_element){.bytes = listpack_text(pack, reader->position, reader->scratch)};
    reader->position = reader->step > 0 ? listpack_next(pack, reader->position)
                                        : listpack_previous(pack, reader->position);
}

static void read_back(struct list_reader *reader, struct sequence_element *element) {
    struct sequence_run *run = &reader->run;
    if (run->count == 0 || reader->index - run->first >= run->count) {
        sequence_read(sequence_of(reader->entry), &list_kind, reader->index, run);
    }
    *element = sequence_run_element(run, reader->index);
}

bool list_reader_next(struct list_reader *reader, struct sequence_element *element) {
    if (reader->index >= reader->length) { /* before the first one, too */
        return false;
    }
    if (is_pack(reader->entry)) {
        read_from_pack(reader, element);
    } else if (reader->step < 0) {
        read_back(reader, element);
    } else {
        if (reader->rest.count == 0) {
            reader->rest =
                sequence_read_rest(sequence_of(reader->entry), &list_kind, reader->index);
        }
        sequence_rest_next(&reader->rest, element);
    }
    reader->index += (uint64_t)(int64_t)reader->step;
    return true;
}

/* ---- as a collection ---- */

/* The name of an element is its place. */
static void visit_at(uint64_t index, struct span value, element_visit *visit, void *context) {
    char name[VARINT_BYTES_MAX];
    visit(span_of(name, (size_t)(varint_write(name, index) - name)), value, context);
}

/* A leaf can refer to over a hundred large elements, so a step also ends after this many bytes. */
#define WALK_BYTES ((size_t)64 * 1024)

uint64_t list_value_walk(const struct entry *entry, uint64_t position, element_visit *visit,
                         void *context) {
    struct list_reader reader;
    struct sequence_element element;
    list_reader_open(&reader, entry, position, false);
    uint64_t end = reader.length;
    size_t bytes = 0;
    while (reader.index < end && list_reader_next(&reader, &element)) {
        if (!is_pack(entry)) {
            bytes += element.bytes.length;
            end = reader.index + (bytes < WALK_BYTES ? reader.rest.count : 0);
        }
        visit_at(reader.index - 1, element.bytes, visit, context);
    }
    return end < reader.length ? end : 0;
}

size_t list_value_memory_bytes(const struct store *store, const struct entry *entry,
                               size_t samples) {
    (void)store;
    return is_pack(entry) ? 0
                          : heap_class_bytes(sizeof(struct sequence)) +
                                sequence_memory_bytes(sequence_of(entry), samples);
}

/* Copying a leaf takes a fraction of the time that adding its elements would. */
#define CLONED_BYTES_PER_WORK 8

void list_value_clone(struct cloning *cloning, const struct entry *entry) {
    const struct sequence_context context = context_of(cloning->builder.store);
    const struct sequence *source = sequence_of(entry);
    struct sequence *clone = sequence_of(table_cell_element(cloning->builder.cell));
    cloning->work += sequence_clone_leaves(clone, &context, source) / CLONED_BYTES_PER_WORK;
    cloning->position = clone->count < source->count ? clone->count : 0;
}

bool list_value_free(struct store *store, void *large, size_t *elements) {
    struct sequence_context context = context_of(store);
    if (!sequence_free(large, &context, elements)) {
        return false;
    }
    heap_free(&store->heap, large, sizeof(struct sequence));
    return true;
}

void *list_value_hold(struct store *store, const struct entry *entry) {
    struct sequence *held = heap_alloc(&store->heap, sizeof(*held));
    *held = sequence_hold(sequence_of(entry));
    return held;
}

/* ---- compaction ---- */

bool list_value_relocate(struct store *store, void **large, struct relocation *relocation) {
    (void)store;
    if (!sequence_relocate(*large, NULL, relocation)) {
        return false;
    }
    *large = relocate(relocation, *large, sizeof(struct sequence));
    return true;
}
