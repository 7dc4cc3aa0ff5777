/* Command: a row of the command table. The row is the only place to edit: dispatch, COMMAND,
 * COMMAND DOCS, ACL categories, key positions and the compatibility table come from it.
 *
 * Two types: a data command runs on a struct call; a session command runs on a connection or the
 * node (struct session, which the worker layer defines). Each family's file ends with its rows and
 * exports them (`extern const struct command string_commands[];`, ended by a row without name); the
 * server puts them together in a struct command_table.
 */
#ifndef TARN_COMMANDS_COMMAND_H
#define TARN_COMMANDS_COMMAND_H

#include "base/span.h"
#include "core/commands/call.h"

#include <stdint.h>

struct session;
struct worker;

enum command_flag {
    COMMAND_WRITE = 1 << 0,
    COMMAND_READONLY = 1 << 1,
    COMMAND_DENY_OOM = 1 << 2,
    COMMAND_ADMIN = 1 << 3,
    COMMAND_PUBSUB = 1 << 4,
    COMMAND_NO_SCRIPT = 1 << 5,
    COMMAND_BLOCKING = 1 << 6,
    COMMAND_LOADING = 1 << 7,
    COMMAND_STALE = 1 << 8,
    COMMAND_SKIP_MONITOR = 1 << 9,
    COMMAND_SKIP_SLOWLOG = 1 << 10,
    COMMAND_ASKING = 1 << 11,
    COMMAND_FAST = 1 << 12,
    COMMAND_NO_AUTH = 1 << 13,
    COMMAND_MAY_REPLICATE = 1 << 14,
    COMMAND_NO_MULTI = 1 << 15,
    COMMAND_MOVABLE_KEYS = 1 << 16,
    COMMAND_ALLOW_BUSY = 1 << 17,
    COMMAND_NO_ASYNC_LOADING = 1 << 18,
    COMMAND_NO_MANDATORY_KEYS = 1 << 19,
    COMMAND_PROTECTED = 1 << 20,
    /* Ours, not shown: where the command runs when there are several workers. */
    COMMAND_ALL_WORKERS = 1 << 24, /* on the connection's worker while all others stand still */
    COMMAND_GATHERS = 1 << 25,     /* in each store, or on each worker, in turn: struct gather */
    COMMAND_BY_CURSOR = 1 << 26,   /* in the store of the slot in args[1], a cursor */
    COMMAND_BY_KEYS = 1 << 28,     /* a session command that needs the stores of its keys: WATCH */
    COMMAND_SYSTEM = 1 << 29,      /* for the server's own use: COMMAND DOCS says syscmd */
    COMMAND_WAITS = 1 << 30,       /* its reply may wait for a job that it begins */
    COMMAND_SAMPLED = 1 << 27,     /* as fast as a COMMAND_FAST one: timed by sample */
};

/* What admission to a run depends on, beyond flags: ours, not shown. */
enum command_rule {
    RULE_NEVER_QUEUED = 1 << 0,     /* runs at once inside MULTI */
    RULE_RUNS_QUEUE = 1 << 1,       /* EXEC: needs what the queued commands need */
    RULE_WHILE_SUBSCRIBED = 1 << 2, /* for RESP2 clients that listen, too */
    RULE_TELLS_HEALTH = 1 << 3,     /* refused when writes are: who watches the node sees it */
    RULE_FLUSHES_ALL = 1 << 4,      /* FLUSHALL: done when no snapshot brings the keys back */
    RULE_WHILE_INCOMPLETE = 1 << 5, /* asks for no data: while a replica lacks slots, too */
    RULE_ASKS = 1 << 6,             /* ASKING: for the command behind it */
    RULE_CHANGES_MAP = 1 << 7,      /* of the cluster: EXEC asks for it before it runs its queue */
    RULE_MOVES_KEYS = 1 << 8,       /* MIGRATE: runs at both ends of a slot that is moved */
    RULE_LOGS_IN = 1 << 9,          /* REPLCONF: itself refuses who is not logged in */
    RULE_DELETES = 1 << 10,         /* frees room, adds no data: let through where disks are full */
    RULE_TAKES_COUNT = 1 << 11,     /* a count may follow the key, which makes a long run of it */
    RULE_RUNS_SCRIPT = 1 << 12,     /* EVAL, FCALL: commands run inside, on data */
    RULE_SENTINEL_ONLY = 1 << 18,   /* SENTINEL: its entries are off but at the Sentinel port */
    RULE_RESTORES = 1 << 19,        /* RESTORE: a large payload takes several runs: restoring.h */
    RULE_READS_IN_STEPS = 1 << 20,  /* MGET: needs one store at a time; call_reach() */
    RULE_CHANGES_CONFIG = 1 << 21,  /* may commit overrides to the cluster before it runs */
    RULE_SHARES_VALUE = 1 << 22,    /* SET: the WAL does not copy a large argument 2 */
    RULE_READS_LONG = 1 << 23,      /* a large reply is written in steps: long_read/long_read.h */
    RULE_COPIES_STRINGS = 1 << 24,  /* GET: only call_reply_string() reads its values */
    RULE_SKIPS_WAL = 1 << 25,       /* INFO: does not wait for the writes of other clients */
    RULE_COPIES_VALUE = 1 << 26,    /* RENAME: a large value takes several runs: copying.h */
    RULE_SEARCHES = 1 << 27,        /* FT.SEARCH: uses keys that no argument names, in steps */
};

/* The commands whose replies are under the work budget. */
constexpr unsigned RULES_LONG_REPLY = RULE_READS_LONG | RULE_SEARCHES;

/* ACL categories beyond those that follow from flags and group. */
enum command_category {
    CATEGORY_KEYSPACE = 1 << 0,
    CATEGORY_READ = 1 << 1,
    CATEGORY_WRITE = 1 << 2,
    CATEGORY_SET = 1 << 3,
    CATEGORY_SORTED_SET = 1 << 4,
    CATEGORY_LIST = 1 << 5,
    CATEGORY_HASH = 1 << 6,
    CATEGORY_STRING = 1 << 7,
    CATEGORY_BITMAP = 1 << 8,
    CATEGORY_HYPERLOGLOG = 1 << 9,
    CATEGORY_GEO = 1 << 10,
    CATEGORY_STREAM = 1 << 11,
    CATEGORY_PUBSUB = 1 << 12,
    CATEGORY_ADMIN = 1 << 13,
    CATEGORY_FAST = 1 << 14,
    CATEGORY_SLOW = 1 << 15,
    CATEGORY_BLOCKING = 1 << 16,
    CATEGORY_DANGEROUS = 1 << 17,
    CATEGORY_CONNECTION = 1 << 18,
    CATEGORY_TRANSACTION = 1 << 19,
    CATEGORY_SCRIPTING = 1 << 20,
    CATEGORY_JSON = 1 << 21,
    CATEGORY_BLOOM = 1 << 22,
    CATEGORY_SEARCH = 1 << 23,
};

enum key_flag {
    KEY_RO = 1 << 0,
    KEY_RW = 1 << 1,
    KEY_OW = 1 << 2,
    KEY_RM = 1 << 3,
    KEY_ACCESS = 1 << 4,
    KEY_UPDATE = 1 << 5,
    KEY_INSERT = 1 << 6,
    KEY_DELETE = 1 << 7,
    KEY_NOT_KEY = 1 << 8,
    KEY_INCOMPLETE = 1 << 9,
    KEY_VARIABLE_FLAGS = 1 << 10,
};

/* Where keys stand, in Redis' terms: begin_search and find_keys. */
struct key_spec {
    unsigned flags; /* enum key_flag; 0: no spec, ends the list */
    const char
        *keyword;     /* begin search at the argument behind this word, from `begin` on; or NULL */
    int begin;        /* index of the first key (or where the keyword search starts) */
    int last;         /* range: last key relative to begin; -1: last argument, -2: one before it */
    int step;         /* range: distance between keys; 0: a keynum spec, or an unknown one: the keys
                       * are somewhere from `begin` on */
    int limit;        /* range: 0 or 1: all, 2: the first half ... */
    int keynum_index; /* keynum: where the number of keys stands, relative to begin */
    int keynum_first; /* keynum: the first key, relative to begin */
    int keynum_step;  /* 0: unknown */
    const char *notes;
};

#define COMMAND_KEY_SPECS_MAX 4

/* Which arguments are Pub/Sub channels that the user must be allowed. */
enum command_channels { CHANNELS_NONE, CHANNELS_FIRST, CHANNELS_ALL, CHANNELS_PATTERNS };

/* Which arguments are numbers of databases that the user must be allowed. */
struct database_spec {
    uint32_t first;      /* all from this index on; 0: none */
    bool is_selected;    /* SELECT: the commands that follow work in it */
    const char *keyword; /* only those behind this word; or NULL */
};

/* How a command runs if it needs several shards (node/transactions/README.md). */
enum cross_shard_strategy {
    CROSS_SHARD_COPY, /* on a copy of its keys. A session command is refused */
    /* Each shard gets the command with its own keys. */
    CROSS_SHARD_SPLIT_VALUES,    /* MGET */
    CROSS_SHARD_SPLIT_DOCUMENTS, /* JSON.MGET: a path follows the keys */
    CROSS_SHARD_SPLIT_PAIRS,     /* MSET */
    CROSS_SHARD_SPLIT_SUM,       /* DEL */
    CROSS_SHARD_SPLIT_WATCH,
    /* Each shard gets the whole command. */
    CROSS_SHARD_ALL_FIRST, /* FLUSHALL */
    CROSS_SHARD_ALL_SUM,   /* DBSIZE */
    CROSS_SHARD_ALL_NAMES, /* KEYS */
    CROSS_SHARD_ALL_ANY,   /* RANDOMKEY */
    /* These refine CROSS_SHARD_COPY. Most of them need only a part of their values. */
    CROSS_SHARD_FIRST_KEY,     /* BLPOP: runs on the first key that exists */
    CROSS_SHARD_STREAMS,       /* XREAD: runs on each stream */
    CROSS_SHARD_GROUP_STREAMS, /* XREADGROUP: likewise, if each stream has the group */
    CROSS_SHARD_MOVE_ELEMENT,  /* LMOVE */
    CROSS_SHARD_MOVE_ELEMENTS, /* LMOVEM */
    CROSS_SHARD_MOVE_MEMBER,   /* SMOVE */
    CROSS_SHARD_INTERSECTION,
    CROSS_SHARD_DIFFERENCE,
    CROSS_SHARD_IF_FREE,   /* RENAMENX: needs the source only if the destination is missing */
    CROSS_SHARD_EACH_KEY,  /* JSON.MSET: each key's shard computes its result */
    CROSS_SHARD_SETS_TTLS, /* MSETEX: each key expires by its own shard's clock */
};

/* The specs of a command whose only key is its first argument. */
#define COMMAND_FIRST_KEY(flags_of_key)                                                            \
    {                                                                                              \
        { .flags = (flags_of_key), .begin = 1, .step = 1 }                                         \
    }

struct command {
    const char *name; /* lower case; for a subcommand only its own word */
    int arity;        /* arguments with the name; negative: at least */
    unsigned flags;
    unsigned rules;
    /* EVAL and its like: the flags as the script declares them; or NULL. On the worker's thread. */
    unsigned (*find_flags)(const struct worker *worker, const struct command *command,
                           const struct span *args, uint32_t args_count);
    unsigned categories;
    unsigned features; /* the level that it needs (core/store/features.h); 0: the oldest */
    /* Likewise, where that depends on the arguments; or NULL. */
    unsigned (*find_features)(const struct span *args, uint32_t args_count);
    struct key_spec keys[COMMAND_KEY_SPECS_MAX];
    /* Index of the first argument that names an element of the first key's hash, set or sorted set;
     * 0: none. It is fetched ahead (node/worker/running/look_ahead.h). */
    uint32_t element;
    void (*run)(struct call *call);           /* a data command */
    void (*session)(struct session *session); /* or a session command */
    const struct command *subcommands;        /* ends with a row without name; or NULL */
    /* Which arguments are keys when specs cannot say (COMMAND_MOVABLE_KEYS); NULL: the specs do.
     * Pushes indexes and answers how many; at most max. -1: the arguments are invalid. */
    int (*find_keys)(const struct span *args, uint32_t args_count, uint32_t *indexes, int max);
    /* Whether the call reads keys that no argument names, and so needs all stores: SORT; or
     * NULL. */
    bool (*reads_any_key)(const struct span *args, uint32_t args_count);
    /* What happens to the keys when that depends on other arguments (KEY_VARIABLE_FLAGS): enum
     * key_flag; or NULL. */
    unsigned (*find_key_flags)(const struct span *args, uint32_t args_count);
    /* Whether the command does without the value of this key, so that a cold value can stay on
     * disk. NULL: the command needs all values. value_needs.h has the common cases. */
    bool (*skips_value)(const struct span *args, uint32_t args_count, struct span key);
    enum command_channels channels;
    struct database_spec databases;
    enum cross_shard_strategy cross_shard;
    int timeout_index; /* of a blocking command's timeout in seconds; -1: the last; 0: none */
    /* The Sentinel port has it, too. ACL, SHUTDOWN and most of CLIENT are left out, because there
     * they would act on the node that has the data. */
    bool is_at_sentinel;
    /* Runs before the node has its cluster's users, so it must show no data or secret. Only CLUSTER
     * MEET changes anything, and the other node must pass the bus's authentication. */
    bool is_for_inspection;
    const char *group; /* COMMAND DOCS: "string", "generic", ... */
    const char *since; /* Redis' version */
    const char *complexity;
    const char *summary; /* our words */
    const char *syntax;  /* e.g. "key value [NX|XX] [GET] [EX seconds|PX milliseconds|KEEPTTL]" */
    const char *const *tips;      /* ends with NULL; or NULL */
    const char *deprecated_since; /* or NULL */
    const char *replaced_by;      /* or NULL */
};

/* What all rows of HELP have in common; the row adds who runs it, its group and since when. */
#define COMMAND_HELP                                                                               \
    .name = "help", .arity = 2, .flags = COMMAND_LOADING | COMMAND_STALE, .complexity = "O(1)",    \
    .summary = "Lists the subcommands.", .syntax = ""

/* Tips of one row, which stand in it. */
#define COMMAND_TIPS(...) ((const char *const[]){__VA_ARGS__, NULL})

/* ---- the table: name -> row ---- */

/* A row in the table, with its number: statistics are arrays indexed by it. */
struct command_entry {
    const struct command *command;
    const struct command_entry *parent; /* or NULL */
    uint32_t number;
    uint8_t first_key;  /* of a data command whose keys always begin at this argument; or 0 */
    bool has_one_key;   /* and never another */
    bool is_plain;      /* a data command with first_key that ends in one run, and never waits */
    bool is_simple;     /* has neither find_features nor RULE_READS_LONG */
    bool is_off;        /* nobody can call it, nor see it in lists: command_table_rename() */
    char *new_name;     /* by which alone it is called, or NULL: as the row says; owned */
    char full_name[48]; /* "config|get", whatever it is called by */
};

static inline const char *command_entry_name(const struct command_entry *entry) {
    return entry->new_name != NULL ? entry->new_name : entry->command->name;
}

struct command_table;

/* Longest new name of a command. */
#define COMMAND_NAME_BYTES_MAX 128

/* families: arrays of rows, each ended by a row without name; they must outlive the table. */
struct command_table *command_table_new(const struct command *const *families, size_t count);
void command_table_free(struct command_table *table);

/* From now on the command `name` is called by new_name alone (any case), or if that is empty by
 * none; so are its subcommands. NULL, or an error as redis-server says it. Before anybody looks up
 * names. */
const char *command_table_rename(struct command_table *table, struct span name,
                                 struct span new_name);
/* The row that has this name in its family, whatever it is called by. */
const struct command *command_table_row(const struct command_table *table, const char *name);
/* The row with this full name in any case, such as "config|get", whatever it is called by; or NULL.
 * It searches the whole table. */
const struct command_entry *command_table_named(const struct command_table *table,
                                                struct span full_name);
/* The row of this name (any case), or NULL. */
const struct command_entry *command_table_find(const struct command_table *table, struct span name);
/* The row that these arguments call: a subcommand's where there is one. NULL: no such command, or
 * its container has no such subcommand (then *container is set). */
const struct command_entry *command_table_resolve(const struct command_table *table,
                                                  const struct span *args, uint32_t args_count,
                                                  const struct command_entry **container);
/* All rows, subcommands included, in the order of their numbers. */
size_t command_table_count(const struct command_table *table);
const struct command_entry *command_table_at(const struct command_table *table, size_t number);
/* The subcommand `word` of a container, or NULL. */
const struct command_entry *command_table_subcommand(const struct command_table *table,
                                                     const struct command_entry *container,
                                                     struct span word);

/* Indexes of the key arguments. At most max are written to indexes; answers how many there are
 * (which may be more than max), or -1 when the arguments do not fit the specs. */
int command_keys(const struct command *command, const struct span *args, uint32_t args_count,
                 uint32_t *indexes, int max);

/* Returns how the command uses the key at args[index], as bits of enum key_flag. */
unsigned command_key_flags(const struct command *command, const struct span *args,
                           uint32_t args_count, uint32_t index);

static inline bool command_arity_fits(const struct command *command, uint32_t args_count) {
    return command->arity >= 0 ? args_count == (uint32_t)command->arity
                               : args_count >= (uint32_t)-command->arity;
}

#endif
