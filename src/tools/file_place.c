#include "tools/file_place.h"

#include "base/buffer.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <sysexits.h>
#include <unistd.h>

bool file_place_check_local(const char *program, const char *path) {
    const size_t length = strcspn(path, "/");
    const bool is_url = length > 1 && strncmp(path + length - 1, "://", 3) == 0;
    if (is_url) {
        fprintf(stderr, "%s: \"%s\" is a URL: specify a local path\n", program, path);
    }
    return !is_url;
}

int file_place_open(struct file_place *place, const char *program, const char *path, int code) {
    if (!file_place_check_local(program, path)) {
        return code;
    }
    const char *slash = strrchr(path, '/');
    place->name = slash == NULL ? path : slash + 1;
    if (*place->name == '\0' || strlen(place->name) >= DISK_NAME_BYTES_MAX) {
        fprintf(stderr, "%s: \"%s\" is not a valid file name\n", program, path);
        return code;
    }
    struct buffer folder = BUFFER_EMPTY;
    if (slash == NULL) {
        buffer_append_string(&folder, ".");
    } else {
        buffer_append(&folder, path, (size_t)(slash - path) + 1);
    }
    buffer_append_byte(&folder, '\0');
    /* A folder that is opened is made if it is not there. */
    int rights = code == EX_CANTCREAT ? W_OK | X_OK : F_OK;
    int error = access(folder.bytes, rights) == 0 ? disk_open(&place->disk, folder.bytes) : -errno;
    if (error != 0) {
        fprintf(stderr, "%s: cannot open \"%s\": %s\n", program, folder.bytes, strerror(-error));
    }
    buffer_free(&folder);
    return error == 0 ? 0 : code;
}

void file_place_close(struct file_place *place) {
    disk_close(&place->disk);
}
