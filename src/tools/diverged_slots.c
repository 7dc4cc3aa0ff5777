#include "tools/diverged_slots.h"

#include "base/option.h"
#include "core/snapshot/aof_reader.h"

#include <fnmatch.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <sysexits.h>

bool diverged_slots_match(const char *name) {
    return fnmatch("slot-*.aof", name, FNM_PATHNAME) == 0;
}

/* Sets the flag if NAME is a slot file. */
static void note_name(void *exists, const char *name) {
    *(bool *)exists |= diverged_slots_match(name);
}

bool diverged_slots_exist(const struct disk *disk) {
    bool exists = false;
    (void)disk->list(disk->context, note_name, &exists);
    return exists;
}

struct printing {
    const struct disk *disk;
    bool by_key;
    int code;
    const char *name; /* of the current file */
    uint64_t keys;    /* in that file */
    struct buffer report;
};

/* Counts and prints the key of a RESTORE command. */
static bool take_command(void *context, const struct aof_command *command) {
    struct printing *printing = context;
    if (command->args_count < 2 || !span_is(command->args[0], "restore")) {
        buffer_append_string(&printing->report, "expected a RESTORE command");
        return false;
    }
    printing->keys++;
    if (printing->by_key) {
        struct buffer key = BUFFER_EMPTY;
        option_quote(command->args[1], &key);
        printf("database=%u key=%.*s file=%s\n", command->database, (int)key.length, key.bytes,
               printing->name);
        buffer_free(&key);
    }
    return true;
}

/* Rejects an RDB preamble, which no slot file has. */
static bool reject_rdb_key(void *context, const struct rdb_key *key) {
    (void)key;
    return take_command(context, &(struct aof_command){.args_count = 0});
}

/* Prints the file if it is a slot file. */
static void print_file(void *context, const char *name) {
    struct printing *printing = context;
    if (!diverged_slots_match(name)) {
        return;
    }
    const struct aof_source source = {.disk = printing->disk,
                                      .observer = {.context = printing, .key = reject_rdb_key},
                                      .command = take_command};
    printing->name = name;
    printing->keys = 0;
    buffer_clear(&printing->report);
    const enum aof_read_status status = aof_read_file(&source, name, &printing->report);
    if (status != AOF_READ_DONE) {
        fprintf(stderr, "tarn-log: %.*s\n", (int)printing->report.length, printing->report.bytes);
        printing->code = status == AOF_READ_FAILED ? EX_IOERR : EX_DATAERR;
    } else if (!printing->by_key) {
        printf("%s keys=%" PRIu64 "\n", name, printing->keys);
    }
}

int diverged_slots_print(const struct disk *disk, const char *name, bool by_key) {
    struct printing printing = {.disk = disk, .by_key = by_key, .code = EX_OK};
    int error = 0;
    if (name == NULL) {
        error = disk->list(disk->context, print_file, &printing);
    } else {
        print_file(&printing, name);
    }
    buffer_free(&printing.report);
    if (error != 0) {
        fprintf(stderr, "tarn-log: cannot list the directory: %s\n", strerror(-error));
    }
    return error != 0 ? EX_IOERR : printing.code;
}

void diverged_slots_advise(void) {
    fprintf(
        stderr,
        "tarn-log: replay, dump and export-aof skip slot-*.aof files, which hold all keys of a "
        "slot that went to another shard.\n"
        "To restore one, send it to the slot's primary: redis-cli -h HOST -p PORT --pipe <FILE\n"
        "Existing keys are preserved (BUSYKEY), but keys that were deleted since come back.\n");
}
