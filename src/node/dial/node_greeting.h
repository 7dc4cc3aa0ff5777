/* Node greeting: logs in on a connection of a node dial, and asks the peer to make a link of that
 * connection. The links of moves and of forwarding begin this way.
 *
 *   nonce -> proof -> request        with a cluster secret
 *   AUTH -> request                  with masterauth
 *   request                          with neither
 *
 * The peer answers each step with one line.
 *
 * Lifecycle: zeroed; node_greeting_begin(), then node_greeting_take() with the peer's bytes;
 * node_greeting_free(). Thread: the dial's, with its identity unchanged during each call.
 */
#ifndef TARN_DIAL_NODE_GREETING_H
#define TARN_DIAL_NODE_GREETING_H

#include "node/dial/node_dial.h"

#define NODE_GREETING_LINE_BYTES_MAX ((size_t)4096)

/* The request whose answer the greeting waits for. */
enum node_greeting_stage {
    NODE_GREETING_NONCE,
    NODE_GREETING_PROOF,
    NODE_GREETING_AUTH,
    NODE_GREETING_REQUEST
};

struct node_greeting {
    struct node_dial *dial;
    enum node_greeting_stage stage;
    struct buffer request;
    struct buffer input;
    struct span text;  /* of the last line that was taken, without its type; points into `input` */
    size_t line_bytes; /* of that line */
};

/* An empty request, which every version ignores. It precedes AUTH and the requests of MIGRATE,
 * so that a node at maxclients can tell another node from a client. */
#define NODE_GREETING_MARK "*0\r\n"

enum node_greeting_status {
    NODE_GREETING_GOES_ON,
    NODE_GREETING_DONE,     /* `text` is the answer to the request */
    NODE_GREETING_DENIED,   /* `text` is an error about the login or its rights */
    NODE_GREETING_REFUSED,  /* `text` is another error. LOADING, for one, passes by itself */
    NODE_GREETING_STRANGER, /* the peer has not proved the secret */
    NODE_GREETING_GARBLED,  /* the peer speaks another protocol */
};

/* Sends the first step on the dial's open stream. NULL ends WORDS, the request for the link. */
void node_greeting_begin(struct node_greeting *greeting, struct node_dial *dial,
                         const char *const *words);
/* Takes bytes from the peer, and sends the next step when a line is complete. */
enum node_greeting_status node_greeting_take(struct node_greeting *greeting, struct span bytes);
/* The bytes that have come behind the last line. Once the greeting is done, they are the link's. */
static inline struct span node_greeting_rest(const struct node_greeting *greeting) {
    return span_of(greeting->input.bytes + greeting->line_bytes,
                   greeting->input.length - greeting->line_bytes);
}
void node_greeting_free(struct node_greeting *greeting);

#endif
