#include "node/forwarding/catalog_words.h"

#include "base/logger.h"
#include "core/commands/catalog_changes.h"
#include "node/forwarding/adopter.h"
#include "node/forwarding/outlet.h"
#include "node/forwarding/turn_words.h"
#include "node/worker/connection/connection_output.h"
#include "node/worker/connection/gate.h"
#include "node/worker/running/dispatch.h"

#include <stdio.h>

int64_t catalog_words_digest(const struct node *node) {
    const uint64_t digest = atomic_load(&keyspace_catalog(node->keyspace)->digest);
    return digest == 0 ? 0 : (int64_t)(digest >> 1U | 1U);
}

struct adoption_view catalog_words_view(const struct worker *worker) {
    const struct node *node = worker->node;
    const struct cluster *cluster = node->cluster;
    const uint16_t decider = map_slot_owner(cluster->map, SLOT_ANCHOR);
    const bool is_active = decider != MAP_NOBODY && forwarding_is_fit(worker);
    /* The count is read first, so a change between the two reads fails adoption_may_apply(). */
    const uint64_t changes = atomic_load(&keyspace_catalog(node->keyspace)->version);
    return (struct adoption_view){
        .now_ms = worker->steady_ms,
        .role = !is_active                   ? ADOPTION_PASSIVE
                : decider == cluster->myself ? ADOPTION_DECIDES
                                             : ADOPTION_FOLLOWS,
        .map_version = cluster->map_version,
        .changes = changes,
        .digest = catalog_words_digest(node),
    };
}

/* ---- the words that run as commands, under a stop ---- */

static void fetch_command(struct session *session) {
    const struct node *node = session_node(session);
    int64_t digest = 0;
    gate_note_data(session->connection);
    if (number_parse(session->args[1], &digest) && digest == catalog_words_digest(node)) {
        reply_null(session->reply);
        return;
    }
    struct buffer serialized = BUFFER_EMPTY;
    index_catalog_write(keyspace_catalog(node->keyspace), &serialized);
    reply_bulk(session->reply, buffer_span(&serialized));
    buffer_free(&serialized);
}

/* The outlet has checked that the shard has the slots with which it was a follower. */
static void adopt_command(struct call *call) {
    const struct index_catalog *catalog = keyspace_catalog(call->environment->keyspace);
    uint64_t asked_changes = 0;
    if (!number_parse_unsigned(call->args[1], &asked_changes) ||
        !adoption_may_apply(atomic_load(&catalog->version), asked_changes)) {
        reply_integer(call->reply, 0);
    } else if (catalog_emit_adoption(call, call->args[2])) {
        log_notice("Adopted the search index definitions of the shard of slot 16383: %u in total",
                   catalog->count);
        reply_integer(call->reply, 1);
    } else {
        reply_error(call->reply, "ERR The definitions are corrupt, or name a database that this "
                                 "node lacks. Set the same `databases` on all nodes");
    }
}

#define UNSEEN (COMMAND_ALL_WORKERS | COMMAND_SKIP_MONITOR | COMMAND_SKIP_SLOWLOG)

static const struct command rows[CATALOG_COMMANDS] = {
    {.name = TUNNEL_FETCH_INDEXES, .arity = 2, .flags = UNSEEN, .session = fetch_command},
    {.name = TUNNEL_ADOPT_INDEXES,
     .arity = 3,
     .flags = UNSEEN | COMMAND_WRITE,
     .run = adopt_command},
    {.name = TUNNEL_SURVEY, .arity = 1, .flags = UNSEEN, .session = turn_words_survey},
};

/* Returns the entry for one of the rows. The statistics count it as FT._LIST. */
static const struct command_entry *entry_of(struct worker *worker, size_t index) {
    struct command_entry *entry = &worker->forwarding->catalog_commands[index];
    if (entry->command == NULL) {
        entry->command = &rows[index];
        entry->number =
            command_table_named(worker->node->commands, span_of_string("ft._list"))->number;
        snprintf(entry->full_name, sizeof(entry->full_name), "%s", rows[index].name);
    }
    return entry;
}

/* ---- taking words ---- */

bool catalog_words_take(struct connection *connection, struct request *request,
                        enum remote_outcome *outcome) {
    struct worker *worker = connection->home;
    const struct span *args = request_args(connection, request);
    int64_t digest = 0;
    *outcome = REMOTE_DONE;
    if (request->args_count == 2 && span_is(args[1], TUNNEL_INDEXES)) {
        const struct reply_mark mark = reply_mark_here(&connection->reply);
        reply_integer(&connection->reply, catalog_words_digest(worker->node));
        dispatch_end_reply(worker, connection, mark);
        return true;
    }
    if (request->args_count == 3 && span_is(args[1], TUNNEL_DECIDED) &&
        number_parse(args[2], &digest)) {
        adopter_tell(worker->node, digest);
        connection_take_deferred(connection); /* There is no reply that pushes could follow. */
        return true;
    }
    for (size_t i = 0; i < CATALOG_COMMANDS; i++) {
        if (span_is(args[1], rows[i].name)) {
            outlet_run_word_as(connection, request, entry_of(worker, i));
            *outcome = REMOTE_RUNS_HERE;
            return true;
        }
    }
    return false;
}
