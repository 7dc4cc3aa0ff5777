#include "node/cluster/restarts.h"

#include "base/bytes.h"
#include "base/io/own_file.h"

#include <string.h>
#include <sys/uio.h>

#define FILE_NAME "restarts"
#define FILE_MAGIC OWN_FILE_MAGIC "RST1"
#define MAGIC_BYTES 8
#define FILE_BYTES (MAGIC_BYTES + RESTARTS_MAX * sizeof(int64_t))
#define RECENT_MS (INT64_C(3600) * 1000)

/* Reads the earlier restarts into all places but the first. */
static void load(struct restarts *restarts, const struct disk *disk) {
    int error = 0;
    struct disk_file *file = disk->open(disk->context, FILE_NAME, false, &error);
    if (file == NULL) {
        return;
    }
    char bytes[FILE_BYTES];
    if (disk->read(file, bytes, sizeof(bytes), 0) == (int64_t)sizeof(bytes) &&
        memcmp(bytes, FILE_MAGIC, MAGIC_BYTES) == 0) {
        for (size_t i = 0; i + 1 < RESTARTS_MAX; i++) {
            restarts->times_ms[i + 1] =
                (int64_t)bytes_load_u64(bytes + MAGIC_BYTES + i * sizeof(int64_t));
        }
    }
    disk->close(file);
}

void restarts_record(struct restarts *restarts, const struct disk *disk, int64_t now_ms) {
    *restarts = (struct restarts){.times_ms = {now_ms}};
    load(restarts, disk);
    char bytes[FILE_BYTES] = FILE_MAGIC;
    for (size_t i = 0; i < RESTARTS_MAX; i++) {
        bytes_store_u64(bytes + MAGIC_BYTES + i * sizeof(int64_t), (uint64_t)restarts->times_ms[i]);
    }
    int error = 0;
    struct disk_file *file = own_file_make(disk, FILE_NAME, OWN_FILE_MAGIC, &error);
    if (file != NULL) {
        (void)disk->write(file, &(struct iovec){.iov_base = bytes, .iov_len = sizeof(bytes)}, 1, 0);
        disk->close(file);
    }
}

uint32_t restarts_count_recent(const struct restarts *restarts, int64_t now_ms) {
    uint32_t count = 0;
    for (size_t i = 0; i < RESTARTS_MAX; i++) {
        const int64_t time_ms = restarts->times_ms[i];
        count += time_ms != 0 && time_ms > now_ms - RECENT_MS && time_ms <= now_ms;
    }
    return count;
}
