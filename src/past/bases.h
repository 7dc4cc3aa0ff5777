/* Bases: the snapshots from which the log goes on without a gap. A moment is rebuilt from the
 * newest base before it.
 *
 * Thread: any. The functions block, and change no file.
 */
#ifndef TARN_PAST_BASES_H
#define TARN_PAST_BASES_H

#include "past/past_files.h"
#include "snapshot/snapshot_reader.h"

#define BASES_FOLDER "undo" /* in `dir` */

enum base_place {
    BASE_EMPTY, /* no file: the log has everything since the node was empty */
    BASE_KEPT,  /* an earlier snapshot, in BASES_FOLDER */
    BASE_LAST,  /* the snapshot that a start loads */
};

struct base {
    enum base_place place;
    char name[DISK_NAME_BYTES_MAX];
    uint64_t end;   /* the position from which the log goes on */
    int64_t end_ms; /* the earliest moment that it serves */
    uint64_t size_bytes;
};

struct bases {
    struct base *list; /* oldest first */
    size_t count;
};

/* Leaves out files that are damaged, or that the log does not go on from. False: a folder cannot be
 * read, and a sentence is appended to the report. */
bool bases_list(const struct past_files *files, struct bases *bases, struct buffer *report);
void bases_free(struct bases *bases);

/* Opens the base's file, and checks that it is still that base. *reader is NULL for BASE_EMPTY. The
 * reader stays good when the file is removed. False: a sentence is appended to the report. */
bool base_open(const struct past_files *files, const struct base *base,
               struct snapshot_reader **reader, struct buffer *report);

#endif
