#include "tools/newer_snapshot.h"

#include "base/memory.h"
#include "tools/log_base.h"
#include "tools/log_home.h"

#include <stdio.h>
#include <string.h>

#define SUFFIX LOG_HOME_SNAPSHOT_SUFFIX

struct search {
    const struct segments *segments;
    const struct disk *disk;
    uint64_t position;
    struct newer_snapshot *newer;
    bool is_found;
};

/* Whatever cannot be read is no snapshot that a start would load. */
static void look(void *context, const char *name) {
    struct search *search = context;
    size_t length = strlen(name);
    const size_t suffix = sizeof(SUFFIX) - 1;
    if (search->is_found || length <= suffix || length >= DISK_NAME_BYTES_MAX ||
        strcmp(name + length - suffix, SUFFIX) != 0) {
        return;
    }
    struct snapshot_reader *snapshot = NULL;
    struct buffer ignored = BUFFER_EMPTY;
    if (snapshot_reader_open(search->disk, name, &snapshot, &ignored) == SNAPSHOT_READ_DONE) {
        bool is_ours = log_base_holds_end(search->segments, snapshot);
        search->newer->end = snapshot->end.end;
        search->is_found = is_ours && snapshot->end.end > search->position;
        search->newer->has_base |= is_ours && !search->is_found;
        snapshot_reader_close(snapshot);
    }
    memcpy(search->newer->name, name, length + 1);
    buffer_free(&ignored);
}

bool newer_snapshot_find(const struct segments *segments, const char *log_folder, uint64_t position,
                         struct newer_snapshot *newer) {
    struct disk disk;
    struct search search = {
        .segments = segments, .disk = &disk, .position = position, .newer = newer};
    newer->has_base = false;
    char *above = log_home_path(log_folder);
    if (disk_open(&disk, above) == 0) {
        disk.list(disk.context, look, &search);
        disk_close(&disk);
    }
    memory_free(above);
    return search.is_found;
}

#define FORCE "Use --force to truncate the WAL anyway.\n"

void newer_snapshot_explain_base(const struct segments *segments, uint64_t position) {
    fprintf(stderr,
            "tarn-log: not cut: the WAL begins at position %llu, and no snapshot ends between "
            "there and position %llu. The server could not start from the remaining files.\n"
            "Copy such a snapshot into the data directory, then try again.\n" FORCE,
            (unsigned long long)segments->found[0].name.first, (unsigned long long)position);
}

void newer_snapshot_explain(const struct newer_snapshot *newer, const struct segments *segments,
                            uint64_t position) {
    uint64_t first = segments->found[0].name.first;
    int stem = (int)(strlen(newer->name) - (sizeof(SUFFIX) - 1));
    fprintf(stderr,
            "tarn-log: not cut: the snapshot \"%s\" contains writes up to position %llu. The next "
            "startup would load it and restore the writes that you want to discard from position "
            "%llu on.\n",
            newer->name, (unsigned long long)newer->end, (unsigned long long)position);
    if (segment_begins_empty(&segments->found[0])) {
        fprintf(stderr,
                "The WAL contains all data: move %s, %.*s.rdb and %.*s.rdb.id to another "
                "directory, then cut again.\n",
                newer->name, stem, newer->name, stem, newer->name);
    } else {
        fprintf(stderr,
                "The WAL begins at position %llu. Replace the snapshot with an older one that ends "
                "between there and position %llu, then cut again.\n",
                (unsigned long long)first, (unsigned long long)position);
    }
    fprintf(stderr, FORCE);
}
