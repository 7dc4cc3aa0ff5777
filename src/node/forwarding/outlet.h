/* Outlet: the owner's end of a tunnel. It is the transport of an ordinary connection with
 * FACE_TUNNEL, so users, transactions, blocking, gates and output limits work as for any client.
 *
 *  1. The connection forwards only as a delegate (delegation.h). A request that it cannot run gets
 *     a refusal, and so do all later ones until the front says "go on" (core/forwarding/flight.h).
 *     An open MULTI is discarded with the first refusal.
 *  2. The connection acts as the user that the front names. If this node lacks that user, each
 *     request gets an error that names this node.
 *  3. The connection is no client of this node: maxclients, `timeout` and the counts of clients
 *     leave it out.
 *
 * Thread: the connection's home, but for the functions that take a request. These run on the worker
 * that has the connection, and use only the fields that travel.
 */
#ifndef TARN_FORWARDING_OUTLET_H
#define TARN_FORWARDING_OUTLET_H

#include "core/forwarding/mux.h"
#include "core/forwarding/search_turns.h"
#include "node/forwarding/forwarding.h"
#include "node/forwarding/tunnel_words.h"

struct participant;

struct outlet {
    /* What stays at home. */
    struct tunnel tunnel;
    struct connection *connection;
    struct buffer input; /* that the connection has not read ... */
    size_t input_at;     /* ... from here on */
    struct list link;    /* in forwarding.outlets, while there is such input and a watch for it */
    unsigned events;     /* that the connection watches for */
    uint64_t counted;    /* of the connection's commands, those in forwarding_figures.served */

    /* What travels with the connection. */
    unsigned mode;           /* enum tunnel_mode */
    int64_t expected_digest; /* with TUNNEL_EXPECTS, _DELEGATED or _SEARCHES */
    uint64_t budget_end;     /* the offset in the output at which the budget ends; 0: none */
    bool is_refusing;
    bool is_recalled;                /* the next request is refused: overdue.h */
    bool uses_tls;                   /* the client does, at its front */
    struct participant *participant; /* NULL until the first step of a transaction over shards */
    struct optimistic_reads *reads;  /* of a read stretch in progress, or NULL */
    char *missing_user;              /* that the front has named, or NULL */
    struct buffer messages;          /* for the entry node: returned_messages.h */
    struct remote_wait resumed;      /* valid while remote_client.resumed points to it */
    uint64_t layout_version;         /* of the last map that had the expected search layout, or 0 */
    struct search_claim claim;       /* turn_words.h */
};

/* A word of the front with its arguments. */
struct word {
    struct worker *worker;
    struct connection *connection;
    const struct span *args;
    uint32_t args_count;
};

extern const struct mux_functions outlet_functions;

/* Whether the connection's client speaks TLS. The client of a tunnel does so at its front. */
static inline bool outlet_client_uses_tls(const struct connection *connection) {
    return connection->outlet != NULL ? connection->outlet->uses_tls
                                      : transport_is_tls(&connection->transport);
}
/* Whether the tunnel's connection coordinates its current request. */
static inline bool outlet_is_delegate(const struct connection *connection) {
    return UNLIKELY((connection->outlet->mode & TUNNEL_DELEGATED) != 0);
}
/* The client may have written before, outside of this tunnel. So WAIT needs the whole log. */
void outlet_assume_write(struct connection *connection);

/* Tells the connections of all outlets with input that they can read. */
void outlets_tell(struct forwarding *forwarding);

/* As forwarding_take(). The second function tests whether the request may still run here. */
enum remote_outcome outlet_take(struct worker *worker, struct connection *connection,
                                struct request *request);
bool outlet_allows(const struct worker *worker, const struct connection *connection,
                   const struct request *request);
/* Under a stop of all workers: takes the request if it is a word, and then returns true. */
bool outlet_take_stopped(struct worker *worker, struct connection *connection,
                         const struct request *request);
/* Turns a word into a request for a command that is not in the table. The word's name becomes the
 * first argument, and ACL rules do not apply. */
void outlet_run_word_as(struct connection *connection, struct request *request,
                        const struct command_entry *command);
/* Whether this node has the user that the front has named. The connection is that user then. */
bool outlet_has_user(struct connection *connection);
/* Writes a refusal, and refuses all further requests until the entry node sends `go`. */
void outlet_refuse(struct connection *connection, enum flight_refusal refusal);
/* Admission or the end of a wait has written a reply at the mark. If that is a redirect, or says
 * that the node cannot serve now, a refusal takes its place. */
void outlet_turn_away(struct connection *connection, struct reply_mark mark);

/* Tells the front that the connection's request has blocked. At home. */
void outlet_tell_wait(struct connection *connection);
/* Likewise for any wait. `due_ms` is monotonic, or 0 without a timeout. */
void outlet_tell_wait_until(struct connection *connection, int64_t due_ms, struct span note);

#endif
