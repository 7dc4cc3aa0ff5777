/* Lets another thread write the lines of the server log (base/io/logger_thread.h), and has what
 * the crash report needs of the logger. */
#ifndef TARN_BASE_LOGGER_SINK_H
#define TARN_BASE_LOGGER_SINK_H

#include "base/log_format.h"

#include <stddef.h>

/* A line that waits to be written. Its message is not escaped yet. */
struct log_line {
    struct log_header header;
    size_t length;
    char message[LOGGER_LINE_BYTES_MAX];
};

/* Copies a line for a later logger_deliver(). Returns false if the line is dropped. */
typedef bool (*logger_sink)(const struct log_line *line);

/* Sends all further lines to the sink. With NULL, each thread delivers its own lines. */
void logger_set_sink(logger_sink sink);
/* Writes the line, and then reports any lines that were dropped. May block. */
void logger_deliver(const struct log_line *line);

/* While on, each warning is also written to standard error, whatever the log level is. */
void logger_copy_warnings(bool is_on);

/* The remaining functions are async-signal-safe. */

/* Returns the header for a line that is logged now. */
struct log_header logger_header(enum log_level level);
/* Like logger_write_raw(), but waits indefinitely for a full pipe or terminal. */
void logger_write_final(const char *text);
/* The same, to standard error. */
void logger_write_stderr(const char *text);

#endif
