#include "core/store/image/cut_backlog.h"

#include "base/memory.h"
#include "core/store/cold/cold_errand.h"
#include "core/store/cold/cold_store.h"

struct hole {
    struct cold_record record; /* holds the file */
    size_t at;                 /* in the item's content */
};

/* A chunk, or a long value, which is one hole. */
struct item {
    struct list link;
    struct image_chunk *chunk; /* NULL: a long value */
    struct buffer holes;
    size_t image_bytes;
    size_t memory_bytes;
    struct block *content; /* from the job, if there are holes */

    /* Of a long value. */
    size_t given_bytes;
    uint32_t database;
    struct image_key key;
    char name[];
};

struct batch {
    struct cold_errand errand;
    struct list link;
    struct list items;
    size_t image_bytes;
};

/* ---- items ---- */

/* Appends a hole for the cold entry's value. */
static void holes_add(struct buffer *holes, const struct store *store, const struct entry *entry,
                      size_t at) {
    const struct hole hole = {.record = cold_record_of(store, entry), .at = at};
    cold_file_hold(hole.record.file);
    buffer_append(holes, &hole, sizeof(hole));
}

static size_t holes_count(const struct buffer *holes) {
    return holes->length / sizeof(struct hole);
}

static const struct hole *holes_at(const struct buffer *holes, size_t index) {
    return (const struct hole *)(const void *)holes->bytes + index;
}

/* Releases the holes' files, and empties the buffer. */
static void holes_free(struct buffer *holes) {
    for (size_t i = 0; i < holes_count(holes); i++) {
        cold_file_release(holes_at(holes, i)->record.file);
    }
    buffer_free(holes);
}

/* Frees an item that no list has. */
static void item_free(struct item *item) {
    if (item->chunk != NULL) {
        image_chunk_free(item->chunk);
    }
    holes_free(&item->holes);
    block_release(item->content);
    memory_free(item);
}

/* ---- a batch's job, on any thread ---- */

/* Copies the bytes of the item's chunk to their places between the holes. */
static void copy_around_holes(const struct item *item) {
    struct buffer joined = BUFFER_EMPTY;
    image_chunk_join(item->chunk, &joined);
    size_t source = 0;
    size_t target = 0;
    for (size_t i = 0; i < holes_count(&item->holes); i++) {
        const struct hole *hole = holes_at(&item->holes, i);
        memcpy(item->content->bytes + target, joined.bytes + source, hole->at - target);
        source += hole->at - target;
        target = hole->at + hole->record.length;
    }
    ASSERT(joined.length - source == item->image_bytes - target);
    memcpy(item->content->bytes + target, joined.bytes + source, joined.length - source);
    buffer_free(&joined);
}

/* Makes the item's content, and appends a struct cold_read for each hole. */
static void item_prepare(struct item *item, struct buffer *reads) {
    item->content = block_try_new(item->image_bytes);
    ASSERT(item->content != NULL);
    item->content->length = item->image_bytes;
    if (item->chunk != NULL) {
        copy_around_holes(item);
    }
    for (size_t i = 0; i < holes_count(&item->holes); i++) {
        const struct hole *hole = holes_at(&item->holes, i);
        const struct cold_read read = {.record = hole->record,
                                       .target = item->content->bytes + hole->at};
        buffer_append(reads, &read, sizeof(read));
    }
}

/* Reads the batch's cold values into their chunks. Releases the cold files at once, so that a
 * stalled replica does not keep compacted files on the disk. */
static void batch_read(struct cold_errand *errand) {
    struct batch *batch = (struct batch *)errand;
    struct buffer reads = BUFFER_EMPTY;
    LIST_FOR_EACH(link, &batch->items) {
        struct item *item = LIST_ENTRY(link, struct item, link);
        if (item->holes.length > 0) {
            item_prepare(item, &reads);
        }
    }
    cold_read_all((void *)reads.bytes, reads.length / sizeof(struct cold_read));
    buffer_free(&reads);
    LIST_FOR_EACH(link, &batch->items) {
        holes_free(&LIST_ENTRY(link, struct item, link)->holes);
    }
}

/* Frees the batch and the items that are left. */
static void batch_free(struct cold_errand *errand) {
    struct batch *batch = (struct batch *)errand;
    for (struct list *link; (link = list_pop_front(&batch->items)) != NULL;) {
        item_free(LIST_ENTRY(link, struct item, link));
    }
    memory_free(batch);
}

/* ---- lifecycle ---- */

/* Sets the backlog's memory, and changes the plan's counter by as much. */
static void set_memory(struct cut_backlog *backlog, size_t bytes) {
    if (backlog->plan->memory_bytes != NULL) {
        cold_count(backlog->plan->memory_bytes, (int64_t)bytes - (int64_t)backlog->memory_bytes);
    }
    backlog->memory_bytes = bytes;
}

void cut_backlog_init(struct cut_backlog *backlog, const struct cut_plan *plan) {
    const size_t step_bytes = plan->step_bytes < CUT_STEP_BYTES ? plan->step_bytes : CUT_STEP_BYTES;
    ASSERT(step_bytes > 0);
    *backlog =
        (struct cut_backlog){.plan = plan, .batch_bytes = step_bytes * CUT_BACKLOG_BATCH_STEPS};
    list_init(&backlog->batches);
}

void cut_backlog_free(struct cut_backlog *backlog) {
    holes_free(&backlog->holes);
    for (struct list *link; (link = list_pop_front(&backlog->batches)) != NULL;) {
        cold_errand_drop(&LIST_ENTRY(link, struct batch, link)->errand);
    }
    set_memory(backlog, 0);
}

/* ---- in ---- */

static bool is_started(const struct batch *batch) {
    return batch->errand.space != NULL;
}

/* The last batch if it still takes items, or else a new one. */
static struct batch *open_batch(struct cut_backlog *backlog) {
    if (!cut_backlog_is_empty(backlog)) {
        struct batch *last = LIST_ENTRY(backlog->batches.previous, struct batch, link);
        if (!is_started(last) && last->image_bytes < backlog->batch_bytes) {
            return last;
        }
    }
    struct batch *batch = memory_alloc_zeroed(sizeof(*batch));
    batch->errand.work = batch_read;
    batch->errand.free = batch_free;
    list_init(&batch->items);
    list_push_back(&backlog->batches, &batch->link);
    return batch;
}

/* Appends the item to the open batch, and counts the item's bytes. */
static void add_item(struct cut_backlog *backlog, struct item *item) {
    struct batch *batch = open_batch(backlog);
    list_push_back(&batch->items, &item->link);
    batch->image_bytes += item->image_bytes;
    backlog->image_bytes += item->image_bytes;
    item->memory_bytes =
        sizeof(*item) + item->holes.capacity +
        (item->chunk == NULL ? item->key.key.length : image_chunk_memory_bytes(item->chunk));
    set_memory(backlog, backlog->memory_bytes + item->memory_bytes);
}

bool cut_backlog_is_long(const struct entry *entry) {
    const struct cold_locator locator = entry_locator(entry);
    return locator.length > IMAGE_CHUNK_BYTES &&
           (value_type_of(entry) == VALUE_STRING ||
            entry_kind_is_large((enum entry_kind)locator.kind));
}

void cut_backlog_add_hole(struct cut_backlog *backlog, struct image_chunk *chunk,
                          const struct entry *entry) {
    const size_t at = image_write_cold(chunk, entry, cut_access_owner(backlog->plan));
    holes_add(&backlog->holes, backlog->plan->store, entry, at);
}

void cut_backlog_add_chunk(struct cut_backlog *backlog, struct image_chunk *chunk) {
    if (LIKELY(backlog->holes.length == 0 && cut_backlog_is_empty(backlog))) {
        backlog->plan->target.chunk(backlog->plan->target.context, chunk);
        return;
    }
    image_chunk_trim(chunk);
    struct item *item = memory_alloc_zeroed(sizeof(*item));
    item->chunk = chunk;
    item->image_bytes = image_chunk_bytes(chunk);
    item->holes = backlog->holes;
    backlog->holes = BUFFER_EMPTY;
    add_item(backlog, item);
}

void cut_backlog_add_long(struct cut_backlog *backlog, const struct entry *entry,
                          uint32_t database) {
    ASSERT(backlog->holes.length == 0);
    const struct span name = entry_key(entry);
    struct item *item = memory_alloc_zeroed(sizeof(*item) + name.length);
    item->database = database;
    item->key = image_key_of(entry, cut_access_owner(backlog->plan));
    item->key.key = span_of(memcpy(item->name, name.bytes, name.length), name.length);
    item->image_bytes = entry_locator(entry).length;
    holes_add(&item->holes, backlog->plan->store, entry, 0);
    add_item(backlog, item);
}

/* ---- out ---- */

/* Writes the next record of a long value. Returns the value's bytes in that record. */
static size_t write_piece(const struct item *item, struct image_chunk *chunk) {
    const size_t left = item->image_bytes - item->given_bytes;
    if (item->key.type == VALUE_STRING) {
        const size_t length = left < CUT_BYTES_AT_ONCE ? left : CUT_BYTES_AT_ONCE;
        image_write_string_part(chunk, &item->key, item->content, item->given_bytes, length);
        return length;
    }
    /* The value's last byte marks the end of its elements. */
    struct span rest = span_of(item->content->bytes + item->given_bytes, left - 1);
    struct span name;
    struct span value;
    image_write_elements(chunk, &item->key, item->given_bytes > 0);
    while (left - rest.length < CUT_BYTES_AT_ONCE && image_next_element(&rest, &name, &value)) {
        image_write_element(chunk, name, value);
    }
    image_write_elements_end(chunk);
    return rest.length == 0 ? left : left - 1 - rest.length;
}

/* Takes the next chunk from an item that has been read. */
static struct image_chunk *item_take_chunk(struct item *item) {
    struct image_chunk *chunk = item->chunk;
    if (chunk != NULL) {
        if (item->content != NULL) {
            image_chunk_replace(chunk, item->content);
        }
        item->chunk = NULL;
        item->given_bytes = item->image_bytes;
        return chunk;
    }
    chunk = image_chunk_new();
    image_write_slot(chunk, slot_of_key(item->key.key), item->database);
    while (item->given_bytes < item->image_bytes && image_chunk_bytes(chunk) < IMAGE_CHUNK_BYTES) {
        item->given_bytes += write_piece(item, chunk);
    }
    return chunk;
}

/* Gives the next chunk of the oldest batch, which has been read, to the cut's target. */
static void give_chunk(struct cut_backlog *backlog, struct batch *batch) {
    struct item *item = LIST_ENTRY(batch->items.next, struct item, link);
    backlog->plan->target.chunk(backlog->plan->target.context, item_take_chunk(item));
    if (item->given_bytes < item->image_bytes) {
        return;
    }
    const size_t memory_bytes = backlog->memory_bytes - item->memory_bytes;
    batch->image_bytes -= item->image_bytes;
    backlog->image_bytes -= item->image_bytes;
    list_remove(&item->link);
    item_free(item);
    set_memory(backlog, memory_bytes);
    if (list_is_empty(&batch->items)) {
        list_remove(&batch->link);
        cold_errand_drop(&batch->errand);
    }
}

void cut_backlog_step(struct cut_backlog *backlog, bool is_last) {
    if (LIKELY(cut_backlog_is_empty(backlog))) {
        return;
    }
    size_t bytes_before = 0;
    LIST_FOR_EACH(link, &backlog->batches) {
        struct batch *batch = LIST_ENTRY(link, struct batch, link);
        if (bytes_before >= cut_backlog_window_bytes(backlog)) {
            break;
        }
        if (!is_started(batch) && (is_last || batch->image_bytes >= backlog->batch_bytes)) {
            cold_errand_start(&batch->errand, backlog->plan->store->cold->space,
                              backlog->plan->waker);
        }
        bytes_before += batch->image_bytes;
    }
    struct batch *oldest = LIST_ENTRY(backlog->batches.next, struct batch, link);
    if (cold_errand_is_done(&oldest->errand)) {
        give_chunk(backlog, oldest);
    }
}

bool cut_backlog_awaits_disk(const struct cut_backlog *backlog) {
    if (cut_backlog_is_empty(backlog)) {
        return false;
    }
    const struct batch *oldest = LIST_ENTRY(backlog->batches.next, struct batch, link);
    return is_started(oldest) && !cold_errand_is_done(&oldest->errand);
}

size_t cut_backlog_excess_bytes(const struct cut_backlog *backlog) {
    const size_t window_bytes = cut_backlog_window_bytes(backlog);
    return backlog->memory_bytes > window_bytes ? backlog->memory_bytes - window_bytes : 0;
}
