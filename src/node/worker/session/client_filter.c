#include "node/worker/session/client_filter.h"

#include "base/compare.h"
#include "base/io/clock.h"
#include "base/memory.h"
#include "core/access/users.h"
#include "node/worker/request/session.h"
#include "node/worker/session/transactions.h"

#include <stdlib.h>
#include <string.h>

/* The letters that CLIENT LIST of Valkey can show. */
#define FLAG_LETTERS "OSMPxbtRBdcuAUreTIiEN"

/* The word of each condition, and that of its opposite. */
static const char *const words[CLIENT_TRAITS][2] = {
    [CLIENT_ID] = {"id", "not-id"},
    [CLIENT_TYPE] = {"type", "not-type"},
    [CLIENT_ADDRESS] = {"addr", "not-addr"},
    [CLIENT_OWN_ADDRESS] = {"laddr", "not-laddr"},
    [CLIENT_IP] = {"ip", "not-ip"},
    [CLIENT_USER] = {"user", "not-user"},
    [CLIENT_NAME] = {"name", "not-name"},
    [CLIENT_LIBRARY_NAME] = {"lib-name", "not-lib-name"},
    [CLIENT_LIBRARY_VERSION] = {"lib-ver", "not-lib-ver"},
    [CLIENT_DATABASE] = {"db", "not-db"},
    [CLIENT_FLAGS] = {"flags", "not-flags"},
    [CLIENT_CAPABILITIES] = {"capa", "not-capa"},
    [CLIENT_AGE] = {"maxage", NULL},
    [CLIENT_IDLE] = {"idle", NULL},
};

/* A condition by its name. */
struct word {
    enum client_trait trait;
    bool is_negated;
};

static bool find_word(struct span text, struct word *word) {
    for (unsigned i = 0; i < 2 * CLIENT_TRAITS; i++) {
        if (words[i / 2][i % 2] != NULL && span_is(text, words[i / 2][i % 2])) {
            *word = (struct word){.trait = (enum client_trait)(i / 2), .is_negated = i % 2 != 0};
            return true;
        }
    }
    return false;
}

bool client_filter_knows(struct span word) {
    return span_is(word, "skipme") || find_word(word, &(struct word){.is_negated = false});
}

/* Whether each byte of `letters` is among those of `all`. */
static bool are_among(struct span letters, const char *all) {
    for (size_t i = 0; i < letters.length; i++) {
        if (letters.bytes[i] == '\0' || strchr(all, letters.bytes[i]) == NULL) {
            return false;
        }
    }
    return true;
}

/* Orders client IDs from the smallest to the largest. */
static int compare_ids(const void *lhs, const void *rhs) {
    return COMPARE(*(const int64_t *)lhs, *(const int64_t *)rhs);
}

/* Sorts the IDs of a condition for binary search. */
static void sort_ids(struct client_condition *condition) {
    if (condition->ids != NULL) {
        qsort(condition->ids, (size_t)condition->number, sizeof(*condition->ids), compare_ids);
    }
}

/* ---- parsing: each function answers false if the reply says what is wrong ---- */

/* Adds all numbers from argument *i on to the IDs of the condition, and leaves *i at the last
 * one. */
static bool parse_ids(struct session *session, uint32_t *i, struct client_condition *condition) {
    size_t count = 0;
    int64_t id = 0;
    while (*i + count < session->args_count && number_parse(condition->value[count], &id)) {
        count++;
    }
    if (condition->ids == NULL) {
        condition->ids = memory_alloc(session->args_count * sizeof(id));
    }
    bool is_valid = count > 0;
    for (size_t k = 0; is_valid && k < count; k++) {
        is_valid = number_parse(condition->value[k], &id) && id > 0;
        condition->ids[condition->number++] = id;
    }
    if (!is_valid) {
        reply_error(session->reply, "ERR client-id should be greater than 0");
        return false;
    }
    *i += (uint32_t)count - 1;
    return true;
}

static bool parse_type(struct session *session, struct client_condition *condition) {
    enum client_type type = CLIENT_TYPE_NORMAL;
    if (!client_type_parse(*condition->value, &type)) {
        reply_error_format(session->reply, "ERR Unknown client type '%.*s'",
                           (int)condition->value->length, condition->value->bytes);
        return false;
    }
    condition->number = type;
    return true;
}

static bool parse_user(struct session *session, struct span name) {
    if (users_find(&node_state(session_node(session))->users, name) == NULL) {
        reply_error_format(session->reply, "ERR No such user '%.*s'", (int)name.length, name.bytes);
        return false;
    }
    return true;
}

static bool parse_database(struct session *session, struct word word,
                           struct client_condition *condition) {
    const char *name = word.is_negated ? "NOT-DB" : "DB";
    uint32_t count = session_node(session)->keyspace->database_count;
    if (!number_parse(*condition->value, &condition->number)) {
        reply_error_format(session->reply, "ERR %s is not an integer or out of range", name);
        return false;
    }
    if (condition->number < 0 || condition->number >= count) {
        reply_error_format(session->reply, "ERR %s number should be between 0 and %u", name,
                           count - 1);
        return false;
    }
    return true;
}

static bool parse_letters(struct session *session, struct word word, struct span letters) {
    bool is_flags = word.trait == CLIENT_FLAGS;
    const char *opposite = is_flags ? "NOT-FLAGS" : "NOT-CAPA";
    if (!are_among(letters, is_flags ? FLAG_LETTERS : "r")) {
        reply_error_format(session->reply, "ERR Unknown %s found in the %s filter: %.*s",
                           words[word.trait][0], word.is_negated ? opposite : "provided",
                           (int)letters.length, letters.bytes);
        return false;
    }
    return true;
}

static bool parse_seconds(struct session *session, const char *name,
                          struct client_condition *condition) {
    if (!number_parse(*condition->value, &condition->number)) {
        reply_error_format(session->reply, "ERR %s is not an integer or out of range", name);
        return false;
    }
    if (condition->number < 1) {
        reply_error_format(session->reply, "ERR %s should be greater than 0", name);
        return false;
    }
    return true;
}

/* Takes the value of a condition, at argument *i. */
static bool parse_value(struct session *session, uint32_t *i, struct word word,
                        struct client_condition *condition) {
    condition->value = &session->args[*i];
    switch (word.trait) {
    case CLIENT_ID:
        /* Repeated IDs accumulate, as in Valkey. But CLIENT KILL of Redis uses only the last ID. */
        if (!word.is_negated && span_is(session->args[1], "kill")) {
            condition->number = 0;
        }
        return parse_ids(session, i, condition);
    case CLIENT_TYPE:
        return parse_type(session, condition);
    case CLIENT_USER:
        return parse_user(session, *condition->value);
    case CLIENT_DATABASE:
        return parse_database(session, word, condition);
    case CLIENT_FLAGS:
    case CLIENT_CAPABILITIES:
        return parse_letters(session, word, *condition->value);
    case CLIENT_AGE:
    case CLIENT_IDLE:
        return parse_seconds(session, words[word.trait][0], condition);
    default:
        return true;
    }
}

bool client_filter_parse(struct session *session, struct client_filter *filter) {
    for (uint32_t i = 2; i < session->args_count; i++) {
        struct span name = session->args[i++];
        bool has_value = i < session->args_count;
        struct word word;
        if (has_value && span_is(name, "skipme") &&
            (span_is(session->args[i], "yes") || span_is(session->args[i], "no"))) {
            filter->skips_me = span_is(session->args[i], "yes");
        } else if (!has_value || !find_word(name, &word)) {
            session_reply_syntax_error(session);
            return false;
        } else if (!parse_value(session, &i, word,
                                &filter->conditions[word.trait][word.is_negated])) {
            return false;
        }
    }
    sort_ids(&filter->conditions[CLIENT_ID][0]);
    sort_ids(&filter->conditions[CLIENT_ID][1]);
    return true;
}

void client_filter_free(struct client_filter *filter) {
    memory_free(filter->conditions[CLIENT_ID][0].ids);
    memory_free(filter->conditions[CLIENT_ID][1].ids);
}

/* ---- choosing ---- */

/* A text that was never set equals nothing, not even the empty text. */
static bool is_text(struct span wanted, const char *text) {
    return text != NULL && span_equal(wanted, span_of_string(text));
}

/* The address without its port, and without the brackets of IPv6. */
static struct span ip_of(const char *address) {
    const char *colon = strrchr(address, ':');
    size_t length = colon == NULL ? 0 : (size_t)(colon - address);
    return address[0] == '[' && length >= 2 ? span_of(address + 1, length - 2)
                                            : span_of(address, length);
}

static bool has_flags(const struct session *session, const struct client *client,
                      struct span letters) {
    char flags[CLIENT_FLAGS_BYTES];
    if (client->link != NULL) {
        return are_among(letters, client->link->is_primary ? "M" : "S");
    }
    client_info_flags(client->connection, transaction_has_lost(session->worker, client->connection),
                      flags);
    return are_among(letters, flags);
}

/* The age of a client, or how long it has been idle. */
static int64_t seconds_of(const struct client *client, enum client_trait trait) {
    const struct connection *connection = client->connection;
    const struct client_link *link = client->link;
    if (link != NULL) {
        int64_t since_ms = trait == CLIENT_AGE ? link->created_ms : link->heard_ms;
        return (clock_monotonic_us() / 1000 - since_ms) / 1000;
    }
    int64_t since_ms =
        trait == CLIENT_AGE ? connection->origin.created_ms : connection->last_active_ms;
    return (connection->home->steady_ms - since_ms) / 1000;
}

/* Whether the client meets the condition, read without NOT-. A link has no names, and database
 * 0. */
static bool meets(const struct session *session, const struct client *client,
                  enum client_trait trait, const struct client_condition *condition) {
    static const struct connection of_link = {.client.name = NULL};
    const struct connection *connection = client->link != NULL ? &of_link : client->connection;
    struct span value = *condition->value;
    int64_t id = (int64_t)client->id;
    switch (trait) {
    case CLIENT_ID:
        return bsearch(&id, condition->ids, (size_t)condition->number, sizeof(id), compare_ids) !=
               NULL;
    case CLIENT_TYPE:
        return client->type == condition->number;
    case CLIENT_ADDRESS:
        return is_text(value, client->peer);
    case CLIENT_OWN_ADDRESS:
        return is_text(value, client->own);
    case CLIENT_IP:
        return span_equal(value, ip_of(client->peer));
    case CLIENT_USER:
        return is_text(value, client->user);
    case CLIENT_NAME:
        return is_text(value, connection->client.name);
    case CLIENT_LIBRARY_NAME:
        return is_text(value, connection->client.library_name);
    case CLIENT_LIBRARY_VERSION:
        return is_text(value, connection->client.library_version);
    case CLIENT_DATABASE:
        return connection->database == condition->number;
    case CLIENT_FLAGS:
        return has_flags(session, client, value);
    case CLIENT_CAPABILITIES:
        return are_among(value, connection->client.follows_redirects ? "r" : "");
    default:
        return seconds_of(client, trait) >= condition->number;
    }
}

bool client_is_caller(const struct session *session, const struct client *client) {
    const struct connection *running = session->connection;
    const struct connection *connection = client->connection;
    if (connection == NULL || !running->remote.reports_share) {
        return connection == running;
    }
    return connection->remote.operation != NULL && connection->last_command == session->command &&
           strcmp(connection->origin.peer, running->origin.peer) == 0;
}

bool client_filter_fits(const struct client_filter *filter, const struct session *session,
                        const struct client *client) {
    for (unsigned i = 0; i < 2 * CLIENT_TRAITS; i++) {
        const struct client_condition *condition = &filter->conditions[i / 2][i % 2];
        if (condition->value != NULL &&
            meets(session, client, (enum client_trait)(i / 2), condition) == (i % 2 != 0)) {
            return false;
        }
    }
    return !filter->skips_me || !client_is_caller(session, client);
}
