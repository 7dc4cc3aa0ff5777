#include "base/assertion.h"

#include "base/crash_context.h"

#define ASSERTION_TEXT_BYTES_MAX 512

/* No allocation, no stdio: the assertion that broke may be the allocator's, or stand in a signal
 * handler. */
[[noreturn]] void assertion_failed(const char *file, int line, const char *fact) {
    char bytes[ASSERTION_TEXT_BYTES_MAX];
    struct fixed_text text = {.bytes = bytes, .capacity = sizeof(bytes)};
    fixed_text_string(&text, "\n=== ASSERTION FAILED ===\n==> ");
    fixed_text_string(&text, file);
    fixed_text_decimal(&text, ":", line < 0 ? 0u : (unsigned)line);
    fixed_text_string(&text, " '");
    fixed_text_string(&text, fact);
    fixed_text_string(&text, "' is not true\n");
    crash_abort(bytes);
}
