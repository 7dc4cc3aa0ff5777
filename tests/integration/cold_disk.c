/* Loaded into a server before all libraries: stalls, slows or fails the reads and writes of the
 * files of cold values, as the test says (cold_disk.h). */
#define _GNU_SOURCE 1

#include "tests/integration/cold_disk.h"

#include <errno.h>
#include <linux/filter.h>
#include <linux/seccomp.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <sys/uio.h>
#include <unistd.h>

#define NAME_END ".cold"
#define STALL_US 1000

static struct cold_disk *disk;

/* Asynchronous reads would pass this library by. Without them the server reads on threads. */
static bool forbid_asynchronous_reads(void) {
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

__attribute__((constructor)) static void begin(void) {
    const char *text = getenv(COLD_DISK_VARIABLE);
    const int fd = text == NULL ? -1 : (int)strtol(text, NULL, 10);
    disk = mmap(NULL, sizeof(*disk), PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);
    if (disk == MAP_FAILED || !forbid_asynchronous_reads()) {
        perror("cold_disk.so");
        abort();
    }
}

static bool is_cold_file(int fd) {
    char link[32];
    char path[1024] = {0};
    snprintf(link, sizeof(link), "/proc/self/fd/%d", fd);
    return disk != NULL && readlink(link, path, sizeof(path) - 1) > 0 &&
           strstr(path, NAME_END) != NULL;
}

/* Holds one call up. Returns false, and sets errno, if the call has to fail. */
static bool admit(struct cold_disk_calls *calls) {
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

ssize_t pread(int fd, void *buf, size_t nbytes, off_t offset) {
    if (is_cold_file(fd) && !admit(&disk->reads)) {
        return -1;
    }
    return syscall(SYS_pread64, fd, buf, nbytes, offset);
}

ssize_t pwritev(int fd, const struct iovec *iovec, int count, off_t offset) {
    if (is_cold_file(fd) && !admit(&disk->writes)) {
        return -1;
    }
    return syscall(SYS_pwritev, fd, iovec, count, offset, 0L);
}

/* The same functions, by the names that programs with large file offsets use. */
__typeof__(pread64) pread64 __attribute__((alias("pread")));
__typeof__(pwritev64) pwritev64 __attribute__((alias("pwritev")));
