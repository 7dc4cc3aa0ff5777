#include "core/access/counterparts.h"

#include "core/access/categories.h"

#define COUNT_OF(array) (sizeof(array) / sizeof((array)[0]))
#define SLOT_MOVERS "cluster|setslot cluster|migration"

static const struct mighty_command {
    const char *name; /* of a container: all its subcommands but HELP */
    const char *counterparts;
    bool is_in_redis_container; /* so the container's name does not count as naming the command */
    unsigned only_forbidding;   /* categories that forbid the command, and never allow it */
} mighty_commands[] = {
    /* UNDO replaces all data, and reads data that was deleted. It is meant for administrators. */
    {"undo", "flushall replicaof", false, CATEGORY_WRITE | CATEGORY_SLOW},
    {"clusterscan", "scan keys", false, 0},
    {"memory|patterns", "scan keys", true, 0},
    {"commandlog|get", "slowlog|get monitor", false, 0},
    {"commandlog|reset", "slowlog|reset", false, 0},
    {"acl|override", "acl|setuser", true, 0},
    {"acl|overrides", "acl|list", true, 0},
    {"config|override", "config|set", true, 0},
    {"config|overrides", "config|get", true, 0},
    {"config|pending", "config|get", true, 0},
    {"cluster|follow", "replicaof cluster|replicate", true, 0},
    {"cluster|override", "cluster|failover cluster|reset", true, 0},
    {"cluster|site", "cluster|failover cluster|reset", true, 0},
    {"cluster|rebalance", SLOT_MOVERS, true, 0},
    {"cluster|unsafe-scripts", SLOT_MOVERS, true, 0},
    {"cluster|migrateslots", SLOT_MOVERS, true, 0},
    {"cluster|set-databases", SLOT_MOVERS, true, 0},
    {"cluster|set-sharded-databases", "cluster|set-databases", true, 0}, /* after that row */
    {"cluster|cancelslotmigrations", SLOT_MOVERS, true, 0},
};

/* How rules allow a command. A later rule that allows it never lowers this. */
enum grant { GRANT_NONE, GRANT_AMONG_MANY, GRANT_BY_NAME };

/* The grant for ENTRY after one more RULE. */
static enum grant apply_rule(const struct mighty_command *mighty, const struct command_entry *entry,
                             enum grant before, struct span rule) {
    struct span name = rule_behind(rule, 1);
    enum grant given = GRANT_NONE;
    if (span_is(name, entry->full_name)) {
        given = GRANT_BY_NAME;
    } else if (entry->parent != NULL && span_is(name, entry->parent->full_name)) {
        given = mighty->is_in_redis_container ? GRANT_AMONG_MANY : GRANT_BY_NAME;
    } else if (rule_begins_with(name, '@')) {
        unsigned category = category_named(rule_behind(name, 1)) & categories_of(entry->command);
        if (category == 0) {
            return before;
        }
        given = (category & mighty->only_forbidding) != 0 ? GRANT_NONE : GRANT_AMONG_MANY;
    } else {
        return before;
    }
    if (rule_begins_with(rule, '-')) {
        return GRANT_NONE;
    }
    return given > before ? given : before;
}

static bool allows_counterpart(const struct command_set *set, const struct command_table *commands,
                               const struct mighty_command *mighty) {
    for (struct span rest = span_of_string(mighty->counterparts); rest.length != 0;) {
        const struct command_entry *entry = command_table_named(commands, rule_take_word(&rest));
        if (entry != NULL && command_set_has(set, entry)) {
            return true;
        }
    }
    return false;
}

static void settle_entry(struct command_set *set, const struct command_table *commands,
                         const struct mighty_command *mighty, const struct command_entry *entry) {
    enum grant grant = set->begins_with_all ? GRANT_AMONG_MANY : GRANT_NONE;
    for (struct span rest = buffer_span(&set->rules); rest.length != 0;) {
        grant = apply_rule(mighty, entry, grant, rule_take_word(&rest));
    }
    command_set_put(set, entry,
                    grant == GRANT_BY_NAME ||
                        (grant == GRANT_AMONG_MANY && allows_counterpart(set, commands, mighty)));
}

void counterparts_settle(struct command_set *set, const struct command_table *commands) {
    if (set->rules.length == 0) {
        return; /* The set has all commands, or none. */
    }
    for (size_t i = 0; i < COUNT_OF(mighty_commands); i++) {
        const struct mighty_command *mighty = &mighty_commands[i];
        const struct command_entry *named =
            command_table_named(commands, span_of_string(mighty->name));
        if (named == NULL) {
            continue; /* Tools and tests have smaller tables. */
        }
        if (named->command->subcommands == NULL) {
            settle_entry(set, commands, mighty, named);
        }
        for (size_t j = named->number + 1;
             j < command_table_count(commands) && command_table_at(commands, j)->parent == named;
             j++) {
            const struct command_entry *entry = command_table_at(commands, j);
            if (strcmp(entry->command->name, "help") != 0) {
                settle_entry(set, commands, mighty, entry);
            }
        }
    }
}
