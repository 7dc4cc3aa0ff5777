#include "node/config/process.h"

#include "base/buffer.h"
#include "base/logger.h"
#include "base/memory.h"

#include <ctype.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <unistd.h>

extern char **environ;

#define DEFAULT_PID_FILE "/var/run/tarn.pid"

/* The socket alone does not tell: what a service starts inherits it. systemd names the process that
 * it has started, before version 248 it is that one's parent. */
static bool is_awaited(void) {
    const char *started = getenv("SYSTEMD_EXEC_PID");
    bool is_main = started == NULL ? getppid() == 1 : strtol(started, NULL, 10) == getpid();
    return is_main && getenv("NOTIFY_SOCKET") != NULL;
}

bool process_is_supervised(enum supervised supervised) {
    switch (supervised) {
    case SUPERVISED_NO:
        return is_awaited();
    case SUPERVISED_SYSTEMD:
        return getenv("NOTIFY_SOCKET") != NULL;
    case SUPERVISED_UPSTART:
        return getenv("UPSTART_JOB") != NULL;
    case SUPERVISED_AUTO:
        break;
    }
    return getenv("NOTIFY_SOCKET") != NULL || getenv("UPSTART_JOB") != NULL;
}

/* Arguments and environment stand behind one another: as far as that holds, they are the room. */
static char *room_end(char *end, char *const *strings) {
    for (; *strings != NULL; strings++) {
        if (*strings == end + 1) {
            end += strlen(*strings) + 1;
        }
    }
    return end;
}

void process_refuse_huge_pages(void) {
    /* A system that does not know them says no. */
    (void)prctl(PR_SET_THP_DISABLE, 1, 0, 0, 0);
}

void process_title_init(struct process_title *title, int argc, char **argv) {
    *title = (struct process_title){.program = memory_copy_string(argc == 0 ? "" : argv[0])};
    if (argc == 0) {
        return;
    }
    title->bytes = argv[0];
    char *end = room_end(argv[0] + strlen(argv[0]), argv + 1);
    end = room_end(end, environ);
    title->length = (size_t)(end - argv[0]);

    size_t count = 0;
    while (environ[count] != NULL) {
        count++;
    }
    char **copies = memory_alloc((count + 1) * sizeof(char *));
    for (size_t i = 0; i < count; i++) {
        copies[i] = memory_copy_string(environ[i]);
    }
    copies[count] = NULL;
    environ = copies; /* Kept for ever: it is the environment. */
}

void process_title_free(struct process_title *title) {
    memory_free(title->program);
}

/* "*:6379", "127.0.0.1:6379", or the path of the unix socket. */
static void append_listen_address(const struct options *all, struct buffer *text) {
    const struct server_options *options = &all->server;
    if (options_main_port(all) == 0) {
        buffer_append_string(text, options->unixsocket);
        return;
    }
    const char *address = options->bind.count == 0 ? "*" : options->bind.items[0];
    address += *address == '-' ? 1 : 0;
    buffer_format(text, "%s:%lld", address, (long long)options_main_port(all));
}

static void append_variable(const struct process_title *title, const struct options *options,
                            const char *config_file, struct span name, struct buffer *text) {
    if (span_is(name, "title")) {
        buffer_append_string(text, title->program);
    } else if (span_is(name, "listen-addr")) {
        append_listen_address(options, text);
    } else if (span_is(name, "port")) {
        buffer_format(text, "%lld", (long long)options->server.port);
    } else if (span_is(name, "tls-port")) {
        buffer_format(text, "%lld", (long long)options->tls.port);
    } else if (span_is(name, "unixsocket")) {
        buffer_append_string(text, options->server.unixsocket);
    } else if (span_is(name, "config-file")) {
        buffer_append_string(text, config_file);
    }
}

void process_title_set(const struct process_title *title, const struct options *options,
                       const char *config_file) {
    if (!options->server.set_proc_title || title->length == 0) {
        return;
    }
    struct buffer text = BUFFER_EMPTY;
    const char *at = options->server.proc_title_template;
    while (*at != '\0') {
        bool is_brace = at[0] == '{' && at[1] == '{';
        at += is_brace;
        const char *end = *at == '{' && !is_brace ? strchr(at, '}') : NULL;
        if (end == NULL) {
            buffer_append_byte(&text, *at++);
            continue;
        }
        append_variable(title, options, config_file, span_of(at + 1, (size_t)(end - at) - 1),
                        &text);
        at = end + 1;
    }
    while (text.length > 0 && text.bytes[text.length - 1] == ' ') {
        text.length--; /* A variable at the end was empty. */
    }
    size_t length = text.length < title->length ? text.length : title->length;
    memset(title->bytes, 0, title->length);
    memcpy(title->bytes, text.bytes, length);
    buffer_free(&text);
}

/* A daemon has a pid file even when the options name none. */
static const char *pid_file(const struct server_options *options) {
    return options->pidfile[0] == '\0' && options->daemonize ? DEFAULT_PID_FILE : options->pidfile;
}

/* What a process id or two may take. */
#define PID_FILE_BYTES_MAX 64

/* Another file may have been named by mistake. */
static bool has_other_content(const char *path) {
    struct stat status;
    char bytes[PID_FILE_BYTES_MAX];
    if (stat(path, &status) != 0 || !S_ISREG(status.st_mode)) {
        return false;
    }
    FILE *file = fopen(path, "re");
    if (file == NULL) {
        return false; /* Nor can it be written. */
    }
    size_t length = fread(bytes, 1, sizeof(bytes), file);
    fclose(file);
    size_t i = 0;
    while (i < length && (isdigit((unsigned char)bytes[i]) || byte_is_space(bytes[i]))) {
        i++;
    }
    return i < length || length == sizeof(bytes);
}

char *process_write_pid_file(const struct server_options *options) {
    const char *path = pid_file(options);
    if (path[0] == '\0') {
        return NULL;
    }
    if (has_other_content(path)) {
        log_warning("Failed to write PID file: %s exists and is not a PID file", path);
        return NULL;
    }
    FILE *file = fopen(path, "we");
    if (file == NULL) {
        log_warning("Failed to write PID file: %s", strerror(errno));
        return NULL;
    }
    fprintf(file, "%d\n", (int)getpid());
    fclose(file);
    return realpath(path, NULL);
}

/* Another server may have written its own there since. */
static bool is_own_pid_file(const char *path) {
    FILE *file = fopen(path, "re");
    if (file == NULL) {
        return false;
    }
    int pid = 0;
    bool is_own = fscanf(file, "%d", &pid) == 1 && pid == (int)getpid();
    fclose(file);
    return is_own;
}

void process_remove_pid_file(const char *path) {
    if (is_own_pid_file(path) && unlink(path) == 0) {
        log_notice("Removing the pid file.");
    }
}
