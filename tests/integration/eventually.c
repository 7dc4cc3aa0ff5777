#include "tests/integration/eventually.h"

#include <check.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

/* Check cannot pass a message of 4 KiB or more to its runner. */
#define MESSAGE_BYTES 3500

static int64_t now_ms(void) {
    struct timespec now;
    clock_gettime(CLOCK_MONOTONIC, &now);
    return (int64_t)now.tv_sec * 1000 + now.tv_nsec / 1000000;
}

/* The default interval is proportional to the time waited, so a short wait overshoots little. */
static int64_t interval_ms(const struct patience *patience) {
    if (patience->interval_ms != 0) {
        return patience->interval_ms;
    }
    const int64_t ms = 1 + (now_ms() - patience->began_ms) / 8;
    return ms < PATIENCE_INTERVAL_MS_MAX ? ms : PATIENCE_INTERVAL_MS_MAX;
}

bool patience_pause(struct patience *patience) {
    if (patience->attempts++ == 0) {
        patience->began_ms = now_ms();
    }
    if (patience->is_over) {
        return false;
    }
    const int64_t ms = interval_ms(patience);
    if (ms > 0) {
        nanosleep(&(struct timespec){.tv_sec = ms / 1000, .tv_nsec = ms % 1000 * 1000000}, NULL);
    }
    const int64_t timeout_ms =
        patience->timeout_ms != 0 ? patience->timeout_ms : PATIENCE_TIMEOUT_MS;
    patience->is_over = now_ms() - patience->began_ms >= timeout_ms;
    return true;
}

void patience_fail(const struct patience *patience, const char *format, ...) {
    char message[MESSAGE_BYTES];
    va_list arguments;
    va_start(arguments, format);
    vsnprintf(message, sizeof(message), format, arguments);
    va_end(arguments);
    _ck_assert_failed(patience->file, patience->line, "Timed out",
                      "Timed out after %lld ms and %u attempts: %s",
                      (long long)(now_ms() - patience->began_ms), patience->attempts, message);
    abort();
}

bool patience_try_text(struct patience *patience, const char *text, enum text_relation relation,
                       const char *other) {
    static const char *const expected[] = {
        [TEXT_EQUALS] = "exactly",
        [TEXT_DIFFERS] = "anything but",
        [TEXT_CONTAINS] = "a string with",
        [TEXT_LACKS] = "a string without",
    };
    const bool holds = relation == TEXT_EQUALS || relation == TEXT_DIFFERS
                           ? (strcmp(text, other) == 0) == (relation == TEXT_EQUALS)
                           : (strstr(text, other) != NULL) == (relation == TEXT_CONTAINS);
    if (!holds) {
        patience_wait(patience, "expected %s '%s', got '%s'", expected[relation], other, text);
    }
    return holds;
}
