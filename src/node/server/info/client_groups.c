#include "node/server/info/client_groups.h"

#include "base/compare.h"
#include "base/hash/hash.h"
#include "base/memory.h"
#include "base/units.h"
#include "node/server/info/moving_rate.h"
#include "node/worker/connection/connection_control.h"
#include "node/worker/state/connection.h"
#include "node/worker/state/worker.h"

#include <stdlib.h>

/* The index has a fixed size, which bounds both the memory and the time of a lookup. */
#define BUCKETS 64
#define BUCKET_ROWS 16

struct client_bucket {
    uint16_t count;
    uint16_t rows[BUCKET_ROWS]; /* indexes */
};

static bool has_command(const struct client_group *group) {
    return group->last_command != NULL || group->sent_unknown;
}

/* Adds the amounts of `source`. The last command is that of the side with busier connections. */
static void add_amounts(struct client_group *target, const struct client_group *source) {
    const bool is_busier = source->commands_per_second * (double)target->connections >
                           target->commands_per_second * (double)source->connections;
    if (has_command(source) && (is_busier || !has_command(target))) {
        target->last_command = source->last_command;
        target->sent_unknown = source->sent_unknown;
    }
    target->commands_per_second += source->commands_per_second;
    target->connections += source->connections;
    target->blocked += source->blocked;
    target->memory_bytes += source->memory_bytes;
}

/* Returns how much a group deserves a row. An idle client matters if its buffers are large, so a
 * MiB counts as much as a hundred commands per second, or as a hundred connections. */
static double importance_of(const struct client_group *group) {
    return group->commands_per_second + (double)group->connections +
           100 * (double)group->memory_bytes / (1024 * 1024);
}

/* Adds a group, whose hash is set, to the row with its identity. A new identity gets a free place
 * in its bucket. If there is none, the least important of these groups goes to `others`. */
static void add_group(struct client_groups *groups, const struct client_group *group) {
    if (groups->buckets == NULL) {
        groups->buckets = memory_alloc_zeroed(BUCKETS * sizeof(*groups->buckets));
    }
    struct client_bucket *bucket = &groups->buckets[group->hash % BUCKETS];
    size_t count = 0;
    struct client_group *rows = client_groups_rows(groups, &count);
    for (size_t i = 0; i < bucket->count; i++) {
        struct client_group *row = &rows[bucket->rows[i]];
        if (row->hash == group->hash &&
            memcmp(&row->identity, &group->identity, sizeof(group->identity)) == 0) {
            add_amounts(row, group);
            return;
        }
    }
    if (bucket->count < BUCKET_ROWS) {
        bucket->rows[bucket->count++] = (uint16_t)count;
        buffer_append(&groups->rows, group, sizeof(*group));
        return;
    }
    struct client_group *least = &rows[bucket->rows[0]];
    for (size_t i = 1; i < BUCKET_ROWS; i++) {
        struct client_group *row = &rows[bucket->rows[i]];
        least = importance_of(row) < importance_of(least) ? row : least;
    }
    if (importance_of(least) < importance_of(group)) {
        add_amounts(&groups->others, least);
        *least = *group;
    } else {
        add_amounts(&groups->others, group);
    }
}

void client_groups_measure(struct connection *connection) {
    const int64_t now_ms = connection->home->steady_ms;
    const int64_t since_ms = connection->survey.time_ms == 0 ? connection->origin.created_ms
                                                             : connection->survey.time_ms;
    if (now_ms - since_ms >= MOVING_RATE_INTERVAL_MS_MIN) {
        const uint64_t total = connection->commands + connection->survey.refusals;
        const double commands = (double)(total - connection->survey.commands);
        connection->survey.commands_per_second = moving_rate_next(
            connection->survey.commands_per_second,
            moving_rate_weight(now_ms - since_ms, now_ms - connection->origin.created_ms),
            commands * MS_PER_SECOND / (double)(now_ms - since_ms));
        connection->survey.commands = total;
        connection->survey.time_ms = now_ms;
    }
}

/* While a connection is away, another worker uses its buffers and its last command. Its names and
 * its user can still be read, because the commands that change them run at home or under a stop
 * (node/worker/admission/route.h). Tunnels are the exception, and are skipped. */
void client_groups_add_connection(struct client_groups *groups,
                                  const struct connection *connection) {
    if (connection->face == FACE_TUNNEL) {
        return;
    }
    struct client_group group = {.connections = 1};
    if (!connection->is_away) {
        group.blocked = connection_is_kept(connection);
        group.memory_bytes = connection_memory_bytes(connection);
        group.last_command = connection->last_command;
        group.sent_unknown = connection->last_command == NULL && connection->survey.refusals > 0;
    }
    group.commands_per_second = connection->survey.commands_per_second;
    client_identity_read(&group.identity, connection);
    group.hash = hash_bytes(span_of(&group.identity, sizeof(group.identity)), 0);
    add_group(groups, &group);
}

void client_groups_merge(struct client_groups *groups, const struct client_groups *other) {
    size_t count = 0;
    const struct client_group *rows = client_groups_rows(other, &count);
    for (size_t i = 0; i < count; i++) {
        add_group(groups, &rows[i]);
    }
    add_amounts(&groups->others, &other->others);
}

/* Orders groups by descending importance. */
static int compare_importance(const void *a, const void *b) {
    return COMPARE(importance_of(b), importance_of(a));
}

void client_groups_settle(struct client_groups *groups) {
    size_t count = 0;
    struct client_group *rows = client_groups_rows(groups, &count);
    if (count > CLIENT_GROUPS_LISTED_MAX) {
        qsort(rows, count, sizeof(*rows), compare_importance);
        for (size_t i = CLIENT_GROUPS_LISTED_MAX; i < count; i++) {
            add_amounts(&groups->others, &rows[i]);
        }
        groups->rows.length = CLIENT_GROUPS_LISTED_MAX * sizeof(*rows);
    }
}

void client_groups_free(struct client_groups *groups) {
    memory_free(groups->buckets);
    buffer_free(&groups->rows);
}
