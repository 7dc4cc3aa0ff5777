#include "core/store/cold/cold_space.h"

#include "base/bytes.h"
#include "base/hash/hash.h"
#include "base/io/mutex_ranks.h"
#include "base/memory.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <sys/uio.h>

#define NAME_DIGITS 16
#define NAME_END ".cold"
/* No record begins behind 2^32, so serial and offset together name one place. */
#define SERIAL_SHIFT 32
/* A long range is read in pieces of this size. */
#define READ_BYTES_MAX ((size_t)1024 * 1024)

struct cold_buffer {
    struct list file_link;
    struct list link; /* in the space's queue, or among its spare buffers */
    struct cold_file *file;
    char *bytes;
    uint64_t offset;
    /* Set when the buffer is queued. */
    size_t length;
    uint64_t file_bytes;
};

static uint64_t lower(uint64_t one, uint64_t other) {
    return one < other ? one : other;
}

static uint64_t whole_blocks(uint64_t bytes) {
    return (bytes + COLD_BLOCK_BYTES - 1) / COLD_BLOCK_BYTES * COLD_BLOCK_BYTES;
}

/* ---- buffers ---- */

/* Buffers are mapped, so that maxmemory does not count them as data. */
static size_t mapped_bytes(const struct cold_space *space) {
    const size_t page_bytes = memory_page_bytes();
    return space->plan.buffer_bytes < page_bytes ? page_bytes : space->plan.buffer_bytes;
}

static void buffer_unmap(const struct cold_space *space, struct cold_buffer *buffer) {
    memory_unmap(buffer->bytes, mapped_bytes(space));
    memory_free(buffer);
}

/* Gives the file a buffer for the bytes from its end on. */
static void buffer_open(struct cold_file *file) {
    struct cold_space *space = file->space;
    struct cold_buffer *buffer;
    mutex_lock(&space->mutex);
    if (space->spare_count > 0) {
        space->spare_count--;
        buffer = LIST_ENTRY(list_pop_front(&space->spare_buffers), struct cold_buffer, link);
    } else {
        buffer = memory_alloc_zeroed(sizeof(*buffer));
        buffer->bytes = memory_map(mapped_bytes(space));
        list_init(&buffer->link);
    }
    buffer->file = file;
    buffer->offset = file->end;
    list_push_back(&file->buffers, &buffer->file_link);
    mutex_unlock(&space->mutex);
    file->open_buffer = buffer;
}

/* Takes the buffer from its file and from the queue. */
static void buffer_end(struct cold_space *space, struct cold_buffer *buffer) {
    ASSERT_HELD(&space->mutex);
    list_remove(&buffer->file_link);
    if (list_is_linked(&buffer->link)) {
        list_remove(&buffer->link);
        atomic_fetch_sub(&space->queued_buffers, 1);
    }
    if (space->spare_count < COLD_QUEUED_BUFFERS_MAX) {
        space->spare_count++;
        list_push_front(&space->spare_buffers, &buffer->link);
    } else {
        buffer_unmap(space, buffer);
    }
}

static void wake_writer(const struct cold_space *space) {
    if (space->plan.wake_writer != NULL) {
        space->plan.wake_writer(space->plan.context);
    }
}

/* Gives the file's open buffer to the writer. */
static void buffer_queue(struct cold_file *file) {
    struct cold_space *space = file->space;
    struct cold_buffer *buffer = file->open_buffer;
    const size_t used = file->end - buffer->offset;
    file->open_buffer = NULL;
    buffer->length = whole_blocks(used);
    buffer->file_bytes = file->size_bytes;
    memset(buffer->bytes + used, 0, buffer->length - used);
    mutex_lock(&space->mutex);
    list_push_back(&space->queue, &buffer->link);
    atomic_fetch_add(&space->queued_buffers, 1);
    mutex_unlock(&space->mutex);
    wake_writer(space);
}

/* ---- the space ---- */

struct cold_space *cold_space_new(const struct cold_space_plan *plan) {
    ASSERT(plan->buffer_bytes % COLD_BLOCK_BYTES == 0);
    struct cold_space *space = memory_alloc_zeroed(sizeof(*space));
    space->plan = *plan;
    atomic_init(&space->disk_room, UINT64_MAX);
    mutex_init(&space->writing, MUTEX_COLD_WRITING);
    mutex_init(&space->mutex, MUTEX_COLD_SPACE);
    list_init(&space->queue);
    list_init(&space->spare_buffers);
    list_init(&space->released_files);
    return space;
}

void cold_space_free(struct cold_space *space) {
    while (cold_space_write(space)) {
    }
    ASSERT(cold_figure(&space->figures.files) == 0);
    for (struct list *link; (link = list_pop_front(&space->spare_buffers)) != NULL;) {
        buffer_unmap(space, LIST_ENTRY(link, struct cold_buffer, link));
    }
    mutex_destroy(&space->mutex);
    mutex_destroy(&space->writing);
    memory_free(space);
}

struct cleaning {
    const struct disk *disk;
    int error;
};

static void clean_found(void *context, const char *name) {
    struct cleaning *cleaning = context;
    if (cleaning->error == 0 && strspn(name, "0123456789") == NAME_DIGITS &&
        strcmp(name + NAME_DIGITS, NAME_END) == 0) {
        cleaning->error = cleaning->disk->remove(cleaning->disk->context, name);
    }
}

int cold_space_clean(const struct disk *disk) {
    struct cleaning cleaning = {.disk = disk};
    const int error = disk->list(disk->context, clean_found, &cleaning);
    return error != 0 ? error : cleaning.error;
}

void cold_space_leave(struct cold_space *space) {
    mutex_lock(&space->writing);
    space->has_left = true;
    (void)cold_space_clean(space->plan.disk);
    mutex_unlock(&space->writing);
}

uint64_t cold_space_limit(const struct cold_space *space) {
    return lower(cold_figure(&space->size_max), cold_figure(&space->disk_room));
}

uint64_t cold_space_share(const struct cold_space *space) {
    return cold_space_limit(space) / 3 * 2;
}

uint64_t cold_space_dead_bytes(const struct cold_space *space) {
    const uint64_t all = cold_figure(&space->figures.record_bytes);
    return all - lower(all, cold_figure(&space->figures.live_bytes));
}

/* The last tenth of the limit is for compaction, which writes before it can remove a file. */
enum cold_room cold_space_room(const struct cold_space *space) {
    if (atomic_load(&space->write_error) != 0 ||
        cold_figure(&space->figures.live_bytes) >= cold_space_share(space)) {
        return COLD_NO_ROOM;
    }
    const uint64_t file_bytes = cold_figure(&space->figures.active_bytes);
    if (file_bytes >= cold_space_limit(space) / 10 * 9) {
        return cold_space_dead_bytes(space) > file_bytes / 8 ? COLD_ROOM_COMES : COLD_NO_ROOM;
    }
    return atomic_load(&space->queued_buffers) < COLD_QUEUED_BUFFERS_MAX ? COLD_ROOM
                                                                         : COLD_ROOM_COMES;
}

bool cold_space_fits(const struct cold_space *space, size_t size_bytes) {
    return cold_figure(&space->figures.active_bytes) + size_bytes <= cold_space_limit(space);
}

void cold_space_submit(struct cold_space *space, struct cold_job *job) {
    if (space->plan.submit == NULL) {
        job->run(job);
    } else {
        space->plan.submit(space->plan.context, job);
    }
}

/* ---- the writer ---- */

/* Makes the file on the disk, and sets its room aside. Returns 0 or a negative errno. */
static int file_create(struct cold_file *file, uint64_t size_bytes) {
    const struct disk *disk = file->space->plan.disk;
    if (file->handle == NULL) {
        char name[DISK_NAME_BYTES_MAX];
        int error = 0;
        cold_file_name(file, name);
        file->handle = disk->open(disk->context, name, true, &error);
        if (file->handle == NULL) {
            return error;
        }
        file->is_direct = disk->block_bytes != 0 && disk->set_direct(file->handle, true) == 0;
    }
    return disk->allocate(file->handle, size_bytes);
}

/* Writes the first buffer of the queue. Returns 0 or a negative errno. */
static int buffer_write(struct cold_space *space, struct cold_buffer *buffer) {
    struct cold_file *file = buffer->file;
    const struct iovec part = {.iov_base = buffer->bytes, .iov_len = buffer->length};
    int error = buffer->offset == 0 ? file_create(file, buffer->file_bytes) : 0;
    error = error != 0 ? error : space->plan.disk->write(file->handle, &part, 1, buffer->offset);
    if (error != 0) {
        cold_count(&space->figures.write_errors, 1);
        return error;
    }
    cold_count(&space->figures.written_bytes, (int64_t)buffer->length);
    mutex_lock(&space->mutex);
    atomic_store(&file->written, buffer->offset + buffer->length);
    buffer_end(space, buffer);
    mutex_unlock(&space->mutex);
    return 0;
}

/* Frees a released file. If the disk refuses to remove the file, the next start does so. */
static void file_remove(struct cold_space *space, struct cold_file *file) {
    const struct disk *disk = space->plan.disk;
    mutex_lock(&space->mutex);
    for (struct list *link; (link = list_pop_front(&file->buffers)) != NULL;) {
        buffer_end(space, LIST_ENTRY(link, struct cold_buffer, file_link));
    }
    mutex_unlock(&space->mutex);
    if (file->handle != NULL) {
        char name[DISK_NAME_BYTES_MAX];
        cold_file_name(file, name);
        disk->close(file->handle);
        if (!space->has_left) { /* The next server uses the same names. */
            (void)disk->remove(disk->context, name);
        }
    }
    cold_count(&space->figures.file_bytes, -(int64_t)file->size_bytes);
    cold_count(&space->figures.files, -1);
    memory_free(file);
}

bool cold_space_write(struct cold_space *space) {
    mutex_lock(&space->writing);
    mutex_lock(&space->mutex);
    struct list *released = list_pop_front(&space->released_files);
    struct list *queued =
        space->has_left || list_is_empty(&space->queue) ? NULL : space->queue.next;
    mutex_unlock(&space->mutex);
    int error = 0;
    if (released != NULL) {
        file_remove(space, LIST_ENTRY(released, struct cold_file, link));
    } else {
        if (queued != NULL) {
            error = buffer_write(space, LIST_ENTRY(queued, struct cold_buffer, link));
        }
        atomic_store(&space->write_error, -error);
    }
    mutex_unlock(&space->writing);
    return error == 0 && (released != NULL || queued != NULL);
}

/* ---- files ---- */

/* Raises the file's size, and counts the new bytes against the space's limit. */
static void file_grow(struct cold_file *file, uint64_t size_bytes) {
    size_bytes = whole_blocks(size_bytes);
    cold_count(&file->space->figures.file_bytes, (int64_t)(size_bytes - file->size_bytes));
    cold_count(&file->space->figures.active_bytes, (int64_t)(size_bytes - file->size_bytes));
    file->size_bytes = size_bytes;
}

struct cold_file *cold_file_new(struct cold_space *space, uint64_t size_bytes) {
    struct cold_file *file = memory_alloc_zeroed(sizeof(*file));
    file->space = space;
    atomic_init(&file->references, 1);
    list_init(&file->buffers);
    mutex_lock(&space->mutex);
    file->serial = ++space->last_serial;
    mutex_unlock(&space->mutex);
    cold_count(&space->figures.files, 1);
    file_grow(file, size_bytes);
    return file;
}

struct cold_file *cold_file_hold(struct cold_file *file) {
    atomic_fetch_add_explicit(&file->references, 1, memory_order_relaxed);
    return file;
}

void cold_file_release(struct cold_file *file) {
    struct cold_space *space = file->space;
    if (atomic_fetch_sub(&file->references, 1) > 1) {
        return;
    }
    mutex_lock(&space->mutex);
    if (file->open_buffer != NULL) {
        buffer_end(space, file->open_buffer);
    }
    list_push_back(&space->released_files, &file->link);
    mutex_unlock(&space->mutex);
    wake_writer(space);
}

void cold_file_retire(struct cold_file *file) {
    cold_count(&file->space->figures.active_bytes, -(int64_t)file->size_bytes);
    cold_count(&file->space->figures.record_bytes, -(int64_t)file->end);
    cold_file_release(file);
}

void cold_file_name(const struct cold_file *file, char name[DISK_NAME_BYTES_MAX]) {
    snprintf(name, DISK_NAME_BYTES_MAX, "%0*" PRIu64 NAME_END, NAME_DIGITS, file->serial);
}

uint64_t cold_file_checksum(const struct cold_file *file, uint64_t offset, struct span value) {
    return hash_bytes(value, file->space->plan.secret ^ (file->serial << SERIAL_SHIFT | offset));
}

/* Copies the bytes into the file's buffers, and queues each buffer that becomes full. */
static void append_bytes(struct cold_file *file, struct span bytes) {
    const size_t buffer_bytes = file->space->plan.buffer_bytes;
    while (bytes.length > 0) {
        if (file->open_buffer == NULL) {
            buffer_open(file);
        }
        const size_t used = file->end - file->open_buffer->offset;
        const size_t length = lower(bytes.length, buffer_bytes - used);
        memcpy(file->open_buffer->bytes + used, bytes.bytes, length);
        bytes = span_of(bytes.bytes + length, bytes.length - length);
        file->end += length;
        if (used + length == buffer_bytes) {
            buffer_queue(file);
        }
    }
}

void cold_file_append(struct cold_file *file, struct span value) {
    char checksum[COLD_CHECKSUM_BYTES];
    const size_t record_bytes = value.length + sizeof(checksum);
    bytes_store_u64(checksum, cold_file_checksum(file, file->end, value));
    if (file->end + record_bytes > file->size_bytes) {
        file_grow(file, file->end + record_bytes);
    }
    append_bytes(file, value);
    append_bytes(file, span_of(checksum, sizeof(checksum)));
    cold_count(&file->space->figures.record_bytes, (int64_t)record_bytes);
}

void cold_file_seal(struct cold_file *file) {
    if (file->open_buffer != NULL) {
        buffer_queue(file);
    }
}

/* Copies the part of the range that is still in buffers. Returns the length of the part before it,
 * which is on the disk. */
static size_t copy_buffered(struct cold_file *file, uint64_t offset, char *target, size_t length) {
    mutex_lock(&file->space->mutex);
    const uint64_t written = atomic_load(&file->written);
    LIST_FOR_EACH(link, &file->buffers) {
        const struct cold_buffer *buffer = LIST_ENTRY(link, struct cold_buffer, file_link);
        const uint64_t from = buffer->offset > offset ? buffer->offset : offset;
        const uint64_t to = lower(buffer->offset + file->space->plan.buffer_bytes, offset + length);
        if (from < to) {
            memcpy(target + (from - offset), buffer->bytes + (from - buffer->offset), to - from);
        }
    }
    mutex_unlock(&file->space->mutex);
    return written <= offset ? 0 : lower(length, written - offset);
}

/* Reads the blocks around a written range, and copies the range. Returns 0 or a negative errno. */
static int copy_written(const struct cold_file *file, uint64_t offset, char *target,
                        size_t length) {
    struct cold_space *space = file->space;
    const size_t before = offset % COLD_BLOCK_BYTES;
    const size_t size_bytes = whole_blocks(before + length);
    char *blocks = memory_alloc_aligned(COLD_BLOCK_BYTES, size_bytes);
    const int64_t got = space->plan.disk->read(file->handle, blocks, size_bytes, offset - before);
    cold_count(&space->figures.reads, 1);
    cold_count(&space->figures.read_bytes, (int64_t)size_bytes);
    if (got == (int64_t)size_bytes) {
        memcpy(target, blocks + before, length);
    }
    memory_free(blocks);
    return got == (int64_t)size_bytes ? 0 : got < 0 ? (int)got : -ENODATA;
}

/* Works in pieces, so that a long value does not hold the space's mutex for long. */
int cold_file_copy(struct cold_file *file, uint64_t offset, char *target, size_t length) {
    int error = 0;
    for (size_t at = 0; at < length && error == 0; at += READ_BYTES_MAX) {
        size_t piece = lower(length - at, READ_BYTES_MAX);
        if (offset + at + piece > atomic_load(&file->written)) {
            piece = copy_buffered(file, offset + at, target + at, piece);
        }
        error = piece == 0 ? 0 : copy_written(file, offset + at, target + at, piece);
    }
    return error;
}
