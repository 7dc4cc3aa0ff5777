#define _GNU_SOURCE 1

#include "base/io/disk.h"

#include "base/assertion.h"
#include "base/hash/hash.h"
#include "base/io/disk_guard.h"
#include "base/io/disk_watch.h"
#include "base/io/files.h"
#include "base/io/mutex_ranks.h"
#include "base/logger.h"
#include "base/memory.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <linux/magic.h>
#include <stdatomic.h>
#include <stdio.h>
#include <string.h>
#include <sys/file.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <sys/uio.h>
#include <sys/vfs.h>
#include <unistd.h>

#define BLOCK_BYTES 4096
#define FILE_MODE 0600
#define DIRECTORY_MODE 0700
#define SHARED_FILE_MODE 0644
#define SHARED_DIRECTORY_MODE 0755

struct disk_file {
    int fd;
    void *mapping; /* or NULL */
    size_t mapped_bytes;
    atomic_bool is_direct;
    atomic_uint_least64_t dirty_bytes; /* buffered since the last sync; an estimate */
};

struct folder {
    int fd;
    struct mutex lock_mutex;
    int lock_fd; /* -1: not claimed */
    bool follows_umask;
};

/* Ends the operation that disk_watch_begin() announced. Converts the result of its system call to 0
 * or a negative errno. */
static int finish(int result) {
    disk_watch_end();
    return result == 0 ? 0 : -errno;
}

/* openat() under the disk watch. */
static int open_watched(int directory, const char *name, int flags) {
    disk_watch_begin(0);
    const int fd = openat(directory, name, flags, FILE_MODE);
    disk_watch_end();
    return fd;
}

/* fstat() under the disk watch. Returns 0 or a negative errno. */
static int stat_watched(int fd, struct stat *status) {
    disk_watch_begin(0);
    return finish(fstat(fd, status));
}

/* Opens or creates a file of the directory, and marks it as in use. */
static struct disk_file *file_open(void *context, const char *name, bool create, int *error) {
    const struct folder *folder = context;
    int flags = O_RDWR | O_CLOEXEC | (create ? O_CREAT | O_EXCL : 0);
    disk_watch_begin(0);
    int fd = openat(folder->fd, name, flags, folder->follows_umask ? SHARED_FILE_MODE : FILE_MODE);
    disk_watch_end();
    /* Who only reads a file needs no right to write to it. */
    if (fd < 0 && !create && (errno == EACCES || errno == EROFS)) {
        fd = open_watched(folder->fd, name, O_RDONLY | O_CLOEXEC);
    }
    if (fd < 0) {
        *error = -errno;
        return NULL;
    }
    if (strcmp(name, DISK_LOCK_NAME) != 0) {
        flock(fd, LOCK_SH | LOCK_NB); /* For file_is_in_use(). */
    }
    struct disk_file *file = memory_alloc(sizeof(*file));
    *file = (struct disk_file){.fd = fd};
    return file;
}

/* Closes the file, and ends its mapping. */
static void file_close(struct disk_file *file) {
    disk_watch_begin(0);
    if (file->mapping != NULL) {
        munmap(file->mapping, file->mapped_bytes);
    }
    close(file->fd);
    disk_watch_end();
    memory_free(file);
}

/* Drops the first `written` bytes of the parts. */
static void parts_advance(struct iovec **parts, size_t *count, size_t written) {
    while (*count > 0 && written >= (*parts)->iov_len) {
        written -= (*parts)->iov_len;
        (*parts)++;
        (*count)--;
    }
    if (*count > 0) {
        (*parts)->iov_base = (char *)(*parts)->iov_base + written;
        (*parts)->iov_len -= written;
    }
}

static int write_some(int fd, const struct iovec *parts, size_t count, uint64_t offset) {
    struct iovec left_parts[DISK_PARTS_AT_ONCE];
    ASSERT(count <= DISK_PARTS_AT_ONCE);
    memcpy(left_parts, parts, count * sizeof(*parts));
    struct iovec *left = left_parts;
    parts_advance(&left, &count, 0);
    while (count > 0) {
        ssize_t written = pwritev(fd, left, (int)count, (off_t)offset);
        if (written < 0) {
            if (errno == EINTR) {
                continue;
            }
            return -errno;
        }
        if (written == 0) {
            return -EIO;
        }
        offset += (uint64_t)written;
        parts_advance(&left, &count, (size_t)written);
    }
    return 0;
}

/* Writes the parts in groups. Buffered bytes count as a transfer only when they are synced. */
static int file_write(struct disk_file *file, const struct iovec *parts, size_t count,
                      uint64_t offset) {
    for (size_t i = 0; i < count; i += DISK_PARTS_AT_ONCE) {
        size_t now = count - i < DISK_PARTS_AT_ONCE ? count - i : DISK_PARTS_AT_ONCE;
        uint64_t size_bytes = 0;
        for (size_t j = 0; j < now; j++) {
            size_bytes += parts[i + j].iov_len;
        }
        const bool is_direct = atomic_load_explicit(&file->is_direct, memory_order_relaxed);
        disk_watch_begin(is_direct ? size_bytes : 0);
        int status = write_some(file->fd, parts + i, now, offset);
        disk_watch_end();
        if (status != 0) {
            return status;
        }
        if (!is_direct) {
            atomic_fetch_add_explicit(&file->dirty_bytes, size_bytes, memory_order_relaxed);
        }
        offset += size_bytes;
    }
    return 0;
}

/* Reads until the length or the end of the file. Only a direct read is sure to reach the device. */
static int64_t file_read(struct disk_file *file, void *bytes, size_t length, uint64_t offset) {
    size_t got = 0;
    while (got < length) {
        disk_watch_begin(atomic_load(&file->is_direct) ? length - got : 0);
        ssize_t now = pread(file->fd, (char *)bytes + got, length - got, (off_t)(offset + got));
        disk_watch_end();
        if (now < 0 && errno == EINTR) {
            continue;
        }
        if (now < 0) {
            return -errno;
        }
        if (now == 0) {
            break;
        }
        got += (size_t)now;
    }
    return (int64_t)got;
}

/* Makes the file durable, which transfers its buffered bytes. */
static int file_sync(struct disk_file *file) {
    disk_watch_begin(atomic_exchange(&file->dirty_bytes, 0));
    return finish(fdatasync(file->fd));
}

static int file_allocate(struct disk_file *file, uint64_t size) {
    /* Not posix_fallocate(): where the file system cannot, that one writes zeros. */
    int result;
    disk_watch_begin(0);
    do {
        result = fallocate(file->fd, 0, 0, (off_t)size);
    } while (result != 0 && errno == EINTR);
    disk_watch_end();
    return result != 0 && errno != EOPNOTSUPP ? -errno : 0;
}

static int file_truncate(struct disk_file *file, uint64_t size) {
    disk_watch_begin(0);
    return finish(ftruncate(file->fd, (off_t)size));
}

static int64_t file_size(struct disk_file *file) {
    struct stat status;
    return stat_watched(file->fd, &status) == 0 ? (int64_t)status.st_size : -errno;
}

static bool file_identify(struct disk_file *file, struct disk_identity *identity) {
    struct stat status;
    if (stat_watched(file->fd, &status) != 0) {
        return false;
    }
    identity->inode = status.st_ino;
    identity->written_ms = (int64_t)status.st_mtim.tv_sec * 1000 + status.st_mtim.tv_nsec / 1000000;
    return true;
}

/* Sets the modification time, and leaves the access time unchanged. */
static int file_set_time(struct disk_file *file, int64_t written_ms) {
    const struct timespec times[] = {
        {.tv_nsec = UTIME_OMIT},
        {.tv_sec = written_ms / 1000, .tv_nsec = written_ms % 1000 * 1000000},
    };
    disk_watch_begin(0);
    return finish(futimens(file->fd, times));
}

/* Other file systems ignore O_DIRECT, or copy on write, so that room cannot be set aside. */
static int file_set_direct(struct disk_file *file, bool is_direct) {
    struct statfs system;
    int flags = fcntl(file->fd, F_GETFL);
    disk_watch_begin(0);
    if (finish(fstatfs(file->fd, &system)) != 0 || flags < 0) {
        return -errno;
    }
    if (system.f_type != EXT4_SUPER_MAGIC && system.f_type != XFS_SUPER_MAGIC) {
        return -EOPNOTSUPP;
    }
    /* A read that updates the access time can wait for the journal, even in a read queue. Only the
     * file's owner may switch that off. */
    if ((is_direct && fcntl(file->fd, F_SETFL, flags | O_DIRECT | O_NOATIME) == 0) ||
        fcntl(file->fd, F_SETFL, is_direct ? flags | O_DIRECT : flags & ~O_DIRECT) == 0) {
        atomic_store(&file->is_direct, is_direct);
        return 0;
    }
    return -errno;
}

/* The mapping is shared, so it shows later writes to the file. */
static int file_map(struct disk_file *file, size_t size, const unsigned char **mapping) {
    ASSERT(file->mapping == NULL);
    void *mapped = mmap(NULL, size, PROT_READ, MAP_SHARED, file->fd, 0);
    if (mapped == MAP_FAILED) {
        return -errno;
    }
    file->mapping = mapped;
    file->mapped_bytes = size;
    *mapping = mapped;
    return 0;
}

/* Combines the kernel's boot ID with the file's device. */
static uint64_t file_cache_id(struct disk_file *file) {
    char boot[sizeof("00000000-0000-0000-0000-000000000000")];
    struct stat status;
    const int fd = open("/proc/sys/kernel/random/boot_id", O_RDONLY | O_CLOEXEC);
    if (fd == -1) {
        return 0;
    }
    const ssize_t length = read(fd, boot, sizeof(boot));
    close(fd);
    return length <= 0 || fstat(file->fd, &status) != 0
               ? 0
               : hash_bytes(span_of(boot, (size_t)length), status.st_dev);
}

/* Linux reports the error of any page of the file, whatever the range. A range behind the mapping
 * has no page to wait for. */
static int file_check_write_back(struct disk_file *file) {
    disk_watch_begin(0);
    return finish(
        sync_file_range(file->fd, (off_t)file->mapped_bytes, 1, SYNC_FILE_RANGE_WAIT_BEFORE));
}

/* Only a hint, so a failure does not matter. */
static void file_read_ahead(struct disk_file *file, uint64_t offset, uint64_t length) {
    disk_watch_begin(0);
    (void)posix_fadvise(file->fd, (off_t)offset, (off_t)length, POSIX_FADV_WILLNEED);
    disk_watch_end();
}

static int file_descriptor(const struct disk_file *file) {
    return file->fd;
}

static int folder_rename(void *context, const char *from, const char *to) {
    const struct folder *folder = context;
    disk_watch_begin(0);
    return finish(renameat(folder->fd, from, folder->fd, to));
}

static void folder_uncache(void *context, const char *name) {
    const struct folder *folder = context;
    int fd = open_watched(folder->fd, name, O_RDONLY | O_CLOEXEC);
    if (fd >= 0) {
        disk_watch_begin(0);
        (void)posix_fadvise(fd, 0, 0, POSIX_FADV_DONTNEED);
        close(fd);
        disk_watch_end();
    }
}

static int folder_remove(void *context, const char *name) {
    const struct folder *folder = context;
    disk_watch_begin(0);
    return finish(unlinkat(folder->fd, name, 0));
}

static int folder_link(void *context, const char *name, const struct disk *target,
                       const char *target_name) {
    const struct folder *folder = context;
    const struct folder *other = target->context;
    disk_watch_begin(0);
    return finish(linkat(folder->fd, name, other->fd, target_name, AT_SYMLINK_FOLLOW));
}

static int folder_sync(void *context) {
    const struct folder *folder = context;
    return -file_sync_open_directory(folder->fd);
}

/* readdir() under the disk watch. */
static const struct dirent *next_watched(DIR *names) {
    disk_watch_begin(0);
    const struct dirent *entry = readdir(names);
    disk_watch_end();
    return entry;
}

static int folder_list(void *context, disk_found found, void *found_context) {
    const struct folder *folder = context;
    int fd = open_watched(folder->fd, ".", O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    DIR *names = fd < 0 ? NULL : fdopendir(fd);
    if (names == NULL) {
        int error = -errno;
        if (fd >= 0) {
            close(fd);
        }
        return error;
    }
    /* readdir() answers NULL at the end of the folder, and when it fails. */
    const struct dirent *entry;
    while (errno = 0, (entry = next_watched(names)) != NULL) {
        if (strcmp(entry->d_name, ".") != 0 && strcmp(entry->d_name, "..") != 0) {
            found(found_context, entry->d_name);
        }
    }
    int error = -errno;
    closedir(names);
    return error;
}

/* What flock() says where there are none: NFS without its lock service, some shared folders. */
static bool has_no_locks(int error) {
    return error == ENOLCK || error == EOPNOTSUPP || error == ENOSYS || error == EINVAL;
}

static int lock_take(const struct folder *folder) {
    int fd = open_watched(folder->fd, DISK_LOCK_NAME, O_RDWR | O_CREAT | O_CLOEXEC);
    if (fd < 0) {
        return -errno;
    }
    if (flock(fd, LOCK_EX | LOCK_NB) == 0) {
        return fd;
    }
    int error = errno;
    if (has_no_locks(error)) {
        log_warning("The file system has no locks (%s), so Tarn cannot prevent a second server "
                    "from using the same data directory. Use a local file system.",
                    strerror(error));
        return fd;
    }
    close(fd);
    return error == EWOULDBLOCK ? -EBUSY : -error;
}

static int folder_lock(void *context) {
    struct folder *folder = context;
    int status = 0;
    mutex_lock(&folder->lock_mutex);
    if (folder->lock_fd < 0) {
        int fd = lock_take(folder);
        if (fd < 0) {
            status = fd;
        } else {
            folder->lock_fd = fd;
        }
    }
    mutex_unlock(&folder->lock_mutex);
    return status;
}

/* The name of a folder that was just made, in the folder above it. */
static int made_sync(int fd) {
    int above = open_watched(fd, "..", O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (above < 0) {
        return -errno;
    }
    int error = file_sync_open_directory(above);
    close(above);
    return -error;
}

static int folder_open_inside(void *context, const char *name, bool makes, struct disk *inside);
static int folder_remove_inside(void *context, const char *name);
static void folder_end(void *context);

static void open_folder(struct disk *disk, int fd) {
    struct folder *folder = memory_alloc(sizeof(*folder));
    folder->fd = fd;
    folder->lock_fd = -1;
    folder->follows_umask = false;
    mutex_init(&folder->lock_mutex, MUTEX_FOLDER_LOCK);
    *disk = (struct disk){
        .context = folder,
        .open = file_open,
        .close = file_close,
        .write = file_write,
        .read = file_read,
        .sync = file_sync,
        .allocate = file_allocate,
        .truncate = file_truncate,
        .size = file_size,
        .identify = file_identify,
        .set_time = file_set_time,
        .rename = folder_rename,
        .remove = folder_remove,
        .uncache = folder_uncache,
        .sync_names = folder_sync,
        .list = folder_list,
        .lock = folder_lock,
        .open_inside = folder_open_inside,
        .remove_inside = folder_remove_inside,
        .end = folder_end,
        .link = folder_link,
        .block_bytes = BLOCK_BYTES,
        .set_direct = file_set_direct,
        .map = file_map,
        .check_write_back = file_check_write_back,
        .cache_id = file_cache_id,
        .read_ahead = file_read_ahead,
        .descriptor = file_descriptor,
    };
}

/* A path from the folder `above` on. */
static int open_path(struct disk *disk, int above, const char *path) {
    struct stat status;
    int fd = open_watched(above, path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (fd >= 0) {
        open_folder(disk, fd);
        return 0;
    }
    int error = errno;
    bool is_link = error == ENOENT && fstatat(above, path, &status, AT_SYMLINK_NOFOLLOW) == 0;
    return is_link ? -ENOLINK : -error;
}

static int make_path(struct disk *disk, int above, const char *path, mode_t mode) {
    disk_watch_begin(0);
    bool is_made = finish(mkdirat(above, path, mode)) == 0;
    if (!is_made && errno != EEXIST) {
        return -errno;
    }
    int error = open_path(disk, above, path);
    if (error != 0 || !is_made) {
        return error;
    }
    error = made_sync(((const struct folder *)disk->context)->fd);
    if (error != 0) {
        disk_close(disk);
        unlinkat(above, path, AT_REMOVEDIR); /* So that the next one to make it syncs its name. */
    }
    return error;
}

static int folder_open_inside(void *context, const char *name, bool makes, struct disk *inside) {
    const struct folder *folder = context;
    const mode_t mode = folder->follows_umask ? SHARED_DIRECTORY_MODE : DIRECTORY_MODE;
    return makes ? make_path(inside, folder->fd, name, mode) : open_path(inside, folder->fd, name);
}

static int folder_remove_inside(void *context, const char *name) {
    const struct folder *folder = context;
    disk_watch_begin(0);
    return finish(unlinkat(folder->fd, name, AT_REMOVEDIR));
}

static void folder_end(void *context) {
    struct folder *folder = context;
    if (folder->lock_fd >= 0) {
        close(folder->lock_fd);
    }
    close(folder->fd);
    mutex_destroy(&folder->lock_mutex);
    memory_free(folder);
}

int disk_open(struct disk *disk, const char *path) {
    return make_path(disk, AT_FDCWD, path, DIRECTORY_MODE);
}

bool disk_has(const struct disk *disk, const char *name) {
    int error = 0;
    struct disk_file *file = disk->open(disk->context, name, false, &error);
    if (file != NULL) {
        disk->close(file);
    }
    return file != NULL;
}

bool disk_is_at(const struct disk *disk, const char *path) {
    struct stat own;
    struct stat there;
    return fstat(((const struct folder *)disk->context)->fd, &own) == 0 &&
           stat(path, &there) == 0 && own.st_dev == there.st_dev && own.st_ino == there.st_ino;
}

int disk_open_inside(struct disk *disk, const struct disk *above, const char *name) {
    return above->open_inside(above->context, name, false, disk);
}

int disk_make_inside(struct disk *disk, const struct disk *above, const char *name) {
    return above->open_inside(above->context, name, true, disk);
}

int disk_remove_inside(const struct disk *above, const char *name) {
    return above->remove_inside(above->context, name);
}

void disk_close(struct disk *disk) {
    disk->end(disk->context);
    disk->context = NULL;
}

int disk_reopen(struct disk *disk, const struct disk *original) {
    const int error = disk_open_inside(disk, original, ".");
    if (error == 0) {
        memcpy(disk->prefix, original->prefix, sizeof(disk->prefix));
    }
    return error;
}

struct disk_name disk_name_with(const char *prefix, const char *usual) {
    struct disk_name name;
    const int length = snprintf(name.text, sizeof(name.text), "%s%s", prefix, usual);
    ASSERT(length >= 0 && (size_t)length < sizeof(name.text));
    return name;
}

/* ---- disk_guard.h ---- */

void disk_follow_umask(const struct disk *disk) {
    ASSERT(disk->open == file_open);
    ((struct folder *)disk->context)->follows_umask = true;
}

int disk_directory_fd(const struct disk *disk) {
    return disk->open == file_open ? ((const struct folder *)disk->context)->fd : -1;
}

/* Reads from a file that is opened with these additional flags. Returns 0 after an error. */
static size_t peek(const struct disk *disk, const char *name, int flags, struct iovec target,
                   uint64_t offset) {
    const int directory = disk_directory_fd(disk);
    const int fd = directory < 0
                       ? -1
                       : open_watched(directory, name, O_RDONLY | O_NONBLOCK | O_CLOEXEC | flags);
    if (fd < 0) {
        return 0;
    }
    disk_watch_begin(0);
    (void)fcntl(fd, F_SETFL, O_NOATIME | flags);
    (void)posix_fadvise(fd, 0, 0, POSIX_FADV_RANDOM);
    const ssize_t count = pread(fd, target.iov_base, target.iov_len, (off_t)offset);
    close(fd);
    disk_watch_end();
    return count < 0 ? 0 : (size_t)count;
}

size_t disk_peek(const struct disk *disk, const char *name, void *bytes, size_t length,
                 uint64_t offset) {
    return peek(disk, name, 0, (struct iovec){bytes, length}, offset);
}

size_t disk_peek_direct(const struct disk *disk, const char *name, void *bytes, size_t length,
                        uint64_t offset) {
    ASSERT(length <= BLOCK_BYTES);
    alignas(BLOCK_BYTES) unsigned char blocks[2 * BLOCK_BYTES];
    const size_t skipped = offset % BLOCK_BYTES;
    if (peek(disk, name, O_DIRECT, (struct iovec){blocks, sizeof(blocks)}, offset - skipped) <
        skipped + length) {
        return 0;
    }
    memcpy(bytes, blocks + skipped, length);
    return length;
}

/* fstatat() under the disk watch. Returns 0 or a negative errno. */
static int look_up(int directory, const char *path, struct stat *status) {
    disk_watch_begin(0);
    return finish(fstatat(directory, path, status, 0));
}

bool disk_is_open_to_others(const struct disk *disk, const char *name) {
    struct stat status;
    return look_up(disk_directory_fd(disk), name, &status) == 0 && S_ISREG(status.st_mode) &&
           (status.st_mode & (S_IRWXG | S_IRWXO)) != 0;
}

void disk_close_to_others(const struct disk *disk, const char *name) {
    disk_watch_begin(0);
    (void)finish(fchmodat(disk_directory_fd(disk), name, FILE_MODE, 0));
}

bool disk_lacks(const struct disk *disk, const char *name) {
    struct stat status;
    return disk->open == file_open &&
           look_up(((const struct folder *)disk->context)->fd, name, &status) == -ENOENT;
}

/* Whether the path certainly does not lead to the open file. */
static bool has_left(int fd, const char *path, int directory) {
    struct stat own;
    struct stat named;
    const int error = look_up(directory, path, &named);
    return error == -ENOENT || error == -ENOTDIR ||
           (error == 0 && stat_watched(fd, &own) == 0 &&
            (own.st_dev != named.st_dev || own.st_ino != named.st_ino));
}

bool disk_has_left(const struct disk *disk, const char *path) {
    ASSERT(disk->open == file_open);
    return has_left(((const struct folder *)disk->context)->fd, path, AT_FDCWD);
}

/* Notes that a listing has found a file. */
static void note_file(void *has_files, const char *name) {
    (void)name;
    *(bool *)has_files = true;
}

/* Replaces a deleted directory. dup3() switches all threads to the new one atomically. */
static int folder_recreate(const struct folder *folder, const char *path, bool must_be_empty) {
    struct stat old;
    struct disk fresh;
    int error = stat_watched(folder->fd, &old);
    if (error != 0 || old.st_nlink != 0) {
        return error != 0 ? error : -EXDEV;
    }
    disk_watch_begin(0);
    (void)finish(mkdir(path, old.st_mode & 07777)); /* A private directory stays private. */
    error = open_path(&fresh, AT_FDCWD, path);
    if (error != 0) {
        return error;
    }
    const int fd = ((const struct folder *)fresh.context)->fd;
    bool has_files = false;
    error = must_be_empty ? folder_list(fresh.context, note_file, &has_files) : 0;
    if (error == 0) {
        error = has_files ? -ENOTEMPTY : made_sync(fd);
    }
    if (error == 0 && dup3(fd, folder->fd, O_CLOEXEC) < 0) {
        error = -errno;
    }
    disk_close(&fresh);
    return error;
}

/* Takes the lock again if its file was deleted. */
static int folder_relock(struct folder *folder) {
    int fd = 0;
    mutex_lock(&folder->lock_mutex);
    if (folder->lock_fd >= 0 && has_left(folder->lock_fd, DISK_LOCK_NAME, folder->fd)) {
        fd = lock_take(folder);
        if (fd >= 0) {
            close(folder->lock_fd);
            folder->lock_fd = fd;
        }
    }
    mutex_unlock(&folder->lock_mutex);
    return fd < 0 ? fd : 0;
}

int disk_restore(const struct disk *disk, const char *path, bool must_be_empty) {
    const int error =
        disk_has_left(disk, path) ? folder_recreate(disk->context, path, must_be_empty) : 0;
    return error != 0 ? error : folder_relock(disk->context);
}

const char *disk_restore_error(int error) {
    switch (error) {
    case -EXDEV:
        return "the directory was moved or unmounted, and is still in use. Move it back, or mount "
               "it again";
    case -ENOENT:
    case -EACCES:
        return "the server cannot create or open the directory. Create it for the server's user";
    case -ENOTEMPTY:
        return "another directory has taken its place. Move that one away";
    case -EBUSY:
        return "another server is using the directory";
    default:
        return strerror(-error);
    }
}
