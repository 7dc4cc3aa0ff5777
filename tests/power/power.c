#define _GNU_SOURCE 1

#include "tests/power/power.h"

#include "base/assertion.h"
#include "base/memory.h"
#include "base/random.h"
#include "tests/power/record.h"

#include <dirent.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

#define SECTOR_BYTES 512
#define DESCRIPTORS_MAX 65536
#define SYNCS_MAX 64
#define JOURNALS_MAX 64
#define PATH_BYTES 1024
#define NAME_BYTES 256

/* A change of a file that was not synced: `bytes` at the offset (NULL: zeros), and then the
 * size. */
struct change {
    uint64_t moment; /* its place among the records */
    const char *bytes;
    uint64_t offset;
    uint64_t length;
    uint64_t size;
    bool is_cut; /* the zeros stand for bytes that a shorter size took away */
};

struct name {
    char text[NAME_BYTES];
    struct object *object;
};

struct names {
    struct name *entries;
    size_t count;
};

/* A change of a folder's names that was not synced: `from` leads nowhere, then `to` to the
 * object. */
struct naming {
    uint64_t moment;
    char from[NAME_BYTES];
    char to[NAME_BYTES];
    struct object *object;
};

/* A file or a folder. */
struct object {
    struct object *next; /* of all objects */
    bool is_folder;
    bool is_reached;
    char *bytes; /* of a file, as synced */
    uint64_t size;
    uint64_t capacity; /* of bytes; zeros are behind them */
    uint64_t live_size;
    struct timespec written; /* by the time of the last sync */
    struct change *changes;
    size_t changes_count;
    struct names names; /* of a folder, as synced */
    struct names live;
    struct naming *namings;
    size_t namings_count;
};

struct sync {
    uint64_t number;
    struct object *object;
    uint64_t moment;
};

struct journal {
    char *bytes;
    size_t length;
};

struct power {
    char folder[PATH_BYTES];
    char journal[PATH_BYTES];
    struct random random;
    bool is_worst; /* seed 0 */
    struct object *objects;
    struct object *root;
    struct object *open[DESCRIPTORS_MAX];
    struct sync syncs[SYNCS_MAX]; /* under way */
    size_t syncs_count;
    uint64_t moment;
    struct journal journals[JOURNALS_MAX]; /* since the last loss: changes point into them */
    size_t journals_count;
};

/* ---- names ---- */

static struct object *object_new(struct power *power, bool is_folder) {
    struct object *object = memory_alloc_zeroed(sizeof(*object));
    object->is_folder = is_folder;
    object->next = power->objects;
    power->objects = object;
    return object;
}

static struct name *name_find(const struct names *names, const char *text) {
    for (size_t i = 0; i < names->count; i++) {
        if (strcmp(names->entries[i].text, text) == 0) {
            return &names->entries[i];
        }
    }
    return NULL;
}

static void name_remove(struct names *names, const char *text) {
    struct name *name = name_find(names, text);
    if (name != NULL) {
        *name = names->entries[--names->count];
    }
}

static void name_set(struct names *names, const char *text, struct object *object) {
    struct name *name = name_find(names, text);
    if (name == NULL) {
        names->entries =
            memory_realloc(names->entries, (names->count + 1) * sizeof(*names->entries));
        name = &names->entries[names->count++];
        snprintf(name->text, sizeof(name->text), "%s", text);
    }
    name->object = object;
}

static void naming_apply(struct names *names, const struct naming *naming) {
    const struct name *from = name_find(names, naming->from);
    if (from != NULL && (naming->object == NULL || from->object == naming->object)) {
        name_remove(names, naming->from);
    }
    if (naming->to[0] != '\0') {
        name_set(names, naming->to, naming->object);
    }
}

static void naming_add(struct power *power, struct object *folder, const char *from, const char *to,
                       struct object *object) {
    folder->namings =
        memory_realloc(folder->namings, (folder->namings_count + 1) * sizeof(*folder->namings));
    struct naming *naming = &folder->namings[folder->namings_count++];
    *naming = (struct naming){.moment = power->moment, .object = object};
    snprintf(naming->from, sizeof(naming->from), "%s", from);
    snprintf(naming->to, sizeof(naming->to), "%s", to);
    naming_apply(&folder->live, naming);
}

/* The folder that the path's last name is in, and that name. */
static struct object *find_folder(const struct power *power, const char *path, const char **name) {
    struct object *folder = power->root;
    const char *slash = NULL;
    while ((slash = strchr(path, '/')) != NULL) {
        char part[NAME_BYTES];
        snprintf(part, sizeof(part), "%.*s", (int)(slash - path), path);
        const struct name *found = name_find(&folder->live, part);
        ASSERT(found != NULL && found->object->is_folder);
        folder = found->object;
        path = slash + 1;
    }
    *name = path;
    return folder;
}

static struct object *find_object(struct power *power, const char *path, bool is_folder) {
    if (path[0] == '\0') {
        return power->root;
    }
    const char *text = NULL;
    struct object *folder = find_folder(power, path, &text);
    const struct name *name = name_find(&folder->live, text);
    if (name != NULL) {
        return name->object;
    }
    struct object *object = object_new(power, is_folder);
    naming_add(power, folder, "", text, object);
    return object;
}

static void object_rename(struct power *power, const char *from, const char *to) {
    const char *old = NULL;
    const char *new = NULL;
    struct object *folder = find_folder(power, from, &old);
    ASSERT(find_folder(power, to, &new) == folder);
    const struct name *name = name_find(&folder->live, old);
    ASSERT(name != NULL);
    naming_add(power, folder, old, new, name->object);
}

static void object_link(struct power *power, const char *from, const char *to) {
    const char *name = NULL;
    struct object *folder = find_folder(power, to, &name);
    naming_add(power, folder, "", name, find_object(power, from, false));
}

static void object_remove(struct power *power, const char *path) {
    const char *name = NULL;
    struct object *folder = find_folder(power, path, &name);
    naming_add(power, folder, name, "", NULL);
}

/* ---- content ---- */

static void change_add(struct power *power, struct object *file, struct change change) {
    size_t count = file->changes_count;
    if ((count & (count - 1)) == 0) { /* Twice as much room at each power of two. */
        size_t room = count == 0 ? 1 : 2 * count;
        file->changes = memory_realloc(file->changes, room * sizeof(*file->changes));
    }
    change.moment = power->moment;
    file->changes[file->changes_count++] = change;
    file->live_size = change.size;
}

static void file_write(struct power *power, struct object *file, uint64_t offset, const char *bytes,
                       uint64_t length) {
    uint64_t end = offset + length;
    change_add(power, file,
               (struct change){.bytes = bytes,
                               .offset = offset,
                               .length = length,
                               .size = end > file->live_size ? end : file->live_size});
}

static void file_resize(struct power *power, struct object *file, uint64_t size) {
    uint64_t old = file->live_size;
    change_add(power, file,
               (struct change){.offset = size < old ? size : old,
                               .length = size < old ? old - size : 0,
                               .size = size,
                               .is_cut = true});
}

static void file_reserve(struct object *file, uint64_t size) {
    if (size > file->capacity) {
        uint64_t capacity = size + size / 2;
        file->bytes = memory_realloc(file->bytes, capacity);
        memset(file->bytes + file->capacity, 0, capacity - file->capacity);
        file->capacity = capacity;
    }
}

/* Some of the change's bytes, from the place `from` of the file on. */
static void change_apply(struct object *file, const struct change *change, uint64_t from,
                         uint64_t length) {
    if (length > 0 && change->bytes != NULL) {
        file_reserve(file, from + length);
        memcpy(file->bytes + from, change->bytes + (from - change->offset), length);
    } else if (from < file->capacity) {
        uint64_t left = file->capacity - from;
        memset(file->bytes + from, 0, length < left ? length : left);
    }
}

/* ---- syncs ---- */

/* All that the object saw before the moment is on the disk. */
static void object_settle(struct object *object, uint64_t moment) {
    size_t done = 0;
    for (; done < object->changes_count && object->changes[done].moment < moment; done++) {
        const struct change *change = &object->changes[done];
        change_apply(object, change, change->offset, change->length);
        object->size = change->size;
    }
    object->changes_count -= done;
    if (done > 0) {
        /* Room is for the next power of two, see change_add(). */
        struct change *left = NULL;
        size_t room = 1;
        while (room < object->changes_count) {
            room *= 2;
        }
        left = memory_alloc(room * sizeof(*left));
        memcpy(left, object->changes + done, object->changes_count * sizeof(*left));
        memory_free(object->changes);
        object->changes = left;
    }
    done = 0;
    for (; done < object->namings_count && object->namings[done].moment < moment; done++) {
        naming_apply(&object->names, &object->namings[done]);
    }
    object->namings_count -= done;
    if (done > 0) {
        memmove(object->namings, object->namings + done,
                object->namings_count * sizeof(*object->namings));
    }
}

static void sync_begin(struct power *power, struct object *object, uint64_t number) {
    ASSERT(power->syncs_count < SYNCS_MAX);
    power->syncs[power->syncs_count++] =
        (struct sync){.number = number, .object = object, .moment = power->moment};
}

static void sync_end(struct power *power, uint64_t number) {
    for (size_t i = 0; i < power->syncs_count; i++) {
        if (power->syncs[i].number == number) {
            object_settle(power->syncs[i].object, power->syncs[i].moment);
            power->syncs[i] = power->syncs[--power->syncs_count];
            return;
        }
    }
    ASSERT(false);
}

/* ---- records ---- */

static void change_by_record(struct power *power, const struct power_record *record,
                             const char *bytes) {
    struct object *object = power->open[record->fd];
    ASSERT(object != NULL);
    if (record->kind == POWER_SYNC_BEGIN) {
        memcpy(&object->written, bytes, sizeof(object->written));
        sync_begin(power, object, record->value);
    } else if (object->is_folder) {
        return; /* A number that closedir() gave back, used again by another kind of file. */
    } else if (record->kind == POWER_WRITE) {
        file_write(power, object, record->value, bytes, record->length);
    } else if (record->kind == POWER_RESIZE || record->value > object->live_size) {
        file_resize(power, object, record->value);
    }
}

static void take_record(struct power *power, const struct power_record *record, const char *bytes) {
    power->moment++;
    switch ((enum power_kind)record->kind) {
    case POWER_OPEN:
        power->open[record->fd] = find_object(power, bytes, record->value != 0);
        break;
    case POWER_RENAME:
        object_rename(power, bytes, bytes + strlen(bytes) + 1);
        break;
    case POWER_LINK:
        object_link(power, bytes, bytes + strlen(bytes) + 1);
        break;
    case POWER_REMOVE:
        object_remove(power, bytes);
        break;
    case POWER_MAKE_FOLDER:
        find_object(power, bytes, true);
        break;
    case POWER_SYNC_END:
        sync_end(power, record->value);
        break;
    case POWER_WRITE:
    case POWER_RESIZE:
    case POWER_GROW:
    case POWER_SYNC_BEGIN:
        change_by_record(power, record, bytes);
        break;
    }
}

/* A kill may have cut the last record short: nobody has seen the end of that call. */
static void take_records(struct power *power, const char *bytes, size_t length) {
    struct power_record record;
    for (size_t at = 0; length - at >= sizeof(record); at += record.length) {
        memcpy(&record, bytes + at, sizeof(record));
        at += sizeof(record);
        if (record.length > length - at) {
            break;
        }
        take_record(power, &record, bytes + at);
    }
    memset(power->open, 0, sizeof(power->open));
    power->syncs_count = 0;
}

/* ---- the loss ---- */

/* How far the changes of one object came. */
enum fate { FATE_NONE, FATE_ALL, FATE_UP_TO, FATE_MIXED, FATES };

struct loss {
    enum fate fate;
    size_t up_to;  /* of the changes */
    uint64_t salt; /* of the sectors */
};

static struct loss loss_draw(struct power *power, size_t changes) {
    return (struct loss){
        .fate = power->is_worst ? FATE_NONE : (enum fate)random_below(&power->random, FATES),
        .up_to = (size_t)random_below(&power->random, changes + 1),
        .salt = random_next(&power->random),
    };
}

/* Of a sector: the same for each change that touches it. */
static uint64_t sector_draw(const struct loss *loss, uint64_t sector) {
    struct random random;
    random_seed(&random, loss->salt ^ (sector * 0x9E3779B97F4A7C15U));
    return random_next(&random);
}

static void sector_change(struct object *file, const struct loss *loss, size_t index, uint64_t from,
                          uint64_t length) {
    uint64_t draw = loss->fate == FATE_MIXED ? sector_draw(loss, from / SECTOR_BYTES) : 0;
    size_t up_to = loss->fate == FATE_MIXED  ? draw % (file->changes_count + 1)
                   : loss->fate == FATE_ALL  ? file->changes_count
                   : loss->fate == FATE_NONE ? 0
                                             : loss->up_to;
    if (index == up_to) {
        length = loss->fate == FATE_MIXED ? (draw >> 32) % (length + 1) : 0;
    }
    if (index <= up_to) {
        change_apply(file, &file->changes[index], from, length);
    }
}

static void file_lose(struct power *power, struct object *file) {
    size_t count = file->changes_count;
    if (count == 0) {
        return;
    }
    struct loss loss = loss_draw(power, count);
    size_t sizes = loss.fate == FATE_ALL     ? count
                   : loss.fate == FATE_NONE  ? 0
                   : loss.fate == FATE_UP_TO ? loss.up_to
                                             : (size_t)random_below(&power->random, count + 1);
    for (size_t i = 0; i < count; i++) {
        const struct change *change = &file->changes[i];
        uint64_t end = change->offset + change->length;
        if (change->is_cut) {
            change_apply(file, change, change->offset, i < sizes ? change->length : 0);
            continue;
        }
        for (uint64_t at = change->offset; at < end;) {
            uint64_t next = (at / SECTOR_BYTES + 1) * SECTOR_BYTES;
            next = next < end ? next : end;
            sector_change(file, &loss, i, at, next - at);
            at = next;
        }
    }
    file->size = sizes == 0 ? file->size : file->changes[sizes - 1].size;
    if (file->size < file->capacity) {
        memset(file->bytes + file->size, 0, file->capacity - file->size);
    }
    file->changes_count = 0;
    memory_free(file->changes);
    file->changes = NULL;
    file->live_size = file->size;
}

static void folder_lose(struct power *power, struct object *folder) {
    struct loss loss = loss_draw(power, folder->namings_count);
    for (size_t i = 0; i < folder->namings_count; i++) {
        bool is_kept = loss.fate == FATE_ALL || (loss.fate == FATE_UP_TO && i < loss.up_to) ||
                       (loss.fate == FATE_MIXED && sector_draw(&loss, i) % 2 == 0);
        if (is_kept) {
            naming_apply(&folder->names, &folder->namings[i]);
        }
    }
    folder->namings_count = 0;
    memory_free(folder->live.entries);
    folder->live = (struct names){0};
    for (size_t i = 0; i < folder->names.count; i++) {
        name_set(&folder->live, folder->names.entries[i].text, folder->names.entries[i].object);
    }
}

/* ---- the real folder ---- */

static void join_path(char path[PATH_BYTES], const char *above, const char *name) {
    int length = snprintf(path, PATH_BYTES, "%s/%s", above, name);
    ASSERT(length > 0 && length < PATH_BYTES);
}

static void remove_real(const char *path) {
    DIR *names = opendir(path);
    ASSERT(names != NULL);
    const struct dirent *entry;
    while ((entry = readdir(names)) != NULL) {
        if (strcmp(entry->d_name, ".") != 0 && strcmp(entry->d_name, "..") != 0) {
            char inner[PATH_BYTES];
            join_path(inner, path, entry->d_name);
            if (entry->d_type == DT_DIR) {
                remove_real(inner);
            }
            ASSERT(remove(inner) == 0);
        }
    }
    closedir(names);
}

static void write_file(const struct object *file, const char *path) {
    int fd = open(path, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0644);
    ASSERT(fd >= 0);
    uint64_t used = file->size < file->capacity ? file->size : file->capacity;
    while (used > 0 && file->bytes[used - 1] == 0) { /* Room that was set aside. */
        used--;
    }
    for (uint64_t at = 0; at < used;) {
        ssize_t written = write(fd, file->bytes + at, used - at);
        ASSERT(written > 0);
        at += (uint64_t)written;
    }
    ASSERT(ftruncate(fd, (off_t)file->size) == 0);
    const struct timespec times[] = {file->written, file->written};
    ASSERT(futimens(fd, times) == 0);
    close(fd);
}

/* All that was written, synced or not. */
static void write_live_file(const struct object *file, const char *path) {
    struct object live = {
        .capacity = file->capacity, .size = file->live_size, .written = file->written};
    live.bytes = memory_alloc(file->capacity);
    memcpy(live.bytes, file->bytes, file->capacity);
    for (size_t i = 0; i < file->changes_count; i++) {
        const struct change *change = &file->changes[i];
        change_apply(&live, change, change->offset, change->length);
    }
    write_file(&live, path);
    memory_free(live.bytes);
}

/* As the names of the folders say that are not synced, too: after a loss, they are the same. */
static void write_folder(struct object *folder, const char *path) {
    folder->is_reached = true;
    for (size_t i = 0; i < folder->live.count; i++) {
        const struct name *name = &folder->live.entries[i];
        char inner[PATH_BYTES];
        join_path(inner, path, name->text);
        name->object->is_reached = true;
        if (name->object->is_folder) {
            ASSERT(mkdir(inner, 0755) == 0);
            write_folder(name->object, inner);
        } else {
            write_live_file(name->object, inner);
        }
    }
}

/* ---- objects ---- */

static void object_free(struct object *object) {
    memory_free(object->bytes);
    memory_free(object->changes);
    memory_free(object->names.entries);
    memory_free(object->live.entries);
    memory_free(object->namings);
    memory_free(object);
}

/* Those that no name leads to any more. */
static void objects_sweep(struct power *power) {
    struct object **place = &power->objects;
    while (*place != NULL) {
        struct object *object = *place;
        if (object->is_reached) {
            object->is_reached = false;
            place = &object->next;
        } else {
            *place = object->next;
            object_free(object);
        }
    }
}

struct power *power_new(const char *folder, uint64_t seed) {
    struct power *power = memory_alloc_zeroed(sizeof(*power));
    snprintf(power->folder, sizeof(power->folder), "%s", folder);
    int length = snprintf(power->journal, sizeof(power->journal), "%s.power", folder);
    ASSERT(length > 0 && length < PATH_BYTES);
    random_seed(&power->random, seed);
    power->is_worst = seed == 0;
    power->root = object_new(power, true);
    return power;
}

void power_free(struct power *power) {
    objects_sweep(power);
    unlink(power->journal);
    memory_free(power);
}

void power_join(const struct power *power, const char *library, uint32_t sync_us) {
    char text[16];
    snprintf(text, sizeof(text), "%u", sync_us);
    setenv(POWER_SYNC_US, text, 1);
    setenv(POWER_FOLDER, power->folder, 1);
    setenv(POWER_JOURNAL, power->journal, 1);
    setenv("LD_PRELOAD", library, 1);
}

void power_leave(void) {
    unsetenv("LD_PRELOAD");
}

/* Takes what the server recorded, which is nothing if it was killed at once. */
static void read_journal(struct power *power) {
    ASSERT(power->journals_count < JOURNALS_MAX);
    struct journal *journal = &power->journals[power->journals_count];
    int fd = open(power->journal, O_RDONLY | O_CLOEXEC);
    struct stat status;
    if (fd < 0) {
        return;
    }
    ASSERT(fstat(fd, &status) == 0);
    if (status.st_size > 0) {
        power->journals_count++;
        journal->length = (size_t)status.st_size;
        journal->bytes = mmap(NULL, journal->length, PROT_READ, MAP_PRIVATE, fd, 0);
        ASSERT(journal->bytes != MAP_FAILED);
        take_records(power, journal->bytes, journal->length);
    }
    close(fd);
    unlink(power->journal);
}

/* The real folder may have the change of a call whose record is missing, since the kill came
 * between the two. So the files are removed here, and written again from what is known. */
static void take_run(struct power *power) {
    read_journal(power);
    remove_real(power->folder);
}

void power_keep(struct power *power) {
    take_run(power);
    write_folder(power->root, power->folder);
}

void power_lose(struct power *power) {
    take_run(power);
    for (struct object *object = power->objects; object != NULL; object = object->next) {
        if (object->is_folder) {
            folder_lose(power, object);
        } else {
            file_lose(power, object);
        }
    }
    while (power->journals_count > 0) {
        const struct journal *journal = &power->journals[--power->journals_count];
        munmap(journal->bytes, journal->length);
    }
    write_folder(power->root, power->folder);
    objects_sweep(power);
}
