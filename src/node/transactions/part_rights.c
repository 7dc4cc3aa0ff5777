#include "node/transactions/part_rights.h"

#include "base/protocol/resp_command.h"
#include "core/access/user.h"
#include "node/forwarding/tunnel_words.h"
#include "node/transactions/step_words.h"
#include "node/worker/access/login.h"
#include "node/worker/request/client_transaction.h"
#include "node/worker/session/transactions.h"

#define SEPARATOR '\n'

void part_rights_clear(struct part_rights *rights) {
    if (rights->user != NULL) {
        user_free(rights->user);
    }
    *rights = (struct part_rights){.is_fixed = false};
}

void part_rights_fix(struct part_rights *rights, const struct connection *connection) {
    part_rights_clear(rights);
    rights->is_fixed = transaction_may_need(connection, NEED_RUN_CHECKS);
    if (rights->is_fixed && (connection->flags & CONNECTION_RESTRICTED) != 0) {
        rights->user = user_copy(connection->user);
    }
}

/* ---- records ---- */

/* Appends the word `as` with its argument. */
static void append_word(struct buffer *record, struct span argument) {
    resp_command_begin(record, 3);
    resp_command_argument(record, span_of("", 0));
    resp_command_argument(record, span_of_string(TUNNEL_AS));
    resp_command_argument(record, argument);
}

/* Appends the user's name and rules. The root permissions are written as one more selector, which
 * permits the same commands. */
static void describe(const struct user *user, struct buffer *text) {
    buffer_format(text, "%s%c", user->name, SEPARATOR);
    for (size_t i = 0; i < user->selectors_count; i++) {
        buffer_append_byte(text, '(');
        selector_describe(&user->selectors[i], text);
        buffer_format(text, ")%c", SEPARATOR);
    }
}

void part_rights_append(const struct part_rights *rights, const struct connection *connection,
                        struct buffer *record) {
    if (rights->user != NULL) {
        struct buffer text = BUFFER_EMPTY;
        describe(rights->user, &text);
        append_word(record, buffer_span(&text));
        append_word(record, span_of_string(rights->user->name));
        buffer_free(&text);
    } else if (!rights->is_fixed && (connection->flags & CONNECTION_RESTRICTED) != 0) {
        append_word(record, span_of_string(connection->user->name));
    }
}

/* Reverses describe(). Returns NULL if this node does not understand the text. */
static struct user *parse(const struct node *node, struct span text) {
    const struct rule_setting setting = {.commands = node->commands};
    struct span word;
    if (!span_take_until(&text, SEPARATOR, &word) || !rule_is_word(word)) {
        return NULL;
    }
    struct user *user = user_new(word, false);
    struct rule_error error;
    while (span_take_until(&text, SEPARATOR, &word)) {
        if (!user_apply(user, &setting, &word, 1, &error)) {
            user_free(user);
            return NULL;
        }
    }
    return user;
}

void part_rights_take_word(struct part_rights *rights, struct connection *connection,
                           struct span argument) {
    const struct node *node = connection->home->node;
    if (span_equal(argument, span_of_string(TUNNEL_SUPERUSER))) {
        part_rights_clear(rights);
        login_as(connection, &user_superuser);
    } else if (memchr(argument.bytes, SEPARATOR, argument.length) != NULL) {
        part_rights_clear(rights);
        rights->user = parse(node, argument);
        rights->is_fixed = rights->user != NULL;
    } else {
        const struct user *user = users_find(&node_state(node)->users, argument);
        login_as(connection, user != NULL ? user : &user_deleted);
    }
}

/* ---- running ---- */

/* Switches the permission checks of the connection on or off. */
static void set_restricted(struct connection *connection, bool is_restricted) {
    connection->flags &= ~(unsigned)CONNECTION_RESTRICTED;
    connection->flags |= is_restricted ? CONNECTION_RESTRICTED : 0;
}

void part_rights_run(const struct part_rights *rights, struct session *session) {
    struct connection *connection = session->connection;
    const struct user *current = connection->user;
    if (rights->is_fixed) {
        connection->user = rights->user != NULL ? rights->user : current;
        set_restricted(connection, rights->user != NULL);
    }
    transaction_run(session);
    if (rights->user != NULL && connection->user == rights->user) {
        connection->user = current;
    }
    set_restricted(connection, !connection->user->is_unrestricted);
}
