#include "base/io/control_group.h"

#include "base/buffer.h"
#include "base/io/files.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#define TEXT_BYTES_MAX ((size_t)64 * 1024)
/* Version 1 shows "no limit" as a number just below 2^63. */
#define UNLIMITED_BYTES_MIN ((uint64_t)1 << 62)

/* A walk from the group of this process up to the top group. In a container of version 1 only the
 * top folder exists, and is the container's own group. */
struct walk {
    struct buffer folder; /* of the current group */
    size_t top_length;    /* of the mount point, with which `folder` begins */
    bool is_version_1;
    bool has_failed;    /* a file could not be read, and a later try may succeed */
    struct buffer text; /* of the file that was read last */
};

/* The text of a file of the current group, valid until the next read. Empty if the read fails. */
static const char *read_text(struct walk *walk, const char *name) {
    struct buffer path = BUFFER_EMPTY;
    buffer_append_span(&path, buffer_span(&walk->folder));
    buffer_format(&path, "/%s%c", name, '\0');
    buffer_clear(&walk->text);
    if (file_read_whole(path.bytes, TEXT_BYTES_MAX, &walk->text) == FILE_FAILED) {
        walk->has_failed |= errno == EMFILE || errno == ENFILE || errno == ENOMEM;
    }
    buffer_append_byte(&walk->text, '\0');
    buffer_free(&path);
    return walk->text.bytes;
}

/* The number with which the text begins. 0 for "max", -1, and anything else. */
static uint64_t number_of(const char *text) {
    const long long number = strtoll(text, NULL, 10);
    return number > 0 ? (uint64_t)number : 0;
}

/* Whether a list such as "cpu,cpuacct" has the controller. */
static bool has_controller(struct span list, const char *controller) {
    for (struct span name; span_take_until(&list, ',', &name);) {
        if (span_is(name, controller)) {
            return true;
        }
    }
    return span_is(list, controller);
}

/* Begins at the group of this process. A line of /proc/self/cgroup is ID:CONTROLLERS:PATH. The line
 * of version 2 names no controller, and counts unless version 1 has the controller. */
static struct walk walk_begin(struct span root, const char *controller) {
    struct walk walk = {.folder = BUFFER_EMPTY, .text = BUFFER_EMPTY};
    buffer_append_span(&walk.folder, root);
    struct span rest = span_of_string(read_text(&walk, "proc/self/cgroup"));
    struct span path = span_of_string("/");
    for (struct span line, id, list; !walk.is_version_1 && span_take_line(&rest, &line);) {
        if (span_take_until(&line, ':', &id) && span_take_until(&line, ':', &list)) {
            walk.is_version_1 = has_controller(list, controller);
            path = walk.is_version_1 || list.length == 0 ? line : path;
        }
    }
    buffer_format(&walk.folder, "/sys/fs/cgroup/%s", walk.is_version_1 ? controller : ".");
    walk.top_length = walk.folder.length;
    if (!span_is(path, "/")) {
        buffer_append_span(&walk.folder, path);
    }
    return walk;
}

/* Goes to the parent group. Returns false at the top. */
static bool walk_up(struct walk *walk) {
    struct buffer *folder = &walk->folder;
    if (folder->length == walk->top_length) {
        return false;
    }
    do {
        folder->length--;
    } while (folder->length > walk->top_length && folder->bytes[folder->length] != '/');
    return true;
}

static void walk_end(struct walk *walk) {
    buffer_free(&walk->folder);
    buffer_free(&walk->text);
}

/* The number in the line "NAME NUMBER" of memory.stat or cpu.stat, or 0. */
static uint64_t statistic(struct span text, const char *name) {
    for (struct span line, found; span_take_line(&text, &line);) {
        if (span_take_until(&line, ' ', &found) && span_is(found, name)) {
            return number_of(line.bytes);
        }
    }
    return 0;
}

/* The current group's quota of time in each period, as in struct group_cpu. */
static uint32_t read_quota(struct walk *walk) {
    const char *text = read_text(walk, walk->is_version_1 ? "cpu.cfs_quota_us" : "cpu.max");
    const uint64_t quota = number_of(text);
    const uint64_t period = number_of(walk->is_version_1 ? read_text(walk, "cpu.cfs_period_us")
                                                         : text + strcspn(text, " "));
    if (quota == 0 || period == 0 || quota / period >= UINT32_MAX / CONTROL_GROUP_CORE) {
        return UINT32_MAX;
    }
    const uint64_t share = quota * CONTROL_GROUP_CORE / period;
    return share == 0 ? 1 : (uint32_t)share;
}

bool control_group_cpu(const char *root, struct group_cpu *cpu) {
    struct walk walk = walk_begin(span_of_string(root), "cpu");
    *cpu = (struct group_cpu){.quota = UINT32_MAX};
    do {
        const uint32_t quota = read_quota(&walk);
        if (quota != UINT32_MAX) {
            cpu->quota = quota < cpu->quota ? quota : cpu->quota;
            cpu->throttles +=
                statistic(span_of_string(read_text(&walk, "cpu.stat")), "nr_throttled");
        }
    } while (walk_up(&walk));
    walk_end(&walk);
    return !walk.has_failed;
}

uint32_t control_group_processors(const char *root) {
    struct group_cpu cpu;
    (void)control_group_cpu(root, &cpu);
    if (cpu.quota == UINT32_MAX) {
        return UINT32_MAX;
    }
    return cpu.quota < CONTROL_GROUP_CORE ? 1 : cpu.quota / CONTROL_GROUP_CORE;
}

/* The lower of two limits, where 0 is no limit. */
static uint64_t lower_limit(uint64_t one, uint64_t other) {
    return one == 0 || (other != 0 && other < one) ? other : one;
}

/* The memory limit of the current group, or 0. Above memory.high the kernel does not kill, but it
 * slows the process until the process serves nobody. Version 1 also tells the limit of parents that
 * a container cannot see. */
static uint64_t read_limit(struct walk *walk) {
    uint64_t limit =
        number_of(read_text(walk, walk->is_version_1 ? "memory.limit_in_bytes" : "memory.max"));
    if (!walk->is_version_1) {
        limit = lower_limit(limit, number_of(read_text(walk, "memory.high")));
    } else if (walk->folder.length == walk->top_length) {
        const struct span text = span_of_string(read_text(walk, "memory.stat"));
        limit = lower_limit(limit, statistic(text, "hierarchical_memory_limit"));
    }
    return limit < UNLIMITED_BYTES_MIN ? limit : 0;
}

/* The memory of the current group that the kernel cannot drop. */
static uint64_t read_used(struct walk *walk) {
    const uint64_t all =
        number_of(read_text(walk, walk->is_version_1 ? "memory.usage_in_bytes" : "memory.current"));
    const struct span text = span_of_string(read_text(walk, "memory.stat"));
    const uint64_t caches =
        walk->is_version_1
            ? statistic(text, "total_active_file") + statistic(text, "total_inactive_file")
            : statistic(text, "active_file") + statistic(text, "inactive_file") +
                  statistic(text, "slab_reclaimable");
    return all > caches ? all - caches : 0;
}

bool control_group_memory(const char *root, struct group_memory *memory) {
    struct walk walk = walk_begin(span_of_string(root), "memory");
    *memory = (struct group_memory){0};
    do {
        /* Of two groups with the same limit, the parent is the fuller one. */
        const uint64_t limit = read_limit(&walk);
        if (limit != 0 && limit == lower_limit(limit, memory->limit_bytes)) {
            *memory = (struct group_memory){.limit_bytes = limit, .used_bytes = read_used(&walk)};
        }
    } while (walk_up(&walk));
    walk_end(&walk);
    return !walk.has_failed;
}

/* Returns how much more the current group may swap. Version 1 limits memory and swap together. */
static uint64_t read_free_swap(struct walk *walk) {
    if (walk->is_version_1 && read_text(walk, "memory.swappiness")[0] == '0') {
        return 0;
    }
    const char *text =
        read_text(walk, walk->is_version_1 ? "memory.memsw.limit_in_bytes" : "memory.swap.max");
    const uint64_t limit = number_of(text);
    if ((limit == 0 && text[0] != '0') || limit >= UNLIMITED_BYTES_MIN) {
        return UINT64_MAX;
    }
    uint64_t taken = number_of(
        read_text(walk, walk->is_version_1 ? "memory.limit_in_bytes" : "memory.swap.current"));
    if (walk->is_version_1) {
        taken += statistic(span_of_string(read_text(walk, "memory.stat")), "total_swap");
    }
    return limit > taken ? limit - taken : 0;
}

uint64_t control_group_free_swap(const char *root) {
    struct walk walk = {.folder = BUFFER_EMPTY, .text = BUFFER_EMPTY};
    buffer_append_string(&walk.folder, root);
    uint64_t lowest =
        1024 * statistic(span_of_string(read_text(&walk, "proc/meminfo")), "SwapFree:");
    /* With this setting, the kernel kills a cgroup at its limit rather than swap. */
    const bool avoids_swap = lowest != 0 && read_text(&walk, "proc/sys/vm/swappiness")[0] == '0';
    walk_end(&walk);
    if (lowest == 0 || avoids_swap) {
        return 0;
    }
    walk = walk_begin(span_of_string(root), "memory");
    do {
        const uint64_t bytes = read_free_swap(&walk);
        lowest = bytes < lowest ? bytes : lowest;
    } while (walk_up(&walk));
    walk_end(&walk);
    return walk.has_failed ? 0 : lowest;
}
