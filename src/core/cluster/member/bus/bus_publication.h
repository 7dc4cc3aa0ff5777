/* Bus publication: messages of PUBLISH and SPUBLISH between nodes, byte by byte. One that is larger
 * than a frame goes in pieces, of one message at a time on a link.
 *
 * Body of a BUS_PUBLICATION frame; numbers are little endian
 *   OFFSET  SIZE  MEANING
 *   0       1     flags: 1: of SPUBLISH, 2: another piece of this message follows
 *   1       ...   a piece of: length of the channel 4, channel, text
 *
 * A BUS_PUBLICATIONS frame is a batch of such bodies, each after its length in 4 bytes. Small
 * messages travel in batches, because authenticating a frame costs more than publishing a message.
 *
 * On the way through relays (member_routes.c) any piece may be lost. There a body begins with the
 * number of its message 8, and the offset of its piece 4. A message that lacks a piece is dropped.
 */
#ifndef TARN_MEMBER_BUS_PUBLICATION_H
#define TARN_MEMBER_BUS_PUBLICATION_H

#include "core/cluster/member/bus/bus_link.h"

/* Of a whole message: 4 + channel + text. */
#define BUS_PUBLICATION_BYTES_MAX ((size_t)32 * 1024 * 1024)
/* Of the messages in one batch, with their headers. */
#define BUS_BATCH_BYTES_MAX ((size_t)64 * 1024)
/* Nodes of which a message has come in part. */
#define BUS_PARTS_MAX 64

/* ---- sending ---- */

static inline size_t bus_publication_bytes(struct span channel, struct span text) {
    return 4 + channel.length + text.length;
}
/* Appends the whole, of which frames have pieces. */
void bus_publication_write(struct buffer *out, struct span channel, struct span text);
/* Takes a piece from the whole, as the body of a frame. False: nothing is left of it. */
bool bus_publication_next(struct span *whole, bool is_sharded, struct buffer *body);

/* Appends a message to a batch. Returns false if it does not fit. */
bool bus_batch_add(struct buffer *batch, struct span whole, bool is_sharded);
/* Takes the next body from a batch. Returns false at the end; remaining bytes then mean damage. */
bool bus_batch_take(struct span *batch, struct span *body);

/* A message on its way through relays. */
struct bus_relayed {
    struct span whole;
    bool is_sharded;
    uint64_t number; /* another one for each message of a node */
    size_t offset;   /* of the next piece; 0 at first */
};
/* Takes the next piece, as the body for member_relay(). False: nothing is left. */
bool bus_publication_next_relayed(struct bus_relayed *message, struct buffer *body);

/* Returns the number of messages that end in a frame of any kind, not counting relayed ones. */
uint64_t bus_publication_count(enum bus_kind kind, struct span body);
/* Tells whether the body of a frame carries a message of SPUBLISH, not of PUBLISH. */
bool bus_publication_is_sharded(struct span body);

/* ---- receiving: what has come in part, by node ---- */

struct bus_parts;

struct bus_publication {
    bool is_sharded;
    struct span whole; /* of which these are parts: */
    struct span channel;
    struct span text;
};

enum bus_arrival {
    BUS_ARRIVED,  /* a message; valid until the next call */
    BUS_AWAITED,  /* more of it is to come */
    BUS_NO_SENSE, /* no honest node sends that */
};

struct bus_parts *bus_parts_new(void);
void bus_parts_free(struct bus_parts *parts);
enum bus_arrival bus_parts_receive(struct bus_parts *parts, const struct raft_id *source,
                                   struct span body, struct bus_publication *publication);
/* The same for a body that has come through relays. These need parts of their own. */
enum bus_arrival bus_parts_receive_relayed(struct bus_parts *parts, const struct raft_id *source,
                                           struct span body, struct bus_publication *publication);
/* The link has ended: the rest of its message does not come. */
void bus_parts_forget(struct bus_parts *parts, const struct raft_id *source);

/* Of a whole. False: it is none. */
bool bus_publication_read(struct span whole, struct bus_publication *publication);

#endif
