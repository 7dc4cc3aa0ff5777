/* Transport: a connection's socket, and the functions that move bytes through it. Clients, links to
 * other nodes, MIGRATE and the tools all read and write by a transport, never by the socket itself.
 *
 *     transport_open(&transport, fd)          the fd is the transport's from here on
 *     transport_watch(&transport, ...)        in an event loop: tells when it is ready
 *     transport_read(), transport_write(), transport_write_parts()
 *     transport_close(&transport)
 *
 * A way of moving bytes is a table of functions. There are two: for plain sockets, and for TLS
 * (tls/tls_transport.h). Owners rely on these rules, whatever the table is:
 *
 *  1. A read that brings fewer bytes than there is room for has taken all that is there for now.
 *  2. A write that moves fewer bytes than it was given, in up to IOV_MAX parts, has filled the
 *     connection for now.
 *  3. In a loop, the owner is told of input for as long as a read would bring some. That includes
 *     bytes that are no longer in the socket, because the table has read ahead.
 *  4. If a table has to send before it can read, or to read before it can send (a handshake), it
 *     answers NETWORK_WOULD_BLOCK, and waits for the right event by itself.
 *
 * In return, the owner repeats a write that did not take all with the same bytes, perhaps at
 * another address and with more behind them: the table may have encrypted them already.
 *
 * A transport that no loop watches may be copied, and go to another thread. One that is watched
 * stays where it is, and belongs to the loop's thread.
 */
#ifndef TARN_IO_TRANSPORT_H
#define TARN_IO_TRANSPORT_H

#include "base/io/loop.h"
#include "base/io/network.h"

struct tls_connection;
struct transport;

struct transport_functions {
    /* As network_read(), network_write() and network_write_parts() answer. */
    struct network_result (*read)(struct transport *transport, void *bytes, size_t length);
    struct network_result (*write)(struct transport *transport, const void *bytes, size_t length);
    struct network_result (*write_parts)(struct transport *transport, const struct iovec *parts,
                                         size_t count);
    /* Blocks the thread until it can read or write (enum loop_events). False: timeout_ms is
     * over. */
    bool (*wait)(struct transport *transport, unsigned events, int timeout_ms);
    bool (*peer_has_left)(const struct transport *transport);
    /* In transport->loop, as loop_watch_start(), loop_watch_change() and loop_watch_forget(). */
    void (*watch)(struct transport *transport, unsigned events, loop_watch_function function,
                  void *context);
    void (*watch_change)(struct transport *transport, unsigned events);
    void (*unwatch)(struct transport *transport);
    /* Ends the watch, too. */
    void (*close)(struct transport *transport);
};

struct transport {
    const struct transport_functions *functions; /* NULL: there is no socket */
    int fd;                                      /* for the names and options of network.h */
    struct loop *loop;                           /* that watches it, or NULL */
    struct loop_watch watch;
    struct tls_connection *tls; /* NULL: the socket is plain */
};

void transport_open(struct transport *transport, int fd);
/* Stops the watch, and closes the socket. A transport without a socket stays as it is. */
void transport_close(struct transport *transport);

static inline bool transport_is_open(const struct transport *transport) {
    return transport->functions != NULL;
}

static inline bool transport_is_tls(const struct transport *transport) {
    return transport->tls != NULL;
}

static inline struct network_result transport_read(struct transport *transport, void *bytes,
                                                   size_t length) {
    return transport->functions->read(transport, bytes, length);
}

static inline struct network_result transport_write(struct transport *transport, const void *bytes,
                                                    size_t length) {
    return transport->functions->write(transport, bytes, length);
}

static inline struct network_result transport_write_parts(struct transport *transport,
                                                          const struct iovec *parts, size_t count) {
    return transport->functions->write_parts(transport, parts, count);
}

static inline bool transport_wait(struct transport *transport, unsigned events, int timeout_ms) {
    return transport->functions->wait(transport, events, timeout_ms);
}

/* Whether the peer has closed its side, or the connection is gone. True even while bytes that it
 * sent before have not been read. */
static inline bool transport_peer_has_left(const struct transport *transport) {
    return transport->functions->peer_has_left(transport);
}

/* In an event loop: see loop_watch_start() and loop_watch_change(). */
void transport_watch(struct transport *transport, struct loop *loop, unsigned events,
                     loop_watch_function function, void *context);
static inline void transport_watch_change(struct transport *transport, unsigned events) {
    transport->functions->watch_change(transport, events);
}

/* Moves a transport out of its owner's hands and its loop, so that another thread can use it. The
 * owner's struct has no socket afterwards. */
struct transport transport_take(struct transport *transport);

#endif
