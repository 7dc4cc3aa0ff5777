#include "core/store/cold/cold_pass.h"

#include "base/memory.h"
#include "core/store/cold/cold_codec.h"
#include "core/store/cold/cold_store.h"

/* Visits a value in memory, and collects one on disk. */
static void add_entry(void *entry, void *context) {
    struct cold_pass *pass = context;
    if (LIKELY(!entry_is_on_disk(entry))) {
        struct store *store = (struct store *)pass->store; /* It ends as it began. */
        const struct entry *warm = cold_borrow(store, entry);
        pass->visit(warm, pass->context);
        cold_give_back(store, entry, warm);
        return;
    }
    buffer_append(&pass->entries, &entry, sizeof(entry));
    pass->value_bytes += entry_locator(entry).length;
    if (pass->value_bytes >= COLD_PASS_BYTES) {
        cold_pass_finish(pass);
    }
}

void cold_pass_add(struct cold_pass *pass, const struct table *table) {
    for (uint32_t i = 0; table != NULL && i < table->bucket_count; i++) {
        table_visit_bucket(table, i, add_entry, pass);
    }
}

void cold_pass_finish(struct cold_pass *pass) {
    const struct entry *const *entries = (const void *)pass->entries.bytes;
    const size_t count = pass->entries.length / sizeof(void *);
    if (count == 0) {
        return;
    }
    /* Each copy is freed again, so the store ends as it began. */
    struct store *store = (struct store *)pass->store;
    struct cold_read *reads = memory_alloc(count * sizeof(*reads));
    char *values = memory_alloc(pass->value_bytes);
    for (size_t i = 0, at = 0; i < count; at += reads[i++].record.length) {
        reads[i] =
            (struct cold_read){.record = cold_record_of(store, entries[i]), .target = values + at};
    }
    cold_read_all(reads, count);
    cold_count(&store->cold->space->figures.blocking_reads, (int64_t)count);
    for (size_t i = 0, at = 0; i < count; i++) {
        const struct span value = span_of(values + at, entry_locator(entries[i]).length);
        const struct entry *copy = cold_codec_decode(store, entries[i], value);
        pass->visit(copy, pass->context);
        cold_give_back(store, entries[i], copy);
        at += value.length;
    }
    memory_free(values);
    memory_free(reads);
    buffer_free(&pass->entries);
    pass->value_bytes = 0;
}
