/* To an RDB file: the records of the images go there as they come; what the tail changes is merged
 * behind them. */
#include "core/execute/merge.h"
#include "core/execute/rdb_records.h"
#include "core/snapshot/rdb_file.h"
#include "core/snapshot/snapshot_sizes.h"

#include "base/memory.h"
#include "base/paging.h"
#include "core/store/index_catalog.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

struct conversion {
    struct snapshot_reader *reader;
    struct buffer *report;
    struct rdb_output output;
    struct rdb_records records;
    struct merge *merge;
    uint64_t keys;        /* of the images, so far */
    unsigned rdb_version; /* that the images need */
    struct libraries libraries;
    struct index_catalog *catalog;
};

static void name_temporary(const struct conversion_plan *plan, const char *suffix, char *name) {
    if (plan->temporary_name != NULL) {
        snprintf(name, DISK_NAME_BYTES_MAX, "%s%s", plan->temporary_name, suffix);
    } else {
        snprintf(name, DISK_NAME_BYTES_MAX, "temp-%d.rdb%s", (int)getpid(), suffix);
    }
}

void conversion_scratch_name(const struct conversion_plan *plan, char *name) {
    name_temporary(plan, CONVERSION_SCRATCH_SUFFIX, name);
}

/* ---- images ---- */

static bool damaged(const struct conversion *conversion, uint32_t index) {
    buffer_format(conversion->report, "snapshot file \"%s\", chunk at byte %llu: invalid record",
                  conversion->reader->name,
                  (unsigned long long)conversion->reader->chunks[index].offset);
    return false;
}

static bool begins_key(const struct image_record *record) {
    return !record->is_more && record->offset == 0;
}

static bool write_images(struct conversion *conversion, uint32_t index, struct span content) {
    struct image_reader images;
    struct image_record record;
    enum image_status status;
    image_reader_init(&images, content);
    images.libraries = &conversion->libraries;
    for (const char *at = content.bytes; (status = image_read(&images, &record)) == IMAGE_DONE;
         at = images.rest.bytes) {
        if (record.database >= conversion->reader->header.databases) {
            return damaged(conversion, index);
        }
        conversion->keys += begins_key(&record);
        if (merge_wants(conversion->merge, &record)) {
            merge_add(conversion->merge, &record, span_of(at, (size_t)(images.rest.bytes - at)));
            continue;
        }
        enum rdb_records_status written = rdb_records_write(&conversion->records, &record);
        if (written != RDB_RECORDS_DONE) {
            return written == RDB_RECORDS_DAMAGED && damaged(conversion, index);
        }
    }
    if (images.catalog.length > 0) {
        index_catalog_load(conversion->catalog, images.catalog);
    }
    return status == IMAGE_END || damaged(conversion, index);
}

/* Chunks of several workers, each with slots of its own, stand in between each other: a slot's are
 * to come in a row. */
struct chunk_place {
    uint16_t slot_first;
    uint32_t index;
};

static int compare_places(const void *a, const void *b) {
    const struct chunk_place *one = a;
    const struct chunk_place *other = b;
    if (one->slot_first != other->slot_first) {
        return one->slot_first < other->slot_first ? -1 : 1;
    }
    return one->index < other->index ? -1 : 1;
}

static struct chunk_place *order_chunks(const struct snapshot_reader *reader, uint32_t *count) {
    struct chunk_place *places = memory_alloc((reader->chunks_count + 1) * sizeof(*places));
    *count = 0;
    for (uint32_t i = 0; i < reader->chunks_count; i++) {
        if (reader->chunks[i].kind == SNAPSHOT_IMAGE) {
            places[(*count)++] =
                (struct chunk_place){.slot_first = reader->chunks[i].slot_first, .index = i};
        }
    }
    qsort(places, *count, sizeof(*places), compare_places);
    return places;
}

static bool write_all_images(struct conversion *conversion) {
    const struct snapshot_reader *reader = conversion->reader;
    uint32_t count;
    struct chunk_place *places = order_chunks(reader, &count);
    struct buffer content = BUFFER_EMPTY;
    bool is_done = true;
    for (uint32_t i = 0; is_done && i < count; i++) {
        is_done = rdb_output_goes_on(&conversion->output) &&
                  snapshot_reader_chunk(reader, places[i].index, &content, conversion->report) ==
                      SNAPSHOT_READ_DONE &&
                  write_images(conversion, places[i].index, buffer_span(&content));
    }
    buffer_free(&content);
    memory_free(places);
    return is_done && rdb_records_finish(&conversion->records) == RDB_RECORDS_DONE;
}

/* ---- all of it ---- */

/* Writes the keys of all slot snapshots, with the changes of the embedded WAL. */
static bool write_snapshot(struct conversion *conversion) {
    conversion->merge = merge_new(&(struct merge_plan){
        .reader = conversion->reader,
        .output = &conversion->output,
        .libraries = &conversion->libraries,
        .catalog = conversion->catalog,
        .report = conversion->report,
    });
    if (conversion->merge == NULL) {
        return false;
    }
    snapshot_reader_free_slots(conversion->reader); /* The merge has copied their offsets. */
    unsigned version = merge_rdb_version(conversion->merge);
    version = conversion->rdb_version > version ? conversion->rdb_version : version;
    if (version > RDB_VERSION_7_0) {
        rdb_writer_raise_version(conversion->output.writer, version);
    }
    rdb_records_open(&conversion->records, &conversion->output);
    bool is_done = write_all_images(conversion);
    rdb_records_close(&conversion->records);
    if (is_done && conversion->keys != conversion->reader->end.keys) {
        buffer_format(conversion->report, "snapshot file \"%s\": expected %llu keys, found %llu",
                      conversion->reader->name, (unsigned long long)conversion->reader->end.keys,
                      (unsigned long long)conversion->keys);
        is_done = false;
    }
    is_done = is_done && merge_finish(conversion->merge);
    merge_free(conversion->merge);
    return is_done;
}

static void write_libraries(struct conversion *conversion) {
    LIST_FOR_EACH(link, &conversion->libraries.list) {
        rdb_writer_library(conversion->output.writer, LIST_ENTRY(link, struct library, link));
    }
    libraries_clear(&conversion->libraries);
}

/* The definitions follow the keys, because the embedded WAL may change them. */
static void write_catalog(const struct conversion *conversion) {
    struct buffer serialized = BUFFER_EMPTY;
    index_catalog_write(conversion->catalog, &serialized);
    if (serialized.length > 0 && !conversion->output.plan->without_indexes) {
        rdb_writer_field(conversion->output.writer, CATALOG_RDB_FIELD, buffer_span(&serialized));
    }
    buffer_free(&serialized);
}

/* *error: it is a disk's that the keys are not all written. */
static bool write_keys(const struct conversion_plan *plan, struct snapshot_reader *reader,
                       struct rdb_writer *writer, int *error, uint64_t *keys,
                       struct buffer *report) {
    struct conversion conversion = {
        .reader = reader, .report = report, .output = {.plan = plan, .writer = writer}};
    conversion.output.clock = store_new(
        &(struct store_plan){.options = plan->options, .slot_count = 1, .database_count = 1});
    store_tick(conversion.output.clock, plan->now_ms);
    conversion.rdb_version = snapshot_sizes_read(reader, &conversion.output.sizes);
    libraries_init(&conversion.libraries);
    conversion.catalog = index_catalog_new();
    bool is_done = write_snapshot(&conversion);
    write_libraries(&conversion);
    write_catalog(&conversion);
    index_catalog_free(conversion.catalog);
    buffer_free(&conversion.output.sizes);
    *error = conversion.output.lacks_room ? -ENOSPC : conversion.output.error;
    store_free(conversion.output.clock);
    *keys = conversion.output.keys;
    return is_done;
}

/* Of no snapshot: a file without keys. */
static enum import_status write_rdb(const struct conversion_plan *plan,
                                    struct snapshot_reader *reader, uint64_t *keys,
                                    struct buffer *report) {
    char temporary[DISK_NAME_BYTES_MAX];
    struct rdb_file file;
    name_temporary(plan, "", temporary);
    int error = rdb_file_open(&file, plan->target, temporary);
    bool is_whole = true;
    if (error == 0) {
        file.write_behind.drops_cache = plan->drops_cache;
        struct rdb_writer *writer =
            rdb_writer_new(&(struct rdb_writer_plan){.target = rdb_file_target(&file),
                                                     .compresses = plan->compresses,
                                                     .has_checksum = !plan->without_checksum,
                                                     .is_for_valkey = plan->is_for_valkey});
        rdb_writer_head(
            writer, &(struct rdb_head){.redis_version = plan->redis_version,
                                       .time_ms = plan->now_ms,
                                       .used_memory = reader == NULL ? 0 : reader->end.raw_bytes});
        is_whole = reader == NULL || write_keys(plan, reader, writer, &error, keys, report);
        int last_error = rdb_writer_finish(writer);
        error = error != 0 ? error : last_error;
        rdb_writer_free(writer);
        if (error != 0 || !is_whole) {
            rdb_file_abandon(&file);
        } else {
            error = rdb_file_finish(&file, plan->target_name);
        }
    }
    if (plan->write_error != NULL) {
        *plan->write_error = error;
    }
    if (error != 0) {
        buffer_format(report, "RDB file \"%s\": cannot write: %s", plan->target_name,
                      strerror(-error));
        return IMPORT_FAILED;
    }
    if (!is_whole && plan->gives_up != NULL && atomic_load(plan->gives_up)) {
        buffer_append_string(report, "the operation was canceled");
    }
    return is_whole ? IMPORT_DONE : IMPORT_DAMAGED;
}

static enum import_status status_of_reader(enum snapshot_read_status status) {
    switch (status) {
    case SNAPSHOT_READ_DONE:
        return IMPORT_DONE;
    case SNAPSHOT_READ_FAILED:
        return IMPORT_FAILED;
    default:
        return IMPORT_DAMAGED;
    }
}

enum import_status conversion_to_rdb(const struct conversion_plan *plan, uint64_t *position,
                                     uint64_t *keys, struct buffer *report) {
    struct snapshot_reader *reader;
    enum import_status status =
        status_of_reader(snapshot_reader_open(plan->source, plan->source_name, &reader, report));
    *keys = 0;
    if (status != IMPORT_DONE) {
        return status;
    }
    *position = reader->end.end;
    struct paging paging = {.directory = plan->paging_directory,
                            .budget_bytes = CONVERSION_BUDGET_BYTES,
                            .spare_bytes = plan->paging_spare_bytes,
                            .trims = true};
    if (paging.directory != NULL) {
        paging_begin(&paging);
    }
    status = write_rdb(plan, reader, keys, report);
    paging_end(&paging);
    snapshot_reader_close(reader);
    return status;
}

enum import_status conversion_to_empty_rdb(const struct conversion_plan *plan,
                                           struct buffer *report) {
    uint64_t keys = 0;
    return write_rdb(plan, NULL, &keys, report);
}
