#include "node/snapshot/redis_files.h"

#include "base/io/clock.h"
#include "base/io/mutex_ranks.h"
#include "base/io/thread.h"
#include "base/list.h"
#include "base/logger.h"
#include "base/memory.h"
#include "core/commands/redis_version.h"
#include "core/execute/conversion.h"
#include "node/snapshot/saving.h"
#include "node/worker/slots/pacer.h"

#include <errno.h>

/* How often the end of a snapshot is looked for. */
#define LOOK_MS 10

/* One that was asked for. */
struct file {
    struct list list; /* in redis_files.files, by number */
    uint64_t number;
    uint32_t readers;
    enum redis_file_kind kind;
    bool is_begun;
    enum redis_feed_file state;
    struct buffer cause; /* of a failure */
    uint64_t position;
    uint64_t length;
    struct disk_file *bytes; /* NULL: it is not ready */
    struct disk disk;        /* how they are read; its folder is not open any more */
};

struct redis_files {
    struct server *server;
    void (*progress)(void *context);
    void *context;
    struct thread thread;
    struct mutex mutex;
    pthread_cond_t changed;
    /* With the mutex. */
    struct list files;
    uint64_t last_number;
    atomic_bool is_stopping; /* may be read without */
};

/* ---- making one ---- */

struct making {
    struct redis_files *files;
    char snapshot[DISK_NAME_BYTES_MAX]; /* that it is made of; gone with it */
    struct saving_rdb_terms terms;
};

static void read_terms(void *context) {
    struct making *making = context;
    saving_rdb_terms_read(making->files->server, &making->terms);
}

/* A snapshot that is begun from now on. */
static bool take_snapshot(struct redis_files *files, struct buffer *report) {
    struct saving *saving = atomic_load(&files->server->saving);
    if (saving == NULL) {
        buffer_append_string(report, "the data is not loaded yet");
        return false;
    }
    const struct timespec pause = {.tv_nsec = LOOK_MS * 1000000};
    uint64_t number = saving_request(saving, SAVING_COPY);
    bool has_failed = false;
    while (!saving_is_done(saving, number, &has_failed)) {
        if (atomic_load(&files->is_stopping)) {
            buffer_append_string(report, "the server is shutting down");
            return false;
        }
        nanosleep(&pause, NULL);
    }
    if (has_failed) {
        buffer_append_string(report, "the snapshot needed to create the RDB file failed");
        if (saving_has_lacked_space(saving, number)) {
            buffer_format(report, ": %s", strerror(ENOSPC));
        }
    }
    return !has_failed;
}

static enum import_status convert(struct making *making, struct file *file, const char *name,
                                  struct buffer *report) {
    struct pacer_account account = {.pacer = making->files->server->node.pacer};
    const struct conversion_plan plan = {
        .source = &file->disk,
        .source_name = making->snapshot,
        .target = &file->disk,
        .target_name = name,
        .temporary_name = name,
        .paging_directory = ".",
        .options = &making->terms.options,
        .now_ms = clock_wall_ms(),
        .compresses = making->terms.compresses,
        .without_checksum = !making->terms.has_checksum,
        .without_indexes = file->kind != REDIS_FILE_OF_BACKUP,
        .is_for_valkey = file->kind == REDIS_FILE_OF_VALKEY,
        .redis_version = REDIS_VERSION,
        .gives_up = &making->files->is_stopping,
        .pause = pacer_pause,
        .pause_context = &account,
    };
    uint64_t keys = 0;
    return file->kind == REDIS_FILE_WITHOUT_KEYS
               ? conversion_to_empty_rdb(&plan, report)
               : conversion_to_rdb(&plan, &file->position, &keys, report);
}

/* Opens it and takes its name away. */
static bool open_file(struct file *file, const char *name, struct buffer *report) {
    const struct disk *folder = &file->disk;
    int error = 0;
    struct disk_file *bytes = folder->open(folder->context, name, false, &error);
    folder->remove(folder->context, name);
    int64_t length = bytes == NULL ? error : folder->size(bytes);
    if (length <= 0) {
        buffer_format(report, "cannot read the file: %s",
                      strerror(length == 0 ? EIO : (int)-length));
        if (bytes != NULL) {
            folder->close(bytes);
        }
        return false;
    }
    file->bytes = bytes;
    file->length = (uint64_t)length;
    return true;
}

static bool make(struct redis_files *files, struct file *file, struct buffer *report) {
    struct making making = {.files = files};
    char name[DISK_NAME_BYTES_MAX];
    /* Until it is open: then it has none. */
    saving_temporary_name(files->server, SAVING_TEMPORARY_REPLICAS, name);
    saving_temporary_name(files->server, SAVING_TEMPORARY_COPY, making.snapshot);
    store_options_init(&making.terms.options);
    stop_visit(&files->server->node, read_terms, &making);
    bool is_made = file->kind == REDIS_FILE_WITHOUT_KEYS || take_snapshot(files, report);
    int error = is_made ? disk_open(&file->disk, ".") : 0;
    if (error != 0) {
        buffer_format(report, "cannot open the directory: %s", strerror(-error));
        is_made = false;
    }
    if (is_made) {
        is_made =
            convert(&making, file, name, report) == IMPORT_DONE && open_file(file, name, report);
        file->disk.remove(file->disk.context, making.snapshot);
        disk_close(&file->disk);
    }
    store_options_clear(&making.terms.options);
    return is_made;
}

/* The next one that nobody has begun; with the mutex. */
static struct file *next_file(struct redis_files *files) {
    ASSERT_HELD(&files->mutex);
    LIST_FOR_EACH(at, &files->files) {
        struct file *file = LIST_ENTRY(at, struct file, list);
        if (!file->is_begun) {
            return file;
        }
    }
    return NULL;
}

static void file_free(struct file *file) {
    if (file->bytes != NULL) {
        file->disk.close(file->bytes);
    }
    list_remove(&file->list);
    buffer_free(&file->cause);
    memory_free(file);
}

/* With the mutex, which it lets go meanwhile. */
static void make_next(struct redis_files *files, struct file *file) {
    ASSERT_HELD(&files->mutex);
    struct buffer report = BUFFER_EMPTY;
    file->is_begun = true;
    file->readers++; /* it stays, even if all who asked have gone */
    mutex_unlock(&files->mutex);
    bool is_made = make(files, file, &report);
    if (!is_made) {
        log_warning("No RDB file for replicas: %.*s", (int)report.length, report.bytes);
    }
    mutex_lock(&files->mutex);
    file->cause = report;
    file->state = is_made ? REDIS_FILE_READY : REDIS_FILE_FAILED;
    if (--file->readers == 0) {
        file_free(file);
    }
}

static void thread_main(void *context) {
    struct redis_files *files = context;
    mutex_lock(&files->mutex);
    while (!atomic_load(&files->is_stopping)) {
        struct file *file = next_file(files);
        if (file == NULL) {
            mutex_wait(&files->changed, &files->mutex);
            continue;
        }
        make_next(files, file);
        mutex_unlock(&files->mutex);
        files->progress(files->context);
        mutex_lock(&files->mutex);
    }
    mutex_unlock(&files->mutex);
}

/* ---- lifecycle ---- */

struct redis_files *redis_files_new(struct server *server, void (*progress)(void *context),
                                    void *context) {
    struct redis_files *files = memory_alloc_zeroed(sizeof(*files));
    files->server = server;
    files->progress = progress;
    files->context = context;
    list_init(&files->files);
    mutex_init(&files->mutex, MUTEX_REDIS_FILES);
    int failed = pthread_cond_init(&files->changed, NULL);
    ASSERT(failed == 0);
    int error = thread_start(&files->thread, THREAD_REDIS_FILES, thread_main, files);
    if (error != 0) {
        pthread_cond_destroy(&files->changed);
        mutex_destroy(&files->mutex);
        memory_free(files);
        errno = error;
        return NULL;
    }
    return files;
}

void redis_files_end(struct redis_files *files) {
    mutex_lock(&files->mutex);
    atomic_store(&files->is_stopping, true);
    pthread_cond_broadcast(&files->changed);
    mutex_unlock(&files->mutex);
    thread_join(&files->thread);
}

void redis_files_free(struct redis_files *files) {
    while (!list_is_empty(&files->files)) {
        file_free(LIST_ENTRY(files->files.next, struct file, list));
    }
    pthread_cond_destroy(&files->changed);
    mutex_destroy(&files->mutex);
    memory_free(files);
}

/* ---- readers ---- */

/* With the mutex; NULL: there is none. */
static struct file *find(struct redis_files *files, uint64_t number) {
    ASSERT_HELD(&files->mutex);
    LIST_FOR_EACH(at, &files->files) {
        struct file *file = LIST_ENTRY(at, struct file, list);
        if (file->number == number) {
            return file;
        }
    }
    return NULL;
}

static struct file *add_file(struct redis_files *files, enum redis_file_kind kind) {
    struct file *file = memory_alloc_zeroed(sizeof(*file));
    file->number = ++files->last_number;
    file->kind = kind;
    file->state = REDIS_FILE_NOT_YET;
    list_push_back(&files->files, &file->list);
    pthread_cond_broadcast(&files->changed);
    return file;
}

uint64_t redis_files_ask(struct redis_files *files, enum redis_file_kind kind) {
    mutex_lock(&files->mutex);
    struct file *found = NULL;
    LIST_FOR_EACH(at, &files->files) {
        struct file *file = LIST_ENTRY(at, struct file, list);
        if (!file->is_begun && file->kind == kind) {
            found = file;
        }
    }
    if (found == NULL) {
        found = add_file(files, kind);
    }
    found->readers++;
    uint64_t number = found->number;
    mutex_unlock(&files->mutex);
    return number;
}

enum redis_feed_file redis_files_look(struct redis_files *files, uint64_t number,
                                      uint64_t *position, uint64_t *length) {
    mutex_lock(&files->mutex);
    const struct file *file = find(files, number);
    enum redis_feed_file state = file == NULL ? REDIS_FILE_FAILED : file->state;
    if (state == REDIS_FILE_READY) {
        *position = file->position;
        *length = file->length;
    } else if (atomic_load(&files->is_stopping)) {
        state = REDIS_FILE_FAILED;
    }
    mutex_unlock(&files->mutex);
    return state;
}

void redis_files_explain(struct redis_files *files, uint64_t number, struct buffer *cause) {
    mutex_lock(&files->mutex);
    const struct file *file = find(files, number);
    if (file != NULL) {
        buffer_append_span(cause, buffer_span(&file->cause));
    }
    mutex_unlock(&files->mutex);
}

bool redis_files_read(struct redis_files *files, uint64_t number, uint64_t offset, size_t most,
                      struct buffer *out) {
    mutex_lock(&files->mutex);
    struct file *file = find(files, number);
    struct disk_file *bytes = file == NULL ? NULL : file->bytes;
    mutex_unlock(&files->mutex);
    if (bytes == NULL) {
        return false;
    }
    /* It stays while its reader does. */
    int64_t count = file->disk.read(bytes, buffer_reserve(out, most), most, offset);
    if (count > 0) {
        buffer_commit(out, (size_t)count);
    }
    return count >= 0;
}

void redis_files_release(struct redis_files *files, uint64_t number) {
    mutex_lock(&files->mutex);
    struct file *file = find(files, number);
    if (file != NULL && --file->readers == 0) {
        file_free(file);
    }
    mutex_unlock(&files->mutex);
}
