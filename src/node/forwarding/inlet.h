/* Inlet: the front's end of a tunnel. A client has one for each node that it has used lately.
 *
 *     inlet = inlet_to(connection, link)
 *     inlet_begin(inlet, &listener, mode)      a flight, with the client's current settings
 *     inlet_add_*()                            its words and requests
 *     inlet_send(inlet)
 *     listener.reply() ... listener.landed()   or listener.lost()
 *
 * An inlet without a flight is closed after INLET_IDLE_MS, unless the owner keeps something for the
 * client. So an idle client costs the other nodes nothing.
 *
 * Thread: the connection's home. Flights are only under way while the connection is at home.
 */
#ifndef TARN_FORWARDING_INLET_H
#define TARN_FORWARDING_INLET_H

#include "core/forwarding/outbox.h"
#include "core/forwarding/reply_reader.h"
#include "core/forwarding/window_size.h"
#include "node/forwarding/forward_link.h"
#include "node/forwarding/mirror.h"
#include "node/forwarding/tunnel_words.h"

#define INLET_IDLE_MS 1000
/* One flight in so many is timed. */
#define INLET_TIMED_FLIGHTS 16

struct inlet;

/* Why a flight has not landed. */
enum inlet_loss {
    INLET_MAY_RETRY,  /* its unanswered requests have not run, or only read */
    INLET_IS_UNKNOWN, /* a write may have run */
    INLET_IS_CLOSED,  /* the owner has closed the tunnel, as it would close a client */
};

/* Who sent a flight. The functions run while a link is read or ended, so they send nothing. */
struct inlet_listener {
    /* Whether the elements of the next reply are passed on without being parsed. A long reply is
     * then collected in blocks, and needs no copy at its end. May be NULL. */
    bool (*relays)(const struct inlet *inlet);
    /* The reply to the next request, or to the next prelude. It is a loan. */
    void (*reply)(struct inlet *inlet, const struct reply *reply, bool is_prelude);
    /* The next request has blocked: tunnel_words.h. May be NULL. */
    void (*waits)(struct inlet *inlet, int64_t timeout_ms, struct span note);
    /* The flight is over. With a refusal, the requests that got no reply have not run. */
    void (*landed)(struct inlet *inlet, enum flight_refusal refusal);
    /* The tunnel has ended under the flight. The inlet is freed afterwards. */
    void (*lost)(struct inlet *inlet, enum inlet_loss loss);
};

struct inlet {
    struct tunnel tunnel;
    struct list link; /* in the forwarder */
    struct connection *connection;
    struct forward_link *to;
    uint32_t number; /* among all inlets that the client has had; never 0 */
    struct flight flight;
    struct window_result result; /* of that flight, so far */
    const struct inlet_listener *listener;
    struct outbox outbox;
    struct reply_reader reader;
    size_t arriving_bytes;    /* the reader's part of remote_client.arriving_bytes */
    bool is_ahead;            /* its next reply would have to wait for those of other inlets */
    struct buffer messages;   /* that wait for their reply: returned_messages.h */
    int64_t used_ms;          /* steady_ms of the last landing */
    uint64_t written_version; /* of the map under which a write was noted: written_shards.h */
    int64_t quiet_since_ms;   /* for replica_reads_check_stall(); arriving bytes reset it to 0 */
    int64_t sent_ms;          /* worker.now_ms at the departure of the flight; 0: it has blocked */
    int64_t backlog_ms; /* the duration of the preceding flights that all left requests waiting */
    int64_t sent_us;    /* of a flight that is timed, else 0 */

    /* What the owner has been told. */
    uint32_t settings_number; /* the connection's */
    unsigned mode;            /* enum tunnel_mode */
    bool has_settings;
    bool needs_go;    /* the owner refuses requests, or has a reply budget */
    bool has_watches; /* the owner may watch keys */
    struct mirror mirror;
};

extern const struct mux_functions inlet_functions;

/* The client's inlet in this link, which is opened if there is none. NULL: the link is down, or
 * full. */
struct inlet *inlet_to(struct connection *connection, struct forward_link *link);
/* The client's inlet with this number, or NULL if it has ended. */
struct inlet *inlet_find(const struct connection *connection, uint32_t number);
/* Closes the tunnel, and frees the inlet. No listener is called. */
void inlet_free(struct inlet *inlet);
/* Publishes the messages that the owner has returned. During a cross-shard transaction the inlet
 * leaves that to the coordinator. */
void inlet_publish(struct inlet *inlet);
/* Whether the owner keeps watched keys that the client still needs. */
bool inlet_watches(const struct inlet *inlet);
/* Whether the inlet may be closed for want of use. */
bool inlet_is_idle(const struct inlet *inlet);

/* Begins a flight. The inlet has none. Only one flight of a worker is put together at a time. */
void inlet_begin(struct inlet *inlet, const struct inlet_listener *listener, unsigned mode);
/* Adds a word (tunnel_words.h), and returns where the caller writes its `count` arguments as bulk
 * strings. */
struct reply *inlet_add_word(struct inlet *inlet, const char *word, uint32_t count);
/* Limits the replies of the requests that are added next. The owner refuses with FLIGHT_OVER_BUDGET
 * once they exceed `bytes`. The link must have mux.has_budgets. */
void inlet_add_budget(struct inlet *inlet, size_t bytes);
/* Adds a request whose reply the listener gets as a prelude. */
void inlet_add_prelude(struct inlet *inlet, const struct queued_command *command);
void inlet_add_request(struct inlet *inlet, const struct queued_command *command, bool may_write);
/* Adds a request, and returns where the caller writes its `count` arguments as bulk strings. */
struct reply *inlet_begin_request(struct inlet *inlet, uint32_t count, bool may_write);
/* Appends a command's argument as a bulk string. A large argument is not copied. */
static inline void inlet_add_argument(struct reply *out, const struct queued_command *command,
                                      uint32_t i) {
    if (UNLIKELY(command->blocks != NULL) && command->blocks[i] != NULL) {
        reply_bulk_block(out, command->blocks[i], 0, command->args[i].length);
    } else {
        reply_bulk(out, command->args[i]);
    }
}
/* The flight leaves with the tick's write to the link. */
void inlet_send(struct inlet *inlet);

/* As inlet_begin() and inlet_send(), for words alone. A flight may be under way. */
void inlet_begin_words(struct inlet *inlet);
void inlet_send_words(struct inlet *inlet);

#endif
