/* tarn-server: reads its configuration, starts, serves until told to stop, stops. */
#include "base/build_commit.h"
#include "base/io/crash_report.h"
#include "base/io/files.h"
#include "base/io/logger_thread.h"
#include "base/io/signals.h"
#include "base/io/stack_report.h"
#include "base/logger.h"
#include "core/commands/redis_version.h"
#include "node/config/daemon.h"
#include "node/config/process.h"
#include "node/server/memory_limit.h"
#include "node/server/metrics/metric_documents.h"
#include "node/server/server.h"
#include "node/server/shutdown_watchdog.h"
#include "node/server/start_check.h"
#include "node/server/start_names.h"
#include "node/server/switch_to_redis.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <sysexits.h>
#include <unistd.h>

static void print(int fd, const struct buffer *text) {
    for (size_t at = 0; at < text->length;) {
        ssize_t written = write(fd, text->bytes + at, text->length - at);
        if (written <= 0) {
            break;
        }
        at += (size_t)written;
    }
}

/* Answers what was asked for instead of running. */
static int answer(enum config_request request, const struct config *config, const char *program,
                  const struct buffer *notes) {
    struct buffer text = BUFFER_EMPTY;
    switch (request) {
    case CONFIG_REQUEST_HELP:
        config_print_help(program, &text);
        break;
    case CONFIG_REQUEST_VERSION:
        config_print_version(program, &text);
        break;
    case CONFIG_REQUEST_CHECK:
        buffer_append_span(&text, buffer_span(notes));
        buffer_append_string(&text, "The configuration is valid.\n");
        break;
    case CONFIG_REQUEST_PRINT_CONFIG:
        config_print_warnings(notes, &text);
        print(STDERR_FILENO, &text);
        buffer_clear(&text);
        config_print_file(config, &text);
        break;
    case CONFIG_REQUEST_PRINT_NEW_CONFIG:
        config_print_new_file(config, &text);
        break;
    case CONFIG_REQUEST_PRINT_MAN:
        config_print_man(&text);
        break;
    case CONFIG_REQUEST_PRINT_OPTIONS:
        config_print_reference(&text);
        break;
    case CONFIG_REQUEST_PRINT_METRICS:
        metrics_print_manual(&text);
        break;
    case CONFIG_REQUEST_PRINT_ALERTS:
        metrics_print_alerts(&text);
        break;
    case CONFIG_REQUEST_PRINT_DASHBOARD:
        metrics_print_dashboard(&text);
        break;
    case CONFIG_REQUEST_RUN:
    case CONFIG_REQUEST_SWITCH_TO_REDIS:
    case CONFIG_REQUEST_SWITCH_TO_VALKEY:
    case CONFIG_REQUEST_FAIL:
        break;
    }
    print(STDOUT_FILENO, &text);
    buffer_free(&text);
    return EX_OK;
}

/* A service manager takes what is printed: there the log goes if its file cannot be written, which
 * a file from another server may name. `notes` tells of it. */
static bool open_log(struct server_options *options, bool is_supervised, struct buffer *notes) {
    options->logs_without_file = false;
    if (server_configure_logger(options)) {
        return true;
    }
    if (is_supervised) {
        buffer_format(notes,
                      "Can't open the log file %s: %s. Logging to standard output instead.\n",
                      options->logfile, strerror(errno));
        options->logs_without_file = true;
        return server_configure_logger(options);
    }
    fprintf(stderr, "Can't open the log file %s: %s\n", options->logfile, strerror(errno));
    return false;
}

/* Sets up the process, and runs the server until shutdown. Returns the exit code. */
static int serve(struct config *config, struct options *options, struct buffer *notes,
                 const struct process_title *title) {
    /* First of all: the log file may be named relative to it. */
    if (chdir(options->server.dir) != 0) {
        fprintf(stderr, "Can't chdir to '%s': %s\n", options->server.dir, strerror(errno));
        return EX_CONFIG;
    }
    bool is_supervised = process_is_supervised(options->server.supervised);
    if (!open_log(&options->server, is_supervised, notes)) {
        return EX_CANTCREAT;
    }
    if (options->server.daemonize && is_supervised) {
        buffer_append_string(
            notes, "daemonize has no effect, because the server runs under a service manager\n");
    }
    const bool is_daemon = options->server.daemonize && !is_supervised;
    const int error = is_daemon ? daemon_start() : 0;
    if (error != 0) {
        fprintf(stderr, "Can't daemonize: %s\n", strerror(error));
        return EX_OSERR;
    }
    if (options->server.disable_thp) {
        process_refuse_huge_pages();
    }
    signals_init();
    crash_report_install("tarn-server " SERVER_VERSION);
    logger_thread_start();
    stack_report_start();
    log_notice("oO0OoO0OoO0Oo Tarn is starting oO0OoO0OoO0Oo");
    log_notice("Tarn version=%s, behaves as Redis version=%s, bits=64, pid=%d, just started",
               SERVER_VERSION, REDIS_VERSION, (int)getpid());
    log_notice("Built from commit %s", build_commit.name);
    if (config_file(config)[0] == '\0') {
        log_notice("No config file specified. Using the defaults and command-line options.");
    }
    server_log_lines(LOG_NOTICE, notes);
    struct server *server = server_new(config, options, title);
    struct shutdown_watchdog *watchdog = shutdown_watchdog_new(server);
    server->watchdog = watchdog;
    int code = server_start(server);
    if (code == EX_OK && is_daemon) {
        daemon_ready();
    }
    if (code == EX_OK) {
        server_wait(server);
        code = server_stop(server);
    }
    code = code == SERVER_ENDED ? EX_OK : code;
    shutdown_watchdog_note_done(watchdog, code);
    server_free(server);
    stack_report_stop(); /* It may wait for a disk, so the watchdog must still run. */
    shutdown_watchdog_free(watchdog);
    if (!logger_thread_stop()) {
        _exit(code); /* The logger thread may still use the options, so they must not be freed. */
    }
    return code;
}

int main(int argc, char **argv) {
    files_keep_standard_numbers();
    struct options options;
    struct buffer notes = BUFFER_EMPTY;
    struct buffer error = BUFFER_EMPTY;
    struct config *config =
        config_new(&options, server_command_families, server_command_families_count);
    enum config_request request = config_load_arguments(config, argc, argv, &notes, &error);
    if (request == CONFIG_REQUEST_RUN || request == CONFIG_REQUEST_CHECK ||
        request == CONFIG_REQUEST_PRINT_CONFIG || request == CONFIG_REQUEST_SWITCH_TO_REDIS ||
        request == CONFIG_REQUEST_SWITCH_TO_VALKEY) {
        start_names_settle_wal(config, &options, &notes);
    }
    if (request == CONFIG_REQUEST_CHECK && !start_check(config, &options, &notes, &error)) {
        request = CONFIG_REQUEST_FAIL;
    }
    if (request == CONFIG_REQUEST_RUN && !memory_limit_check(&options, &error)) {
        buffer_append_byte(&error, '\n');
        request = CONFIG_REQUEST_FAIL;
    }
    int code = EX_OK;
    if (request == CONFIG_REQUEST_FAIL) {
        fputs("\n*** FATAL CONFIG FILE ERROR (Tarn " SERVER_VERSION ") ***\n", stderr);
        print(STDERR_FILENO, &error);
        code = EX_CONFIG;
    } else if (request == CONFIG_REQUEST_RUN) {
        struct process_title title;
        process_title_init(&title, argc, argv);
        code = serve(config, &options, &notes, &title);
        process_title_free(&title);
    } else if (request == CONFIG_REQUEST_SWITCH_TO_REDIS ||
               request == CONFIG_REQUEST_SWITCH_TO_VALKEY) {
        code = switch_to_redis(config, &options, request == CONFIG_REQUEST_SWITCH_TO_VALKEY);
    } else {
        code = answer(request, config, argv[0], &notes);
    }
    buffer_free(&notes);
    buffer_free(&error);
    config_free(config);
    return code;
}
