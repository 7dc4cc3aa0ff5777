#define _GNU_SOURCE 1

#include "base/io/read_queue.h"

#include "base/assertion.h"
#include "base/io/disk_watch.h"
#include "base/memory.h"

#include <errno.h>
#include <linux/aio_abi.h>
#include <sys/eventfd.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

struct read_queue {
    const struct disk *disk;
    aio_context_t context;
    int event_fd;
    struct io_event events[READ_QUEUE_DEPTH];
};

/* Takes the kernel's results without waiting. Returns their number, or -1 with errno. */
static long take_events(struct read_queue *queue) {
    struct timespec no_wait = {0};
    return syscall(SYS_io_getevents, queue->context, 0L, (long)READ_QUEUE_DEPTH, queue->events,
                   &no_wait);
}

/* A filter of system calls may allow io_setup and forbid io_getevents, so both are tried. */
struct read_queue *read_queue_new(const struct disk *disk) {
    if (disk->descriptor == NULL) {
        errno = EOPNOTSUPP;
        return NULL;
    }
    const int event_fd = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
    if (event_fd < 0) {
        return NULL;
    }
    struct read_queue *queue = memory_alloc_zeroed(sizeof(*queue));
    queue->disk = disk;
    queue->event_fd = event_fd;
    if (syscall(SYS_io_setup, (long)READ_QUEUE_DEPTH, &queue->context) != 0 ||
        take_events(queue) != 0) {
        const int error = errno;
        read_queue_free(queue);
        errno = error;
        return NULL;
    }
    return queue;
}

void read_queue_free(struct read_queue *queue) {
    if (queue == NULL) {
        return;
    }
    if (queue->context != 0) {
        (void)syscall(SYS_io_destroy, queue->context);
    }
    close(queue->event_fd);
    memory_free(queue);
}

int read_queue_fd(const struct read_queue *queue) {
    return queue->event_fd;
}

/* Without RWF_NOWAIT, a read would wait for the inode's lock, which a direct write may hold. */
size_t read_queue_start(struct read_queue *queue, struct queued_read *const *reads, size_t count) {
    struct iocb blocks[READ_QUEUE_DEPTH];
    struct iocb *pointers[READ_QUEUE_DEPTH];
    ASSERT(count <= READ_QUEUE_DEPTH);
    for (size_t i = 0; i < count; i++) {
        blocks[i] = (struct iocb){
            .aio_data = (uintptr_t)reads[i],
            .aio_rw_flags = RWF_NOWAIT,
            .aio_lio_opcode = IOCB_CMD_PREAD,
            .aio_fildes = (uint32_t)queue->disk->descriptor(reads[i]->file),
            .aio_buf = (uintptr_t)reads[i]->bytes,
            .aio_nbytes = reads[i]->length,
            .aio_offset = (int64_t)reads[i]->offset,
            .aio_flags = IOCB_FLAG_RESFD,
            .aio_resfd = (uint32_t)queue->event_fd,
        };
        pointers[i] = &blocks[i];
    }
    disk_watch_begin(0);
    const long started = syscall(SYS_io_submit, queue->context, (long)count, pointers);
    disk_watch_end();
    return started < 0 ? 0 : (size_t)started;
}

/* The descriptor is reset first, so a read that ends meanwhile makes it readable again. */
size_t read_queue_collect(struct read_queue *queue, struct queued_read *ended[READ_QUEUE_DEPTH]) {
    eventfd_t signals;
    (void)eventfd_read(queue->event_fd, &signals);
    const long count = take_events(queue);
    ASSERT(count >= 0 || errno == EINTR);
    for (long i = 0; i < count; i++) {
        ended[i] = (struct queued_read *)(uintptr_t)queue->events[i].data; // NOLINT
        ended[i]->result = queue->events[i].res;
    }
    return count < 0 ? 0 : (size_t)count;
}
