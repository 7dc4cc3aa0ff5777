/* Connection parts: the state that each part of node/worker keeps in a connection.
 *
 * Any file may read a part. Only its owner changes it, which tests/structure checks. The owner's
 * header says which thread may do so.
 */
#ifndef TARN_WORKER_CONNECTION_PARTS_H
#define TARN_WORKER_CONNECTION_PARTS_H

#include "base/protocol/parser.h"
#include "base/protocol/reply.h"
#include "core/execute/wait_causes.h"
#include "node/worker/state/parking.h"
#include "node/worker/state/worker_options.h"

/* CLIENT RELAXED: node/transactions/scatter.h. */
enum client_order { ORDER_OF_SERVER, ORDER_STRICT, ORDER_RELAXED };

/* CLIENT MAINT_NOTIFICATIONS: whether the client wants the pushes, and which address in MOVING. */
enum maintenance_wish {
    MAINTENANCE_OFF,
    MAINTENANCE_BY_IP,
    MAINTENANCE_BY_NAME,
    MAINTENANCE_NO_ENDPOINT,
};

/* How much the connection logs. Owner: write_pacing, recording. */
struct client_pacing {
    uint64_t recent_bytes; /* logged since the last heavy write was admitted; decays over time */
    int64_t decayed_ms;    /* worker.now_ms of the last decay */

    /* Valid if the next request has `is_heavy`. */
    uint64_t size_bytes;   /* the estimated size of its log records */
    uint64_t due_position; /* the WAL offset of rule 3 */
    int64_t quorum_due_us; /* the deadline of rule 4; 0: replicas have not delayed the request */
};

/* The connection's large replies. Owner: work_budget, transactions. */
struct client_replies {
    size_t unsent_bytes;    /* of the output, in work_budget.unsent_bytes */
    uint32_t exec_commands; /* of the last transaction: large_replies.h */
    bool has_long;          /* `unsent_bytes` includes the reply of a long command or read */
};

/* The delay of a connection's next request. Valid if that request has `is_delayed`. Owner:
 * delays. */
struct delay {
    int64_t since_ms;
    int64_t due_ms;      /* the timeout of a command that waits for keys; 0: none */
    int64_t failover_ms; /* when the request was first seen waiting for a former primary, or 0 */
    bool was_awaited;    /* see DELAY_AWAITED_MS */
    bool is_outage;      /* the shard is known to be unavailable */
};

#define WAITS_TRAIL_COMMANDS 32
#define WAITS_KEY_BYTES_MAX 64

/* Remembers a connection's latest commands, so that a later wait can be counted for them. The
 * ring's index is connection.commands, the number of commands that have run. */
struct wait_trail {
    uint16_t rows[WAITS_TRAIL_COMMANDS]; /* command_entry.number; a ring */
    uint64_t key_commands;               /* connection.commands when the key was kept */
    uint32_t key_length;                 /* of the whole key */
    char key[WAITS_KEY_BYTES_MAX];       /* the first key of the command that ran last by then */
};

/* Times are those of executor.clock_us(). */
struct wait_span {
    enum wait_cause cause;
    int64_t since_us;
    int64_t until_us;
};

struct client_waits {
    uint64_t answered; /* commands whose replies have passed a gate, or are in a batch */
    uint64_t run_us;   /* of all commands, estimated from the runs that were timed */
    struct wait_trail trail;
    struct wait_span held;      /* of the next request, with CONNECTION_WAITED */
    struct parking_place place; /* of that request */
    int64_t gated_since_us;     /* with is_gated */
    int64_t counted_until_us;
    uint64_t wait_us[WAIT_CAUSES];
};

/* The pushes at the end of the output that may become shared. Owner: shared_pushes. */
struct push_run {
    struct reply *reply; /* contains the pushes; NULL if there are none */
    struct reply_mark begin;
    size_t end_bytes; /* reply_bytes() after the run's last push */
    size_t capacity;  /* of the reply before the current push */
};

/* Bytes that have been read. Owner: connection_input, parsing. */
struct client_input {
    char *bytes;
    size_t length;
    size_t capacity;
    size_t parsed; /* the bytes that belong to parsed requests */
    struct parser parser;
    struct block *large; /* the argument that is being collected, or NULL */
    size_t large_length;
    size_t large_bytes;     /* collected for earlier arguments of the unfinished request */
    size_t large_announced; /* the part of its block that counts in spares.announced_bytes */
    uint64_t read_bytes;    /* in total */
    bool is_lingering;      /* the input has ended while replies were held: rule 4 of delays.h */
};

/* The output consists of the pieces that were put aside, and then connection.reply. A piece never
 * moves, and is freed once it has been sent. Owner: connection_output. */
struct client_output {
    struct list pieces;
    size_t pieces_bytes;
    uint32_t pieces_count;
    uint32_t sent_blocks; /* of the first piece, or of the reply if there is none; likewise below */
    size_t sent_bytes;
    size_t sent_text;
    size_t sent_of_block;
    size_t passed_bytes;          /* the gates have let them pass, but the socket was full */
    uint64_t written_bytes;       /* in total */
    int64_t soft_limit_since_ms;  /* 0: the output is below the soft limit */
    bool has_departed;            /* a write has failed because the client has disconnected */
    enum client_class away_class; /* when it left, since only home sees its subscriptions */
    size_t away_bytes;            /* its memory when it left, if it had much output; else 0 */
};

/* The loop's watch of the socket. Owner: connection_control, connection_life. */
struct client_watch {
    bool is_writable; /* false: the socket was full */
    bool is_reading;  /* the loop reports input */
    uint8_t told;     /* how often it has reported input that waits to be read */
};

/* Where and when the client has connected. Owner: connection_life. */
struct client_origin {
    char *peer;         /* the client's address, as CLIENT LIST writes it */
    char *own;          /* this side's address */
    int64_t created_ms; /* worker.steady_ms */
};

/* The settings that the client has chosen with CLIENT and HELLO. Owner: client_commands,
 * connection_commands. */
struct client_choices {
    char *name;         /* CLIENT SETNAME, or NULL */
    char *library_name; /* CLIENT SETINFO, or NULL */
    char *library_version;
    bool asks_for_databases; /* CLIENT CAPA databases */
    bool crosses_slots;      /* CLIENT CAPA cross-slot */
    bool follows_redirects;  /* CLIENT CAPA redirect: redirection.h */
    bool is_mute;  /* as CONNECTION_REPLY_OFF, which home cannot see while the connection is away */
    uint8_t order; /* enum client_order */
};

/* Owner: maintenance. */
struct client_maintenance {
    enum maintenance_wish wish;
    bool has_begun; /* an event has been announced to the client, and its end has not */
};

/* The results of admission. Scripts inside EXEC reuse them, so that the transaction cannot fail
 * halfway. Owner: admission. */
struct client_permit {
    bool had_memory; /* memory was available when the running request was admitted */
    bool may_write;  /* the running request has passed the disk and replica checks */
};

/* The change that the running request awaits from the cluster: node.plan_queue. Owner: admission,
 * blocked. */
struct client_plan {
    struct blocked *wait; /* or NULL */
    bool has_overrides;   /* the cluster is committing overrides, so the request must run */
};

/* The last result of WAITSTANDBY. Owner: wait_commands, gate. */
struct client_standby {
    uint64_t change;         /* connection.last_change at the last report */
    bool has_doubtful_write; /* a later write has been through a demotion */
};

/* The recent rate of commands, for the web UI. Owner: client_groups, refusal. */
struct client_survey {
    int64_t time_ms;   /* of the last survey; 0: none */
    uint64_t refusals; /* requests that connection.commands omits; travels with the connection */
    uint64_t commands; /* at the last survey, including the refusals */
    double commands_per_second;
};

#endif
