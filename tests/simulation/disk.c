#include "tests/simulation/disk.h"

#include "base/assertion.h"
#include "base/memory.h"

#include <errno.h>
#include <string.h>
#include <sys/uio.h>

#define SECTOR_BYTES 128
#define FILES_MAX 4096
#define NAMES_MAX 1024
#define CHANGES_MAX 4096
#define GROWTH 16 /* of names and changes */

enum sector { SECTOR_CLEAN, SECTOR_DIRTY, SECTOR_DROPPED };

struct folder;

/* A file, or a folder. */
struct inode {
    struct folder *folder; /* NULL: a file */
    char *live;
    char *durable;
    unsigned char *sectors; /* enum sector of each */
    uint64_t live_size;
    uint64_t durable_size;
    uint64_t capacity;
    bool has_write_back_error;
};

struct name {
    char text[DISK_NAME_BYTES_MAX];
    struct inode *inode;
};

struct names {
    struct name *entries;
    size_t count;
    size_t capacity;
};

/* A change of names: `to` leads to the inode (NULL: nowhere), `from` no longer does. */
struct change {
    char from[DISK_NAME_BYTES_MAX];
    char to[DISK_NAME_BYTES_MAX];
    struct inode *inode;
};

struct disk_file {
    struct simulated_disk *disk;
    struct inode *inode;
    bool is_direct;
};

struct folder {
    struct names live;
    struct names durable;
    struct change *changes;
    size_t changes_count;
    size_t changes_capacity;
    const struct handle *owner; /* who has locked it */
};

/* Who has a folder open: the context of an interface. */
struct handle {
    struct simulated_disk *disk;
    struct folder *folder;
};

struct simulated_disk {
    struct random random;
    struct inode *inodes[FILES_MAX];
    size_t inodes_count;
    struct folder root;
    struct handle handle; /* of the root */
    size_t open_files;    /* and folders */
    uint64_t power_losses;
    uint64_t calls;
    uint64_t fail_from;
    uint64_t fail_count;
    int fail_error;
    bool is_full;
    uint64_t bytes_max; /* 0: no limit */
    bool is_stopped;
    simulated_disk_meanwhile meanwhile;
    void *meanwhile_context;
    void (*before_read)(void *context);
    void *before_read_context;
};

/* ---- names ---- */

static struct name *name_find(struct names *names, const char *text) {
    for (size_t i = 0; i < names->count; i++) {
        if (strcmp(names->entries[i].text, text) == 0) {
            return &names->entries[i];
        }
    }
    return NULL;
}

static void text_copy(char target[DISK_NAME_BYTES_MAX], const char *text) {
    size_t length = strlen(text);
    ASSERT(length < DISK_NAME_BYTES_MAX);
    memcpy(target, text, length + 1);
}

static void name_unset(struct names *names, const char *text) {
    struct name *name = name_find(names, text);
    if (name != NULL) {
        *name = names->entries[--names->count];
    }
}

static void names_reserve(struct names *names, size_t count) {
    if (count > names->capacity) {
        names->capacity = count + GROWTH;
        names->entries =
            memory_realloc(names->entries, names->capacity * sizeof(names->entries[0]));
    }
}

static void name_set(struct names *names, const char *text, struct inode *inode) {
    struct name *name = name_find(names, text);
    if (name == NULL) {
        ASSERT(names->count < NAMES_MAX);
        names_reserve(names, names->count + 1);
        name = &names->entries[names->count++];
        text_copy(name->text, text);
    }
    name->inode = inode;
}

static void change_apply(struct names *names, const struct change *change) {
    if (change->from[0] != '\0') {
        const struct name *name = name_find(names, change->from);
        if (name != NULL && (change->inode == NULL || name->inode == change->inode)) {
            name_unset(names, change->from);
        }
    }
    if (change->to[0] != '\0') {
        name_set(names, change->to, change->inode);
    }
}

static void names_copy(struct names *target, const struct names *source) {
    names_reserve(target, source->count);
    for (size_t i = 0; i < source->count; i++) {
        target->entries[i] = source->entries[i];
    }
    target->count = source->count;
}

static void names_change(struct folder *folder, const char *from, const char *to,
                         struct inode *inode) {
    ASSERT(folder->changes_count < CHANGES_MAX);
    if (folder->changes_count == folder->changes_capacity) {
        folder->changes_capacity += GROWTH;
        folder->changes =
            memory_realloc(folder->changes, folder->changes_capacity * sizeof(folder->changes[0]));
    }
    struct change *change = &folder->changes[folder->changes_count++];
    *change = (struct change){.inode = inode};
    text_copy(change->from, from);
    text_copy(change->to, to);
    change_apply(&folder->live, change);
}

/* ---- failing ---- */

/* 0, or the negative errno with which this call is to fail. */
static int call_begin(struct simulated_disk *disk) {
    if (disk->is_stopped) {
        return -EIO;
    }
    uint64_t call = disk->calls++;
    bool fails = call >= disk->fail_from && call - disk->fail_from < disk->fail_count;
    return fails ? -disk->fail_error : 0;
}

/* ---- files ---- */

static struct inode *inode_new(struct simulated_disk *disk) {
    ASSERT(disk->inodes_count < FILES_MAX);
    struct inode *inode = memory_alloc_zeroed(sizeof(*inode));
    disk->inodes[disk->inodes_count++] = inode;
    return inode;
}

static void inode_grow(struct inode *inode, uint64_t size) {
    if (size <= inode->capacity) {
        return;
    }
    uint64_t capacity = (size + size / 2 + SECTOR_BYTES) / SECTOR_BYTES * SECTOR_BYTES;
    uint64_t more = capacity - inode->capacity;
    inode->live = memory_realloc(inode->live, capacity);
    inode->durable = memory_realloc(inode->durable, capacity);
    inode->sectors = memory_realloc(inode->sectors, capacity / SECTOR_BYTES);
    memset(inode->live + inode->capacity, 0, more);
    memset(inode->durable + inode->capacity, 0, more);
    memset(inode->sectors + inode->capacity / SECTOR_BYTES, SECTOR_CLEAN, more / SECTOR_BYTES);
    inode->capacity = capacity;
}

static void inode_write(struct inode *inode, const char *bytes, uint64_t length, uint64_t offset) {
    if (length == 0) {
        return;
    }
    inode_grow(inode, offset + length);
    memcpy(inode->live + offset, bytes, length);
    memset(inode->sectors + offset / SECTOR_BYTES, SECTOR_DIRTY,
           (offset + length - 1) / SECTOR_BYTES - offset / SECTOR_BYTES + 1);
    if (offset + length > inode->live_size) {
        inode->live_size = offset + length;
    }
}

static struct disk_file *file_open(void *context, const char *text, bool create, int *error) {
    const struct handle *handle = context;
    struct simulated_disk *disk = handle->disk;
    const struct name *name = name_find(&handle->folder->live, text);
    *error = disk->is_stopped ? -EIO : 0;
    if (*error == 0 && create) {
        *error = name != NULL ? -EEXIST : call_begin(disk);
    } else if (*error == 0 && name == NULL) {
        *error = -ENOENT;
    } else if (*error == 0 && name->inode->folder != NULL) {
        *error = -EISDIR;
    }
    if (*error != 0) {
        return NULL;
    }
    struct disk_file *file = memory_alloc(sizeof(*file));
    *file = (struct disk_file){.disk = disk};
    if (create) {
        file->inode = inode_new(disk);
        names_change(handle->folder, "", text, file->inode);
    } else {
        file->inode = name->inode;
    }
    disk->open_files++;
    return file;
}

static void file_close(struct disk_file *file) {
    file->disk->open_files--;
    memory_free(file);
}

static uint64_t folder_bytes(const struct folder *folder) {
    uint64_t bytes = 0;
    for (size_t i = 0; i < folder->live.count; i++) {
        const struct inode *inode = folder->live.entries[i].inode;
        bytes += inode->folder != NULL ? folder_bytes(inode->folder) : inode->live_size;
    }
    return bytes;
}

/* Whether the file cannot grow to this size. */
static bool lacks_room(const struct disk_file *file, uint64_t size) {
    const struct simulated_disk *disk = file->disk;
    return size > file->inode->live_size &&
           (disk->is_full ||
            (disk->bytes_max != 0 &&
             folder_bytes(&disk->root) + size - file->inode->live_size > disk->bytes_max));
}

static int file_write(struct disk_file *file, const struct iovec *parts, size_t count,
                      uint64_t offset) {
    int status = call_begin(file->disk);
    uint64_t left = UINT64_MAX;
    uint64_t whole = 0;
    for (size_t i = 0; i < count; i++) {
        whole += parts[i].iov_len;
        ASSERT(!file->is_direct || (parts[i].iov_len | offset) % SECTOR_BYTES == 0);
    }
    if (status == 0 && lacks_room(file, offset + whole)) {
        return -ENOSPC;
    }
    if (status != 0) {
        left = file->disk->is_stopped ? 0 : random_below(&file->disk->random, whole + 1);
    }
    for (size_t i = 0; i < count && left > 0; i++) {
        uint64_t length = parts[i].iov_len < left ? parts[i].iov_len : left;
        inode_write(file->inode, parts[i].iov_base, length, offset);
        offset += length;
        left -= length;
    }
    return status;
}

static int64_t file_read(struct disk_file *file, void *bytes, size_t length, uint64_t offset) {
    const struct inode *inode = file->inode;
    if (file->disk->before_read != NULL) {
        file->disk->before_read(file->disk->before_read_context);
    }
    if (file->disk->is_stopped) {
        return -EIO;
    }
    if (offset >= inode->live_size) {
        return 0;
    }
    uint64_t available = inode->live_size - offset;
    uint64_t count = length < available ? length : available;
    memcpy(bytes, inode->live + offset, count);
    return (int64_t)count;
}

static void sector_settle(struct inode *inode, uint64_t sector) {
    uint64_t at = sector * SECTOR_BYTES;
    memcpy(inode->durable + at, inode->live + at, SECTOR_BYTES);
    inode->sectors[sector] = SECTOR_CLEAN;
}

static int file_sync(struct disk_file *file) {
    struct inode *inode = file->inode;
    int status = call_begin(file->disk);
    if (file->disk->is_stopped) {
        return status;
    }
    for (uint64_t i = 0; i < inode->capacity / SECTOR_BYTES; i++) {
        if (inode->sectors[i] != SECTOR_DIRTY) {
            continue;
        }
        uint64_t fate = status == 0 ? 0 : random_below(&file->disk->random, 3);
        if (fate == 0) {
            sector_settle(inode, i);
        } else if (fate == 1) {
            inode->sectors[i] = SECTOR_DROPPED;
        }
    }
    if (status == 0 || random_below(&file->disk->random, 2) == 0) {
        inode->durable_size = inode->live_size;
    }
    if (file->disk->meanwhile != NULL) {
        file->disk->meanwhile(file->disk->meanwhile_context);
    }
    return status;
}

static int file_allocate(struct disk_file *file, uint64_t size) {
    int status = call_begin(file->disk);
    status = status == 0 && lacks_room(file, size) ? -ENOSPC : status;
    if (status == 0) {
        inode_grow(file->inode, size);
        if (size > file->inode->live_size) {
            file->inode->live_size = size;
        }
    }
    return status;
}

static int file_truncate(struct disk_file *file, uint64_t size) {
    int status = call_begin(file->disk);
    struct inode *inode = file->inode;
    if (status == 0 && size < inode->live_size) {
        memset(inode->live + size, 0, inode->live_size - size);
        memset(inode->sectors + size / SECTOR_BYTES, SECTOR_DIRTY,
               (inode->live_size - 1) / SECTOR_BYTES - size / SECTOR_BYTES + 1);
    }
    if (status == 0) {
        inode_grow(inode, size);
        inode->live_size = size;
    }
    return status;
}

static int64_t file_size(struct disk_file *file) {
    return file->disk->is_stopped ? -EIO : (int64_t)file->inode->live_size;
}

/* A direct write is like any other until the sync: it may be in the drive's cache. */
static int file_set_direct(struct disk_file *file, bool is_direct) {
    int status = call_begin(file->disk);
    file->is_direct = status == 0 ? is_direct : file->is_direct;
    return status;
}

/* The file must not grow while it is mapped. */
static int file_map(struct disk_file *file, size_t size, const unsigned char **mapping) {
    ASSERT(size <= file->inode->live_size);
    *mapping = (const unsigned char *)file->inode->live;
    return call_begin(file->disk);
}

/* Changes with each power loss. */
static uint64_t file_cache_id(struct disk_file *file) {
    return 1 + file->disk->power_losses;
}

/* Tells of a failed simulated_disk_write_back(). */
static int file_check_write_back(struct disk_file *file) {
    int status = file->inode->has_write_back_error ? -EIO : call_begin(file->disk);
    file->inode->has_write_back_error = false;
    return status;
}

/* ---- the folder ---- */

/* What is renamed to this name takes the place of a file or an empty folder. */
static int check_place(const struct folder *folder, const struct inode *inode, const char *to) {
    const struct name *found = name_find((struct names *)(uintptr_t)&folder->live, to);
    if (found == NULL || found->inode == inode) {
        return 0;
    }
    const struct folder *old = found->inode->folder;
    if ((old == NULL) != (inode->folder == NULL)) {
        return old == NULL ? -ENOTDIR : -EISDIR;
    }
    return old == NULL || old->live.count == 0 ? 0 : -ENOTEMPTY;
}

static int folder_rename(void *context, const char *from, const char *to) {
    const struct handle *handle = context;
    int status = call_begin(handle->disk);
    const struct name *name = name_find(&handle->folder->live, from);
    if (status == 0 && name == NULL) {
        return -ENOENT;
    }
    status = status != 0 ? status : check_place(handle->folder, name->inode, to);
    if (status == 0) {
        names_change(handle->folder, from, to, name->inode);
    }
    return status;
}

static int folder_link(void *context, const char *text, const struct disk *target,
                       const char *target_text) {
    const struct handle *handle = context;
    const struct handle *other = target->context;
    int status = call_begin(handle->disk);
    const struct name *name = name_find(&handle->folder->live, text);
    if (status == 0 && (name == NULL || name_find(&other->folder->live, target_text) != NULL)) {
        return name == NULL ? -ENOENT : -EEXIST;
    }
    if (status == 0) {
        names_change(other->folder, "", target_text, name->inode);
    }
    return status;
}

static int name_remove(const struct handle *handle, const char *text, bool is_folder) {
    int status = call_begin(handle->disk);
    const struct name *name = name_find(&handle->folder->live, text);
    if (status == 0 && name == NULL) {
        return -ENOENT;
    }
    const struct folder *folder = status == 0 ? name->inode->folder : NULL;
    if (status == 0 && (folder != NULL) != is_folder) {
        return is_folder ? -ENOTDIR : -EISDIR;
    }
    if (folder != NULL && folder->live.count > 0) {
        return -ENOTEMPTY;
    }
    if (status == 0) {
        names_change(handle->folder, text, "", NULL);
    }
    return status;
}

static int folder_remove(void *context, const char *text) {
    return name_remove(context, text, false);
}

static int folder_sync(void *context) {
    const struct handle *handle = context;
    struct folder *folder = handle->folder;
    int status = call_begin(handle->disk);
    if (status == 0) {
        names_copy(&folder->durable, &folder->live);
        folder->changes_count = 0;
    }
    return status;
}

static int folder_list(void *context, disk_found found, void *found_context) {
    const struct handle *handle = context;
    if (handle->disk->is_stopped) {
        return -EIO;
    }
    /* What is found may be removed meanwhile. */
    struct names names = {.entries = NULL};
    names_copy(&names, &handle->folder->live);
    for (size_t i = 0; i < names.count; i++) {
        found(found_context, names.entries[i].text);
    }
    memory_free(names.entries);
    return 0;
}

/* The root belongs to the test. */
static int folder_lock(void *context) {
    const struct handle *handle = context;
    struct folder *folder = handle->folder;
    if (handle->disk->is_stopped) {
        return -EIO;
    }
    if (handle == &handle->disk->handle || folder->owner == handle) {
        return 0;
    }
    if (folder->owner != NULL) {
        return -EBUSY;
    }
    if (name_find(&folder->live, DISK_LOCK_NAME) == NULL) {
        names_change(folder, "", DISK_LOCK_NAME, inode_new(handle->disk));
    }
    folder->owner = handle;
    return 0;
}

/* ---- folders in it ---- */

static int folder_open_inside(void *context, const char *text, bool makes, struct disk *inside);

static int folder_remove_inside(void *context, const char *text) {
    return name_remove(context, text, true);
}

static void folder_end(void *context) {
    struct handle *handle = context;
    if (handle->folder->owner == handle) {
        handle->folder->owner = NULL;
    }
    handle->disk->open_files--;
    memory_free(handle);
}

static struct disk interface_of(struct handle *handle) {
    return (struct disk){
        .context = handle,
        .open = file_open,
        .close = file_close,
        .write = file_write,
        .read = file_read,
        .sync = file_sync,
        .allocate = file_allocate,
        .truncate = file_truncate,
        .size = file_size,
        .rename = folder_rename,
        .remove = folder_remove,
        .sync_names = folder_sync,
        .list = folder_list,
        .lock = folder_lock,
        .open_inside = folder_open_inside,
        .remove_inside = folder_remove_inside,
        .end = folder_end,
        .link = folder_link,
        .block_bytes = SECTOR_BYTES,
        .set_direct = file_set_direct,
        .map = file_map,
        .check_write_back = file_check_write_back,
        .cache_id = file_cache_id,
    };
}

/* As the real one, whose name is synced before anything is in it. */
static int folder_make(struct handle *handle, const char *text) {
    int status = call_begin(handle->disk);
    if (status != 0) {
        return status;
    }
    struct inode *inode = inode_new(handle->disk);
    inode->folder = memory_alloc_zeroed(sizeof(*inode->folder));
    names_change(handle->folder, "", text, inode);
    status = folder_sync(handle);
    if (status != 0) {
        names_change(handle->folder, text, "", NULL);
    }
    return status;
}

static int folder_open_inside(void *context, const char *text, bool makes, struct disk *inside) {
    struct handle *above = context;
    int status = above->disk->is_stopped ? -EIO : 0;
    bool is_current = strcmp(text, ".") == 0;
    if (status == 0 && makes && !is_current && name_find(&above->folder->live, text) == NULL) {
        status = folder_make(above, text);
    }
    const struct name *name = is_current ? NULL : name_find(&above->folder->live, text);
    if (status == 0 && !is_current && (name == NULL || name->inode->folder == NULL)) {
        status = name == NULL ? -ENOENT : -ENOTDIR;
    }
    if (status == 0) {
        struct handle *handle = memory_alloc(sizeof(*handle));
        handle->disk = above->disk;
        handle->folder = is_current ? above->folder : name->inode->folder;
        handle->disk->open_files++;
        *inside = interface_of(handle);
    }
    return status;
}

struct disk simulated_disk_interface(struct simulated_disk *disk) {
    return interface_of(&disk->handle);
}

/* ---- misfortunes ---- */

void simulated_disk_fail(struct simulated_disk *disk, uint64_t skip, uint64_t count, int error) {
    disk->fail_from = disk->calls + skip;
    disk->fail_count = count;
    disk->fail_error = error;
}

void simulated_disk_heal(struct simulated_disk *disk) {
    disk->fail_count = 0;
}

void simulated_disk_fill(struct simulated_disk *disk, bool is_full) {
    disk->is_full = is_full;
}

void simulated_disk_limit(struct simulated_disk *disk, uint64_t bytes_max) {
    disk->bytes_max = bytes_max;
}

uint64_t simulated_disk_used(const struct simulated_disk *disk) {
    return folder_bytes(&disk->root);
}

void simulated_disk_set_meanwhile(struct simulated_disk *disk, simulated_disk_meanwhile meanwhile,
                                  void *context) {
    disk->meanwhile = meanwhile;
    disk->meanwhile_context = context;
}

void simulated_disk_write_back(struct simulated_disk *disk, const char *name, bool fails) {
    const struct name *found = name_find(&disk->root.live, name);
    if (found == NULL) {
        return;
    }
    struct inode *inode = found->inode;
    for (uint64_t i = 0; i < inode->capacity / SECTOR_BYTES; i++) {
        if (fails) {
            memcpy(inode->live + i * SECTOR_BYTES, inode->durable + i * SECTOR_BYTES, SECTOR_BYTES);
        }
        sector_settle(inode, i);
    }
    inode->durable_size = inode->live_size;
    inode->has_write_back_error = fails;
}

void simulated_disk_set_before_read(struct simulated_disk *disk, void (*before_read)(void *context),
                                    void *context) {
    disk->before_read = before_read;
    disk->before_read_context = context;
}

void simulated_disk_stop(struct simulated_disk *disk) {
    disk->is_stopped = true;
}

void simulated_disk_start(struct simulated_disk *disk) {
    disk->is_stopped = false;
}

static void sector_lose(struct simulated_disk *disk, struct inode *inode, uint64_t sector) {
    uint64_t fate = inode->sectors[sector] == SECTOR_DROPPED ? 0 : random_below(&disk->random, 3);
    uint64_t at = sector * SECTOR_BYTES;
    if (fate == 1) {
        sector_settle(inode, sector);
    } else if (fate == 2) {
        memcpy(inode->durable + at, inode->live + at, random_below(&disk->random, SECTOR_BYTES));
    }
    inode->sectors[sector] = SECTOR_CLEAN;
}

static void inode_lose(struct simulated_disk *disk, struct inode *inode) {
    for (uint64_t i = 0; i < inode->capacity / SECTOR_BYTES; i++) {
        if (inode->sectors[i] != SECTOR_CLEAN) {
            sector_lose(disk, inode, i);
        }
    }
    uint64_t fate = random_below(&disk->random, 3);
    if (fate == 1) {
        inode->durable_size = inode->live_size;
    } else if (fate == 2 && inode->live_size > inode->durable_size) {
        inode->durable_size +=
            random_below(&disk->random, inode->live_size - inode->durable_size + 1);
    }
    inode->live_size = inode->durable_size;
    if (inode->capacity > 0) {
        memset(inode->durable + inode->durable_size, 0, inode->capacity - inode->durable_size);
        memcpy(inode->live, inode->durable, inode->capacity);
    }
}

static void folder_lose(struct simulated_disk *disk, struct folder *folder) {
    for (size_t i = 0; i < folder->changes_count; i++) {
        if (random_below(&disk->random, 2) == 0) {
            change_apply(&folder->durable, &folder->changes[i]);
        }
    }
    folder->changes_count = 0;
    names_copy(&folder->live, &folder->durable);
}

void simulated_disk_lose_power(struct simulated_disk *disk) {
    ASSERT(disk->open_files == 0);
    disk->power_losses++;
    for (size_t i = 0; i < disk->inodes_count; i++) {
        if (disk->inodes[i]->folder == NULL) {
            inode_lose(disk, disk->inodes[i]);
        } else {
            folder_lose(disk, disk->inodes[i]->folder);
        }
    }
    folder_lose(disk, &disk->root);
}

bool simulated_disk_flip_bit(struct simulated_disk *disk) {
    const struct names *names = &disk->root.live;
    if (names->count == 0) {
        return false;
    }
    struct inode *inode = names->entries[random_below(&disk->random, names->count)].inode;
    if (inode->live_size == 0) {
        return false;
    }
    uint64_t at = random_below(&disk->random, inode->live_size);
    char bit = (char)(1 << random_below(&disk->random, 8));
    inode->live[at] = (char)(inode->live[at] ^ bit);
    inode->durable[at] = inode->live[at];
    return true;
}

void simulated_disk_flip_bit_at(struct simulated_disk *disk, const char *name, uint64_t bit) {
    const struct name *found = name_find(&disk->root.live, name);
    ASSERT(found != NULL);
    struct inode *inode = found->inode;
    ASSERT(bit / 8 < inode->live_size);
    inode->live[bit / 8] = (char)(inode->live[bit / 8] ^ 1 << bit % 8);
    inode->durable[bit / 8] = inode->live[bit / 8];
}

/* ---- lifecycle ---- */

struct simulated_disk *simulated_disk_new(uint64_t seed) {
    struct simulated_disk *disk = memory_alloc_zeroed(sizeof(*disk));
    random_seed(&disk->random, seed);
    disk->handle = (struct handle){.disk = disk, .folder = &disk->root};
    return disk;
}

static void folder_free(struct folder *folder) {
    memory_free(folder->live.entries);
    memory_free(folder->durable.entries);
    memory_free(folder->changes);
}

void simulated_disk_free(struct simulated_disk *disk) {
    ASSERT(disk->open_files == 0);
    folder_free(&disk->root);
    for (size_t i = 0; i < disk->inodes_count; i++) {
        if (disk->inodes[i]->folder != NULL) {
            folder_free(disk->inodes[i]->folder);
            memory_free(disk->inodes[i]->folder);
        }
        memory_free(disk->inodes[i]->live);
        memory_free(disk->inodes[i]->durable);
        memory_free(disk->inodes[i]->sectors);
        memory_free(disk->inodes[i]);
    }
    memory_free(disk);
}

uint64_t simulated_disk_calls(const struct simulated_disk *disk) {
    return disk->calls;
}
