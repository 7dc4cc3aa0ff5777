/* Disk probe: measures the working directory's file system for a thread that must not block on the
 * disk. Even statvfs() can hang on a network file system.
 *
 * One owner, one thread at a time.
 */
#ifndef TARN_IO_DISK_PROBE_H
#define TARN_IO_DISK_PROBE_H

#include <stdint.h>

/* The results of file_system_size() and file_system_free(). */
struct disk_space {
    uint64_t size_bytes;
    uint64_t free_bytes;
    int64_t file_modified_s; /* see disk_probe_set_file(); 0: there is no such file */
};

struct disk_probe;

/* Takes the first measurement on the calling thread. */
struct disk_probe *disk_probe_new(void);
/* Waits for a measurement that is in progress. */
void disk_probe_free(struct disk_probe *probe);

/* Makes later measurements include the modification time of this file. */
void disk_probe_set_file(struct disk_probe *probe, const char *name);
/* Measures again. Returns the previous result if that takes more than a few milliseconds. */
struct disk_space disk_probe_measure(struct disk_probe *probe);

#endif
