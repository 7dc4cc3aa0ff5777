/* The recorder: a library that a test loads before the server (LD_PRELOAD). It stands in for the
 * calls that change or sync files, carries them out, and writes down those that concern the folder
 * POWER_FOLDER. So the test knows what a loss of power may take, see power.h.
 *
 * A sync writes nothing to the real disk, which a killed process does not need. It takes a moment
 * instead, so that a reply which does not wait for it leaves before it.
 */
#define _GNU_SOURCE 1

#include "tests/power/record.h"

#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <stdarg.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/uio.h>
#include <time.h>
#include <unistd.h>

#define WATCHED_MAX 65536
#define PATH_BYTES 1024
#define PARTS_MAX 1024

static struct {
    char folder[PATH_BYTES];
    int journal;
    uint64_t sync_us;
    atomic_bool is_watched[WATCHED_MAX]; /* by descriptor */
    atomic_uint_fast64_t syncs;
    pthread_mutex_t names; /* names change in the order of the records */
} recorder = {.journal = -1, .names = PTHREAD_MUTEX_INITIALIZER};

__attribute__((constructor)) static void recorder_start(void) {
    const char *folder = getenv(POWER_FOLDER);
    const char *journal = getenv(POWER_JOURNAL);
    if (folder != NULL && journal != NULL && strlen(folder) < PATH_BYTES) {
        const char *sync_us = getenv(POWER_SYNC_US);
        recorder.sync_us = sync_us == NULL ? 0 : strtoull(sync_us, NULL, 10);
        snprintf(recorder.folder, sizeof(recorder.folder), "%s", folder);
        recorder.journal = (int)syscall(SYS_openat, AT_FDCWD, journal,
                                        O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0600);
    }
}

/* One call, so that records of several threads do not mix. */
static void record(struct power_record head, const struct iovec *parts, int count) {
    struct iovec all[PARTS_MAX + 1] = {{.iov_base = &head, .iov_len = sizeof(head)}};
    size_t left = head.length;
    int used = 1;
    for (int i = 0; i < count && left > 0; i++) {
        all[used] = parts[i];
        all[used].iov_len = parts[i].iov_len < left ? parts[i].iov_len : left;
        left -= all[used++].iov_len;
    }
    if (syscall(SYS_writev, recorder.journal, all, used) != (long)(sizeof(head) + head.length)) {
        abort(); /* Without the record, the test would blame the server. */
    }
}

static void record_path(struct power_record head, const char *path) {
    struct iovec part = {.iov_base = (void *)(uintptr_t)path, .iov_len = strlen(path) + 1};
    head.length = part.iov_len;
    record(head, &part, 1);
}

static bool is_watched(int fd) {
    struct stat status;
    return fd >= 0 && fd < WATCHED_MAX && atomic_load(&recorder.is_watched[fd]) &&
           fstat(fd, &status) == 0 && (S_ISREG(status.st_mode) || S_ISDIR(status.st_mode));
}

/* The path behind the folder, or NULL: it is elsewhere. */
static const char *inside(const char *path) {
    size_t length = strlen(recorder.folder);
    if (recorder.journal < 0 || strncmp(path, recorder.folder, length) != 0 ||
        (path[length] != '/' && path[length] != '\0')) {
        return NULL;
    }
    return path[length] == '/' ? path + length + 1 : path + length;
}

static bool read_link(const char *link, char path[PATH_BYTES]) {
    ssize_t length = readlink(link, path, PATH_BYTES - 1);
    path[length < 0 ? 0 : length] = '\0';
    return length > 0;
}

static const char *find_path(int above, const char *name, char path[PATH_BYTES]) {
    if (name[0] == '/') {
        snprintf(path, PATH_BYTES, "%s", name);
        return inside(path);
    }
    char link[64] = "/proc/self/cwd";
    if (above != AT_FDCWD) {
        snprintf(link, sizeof(link), "/proc/self/fd/%d", above);
    }
    if (!read_link(link, path)) {
        return NULL;
    }
    size_t length = strlen(path);
    snprintf(path + length, PATH_BYTES - length, "/%s", name);
    return inside(path);
}

/* ---- names ---- */

static int open_recorded(int above, const char *name, int flags, mode_t mode) {
    pthread_mutex_lock(&recorder.names);
    int fd = (int)syscall(SYS_openat, above, name, flags, mode);
    int error = errno;
    char link[64];
    char path[PATH_BYTES];
    snprintf(link, sizeof(link), "/proc/self/fd/%d", fd);
    const char *found = fd >= 0 && read_link(link, path) ? inside(path) : NULL;
    struct stat status;
    if (found != NULL && fd < WATCHED_MAX && fstat(fd, &status) == 0) {
        struct power_record head = {.kind = POWER_OPEN, .fd = fd, .value = S_ISDIR(status.st_mode)};
        record_path(head, found);
        atomic_store(&recorder.is_watched[fd], true);
        if ((flags & O_TRUNC) != 0) {
            record((struct power_record){.kind = POWER_RESIZE, .fd = fd}, NULL, 0);
        }
    }
    pthread_mutex_unlock(&recorder.names);
    errno = error;
    return fd;
}

static mode_t mode_of(int flags, va_list more) {
    return (flags & O_CREAT) != 0 || (flags & O_TMPFILE) == O_TMPFILE ? va_arg(more, mode_t) : 0;
}

int open(const char *name, int flags, ...) {
    va_list more;
    va_start(more, flags);
    mode_t mode = mode_of(flags, more);
    va_end(more);
    return open_recorded(AT_FDCWD, name, flags, mode);
}

int openat(int above, const char *name, int flags, ...) {
    va_list more;
    va_start(more, flags);
    mode_t mode = mode_of(flags, more);
    va_end(more);
    return open_recorded(above, name, flags, mode);
}

int mkostemp(char *name, int flags) {
    static atomic_uint number;
    char *last = name + strlen(name) - 6;
    int fd = -1;
    do {
        char digits[16];
        snprintf(digits, sizeof(digits), "%06u", atomic_fetch_add(&number, 1) % 1000000);
        memcpy(last, digits, 6);
        fd = open_recorded(AT_FDCWD, name, O_RDWR | O_CREAT | O_EXCL | flags, 0600);
    } while (fd < 0 && errno == EEXIST);
    return fd;
}

int close(int fd) {
    if (fd >= 0 && fd < WATCHED_MAX) {
        atomic_store(&recorder.is_watched[fd], false);
    }
    return (int)syscall(SYS_close, fd);
}

/* Carries out and records POWER_RENAME, or POWER_LINK with its flags. */
static int name_recorded(enum power_kind kind, int above, const char *from, int above_to,
                         const char *to, int flags) {
    char paths[2][PATH_BYTES];
    pthread_mutex_lock(&recorder.names);
    const char *old = find_path(above, from, paths[0]);
    const char *new = find_path(above_to, to, paths[1]);
    int result = (int)syscall(kind == POWER_LINK ? SYS_linkat : SYS_renameat, above, from, above_to,
                              to, flags);
    int error = errno;
    if (result == 0 && (old != NULL) != (new != NULL)) {
        abort(); /* Files that come from elsewhere are not known. */
    }
    if (result == 0 && old != NULL) {
        struct iovec parts[2] = {
            {.iov_base = (void *)(uintptr_t)old, .iov_len = strlen(old) + 1},
            {.iov_base = (void *)(uintptr_t) new, .iov_len = strlen(new) + 1},
        };
        size_t length = parts[0].iov_len + parts[1].iov_len;
        record((struct power_record){.kind = kind, .length = length}, parts, 2);
    }
    pthread_mutex_unlock(&recorder.names);
    errno = error;
    return result;
}

int renameat(int above, const char *from, int above_to, const char *to) {
    return name_recorded(POWER_RENAME, above, from, above_to, to, 0);
}

int linkat(int above, const char *from, int above_to, const char *to, int flags) {
    return name_recorded(POWER_LINK, above, from, above_to, to, flags);
}

int rename(const char *from, const char *to) {
    return renameat(AT_FDCWD, from, AT_FDCWD, to);
}

int unlinkat(int above, const char *name, int flags) {
    char path[PATH_BYTES];
    pthread_mutex_lock(&recorder.names);
    const char *found = find_path(above, name, path);
    int result = (int)syscall(SYS_unlinkat, above, name, flags);
    int error = errno;
    if (result == 0 && found != NULL) {
        record_path((struct power_record){.kind = POWER_REMOVE}, found);
    }
    pthread_mutex_unlock(&recorder.names);
    errno = error;
    return result;
}

int unlink(const char *name) {
    return unlinkat(AT_FDCWD, name, 0);
}

int rmdir(const char *name) {
    return unlinkat(AT_FDCWD, name, AT_REMOVEDIR);
}

int mkdirat(int above, const char *name, mode_t mode) {
    char path[PATH_BYTES];
    pthread_mutex_lock(&recorder.names);
    const char *found = find_path(above, name, path);
    int result = (int)syscall(SYS_mkdirat, above, name, mode);
    int error = errno;
    if (result == 0 && found != NULL) {
        record_path((struct power_record){.kind = POWER_MAKE_FOLDER}, found);
    }
    pthread_mutex_unlock(&recorder.names);
    errno = error;
    return result;
}

int mkdir(const char *name, mode_t mode) {
    return mkdirat(AT_FDCWD, name, mode);
}

/* Calls that the server does not use: they would need records of their own. */
static int refuse(int above, const char *name) {
    char path[PATH_BYTES];
    if (find_path(above, name, path) != NULL) {
        abort();
    }
    errno = ENOSYS;
    return -1;
}

int link(const char *from, const char *to) {
    (void)from;
    return refuse(AT_FDCWD, to);
}

int renameat2(int above, const char *from, int above_to, const char *to, unsigned flags) {
    return flags == 0 ? renameat(above, from, above_to, to) : refuse(above_to, to);
}

/* ---- content ---- */

static ssize_t record_written(int fd, const struct iovec *parts, int count, ssize_t written,
                              uint64_t offset) {
    int error = errno;
    if (written > 0) {
        struct power_record head = {
            .kind = POWER_WRITE, .fd = fd, .value = offset, .length = (uint64_t)written};
        record(head, parts, count < PARTS_MAX ? count : PARTS_MAX);
    }
    errno = error;
    return written;
}

ssize_t pwritev(int fd, const struct iovec *parts, int count, off_t offset) {
    ssize_t written = syscall(SYS_pwritev, fd, parts, count, offset, 0L);
    return is_watched(fd) ? record_written(fd, parts, count, written, (uint64_t)offset) : written;
}

ssize_t pwrite(int fd, const void *bytes, size_t length, off_t offset) {
    struct iovec part = {.iov_base = (void *)(uintptr_t)bytes, .iov_len = length};
    return pwritev(fd, &part, 1, offset);
}

/* At the descriptor's own place, which is behind the bytes afterwards. */
ssize_t writev(int fd, const struct iovec *parts, int count) {
    ssize_t written = syscall(SYS_writev, fd, parts, count);
    if (written <= 0 || !is_watched(fd)) {
        return written;
    }
    uint64_t end = (uint64_t)lseek(fd, 0, SEEK_CUR);
    return record_written(fd, parts, count, written, end - (uint64_t)written);
}

ssize_t write(int fd, const void *bytes, size_t length) {
    struct iovec part = {.iov_base = (void *)(uintptr_t)bytes, .iov_len = length};
    return writev(fd, &part, 1);
}

static int record_size(int fd, int result, enum power_kind kind, off_t size) {
    int error = errno;
    if (result == 0 && is_watched(fd)) {
        record((struct power_record){.kind = kind, .fd = fd, .value = (uint64_t)size}, NULL, 0);
    }
    errno = error;
    return result;
}

int ftruncate(int fd, off_t size) {
    return record_size(fd, (int)syscall(SYS_ftruncate, fd, size), POWER_RESIZE, size);
}

int fallocate(int fd, int mode, off_t offset, off_t length) {
    int result = (int)syscall(SYS_fallocate, fd, mode, offset, length);
    if (result == 0 && mode != 0 && is_watched(fd)) {
        abort();
    }
    return record_size(fd, result, POWER_GROW, offset + length);
}

/* ---- syncs ---- */

static int sync_recorded(int fd) {
    if (!is_watched(fd)) {
        return (int)syscall(SYS_fsync, fd);
    }
    uint64_t number = atomic_fetch_add(&recorder.syncs, 1);
    struct stat status;
    fstat(fd, &status);
    struct iovec part = {.iov_base = &status.st_mtim, .iov_len = sizeof(status.st_mtim)};
    struct power_record head = {
        .kind = POWER_SYNC_BEGIN, .fd = fd, .value = number, .length = part.iov_len};
    record(head, &part, 1);
    struct timespec pause = {
        .tv_nsec = (long)((500 + number * 7919 % 500) * recorder.sync_us % 1000000000)};
    nanosleep(&pause, NULL);
    record((struct power_record){.kind = POWER_SYNC_END, .value = number}, NULL, 0);
    return 0;
}

int fsync(int fd) {
    return sync_recorded(fd);
}

int fdatasync(int fd) {
    return sync_recorded(fd);
}

/* It promises nothing for a loss of power. */
int sync_file_range(int fd, off_t offset, off_t length, unsigned flags) {
    (void)fd;
    (void)offset;
    (void)length;
    (void)flags;
    return 0;
}

int syncfs(int fd) {
    (void)fd;
    abort(); /* The server does not use it. */
}

/* ---- the names of the same calls where files may be large ---- */

#define ALSO(name) __attribute__((alias(#name)))

ALSO(open) int open64(const char *name, int flags, ...);
ALSO(openat) int openat64(int above, const char *name, int flags, ...);
ALSO(mkostemp) int mkostemp64(char *name, int flags);
ALSO(pwritev) ssize_t pwritev64(int fd, const struct iovec *parts, int count, off_t offset);
ALSO(pwrite) ssize_t pwrite64(int fd, const void *bytes, size_t length, off_t offset);
ALSO(ftruncate) int ftruncate64(int fd, off_t size);
ALSO(fallocate) int fallocate64(int fd, int mode, off_t offset, off_t length);
