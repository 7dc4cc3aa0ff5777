#include "core/snapshot/snapshot_writer.h"

#include "core/snapshot/snapshot_sizes.h"

#include "base/bytes.h"
#include "base/io/direct_stream.h"
#include "base/io/own_file.h"
#include "base/io/write_behind.h"
#include "base/memory.h"
#include "core/store/slot_set.h"

#include <errno.h>
#include <lz4.h>
#include <stdio.h>
#include <sys/uio.h>

/* A chunk that shrinks by less than 1/SHRINK_PARTS is stored uncompressed, which is faster to write
 * and to read. Key names alone often save a sixteenth. */
#define SHRINK_PARTS 10
/* Of lz4: a twentieth larger than at 1, where values compress; three times as fast where they
 * hardly do. */
#define ACCELERATION 4
/* The index usually shrinks to less than one of this many parts. */
#define INDEX_SHRINK_PARTS 3
/* The chunks of this many slots are looked up in one pass over all chunks. */
#define GROUP_SLOTS 1024

static_assert(SLOTS % GROUP_SLOTS == 0, "all groups are complete");

/* What is known of a slot. */
struct slot_note {
    uint64_t position;
    uint64_t keys;
};

/* The chunks that may have keys of a slot. */
struct chunk_range {
    uint32_t first;
    uint32_t end; /* 0: no chunk covers the slot */
};

struct snapshot_writer {
    struct disk disk;
    struct disk_file *file;
    struct buffer *report;
    bool (*pause)(void *context);
    void *pause_context;
    bool is_paced; /* as of the last pause */
    int error;
    bool is_compressed;
    unsigned rdb_version;  /* 0: any */
    uint32_t untried;      /* chunks to store without trying lz4 */
    uint32_t untried_next; /* how many, after the next failure */
    uint64_t begin;
    uint64_t position_max; /* of slots noted */
    uint64_t header_checksum;
    uint64_t sum;
    uint64_t raw_bytes;
    bool wants_direct;            /* from the first full piece on */
    struct direct_stream *direct; /* NULL: writes are buffered */
    uint64_t written;             /* bytes that the file or `direct` has */
    struct buffer pending;        /* what follows them */
    struct write_behind write_behind;
    struct buffer scratch; /* room for what is compressed */
    struct snapshot_chunk *chunks;
    size_t chunks_count;
    size_t chunks_capacity;
    struct slot_note *slots; /* [SLOTS], from the first note until the index is built */
    struct slot_set noted;
    char name[DISK_NAME_BYTES_MAX];
};

/* ---- the file ---- */

static int fail(struct snapshot_writer *writer, int error, const char *what) {
    ASSERT(error < 0);
    ASSERT(writer->error == 0);
    writer->error = error;
    buffer_format(writer->report, "snapshot file \"%s\": %s at offset %llu: %s", writer->name, what,
                  (unsigned long long)writer->written, strerror(-error));
    return writer->error;
}

/* Writes what is pending and then these. */
static int write_out(struct snapshot_writer *writer, struct span first, struct span second) {
    struct span spans[] = {buffer_span(&writer->pending), first, second};
    struct iovec parts[3];
    size_t count = 0;
    uint64_t length = 0;
    for (size_t i = 0; i < 3; i++) {
        if (spans[i].length != 0) {
            parts[count++] =
                (struct iovec){.iov_base = (void *)spans[i].bytes, .iov_len = spans[i].length};
            length += spans[i].length;
        }
    }
    int status = 0;
    if (writer->direct != NULL) {
        status = direct_stream_write(writer->direct, parts, count);
    } else if (count > 0) {
        status = writer->disk.write(writer->file, parts, count, writer->written);
    }
    if (status != 0) {
        return fail(writer, status, "cannot write");
    }
    writer->written += length;
    buffer_clear(&writer->pending);
    status =
        write_behind_advance(&writer->write_behind, &writer->disk, writer->file, writer->written);
    return status == 0 ? 0 : fail(writer, status, "cannot sync");
}

/* Writes what is pending and then both spans, in small pieces with pauses between them. */
static int write_paced(struct snapshot_writer *writer, struct span first, struct span second) {
    buffer_append_span(&writer->pending, first);
    while (writer->pending.length + second.length >= SNAPSHOT_PACED_WRITE_BYTES) {
        const size_t length = writer->pending.length < SNAPSHOT_PACED_WRITE_BYTES
                                  ? SNAPSHOT_PACED_WRITE_BYTES - writer->pending.length
                                  : 0;
        (void)writer->pause(writer->pause_context);
        const int error = write_out(writer, span_of(second.bytes, length), span_of("", 0));
        if (error != 0) {
            return error;
        }
        second = span_of(second.bytes + length, second.length - length);
    }
    buffer_append_span(&writer->pending, second);
    return 0;
}

/* Writes both, by and by. */
static int put(struct snapshot_writer *writer, struct span first, struct span second) {
    if (writer->is_paced && !writer->wants_direct && writer->direct == NULL) {
        return write_paced(writer, first, second);
    }
    bool is_full = writer->pending.length + first.length + second.length > SNAPSHOT_WRITE_BYTES;
    if (is_full && writer->wants_direct) {
        ASSERT(writer->written == 0);
        writer->wants_direct = false;
        writer->direct = direct_stream_new(&writer->disk, writer->file);
    }
    if (is_full || writer->direct != NULL) {
        return write_out(writer, first, second);
    }
    buffer_append_span(&writer->pending, first);
    buffer_append_span(&writer->pending, second);
    return 0;
}

/* ---- lifecycle ---- */

static void writer_free(struct snapshot_writer *writer) {
    direct_stream_free(writer->direct);
    buffer_free(&writer->pending);
    buffer_free(&writer->scratch);
    memory_free(writer->chunks);
    memory_free(writer->slots);
    memory_free(writer);
}

struct snapshot_writer *snapshot_writer_new(const struct snapshot_writer_plan *plan, int *error) {
    struct snapshot_writer *writer = memory_alloc_zeroed(sizeof(*writer));
    writer->disk = plan->disk;
    writer->report = plan->report;
    writer->pause = plan->pause;
    writer->pause_context = plan->pause_context;
    writer->is_compressed = plan->is_compressed;
    writer->wants_direct = plan->is_direct;
    writer->untried_next = 1;
    writer->begin = plan->header.begin;
    writer->position_max = plan->header.begin;
    ASSERT(strlen(plan->name) < sizeof(writer->name));
    snprintf(writer->name, sizeof(writer->name), "%s", plan->name);
    *error = own_file_remove(&writer->disk, writer->name, OWN_FILE_MAGIC);
    if (*error == 0 || *error == -ENOENT) {
        writer->file = writer->disk.open(writer->disk.context, writer->name, true, error);
    }
    if (writer->file == NULL) {
        fail(writer, *error, "cannot create");
        writer_free(writer);
        return NULL;
    }
    char header[SNAPSHOT_HEADER_BYTES];
    writer->header_checksum = snapshot_header_write(header, &plan->header);
    writer->sum = writer->header_checksum;
    buffer_append(&writer->pending, header, sizeof(header));
    return writer;
}

void snapshot_writer_abandon(struct snapshot_writer *writer) {
    (void)write_behind_finish(&writer->write_behind);
    if (writer->file != NULL) {
        writer->disk.close(writer->file);
    }
    writer->disk.remove(writer->disk.context, writer->name);
    writer_free(writer);
}

uint64_t snapshot_writer_bytes(const struct snapshot_writer *writer) {
    return writer->written + writer->pending.length;
}

/* ---- chunks ---- */

/* Empties the buffer and gives it this capacity at least. Unlike buffer_reserve(), this leaves no
 * room for growth. */
static char *reserve_exactly(struct buffer *buffer, size_t size_bytes) {
    if (buffer->capacity < size_bytes) {
        buffer_free(buffer);
        buffer->capacity = memory_class_bytes(size_bytes);
        buffer->bytes = memory_alloc(buffer->capacity);
    }
    buffer_clear(buffer);
    return buffer->bytes;
}

/* Compresses into scratch. Returns false if the result would exceed room_bytes. */
static bool compress_within(struct snapshot_writer *writer, struct span raw, size_t room_bytes,
                            struct span *stored) {
    char *place = reserve_exactly(&writer->scratch, room_bytes);
    const int length =
        LZ4_compress_fast(raw.bytes, place, (int)raw.length, (int)room_bytes, ACCELERATION);
    if (length > 0) {
        *stored = span_of(place, (size_t)length);
    }
    return length > 0;
}

/* Compresses into scratch. False: that would not help. */
static bool compress(struct snapshot_writer *writer, const struct snapshot_content *content,
                     struct span *stored) {
    const struct span raw = content->raw;
    if (!writer->is_compressed || raw.length > SNAPSHOT_COMPRESSED_BYTES_MAX) {
        return false;
    }
    if (writer->untried != 0) {
        writer->untried--;
        return false;
    }
    if (content->kind == SNAPSHOT_INDEX &&
        compress_within(writer, raw, raw.length / INDEX_SHRINK_PARTS, stored)) {
        return true;
    }
    const size_t room = raw.length - raw.length / SHRINK_PARTS - (raw.length != 0);
    if (room == 0 || !compress_within(writer, raw, room, stored)) {
        writer->untried = writer->untried_next;
        if (writer->untried_next < SNAPSHOT_UNTRIED_MAX) {
            writer->untried_next *= 2;
        }
        return false;
    }
    writer->untried_next = 1;
    return true;
}

/* Remembers a chunk for the index. */
static void note_chunk(struct snapshot_writer *writer, const struct snapshot_chunk *chunk) {
    if (writer->chunks_count == writer->chunks_capacity) {
        writer->chunks_capacity = writer->chunks_capacity == 0 ? 64 : 2 * writer->chunks_capacity;
        writer->chunks =
            memory_realloc(writer->chunks, writer->chunks_capacity * sizeof(*writer->chunks));
    }
    ASSERT(writer->chunks_count < UINT32_MAX);
    writer->chunks[writer->chunks_count++] = *chunk;
}

/* Compresses and writes a chunk. The index is the last one, so it is never buffered. */
static int add(struct snapshot_writer *writer, const struct snapshot_content *content) {
    struct snapshot_chunk chunk = {
        .kind = content->kind,
        .codec = SNAPSHOT_RAW,
        .slot_first = content->slot_first,
        .slot_last = content->slot_last,
        .offset = snapshot_writer_bytes(writer),
        .raw_bytes = content->raw.length,
    };
    struct span stored = content->raw;
    if (compress(writer, content, &stored)) {
        chunk.codec = SNAPSHOT_LZ4;
    }
    chunk.stored_bytes = stored.length;
    char header[SNAPSHOT_CHUNK_HEADER_BYTES];
    snapshot_chunk_write(header, &chunk, stored);
    const struct span head = span_of(header, sizeof(header));
    int status = content->kind == SNAPSHOT_INDEX ? write_out(writer, head, stored)
                                                 : put(writer, head, stored);
    if (status == 0) {
        writer->sum = snapshot_sum(writer->sum, chunk.checksum);
        if (content->kind != SNAPSHOT_INDEX) {
            writer->raw_bytes += chunk.raw_bytes;
            note_chunk(writer, &chunk);
        }
    }
    return status;
}

int snapshot_writer_add(struct snapshot_writer *writer, const struct snapshot_content *content) {
    ASSERT(content->kind > 0 && content->kind < SNAPSHOT_INDEX);
    ASSERT(content->slot_first <= content->slot_last && content->slot_last < SLOTS);
    ASSERT(content->kind == SNAPSHOT_IMAGE || content->slot_last == 0);
    const int error = writer->error != 0 ? writer->error : add(writer, content);
    if (error == 0 && writer->pause != NULL) {
        writer->is_paced = writer->pause(writer->pause_context);
    }
    return error;
}

void snapshot_writer_slot(struct snapshot_writer *writer, uint16_t slot, uint64_t position,
                          uint64_t keys) {
    ASSERT(slot < SLOTS);
    ASSERT(!slot_set_has(&writer->noted, slot));
    ASSERT(position >= writer->begin);
    if (position > writer->position_max) {
        writer->position_max = position;
    }
    if (writer->slots == NULL) {
        writer->slots = memory_alloc(SLOTS * sizeof(*writer->slots));
    }
    slot_set_add(&writer->noted, slot);
    writer->slots[slot] = (struct slot_note){.position = position, .keys = keys};
}

/* ---- finishing ---- */

/* Finds the chunks of the GROUP_SLOTS slots that begin at `first`. */
static void find_chunk_ranges(const struct snapshot_writer *writer, uint32_t first,
                              struct chunk_range ranges[GROUP_SLOTS]) {
    memset(ranges, 0, GROUP_SLOTS * sizeof(*ranges));
    for (uint32_t i = 0; i < writer->chunks_count; i++) {
        const struct snapshot_chunk *chunk = &writer->chunks[i];
        if (chunk->kind != SNAPSHOT_IMAGE) {
            continue;
        }
        for (uint32_t slot = chunk->slot_first > first ? chunk->slot_first : first;
             slot <= chunk->slot_last && slot < first + GROUP_SLOTS; slot++) {
            struct chunk_range *range = &ranges[slot - first];
            range->first = range->end == 0 ? i : range->first;
            range->end = i + 1;
        }
    }
}

/* Appends the rows of the slots to the index; answers how many there are, and adds up their
 * keys. */
static uint64_t index_slots(const struct snapshot_writer *writer, struct buffer *index,
                            uint64_t *keys) {
    uint64_t count = 0;
    struct chunk_range ranges[GROUP_SLOTS];
    for (uint32_t i = 0; i < SLOTS; i++) {
        if (i % GROUP_SLOTS == 0) {
            find_chunk_ranges(writer, i, ranges);
        }
        if (!slot_set_has(&writer->noted, (uint16_t)i)) {
            continue;
        }
        const struct slot_note *note = &writer->slots[i];
        const struct chunk_range *range = &ranges[i % GROUP_SLOTS];
        ASSERT(note->keys == 0 || range->end != 0);
        struct snapshot_slot slot = {
            .slot = (uint16_t)i,
            .position = note->position,
            .keys = note->keys,
            .chunk_first = range->first,
            .chunk_end = range->end,
        };
        snapshot_slot_row_write(buffer_reserve(index, SNAPSHOT_SLOT_ROW_BYTES), &slot);
        buffer_commit(index, SNAPSHOT_SLOT_ROW_BYTES);
        *keys += note->keys;
        count++;
    }
    return count;
}

/* Writes the index, and adds up the keys of all slots. The index of even an empty server has half a
 * megabyte, so all other buffers are freed as early as possible. */
static int add_index(struct snapshot_writer *writer, uint64_t *keys) {
    int status = write_out(writer, span_of(NULL, 0), span_of(NULL, 0));
    if (status != 0) {
        return status;
    }
    buffer_free(&writer->pending);
    buffer_free(&writer->scratch);
    struct buffer index = BUFFER_EMPTY;
    reserve_exactly(&index, SNAPSHOT_INDEX_HEAD_BYTES +
                                writer->chunks_count * SNAPSHOT_CHUNK_ROW_BYTES +
                                (size_t)slot_set_count(&writer->noted) * SNAPSHOT_SLOT_ROW_BYTES);
    buffer_commit(&index, SNAPSHOT_INDEX_HEAD_BYTES);
    for (size_t i = 0; i < writer->chunks_count; i++) {
        snapshot_chunk_row_write(buffer_reserve(&index, SNAPSHOT_CHUNK_ROW_BYTES),
                                 &writer->chunks[i]);
        buffer_commit(&index, SNAPSHOT_CHUNK_ROW_BYTES);
    }
    uint64_t slots = index_slots(writer, &index, keys);
    memory_free(writer->slots);
    writer->slots = NULL;
    bytes_store_u64(index.bytes, writer->chunks_count);
    bytes_store_u64(index.bytes + 8, slots);
    writer->untried = 0;
    status =
        add(writer, &(struct snapshot_content){.kind = SNAPSHOT_INDEX, .raw = buffer_span(&index)});
    buffer_free(&index);
    return status;
}

/* Writes the index and the end, and syncs. */
static int complete(struct snapshot_writer *writer, const struct snapshot_finish *finish) {
    struct snapshot_end end = {
        .index_offset = snapshot_writer_bytes(writer),
        .end = finish->end,
        .end_ms = finish->end_ms,
        .raw_bytes = writer->raw_bytes,
    };
    int status = add_index(writer, &end.keys);
    if (status != 0) {
        return status;
    }
    end.size_bytes = snapshot_writer_bytes(writer) + SNAPSHOT_END_BYTES;
    end.sum = writer->sum;
    char bytes[SNAPSHOT_END_BYTES];
    snapshot_end_write(bytes, &end, writer->header_checksum);
    status = write_out(writer, span_of(bytes, sizeof(bytes)), span_of(NULL, 0));
    if (status != 0) {
        return status;
    }
    status = writer->direct == NULL ? 0 : direct_stream_finish(writer->direct);
    if (status != 0) {
        return fail(writer, status, "cannot write");
    }
    status = write_behind_finish(&writer->write_behind);
    status = status != 0 ? status : writer->disk.sync(writer->file);
    return status == 0 ? 0 : fail(writer, status, "cannot sync");
}

/* Gives the synced file its name, in place of an older snapshot. */
static int publish(struct snapshot_writer *writer, const char *name) {
    void *context = writer->disk.context;
    int status = own_file_check(&writer->disk, name, OWN_FILE_MAGIC);
    if (status == 0) {
        buffer_format(
            writer->report,
            "refusing to overwrite \"%s\", which is not a snapshot file (move it elsewhere)", name);
        writer->error = -EEXIST;
        return writer->error;
    }
    if (status < 0 && status != -ENOENT) {
        return fail(writer, status, "cannot read the existing file before replacing it");
    }
    status = writer->disk.rename(context, writer->name, name);
    if (status != 0) {
        return fail(writer, status, "cannot rename");
    }
    status = writer->disk.sync_names(context);
    /* What stood under that name is gone: this one, which is whole, must stay whatever happens. */
    return status == 0 ? 0 : fail(writer, status, "cannot sync the directory");
}

void snapshot_writer_need_rdb_version(struct snapshot_writer *writer, unsigned version) {
    writer->rdb_version = version > writer->rdb_version ? version : writer->rdb_version;
}

static int write_notes(struct snapshot_writer *writer) {
    struct buffer notes = BUFFER_EMPTY;
    snapshot_sizes_write_version(&notes, writer->rdb_version);
    int status = snapshot_writer_add(
        writer, &(struct snapshot_content){.kind = SNAPSHOT_NODE, .raw = buffer_span(&notes)});
    buffer_free(&notes);
    return status;
}

int snapshot_writer_finish(struct snapshot_writer *writer, const struct snapshot_finish *finish) {
    ASSERT(finish->end >= writer->position_max);
    int status = writer->error;
    if (status == 0 && writer->rdb_version != 0) {
        status = write_notes(writer);
    }
    status = status != 0 ? status : complete(writer, finish);
    if (status == 0) {
        writer->disk.close(writer->file);
        writer->file = NULL;
        status = publish(writer, finish->name);
    }
    if (status != 0) {
        snapshot_writer_abandon(writer);
        return status;
    }
    writer_free(writer);
    return 0;
}
