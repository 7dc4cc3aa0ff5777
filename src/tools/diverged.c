#include "tools/diverged.h"

#include "base/memory.h"
#include "base/numbers.h"
#include "base/option.h"
#include "core/commands/log_export.h"
#include "core/commands/note.h"
#include "tools/diverged_folder.h"
#include "tools/diverged_reach.h"
#include "tools/diverged_replay.h"
#include "tools/diverged_slots.h"
#include "tools/file_place.h"
#include "tools/primaries.h"
#include "tools/server_url.h"
#include "tools/time_text.h"
#include "tools/tool_input.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <sysexits.h>

const char diverged_usage[] =
    "       tarn-log diverged list DIR [SERVER [--user NAME] [TLS]]\n"
    "       tarn-log diverged keys DIR [FILE]\n"
    "       tarn-log diverged dump DIR [FILE]\n"
    "       tarn-log diverged export-aof DIR TARGET [FILE]\n"
    "       tarn-log diverged replay DIR SERVER [FILE] [--last-writer-wins] [--write]\n"
    "                                [--evidence DIR]... [--user NAME] [TLS]\n";

const char diverged_help[] =
    "\n"
    "  diverged    inspects and recovers divergence files: writes that a node saved in the\n"
    "              directory \"divergence\" because its new primary never received them.\n"
    "              Consecutive files form one divergence, and FILE names any of them. Without\n"
    "              FILE, keys, dump and export-aof use the newest divergence\n"
    "    list        lists the files with their history ID, positions, times, and record and key\n"
    "                counts. With SERVER, also shows whether a replay is still possible\n"
    "    keys        lists the keys that were written\n"
    "    dump        prints the log records as text\n"
    "    export-aof  writes the commands to an AOF for inspection. The file does not include\n"
    "                the data that the commands were applied to\n"
    "    replay      shows which keys would be restored to the primary at SERVER, or to its\n"
    "                cluster. --write restores them. Keys written there since the divergence are\n"
    "                skipped, unless --last-writer-wins is given and the saved write is newer by\n"
    "                the nodes' clocks. Without FILE, replays all divergences, newest first.\n"
    "                It is safe to repeat: restored keys are skipped the next time.\n"
    "                Any other write that is not restored is named, with a nonzero exit code.\n"
    "                --evidence DIR reads another shard's divergence files to find out whether\n"
    "                cross-shard transactions were committed\n"
    "              A file listed as copy-of-slot contains a replica's version of a slot that was\n"
    "              overwritten after a consistency check could not determine the correct copy.\n"
    "              It is replayed only if FILE names it\n"
    "              A file named slot-*.aof contains all keys of a slot that went to another\n"
    "              shard. Only list and keys read it. Restore it with redis-cli --pipe\n"
    "              SERVER is HOST PORT, the path of a Unix socket, unix:///PATH, or\n"
    "              redis://[[USER:]PASSWORD@]HOST[:PORT]; rediss:// uses TLS\n"
    "              A password that is not in the URL is read from TARN_PASSWORD, REDISCLI_AUTH\n"
    "              or TARN_AUTH\n"
    "              The TLS options are --tls, --cacert FILE, --cacertdir DIR, --cert FILE,\n"
    "              --key FILE and --sni NAME, as in redis-cli\n";

/* ---- the primary ---- */

struct options {
    const char *words[4]; /* that are no options, in their order; NULL: not given */
    const char *user;
    const char *evidence[PRIMARIES_MAX]; /* directories */
    size_t evidence_count;
    struct tool_tls tls;
    bool has_url; /* SERVER is one argument, which fills the words of both HOST and PORT */
    struct server_url url;
    bool by_time;
    bool writes;
};

/* Fills in how to connect to SERVER. Returns false, after a message, if its port is invalid. */
static bool server_of(const struct options *options, struct buffer *report,
                      struct resp_client_plan *plan) {
    uint64_t port = options->url.address.port;
    if (!options->has_url && (options->words[2] == NULL ||
                              !number_parse_unsigned(span_of_string(options->words[2]), &port) ||
                              port == 0 || port > UINT16_MAX)) {
        fprintf(stderr, "tarn-log: \"%s\" is not a valid port\n",
                options->words[2] == NULL ? "" : options->words[2]);
        return false;
    }
    *plan = (struct resp_client_plan){
        .host = options->has_url ? options->url.address.host : options->words[1],
        .port = (uint16_t)port,
        .user = options->user,
        .password = options->url.password[0] != '\0' ? options->url.password : NULL,
        .tls = options->tls.is_on ? &options->tls : NULL,
        .report = report,
    };
    return true;
}

/* ---- list ---- */

struct listing {
    struct diverged_changes *changes;
    struct buffer *report;
    uint64_t frames;
    uint64_t effects;
    int64_t first_ms;
    int64_t last_ms;
};

static bool frame_list(void *context, const struct history *history,
                       const struct oplog_frame *frame) {
    (void)history;
    struct listing *listing = context;
    struct span content = frame->content;
    struct effect_record record;
    while (effect_read(&content, &record) == EFFECT_READ_DONE) {
        listing->effects += !note_is(&record.effect);
    }
    listing->first_ms = listing->frames++ == 0 ? frame->time_ms : listing->first_ms;
    listing->last_ms = frame->time_ms;
    return diverged_changes_add(
        listing->changes,
        &(struct diverged_frame){.content = frame->content, .time_ms = frame->time_ms},
        listing->report);
}

static int file_list(struct diverged_folder *folder, size_t index) {
    const struct divergence_file *file = &folder->files.found[index];
    if (file->problem != NULL) {
        printf("%s bytes=%" PRIu64 ": %s\n", file->name, file->size, file->problem);
        return EX_DATAERR;
    }
    struct listing listing = {.changes = diverged_changes_new(), .report = &folder->report};
    struct diverged_chain only = {.files = &index, .count = 1};
    int code = diverged_chain_read(folder, &only, frame_list, &listing);
    char history[HISTORY_TEXT_BYTES];
    history_format(history, &file->header.history);
    printf("%s history=%s first=%" PRIu64 " end=%" PRIu64 " bytes=%" PRIu64, file->name, history,
           file->header.first, file->end, file->size);
    if (code == EX_OK && listing.frames > 0) {
        diverged_changes_finish(listing.changes);
        time_text_print("from", listing.first_ms);
        time_text_print("to", listing.last_ms);
        printf(" frames=%" PRIu64 " effects=%" PRIu64 " keys=%zu flushes=%" PRIu64, listing.frames,
               listing.effects, diverged_changes_keys(listing.changes),
               diverged_changes_flushes(listing.changes));
        printf("%s", diverged_changes_has_swap(listing.changes) ? " swaps" : "");
    }
    uint16_t slot;
    if (divergence_is_copy(file, &slot)) {
        printf(" copy-of-slot=%u", slot);
    }
    printf("\n");
    diverged_changes_free(listing.changes);
    return code;
}

static int list(struct diverged_folder *folder, const struct options *options) {
    int code = EX_OK;
    for (size_t i = 0; i < folder->files.count; i++) {
        int listed = file_list(folder, i);
        code = code == EX_OK ? listed : code;
    }
    struct resp_client_plan server;
    if (options->words[1] == NULL || !server_of(options, &folder->report, &server)) {
        return options->words[1] == NULL || code != EX_OK ? code : EX_USAGE;
    }
    for (size_t i = 0; i < folder->files.count; i++) {
        struct diverged_chain chain;
        diverged_chain_of(folder, i, &chain);
        bool is_first = chain.files[0] == i && folder->files.found[i].problem == NULL;
        if (is_first && !diverged_reach_tell(folder, &chain, &server)) {
            code = code == EX_OK ? EX_UNAVAILABLE : code;
        }
        memory_free(chain.files);
    }
    return code;
}

/* ---- keys ---- */

static int keys(struct diverged_folder *folder, const struct diverged_chain *chain) {
    struct diverged_changes *changes = NULL;
    int code = diverged_chain_changes(folder, chain, &changes);
    struct buffer line = BUFFER_EMPTY;
    for (size_t i = 0; code == EX_OK && i < diverged_changes_keys(changes); i++) {
        struct diverged_key key;
        diverged_changes_key(changes, i, &key);
        buffer_clear(&line);
        option_quote(key.key, &line);
        printf("database=%u key=%.*s effects=%" PRIu64, key.database, (int)line.length, line.bytes,
               key.effects);
        time_text_print("last", key.time_ms);
        printf("\n");
    }
    buffer_free(&line);
    diverged_changes_free(changes);
    return code;
}

/* ---- text and commands ---- */

struct writing {
    FILE *output;
    bool is_text;
    struct log_export export;
    struct buffer out;
};

static bool frame_write(void *context, const struct history *history,
                        const struct oplog_frame *frame) {
    struct writing *writing = context;
    struct span content = frame->content;
    struct effect_record record;
    enum effect_read_status status;
    buffer_clear(&writing->out);
    if (writing->is_text) {
        char text[HISTORY_TEXT_BYTES];
        buffer_format(&writing->out, "frame history=%s position=%" PRIu64 " time_ms=%" PRId64 "\n",
                      history_format(text, history), frame->position, frame->time_ms);
    }
    while ((status = effect_read(&content, &record)) == EFFECT_READ_DONE) {
        if (writing->is_text) {
            buffer_append_string(&writing->out, "  ");
            log_export_line(&record, &writing->out);
        } else {
            log_export_commands(&writing->export, &record, &writing->out);
        }
    }
    if (writing->out.length > 0) {
        fwrite(writing->out.bytes, 1, writing->out.length, writing->output);
    }
    if (status == EFFECT_READ_DAMAGED) {
        fprintf(stderr, "tarn-log: corrupt record batch at position %" PRIu64 "\n",
                frame->position);
    }
    return status == EFFECT_READ_END;
}

static int write_frames(struct diverged_folder *folder, const struct diverged_chain *chain,
                        FILE *output, bool is_text) {
    struct writing writing = {
        .output = output,
        .is_text = is_text,
        .export = {.database = LOG_EXPORT_NO_DATABASE},
    };
    int code = diverged_chain_read(folder, chain, frame_write, &writing);
    buffer_free(&writing.out);
    return code;
}

/* Writes the diverged writes to a new local file as commands. Returns the exit code. */
static int export_commands(struct diverged_folder *folder, const struct diverged_chain *chain,
                           const char *target) {
    if (!file_place_check_local("tarn-log", target)) {
        return EX_CANTCREAT;
    }
    FILE *output = fopen(target, "wxe");
    if (output == NULL) {
        fprintf(stderr, "tarn-log: cannot create \"%s\": %s\n", target, strerror(errno));
        return EX_CANTCREAT;
    }
    int code = write_frames(folder, chain, output, false);
    bool is_written = ferror(output) == 0;
    is_written = fclose(output) == 0 && is_written;
    if (code == EX_OK && !is_written) {
        fprintf(stderr, "tarn-log: cannot write: %s\n", strerror(errno));
        code = EX_IOERR;
    }
    return code;
}

/* ---- replay ---- */

static bool frame_add_evidence(void *changes, const struct history *history,
                               const struct oplog_frame *frame) {
    (void)history;
    diverged_changes_add_evidence(changes, frame->content);
    return true;
}

/* Reads what the divergence files in a directory prove about transactions. Returns an exit code. */
static int read_evidence(const char *directory, struct diverged_changes *changes) {
    int code;
    char *path = tool_input_find("tarn-log", directory, INPUT_DIVERGENCE, &code);
    if (path == NULL) {
        return code;
    }
    struct diverged_folder folder;
    code = diverged_folder_open(&folder, path);
    memory_free(path);
    if (code != EX_OK) {
        return code;
    }
    for (size_t i = 0; code == EX_OK && i < folder.files.count; i++) {
        code = diverged_chain_read(&folder, &(struct diverged_chain){.files = &i, .count = 1},
                                   frame_add_evidence, changes);
    }
    diverged_folder_close(&folder);
    return code;
}

/* Replays one divergence. Returns an exit code. */
static int replay(struct diverged_folder *folder, const struct diverged_chain *chain,
                  const struct options *options) {
    struct diverged_changes *changes = NULL;
    struct diverged_replay_plan plan = {.by_time = options->by_time, .writes = options->writes};
    if (!server_of(options, &folder->report, &plan.client)) {
        return EX_USAGE;
    }
    int code = diverged_chain_changes(folder, chain, &changes);
    for (size_t i = 0; code == EX_OK && i < options->evidence_count; i++) {
        code = read_evidence(options->evidence[i], changes);
    }
    if (code == EX_OK) {
        plan.fork = diverged_chain_fork(folder, chain);
        plan.changes = changes;
        code = diverged_replay(&plan);
        fflush(stdout);
        if (code != EX_OK) {
            fprintf(stderr, "tarn-log: %.*s\n", (int)folder->report.length, folder->report.bytes);
        }
    }
    diverged_changes_free(changes);
    return code;
}

/* The newest divergence first: of a key that several have, the newest value goes, and for the
 * older ones it has been written since. One that cannot go does not keep the others. Copies of
 * slots may be wrong: they go by name only. */
static int replay_all(struct diverged_folder *folder, const struct options *options) {
    int code = folder->files.count == 0 ? EX_NOINPUT : EX_OK;
    for (size_t i = folder->files.count; i > 0 && code != EX_USAGE; i--) {
        struct diverged_chain chain;
        diverged_chain_of(folder, i - 1, &chain);
        const struct divergence_file *last = &folder->files.found[i - 1];
        uint16_t slot;
        if (chain.files[chain.count - 1] == i - 1 && !divergence_is_copy(last, &slot)) {
            printf("%s%s", last->name, chain.count > 1 ? " and preceding files" : "");
            printf(":\n");
            fflush(stdout);
            int replayed = replay(folder, &chain, options);
            code = code == EX_OK ? replayed : code;
        }
        memory_free(chain.files);
    }
    return code;
}

/* ---- the words ---- */

enum action { ACTION_LIST, ACTION_KEYS, ACTION_DUMP, ACTION_EXPORT, ACTION_REPLAY, ACTIONS };

static const struct action_row {
    const char *word;
    size_t words_min; /* the folder counted */
    size_t words_max; /* the last one of as many is FILE */
} action_rows[ACTIONS] = {
    [ACTION_LIST] = {"list", 1, 3},     [ACTION_KEYS] = {"keys", 1, 2},
    [ACTION_DUMP] = {"dump", 1, 2},     [ACTION_EXPORT] = {"export-aof", 2, 3},
    [ACTION_REPLAY] = {"replay", 3, 4},
};

static int act(struct diverged_folder *folder, enum action action, const struct options *options) {
    if (action == ACTION_LIST) {
        return list(folder, options);
    }
    if (action == ACTION_REPLAY && options->words[3] == NULL) {
        return replay_all(folder, options);
    }
    size_t file_at = action_rows[action].words_max - 1;
    struct diverged_chain chain = {.files = NULL};
    int code = diverged_chain_find(folder, options->words[file_at], &chain);
    if (code != EX_OK) {
        return code;
    }
    switch (action) {
    case ACTION_KEYS:
        code = keys(folder, &chain);
        break;
    case ACTION_DUMP:
        code = write_frames(folder, &chain, stdout, true);
        break;
    case ACTION_EXPORT:
        code = export_commands(folder, &chain, options->words[1]);
        break;
    default:
        code = replay(folder, &chain, options);
        break;
    }
    memory_free(chain.files);
    return code;
}

/* Like act(), for a directory that has slot files. Only list and keys read those. */
static int act_with_slots(struct diverged_folder *folder, enum action action,
                          const struct options *options) {
    const char *name =
        action == ACTION_LIST ? NULL : options->words[action_rows[action].words_max - 1];
    if (name != NULL && !diverged_slots_match(name)) {
        return act(folder, action, options);
    }
    const bool has_others = name == NULL && folder->files.count > 0;
    int code = has_others ? act(folder, action, options) : EX_OK;
    if (action == ACTION_LIST || action == ACTION_KEYS) {
        const int printed = diverged_slots_print(&folder->disk, name, action == ACTION_KEYS);
        code = code == EX_OK ? printed : code;
    } else if (!has_others) {
        code = EX_NOINPUT;
    }
    return code;
}

/* Whether an argument seems to hold a password, which a message about that argument would print. */
static bool is_misplaced_login(const char *word, bool is_host) {
    return strstr(word, "://") != NULL || (is_host && strchr(word, '@') != NULL);
}

/* Reads the action and its words and options. False: they do not fit the usage. */
static bool parse(int count, char *const *words, enum action *action, struct options *options) {
    *action = ACTIONS;
    for (int i = 0; count > 0 && i < ACTIONS; i++) {
        if (strcmp(words[0], action_rows[i].word) == 0) {
            *action = (enum action)i;
        }
    }
    size_t given = 0;
    for (int i = 1; i < count; i++) {
        bool connects = *action == ACTION_LIST || *action == ACTION_REPLAY;
        int tls_words = connects ? tool_tls_parse(&options->tls, count - i, words + i) : 0;
        if (tls_words != 0) {
            i += tls_words - 1;
            continue;
        }
        bool is_option = strncmp(words[i], "--", 2) == 0;
        bool is_user = strcmp(words[i], "--user") == 0;
        if (is_option && *action != ACTION_REPLAY && !(is_user && *action == ACTION_LIST)) {
            return false;
        }
        if (strcmp(words[i], "--last-writer-wins") == 0) {
            options->by_time = true;
        } else if (strcmp(words[i], "--write") == 0) {
            options->writes = true;
        } else if (strcmp(words[i], "--evidence") == 0 && i + 1 < count &&
                   options->evidence_count < PRIMARIES_MAX) {
            options->evidence[options->evidence_count++] = words[++i];
        } else if (is_user && i + 1 < count) {
            options->user = words[++i];
        } else if (is_option || given == sizeof(options->words) / sizeof(options->words[0])) {
            return false;
        } else if (connects && given == 1 && server_url_is_meant(span_of_string(words[i]))) {
            options->has_url = true;
            options->words[given++] = words[i];
            options->words[given++] = words[i];
        } else if (is_misplaced_login(words[i], connects && given == 1)) {
            return false;
        } else {
            options->words[given++] = words[i];
        }
    }
    return *action != ACTIONS && given >= action_rows[*action].words_min &&
           given <= action_rows[*action].words_max;
}

/* Parses SERVER if it is a URL or a path, and applies its user and TLS to the options. Returns
 * NULL, or the reason why it is invalid. */
static const char *apply_url(struct options *options) {
    struct server_url *url = &options->url;
    const char *problem =
        options->has_url ? server_url_parse(url, span_of_string(options->words[1])) : NULL;
    if (problem != NULL) {
        return problem;
    }
    if (url->user[0] != '\0') {
        if (options->user != NULL && strcmp(options->user, url->user) != 0) {
            return "--user and the URL name different users";
        }
        options->user = url->user;
    }
    if (url->database != 0) {
        fprintf(stderr, "tarn-log: warning: the database number in the URL is ignored\n");
    }
    options->tls.is_on |= url->is_tls;
    return NULL;
}

/* Carries out the action on the folder that the options name. Answers the exit code. */
static int act_on_folder(enum action action, const struct options *options) {
    struct diverged_folder folder;
    int code;
    char *path = tool_input_find("tarn-log", options->words[0], INPUT_DIVERGENCE, &code);
    if (path == NULL) {
        return code == EX_OK && action != ACTION_LIST ? EX_NOINPUT : code;
    }
    code = diverged_folder_open(&folder, path);
    memory_free(path);
    if (code != EX_OK) {
        return code;
    }
    const bool has_slots = diverged_slots_exist(&folder.disk);
    code = has_slots ? act_with_slots(&folder, action, options) : act(&folder, action, options);
    diverged_folder_close(&folder);
    if (fflush(stdout) != 0 && code == EX_OK) {
        fprintf(stderr, "tarn-log: cannot write: %s\n", strerror(errno));
        code = EX_IOERR;
    }
    if (has_slots) {
        diverged_slots_advise();
    }
    return code;
}

int diverged_run(int count, char *const *words) {
    enum action action;
    struct options options = {.user = NULL};
    struct buffer error = BUFFER_EMPTY;
    const char *problem = NULL;
    int code = EX_USAGE;
    tool_tls_init(&options.tls);
    if (!parse(count, words, &action, &options)) {
        fprintf(stderr, "usage: tarn-log diverged ...\n%s", diverged_usage);
    } else if ((problem = apply_url(&options)) != NULL) {
        fprintf(stderr, "tarn-log: invalid SERVER: %s\n", problem);
    } else if (!tool_tls_load(&options.tls, &error)) {
        fprintf(stderr, "tarn-log: %.*s\n", (int)error.length, error.bytes);
        code = EX_NOINPUT;
    } else {
        code = act_on_folder(action, &options);
    }
    tool_tls_free(&options.tls);
    buffer_free(&error);
    return code;
}
