/* COMMAND: what the rows of the command table say, in Redis' form. INFO is in command_info.c, DOCS
 * in command_docs.c. */
#include "base/glob.h"
#include "base/memory.h"
#include "core/access/categories.h"
#include "node/server/commands/command_info.h"
#include "node/server/commands/server_commands.h"
#include "node/worker/access/sentinel_face.h"
#include "node/worker/session/modules.h"

#define KEYS_SHOWN_MAX 65536

const struct command_entry *command_named(const struct command_table *table, struct span name) {
    const char *bar = memchr(name.bytes, '|', name.length);
    if (bar == NULL) {
        return command_table_find(table, name);
    }
    size_t length = (size_t)(bar - name.bytes);
    const struct command_entry *container = command_table_find(table, span_of(name.bytes, length));
    return container == NULL ? NULL
                             : command_table_subcommand(table, container,
                                                        span_of(bar + 1, name.length - length - 1));
}

/* Whether the command or subcommand can be called at the session's port. */
static bool is_offered(const struct session *session, const struct command_entry *slot) {
    return session->connection->face == FACE_SENTINEL ? sentinel_face_has(slot) : !slot->is_off;
}

const struct command_entry *command_shown_named(const struct session *session, struct span name) {
    const struct command_table *table = session_node(session)->commands;
    if (session->connection->face != FACE_SENTINEL) {
        return command_named(table, name);
    }
    const struct command_entry *slot = command_table_named(table, name);
    return slot != NULL && sentinel_face_has(slot) ? slot : NULL;
}

bool command_is_shown(const struct session *session, const struct command_entry *slot) {
    return slot->parent == NULL && is_offered(session, slot);
}

/* Returns how many commands are shown at the session's port. */
static size_t command_top_count(const struct session *session) {
    const struct command_table *table = session_node(session)->commands;
    size_t count = 0;
    for (size_t i = 0; i < command_table_count(table); i++) {
        count += command_is_shown(session, command_table_at(table, i)) ? 1 : 0;
    }
    return count;
}

/* Describes all commands of the session's port. */
static void describe_all(struct session *session) {
    const struct command_table *table = session_node(session)->commands;
    reply_array(session->reply, command_top_count(session));
    for (size_t i = 0; i < command_table_count(table); i++) {
        const struct command_entry *slot = command_table_at(table, i);
        if (command_is_shown(session, slot)) {
            command_reply_info(session, slot);
        }
    }
}

/* Replies to COMMAND. Many clients send it when they connect, and the command table never changes
 * after startup, so the first reply in each protocol is kept. */
static void reply_all(struct session *session) {
    if (session->connection->face == FACE_SENTINEL) {
        describe_all(session);
        return;
    }
    struct buffer *text = &session->reply->buffer;
    _Atomic(struct block *) *kept =
        &session_server(session)->command_replies[session->reply->protocol == 3];
    struct block *block = atomic_load(kept);
    if (block != NULL) {
        buffer_append_span(text, block_span(block));
        return;
    }
    const size_t start = text->length;
    describe_all(session);
    block = block_try_new(text->length - start);
    if (block != NULL) {
        block->length = text->length - start;
        memcpy(block->bytes, text->bytes + start, block->length);
        if (!atomic_compare_exchange_strong(kept, &(struct block *){NULL}, block)) {
            block_release(block); /* Another worker was faster. */
        }
    }
}

static void info_command(struct session *session) {
    if (session->args_count == 2) {
        reply_all(session);
        return;
    }
    reply_array(session->reply, session->args_count - 2);
    for (uint32_t i = 2; i < session->args_count && !reply_is_full(session->reply); i++) {
        const struct command_entry *slot = command_shown_named(session, session->args[i]);
        if (slot == NULL) {
            reply_null(session->reply);
        } else {
            command_reply_info(session, slot);
        }
    }
}

static void count_command(struct session *session) {
    reply_integer(session->reply, (int64_t)command_top_count(session));
}

/* ---- COMMAND LIST ---- */

enum list_filter { FILTER_NONE, FILTER_MODULE, FILTER_CATEGORY, FILTER_PATTERN };

/* Tells whether COMMAND LIST FILTERBY shows the command. */
static bool passes(const struct command_entry *slot, enum list_filter filter,
                   struct span argument) {
    switch (filter) {
    case FILTER_NONE:
        return true;
    case FILTER_MODULE:
        return module_has_group(argument, slot->command->group);
    case FILTER_CATEGORY:
        return (categories_of(slot->command) & category_named(argument)) != 0;
    case FILTER_PATTERN:
        return glob_match_nocase(argument, span_of_string(slot->full_name));
    }
    return false;
}

static bool filter_named(struct span name, enum list_filter *filter) {
    static const char *const words[] = {"", "module", "aclcat", "pattern"};
    for (size_t i = 1; i < sizeof(words) / sizeof(words[0]); i++) {
        if (span_is(name, words[i])) {
            *filter = (enum list_filter)i;
            return true;
        }
    }
    return false;
}

static void list_command(struct session *session) {
    enum list_filter filter = FILTER_NONE;
    struct span argument = span_of_string("");
    if (session->args_count != 2) {
        if (session->args_count != 5 || !span_is(session->args[2], "filterby") ||
            !filter_named(session->args[3], &filter)) {
            session_reply_syntax_error(session);
            return;
        }
        argument = session->args[4];
    }
    const struct command_table *table = session_node(session)->commands;
    struct reply_mark mark = reply_mark_here(session->reply);
    size_t found = 0;
    for (size_t i = 0; i < command_table_count(table); i++) {
        const struct command_entry *slot = command_table_at(table, i);
        if (is_offered(session, slot) && passes(slot, filter, argument)) {
            reply_bulk_string(session->reply, slot->full_name);
            found++;
        }
    }
    reply_array_at(session->reply, mark, found);
}

/* ---- COMMAND GETKEYS ---- */

/* The command that the arguments behind COMMAND GETKEYS call, if it has keys. NULL: the reply says
 * why not. */
static const struct command *called_command(struct session *session, const struct span *args,
                                            uint32_t args_count) {
    const struct command_entry *container = NULL;
    const struct command_entry *slot =
        command_table_resolve(session_node(session)->commands, args, args_count, &container);
    if (slot == NULL) {
        reply_error(session->reply, "ERR Invalid command specified");
        return NULL;
    }
    const struct command *command = slot->command;
    if (command->find_keys == NULL &&
        (command_specs_count(command) == 0 || (command->keys[0].flags & KEY_NOT_KEY) != 0)) {
        reply_error(session->reply, "ERR The command has no key arguments");
        return NULL;
    }
    if (!command_arity_fits(command, args_count)) {
        reply_error(session->reply, "ERR Invalid number of arguments specified for command");
        return NULL;
    }
    return command;
}

/* Replies to COMMAND GETKEYS or GETKEYSANDFLAGS. As in Redis, a script call with an invalid number
 * of keys has no keys. */
static void reply_keys(struct session *session, bool with_flags) {
    const struct span *args = session->args + 2;
    uint32_t args_count = session->args_count - 2;
    struct reply *reply = session->reply;
    const struct command *command = called_command(session, args, args_count);
    if (command == NULL) {
        return;
    }
    int max = args_count < KEYS_SHOWN_MAX ? (int)args_count : KEYS_SHOWN_MAX;
    uint32_t *indexes = memory_alloc((size_t)max * sizeof(*indexes));
    int count = command_keys(command, args, args_count, indexes, max);
    count = count < 0 ? 0 : count;
    if (count == 0 && (command->flags & COMMAND_NO_MANDATORY_KEYS) == 0) {
        reply_error(reply, "ERR Invalid arguments specified for command");
        memory_free(indexes);
        return;
    }
    count = count < max ? count : max;
    reply_array(reply, (size_t)count);
    for (int i = 0; i < count; i++) {
        if (with_flags) {
            reply_array(reply, 2);
        }
        reply_bulk(reply, args[indexes[i]]);
        if (with_flags) {
            command_reply_key_flags(reply,
                                    command_key_flags(command, args, args_count, indexes[i]));
        }
    }
    memory_free(indexes);
}

static void getkeys_command(struct session *session) {
    reply_keys(session, false);
}

static void getkeysandflags_command(struct session *session) {
    reply_keys(session, true);
}

#define COMMAND_ROW_FLAGS (COMMAND_LOADING | COMMAND_STALE)

static const char *const list_tips[] = {"nondeterministic_output_order", NULL};

static const struct command command_subcommands[] = {
    {
        .name = "count",
        .arity = 2,
        .flags = COMMAND_ROW_FLAGS,
        .categories = CATEGORY_CONNECTION,
        .session = count_command,
        .is_at_sentinel = true,
        .group = "server",
        .since = "2.8.13",
        .complexity = "O(1)",
        .summary = "Counts the commands.",
        .syntax = "",
    },
    {
        .name = "docs",
        .arity = -2,
        .flags = COMMAND_ROW_FLAGS,
        .categories = CATEGORY_CONNECTION,
        .session = command_docs,
        .is_at_sentinel = true,
        .is_for_inspection = true,
        .group = "server",
        .since = "7.0.0",
        .complexity = "O(N) where N is the number of commands",
        .summary = "Returns documentation for the given commands, or for all.",
        .syntax = "[command-name ...]",
        .tips = list_tips,
    },
    {
        .name = "getkeys",
        .arity = -3,
        .flags = COMMAND_ROW_FLAGS,
        .categories = CATEGORY_CONNECTION,
        .session = getkeys_command,
        .group = "server",
        .since = "2.8.13",
        .complexity = "O(N) where N is the number of arguments",
        .summary = "Returns which arguments of a command are keys.",
        .syntax = "command [arg ...]",
    },
    {
        .name = "getkeysandflags",
        .arity = -3,
        .flags = COMMAND_ROW_FLAGS,
        .categories = CATEGORY_CONNECTION,
        .session = getkeysandflags_command,
        .group = "server",
        .since = "7.0.0",
        .complexity = "O(N) where N is the number of arguments",
        .summary = "Returns which arguments of a command are keys, and how each is accessed.",
        .syntax = "command [arg ...]",
    },
    {
        COMMAND_HELP,
        .categories = CATEGORY_CONNECTION,
        .session = session_help,
        .group = "server",
        .since = "5.0.0",
    },
    {
        .name = "info",
        .arity = -2,
        .flags = COMMAND_ROW_FLAGS,
        .categories = CATEGORY_CONNECTION,
        .session = info_command,
        .is_at_sentinel = true,
        .group = "server",
        .since = "2.8.13",
        .complexity = "O(N) where N is the number of commands",
        .summary = "Returns the arity, flags and key positions of the given commands, or of all.",
        .syntax = "[command-name ...]",
        .tips = list_tips,
    },
    {
        .name = "list",
        .arity = -2,
        .flags = COMMAND_ROW_FLAGS,
        .categories = CATEGORY_CONNECTION,
        .session = list_command,
        .is_at_sentinel = true,
        .group = "server",
        .since = "7.0.0",
        .complexity = "O(N) where N is the number of commands",
        .summary = "Lists the names of commands.",
        .syntax = "[FILTERBY <filterby=MODULE module-name|ACLCAT category|PATTERN pattern>]",
        .tips = list_tips,
    },
    {0},
};

const struct command command_commands[] = {
    {
        .name = "command",
        .arity = -1,
        .flags = COMMAND_ROW_FLAGS,
        .categories = CATEGORY_CONNECTION,
        .session = reply_all,
        .subcommands = command_subcommands,
        .is_at_sentinel = true,
        .is_for_inspection = true,
        .group = "server",
        .since = "2.8.13",
        .complexity = "O(N) where N is the number of commands",
        .summary = "Returns the arity, flags and key positions of all commands.",
        .syntax = "",
        .tips = list_tips,
    },
    {0},
};
