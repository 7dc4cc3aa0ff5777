/* Messages of the page that come from other nodes: a message is written again as it came, but for
 * bytes at its end. The input is also written as a JSON text, which must be one line of ASCII. */
#include "node/server/page/page_message.h"
#include "node/server/page/json.h"

int LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t length);

int LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t length) {
    const struct span input = span_of(bytes, length);
    struct buffer out = BUFFER_EMPTY;
    struct page_message message;
    if (page_message_read(input, &message)) {
        page_message_write(&message, &out);
        ASSERT(span_starts_with(input, buffer_span(&out)));
    }
    buffer_clear(&out);
    json_bytes(&out, NULL, input);
    for (size_t i = 1; i + 1 < out.length; i++) {
        ASSERT(out.bytes[i] >= ' ' && out.bytes[i] <= '~' && out.bytes[i] != '"');
    }
    buffer_free(&out);
    return 0;
}
