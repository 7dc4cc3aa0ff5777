/* A preloaded library that applies the faults of injector.h to one server. It identifies the server
 * by the arguments --port and --dir or by INJECTOR_CLOCK_VARIABLE, and affects no other program.
 *
 * Each wrapper calls the next definition of its function instead of the kernel, so that sanitizers
 * still see the call. */
#define _GNU_SOURCE 1

#include "tests/integration/injector.h"

#include "tests/integration/disk_calls.h"

#include <dirent.h>
#include <dlfcn.h>
#include <fcntl.h>
#include <limits.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <sys/uio.h>
#include <time.h>

/* As an offset: the descriptor's current position. */
#define CURRENT_OFFSET ((off_t)(-1))

static struct injection no_faults;
static struct injection *faults = &no_faults;
static char data_directory[PATH_MAX];

/* Maps the file that holds this program's clock offset. */
static void map_clock(const char *path) {
    const int fd = open(path, O_RDWR | O_CLOEXEC);
    struct injection *own = mmap(NULL, sizeof(*own), PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);
    if (own == MAP_FAILED) {
        perror("injector.so");
        abort();
    }
    close(fd);
    faults = own;
}

/* Maps this server's faults. glibc passes the program's arguments to constructors. */
__attribute__((constructor)) static void begin(int count, char **arguments) {
    const char *clock_path = getenv(INJECTOR_CLOCK_VARIABLE);
    if (clock_path != NULL) {
        map_clock(clock_path);
        return;
    }
    const char *descriptor = getenv(INJECTOR_VARIABLE);
    const char *directory = NULL;
    uint16_t port = 0;
    for (int i = 1; i + 1 < count; i++) {
        if (strcmp(arguments[i], "--port") == 0 && port == 0) {
            port = (uint16_t)strtol(arguments[i + 1], NULL, 10);
        } else if (strcmp(arguments[i], "--dir") == 0) {
            directory = arguments[i + 1];
        }
    }
    if (descriptor == NULL || directory == NULL || port == 0) {
        return;
    }
    struct injection *table = mmap(NULL, INJECTOR_TABLE_BYTES, PROT_READ | PROT_WRITE, MAP_SHARED,
                                   (int)strtol(descriptor, NULL, 10), 0);
    if (table == MAP_FAILED || realpath(directory, data_directory) == NULL ||
        !forbid_asynchronous_reads()) {
        perror("injector.so");
        abort();
    }
    faults = &table[port];
    for (int kind = 0; kind < INJECTION_KINDS; kind++) {
        faults->calls[kind].waiting = 0; /* The previous process may have died in a stall. */
    }
}

/* Returns whether disk faults apply to a file, which is given as for openat(). An empty name means
 * the descriptor itself. */
static bool is_affected(int fd, const char *name) {
    char path[2 * PATH_MAX];
    ssize_t length = 0;
    if (name[0] != '/') {
        char entry[32] = "/proc/self/cwd";
        if (fd != AT_FDCWD) {
            snprintf(entry, sizeof(entry), "/proc/self/fd/%d", fd);
        }
        length = readlink(entry, path, PATH_MAX - 1);
        if (length < 0) {
            return false;
        }
        path[length++] = '/';
    }
    snprintf(path + length, PATH_MAX, "%s", name);
    return strncmp(path, data_directory, strlen(data_directory)) == 0 &&
           strstr(path, faults->path_part) != NULL &&
           (faults->includes_server_log || strstr(path, "/server.log") == NULL);
}

/* Stalls or delays an operation. Returns false and sets errno if the operation must fail. */
static bool allow(enum injection_kind kind, int fd, const char *name) {
    struct cold_disk_calls *calls = &faults->calls[kind];
    const bool has_fault = calls->stall || calls->delay_us > 0 || calls->error != 0 ||
                           calls->error_once != 0 || faults->is_full;
    const int saved = errno;
    if (has_fault && is_affected(fd, name) && !admit(calls)) {
        return false;
    }
    errno = saved;
    return true;
}

/* Like allow(), for a write. On a full disk, only existing bytes can be written. */
static bool allow_write(int fd, off_t offset, size_t length) {
    if (!allow(INJECTION_WRITE, fd, "")) {
        return false;
    }
    struct stat status;
    if (!faults->is_full || !is_affected(fd, "") || fstat(fd, &status) != 0) {
        return true;
    }
    const off_t start = offset == CURRENT_OFFSET ? lseek(fd, 0, SEEK_CUR) : offset;
    if ((fcntl(fd, F_GETFL) & O_APPEND) == 0 && start + (off_t)length <= status.st_size) {
        return true;
    }
    errno = ENOSPC;
    return false;
}

/* Like allow(), for opening a file. */
static bool allow_open(int fd, const char *name, int flags) {
    const bool modifies = (flags & (O_CREAT | O_TRUNC)) != 0;
    return allow(modifies ? INJECTION_DIRECTORY : INJECTION_LOOKUP, fd, name);
}

/* Returns the total length of an I/O vector. */
static size_t vector_bytes(const struct iovec *parts, int count) {
    size_t bytes = 0;
    for (int i = 0; i < count; i++) {
        bytes += parts[i].iov_len;
    }
    return bytes;
}

/* Adjusts the output of statvfs() for a full disk, and passes its result through. */
static int hide_free_space(int result, const char *name, struct statvfs *status) {
    if (result == 0 && faults->is_full && is_affected(AT_FDCWD, name)) {
        status->f_bavail = 0;
        status->f_bfree = 0;
    }
    return result;
}

/* Shifts a reading of the wall clock, unless it is NULL, and passes the call's result through. */
static int shift_clock(int result, time_t *seconds) {
    if (result == 0 && seconds != NULL) {
        *seconds += faults->clock_offset_seconds;
    }
    return result;
}

/* Replaces a library function with an expression, in which `next` is the original function. */
#define WRAP(type, name, parameters, expression)                                                   \
    type wrap_##name parameters __asm__(#name);                                                    \
    type wrap_##name parameters {                                                                  \
        static void *_Atomic symbol;                                                               \
        if (symbol == NULL) {                                                                      \
            symbol = dlsym(RTLD_NEXT, #name);                                                      \
        }                                                                                          \
        typeof(wrap_##name) *next = __extension__(typeof(wrap_##name) *) symbol;                   \
        return (expression);                                                                       \
    }

/* Also replaces the variant for large files, which is identical on 64-bit systems. */
#define WRAP_64(type, name, parameters, expression)                                                \
    WRAP(type, name, parameters, expression) WRAP(type, name##64, parameters, expression)

WRAP(ssize_t, read, (int fd, void *bytes, size_t length),
     allow(INJECTION_READ, fd, "") ? next(fd, bytes, length) : -1)
WRAP_64(ssize_t, pread, (int fd, void *bytes, size_t length, off_t offset),
        allow(INJECTION_READ, fd, "") ? next(fd, bytes, length, offset) : -1)
WRAP_64(ssize_t, sendfile, (int target, int fd, off_t *offset, size_t length),
        allow(INJECTION_READ, fd, "") ? next(target, fd, offset, length) : -1)

WRAP(ssize_t, write, (int fd, const void *bytes, size_t length),
     allow_write(fd, CURRENT_OFFSET, length) ? next(fd, bytes, length) : -1)
WRAP(ssize_t, writev, (int fd, const struct iovec *parts, int count),
     allow_write(fd, CURRENT_OFFSET, vector_bytes(parts, count)) ? next(fd, parts, count) : -1)
WRAP_64(ssize_t, pwrite, (int fd, const void *bytes, size_t length, off_t offset),
        allow_write(fd, offset, length) ? next(fd, bytes, length, offset) : -1)
WRAP_64(ssize_t, pwritev, (int fd, const struct iovec *parts, int count, off_t offset),
        allow_write(fd, offset, vector_bytes(parts, count)) ? next(fd, parts, count, offset) : -1)
WRAP_64(int, fallocate, (int fd, int mode, off_t offset, off_t length),
        allow_write(fd, offset, (size_t)length) ? next(fd, mode, offset, length) : -1)
WRAP_64(int, posix_fallocate, (int fd, off_t offset, off_t length),
        allow_write(fd, offset, (size_t)length) ? next(fd, offset, length) : errno)
WRAP_64(int, ftruncate, (int fd, off_t length),
        allow(INJECTION_WRITE, fd, "") ? next(fd, length) : -1)

WRAP(int, fsync, (int fd), allow(INJECTION_SYNC, fd, "") ? next(fd) : -1)
WRAP(int, fdatasync, (int fd), allow(INJECTION_SYNC, fd, "") ? next(fd) : -1)
WRAP(int, sync_file_range, (int fd, off_t offset, off_t length, unsigned flags),
     allow(INJECTION_SYNC, fd, "") ? next(fd, offset, length, flags) : -1)

/* On x86-64 and arm64 Linux, the optional mode is passed like a fixed argument. */
WRAP_64(int, open, (const char *name, int flags, mode_t mode, ...),
        allow_open(AT_FDCWD, name, flags) ? next(name, flags, mode) : -1)
WRAP_64(int, openat, (int fd, const char *name, int flags, mode_t mode, ...),
        allow_open(fd, name, flags) ? next(fd, name, flags, mode) : -1)
WRAP_64(FILE *, fopen, (const char *name, const char *mode),
        allow_open(AT_FDCWD, name, mode[0] == 'r' ? 0 : O_CREAT) ? next(name, mode) : NULL)
WRAP_64(int, mkostemp, (char *name, int flags),
        allow(INJECTION_DIRECTORY, AT_FDCWD, name) ? next(name, flags) : -1)
WRAP(int, mkdirat, (int fd, const char *name, mode_t mode),
     allow(INJECTION_DIRECTORY, fd, name) ? next(fd, name, mode) : -1)
WRAP(int, rename, (const char *source, const char *name),
     allow(INJECTION_DIRECTORY, AT_FDCWD, name) ? next(source, name) : -1)
WRAP(int, renameat, (int source_fd, const char *source, int fd, const char *name),
     allow(INJECTION_DIRECTORY, fd, name) ? next(source_fd, source, fd, name) : -1)
WRAP(int, link, (const char *source, const char *name),
     allow(INJECTION_DIRECTORY, AT_FDCWD, name) ? next(source, name) : -1)
WRAP(int, linkat, (int source_fd, const char *source, int fd, const char *name, int flags),
     allow(INJECTION_DIRECTORY, fd, name) ? next(source_fd, source, fd, name, flags) : -1)
WRAP(int, unlink, (const char *name), allow(INJECTION_DIRECTORY, AT_FDCWD, name) ? next(name) : -1)
WRAP(int, unlinkat, (int fd, const char *name, int flags),
     allow(INJECTION_DIRECTORY, fd, name) ? next(fd, name, flags) : -1)

WRAP(DIR *, opendir, (const char *name),
     allow(INJECTION_LOOKUP, AT_FDCWD, name) ? next(name) : NULL)
WRAP_64(int, stat, (const char *name, struct stat *status),
        allow(INJECTION_LOOKUP, AT_FDCWD, name) ? next(name, status) : -1)
WRAP_64(int, lstat, (const char *name, struct stat *status),
        allow(INJECTION_LOOKUP, AT_FDCWD, name) ? next(name, status) : -1)
WRAP_64(int, fstatat, (int fd, const char *name, struct stat *status, int flags),
        allow(INJECTION_LOOKUP, fd, name) ? next(fd, name, status, flags) : -1)
WRAP(int, access, (const char *name, int mode),
     allow(INJECTION_LOOKUP, AT_FDCWD, name) ? next(name, mode) : -1)
WRAP(int, faccessat, (int fd, const char *name, int mode, int flags),
     allow(INJECTION_LOOKUP, fd, name) ? next(fd, name, mode, flags) : -1)
WRAP_64(int, statvfs, (const char *name, struct statvfs *status),
        allow(INJECTION_LOOKUP, AT_FDCWD, name) ? hide_free_space(next(name, status), name, status)
                                                : -1)

/* gettimeofday() keeps the real time. The server does not call it, but jemalloc derives deadlines
 * for the kernel from it, and would stop returning memory. */
WRAP(int, clock_gettime, (clockid_t id, struct timespec *now),
     shift_clock(next(id, now),
                 id == CLOCK_REALTIME || id == CLOCK_REALTIME_COARSE ? &now->tv_sec : NULL))

/* A call without a buffer only asks for the signature's size. */
WRAP(int, EVP_DigestSign,
     (void *context, void *signature, size_t *size, const void *bytes, size_t length),
     signature == NULL || admit(&faults->signatures) ? next(context, signature, size, bytes, length)
                                                     : 0)

/* The C library's time() does not call clock_gettime(). */
time_t time(time_t *timer) {
    struct timespec now = {0};
    wrap_clock_gettime(CLOCK_REALTIME, &now);
    if (timer != NULL) {
        *timer = now.tv_sec;
    }
    return now.tv_sec;
}
