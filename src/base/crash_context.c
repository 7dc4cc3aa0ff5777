#include "base/crash_context.h"

#include "base/logger_style.h"

#include <stdlib.h>

#define NAME_BYTES_MAX 128

thread_local const struct crash_context *crash_context_innermost;
static atomic_bool has_report;

void crash_context_append_name(struct fixed_text *text, struct span name) {
    if (logger_hides_user_data()) {
        fixed_text_string(text, LOG_REDACTED);
        return;
    }
    fixed_text_string(text, "\"");
    for (size_t i = 0; i < name.length && i < NAME_BYTES_MAX; i++) {
        const unsigned char byte = (unsigned char)name.bytes[i];
        if (byte < ' ' || byte > '~' || byte == '"' || byte == '\\') {
            fixed_text_hex(text, "\\x", byte);
        } else {
            fixed_text_span(text, span_of(name.bytes + i, 1));
        }
    }
    fixed_text_string(text, "\"");
    if (name.length > NAME_BYTES_MAX) {
        fixed_text_decimal(text, "...<", name.length);
        fixed_text_string(text, " bytes>");
    }
}

static void describe_reason(struct fixed_text *text, const void *reason) {
    fixed_text_string(text, reason);
}

/* A write from here could block forever, whereas the crash report has a deadline. */
[[noreturn]] void crash_abort(const char *reason) {
    struct crash_context context;
    crash_context_enter(&context, describe_reason, reason);
    if (!atomic_load(&has_report)) {
        logger_write_raw(reason);
    }
    abort();
}

void crash_context_expect_report(void) {
    atomic_store(&has_report, true);
}
