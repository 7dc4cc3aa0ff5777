#include "core/execute/snapshot_load.h"

#include "core/commands/replay.h"
#include "core/snapshot/snapshot_section.h"
#include "core/store/cold/cold_arrivals.h"
#include "core/store/image/image.h"
#include "core/store/index_catalog.h"
#include "core/store/open_reads.h"

/* ---- reports ---- */

static void report_place(const struct snapshot_load *load, uint32_t index, struct buffer *report) {
    buffer_format(report, "snapshot file \"%s\", chunk at byte %llu: ", load->reader->name,
                  (unsigned long long)load->reader->chunks[index].offset);
}

/* ---- images ---- */

static bool begins_key(const struct image_record *record) {
    return !record->is_more && record->offset == 0;
}

/* Tells long reads of the record's key, because loading writes no log records. */
static void tell_reads(const struct store *store, const struct image_record *record) {
    if (open_reads_exist(store) && record->database < store->database_count) {
        open_reads_before_key(store, record->database, record->slot,
                              store_hash(store, record->key.key));
    }
}

/* The key that the record begins goes, if it is there. */
static void make_way(struct store *store, const struct image_record *record) {
    if (record->database >= store->database_count) {
        return;
    }
    struct span key = record->key.key;
    uint64_t hash = store_hash(store, key);
    struct table_cell *cell = store_find(store, record->database, record->slot, hash, key);
    if (cell != NULL) {
        store_remove(store, record->database, record->slot, hash, cell);
    }
}

/* Loads the store's records of the chunk in load->content. */
static bool load_images(struct snapshot_load *load, uint32_t index, struct buffer *report) {
    struct cold_arrivals arrivals = {.go_to_disk = load->goes_to_disk};
    struct image_reader images;
    struct image_record record = {0};
    enum image_status status;
    image_reader_init(&images, buffer_span(&load->content));
    images.libraries = store_owns(load->store, 0) ? &load->store->libraries : NULL;
    images.visit_record = image_load_transaction_record;
    images.visit_context = load->store;
    const char *at = images.rest.bytes;
    while ((status = image_read(&images, &record)) == IMAGE_DONE) {
        if (store_owns(load->store, record.slot)) {
            tell_reads(load->store, &record);
            if (load->replaces && begins_key(&record)) {
                make_way(load->store, &record);
            }
            status = image_load(load->store, &record);
            if (status != IMAGE_DONE) {
                break;
            }
            load->keys += begins_key(&record);
            cold_arrivals_note(&arrivals, load->store, &record);
        }
        at = images.rest.bytes;
    }
    if (images.catalog.length > 0 && store_owns(load->store, 0) && load->store->catalog != NULL) {
        index_catalog_load(load->store->catalog, images.catalog);
    }
    if (status == IMAGE_END) {
        return true;
    }
    report_place(load, index, report);
    if (status == IMAGE_NO_MEMORY) {
        buffer_append_string(report, "not enough memory for a value");
    } else if (status == IMAGE_DAMAGED && record.database >= load->store->database_count) {
        buffer_format(report, "found a key in database %u, but 'databases' is set to %u",
                      record.database, load->store->database_count);
    } else if (!image_report_escape(&images, report)) {
        buffer_format(report, "invalid record at byte %zu of the chunk",
                      (size_t)(at - load->content.bytes));
    }
    return false;
}

/* ---- the tail ---- */

static uint64_t image_position(const void *context, uint16_t slot) {
    const struct snapshot_slot *row = snapshot_reader_slot(context, slot);
    return row == NULL ? 0 : row->position;
}

bool snapshot_load_frame(struct snapshot_load *load, uint64_t position, struct span content,
                         struct buffer *report) {
    struct replay replay = {
        .store = load->store,
        .image_position = image_position,
        .context = load->reader,
        .images_end = load->reader == NULL ? 0 : load->reader->end.end,
        .prepare = load->prepare,
        .prepare_context = load->prepare_context,
        .applied = load->applied,
        .applied_context = load->applied_context,
    };
    bool is_done = replay_frame(&replay, position, content, report);
    load->effects += replay.effects;
    return is_done;
}

/* Reads the chunk into load->content. */
static bool read_chunk(struct snapshot_load *load, uint32_t index, struct buffer *report) {
    enum snapshot_read_status status =
        snapshot_reader_chunk(load->reader, index, &load->content, report);
    load->is_unreadable = status == SNAPSHOT_READ_FAILED;
    return status == SNAPSHOT_READ_DONE;
}

bool snapshot_load_read_tail(struct snapshot_load *load, uint32_t index, struct buffer *report) {
    if (!read_chunk(load, index, report)) {
        return false;
    }
    struct span rest = buffer_span(&load->content);
    struct snapshot_frame frame;
    enum snapshot_section_status status;
    do {
        status = snapshot_frame_read(&rest, &frame);
    } while (status == SNAPSHOT_SECTION_DONE);
    if (status != SNAPSHOT_SECTION_END) {
        report_place(load, index, report);
        buffer_append_string(report, "invalid length of a WAL record batch");
    }
    return status == SNAPSHOT_SECTION_END;
}

bool snapshot_load_images(struct snapshot_load *load, uint32_t index, struct buffer *report) {
    ASSERT(index < load->reader->chunks_count);
    ASSERT(load->reader->chunks[index].kind == SNAPSHOT_IMAGE);
    return read_chunk(load, index, report) && load_images(load, index, report);
}
