#include "core/moves/move_link.h"

void move_link_open(struct move_link *link, uint64_t seed) {
    move_link_close(link);
    link->is_open = true;
    link->has_news = true;
    link->seed = seed;
}

void move_link_close(struct move_link *link) {
    buffer_free(&link->input);
    link->taken_bytes = 0;
    link->is_open = false;
    link->has_news = false;
}

void move_link_receive(struct move_link *link, struct span bytes) {
    if (!link->is_open || bytes.length == 0) {
        return;
    }
    if (link->taken_bytes > 0) {
        buffer_consume(&link->input, link->taken_bytes);
        link->taken_bytes = 0;
    }
    buffer_append_span(&link->input, bytes);
    link->has_news = true;
}

void move_link_begin(struct move_link *link, struct buffer *out, uint64_t now_us) {
    link->out = out;
    link->now_us = now_us;
    if (link->has_news) {
        link->has_news = false;
        link->heard_us = now_us;
    }
}

enum move_message_status move_link_take(struct move_link *link, struct move_message *message) {
    if (link->taken_bytes == link->input.length) {
        return MOVE_MESSAGE_PARTIAL;
    }
    struct span rest =
        span_of(link->input.bytes + link->taken_bytes, link->input.length - link->taken_bytes);
    enum move_message_status status = move_message_read(&rest, link->seed, message);
    link->taken_bytes = link->input.length - rest.length;
    return status;
}

void move_link_send(struct move_link *link, const struct move_message *message) {
    if (link->is_open) {
        move_message_write(link->out, link->seed, message);
        link->spoke_us = link->now_us;
    }
}

void move_link_beat(struct move_link *link) {
    if (link->now_us - link->spoke_us >= MOVE_BEAT_MS * UINT64_C(1000)) {
        move_link_send(link, &(struct move_message){.kind = MOVE_BEAT});
    }
}

bool move_link_is_silent(const struct move_link *link, uint64_t limit_us) {
    return link->is_open && link->now_us - link->heard_us >= limit_us;
}
