/* The logger's format, and the redaction of user data. Any thread; async-signal-safe.
 *
 * Keys, values, command arguments, and the names of clients and users are user data. Code that puts
 * them into a message for the server log passes them through log_user_data() or log_user_string().
 */
#ifndef TARN_BASE_LOGGER_STYLE_H
#define TARN_BASE_LOGGER_STYLE_H

#include "base/log_format.h"

#define LOG_REDACTED "*redacted*"

struct logger_style {
    enum log_format format;
    enum log_timestamp timestamp;
    bool hides_user_data;
};

void logger_set_style(struct logger_style style);
bool logger_hides_user_data(void);

static inline struct span log_user_data(struct span text) {
    return logger_hides_user_data() ? span_of_string(LOG_REDACTED) : text;
}

static inline const char *log_user_string(const char *text) {
    return logger_hides_user_data() ? LOG_REDACTED : text;
}

#endif
