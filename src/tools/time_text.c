#include "tools/time_text.h"

#include "core/undo/moment.h"

#include <stdio.h>

void time_text_print(const char *name, int64_t time_ms) {
    struct buffer text = BUFFER_EMPTY;
    moment_time_append(&text, time_ms);
    printf(" %s=%.*s", name, (int)text.length, text.bytes);
    buffer_free(&text);
}
