/* Long command: the state of a request that takes several runs. RESTORE, RENAME, COPY, MOVE and the
 * search commands are its kinds. running/long_commands.h runs them, and has their rules. A long
 * read uses only the state's share of the work budget (running/long_reads.h).
 *
 * The state belongs to the next request of a connection. The last run frees it. Whatever ends the
 * request without a last run calls long_commands_drop(): a refusal, forwarding, or a disconnect.
 *
 * Thread: the worker that has the connection.
 */
#ifndef TARN_WORKER_LONG_COMMAND_H
#define TARN_WORKER_LONG_COMMAND_H

#include "core/commands/call.h"
#include "core/execute/queued_command.h"
#include "node/worker/state/work_shares.h"

struct connection;
struct long_command;
struct worker;

/* How a run has ended. */
enum long_step : uint8_t {
    LONG_DONE,          /* the reply is written, and the kind has freed its state */
    LONG_PAUSED,        /* the next tick continues */
    LONG_AWAITS_INDEX,  /* a search index waits for the disk or for memory */
    LONG_AWAITS_VALUES, /* the connection is parked until values have been read from disk */
    LONG_AWAITS_BUDGET, /* nothing has run, because the work budget is used up */
};

/* The arguments of one run. */
struct long_call {
    struct worker *worker;
    struct connection *connection;
    const struct queued_command *request;
    struct call *call;
    struct long_command *command;
};

/* The time that counts toward a command's time limit. */
struct long_timeout {
    uint64_t limit_ms; /* 0: none */
    int64_t before_us; /* until `since_us` */
    int64_t since_us;  /* monotonic; 0: the time does not count at present */
};

static inline int64_t long_timeout_used_us(const struct long_timeout *timeout, int64_t now_us) {
    return timeout->before_us + (timeout->since_us == 0 ? 0 : now_us - timeout->since_us);
}

struct long_kind {
    /* Runs the call once. Unless the command is done, this sets `state` and `size_bytes`. */
    enum long_step (*run)(const struct long_call *run);
    /* Frees the state of a command that gets no last run. Any thread, without a store. */
    void (*drop)(void *state);
    /* Optional. Precedes the first run, and may set `expected_bytes` and `timeout`. */
    void (*prepare)(const struct long_call *run);
    enum work_turn turn;
};

struct long_command {
    const struct long_kind *kind;

    /* Set by the kind. */
    void *state;           /* nullptr in the first run */
    size_t reply_bytes;    /* the part of size_bytes that will be in the reply */
    size_t size_bytes;     /* the working memory */
    uint64_t next_stores;  /* the stores that the next run needs, as bits; 0: the usual ones */
    size_t expected_bytes; /* to be reserved before the command begins, or 0 */
    struct long_timeout timeout;

    /* Set by running/long_commands.c. */
    struct node *node;
    struct worker *home; /* of the connection */
    struct work_share share;
    int64_t ran_us;     /* the duration of the runs so far */
    int64_t watched_us; /* monotonic: when the home worker last looked at the socket */
    bool is_cancelable; /* the command ends early if its client disconnects */
    bool is_canceled;
};

#endif
