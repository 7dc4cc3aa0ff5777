#define _GNU_SOURCE 1

#include "base/io/file_stamp.h"

#include "base/hash/hash.h"
#include "base/io/disk_guard.h"
#include "base/io/disk_watch.h"

#include <errno.h>
#include <fcntl.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <sys/uio.h>
#include <unistd.h>

/* This much of each end of a finished file is hashed. */
#define END_BYTES 512
#define CANARY UINT64_C(0x9d3c5e71a2b8f406)

/* ---- the canary: only system calls access it, because a direct access could raise SIGBUS ---- */

/* Returns a private copy of the file's first page that begins with the canary, or NULL. */
static void *canary_new(int fd) {
    uint64_t value = CANARY;
    void *page = mmap(NULL, sizeof(value), PROT_READ | PROT_WRITE, MAP_PRIVATE, fd, 0);
    if (page == MAP_FAILED) {
        return NULL;
    }
    (void)madvise(page, sizeof(value), MADV_RANDOM);
    const struct iovec source = {.iov_base = &value, .iov_len = sizeof(value)};
    const struct iovec target = {.iov_base = page, .iov_len = sizeof(value)};
    if (process_vm_writev(getpid(), &source, 1, &target, 1, 0) < 0) {
        munmap(page, sizeof(value));
        return NULL;
    }
    return page;
}

bool file_stamp_was_emptied(const struct file_stamp *stamp) {
    if (stamp->canary == NULL) {
        return false;
    }
    uint64_t value = 0;
    const struct iovec source = {.iov_base = stamp->canary, .iov_len = sizeof(value)};
    const struct iovec target = {.iov_base = &value, .iov_len = sizeof(value)};
    return process_vm_readv(getpid(), &target, 1, &source, 1, 0) < 0 ? errno == EFAULT
                                                                     : value != CANARY;
}

void file_stamp_release(struct file_stamp *stamp) {
    if (stamp->canary != NULL) {
        munmap(stamp->canary, sizeof(uint64_t));
    }
    *stamp = (struct file_stamp){.kind = FILE_STAMP_BLANK};
}

/* ---- stamps ---- */

static uint64_t changed_ns_of(const struct stat *status) {
    return (uint64_t)status->st_ctim.tv_sec * 1000000000 + (uint64_t)status->st_ctim.tv_nsec;
}

/* Stamps an open file, without a canary. */
static struct file_stamp measure(int fd, enum file_stamp_kind kind) {
    char bytes[2 * END_BYTES] = {0};
    struct stat status;
    const bool is_active = kind == FILE_STAMP_ACTIVE;
    (void)posix_fadvise(fd, 0, 0, POSIX_FADV_RANDOM);
    if (fstat(fd, &status) != 0 ||
        pread(fd, bytes, is_active ? FILE_STAMP_HEADER_BYTES : END_BYTES, 0) < 0 ||
        (!is_active && status.st_size > END_BYTES &&
         pread(fd, bytes + END_BYTES, END_BYTES, status.st_size - END_BYTES) < 0)) {
        return (struct file_stamp){.kind = FILE_STAMP_BLANK};
    }
    return (struct file_stamp){.kind = kind,
                               .inode = status.st_ino,
                               .size_bytes = (uint64_t)status.st_size,
                               .changed_ns = changed_ns_of(&status),
                               .hash = hash_bytes(span_of(bytes, sizeof(bytes)), 0)};
}

/* Stamps the file that has the name now. */
static struct file_stamp take(const struct disk *disk, const char *name, enum file_stamp_kind kind,
                              bool needs_canary) {
    struct file_stamp stamp = {.kind = FILE_STAMP_BLANK};
    if (disk_directory_fd(disk) < 0) {
        return stamp;
    }
    disk_watch_begin(0);
    const int fd = openat(disk_directory_fd(disk), name, O_RDONLY | O_NONBLOCK | O_CLOEXEC);
    if (fd >= 0) {
        (void)fcntl(fd, F_SETFL, O_NOATIME); /* An access time could wait for the journal. */
        stamp = measure(fd, kind);
        stamp.canary = needs_canary && stamp.kind == kind ? canary_new(fd) : NULL;
        close(fd);
    }
    disk_watch_end();
    return stamp;
}

struct file_stamp file_stamp_finished(const struct disk *disk, const char *name) {
    return take(disk, name, FILE_STAMP_FINISHED, false);
}

struct file_stamp file_stamp_active(const struct disk *disk, const char *name) {
    return take(disk, name, FILE_STAMP_ACTIVE, true);
}

/* Whether the file exists, and its metadata differs from the stamp. */
static bool is_touched(const struct file_stamp *stamp, const struct disk *disk, const char *name) {
    struct stat status;
    disk_watch_begin(0);
    const int result = fstatat(disk_directory_fd(disk), name, &status, 0);
    disk_watch_end();
    return result == 0 &&
           (status.st_ino != stamp->inode || (uint64_t)status.st_size != stamp->size_bytes ||
            changed_ns_of(&status) != stamp->changed_ns);
}

bool file_stamp_detect_change(struct file_stamp *stamp, const struct disk *disk, const char *name) {
    if (stamp->kind != FILE_STAMP_BLANK && is_touched(stamp, disk, name)) {
        struct file_stamp now = take(disk, name, stamp->kind, false);
        if (now.kind != FILE_STAMP_BLANK) {
            const bool is_same_file =
                now.kind == FILE_STAMP_ACTIVE
                    ? now.inode == stamp->inode && now.size_bytes >= stamp->size_bytes
                    : now.size_bytes == stamp->size_bytes;
            if (!is_same_file || now.hash != stamp->hash) {
                return true;
            }
            now.canary = stamp->canary;
            *stamp = now;
        }
    }
    return file_stamp_was_emptied(stamp);
}
