#include "node/worker/connection/client_info.h"

#include "base/io/clock.h"
#include "base/logger_style.h"
#include "core/cluster/map/map_sites.h"
#include "node/worker/connection/connection_control.h"
#include "node/worker/connection/quorum_gate.h"
#include "node/worker/connection/waits.h"
#include "node/worker/request/blocked.h"
#include "node/worker/state/cluster.h"
#include "node/worker/state/subscriptions.h"
#include "node/worker/state/trackers.h"

/* With this much spare capacity, buffer_format() formats each part of a line only once. */
#define LINE_BYTES_USUAL 512

void client_info_flags(const struct connection *connection, bool has_lost,
                       char text[CLIENT_FLAGS_BYTES]) {
    const struct {
        bool is_set;
        char letter;
    } letters[] = {
        {(connection->flags & CONNECTION_MONITOR) != 0, 'O'},
        {pubsub_subscriptions(connection) > 0, 'P'},
        {connection_in_multi(connection), 'x'},
        {connection_is_kept(connection), 'b'},
        {tracker_if_on(connection) != NULL, 't'},
        {tracker_is_broken(connection), 'R'},
        {tracker_has_mode(connection, TRACKER_BCAST), 'B'},
        {has_lost, 'd'},
        {(connection->flags & CONNECTION_CLOSE_AFTER_REPLY) != 0, 'c'},
        {connection->closes, 'A'},
        {(connection->flags & CONNECTION_UNIX) != 0, 'U'},
        {(connection->flags & CONNECTION_READONLY) != 0 &&
             (connection->face != FACE_STANDALONE ||
              connection->home->node->options->standalone_replica_reads ||
              (connection->home->node->cluster != NULL && /* NULL at shutdown */
               map_has_standby(connection->home->node->cluster->map))),
         'r'},
        {(connection->flags & CONNECTION_NO_EVICT) != 0, 'e'},
        {(connection->flags & CONNECTION_NO_TOUCH) != 0, 'T'},
    };
    size_t length = 0;
    for (size_t i = 0; i < sizeof(letters) / sizeof(letters[0]); i++) {
        if (letters[i].is_set) {
            text[length++] = letters[i].letter;
        }
    }
    if (length == 0) {
        text[length++] = 'N';
    }
    text[length] = '\0';
}

/* Bytes on the wire of the requests that have not run; the one that runs is among them. */
static size_t pending_bytes(const struct connection *connection) {
    const struct request_list *list = connection->requests;
    size_t bytes = 0;
    for (uint32_t i = list == NULL ? 0 : list->next; list != NULL && i < list->count; i++) {
        bytes += list->items[i].bytes;
    }
    return bytes;
}

static size_t length_of(const struct span *args, uint32_t args_count) {
    size_t bytes = 0;
    for (uint32_t i = 0; i < args_count; i++) {
        bytes += args[i].length;
    }
    return bytes;
}

static size_t argument_bytes(const struct connection *connection) {
    const struct request_list *list = connection->requests;
    if (connection->blocked != NULL) {
        const struct queued_command *command = &connection->blocked->command;
        return length_of(command->args, command->args_count);
    }
    if (list == NULL || list->next == list->count) {
        return 0;
    }
    const struct request *request = &list->items[list->next];
    return length_of(request_args(connection, request), request->args_count);
}

static const char *or_empty(const char *text) {
    return text == NULL ? "" : text;
}

static void append_identity(struct buffer *text, const struct connection *connection,
                            bool has_lost) {
    int64_t now_ms = connection->home->steady_ms;
    char flags[CLIENT_FLAGS_BYTES];
    client_info_flags(connection, has_lost, flags);
    buffer_format(
        text,
        "id=%llu addr=%s laddr=%s fd=%d name=%s age=%lld idle=%lld flags=%s db=%u "
        "sub=%u psub=%u ssub=%u multi=%d watch=%u",
        (unsigned long long)connection->id, connection->origin.peer, connection->origin.own,
        connection->transport.fd, or_empty(connection->client.name),
        (long long)(now_ms - connection->origin.created_ms) / 1000,
        (long long)(now_ms - connection->last_active_ms) / 1000, flags, connection->database,
        pubsub_count(connection, PUBSUB_CHANNEL), pubsub_count(connection, PUBSUB_PATTERN),
        pubsub_count(connection, PUBSUB_SHARD_CHANNEL),
        connection_in_multi(connection) ? (int)connection->transaction->commands_count : -1,
        client_info_watched_keys(connection));
}

static void append_memory(struct buffer *text, const struct connection *connection) {
    const struct reply *reply = &connection->reply;
    size_t queued = connection->input.length - connection->input.parsed + pending_bytes(connection);
    size_t multi = connection->transaction == NULL ? 0 : connection->transaction->queued_bytes;
    size_t held = quorum_gate_bytes(connection);
    size_t output = connection_output_bytes(connection) + held;
    /* The reply stands for Redis' fixed buffer, all else for its list. */
    bool is_first = connection->output.pieces_count == 0;
    size_t output_text = reply->buffer.length - (is_first ? connection->output.sent_text : 0);
    uint32_t others = connection->output.pieces_count + reply->blocks_count -
                      (is_first ? connection->output.sent_blocks : 0);
    buffer_format(text,
                  " qbuf=%zu qbuf-free=%zu argv-mem=%zu multi-mem=%zu rbs=%zu rbp=%zu obl=%zu "
                  "oll=%u omem=%zu tot-mem=%zu",
                  queued, connection->input.capacity - connection->input.length,
                  argument_bytes(connection), multi, reply->buffer.capacity, reply->buffer.capacity,
                  output_text, others, output - output_text, connection_memory_bytes(connection));
}

/* Appends the fields that Redis has, without a newline. */
static void append(struct buffer *text, const struct connection *connection, bool has_lost) {
    buffer_reserve(text, LINE_BYTES_USUAL);
    append_identity(text, connection, has_lost);
    buffer_append_string(text, connection->client.follows_redirects ? " capa=r" : "");
    append_memory(text, connection);
    buffer_format(text, " events=%s%s cmd=%s user=%s redir=%lld resp=%d lib-name=%s lib-ver=%s",
                  connection->watch.is_reading ? "r" : "", connection->watch.is_writable ? "" : "w",
                  connection->last_command == NULL ? "NULL" : connection->last_command->full_name,
                  connection->user->name, (long long)tracker_redirect_id(connection),
                  connection->reply.protocol, or_empty(connection->client.library_name),
                  or_empty(connection->client.library_version));
    buffer_format(text, " io-thread=%u tot-net-in=%llu tot-net-out=%llu tot-cmds=%llu",
                  connection->home->index, (unsigned long long)connection->input.read_bytes,
                  (unsigned long long)connection->output.written_bytes,
                  (unsigned long long)connection->commands);
}

void client_info_append_link(struct buffer *text, const struct client_link *link) {
    buffer_format(
        text,
        "id=%llu addr=%s laddr=%s fd=%d name= age=%lld idle=%lld flags=%c db=0 sub=0 "
        "psub=0 ssub=0 multi=-1 watch=0 qbuf=0 qbuf-free=0 argv-mem=0 multi-mem=0 rbs=0 rbp=0 "
        "obl=%llu oll=0 omem=0 tot-mem=%llu events=r cmd=%s user=%s redir=-1 resp=2 "
        "lib-name= lib-ver= io-thread=0 tot-net-in=0 tot-net-out=0 tot-cmds=0 cmd-usec=0 "
        "wait-usec=0\n",
        (unsigned long long)link->id, link->peer, link->own, link->fd,
        (long long)(clock_monotonic_us() / 1000 - link->created_ms) / 1000,
        (long long)(clock_monotonic_us() / 1000 - link->heard_ms) / 1000,
        link->is_primary ? 'M' : 'S', (unsigned long long)link->output_bytes,
        (unsigned long long)link->output_bytes, link->command == NULL ? "NULL" : link->command,
        link->user);
}

void client_info_append_line(struct buffer *text, const struct connection *connection,
                             bool has_lost) {
    append(text, connection, has_lost);
    waits_append_fields(text, connection);
    buffer_append_byte(text, '\n');
}

/* A connection that is away shares its buffers and its socket with its home. Their fields are 0. */
void client_info_append_own_line(struct buffer *text, const struct connection *connection) {
    /* Only other workers know whether its watched keys have changed, and they are not stopped. */
    append(text, connection, false);
    buffer_append_byte(text, '\n');
}

void client_info_append_running(struct buffer *text, const struct worker *worker,
                                const struct connection *connection) {
    if (connection->home == worker) {
        append(text, connection, false);
        return;
    }
    bool is_in_multi = connection_in_multi(connection);
    buffer_format(
        text,
        "id=%llu addr=%s laddr=%s fd=%d name=%s age=%lld idle=0 flags=%c db=%u sub=0 "
        "psub=0 ssub=0 multi=%d watch=%u qbuf=0 qbuf-free=0 argv-mem=%zu multi-mem=0 rbs=0 rbp=0 "
        "obl=0 oll=0 omem=0 tot-mem=0 events=r cmd=%s user=%s redir=-1 resp=%d "
        "lib-name=%s lib-ver=%s io-thread=%u tot-net-in=0 tot-net-out=0 tot-cmds=%llu",
        (unsigned long long)connection->id, connection->origin.peer, connection->origin.own,
        connection->transport.fd, or_empty(connection->client.name),
        (long long)(clock_monotonic_us() / 1000 - connection->origin.created_ms) / 1000,
        is_in_multi ? 'x' : 'N', connection->database,
        is_in_multi ? (int)connection->transaction->commands_count : -1,
        client_info_watched_keys(connection), argument_bytes(connection),
        connection->last_command->full_name, connection->user->name, connection->reply.protocol,
        or_empty(connection->client.library_name), or_empty(connection->client.library_version),
        connection->home->index, (unsigned long long)connection->commands);
}

/* Appends the fields that identify a client and its memory use, without any name that it chose. */
static void append_redacted(struct buffer *text, const struct connection *connection) {
    buffer_format(text, "id=%llu addr=%s laddr=%s name=" LOG_REDACTED " db=%u",
                  (unsigned long long)connection->id, connection->origin.peer,
                  connection->origin.own, connection->database);
    append_memory(text, connection);
    buffer_format(text, " cmd=%s user=" LOG_REDACTED,
                  connection->last_command == NULL ? "NULL" : connection->last_command->full_name);
}

void client_info_log(enum log_level level, const char *before, const struct connection *connection,
                     const char *after) {
    if (level < logger_level()) {
        return;
    }
    struct buffer text = BUFFER_EMPTY;
    if (logger_hides_user_data()) {
        append_redacted(&text, connection);
    } else {
        append(&text, connection, false);
    }
    log_write(level, "%s%.*s%s", before, (int)text.length, text.bytes, after);
    buffer_free(&text);
}

bool client_type_parse(struct span word, enum client_type *type) {
    static const struct {
        const char *word;
        enum client_type type;
    } types[] = {
        {"normal", CLIENT_TYPE_NORMAL}, {"replica", CLIENT_TYPE_REPLICA},
        {"slave", CLIENT_TYPE_REPLICA}, {"pubsub", CLIENT_TYPE_PUBSUB},
        {"master", CLIENT_TYPE_MASTER},
    };
    for (size_t i = 0; i < sizeof(types) / sizeof(types[0]); i++) {
        if (span_is(word, types[i].word)) {
            *type = types[i].type;
            return true;
        }
    }
    return false;
}

enum client_type client_type_of(const struct connection *connection) {
    return pubsub_subscriptions(connection) > 0 ? CLIENT_TYPE_PUBSUB : CLIENT_TYPE_NORMAL;
}

bool client_name_is_valid(struct span name) {
    for (size_t i = 0; i < name.length; i++) {
        if (name.bytes[i] < '!' || name.bytes[i] > '~') {
            return false;
        }
    }
    return true;
}
