#include "node/worker/connection/waits.h"

#include "base/units.h"
#include "node/worker/connection/quorum_gate.h"
#include "node/worker/connection/slow_log.h"
#include "node/worker/request/session.h"
#include "node/worker/state/connection_state.h"
#include "node/worker/state/worker.h"

#include <stdio.h>
#include <string.h>

#define EVENT_NAME_BYTES 32

/* ---- counting ---- */

static uint16_t row_of(const struct wait_batch *batch, uint64_t command) {
    return batch->trail.rows[command % WAITS_TRAIL_COMMANDS];
}

static void count_for_client(struct client_waits *waits, struct wait_span wait) {
    if (wait.until_us > waits->counted_until_us) {
        int64_t from_us =
            wait.since_us > waits->counted_until_us ? wait.since_us : waits->counted_until_us;
        waits->wait_us[wait.cause] += (uint64_t)(wait.until_us - from_us);
        waits->counted_until_us = wait.until_us;
    }
}

/* Commands that the trail has lost are shared out among those that it has. */
static void count_for_commands(struct executor *executor, const struct wait_batch *batch,
                               struct wait_span wait) {
    uint64_t duration_us = (uint64_t)(wait.until_us - wait.since_us);
    uint64_t count = batch->end - batch->first;
    uint64_t known = count < WAITS_TRAIL_COMMANDS ? count : WAITS_TRAIL_COMMANDS;
    uint64_t each = count / known;
    uint64_t rest = count % known;
    for (uint64_t i = 0; i < known; i++) {
        struct command_statistics *statistics =
            &executor->statistics[row_of(batch, batch->end - 1 - i)];
        uint64_t weight = each + (i < rest ? 1 : 0);
        statistics->waits += weight;
        statistics->wait_us[wait.cause] += weight * duration_us;
    }
    executor->waits[wait.cause].total_us += count * duration_us;
    histogram_add(&executor->waits[wait.cause].durations_us, duration_us, count);
}

/* The entry has the last command's name, its key, and the cause in the place of a last argument. No
 * other argument is kept, so none can be a secret. */
static void tell_slow_log(struct node *node, const struct connection *connection,
                          const struct wait_batch *batch, struct wait_span wait) {
    const struct wait_trail *trail = &batch->trail;
    const struct command_entry *entry =
        command_table_at(node->commands, row_of(batch, batch->end - 1));
    char container[COMMAND_TITLE_BYTES];
    char title[COMMAND_TITLE_BYTES];
    struct span args[4];
    uint32_t count = 0;
    if (entry->parent != NULL) {
        args[count++] = span_of_string(command_title(entry->parent, container));
    }
    args[count++] = span_of_string(command_title(entry, title));
    struct buffer key = BUFFER_EMPTY;
    if (trail->key_commands == batch->end) {
        bool is_cut = trail->key_length > WAITS_KEY_BYTES_MAX;
        buffer_append(&key, trail->key, is_cut ? WAITS_KEY_BYTES_MAX : trail->key_length);
        if (is_cut) {
            buffer_format(&key, "... (%u more bytes)", trail->key_length - WAITS_KEY_BYTES_MAX);
        }
        args[count++] = buffer_span(&key);
    }
    struct buffer note = BUFFER_EMPTY;
    buffer_format(&note, "... (waited for %s", wait_cause_name(wait.cause));
    if (batch->end - batch->first > 1) {
        buffer_format(&note, ", last of %llu commands",
                      (unsigned long long)(batch->end - batch->first));
    }
    buffer_append_byte(&note, ')');
    args[count++] = buffer_span(&note);
    slow_log_note(node, connection,
                  &(struct queued_command){.command = entry, .args = args, .args_count = count}, 0,
                  (struct slow_cost){SLOW_DURATION, wait.until_us - wait.since_us});
    buffer_free(&note);
    buffer_free(&key);
}

static void tell_latency(struct node *node, struct wait_span wait) {
    int64_t duration_ms = (wait.until_us - wait.since_us) / US_PER_MS;
    int64_t threshold_ms = node->options->latency_monitor_threshold;
    if (threshold_ms > 0 && duration_ms >= threshold_ms && node->latency_event != NULL) {
        char event[EVENT_NAME_BYTES];
        snprintf(event, sizeof(event), "wait-%s", wait_cause_name(wait.cause));
        node->latency_event(node, event, duration_ms);
    }
}

/* Output without a command, such as a message to a subscriber, counts only for the client. */
void waits_count(struct worker *worker, struct connection *connection,
                 const struct wait_batch *batch, struct wait_span wait) {
    if (wait.until_us <= wait.since_us) {
        return;
    }
    count_for_client(&connection->waits, wait);
    if (batch->end <= batch->first) {
        return;
    }
    count_for_commands(&worker->executor, batch, wait);
    int64_t threshold_us = worker->node->options->slow_wait_threshold;
    if (threshold_us >= 0 && wait.until_us - wait.since_us >= threshold_us) {
        tell_slow_log(worker->node, connection, batch, wait);
    }
    tell_latency(worker->node, wait);
}

/* Keeps the request's first key, if it has one. COMMANDS: the number behind its command's. */
static void keep_key(struct wait_trail *trail, const struct connection *connection,
                     const struct request *request, uint64_t commands) {
    if (request->is_known && request->first_key != 0) {
        struct span key = request_args(connection, request)[request->first_key];
        trail->key_commands = commands;
        trail->key_length = (uint32_t)key.length;
        memcpy(trail->key, key.bytes,
               key.length < WAITS_KEY_BYTES_MAX ? key.length : WAITS_KEY_BYTES_MAX);
    }
}

/* ---- requests ---- */

/* A new cause ends the wait for the old one, but the request keeps its place among the others. */
void waits_hold(struct worker *worker, struct connection *connection, enum wait_cause cause) {
    struct wait_span *held = &connection->waits.held;
    const bool has_waited = (connection->flags & CONNECTION_WAITED) != 0;
    if (has_waited) {
        if (held->cause == cause) {
            return;
        }
        waits_end_hold(worker, connection);
    }
    if (cause != WAIT_FOR_NOTHING) {
        int64_t now_us = worker->executor.clock_us();
        *held = (struct wait_span){.cause = cause, .since_us = now_us, .until_us = now_us};
        connection->flags |= CONNECTION_WAITED;
        if (!has_waited) {
            parking_draw_ticket(worker, connection, now_us);
        }
    }
}

void waits_retry(const struct worker *worker, struct connection *connection) {
    connection->waits.held.until_us = worker->executor.clock_us();
}

void waits_end_hold(struct worker *worker, struct connection *connection) {
    const struct request_list *list = connection->requests;
    struct wait_batch batch = {.end = 0};
    connection->flags &= ~(unsigned)CONNECTION_WAITED;
    if (list != NULL && list->next < list->count && list->items[list->next].command != NULL) {
        const struct request *request = &list->items[list->next];
        batch.end = 1;
        batch.trail.rows[0] = (uint16_t)request->command->number;
        keep_key(&batch.trail, connection, request, batch.end);
    }
    waits_count(worker, connection, &batch, connection->waits.held);
    if (connection->waits.held.cause == WAIT_FOR_MEMORY && worker->parking.occupied != 0) {
        loop_wake(worker->loop); /* The next tick retries the requests that waited after it. */
    }
}

/* ---- replies ---- */

/* A request that was refused or queued is not in the trail. Its key is not the trail's. */
void waits_keep_key(struct connection *connection) {
    const struct request_list *list = connection->requests;
    struct wait_trail *trail = &connection->waits.trail;
    if (list == NULL || list->count != 1) {
        return;
    }
    const struct request *last = &list->items[0];
    if (last->is_known && last->command != NULL &&
        last->command->number == trail->rows[(connection->commands - 1) % WAITS_TRAIL_COMMANDS]) {
        keep_key(trail, connection, last, connection->commands);
    }
}

static struct wait_batch batch_of(const struct connection *connection) {
    return (struct wait_batch){.trail = connection->waits.trail,
                               .first = connection->waits.answered,
                               .end = connection->commands};
}

struct wait_batch waits_take_batch(struct connection *connection) {
    struct wait_batch batch = batch_of(connection);
    connection->waits.answered = connection->commands;
    return batch;
}

void waits_end_gated(struct connection *connection) {
    struct wait_batch batch = waits_take_batch(connection);
    waits_count(connection->home, connection, &batch,
                (struct wait_span){.cause = WAIT_FOR_LOG,
                                   .since_us = connection->waits.gated_since_us,
                                   .until_us = connection->home->executor.clock_us()});
}

void waits_count_stall(struct worker *worker, int64_t duration_us) {
    int64_t now_us = worker->executor.clock_us();
    struct wait_span wait = {
        .cause = WAIT_FOR_LOG, .since_us = now_us - duration_us, .until_us = now_us};
    LIST_FOR_EACH(link, &worker->writable) {
        struct connection *connection = LIST_ENTRY(link, struct connection, write_link);
        if (!connection->is_away) {
            struct wait_batch batch = batch_of(connection);
            waits_count(worker, connection, &batch, wait);
        }
    }
}

/* ---- clients ---- */

void waits_abandon(struct connection *connection) {
    if (connection->is_gated) {
        waits_end_gated(connection);
    }
    if ((connection->flags & CONNECTION_WAITED) != 0) {
        waits_retry(connection->home, connection);
        waits_end_hold(connection->home, connection);
    }
}

struct wait_span waits_current(const struct connection *connection) {
    if (connection->is_gated) {
        return (struct wait_span){.cause = WAIT_FOR_LOG,
                                  .since_us = connection->waits.gated_since_us};
    }
    if (!quorum_gate_is_empty(connection)) {
        return quorum_gate_current_wait(connection);
    }
    /* A request that runs has waited before, but waits no more. */
    bool is_held = (connection->flags & CONNECTION_WAITED) != 0 &&
                   connection_state_has_queue(connection_state(connection));
    return is_held ? connection->waits.held : (struct wait_span){.cause = WAIT_FOR_NOTHING};
}

void waits_append_fields(struct buffer *text, const struct connection *connection) {
    const struct client_waits *waits = &connection->waits;
    uint64_t total_us = 0;
    for (int cause = 0; cause < WAIT_CAUSES; cause++) {
        total_us += waits->wait_us[cause];
    }
    buffer_format(text, " cmd-usec=%llu wait-usec=%llu", (unsigned long long)waits->run_us,
                  (unsigned long long)total_us);
    for (enum wait_cause cause = 0; cause < WAIT_CAUSES; cause++) {
        if (waits->wait_us[cause] != 0) {
            buffer_format(text, " wait-%s-usec=%llu", wait_cause_name(cause),
                          (unsigned long long)waits->wait_us[cause]);
        }
    }
    struct wait_span current = waits_current(connection);
    if (current.cause != WAIT_FOR_NOTHING) {
        buffer_format(text, " waiting-for=%s waiting-usec=%lld", wait_cause_name(current.cause),
                      (long long)(connection->home->executor.clock_us() - current.since_us));
    }
}
