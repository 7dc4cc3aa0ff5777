/* Unsafe scripts: a bounded table of the scripts and functions that need their database to stay on
 * one shard. Pure functions. Times are Unix times in milliseconds.
 *
 *  1. An entry's times only increase, so nodes can merge their tables repeatedly and in any order.
 *  2. A reset marks the entries instead of deleting them, so an older copy cannot restore them.
 *  3. A full table evicts from the database with the most entries. So an application that generates
 *     scripts cannot displace the evidence about another database.
 *
 * On the bus and on disk, a table is a sequence of entries. Numbers are little endian.
 *   OFFSET  SIZE  MEANING
 *   0       4     database
 *   4       8     seen_ms
 *   12      8     failed_ms
 *   20      8     reset_ms
 *   28      1     enum unsafe_reason
 *   29      1     1 for a function
 *   30      ...   name (length 1 before it)
 *   ...     ...   command (length 1 before it)
 *   ...     1     number of keys; then for each key: 1 if it is truncated, length 1, bytes
 */
#ifndef TARN_MEMBER_UNSAFE_SCRIPTS_H
#define TARN_MEMBER_UNSAFE_SCRIPTS_H

#include "base/buffer.h"

#define UNSAFE_SCRIPTS_MAX 64
#define UNSAFE_KEYS_MAX 2
#define UNSAFE_KEY_BYTES_MAX 96
/* These two include the terminating zero. */
#define UNSAFE_NAME_BYTES 65
#define UNSAFE_COMMAND_BYTES 16
/* A script counts as failing for this long after a failure. */
#define UNSAFE_FAILING_MS 3600000

struct map;

/* Permanent. */
enum unsafe_reason {
    UNSAFE_DECLARED_KEYS,  /* KEYS has several slots */
    UNSAFE_UNDECLARED_KEY, /* a key is outside the slot that routes the script */
    UNSAFE_DATABASES,      /* the keys are in databases that may be on different shards */
    UNSAFE_KEYSPACE,       /* a command such as SCAN can use any key of the database */
    UNSAFE_FLUSHES_ALL,    /* FLUSHALL needs all shards, even in an unsharded database */
    UNSAFE_REASONS,
};

/* A sample key. It is user data: check permissions and escape it before showing it. */
struct unsafe_key {
    bool is_truncated;
    uint8_t length;
    char bytes[UNSAFE_KEY_BYTES_MAX];
};

/* What one run of a script did in one database. */
struct unsafe_access {
    uint32_t database;
    enum unsafe_reason reason;
    char command[UNSAFE_COMMAND_BYTES]; /* "" unless the reason is a command */
    uint8_t key_count;
    struct unsafe_key keys[UNSAFE_KEYS_MAX];
};

struct unsafe_script {
    char name[UNSAFE_NAME_BYTES]; /* a SHA-1 or a function's name; safe to print */
    bool is_function;
    struct unsafe_access access; /* the latest one */
    uint64_t seen_ms;
    uint64_t failed_ms; /* when it last failed across shards, or 0 */
    uint64_t reset_ms;  /* runs up to this time do not count */
};

/* All zeros is an empty table. */
struct unsafe_scripts {
    /* Increases when a script is added, first fails, or is reset, but not when it runs again. */
    uint64_t version;
    size_t count;
    struct unsafe_script items[UNSAFE_SCRIPTS_MAX + 1]; /* one more, during an insertion */
};

/* The period in which entries are kept. A length of 0 keeps nothing. */
struct unsafe_window {
    uint64_t now_ms;
    uint64_t length_ms;
};

/* ---- entries ---- */

/* Adds a sample key, truncated if necessary. The access must have space for it. */
void unsafe_access_add_key(struct unsafe_access *access, struct span key);
/* Sets the name, truncated if necessary. Bytes that no valid name contains become '?'. */
void unsafe_script_set_name(struct unsafe_script *script, struct span name);
/* Returns the name of the reason in replies. */
const char *unsafe_reason_name(enum unsafe_reason reason);

/* Whether the script has run since its last reset. */
static inline bool unsafe_script_is_active(const struct unsafe_script *script) {
    return script->seen_ms > script->reset_ms;
}

/* Returns when the script last failed, or 0 if it has not failed since its last reset. */
static inline uint64_t unsafe_script_failed_ms(const struct unsafe_script *script) {
    return script->failed_ms > script->reset_ms ? script->failed_ms : 0;
}

/* Whether the script can fail on several shards, given the topology's sharded databases. */
bool unsafe_script_is_at_risk(const struct unsafe_script *script, const struct map *map);
/* Whether the script has failed recently, and the topology still lets it fail. */
bool unsafe_script_is_failing(const struct unsafe_script *script, const struct map *map,
                              uint64_t now_ms);

/* ---- the table ---- */

/* Records a run on this node. The run counts even if a node with a faster clock reset the entry. */
void unsafe_scripts_record(struct unsafe_scripts *table, const struct unsafe_script *run);
/* Merges the entries of `source` that are within the window into `table`. */
void unsafe_scripts_merge(struct unsafe_scripts *table, const struct unsafe_scripts *source,
                          struct unsafe_window window);
/* Deletes the entries outside the window. */
void unsafe_scripts_expire(struct unsafe_scripts *table, struct unsafe_window window);
/* Makes all entries inactive, and erases their sample keys. */
void unsafe_scripts_reset(struct unsafe_scripts *table, uint64_t now_ms);
/* Returns a script that is at risk, or NULL. */
const struct unsafe_script *unsafe_scripts_find_risk(const struct unsafe_scripts *table,
                                                     const struct map *map);

/* Appends the encoded table. The encoding is smaller than the struct. */
void unsafe_scripts_write(const struct unsafe_scripts *table, struct buffer *out);
/* Decodes a table. Returns false and leaves the table empty if the bytes are invalid. */
bool unsafe_scripts_read(struct unsafe_scripts *table, struct span bytes);

#endif
