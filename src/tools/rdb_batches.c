#include "tools/rdb_batches.h"

#include "base/hash/crc64.h"
#include "base/io/clock.h"
#include "base/memory.h"
#include "base/numbers.h"
#include "base/protocol/resp_command.h"
#include "core/snapshot/rdb_reader.h"
#include "core/store/index_catalog.h"
#include "core/store/libraries.h"
#include "core/store/payload/dump_footer.h"
#include "core/store/slot.h"
#include "tools/file_place.h"
#include "tools/rdb_check.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <sysexits.h>

/* A batch ends with the command that reaches this size. */
#define BATCH_BYTES ((size_t)256 * 1024)
#define READ_BYTES ((size_t)128 * 1024)
/* Strings with a larger payload gain nothing from MSET, and stay compressed in a RESTORE. */
#define STRING_BYTES_MAX 1024
/* One MSET stays short, and leaves no note of a large change in the log. */
#define RUN_KEYS_MAX 128
/* Databases alternate in a file of Tarn, so each needs its own batches. */
#define OPEN_BATCHES_MIN 256

struct batch {
    struct buffer bytes;
    size_t count; /* of commands */
    size_t keys_count;
    uint32_t database;
    uint16_t group;
};

/* Strings of one slot that follow each other in the file, and share a command. */
struct run {
    struct buffer arguments;
    size_t keys_count;
    uint16_t slot;
};

struct batches {
    bool replaces;
    bool only_counts;
    bool sets_strings;
    bool skips_unsupported;
    struct skipped skipped;
    struct source_indexes indexes;
    struct rdb_check *check; /* NULL without --check */
    int64_t now_ms;
    uint64_t keys_count;
    uint32_t database; /* of the run and the current key */
    size_t groups_count;
    uint16_t group_of_slot[SLOTS];
    struct batch open[SLOTS]; /* see claim_batch() */
    struct batch functions;
    struct run run;
    struct rdb_scratch scratch;
    struct buffer report;
};

/* ---- output ---- */

/* Prints and empties a batch. */
static void print_batch(struct batch *batch) {
    if (batch->count == 0) {
        return;
    }
    printf("keys %" PRIu32 " %u %zu %zu %zu\n", batch->database, batch->group, batch->count,
           batch->keys_count, batch->bytes.length);
    fwrite(batch->bytes.bytes, 1, batch->bytes.length, stdout);
    batch->count = 0;
    batch->keys_count = 0;
    if (batch->bytes.length > 2 * BATCH_BYTES) {
        buffer_free(&batch->bytes);
    }
    buffer_clear(&batch->bytes);
}

/* Returns the batch for a slot of the current database. With many databases and groups, several
 * share a place, and the previous user's batch is printed first. */
static struct batch *claim_batch(struct batches *batches, uint16_t slot) {
    const size_t groups = batches->groups_count;
    const size_t places = groups > OPEN_BATCHES_MIN ? groups : OPEN_BATCHES_MIN;
    const uint16_t group = batches->group_of_slot[slot];
    struct batch *batch = &batches->open[(batches->database * groups + group) % places];
    if (batch->database != batches->database || batch->group != group) {
        print_batch(batch);
        batch->database = batches->database;
        batch->group = group;
    }
    return batch;
}

/* Counts the command that was appended to the batch, and prints the batch if it is full. */
static void end_command(struct batch *batch, size_t keys_count) {
    batch->count++;
    batch->keys_count += keys_count;
    if (batch->bytes.length >= BATCH_BYTES) {
        print_batch(batch);
    }
}

/* Appends the command for the strings of the run, if there are any. */
static void end_run(struct batches *batches) {
    struct run *run = &batches->run;
    if (run->keys_count == 0) {
        return;
    }
    struct batch *batch = claim_batch(batches, run->slot);
    resp_command_begin(&batch->bytes, 1 + 2 * run->keys_count);
    resp_command_argument(&batch->bytes, span_of_string(batches->replaces ? "MSET" : "MSETNX"));
    buffer_append_span(&batch->bytes, buffer_span(&run->arguments));
    end_command(batch, run->keys_count);
    buffer_clear(&run->arguments);
    run->keys_count = 0;
}

/* Adds a string without an expiry to the run. A file of Tarn has its keys slot by slot. */
static void extend_run(struct batches *batches, struct span key, uint16_t slot, struct span text) {
    struct run *run = &batches->run;
    if (slot != run->slot || run->keys_count == RUN_KEYS_MAX ||
        run->arguments.length >= BATCH_BYTES) {
        end_run(batches);
    }
    resp_command_argument(&run->arguments, key);
    resp_command_argument(&run->arguments, text);
    run->slot = slot;
    run->keys_count++;
}

/* Prints all keys that were read so far. */
static void print_groups(struct batches *batches) {
    end_run(batches);
    for (size_t i = 0; i < SLOTS; i++) {
        print_batch(&batches->open[i]);
    }
}

static void print_functions(struct batch *functions) {
    if (functions->count > 0) {
        dump_footer_append(&functions->bytes, RDB_VERSION_7_0);
        printf("functions 0 0 %zu 0 %zu\n", functions->count, functions->bytes.length);
        fwrite(functions->bytes.bytes, 1, functions->bytes.length, stdout);
    }
}

/* Appends RESTORE for the key. ABSTTL keeps the time in transit from extending the TTL. */
static void append_restore(struct buffer *commands, const struct rdb_key *key, bool replaces) {
    const bool expires = key->expiry_ms != ENTRY_NO_EXPIRY;
    char expiry[NUMBER_TEXT_BYTES_MAX];
    char footer[DUMP_FOOTER_BYTES];
    dump_footer_write(footer, value_payload_version(key->payload),
                      crc64_add(CRC64_EMPTY, key->payload));
    resp_command_begin(commands, (size_t)4 + expires + replaces);
    resp_command_argument(commands, span_of_string("RESTORE"));
    resp_command_argument(commands, key->key);
    resp_command_argument(commands,
                          span_of(expiry, number_format(expiry, expires ? key->expiry_ms : 0)));
    resp_command_argument_head(commands, key->payload.length + sizeof(footer));
    buffer_append_span(commands, key->payload);
    buffer_append(commands, footer, sizeof(footer));
    buffer_append(commands, "\r\n", 2);
    if (expires) {
        resp_command_argument(commands, span_of_string("ABSTTL"));
    }
    if (replaces) {
        resp_command_argument(commands, span_of_string("REPLACE"));
    }
}

/* Appends SET for a string with an expiry. */
static void append_set(struct buffer *commands, const struct rdb_key *key, struct span text,
                       bool replaces) {
    char expiry[NUMBER_TEXT_BYTES_MAX];
    const struct span words[] = {SPAN_LITERAL("SET"),
                                 key->key,
                                 text,
                                 SPAN_LITERAL("PXAT"),
                                 span_of(expiry, number_format(expiry, key->expiry_ms)),
                                 SPAN_LITERAL("NX")};
    resp_command_append(commands, words, sizeof(words) / sizeof(words[0]) - replaces);
}

/* ---- input ---- */

/* Reads the text of a small string. Returns false if the value needs RESTORE. */
static bool read_small_string(struct batches *batches, struct span payload, struct span *text) {
    struct span body = span_of(payload.bytes + 1, payload.length - 1);
    return batches->sets_strings && payload.bytes[0] == RDB_TYPE_STRING &&
           payload.length <= STRING_BYTES_MAX &&
           rdb_text_read(&body, &batches->scratch, text) == RDB_DONE;
}

/* Adds the cheapest command that makes the key. */
static void add_key(struct batches *batches, const struct rdb_key *key) {
    const uint16_t slot = slot_of_key(key->key);
    struct batch *batch = claim_batch(batches, slot);
    struct span text;
    if (!read_small_string(batches, key->payload, &text)) {
        append_restore(&batch->bytes, key, batches->replaces);
        end_command(batch, 1);
    } else if (key->expiry_ms != ENTRY_NO_EXPIRY) {
        append_set(&batch->bytes, key, text, batches->replaces);
        end_command(batch, 1);
    } else {
        extend_run(batches, key->key, slot, text);
    }
}

/* Old versions of Redis could save a collection with the count 0. RESTORE refuses such a value. */
static bool is_empty_collection(struct span payload) {
    return payload.length == 2 && payload.bytes[0] != RDB_TYPE_STRING && payload.bytes[1] == 0;
}

/* Counts a key, and checks it or adds it to a batch. Returns false if the check fails. */
static bool take_key(void *context, const struct rdb_key *key) {
    struct batches *batches = context;
    if ((key->expiry_ms != ENTRY_NO_EXPIRY && key->expiry_ms < batches->now_ms) ||
        is_empty_collection(key->payload)) {
        return true;
    }
    batches->keys_count++;
    if (batches->only_counts) {
        return batches->check == NULL || rdb_check_key(batches->check, key, &batches->report);
    }
    if (key->database != batches->database) {
        end_run(batches);
        batches->database = key->database;
    }
    add_key(batches, key);
    return true;
}

static void take_library(void *context, struct span source) {
    struct batches *batches = context;
    library_dump_append(&batches->functions.bytes, source);
    batches->functions.count++;
}

/* Prints the definitions of search indexes, if the auxiliary field has them. */
static void take_field(void *context, struct span name, struct span value) {
    const struct batches *batches = context;
    if (batches->only_counts || !span_is(name, CATALOG_RDB_FIELD)) {
        return;
    }
    for (struct catalog_item item; catalog_read(&value, &item);) {
        printf("index %" PRIu32 " 0 %zu 0 %zu\n", item.database, item.name.length,
               item.name.length + item.source.length);
        fwrite(item.name.bytes, 1, item.name.length, stdout);
        fwrite(item.source.bytes, 1, item.source.length, stdout);
    }
}

static bool read_groups(struct batches *batches) {
    for (size_t slot = 0; slot < SLOTS; slot++) {
        char line[NUMBER_TEXT_BYTES_MAX];
        uint64_t group;
        if (fgets(line, sizeof(line), stdin) == NULL ||
            !number_parse_unsigned(span_of(line, strcspn(line, "\r\n")), &group) ||
            group >= SLOTS) {
            buffer_format(&batches->report,
                          "line %zu of the input must be the group of slot %zu, from 0 to %d",
                          slot + 1, slot, SLOTS - 1);
            return false;
        }
        batches->group_of_slot[slot] = (uint16_t)group;
        if (group >= batches->groups_count) {
            batches->groups_count = group + 1;
        }
    }
    return true;
}

/* Feeds the whole file to an RDB reader, which passes its content to the batches. */
static enum rdb_read_status read_file(struct batches *batches, FILE *file, const char *path) {
    const struct rdb_observer observer = {
        .context = batches,
        .field = take_field,
        .key = take_key,
        .functions = take_library,
        .skipped = batches->skips_unsupported ? &batches->skipped : NULL,
        .indexes = &batches->indexes,
    };
    struct rdb_reader *reader = rdb_reader_new(path, &observer, &batches->report);
    char *bytes = memory_alloc(READ_BYTES);
    enum rdb_read_status status = RDB_READ_MORE;
    while (status == RDB_READ_MORE) {
        /* The loop reads once more at the end of the file, because it stops only on an empty read.
         * NOLINTNEXTLINE(*.Stream) */
        struct span piece = span_of(bytes, fread(bytes, 1, READ_BYTES, file));
        if (ferror(file)) {
            buffer_format(&batches->report, "cannot read \"%s\": %s", path, strerror(errno));
            status = RDB_READ_FAILED;
        } else {
            status = piece.length == 0 ? rdb_reader_end(reader) : rdb_reader_feed(reader, &piece);
        }
    }
    memory_free(bytes);
    rdb_reader_free(reader);
    return status;
}

/* Returns the exit code. The report has the reason of a failure. */
static int convert(struct batches *batches, const char *path) {
    FILE *file = fopen(path, "rbe");
    if (file == NULL) {
        buffer_format(&batches->report, "cannot open \"%s\": %s", path, strerror(errno));
        return EX_NOINPUT;
    }
    const enum rdb_read_status status = read_file(batches, file, path);
    fclose(file);
    if (status != RDB_READ_DONE) {
        return status == RDB_READ_FAILED ? EX_IOERR : EX_DATAERR;
    }
    if (batches->only_counts) {
        printf("%" PRIu64 "\n", batches->keys_count);
        skipped_print(&batches->skipped, stderr);
        source_indexes_print(&batches->indexes, stderr);
        if (batches->check != NULL) {
            rdb_check_print(batches->check);
        }
    } else {
        print_groups(batches);
        print_functions(&batches->functions);
    }
    if (fflush(stdout) != 0 || ferror(stdout)) {
        buffer_format(&batches->report, "cannot write: %s", strerror(errno));
        return EX_IOERR;
    }
    return EX_OK;
}

/* Whether the flag is among the arguments behind FILE. */
static bool has_flag(int argc, char **argv, const char *flag) {
    for (int i = 3; i < argc; i++) {
        if (strcmp(argv[i], flag) == 0) {
            return true;
        }
    }
    return false;
}

int rdb_batches_run(int argc, char **argv) {
    int64_t now_ms = clock_wall_ms();
    if (argc >= 5 && strcmp(argv[argc - 2], "--now") == 0) {
        if (!number_parse(span_of_string(argv[argc - 1]), &now_ms) || now_ms < 0) {
            return EX_USAGE;
        }
        argc -= 2;
    }
    const bool replaces = has_flag(argc, argv, "--replace");
    const bool sets_strings = has_flag(argc, argv, "--set");
    const bool checks = has_flag(argc, argv, "--check");
    const bool only_counts = checks || has_flag(argc, argv, "--count");
    const bool skips_unsupported = has_flag(argc, argv, "--skip-unsupported");
    if (argc != 3 + replaces + sets_strings + only_counts + skips_unsupported) {
        return EX_USAGE;
    }
    if (!file_place_check_local("tarn-snapshot", argv[2])) {
        return EX_NOINPUT;
    }
    struct batches *batches = memory_alloc_zeroed(sizeof(*batches));
    batches->replaces = replaces;
    batches->sets_strings = sets_strings;
    batches->only_counts = only_counts;
    batches->skips_unsupported = skips_unsupported;
    batches->now_ms = now_ms;
    batches->check = checks ? rdb_check_new(batches->now_ms) : NULL;
    const int code = only_counts || read_groups(batches) ? convert(batches, argv[2]) : EX_DATAERR;
    if (code != EX_OK) {
        fprintf(stderr, "tarn-snapshot: %.*s\n", (int)batches->report.length,
                batches->report.bytes);
    }
    for (size_t i = 0; i < SLOTS; i++) {
        buffer_free(&batches->open[i].bytes);
    }
    if (checks) {
        rdb_check_free(batches->check);
    }
    buffer_free(&batches->functions.bytes);
    buffer_free(&batches->run.arguments);
    rdb_scratch_free(&batches->scratch);
    skipped_clear(&batches->skipped);
    buffer_free(&batches->report);
    memory_free(batches);
    return code;
}
