#include "node/snapshot/window_status.h"

#include "base/buffer.h"
#include "base/io/disk_guard.h"
#include "base/io/own_file.h"
#include "base/numbers.h"

#include <errno.h>
#include <inttypes.h>
#include <sys/uio.h>

#define FILE_NAME "undo-status"
#define LABEL OWN_FILE_MAGIC " undo-window "

constexpr size_t FILE_BYTES_MAX =
    sizeof(LABEL) + (1 + 2 * WINDOW_STATUS_AGES_MAX) * (NUMBER_TEXT_BYTES_MAX + 1);

/* Removes a number that is not negative, and the separator after it. */
static bool take_number(struct span *rest, char separator, int64_t *number) {
    struct span text;
    return span_take_until(rest, separator, &text) && number_parse(text, number) && *number >= 0;
}

struct window_status window_status_read(const struct disk *home) {
    char bytes[FILE_BYTES_MAX];
    const size_t length = disk_peek(home, disk_name(home, FILE_NAME).text, bytes, sizeof(bytes), 0);
    const struct span label = span_of_string(LABEL);
    if (!span_starts_with(span_of(bytes, length), label)) {
        return (struct window_status){.window_s = -1};
    }
    struct span rest = span_of(bytes + label.length, length - label.length);
    struct window_status status = {};
    if (!take_number(&rest, '\n', &status.window_s)) {
        return (struct window_status){.window_s = -1};
    }
    struct window_age age;
    while (take_number(&rest, ' ', &age.id_ms) && take_number(&rest, '\n', &age.age_ms) &&
           age.age_ms <= INT64_MAX / 2) { /* Differences of times must not overflow. */
        window_status_add(&status, age);
    }
    return status;
}

int64_t window_status_age_ms(const struct window_status *status, int64_t id_ms) {
    for (size_t i = 0; i < status->count; i++) {
        if (status->ages[i].id_ms == id_ms) {
            return status->ages[i].age_ms;
        }
    }
    return 0;
}

void window_status_add(struct window_status *status, struct window_age age) {
    if (status->count < WINDOW_STATUS_AGES_MAX) {
        status->ages[status->count++] = age;
    }
}

int window_status_write(const struct disk *home, const struct window_status *status) {
    const struct disk_name name = disk_name(home, FILE_NAME);
    const int is_own = own_file_check(home, name.text, OWN_FILE_MAGIC);
    int error = -EEXIST;
    struct disk_file *file =
        is_own == 0 ? nullptr : home->open(home->context, name.text, is_own < 0, &error);
    if (file == nullptr) {
        return error;
    }
    struct buffer text = BUFFER_EMPTY;
    buffer_format(&text, LABEL "%" PRId64 "\n", status->window_s);
    for (size_t i = 0; i < status->count; i++) {
        buffer_format(&text, "%" PRId64 " %" PRId64 "\n", status->ages[i].id_ms,
                      status->ages[i].age_ms);
    }
    error =
        home->write(file, &(struct iovec){.iov_base = text.bytes, .iov_len = text.length}, 1, 0);
    error = error != 0 ? error : home->truncate(file, text.length);
    home->close(file);
    buffer_free(&text);
    return error;
}
