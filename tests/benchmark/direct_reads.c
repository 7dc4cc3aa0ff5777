/* Loaded into Kvrocks before all libraries: clients' reads of its table files bypass the page
 * cache. Kvrocks has no option for that, and would otherwise use all of the machine's memory.
 *
 * Like RocksDB's own direct reads, a read takes the surrounding blocks and copies its part.
 * RocksDB's background threads keep the page cache, because compaction relies on its read-ahead.
 */
#define _GNU_SOURCE 1
#undef _FORTIFY_SOURCE

#include <fcntl.h>
#include <stdarg.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <unistd.h>

enum { FILES_MAX = 65536, BLOCK_BYTES = 4096, READ_BYTES_MAX = 64 * 1024, NAME_BYTES = 16 };

/* By descriptor: a second descriptor of the same table file, with O_DIRECT; or 0. */
static atomic_int twins[FILES_MAX];

static int twin_of(int fd) {
    return fd >= 0 && fd < FILES_MAX ? twins[fd] : 0;
}

int open(const char *file, int oflag, ...) {
    va_list more;
    va_start(more, oflag);
    const mode_t mode = (oflag & (O_CREAT | O_TMPFILE)) != 0 ? va_arg(more, mode_t) : 0;
    va_end(more);
    const int fd = openat(AT_FDCWD, file, oflag, mode);
    if (fd >= 0 && fd < FILES_MAX && (oflag & O_ACCMODE) == O_RDONLY &&
        strstr(file, ".sst") != NULL) {
        twins[fd] = openat(AT_FDCWD, file, oflag | O_DIRECT, mode);
    }
    return fd;
}

int close(int fd) {
    if (twin_of(fd) != 0) {
        syscall(SYS_close, atomic_exchange(&twins[fd], 0));
    }
    return (int)syscall(SYS_close, fd);
}

static bool is_background_thread(void) {
    static thread_local char name[NAME_BYTES];
    if (name[0] == '\0') {
        prctl(PR_GET_NAME, name);
    }
    return strncmp(name, "rocksdb", strlen("rocksdb")) == 0;
}

ssize_t pread(int fd, void *buf, size_t nbytes, off_t offset) {
    const size_t before = (size_t)offset % BLOCK_BYTES;
    const size_t size = (before + nbytes + BLOCK_BYTES - 1) / BLOCK_BYTES * BLOCK_BYTES;
    if (twin_of(fd) == 0 || size > READ_BYTES_MAX || is_background_thread()) {
        return syscall(SYS_pread64, fd, buf, nbytes, offset);
    }
    alignas(BLOCK_BYTES) char blocks[READ_BYTES_MAX];
    const ssize_t got = syscall(SYS_pread64, twin_of(fd), blocks, size, offset - (off_t)before);
    if (got <= (ssize_t)before) {
        return got < 0 ? got : 0;
    }
    const size_t length = (size_t)got - before < nbytes ? (size_t)got - before : nbytes;
    memcpy(buf, blocks + before, length);
    return (ssize_t)length;
}
