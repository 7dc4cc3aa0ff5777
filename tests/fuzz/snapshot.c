/* Snapshot files from outside: what the reader takes can be read to the last item, what it does not
 * take is reported, and neither reads beyond the file or takes much memory. So does who makes an
 * RDB file of it, which can then be read.
 *
 * The first byte of the input: bit 0 to make the checksums of header, chunks, index and end right
 * again, without which hardly a change would come past them. The others are the file.
 *
 * With bit 1, a file is made of the others, so that lengths may change as well: length of images 2,
 * images, and effects of the log behind them. */
#include "base/bytes.h"
#include "core/commands/effect_codec.h"
#include "core/execute/conversion.h"
#include "core/snapshot/rdb_file.h"
#include "core/snapshot/snapshot_reader.h"
#include "core/snapshot/snapshot_section.h"
#include "core/snapshot/snapshot_store.h"
#include "core/snapshot/snapshot_walk.h"
#include "core/store/image/cut.h"
#include "tests/fuzz/images.h"
#include "tests/unit/core/snapshot/memory_disk.h"
#include "tests/unit/core/store/store_fixture.h"

int LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t length);

#define NAME "file"
#define RDB_NAME "dump.rdb"
#define NOW_MS INT64_C(1700000000000)
/* So little that what is merged is split. */
#define MERGE_BYTES_MAX 512
/* Positions of the log, of a file that is made here. */
#define BEGIN 100
#define END 200
/* No input asks for much memory. */
#define PATCH_OFFSET_MAX ((int64_t)64 * 1024)

/* ---- checksums ---- */

/* A chunk that the row says is there, and its row. */
static void sign_chunk(char *file, uint64_t index_offset, char *row) {
    struct snapshot_chunk chunk;
    snapshot_chunk_row_read(row, &chunk);
    if (chunk.offset > index_offset || index_offset - chunk.offset < SNAPSHOT_CHUNK_HEADER_BYTES ||
        chunk.stored_bytes > index_offset - chunk.offset - SNAPSHOT_CHUNK_HEADER_BYTES) {
        return;
    }
    char *place = file + chunk.offset;
    snapshot_chunk_write(place, &chunk,
                         span_of(place + SNAPSHOT_CHUNK_HEADER_BYTES, (size_t)chunk.stored_bytes));
    snapshot_chunk_row_write(row, &chunk);
}

/* The chunks, when the index is there and raw, and it itself; their checksums are added to the
 * sum. */
static uint64_t sign_index(char *file, const struct snapshot_end *end, uint64_t sum) {
    struct snapshot_chunk chunk = {.offset = end->index_offset};
    char *place = file + end->index_offset;
    snapshot_chunk_read(place, &chunk);
    uint64_t left =
        end->size_bytes - SNAPSHOT_END_BYTES - SNAPSHOT_CHUNK_HEADER_BYTES - end->index_offset;
    if (chunk.stored_bytes != left) {
        return sum;
    }
    char *stored = place + SNAPSHOT_CHUNK_HEADER_BYTES;
    bool has_rows = left >= SNAPSHOT_INDEX_HEAD_BYTES && chunk.codec == SNAPSHOT_RAW;
    uint64_t rows = has_rows ? bytes_load_u64(stored) : 0;
    size_t at = SNAPSHOT_INDEX_HEAD_BYTES;
    for (uint64_t i = 0; i < rows && left - at >= SNAPSHOT_CHUNK_ROW_BYTES; i++) {
        struct snapshot_chunk in_row;
        sign_chunk(file, end->index_offset, stored + at);
        snapshot_chunk_row_read(stored + at, &in_row);
        sum = snapshot_sum(sum, in_row.checksum);
        at += SNAPSHOT_CHUNK_ROW_BYTES;
    }
    snapshot_chunk_write(place, &chunk, span_of(stored, (size_t)left));
    return snapshot_sum(sum, chunk.checksum);
}

static void sign(char *file, size_t length) {
    if (length < SNAPSHOT_HEADER_BYTES + SNAPSHOT_CHUNK_HEADER_BYTES + SNAPSHOT_END_BYTES) {
        return;
    }
    const size_t checksum_at = SNAPSHOT_HEADER_BYTES - sizeof(uint64_t);
    uint64_t header_checksum = checksum_bytes(span_of(file, checksum_at));
    bytes_store_u64(file + checksum_at, header_checksum);
    char *place = file + length - SNAPSHOT_END_BYTES;
    struct snapshot_end end = {
        .size_bytes = length,
        .index_offset = bytes_load_u64(place + 16),
        .end = bytes_load_u64(place + 24),
        .end_ms = (int64_t)bytes_load_u64(place + 32),
        .keys = bytes_load_u64(place + 40),
        .raw_bytes = bytes_load_u64(place + 48),
    };
    uint64_t index_max = length - SNAPSHOT_END_BYTES - SNAPSHOT_CHUNK_HEADER_BYTES;
    if (end.index_offset >= SNAPSHOT_HEADER_BYTES && end.index_offset <= index_max) {
        end.sum = sign_index(file, &end, header_checksum);
    }
    snapshot_end_write(place, &end, header_checksum);
}

/* ---- a file of images and effects ---- */

static uint64_t cut_position(void *context) {
    (void)context;
    return BEGIN;
}

struct writing {
    struct snapshot_writer *writer;
    struct buffer room;
};

static void cut_chunk(void *context, struct image_chunk *chunk) {
    struct writing *writing = context;
    int error = snapshot_write_chunk(writing->writer, chunk, &writing->room);
    ASSERT(error == 0);
    image_chunk_free(chunk);
}

static void cut_slot_done(void *context, uint16_t slot, uint64_t position, uint64_t keys) {
    struct writing *writing = context;
    if (keys > 0) {
        snapshot_writer_slot(writing->writer, slot, position, keys);
    }
}

static void write_images(struct writing *writing, struct span images) {
    struct store_fixture fixture;
    store_fixture_open(&fixture);
    fixture.options.hash_max_listpack_entries = 4;
    images_load(fixture.store, images, true);
    struct cut *cut = cut_new(&(struct cut_plan){
        .store = fixture.store,
        .target = {.context = writing,
                   .position = cut_position,
                   .chunk = cut_chunk,
                   .slot_done = cut_slot_done},
        .slot_count = SLOTS,
        .step_bytes = CUT_STEP_BYTES,
    });
    struct cut_work work = {0};
    while (!cut_step(cut, &work)) {
    }
    cut_free(cut);
    store_fixture_close(&fixture);
}

/* Keys are put into their slots. Bytes that are no effect are left out. */
static void write_effects(struct writing *writing, struct span effects) {
    struct buffer content = BUFFER_EMPTY;
    struct buffer section = BUFFER_EMPTY;
    struct effect_record record;
    while (effect_read(&effects, &record) == EFFECT_READ_DONE) {
        if (record.slot != EFFECT_NODE_SLOT && record.effect.kind != EFFECT_SLOT_DIGEST &&
            record.key.bytes != NULL) {
            record.slot = slot_of_key(record.key);
        }
        if (record.effect.kind != EFFECT_STRING_PATCH || record.effect.number < PATCH_OFFSET_MAX) {
            effect_write(&content, &record);
        }
    }
    snapshot_frame_write(
        &section, &(struct snapshot_frame){.position = BEGIN, .content = buffer_span(&content)});
    snapshot_writer_add(writing->writer, &(struct snapshot_content){.kind = SNAPSHOT_TAIL,
                                                                    .raw = buffer_span(&section)});
    buffer_free(&content);
    buffer_free(&section);
}

static void write_file(const struct disk *disk, struct span input) {
    struct buffer report = BUFFER_EMPTY;
    int error = 0;
    struct writing writing = {.writer = snapshot_writer_new(
                                  &(struct snapshot_writer_plan){
                                      .disk = *disk,
                                      .name = "temporary",
                                      .header = {.begin = BEGIN, .databases = FIXTURE_DATABASES},
                                      .report = &report,
                                  },
                                  &error)};
    size_t length = input.length < 2 ? 0 : bytes_load_u16(input.bytes);
    struct span rest = input.length < 2 ? input : span_of(input.bytes + 2, input.length - 2);
    length = length < rest.length ? length : rest.length;
    write_images(&writing, span_of(rest.bytes, length));
    write_effects(&writing, span_of(rest.bytes + length, rest.length - length));
    error =
        snapshot_writer_finish(writing.writer, &(struct snapshot_finish){.name = NAME, .end = END});
    ASSERT(error == 0 && report.length == 0);
    buffer_free(&writing.room);
}

/* ---- content ---- */

static void see_key(void *context, const struct snapshot_key *key) {
    uint64_t *keys = context;
    ASSERT(slot_of_key(entry_key(key->entry)) == key->slot);
    (*keys)++;
}

static bool see_frame(void *context, const struct snapshot_frame *frame) {
    (void)context;
    struct span content = frame->content;
    struct effect_record record;
    enum effect_read_status status;
    while ((status = effect_read(&content, &record)) == EFFECT_READ_DONE) {
    }
    return status == EFFECT_READ_END;
}

static void walk(const struct snapshot_reader *reader, struct buffer *report) {
    uint64_t keys = 0;
    struct snapshot_visitor visitor = {.context = &keys, .key = see_key, .frame = see_frame};
    buffer_clear(report);
    enum snapshot_read_status status = snapshot_walk(reader, &visitor, report);
    ASSERT((status == SNAPSHOT_READ_DONE) == (report->length == 0));
    ASSERT(status != SNAPSHOT_READ_DONE || keys == reader->end.keys);
}

static bool see_rdb_key(void *context, const struct rdb_key *key) {
    (void)context;
    return key->payload.length > 0;
}

static void convert(const struct disk *disk, struct buffer *report) {
    struct store_options options;
    store_options_init(&options);
    const struct conversion_plan plan = {
        .source = disk,
        .source_name = NAME,
        .target = disk,
        .target_name = RDB_NAME,
        .options = &options,
        .now_ms = NOW_MS,
        .redis_version = "7.2.4",
        .merge_bytes_max = MERGE_BYTES_MAX,
    };
    uint64_t position;
    uint64_t keys;
    buffer_clear(report);
    enum import_status status = conversion_to_rdb(&plan, &position, &keys, report);
    ASSERT((status == IMPORT_DONE) == (report->length == 0));
    if (status == IMPORT_DONE) {
        const struct rdb_file_source source = {
            .disk = disk, .name = RDB_NAME, .observer = {.key = see_rdb_key}};
        enum rdb_read_status read = rdb_file_read(&source, NULL, report);
        ASSERT(read == RDB_READ_DONE);
    }
    store_options_clear(&options);
}

static void read_chunk(const struct snapshot_reader *reader, uint32_t index, struct buffer *content,
                       struct buffer *report) {
    buffer_clear(report);
    if (snapshot_reader_chunk(reader, index, content, report) != SNAPSHOT_READ_DONE) {
        ASSERT(content->length == 0);
        ASSERT(report->length != 0);
        return;
    }
    ASSERT(content->length == reader->chunks[index].raw_bytes);
}

int LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t length) {
    if (length == 0) {
        return 0;
    }
    struct memory_disk disk;
    memory_disk_init(&disk);
    if ((bytes[0] & 2) != 0) {
        write_file(&disk.disk, span_of(bytes + 1, length - 1));
    } else {
        memory_disk_name(&disk.files[0], NAME);
        buffer_append(&disk.files[0].content, bytes + 1, length - 1);
    }
    if ((bytes[0] & 3) == 1) {
        sign(disk.files[0].content.bytes, length - 1);
    }
    struct buffer report = BUFFER_EMPTY;
    struct buffer content = BUFFER_EMPTY;
    struct snapshot_reader *reader;
    enum snapshot_read_status status = snapshot_reader_open(&disk.disk, NAME, &reader, &report);
    ASSERT((status == SNAPSHOT_READ_DONE) == (reader != NULL));
    ASSERT((status == SNAPSHOT_READ_DONE) == (report.length == 0));
    if (reader != NULL) {
        for (uint32_t i = 0; i < reader->chunks_count; i++) {
            read_chunk(reader, i, &content, &report);
        }
        for (uint32_t i = 0; i < reader->slots_count; i++) {
            const struct snapshot_slot *slot = &reader->slots[i];
            ASSERT(snapshot_reader_slot(reader, slot->slot) == slot);
            ASSERT(slot->chunk_end <= reader->chunks_count || slot->keys == 0);
        }
        walk(reader, &report);
        snapshot_reader_close(reader);
        convert(&disk.disk, &report);
    }
    buffer_free(&content);
    buffer_free(&report);
    memory_disk_free(&disk);
    return 0;
}
