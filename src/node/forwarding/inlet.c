#include "node/forwarding/inlet.h"

#include "base/compare.h"
#include "base/io/clock.h"
#include "base/logger.h"
#include "base/memory.h"
#include "node/forwarding/collecting.h"
#include "node/forwarding/forwarder.h"
#include "node/forwarding/outlet.h"
#include "node/forwarding/replica_reads.h"
#include "node/worker/connection/connection_control.h"
#include "node/worker/connection/connection_output.h"
#include "node/worker/connection/quorum_gate.h"
#include "node/worker/connection/transit.h"
#include "node/worker/pubsub/returned_messages.h"
#include "node/worker/running/searching.h"
#include "node/worker/state/overload.h"

/* Room for putting flights together that a worker keeps. */
#define REQUESTS_KEPT_BYTES ((size_t)256 * 1024)

/* ---- lifecycle ---- */

struct inlet *inlet_to(struct connection *connection, struct forward_link *link) {
    struct forwarder *forwarder = connection->forwarder;
    LIST_FOR_EACH(at, &forwarder->inlets) {
        struct inlet *inlet = LIST_ENTRY(at, struct inlet, link);
        if (inlet->to == link) {
            return inlet;
        }
    }
    if (link->state == LINK_DOWN) {
        return NULL;
    }
    struct inlet *inlet = memory_alloc_zeroed(sizeof(*inlet));
    if (!mux_open(&link->mux, &inlet->tunnel)) {
        memory_free(inlet);
        return NULL;
    }
    inlet->connection = connection;
    inlet->to = link;
    inlet->number = forwarder->inlets_opened++ % UINT32_MAX + 1;
    list_push_back(&forwarder->inlets, &inlet->link);
    return inlet;
}

void inlet_publish(struct inlet *inlet) {
    struct worker *worker = inlet->connection->home;
    struct span batch = buffer_span(&inlet->messages);
    if (!worker->forwarding->is_over && batch.length != 0) {
        returned_messages_pass(worker, inlet->connection, &batch, MESSAGE_BATCH_ALL);
    }
    buffer_free(&inlet->messages);
}

void inlet_free(struct inlet *inlet) {
    inlet_publish(inlet);
    if (inlet->tunnel.mux != NULL) {
        mux_close(&inlet->tunnel, MUX_CLOSE);
        loop_wake(inlet->connection->home->loop); /* The tick may have written its links already. */
    }
    list_remove(&inlet->link);
    outbox_free(&inlet->outbox);
    if (inlet->arriving_bytes != 0) {
        inlet->connection->remote.arriving_bytes -= inlet->arriving_bytes;
    }
    reply_reader_free(&inlet->reader);
    memory_free(inlet);
}

struct inlet *inlet_find(const struct connection *connection, uint32_t number) {
    if (connection->forwarder == NULL) {
        return NULL; /* forwarder_sweep() has freed it, because its last inlet had ended. */
    }
    LIST_FOR_EACH(at, &connection->forwarder->inlets) {
        struct inlet *inlet = LIST_ENTRY(at, struct inlet, link);
        if (inlet->number == number) {
            return inlet;
        }
    }
    return NULL;
}

bool inlet_watches(const struct inlet *inlet) {
    const struct transaction *transaction = inlet->connection->transaction;
    for (uint32_t i = 0; transaction != NULL && i < transaction->tunnels_count; i++) {
        if (transaction->tunnels[i].inlet == inlet->number) {
            return true;
        }
    }
    return false;
}

bool inlet_is_idle(const struct inlet *inlet) {
    return flight_has_landed(&inlet->flight) && !inlet_watches(inlet) &&
           !remote_is_in_transaction(&inlet->connection->remote) &&
           !mirror_stands(&inlet->mirror) &&
           inlet->connection->home->steady_ms - inlet->used_ms >= INLET_IDLE_MS;
}

/* ---- sending ---- */

/* Where the flight is put together. */
static struct reply *requests_of(const struct inlet *inlet) {
    return &inlet->to->forwarding->requests;
}

struct reply *inlet_add_word(struct inlet *inlet, const char *word, uint32_t count) {
    struct reply *requests = requests_of(inlet);
    reply_array(requests, 2 + count);
    reply_bulk_string(requests, "");
    reply_bulk_string(requests, word);
    return requests;
}

/* Tells the owner who the client is, and what it has chosen: enum client_word. */
static void add_settings(struct inlet *inlet) {
    const struct connection *connection = inlet->connection;
    const struct quorum_choice quorum = quorum_gate_choice(connection);
    struct reply *word = inlet_add_word(inlet, TUNNEL_CLIENT, CLIENT_WORDS);
    reply_bulk_string(word, connection->user == &user_superuser ? TUNNEL_SUPERUSER
                                                                : connection->user->name);
    reply_bulk_string(word, connection->origin.peer[0] == '\0' ? "?" : connection->origin.peer);
    reply_bulk_string(word, connection->client.name == NULL ? "" : connection->client.name);
    reply_bulk_integer(word, connection->database);
    reply_bulk_integer(word, connection->reply.protocol);
    reply_bulk_integer(word, (connection->flags & CONNECTION_NO_TOUCH) != 0);
    reply_bulk_integer(word, (connection->flags & CONNECTION_LOCAL) != 0);
    reply_bulk_integer(word, outlet_client_uses_tls(connection));
    reply_bulk_integer(word, connection->poses_as_replica);
    reply_bulk_integer(word, quorum.members);
    reply_bulk_integer(word, quorum.readers);
    reply_bulk_integer(word, quorum.timeout_ms);
    inlet->settings_number = connection->remote.settings_number;
    inlet->has_settings = true;
}

void inlet_begin_words(struct inlet *inlet) {
    ASSERT(reply_bytes(requests_of(inlet)) == 0);
    if (UNLIKELY(!inlet->has_settings ||
                 inlet->settings_number != inlet->connection->remote.settings_number)) {
        add_settings(inlet);
    }
}

void inlet_begin(struct inlet *inlet, const struct inlet_listener *listener, unsigned mode) {
    ASSERT(flight_has_landed(&inlet->flight));
    inlet->flight = (struct flight){.requests = 0};
    inlet->listener = listener;
    inlet->is_ahead = false;
    inlet_begin_words(inlet);
    if (UNLIKELY(inlet->connection->forwarder->standing != NULL) && (mode & TUNNEL_ANY_NODE) == 0) {
        mirror_add(inlet);
    }
    if (UNLIKELY(inlet->connection->output.has_departed)) {
        const struct worker *worker = inlet->connection->home;
        mode |= overload_is_severe(worker->node, worker->now_ms) ? TUNNEL_OVERLOADED : 0;
    }
    if (UNLIKELY(inlet->needs_go || inlet->mode != mode)) {
        reply_bulk_integer(inlet_add_word(inlet, TUNNEL_GO, 1), mode);
        inlet->needs_go = false;
        inlet->mode = mode;
    }
    if (UNLIKELY(inlet->has_watches) && !inlet_watches(inlet)) {
        inlet_add_word(inlet, TUNNEL_UNWATCH, 0);
        inlet->has_watches = false;
    }
}

void inlet_add_budget(struct inlet *inlet, size_t bytes) {
    ASSERT(inlet->to->mux.has_budgets);
    reply_bulk_integer(inlet_add_word(inlet, TUNNEL_BUDGET, 1), (int64_t)bytes);
    inlet->needs_go = true;
}

/* Appends a command in the form of a request. Large arguments are not copied. */
static void add_command(struct inlet *inlet, const struct queued_command *command) {
    struct reply *requests = requests_of(inlet);
    struct search_preview preview = {};
    if (command->command != nullptr &&
        UNLIKELY((command->command->command->rules & RULE_SEARCHES) != 0)) {
        preview = searching_preview(inlet->connection->home->node, command);
    }
    reply_array(requests, command->args_count + preview.suffix_count);
    for (uint32_t i = 0; i < command->args_count; i++) {
        inlet_add_argument(requests, command, i);
    }
    for (uint32_t i = 0; i < preview.suffix_count; i++) {
        reply_bulk(requests, preview.suffix[i]);
    }
}

void inlet_add_prelude(struct inlet *inlet, const struct queued_command *command) {
    flight_add_prelude(&inlet->flight);
    add_command(inlet, command);
}

void inlet_add_request(struct inlet *inlet, const struct queued_command *command, bool may_write) {
    flight_add(&inlet->flight, may_write);
    add_command(inlet, command);
}

struct reply *inlet_begin_request(struct inlet *inlet, uint32_t count, bool may_write) {
    flight_add(&inlet->flight, may_write);
    reply_array(requests_of(inlet), count);
    return requests_of(inlet);
}

void inlet_send(struct inlet *inlet) {
    const bool is_timed = inlet->to->figures.flights++ % INLET_TIMED_FLIGHTS == 0;
    inlet->result = (struct window_result){.sent = inlet->flight.requests};
    inlet->sent_us = is_timed ? clock_monotonic_us() : 0;
    inlet->sent_ms = inlet->connection->home->now_ms;
    const size_t bytes = reply_bytes(requests_of(inlet));
    if (UNLIKELY(bytes >= TRANSIT_BYTES_MIN)) {
        transit_declare(inlet->connection, bytes);
    }
    inlet_send_words(inlet);
}

void inlet_send_words(struct inlet *inlet) {
    struct reply *requests = requests_of(inlet);
    outbox_send(&inlet->outbox, &inlet->tunnel, requests);
    reply_clear(requests);
    if (UNLIKELY(requests->buffer.capacity > REQUESTS_KEPT_BYTES)) {
        reply_free(requests);
    }
}

static void has_room(struct tunnel *tunnel) {
    struct inlet *inlet = LIST_ENTRY(tunnel, struct inlet, tunnel);
    outbox_go_on(&inlet->outbox, tunnel);
}

/* ---- receiving ---- */

/* Takes the owner's word that the next request has blocked. `words` is what follows its name in the
 * text of the push. */
static bool take_wait(struct inlet *inlet, const struct reply *push, struct span words) {
    const char *end = words.bytes + words.length;
    const char *number_end = memchr(words.bytes, '\r', words.length);
    const char *header_end =
        number_end == NULL ? NULL : memchr(number_end + 1, '\r', (size_t)(end - number_end) - 1);
    int64_t timeout_ms = 0;
    if (header_end == NULL || end - header_end < 4 || words.bytes[0] != ':' ||
        inlet->flight.requests == 0 ||
        !number_parse(span_of(words.bytes + 1, (size_t)(number_end - words.bytes) - 1),
                      &timeout_ms)) {
        return false;
    }
    const struct span note = push->blocks_count != 0
                                 ? block_span(push->blocks[0].block)
                                 : span_of(header_end + 2, (size_t)(end - header_end) - 4);
    inlet->sent_us = 0;
    inlet->sent_ms = 0;
    if (inlet->listener->waits != NULL) {
        inlet->listener->waits(inlet, timeout_ms, note);
    }
    return true;
}

/* Takes a push of the owner. False: it makes no sense. */
static bool take_push(struct inlet *inlet, const struct reply *push) {
    const struct span text = buffer_span(&push->buffer);
    const struct span waits = span_of_string(TUNNEL_WAITS);
    if (span_starts_with(text, waits)) {
        return take_wait(inlet, push,
                         span_of(text.bytes + waits.length, text.length - waits.length));
    }
    return mirror_take_push(inlet, push);
}

/* Reports the duration of a flight. Windows keep flights short under overload, while the requests
 * wait in the client's input. Only the sum over consecutive full windows shows that backlog. */
static void note_delay(struct inlet *inlet) {
    const struct worker *worker = inlet->connection->home;
    const int64_t delay_ms = worker->now_ms > inlet->sent_ms ? worker->now_ms - inlet->sent_ms : 0;
    const int64_t backlog_ms = inlet->backlog_ms + delay_ms;
    overload_note_delay(worker, delay_ms);
    overload_note_backlog(worker, backlog_ms);
    inlet->backlog_ms = inlet->connection->forwarder->is_window_full ? backlog_ms : 0;
}

/* Ends a flight whose last reply has come. */
static void land(struct inlet *inlet) {
    struct forward_link_figures *figures = &inlet->to->figures;
    const struct worker *worker = inlet->connection->home;
    if (LIKELY(inlet->sent_ms != 0)) {
        note_delay(inlet);
    }
    inlet->used_ms = worker->steady_ms;
    inlet->needs_go |= inlet->flight.refusal != FLIGHT_NOT_REFUSED;
    if (UNLIKELY(inlet->sent_us != 0)) {
        figures->timed++;
        figures->timed_us += (uint64_t)(clock_monotonic_us() - inlet->sent_us);
    }
    if (UNLIKELY(inlet->mirror.tracks)) {
        mirror_land(inlet);
    }
    inlet->listener->landed(inlet, inlet->flight.refusal);
}

/* Takes a whole reply or push. False: the owner has sent what nobody has asked for. */
static bool take_whole(struct inlet *inlet, const struct reply *reply) {
    const char *text = reply->buffer.bytes;
    if (UNLIKELY(text[0] == '>')) {
        return take_push(inlet, reply);
    }
    if (UNLIKELY(flight_has_landed(&inlet->flight))) {
        return false;
    }
    enum flight_refusal refusal =
        text[0] == FLIGHT_REFUSAL_TYPE ? (enum flight_refusal)text[1] : FLIGHT_NOT_REFUSED;
    if (inlet_reads_replica(inlet)) {
        refusal = replica_reads_take_reply(inlet, reply, refusal);
    }
    if (flight_is_writing(&inlet->flight) && refusal == FLIGHT_NOT_REFUSED) {
        written_shards_note(inlet);
    }
    const enum flight_reply kind = flight_take(&inlet->flight, refusal);
    if (LIKELY(kind == FLIGHT_ANSWERS)) {
        inlet->to->figures.requests++;
        inlet->result.answered++;
        inlet->result.reply_bytes += reply_bytes(reply);
    }
    if (LIKELY(kind != FLIGHT_IS_REFUSED)) {
        struct remote_client *remote = &inlet->connection->remote;
        remote->operation_bytes += remote->operation == NULL ? 0 : reply_bytes(reply);
        inlet->listener->reply(inlet, reply, kind == FLIGHT_ANSWERS_PRELUDE);
    }
    if (flight_has_landed(&inlet->flight)) {
        land(inlet);
    }
    return true;
}

/* Tells the listener of a flight that is lost, and frees the inlet. */
static void ended(struct tunnel *tunnel, enum mux_frame frame) {
    struct inlet *inlet = LIST_ENTRY(tunnel, struct inlet, tunnel);
    if (!flight_has_landed(&inlet->flight) && !inlet->to->forwarding->is_over) {
        const bool is_harmless = flight_lose(&inlet->flight) || !inlet->to->was_up;
        if (inlet_reads_replica(inlet)) {
            replica_reads_take_loss(inlet);
            frame = MUX_BREAK; /* Only a primary may disconnect the client. */
        }
        inlet->listener->lost(inlet, frame == MUX_CLOSE ? INLET_IS_CLOSED
                                     : is_harmless      ? INLET_MAY_RETRY
                                                        : INLET_IS_UNKNOWN);
    }
    if (mirror_stands(&inlet->mirror) && !inlet->to->forwarding->is_over) {
        mirror_end(inlet, frame);
    }
    inlet_free(inlet);
}

/* Whether a long flight has brought replies that are small on average. */
static bool has_many_small_replies(const struct inlet *inlet) {
    const struct window_result *result = &inlet->result;
    return result->answered > WINDOW_REQUESTS_MIN &&
           result->reply_bytes + reply_reader_bytes(&inlet->reader) <
               result->answered * (BACKPRESSURE_REPLY_BYTES_MIN / WINDOW_REQUESTS_MIN);
}

/* Accounts for `length` bytes that have arrived for a flight, and applies backpressure. */
static void account(struct inlet *inlet, size_t length) {
    struct connection *connection = inlet->connection;
    struct remote_client *remote = &connection->remote;
    const size_t flight_bytes = LARGER(length + inlet->arriving_bytes, inlet->result.reply_bytes);
    const bool is_large = flight_bytes + remote->operation_bytes >= BACKPRESSURE_REPLY_BYTES_MIN;
    connection->forwarder->backpressure.has_large_replies =
        is_large && !has_many_small_replies(inlet);
    if (LIKELY(!is_large && inlet->reader.collected == NULL && inlet->arriving_bytes == 0 &&
               !inlet->tunnel.is_paused &&
               connection_output_bytes(connection) < TRANSIT_BYTES_MIN)) {
        return;
    }
    remote->arriving_bytes -= inlet->arriving_bytes;
    inlet->arriving_bytes =
        flight_has_landed(&inlet->flight) ? 0 : reply_reader_bytes(&inlet->reader);
    remote->arriving_bytes += inlet->arriving_bytes;
    transit_declare(connection, 0);
    backpressure_update(connection);
}

/* Takes the owner's bytes, reply by reply. A reply that is being collected counts for the client's
 * output limit. */
static void take(struct tunnel *tunnel, struct span bytes) {
    struct inlet *inlet = LIST_ENTRY(tunnel, struct inlet, tunnel);
    struct connection *connection = inlet->connection;
    const size_t flight_bytes = flight_has_landed(&inlet->flight) ? 0 : bytes.length;
    inlet->quiet_since_ms = 0;
    worker_set_undeclared_transit(connection->home, true);
    while (bytes.length > 0 && !connection->closes) {
        struct reply reply;
        const enum reply_reader_status status = reply_reader_take(&inlet->reader, &bytes, &reply);
        if (status == REPLY_READER_BROKEN ||
            (status == REPLY_READER_WHOLE && !take_whole(inlet, &reply))) {
            log_warning("Closing client id=%llu addr=%s: a forwarded reply is corrupt or does not "
                        "fit in memory",
                        (unsigned long long)connection->id, connection->origin.peer);
            connection_close(connection);
        }
    }
    reply_reader_trim(&inlet->reader);
    if (UNLIKELY(inlet->reader.collected != NULL) && !flight_has_landed(&inlet->flight) &&
        !connection->closes && inlet->listener->relays != NULL) {
        inlet->reader.may_seal = inlet->listener->relays(inlet);
    }
    if (LIKELY(flight_bytes != 0 && !connection->is_away)) {
        account(inlet, flight_bytes);
    }
    worker_set_undeclared_transit(connection->home, false);
    if (UNLIKELY(inlet->messages.length != 0) && !remote_is_in_transaction(&connection->remote)) {
        inlet_publish(inlet);
    }
    if (LIKELY(inlet->reader.collected == NULL) || connection->is_away) {
        return;
    }
    if (connection->reply.bytes_max != 0 &&
        reply_reader_bytes(&inlet->reader) > connection->reply.bytes_max) {
        connection_close_over_output(connection);
    } else if (!connection->closes && !flight_has_landed(&inlet->flight)) {
        collecting_review(connection); /* This may free the inlet. */
    }
}

/* Keeps returned messages until the reply that follows them, so that a client that subscribes to
 * its own channel gets the reply first. The messages of a client that has left do not wait. */
static void take_messages(struct mux *mux, struct tunnel *tunnel, struct span batch) {
    if (tunnel != NULL) {
        buffer_append_span(&LIST_ENTRY(tunnel, struct inlet, tunnel)->messages, batch);
    } else {
        returned_messages_publish(LIST_ENTRY(mux, struct forward_link, mux)->forwarding->worker,
                                  &batch, MESSAGE_BATCH_ALL);
    }
}

const struct mux_functions inlet_functions = {
    .take = take, .ended = ended, .has_room = has_room, .take_messages = take_messages};
