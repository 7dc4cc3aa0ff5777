#include "node/config/data_folder.h"

#include <stdio.h>
#include <string.h>

void saving_file_name(const char *dbfilename, char *name) {
    size_t length = strlen(dbfilename);
    const char *suffix = ".rdb";
    if (length > strlen(suffix) && strcmp(dbfilename + length - strlen(suffix), suffix) == 0) {
        length -= strlen(suffix);
    }
    snprintf(name, DISK_NAME_BYTES_MAX, "%.*s" SAVING_FILE_SUFFIX, (int)length, dbfilename);
}
