#define _GNU_SOURCE 1 /* F_SETLEASE */

#include "node/snapshot/aof_known.h"

#include "base/hash/hash.h"
#include "base/io/disk_guard.h"
#include "base/io/files.h"
#include "base/io/own_file.h"
#include "core/snapshot/aof_manifest.h"
#include "node/snapshot/foreign_file.h"

#include <fcntl.h>
#include <inttypes.h>
#include <linux/magic.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <sys/vfs.h>
#include <unistd.h>

#define MANIFEST_BYTES_MAX ((size_t)1024 * 1024)
#define MEMORY_LABEL OWN_FILE_MAGIC " aof "
#define MEMORY_BYTES_MAX (PATH_MAX + 64)
#define MEMORY_MODE 0600

/* ---- the AOF ---- */

/* Makes AOF describe this file, and returns whether it exists. */
static bool try_name(struct aof_found *aof, const struct server_options *options,
                     bool has_manifest) {
    *aof = (struct aof_found){.has_manifest = has_manifest,
                              .directory = has_manifest ? options->appenddirname : "."};
    snprintf(aof->name, sizeof(aof->name), "%s%s", options->appendfilename,
             has_manifest ? AOF_MANIFEST_SUFFIX : "");
    snprintf(aof->path, sizeof(aof->path), "%s%s%s", has_manifest ? aof->directory : "",
             has_manifest ? "/" : "", aof->name);
    aof->is_present = !file_is_absent(aof->path);
    return aof->is_present;
}

/* Returns false, with an empty manifest, if it is unreadable or invalid. */
static bool read_manifest(const struct aof_found *aof, struct aof_manifest *manifest) {
    struct buffer text = BUFFER_EMPTY;
    struct buffer ignored = BUFFER_EMPTY;
    *manifest = (struct aof_manifest){.count = 0};
    const bool is_read = file_read_whole(aof->path, MANIFEST_BYTES_MAX, &text) == FILE_DONE &&
                         aof_manifest_parse(manifest, aof->name, buffer_span(&text), &ignored);
    buffer_free(&ignored);
    buffer_free(&text);
    return is_read;
}

/* Whether a process has the file open for writing, in which case the kernel refuses a read lease. A
 * conflict during the lease sends a signal, so one that is ignored is chosen. */
static bool has_writer(const struct disk *directory, const char *name) {
    const int fd = openat(disk_directory_fd(directory), name, O_RDONLY | O_NONBLOCK | O_CLOEXEC);
    if (fd < 0) {
        return false;
    }
    const bool is_refused = fcntl(fd, F_SETSIG, SIGWINCH) == 0 &&
                            fcntl(fd, F_SETLEASE, F_RDLCK) != 0 && errno == EAGAIN;
    /* NFS refuses leases with the same error, so only a local file system is believed. */
    struct statfs system;
    const bool is_local = fstatfs(fd, &system) == 0 && system.f_type != NFS_SUPER_MAGIC &&
                          system.f_type != SMB2_SUPER_MAGIC && system.f_type != CIFS_SUPER_MAGIC;
    close(fd);
    return is_refused && is_local;
}

/* Adds one data file to the fingerprint and the modification time. */
static void add_file(struct aof_found *aof, const struct disk *directory, const char *name) {
    struct fingerprint file;
    aof->is_in_use |= has_writer(directory, name);
    if (foreign_file_fingerprint(directory, name, &file) != 0) {
        aof->is_complete = false;
    } else if (file.size_bytes > 0) {
        aof->fingerprint = hash_bytes(span_of(&file.hash, sizeof(file.hash)), aof->fingerprint);
        aof->changed_ms = file.written_ms > aof->changed_ms ? file.written_ms : aof->changed_ms;
    }
}

void aof_find(const struct server_options *options, struct aof_found *aof) {
    struct disk directory;
    if ((!try_name(aof, options, true) && !try_name(aof, options, false)) ||
        disk_open(&directory, aof->directory) != 0) {
        return;
    }
    struct aof_manifest manifest = {.count = 0};
    aof->is_complete = !aof->has_manifest || read_manifest(aof, &manifest);
    if (!aof->has_manifest) {
        add_file(aof, &directory, aof->name);
    }
    for (size_t i = 0; i < manifest.count; i++) {
        add_file(aof, &directory, manifest.names[i]);
    }
    aof_manifest_free(&manifest);
    disk_close(&directory);
}

/* ---- the memory ---- */

static const char *const relation_words[] = {
    [AOF_SEEN] = "seen", [AOF_FOREIGN] = "foreign", [AOF_OWN] = "own", [AOF_IMPORTED] = "imported"};

struct disk_name aof_memory_name(const char *dbfilename) {
    struct disk_name name;
    snprintf(name.text, sizeof(name.text), "%.120s" AOF_KNOWN_SUFFIX, dbfilename);
    return name;
}

void aof_recall(const struct disk *home, const char *dbfilename, struct aof_memory *memory) {
    char text[MEMORY_BYTES_MAX] = "";
    char word[sizeof("imported")] = "";
    int path_offset = 0;
    *memory = (struct aof_memory){.relation = AOF_NEVER_SEEN};
    (void)disk_peek(home, aof_memory_name(dbfilename).text, text, sizeof(text) - 1, 0);
    (void)sscanf(text, MEMORY_LABEL "%8s %16" SCNx64 " %n", word, &memory->fingerprint,
                 &path_offset);
    for (int i = AOF_SEEN; path_offset > 0 && i <= AOF_IMPORTED; i++) {
        if (strcmp(word, relation_words[i]) == 0) {
            const char *path = text + path_offset;
            memory->relation = (enum aof_relation)i;
            snprintf(memory->path, sizeof(memory->path), "%.*s", (int)strcspn(path, "\n"), path);
        }
    }
}

int aof_remember(const struct disk *home, const char *dbfilename, const struct aof_found *aof,
                 enum aof_relation relation) {
    ASSERT(relation != AOF_NEVER_SEEN);
    const struct disk_name name = aof_memory_name(dbfilename);
    char text[MEMORY_BYTES_MAX];
    if (own_file_check(home, name.text, OWN_FILE_MAGIC) == 0) {
        return -EEXIST;
    }
    snprintf(text, sizeof(text), MEMORY_LABEL "%s %016" PRIx64 " %s\n", relation_words[relation],
             aof->fingerprint, aof->path);
    return -file_replace(name.text, span_of_string(text), MEMORY_MODE);
}
