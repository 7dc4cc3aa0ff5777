#include "core/search/index/index_fetch.h"

#include "core/search/index/index_rows.h"
#include "core/search/index/indexer.h"
#include "core/store/cold/cold.h"
#include "core/store/cold/cold_errand.h"
#include "core/store/cold/cold_store.h"

#define LOOKUP_WORK 20

struct index_fetch {
    struct cold_errand errand;
    size_t count;
    size_t next; /* the first value that has not been used */
    char *bytes; /* of all values */
    uint32_t rows[INDEX_FETCH_ROWS_MAX];
    struct cold_read reads[INDEX_FETCH_ROWS_MAX];
};

static void fetch_work(struct cold_errand *errand) {
    const struct index_fetch *fetch = (struct index_fetch *)errand;
    struct cold_read sorted[INDEX_FETCH_ROWS_MAX];
    memcpy(sorted, fetch->reads, fetch->count * sizeof(*sorted));
    cold_read_all(sorted, fetch->count);
}

static void fetch_free(struct cold_errand *errand) {
    struct index_fetch *fetch = (struct index_fetch *)errand;
    for (size_t i = 0; i < fetch->count; i++) {
        cold_file_release(fetch->reads[i].record.file);
    }
    memory_free(fetch->bytes);
    memory_free(fetch);
}

bool index_fetch_is_waiting(const struct search_index *index) {
    return index->fetch != NULL && !cold_errand_is_done(&index->fetch->errand);
}

void index_fetch_drop(struct search_index *index) {
    if (index->fetch != NULL) {
        cold_errand_drop(&index->fetch->errand);
        index->fetch = NULL;
    }
}

/* Starts to read the values of the first COLD rows. The value of the very first one is on disk. */
static int64_t start(struct search_index *index, bool may_block) {
    const struct pair_set *queue = &index->queues[ROWS_COLD];
    struct index_fetch *fetch = memory_alloc_zeroed(sizeof(*fetch));
    size_t bytes = 0;
    uint64_t rank = 0;
    for (; rank < pair_set_count(queue) && rank < INDEX_FETCH_ROWS_MAX && bytes < INDEX_FETCH_BYTES;
         rank++) {
        const uint32_t id = pair_set_read(queue, rank).pairs[0].value;
        const struct entry *entry = index_entry_of_row(index, id);
        if (entry != NULL && entry_is_on_disk(entry)) {
            const struct cold_record record = cold_record_of(index->store, entry);
            cold_file_hold(record.file);
            fetch->rows[fetch->count] = id;
            fetch->reads[fetch->count++].record = record;
            bytes += record.length;
        }
    }
    ASSERT(fetch->count > 0);
    char *target = fetch->bytes = memory_alloc(bytes + 1);
    for (size_t i = 0; i < fetch->count; i++) {
        fetch->reads[i].target = target;
        target += fetch->reads[i].record.length;
    }
    fetch->errand.work = fetch_work;
    fetch->errand.free = fetch_free;
    index->fetch = fetch;
    struct cold_space *space = index->store->cold->space;
    if (may_block) {
        cold_count(&space->figures.blocking_reads, (int64_t)fetch->count);
    }
    cold_errand_start(&fetch->errand, space,
                      may_block ? (struct cold_waker){.wake = NULL} : index->shared->waker);
    return (int64_t)rank * LOOKUP_WORK;
}

/* Indexes the next fetched value, if its row still needs it. */
static int64_t use_value(struct search_index *index, int64_t now_ms) {
    struct index_fetch *fetch = index->fetch;
    const uint32_t id = fetch->rows[fetch->next];
    const struct cold_read *read = &fetch->reads[fetch->next++];
    if (!id_table_has(&index->rows, id) || index_row_at(index, id)->queue != ROWS_COLD) {
        return 1;
    }
    const struct entry *entry = index_entry_of_row(index, id);
    if (entry == NULL || !entry_is_on_disk(entry)) {
        return LOOKUP_WORK;
    }
    const struct cold_record record = cold_record_of(index->store, entry);
    if (record.file != read->record.file || record.offset != read->record.offset) {
        return LOOKUP_WORK;
    }
    const struct span value = span_of(read->target, record.length);
    return indexer_read(
        index, id, &(struct indexer_input){.entry = entry, .fetched = &value, .now_ms = now_ms});
}

int64_t index_fetch_step(struct search_index *index, int64_t now_ms, bool may_block) {
    if (may_block && index_fetch_is_waiting(index)) {
        index_fetch_drop(index);
    }
    if (index->fetch != NULL) {
        const int64_t work = use_value(index, now_ms);
        if (index->fetch->next == index->fetch->count) {
            index_fetch_drop(index);
        }
        return work;
    }
    const uint32_t id = pair_set_first(&index->queues[ROWS_COLD]).value;
    const struct entry *entry = index_entry_of_row(index, id);
    if (entry == NULL) {
        return indexer_remove(index, id);
    }
    return entry_is_on_disk(entry)
               ? start(index, may_block)
               : indexer_read(index, id, &(struct indexer_input){.entry = entry, .now_ms = now_ms});
}
