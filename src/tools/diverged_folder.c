#include "tools/diverged_folder.h"

#include "base/memory.h"

#include <stdio.h>
#include <string.h>
#include <sysexits.h>

int diverged_folder_open(struct diverged_folder *folder, const char *path) {
    *folder = (struct diverged_folder){.files = DIVERGENCE_FILES_EMPTY, .report = BUFFER_EMPTY};
    int error = disk_open(&folder->disk, path);
    if (error != 0) {
        fprintf(stderr, "tarn-log: cannot open \"%s\": %s\n", path, strerror(-error));
        return EX_NOINPUT;
    }
    error = divergence_files_read(&folder->files, &folder->disk);
    if (error != 0) {
        fprintf(stderr, "tarn-log: cannot list \"%s\": %s\n", path, strerror(-error));
        disk_close(&folder->disk);
        return EX_IOERR;
    }
    return EX_OK;
}

void diverged_folder_close(struct diverged_folder *folder) {
    divergence_files_free(&folder->files);
    buffer_free(&folder->report);
    disk_close(&folder->disk);
}

/* ---- chains ---- */

/* The second goes on where the first ends. A copy of a slot stands alone. */
static bool follows(const struct divergence_file *first, const struct divergence_file *second) {
    uint16_t slot;
    return !divergence_is_copy(first, &slot) && !divergence_is_copy(second, &slot) &&
           first->problem == NULL && second->problem == NULL &&
           history_equal(&first->header.history, &second->header.parent) &&
           first->end == second->header.first && second->header.begin == second->header.first;
}

static size_t neighbour(const struct divergence_files *files, size_t at, bool is_next) {
    for (size_t i = 0; i < files->count; i++) {
        const struct divergence_file *first = &files->found[is_next ? at : i];
        const struct divergence_file *second = &files->found[is_next ? i : at];
        if (i != at && follows(first, second)) {
            return i;
        }
    }
    return SIZE_MAX;
}

void diverged_chain_of(const struct diverged_folder *folder, size_t file,
                       struct diverged_chain *chain) {
    const struct divergence_files *files = &folder->files;
    ASSERT(file < files->count);
    *chain = (struct diverged_chain){.files = memory_alloc(files->count * sizeof(size_t))};
    for (size_t before; (before = neighbour(files, file, false)) != SIZE_MAX;) {
        file = before;
    }
    for (; file != SIZE_MAX && chain->count < files->count; file = neighbour(files, file, true)) {
        chain->files[chain->count++] = file;
    }
}

int diverged_chain_find(const struct diverged_folder *folder, const char *name,
                        struct diverged_chain *chain) {
    const struct divergence_files *files = &folder->files;
    uint16_t slot;
    size_t at = files->count - 1;
    while (name == NULL && at > 0 && at < files->count &&
           divergence_is_copy(&files->found[at], &slot)) {
        at--;
    }
    for (size_t i = 0; name != NULL && i <= files->count; i++) {
        if (i == files->count) {
            fprintf(stderr, "tarn-log: there is no file \"%s\" in the directory\n", name);
            return EX_NOINPUT;
        }
        if (strcmp(files->found[i].name, name) == 0) {
            at = i;
            break;
        }
    }
    if (files->count == 0) {
        fprintf(stderr,
                "tarn-log: nothing has diverged: the directory contains no divergence files\n");
        return EX_NOINPUT;
    }
    diverged_chain_of(folder, at, chain);
    return EX_OK;
}

struct lineage_part diverged_chain_fork(const struct diverged_folder *folder,
                                        const struct diverged_chain *chain) {
    const struct segment_header *first = &folder->files.found[chain->files[0]].header;
    bool begins = first->first == first->begin && !history_is_none(&first->parent);
    return (struct lineage_part){
        .history = begins ? first->parent : first->history,
        .position = first->first,
    };
}

/* ---- reading ---- */

static int read_code(const struct diverged_folder *folder, enum oplog_status status) {
    if (status == OPLOG_DONE) {
        return EX_OK;
    }
    if (folder->report.length > 0) {
        fprintf(stderr, "tarn-log: %.*s\n", (int)folder->report.length, folder->report.bytes);
    }
    return status == OPLOG_FAILED ? EX_IOERR : EX_DATAERR;
}

int diverged_chain_read(struct diverged_folder *folder, const struct diverged_chain *chain,
                        divergence_frame frame, void *context) {
    struct divergence_reading reading = {
        .kept = &folder->disk,
        .frame = frame,
        .context = context,
        .report = &folder->report,
    };
    enum oplog_status status = OPLOG_DONE;
    buffer_clear(&folder->report);
    for (size_t i = 0; i < chain->count && status == OPLOG_DONE; i++) {
        status = divergence_file_read(&reading, &folder->files.found[chain->files[i]]);
    }
    return read_code(folder, status);
}

struct gathering {
    struct diverged_changes *changes;
    struct buffer *report;
};

static bool frame_gather(void *context, const struct history *history,
                         const struct oplog_frame *frame) {
    (void)history;
    struct gathering *gathering = context;
    return diverged_changes_add(
        gathering->changes,
        &(struct diverged_frame){.content = frame->content, .time_ms = frame->time_ms},
        gathering->report);
}

int diverged_chain_changes(struct diverged_folder *folder, const struct diverged_chain *chain,
                           struct diverged_changes **changes) {
    *changes = diverged_changes_new();
    struct gathering gathering = {.changes = *changes, .report = &folder->report};
    int code = diverged_chain_read(folder, chain, frame_gather, &gathering);
    if (code == EX_OK) {
        diverged_changes_finish(*changes);
    }
    return code;
}
