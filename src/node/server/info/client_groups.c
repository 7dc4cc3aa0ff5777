#include "node/server/info/client_groups.h"

#include "base/hash/hash.h"
#include "base/units.h"
#include "core/access/user.h"
#include "node/server/info/moving_rate.h"
#include "node/worker/connection/connection.h"
#include "node/worker/worker.h"

/* Adds the amounts of `source`. The last command is that of the side with busier connections. */
static void add_amounts(struct client_group *target, const struct client_group *source) {
    const bool is_busier = source->commands_per_second * (double)target->connections >
                           target->commands_per_second * (double)source->connections;
    if (source->last_command != NULL && (is_busier || target->last_command == NULL)) {
        target->last_command = source->last_command;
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

void client_groups_add(struct client_groups *groups, struct client_group *group) {
    size_t count = 0;
    struct client_group *rows = client_groups_rows(groups, &count);
    group->hash = hash_bytes(span_of(&group->identity, sizeof(group->identity)), 0);
    for (size_t i = 0; i < count; i++) {
        if (rows[i].hash == group->hash &&
            memcmp(&rows[i].identity, &group->identity, sizeof(group->identity)) == 0) {
            add_amounts(&rows[i], group);
            return;
        }
    }
    if (count < CLIENT_GROUPS_MAX) {
        buffer_append(&groups->rows, group, sizeof(*group));
        return;
    }
    struct client_group *least = group;
    for (size_t i = 0; i < count; i++) {
        least = importance_of(&rows[i]) < importance_of(least) ? &rows[i] : least;
    }
    add_amounts(&groups->others, least);
    if (least != group) {
        *least = *group;
    }
}

/* Renews a connection's moving rate, unless the last measurement is too recent. */
static void measure_rate(struct connection *connection) {
    const int64_t now_ms = connection->home->steady_ms;
    const int64_t since_ms =
        connection->surveyed_ms == 0 ? connection->created_ms : connection->surveyed_ms;
    if (now_ms - since_ms >= MOVING_RATE_INTERVAL_MS_MIN) {
        const double commands = (double)(connection->commands - connection->surveyed_commands);
        connection->commands_per_second =
            moving_rate_next(connection->commands_per_second,
                             moving_rate_weight(now_ms - since_ms, now_ms - connection->created_ms),
                             commands * MS_PER_SECOND / (double)(now_ms - since_ms));
        connection->surveyed_commands = connection->commands;
        connection->surveyed_ms = now_ms;
    }
}

/* Copies a text, which may be NULL, into a zeroed field. */
static void copy_text(char field[CLIENT_GROUP_TEXT_BYTES], const char *text) {
    if (text != NULL) {
        memcpy(field, text, strnlen(text, CLIENT_GROUP_TEXT_BYTES - 1));
    }
}

/* A connection that is away runs commands on another worker, so it counts with its last rate. Its
 * names and its user change only at home, or while all workers are stopped. */
void client_groups_add_connection(struct client_groups *groups, struct connection *connection) {
    if (connection->face == FACE_TUNNEL) {
        return;
    }
    struct client_group group = {.connections = 1};
    if (!connection->is_away) {
        measure_rate(connection);
        group.blocked = connection_is_kept(connection);
        group.memory_bytes = connection_memory_bytes(connection);
        group.last_command = connection->last_command;
    }
    group.commands_per_second = connection->commands_per_second;
    struct client_identity *identity = &group.identity;
    const char *port = strrchr(connection->peer, ':');
    const size_t host_bytes = port == NULL ? 0 : (size_t)(port - connection->peer);
    memcpy(identity->host, connection->peer,
           host_bytes < CLIENT_GROUP_TEXT_BYTES ? host_bytes : CLIENT_GROUP_TEXT_BYTES - 1);
    copy_text(identity->user, connection->user->name);
    copy_text(identity->name, connection->name);
    copy_text(identity->library, connection->library_name);
    client_groups_add(groups, &group);
}

void client_groups_merge(struct client_groups *groups, const struct client_groups *other) {
    size_t count = 0;
    const struct client_group *rows = client_groups_rows(other, &count);
    for (size_t i = 0; i < count; i++) {
        struct client_group group = rows[i];
        client_groups_add(groups, &group);
    }
    add_amounts(&groups->others, &other->others);
}

void client_groups_free(struct client_groups *groups) {
    buffer_free(&groups->rows);
}
