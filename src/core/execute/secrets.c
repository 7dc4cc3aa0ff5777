#include "core/execute/secrets.h"

#define LAST_BIT 63
#define MIGRATE_FIRST_OPTION 6

struct search {
    const struct queued_command *command;
    uint32_t start; /* index of the name of the command to search */
    uint64_t bits;
    struct span *copy; /* NULL, or arguments in which `text` replaces the secrets */
    struct span text;
};

/* Marks up to COUNT arguments after INDEX. Returns the index of the last one. */
static uint32_t mark_after(struct search *search, uint32_t index, uint32_t count) {
    for (; count > 0 && index + 1 < search->command->args_count; count--) {
        index++;
        search->bits |= UINT64_C(1) << (index < LAST_BIT ? index : LAST_BIT);
        if (search->copy != NULL) {
            search->copy[index] = search->text;
        }
    }
    return index;
}

/* MIGRATE ... [AUTH password] [AUTH2 user password] [KEYS key ...] */
static void search_migrate(struct search *search) {
    const struct span *args = search->command->args;
    for (uint32_t i = search->start + MIGRATE_FIRST_OPTION;
         i < search->command->args_count && !span_is(args[i], "keys"); i++) {
        if (span_is(args[i], "auth")) {
            i = mark_after(search, i, 1);
        } else if (span_is(args[i], "auth2")) {
            i = mark_after(search, i, 2);
        }
    }
}

/* HELLO version [AUTH user password] [SETNAME name]. The version may have been forgotten. */
static void search_hello(struct search *search) {
    for (uint32_t i = search->start + 1; i < search->command->args_count; i++) {
        if (span_is(search->command->args[i], "auth")) {
            i = mark_after(search, i, 2);
        } else if (span_is(search->command->args[i], "setname")) {
            i++;
        }
    }
}

/* Returns the index at which a command quotes another one, or 0. Cluster clients send MIGRATE to
 * COMMAND GETKEYS in order to route it. */
static uint32_t quoted_index(struct span name) {
    if (span_is(name, "command|getkeys") || span_is(name, "command|getkeysandflags")) {
        return 2;
    }
    return span_is(name, "acl|dryrun") ? 3 : 0;
}

/* Marks the secrets of any command that MONITOR can show or that a shard can prepare. */
static void search_command(struct search *search) {
    if (search->command->command->command->session == NULL) {
        return; /* Data commands have no secrets, and every cross-shard request gets here. */
    }
    struct span name = span_of_string(search->command->command->full_name);
    search->start = quoted_index(name);
    if (search->start != 0 && search->start < search->command->args_count) {
        name = search->command->args[search->start];
    }
    if (span_is(name, "auth")) {
        mark_after(search, search->start, UINT32_MAX);
    } else if (span_is(name, "hello")) {
        search_hello(search);
    } else if (span_is(name, "migrate")) {
        search_migrate(search);
    }
}

uint64_t secrets_find(const struct queued_command *command) {
    struct search search = {.command = command};
    search_command(&search);
    return search.bits;
}

void secrets_replace(const struct queued_command *command, struct span *args, struct span text) {
    search_command(&(struct search){.command = command, .copy = args, .text = text});
}
