#include "node/forwarding/command_reach.h"

#include "base/numbers.h"
#include "base/option.h"
#include "core/forwarding/info_ledger.h"
#include "node/forwarding/fanout_kinds.h"
#include "node/worker/state/cluster.h"

#define COUNT_OF(array) (sizeof(array) / sizeof((array)[0]))

/* Whether the command is CONFIG SET. */
static bool is_config_set(const struct queued_command *command) {
    return strcmp(command->command->full_name, "config|set") == 0;
}

/* Whether CONFIG SET names an option with one of these flags. */
static bool sets_option_with(const struct cluster *cluster, const struct queued_command *command,
                             unsigned flags) {
    for (uint32_t i = 2; i + 1 < command->args_count; i += 2) {
        if ((cluster->option_flags(command->args[i]) & flags) != 0) {
            return true;
        }
    }
    return false;
}

/* Whether CONFIG SET names this option. */
static bool sets_option(const struct queued_command *command, const char *name) {
    for (uint32_t i = 2; i + 1 < command->args_count; i += 2) {
        if (span_is(command->args[i], name)) {
            return true;
        }
    }
    return false;
}

bool command_reach_sets_password(const struct queued_command *command) {
    return is_config_set(command) && sets_option(command, "requirepass");
}

bool command_reach_commits(const struct cluster *cluster, const struct queued_command *command) {
    if ((command->command->command->rules & RULE_CHANGES_CONFIG) == 0) {
        return false;
    }
    /* A standalone port refuses to change a port. requirepass changes the override of the default
     * user, if there is one. */
    return !is_config_set(command) ||
           (command->args_count % 2 == 0 && !sets_option(command, "port") &&
            !sets_option(command, "tls-port") &&
            (sets_option(command, "requirepass") ||
             sets_option_with(cluster, command, OPTION_SHARED)));
}

bool command_reach_only_commits(const struct cluster *cluster,
                                const struct queued_command *command) {
    return command_reach_commits(cluster, command) &&
           !(is_config_set(command) && sets_option_with(cluster, command, OPTION_CREDENTIAL));
}

/* Whether the filters of a CLIENT KILL include exactly one ID or address. */
static bool filters_one_client(const struct queued_command *command) {
    uint32_t count = 0;
    for (uint32_t i = 2; i < command->args_count; i += 2) {
        int64_t second_id = 0;
        if (number_parse(command->args[i], &second_id)) {
            return false;
        }
        count += span_is(command->args[i], "id") || span_is(command->args[i], "addr");
    }
    return count == 1;
}

bool command_reach_names_one_client(const struct queued_command *command) {
    const char *name = command->command->full_name;
    return strcmp(name, "client|unblock") == 0 ||
           (strcmp(name, "client|kill") == 0 &&
            (command->args_count == 3 || filters_one_client(command)));
}

bool command_reach_controls_clients(const struct queued_command *command) {
    const char *name = command->command->full_name;
    return strcmp(name, "client|pause") == 0 || strcmp(name, "client|unpause") == 0 ||
           (strcmp(name, "client|kill") == 0 && !command_reach_names_one_client(command));
}

bool command_reach_concerns_access(const struct cluster *cluster,
                                   const struct queued_command *command) {
    const char *name = command->command->full_name;
    return strncmp(name, "acl|", strlen("acl|")) == 0 || strcmp(name, "client|list") == 0 ||
           command_reach_names_one_client(command) || command_reach_controls_clients(command) ||
           (is_config_set(command) && sets_option_with(cluster, command, OPTION_CREDENTIAL));
}

bool command_reach_shows_section(const struct queued_command *command, const char *section,
                                 bool is_default) {
    for (uint32_t i = 1; i < command->args_count; i++) {
        const struct span name = command->args[i];
        if (span_is(name, section) || (is_default && span_is(name, "default")) ||
            span_is(name, "all") || span_is(name, "everything")) {
            return true;
        }
    }
    return is_default && command->args_count == 1;
}

/* Whether INFO is going to have the section "keyspace". */
static bool shows_keyspace(const struct queued_command *command) {
    return command_reach_shows_section(command, "keyspace", true);
}

/* Whether INFO is going to have the section "persistence". */
static bool shows_saves(const struct queued_command *command) {
    return command_reach_shows_section(command, "persistence", true);
}

/* Whether INFO is going to have a section that cluster-standalone-scope affects. */
static bool shows_statistics(const struct queued_command *command) {
    bool shows = false;
    for (int i = 0; i < INFO_SECTIONS; i++) {
        shows |= command_reach_shows_section(command, info_section_names[i], i < INFO_COMMANDS);
    }
    return shows;
}

#define TO_NODES(kind) .reach = REACH_NODES, .fanout = &(kind)
#define TO_PRIMARIES(kind) .reach = REACH_PRIMARIES, .fanout = &(kind)
#define ANYWHERE .is_queued_anywhere = true

static const struct command_reach rows[] = {
    {.name = "acl|deluser", TO_NODES(fanout_acl_deluser)},
    {.name = "acl|load", TO_NODES(fanout_to_nodes)},
    {.name = "acl|save", TO_NODES(fanout_to_nodes)},
    {.name = "acl|setuser", TO_NODES(fanout_to_nodes)},
    {.name = "bgrewriteaof", TO_PRIMARIES(fanout_to_primaries)},
    {.name = "bgsave", TO_PRIMARIES(fanout_to_primaries)},
    {.name = "config|rewrite", TO_NODES(fanout_to_nodes)},
    {.name = "config|set", TO_NODES(fanout_config_set)},
    {.name = "dbsize", .reach = REACH_DATABASE, .fanout = &fanout_dbsize},
    {.name = "debug", .subcommand = "digest", .reach = REACH_ALL_DATA},
    {.name = "debug", .subcommand = "digest-value", .reach = REACH_KEYS},
    {.name = "debug", .subcommand = "flip-bit", .reach = REACH_KEYS},
    {.name = "debug", .subcommand = "htstats", .reach = REACH_ALL_DATA},
    {.name = "debug", .subcommand = "htstats-key", .reach = REACH_KEYS},
    {.name = "debug", .subcommand = "loadaof", TO_PRIMARIES(fanout_to_primaries)},
    {.name = "debug", .subcommand = "object", .reach = REACH_KEYS},
    {.name = "debug", .subcommand = "populate", .reach = REACH_DATABASE},
    {.name = "debug", .subcommand = "probe", .reach = REACH_KEYS},
    {.name = "debug", .subcommand = "reload", TO_PRIMARIES(fanout_to_primaries)},
    {.name = "debug", .subcommand = "set-active-expire", TO_NODES(fanout_to_nodes), ANYWHERE},
    {.name = "function|delete", TO_PRIMARIES(fanout_to_primaries)},
    {.name = "function|dump", .reach = REACH_ANCHOR},
    {.name = "function|flush", TO_PRIMARIES(fanout_to_primaries)},
    {.name = "function|kill", TO_NODES(fanout_kill), ANYWHERE},
    {.name = "function|list", .reach = REACH_ANCHOR},
    {.name = "function|load", TO_PRIMARIES(fanout_to_primaries)},
    {.name = "function|restore", TO_PRIMARIES(fanout_to_primaries)},
    {.name = "function|stats", .reach = REACH_ANCHOR},
    {.name = "hotkeys|get", TO_PRIMARIES(fanout_hot_keys), ANYWHERE},
    {.name = "hotkeys|reset", TO_PRIMARIES(fanout_scope_change), ANYWHERE},
    {.name = "hotkeys|start", TO_PRIMARIES(fanout_scope_change), ANYWHERE},
    {.name = "hotkeys|stop", TO_PRIMARIES(fanout_scope_change), ANYWHERE},
    {.name = "info",
     .applies = shows_saves,
     .reach = REACH_SAVES,
     .fanout = &fanout_info,
     ANYWHERE},
    {.name = "info",
     .applies = shows_keyspace,
     .reach = REACH_KEYSPACE,
     .fanout = &fanout_info,
     ANYWHERE},
    {.name = "keys", .reach = REACH_DATABASE, .fanout = &fanout_keys},
    {.name = "lastsave", TO_PRIMARIES(fanout_lastsave), ANYWHERE},
    {.name = "publish", TO_NODES(fanout_publish), ANYWHERE},
    {.name = "pubsub|channels", TO_NODES(fanout_channels), ANYWHERE},
    {.name = "pubsub|numpat", TO_NODES(fanout_numpat), ANYWHERE},
    {.name = "pubsub|numsub", TO_NODES(fanout_numsub), ANYWHERE},
    {.name = "pubsub|shardchannels", TO_NODES(fanout_channels), ANYWHERE},
    {.name = "pubsub|shardnumsub", TO_NODES(fanout_numsub), ANYWHERE},
    {.name = "randomkey", .reach = REACH_DATABASE, .fanout = &fanout_randomkey},
    {.name = "save", TO_PRIMARIES(fanout_to_primaries)},
    {.name = "script|flush", TO_NODES(fanout_to_nodes)},
    {.name = "script|kill", TO_NODES(fanout_kill), ANYWHERE},
    {.name = "script|load", TO_NODES(fanout_script_load), ANYWHERE},
    {.name = "spublish", TO_NODES(fanout_publish), ANYWHERE},
    {.name = "undo|apply", .reach = REACH_ALL_DATA},
    {.name = "undo|cancel", .reach = REACH_ALL_DATA},
    {.name = "undo|diff", .reach = REACH_ALL_DATA},
    {.name = "undo|export", .reach = REACH_ALL_DATA},
    {.name = "undo|find", .reach = REACH_ALL_DATA},
    {.name = "undo|history", .reach = REACH_ALL_DATA},
    {.name = "undo|marks", .reach = REACH_ALL_DATA},
    {.name = "undo|read", .reach = REACH_ALL_DATA},
    {.name = "undo|status", .reach = REACH_ALL_DATA},
    {.name = "undo|write", .reach = REACH_ALL_DATA},
    {.name = "wait", .reach = REACH_WRITTEN, .fanout = &fanout_wait, ANYWHERE},
    {.name = "waitaof", .reach = REACH_WRITTEN, .fanout = &fanout_wait, ANYWHERE},
    {.name = "waitstandby", .reach = REACH_WRITTEN, .fanout = &fanout_wait, ANYWHERE},
};

/* The commands that need more nodes outside MULTI than their rows above say. HOTKEYS includes the
 * replicas, because they serve reads, coordinate cross-shard commands and can be promoted. */
static const struct command_reach wider_rows[] = {
    {.name = "function|stats", TO_PRIMARIES(fanout_function_stats)},
    {.name = "hotkeys|get", TO_NODES(fanout_hot_keys)},
    {.name = "hotkeys|reset", TO_NODES(fanout_scope_change)},
    {.name = "hotkeys|start", TO_NODES(fanout_scope_change)},
    {.name = "hotkeys|stop", TO_NODES(fanout_scope_change)},
};

/* The commands that cover all nodes with cluster-standalone-scope cluster. */
static const struct command_reach scope_rows[] = {
    {.name = "client|kill", TO_NODES(fanout_scope_change)},
    {.name = "client|list", TO_NODES(fanout_client_list)},
    {.name = "client|pause", TO_NODES(fanout_scope_change)},
    {.name = "client|unblock", TO_NODES(fanout_scope_change)},
    {.name = "client|unpause", TO_NODES(fanout_scope_change)},
    {.name = "commandlog|get", TO_NODES(fanout_log_get)},
    {.name = "commandlog|len", TO_NODES(fanout_log_len)},
    {.name = "commandlog|reset", TO_NODES(fanout_scope_change)},
    {.name = "config|resetstat", TO_NODES(fanout_scope_change)},
    {.name = "info", .applies = shows_statistics, TO_NODES(fanout_cluster_info)},
    {.name = "latency|doctor", TO_NODES(fanout_latency_text)},
    {.name = "latency|graph", TO_NODES(fanout_latency_text)},
    {.name = "latency|histogram", TO_NODES(fanout_latency_histogram)},
    {.name = "latency|history", TO_NODES(fanout_latency_history)},
    {.name = "latency|latest", TO_NODES(fanout_latency_latest)},
    {.name = "latency|reset", TO_NODES(fanout_scope_change)},
    {.name = "memory|purge", TO_NODES(fanout_scope_change)},
    {.name = "slowlog|get", TO_NODES(fanout_log_get)},
    {.name = "slowlog|len", TO_NODES(fanout_log_len)},
    {.name = "slowlog|reset", TO_NODES(fanout_scope_change)},
};

/* Returns the first of the table's rows that applies to the command, or NULL. */
static const struct command_reach *find_row(const struct command_reach *table, size_t count,
                                            const struct queued_command *command) {
    const char *name = command->command->full_name;
    for (const struct command_reach *at = table; at < table + count; at++) {
        if (at->name[0] == name[0] && strcmp(at->name, name) == 0 &&
            (at->subcommand == NULL || span_is(command->args[1], at->subcommand)) &&
            (at->applies == NULL || at->applies(command))) {
            return at;
        }
    }
    return NULL;
}

const struct fanout_kind *command_reach_extension(const struct queued_command *command,
                                                  bool has_cluster_scope) {
    const struct command_reach *found = find_row(wider_rows, COUNT_OF(wider_rows), command);
    if (found == NULL && has_cluster_scope) {
        found = find_row(scope_rows, COUNT_OF(scope_rows), command);
    }
    return found == NULL ? NULL : found->fanout;
}

const struct command_reach *command_reach_of(const struct cluster *cluster,
                                             const struct queued_command *command) {
    static const struct command_reach own = {.reach = REACH_OWN};
    const struct command *row = command->command->command;
    if (row->keys[0].flags != 0 && (row->keys[0].flags & KEY_NOT_KEY) == 0) {
        return &own;
    }
    if (is_config_set(command) &&
        !sets_option_with(cluster, command, OPTION_SHARED | OPTION_CREDENTIAL)) {
        return &own;
    }
    const struct command_reach *found = find_row(rows, COUNT_OF(rows), command);
    return found == NULL ? &own : found;
}
