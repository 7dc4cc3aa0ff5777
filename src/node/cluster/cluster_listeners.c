#include "node/cluster/cluster_listeners.h"

static void listener_is_ready(void *context, unsigned events) {
    struct cluster_listener *listener = context;
    (void)events;
    listener->is_ready = true;
}

void cluster_listeners_take(struct cluster_listeners *listeners, struct loop *loop,
                            const struct cluster_sockets *sockets) {
    cluster_listeners_close(listeners);
    listeners->loop = loop;
    for (int i = 0; i < sockets->count; i++) {
        struct cluster_listener *listener = &listeners->items[listeners->count++];
        *listener = (struct cluster_listener){.fd = sockets->fds[i]};
        loop_watch_start(loop, &listener->watch, listener->fd, LOOP_READ, listener_is_ready,
                         listener);
    }
}

void cluster_listeners_close(struct cluster_listeners *listeners) {
    for (size_t i = 0; i < listeners->count; i++) {
        loop_watch_stop(listeners->loop, &listeners->items[i].watch);
        network_close(listeners->items[i].fd);
    }
    listeners->count = 0;
}

int cluster_listeners_accept(struct cluster_listeners *listeners) {
    for (size_t i = 0; i < listeners->count; i++) {
        struct cluster_listener *listener = &listeners->items[i];
        int fd = -1;
        if (!listener->is_ready) {
            continue;
        }
        enum network_accept_status status = network_accept(listener->fd, &fd);
        if (status == NETWORK_ACCEPTED) {
            return fd;
        }
        listener->is_ready = false; /* The loop tells when somebody waits. */
        if (status != NETWORK_ACCEPT_NONE) {
            listener->is_paused = true;
            loop_watch_change(listeners->loop, &listener->watch, 0);
        }
    }
    return -1;
}

void cluster_listeners_resume(struct cluster_listeners *listeners) {
    for (size_t i = 0; i < listeners->count; i++) {
        if (listeners->items[i].is_paused) {
            listeners->items[i].is_paused = false;
            loop_watch_change(listeners->loop, &listeners->items[i].watch, LOOP_READ);
        }
    }
}
