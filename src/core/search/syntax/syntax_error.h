/* Error texts of the parsers. */
#ifndef TARN_SEARCH_SYNTAX_ERROR_H
#define TARN_SEARCH_SYNTAX_ERROR_H

#include "base/buffer.h"

/* How much of a client's string an error text repeats. */
#define SYNTAX_SHOWN_BYTES_MAX 128

/* The two arguments of "%.*s" for a client's string. */
#define SYNTAX_SHOWN(span)                                                                         \
    (int)((span).length < SYNTAX_SHOWN_BYTES_MAX ? (span).length : SYNTAX_SHOWN_BYTES_MAX),        \
        ((span).length == 0 ? "" : (span).bytes)

/* Appends the text, and returns false. */
__attribute__((format(printf, 2, 3))) static inline bool syntax_error(struct buffer *error,
                                                                      const char *format, ...) {
    va_list arguments;
    va_start(arguments, format);
    buffer_format_arguments(error, format, arguments);
    va_end(arguments);
    return false;
}

#endif
