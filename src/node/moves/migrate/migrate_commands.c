/* MIGRATE. */
#include "base/io/tls/tls_options.h"
#include "base/numbers.h"
#include "core/commands/value_needs.h"
#include "node/config/parts.h"
#include "node/moves/migrate/migrate.h"
#include "node/worker/connection/gate.h"
#include "node/worker/state/cluster.h"

#include <stdio.h>

enum { HOST = 1, PORT = 2, KEY = 3, DATABASE = 4, TIMEOUT = 5, FIRST_OPTION = 6 };

#define TIMEOUT_DEFAULT_MS 1000

/* ---- which arguments are keys ---- */

/* As redis-server looks: options with their words are skipped; words that are none, too, and KEYS
 * at the end. */
static int find_keys(const struct span *args, uint32_t args_count, uint32_t *indexes, int max) {
    uint32_t first = KEY;
    uint32_t count = 1;
    for (uint32_t i = FIRST_OPTION; i + 1 < args_count; i++) {
        if (span_is(args[i], "keys")) {
            if (args[KEY].length != 0) {
                return -1;
            }
            first = i + 1;
            count = args_count - first;
            break;
        }
        i += span_is(args[i], "auth") ? 1 : span_is(args[i], "auth2") ? 2 : 0;
    }
    for (uint32_t i = 0; i < count && (int)i < max; i++) {
        indexes[i] = first + i;
    }
    return (int)count;
}

static unsigned find_key_flags(const struct span *args, uint32_t args_count) {
    (void)args;
    (void)args_count;
    return KEY_RW | KEY_ACCESS | KEY_DELETE;
}

/* ---- options ---- */

/* Option i and its words. False: it has been replied what is wrong. */
static bool parse_option(struct session *session, uint32_t *i, struct migrate_plan *plan) {
    const struct span *args = session->args;
    uint32_t more = session->args_count - 1 - *i;
    if (span_is(args[*i], "copy")) {
        plan->copies = true;
    } else if (span_is(args[*i], "replace")) {
        plan->replaces = true;
    } else if (span_is(args[*i], "auth") && more >= 1) {
        session_redact(session, ++*i);
        plan->password = args[*i];
    } else if (span_is(args[*i], "auth2") && more >= 2) {
        session_redact(session, ++*i);
        plan->user = args[*i];
        session_redact(session, ++*i);
        plan->password = args[*i];
    } else {
        session_reply_syntax_error(session);
        return false;
    }
    return true;
}

static bool parse_options(struct session *session, struct migrate_plan *plan) {
    const struct span *args = session->args;
    for (uint32_t i = FIRST_OPTION; i < session->args_count; i++) {
        if (span_is(args[i], "keys")) {
            if (args[KEY].length != 0) {
                reply_error(session->reply, "ERR When using MIGRATE KEYS option, the key argument "
                                            "must be set to the empty string");
                return false;
            }
            plan->keys = args + i + 1;
            plan->keys_count = session->args_count - i - 1;
            return true;
        }
        if (!parse_option(session, &i, plan)) {
            return false;
        }
    }
    return true;
}

/* The node of this cluster that has the host and the port, or NULL. */
static const struct map_facts *find_target(const struct node *node, struct span host,
                                           int64_t port) {
    const struct map *map = node->cluster == NULL ? NULL : node->cluster->map;
    for (uint16_t i = 0; map != NULL && port != 0 && i < map->nodes_count; i++) {
        const struct map_facts *facts = &map->nodes[i].facts;
        if ((port == facts->tls_port || port == facts->port) &&
            span_is(host, map_facts_host(facts))) {
            return facts;
        }
    }
    return NULL;
}

/* Notes whether the target is a node of the cluster, and whether MIGRATE speaks TLS. To a node it
 * does at the TLS port, and with tls-cluster it goes there instead of to the plain port. To other
 * servers it does with tls-cluster, as in Redis. */
static void plan_connection(const struct node *node, struct migrate_plan *plan) {
    int64_t port = 0;
    const struct map_facts *facts =
        number_parse(plan->port, &port) ? find_target(node, plan->host, port) : NULL;
    plan->is_to_node = facts != NULL;
    if (node->tls == NULL || !tls_options_are_on(node->tls_options)) {
        return;
    }
    bool wants_tls = node->tls_options->cluster;
    if (facts != NULL) {
        uint16_t used = map_facts_port(facts, port == facts->tls_port || wants_tls);
        snprintf(plan->port_text, sizeof(plan->port_text), "%u", used);
        plan->port = span_of_string(plan->port_text);
        wants_tls = used == facts->tls_port;
    }
    plan->tls = wants_tls ? node->tls : NULL;
}

/* Reads the command's arguments. False: the reply has the error. */
static bool parse(struct session *session, struct migrate_plan *plan) {
    const struct span *args = session->args;
    *plan = (struct migrate_plan){
        .host = args[HOST],
        .port = args[PORT],
        .keys = args + KEY,
        .keys_count = 1,
        .database = session->connection->database,
    };
    plan_connection(session_node(session), plan);
    if (!parse_options(session, plan) ||
        !session_integer(session, TIMEOUT, &plan->timeout_ms, NULL) ||
        !session_integer(session, DATABASE, &plan->database_there, NULL)) {
        return false;
    }
    if (plan->timeout_ms <= 0) {
        plan->timeout_ms = TIMEOUT_DEFAULT_MS;
    }
    return true;
}

/* ---- the command ---- */

/* Writes the reply of a job that is done. */
static void reply_answer(struct reply *reply, struct migrate_job *job) {
    buffer_append_byte(&job->answer, '\0');
    const char *answer = job->answer.bytes;
    if (answer[0] == '\0') {
        reply_ok(reply);
    } else if (answer[0] == '-') {
        reply_error(reply, answer + 1);
    } else {
        reply_status(reply, answer);
    }
}

static struct migrate_job *job_of(const struct blocked *blocked) {
    return LIST_ENTRY(blocked, struct migrate_job, blocked);
}

static bool is_there(const struct connection *connection, const struct blocked *blocked) {
    (void)connection;
    return atomic_load(&job_of(blocked)->is_answered);
}

static void answer(struct connection *connection, const struct blocked *blocked) {
    /* Keys that other workers deleted for MIGRATE count as writes of this client: its reply waits
     * for the log, and WAIT waits for them. */
    gate_follow(connection->home);
    connection->flags |= CONNECTION_HAS_WRITTEN | CONNECTION_WROTE;
    reply_answer(&connection->reply, job_of(blocked));
}

static void release(struct blocked *blocked) {
    queued_command_free(&blocked->command);
    migrate_job_return(job_of(blocked));
}

static const struct blocking_kind migrate_kind = {
    .is_there = is_there,
    .answer = answer,
    .release = release,
};

static void migrate_command(struct session *session) {
    struct migrate_plan plan;
    if (!parse(session, &plan)) {
        return;
    }
    struct migrate_job *job = migrate_job_new(session_server(session)->migrate, &plan);
    if (blocking_is_possible(session)) {
        job->blocked.kind = &migrate_kind;
        session->blocked = &job->blocked;
        migrate_submit(job, session->connection->home);
    } else {
        migrate_run_here(job, session->worker);
        reply_answer(session->reply, job);
        migrate_job_return(job);
    }
}

const struct command migrate_commands[] = {
    {
        .name = "migrate",
        .arity = -6,
        .flags = COMMAND_WRITE | COMMAND_MOVABLE_KEYS | COMMAND_WAITS,
        .rules = RULE_MOVES_KEYS | RULE_DELETES,
        .categories = CATEGORY_KEYSPACE | CATEGORY_DANGEROUS,
        .keys = {{.flags = KEY_RW | KEY_ACCESS | KEY_DELETE, .begin = KEY, .step = 1},
                 {.flags = KEY_RW | KEY_ACCESS | KEY_DELETE | KEY_INCOMPLETE,
                  .keyword = "KEYS",
                  .begin = -2,
                  .last = -1,
                  .step = 1}},
        .find_keys = find_keys,
        .find_key_flags = find_key_flags,
        .skips_value = value_skip_all, /* The job's thread reads cold values. */
        .session = migrate_command,
        .group = "generic",
        .since = "2.6.0",
        .complexity = "O(N) where N is the number of bytes in the values",
        .summary = "Moves keys to another server atomically.",
        .syntax = "host port <key-selector=key|\"\"> destination-db timeout [COPY] [REPLACE] "
                  "[authentication=AUTH password|AUTH2 username password] [KEYS key [key ...]]",
        .tips = COMMAND_TIPS("nondeterministic_output"),
    },
    {0},
};
