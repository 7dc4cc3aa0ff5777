/* Loaded into a server before all libraries: stalls, slows or fails the reads and writes of the
 * files of cold values, as the test says (cold_disk.h). */
#define _GNU_SOURCE 1

#include "tests/integration/cold_disk.h"

#include "tests/integration/disk_calls.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/syscall.h>
#include <sys/uio.h>
#include <unistd.h>

#define NAME_END ".cold"

static struct cold_disk *disk;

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
typeof(pread) pread64 __attribute__((alias("pread")));
typeof(pwritev) pwritev64 __attribute__((alias("pwritev")));
