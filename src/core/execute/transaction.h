/* Transaction: what MULTI queued and WATCH remembers, of one connection. Pure data: who runs it
 * (EXEC) is the worker.
 */
#ifndef TARN_EXECUTE_TRANSACTION_H
#define TARN_EXECUTE_TRANSACTION_H

#include "core/execute/needs.h"

#include <stdint.h>

struct watched_key {
    struct span key; /* owned */
    uint32_t database;
    uint16_t slot;
    uint64_t version;
    bool was_there; /* at WATCH, and not expired: then its time may come before EXEC */
};

/* A tunnel in which the client watches keys. */
struct watching_tunnel {
    uint32_t inlet; /* its number */
    uint16_t slot;  /* whose owner has these keys */
};

struct transaction {
    bool is_part;           /* of a transaction over shards: node/transactions/participant.h */
    bool is_open;           /* between MULTI and EXEC */
    bool is_aborted;        /* a command was refused when it was queued */
    bool has_selected;      /* for a user with rules: a SELECT is queued, and ... */
    uint32_t selected;      /* ... this is the database of the last one */
    uint32_t behind_select; /* commands in the queue up to its last SELECT; 0: it has none */
    struct queued_command *commands;
    uint32_t commands_count;
    uint32_t commands_capacity;
    size_t queued_bytes; /* memory that the queue takes */
    struct needs needs;  /* of the queued commands */
    struct watched_key *watched;
    uint32_t watched_count;
    uint32_t watched_capacity;
    size_t watched_bytes; /* of the keys' names */

    /* Of a transaction that another node runs: node/forwarding/forwarded_exec.h. */
    struct watching_tunnel *tunnels; /* in which keys are watched */
    uint32_t tunnels_count;
    bool has_lost_watch;    /* EXEC cannot run where the keys are watched */
    struct reply *answers;  /* the owner's replies to the queue, once it has run it; or NULL */
    struct buffer messages; /* what those commands have published: message_batch.h */
    /* The primaries' save status just before EXEC, or NULL: core/forwarding/info_saves.h. */
    struct info_saves *saves;
};

void transaction_init(struct transaction *transaction);
void transaction_free(struct transaction *transaction);

/* Copies a command to the queue's end. False: there is no memory for it. */
bool transaction_queue(struct transaction *transaction, const struct queued_command *command);
/* Forgets the queue and closes; watched keys stay for the caller to drop. */
void transaction_close(struct transaction *transaction);

/* The remembered key, or NULL. */
struct watched_key *transaction_watched(struct transaction *transaction, uint32_t database,
                                        struct span key);
/* Remembers a key and its version. False: there is no memory for it. */
bool transaction_watch(struct transaction *transaction, const struct watched_key *watched);
/* Memory that the watched keys take, here and in the store's watch table. */
size_t transaction_watched_bytes(const struct transaction *transaction);
/* Forgets all watched keys (the store's watch table is told by the caller before). */
void transaction_unwatch(struct transaction *transaction);

#endif
