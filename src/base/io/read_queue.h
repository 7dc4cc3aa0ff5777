/* Read queue: direct reads that the kernel carries out while the calling thread goes on. The queue
 * uses Linux AIO, which default containers allow.
 *
 * The kernel may refuse any read, and does so if starting the read would block. The caller then has
 * another thread use disk.read().
 *
 * One thread at a time.
 */
#ifndef TARN_IO_READ_QUEUE_H
#define TARN_IO_READ_QUEUE_H

#include "base/io/disk.h"

/* Reads that one queue can have under way. */
#define READ_QUEUE_DEPTH 128

struct read_queue;

/* The kernel has the struct and the bytes from the read's start to its end. */
struct queued_read {
    struct disk_file *file; /* a direct one */
    void *bytes;            /* address, length and offset are multiples of disk.block_bytes */
    size_t length;
    uint64_t offset;
    int64_t result; /* bytes read, or a negative errno */
};

/* NULL with errno: the disk or the system has no such reads, or fs.aio-max-nr is used up. */
struct read_queue *read_queue_new(const struct disk *disk);
/* Waits for the reads that are under way. NULL is allowed. */
void read_queue_free(struct read_queue *queue);

/* A descriptor for an event loop, which is readable while read_queue_collect() has results. */
int read_queue_fd(const struct read_queue *queue);
/* Starts the reads with one system call. Returns how many have started, from the first one on. */
size_t read_queue_start(struct read_queue *queue, struct queued_read *const *reads, size_t count);
/* Lists the reads that have ended, and returns their number. Never waits. */
size_t read_queue_collect(struct read_queue *queue, struct queued_read *ended[READ_QUEUE_DEPTH]);

#endif
