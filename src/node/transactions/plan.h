/* Plan: a request over several shards, cut into parts, and how its reply is made of theirs. A part
 * is the queue of commands for one shard. It never depends on another part's result.
 *
 *   command                         cut                    reply
 *   all keys on one shard           not at all             that shard's
 *   MGET, JSON.MGET                 by key                 the values, in the order of the keys
 *   EXISTS, TOUCH, DEL, UNLINK      by key                 the sum
 *   MSET, WATCH                     by key                 OK
 *   FLUSHALL, FLUSHDB               a copy for each shard  OK
 *   DBSIZE, KEYS, RANDOMKEY         a copy for each shard  the sum, all names, any name
 *   not about data, such as PING    none: the front runs it
 *
 * Any other command with keys on several shards carries data from one to another. Its parts are
 * known only after a look at the pinned keys: carrying.h.
 *
 * Lifecycle: plan_make(); plan_take_answers() for each part; plan_merge(); plan_free(). The
 * commands stay the connection's. Thread: the connection's home.
 */
#ifndef TARN_TRANSACTIONS_PLAN_H
#define TARN_TRANSACTIONS_PLAN_H

#include "node/forwarding/destination.h"

enum merge {
    MERGE_FRONT, /* the front runs the command */
    MERGE_FIRST, /* the first error of its pieces, or else nil, or else the first reply */
    MERGE_VALUES,
    MERGE_SUM,
    MERGE_NAMES,
    MERGE_ANY,
    MERGE_STREAMS,
    MERGE_FIXED,   /* the reply is known already */
    MERGE_CARRIES, /* the command is not cut yet */
};

/* How a command whose keys do not depend on each other is cut. */
struct key_cut {
    uint32_t step; /* arguments for each key */
    enum merge merge;
};

struct plan_command {
    struct queued_command command;
    uint32_t database;
    enum merge merge;
    uint32_t first_piece; /* in plan.pieces */
    uint32_t pieces_count;
    struct reply fixed;
};

struct plan_part {
    uint16_t shard;
    bool writes;
    struct reply commands;  /* as requests */
    uint32_t database;      /* behind the commands so far */
    struct buffer shown;    /* a byte for each command: whether its reply is a piece */
    struct reply answers;   /* the shard's replies to the commands */
    struct reply_mark next; /* the first of them that has not been taken ... */
    size_t taken;           /* ... and how many have */
    struct buffer messages; /* that its scripts have published: message_batch.h */
    size_t messages_at;     /* the offset of the first one that has not been merged */
};

struct plan {
    const struct connection *connection;
    struct map *map; /* borrowed */
    struct plan_command *commands;
    uint32_t commands_count;
    struct plan_part *parts; /* in the order of the shards' ids */
    uint32_t parts_count;
    struct buffer pieces; /* uint16_t each: the part whose next reply is a piece of a command's */
    bool is_exec;
    bool writes;
    bool needs_all_slots; /* a command is about all keys of a spread database */
    bool has_script;
    bool carries;      /* a command has MERGE_CARRIES */
    bool lacks_owner;  /* a slot has none */
    const char *error; /* the request cannot be served over several shards, or NULL */
};

/* Cuts the connection's next request by the node's map. */
void plan_make(struct plan *plan, const struct connection *connection,
               const struct request *request);
void plan_free(struct plan *plan);

/* Whether the command is MGET, MSET, DEL or their like, and how it is cut then. */
bool plan_finds_key_cut(const struct command *row, struct key_cut *cut);

/* For a command that is cut by key: the index after its last key, or key and value. */
uint32_t plan_keys_end(const struct queued_command *command);

/* The part of the shard that has this key. */
struct plan_part *plan_part_of_key(const struct plan *plan, uint32_t database, struct span key);
/* The part of this shard, or NULL. */
struct plan_part *plan_part_of_shard(const struct plan *plan, uint16_t shard);

/* A command that is added to a part. */
struct plan_piece {
    struct plan_part *part;
    uint32_t database;
    uint32_t args_count;
    bool writes;
    bool is_taken;           /* the caller takes its reply: plan_take_string() */
    struct plan_command *of; /* whose reply is made of this one, too; NULL: nobody takes it */
};

/* Whether the command may change data. */
bool plan_may_write(const struct plan *plan, const struct plan_command *planned);
/* Begins a command in a part. The caller writes its arguments as bulk strings to the place that is
 * returned. The pieces of one command are added one after the other. */
struct reply *plan_add(struct plan *plan, const struct plan_piece *piece);
/* Adds a command that only names the key, so that its slot is pinned. */
void plan_add_name(struct plan *plan, uint32_t database, struct span key);
/* Adds the pieces of a command that needs no look. Sets MERGE_CARRIES for one that does. */
void plan_cut(struct plan *plan, struct plan_command *command);
/* Empties all parts, for another round under the same pins. */
void plan_clear_parts(struct plan *plan);

/* Keeps the shard's reply to the part's queue, which is an array. */
void plan_take_answers(struct plan_part *part, const struct reply *reply);
/* Takes the reply to the part's next command with is_taken, and returns its first byte. The bytes
 * of a string are appended to `out`, unless that is NULL. */
char plan_take_string(struct plan_part *part, struct buffer *out);
/* Appends the reply of a command. Commands are merged in their order. A command of EXEC is
 * shown to the monitors here. */
void plan_merge(struct plan *plan, const struct plan_command *command, struct reply *out);

/* Appends the messages of the command with this index to a batch, after its plan_merge(). */
void plan_merge_messages(struct plan *plan, uint32_t index, struct buffer *batch);

#endif
