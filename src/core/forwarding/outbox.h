/* Outbox: requests that a tunnel could not send at once. Large arguments stay in their blocks, so a
 * value is copied one frame at a time.
 *
 * Lifecycle: zeroed; outbox_send() and outbox_go_on(); outbox_free(). Thread: the mux's.
 */
#ifndef TARN_FORWARDING_OUTBOX_H
#define TARN_FORWARDING_OUTBOX_H

#include "base/protocol/reply.h"
#include "core/forwarding/mux.h"

struct outbox {
    struct reply *requests; /* NULL: nothing waits */
    struct reply_mark sent; /* of their text, and of their blocks */
    size_t sent_of_block;
};

/* Sends the requests through the tunnel, behind those that wait, and keeps what does not fit. A
 * request has the form of an array reply. */
void outbox_send(struct outbox *outbox, struct tunnel *tunnel, const struct reply *requests);
/* For mux_functions.has_room: sends the next frame. */
void outbox_go_on(struct outbox *outbox, struct tunnel *tunnel);
/* Drops what waits. */
void outbox_free(struct outbox *outbox);

#endif
