/* Mux: one end of a link that carries many tunnels. A tunnel is a stream of bytes in each
 * direction, for one client. The front opens tunnels, and both ends may close them.
 *
 *   OFFSET  SIZE  MEANING
 *   0       4     id of the tunnel
 *   4       3     length of the bytes that follow: at most MUX_FRAME_BYTES_MAX
 *   7       1     enum mux_frame
 *
 * Invariants
 *  1. Both ends always read the link, so a tunnel whose reader is slow holds up no other tunnel.
 *  2. The link's queue stays below MUX_QUEUE_BYTES and one frame. When it is full, the tunnels add
 *     one frame each in turn. So a large value delays other tunnels by about one queue. Only a
 *     batch of messages is added whole.
 *  3. An id is used again only when both ends have sent an end for it. So a late frame never
 *     reaches another client's tunnel.
 *  4. The frames after MUX_PONG are extensions, and go only to a peer that has announced them. The
 *     announcement is a MUX_PONG with the id MUX_EXTENSIONS_ID, which earlier versions ignore. The
 *     entry node sends it before its first tunnel, and the owner answers with its own.
 *  5. An owner that enforces reply budgets adds a MUX_PONG with the id MUX_BUDGETS_ID.
 *
 * Lifecycle: mux_init(); mux_receive() with what the link brings; mux_refill() after each write to
 * the link; mux_free(). A pure step: the owner moves the bytes. Thread: the owner's.
 */
#ifndef TARN_FORWARDING_MUX_H
#define TARN_FORWARDING_MUX_H

#include "base/buffer.h"
#include "base/list.h"
#include "core/forwarding/vacancy.h"

#define MUX_HEADER_BYTES 8
#define MUX_FRAME_BYTES_MAX ((size_t)64 * 1024)
#define MUX_QUEUE_BYTES ((size_t)256 * 1024)
#define MUX_TUNNELS_MAX ((uint32_t)1 << 20)
#define MUX_EXTENSIONS_ID 1
#define MUX_BUDGETS_ID 2
#define MUX_MESSAGES_BYTES_MAX ((size_t)64 * 1024 * 1024) /* in one batch */

/* Only MUX_DATA and MUX_MESSAGES have bytes. */
enum mux_frame {
    MUX_DATA,
    MUX_OPEN,          /* from the front */
    MUX_CLOSE,         /* an end. From the owner: the client is to be closed, too */
    MUX_BREAK,         /* an end. The front goes on as if the link had failed */
    MUX_UNBLOCK,       /* from the front: CLIENT UNBLOCK */
    MUX_UNBLOCK_ERROR, /* likewise, with ERROR */
    MUX_PING,          /* the id is 0, as for the next one */
    MUX_PONG,
    MUX_PAUSE,    /* from the entry node: send no more MUX_DATA in this tunnel */
    MUX_RESUME,   /* from the entry node: ends the pause */
    MUX_MESSAGES, /* from the owner: part of a batch of Pub/Sub messages. An empty frame ends it */
    MUX_FRAMES,
};

/* A member of the struct that knows more of this end of a tunnel. */
struct tunnel {
    struct mux *mux; /* NULL: the tunnel has ended */
    uint32_t id;
    bool is_paused;        /* the entry node has paused the owner's direction */
    struct list turn_link; /* while the tunnel waits for room in the link's queue */
};

struct mux_functions {
    /* The peer opens a tunnel. Returns its struct, or NULL to refuse it. The front has none. */
    struct tunnel *(*open)(struct mux *mux);
    /* The next bytes of the tunnel's stream. They are valid during the call. */
    void (*take)(struct tunnel *tunnel, struct span bytes);
    /* The tunnel has ended: by MUX_CLOSE, by MUX_BREAK, or with the link, which counts as
     * MUX_BREAK. */
    void (*ended)(struct tunnel *tunnel, enum mux_frame frame);
    /* The queue has room again for a tunnel whose write was short. */
    void (*has_room)(struct tunnel *tunnel);
    /* The front has none. */
    void (*unblock)(struct tunnel *tunnel, bool is_error);
    /* Takes a whole batch of messages. The tunnel is NULL if this end has closed it. Only an entry
     * node has this function. Without it, the link uses no extensions. */
    void (*take_messages)(struct mux *mux, struct tunnel *tunnel, struct span batch);
};

struct mux_place {
    struct tunnel *tunnel;
    bool is_closing; /* this end has sent its end, and waits for the peer's */
};

struct mux {
    const struct mux_functions *functions;
    struct buffer *out; /* the link's queue; the owner's */
    size_t room_bytes;  /* that tunnels may add until the next mux_refill() */
    struct list unfed;  /* tunnels that found no room */
    struct list fed;    /* tunnels that added a frame, and have more */

    struct mux_place *places; /* by id */
    uint32_t places_count;
    uint32_t places_capacity;
    struct buffer free_ids; /* of uint32_t; only the front has any */
    uint32_t tunnels_count;
    bool has_extensions; /* the peer has announced them */
    bool has_budgets;    /* the owner has announced that it enforces reply budgets */
    struct vacancy vacancy;
    struct buffer batch; /* the messages that are being received */

    /* The frame that is being received. */
    unsigned char header[MUX_HEADER_BYTES];
    size_t header_length;
    size_t bytes_left;
};

void mux_init(struct mux *mux, const struct mux_functions *functions, struct buffer *out);
/* Ends all tunnels, as the link has ended. The mux is as new afterwards. */
void mux_free(struct mux *mux);

/* At the front. False: the link has MUX_TUNNELS_MAX tunnels. */
bool mux_open(struct mux *mux, struct tunnel *tunnel);
/* Adds at most one frame with the first of these bytes, and returns how many it took. If that is
 * not all, has_room() follows. */
size_t mux_write(struct tunnel *tunnel, struct span bytes);
/* Sends MUX_UNBLOCK or MUX_UNBLOCK_ERROR, ahead of bytes that wait for room. */
void mux_signal(struct tunnel *tunnel, enum mux_frame frame);
/* Ends the tunnel with MUX_CLOSE or MUX_BREAK, unless it has ended. ended() is not called. */
void mux_close(struct tunnel *tunnel, enum mux_frame frame);
/* On the entry node: pauses or resumes the owner's writes. Bytes that are already in the link still
 * arrive. Does nothing if the tunnel has ended, or if the owner lacks the extensions. */
void mux_set_paused(struct tunnel *tunnel, bool is_paused);
/* On an owner with has_extensions: sends a batch of messages ahead of the tunnel's later bytes. */
void mux_send_messages(struct tunnel *tunnel, struct span batch);
/* Sends the message, unless it is VACANCY_SILENCE. */
void mux_send_vacancy(struct mux *mux, enum vacancy_message message);
/* Asks the peer for a sign of life. */
void mux_ping(struct mux *mux);

/* Takes bytes from the link, which may end anywhere. False: they break the format, and the link
 * must be ended. The functions may close any tunnel, but must not free the mux. */
bool mux_receive(struct mux *mux, struct span bytes);
/* The link's queue has `waiting_bytes` left. Gives tunnels that wait their turn, if there is
 * room. */
void mux_refill(struct mux *mux, size_t waiting_bytes);

#endif
