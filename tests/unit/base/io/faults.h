/* System calls of the test program that fail as those of some file systems do: what is linked
 * statically calls these functions instead of the C library's.
 *
 *     fault_readdir = EIO;
 *     ck_assert_int_eq(disk.list(disk.context, found, NULL), -EIO);
 *     fault_readdir = 0;
 */
#ifndef TARN_TESTS_UNIT_IO_FAULTS_H
#define TARN_TESTS_UNIT_IO_FAULTS_H

#include <dirent.h>
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

static int fault_readdir;    /* an errno, at the end of a folder; 0: none */
static int fault_fsync;      /* an errno, for folders */
static int fault_flock;      /* an errno */
static bool fault_flock_nfs; /* an exclusive lock needs a descriptor that is open for writing */

static ino_t fault_synced; /* the last folder that was synced */

struct dirent *readdir(DIR *names) {
    struct dirent *(*next)(DIR *) = NULL;
    *(void **)&next = dlsym(RTLD_NEXT, "readdir");
    struct dirent *entry = next(names);
    if (entry == NULL && fault_readdir != 0) {
        errno = fault_readdir;
    }
    return entry;
}

int fsync(int fd) {
    struct stat status;
    if (fstat(fd, &status) == 0 && S_ISDIR(status.st_mode)) {
        fault_synced = status.st_ino;
        if (fault_fsync != 0) {
            errno = fault_fsync;
            return -1;
        }
    }
    return (int)syscall(SYS_fsync, fd);
}

int flock(int fd, int operation) {
    bool is_refused = fault_flock_nfs && (operation & LOCK_EX) != 0 &&
                      (fcntl(fd, F_GETFL) & O_ACCMODE) == O_RDONLY;
    if (fault_flock != 0 || is_refused) {
        errno = is_refused ? EBADF : fault_flock;
        return -1;
    }
    return (int)syscall(SYS_flock, fd, operation);
}

#endif
