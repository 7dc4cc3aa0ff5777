#define _GNU_SOURCE 1

#include "base/io/files.h"

#include "base/io/disk_watch.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

#define READ_BYTES_MIN ((size_t)2 * 1024)
#define READ_BYTES_MAX ((size_t)64 * 1024)

/* Appends the rest of the file. The reads start small, because the buffer of a worker that reads a
 * small file counts toward maxmemory. */
static enum file_status read_to_end(int fd, size_t length_max, struct buffer *content) {
    size_t length_before = content->length;
    for (;;) {
        const size_t bytes =
            content->length - length_before < READ_BYTES_MAX ? READ_BYTES_MIN : READ_BYTES_MAX;
        char *room = buffer_reserve(content, bytes);
        disk_watch_begin(0);
        ssize_t count = read(fd, room, bytes);
        disk_watch_end();
        if (count == -1 && errno == EINTR) {
            continue;
        }
        if (count == -1) {
            content->length = length_before;
            return FILE_FAILED;
        }
        if (count == 0) {
            return FILE_DONE;
        }
        if (content->length - length_before + (size_t)count > length_max) {
            content->length = length_before;
            return FILE_TOO_LARGE;
        }
        buffer_commit(content, (size_t)count);
    }
}

enum file_status file_read_descriptor(int fd, size_t length_max, struct buffer *content) {
    return read_to_end(fd, length_max, content);
}

enum file_status file_read_whole(const char *path, size_t length_max, struct buffer *content) {
    disk_watch_begin(0);
    int fd = open(path, O_RDONLY | O_CLOEXEC);
    disk_watch_end();
    if (fd == -1) {
        return FILE_FAILED;
    }
    enum file_status status = read_to_end(fd, length_max, content);
    int error = errno;
    close(fd);
    errno = error;
    return status;
}

/* Only for reading: whoever prints hears that it has failed. */
void files_keep_standard_numbers(void) {
    int fd;
    do {
        fd = open("/dev/null", O_RDONLY);
    } while (fd != -1 && fd <= STDERR_FILENO);
    if (fd != -1) {
        close(fd);
    }
}

static int write_whole(int fd, struct span content) {
    while (content.length > 0) {
        ssize_t count = write(fd, content.bytes, content.length);
        if (count == -1 && errno == EINTR) {
            continue;
        }
        if (count == -1) {
            return errno;
        }
        content = span_of(content.bytes + count, content.length - (size_t)count);
    }
    return 0;
}

/* Gives a file the group of the old one, and its owner where this process may. Answers the mode
 * that it may have: another group does not get the permissions of the old one. */
static mode_t keep_owners(int fd, const struct stat *old, mode_t mode) {
    struct stat new;
    bool has_group = fstat(fd, &new) == 0 &&
                     (new.st_gid == old->st_gid || fchown(fd, (uid_t)-1, old->st_gid) == 0);
    if (new.st_uid != old->st_uid && fchown(fd, old->st_uid, (gid_t)-1) != 0) {
        /* Only root may: it is this process' own. */
    }
    return has_group ? mode : mode & ~(mode_t)S_IRWXG;
}

/* The new content, durable, in a file beside the target; the name is written into `temporary`. */
static int write_temporary(char *temporary, const struct stat *old, struct span content,
                           mode_t mode) {
    int fd = mkostemp(temporary, O_CLOEXEC);
    if (fd == -1) {
        return errno;
    }
    int error = write_whole(fd, content);
    mode = old == NULL ? mode : keep_owners(fd, old, mode);
    if (error == 0 && fchmod(fd, mode) == -1) {
        error = errno;
    }
    if (error == 0 && fsync(fd) == -1) {
        error = errno;
    }
    if (close(fd) == -1 && error == 0) {
        error = errno;
    }
    if (error != 0) {
        unlink(temporary);
    }
    return error;
}

static int sync_directory_of(const char *path) {
    const char *slash = strrchr(path, '/');
    if (slash == NULL) {
        return file_sync_directory(".");
    }
    if (slash == path) {
        return file_sync_directory("/");
    }
    struct buffer directory = BUFFER_EMPTY;
    buffer_append(&directory, path, (size_t)(slash - path));
    buffer_append_byte(&directory, '\0');
    int error = file_sync_directory(directory.bytes);
    buffer_free(&directory);
    return error;
}

/* Does the work of file_replace(). */
static int replace(const char *path, struct span content, mode_t mode) {
    char target[PATH_MAX];
    if (realpath(path, target) == NULL) {
        if (errno != ENOENT) {
            return errno;
        }
        if (strlen(path) >= sizeof(target)) {
            return ENAMETOOLONG;
        }
        memcpy(target, path, strlen(path) + 1);
    }
    struct buffer temporary = BUFFER_EMPTY;
    buffer_append_string(&temporary, target);
    buffer_append_string(&temporary, ".XXXXXX");
    buffer_append_byte(&temporary, '\0');
    struct stat old;
    bool is_there = stat(target, &old) == 0;
    int error = write_temporary(temporary.bytes, is_there ? &old : NULL, content, mode);
    if (error == 0) {
        if (rename(temporary.bytes, target) == -1) {
            error = errno;
            unlink(temporary.bytes);
        } else {
            error = sync_directory_of(target);
        }
    }
    buffer_free(&temporary);
    return error;
}

int file_replace(const char *path, struct span content, mode_t mode) {
    disk_watch_begin(0);
    const int error = replace(path, content, mode);
    disk_watch_end();
    return error;
}

int file_sync_open_directory(int fd) {
    disk_watch_begin(0);
    const int result = fsync(fd);
    disk_watch_end();
    return result == 0 || errno == EINVAL || errno == EBADF ? 0 : errno;
}

int file_sync_directory(const char *path) {
    int fd = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (fd == -1) {
        return errno;
    }
    int error = file_sync_open_directory(fd);
    close(fd);
    return error;
}

bool file_is_absent(const char *path) {
    struct stat status;
    return lstat(path, &status) != 0 && (errno == ENOENT || errno == ENOTDIR);
}

bool file_is_in_use(const char *path) {
    /* On NFS an exclusive lock needs a descriptor that is open for writing. */
    int fd = open(path, O_RDWR | O_CLOEXEC);
    if (fd == -1) {
        return errno != ENOENT;
    }
    bool is_in_use = flock(fd, LOCK_EX | LOCK_NB) != 0;
    close(fd);
    return is_in_use;
}

static int names_size(DIR *names, uint64_t *bytes) {
    uint64_t sum = 0;
    struct stat status;
    const struct dirent *entry;
    while (errno = 0, (entry = readdir(names)) != NULL) {
        if (fstatat(dirfd(names), entry->d_name, &status, AT_SYMLINK_NOFOLLOW) == 0 &&
            S_ISREG(status.st_mode)) {
            sum += (uint64_t)status.st_size;
        }
    }
    int error = errno;
    *bytes = error == 0 ? sum : *bytes;
    return error;
}

int folder_size(const char *path, uint64_t *bytes) {
    disk_watch_begin(0);
    DIR *names = opendir(path);
    disk_watch_end();
    if (names == NULL) {
        *bytes = errno == ENOENT ? 0 : *bytes;
        return errno == ENOENT ? 0 : errno;
    }
    int error = names_size(names, bytes);
    closedir(names);
    return error;
}

/* statvfs() under the disk watch. Returns false if it fails. */
static bool measure(const char *path, struct statvfs *status) {
    disk_watch_begin(0);
    const int result = statvfs(path, status);
    disk_watch_end();
    return result == 0;
}

uint64_t file_system_size(const char *path) {
    struct statvfs status;
    return measure(path, &status) ? (uint64_t)status.f_blocks * status.f_frsize : 0;
}

uint64_t file_system_free(const char *path) {
    struct statvfs status;
    bool is_known = measure(path, &status) && status.f_blocks != 0;
    return is_known ? (uint64_t)status.f_bavail * status.f_frsize : INT64_MAX;
}
