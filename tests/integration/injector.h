/* The memory that a test shares with injector.c, the library in its servers. Tests reach it through
 * injection.h, and may change the atomic fields at any time. */
#ifndef TARN_TESTS_INTEGRATION_INJECTOR_H
#define TARN_TESTS_INTEGRATION_INJECTOR_H

#include "tests/integration/cold_disk.h"

/* Names the inherited descriptor of a sparse file with one struct injection for each port. */
#define INJECTOR_VARIABLE "TARN_INJECTOR"
/* Alternatively, names a file with one struct injection, of which only the clock offset is used.
 * This also works for servers that take their port from a configuration file. */
#define INJECTOR_CLOCK_VARIABLE "TARN_INJECTOR_CLOCK"
#define INJECTOR_TABLE_BYTES (65536 * sizeof(struct injection))

enum injection_kind {
    INJECTION_READ,      /* read, pread, sendfile */
    INJECTION_WRITE,     /* write, pwrite and their vector forms, fallocate, ftruncate */
    INJECTION_SYNC,      /* fsync, fdatasync, sync_file_range */
    INJECTION_DIRECTORY, /* open with O_CREAT or O_TRUNC, mkdir, rename, link, unlink */
    INJECTION_LOOKUP,    /* any other open, opendir, stat, access, statvfs */
    INJECTION_KINDS,
};

/* Disk faults apply to the data directory and everything in it, except the server log. */
struct injection {
    /* Operations are only counted while a fault is set for their kind, or the disk is full. */
    struct cold_disk_calls calls[INJECTION_KINDS];
    /* If not empty, only paths that contain this string are affected, such as "/log/" or ".cold".
     * Change it only while no fault is set. */
    char path_part[64];
    atomic_bool includes_server_log;
    /* Extending a file fails with ENOSPC, and statvfs() reports no free space. */
    atomic_bool is_full;
    /* Added to the wall clock. Monotonic clocks are not affected. */
    atomic_llong clock_offset_seconds;
    /* The signatures of TLS handshakes. A delay stands for a lack of CPU time. */
    struct cold_disk_calls signatures;
};

#endif
