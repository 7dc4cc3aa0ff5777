/* Scratch: a keyspace of a front's own, in which it runs commands that carry data between shards.
 * Views of the pinned keys go in (core/commands/keyspace/carriage.h). What the commands change
 * comes out as items for carry-apply.
 *
 * A worker has one, which is empty between two uses. It is freed when it has had no use for a
 * second.
 *
 *     scratch = scratch_begin(worker, &listener)
 *     scratch_load() ...; scratch_run() ...
 *     scratch_end(scratch)                        in the same call
 *
 * Thread: the worker's.
 */
#ifndef TARN_TRANSACTIONS_SCRATCH_H
#define TARN_TRANSACTIONS_SCRATCH_H

#include "core/commands/wait.h"
#include "core/execute/queued_command.h"

struct connection;
struct forwarding;
struct scratch;
struct worker;

/* A key of a database. */
struct scratch_key {
    uint32_t database;
    struct span key;
};

/* The functions may be NULL. Their arguments are loans. */
struct scratch_listener {
    void *context;
    /* A command has made an item for a key. `writes`: it is an effect. */
    void (*item)(void *context, struct scratch_key key, struct span item, bool writes);
    /* A command has looked a key up. */
    void (*read)(void *context, struct scratch_key key);
};

struct scratch *scratch_begin(struct worker *worker, const struct scratch_listener *listener);
/* Applies the effects of a view. False: they are damaged, or there is no memory for them. */
bool scratch_load(struct scratch *scratch, struct span effects);
/* Returns the entry of a key that has been loaded, or NULL. */
const struct entry *scratch_find(const struct scratch *scratch, struct scratch_key key);

/* Sets the Unix time of the commands that follow. Without `expires`, they see no key as expired. */
void scratch_set_time(struct scratch *scratch, int64_t now_ms, bool expires);
/* Deletes the key if it has expired at this time. */
void scratch_expire(struct scratch *scratch, struct scratch_key key, int64_t now_ms);

struct scratch_run {
    const struct connection *connection; /* whose command it is */
    const struct queued_command *command;
    uint32_t database;
    struct reply *reply;
    struct call_waiting *waiting; /* NULL: the command does not wait */
    size_t result_bytes_max;      /* takes the place of maxmemory for the command; 0: no limit */
};

/* Runs a data command. Returns false if there was no memory for its result or reply. */
bool scratch_run(struct scratch *scratch, const struct scratch_run *run);
/* Returns the memory that the values take. */
size_t scratch_bytes(const struct scratch *scratch);
void scratch_end(struct scratch *scratch);

/* Frees the worker's scratch if it is not in use lately, or with `is_final`. */
void scratch_trim(struct forwarding *forwarding, bool is_final);

#endif
