/* The cold values of a MIGRATE. A watched key whose version is the same has the same value. So a
 * value that was read stays good, even if compaction gives the key another record meanwhile. */
#include "node/moves/migrate/migrate.h"

/* Releases the file of the key's record, if the key has one. */
static void drop_record(struct migrate_key *key) {
    if (key->record.file != NULL) {
        cold_file_release(key->record.file);
        key->record.file = NULL;
    }
}

void migrate_cold_read(struct migrate_job *job) {
    struct buffer reads = BUFFER_EMPTY;
    for (uint32_t i = job->next_key; i < job->listed_end; i++) {
        struct migrate_key *key = &job->keys[i];
        if (key->record.file != NULL) {
            key->cold_value = block_try_new(key->record.length);
            ASSERT(key->cold_value != NULL);
            key->cold_value->length = key->record.length;
            const struct cold_read read = {.record = key->record, .target = key->cold_value->bytes};
            buffer_append(&reads, &read, sizeof(read));
        }
    }
    const size_t count = reads.length / sizeof(struct cold_read);
    cold_read_all((void *)reads.bytes, count);
    buffer_free(&reads);
    if (job->worker != NULL) {
        cold_count(&node_cold(job->worker->node)->figures.blocking_reads, (int64_t)count);
    }
    for (uint32_t i = job->next_key; i < job->listed_end; i++) {
        drop_record(&job->keys[i]);
    }
}

void migrate_cold_drop(struct migrate_key *key) {
    drop_record(key);
    block_release(key->cold_value);
    key->cold_value = NULL;
}
