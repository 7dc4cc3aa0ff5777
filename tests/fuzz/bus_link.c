/* What comes over a link between nodes of a cluster: an end of it takes any bytes, in pieces of any
 * size, holds no more of them than it says, and who was refused once stays so.
 *
 * The input: which end and how the bytes are cut 1 (1: the connector; 2: frames; the rest: bytes in
 * a piece, 0: all at once), bytes. The nonces are fixed, so that the corpus can hold links that are
 * proved.
 *
 * Frames are kind 1, length 2 and body each. Another end proves itself and sends them, since no
 * changed frame has the right code. What carries them passes them on as the server does. */
#include "core/cluster/member/bus/bus_link.h"
#include "base/bytes.h"
#include "core/cluster/member/bus/bus_publication.h"
#include "core/cluster/member/formats/member_bus.h"

int LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t length);

#define HEAD_BYTES 3

static struct bus_link *link_of(bool is_connector, struct buffer *out) {
    struct bus_link_plan plan = {
        .is_connector = is_connector,
        .self = {.bytes = {is_connector ? 1 : 2}},
        .secret = span_of_string("secret"),
    };
    memset(plan.nonce, is_connector ? 'c' : 'a', sizeof(plan.nonce));
    return bus_link_new(&plan, out);
}

static void pass_on(struct bus_parts *parts, const struct bus_link *link,
                    const struct bus_frame *frame) {
    struct member_message message;
    struct bus_publication publication;
    if (frame->kind == BUS_MEMBER && member_message_read(frame->body, &message)) {
        ASSERT(!member_message_is_unknown(frame->body));
    } else if (frame->kind == BUS_PUBLICATION &&
               bus_parts_receive(parts, bus_link_peer(link), frame->body, &publication) ==
                   BUS_ARRIVED) {
        ASSERT(publication.channel.length + publication.text.length <= publication.whole.length);
    }
}

/* False: it is refused. */
static bool take(struct bus_link *link, struct bus_parts *parts, struct span piece,
                 struct buffer *out) {
    struct bus_frame frame;
    enum bus_event event;
    bus_link_receive(link, piece);
    while ((event = bus_link_next(link, &frame, out)) == BUS_FRAME || event == BUS_PROVED) {
        ASSERT(bus_link_is_proved(link));
        if (event == BUS_PROVED) {
            ASSERT(!raft_id_is_none(bus_link_peer(link)));
            bus_link_send(link, BUS_PING, span_of(NULL, 0), out);
        } else {
            ASSERT(frame.body.length <= BUS_BODY_BYTES_MAX);
            pass_on(parts, link, &frame);
            bus_link_send(link, BUS_MEMBER, frame.body, out);
        }
    }
    if (event == BUS_REFUSED) {
        ASSERT(bus_link_refusal(link) != NULL);
        ASSERT(bus_link_next(link, &frame, out) == BUS_REFUSED);
    }
    return event != BUS_REFUSED;
}

/* False: it is refused. */
static bool take_all(struct bus_link *link, struct bus_parts *parts, struct span rest, size_t piece,
                     struct buffer *out) {
    bool is_taken = true;
    while (rest.length > 0 && is_taken) {
        size_t taken = piece == 0 || piece > rest.length ? rest.length : piece;
        is_taken = take(link, parts, span_of(rest.bytes, taken), out);
        rest = span_of(rest.bytes + taken, rest.length - taken);
    }
    return is_taken;
}

/* What the other end says once both have proved themselves. */
static void send_frames(struct bus_link *other, struct span input, struct buffer *frames) {
    while (input.length >= HEAD_BYTES) {
        enum bus_kind kind = (enum bus_kind)(unsigned char)input.bytes[0];
        size_t length = bytes_load_u16(input.bytes + 1);
        size_t room = input.length - HEAD_BYTES;
        length = length < room ? length : room;
        bus_link_send(other, kind, span_of(input.bytes + HEAD_BYTES, length), frames);
        input = span_of(input.bytes + HEAD_BYTES + length, room - length);
    }
}

static void prove(struct bus_link *one, struct buffer *to_one, struct bus_link *other,
                  struct buffer *to_other) {
    struct bus_frame frame;
    while (to_one->length > 0 || to_other->length > 0) {
        struct buffer said = *to_one;
        *to_one = BUFFER_EMPTY;
        bus_link_receive(one, buffer_span(&said));
        bus_link_next(one, &frame, to_other);
        buffer_free(&said);
        said = *to_other;
        *to_other = BUFFER_EMPTY;
        bus_link_receive(other, buffer_span(&said));
        bus_link_next(other, &frame, to_one);
        buffer_free(&said);
    }
    ASSERT(bus_link_is_proved(one) && bus_link_is_proved(other));
}

int LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t length) {
    if (length == 0) {
        return 0;
    }
    bool is_connector = (bytes[0] & 1) != 0;
    struct buffer out = BUFFER_EMPTY;
    struct buffer frames = BUFFER_EMPTY;
    struct bus_link *link = link_of(is_connector, &out);
    struct bus_parts *parts = bus_parts_new();
    struct span rest = span_of(bytes + 1, length - 1);
    if ((bytes[0] & 2) != 0) {
        struct bus_link *other = link_of(!is_connector, &frames);
        prove(link, &frames, other, &out);
        send_frames(other, rest, &frames);
        rest = buffer_span(&frames);
        bus_link_free(other);
    }
    bool is_taken = take_all(link, parts, rest, bytes[0] >> 2, &out);
    ASSERT(is_taken || (bytes[0] & 2) == 0);
    bus_parts_free(parts);
    bus_link_free(link);
    buffer_free(&frames);
    buffer_free(&out);
    return 0;
}
