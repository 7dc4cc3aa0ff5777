#include "node/forwarding/outlet_wishes.h"

#include "core/access/permit.h"
#include "node/forwarding/tunnel_words.h"
#include "node/worker/connection/connection_output.h"
#include "node/worker/pubsub/monitor.h"
#include "node/worker/pubsub/pubsub.h"
#include "node/worker/session/tracking_commands.h"
#include "node/worker/state/trackers.h"

/* Sends the front a push without arguments. */
static void tell_front(struct connection *connection, const char *push) {
    buffer_append_string(&connection_push_reply(connection)->buffer, push);
    connection_pushed(connection);
}

/* Whether the connection's user may run MONITOR. */
static bool may_monitor(const struct connection *connection) {
    const struct span name = SPAN_LITERAL("monitor");
    const struct command_attempt attempt = {
        .command = command_table_named(connection->home->node->commands, name),
        .args = &name,
        .args_count = 1,
        .database = connection->database,
        .database_count = connection->home->node->keyspace->database_count,
    };
    return permit_command(connection->user, &attempt).reason == DENIED_NOTHING;
}

bool outlet_take_stand(const struct word *word) {
    struct connection *connection = word->connection;
    uint64_t numbers[STAND_WORDS] = {0};
    for (uint32_t i = 0; i < STAND_WORDS; i++) {
        if (!number_parse_unsigned(word->args[i], &numbers[i])) {
            return false;
        }
    }
    const bool has_user = outlet_has_user(connection);
    const bool monitors = numbers[STAND_WORD_MONITORS] != 0 && has_user && may_monitor(connection);
    if (!monitors) {
        monitor_leave(connection);
    } else if ((connection->flags & CONNECTION_MONITOR) == 0) {
        monitor_join(connection);
    }
    if (!has_user || monitors != (numbers[STAND_WORD_MONITORS] != 0)) {
        tell_front(connection, TUNNEL_DENIED);
    }
    if (numbers[STAND_WORD_TRACKS] == 0) {
        tracker_switch_off(connection);
        return true;
    }
    /* BCAST must name no keys to a stranger. The default mode covers its reads once it is known. */
    const struct tracking_plan plan = {
        .modes = (unsigned)numbers[STAND_WORD_MODES] & ~(has_user ? 0U : (unsigned)TRACKER_BCAST),
        .author_id = numbers[STAND_WORD_AUTHOR],
        .prefixes = word->args + STAND_WORDS,
        .prefixes_count = has_user ? word->args_count - STAND_WORDS : 0,
    };
    return tracking_switch_on(connection, &plan);
}

/* The kind of subscription that `listen` or `unlisten` names. */
static enum pubsub_kind kind_of(const struct word *word) {
    return span_is(word->args[0], "0") ? PUBSUB_CHANNEL : PUBSUB_PATTERN;
}

bool outlet_take_listen(const struct word *word) {
    struct connection *connection = word->connection;
    const enum pubsub_kind kind = kind_of(word);
    if (outlet_has_user(connection) &&
        permit_subscription(connection->user, word->args[1], kind == PUBSUB_PATTERN)) {
        return pubsub_subscribe(connection, kind, word->args[1]) != PUBSUB_NO_MEMORY;
    }
    tell_front(connection, TUNNEL_DENIED);
    return true;
}

bool outlet_take_unlisten(const struct word *word) {
    pubsub_unsubscribe(word->connection, kind_of(word), word->args[1]);
    return true;
}

bool outlet_take_confirm(const struct word *word) {
    tell_front(word->connection, TUNNEL_CONFIRMED);
    return true;
}
