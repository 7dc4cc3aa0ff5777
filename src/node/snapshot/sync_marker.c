#include "node/snapshot/sync_marker.h"

#include "base/io/disk_guard.h"
#include "base/io/own_file.h"
#include "base/numbers.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <sys/uio.h>

static constexpr char LOADED[] = OWN_FILE_MAGIC " loaded ";
static constexpr size_t MARKER_BYTES_MAX = 64;

/* Empties the marker of an earlier sync, durably. Another program's file stays as it is. */
static int clear(const struct disk *home, const char *name) {
    int error = 0;
    struct disk_file *file = own_file_check(home, name, OWN_FILE_MAGIC) == 0
                                 ? nullptr
                                 : home->open(home->context, name, false, &error);
    if (file != nullptr) {
        error = home->truncate(file, 0);
        error = error != 0 ? error : home->sync(file);
        home->close(file);
    }
    return error;
}

int sync_marker_create(const struct disk *home) {
    const struct disk_name name = disk_name(home, SYNC_MARKER_NAME);
    int error = 0;
    struct disk_file *file = home->open(home->context, name.text, true, &error);
    if (file != NULL) {
        home->close(file);
        error = 0;
    } else if (error == -EEXIST) {
        error = clear(home, name.text);
    }
    return error != 0 ? error : home->sync_names(home->context);
}

int sync_marker_set_end(const struct disk *home, uint64_t end) {
    const struct disk_name name = disk_name(home, SYNC_MARKER_NAME);
    int error = 0;
    struct disk_file *file = home->open(home->context, name.text, false, &error);
    if (file == nullptr) {
        return error;
    }
    char text[MARKER_BYTES_MAX];
    const int length = snprintf(text, sizeof(text), "%s%" PRIu64 "\n", LOADED, end);
    const struct iovec part = {.iov_base = text, .iov_len = (size_t)length};
    error = home->size(file) == 0 ? home->write(file, &part, 1, 0) : -EEXIST;
    home->close(file);
    return error;
}

bool sync_marker_is_covered(const struct disk *home, uint64_t wal_end) {
    char text[MARKER_BYTES_MAX];
    const size_t length =
        disk_peek(home, disk_name(home, SYNC_MARKER_NAME).text, text, sizeof(text), 0);
    const size_t start = sizeof(LOADED) - 1;
    int64_t end = 0;
    return span_starts_with(span_of(text, length), span_of_string(LOADED)) &&
           text[length - 1] == '\n' &&
           number_parse(span_of(text + start, length - start - 1), &end) &&
           (uint64_t)end <= wal_end;
}

int sync_marker_remove(const struct disk *home) {
    const int error = own_file_remove(home, disk_name(home, SYNC_MARKER_NAME).text, OWN_FILE_MAGIC);
    if (error == -ENOENT || error == -EEXIST) {
        return 0;
    }
    return error != 0 ? error : home->sync_names(home->context);
}
