/* Fuzzes the TIME of tarn-log. A time that is taken can be printed and read again. */
#include "tools/time_wish.h"
#include "core/undo/moment.h"

#define NOW_MS INT64_C(1798281725250)

int LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t length);

int LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t length) {
    int64_t time_ms;
    int64_t again_ms;
    if (time_wish_read(span_of(bytes, length), NOW_MS, &time_ms) == NULL) {
        struct buffer text = BUFFER_EMPTY;
        moment_time_append(&text, time_ms);
        ASSERT(time_wish_read(buffer_span(&text), NOW_MS, &again_ms) == NULL);
        ASSERT(again_ms == time_ms);
        buffer_free(&text);
    }
    return 0;
}
