#include "core/forwarding/mux.h"

#include "base/bytes.h"
#include "base/memory.h"

#define PLACES_MIN 16
#define LENGTH_BITS 24

void mux_init(struct mux *mux, const struct mux_functions *functions, struct buffer *out) {
    *mux = (struct mux){.functions = functions, .out = out, .room_bytes = MUX_QUEUE_BYTES};
    list_init(&mux->unfed);
    list_init(&mux->fed);
}

/* Takes the tunnel out of its place. */
static void detach(struct tunnel *tunnel) {
    struct mux *mux = tunnel->mux;
    mux->places[tunnel->id].tunnel = NULL;
    mux->tunnels_count--;
    list_remove(&tunnel->turn_link);
    tunnel->mux = NULL;
}

void mux_free(struct mux *mux) {
    for (uint32_t id = 0; id < mux->places_count; id++) {
        struct tunnel *tunnel = mux->places[id].tunnel;
        if (tunnel != NULL) {
            detach(tunnel);
            mux->functions->ended(tunnel, MUX_BREAK);
        }
    }
    memory_free(mux->places);
    buffer_free(&mux->free_ids);
    buffer_free(&mux->batch);
    mux_init(mux, mux->functions, mux->out);
}

/* ---- sending ---- */

/* Appends a frame to the link's queue. */
static void send_frame(struct mux *mux, enum mux_frame frame, uint32_t id, struct span bytes) {
    char *place = buffer_reserve(mux->out, MUX_HEADER_BYTES + bytes.length);
    bytes_store_u32(place, id);
    bytes_store_u32(place + sizeof(id), (uint32_t)bytes.length | (uint32_t)frame << LENGTH_BITS);
    bytes_copy_few(place + MUX_HEADER_BYTES, bytes.bytes, bytes.length);
    buffer_commit(mux->out, MUX_HEADER_BYTES + bytes.length);
}

/* Appends a frame that has no bytes. */
static void send_word(struct mux *mux, enum mux_frame frame, uint32_t id) {
    send_frame(mux, frame, id, span_of("", 0));
}

/* Adds the place of the next higher id. */
static void add_place(struct mux *mux) {
    if (mux->places_count == mux->places_capacity) {
        mux->places_capacity = mux->places_count == 0 ? PLACES_MIN : 2 * mux->places_count;
        mux->places = memory_realloc(mux->places, mux->places_capacity * sizeof(*mux->places));
    }
    mux->places[mux->places_count++] = (struct mux_place){.tunnel = NULL};
}

/* Puts the tunnel into the free place of this id. */
static void attach(struct mux *mux, struct tunnel *tunnel, uint32_t id) {
    *tunnel = (struct tunnel){.mux = mux, .id = id};
    list_init(&tunnel->turn_link);
    mux->places[id].tunnel = tunnel;
    mux->tunnels_count++;
}

bool mux_open(struct mux *mux, struct tunnel *tunnel) {
    uint32_t id = mux->places_count;
    if (id == 0 && mux->functions->take_messages != NULL) {
        send_word(mux, MUX_PONG, MUX_EXTENSIONS_ID);
    }
    if (mux->free_ids.length > 0) {
        mux->free_ids.length -= sizeof(id);
        memcpy(&id, mux->free_ids.bytes + mux->free_ids.length, sizeof(id));
    } else if (id < MUX_TUNNELS_MAX) {
        add_place(mux);
    } else {
        return false;
    }
    attach(mux, tunnel, id);
    send_word(mux, MUX_OPEN, id);
    return true;
}

size_t mux_write(struct tunnel *tunnel, struct span bytes) {
    struct mux *mux = tunnel->mux;
    size_t taken = 0;
    if (UNLIKELY(tunnel->is_paused) && mux->functions->open != NULL) {
        return 0;
    }
    if (LIKELY(mux->room_bytes > 0)) {
        taken = bytes.length < MUX_FRAME_BYTES_MAX ? bytes.length : MUX_FRAME_BYTES_MAX;
        send_frame(mux, MUX_DATA, tunnel->id, span_of(bytes.bytes, taken));
        mux->room_bytes -= taken < mux->room_bytes ? taken : mux->room_bytes;
    }
    if (UNLIKELY(taken < bytes.length) && !list_is_linked(&tunnel->turn_link)) {
        list_push_back(taken == 0 ? &mux->unfed : &mux->fed, &tunnel->turn_link);
    }
    return taken;
}

void mux_signal(struct tunnel *tunnel, enum mux_frame frame) {
    ASSERT(frame == MUX_UNBLOCK || frame == MUX_UNBLOCK_ERROR);
    send_word(tunnel->mux, frame, tunnel->id);
}

void mux_close(struct tunnel *tunnel, enum mux_frame frame) {
    struct mux *mux = tunnel->mux;
    ASSERT(frame == MUX_CLOSE || frame == MUX_BREAK);
    if (mux != NULL) {
        detach(tunnel);
        mux->places[tunnel->id].is_closing = true;
        send_word(mux, frame, tunnel->id);
    }
}

void mux_set_paused(struct tunnel *tunnel, bool is_paused) {
    if (tunnel->is_paused != is_paused && tunnel->mux != NULL && tunnel->mux->has_extensions) {
        tunnel->is_paused = is_paused;
        send_word(tunnel->mux, is_paused ? MUX_PAUSE : MUX_RESUME, tunnel->id);
    }
}

void mux_send_messages(struct tunnel *tunnel, struct span batch) {
    struct mux *mux = tunnel->mux;
    ASSERT(mux->has_extensions);
    ASSERT(batch.length <= MUX_MESSAGES_BYTES_MAX);
    for (size_t at = 0; at < batch.length; at += MUX_FRAME_BYTES_MAX) {
        const size_t left = batch.length - at;
        send_frame(
            mux, MUX_MESSAGES, tunnel->id,
            span_of(batch.bytes + at, left < MUX_FRAME_BYTES_MAX ? left : MUX_FRAME_BYTES_MAX));
    }
    send_word(mux, MUX_MESSAGES, tunnel->id);
    mux->room_bytes -= batch.length < mux->room_bytes ? batch.length : mux->room_bytes;
}

void mux_send_vacancy(struct mux *mux, enum vacancy_message message) {
    if (message != VACANCY_SILENCE) {
        send_word(mux, MUX_PONG, message);
    }
}

void mux_ping(struct mux *mux) {
    send_word(mux, MUX_PING, 0);
}

/* Appends all members of one list to another. */
static void move_all(struct list *target, struct list *source) {
    for (struct list *link; (link = list_pop_front(source)) != NULL;) {
        list_push_back(target, link);
    }
}

void mux_refill(struct mux *mux, size_t waiting_bytes) {
    mux->room_bytes = waiting_bytes < MUX_QUEUE_BYTES ? MUX_QUEUE_BYTES - waiting_bytes : 0;
    if (mux->room_bytes == 0) {
        return;
    }
    /* A tunnel that writes in has_room() joins the lists anew, for the next round. */
    struct list round;
    list_init(&round);
    move_all(&round, &mux->unfed);
    move_all(&round, &mux->fed);
    for (struct list *link; (link = list_pop_front(&round)) != NULL;) {
        mux->functions->has_room(LIST_ENTRY(link, struct tunnel, turn_link));
    }
}

/* ---- receiving ---- */

/* The front opens a tunnel. False: this end is the front, or the id is not free. */
static bool take_open(struct mux *mux, uint32_t id) {
    if (mux->functions->open == NULL || id > mux->places_count || id >= MUX_TUNNELS_MAX) {
        return false;
    }
    if (id == mux->places_count) {
        add_place(mux);
    }
    if (mux->places[id].tunnel != NULL || mux->places[id].is_closing) {
        return false;
    }
    struct tunnel *tunnel = mux->functions->open(mux);
    if (tunnel != NULL) {
        attach(mux, tunnel, id);
    } else {
        mux->places[id].is_closing = true;
        send_word(mux, MUX_BREAK, id);
    }
    return true;
}

/* The peer ends a tunnel, or confirms an end. The id is free afterwards. */
static void take_end(struct mux *mux, uint32_t id, enum mux_frame frame) {
    struct tunnel *tunnel = mux->places[id].tunnel;
    mux->places[id].is_closing = false;
    if (mux->functions->open == NULL) {
        buffer_append(&mux->free_ids, &id, sizeof(id));
    }
    if (tunnel != NULL) {
        detach(tunnel);
        send_word(mux, frame, id);
        mux->functions->ended(tunnel, frame);
    }
}

/* Notes that the peer has the extensions. An owner answers with its own announcement. */
static void take_announcement(struct mux *mux) {
    if (!mux->has_extensions && mux->functions->open != NULL) {
        send_word(mux, MUX_PONG, MUX_EXTENSIONS_ID);
        send_word(mux, MUX_PONG, MUX_BUDGETS_ID);
    }
    mux->has_extensions = true;
}

/* Acts on the header of an extension frame. The tunnel is NULL if this end has closed it. Returns
 * false if the frame is invalid at this end. */
static bool take_extension(struct mux *mux, struct tunnel *tunnel, enum mux_frame frame) {
    const struct mux_functions *functions = mux->functions;
    if (frame == MUX_MESSAGES ? functions->take_messages == NULL : functions->open == NULL) {
        return false;
    }
    if (frame == MUX_MESSAGES && mux->bytes_left == 0) {
        functions->take_messages(mux, tunnel, buffer_span(&mux->batch));
        buffer_free(&mux->batch);
    } else if (frame != MUX_MESSAGES && tunnel != NULL) {
        tunnel->is_paused = frame == MUX_PAUSE;
        if (!tunnel->is_paused) {
            functions->has_room(tunnel);
        }
    }
    return mux->batch.length + mux->bytes_left <= MUX_MESSAGES_BYTES_MAX;
}

/* Acts on a complete header. False: the frame breaks the format. */
static bool take_header(struct mux *mux) {
    const uint32_t id = bytes_load_u32(mux->header);
    const uint32_t rest = bytes_load_u32(mux->header + sizeof(id));
    const uint32_t frame = rest >> LENGTH_BITS;
    mux->bytes_left = rest & (((uint32_t)1 << LENGTH_BITS) - 1);
    const bool has_bytes = frame == MUX_DATA || frame == MUX_MESSAGES;
    if (frame >= MUX_FRAMES || mux->bytes_left > (has_bytes ? MUX_FRAME_BYTES_MAX : 0)) {
        return false;
    }
    if (frame == MUX_PING || frame == MUX_PONG) {
        if (frame == MUX_PING) {
            send_word(mux, MUX_PONG, 0);
        } else if (id == MUX_EXTENSIONS_ID) {
            take_announcement(mux);
        } else if (id == MUX_BUDGETS_ID) {
            mux->has_budgets = true;
        } else {
            mux_send_vacancy(mux, vacancy_receive(&mux->vacancy, id));
        }
        return true;
    }
    if (frame == MUX_OPEN) {
        return take_open(mux, id);
    }
    if (id >= mux->places_count ||
        (mux->places[id].tunnel == NULL && !mux->places[id].is_closing)) {
        return false;
    }
    if (UNLIKELY(frame > MUX_PONG)) {
        return mux->has_extensions &&
               take_extension(mux, mux->places[id].tunnel, (enum mux_frame)frame);
    }
    if (frame == MUX_CLOSE || frame == MUX_BREAK) {
        take_end(mux, id, (enum mux_frame)frame);
    } else if (frame != MUX_DATA && mux->functions->unblock == NULL) {
        return false;
    } else if (frame != MUX_DATA && mux->places[id].tunnel != NULL) {
        mux->functions->unblock(mux->places[id].tunnel, frame == MUX_UNBLOCK_ERROR);
    }
    return true;
}

bool mux_receive(struct mux *mux, struct span bytes) {
    while (bytes.length > 0) {
        const bool is_header = mux->bytes_left == 0;
        const size_t wanted = is_header ? MUX_HEADER_BYTES - mux->header_length : mux->bytes_left;
        const struct span part =
            span_of(bytes.bytes, wanted < bytes.length ? wanted : bytes.length);
        bytes = span_of(bytes.bytes + part.length, bytes.length - part.length);
        if (is_header) {
            bytes_copy_few((char *)mux->header + mux->header_length, part.bytes, part.length);
            mux->header_length = (mux->header_length + part.length) % MUX_HEADER_BYTES;
            if (mux->header_length == 0 && !take_header(mux)) {
                return false;
            }
            continue;
        }
        mux->bytes_left -= part.length;
        struct tunnel *tunnel = mux->places[bytes_load_u32(mux->header)].tunnel;
        if (UNLIKELY(mux->header[MUX_HEADER_BYTES - 1] == MUX_MESSAGES)) {
            buffer_append_span(&mux->batch, part);
        } else if (tunnel != NULL) {
            mux->functions->take(tunnel, part);
        }
    }
    return true;
}
