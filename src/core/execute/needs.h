/* Needs: what a request touches, as far as its commands and their arguments tell.
 *
 * MULTI folds each command into one struct needs as it is queued, so questions about the queue cost
 * the same whatever its length. Two kinds of facts can change until EXEC, and are not folded:
 *
 *  - The flags of a script depend on the script cache. EXEC adds them with needs_add_flags().
 *  - The owners of slots depend on the cluster topology. EXEC finds them with request_walk.h.
 *
 * Pure: any thread.
 */
#ifndef TARN_EXECUTE_NEEDS_H
#define TARN_EXECUTE_NEEDS_H

#include "core/execute/queued_command.h"
#include "core/store/features.h"

/* A generous estimate of what a log record adds to each argument of its command. */
#define NEEDS_ARGUMENT_OVERHEAD_BYTES 16
/* These flags say when a command may run. A queue has them only if all its commands do. */
#define NEEDS_COMMON_FLAGS ((unsigned)(COMMAND_LOADING | COMMAND_STALE))

/* The ways in which a command may write. A command with COMMAND_WRITE has all of them. */
enum access {
    ACCESS_EFFECTS = 1 << 0, /* others may see that it has run: also PUBLISH and PFCOUNT */
    ACCESS_LOGS = 1 << 1,    /* its arguments may reach the WAL: also a script, but not PUBLISH */
    ACCESS_KEYS = 1 << 2,    /* it may change its keys: also PFCOUNT, which caches its result */
};

enum need {
    /* Reach: where the command runs on a node with several workers. */
    NEED_STOP = 1 << 0, /* in a stop, if it is queued */
    NEED_HOME = 1 << 1, /* on the connection's home worker. With neither, in its keys' stores */
    /* The state of the node. */
    NEED_IDLE = 1 << 2,         /* no script is busy */
    NEED_ALL_SLOTS = 1 << 3,    /* a replica has received all its slots */
    NEED_LEASE = 1 << 4,        /* a primary in a cluster has its lease ... */
    NEED_STRICT_LEASE = 1 << 5, /* ... even with cluster-allow-reads-when-down */
    NEED_FUNCTIONS = 1 << 6,    /* it changes functions, which an open transaction may call */
    NEED_RUN_CHECKS = 1 << 7,   /* it may use keys that it does not name, which ACL rules cover */
    /* The remaining bits delay the reply until the data that it shows is durable. */
    NEED_QUORUM = 1 << 8,    /* the reply shows data */
    NEED_WHOLE_LOG = 1 << 9, /* the reply may show any change, and not only those of its keys */
};

/* The needs of some commands together. All zero: no command. */
struct needs {
    unsigned any;                /* enum need */
    unsigned access;             /* enum access */
    unsigned flags;              /* enum command_flag, of any command: see needs_flags() */
    unsigned lacked_flags;       /* the flags that some command lacks */
    unsigned rules;              /* enum command_rule, of any command */
    unsigned lacked_write_rules; /* the rules that some command with COMMAND_WRITE lacks */
    bool lacks_script_flags;     /* some command has find_flags, and awaits needs_add_flags() */
    size_t copied_bytes;         /* the sum of queued_command_copied_bytes() */
    size_t log_bytes;            /* an estimate of the log records for the arguments */
    size_t log_buffer_bytes;     /* the part of log_bytes that is not shared with the store */
};

/* Adds a command. If it has find_flags, what depends on its flags is left out. */
void needs_add(struct needs *needs, const struct queued_command *command);
/* Adds what depends on the flags of a command that has find_flags. */
void needs_add_flags(struct needs *needs, const struct queued_command *command, unsigned flags);

/* Returns the flags of the commands together. */
static inline unsigned needs_flags(const struct needs *needs) {
    return (needs->flags & ~NEEDS_COMMON_FLAGS) | (~needs->lacked_flags & NEEDS_COMMON_FLAGS);
}

/* Returns enum need for one command. */
unsigned needs_of_row(const struct command *row);
/* Returns only NEED_STOP, NEED_HOME or 0. */
unsigned needs_reach(const struct command *row);

/* Returns enum access for one command. `flags` are those of the row, or queued_command_flags(). */
static inline unsigned needs_access(const struct command *row, unsigned flags) {
    if ((flags & COMMAND_WRITE) != 0) {
        return ACCESS_EFFECTS | ACCESS_LOGS | ACCESS_KEYS;
    }
    const unsigned effects =
        ACCESS_EFFECTS | ((row->rules & RULE_RUNS_SCRIPT) != 0 ? ACCESS_LOGS : 0);
    return ((flags & COMMAND_MAY_REPLICATE) != 0 ? effects : 0) |
           ((row->keys[0].flags & KEY_RW) != 0 ? ACCESS_KEYS : 0);
}

/* Whether the command has this access. A script is judged by the flags that it declares. */
static inline bool needs_has_access(const struct worker *worker,
                                    const struct queued_command *command, enum access access) {
    const unsigned flags = queued_command_flags(worker, command);
    return (needs_access(command->command->command, flags) & access) != 0;
}

/* Returns the feature level that a command without find_features needs. */
static inline unsigned needs_fixed_level(const struct command *row) {
    const bool may_write = (row->flags & (COMMAND_WRITE | COMMAND_MAY_REPLICATE)) != 0 &&
                           (row->flags & COMMAND_PUBSUB) == 0;
    return row->features == 0 && may_write ? FEATURES_OLDEST : row->features;
}

/* Returns the feature level that the command needs. A queue has no level of its own, because each
 * command was admitted with its level. */
static inline unsigned needs_level(const struct command *row, const struct span *args,
                                   uint32_t args_count) {
    const unsigned found = row->find_features == NULL ? 0 : row->find_features(args, args_count);
    return found != 0 ? found : needs_fixed_level(row);
}

/* NEED_LEASE. Inline, like the next function, because each GET asks. */
static inline bool needs_lease(const struct command *row) {
    return (row->flags & COMMAND_WRITE) != 0 || row->keys[0].flags != 0 ||
           (row->rules & RULE_RUNS_QUEUE) != 0 || (row->categories & CATEGORY_SEARCH) != 0;
}

/* NEED_QUORUM. A reply about the node or the connection needs none. */
static inline bool needs_quorum(const struct command *row) {
    return row->session == NULL || (row->rules & (RULE_MOVES_KEYS | RULE_RUNS_SCRIPT)) != 0 ||
           (row->flags & (COMMAND_GATHERS | COMMAND_PUBSUB)) == COMMAND_GATHERS;
}

/* Whether the command reads or changes data. */
bool needs_data(const struct command *row);

/* Whether such a command is about all keys of the selected database, as DBSIZE is. */
bool needs_whole_database(const struct command *row);

#endif
