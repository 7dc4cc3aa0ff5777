/* The outlet as a transport. outlet_requests.c has what it does with requests. */
#include "node/forwarding/outlet.h"

#include "base/memory.h"
#include "node/forwarding/delegation.h"
#include "node/forwarding/forward_link.h"
#include "node/forwarding/forwarder.h"
#include "node/forwarding/turn_words.h"
#include "node/worker/access/login.h"
#include "node/worker/connection/connection_control.h"
#include "node/worker/connection/connection_input.h"
#include "node/worker/connection/transit.h"
#include "node/worker/pubsub/returned_messages.h"
#include "node/worker/running/blocking.h"
#include "node/worker/running/delays.h"
#include "node/worker/running/long_commands.h"
#include "node/worker/state/connection_state.h"
#include "node/worker/tick/connection_life.h"

#include <errno.h>
#include <sys/uio.h>

/* Room for input that an outlet keeps between requests. */
#define INPUT_KEPT_BYTES ((size_t)1024)

static struct outlet *outlet_of(const struct transport *transport) {
    return LIST_ENTRY(transport, struct connection, transport)->outlet;
}

/* ---- the transport ---- */

/* Keeps the outlet among those that are told of input for as long as it has some and watches. */
static void follow_input(struct outlet *outlet) {
    if (outlet->input_at == outlet->input.length || (outlet->events & LOOP_READ) == 0) {
        list_remove(&outlet->link);
    } else if (!list_is_linked(&outlet->link)) {
        list_push_back(&outlet->connection->home->forwarding->outlets, &outlet->link);
    }
}

/* Gives the connection the bytes that the link has brought. */
static struct network_result read_input(struct transport *transport, void *bytes, size_t length) {
    struct outlet *outlet = outlet_of(transport);
    const size_t there = outlet->input.length - outlet->input_at;
    const size_t taken = there < length ? there : length;
    if (taken == 0) {
        return (struct network_result){.status = NETWORK_WOULD_BLOCK};
    }
    memcpy(bytes, outlet->input.bytes + outlet->input_at, taken);
    outlet->input_at += taken;
    outlet->connection->home->executor.corrections.read_bytes -= (int64_t)taken;
    if (taken == there) {
        outlet->input_at = 0;
        buffer_clear(&outlet->input);
        if (outlet->input.capacity > INPUT_KEPT_BYTES) {
            buffer_free(&outlet->input);
            outlet->connection->remote.arriving_bytes = 0;
        }
    } else if (outlet->input_at > there) {
        buffer_consume(&outlet->input, outlet->input_at);
        outlet->input_at = 0;
    }
    follow_input(outlet);
    return (struct network_result){.bytes = taken, .status = NETWORK_MOVED};
}

/* Counts the commands that the connection has run since its last write. */
static void count_served(struct outlet *outlet) {
    const struct forward_link *link = forward_link_of(&outlet->tunnel);
    if (link->twin == NULL) {
        link->forwarding->figures.served += outlet->connection->commands - outlet->counted;
    }
    outlet->counted = outlet->connection->commands;
}

/* Returns the messages of the tunnel's requests to the entry node. If the tunnel has ended, this
 * node publishes them. */
static void return_messages(struct outlet *outlet) {
    struct worker *worker = outlet->connection->home;
    struct span batch = buffer_span(&outlet->messages);
    if (outlet->tunnel.mux != NULL) {
        mux_send_messages(&outlet->tunnel, batch);
    } else if (!worker->forwarding->is_over) {
        returned_messages_publish(worker, &batch, MESSAGE_BATCH_ALL);
    }
    buffer_free(&outlet->messages);
}

/* Adds output to the link's queue, up to the first part that does not fit whole. */
static struct network_result write_parts(struct transport *transport, const struct iovec *parts,
                                         size_t count) {
    struct outlet *outlet = outlet_of(transport);
    if (outlet->tunnel.mux == NULL) {
        return (struct network_result){.status = NETWORK_ERROR, .error = EPIPE};
    }
    count_served(outlet);
    if (UNLIKELY(outlet->messages.length != 0) && outlet->tunnel.mux->room_bytes > 0) {
        return_messages(outlet);
    }
    size_t written = 0;
    for (size_t i = 0; i < count; i++) {
        const size_t taken =
            mux_write(&outlet->tunnel, span_of(parts[i].iov_base, parts[i].iov_len));
        written += taken;
        if (taken < parts[i].iov_len) {
            break;
        }
    }
    outlet->connection->home->executor.corrections.written_bytes -= (int64_t)written;
    return (struct network_result){.bytes = written,
                                   .status = written == 0 ? NETWORK_WOULD_BLOCK : NETWORK_MOVED};
}

/* As write_parts(), with one part. */
static struct network_result write_bytes(struct transport *transport, const void *bytes,
                                         size_t length) {
    const struct iovec part = {.iov_base = (void *)(uintptr_t)bytes, .iov_len = length};
    return write_parts(transport, &part, 1);
}

static bool peer_has_left(const struct transport *transport) {
    return outlet_of(transport)->tunnel.mux == NULL;
}

/* Notes what the connection wants to be told. Room is told whenever a short write has asked for
 * it. */
static void watch_change(struct transport *transport, unsigned events) {
    struct outlet *outlet = outlet_of(transport);
    outlet->events = events;
    follow_input(outlet);
}

static void watch(struct transport *transport, unsigned events, loop_watch_function function,
                  void *context) {
    transport->watch.function = function;
    transport->watch.context = context;
    watch_change(transport, events);
}

/* The connection is freed: ends the tunnel, and frees the outlet. */
static void close_outlet(struct transport *transport) {
    struct outlet *outlet = outlet_of(transport);
    struct connection *connection = outlet->connection;
    connection->home->node->cross_shard->close_outlet(connection);
    turn_words_release(connection);
    if (outlet->messages.length != 0) {
        return_messages(outlet);
    }
    /* After MUX_BREAK, the entry node may send its reads again. */
    mux_close(&outlet->tunnel, connection->remote.has_lost_lease ? MUX_BREAK : MUX_CLOSE);
    list_remove(&outlet->link);
    buffer_free(&outlet->input);
    buffer_free(&outlet->resumed.note);
    memory_free(outlet->missing_user);
    memory_free(outlet);
    loop_wake(transport->loop); /* The tick may have written its links already. */
}

/* No command that a tunnel may run takes the transport over, or waits for it. */
static const struct transport_functions transport_of_outlets = {
    .read = read_input,
    .write = write_bytes,
    .write_parts = write_parts,
    .peer_has_left = peer_has_left,
    .watch = watch,
    .watch_change = watch_change,
    .close = close_outlet,
};

/* Calls the connection as a loop would. */
static void tell(const struct outlet *outlet, unsigned events) {
    const struct loop_watch *callback = &outlet->connection->transport.watch;
    callback->function(callback->context, events);
}

void outlets_tell(struct forwarding *forwarding) {
    for (struct list *link = forwarding->outlets.next; link != &forwarding->outlets;) {
        const struct outlet *outlet = LIST_ENTRY(link, struct outlet, link);
        link = link->next;
        tell(outlet, LOOP_READ);
    }
}

/* ---- the link ---- */

/* Makes the connection of a new tunnel. It refuses all requests until the front has named its
 * client. */
static struct tunnel *open_outlet(struct mux *mux) {
    struct worker *worker = LIST_ENTRY(mux, struct forward_link, mux)->forwarding->worker;
    struct transport transport = {.functions = &transport_of_outlets, .fd = -1};
    struct connection *connection = connection_new(worker, &transport, false);
    struct outlet *outlet = memory_alloc(sizeof(*outlet));
    *outlet = (struct outlet){.connection = connection, .missing_user = memory_copy_string("")};
    list_init(&outlet->link);
    connection->face = FACE_TUNNEL;
    connection->outlet = outlet;
    connection->remote.messages = mux->has_extensions ? &outlet->messages : NULL;
    connection->is_diverted = true;
    login_as(connection, connection->user);
    outlet_assume_write(connection);
    list_push_back(&worker->connections, &connection->link);
    worker->connections_count++;
    connection_watch(connection);
    return &outlet->tunnel;
}

/* Appends the waiting input and these bytes to the large argument that the connection is receiving.
 * A link is read faster than its connections, so the input would otherwise grow into a second copy.
 * Returns false unless the block has space to spare: only a read grows or completes an argument. */
static bool extend_argument(struct outlet *outlet, struct span bytes) {
    struct connection *connection = outlet->connection;
    struct block *block = connection->is_away ? NULL : connection->input.large;
    const size_t waiting = outlet->input.length - outlet->input_at;
    const size_t added = waiting + bytes.length;
    if (block == NULL || block->length + added >= block->capacity ||
        block->length + added >= connection->input.large_length) {
        return false;
    }
    (void)read_input(&connection->transport, block->bytes + block->length, waiting);
    memcpy(block->bytes + block->length + waiting, bytes.bytes, bytes.length);
    block->length += added;
    connection_count_bypass(connection, added);
    connection->home->executor.corrections.read_bytes -= (int64_t)bytes.length;
    return true;
}

/* Keeps bytes for the connection's next read. A tunnel has one flight at a time, which bounds
 * them. */
static void take(struct tunnel *tunnel, struct span bytes) {
    struct outlet *outlet = LIST_ENTRY(tunnel, struct outlet, tunnel);
    if (UNLIKELY(bytes.length >= BLOCK_BYTES_MIN) && extend_argument(outlet, bytes)) {
        return;
    }
    const size_t length = outlet->input.length + bytes.length;
    if (UNLIKELY(length >= TRANSIT_BYTES_MIN) && !outlet->connection->is_away) {
        outlet->connection->remote.arriving_bytes = length;
        transit_declare(outlet->connection, 0);
    }
    buffer_append_span(&outlet->input, bytes);
    follow_input(outlet);
}

/* The client has left, or the link has ended. Requests that have not run are dropped. */
static void ended(struct tunnel *tunnel, enum mux_frame frame) {
    (void)frame;
    connection_close(LIST_ENTRY(tunnel, struct outlet, tunnel)->connection);
}

static void has_room(struct tunnel *tunnel) {
    tell(LIST_ENTRY(tunnel, struct outlet, tunnel), LOOP_WRITE);
}

/* Whether a recall applies to the tunnel's next request. */
static bool may_recall(const struct outlet *outlet, bool includes_unread) {
    const struct connection *connection = outlet->connection;
    const enum connection_state state = connection_state(connection);
    if (state == CONNECTION_IDLE) {
        return includes_unread && outlet->input_at < outlet->input.length;
    }
    const struct request_list *list = connection->requests;
    if (state == CONNECTION_RUNNING || (connection->flags & CONNECTION_WAITED) == 0 ||
        list == NULL || list->next == list->count) {
        return false;
    }
    /* The entry node's timeout may have expired during a long command, which is no delay. */
    const struct request *request = &list->items[list->next];
    const struct command_entry *entry = request->was_behind ? NULL : request->command;
    return delay_is_for_shard(connection) ||
           node_state(connection->home->node)->busy_error != NULL ||
           (entry != NULL && (entry->command->flags & COMMAND_BLOCKING) != 0);
}

/* CLIENT UNBLOCK on the entry node, or a recall (overdue.h). The wait may have ended meanwhile. */
static void unblock(struct tunnel *tunnel, bool is_error) {
    struct connection *connection = LIST_ENTRY(tunnel, struct outlet, tunnel)->connection;
    if (connection->is_away) {
        return;
    }
    if (connection->blocked != NULL && is_error) {
        blocking_end(connection, BLOCKING_UNBLOCKED);
    } else if (connection->blocked != NULL) {
        blocking_time_out(connection);
    } else if (connection->remote.is_blocked) {
        forwarder_unblock(connection, is_error);
    } else if (connection_state(connection) == CONNECTION_REMOTE_PAUSED ||
               connection_state(connection) == CONNECTION_REMOTE_WAITING) {
        delegation_recall(connection);
    } else if (may_recall(connection->outlet, is_error)) {
        connection->outlet->is_recalled = true;
        connection->is_diverted = true;
        connection_end_suspension(connection);
        parking_wake_connection(connection, HOLDS_ALL);
    } else if (connection->requests != NULL && connection->requests->long_command != NULL) {
        long_commands_cancel(connection);
    }
}

const struct mux_functions outlet_functions = {
    .open = open_outlet,
    .take = take,
    .ended = ended,
    .has_room = has_room,
    .unblock = unblock,
};
