/* What an outlet does with requests: the front's words, and refusals. */
#include "base/io/clock.h"
#include "base/logger.h"
#include "base/memory.h"
#include "node/forwarding/catalog_words.h"
#include "node/forwarding/delegation.h"
#include "node/forwarding/destination.h"
#include "node/forwarding/forwarder.h"
#include "node/forwarding/outlet.h"
#include "node/forwarding/outlet_wishes.h"
#include "node/forwarding/replica_reads.h"
#include "node/forwarding/tunnel_words.h"
#include "node/forwarding/turn_words.h"
#include "node/worker/access/login.h"
#include "node/worker/admission/slot_admission.h"
#include "node/worker/connection/connection_control.h"
#include "node/worker/connection/connection_output.h"
#include "node/worker/connection/quorum_gate.h"
#include "node/worker/request/client_transaction.h"
#include "node/worker/running/dispatch.h"
#include "node/worker/running/mail.h"
#include "node/worker/running/waiter.h"
#include "node/worker/session/client_commands.h"
#include "node/worker/session/transactions.h"
#include "node/worker/state/connection_state.h"
#include "node/worker/state/deadlines.h"
#include "node/worker/state/overload.h"
#include "node/worker/tick/connection_life.h"

/* Requests take the short way only while nothing of the outlet's state concerns them. */
static void follow_state(struct connection *connection) {
    const struct outlet *outlet = connection->outlet;
    connection->is_diverted = outlet->is_refusing || outlet->is_recalled ||
                              outlet->budget_end != 0 || outlet->missing_user != NULL ||
                              (outlet->mode & TUNNEL_ASKING) != 0;
}

/* Drops what a delegate knows from the tries of a request. The caller calls follow_state(). */
static void forget_tries(struct connection *connection) {
    if (!connection->is_away && connection->forwarder != NULL) {
        forwarder_end_attempt(connection);
    }
}

/* ---- the front's words ---- */

/* Logs the connection in as the user that the front has named, if this node has that user now. */
static void find_user(struct connection *connection) {
    struct outlet *outlet = connection->outlet;
    const struct user *user = strcmp(outlet->missing_user, TUNNEL_SUPERUSER) == 0
                                  ? &user_superuser
                                  : users_find(&node_state(connection->home->node)->users,
                                               span_of_string(outlet->missing_user));
    if (user != NULL) {
        login_as(connection, user);
        memory_free(outlet->missing_user);
        outlet->missing_user = NULL;
    }
}

bool outlet_has_user(struct connection *connection) {
    if (connection->outlet->missing_user != NULL) {
        find_user(connection);
    }
    return connection->outlet->missing_user == NULL;
}

/* Sets or clears a flag of the connection. */
static void set_flag(struct connection *connection, unsigned flag, bool is_set) {
    connection->flags = is_set ? connection->flags | flag : connection->flags & ~flag;
}

/* Takes the client's settings. False: they make no sense. */
static bool take_client(const struct word *word) {
    struct connection *connection = word->connection;
    int64_t numbers[CLIENT_WORDS] = {0};
    for (uint32_t i = CLIENT_WORD_DATABASE; i < CLIENT_WORDS; i++) {
        if (!number_parse(word->args[i], &numbers[i]) || numbers[i] > INT32_MAX ||
            numbers[i] < (i == CLIENT_WORD_TIMEOUT ? -1 : 0)) {
            return false;
        }
    }
    if (numbers[CLIENT_WORD_DATABASE] >= word->worker->node->keyspace->database_count ||
        numbers[CLIENT_WORD_MEMBERS] > QUORUM_GATE_MEMBERS_MAX ||
        numbers[CLIENT_WORD_READERS] > QUORUM_GATE_MEMBERS_MAX ||
        word->args[CLIENT_WORD_USER].length == 0 || word->args[CLIENT_WORD_PEER].length == 0) {
        return false;
    }
    client_text_set(&connection->outlet->missing_user, word->args[CLIENT_WORD_USER]);
    find_user(connection);
    if (span_equal(word->args[CLIENT_WORD_USER], span_of_string(TUNNEL_SUPERUSER))) {
        connection->flags |= CONNECTION_NO_EVICT; /* A resolver's tunnel has no client's limits. */
        connection_limit_reply(connection);
    }
    connection->remote.settings_number++; /* A delegate passes the settings on. */
    connection_set_peer(connection, word->args[CLIENT_WORD_PEER]);
    client_set_name(connection, word->args[CLIENT_WORD_NAME]);
    connection->database = (uint32_t)numbers[CLIENT_WORD_DATABASE];
    connection_set_protocol(connection, numbers[CLIENT_WORD_PROTOCOL] == 3 ? 3 : 2);
    set_flag(connection, CONNECTION_NO_TOUCH, numbers[CLIENT_WORD_NO_TOUCH] != 0);
    set_flag(connection, CONNECTION_LOCAL, numbers[CLIENT_WORD_IS_LOCAL] != 0);
    connection->outlet->uses_tls = numbers[CLIENT_WORD_USES_TLS] != 0;
    connection->poses_as_replica = numbers[CLIENT_WORD_POSES_AS_REPLICA] != 0;
    const struct quorum_choice choice = {.members = (uint32_t)numbers[CLIENT_WORD_MEMBERS],
                                         .readers = (uint32_t)numbers[CLIENT_WORD_READERS],
                                         .timeout_ms = numbers[CLIENT_WORD_TIMEOUT]};
    if (choice.members != 0 || connection->quorum != NULL) {
        quorum_gate_choose(connection, &choice);
    }
    return true;
}

/* Returns the size of all output so far, whether it has been sent or is still held. */
static uint64_t output_offset(const struct connection *connection) {
    return connection->output.written_bytes + connection_output_bytes(connection) +
           quorum_gate_bytes(connection);
}

/* Sets the reply budget of the requests that follow. */
static bool take_budget(const struct word *word) {
    uint64_t bytes = 0;
    const bool is_right = number_parse_unsigned(word->args[0], &bytes) && bytes <= UINT32_MAX;
    word->connection->outlet->budget_end = output_offset(word->connection) + bytes + 1;
    return is_right;
}

/* Ends a refusal and a reply budget, and sets the mode. */
static bool take_go(const struct word *word) {
    struct outlet *outlet = word->connection->outlet;
    uint64_t mode = 0;
    const bool is_right = number_parse_unsigned(word->args[0], &mode);
    if (UNLIKELY((mode & TUNNEL_OVERLOADED) != 0)) {
        overload_declare_severe(word->connection->home);
    }
    outlet->mode = (unsigned)mode;
    outlet->is_refusing = false;
    outlet->budget_end = 0;
    word->connection->remote.resumed = NULL;
    word->connection->remote.only_counts = (mode & TUNNEL_COUNTS) != 0;
    word->connection->remote.reports_share = (mode & TUNNEL_SHARE) != 0;
    word->connection->remote.skips_slow_log = (mode & TUNNEL_UNLOGGED) != 0;
    set_flag(word->connection, CONNECTION_READONLY, (mode & TUNNEL_REPLICA) != 0);
    set_flag(word->connection, CONNECTION_BULK_SHARE, (mode & TUNNEL_BULK) != 0);
    return is_right;
}

/* Opens MULTI, unless the requests that follow are going to be refused. */
static bool take_multi(const struct word *word) {
    if (!word->connection->outlet->is_refusing) {
        transaction_of(word->connection)->is_open = true;
    }
    return true;
}

/* Forgets the watched keys. */
static bool take_unwatch(const struct word *word) {
    if (word->connection->transaction != NULL) {
        transaction_drop(word->worker, word->connection);
    }
    return true;
}

static bool take_caching(const struct word *word) {
    word->connection->flags |= CONNECTION_CACHING;
    return true;
}

/* Keeps what the next request knew when it waited at another node. */
static bool take_resume(const struct word *word) {
    struct outlet *outlet = word->connection->outlet;
    word->connection->remote.resumed = &outlet->resumed;
    buffer_clear(&outlet->resumed.note);
    buffer_append_span(&outlet->resumed.note, word->args[1]);
    return number_parse(word->args[0], &outlet->resumed.timeout_ms) &&
           outlet->resumed.timeout_ms >= 0;
}

static bool take_script(const struct word *word) {
    word->worker->node->script_texts->keep(word->worker->node, word->args[0]);
    return true;
}

/* Stores the topology digest that the next request expects. Each delegated request begins with
 * this message, so the retry state of the previous one is cleared. */
static bool take_expect(const struct word *word) {
    forget_tries(word->connection);
    return number_parse(word->args[0], &word->connection->outlet->expected_digest);
}

void outlet_assume_write(struct connection *connection) {
    const struct oplog *log = node_state(connection->home->node)->log;
    connection->last_change = log == NULL ? 0 : oplog_end_position(log);
}

static bool take_wrote(const struct word *word) {
    outlet_assume_write(word->connection);
    return true;
}

static const struct {
    const char *name;
    uint32_t args_count;
    bool (*take)(const struct word *word);
} words[] = {
    {TUNNEL_CLIENT, CLIENT_WORDS, take_client},
    {TUNNEL_EXPECT, 1, take_expect},
    {TUNNEL_WROTE, 0, take_wrote},
    {TUNNEL_GO, 1, take_go},
    {TUNNEL_BUDGET, 1, take_budget},
    {TUNNEL_MULTI, 0, take_multi},
    {TUNNEL_UNWATCH, 0, take_unwatch},
    {TUNNEL_CACHING, 0, take_caching},
    {TUNNEL_RESUME, 2, take_resume},
    {TUNNEL_SCRIPT, 1, take_script},
    {TUNNEL_LISTEN, 2, outlet_take_listen},
    {TUNNEL_UNLISTEN, 2, outlet_take_unlisten},
    {TUNNEL_CONFIRM, 0, outlet_take_confirm},
    {TUNNEL_LAYOUT, 1, turn_words_take_layout},
    {TUNNEL_MAY_CLAIM, 1, turn_words_take_may_claim},
    {TUNNEL_CLAIM, 0, turn_words_take_claim},
    {TUNNEL_OMIT, 1, turn_words_take_omit},
    {TUNNEL_VALIDATE, 0, turn_words_take_validate},
    {TUNNEL_RELEASE, 0, turn_words_take_release},
};

/* Whether the request is a word of the front. */
static bool is_word(const struct connection *connection, const struct request *request) {
    return request->args_count >= 2 && request_args(connection, request)[0].length == 0;
}

/* Whether the word is `stand`, which has any number of prefixes, and needs a stop. */
static bool is_stand(const struct connection *connection, const struct request *request) {
    return request->args_count >= 2 + STAND_WORDS &&
           span_is(request_args(connection, request)[1], TUNNEL_STAND);
}

/* Acts on a word of the front, at home or under a stop. A word that makes no sense closes the
 * tunnel. */
static void take_word(struct worker *worker, struct connection *connection,
                      const struct request *request) {
    const struct span *args = request_args(connection, request);
    const struct word word = {worker, connection, args + 2, request->args_count - 2};
    bool is_right = is_stand(connection, request) && outlet_take_stand(&word);
    for (size_t i = 0; i < sizeof(words) / sizeof(words[0]); i++) {
        if (word.args_count == words[i].args_count && span_is(args[1], words[i].name)) {
            is_right = words[i].take(&word);
        }
    }
    if (!is_right) {
        log_warning("Closing a forwarded client connection: the entry node sent an unknown control "
                    "message");
        connection_close(connection);
    }
    follow_state(connection);
}

void outlet_run_word_as(struct connection *connection, struct request *request,
                        const struct command_entry *command) {
    request->command = command;
    request->is_trusted = true;
    struct span *args = request_args(connection, request);
    struct block **blocks = request->has_blocks ? connection->requests->blocks : NULL;
    request->args_count--;
    for (uint32_t i = 0; i < request->args_count; i++) {
        args[i] = args[i + 1];
        if (blocks != NULL) {
            blocks[i] = blocks[i + 1];
        }
    }
}

bool outlet_take_stopped(struct worker *worker, struct connection *connection,
                         const struct request *request) {
    if (!is_word(connection, request)) {
        return false;
    }
    take_word(worker, connection, request);
    return true;
}

/* ---- refusals ---- */

void outlet_refuse(struct connection *connection, enum flight_refusal refusal) {
    const char line[] = {FLIGHT_REFUSAL_TYPE, (char)refusal, '\r', '\n'};
    buffer_append(&connection->reply.buffer, line, sizeof(line));
    if (connection_in_multi(connection)) {
        transaction_close(connection->transaction);
    }
    forget_tries(connection);
    connection->outlet->is_refusing = true;
    connection->outlet->is_recalled = false;
    follow_state(connection);
}

void outlet_turn_away(struct connection *connection, struct reply_mark mark) {
    /* The front sends only keys of one shard, so a request that crosses shards has met a move. */
    static const char *const codes[] = {"MOVED ",       "ASK ",     "TRYAGAIN ",
                                        "CLUSTERDOWN ", "LOADING ", (CLUSTER_CROSSES_SHARDS)};
    const struct buffer *buffer = &connection->reply.buffer;
    if (mark.at == buffer->length || buffer->bytes[mark.at] != '-' ||
        (connection->outlet->mode & TUNNEL_ANY_NODE) != 0) {
        return;
    }
    struct span text = span_of(buffer->bytes + mark.at + 1, buffer->length - mark.at - 1);
    const struct span wrapping = span_of_string(TRANSACTION_REFUSED);
    if (span_starts_with(text, wrapping)) {
        text = span_of(text.bytes + wrapping.length, text.length - wrapping.length);
    }
    for (size_t i = 0; i < sizeof(codes) / sizeof(codes[0]); i++) {
        if (span_starts_with(text, span_of_string(codes[i]))) {
            reply_rewind(&connection->reply, mark);
            outlet_refuse(connection, codes[i][0] == 'A' ? FLIGHT_ASK : FLIGHT_NOT_HERE);
            return;
        }
    }
}

/* ---- requests ---- */

bool outlet_allows(const struct worker *worker, const struct connection *connection,
                   const struct request *request) {
    const unsigned mode = connection->outlet->mode;
    if (request->is_for_node) {
        return true;
    }
    if (!forwarding_is_fit(worker) && !replica_reads_may_serve(worker, mode)) {
        return false;
    }
    if (outlet_is_delegate(connection)) {
        return connection->outlet->expected_digest == delegation_digest(worker->node->cluster->map);
    }
    /* Only a primary makes a script wait for the slot locks of its undeclared keys. */
    if (UNLIKELY((mode & TUNNEL_LEASED) != 0) && pins_any(worker->node->keyspace->pins) &&
        (request->command->command->rules & RULE_RUNS_SCRIPT) != 0) {
        return false;
    }
    if (UNLIKELY((mode & (TUNNEL_EXPECTS | TUNNEL_SEARCHES)) != 0)) {
        if ((mode & TUNNEL_SEARCHES) != 0) {
            return turn_words_allow(connection);
        }
        const struct cluster *own = worker->node->cluster;
        return connection->outlet->expected_digest ==
               destination_shard_digest(own->map, own->map->nodes[own->myself].shard);
    }
    /* Admission redirects a request with keys. A queued command is judged with its EXEC. */
    if ((mode & (TUNNEL_ANY_PRIMARY | TUNNEL_ASKING)) != 0 || request->is_step ||
        request_has_one_key(request) || request_is_queued(connection, request)) {
        return true;
    }
    const struct cluster *cluster = worker->node->cluster;
    const struct destination destination = destination_of(worker, connection, request);
    return destination.kind == DESTINATION_FRONT ||
           (destination.kind == DESTINATION_SHARD &&
            destination.shard == cluster->map->nodes[cluster->myself].shard);
}

/* Returns why the request does not run here, if it does not. Admission answers a request that no
 * node would run. */
static enum flight_refusal refusal_of(const struct worker *worker,
                                      const struct connection *connection,
                                      struct request *request) {
    const struct outlet *outlet = connection->outlet;
    const struct node *node = worker->node;
    if (outlet->is_refusing) {
        return FLIGHT_FOLLOWS;
    }
    /* The steps after a PIN that got BUSY have nothing to do, and must not wait for the script. */
    if (outlet->is_recalled ||
        (request->is_step && node_state(node)->busy_error != NULL &&
         connection_has_part(connection) && connection->transaction->is_aborted)) {
        return FLIGHT_NOT_HERE;
    }
    if (outlet->budget_end != 0 && output_offset(connection) >= outlet->budget_end) {
        return FLIGHT_OVER_BUDGET;
    }
    request->is_for_node = request->command == NULL ||
                           !command_arity_fits(request->command->command, request->args_count) ||
                           (outlet->mode & TUNNEL_ANY_NODE) != 0;
    if (!outlet_allows(worker, connection, request)) {
        return (outlet->mode & TUNNEL_REPLICA) != 0 &&
                       !replica_reads_may_serve(worker, outlet->mode)
                   ? FLIGHT_UNFIT
                   : FLIGHT_NOT_HERE;
    }
    if (request->is_for_node || (outlet->mode & TUNNEL_NO_SCRIPT) != 0 ||
        (request->command->command->rules & RULE_RUNS_SCRIPT) == 0) {
        return FLIGHT_NOT_REFUSED;
    }
    const struct queued_command command = request_command(connection, request);
    return node->script_texts->is_missing(node, &command) ? FLIGHT_LACKS_SCRIPT
                                                          : FLIGHT_NOT_REFUSED;
}

/* Answers a request of a user that this node does not have. */
static void reject_stranger(struct worker *worker, struct connection *connection,
                            const struct request *request) {
    const struct cluster *cluster = worker->node->cluster;
    const struct map_facts *facts = &cluster->map->nodes[cluster->myself].facts;
    struct buffer error = BUFFER_EMPTY;
    buffer_format(&error, "NOPERM The request must run on node %s:%u, which has no user '%s'%c",
                  map_facts_host(facts), map_facts_port(facts, false),
                  connection->outlet->missing_user, '\0');
    refusal_reply(worker, connection, request->command, error.bytes);
    buffer_free(&error);
}

/* Acts on a word of the front, at home. RUNS_HERE: the word has become a command, such as EXEC. */
static enum remote_outcome take_any_word(struct worker *worker, struct connection *connection,
                                         struct request *request) {
    ASSERT(connection->home == worker);
    if (is_stand(connection, request)) {
        connection_leave(connection);
        connection_move(connection, CONNECTION_STOPPING, &worker->queues.stopping);
        return REMOTE_TAKEN;
    }
    enum remote_outcome outcome = REMOTE_DONE;
    if (worker->node->cross_shard->take_word(connection, request, &outcome) ||
        catalog_words_take(connection, request, &outcome)) {
        follow_state(connection);
        return outcome;
    }
    take_word(worker, connection, request);
    connection_take_deferred(connection); /* A word has no reply that pushes could follow. */
    return REMOTE_DONE;
}

enum remote_outcome outlet_take(struct worker *worker, struct connection *connection,
                                struct request *request) {
    struct outlet *outlet = connection->outlet;
    if (is_word(connection, request)) {
        if (connection->home != worker) {
            mail_send(worker, connection, connection->home->index);
            return REMOTE_TAKEN;
        }
        const enum remote_outcome outcome = take_any_word(worker, connection, request);
        if (outcome != REMOTE_RUNS_HERE) {
            return outcome;
        }
    } else if (connection_has_part(connection) && !request->is_step) {
        worker->node->cross_shard->queue(connection, request);
        return REMOTE_DONE;
    } else if (outlet_is_delegate(connection) &&
               (connection->remote.operation != NULL || connection_has_exec_answers(connection))) {
        return forwarder_take(worker, connection, request); /* It is too late for a refusal. */
    }
    if (UNLIKELY(outlet->missing_user != NULL)) {
        find_user(connection);
        follow_state(connection);
    }
    const struct reply_mark mark = reply_mark_here(&connection->reply);
    const enum flight_refusal refusal = refusal_of(worker, connection, request);
    if (refusal != FLIGHT_NOT_REFUSED) {
        outlet_refuse(connection, refusal);
    } else if (UNLIKELY(outlet->missing_user != NULL)) {
        reject_stranger(worker, connection, request);
    } else if (outlet_is_delegate(connection)) {
        return delegation_take(worker, connection, request);
    } else {
        connection->flags |= (outlet->mode & TUNNEL_ASKING) != 0 ? CONNECTION_ASKING : 0;
        request->is_trusted |= (outlet->mode & TUNNEL_TRUSTED) != 0;
        return REMOTE_RUNS_HERE;
    }
    dispatch_end_reply(worker, connection, mark);
    return REMOTE_DONE;
}

/* ---- blocking commands ---- */

void outlet_tell_wait(struct connection *connection) {
    const struct blocked *blocked = connection->blocked;
    outlet_tell_wait_until(connection,
                           blocked->due_us == DEADLINE_NEVER ? 0 : blocked->due_us / US_PER_MS,
                           waiter_note(blocked));
}

void outlet_tell_wait_until(struct connection *connection, int64_t due_ms, struct span note) {
    const int64_t left_ms = due_ms - clock_monotonic_us() / US_PER_MS;
    struct reply *reply = connection_push_reply(connection);
    buffer_append_string(&reply->buffer, TUNNEL_WAITS);
    reply_integer(reply, due_ms == 0 ? 0 : left_ms < 1 ? 1 : left_ms);
    reply_bulk(reply, note);
    connection_pushed(connection);
}
