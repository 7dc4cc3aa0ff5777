/* Code shared by the preloaded libraries that inject disk faults: cold_disk.c and injector.c. */
#ifndef TARN_TESTS_INTEGRATION_DISK_CALLS_H
#define TARN_TESTS_INTEGRATION_DISK_CALLS_H

#include "tests/integration/cold_disk.h"

#include <errno.h>
#include <linux/filter.h>
#include <linux/seccomp.h>
#include <stddef.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <unistd.h>

#define STALL_US 1000

/* Asynchronous reads would pass this library by. Without them the server reads on threads. */
static inline bool forbid_asynchronous_reads(void) {
    struct sock_filter steps[] = {
        BPF_STMT(BPF_LD | BPF_W | BPF_ABS, offsetof(struct seccomp_data, nr)),
        BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, SYS_io_setup, 0, 1),
        BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ERRNO | ENOSYS),
        BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ALLOW),
    };
    struct sock_fprog filter = {.len = sizeof(steps) / sizeof(steps[0]), .filter = steps};
    return prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0) == 0 &&
           prctl(PR_SET_SECCOMP, SECCOMP_MODE_FILTER, &filter) == 0;
}

/* Holds one call up. Returns false, and sets errno, if the call has to fail. */
static inline bool admit(struct cold_disk_calls *calls) {
    calls->count++;
    if (calls->stall) {
        calls->waiting++;
        while (calls->stall) {
            usleep(STALL_US);
        }
        calls->waiting--;
    }
    if (calls->delay_us > 0) {
        usleep((useconds_t)calls->delay_us);
    }
    const int once = atomic_exchange(&calls->error_once, 0);
    errno = once != 0 ? once : calls->error;
    return errno == 0;
}

#endif
