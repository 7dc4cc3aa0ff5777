/* Two ends of a link for tests, with tunnels that note what happens to them. */
#ifndef TARN_TESTS_UNIT_FORWARDING_ENDS_H
#define TARN_TESTS_UNIT_FORWARDING_ENDS_H

#include "core/forwarding/outbox.h"

#define END_TUNNELS_MAX 16

struct noting_tunnel {
    struct tunnel tunnel;
    struct outbox outbox;
    struct buffer taken;
    enum mux_frame ended_by; /* MUX_DATA: ended() has not been called */
    enum mux_frame signal;   /* the last one, likewise */
};

struct end {
    struct mux mux;
    struct buffer out;
    struct noting_tunnel tunnels[END_TUNNELS_MAX]; /* in the order of their opening */
    size_t count;
};

static inline struct noting_tunnel *noting_of(struct tunnel *tunnel) {
    return LIST_ENTRY(tunnel, struct noting_tunnel, tunnel);
}

/* Gives the end's next tunnel, or refuses if all have been used. */
static inline struct tunnel *end_next_tunnel(struct mux *mux) {
    struct end *end = LIST_ENTRY(mux, struct end, mux);
    return end->count == END_TUNNELS_MAX ? NULL : &end->tunnels[end->count++].tunnel;
}

static inline void end_take(struct tunnel *tunnel, struct span bytes) {
    ASSERT(tunnel->mux != NULL);
    buffer_append_span(&noting_of(tunnel)->taken, bytes);
}

static inline void end_ended(struct tunnel *tunnel, enum mux_frame frame) {
    ASSERT(tunnel->mux == NULL);
    ASSERT(noting_of(tunnel)->ended_by == MUX_DATA);
    noting_of(tunnel)->ended_by = frame;
}

static inline void end_has_room(struct tunnel *tunnel) {
    outbox_go_on(&noting_of(tunnel)->outbox, tunnel);
}

static inline void end_unblock(struct tunnel *tunnel, bool is_error) {
    noting_of(tunnel)->signal = is_error ? MUX_UNBLOCK_ERROR : MUX_UNBLOCK;
}

/* Makes a front's end and an owner's end, without tunnels. */
static inline void ends_init(struct end *front, struct end *owner) {
    static const struct mux_functions of_front = {
        .take = end_take, .ended = end_ended, .has_room = end_has_room};
    static const struct mux_functions of_owner = {.open = end_next_tunnel,
                                                  .take = end_take,
                                                  .ended = end_ended,
                                                  .has_room = end_has_room,
                                                  .unblock = end_unblock};
    *front = (struct end){.count = 0};
    *owner = (struct end){.count = 0};
    mux_init(&front->mux, &of_front, &front->out);
    mux_init(&owner->mux, &of_owner, &owner->out);
}

/* Frees both ends, and what their tunnels have noted. */
static inline void ends_free(struct end *front, struct end *owner) {
    for (struct end *end = front; end != NULL; end = end == front ? owner : NULL) {
        mux_free(&end->mux);
        buffer_free(&end->out);
        for (size_t i = 0; i < END_TUNNELS_MAX; i++) {
            outbox_free(&end->tunnels[i].outbox);
            buffer_free(&end->tunnels[i].taken);
        }
    }
}

/* Opens the front's next tunnel. */
static inline struct noting_tunnel *end_open(struct end *front) {
    struct tunnel *tunnel = end_next_tunnel(&front->mux);
    const bool is_open = mux_open(&front->mux, tunnel);
    ASSERT(is_open);
    return noting_of(tunnel);
}

/* Gives bytes to an end, in pieces of at most this size. False: the end has refused them. */
static inline bool end_receive(struct end *end, struct span bytes, size_t piece_bytes) {
    for (size_t at = 0; at < bytes.length; at += piece_bytes) {
        const size_t left = bytes.length - at;
        if (!mux_receive(&end->mux,
                         span_of(bytes.bytes + at, left < piece_bytes ? left : piece_bytes))) {
            return false;
        }
    }
    return true;
}

/* Carries the source's queue to the target, and gives the source's tunnels their turn. */
static inline void end_carry(struct end *source, struct end *target, size_t piece_bytes) {
    const bool is_taken = end_receive(target, buffer_span(&source->out), piece_bytes);
    ASSERT(is_taken);
    buffer_clear(&source->out);
    mux_refill(&source->mux, 0);
}

/* Appends the bytes that a reply stands for, with those of its blocks in their places. */
static inline void reply_flatten(const struct reply *reply, struct buffer *bytes) {
    size_t at = 0;
    for (uint32_t i = 0; i < reply->blocks_count; i++) {
        const struct reply_block *block = &reply->blocks[i];
        buffer_append(bytes, reply->buffer.bytes + at, block->at - at);
        buffer_append(bytes, block->block->bytes + block->offset, block->length);
        at = block->at;
    }
    buffer_append(bytes, reply->buffer.bytes + at, reply->buffer.length - at);
}

#endif
