/* Disk: the files of one folder, behind an interface that a test replaces by a disk that fails,
 * tears and forgets. What writes durable data (the log, snapshots) sees files only through it.
 *
 * Lifecycle: disk_open(), then the functions of the struct, then disk_close() once every file is
 * closed. The folder may be renamed meanwhile. Functions answer 0 or a negative errno, sizes where
 * they say so. Any thread; one file is written by one thread at a time, and read() and sync() may
 * run beside that.
 *
 * New files and directories are closed to other users, unless disk_follow_umask() was called.
 */
#ifndef TARN_IO_DISK_H
#define TARN_IO_DISK_H

#include <stddef.h>
#include <stdint.h>

struct iovec;

#define DISK_NAME_BYTES_MAX 128 /* of a file's name, with its zero */
#define DISK_PREFIX_BYTES 41    /* of disk.prefix, with its zero */
#define DISK_LOCK_NAME "lock"   /* the file that lock() claims */
#define DISK_PARTS_AT_ONCE 64   /* write() makes a system call for each so many parts */

struct disk_file;

/* Which file it is, whatever it holds. */
struct disk_identity {
    uint64_t inode;
    int64_t written_ms; /* the last write to it, by the wall clock */
};

typedef void (*disk_found)(void *context, const char *name);

struct disk {
    void *context;
    /* Distinguishes one program's files in a shared directory. The caller sets it, and only
     * disk_name() applies it. It is empty in a directory that was just opened. */
    char prefix[DISK_PREFIX_BYTES];
    /* Opens a file of the folder for reading and writing, or makes a new one, whose name must not
     * be there. NULL: *error is a negative errno. */
    struct disk_file *(*open)(void *context, const char *name, bool create, int *error);
    void (*close)(struct disk_file *file);
    /* Writes all parts at the offset. A failure may have written a part of them. */
    int (*write)(struct disk_file *file, const struct iovec *parts, size_t count, uint64_t offset);
    /* Bytes read, fewer only at the end of the file, or a negative errno. */
    int64_t (*read)(struct disk_file *file, void *bytes, size_t length, uint64_t offset);
    /* Content and size survive the loss of power. */
    int (*sync)(struct disk_file *file);
    /* Sets aside room, which reads as zeros; the file's size becomes at least `size`. 0 without any
     * effect where the file system cannot do that. */
    int (*allocate)(struct disk_file *file, uint64_t size);
    int (*truncate)(struct disk_file *file, uint64_t size);
    int64_t (*size)(struct disk_file *file);
    /* False: the file system does not say. NULL: this disk never does. */
    bool (*identify)(struct disk_file *file, struct disk_identity *identity);
    /* Sets the modification time that identify() reports. NULL if identify is NULL. */
    int (*set_time)(struct disk_file *file, int64_t written_ms);
    int (*rename)(void *context, const char *from, const char *to);
    int (*remove)(void *context, const char *name);
    /* Asks the system to drop the file from its cache. NULL: this disk has no cache. */
    void (*uncache)(void *context, const char *name);
    /* Names created, renamed and removed survive the loss of power; see file_sync_directory() for
     * folders that cannot be synced. */
    int (*sync_names)(void *context);
    /* Calls found for all that stands in the folder, in no order. A negative errno: there may be
     * more than was found. */
    int (*list)(void *context, disk_found found, void *found_context);
    /* Claims the folder for this disk until it is closed or the process ends; again: 0. -EBUSY:
     * another process, or another disk of this one, has it. Where the file system has no locks, a
     * warning is logged, and the folder counts as claimed. */
    int (*lock)(void *context);
    /* Of a disk with folders in it, else NULL: what disk_open_inside(), disk_make_inside(),
     * disk_remove_inside() and disk_close() do. */
    int (*open_inside)(void *context, const char *name, bool makes, struct disk *inside);
    int (*remove_inside)(void *context, const char *name);
    void (*end)(void *context);
    /* Likewise: gives a file a second name, a hard link, in a folder that was opened inside this
     * one. -EEXIST: the name is taken. The target's sync_names() makes it durable. */
    int (*link)(void *context, const char *name, const struct disk *target,
                const char *target_name);

    /* Direct writes bypass the page cache. Their offset, and each part's address and length, are
     * multiples of block_bytes. 0: this disk has no direct writes, nor the functions below. */
    size_t block_bytes;
    /* Makes write() on this opening of the file direct, or buffered again. A direct write still
     * needs sync(). -EOPNOTSUPP: the file system is neither ext4 nor XFS. */
    int (*set_direct)(struct disk_file *file, bool is_direct);
    /* Maps the file's first `size` bytes until close(), once. Use the mapping only as the source of
     * a write(): reading it on a failing disk ends the process. */
    int (*map)(struct disk_file *file, size_t size, const unsigned char **mapping);
    /* Answers the error, if the system has failed to write a page of the file back since the last
     * call. Such a page may have its old content again. Starts no write-back. */
    int (*check_write_back)(struct disk_file *file);
    /* Identifies the page cache that holds the file's unsynced writes. The result changes when
     * those may have been lost, as after a reboot. 0: unknown. */
    uint64_t (*cache_id)(struct disk_file *file);
    /* Asks the system to read this range into its cache, without waiting. */
    void (*read_ahead)(struct disk_file *file, uint64_t offset, uint64_t length);
    /* The file's descriptor, for read_queue.h. NULL: the kernel does not know this disk's files. */
    int (*descriptor)(const struct disk_file *file);
};

/* The real one: the folder `path`. If it is not there, it is made, and its name is synced. 0 or a
 * negative errno. */
int disk_open(struct disk *disk, const char *path);
void disk_close(struct disk *disk);

/* A file name as a value. A returned one is valid until the end of the full expression. */
struct disk_name {
    char text[DISK_NAME_BYTES_MAX];
};

/* Returns the usual name of a file with a prefix in front. */
struct disk_name disk_name_with(const char *prefix, const char *usual);
/* Returns the actual name of a file in this directory. */
static inline struct disk_name disk_name(const struct disk *disk, const char *usual) {
    return disk_name_with(disk->prefix, usual);
}

/* Whether the folder has a file of this name that can be opened. */
bool disk_has(const struct disk *disk, const char *name);

/* Whether the path leads to the real folder now. */
bool disk_is_at(const struct disk *disk, const char *path);

/* For folders in one that disk_open() or these functions opened, wherever that has been moved to.
 * -ENOENT: there is none of this name; -ENOLINK: it is a link that leads nowhere, as to a disk that
 * is not mounted. */
int disk_open_inside(struct disk *disk, const struct disk *above, const char *name);
/* Opens the same directory again, with the same prefix. */
int disk_reopen(struct disk *disk, const struct disk *original);
/* As disk_open(). */
int disk_make_inside(struct disk *disk, const struct disk *above, const char *name);
/* Removes a folder that is empty. */
int disk_remove_inside(const struct disk *above, const char *name);

#endif
