/* The sources, in their order, and what must fit once all are read. */
#include "node/config/config_loading.h"

#include "base/io/files.h"
#include "base/memory.h"
#include "node/config/config_mistakes.h"

#include <errno.h>
#include <unistd.h>

void loading_report_file(struct loading *loading, const char *name, const char *reason) {
    buffer_format(loading->error, "Can't read config file '%s': %s\n", name, reason);
}

bool loading_continues(struct loading *loading, bool has_succeeded) {
    loading->config->has_errors |= !has_succeeded;
    return has_succeeded || loading->config->skips_errors;
}

/* The path as seen from where the server was started; the caller frees it. */
char *config_start_path(const struct config *config, struct span path) {
    struct buffer absolute = BUFFER_EMPTY;
    if (path.length == 0 || path.bytes[0] != '/') {
        buffer_append_string(&absolute, config->start_dir);
        buffer_append_byte(&absolute, '/');
    }
    buffer_append_span(&absolute, path);
    buffer_append_byte(&absolute, '\0');
    return absolute.bytes;
}

static void source_start(struct config *config) {
    for (size_t i = 0; i < config->count; i++) {
        config->entries[i].seen = false;
    }
}

bool config_load_text(struct config *config, const char *name, struct span text,
                      struct buffer *notes, struct buffer *error) {
    struct loading loading = {.config = config, .notes = notes, .error = error};
    source_start(config);
    return loading_text(&loading, name, text) && loading_settle_users(&loading);
}

/* Standard input can be read only once: a reload takes what it said the first time. */
static bool standard_input_load(struct loading *loading) {
    struct buffer *text = &loading->config->standard_input;
    if (text->bytes == NULL) {
        buffer_reserve(text, 1);
        enum file_status status = file_read_descriptor(STDIN_FILENO, CONFIG_FILE_BYTES_MAX, text);
        if (status != FILE_DONE) {
            loading_report_file(loading, "standard input",
                                status == FILE_TOO_LARGE ? "it is too large" : strerror(errno));
            return false;
        }
    }
    return loading_text(loading, "standard input", buffer_span(text));
}

/* Takes the last argument away when it is "-". */
static bool ends_with_dash(struct config *config) {
    size_t count = config->argument_count;
    return count != 0 && strcmp(config->arguments[count - 1], "-") == 0;
}

/* Which options come last, dir or logfile, does not matter. */
static bool log_file_check(struct loading *loading) {
    const struct server_options *options = &loading->config->options->server;
    struct buffer reason = BUFFER_EMPTY;
    bool fits = server_options_check_log_file(options, &reason);
    if (!fits) {
        struct buffer line = BUFFER_EMPTY;
        buffer_format(&line, "logfile %s", options->logfile);
        mistake_report(
            loading->config,
            &(struct mistake){.line = buffer_span(&line), .reason = buffer_span(&reason)},
            loading->error);
        buffer_free(&line);
    }
    buffer_free(&reason);
    return fits;
}

/* Checks that cluster-remote-peers comes with cluster-peers, and repeats none of its entries. */
static bool remote_peers_check(struct loading *loading) {
    const struct option_list *local = &loading->config->options->cluster.peers;
    const struct option_list *remote = &loading->config->options->cluster.remote_peers;
    bool is_valid = remote->count == 0 || local->count > 0;
    for (size_t i = 0; i < remote->count; i++) {
        for (size_t j = 0; j < local->count; j++) {
            is_valid &= strcmp(remote->items[i], local->items[j]) != 0;
        }
    }
    if (!is_valid) {
        const struct mistake mistake = {
            .line = span_of_string("cluster-remote-peers"),
            .reason = span_of_string("List this site's nodes in cluster-peers, and the other "
                                     "site's nodes only in cluster-remote-peers")};
        mistake_report(loading->config, &mistake, loading->error);
    }
    return is_valid;
}

/* Warns of a retention period that probably lacks its unit. */
static void note_missing_unit(struct loading *loading, const struct config_entry *entry) {
    const long long number = *(const int64_t *)entry->place;
    struct buffer text = BUFFER_EMPTY;
    buffer_format(&text,
                  "has no unit, so it means %lld seconds. Startup ignores such a value if the data "
                  "directory has a longer period. Write %llds for seconds, %lldm for minutes, "
                  "%lldh for hours or %lldd for days",
                  number, number, number, number, number);
    buffer_append_byte(&text, '\0');
    loading_note(loading, CONFIG_WARNING "The option", span_of_string(entry->row->name),
                 text.bytes);
    buffer_free(&text);
}

/* Loads the file, standard input and the arguments, and checks options that depend on others. */
static bool sources_load(struct loading *loading, size_t first, bool reads_standard_input) {
    struct config *config = loading->config;
    source_start(config);
    if (config->file[0] != '\0' && !loading_file(loading, config->file)) {
        return false;
    }
    const struct config_entry *password = config_find(config, span_of_string("requirepass"));
    const uint64_t file_digest = password->lines_digest;
    if (reads_standard_input && !standard_input_load(loading)) {
        return false;
    }
    loading->is_in_arguments = true;
    if (!loading_continues(loading, loading_arguments(loading, first)) ||
        !loading_continues(loading, log_file_check(loading)) ||
        !loading_continues(loading, remote_peers_check(loading)) ||
        !loading_continues(loading, loading_settle_users(loading))) {
        return false;
    }
    config->has_fixed_password = password->is_argument || password->lines_digest != file_digest;
    loading->config->options->cluster.enabled |= loading->config->options->cluster.peers.count > 0;
    config_imply_defaults(config);
    for (size_t i = 0; i < config->count; i++) {
        struct config_entry *entry = &config->entries[i];
        buffer_clear(&entry->source_text);
        option_format(entry->row, entry->place, &entry->source_text);
        if (entry->lacks_unit) {
            note_missing_unit(loading, entry);
        }
    }
    return true;
}

enum config_request config_load(struct config *config, struct buffer *notes, struct buffer *error) {
    struct loading loading = {.config = config, .notes = notes, .error = error};
    size_t first = 0;
    if (config->argument_count != 0 && config->arguments[0][0] != '-') {
        /* "" is a variable of the shell that is not set: no file, as for redis-server. */
        if (config->arguments[0][0] != '\0') {
            memory_free(config->file);
            config->file = config_start_path(config, span_of_string(config->arguments[0]));
        }
        first = 1;
    }
    bool reads_standard_input = false;
    if (first < config->argument_count && strcmp(config->arguments[first], "-") == 0) {
        reads_standard_input = true;
        first++;
    }
    size_t argument_count = config->argument_count;
    if (first < argument_count && ends_with_dash(config)) {
        reads_standard_input = true;
        config->argument_count--; /* hidden from the groups, until the end of this function */
    }
    enum config_request request = loading_request(&loading, first);
    bool loads =
        request == CONFIG_REQUEST_RUN || request == CONFIG_REQUEST_CHECK ||
        request == CONFIG_REQUEST_PRINT_CONFIG || request == CONFIG_REQUEST_PRINT_NEW_CONFIG ||
        request == CONFIG_REQUEST_SWITCH_TO_REDIS || request == CONFIG_REQUEST_SWITCH_TO_VALKEY;
    if (loads && !sources_load(&loading, first, reads_standard_input)) {
        request = CONFIG_REQUEST_FAIL;
    }
    config->argument_count = argument_count;
    return request;
}

enum config_request config_load_arguments(struct config *config, int argc, char *const *argv,
                                          struct buffer *notes, struct buffer *error) {
    ASSERT(config->arguments == NULL);
    config->argument_count = argc > 1 ? (size_t)argc - 1 : 0;
    config->arguments = memory_alloc_zeroed((config->argument_count + 1) * sizeof(char *));
    for (size_t i = 0; i < config->argument_count; i++) {
        config->arguments[i] = memory_copy_string(argv[i + 1]);
    }
    /* The file stands first, but "--check-config FILE" is what people write. */
    bool asks =
        config->argument_count >= 2 && (strcmp(config->arguments[0], "--check-config") == 0 ||
                                        strcmp(config->arguments[0], "--print-config") == 0 ||
                                        strcmp(config->arguments[0], "--print-new-config") == 0 ||
                                        strcmp(config->arguments[0], "--switch-to-redis") == 0 ||
                                        strcmp(config->arguments[0], "--switch-to-valkey") == 0);
    if (asks && strncmp(config->arguments[1], "--", 2) != 0) {
        char *file = config->arguments[1];
        config->arguments[1] = config->arguments[0];
        config->arguments[0] = file;
    }
    const enum config_request request = config_load(config, notes, error);
    if (request == CONFIG_REQUEST_RUN) {
        config_edits_loaded(config, config);
    }
    return request;
}
