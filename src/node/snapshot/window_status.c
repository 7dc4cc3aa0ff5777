#include "node/snapshot/window_status.h"

#include "base/io/disk_guard.h"
#include "base/io/own_file.h"
#include "base/numbers.h"

#include <inttypes.h>
#include <stdio.h>
#include <sys/uio.h>

#define FILE_NAME "undo-status"
#define LABEL OWN_FILE_MAGIC " undo-window "

constexpr size_t FILE_BYTES_MAX = sizeof(LABEL) + NUMBER_TEXT_BYTES_MAX + 1;

int64_t window_status_read(const struct disk *home) {
    char bytes[FILE_BYTES_MAX];
    const size_t length = disk_peek(home, disk_name(home, FILE_NAME).text, bytes, sizeof(bytes), 0);
    const struct span label = span_of_string(LABEL);
    int64_t window_s = 0;
    const bool is_valid =
        span_starts_with(span_of(bytes, length), label) && bytes[length - 1] == '\n' &&
        number_parse(span_of(bytes + label.length, length - label.length - 1), &window_s);
    return is_valid ? window_s : -1;
}

int window_status_write(const struct disk *home, int64_t window_s) {
    int error = 0;
    struct disk_file *file =
        own_file_make(home, disk_name(home, FILE_NAME).text, OWN_FILE_MAGIC, &error);
    if (file == nullptr) {
        return error;
    }
    char bytes[FILE_BYTES_MAX];
    const int length = snprintf(bytes, sizeof(bytes), LABEL "%" PRId64 "\n", window_s);
    error = home->write(file, &(struct iovec){.iov_base = bytes, .iov_len = (size_t)length}, 1, 0);
    home->close(file);
    return error;
}
