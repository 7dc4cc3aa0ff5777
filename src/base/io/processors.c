#define _GNU_SOURCE 1

#include "base/io/processors.h"

#include "base/buffer.h"
#include "base/io/files.h"

#include <sched.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define TEXT_BYTES_MAX 8192

/* Reads the file `name` in the folder, as text that ends with a zero. Empty if that fails. */
static struct buffer read_text(struct span folder, const char *name) {
    struct buffer path = BUFFER_EMPTY;
    struct buffer text = BUFFER_EMPTY;
    buffer_append_span(&path, folder);
    buffer_append(&path, name, strlen(name) + 1);
    if (file_read_whole(path.bytes, TEXT_BYTES_MAX, &text) != FILE_DONE) {
        buffer_clear(&text);
    }
    buffer_append_byte(&text, '\0');
    buffer_free(&path);
    return text;
}

/* Whole processors for so much time in each period. A quota of "max" or -1 is no limit. */
static uint32_t limit_of(const char *quota_text, const char *period_text) {
    long long quota = strtoll(quota_text, NULL, 10);
    long long period = strtoll(period_text, NULL, 10);
    if (quota <= 0 || period <= 0 || quota / period >= UINT32_MAX) {
        return UINT32_MAX;
    }
    return quota < period ? 1 : (uint32_t)(quota / period);
}

/* The limit that one group sets, in the files of version 2 or of version 1. */
static uint32_t limit_of_group(struct span folder) {
    struct buffer both = read_text(folder, "/cpu.max");
    struct buffer quota = read_text(folder, "/cpu.cfs_quota_us");
    struct buffer period = read_text(folder, "/cpu.cfs_period_us");
    const char *blank = strchr(both.bytes, ' ');
    uint32_t limit =
        blank != NULL ? limit_of(both.bytes, blank) : limit_of(quota.bytes, period.bytes);
    buffer_free(&both);
    buffer_free(&quota);
    buffer_free(&period);
    return limit;
}

/* The lowest limit of a group and its parents. The group's path is the rest of a line. */
static uint32_t limit_with_parents(const char *root, const char *mount, const char *group) {
    struct buffer folder = BUFFER_EMPTY;
    buffer_format(&folder, "%s%s", root, mount);
    const size_t top = folder.length;
    buffer_append(&folder, group, strcspn(group, "\n"));
    uint32_t lowest = UINT32_MAX;
    for (size_t end = top; end <= folder.length; end++) {
        if (end == folder.length || folder.bytes[end] == '/') {
            uint32_t limit = limit_of_group(span_of(folder.bytes, end));
            lowest = limit < lowest ? limit : lowest;
        }
    }
    buffer_free(&folder);
    return lowest;
}

uint32_t processors_limit(const char *root) {
    /* For each kind of control group: its prefix in /proc/self/cgroup, and its mount point. */
    static const char *const kinds[][2] = {
        {":cpu,cpuacct:", "/sys/fs/cgroup/cpu"},
        {":cpu:", "/sys/fs/cgroup/cpu"},
        {"0::", "/sys/fs/cgroup"},
    };
    struct buffer groups = read_text(span_of_string(root), "/proc/self/cgroup");
    uint32_t limit = UINT32_MAX;
    for (size_t i = 0; i < sizeof(kinds) / sizeof(kinds[0]) && limit == UINT32_MAX; i++) {
        const char *line = strstr(groups.bytes, kinds[i][0]);
        if (line != NULL) {
            limit = limit_with_parents(root, kinds[i][1], line + strlen(kinds[i][0]));
        }
    }
    buffer_free(&groups);
    return limit;
}

uint32_t processors_count(void) {
    cpu_set_t set;
    /* This fails on machines with more processors than a cpu_set_t holds. */
    long count = sched_getaffinity(0, sizeof(set), &set) == 0 ? CPU_COUNT(&set)
                                                              : sysconf(_SC_NPROCESSORS_ONLN);
    uint32_t limit = processors_limit("");
    return count < 1 ? 1 : count < limit ? (uint32_t)count : limit;
}
