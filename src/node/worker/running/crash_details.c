#include "node/worker/running/crash_details.h"

#include "core/execute/command_outline.h"
#include "node/worker/running/waiter.h"
#include "node/worker/state/connection_state.h"

#define LONG_READS_MAX 16
#define VISITED_CONNECTIONS_MAX 1000000 /* of one worker */

static void append_command(struct fixed_text *text, const char *label,
                           const struct queued_command *command) {
    fixed_text_string(text, label);
    command_outline_append(text, command->command, command->args, command->args_count);
}

/* Appends a field whose value the client has chosen, unless the value is NULL. */
static void append_name(struct fixed_text *text, const char *label, const char *name) {
    if (name != NULL) {
        fixed_text_string(text, label);
        crash_context_append_name(text, span_of_string(name));
    }
}

/* A tunnel has the address, name and user of the entry node's client. */
static void append_client(struct fixed_text *text, const struct connection *connection) {
    static const char *const faces[] = {
        [FACE_OWN] = "\n",
        [FACE_STANDALONE] = " (standalone port)\n",
        [FACE_SENTINEL] = " (Sentinel port)\n",
        [FACE_TUNNEL] = " (forwarded)\n",
    };
    fixed_text_decimal(text, "Client: id=", connection->id);
    fixed_text_string(text, " addr=");
    fixed_text_string(text, connection->origin.peer);
    append_name(text, " name=", connection->client.name);
    append_name(text, " user=", connection->user->name);
    append_name(text, " lib-name=", connection->client.library_name);
    fixed_text_decimal(text, " db=", connection->database);
    fixed_text_decimal(text, " resp=", (uint64_t)connection->reply.protocol);
    fixed_text_string(text, faces[connection->face]);
}

void crash_details_request(struct fixed_text *text, const void *subject) {
    const struct connection *connection = subject;
    const struct request_list *list = connection->requests;
    if (connection->blocked != NULL && connection->blocked->command.command != NULL) {
        append_command(text, "Command: ", &connection->blocked->command);
    } else if (list != NULL && list->next < list->count) {
        const struct request *request = &list->items[list->next];
        struct queued_command command = request_command(connection, request);
        if (!request->is_known) {
            const struct command_entry *container;
            command.command = command_table_resolve(connection->home->node->commands, command.args,
                                                    command.args_count, &container);
        }
        append_command(text, "Command: ", &command);
    }
    append_client(text, connection);
}

/* worker.running is NULL while a request is routed, but the connection's state still shows it. */
void crash_details_worker(struct fixed_text *text, const void *subject) {
    const struct worker *worker = subject;
    if (worker->running != NULL) {
        crash_details_request(text, worker->running);
        return;
    }
    const struct list *all = &worker->connections;
    size_t visited = 0;
    for (struct list *link = all->next;
         link != all && link != link->next && visited < VISITED_CONNECTIONS_MAX;
         link = link->next, visited++) {
        const struct connection *connection = LIST_ENTRY(link, struct connection, link);
        if (!connection->is_away && connection_state(connection) == CONNECTION_RUNNING) {
            crash_details_request(text, connection);
            return;
        }
    }
}

void crash_details_nested(struct fixed_text *text, const void *subject) {
    append_command(text, "Nested command: ", subject);
}

void crash_details_waiter(struct fixed_text *text, const void *subject) {
    const struct waiter *waiter = subject;
    append_command(text, "Unblocked command: ", &waiter->blocked.command);
    if (waiter->connection != NULL) {
        append_client(text, waiter->connection);
    }
}

/* During a stack report, the other workers keep changing their lists. A connection that has just
 * been closed or handed over never leads back to the head, so the search needs a limit. */
void crash_details_long_reads(struct fixed_text *text, const void *subject) {
    const struct node *node = subject;
    size_t count = 0;
    for (uint32_t i = 0; i < node->worker_count; i++) {
        const struct list *all = &node->workers[i]->connections;
        size_t visited = 0;
        for (struct list *link = all->next;
             link != all && count < LONG_READS_MAX && visited < VISITED_CONNECTIONS_MAX;
             link = link->next, visited++) {
            const struct connection *connection = LIST_ENTRY(link, struct connection, link);
            if (connection->long_read != NULL) {
                crash_details_request(text, connection);
                count++;
            }
        }
    }
}
