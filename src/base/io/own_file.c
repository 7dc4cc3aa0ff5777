#include "base/io/own_file.h"

#include "base/assertion.h"

#include <errno.h>
#include <string.h>

#define MAGIC_BYTES_MAX 8

int own_file_check(const struct disk *disk, const char *name, const char *magic) {
    size_t length = strlen(magic);
    ASSERT(length <= MAGIC_BYTES_MAX);
    int error = 0;
    struct disk_file *file = disk->open(disk->context, name, false, &error);
    if (file == NULL) {
        return error == -EISDIR || error == -ENXIO ? 0 : error;
    }
    char bytes[MAGIC_BYTES_MAX];
    int64_t count = disk->read(file, bytes, length, 0);
    disk->close(file);
    if (count < 0) {
        return count == -ESPIPE ? 0 : (int)count;
    }
    for (int64_t i = 0; i < count; i++) {
        if (bytes[i] != magic[i] && bytes[i] != 0) {
            return 0;
        }
    }
    return 1;
}

int own_file_remove(const struct disk *disk, const char *name, const char *magic) {
    int status = own_file_check(disk, name, magic);
    return status > 0 ? disk->remove(disk->context, name) : status == 0 ? -EEXIST : status;
}

struct disk_file *own_file_make(const struct disk *disk, const char *name, const char *magic,
                                int *error) {
    struct disk_file *file = disk->open(disk->context, name, true, error);
    if (file == NULL && *error == -EEXIST) {
        *error = own_file_remove(disk, name, magic);
        file = *error == 0 ? disk->open(disk->context, name, true, error) : NULL;
    }
    return file;
}
