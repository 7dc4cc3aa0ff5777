/* Fuzzes the frames of a link for forwarded requests. The input is what one end receives.
 *
 * Whatever the bytes, a front and an owner act the same however the bytes are cut: the same
 * verdict, the same answers, and the same bytes and ends for each tunnel.
 */
#include "tests/unit/core/forwarding/ends.h"

#include <stdint.h>

#define FRONT_TUNNELS 3

int LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t length);

/* Feeds both kinds of end in pieces of this size, and writes down all that they do. */
static struct buffer transcript_of(struct span input, size_t piece_bytes) {
    struct buffer transcript = BUFFER_EMPTY;
    struct end ends[2];
    ends_init(&ends[0], &ends[1]);
    for (size_t i = 0; i < FRONT_TUNNELS; i++) {
        end_open(&ends[0]);
    }
    mux_close(&ends[0].tunnels[1].tunnel, MUX_CLOSE);
    for (struct end *end = ends; end < ends + 2; end++) {
        buffer_format(&transcript, "%d", end_receive(end, input, piece_bytes));
        buffer_append_span(&transcript, buffer_span(&end->out));
        uint32_t open_count = 0;
        for (size_t i = 0; i < end->count; i++) {
            const struct noting_tunnel *tunnel = &end->tunnels[i];
            buffer_format(&transcript, " %d %d ", (int)tunnel->ended_by, (int)tunnel->signal);
            buffer_append_span(&transcript, buffer_span(&tunnel->taken));
            open_count += tunnel->tunnel.mux != NULL;
        }
        ASSERT(open_count == end->mux.tunnels_count);
    }
    ends_free(&ends[0], &ends[1]);
    return transcript;
}

int LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t length) {
    const struct span input = span_of((const char *)bytes, length);
    const size_t pieces[] = {1, 2 + length % ((size_t)2 * MUX_HEADER_BYTES)};
    struct buffer whole = transcript_of(input, length + 1);
    for (size_t i = 0; i < sizeof(pieces) / sizeof(pieces[0]); i++) {
        struct buffer cut = transcript_of(input, pieces[i]);
        ASSERT(span_equal(buffer_span(&cut), buffer_span(&whole)));
        buffer_free(&cut);
    }
    buffer_free(&whole);
    return 0;
}
