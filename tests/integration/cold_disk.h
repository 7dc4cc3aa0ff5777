/* What a test shares with cold_disk.c, the library in its server. The test may set the fields at
 * any time. They concern only the files of cold values. */
#ifndef TARN_TESTS_INTEGRATION_COLD_DISK_H
#define TARN_TESTS_INTEGRATION_COLD_DISK_H

#include <stdatomic.h>

/* In the server's environment: the inherited descriptor of a file that holds a struct cold_disk. */
#define COLD_DISK_VARIABLE "TARN_COLD_DISK"

struct cold_disk_calls {
    atomic_bool stall;     /* calls wait while this is true */
    atomic_int delay_us;   /* each call takes so much longer */
    atomic_int error;      /* calls fail with this errno, unless it is 0 */
    atomic_int error_once; /* likewise, but only the next call */
    /* Set by the library. */
    atomic_int waiting; /* calls that are stalled now */
    atomic_llong count; /* calls that have begun */
};

struct cold_disk {
    struct cold_disk_calls reads;
    struct cold_disk_calls writes;
};

#endif
