#ifndef _GNU_SOURCE
#define _GNU_SOURCE /* dup3 */
#endif

#include <syslog.h>

/* syslog.h has macros named like our levels: their numbers are kept, the names given back. */
enum {
    PRIORITY_DEBUG = LOG_DEBUG,
    PRIORITY_VERBOSE = LOG_INFO,
    PRIORITY_NOTICE = LOG_NOTICE,
    PRIORITY_WARNING = LOG_WARNING,
};
#undef LOG_DEBUG
#undef LOG_NOTICE
#undef LOG_WARNING

#include "base/logger.h"

#include "base/assertion.h"
#include "base/logger_sink.h"
#include "base/logger_style.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <stdarg.h>
#include <stdatomic.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

/* A global, see logger.h. Atomics, so that a reconfiguration needs no lock against the threads that
 * log. */
static struct {
    atomic_int level;
    atomic_int descriptor;      /* where lines go */
    atomic_int file_descriptor; /* the log file's number once there was one, else -1 */
    _Atomic(const char *) path; /* of the log file, or NULL */
    atomic_bool is_torn;        /* the last line that was written is not whole */
    atomic_bool is_stuck;       /* nobody reads what is written */
    atomic_uint lost;           /* lines since then */
    atomic_bool syslog_enabled;
    atomic_char role;
    _Atomic(logger_sink) sink;
    atomic_int format;
    atomic_int timestamp;
    atomic_int utc_offset_seconds; /* as of the last line, since a signal handler cannot ask */
    atomic_bool hides_user_data;
    atomic_bool copies_warnings;
} logger = {
    .level = LOG_NOTICE,
    .descriptor = STDERR_FILENO,
    .file_descriptor = -1,
    .syslog_enabled = false,
    .role = 'C',
};

/* Opens the file under the number that the log file always has: dup3 swaps the file behind it in
 * one step, so a thread that is just writing writes to the old or the new one, never to a
 * stranger. */
static bool file_open(const char *path, int flags) {
    int opened = open(path, flags | O_WRONLY | O_APPEND | O_CREAT | O_CLOEXEC, 0644);
    if (opened < 0) {
        return false;
    }
    int reserved = atomic_load(&logger.file_descriptor);
    if (reserved < 0) {
        atomic_store(&logger.file_descriptor, opened);
        return true;
    }
    int status = dup3(opened, reserved, O_CLOEXEC);
    int reason = errno;
    close(opened);
    errno = reason;
    return status >= 0;
}

bool logger_configure(const struct logger_options *options) {
    bool to_file = options->file != NULL && options->file[0] != '\0';
    if (to_file && !file_open(options->file, 0)) {
        return false;
    }
    atomic_store(&logger.path, to_file ? options->file : NULL);
    atomic_store(&logger.descriptor,
                 to_file ? atomic_load(&logger.file_descriptor) : STDOUT_FILENO);
    if (options->syslog_enabled) {
        openlog(options->syslog_ident, LOG_PID | LOG_NDELAY | LOG_NOWAIT, options->syslog_facility);
    }
    atomic_store(&logger.syslog_enabled, options->syslog_enabled);
    atomic_store(&logger.level, (int)options->level);
    return true;
}

void logger_set_style(struct logger_style style) {
    atomic_store(&logger.format, (int)style.format);
    atomic_store(&logger.timestamp, (int)style.timestamp);
    atomic_store(&logger.hides_user_data, style.hides_user_data);
}

bool logger_hides_user_data(void) {
    return atomic_load(&logger.hides_user_data);
}

void logger_set_role(char role) {
    atomic_store_explicit(&logger.role, role, memory_order_relaxed);
}

enum log_level logger_level(void) {
    return (enum log_level)atomic_load_explicit(&logger.level, memory_order_relaxed);
}

/* Whoever rotates logs renames or removes the file: the next line begins a new one. Where none can
 * be made, lines go on into the old one. False: that has no name any more. */
static bool file_follow(const char *path, int descriptor) {
    struct stat named;
    struct stat opened;
    if (fstat(descriptor, &opened) != 0) {
        return false;
    }
    bool is_there = stat(path, &named) == 0;
    if (is_there && named.st_ino == opened.st_ino && named.st_dev == opened.st_dev) {
        return true;
    }
    /* A pipe that nobody reads does not open. */
    return file_open(path, O_NONBLOCK) || opened.st_nlink > 0;
}

static bool has_room(int descriptor, int wait_ms) {
    struct pollfd target = {.fd = descriptor, .events = POLLOUT};
    return poll(&target, 1, wait_ms) != 0;
}

static size_t bytes_write(int descriptor, const char *bytes, size_t length) {
    size_t done = 0;
    while (done < length) {
        ssize_t written = write(descriptor, bytes + done, length - done);
        if (written > 0) {
            done += (size_t)written;
        } else if (written == 0 || errno != EINTR) {
            break;
        }
    }
    return done;
}

/* False: the text is lost, since a terminal or a pipe takes no more and must not stop the node.
 * What a file does not take, because the disk is full, say, goes to standard error. Only
 * async-signal-safe functions. */
static bool text_write(const char *text, size_t length) {
    int descriptor = atomic_load(&logger.descriptor);
    const char *path = atomic_load(&logger.path);
    if (path != NULL && !file_follow(path, descriptor)) {
        descriptor = STDERR_FILENO;
    }
    bool has_reader = has_room(descriptor, atomic_load(&logger.is_stuck) ? 0 : LOGGER_WAIT_MS);
    atomic_store(&logger.is_stuck, !has_reader);
    if (!has_reader) {
        return false;
    }
    if (atomic_load(&logger.is_torn) && bytes_write(descriptor, "\n", 1) == 1) {
        atomic_store(&logger.is_torn, false);
    }
    size_t written = bytes_write(descriptor, text, length);
    if (written == length) {
        return true;
    }
    if (written > 0) {
        atomic_store(&logger.is_torn, true);
    }
    return descriptor != STDERR_FILENO && has_room(STDERR_FILENO, 0) &&
           bytes_write(STDERR_FILENO, text, length) == length;
}

struct log_header logger_header(enum log_level level) {
    struct timespec now;
    clock_gettime(CLOCK_REALTIME, &now);
    return (struct log_header){
        .format = (enum log_format)atomic_load(&logger.format),
        .timestamp = (enum log_timestamp)atomic_load(&logger.timestamp),
        .level = level,
        .role = atomic_load_explicit(&logger.role, memory_order_relaxed),
        .pid = getpid(),
        .utc_offset_seconds = atomic_load(&logger.utc_offset_seconds),
        .wall_ms = now.tv_sec * 1000 + now.tv_nsec / 1000000,
    };
}

/* Fills in a line with the current local time. A message that is too long is truncated. */
__attribute__((format(printf, 3, 0))) static void
line_format(struct log_line *line, enum log_level level, const char *format, va_list arguments) {
    line->header = logger_header(level);
    const time_t seconds = line->header.wall_ms / 1000;
    struct tm local;
    if (localtime_r(&seconds, &local) != NULL) {
        line->header.utc_offset_seconds = (int)local.tm_gmtoff;
        atomic_store(&logger.utc_offset_seconds, (int)local.tm_gmtoff);
    }
    const int length = vsnprintf(line->message, sizeof(line->message), format, arguments);
    line->length = length > 0 ? strlen(line->message) : 0;
    line->length -= line->length > 0 && line->message[line->length - 1] == '\n';
}

/* Writes a line to syslog and to the log's descriptor. Returns false if the line is lost. */
static bool line_write(const struct log_line *line) {
    static const int priorities[] = {PRIORITY_DEBUG, PRIORITY_VERBOSE, PRIORITY_NOTICE,
                                     PRIORITY_WARNING};
    const struct span message = span_of(line->message, line->length);
    char bytes[LOGGER_LINE_BYTES_MAX + 1];
    struct fixed_text text = {.bytes = bytes, .capacity = sizeof(bytes)};
    if (atomic_load_explicit(&logger.syslog_enabled, memory_order_relaxed)) {
        log_format_message(&text, LOG_FORMAT_LEGACY, message);
        syslog(priorities[line->header.level], "%.*s", (int)text.length, bytes);
        text.length = 0;
    }
    log_format_line(&text, &line->header, message);
    const bool is_written = text_write(bytes, text.length);
    atomic_fetch_add(&logger.lost, !is_written);
    return is_written;
}

/* Writes a warning on the calling thread, which may be the sink's own. */
__attribute__((format(printf, 1, 2))) static void warn_directly(const char *format, ...) {
    struct log_line line;
    va_list arguments;
    va_start(arguments, format);
    line_format(&line, LOG_WARNING, format, arguments);
    va_end(arguments);
    line_write(&line);
}

void logger_set_sink(logger_sink sink) {
    atomic_store(&logger.sink, sink);
}

void logger_deliver(const struct log_line *line) {
    if (line_write(line) && UNLIKELY(atomic_load(&logger.lost) != 0)) {
        warn_directly("Dropped %u server log lines because nobody read the log output. Check the "
                      "process that collects it, or the disk that stores it.",
                      atomic_exchange(&logger.lost, 0));
    }
}

void logger_copy_warnings(bool is_on) {
    atomic_store(&logger.copies_warnings, is_on);
}

/* Writes the message without its header to standard error, unless that would block. */
static void line_copy(const struct log_line *line) {
    char bytes[LOGGER_LINE_BYTES_MAX + 1];
    struct fixed_text text = {.bytes = bytes, .capacity = sizeof(bytes) - 1};
    log_format_message(&text, LOG_FORMAT_LEGACY, span_of(line->message, line->length));
    bytes[text.length] = '\n';
    if (has_room(STDERR_FILENO, 0)) {
        bytes_write(STDERR_FILENO, bytes, text.length + 1);
    }
}

/* Formats the line, and passes it to the sink or writes it. Preserves errno. */
void log_write(enum log_level level, const char *format, ...) {
    ASSERT(level < LOG_NOTHING);
    const bool is_logged = level >= logger_level();
    const bool is_copied = level == LOG_WARNING && atomic_load(&logger.copies_warnings);
    if (!is_logged && !is_copied) {
        return;
    }
    int reason = errno;
    struct log_line line;
    va_list arguments;
    va_start(arguments, format);
    line_format(&line, level, format, arguments);
    va_end(arguments);
    const logger_sink sink = atomic_load(&logger.sink);
    if (is_copied) {
        line_copy(&line);
    }
    if (is_logged && sink == NULL) {
        logger_deliver(&line);
    } else if (is_logged && !sink(&line)) {
        atomic_fetch_add(&logger.lost, 1);
    }
    errno = reason;
}

/* Writes text unchanged in the legacy format. In the others, each nonempty line is a warning. */
static void raw_write(const char *raw, bool (*write_text)(const char *text, size_t length)) {
    const struct log_header header = logger_header(LOG_WARNING);
    if (header.format == LOG_FORMAT_LEGACY) {
        write_text(raw, strlen(raw));
        return;
    }
    for (raw += strspn(raw, "\n"); *raw != '\0'; raw += strspn(raw, "\n")) {
        char bytes[LOGGER_LINE_BYTES_MAX + 1];
        struct fixed_text text = {.bytes = bytes, .capacity = sizeof(bytes)};
        const struct span message = span_of(raw, strcspn(raw, "\n"));
        log_format_line(&text, &header, message);
        write_text(bytes, text.length);
        raw += message.length;
    }
}

static bool stderr_write(const char *text, size_t length) {
    return bytes_write(STDERR_FILENO, text, length) == length;
}

/* Waits for a slow reader, because the last output of a process must not be dropped. */
static bool final_write(const char *text, size_t length) {
    has_room(atomic_load(&logger.descriptor), -1);
    return text_write(text, length);
}

void logger_write_raw(const char *text) {
    int reason = errno;
    raw_write(text, text_write);
    errno = reason;
}

void logger_write_final(const char *text) {
    raw_write(text, final_write);
}

void logger_write_stderr(const char *text) {
    raw_write(text, stderr_write);
}
