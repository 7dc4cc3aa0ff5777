#include "node/snapshot/private_files.h"

#include "base/io/disk_guard.h"
#include "base/io/own_file.h"
#include "core/undo/bases.h"
#include "node/config/data_folder.h"

#include <fnmatch.h>
#include <stdio.h>
#include <string.h>

/* Of undo/former-ID/log/. */
constexpr int DEPTH_MAX = 3;

static bool has_own_format(const struct disk *directory, const char *name) {
    char bytes[sizeof(OWN_FILE_MAGIC) - 1];
    return disk_peek(directory, name, bytes, sizeof(bytes), 0) == sizeof(bytes) &&
           memcmp(bytes, OWN_FILE_MAGIC, sizeof(bytes)) == 0;
}

static void close_file(const struct disk *directory, const char *name) {
    /* The stray keys of a slot migration are saved as plain commands. */
    if (disk_is_open_to_others(directory, name) &&
        (has_own_format(directory, name) || fnmatch("slot-[0-9]*.aof", name, 0) == 0)) {
        disk_close_to_others(directory, name);
    }
}

struct walk {
    const struct disk *directory;
    int depth;
};

/* Closes a file, or the files in a directory. */
static void close_entry(void *context, const char *name) {
    const struct walk *walk = context;
    struct disk inside;
    if (walk->depth < DEPTH_MAX && disk_open_inside(&inside, walk->directory, name) == 0) {
        (void)inside.list(inside.context, close_entry,
                          &(struct walk){.directory = &inside, .depth = walk->depth + 1});
        disk_close(&inside);
    } else {
        close_file(walk->directory, name);
    }
}

/* Closes an entry of the data directory if its name is one of this server's. */
static void close_if_own(void *context, const char *name) {
    static const char *const patterns[] = {
        SAVING_LOG,
        SAVING_LOG_OLD,
        SAVING_DIVERGENCE,
        BASES_FOLDER,
        ("rescue-*" SAVING_FILE_SUFFIX),
        "clock-status",
        "backup-status",
        "undo-status",
    };
    const struct walk *walk = context;
    const size_t length = strlen(walk->directory->prefix);
    if (strncmp(name, walk->directory->prefix, length) != 0) {
        return;
    }
    for (size_t i = 0; i < sizeof(patterns) / sizeof(patterns[0]); i++) {
        if (fnmatch(patterns[i], name + length, 0) == 0) {
            close_entry(context, name);
        }
    }
}

void private_files_close_snapshot(const struct disk *home, const char *snapshot) {
    char old[DISK_NAME_BYTES_MAX + sizeof(".old")];
    snprintf(old, sizeof(old), "%s.old", snapshot);
    close_file(home, snapshot);
    close_file(home, old);
}

void private_files_close_all(const struct disk *home) {
    (void)home->list(home->context, close_if_own, &(struct walk){.directory = home});
}
