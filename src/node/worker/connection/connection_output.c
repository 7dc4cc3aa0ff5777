#include "node/worker/connection/connection_output.h"

#include "base/logger.h"
#include "base/memory.h"
#include "node/worker/connection/client_eviction.h"
#include "node/worker/connection/client_info.h"
#include "node/worker/connection/connection_control.h"
#include "node/worker/connection/large_replies.h"
#include "node/worker/connection/overflow.h"
#include "node/worker/connection/quorum_gate.h"
#include "node/worker/connection/shared_pushes.h"
#include "node/worker/connection/transit.h"
#include "node/worker/connection/work_budget.h"
#include "node/worker/state/connection_state.h"
#include "node/worker/state/overload.h"
#include "node/worker/state/subscriptions.h"
#include "node/worker/state/worker.h"

#include <sys/uio.h>

/* ---- writing ---- */

void connection_mark_output(struct connection *connection) {
    if (!list_is_linked(&connection->write_link) && !connection->closes) {
        list_push_back(&connection->home->writable, &connection->write_link);
    }
}

/* A reply that was put aside. */
struct output_piece {
    struct list link;
    struct reply reply;
};

static struct output_piece *first_piece(const struct connection *connection) {
    return LIST_ENTRY(connection->output.pieces.next, struct output_piece, link);
}

/* What is sent next. */
static const struct reply *first_output(const struct connection *connection) {
    return LIKELY(list_is_empty(&connection->output.pieces)) ? &connection->reply
                                                             : &first_piece(connection)->reply;
}

/* What is sent next begins anew. */
static void forget_sent(struct connection *connection) {
    connection->output.sent_bytes = 0;
    connection->output.sent_text = 0;
    connection->output.sent_blocks = 0;
    connection->output.sent_of_block = 0;
}

static void drop_first_piece(struct connection *connection) {
    struct output_piece *piece = first_piece(connection);
    list_remove(&piece->link);
    connection->output.pieces_count--;
    connection->output.pieces_bytes -= reply_bytes(&piece->reply);
    reply_free(&piece->reply);
    memory_free(piece);
    forget_sent(connection);
}

size_t connection_pieces_memory(const struct connection *connection) {
    size_t bytes = 0;
    LIST_FOR_EACH(link, &connection->output.pieces) {
        bytes += reply_memory_bytes(&LIST_ENTRY(link, struct output_piece, link)->reply);
    }
    return bytes;
}

void connection_pieces_free(struct connection *connection) {
    while (!list_is_empty(&connection->output.pieces)) {
        drop_first_piece(connection);
    }
}

/* Not all has been written: a large reply becomes a piece, and an empty one takes its place. */
static void put_aside(struct connection *connection) {
    struct reply *reply = &connection->reply;
    if (reply_bytes(reply) < OUTPUT_PIECE_BYTES_MIN) {
        return;
    }
    struct output_piece *piece = memory_alloc(sizeof(*piece));
    list_init(&piece->link);
    piece->reply = *reply;
    buffer_shrink(&piece->reply.buffer);
    reply_init(reply, piece->reply.protocol);
    reply->bytes_max = piece->reply.bytes_max;
    reply->memory_max = piece->reply.memory_max;
    list_push_back(&connection->output.pieces, &piece->link);
    connection->output.pieces_count++;
    overflow_note_large_buffer(connection->home);
    connection->output.pieces_bytes += reply_bytes(&piece->reply);
    if (connection->quorum != NULL) {
        quorum_gate_emptied(connection);
    }
}

/* Returns the size limit of one write of large values. TLS and tunnels split their output anyway,
 * so they would gain nothing from bulk mode. */
static size_t write_bytes_max(const struct connection *connection) {
    const bool is_bulk = worker_is_in_bulk_mode(connection->home) &&
                         connection->face != FACE_TUNNEL &&
                         !transport_is_tls(&connection->transport);
    return is_bulk ? CONNECTION_BULK_WRITE_BYTES_MAX : CONNECTION_WRITE_BYTES_MAX;
}

/* Fills PARTS with the output for the next write, and returns their count. */
static size_t output_parts(const struct connection *connection, struct iovec *parts) {
    const struct reply *reply = first_output(connection);
    size_t count = 0;
    size_t budget = write_bytes_max(connection);
    size_t at = connection->output.sent_text;
    uint32_t block_index = connection->output.sent_blocks;
    size_t of_block = connection->output.sent_of_block;
    while (count < CONNECTION_WRITE_PARTS_MAX && budget > 0) {
        const struct reply_block *next =
            block_index < reply->blocks_count ? &reply->blocks[block_index] : NULL;
        size_t text_end = next == NULL ? reply->buffer.length : next->at;
        char *bytes = NULL;
        size_t length = 0;
        if (at < text_end) {
            bytes = reply->buffer.bytes + at;
            length = text_end - at < budget ? text_end - at : budget;
            at += length;
        } else if (next != NULL) {
            bytes = next->block->bytes + next->offset + of_block;
            length = next->length - of_block;
            if (length > budget) {
                length = budget;
            }
            of_block += length;
            if (of_block == next->length) {
                of_block = 0;
                block_index++;
            }
            if (length == 0) {
                continue;
            }
        } else {
            break;
        }
        parts[count++] = (struct iovec){.iov_base = bytes, .iov_len = length};
        budget -= length;
    }
    return count;
}

/* Notes that so many bytes went out. */
static void output_sent(struct connection *connection, size_t sent) {
    const struct reply *reply = first_output(connection);
    connection->output.sent_bytes += sent;
    while (sent > 0) {
        const struct reply_block *next = connection->output.sent_blocks < reply->blocks_count
                                             ? &reply->blocks[connection->output.sent_blocks]
                                             : NULL;
        size_t text_end = next == NULL ? reply->buffer.length : next->at;
        size_t step = 0;
        if (connection->output.sent_text < text_end) {
            size_t left = text_end - connection->output.sent_text;
            step = left < sent ? left : sent;
            connection->output.sent_text += step;
        } else {
            ASSERT(next != NULL);
            size_t left = next->length - connection->output.sent_of_block;
            step = left < sent ? left : sent;
            connection->output.sent_of_block += step;
            if (connection->output.sent_of_block == next->length) {
                connection->output.sent_of_block = 0;
                connection->output.sent_blocks++;
            }
        }
        sent -= step;
    }
    if (reply != &connection->reply && connection->output.sent_bytes == reply_bytes(reply)) {
        drop_first_piece(connection);
    }
}

static void give_away(struct connection *connection) {
    struct detachment *detachment = connection->detachment;
    connection->detachment = NULL;
    detachment->take(detachment, &connection->transport);
}

/* Tells the work budget of a write. A piece keeps all its memory until it has been sent. */
static void update_budget(struct connection *connection, size_t sent_bytes) {
    if (UNLIKELY(connection->replies.unsent_bytes != 0)) {
        work_budget_note_write(connection, sent_bytes,
                               connection->output.pieces_bytes + reply_bytes(&connection->reply) +
                                   quorum_gate_bytes(connection));
    }
}

static void output_finished(struct connection *connection) {
    connection_pieces_free(connection);
    reply_clear(&connection->reply);
    if (UNLIKELY(connection->replies.unsent_bytes != 0)) {
        buffer_free(&connection->reply.buffer); /* A spare buffer counts toward maxmemory. */
    }
    forget_sent(connection);
    update_budget(connection, 0);
    connection->output.passed_bytes = 0;
    if (UNLIKELY(connection->quorum != NULL)) {
        quorum_gate_emptied(connection);
        if (!quorum_gate_is_empty(connection)) {
            return;
        }
    }
    connection->output.soft_limit_since_ms = 0;
    if ((connection->flags & CONNECTION_CLOSE_AFTER_REPLY) != 0) {
        if (connection->detachment != NULL && !connection->closes) {
            give_away(connection);
        }
        connection_close(connection);
    }
}

/* Handles a failed write. If the client has disconnected, its received requests still run, except
 * for reads. The output is discarded, and the end of the input closes the connection. */
static void fail_output(struct connection *connection) {
    if (connection->face == FACE_TUNNEL || connection->detachment != NULL ||
        !transport_peer_has_left(&connection->transport)) {
        connection_close(connection);
    } else {
        if (!connection->output.has_departed) {
            overload_note_departure(connection->home);
        }
        connection->output.has_departed = true;
        output_finished(connection);
    }
}

/* Writes once of what is to be sent next. wanted: how much it would have been. */
static struct network_result write_next(struct connection *connection, size_t *wanted) {
    const struct reply *reply = first_output(connection);
    if (LIKELY(reply->blocks_count == 0)) {
        size_t left = reply->buffer.length - connection->output.sent_text;
        *wanted = left < CONNECTION_WRITE_BYTES_MAX ? left : CONNECTION_WRITE_BYTES_MAX;
        return transport_write(&connection->transport,
                               reply->buffer.bytes + connection->output.sent_text, *wanted);
    }
    struct iovec parts[CONNECTION_WRITE_PARTS_MAX];
    size_t count = output_parts(connection, parts);
    *wanted = 0;
    for (size_t i = 0; i < count; i++) {
        *wanted += parts[i].iov_len;
    }
    struct network_result result = transport_write_parts(&connection->transport, parts, count);
    connection->home->work.written_block_bytes += result.bytes;
    return result;
}

/* Whether the client is a subscriber that some entry node would not count yet:
 * node/forwarding/link_vacancy.h. */
static bool is_uncounted(const struct connection *connection) {
    return UNLIKELY(connection->subscriptions != NULL) &&
           atomic_load(&connection->home->node->counters.vacancy_promises) != 0 &&
           connection->face != FACE_TUNNEL && connection->face != FACE_SENTINEL &&
           pubsub_subscriptions(connection) != 0;
}

void connection_write(struct connection *connection) {
    ASSERT_IN_TESTS(worker_may_touch(connection->home));
    ASSERT_IN_TESTS(connection->home->locks.taken == 0 || node_is_stopped(connection->home->node));
    /* An answer that is still being gathered from worker to worker must stay whole. */
    if (connection->is_away || connection->gather.store_count != 0) {
        return;
    }
    if (UNLIKELY(connection->reply.is_cut)) {
        connection_close_over_output(connection);
        return;
    }
    if (!connection->watch.is_writable || UNLIKELY(connection->remote.holds_output) ||
        is_uncounted(connection)) {
        put_aside(connection);
        return;
    }
    size_t left = connection_output_bytes(connection);
    if (left == 0) {
        output_finished(connection);
        return;
    }
    size_t wanted = 0;
    struct network_result result = write_next(connection, &wanted);
    connection->home->traffic.writes++;
    connection->home->work.writes++;
    if (result.status != NETWORK_MOVED && result.status != NETWORK_WOULD_BLOCK) {
        fail_output(connection);
        return;
    }
    if (result.bytes > 0) {
        connection->last_active_ms = connection->home->steady_ms;
    }
    connection->output.written_bytes += result.bytes;
    connection->home->work.written_bytes += result.bytes;
    schedule_charge_bytes(&connection->account, result.bytes,
                          transport_is_tls(&connection->transport));
    const size_t sent = connection->output.sent_bytes + result.bytes;
    if (UNLIKELY(sent >= OVERFLOW_CLIENT_BYTES_MIN) &&
        sent == reply_bytes(first_output(connection))) {
        large_replies_end_wait(connection); /* The buffer is freed only as a whole. */
    }
    if (LIKELY(result.bytes == left)) {
        output_finished(connection);
        return;
    }
    output_sent(connection, result.bytes);
    connection_pass_output(connection);
    put_aside(connection);
    update_budget(connection, result.bytes);
    if (result.bytes == wanted) {
        connection_mark_output(connection); /* The budget is used up: the next tick goes on. */
    } else {
        connection_await_space(connection);
    }
}

/* ---- pushes and travel ---- */

/* Whether the client's request has run in part, and its reply waits for the other parts. For a
 * client that tracks, that includes a request over shards: one shard's invalidation must not
 * overtake the reply that has that shard's old value. */
static bool awaits_parts(const struct connection *connection) {
    return connection->gather.store_count != 0 || connection->long_read != NULL ||
           connection_has_exec_answers(connection) ||
           (connection->tracker != NULL && remote_is_in_transaction(&connection->remote));
}

/* A command of its own is under way: what is in the reply may be a part of its answer. */
static bool is_busy(const struct connection *connection) {
    return connection->is_away || connection->is_gated || connection->home->running == connection ||
           awaits_parts(connection);
}

void connection_set_protocol(struct connection *connection, int protocol) {
    connection->reply.protocol = protocol;
    connection->deferred.protocol = protocol;
}

struct reply *connection_push_reply(struct connection *connection) {
    return is_busy(connection) ? &connection->deferred : &connection->reply;
}

/* Nothing takes the pushes off while it is busy, and that may be long. */
static void check_deferred_limit(struct connection *connection) {
    const struct client_output_limit *limit =
        &connection->home->node->options->client_output_buffer_limit[connection_class(connection)];
    if (limit->hard_bytes != 0 && reply_bytes(&connection->deferred) >= (size_t)limit->hard_bytes) {
        connection_close_over_output(connection);
    }
}

void connection_pushed(struct connection *connection) {
    if (is_busy(connection)) {
        if (connection->is_away) {
            atomic_store(&connection->has_missed_push, true);
        } else {
            connection->flags |= CONNECTION_PUSHED;
        }
        if (reply_bytes(&connection->deferred) >= CONNECTION_OUTPUT_CHECK_BYTES) {
            check_deferred_limit(connection);
        }
        return;
    }
    connection->flags |= CONNECTION_FOLLOWS;
    if (UNLIKELY((connection->flags & CONNECTION_QUORUM) != 0)) {
        quorum_gate_mark(connection->home, connection, true);
    }
    connection_mark_output(connection);
    if (connection_output_bytes(connection) >= CONNECTION_OUTPUT_CHECK_BYTES) {
        connection_check_output_limit(connection);
    }
}

void connection_take_deferred(struct connection *connection) {
    if (UNLIKELY(awaits_parts(connection))) {
        connection->flags |= CONNECTION_PUSHED; /* They follow the command's last part. */
        return;
    }
    connection->flags &= ~(unsigned)CONNECTION_PUSHED;
    if (reply_bytes(&connection->deferred) > 0) {
        bool is_marked = (connection->flags & CONNECTION_QUORUM) != 0;
        if (UNLIKELY(is_marked)) {
            quorum_gate_mark(connection->home, connection, false); /* What they come behind. */
        }
        connection->flags |= CONNECTION_FOLLOWS;
        reply_append(&connection->reply, &connection->deferred);
        reply_free(&connection->deferred);
        shared_pushes_end_run(connection);
        if (UNLIKELY(is_marked)) {
            quorum_gate_mark(connection->home, connection, true);
        }
        connection_mark_output(connection);
    }
}

void connection_leave(struct connection *connection) {
    ASSERT_IN_TESTS(worker_may_touch(connection->home));
    ASSERT_IN_TESTS(!connection->is_away);
    connection->account.was_heavy =
        schedule_classify(&connection->home->schedule, &connection->account, 0);
    connection->output.away_bytes =
        connection_output_bytes(connection) < CONNECTION_OUTPUT_CHECK_BYTES
            ? 0
            : connection_memory_bytes(connection);
    connection->is_away = true;
    connection->output.away_class = connection_class(connection);
}

void connection_arrived(struct connection *connection) {
    ASSERT_IN_TESTS(worker_may_touch(connection->home));
    ASSERT_IN_TESTS(connection->is_away);
    connection->is_away = false;
    client_eviction_note_arrival(connection);
    atomic_store_explicit(&connection->has_missed_push, false, memory_order_relaxed);
    connection_take_deferred(connection);
    connection_mark_output(connection);
}

/* ---- limits ---- */

enum client_class connection_class(const struct connection *connection) {
    return pubsub_subscriptions(connection) > 0 ? CLIENT_CLASS_PUBSUB : CLIENT_CLASS_NORMAL;
}

/* The connection's output limit. A resolver of transactions and its tunnels have none: a list of
 * records above the limit would keep their slots pinned for ever. */
static const struct client_output_limit *limit_of(const struct connection *connection) {
    static const struct client_output_limit none = {.hard_bytes = 0};
    const struct node *node = connection->home->node;
    return connection->face == FACE_TUNNEL && (connection->flags & CONNECTION_NO_EVICT) != 0
               ? &none
               : &node->options->client_output_buffer_limit[connection_class(connection)];
}

/* The reply may begin with bytes that were sent, but of no more than OUTPUT_PIECE_BYTES_MIN: see
 * put_aside(). So what is cut is always over the limit. */
void connection_limit_reply(struct connection *connection) {
    int64_t most = limit_of(connection)->hard_bytes;
    connection->reply.bytes_max = most == 0 ? 0 : (size_t)most + OUTPUT_PIECE_BYTES_MIN;
    connection->reply.memory_max = (connection->flags & CONNECTION_NO_EVICT) != 0
                                       ? 0
                                       : client_memory_limit(connection->home->node);
}

/* Whether a client that has not logged in has too much output. Such a client gets only errors, or
 * the answers of the Sentinel port. */
static bool is_stranger_with_much(const struct connection *connection) {
    const size_t bytes_max = connection->face == FACE_SENTINEL ? SENTINEL_OUTPUT_BYTES_MAX
                                                               : CONNECTION_OUTPUT_CHECK_BYTES;
    return login_is_missing(connection) && connection_output_bytes(connection) >= bytes_max;
}

void connection_check_output_limit(struct connection *connection) {
    int64_t now_ms = connection->home->steady_ms;
    const struct client_output_limit *limit = limit_of(connection);
    size_t bytes = connection_output_bytes(connection) + quorum_gate_bytes(connection);
    bool is_over = connection->reply.is_cut ||
                   (limit->hard_bytes != 0 && bytes >= (size_t)limit->hard_bytes) ||
                   is_stranger_with_much(connection);
    if (limit->soft_bytes == 0 || bytes < (size_t)limit->soft_bytes) {
        connection->output.soft_limit_since_ms = 0;
    } else if (connection->output.soft_limit_since_ms == 0) {
        connection->output.soft_limit_since_ms = now_ms;
    } else if (now_ms - connection->output.soft_limit_since_ms > limit->soft_seconds * 1000) {
        is_over = true;
    }
    if (is_over && connection->reply.memory_max != 0 &&
        reply_own_bytes(&connection->reply) > connection->reply.memory_max) {
        client_evict(connection);
    } else if (is_over) {
        connection_close_over_output(connection);
    }
}

void connection_end_over_limit(const struct worker *worker, struct connection *connection) {
    enum client_class class = connection->home == worker && !connection->is_away
                                  ? connection_class(connection)
                                  : connection->output.away_class;
    int64_t most = worker->node->options->client_output_buffer_limit[class].hard_bytes;
    if (connection->face == FACE_TUNNEL ||
        (connection_output_bytes(connection) >= TRANSIT_BYTES_MIN &&
         transit_covers_replies(connection))) {
        transit_declare_any(connection, 0);
    }
    /* The replies of a transaction or pipeline add up, even if each has only one element. */
    const struct request_list *list = connection->requests;
    const bool has_more = list != NULL && list->next < list->count;
    if ((has_more ? reply_is_full(&connection->reply) : connection->reply.is_cut) ||
        (most != 0 && connection_output_bytes(connection) >= (size_t)most)) {
        connection->flags |= CONNECTION_CLOSE_AFTER_REPLY;
    }
}

void connection_close_over_output(struct connection *connection) {
    static const char reason[] =
        " scheduled to be closed ASAP for overcoming of output buffer limits.";
    if (connection->closes) {
        return;
    }
    if (connection->is_away) {
        /* The rest of it is another worker's for now. */
        log_warning("Client id=%llu addr=%s%s", (unsigned long long)connection->id,
                    connection->origin.peer, reason);
    } else {
        client_info_log(LOG_WARNING, "Client ", connection, reason);
    }
    atomic_fetch_add(&connection->home->node->counters.clients_over_output, 1);
    connection_close(connection);
}

void connection_drop_output(struct connection *connection) {
    ASSERT(connection->closes);
    reply_free(&connection->deferred);
    if (is_busy(connection) || connection_state(connection) != CONNECTION_IDLE ||
        connection->quorum != NULL || connection->face == FACE_TUNNEL) {
        return;
    }
    connection_pieces_free(connection);
    reply_free(&connection->reply);
    forget_sent(connection);
    connection->output.passed_bytes = 0;
}
