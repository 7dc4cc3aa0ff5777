#include "node/snapshot/rdb_known.h"

#include "base/buffer.h"
#include "base/hash/hash.h"
#include "base/io/clock.h"
#include "base/io/own_file.h"
#include "core/snapshot/rdb_envelope.h"
#include "core/snapshot/rdb_format.h"
#include "node/config/data_folder.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <sys/uio.h>

#define ID_MAGIC "# By"
#define ID_BYTES_MAX ((size_t)1024)
/* So many of the first bytes and of the last ones. */
#define PRINT_BYTES ((size_t)4096)
#define PRINT_TEXT_BYTES 17 /* with its zero */

struct print {
    char text[PRINT_TEXT_BYTES];
    int64_t written_ms; /* the RDB file; 0: it is not known */
};

/* Whether another file has the name, which is to stay. */
static bool is_strange(const struct disk *folder, const char *name, const char *magic) {
    return own_file_check(folder, name, magic) == 0;
}

static bool id_name(char *id, const char *name) {
    return (size_t)snprintf(id, DISK_NAME_BYTES_MAX, "%s" SAVING_RDB_KNOWN_SUFFIX, name) <
           DISK_NAME_BYTES_MAX;
}

/* ---- prints ---- */

/* Answers how many bytes they are, or a negative errno. */
static int64_t read_ends(const struct disk *folder, struct disk_file *file, uint64_t size,
                         char *bytes) {
    uint64_t last = size > PRINT_BYTES ? size - PRINT_BYTES : 0;
    int64_t count = folder->read(file, bytes, PRINT_BYTES, 0);
    int64_t more = count < 0 ? count : folder->read(file, bytes + count, PRINT_BYTES, last);
    return more < 0 ? more : count + more;
}

/* -ENOENT: there is no such file. */
static int print_read(const struct disk *folder, const char *name, struct print *print) {
    int error = 0;
    struct disk_file *file = folder->open(folder->context, name, false, &error);
    if (file == NULL) {
        return error;
    }
    char bytes[2 * PRINT_BYTES];
    int64_t size = folder->size(file);
    int64_t count = size < 0 ? size : read_ends(folder, file, (uint64_t)size, bytes);
    struct disk_identity identity;
    bool is_told = folder->identify != NULL && folder->identify(file, &identity);
    print->written_ms = is_told ? identity.written_ms : 0;
    folder->close(file);
    if (count < 0) {
        return (int)count;
    }
    snprintf(print->text, sizeof(print->text), "%016llx",
             (unsigned long long)hash_bytes(span_of(bytes, (size_t)count), (uint64_t)size));
    return 0;
}

/* ---- the file with them ---- */

/* Nothing, if it cannot be read: who loses it loses no data. */
static void id_read(const struct disk *folder, const char *name, struct buffer *content,
                    struct disk_identity *identity) {
    *identity = (struct disk_identity){.inode = 0};
    char id[DISK_NAME_BYTES_MAX];
    int error;
    struct disk_file *file =
        id_name(id, name) ? folder->open(folder->context, id, false, &error) : NULL;
    if (file == NULL) {
        return;
    }
    int64_t count = folder->read(file, buffer_reserve(content, ID_BYTES_MAX), ID_BYTES_MAX, 0);
    buffer_commit(content, count > 0 ? (size_t)count : 0);
    if (folder->identify != NULL) {
        folder->identify(file, identity);
    }
    folder->close(file);
}

/* Returns a modification time that a copy has only if it preserves times exactly. It is a
 * second in the past, because a plain copy gets the current time, and it is an odd number of
 * milliseconds, because archive formats round. */
static int64_t id_time_ms(void) {
    return (clock_wall_ms() - 1000) | 1;
}

/* Writes the ID file: a comment, two prints, and a line with the RDB file's modification time and
 * the ID file's own inode number and modification time. Each field is overwritten in place, so a
 * crash preserves the print that has not changed. A single print is written twice. With two
 * different prints, the last line contains zeros. */
static int id_write(const struct disk *folder, const char *name, const struct print *first,
                    const struct print *second) {
    char id[DISK_NAME_BYTES_MAX];
    if (!id_name(id, name)) {
        return -ENAMETOOLONG;
    }
    if (is_strange(folder, id, ID_MAGIC)) {
        return -EEXIST;
    }
    int error = 0;
    struct disk_file *file = folder->open(folder->context, id, false, &error);
    bool is_new = file == NULL && error == -ENOENT;
    file = is_new ? folder->open(folder->context, id, true, &error) : file;
    if (file == NULL) {
        return error;
    }
    struct buffer content = BUFFER_EMPTY;
    struct disk_identity own = {.inode = 0};
    if (first == second && folder->identify != NULL) {
        folder->identify(file, &own);
    }
    int64_t own_ms = own.inode == 0 ? 0 : id_time_ms();
    buffer_format(&content, ID_MAGIC " this tarn-server knows whether %s was replaced.\n%s\n%s\n",
                  name, first->text, second->text);
    buffer_format(&content, "%020lld %020llu %020lld\n",
                  (long long)(own.inode == 0 ? 0 : second->written_ms),
                  (unsigned long long)own.inode, (long long)own_ms);
    struct iovec part = {.iov_base = content.bytes, .iov_len = content.length};
    error = folder->write(file, &part, 1, 0);
    if (error == 0 && own.inode != 0) {
        /* If the file system cannot store this time, the next start compares only the prints. */
        folder->set_time(file, own_ms);
    }
    error = error != 0 ? error : folder->sync(file);
    folder->close(file);
    buffer_free(&content);
    return error == 0 && is_new ? folder->sync_names(folder->context) : error;
}

static int id_remove(const struct disk *folder, const char *name) {
    char id[DISK_NAME_BYTES_MAX];
    int error = id_name(id, name) ? own_file_remove(folder, id, ID_MAGIC) : -ENOENT;
    return error == -ENOENT ? 0 : error != 0 ? error : folder->sync_names(folder->context);
}

/* Whether only the RDB file was restored: its modification time has changed, and the ID file is
 * untouched. The inode number alone does not prove that, because a restored file can reuse it. */
static bool is_put_back(const char *prints, const struct disk_identity *id, int64_t written_ms) {
    long long known_ms = 0;
    unsigned long long inode = 0;
    long long since_ms = 0;
    const char *times = prints + 1 + 2 * PRINT_TEXT_BYTES;
    return strlen(prints) > 1 + 2 * PRINT_TEXT_BYTES &&
           sscanf(times, "%lld %llu %lld", &known_ms, &inode, &since_ms) == 3 && inode != 0 &&
           inode == id->inode && id->written_ms == since_ms && known_ms != written_ms;
}

/* ---- what others ask ---- */

enum rdb_known rdb_known_look(const struct disk *folder, const char *name) {
    struct print print = {.written_ms = 0};
    int error = print_read(folder, name, &print);
    if (error != 0) {
        return error == -ENOENT ? RDB_KNOWN_NONE : RDB_KNOWN_UNSAID;
    }
    struct buffer content = BUFFER_EMPTY;
    struct disk_identity id;
    id_read(folder, name, &content, &id);
    buffer_append_byte(&content, '\0');
    const char *prints = strchr(content.bytes, '\n');
    bool is_said = prints != NULL && strlen(prints) >= PRINT_TEXT_BYTES;
    bool is_known = is_said && strstr(prints, print.text) != NULL &&
                    !is_put_back(prints, &id, print.written_ms);
    buffer_free(&content);
    return is_known ? RDB_KNOWN_YES : is_said ? RDB_KNOWN_REPLACED : RDB_KNOWN_UNSAID;
}

int rdb_known_accept(const struct disk *folder, const char *name) {
    struct print print;
    int error = print_read(folder, name, &print);
    if (error != 0) {
        return id_remove(folder, name);
    }
    return id_write(folder, name, &print, &print);
}

int rdb_known_replace(const struct disk *folder, const char *whole, const char *name) {
    struct print old;
    struct print new;
    /* A start may have read a file of Valkey from there. */
    if (is_strange(folder, name, RDB_MAGIC) && is_strange(folder, name, RDB_MAGIC_VALKEY) &&
        is_strange(folder, name, RDB_ENVELOPE_MAGIC)) {
        return -EEXIST;
    }
    int error = print_read(folder, whole, &new);
    if (error != 0) {
        return error;
    }
    bool has_old = print_read(folder, name, &old) == 0;
    error = id_write(folder, name, has_old ? &old : &new, &new);
    error = error != 0 ? error : folder->rename(folder->context, whole, name);
    error = error != 0 ? error : folder->sync_names(folder->context);
    if (error == 0) {
        /* If it fails, both are known, and the next start forgets the old one. */
        id_write(folder, name, &new, &new);
    }
    return error;
}
