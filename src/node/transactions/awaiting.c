#include "node/transactions/awaiting.h"

#include "base/io/clock.h"
#include "base/memory.h"
#include "core/commands/keyspace/carriage.h"
#include "node/forwarding/forwarder.h"
#include "node/forwarding/inlet.h"
#include "node/transactions/scratch.h"
#include "node/worker/running/delays.h"
#include "node/worker/state/connection_state.h"

/* One shard's part in the wait. */
struct shard_wait {
    uint32_t inlet;  /* its number, while the flight is under way; else 0 */
    bool is_blocked; /* the shard has said that it waits */
    bool is_called_off;
};

struct awaiting {
    struct remote_operation operation;
    struct shard_wait *shards;
    uint32_t shards_count;
    uint32_t flights_count; /* under way */
    uint32_t blocked_count;
    bool is_ending;      /* one flight has landed, so the others are called off */
    bool has_failed;     /* one was refused or lost */
    bool has_something;  /* a shard has said so, and holds its other waiters back */
    bool is_over;        /* the time is over, or CLIENT UNBLOCK has come */
    struct buffer error; /* of the latter, or of a shard; with its zero */
};

static void advance(struct connection *connection);
static void release(struct connection *connection);

static const struct remote_operation_kind operation_kind = {.advance = advance, .release = release};

/* Returns the connection's operation, which must be of this kind. */
static struct awaiting *awaiting_of(const struct connection *connection) {
    struct remote_operation *operation = connection->remote.operation;
    ASSERT(operation != NULL && operation->kind == &operation_kind);
    return LIST_ENTRY(operation, struct awaiting, operation);
}

/* ---- what a command waits for ---- */

/* Reads BLOCK and GROUP of XREAD or XREADGROUP, which do not run without their streams. */
static bool read_streams(const struct queued_command *command, struct wanted *wanted) {
    const struct command *row = command->command->command;
    const int count = command_keys(row, command->args, command->args_count, &wanted->first_key, 1);
    bool blocks = false;
    bool claims = false;
    struct span group = span_of(NULL, 0);
    wanted->type = VALUE_STREAM;
    wanted->keys_count = (uint32_t)count;
    for (uint32_t i = 1; count > 0 && i + 2 < wanted->first_key; i++) {
        if (span_is(command->args[i], "block")) {
            blocks = number_parse(command->args[++i], &wanted->timeout_ms);
        } else if (span_is(command->args[i], "group")) {
            group = command->args[i + 1];
            i += 2;
        } else {
            claims |= span_is(command->args[i], "claim");
        }
    }
    wanted->group = claims ? span_of(NULL, 0) : group;
    return blocks;
}

bool awaiting_is_wanted(const struct connection *connection, const struct queued_command *command,
                        struct wanted *wanted) {
    const struct command *row = command->command->command;
    if ((row->flags & COMMAND_BLOCKING) == 0) {
        return false;
    }
    if (row->keys[0].keyword != NULL) {
        return read_streams(command, wanted);
    }
    /* Without any key, the command itself says what it waits for. */
    struct scratch *scratch = scratch_begin(connection->home, &(struct scratch_listener){0});
    struct call_waiting waiting = {.note = BUFFER_EMPTY};
    struct reply reply;
    reply_init(&reply, 2);
    scratch_run(scratch, &(struct scratch_run){connection, command, connection->database, &reply,
                                               &waiting, 0});
    scratch_end(scratch);
    reply_free(&reply);
    *wanted =
        (struct wanted){waiting.wanted.type, waiting.wanted.first_key, waiting.wanted.keys_count,
                        waiting.wanted.timeout_ms, span_of(NULL, 0)};
    return waiting.is_wanted;
}

/* ---- what the shards answer ---- */

static struct shard_wait *shard_of(const struct inlet *inlet) {
    struct shard_wait *shard = awaiting_of(inlet->connection)->shards;
    while (shard->inlet != inlet->number) {
        shard++;
    }
    return shard;
}

/* Has the wait go on in this tick. */
static void go_on(struct connection *connection) {
    connection_move(connection, CONNECTION_DEPARTING, &connection->home->forwarding->departing);
}

/* Takes a shard's reply. Nil is the end of the wait, unless the front itself has called it off. */
static void take_reply(struct inlet *inlet, const struct reply *reply, bool is_prelude) {
    struct awaiting *awaiting = awaiting_of(inlet->connection);
    const struct span text = buffer_span(&reply->buffer);
    awaiting->has_something |= !is_prelude && text.bytes[0] == '+';
    if (is_prelude || text.bytes[0] == '+' ||
        span_starts_with(text, span_of_string("-CROSSSLOT"))) {
        return;
    }
    awaiting->is_over |= !shard_of(inlet)->is_called_off;
    if (text.bytes[0] == '-' && awaiting->error.length == 0) {
        buffer_format(&awaiting->error, "%.*s%c", (int)text.length - 3, text.bytes + 1, '\0');
    }
}

static void take_wait(struct inlet *inlet, int64_t timeout_ms, struct span note) {
    (void)timeout_ms;
    (void)note;
    shard_of(inlet)->is_blocked = true;
    awaiting_of(inlet->connection)->blocked_count++;
    inlet->to->outage = (struct outage){.since_ms = 0};
    go_on(inlet->connection);
}

/* A shard has ended its wait, for whatever reason. */
static void end_flight(struct inlet *inlet, bool has_failed) {
    struct awaiting *awaiting = awaiting_of(inlet->connection);
    shard_of(inlet)->inlet = 0;
    ASSERT(awaiting->flights_count > 0);
    awaiting->flights_count--;
    awaiting->is_ending = true;
    awaiting->has_failed |= has_failed;
    forwarder_end_wait(inlet->connection);
    go_on(inlet->connection);
}

static void landed(struct inlet *inlet, enum flight_refusal refusal) {
    end_flight(inlet, refusal != FLIGHT_NOT_REFUSED);
}

static void lost(struct inlet *inlet, enum inlet_loss loss) {
    (void)loss;
    end_flight(inlet, true);
}

static const struct inlet_listener listener = {
    .reply = take_reply, .waits = take_wait, .landed = landed, .lost = lost};

/* ---- the wait ---- */

static void release(struct connection *connection) {
    struct awaiting *awaiting = awaiting_of(connection);
    remote_operation_end(connection, &awaiting->operation);
    buffer_free(&awaiting->error);
    memory_free(awaiting->shards);
    memory_free(awaiting);
}

/* The keys of the wait on one shard. */
struct keys_of_shard {
    struct reply keys;
    struct reply marks;
    uint32_t count;
};

/* Sends carry-await to a shard, and frees the keys. False: the shard cannot be reached. */
static bool send_wait(struct connection *connection, const struct wanted *wanted, uint16_t shard,
                      struct keys_of_shard *keys) {
    struct forwarding *forwarding = connection->home->forwarding;
    struct awaiting *awaiting = awaiting_of(connection);
    struct inlet *inlet =
        inlet_to(connection, forward_link_to(forwarding, forwarding->map->shards[shard].primary));
    const bool is_free = inlet != NULL && flight_has_landed(&inlet->flight);
    if (is_free) {
        inlet_begin(inlet, &listener, 0);
        struct reply *word = inlet_add_word(inlet, CARRIAGE_AWAIT, 2 + 2 * keys->count);
        reply_bulk_integer(word, wanted->type);
        reply_bulk_integer(word, wanted->timeout_ms);
        reply_append(word, &keys->keys);
        reply_append(word, &keys->marks);
        flight_add(&inlet->flight, false);
        inlet_send(inlet);
        awaiting->shards[awaiting->shards_count++].inlet = inlet->number;
        awaiting->flights_count++;
    }
    reply_free(&keys->keys);
    reply_free(&keys->marks);
    return is_free;
}

/* Appends the argument that tells a stream's shard which entries to wait for (carriage.h): those
 * that the consumer group has not received, or without a group, those after `last_id`. */
static void add_mark(const struct wanted *wanted, struct span last_id, struct reply *out) {
    if (wanted->group.bytes == NULL) {
        reply_bulk(out, last_id);
        return;
    }
    struct buffer mark = BUFFER_EMPTY;
    buffer_append_byte(&mark, CARRIAGE_GROUP_MARK);
    buffer_append_span(&mark, wanted->group);
    reply_bulk(out, buffer_span(&mark));
    buffer_free(&mark);
}

/* Sorts the keys by their shards, and sends each shard its wait. */
static void send_waits(struct connection *connection, const struct wanted *wanted,
                       struct span marks) {
    const struct cluster *cluster = connection->home->node->cluster;
    const struct request_list *list = connection->requests;
    const struct span *keys =
        request_args(connection, &list->items[list->next]) + wanted->first_key;
    struct awaiting *awaiting = awaiting_of(connection);
    struct keys_of_shard *by_shard =
        memory_alloc_zeroed(cluster->map->shards_count * sizeof(*by_shard));
    for (uint32_t i = 0; i < wanted->keys_count; i++) {
        const struct span mark = span_of_string(marks.length == 0 ? "" : marks.bytes);
        const uint16_t shard =
            cluster->map
                ->slots[cluster_owning_slot(cluster, connection->database, slot_of_key(keys[i]))]
                .owner;
        marks = marks.length == 0
                    ? marks
                    : span_of(marks.bytes + mark.length + 1, marks.length - mark.length - 1);
        if (shard == MAP_NOBODY) {
            awaiting->has_failed = true;
            continue;
        }
        reply_bulk(&by_shard[shard].keys, keys[i]);
        add_mark(wanted, mark, &by_shard[shard].marks);
        by_shard[shard].count++;
    }
    for (uint16_t shard = 0; shard < cluster->map->shards_count; shard++) {
        if (by_shard[shard].count != 0 && !send_wait(connection, wanted, shard, &by_shard[shard])) {
            awaiting->has_failed = true;
        }
    }
    awaiting->is_ending = awaiting->has_failed;
    memory_free(by_shard);
}

/* Answers the request as one whose time is over. */
static void time_out(struct connection *connection) {
    const struct reply_mark mark = reply_mark_here(&connection->reply);
    reply_null_array(&connection->reply);
    forwarder_finish(connection, &mark);
}

void awaiting_begin(struct connection *connection, const struct wanted *wanted, struct span marks) {
    struct attempt *attempt = &connection->forwarder->attempt;
    const int64_t now_ms = clock_monotonic_us() / US_PER_MS;
    forwarder_tell_monitors(connection);
    if (!attempt->has_waited) {
        attempt->has_waited = true;
        attempt->wait_due_ms = wanted->timeout_ms == 0 ? 0 : now_ms + wanted->timeout_ms;
        if (delay_of(connection)->due_ms != 0) {
            attempt->wait_due_ms = delay_of(connection)->due_ms; /* The first try counts too. */
        }
        buffer_append_span(&attempt->marks, marks);
    }
    attempt->outage = (struct outage){.since_ms = 0};
    connection->is_diverted = true;
    if (attempt->wait_due_ms != 0 && attempt->wait_due_ms <= now_ms) {
        time_out(connection);
        return;
    }
    struct wanted rest = *wanted;
    rest.timeout_ms = attempt->wait_due_ms == 0 ? 0 : attempt->wait_due_ms - now_ms;
    struct awaiting *awaiting = memory_alloc_zeroed(sizeof(*awaiting));
    awaiting->shards = memory_alloc_zeroed(wanted->keys_count * sizeof(*awaiting->shards));
    remote_operation_begin(connection, &awaiting->operation, &operation_kind);
    send_waits(connection, &rest, marks);
    advance(connection);
}

/* Ends the wait, whose flights have all landed. A failed one is tried again, which finds its shard
 * or gives the error. An element that has come at the last moment still gets its try. */
static void end_wait(struct connection *connection) {
    struct awaiting *awaiting = awaiting_of(connection);
    struct buffer error = awaiting->error;
    const int64_t due_ms = connection->forwarder->attempt.wait_due_ms;
    const bool is_due = due_ms != 0 && due_ms <= clock_monotonic_us() / US_PER_MS;
    const bool is_over = awaiting->is_over && !(is_due && awaiting->has_something);
    const bool has_failed = awaiting->has_failed;
    awaiting->error = BUFFER_EMPTY;
    release(connection);
    if (error.length != 0) {
        forwarder_refuse(connection, error.bytes, false);
    } else if (is_over) {
        time_out(connection);
    } else if (has_failed) {
        forwarding_pause(connection, FLIGHT_PAUSE_MS_MIN);
    } else {
        forwarder_go_on(connection);
    }
    buffer_free(&error);
}

/* Ends the wait once all shards have answered. After the first answer, cancels the other waits. */
static void advance(struct connection *connection) {
    struct awaiting *awaiting = awaiting_of(connection);
    struct inlet *blocked = NULL;
    if (awaiting->flights_count == 0) {
        end_wait(connection);
        return;
    }
    for (uint32_t i = 0; i < awaiting->shards_count; i++) {
        struct shard_wait *shard = &awaiting->shards[i];
        if (shard->inlet != 0 && shard->is_blocked) {
            blocked = inlet_find(connection, shard->inlet);
            if (awaiting->is_ending && !shard->is_called_off) {
                shard->is_called_off = true;
                mux_signal(&blocked->tunnel, MUX_UNBLOCK);
            }
        }
    }
    if (!awaiting->is_ending && awaiting->blocked_count == awaiting->shards_count) {
        forwarder_block(blocked);
    } else {
        connection_move(connection, CONNECTION_REMOTE_WAITING,
                        &connection->home->forwarding->waiting);
    }
}
