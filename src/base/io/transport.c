#include "base/io/transport.h"

#include "base/assertion.h"

#include <poll.h>

/* ---- plain sockets ---- */

static struct network_result plain_read(struct transport *transport, void *bytes, size_t length) {
    return network_read(transport->fd, bytes, length);
}

static struct network_result plain_write(struct transport *transport, const void *bytes,
                                         size_t length) {
    return network_write(transport->fd, bytes, length);
}

static struct network_result plain_write_parts(struct transport *transport,
                                               const struct iovec *parts, size_t count) {
    return network_write_parts(transport->fd, parts, count);
}

static bool plain_wait(struct transport *transport, unsigned events, int timeout_ms) {
    int wanted =
        ((events & LOOP_READ) != 0 ? POLLIN : 0) | ((events & LOOP_WRITE) != 0 ? POLLOUT : 0);
    return network_wait(transport->fd, (short)wanted, timeout_ms) > 0;
}

static bool plain_peer_has_left(const struct transport *transport) {
    return network_peer_has_left(transport->fd);
}

static void plain_watch(struct transport *transport, unsigned events, loop_watch_function function,
                        void *context) {
    loop_watch_start(transport->loop, &transport->watch, transport->fd, events, function, context);
}

static void plain_watch_change(struct transport *transport, unsigned events) {
    loop_watch_change(transport->loop, &transport->watch, events);
}

static void plain_unwatch(struct transport *transport) {
    loop_watch_forget(transport->loop, &transport->watch);
}

static void plain_close(struct transport *transport) {
    if (transport->loop != NULL) {
        loop_watch_stop(transport->loop, &transport->watch);
    }
    network_close(transport->fd);
}

static const struct transport_functions plain = {
    .read = plain_read,
    .write = plain_write,
    .write_parts = plain_write_parts,
    .wait = plain_wait,
    .peer_has_left = plain_peer_has_left,
    .watch = plain_watch,
    .watch_change = plain_watch_change,
    .unwatch = plain_unwatch,
    .close = plain_close,
};

/* ---- every transport ---- */

void transport_open(struct transport *transport, int fd) {
    ASSERT(fd >= 0);
    *transport = (struct transport){.functions = &plain, .fd = fd};
}

void transport_close(struct transport *transport) {
    if (transport_is_open(transport)) {
        transport->functions->close(transport);
        *transport = (struct transport){.fd = -1};
    }
}

void transport_watch(struct transport *transport, struct loop *loop, unsigned events,
                     loop_watch_function function, void *context) {
    ASSERT(transport->loop == NULL);
    transport->loop = loop;
    transport->functions->watch(transport, events, function, context);
}

struct transport transport_take(struct transport *transport) {
    if (transport->loop != NULL) {
        transport->functions->unwatch(transport);
    }
    struct transport taken = *transport;
    taken.loop = NULL;
    taken.watch = (struct loop_watch){.function = NULL};
    *transport = (struct transport){.fd = -1};
    return taken;
}
