/* What the recorder tells the test: a file of records, each with `length` bytes behind it. */
#ifndef TARN_TESTS_POWER_RECORD_H
#define TARN_TESTS_POWER_RECORD_H

#include <stdint.h>

/* Variables of the server's environment. */
#define POWER_FOLDER "TARN_POWER_FOLDER"   /* whose files are recorded; an absolute path */
#define POWER_SYNC_US "TARN_POWER_SYNC_US" /* the longest that a sync takes */
#define POWER_JOURNAL "TARN_POWER_JOURNAL" /* the file of records */

/* Paths begin at the folder and have no slash in front; "" is the folder itself. */
enum power_kind {
    POWER_OPEN,        /* fd, value: 1 for a folder; the path */
    POWER_WRITE,       /* fd, value: the offset; the bytes */
    POWER_RESIZE,      /* fd, value: the new size */
    POWER_GROW,        /* fd, value: the size is at least that now */
    POWER_RENAME,      /* two paths, each with a zero behind it */
    POWER_LINK,        /* likewise */
    POWER_REMOVE,      /* the path */
    POWER_MAKE_FOLDER, /* the path */
    POWER_SYNC_BEGIN,  /* fd, value: a number for the end; a timespec: the file's last write */
    POWER_SYNC_END,    /* value */
};

struct power_record {
    uint32_t kind;
    int32_t fd;
    uint64_t value;
    uint64_t length;
};

#endif
