/* Disk watch: measures how long the threads of this process have been waiting for the disk.
 *
 * A hung disk returns no error, and the thread that waits for it cannot report anything. So each
 * thread publishes the start time of its current operation, and other threads read these times.
 * disk.h and files.h publish all their operations. The state is global, like that of the logger.
 *
 * A slow disk must not look like a hung one:
 *  1. Each operation is timed separately, so any completed operation counts as progress.
 *  2. A large transfer gets extra time, based on the speed of the previous large transfer. Other
 *     operations get the same extra time meanwhile, because they may be queued behind it.
 *
 * Any thread may call these functions. They never block, and they preserve errno.
 */
#ifndef TARN_IO_DISK_WATCH_H
#define TARN_IO_DISK_WATCH_H

#include <stdint.h>

/* The disk counts as hung when it has blocked requests for this long. */
#define DISK_WATCH_HUNG_MS 2500
/* An operation that blocks no request may take this many times longer. */
#define DISK_WATCH_BACKGROUND_FACTOR 4

/* Whether requests wait for the disk operations of a thread. */
enum disk_urgency {
    DISK_BACKGROUND,
    DISK_WAL_SYNC, /* only while some thread has set disk_watch_await_sync() */
    DISK_BLOCKING,
};

/* Starts and stops watching the calling thread. thread_start() does both. */
void disk_watch_attach(enum disk_urgency urgency);
void disk_watch_detach(void);

/* Bracket an operation that transfers about size_bytes to or from the device. Calls may nest. */
void disk_watch_begin(uint64_t size_bytes);
void disk_watch_end(void);

/* Declares whether the calling thread knows of requests that wait for a sync of the WAL. */
void disk_watch_await_sync(bool is_awaited);
/* Publishes how long the calling thread's asynchronous reads have made no progress. */
void disk_watch_set_queue_stall(int64_t stall_us);

/* The longest current waits, not counting the extra time for large transfers. */
struct disk_stall {
    uint64_t blocking_ms; /* of operations that block requests */
    uint64_t any_ms;      /* of all operations */
};

/* Returns the waits as of now_us, a time of clock_coarse_us(). */
struct disk_stall disk_watch_read(int64_t now_us);
/* Whether some thread is in a disk operation. */
bool disk_watch_is_busy(void);
/* Whether a current wait exceeds the limits above. */
bool disk_watch_is_hung(void);

#endif
