/* Call: the run of one data command. A data command is a function of (slot, arguments, time): it
 * reads the keyspace through the call, writes a reply, and changes data only by call_emit(). It
 * knows no socket, no log, no thread and no clock.
 *
 * Rules for a command
 *  1. All that can fail is checked before the first call_emit().
 *  2. Spans into an entry are good until the next call_emit().
 *  3. A key is looked up by call_read() or call_write_typed(), which also let an expired key go.
 *
 * A call lives for the time of its command, on the worker that runs it. That worker has the
 * stores of its keys to itself.
 */
#ifndef TARN_COMMANDS_CALL_H
#define TARN_COMMANDS_CALL_H

#include "base/protocol/reply.h"
#include "base/random.h"
#include "core/commands/effect.h"
#include "core/store/keyspace.h"
#include "core/store/value.h"

struct call;
struct call_waiting;
struct command;
struct copying;
struct long_read;
struct read_limits;
struct restoring;
struct search_host;

/* Changes of whole databases. A group with several is noted under the highest one. */
enum databases_change {
    DATABASES_KEPT,
    DATABASES_SWAPPED,
    DATABASES_FLUSHED,
    DATABASES_ALL_FLUSHED,
};

/* Who is told of what calls do; the functions may be NULL. */
struct call_observer {
    void *context;
    /* After an effect took place: the log. */
    void (*effect)(void *context, const struct call *call, const struct place *place,
                   const struct effect *effect);
    /* After SWAPDB, FLUSHDB or FLUSHALL, also if there was no effect. */
    void (*databases)(void *context, const struct call *call, enum databases_change change,
                      uint64_t keys);
    /* A command deletes a large collection, or much of a JSON document. `keys`: keys changed. */
    void (*large_deletion)(void *context, uint64_t keys);
    /* An event of one of the classes in event_classes: pub/sub. */
    void (*event)(void *context, const struct call *call, enum event event, struct span key);
    /* An effect on a field of a hash, before its event, if call_tells_fields(). */
    void (*field)(void *context, const struct effect *effect, struct span key);
    unsigned event_classes; /* enum event_class; 0: nobody listens */
    /* For client tracking. A call with a reader has looked a key up. */
    void (*read)(void *context, const struct call *call, const struct place *place);
    /* An effect has changed a key that may be tracked. Both NULL: any key may have changed. */
    void (*changed)(void *context, const struct call *call, const struct place *place,
                    const struct effect *effect);
    /* How often samples have seen the key lately, on a logarithmic scale: OBJECT FREQ. */
    uint8_t (*frequency)(void *context, const struct call *call, struct span key);
};

/* What the calls of one worker share. Lives as long as the worker. */
struct call_environment {
    struct keyspace *keyspace;
    const uint64_t *usable_stores; /* bits: the stores that a call may touch now; NULL: all */
    const struct store_options *options;
    struct random *random; /* for RANDOMKEY, HRANDFIELD and the like */
    struct call_observer observer;
    uint64_t hits; /* keyspace_hits and keyspace_misses of INFO */
    uint64_t misses;
    /* Warms the cold value at the place without a read, if the value was fetched ahead; or NULL. */
    bool (*warm_fetched)(struct call_environment *environment, const struct place *place);
    size_t result_bytes_max; /* of the data that one command may add; 0: no limit. result_size.h */
    bool is_committed;       /* the commands are one shard's part of a committed transaction */
    /* Set while a command runs that may leave the rest of its reply in `long_read`. The caller then
     * takes that read: long_read/long_read.h. */
    const struct read_limits *read_limits;
    struct long_read *long_read;
    /* Set while a command with RULE_SEARCHES runs: core/search/run/search_host.h. */
    struct search_host *search_host;
};

/* State of a command that asks worker by worker (COMMAND_GATHERS): it runs once on each, in the
 * order of the stores, and has completed its reply after the last one. A data command has locked
 * all stores, so it may do all its work in one run. Others look only at their own part. */
struct gather {
    uint32_t store_index;
    uint32_t store_count;
    uint64_t count;         /* the command's own; 0 at first */
    struct reply_mark mark; /* where the reply began */
};

static inline bool gather_is_first(const struct gather *gather) {
    return gather->store_index == 0;
}

static inline bool gather_is_last(const struct gather *gather) {
    return gather->store_index + 1 == gather->store_count;
}

/* For a call that gets the stores of its keys one after the other (RULE_READS_IN_STEPS). */
struct call_steps {
    /* Gets the store of argument i, and may give up the others. False: the call must end. */
    bool (*reach)(void *context, struct call *call, uint32_t i);
    void *context;
};

/* The kind of server whose rules a command follows. Redis and Valkey replicate JSON commands as
 * their clients sent them, and the same command has different results there. */
enum dialect {
    DIALECT_REDIS,       /* Redis 8 and later, and Tarn's own clients */
    DIALECT_OLDER_REDIS, /* also a server that has not told its version */
    DIALECT_VALKEY,
};

struct call {
    struct call_environment *environment;
    const struct command *command;
    const struct span *args;     /* args[0] is the command's name */
    struct block *const *blocks; /* NULL, or the blocks of arguments that came as such */
    uint32_t args_count;
    uint32_t database;
    struct reply *reply;
    int64_t now_ms;     /* since the epoch: the same for all commands of a transaction */
    uint64_t changes;   /* as Redis counts them: most effects are one, a flush one per key */
    bool no_touch;      /* CLIENT NO-TOUCH: reads do not count as accesses */
    bool keeps_expired; /* a replica: expired keys are hidden, not deleted */
    bool is_of_primary; /* of a redis-server: nothing has expired until its DEL comes */
    bool is_in_script;
    bool is_confined;        /* its user may not read keys that no argument names: SORT */
    bool sees_all_databases; /* in a cluster: its client may name whole databases, too */
    bool sees_one_server;    /* in a cluster: its client takes the cluster for one server */
    bool is_preview;         /* computes its result, but changes nothing: keyspace/preview.h */
    enum dialect dialect;
    /* Client tracking. */
    bool has_changed_all;  /* observer.changed has been told so */
    uint64_t changed_hash; /* of the key that it was told of last */
    uint64_t reader;       /* id of the client that caches what the call reads, or 0 */
    /* Look-ahead: slot and hash of args[first_key], when first_key is not 0. */
    uint32_t first_key;
    uint16_t first_slot;
    uint64_t first_hash;
    const struct call_steps *steps; /* or NULL: call_reach() */
    struct gather *gather;          /* of a COMMAND_GATHERS command, else NULL */
    struct call_waiting *waiting;   /* of a COMMAND_BLOCKING one that may wait, else NULL: wait.h */
    /* The state of a command that may run again, else NULL. */
    union {
        struct restoring *restoring; /* RULE_RESTORES: keyspace/restoring.h */
        struct copying *copying;     /* RULE_COPIES_VALUE: keyspace/copying.h */
    };
};

/* That time has come, for this call. */
static inline bool call_is_past(const struct call *call, int64_t expiry_ms) {
    return expiry_ms <= (call->is_of_primary ? 0 : call->now_ms);
}

/* The moment up to which fields of hashes have expired, for this call. */
static inline int64_t call_past_ms(const struct call *call) {
    return call->is_of_primary ? 0 : call->now_ms;
}

/* A command with RULE_READS_IN_STEPS calls this before it reads the key in argument i. Entries that
 * it found before must not be used any more. False: it returns at once, and is run again. */
static inline bool call_reach(struct call *call, uint32_t i) {
    return LIKELY(call->steps == NULL) || call->steps->reach(call->steps->context, call, i);
}

/* Where a key is. An expired one is deleted and not found, and so is a hash without a field that
 * has not expired. Neither counts nor touches. */
void call_place(struct call *call, struct span key, struct place *place);
/* Deletes fields of the expiring hash at place whose time has come, so many at most, and the key
 * with the last one. Tells of it once. */
void call_expire_fields(struct call *call, struct place *place, size_t count_max);
/* For commands that read: counts a hit or miss, touches the access data, tells keymiss. */
struct entry *call_read(struct call *call, struct span key);
/* The same, but a key of another type answers WRONGTYPE: then *is_wrong is true, NULL is answered
 * and the reply is written. */
struct entry *call_read_typed(struct call *call, struct span key, enum value_type type,
                              bool *is_wrong);
/* For commands that write: finds the place, touches the access data. False, and the reply is
 * written, when the key is there with another type. */
bool call_write_typed(struct call *call, struct span key, enum value_type type,
                      struct place *place);

/* Applies the effect, counts it, tells the observer; answers effect_apply()'s outcome. */
int64_t call_emit(struct call *call, struct place *place, const struct effect *effect);
/* The second half of call_emit(), for an effect that effect_apply() has applied. */
void call_record(struct call *call, const struct place *place, const struct effect *effect);
/* Whether the observer is told of effects, and so needs values that the data has already. */
static inline bool call_is_observed(const struct call *call) {
    return call->environment->observer.effect != NULL;
}
/* The same for an effect of node scope: applied to all stores. Answers the keys removed. */
uint64_t call_emit_to_database(struct call *call, const struct effect *effect);
/* Puts a record of a transaction over shards (core/store/records.h), or deletes the record if value
 * is NULL. The effect joins the running group of the log, and counts as one change. No client is
 * told. The caller has the slot's store. The call needs only its environment. */
void call_emit_record(struct call *call, uint16_t slot, struct span name, const struct span *value);
/* Tells clients to drop their whole caches, once per call. */
void call_invalidate_all(struct call *call);
/* An event that no effect carries (keymiss, a second one of the same effect). */
void call_notify(struct call *call, enum event event, struct span key);

/* Tells the effect's event, and the field of a hash that it changed. */
void call_notify_effect(struct call *call, const struct effect *effect, struct span key);
/* Whether events name the fields of hashes. */
static inline bool call_tells_fields(const struct call *call) {
    unsigned classes = call->environment->observer.event_classes;
    return (classes & EVENT_SUBKEYS) != 0 && (classes & EVENT_HASH) != 0;
}

/* The block that argument i came as, or NULL. */
static inline struct block *call_block(const struct call *call, uint32_t i) {
    return call->blocks == NULL ? NULL : call->blocks[i];
}

/* The database's store of a slot. */
static inline struct store *call_store(const struct call *call, uint16_t slot) {
    return keyspace_store(call->environment->keyspace, slot);
}

/* A string value as a bulk reply; large ones by reference. */
void call_reply_string(struct call *call, const struct entry *entry);

/* Errors that many commands share. */
void call_reply_wrong_type(struct call *call);
void call_reply_syntax_error(struct call *call);
/* Replies that the command has the wrong number of arguments. */
void call_reply_wrong_arity(struct call *call);
/* Parses argument i as an integer of 64 bits, or within a range. False: the reply says
 * "ERR value is not an integer or out of range" (or error, when not NULL). */
bool call_integer(struct call *call, uint32_t i, int64_t *number, const char *error);

#endif
