/* Compression notes: warns when value-compression is missing or has no effect.
 *
 * Snapshots and the WAL do not show whether their data was compressed in memory. So a run that has
 * had the option on leaves the empty file compression-used in `dir`. The file stays until a run
 * without the option has loaded its data, because that run may be killed for lack of memory.
 */
#ifndef TARN_SERVER_COMPRESSION_NOTES_H
#define TARN_SERVER_COMPRESSION_NOTES_H

#include "node/config/parts.h"

struct compression_notes {
    atomic_bool was_enabled;    /* at some time in this run; set by cold_setup_apply() */
    bool has_file;              /* the main thread's */
    bool has_told_no_maxmemory; /* worker 0's */
};

/* For --check-config: appends a line for each warning. */
void compression_notes_check(const struct options *options, struct buffer *notes);
/* After the cluster's overrides are applied, and before loading: warns if only the previous run had
 * the option. On the main thread. */
void compression_notes_begin(struct server *server);
/* After loading: creates or removes the file if that is due. The main thread calls the function
 * each second, so that CONFIG SET never waits for the disk. */
void compression_notes_watch(struct server *server);
/* Warns once if maxmemory is not set. On worker 0. */
void compression_notes_cron(struct server *server);

#endif
