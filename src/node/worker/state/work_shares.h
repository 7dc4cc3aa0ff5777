/* Work shares: the state of the node's work budget. connection/work_budget.h owns it, and has the
 * rules. */
#ifndef TARN_WORKER_WORK_SHARES_H
#define TARN_WORKER_WORK_SHARES_H

#include "base/io/mutex.h"
#include "base/list.h"

#include <stdatomic.h>

/* The rights to exceed the budget. At most one command has each. */
enum work_turn : uint8_t {
    WORK_TURN_RUN,     /* for a read or a search on this node */
    WORK_TURN_WRITE,   /* for a command that holds keys, so that writers never wait for a search */
    WORK_TURN_COLLECT, /* for a command whose reply arrives from other nodes */
    WORK_TURNS,
};

/* The working memory of one command. */
struct work_share {
    struct list link; /* in work_budget.waiting */
    size_t size_bytes;
    size_t reserved_bytes; /* the share has at least this size, and need not wait below it */
    enum work_turn turn;
    bool has_large_reply;    /* the command sets this once its reply exceeds the free bytes */
    bool ignores_readers;    /* unsent replies never delay this command */
    bool has_passed_readers; /* the command has been admitted with its large reply */
};

struct work_budget {
    struct mutex mutex; /* guards all shares and fields; the atomic fields can be read without it */
    struct list waiting[WORK_TURNS]; /* the oldest share is first */
    struct work_share *holders[WORK_TURNS];
    atomic_uint_least64_t working_bytes; /* of all shares */
    atomic_uint_least64_t shared_bytes;  /* of the shares without a turn */
    atomic_uint_least64_t unsent_bytes;  /* of the replies of finished commands */
    atomic_bool is_tight;
    bool is_paused; /* by DEBUG PAUSE-LONG-READS */

    /* The progress of the clients that read those replies. */
    const void *largest_reader; /* the connection with the most unsent bytes, if that is known */
    uint64_t largest_bytes;
    uint64_t excused_bytes;  /* this much excess delays no command, because it has stalled */
    uint64_t progress_bytes; /* sent since stall_us was set */
    int64_t stall_us;        /* monotonic: when the readers count as stalled; 0: none is awaited */
};

#endif
