/* Fuzzes the reader of forwarded replies. The input is the stream of one tunnel.
 *
 * Whatever the stream, replies end at the same places however the stream is cut. A reply without a
 * large string has exactly the bytes of the stream.
 *
 * The input also serves as the INFO replies of two nodes, which are merged.
 */
#include "core/forwarding/reply_reader.h"
#include "core/forwarding/info_merge.h"

#include <stdint.h>

/* With more digits in a row, the reader would ask for more memory than a fuzzer may take. */
#define DIGITS_MAX 7

int LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t length);

/* Whether the stream has more than DIGITS_MAX digits behind a '$' in one line. */
static bool has_huge_string(struct span stream) {
    size_t digits = 0;
    bool is_length = false;
    for (size_t i = 0; i < stream.length && digits <= DIGITS_MAX; i++) {
        const char byte = stream.bytes[i];
        is_length = byte == '$' || (is_length && byte != '\n');
        digits = is_length ? digits + (byte >= '0' && byte <= '9') : 0;
    }
    return digits > DIGITS_MAX;
}

/* Reads the stream in pieces of this size, and writes down where replies end. */
static struct buffer ends_of(struct span stream, size_t piece_bytes) {
    struct buffer ends = BUFFER_EMPTY;
    struct reply_reader reader = {.collected = NULL};
    enum reply_reader_status status = REPLY_READER_INCOMPLETE;
    size_t begin = 0;
    for (size_t at = 0; at < stream.length && status != REPLY_READER_BROKEN;) {
        const size_t left = stream.length - at;
        struct span piece = span_of(stream.bytes + at, left < piece_bytes ? left : piece_bytes);
        struct reply whole;
        status = reply_reader_take(&reader, &piece, &whole);
        at = (size_t)(piece.bytes - stream.bytes);
        if (status == REPLY_READER_WHOLE) {
            ASSERT(
                whole.blocks_count != 0 ||
                span_equal(buffer_span(&whole.buffer), span_of(stream.bytes + begin, at - begin)));
            buffer_format(&ends, "%zu ", at);
            begin = at;
        }
    }
    buffer_format(&ends, "%d", (int)status);
    reply_reader_free(&reader);
    return ends;
}

/* Merges the text as the reports of two nodes, and again after the second node has left. */
static void merge_as_info(struct span text) {
    const double percentile = 50;
    const struct info_report reports[] = {
        {.id = span_of_string("a"), .text = text, .is_own = true},
        {.id = span_of_string("b"), .text = text, .serves_slots = true},
    };
    struct info_ledger ledger = {.generation = 0};
    for (size_t count = 2; count > 0; count--) {
        struct buffer out = BUFFER_EMPTY;
        info_merge(&(struct info_merge){text, reports, count, &percentile, 1}, &ledger, &out);
        ASSERT(ledger.records_count == count - 1);
        buffer_free(&out);
    }
    info_ledger_free(&ledger);
}

int LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t length) {
    const struct span stream = span_of((const char *)bytes, length);
    const size_t pieces[] = {1, 2 + length % 13};
    merge_as_info(stream);
    if (has_huge_string(stream)) {
        return 0;
    }
    struct buffer whole = ends_of(stream, length);
    for (size_t i = 0; i < sizeof(pieces) / sizeof(pieces[0]); i++) {
        struct buffer cut = ends_of(stream, pieces[i]);
        ASSERT(span_equal(buffer_span(&cut), buffer_span(&whole)));
        buffer_free(&cut);
    }
    buffer_free(&whole);
    return 0;
}
