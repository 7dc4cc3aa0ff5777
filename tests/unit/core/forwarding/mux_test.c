#include "base/bytes.h"
#include "core/forwarding/message_batch.h"
#include "tests/unit/core/forwarding/ends.h"
#include "tests/unit/unit.h"

#define WHOLE MUX_QUEUE_BYTES
#define LENGTH_BITS 24

/* Whether the tunnel has taken exactly this text. */
static bool has_taken(const struct noting_tunnel *tunnel, const char *text) {
    return span_equal(buffer_span(&tunnel->taken), span_of_string(text));
}

START_TEST(tunnels_keep_their_bytes_apart_however_the_link_cuts_them) {
    for (size_t piece_bytes = 1; piece_bytes < (size_t)3 * MUX_HEADER_BYTES; piece_bytes++) {
        struct end front;
        struct end owner;
        ends_init(&front, &owner);
        struct tunnel *first = &end_open(&front)->tunnel;
        struct tunnel *second = &end_open(&front)->tunnel;
        mux_write(first, span_of_string("one "));
        mux_write(second, span_of_string("other"));
        mux_signal(second, MUX_UNBLOCK_ERROR);
        mux_write(first, span_of_string("more"));
        end_carry(&front, &owner, piece_bytes);
        ck_assert(has_taken(&owner.tunnels[0], "one more"));
        ck_assert(has_taken(&owner.tunnels[1], "other"));
        ck_assert_int_eq(owner.tunnels[0].signal, MUX_DATA);
        ck_assert_int_eq(owner.tunnels[1].signal, MUX_UNBLOCK_ERROR);
        mux_write(&owner.tunnels[1].tunnel, span_of_string("back"));
        mux_close(&owner.tunnels[1].tunnel, MUX_CLOSE);
        end_carry(&owner, &front, piece_bytes);
        ck_assert(has_taken(&front.tunnels[1], "back"));
        ck_assert_int_eq(front.tunnels[1].ended_by, MUX_CLOSE);
        ck_assert_int_eq(front.tunnels[0].ended_by, MUX_DATA);
        ends_free(&front, &owner);
        ck_assert_int_eq(front.tunnels[0].ended_by, MUX_BREAK);
        ck_assert_int_eq(owner.tunnels[1].ended_by, MUX_DATA);
    }
}
END_TEST

START_TEST(an_id_is_used_again_only_when_both_ends_have_ended_it) {
    struct end front;
    struct end owner;
    ends_init(&front, &owner);
    struct tunnel *first = &end_open(&front)->tunnel;
    end_carry(&front, &owner, WHOLE);
    mux_write(&owner.tunnels[0].tunnel, span_of_string("late"));
    mux_close(&owner.tunnels[0].tunnel, MUX_BREAK);
    mux_close(first, MUX_CLOSE);
    ck_assert_uint_ne(end_open(&front)->tunnel.id, first->id);
    end_carry(&owner, &front, WHOLE);
    ck_assert_uint_eq(end_open(&front)->tunnel.id, first->id);
    end_carry(&front, &owner, WHOLE);
    for (size_t i = 0; i < front.count; i++) {
        ck_assert(has_taken(&front.tunnels[i], ""));
    }
    ck_assert_uint_eq(owner.mux.tunnels_count, 2);
    ck_assert_uint_eq(owner.out.length, 0);
    ends_free(&front, &owner);
}
END_TEST

START_TEST(a_tunnel_that_the_owner_refuses_breaks) {
    struct end front;
    struct end owner;
    ends_init(&front, &owner);
    owner.count = END_TUNNELS_MAX;
    mux_write(&end_open(&front)->tunnel, span_of_string("dropped"));
    end_carry(&front, &owner, WHOLE);
    end_carry(&owner, &front, WHOLE);
    ck_assert_int_eq(front.tunnels[0].ended_by, MUX_BREAK);
    owner.count = 0;
    end_open(&front);
    end_carry(&front, &owner, WHOLE);
    ck_assert_uint_eq(owner.mux.tunnels_count, 1);
    ends_free(&front, &owner);
}
END_TEST

START_TEST(a_link_has_a_limited_number_of_tunnels) {
    struct end front;
    struct end owner;
    struct tunnel tunnel;
    ends_init(&front, &owner);
    for (uint32_t i = 0; i < MUX_TUNNELS_MAX; i++) {
        ASSERT(mux_open(&front.mux, &tunnel));
        mux_close(&tunnel, MUX_CLOSE);
        buffer_clear(&front.out);
    }
    ck_assert(!mux_open(&front.mux, &tunnel));
    ends_free(&front, &owner);
}
END_TEST

START_TEST(large_values_fill_one_queue_and_a_small_request_passes_them) {
    enum { LARGE_TUNNELS = 6, FRAMES = 20 };
    struct end front;
    struct end owner;
    struct reply large;
    struct reply small;
    ends_init(&front, &owner);
    reply_init(&large, 2);
    reply_init(&small, 2);
    reply_ok(&small);
    memset(buffer_reserve(&large.buffer, FRAMES * MUX_FRAME_BYTES_MAX), 'x',
           FRAMES * MUX_FRAME_BYTES_MAX);
    buffer_commit(&large.buffer, FRAMES * MUX_FRAME_BYTES_MAX);
    for (size_t i = 0; i <= LARGE_TUNNELS; i++) {
        struct noting_tunnel *tunnel = end_open(&front);
        outbox_send(&tunnel->outbox, &tunnel->tunnel, i < LARGE_TUNNELS ? &large : &small);
    }
    const size_t queued_bytes = front.out.length;
    mux_refill(&front.mux, queued_bytes);
    ck_assert_uint_eq(front.out.length, queued_bytes);
    for (size_t round = 0; front.out.length > 0; round++) {
        ck_assert_uint_lt(front.out.length, MUX_QUEUE_BYTES + MUX_FRAME_BYTES_MAX);
        end_carry(&front, &owner, WHOLE);
        ck_assert(round == 0 || has_taken(&owner.tunnels[LARGE_TUNNELS], "+OK\r\n"));
        for (size_t i = 1; i < LARGE_TUNNELS; i++) {
            ck_assert_uint_le(owner.tunnels[0].taken.length,
                              owner.tunnels[i].taken.length + 2 * MUX_FRAME_BYTES_MAX);
        }
    }
    for (size_t i = 0; i < LARGE_TUNNELS; i++) {
        ck_assert_uint_eq(owner.tunnels[i].taken.length, large.buffer.length);
    }
    reply_free(&large);
    reply_free(&small);
    ends_free(&front, &owner);
}
END_TEST

/* Appends the texts of a batch's messages to what the end's first tunnel has taken. */
static void take_messages(struct mux *mux, struct tunnel *tunnel, struct span batch) {
    (void)tunnel;
    for (struct batched_message message; message_batch_take(&batch, MESSAGE_BATCH_ALL, &message);) {
        buffer_append_span(&LIST_ENTRY(mux, struct end, mux)->tunnels[0].taken, message.text);
    }
}

/* Makes two ends with one tunnel, and lets them negotiate the extensions. */
static struct tunnel *open_extended(struct end *front, struct end *owner) {
    static const struct mux_functions functions = {.take = end_take,
                                                   .ended = end_ended,
                                                   .has_room = end_has_room,
                                                   .take_messages = take_messages};
    ends_init(front, owner);
    front->mux.functions = &functions;
    struct tunnel *tunnel = &end_open(front)->tunnel;
    end_carry(front, owner, WHOLE);
    mux_set_paused(tunnel, true);
    ck_assert_uint_eq(front->out.length, 0); /* The owner may still be an earlier version. */
    end_carry(owner, front, WHOLE);
    return tunnel;
}

START_TEST(a_pause_holds_back_only_the_replies_of_its_tunnel) {
    struct end front;
    struct end owner;
    struct reply reply;
    reply_init(&reply, 2);
    reply_ok(&reply);
    struct tunnel *paused = open_extended(&front, &owner);
    end_open(&front);
    mux_set_paused(paused, true);
    mux_write(paused, span_of_string("request"));
    end_carry(&front, &owner, WHOLE);
    ck_assert(has_taken(&owner.tunnels[0], "request"));
    for (size_t i = 0; i < 2; i++) {
        outbox_send(&owner.tunnels[i].outbox, &owner.tunnels[i].tunnel, &reply);
    }
    end_carry(&owner, &front, WHOLE);
    ck_assert(has_taken(&front.tunnels[0], ""));
    ck_assert(has_taken(&front.tunnels[1], "+OK\r\n"));
    mux_set_paused(paused, false);
    end_carry(&front, &owner, WHOLE);
    end_carry(&owner, &front, WHOLE);
    ck_assert(has_taken(&front.tunnels[0], "+OK\r\n"));
    reply_free(&reply);
    ends_free(&front, &owner);
}
END_TEST

START_TEST(complete_messages_arrive_although_their_tunnel_was_closed) {
    static const char channel[MUX_FRAME_BYTES_MAX];
    struct end front;
    struct end owner;
    struct buffer batch = BUFFER_EMPTY;
    mux_close(open_extended(&front, &owner), MUX_CLOSE);
    for (size_t i = 0; i < 3; i++) {
        message_batch_add(&batch,
                          &(struct batched_message){.channel = span_of(channel, sizeof(channel)),
                                                    .text = span_of(&"abc"[i], 1)});
    }
    mux_send_messages(&owner.tunnels[0].tunnel, span_of(batch.bytes, batch.length - 1));
    end_carry(&owner, &front, MUX_HEADER_BYTES - 1);
    ck_assert(has_taken(&front.tunnels[0], "ab"));
    buffer_free(&batch);
    ends_free(&front, &owner);
}
END_TEST

START_TEST(a_ping_gets_one_pong) {
    struct end front;
    struct end owner;
    ends_init(&front, &owner);
    mux_ping(&front.mux);
    end_carry(&front, &owner, WHOLE);
    ck_assert_uint_eq(owner.out.length, MUX_HEADER_BYTES);
    end_carry(&owner, &front, WHOLE);
    ck_assert_uint_eq(front.out.length, 0);
    ends_free(&front, &owner);
}
END_TEST

START_TEST(frames_that_break_the_format_are_refused) {
    /* The tunnel 0 is open. */
    static const struct {
        bool is_for_front;
        uint32_t frame;
        uint32_t id;
        uint32_t length;
    } cases[] = {
        {.frame = MUX_FRAMES},
        {.frame = MUX_PAUSE}, /* without negotiation */
        {.is_for_front = true, .frame = MUX_MESSAGES},
        {.frame = MUX_DATA, .length = MUX_FRAME_BYTES_MAX + 1},
        {.frame = MUX_DATA, .id = 1},
        {.frame = MUX_CLOSE, .id = UINT32_MAX},
        {.frame = MUX_CLOSE, .length = 1},
        {.frame = MUX_OPEN},
        {.frame = MUX_OPEN, .id = 2},
        {.frame = MUX_OPEN, .id = 1, .is_for_front = true},
        {.frame = MUX_UNBLOCK, .is_for_front = true},
    };
    for (size_t i = 0; i < UNIT_COUNT(cases); i++) {
        struct end front;
        struct end owner;
        char header[MUX_HEADER_BYTES];
        ends_init(&front, &owner);
        end_open(&front);
        end_carry(&front, &owner, WHOLE);
        bytes_store_u32(header, cases[i].id);
        bytes_store_u32(header + sizeof(uint32_t), cases[i].length | cases[i].frame << LENGTH_BITS);
        ck_assert_msg(!end_receive(cases[i].is_for_front ? &front : &owner,
                                   span_of(header, sizeof(header)), WHOLE),
                      "case %zu is taken", i);
        ends_free(&front, &owner);
    }
}
END_TEST

int main(void) {
    const TTest *tests[] = {
        tunnels_keep_their_bytes_apart_however_the_link_cuts_them,
        an_id_is_used_again_only_when_both_ends_have_ended_it,
        a_tunnel_that_the_owner_refuses_breaks,
        a_link_has_a_limited_number_of_tunnels,
        large_values_fill_one_queue_and_a_small_request_passes_them,
        a_pause_holds_back_only_the_replies_of_its_tunnel,
        complete_messages_arrive_although_their_tunnel_was_closed,
        a_ping_gets_one_pong,
        frames_that_break_the_format_are_refused,
    };
    return unit_run(unit_suite("mux", tests, UNIT_COUNT(tests)));
}
