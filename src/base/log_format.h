/* The formats of a server log line, which match those of Valkey. Pure and async-signal-safe.
 *
 *   legacy  7:M 01 Feb 2026 10:00:00.000 * Ready
 *   logfmt  pid=7 role=primary timestamp="..." level=notice message="Ready"
 *   json    {"pid":7,"role":"primary","timestamp":"...","level":"notice","message":"Ready"}
 *
 * Control characters are escaped, so that a name chosen by a client can neither forge a line nor
 * control a terminal. A JSON line is valid even if its message is truncated or is not UTF-8.
 */
#ifndef TARN_BASE_LOG_FORMAT_H
#define TARN_BASE_LOG_FORMAT_H

#include "base/fixed_text.h"
#include "base/logger.h"

enum log_format { LOG_FORMAT_LEGACY, LOG_FORMAT_LOGFMT, LOG_FORMAT_JSON };
enum log_timestamp { LOG_TIMESTAMP_LEGACY, LOG_TIMESTAMP_ISO8601, LOG_TIMESTAMP_MILLISECONDS };

/* Everything about a line except its message. */
struct log_header {
    enum log_format format;
    enum log_timestamp timestamp;
    enum log_level level;
    char role; /* see logger_set_role() */
    int pid;
    int utc_offset_seconds;
    int64_t wall_ms;
};

/* Appends a whole line with its newline. Truncates the message to fit. */
void log_format_line(struct fixed_text *text, const struct log_header *header, struct span message);
/* Appends only the timestamp. */
void log_format_time(struct fixed_text *text, const struct log_header *header);
/* Appends only the escaped message, and leaves space for the end of the line. */
void log_format_message(struct fixed_text *text, enum log_format format, struct span message);

#endif
