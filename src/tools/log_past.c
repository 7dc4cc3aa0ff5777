#include "tools/log_past.h"

#include "base/io/files.h"
#include "base/memory.h"
#include "base/option.h"
#include "core/undo/changes.h"
#include "core/undo/open_parts.h"
#include "core/undo/past_export.h"
#include "tools/file_place.h"
#include "tools/time_text.h"

#include <inttypes.h>
#include <stdio.h>
#include <sysexits.h>
#include <unistd.h>

/* ---- history ---- */

static void print_text(const char *name, struct span text) {
    struct buffer quoted = BUFFER_EMPTY;
    option_quote(text, &quoted);
    printf(" %s=%.*s", name, (int)quoted.length, quoted.bytes);
    buffer_free(&quoted);
}

static void print_note(const struct changes_note *note) {
    printf("change");
    time_text_print("time", note->time_ms);
    print_text("command", note->change.command);
    print_text("arguments", note->change.arguments);
    printf(" keys=%" PRIu64, note->change.keys);
    print_text("client", note->change.client);
    print_text("name", note->change.name);
    print_text("user", note->change.user);
    time_text_print("before", note->time_ms - 1);
    printf("\n");
}

static void print_minute(const struct changes_minute *minute) {
    printf("minute");
    time_text_print("begin", minute->begin_ms);
    printf(" written=%" PRIu64 " removed=%" PRIu64 " expired=%" PRIu64 " evicted=%" PRIu64 "\n",
           minute->written, minute->removed, minute->expired, minute->evicted);
}

static bool print_reach(const struct log_home *home, struct buffer *report) {
    struct bases bases;
    if (!bases_list(&home->files, &bases, report)) {
        return false;
    }
    printf("reach");
    if (bases.count > 0) {
        time_text_print("earliest", bases.list[0].end_ms);
    }
    printf("%s\n", bases.count > 0 ? "" : " none: no snapshot matches the retained WAL");
    bases_free(&bases);
    return true;
}

int log_past_history(const struct log_home *home, int64_t since_ms) {
    struct buffer report = BUFFER_EMPTY;
    struct changes changes;
    if (!print_reach(home, &report) ||
        !changes_read(&home->files, &(struct changes_wish){.since_ms = since_ms},
                      &(struct past_pace){0}, &changes, &report)) {
        return log_home_complain(&report, EX_DATAERR);
    }
    for (size_t i = 0; i < changes.minutes_count; i++) {
        print_minute(&changes.minutes[i]);
    }
    if (changes.notes_dropped > 0) {
        printf("%" PRIu64 " earlier changes are omitted\n", changes.notes_dropped);
    }
    for (size_t i = 0; i < changes.notes_count; i++) {
        print_note(&changes.notes[i]);
    }
    changes_free(&changes);
    buffer_free(&report);
    return EX_OK;
}

/* ---- export ---- */

static bool ends_with(const char *file, const char *suffix) {
    const char *ending = strrchr(file, '.');
    return ending != NULL && strcmp(ending, suffix) == 0;
}

/* Prints a line for each transaction over shards that the moment may cut. */
static void print_open_parts(const struct past *past) {
    struct buffer text = BUFFER_EMPTY;
    struct span id;
    struct span slots;
    past_format_open_parts(past, &text);
    for (struct span lines = buffer_span(&text); open_parts_next(&lines, &id, &slots);) {
        printf("open transaction=%.*s slots=%.*s\n", (int)id.length, id.bytes, (int)slots.length,
               slots.bytes);
    }
    buffer_free(&text);
}

static int export_moment(const struct log_home *home, const struct moment *moment,
                         const struct file_place *target, uint64_t scratch_bytes_max) {
    char temporary[DISK_NAME_BYTES_MAX];
    char scratch[DISK_NAME_BYTES_MAX];
    snprintf(temporary, sizeof(temporary), "temp-%d.export", (int)getpid());
    snprintf(scratch, sizeof(scratch), "temp-%d.sorted", (int)getpid());
    struct store_options options;
    struct key_choice choice = {.database = KEY_CHOICE_ANY_DATABASE};
    struct buffer report = BUFFER_EMPTY;
    store_options_init(&options);
    slot_set_fill(&choice.slots);
    const struct past_plan plan = {.moment = moment,
                                   .log = home->files.log,
                                   .choice = &choice,
                                   .options = &options,
                                   .secret = random_seed_draw(),
                                   .scratch = &target->disk,
                                   .scratch_name = scratch,
                                   .scratch_bytes_max = scratch_bytes_max,
                                   .report = &report};
    const struct past_export wanted = {.target = &target->disk,
                                       .name = target->name,
                                       .temporary_name = temporary,
                                       .is_rdb = ends_with(target->name, ".rdb"),
                                       .compresses = true};
    uint64_t keys;
    struct past *past = past_new(&plan);
    bool is_done = past != NULL && past_export(past, &plan, &wanted, &keys);
    if (is_done) {
        print_open_parts(past);
    }
    past_free(past);
    store_options_clear(&options);
    if (!is_done) {
        return log_home_complain(&report, EX_IOERR);
    }
    buffer_free(&report);
    printf("exported");
    time_text_print("time", moment->time_ms);
    printf(" position=%" PRIu64 " keys=%" PRIu64 "\n", moment->position, keys);
    return EX_OK;
}

/* A server may write to the same disk, and the export needs room, too. */
static uint64_t room_for_scratch(const char *file) {
    char *folder = log_home_path(file);
    uint64_t bytes = file_system_free(folder) / 2;
    memory_free(folder);
    return bytes > 0 ? bytes : 1;
}

int log_past_export(const struct log_home *home, const struct moment_wish *wish, const char *file) {
    if (!ends_with(file, ".rdb") && !ends_with(file, LOG_HOME_SNAPSHOT_SUFFIX)) {
        fprintf(stderr, "tarn-log: \"%s\" must end in .rdb or " LOG_HOME_SNAPSHOT_SUFFIX "\n",
                file);
        return EX_USAGE;
    }
    if (access(file, F_OK) == 0) {
        fprintf(stderr, "tarn-log: \"%s\" already exists\n", file);
        return EX_CANTCREAT;
    }
    struct file_place target;
    struct moment moment;
    int code = file_place_open(&target, "tarn-log", file, EX_CANTCREAT);
    if (code != 0) {
        return code;
    }
    code = log_home_find_moment(home, wish, &moment);
    if (code == 0) {
        code = export_moment(home, &moment, &target, room_for_scratch(file));
        moment_close(&moment);
    }
    file_place_close(&target);
    return code;
}
