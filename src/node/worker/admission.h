/* Admission: may a request run at all, and now? Everything that is known without looking at data:
 * its command and arguments, who asks, and the state of worker and node.
 *
 * A state of the node refuses nothing in a transaction that it allows alone. So a command is queued
 * if it could run, and EXEC is judged by its queue, not by its own row.
 *
 * A refusal writes the error, counts it, and spoils an open transaction; of EXEC it ends the
 * transaction. Thread: the worker on which the connection is.
 */
#ifndef TARN_WORKER_ADMISSION_H
#define TARN_WORKER_ADMISSION_H

#include "node/worker/cluster.h"
#include "node/worker/session/session.h"
#include "node/worker/slots/removal.h"

enum admission {
    ADMISSION_GRANTED,
    ADMISSION_REFUSED,   /* the reply says why */
    ADMISSION_SUSPENDED, /* CLIENT PAUSE holds it */
    ADMISSION_HELD,      /* it waits for worker.hold_cause */
};

#define ADMISSION_DOWN "CLUSTERDOWN The cluster is down"
#define ADMISSION_OUT_OF_MEMORY "OOM command not allowed when used memory > 'maxmemory'."
#define ADMISSION_CUT_OFF                                                                          \
    "MASTERDOWN Link with MASTER is down and replica-serve-stale-data is set to 'no'."

/* Finds out whether the node's state may refuse or hold any command, and notes that for
 * admission_may_refuse(). No other function writes the note. Each tick begins with this call, and a
 * worker repeats it after a change of its own. So a change by another thread counts from the next
 * tick on. */
void admission_refresh(struct worker *worker);

/* False: the node's state refuses and holds nothing, and admission need not look at it. */
static inline bool admission_may_refuse(const struct worker *worker) {
    return worker->private_may_refuse;
}

/* False: the role, an option or a busy script refuses commands, and admission_refresh() was not
 * called since. For assertions. */
bool admission_is_fresh(const struct worker *worker);

/* Whatever can refuse or hold a data command here must also make admission_is_plain() false. */
enum admission admission_decide(struct worker *worker, struct connection *connection,
                                const struct request *request);

/* Whether the front may forward the request. False: admission_decide() is going to refuse it for
 * its arguments or its client, or CLIENT PAUSE holds it. Writes nothing. */
bool admission_lets_leave(const struct worker *worker, const struct connection *connection,
                          const struct request *request);

/* Whether the client is logged in as a user without rules, and neither subscribes nor monitors.
 * A share of a bulk write needs the full dispatch, too. */
static inline bool admission_has_plain_client(const struct connection *connection) {
    const unsigned login = CONNECTION_AUTHENTICATED | CONNECTION_RESTRICTED | CONNECTION_MONITOR;
    return (connection->flags & (login | CONNECTION_BULK_SHARE)) == CONNECTION_AUTHENTICATED &&
           connection->subscriptions == NULL;
}

/* The common case at little cost: a plain command, of a client without rules, on a node that holds
 * nothing back. True means that admission_decide() would grant it, but for a level of features
 * that depends on the arguments: the caller must check `find_features` of the row. */
static inline bool admission_is_plain(const struct worker *worker,
                                      const struct connection *connection,
                                      const struct request *request) {
    const struct command_entry *entry = request->command;
    const struct node *node = worker->node;
    ASSERT_IN_TESTS(admission_is_fresh(worker));
    return entry != NULL && entry->is_plain &&
           command_arity_fits(entry->command, request->args_count) &&
           admission_has_plain_client(connection) && !worker->is_paused &&
           !admission_may_refuse(worker) &&
           entry->command->features <=
               atomic_load_explicit(&node->features.allowed, memory_order_relaxed) &&
           (node->cluster == NULL ||
            (cluster_serves(node->cluster, connection, request) &&
             !cluster_holds_slots(node->cluster) &&
             !pins_has(
                 node->keyspace->pins,
                 cluster_owning_slot(node->cluster, connection->database, request->first_slot))));
}

/* For EXEC on a primary of a cluster: whether its reply may leave only under the lease. */
bool admission_queue_relies_on_lease(const struct worker *worker,
                                     const struct connection *connection);

/* A replica that must not answer with data that may be old: ADMISSION_CUT_OFF. */
static inline bool admission_is_cut_off(const struct node *node) {
    return node_is_led(node) && !node->options->replica_serve_stale_data &&
           node_has_flag(node, NODE_IS_CUT_OFF);
}

/* As many replicas as min-replicas-to-write asks for were heard within min-replicas-max-lag. */
bool admission_has_replicas(const struct node *node);
/* Who was heard since then, by clock_monotonic_us() / 1000, counts for that:
 * quorum_heard_since(). */
int64_t admission_heard_from_ms(const struct node *node);

/* A command that waited for a key may run now that the key is ready. It was admitted when it came,
 * and a write that was admitted just now has woken it: only what may hold up its own writes is
 * looked at. False: it waits on until that ends. */
bool admission_may_serve(const struct worker *worker, uint32_t database,
                         const struct queued_command *command);

/* The slow path of admission_for_memory(), for a `room` other than REMOVAL_ROOM. */
enum admission admission_at_maxmemory(struct worker *worker, struct connection *connection,
                                      const struct request *request, enum removal_room room);

/* Evicts or spills before any command, on the worker that will run the command. Only a command that
 * can take more memory is refused. Any script that may write can be held. */
static inline enum admission admission_for_memory(struct worker *worker,
                                                  struct connection *connection,
                                                  const struct request *request) {
    const enum removal_room room = worker_make_room(worker);
    if (UNLIKELY(room != REMOVAL_ROOM)) {
        return admission_at_maxmemory(worker, connection, request, room);
    }
    connection->had_memory = true;
    return ADMISSION_GRANTED;
}

/* The slow half of admission_for_user(). */
bool admission_check_user(struct worker *worker, struct connection *connection,
                          const struct queued_command *command);
/* Whether the connection's user may run a command of EXEC or of a script. False: the reply says why
 * not. */
static inline bool admission_for_user(struct worker *worker, struct connection *connection,
                                      const struct queued_command *command) {
    return LIKELY((connection->flags & CONNECTION_RESTRICTED) == 0) ||
           admission_check_user(worker, connection, command);
}

/* The state of a script that decides which commands it may call. */
struct script_admission {
    bool has_written; /* then it is not broken off for the state of the node */
    bool allows_oom;
    bool allows_cross_slot;
    int32_t *slot;                      /* in a cluster: of all its keys so far, or -1 */
    struct script_footprint *footprint; /* in a cluster */
};

/* Makes room for a script's write. Returns true if the write must be refused for lack of memory.
 * A transaction that began with free memory, and a part that PIN has admitted, are not refused. */
bool admission_script_lacks_memory(struct worker *worker, const struct connection *connection);

/* Whether the node's state lets a script call this command. False: the reply says why not. */
bool admission_for_script(struct worker *worker, struct connection *connection,
                          const struct queued_command *command,
                          const struct script_admission *script);

/* Refuses a command with an error. */
void admission_reject(struct worker *worker, struct connection *connection,
                      const struct command_entry *command, const char *error);

#endif
