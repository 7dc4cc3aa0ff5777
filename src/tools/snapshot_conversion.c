#include "tools/snapshot_conversion.h"

#include "base/io/clock.h"
#include "base/memory.h"
#include "core/commands/families.h"
#include "core/commands/redis_version.h"
#include "core/execute/conversion.h"
#include "core/search/commands/search_define.h"
#include "tools/file_place.h"
#include "tools/tool_input.h"

#include <inttypes.h>
#include <libgen.h>
#include <stdio.h>
#include <string.h>
#include <sysexits.h>
#include <unistd.h>

struct arguments {
    bool is_import;
    bool skips_unsupported;
    const char *source;
    const char *target;
    int64_t databases;
};

bool snapshot_conversion_is(const char *word) {
    return strcmp(word, "import") == 0 || strcmp(word, "export") == 0;
}

/* Parses the arguments. The options of import follow the files, in any order. */
static bool parse(int argc, char **argv, struct arguments *arguments) {
    *arguments = (struct arguments){.is_import = strcmp(argv[1], "import") == 0,
                                    .databases = SNAPSHOT_IMPORT_DATABASES};
    if (argc < 4 || (argc > 4 && !arguments->is_import)) {
        return false;
    }
    for (int i = 4; i < argc; i++) {
        if (strcmp(argv[i], "--skip-unsupported") == 0) {
            arguments->skips_unsupported = true;
        } else if (strcmp(argv[i], "--databases") != 0 || ++i == argc ||
                   !number_parse(span_of_string(argv[i]), &arguments->databases) ||
                   arguments->databases < 1 || arguments->databases > STORE_DATABASES_MAX) {
            return false;
        }
    }
    arguments->source = argv[2];
    arguments->target = argv[3];
    return true;
}

static int exit_code(enum import_status status) {
    switch (status) {
    case IMPORT_DONE:
    case IMPORT_TRUNCATED:
        return EX_OK;
    case IMPORT_REFUSED:
    case IMPORT_DAMAGED:
        return EX_DATAERR;
    case IMPORT_FAILED:
        return EX_IOERR;
    }
    return EX_SOFTWARE;
}

/* Prints how much was imported, and how much was left out because it has no data. */
static void print_import(const struct import_result *result) {
    printf("%" PRIu64 " keys, %" PRIu64 " commands (%" PRIu64 " failed), %" PRIu64
           " function libraries; skipped: %" PRIu64 " expired keys, %" PRIu64 " empty keys\n",
           result->keys, result->commands, result->failed_commands, result->libraries,
           result->expired_keys, result->empty_keys);
    if ((result->left_out & LEFT_OUT_MODULE_RECORDS) != 0) {
        puts(left_out_text(LEFT_OUT_MODULE_RECORDS));
    }
    source_indexes_print(&result->indexes, stdout);
}

/* Converts a Redis file to a snapshot, and prints a summary. */
static enum import_status import_file(const struct conversion_plan *plan, struct buffer *report) {
    static const struct command *const families[] = {DATA_COMMAND_FAMILIES, search_define_commands};
    struct command_table *commands =
        command_table_new(families, sizeof(families) / sizeof(families[0]));
    struct import_result result;
    enum import_status status = conversion_to_snapshot(plan, commands, &result, report);
    command_table_free(commands);
    if (exit_code(status) == EX_OK) {
        print_import(&result);
        if (plan->skipped != NULL) {
            skipped_print(plan->skipped, stdout);
        }
    }
    return status;
}

static enum import_status export_file(const struct conversion_plan *plan, struct buffer *report) {
    uint64_t position;
    uint64_t keys;
    enum import_status status = conversion_to_rdb(plan, &position, &keys, report);
    if (status == IMPORT_DONE) {
        printf("%" PRIu64 " keys\n", keys);
    }
    return status;
}

/* Imports or exports `source` to `target`. Returns the exit code. */
static int convert(const struct arguments *arguments, const struct file_place *source,
                   const struct file_place *target) {
    struct store_options options;
    struct buffer report = BUFFER_EMPTY;
    struct skipped skipped = {0};
    store_options_init(&options);
    char *target_path = memory_copy_string(arguments->target);
    const struct conversion_plan plan = {
        .source = &source->disk,
        .source_name = source->name,
        .target = &target->disk,
        .target_name = target->name,
        .paging_directory = dirname(target_path),
        .options = &options,
        .databases = (uint32_t)arguments->databases,
        .now_ms = clock_wall_ms(),
        .takes_truncated = true,
        .skipped = arguments->skips_unsupported ? &skipped : NULL,
        .compresses = true,
        .redis_version = REDIS_VERSION,
    };
    enum import_status status =
        arguments->is_import ? import_file(&plan, &report) : export_file(&plan, &report);
    if (report.length != 0) {
        fprintf(stderr, "tarn-snapshot: %.*s\n", (int)report.length, report.bytes);
    }
    buffer_free(&report);
    skipped_clear(&skipped);
    memory_free(target_path);
    store_options_clear(&options);
    return exit_code(status);
}

static int run(const struct arguments *arguments, const char *path) {
    struct file_place source;
    struct file_place target;
    /* It may be the source, or the only copy of somebody's data. */
    if (access(arguments->target, F_OK) == 0) {
        fprintf(stderr, "tarn-snapshot: \"%s\" already exists\n", arguments->target);
        return EX_CANTCREAT;
    }
    int code = file_place_open(&source, "tarn-snapshot", path, EX_NOINPUT);
    if (code != 0) {
        return code;
    }
    code = file_place_open(&target, "tarn-snapshot", arguments->target, EX_CANTCREAT);
    if (code == 0) {
        code = convert(arguments, &source, &target);
        file_place_close(&target);
    }
    file_place_close(&source);
    return code;
}

int snapshot_conversion_run(int argc, char **argv) {
    struct arguments arguments;
    if (!parse(argc, argv, &arguments)) {
        return EX_USAGE;
    }
    int code;
    char *path = tool_input_find("tarn-snapshot", arguments.source,
                                 arguments.is_import ? INPUT_RDB : INPUT_SNAPSHOT, &code);
    code = path == NULL ? code : run(&arguments, path);
    memory_free(path);
    return code;
}
