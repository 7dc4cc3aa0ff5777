#include "node/forwarding/mirror.h"

#include "node/forwarding/inlet.h"
#include "node/forwarding/standing.h"
#include "node/worker/connection/connection_control.h"
#include "node/worker/connection/connection_output.h"
#include "node/worker/connection/quorum_gate.h"
#include "node/worker/pubsub/monitor.h"
#include "node/worker/state/trackers.h"
#include "node/worker/tracking/invalidation.h"

/* ---- telling ---- */

/* Whether the inlet leads to the front itself. The client hears of this node without a tunnel. */
static bool is_to_front(const struct inlet *inlet) {
    return inlet->to->twin != NULL;
}

/* Adds the word with the client's tracking options and MONITOR: enum stand_word.
 *
 * At the front itself, BCAST becomes the default mode. The client's own BCAST covers this node, but
 * its invalidation could overtake a reply that is still in the tunnel. */
static void add_options(struct inlet *inlet, const struct tracker *tracker, bool monitors) {
    const bool is_own = is_to_front(inlet);
    const unsigned modes = tracker == NULL ? 0 : tracker->modes;
    const size_t prefixes_count = tracker == NULL || is_own ? 0 : tracker->prefixes_count;
    struct reply *word =
        inlet_add_word(inlet, TUNNEL_STAND, STAND_WORDS + (uint32_t)prefixes_count);
    reply_bulk_integer(word, monitors);
    reply_bulk_integer(word, tracker != NULL);
    reply_bulk_integer(word, is_own ? modes & ~(unsigned)TRACKER_BCAST : modes);
    reply_bulk_integer(word, is_own ? (int64_t)inlet->connection->id : 0);
    for (size_t i = 0; i < prefixes_count; i++) {
        reply_bulk(word, tracker->prefixes[i]);
    }
}

/* Adds the word that begins or ends a subscription. */
static void add_topic(struct inlet *inlet, const char *name_of_word, enum pubsub_kind kind,
                      struct span name) {
    struct reply *word = inlet_add_word(inlet, name_of_word, 2);
    reply_bulk_integer(word, kind == PUBSUB_PATTERN);
    reply_bulk(word, name);
}

/* For pubsub_any(): adds a subscription that may match events, and goes on. */
static bool add_topic_visit(const void *inlet, enum pubsub_kind kind, struct span name) {
    if (pubsub_may_match_events(kind, name)) {
        add_topic((struct inlet *)(uintptr_t)inlet, TUNNEL_LISTEN, kind, name);
    }
    return false;
}

/* Adds all wishes of the client, unless the owner has them. */
static void add_wishes(struct inlet *inlet) {
    const struct connection *connection = inlet->connection;
    const struct standing *standing = standing_of(connection);
    const struct tracker *tracker = tracker_if_on(connection);
    struct mirror *mirror = &inlet->mirror;
    if (mirror->is_current || standing == NULL) {
        return;
    }
    const bool monitors = list_is_linked(&connection->monitor_link) && !is_to_front(inlet);
    if (tracker != NULL || monitors || mirror->tracks || mirror->monitors) {
        add_options(inlet, tracker, monitors);
    }
    mirror->is_current = true;
    mirror->tracks = tracker != NULL;
    mirror->guards_cache &= mirror->tracks;
    mirror->monitors = monitors;
    mirror->listens = standing->topics_count > 0 && !is_to_front(inlet);
    if (mirror->listens) {
        pubsub_any(connection, add_topic_visit, inlet);
    }
}

void mirror_add(struct inlet *inlet) {
    add_wishes(inlet);
    inlet->mirror.guards_cache |= inlet->mirror.tracks;
}

void mirror_update(struct inlet *inlet, bool confirms) {
    if (inlet->mirror.is_current && !confirms) {
        return;
    }
    inlet_begin_words(inlet);
    add_wishes(inlet);
    if (confirms) {
        inlet_add_word(inlet, TUNNEL_CONFIRM, 0);
        inlet->mirror.unconfirmed++;
    }
    inlet_send_words(inlet);
}

void mirror_follow_topic(struct inlet *inlet, enum pubsub_kind kind, struct span name,
                         bool is_added) {
    if (!inlet->mirror.listens) {
        inlet->mirror.is_current &= !is_added || is_to_front(inlet);
        return;
    }
    add_topic(inlet, is_added ? TUNNEL_LISTEN : TUNNEL_UNLISTEN, kind, name);
    inlet_send_words(inlet);
    inlet->mirror.listens = standing_of(inlet->connection)->topics_count > 0;
}

/* ---- pushes ---- */

/* If the text begins with the head, takes the head off and returns true. */
static bool take_head(struct span *text, const char *head) {
    const struct span wanted = span_of_string(head);
    if (!span_starts_with(*text, wanted)) {
        return false;
    }
    *text = span_of(text->bytes + wanted.length, text->length - wanted.length);
    return true;
}

/* As connection_pushed(), for a push that has passed the owner's gates. That push does not wait for
 * the front's own log or quorum, unless it has been deferred. */
static void relayed(struct connection *connection) {
    if (connection_push_reply(connection) != &connection->reply) {
        connection_pushed(connection);
        return;
    }
    if (UNLIKELY((connection->flags & CONNECTION_QUORUM) != 0)) {
        quorum_gate_mark(connection->home, connection, true);
    }
    connection_mark_output(connection);
    if (connection_output_bytes(connection) >= CONNECTION_OUTPUT_CHECK_BYTES) {
        connection_check_output_limit(connection);
    }
}

/* Gives the client a message of a channel or pattern, if the client is still subscribed. `rest` is
 * the part of the push that begins with the subscription's name. */
static bool take_event(struct connection *connection, enum pubsub_kind kind, struct span push,
                       struct span rest) {
    struct span line;
    uint64_t length = 0;
    if (!take_head(&rest, "$") || !span_take_until(&rest, '\r', &line) ||
        !number_parse_unsigned(line, &length) || !take_head(&rest, "\n") || length > rest.length) {
        return false;
    }
    if (connection_takes_pushes(connection) &&
        pubsub_is_subscribed(connection, kind, span_of(rest.bytes, length))) {
        struct reply *reply = connection_push_reply(connection);
        buffer_append_byte(&reply->buffer, reply->protocol == 3 ? '>' : '*');
        buffer_append(&reply->buffer, push.bytes + 1, push.length - 1);
        relayed(connection);
    }
    return true;
}

/* Gives the client a line of MONITOR, if the client is still a monitor. */
static void take_line(struct connection *connection, struct span line) {
    if (list_is_linked(&connection->monitor_link) && !connection->client.is_mute &&
        connection_takes_pushes(connection)) {
        buffer_append_span(&connection_push_reply(connection)->buffer, line);
        relayed(connection);
    }
}

/* As mirror_take_push(), with all bytes of the push in a row. */
static bool take_text(struct inlet *inlet, struct span push) {
    struct connection *connection = inlet->connection;
    struct span rest = push;
    const int64_t flush_id = inlet->mirror.flush_id;
    inlet->mirror.flush_id = 0;
    if (take_head(&rest, TUNNEL_FLUSH)) {
        struct span number;
        return span_take_line(&rest, &number) && number_parse(number, &inlet->mirror.flush_id);
    }
    if (flush_id != 0 && take_head(&rest, TUNNEL_INVALIDATE "_")) {
        invalidation_relay_flush(connection, flush_id);
    } else if (take_head(&rest, TUNNEL_INVALIDATE)) {
        invalidation_relay(connection->home, connection->id, rest);
    } else if (take_head(&rest, TUNNEL_MESSAGE)) {
        return take_event(connection, PUBSUB_CHANNEL, push, rest);
    } else if (take_head(&rest, TUNNEL_PMESSAGE)) {
        return take_event(connection, PUBSUB_PATTERN, push, rest);
    } else if (take_head(&rest, TUNNEL_RAN)) {
        take_line(connection, rest);
    } else if (take_head(&rest, TUNNEL_DENIED)) {
        inlet->mirror.is_current = false;
        standing_look_later(connection, STANDING_DENIED_MS);
    } else if (take_head(&rest, TUNNEL_CONFIRMED) && inlet->mirror.unconfirmed > 0) {
        inlet->mirror.unconfirmed--;
        standing_look_soon(connection);
    }
    return true;
}

bool mirror_take_push(struct inlet *inlet, const struct reply *push) {
    if (LIKELY(push->blocks_count == 0)) {
        return take_text(inlet, buffer_span(&push->buffer));
    }
    struct buffer text = BUFFER_EMPTY;
    size_t at = 0;
    for (uint32_t i = 0; i < push->blocks_count; at = push->blocks[i++].at) {
        const struct reply_block *part = &push->blocks[i];
        buffer_append(&text, push->buffer.bytes + at, part->at - at);
        buffer_append(&text, part->block->bytes + part->offset, part->length);
    }
    buffer_append(&text, push->buffer.bytes + at, push->buffer.length - at);
    const bool is_right = take_text(inlet, buffer_span(&text));
    buffer_free(&text);
    return is_right;
}

void mirror_land(struct inlet *inlet) {
    if (inlet->mirror.is_outdated) {
        inlet->mirror.is_outdated = false;
        invalidation_relay_all(inlet->connection);
    }
}

void mirror_end(struct inlet *inlet, enum mux_frame frame) {
    struct connection *connection = inlet->connection;
    const struct mirror *mirror = &inlet->mirror;
    if ((mirror->guards_cache || mirror->is_outdated) && inlet->to->was_up) {
        invalidation_relay_all(connection);
    }
    if (frame == MUX_CLOSE && (mirror->listens || mirror->monitors)) {
        connection_close(connection);
    } else if (mirror->unconfirmed > 0) {
        standing_look_soon(connection);
    } else {
        standing_look_later(connection, 0);
    }
}
