/* tarn-log: what the segments of a log hold, whether they are whole, and what can be made of them.
 * It needs no server; only `cut` changes something, and only when no server has the log open. */
#include "base/build_commit.h"
#include "base/io/clock.h"
#include "base/io/files.h"
#include "base/memory.h"
#include "base/numbers.h"
#include "base/option.h"
#include "core/commands/log_export.h"
#include "core/oplog/reader.h"
#include "core/oplog/segments.h"
#include "core/oplog/tail_check.h"
#include "core/undo/log_time.h"
#include "tools/diverged.h"
#include "tools/file_place.h"
#include "tools/home_cut.h"
#include "tools/log_base.h"
#include "tools/log_past.h"
#include "tools/time_wish.h"
#include "tools/tool_input.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <sysexits.h>
#include <unistd.h>

static const char usage[] = "usage: tarn-log list DIR\n"
                            "       tarn-log verify DIR\n"
                            "       tarn-log dump DIR [FROM [TO]]\n"
                            "       tarn-log history DIR [--since TIME]\n"
                            "       tarn-log export DIR FILE [--at TIME]\n"
                            "       tarn-log cut DIR POSITION | --to TIME [--no-copy] [--force]\n"
                            "       tarn-log export-aof DIR FILE [SNAPSHOT]\n"
                            "       tarn-log --help | --version\n";

static const char help[] =
    "\n"
    "  Inspects, exports and truncates the append-only log (WAL) of a Tarn server.\n"
    "  DIR is the server's data directory, or its WAL directory, usually \"log\".\n"
    "  TIME is 10:42:05, '2026-01-31 10:42:05', @1769856125, '10m ago' or now: local time,\n"
    "  unless it ends in Z or an offset such as +01:00. Seconds may have a fraction.\n"
    "  FROM, TO and POSITION are byte offsets in the WAL.\n"
    "\n"
    "  list        lists the segments with their first position, size, history ID and parent ID\n"
    "  verify      checks the entire WAL, as a restart would, and exits with 0 if it is valid\n"
    "  dump        prints the log records as text, starting at FROM and stopping before TO\n"
    "  history     shows the earliest recoverable time, keys changed per minute, and large "
    "changes\n"
    "  export      writes the data as of TIME (default: now) to a new FILE that ends in .rdb or\n"
    "              .snapshot. The server may be running\n"
    "  cut         rolls a stopped server back to TIME, or to a POSITION at the end of a record\n"
    "              batch. A snapshot that is too new is replaced with an earlier one. The\n"
    "              original data is saved in before-cut-... in the data directory\n"
    "              --no-copy: does not save the original data\n"
    "              --force: truncates only the WAL and saves no copy, even if the snapshot\n"
    "              contains later writes or the server could not start afterward\n"
    "  export-aof  writes an AOF that Redis can load as appendonly.aof. If the WAL does not\n"
    "              begin at position 0, SNAPSHOT must name the snapshot that it continues\n";

static const char exit_codes[] =
    "\n"
    "Exit codes:\n"
    "  0   success\n"
    "  64  invalid arguments\n"
    "  65  corrupt or incomplete WAL or snapshot, no suitable snapshot for cut, or TIME too early\n"
    "      or ambiguous\n"
    "  66  directory, file or WAL not found\n"
    "  69  the WAL is in use by a server, or the primary is unavailable\n"
    "  73  the output file cannot be created\n"
    "  74  read or write error\n";

enum action {
    ACTION_LIST,
    ACTION_VERIFY,
    ACTION_DUMP,
    ACTION_CUT,
    ACTION_EXPORT_AOF,
    ACTION_HISTORY,
    ACTION_EXPORT_MOMENT,
    ACTIONS,
};

struct action_row {
    const char *word;
    int arguments_min; /* behind the folder */
    int arguments_max;
    const char *time_option; /* that is followed by a TIME, or NULL */
};

static const struct action_row action_rows[ACTIONS] = {
    [ACTION_LIST] = {"list", 0, 0, NULL},
    [ACTION_VERIFY] = {"verify", 0, 0, NULL},
    [ACTION_DUMP] = {"dump", 0, 2, NULL},
    [ACTION_CUT] = {"cut", 0, 1, "--to"},
    [ACTION_EXPORT_AOF] = {"export-aof", 1, 2, NULL},
    [ACTION_HISTORY] = {"history", 0, 0, "--since"},
    [ACTION_EXPORT_MOMENT] = {"export", 1, 1, "--at"},
};

struct arguments {
    enum action action;
    const char *folder;
    const char *file;
    const char *snapshot; /* NULL: the log is all of the data */
    uint64_t from;        /* or the position of a cut */
    uint64_t to;
    const char *time; /* as the user gave it, or NULL */
    struct moment_wish wish;
    bool has_from;
    bool forces;
    bool keeps_copy;
};

/* What a walk over the frames does with each, and what it has seen. */
struct walk {
    const struct disk *disk;
    const char *folder; /* the disk's */
    const struct arguments *arguments;
    FILE *output;
    struct log_export export;
    struct buffer text;
    struct buffer report;
    uint64_t frames;
    uint64_t entries;
    uint64_t end;
};

/* ---- reading ---- */

static int report_code(struct walk *walk, enum oplog_read read) {
    if (read == OPLOG_READ_END || read == OPLOG_READ_FRAME) {
        return EX_OK;
    }
    fprintf(stderr, "tarn-log: %.*s\n", (int)walk->report.length, walk->report.bytes);
    return read == OPLOG_READ_FAILED ? EX_IOERR : EX_DATAERR;
}

/* A copy of a log has no lock, and gets none. */
static bool is_in_use(const struct disk *disk) {
    int error;
    struct disk_file *lock = disk->open(disk->context, DISK_LOCK_NAME, false, &error);
    if (lock == NULL) {
        return false;
    }
    disk->close(lock);
    return disk->lock(disk->context) == -EBUSY;
}

/* Reports a damaged tail, unless a server is writing to it. `end` is as for tail_check(). Returns
 * the exit code. */
static int check_tail(struct walk *walk, uint64_t end) {
    const enum oplog_read read = tail_check(walk->disk, end, &walk->report);
    return read == OPLOG_READ_END || is_in_use(walk->disk) ? EX_OK : report_code(walk, read);
}

/* True: the effects of the frame could all be read, and their text is written. */
static bool frame_take(struct walk *walk, const struct oplog_frame *frame) {
    struct span content = frame->content;
    struct effect_record record;
    enum effect_read_status status;
    if (walk->arguments->action == ACTION_DUMP) {
        buffer_format(&walk->text, "frame position=%llu bytes=%zu time_ms=%lld synced=%llu\n",
                      (unsigned long long)frame->position, frame->content.length,
                      (long long)frame->time_ms, (unsigned long long)frame->synced);
    }
    while ((status = effect_read(&content, &record)) == EFFECT_READ_DONE) {
        walk->entries++;
        if (walk->arguments->action == ACTION_DUMP) {
            buffer_append_string(&walk->text, "  ");
            log_export_line(&record, &walk->text);
        } else if (walk->arguments->action == ACTION_EXPORT_AOF) {
            log_export_commands(&walk->export, &record, &walk->text);
        }
    }
    if (walk->output != NULL && walk->text.length != 0) {
        fwrite(walk->text.bytes, 1, walk->text.length, walk->output);
    }
    buffer_clear(&walk->text);
    if (status == EFFECT_READ_DAMAGED) {
        fprintf(stderr,
                "tarn-log: the record batch at position %llu has a corrupt record %zu bytes before "
                "its end\n",
                (unsigned long long)frame->position, content.length);
    }
    return status == EFFECT_READ_END;
}

/* The frames from `from` on that begin before `to`. */
static int walk_frames(struct walk *walk, uint64_t from, uint64_t to) {
    struct oplog_reader_plan plan = {
        .disk = walk->disk, .from = from, .to = OPLOG_READ_ALL, .report = &walk->report};
    struct oplog_reader *reader = NULL;
    enum oplog_read read = oplog_reader_open(&plan, &reader);
    if (reader == NULL) {
        return report_code(walk, read);
    }
    struct oplog_frame frame;
    bool is_readable = true;
    while (is_readable && oplog_reader_position(reader) < to &&
           (read = oplog_reader_next(reader, &frame)) == OPLOG_READ_FRAME) {
        walk->frames++;
        is_readable = frame_take(walk, &frame);
    }
    walk->end = oplog_reader_position(reader);
    oplog_reader_close(reader);
    if (read == OPLOG_READ_END && walk->end < to) {
        return check_tail(walk, walk->end);
    }
    return is_readable ? report_code(walk, read) : EX_DATAERR;
}

/* ---- the actions ---- */

static void print_segment(const struct segment_found *found) {
    char name[SEGMENT_NAME_BYTES];
    segment_name_write(name, found->name);
    if (found->problem != NULL) {
        printf("%s bytes=%llu: %s\n", name, (unsigned long long)found->size, found->problem);
        return;
    }
    char history[HISTORY_TEXT_BYTES];
    char parent[HISTORY_TEXT_BYTES];
    history_format(history, &found->header.history);
    history_format(parent, &found->header.parent);
    printf("%s first=%llu bytes=%llu history=%s begin=%llu parent=%s%s\n", name,
           (unsigned long long)found->header.first, (unsigned long long)found->size, history,
           (unsigned long long)found->header.begin,
           history_is_none(&found->header.parent) ? "none" : parent,
           found->header.tail.id != 0 ? " direct" : "");
}

static int list(const struct segments *segments) {
    for (size_t i = 0; i < segments->count; i++) {
        print_segment(&segments->found[i]);
    }
    return EX_OK;
}

/* Returns the offset of the WAL's first record batch. */
static uint64_t first_offset(const struct segments *segments) {
    return segments->count == 0 ? 0 : log_skip_gap(segments, segments->found[0].name.first);
}

/* Reads all frames, and prints what the log has. Returns the exit code. */
static int verify(struct walk *walk, const struct segments *segments) {
    uint64_t first = first_offset(segments);
    int code = walk_frames(walk, first, OPLOG_READ_ALL);
    printf("%s: %zu segments, positions %llu to %llu, %llu record batches, %llu records\n",
           code == EX_OK ? "valid" : "valid only in this range", segments->count,
           (unsigned long long)first, (unsigned long long)walk->end,
           (unsigned long long)walk->frames, (unsigned long long)walk->entries);
    if (code == EX_DATAERR && is_in_use(walk->disk)) {
        fprintf(stderr, "tarn-log: the WAL is in use by a server and may have changed during the "
                        "check. Run verify again\n");
    }
    return code;
}

static int dump(struct walk *walk, const struct segments *segments) {
    uint64_t first = first_offset(segments);
    walk->output = stdout;
    return walk_frames(walk, walk->arguments->has_from ? walk->arguments->from : first,
                       walk->arguments->to);
}

/* No server can start on the log from here on. */
static int claim(const struct disk *disk) {
    int status = disk->lock(disk->context);
    if (status != 0) {
        fprintf(stderr, "tarn-log: cannot lock the WAL: %s\n",
                status == -EBUSY ? "it is in use by a server. Stop the server first"
                                 : strerror(-status));
        return status == -EBUSY ? EX_UNAVAILABLE : EX_IOERR;
    }
    return EX_OK;
}

/* Whether the log has nothing behind the position: no frame, and no damage. */
static bool is_log_end(const struct disk *disk, uint64_t position) {
    struct buffer ignored = BUFFER_EMPTY;
    const struct oplog_reader_plan plan = {
        .disk = disk, .from = position, .to = OPLOG_READ_ALL, .report = &ignored};
    struct oplog_reader *reader = NULL;
    struct oplog_frame frame;
    oplog_reader_open(&plan, &reader);
    bool is_end = reader != NULL && oplog_reader_next(reader, &frame) == OPLOG_READ_END &&
                  tail_check(disk, position, &ignored) == OPLOG_READ_END;
    oplog_reader_close(reader);
    buffer_free(&ignored);
    return is_end;
}

/* Where a start would begin to read the log after a cut. Older damage does not matter to it. */
static uint64_t first_needed(const struct log_home *home, uint64_t position) {
    struct bases bases;
    struct buffer ignored = BUFFER_EMPTY;
    uint64_t first = home->segments->count == 0 ? 0 : home->segments->found[0].name.first;
    uint64_t base_end =
        bases_list(&home->files, &bases, &ignored) ? bases_end_before(&bases, position) : 0;
    bases_free(&bases);
    buffer_free(&ignored);
    return base_end > first ? base_end : first;
}

/* Finds the position, checks the log up to there, and cuts it. */
static int cut(struct walk *walk, const struct log_home *home) {
    const struct arguments *arguments = walk->arguments;
    uint64_t position = arguments->from;
    if (arguments->time != NULL) {
        struct moment moment;
        int code = log_home_find_moment(home, &arguments->wish, &moment);
        if (code != EX_OK) {
            return code;
        }
        position = moment.position;
        moment_close(&moment);
    }
    uint64_t first = first_needed(home, position);
    int code = walk_frames(walk, first, position);
    if (code != EX_OK) {
        return code;
    }
    if (home->segments->count == 0 || position < first || walk->end != position) {
        fprintf(
            stderr,
            "tarn-log: no record batch ends at position %llu. Use dump to find a valid position\n",
            (unsigned long long)position);
        return EX_DATAERR;
    }
    return home_cut_run(home, &(struct home_cut){.log_folder = walk->folder,
                                                 .position = position,
                                                 .is_log_end = is_log_end(walk->disk, position),
                                                 .forces = arguments->forces,
                                                 .keeps_copy = arguments->keeps_copy});
}

/* What the log goes on from, if a snapshot says it. *from: where the log is to be read from. */
static int export_base(const struct walk *walk, const struct segments *segments, uint64_t *from) {
    const struct arguments *arguments = walk->arguments;
    *from = 0;
    if (arguments->snapshot == NULL && segments->count != 0 && segments->found[0].name.first != 0) {
        fprintf(stderr,
                "tarn-log: the WAL begins at position %llu, and earlier data is in a snapshot. "
                "Pass that file as the SNAPSHOT argument\n",
                (unsigned long long)segments->found[0].name.first);
        return EX_DATAERR;
    }
    if (access(arguments->file, F_OK) == 0) {
        fprintf(stderr, "tarn-log: \"%s\" already exists\n", arguments->file);
        return EX_CANTCREAT;
    }
    return arguments->snapshot == NULL
               ? EX_OK
               : log_base_write(segments, arguments->snapshot, arguments->file, from);
}

/* Writes the WAL to a new local file in the AOF format. Returns the exit code. */
static int export_aof(struct walk *walk, const struct segments *segments) {
    if (!file_place_check_local("tarn-log", walk->arguments->file)) {
        return EX_CANTCREAT;
    }
    uint64_t from;
    int base_code = export_base(walk, segments, &from);
    if (base_code != EX_OK) {
        return base_code;
    }
    walk->output = fopen(walk->arguments->file, walk->arguments->snapshot == NULL ? "wxe" : "ae");
    if (walk->output == NULL) {
        fprintf(stderr, "tarn-log: cannot create \"%s\": %s\n", walk->arguments->file,
                strerror(errno));
        return EX_CANTCREAT;
    }
    int code = walk_frames(walk, from, OPLOG_READ_ALL);
    bool is_written = ferror(walk->output) == 0;
    is_written = fclose(walk->output) == 0 && is_written;
    if (code == EX_OK && !is_written) {
        fprintf(stderr, "tarn-log: cannot write: %s\n", strerror(errno));
        code = EX_IOERR;
    }
    return code;
}

/* The actions that need the snapshots beside the log, too. */
static int act_in_home(struct walk *walk, const struct segments *segments) {
    const struct arguments *arguments = walk->arguments;
    struct log_home home;
    int code = log_home_open(&home, walk->folder, walk->disk, segments);
    if (code != EX_OK) {
        return code;
    }
    if (arguments->action == ACTION_CUT) {
        code = cut(walk, &home);
    } else if (arguments->action == ACTION_HISTORY) {
        code = log_past_history(&home, arguments->time != NULL ? arguments->wish.time_ms : 0);
    } else {
        code = log_past_export(&home, &arguments->wish, arguments->file);
    }
    if (arguments->action != ACTION_CUT) {
        (void)check_tail(walk, OPLOG_READ_ALL); /* Only a warning: earlier history is valid. */
    }
    log_home_close(&home);
    return code;
}

static int act(struct walk *walk, const struct segments *segments) {
    switch (walk->arguments->action) {
    case ACTION_LIST:
        return list(segments);
    case ACTION_VERIFY:
        return verify(walk, segments);
    case ACTION_DUMP:
        return dump(walk, segments);
    case ACTION_CUT:
    case ACTION_HISTORY:
    case ACTION_EXPORT_MOMENT:
        return act_in_home(walk, segments);
    case ACTION_EXPORT_AOF:
        return export_aof(walk, segments);
    case ACTIONS:
        break;
    }
    return EX_SOFTWARE;
}

/* ---- the program ---- */

static int run(const struct arguments *arguments) {
    struct disk disk;
    int code;
    char *folder = tool_input_find("tarn-log", arguments->folder, INPUT_LOG, &code);
    if (folder == NULL) {
        return code;
    }
    int status = disk_open(&disk, folder);
    if (status != 0) {
        memory_free(folder);
        fprintf(stderr, "tarn-log: cannot open \"%s\": %s\n", arguments->folder, strerror(-status));
        return EX_NOINPUT;
    }
    struct segments segments = SEGMENTS_EMPTY;
    struct walk walk = {
        .disk = &disk,
        .folder = folder,
        .arguments = arguments,
        .export = {.database = LOG_EXPORT_NO_DATABASE},
        .text = BUFFER_EMPTY,
        .report = BUFFER_EMPTY,
    };
    code = arguments->action == ACTION_CUT ? claim(&disk) : EX_OK;
    status = code != EX_OK ? 0 : segments_read(&segments, &disk);
    if (status != 0) {
        fprintf(stderr, "tarn-log: cannot list segments: %s\n", strerror(-status));
        code = EX_IOERR;
    } else if (code == EX_OK) {
        code = act(&walk, &segments);
    }
    segments_free(&segments);
    buffer_free(&walk.text);
    buffer_free(&walk.report);
    disk_close(&disk);
    memory_free(folder);
    if (fflush(stdout) != 0 && code == EX_OK) {
        fprintf(stderr, "tarn-log: cannot write: %s\n", strerror(errno));
        code = EX_IOERR;
    }
    return code;
}

static bool parse_position(const char *text, uint64_t *position) {
    return number_parse_unsigned(span_of_string(text), position);
}

/* Takes the action's options out of the words, wherever they stand. Answers how many words are
 * left, or -1 if a TIME is missing or given twice. */
static int take_options(int count, char **words, struct arguments *arguments) {
    const char *time_option = action_rows[arguments->action].time_option;
    const size_t length = time_option == NULL ? 0 : strlen(time_option);
    const bool is_cut = arguments->action == ACTION_CUT;
    int left = 0;
    for (int i = 0; i < count; i++) {
        const char *word = words[i];
        if (length > 0 && strncmp(word, time_option, length) == 0 &&
            (word[length] == '=' || word[length] == '\0')) {
            if (arguments->time != NULL || (word[length] == '\0' && ++i == count)) {
                return -1;
            }
            arguments->time = word[length] == '=' ? word + length + 1 : words[i];
        } else if (is_cut && strcmp(word, "--force") == 0) {
            arguments->forces = true;
        } else if (is_cut && strcmp(word, "--no-copy") == 0) {
            arguments->keeps_copy = false;
        } else {
            words[left++] = words[i];
        }
    }
    return left;
}

/* False: the arguments are not those of any action. */
static bool parse(int argc, char **argv, struct arguments *arguments) {
    *arguments = (struct arguments){.action = ACTIONS, .to = OPLOG_READ_ALL, .keeps_copy = true};
    for (int i = 0; argc >= 3 && i < ACTIONS; i++) {
        if (strcmp(argv[1], action_rows[i].word) == 0) {
            arguments->action = (enum action)i;
        }
    }
    if (arguments->action == ACTIONS) {
        return false;
    }
    const struct action_row *row = &action_rows[arguments->action];
    int more = take_options(argc - 2, argv + 2, arguments) - 1;
    arguments->folder = argv[2];
    if (more < row->arguments_min || more > row->arguments_max) {
        return false;
    }
    if (arguments->action == ACTION_EXPORT_AOF || arguments->action == ACTION_EXPORT_MOMENT) {
        arguments->file = argv[3];
        arguments->snapshot = more > 1 ? argv[4] : NULL;
        return true;
    }
    arguments->has_from = more > 0;
    if (arguments->action == ACTION_CUT && arguments->has_from == (arguments->time != NULL)) {
        return false;
    }
    return (more < 1 || parse_position(argv[3], &arguments->from)) &&
           (more < 2 || parse_position(argv[4], &arguments->to));
}

/* Parses the TIME. "now", the default, is the end of the log whatever the clock says. False:
 * standard error says what is wrong. */
static bool read_time(struct arguments *arguments) {
    struct moment_wish *wish = &arguments->wish;
    struct span text = span_of_string(arguments->time != NULL ? arguments->time : "now");
    wish->read_clock_ms = clock_wall_ms;
    wish->position = span_is(text, "now") ? MOMENT_LATEST : MOMENT_BY_TIME;
    struct span time = text;
    const char *problem = time_wish_read(log_offsets_split(&time, &wish->offsets) ? time : text,
                                         clock_wall_ms(), &wish->time_ms);
    if (problem != NULL) {
        struct buffer report = BUFFER_EMPTY;
        option_quote(text, &report);
        buffer_format(&report, " %s", problem);
        log_home_complain(&report, EX_USAGE);
    }
    return problem == NULL;
}

int main(int argc, char **argv) {
    files_keep_standard_numbers();
    umask(umask(0) | S_IRWXG | S_IRWXO); /* Exports have the same values as the WAL. */
    if (argc >= 2 && strcmp(argv[1], "diverged") == 0) {
        return diverged_run(argc - 2, argv + 2);
    }
    if (argc == 2 && strcmp(argv[1], "--help") == 0) {
        printf("%s%s%s%s%s", usage, diverged_usage, help, diverged_help, exit_codes);
        return EX_OK;
    }
    if (argc == 2 && strcmp(argv[1], "--version") == 0) {
        printf("tarn-log %s (commit %s)\n", PACKAGE_VERSION, build_commit.name);
        return EX_OK;
    }
    struct arguments arguments;
    if (!parse(argc, argv, &arguments)) {
        fprintf(stderr, "%s%s", usage, diverged_usage);
        return EX_USAGE;
    }
    return read_time(&arguments) ? run(&arguments) : EX_USAGE;
}
