#define _GNU_SOURCE 1 /* nftw() */

#include "tools/home_copy.h"

#include "base/io/clock.h"
#include "base/io/files.h"
#include "core/oplog/tail.h"

#include <fcntl.h>
#include <ftw.h>
#include <limits.h>
#include <stdio.h>
#include <sys/sendfile.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#define UNFINISHED_SUFFIX ".partial"
#define COPY_BYTES ((size_t)1 << 30) /* with one call */
#define WALK_FILES 4                 /* open at once, while an unfinished copy is removed */

/* The first error ends all further work. */
struct copy {
    int source; /* folders */
    int target;
    int error;
};

/* Notes the errno of a call that has failed. Answers whether the work goes on. */
static bool check(struct copy *copy, bool is_done) {
    if (!is_done && copy->error == 0) {
        copy->error = -errno;
    }
    return copy->error == 0;
}

/* The server's user must be able to use the copy, also if root has made it. */
static void finish(struct copy *copy, int source, int target) {
    struct stat status;
    if (check(copy, fstat(source, &status) == 0)) {
        check(copy, fchown(target, status.st_uid, status.st_gid) == 0 || geteuid() != 0);
        fchmod(target, status.st_mode & (S_IRWXU | S_IRWXG | S_IRWXO));
        errno = S_ISDIR(status.st_mode) ? file_sync_open_directory(target)
                                        : (fsync(target) == 0 ? 0 : errno);
        check(copy, errno == 0);
    }
}

static void close_both(int source, int target) {
    if (source >= 0) {
        close(source);
    }
    if (target >= 0) {
        close(target);
    }
}

static void copy_file(struct copy *copy, const char *name) {
    int source = openat(copy->source, name, O_RDONLY | O_CLOEXEC);
    int target = -1;
    if (check(copy, source >= 0)) {
        target = openat(copy->target, name, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
    }
    ssize_t count = target;
    while (check(copy, count >= 0) && (count = sendfile(target, source, NULL, COPY_BYTES)) != 0) {
    }
    if (copy->error == 0) {
        finish(copy, source, target);
    }
    close_both(source, target);
}

/* A file that is not there is left out. */
static void link_file(struct copy *copy, const char *name) {
    if (copy->error == 0 &&
        linkat(copy->source, name, copy->target, name, AT_SYMLINK_FOLLOW) != 0 && errno != ENOENT) {
        copy_file(copy, name);
    }
}

/* Makes the target's folder. */
static struct copy enter(const struct copy *above, const char *source, const char *target) {
    const int flags = O_RDONLY | O_DIRECTORY | O_CLOEXEC;
    struct copy copy = {.source = -1, .target = -1, .error = above->error};
    if (copy.error == 0 && check(&copy, mkdirat(above->target, target, 0700) == 0)) {
        copy.source = openat(above->source, source, flags);
        check(&copy, copy.source >= 0);
        copy.target = openat(above->target, target, flags | O_NOFOLLOW);
        check(&copy, copy.target >= 0);
    }
    return copy;
}

static int leave(struct copy *copy) {
    if (copy->error == 0) {
        finish(copy, copy->source, copy->target);
    }
    close_both(copy->source, copy->target);
    return copy->error;
}

/* The copy's log begins with the segment in which the last base before the cut ends. */
static size_t first_segment(const struct segments *segments, const struct bases *bases,
                            uint64_t position) {
    uint64_t from = bases_end_before(bases, position);
    size_t first = 0;
    while (first + 1 < segments->count && segments->found[first + 1].name.first < from) {
        first++;
    }
    return first;
}

/* A cut shortens a file in place, so two logs must never share one. Only segments that this cut
 * removes are linked. After a crash the tail has frames that the segments lack. */
static int copy_log(const struct copy *above, const struct log_home *home, size_t first,
                    uint64_t position) {
    const struct segments *segments = home->segments;
    struct copy copy = enter(above, disk_name(&home->disk, LOG_HOME_LOG).text, LOG_HOME_LOG);
    for (size_t i = first; i < segments->count && copy.error == 0; i++) {
        char name[SEGMENT_NAME_BYTES];
        segment_name_write(name, segments->found[i].name);
        (segments->found[i].name.first > position ? link_file : copy_file)(&copy, name);
    }
    if (copy.error == 0 && (faccessat(copy.source, TAIL_NAME, F_OK, 0) == 0 || errno != ENOENT)) {
        copy_file(&copy, TAIL_NAME);
    }
    return leave(&copy);
}

/* Links the earlier snapshots that the copy needs. The copy uses the usual names. */
static int copy_kept(const struct copy *above, const struct log_home *home,
                     const struct bases *bases, uint64_t position) {
    const struct disk_name source = disk_name(&home->disk, BASES_FOLDER);
    if (above->source < 0 || faccessat(above->source, source.text, F_OK, 0) != 0) {
        return above->error;
    }
    struct copy copy = enter(above, source.text, BASES_FOLDER);
    for (size_t i = 0; i < bases->count; i++) {
        if (bases->list[i].place == BASE_KEPT &&
            bases->list[i].end >= bases_end_before(bases, position)) {
            link_file(&copy, bases->list[i].name);
        }
    }
    return leave(&copy);
}

static int remove_one(const char *path, const struct stat *status, int kind, struct FTW *place) {
    (void)status;
    (void)kind;
    (void)place;
    return remove(path);
}

static void name_folder(char name[DISK_NAME_BYTES_MAX]) {
    const int64_t now_ms = clock_wall_ms();
    const time_t seconds = (time_t)(now_ms / 1000);
    struct tm parts;
    size_t length =
        strftime(name, DISK_NAME_BYTES_MAX, "before-cut-%Y%m%dT%H%M%S", gmtime_r(&seconds, &parts));
    snprintf(name + length, DISK_NAME_BYTES_MAX - length, ".%03dZ", (int)(now_ms % 1000));
}

int home_copy_make(const struct log_home *home, const struct bases *bases, uint64_t position,
                   char name[DISK_NAME_BYTES_MAX]) {
    char known[DISK_NAME_BYTES_MAX + sizeof(LOG_HOME_RDB_KNOWN_SUFFIX)];
    char unfinished[PATH_MAX];
    char finished[PATH_MAX];
    name_folder(name);
    snprintf(known, sizeof(known), "%s" LOG_HOME_RDB_KNOWN_SUFFIX, home->rdb);
    snprintf(unfinished, sizeof(unfinished), "%s/%s" UNFINISHED_SUFFIX, home->path, name);
    snprintf(finished, sizeof(finished), "%s/%s", home->path, name);
    struct copy copy =
        enter(&(struct copy){.source = AT_FDCWD, .target = AT_FDCWD}, home->path, unfinished);
    const bool is_made = copy.target >= 0;
    link_file(&copy, home->snapshot);
    link_file(&copy, home->rdb);
    link_file(&copy, known);
    copy.error = copy_kept(&copy, home, bases, position);
    copy.error = copy_log(&copy, home, first_segment(home->segments, bases, position), position);
    if (leave(&copy) == 0 && check(&copy, rename(unfinished, finished) == 0)) {
        copy.error = -file_sync_directory(home->path);
    }
    if (copy.error != 0 && is_made) {
        nftw(unfinished, remove_one, WALK_FILES, FTW_DEPTH | FTW_PHYS);
    }
    return copy.error;
}
