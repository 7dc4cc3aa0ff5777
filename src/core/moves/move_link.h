/* One side's end of a move's link: the bytes that came, and when each side spoke last. Only the two
 * steps include this. A zeroed struct is a closed link.
 *
 *   each step: move_link_begin(), move_link_take()..., move_link_send()..., move_link_beat()
 */
#ifndef TARN_MOVE_MOVE_LINK_H
#define TARN_MOVE_MOVE_LINK_H

#include "core/moves/move_message.h"

struct move_link {
    bool is_open;
    bool has_news; /* it opened, or bytes came, since the last step */
    uint64_t seed;
    struct buffer input;
    size_t taken_bytes; /* of the input */
    uint64_t heard_us;
    uint64_t spoke_us;
    /* Of the current step. */
    struct buffer *out;
    uint64_t now_us;
};

void move_link_open(struct move_link *link, uint64_t seed);
/* Drops what was not taken. */
void move_link_close(struct move_link *link);
/* A closed link ignores the bytes. */
void move_link_receive(struct move_link *link, struct span bytes);

void move_link_begin(struct move_link *link, struct buffer *out, uint64_t now_us);
/* Takes the next message, which is valid until the next call on the link. */
enum move_message_status move_link_take(struct move_link *link, struct move_message *message);
/* A closed link sends nothing. */
void move_link_send(struct move_link *link, const struct move_message *message);
/* Sends a beat if nothing was sent for MOVE_BEAT_MS. */
void move_link_beat(struct move_link *link);
/* Whether the link is open and no byte came for so long. */
bool move_link_is_silent(const struct move_link *link, uint64_t limit_us);

#endif
