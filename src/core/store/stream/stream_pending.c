#include "core/store/stream/stream_pending.h"

#include "base/assertion.h"
#include "base/compare.h"
#include "base/structures/sorted_search.h"
#include "core/store/stream/stream_idle.h"

/* With the run's head a size class of the heap. */
#define CONTENT_BYTES 992
#define RECORDS_MAX (CONTENT_BYTES / 8)
/* A run with less than a quarter joins the next one, if both leave a quarter free. */
#define SPARSE_PARTS 4
#define JOINED_PARTS 3
#define SLACK_RECORDS 4

enum { FORM_WIDE = 1, FORM_DELIVERIES = 2 };

static const uint8_t record_bytes[] = {
    [0] = 8, [FORM_WIDE] = 16, [FORM_DELIVERIES] = 16, [FORM_DELIVERIES | FORM_WIDE] = 40};

struct narrow {
    uint32_t ms;
    uint32_t sequence;
    uint32_t time_ms; /* from here on of deliveries */
    uint16_t consumer;
    uint16_t count;
};

struct wide {
    struct stream_id id;
    int64_t time_ms; /* from here on of deliveries */
    uint64_t count;
    uint32_t consumer;
    uint32_t unused;
};

static_assert(sizeof(struct narrow) == 16 && sizeof(struct wide) == 40, "no holes in records");

static uint32_t records_max(const struct run *run) {
    return CONTENT_BYTES / record_bytes[run->form];
}

/* ---- records ---- */

static struct stream_id read_id(const struct run_reference *reference, uint32_t index) {
    const struct run *run = reference->run;
    const char *place = run->bytes + (size_t)index * record_bytes[run->form];
    if ((run->form & FORM_WIDE) != 0) {
        struct stream_id id;
        memcpy(&id, place, sizeof(id));
        return id;
    }
    uint32_t parts[2];
    memcpy(parts, place, sizeof(parts));
    return (struct stream_id){.ms = reference->base.ms + parts[0], .sequence = parts[1]};
}

static void read_record(const struct run_reference *reference, uint32_t index,
                        struct pending *pending) {
    const struct run *run = reference->run;
    const char *place = run->bytes + (size_t)index * record_bytes[run->form];
    *pending = (struct pending){.id = read_id(reference, index)};
    if (run->form == (FORM_DELIVERIES | FORM_WIDE)) {
        struct wide wide;
        memcpy(&wide, place, sizeof(wide));
        pending->time_ms = wide.time_ms;
        pending->count = wide.count;
        pending->consumer = wide.consumer;
    } else if (run->form == FORM_DELIVERIES) {
        struct narrow narrow;
        memcpy(&narrow, place, sizeof(narrow));
        pending->time_ms = (int64_t)run->mark.ms + narrow.time_ms;
        pending->count = narrow.count;
        pending->consumer = narrow.consumer;
    }
}

static bool id_fits_narrow(const struct run_reference *reference, struct stream_id id) {
    return id.ms >= reference->base.ms && id.ms - reference->base.ms <= UINT32_MAX &&
           id.sequence <= UINT32_MAX;
}

/* The run's form can say it, and its earliest time stays the earliest one. */
static bool fits(const struct run_reference *reference, const struct pending *pending) {
    const struct run *run = reference->run;
    if ((run->form & FORM_WIDE) != 0) {
        return (run->form & FORM_DELIVERIES) == 0 || (uint64_t)pending->time_ms >= run->mark.ms;
    }
    bool has_id = id_fits_narrow(reference, pending->id);
    return has_id && ((run->form & FORM_DELIVERIES) == 0 ||
                      ((uint64_t)pending->time_ms >= run->mark.ms &&
                       (uint64_t)pending->time_ms - run->mark.ms <= UINT32_MAX &&
                       pending->consumer <= UINT16_MAX && pending->count <= UINT16_MAX));
}

static void write_record(const struct run_reference *reference, uint32_t index,
                         const struct pending *pending) {
    struct run *run = reference->run;
    char *place = run->bytes + (size_t)index * record_bytes[run->form];
    if ((run->form & FORM_WIDE) != 0) {
        struct wide wide = {.id = pending->id,
                            .time_ms = pending->time_ms,
                            .count = pending->count,
                            .consumer = pending->consumer};
        memcpy(place, &wide, record_bytes[run->form]);
    } else {
        struct narrow narrow = {
            .ms = (uint32_t)(pending->id.ms - reference->base.ms),
            .sequence = (uint32_t)pending->id.sequence,
            .time_ms = (uint32_t)((uint64_t)pending->time_ms - run->mark.ms),
            .consumer = (uint16_t)pending->consumer,
            .count = (uint16_t)pending->count,
        };
        memcpy(place, &narrow, record_bytes[run->form]);
    }
}

/* Returns the ID of a narrow record as one number. */
static uint64_t narrow_key(const void *record) {
    uint32_t parts[2];
    memcpy(parts, record, sizeof(parts));
    return (uint64_t)parts[0] << 32 | parts[1];
}

/* Returns the first record whose ID is not below that one. */
static uint32_t search(const struct run_reference *reference, struct stream_id id) {
    const struct run *run = reference->run;
    if ((run->form & FORM_WIDE) == 0 && id_fits_narrow(reference, id)) {
        const struct sorted_records records = {.first = run->bytes,
                                               .count = reference->count,
                                               .record_bytes = record_bytes[run->form]};
        return (uint32_t)sorted_search(records, narrow_key,
                                       (id.ms - reference->base.ms) << 32 | id.sequence);
    }
    uint32_t low = 0;
    uint32_t high = reference->count;
    while (low < high) {
        uint32_t middle = (low + high) / 2;
        if (stream_id_compare(read_id(reference, middle), id) < 0) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    return low;
}

/* ---- ranks ---- */

/* Returns pending_rank() of a delivery, without decoding the rest of a narrow record. */
static inline uint64_t read_rank(const struct run_reference *reference, uint32_t index) {
    const struct run *run = reference->run;
    if (UNLIKELY(run->form != FORM_DELIVERIES)) {
        struct pending pending;
        read_record(reference, index, &pending);
        return pending_rank(&pending);
    }
    struct narrow narrow;
    memcpy(&narrow, run->bytes + index * sizeof(narrow), sizeof(narrow));
    return pending_rank(&(struct pending){.time_ms = (int64_t)run->mark.ms + narrow.time_ms,
                                          .consumer = narrow.consumer});
}

/* Moves the cursor to the first record with the lowest rank that is at least rank_min. Returns
 * false if there is none. */
static bool seek_rank(struct pending_cursor *cursor, uint64_t rank_min) {
    bool is_found = false;
    for (uint32_t i = 0; i < cursor->reference.count; i++) {
        const uint64_t rank = read_rank(&cursor->reference, i);
        if (rank >= rank_min && (!is_found || rank < cursor->rank)) {
            is_found = true;
            cursor->rank = rank;
            cursor->index = i;
            if (rank == rank_min) {
                break;
            }
        }
    }
    return is_found;
}

/* Recomputes the lowest rank of an unshared run after a record with changed_rank was added to it
 * or removed from it. */
static void update_rank(struct pending_list *list, struct heap *heap, uint64_t run,
                        const struct run_reference *reference, uint64_t changed_rank) {
    uint64_t *lowest = &reference->run->mark.sequence;
    if (!list->has_deliveries || changed_rank > *lowest) {
        return;
    }
    struct pending_cursor cursor = {.reference = *reference};
    seek_rank(&cursor, changed_rank);
    if (cursor.rank != *lowest) {
        idle_index_remove(list, heap, run);
        *lowest = cursor.rank;
        idle_index_add(list, heap, run);
    }
}

/* ---- runs ---- */

/* Inserts a run and its key. The idle index begins with the second run. */
static void insert_run(struct pending_list *list, struct sequence_context *context, uint64_t run,
                       const struct run_reference *reference) {
    runs_insert(&list->runs, context, run, reference);
    idle_index_add(list, context->heap, run);
    if (runs_length(&list->runs) == 2) {
        idle_index_add(list, context->heap, 1 - run);
    }
}

/* Removes a run and its key. The idle index ends when one run is left. */
static void remove_run(struct pending_list *list, struct sequence_context *context, uint64_t run) {
    idle_index_remove(list, context->heap, run);
    if (runs_length(&list->runs) == 2) {
        idle_index_remove(list, context->heap, 1 - run);
    }
    runs_remove(&list->runs, context, run, 1, NULL);
}

/* Replaces a run and its key. */
static void replace_run(struct pending_list *list, struct sequence_context *context, uint64_t run,
                        const struct run_reference *reference) {
    idle_index_remove(list, context->heap, run);
    runs_replace(&list->runs, context, run, reference);
    idle_index_add(list, context->heap, run);
}

/* A run of these records, as narrow as can be, with room for some more. */
static struct run_reference make_run(const struct pending_list *list, struct heap *heap,
                                     const struct pending *records, uint32_t count) {
    struct run head = {.form = list->has_deliveries ? FORM_DELIVERIES : 0,
                       .mark = {.ms = (uint64_t)records[0].time_ms, .sequence = UINT64_MAX}};
    for (uint32_t i = 0; i < count && list->has_deliveries; i++) {
        uint64_t time_ms = (uint64_t)records[i].time_ms;
        head.mark.ms = time_ms < head.mark.ms ? time_ms : head.mark.ms;
        uint64_t rank = pending_rank(&records[i]);
        head.mark.sequence = rank < head.mark.sequence ? rank : head.mark.sequence;
    }
    struct run_reference reference = {.base = records[0].id, .run = &head, .count = count};
    for (uint32_t i = 0; i < count; i++) {
        head.form |= fits(&reference, &records[i]) ? 0 : FORM_WIDE;
    }
    uint32_t room = count + SLACK_RECORDS;
    room = room < records_max(&head) ? room : records_max(&head);
    room = room > count ? room : count;
    struct run *run = run_new(heap, (size_t)room * record_bytes[head.form]);
    run->form = head.form;
    run->mark = head.mark;
    run->used = count * record_bytes[head.form];
    reference.run = run;
    for (uint32_t i = 0; i < count; i++) {
        write_record(&reference, i, &records[i]);
    }
    return reference;
}

static uint32_t read_all(const struct run_reference *reference, struct pending *records) {
    for (uint32_t i = 0; i < reference->count; i++) {
        read_record(reference, i, &records[i]);
    }
    return reference->count;
}

/* Makes the run anew with one more record at that index, or another one there: as one run or as
 * two. */
static void rebuild(struct pending_list *list, struct sequence_context *context, uint64_t run,
                    uint32_t index, const struct pending *pending) {
    struct pending records[RECORDS_MAX + 1];
    struct run_reference reference;
    runs_get(&list->runs, run, &reference);
    uint32_t count = read_all(&reference, records);
    bool is_there = index < count && stream_id_compare(records[index].id, pending->id) == 0;
    if (!is_there) {
        memmove(records + index + 1, records + index, (count - index) * sizeof(records[0]));
        count++;
    }
    records[index] = *pending;
    /* An id that is added at the end leaves a full run behind. */
    uint32_t first = count;
    struct run_reference made = make_run(list, context->heap, records, count);
    if (count > records_max(made.run)) {
        run_release(context->heap, made.run);
        first = index + 1 == count ? index : count / 2;
        made = make_run(list, context->heap, records, first);
    }
    replace_run(list, context, run, &made);
    while (first < count) {
        uint32_t part = count - first;
        made = make_run(list, context->heap, records + first, part);
        if (part > records_max(made.run)) {
            part = records_max(made.run) / 2;
            run_release(context->heap, made.run);
            made = make_run(list, context->heap, records + first, part);
        }
        insert_run(list, context, ++run, &made);
        first += part;
    }
}

/* The run gets room for one more record. */
static void make_room(const struct sequence_context *context, struct run_reference *reference) {
    struct run *run = reference->run;
    size_t size = record_bytes[run->form];
    if (run->used + size > run->capacity) {
        size_t wanted = run->used + run->used / 2 + SLACK_RECORDS * size;
        size_t most = records_max(run) * size;
        reference->run = run_resize(context->heap, run, wanted < most ? wanted : most);
    }
}

/* ---- pending lists ---- */

int pending_compare_idle(const void *lhs, const void *rhs) {
    const struct pending *a = lhs;
    const struct pending *b = rhs;
    if (pending_is_released(a) != pending_is_released(b)) {
        return pending_is_released(a) ? -1 : 1;
    }
    return a->time_ms != b->time_ms ? COMPARE(a->time_ms, b->time_ms)
                                    : stream_id_compare(a->id, b->id);
}

bool pending_find(const struct pending_list *list, struct stream_id id, struct pending *found) {
    struct run_reference reference;
    if (list->runs.count == 0) {
        return false;
    }
    runs_get(&list->runs, runs_find(&list->runs, id), &reference);
    uint32_t index = search(&reference, id);
    if (index == reference.count) {
        return false;
    }
    read_record(&reference, index, found);
    return stream_id_compare(found->id, id) == 0;
}

/* Inserts a record that fits the form and the maximum size of its run. */
static void add_in_place(struct pending_list *list, struct sequence_context *context, uint64_t run,
                         uint32_t index, const struct pending *pending) {
    struct run_reference reference;
    runs_change(&list->runs, context, run, &reference);
    make_room(context, &reference);
    size_t size = record_bytes[reference.run->form];
    char *place = reference.run->bytes + index * size;
    memmove(place + size, place, reference.run->used - index * size);
    write_record(&reference, index, pending);
    reference.run->used += (uint32_t)size;
    reference.count++;
    runs_put(&list->runs, context, run, &reference);
    update_rank(list, context->heap, run, &reference, pending_rank(pending));
}

bool pending_put(struct pending_list *list, struct sequence_context *context,
                 const struct pending *pending) {
    struct run_reference reference;
    if (list->runs.count == 0) {
        reference = make_run(list, context->heap, pending, 1);
        insert_run(list, context, 0, &reference);
        return true;
    }
    uint64_t run = runs_find(&list->runs, pending->id);
    runs_get(&list->runs, run, &reference);
    uint32_t index = search(&reference, pending->id);
    bool is_there =
        index < reference.count && stream_id_compare(read_id(&reference, index), pending->id) == 0;
    if (!fits(&reference, pending) || stream_id_compare(pending->id, reference.base) < 0 ||
        (!is_there && reference.count >= records_max(reference.run))) {
        rebuild(list, context, run, index, pending);
    } else if (is_there) {
        runs_change(&list->runs, context, run, &reference);
        const uint64_t before = read_rank(&reference, index);
        const uint64_t after = pending_rank(pending);
        write_record(&reference, index, pending);
        update_rank(list, context->heap, run, &reference, before < after ? before : after);
    } else {
        add_in_place(list, context, run, index, pending);
    }
    return !is_there;
}

/* The run has become sparse. */
static void join_next(struct pending_list *list, struct sequence_context *context, uint64_t run) {
    struct pending records[RECORDS_MAX + 1];
    struct run_reference one;
    struct run_reference other;
    if (run + 1 == runs_length(&list->runs)) {
        return;
    }
    runs_get(&list->runs, run, &one);
    runs_get(&list->runs, run + 1, &other);
    if (one.count + other.count > records_max(other.run) * JOINED_PARTS / SPARSE_PARTS) {
        return;
    }
    ASSERT(one.count > 0); /* as in each run of the list */
    uint32_t count = read_all(&one, records);
    count += read_all(&other, records + count);
    struct run_reference made = make_run(list, context->heap, records, count);
    if (count > records_max(made.run)) {
        run_release(context->heap, made.run);
        return;
    }
    remove_run(list, context, run + 1);
    replace_run(list, context, run, &made);
}

bool pending_remove(struct pending_list *list, struct sequence_context *context,
                    struct stream_id id, struct pending *removed) {
    struct run_reference reference;
    if (list->runs.count == 0) {
        return false;
    }
    uint64_t run = runs_find(&list->runs, id);
    runs_get(&list->runs, run, &reference);
    uint32_t index = search(&reference, id);
    if (index == reference.count || stream_id_compare(read_id(&reference, index), id) != 0) {
        return false;
    }
    if (removed != NULL) {
        read_record(&reference, index, removed);
    }
    if (reference.count == 1) {
        remove_run(list, context, run);
        return true;
    }
    runs_change(&list->runs, context, run, &reference);
    size_t size = record_bytes[reference.run->form];
    char *place = reference.run->bytes + index * size;
    const uint64_t rank = list->has_deliveries ? read_rank(&reference, index) : 0;
    reference.run->used -= (uint32_t)size;
    memmove(place, place + size, reference.run->used - index * size);
    reference.count--;
    if (reference.run->capacity > 2 * (reference.run->used + SLACK_RECORDS * size)) {
        reference.run =
            run_resize(context->heap, reference.run, reference.run->used + SLACK_RECORDS * size);
    }
    runs_put(&list->runs, context, run, &reference);
    update_rank(list, context->heap, run, &reference, rank);
    if (reference.count == records_max(reference.run) / SPARSE_PARTS) {
        join_next(list, context, run);
    }
    return true;
}

/* Answers how many records are left. */
static uint32_t leave_others(struct pending *records, uint32_t count, uint32_t consumer) {
    uint32_t left = 0;
    for (uint32_t i = 0; i < count; i++) {
        if (records[i].consumer != consumer) {
            records[left++] = records[i];
        }
    }
    return left;
}

void pending_remove_consumer(struct pending_list *list, struct sequence_context *context,
                             uint32_t consumer) {
    struct pending records[RECORDS_MAX + 1];
    struct pending_list left = {.runs = RUNS_EMPTY, .has_deliveries = true};
    uint32_t count = 0;
    for (uint64_t run = 0; run < runs_length(&list->runs); run++) {
        struct run_reference reference;
        runs_get(&list->runs, run, &reference);
        if (count > 0 && count + reference.count > CONTENT_BYTES / record_bytes[FORM_DELIVERIES]) {
            struct run_reference made = make_run(list, context->heap, records, count);
            insert_run(&left, context, runs_length(&left.runs), &made);
            count = 0;
        }
        uint32_t read = read_all(&reference, records + count);
        count += leave_others(records + count, read, consumer);
    }
    if (count > 0) {
        struct run_reference made = make_run(list, context->heap, records, count);
        insert_run(&left, context, runs_length(&left.runs), &made);
    }
    size_t all = SIZE_MAX;
    pending_free(list, context->heap, &all);
    *list = left;
}

bool pending_free(struct pending_list *list, struct heap *heap, size_t *left) {
    struct sequence_context runs = runs_context(heap);
    struct sequence_context idle = {.kind = &idle_index_kind, .heap = heap};
    return runs_free(&list->runs, &runs, left) && sequence_free(&list->idle, &idle, left);
}

/* ---- reading ---- */

void pending_open_run(struct pending_reader *reader, const struct pending_list *list,
                      uint64_t run) {
    *reader = (struct pending_reader){.list = list, .run = run};
    if (run < runs_length(&list->runs)) {
        runs_get(&list->runs, run, &reader->reference);
    }
}

void pending_open(struct pending_reader *reader, const struct pending_list *list,
                  struct stream_id first) {
    pending_open_run(reader, list, list->runs.count == 0 ? 0 : runs_find(&list->runs, first));
    reader->index = reader->reference.run == NULL ? 0 : search(&reader->reference, first);
}

bool pending_next(struct pending_reader *reader, struct pending *pending) {
    while (reader->index == reader->reference.count) {
        if (reader->run + 1 >= runs_length(&reader->list->runs)) {
            return false;
        }
        runs_get(&reader->list->runs, ++reader->run, &reader->reference);
        reader->index = 0;
    }
    ASSERT(reader->reference.run != NULL);
    read_record(&reader->reference, reader->index++, pending);
    return true;
}

bool pending_next_before(struct pending_reader *reader, int64_t time_ms, struct pending *pending) {
    while (reader->reference.run != NULL && (int64_t)reader->reference.run->mark.ms > time_ms) {
        if (reader->run + 1 >= runs_length(&reader->list->runs)) {
            return false;
        }
        runs_get(&reader->list->runs, ++reader->run, &reader->reference);
        reader->index = 0;
    }
    return pending_next(reader, pending);
}

struct stream_id pending_last(const struct pending_list *list) {
    struct run_reference last;
    runs_get(&list->runs, runs_length(&list->runs) - 1, &last);
    return read_id(&last, last.count - 1);
}

struct pending_cursor pending_cursor_open(const struct pending_list *list, uint64_t run) {
    struct pending_cursor cursor = {.index = 0};
    runs_get(&list->runs, run, &cursor.reference);
    seek_rank(&cursor, 0);
    return cursor;
}

bool pending_cursor_take(struct pending_cursor *cursor, struct pending *pending) {
    read_record(&cursor->reference, cursor->index, pending);
    while (++cursor->index < cursor->reference.count) {
        if (read_rank(&cursor->reference, cursor->index) == cursor->rank) {
            return true;
        }
    }
    return cursor->rank != UINT64_MAX && seek_rank(cursor, cursor->rank + 1);
}
