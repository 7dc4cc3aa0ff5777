#include "node/worker/pubsub/monitor.h"

#include "base/io/clock.h"
#include "core/execute/secrets.h"
#include "node/worker/connection/connection_output.h"
#include "node/worker/connection/shared_pushes.h"
#include "node/worker/pubsub/notices.h"
#include "node/worker/request/session.h"

#include <string.h>

/* ---- telling ---- */

/* The bytes between quotes, with Redis' escapes. */
static void append_quoted(struct buffer *line, struct span text) {
    static const char digits[] = "0123456789abcdef";
    static const char named[] = {
        ['\\'] = '\\', ['"'] = '"',  ['\n'] = 'n', ['\r'] = 'r',
        ['\t'] = 't',  ['\a'] = 'a', ['\b'] = 'b',
    };
    buffer_append_byte(line, '"');
    for (size_t i = 0; i < text.length; i++) {
        unsigned char byte = (unsigned char)text.bytes[i];
        if (byte < sizeof(named) && named[byte] != '\0') {
            const char escaped[] = {'\\', named[byte]};
            buffer_append(line, escaped, sizeof(escaped));
        } else if (byte >= ' ' && byte <= '~') {
            buffer_append_byte(line, (char)byte);
        } else {
            const char escaped[] = {'\\', 'x', digits[byte >> 4], digits[byte & 15]};
            buffer_append(line, escaped, sizeof(escaped));
        }
    }
    buffer_append_byte(line, '"');
}

/* Appends the time, the database and the client, with which a line begins. */
static void append_origin(struct buffer *line, const struct connection *connection,
                          uint32_t database) {
    int64_t now_us = clock_wall_us();
    if ((connection->flags & CONNECTION_IN_SCRIPT) != 0) {
        buffer_format(line, "%lld.%06lld [%u lua]", (long long)(now_us / 1000000),
                      (long long)(now_us % 1000000), database);
        return;
    }
    size_t length = strlen(connection->origin.peer);
    bool is_unix = (connection->flags & CONNECTION_UNIX) != 0;
    if (is_unix && length > 2) {
        length -= 2; /* The path alone, without ":0". */
    }
    buffer_format(line, "%lld.%06lld [%u %s%.*s]", (long long)(now_us / 1000000),
                  (long long)(now_us % 1000000), database, is_unix ? "unix:" : "", (int)length,
                  connection->origin.peer);
}

/* Sends the command's line to the monitors of all workers. */
static void show(struct worker *worker, const struct connection *connection, uint32_t database,
                 const struct queued_command *command, uint64_t redacted) {
    struct buffer line = BUFFER_EMPTY;
    append_origin(&line, connection, database);
    for (uint32_t i = 0; i < command->args_count; i++) {
        buffer_append_byte(&line, ' ');
        append_quoted(&line, argument_is_redacted(redacted, i) ? span_of_string(REDACTED_TEXT)
                                                               : command->args[i]);
    }
    monitor_deliver(worker, buffer_span(&line));
    notices_add(worker, atomic_load(&worker->node->counters.monitor_workers), NOTICE_MONITOR_LINE,
                span_of(NULL, 0), buffer_span(&line));
    buffer_free(&line);
}

void monitor_feed(struct worker *worker, const struct connection *connection,
                  const struct queued_command *command, uint64_t redacted) {
    if (!connection_sees_one_server(connection) ||
        !worker->node->remote->hides_command(connection, command->command)) {
        show(worker, connection, connection->database, command, redacted);
    }
}

void monitor_feed_at_front(const struct connection *connection, uint32_t database,
                           const struct queued_command *command) {
    if (atomic_load(&connection->home->node->counters.monitors) != 0 &&
        (command->command->command->flags & (COMMAND_SKIP_MONITOR | COMMAND_ADMIN)) == 0) {
        show(connection->home, connection, database, command, secrets_find(command));
    }
}

void monitor_deliver(struct worker *worker, struct span line) {
    LIST_FOR_EACH(link, &worker->monitors) {
        struct connection *connection = LIST_ENTRY(link, struct connection, monitor_link);
        if (connection->client.is_mute || !connection_takes_pushes(connection)) {
            continue;
        }
        struct buffer *buffer = &shared_pushes_begin(connection)->buffer;
        if (connection->face == FACE_TUNNEL) {
            buffer_append_string(buffer, TUNNEL_RAN);
        }
        buffer_append_byte(buffer, '+');
        buffer_append_span(buffer, line);
        buffer_append(buffer, "\r\n", 2);
        shared_pushes_end(connection);
    }
}

void monitor_close_all(struct worker *worker) {
    LIST_FOR_EACH(link, &worker->monitors) {
        connection_close_over_output(LIST_ENTRY(link, struct connection, monitor_link));
    }
}

/* ---- coming and going ---- */

void monitor_join(struct connection *connection) {
    struct worker *home = connection->home;
    struct node *node = home->node;
    connection->flags |= CONNECTION_MONITOR;
    list_push_back(&home->monitors, &connection->monitor_link);
    atomic_fetch_or(&node->counters.monitor_workers, UINT64_C(1) << home->index);
    if (atomic_fetch_add(&node->counters.monitors, 1) == 0) {
        for (uint32_t i = 0; i < node->worker_count; i++) {
            worker_configure_notes(node->workers[i]);
        }
    }
}

void monitor_leave(struct connection *connection) {
    if (!list_is_linked(&connection->monitor_link)) {
        return;
    }
    struct worker *home = connection->home;
    connection->flags &= ~(unsigned)CONNECTION_MONITOR;
    list_remove(&connection->monitor_link);
    atomic_fetch_sub(&home->node->counters.monitors, 1);
    if (list_is_empty(&home->monitors)) {
        atomic_fetch_and(&home->node->counters.monitor_workers, ~(UINT64_C(1) << home->index));
    }
}

static void monitor_command(struct session *session) {
    struct connection *connection = session->connection;
    if ((connection->flags & CONNECTION_IN_EXEC) != 0) {
        reply_error(session->reply, "ERR MONITOR isn't allowed for DENY BLOCKING client");
        return;
    }
    if ((connection->flags & CONNECTION_MONITOR) == 0) {
        monitor_join(connection);
        remote_notify(connection, &(struct remote_event){.kind = REMOTE_OPTIONS_CHANGED});
        reply_ok(session->reply);
    } /* Redis does not answer a second MONITOR. */
}

const struct command monitor_commands[] = {
    {
        .name = "monitor",
        .arity = 1,
        .flags = COMMAND_ADMIN | COMMAND_NO_SCRIPT | COMMAND_LOADING | COMMAND_STALE |
                 COMMAND_ALL_WORKERS,
        .session = monitor_command,
        .group = "server",
        .since = "1.0.0",
        .complexity = "O(1); every command costs O(number of monitors) more",
        .summary = "Streams every command that the server runs to this connection.",
        .syntax = "",
    },
    {0},
};
