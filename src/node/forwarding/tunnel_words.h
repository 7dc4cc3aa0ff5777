/* Tunnel words: what the two ends of a tunnel say beside the client's requests and their replies.
 * The words stand in the tunnel's stream, so they keep their order with the requests.
 *
 * The front's words are requests whose command is the empty string, which names no command. They
 * have no reply.
 *
 *   WORD      ARGUMENTS          MEANING
 *   client    enum client_word   the client's user, database, protocol and the like
 *   go        enum tunnel_mode   ends a refusal, and sets the mode of the next requests
 *   budget    bytes              once the replies from here on exceed this size, further requests
 *                                are refused. `go` ends the budget. Requires mux.has_budgets
 *   multi                        MULTI, which nothing can refuse
 *   unwatch                      UNWATCH
 *   caching                      CLIENT CACHING holds for the next request
 *   resume    milliseconds note  the next request has waited before: the rest of its timeout, 0 for
 *                                none, and its call_waiting.note
 *   expect    number             destination_shard_digest() for TUNNEL_EXPECTS
 *   wrote                        the client has written in another way: WAIT needs the log's end
 *   script    text               a script that the owner has said it lacks; also inside MULTI
 *   stand     enum stand_word    the client's tracking options and MONITOR. The prefixes of BCAST
 *                                follow
 *   listen    is_pattern name    a subscription, which gets only keyspace events
 *   unlisten  is_pattern name    ends that subscription
 *   confirm                      asks for the push `confirmed`
 *
 * catalog_words.h and turn_words.h have the words about search indexes and searches.
 *
 * The owner's words are refusals (core/forwarding/flight.h), and pushes in the form of RESP3,
 * whatever the client's protocol is:
 *
 *   waits       milliseconds note   the request has blocked; as for `resume`
 *   invalidate  keys                as for a client that tracks
 *   flush       number              identifies the flush that causes the next `invalidate`
 *   message, pmessage               a keyspace event, as for a subscriber
 *   ran         line                a line of MONITOR
 *   denied                          the owner lacks the user of `stand` or `listen`, or its right
 *   confirmed                       all words before `confirm` are in force
 */
#ifndef TARN_FORWARDING_TUNNEL_WORDS_H
#define TARN_FORWARDING_TUNNEL_WORDS_H

#define TUNNEL_CLIENT "client"
#define TUNNEL_GO "go"
#define TUNNEL_BUDGET "budget"
#define TUNNEL_MULTI "multi"
#define TUNNEL_UNWATCH "unwatch"
#define TUNNEL_CACHING "caching"
#define TUNNEL_RESUME "resume"
#define TUNNEL_EXPECT "expect"
#define TUNNEL_WROTE "wrote"
#define TUNNEL_SCRIPT "script"
#define TUNNEL_STAND "stand"
#define TUNNEL_LISTEN "listen"
#define TUNNEL_UNLISTEN "unlisten"
#define TUNNEL_CONFIRM "confirm"

/* How pushes begin. The worker writes `ran` itself: see node/worker/pubsub/monitor.h. */
#define TUNNEL_WAITS ">3\r\n+waits\r\n"
#define TUNNEL_INVALIDATE ">2\r\n$10\r\ninvalidate\r\n"
#define TUNNEL_MESSAGE ">3\r\n$7\r\nmessage\r\n"
#define TUNNEL_PMESSAGE ">4\r\n$8\r\npmessage\r\n"
#define TUNNEL_DENIED ">1\r\n+denied\r\n"
#define TUNNEL_CONFIRMED ">1\r\n+confirmed\r\n"

/* Stands for user_superuser in `client`. ACL SETUSER refuses a name with a blank. */
#define TUNNEL_SUPERUSER "all rights"

/* The arguments of `client`, in their order. Texts come first, numbers behind them. */
enum client_word {
    CLIENT_WORD_USER,
    CLIENT_WORD_PEER,
    CLIENT_WORD_NAME,
    CLIENT_WORD_DATABASE,
    CLIENT_WORD_PROTOCOL,
    CLIENT_WORD_NO_TOUCH,
    CLIENT_WORD_IS_LOCAL,
    CLIENT_WORD_USES_TLS, /* this and the next one: the client's port, for INFO and ROLE */
    CLIENT_WORD_POSES_AS_REPLICA,
    CLIENT_WORD_MEMBERS, /* this and the next two: struct quorum_choice */
    CLIENT_WORD_READERS,
    CLIENT_WORD_TIMEOUT,
    CLIENT_WORDS,
};

/* The first arguments of `stand`, in their order. All are numbers. */
enum stand_word {
    STAND_WORD_MONITORS,
    STAND_WORD_TRACKS,
    STAND_WORD_MODES,  /* enum tracker_mode */
    STAND_WORD_AUTHOR, /* the client's id if the owner is its front, else 0 */
    STAND_WORDS,
};

/* Bits. Without any, the owner runs a request only if its own map leads the request to it. */
enum tunnel_mode {
    TUNNEL_ASKING = 1 << 0,      /* the slot's owner has sent the front to this importer */
    TUNNEL_NO_SCRIPT = 1 << 1,   /* the front lacks a script, too: EVALSHA answers NOSCRIPT */
    TUNNEL_ANY_PRIMARY = 1 << 2, /* requests are about this shard, whatever slots it has */
    TUNNEL_ANY_NODE = 1 << 3,    /* requests are about this node, whatever its role is */
    TUNNEL_EXPECTS = 1 << 8,     /* the shard must have the epoch and slots of `expect` */
    /* The front only counts. PUBLISH delivers nothing, PUBSUB NUMPAT lists the patterns, and
     * monitors see nothing. */
    TUNNEL_COUNTS = 1 << 9,
    /* The request is this shard's share of a relaxed bulk write, and leaves a note in the WAL even
     * if it is small. */
    TUNNEL_BULK = 1 << 15,
    /* CONFIG SET commits overrides. An entry node sends this bit only to itself. */
    TUNNEL_COMMITS = 1 << 14,
    TUNNEL_REPLICA = 1 << 20, /* a replica may serve these reads: replica_reads.h */
    TUNNEL_LEASED = 1 << 21,  /* with TUNNEL_REPLICA: only under a read lease */
    TUNNEL_SHARE = 1 << 22,   /* INFO, SLOWLOG and CLIENT report this node's share of the cluster */
    TUNNEL_UNLOGGED = 1 << 23, /* the request stays out of the slow log */
    TUNNEL_TRUSTED = 1 << 24,  /* the request is the entry node's own, so ACL rules do not apply */
    /* The owner coordinates the request: delegation.h. `expect` has delegation_digest(), and the
     * note of a wait has the last IDs of its streams. */
    TUNNEL_DELEGATED = 1 << 25,
    /* The client has disconnected during a severe overload (overload.h), which the owner cannot see
     * itself. */
    TUNNEL_OVERLOADED = 1 << 26,
    /* The request is part of a cross-shard search, and runs only while turn_words_allow(). */
    TUNNEL_SEARCHES = 1 << 27,
};

#endif
