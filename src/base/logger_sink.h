/* Lets another thread write the lines of the server log: see base/io/logger_thread.h. */
#ifndef TARN_BASE_LOGGER_SINK_H
#define TARN_BASE_LOGGER_SINK_H

#include "base/logger.h"

#include <stddef.h>

/* A formatted line. It ends with a newline, and has no terminating zero. */
struct log_line {
    enum log_level level;
    size_t prefix_length;
    size_t length;
    char text[LOGGER_LINE_BYTES_MAX];
};

/* Copies a line for a later logger_deliver(). Returns false if the line is dropped. */
typedef bool (*logger_sink)(const struct log_line *line);

/* Sends all further lines to the sink. With NULL, each thread delivers its own lines. */
void logger_set_sink(logger_sink sink);
/* Writes the line, and then reports any lines that were dropped. May block. */
void logger_deliver(const struct log_line *line);
/* Returns the text that logger_write_raw() is writing, or NULL. The text is valid only while that
 * call is blocked. */
const char *logger_pending_raw(void);

#endif
