/* Flight: the requests that are under way in one tunnel, and what the front does about each reply.
 *
 * The owner answers each request with one reply, or with a refusal: a line that begins with
 * FLIGHT_REFUSAL_TYPE, which no reply of RESP does. A refusal says "not run". The owner then
 * refuses all later requests, until the front says "go on" ahead of its next flight.
 *
 *   flight_add() ... -> flight_take() for each reply -> landed
 *                                 \-> refused: the rest is routed anew
 *                       flight_lose() -> reads are sent again; after a write the client is closed
 *
 * Invariants
 *  1. A tunnel has one flight at a time, and the requests of a flight run in their order.
 *  2. The answered requests of a flight are its first ones. No later one has run, unless the flight
 *     is lost.
 *  3. A request that may write is sent again only after a refusal. So no write runs twice.
 *
 * A pure step. A zeroed flight is one that has landed.
 */
#ifndef TARN_FORWARDING_FLIGHT_H
#define TARN_FORWARDING_FLIGHT_H

#include "base/assertion.h"

#include <stdint.h>

#define FLIGHT_REFUSAL_TYPE '?'
/* Pauses before a refused request is sent again: the first one, and the longest. */
#define FLIGHT_PAUSE_MS_MIN 2
#define FLIGHT_PAUSE_MS_MAX 32

/* Why the owner has not run a request: the second byte of the refusal. */
enum flight_refusal {
    FLIGHT_NOT_REFUSED = 0,
    FLIGHT_NOT_HERE = 'H',     /* another node has the keys, or this one cannot serve them now */
    FLIGHT_UNFIT = 'U',        /* a replica cannot serve any reads now */
    FLIGHT_ASK = 'A',          /* the key has gone ahead to the importer of its slot */
    FLIGHT_LACKS_SCRIPT = 'S', /* of EVALSHA */
    FLIGHT_FOLLOWS = 'F',      /* an earlier request was refused */
    FLIGHT_OVER_BUDGET = 'B',  /* the earlier replies have used up the flight's reply budget */
};

struct flight {
    uint32_t preludes; /* unanswered requests that the front has put before those of the client */
    uint32_t requests; /* unanswered requests of the client */
    uint32_t writes;   /* unanswered requests up to and including the last one that may write */
    uint32_t reads;    /* unanswered requests before the first one that may write */
    enum flight_refusal refusal; /* the first one */
};

/* Adds a request whose reply is not for the client, such as a command that MULTI queues. It must
 * have no effect by itself. */
static inline void flight_add_prelude(struct flight *flight) {
    ASSERT(flight->requests == 0);
    flight->preludes++;
}

/* Counts a request of the client as unanswered. */
static inline void flight_add(struct flight *flight, bool may_write) {
    flight->requests++;
    if (may_write) {
        flight->writes = flight->requests;
    } else if (flight->writes == 0) {
        flight->reads++;
    }
}

/* Whether the next reply is for a request that may write, or for one between two such requests. */
static inline bool flight_is_writing(const struct flight *flight) {
    return flight->writes != 0 && flight->reads == 0 && flight->preludes == 0;
}

static inline bool flight_has_landed(const struct flight *flight) {
    return flight->preludes == 0 && flight->requests == 0;
}

enum flight_reply {
    FLIGHT_ANSWERS,         /* the client's next request */
    FLIGHT_ANSWERS_PRELUDE, /* the next prelude */
    FLIGHT_IS_REFUSED,      /* flight.refusal has the first reason */
};

/* Takes the next reply of a flight that has not landed. `refusal` is what the reply says. */
enum flight_reply flight_take(struct flight *flight, enum flight_refusal refusal);
/* The tunnel has ended, and the flight with it. Returns true if the unanswered requests may be sent
 * again, and false if the outcome of a write is unknown. */
bool flight_lose(struct flight *flight);

/* ---- trying again ---- */

/* The owner of a request's slot. */
struct flight_owner {
    uint64_t config_epoch; /* rises whenever the shard imports a slot */
    uint16_t shard;
};

/* Records the shard that owns a request's slot, before each try. Returns false if the owner has
 * changed, or if the slot may have left and returned. The caller must then forget an ASK and try
 * the owner again, which may have the key: the ASK says nothing about a later migration. A shard
 * that only exports slots keeps its config epoch, and so causes no extra tries. */
static inline bool flight_note_owner(struct flight_owner *last, struct flight_owner owner) {
    const bool is_same = last->shard == owner.shard && last->config_epoch == owner.config_epoch;
    *last = owner;
    return is_same;
}

/* For how long one request, or all requests for one node, have found nobody to run them. A zeroed
 * outage is none. Times are monotonic, and above 0. */
struct outage {
    int64_t since_ms;
    int64_t last_ms; /* the latest failure */
};

struct flight_failure {
    struct outage *of_request;
    struct outage *of_node; /* that the request was meant for */
    int64_t now_ms;
    int64_t timeout_ms;
};

#define FLIGHT_GIVE_UP (-1)

/* Notes a try that has failed. Returns the pause before the next try, or FLIGHT_GIVE_UP. A node's
 * outage begins when a request for the node gives up. Later requests for the node then give up
 * after one try, so a connection that many threads share is not held up by each request for a lost
 * shard. The caller ends a node's outage when the node answers, and when the map changes. */
int64_t flight_pause_ms(const struct flight_failure *failure);

#endif
