/* Replicator: the thread on which all replication links of this node run, in an event loop of its
 * own. No worker waits for it, nor for a link.
 *
 * Lifecycle: replicator_new(); replicator_start() once the node's constants are set, and before the
 * workers load, so that whoever opens a log finds the thread; replicator_end() closes all links and
 * ends the thread, after saving_end() and while the workers still run; replicator_free().
 * Thread: any thread may send to its inbox; all else is the replicator's own.
 *
 * It may wait for a short stop of the workers (stop_visit()), never for the saving thread, which
 * waits for it.
 */
#ifndef TARN_REPLICATOR_REPLICATOR_H
#define TARN_REPLICATOR_REPLICATOR_H

#include "base/io/inbox.h"
#include "base/io/thread.h"
#include "node/replication/following/replica.h"
#include "node/replication/shard_save.h"
#include "node/snapshot/replication.h"
#include "node/snapshot/saving.h"
#include "node/worker/slots/pacer.h"

/* How often what depends on time is looked at, while there are links. */
#define REPLICATOR_PERIOD_MS 50
/* Behind what was sent the thread rests, so that what is appended meanwhile costs one wake-up and
 * goes in one piece. It does not while anybody waits for what replicas hold, nor on a replica,
 * whose primary may be waited for. */
#define REPLICATOR_REST_MS 1

struct anti_entropy;
struct moves;
struct replica_links;
struct primary_link;

struct replicator {
    struct inbox inbox; /* takes messages until replicator_end() */
    struct server *server;
    struct loop *loop;
    struct thread thread;
    bool has_thread;
    struct loop_timer timer;
    bool watches_time;                    /* the timer runs */
    struct loop_timer rest;               /* its end, while it runs */
    struct loop_timer pacing;             /* of replicator_poll_pacer() */
    struct pacer_account account;         /* for sending full syncs and slot migrations */
    int64_t now_ms;                       /* monotonic, of this iteration */
    struct replication_settings settings; /* what the options say, of this iteration */
    struct replica_links *replica_links;  /* NULL: the thread has ended */
    struct primary_link *primary_link;
    struct anti_entropy *anti_entropy; /* likewise */
    struct moves *moves;               /* of slots; stays until replicator_free() */
    void (*watch)(void *context);      /* runs behind each iteration; or NULL */
    void *watch_context;
    struct shard_save save;
    bool is_stopping;
    atomic_bool has_replicated; /* this process has had a replica or a primary; any thread reads */
};

/* NULL: errno says why not. */
struct replicator *replicator_new(struct server *server);
/* Starts the thread. Returns 0 or an error number. */
int replicator_start(struct replicator *replicator);
void replicator_end(struct replicator *replicator); /* A second time it does nothing. */
void replicator_free(struct replicator *replicator);

/* From now on the function runs behind each iteration of the loop. */
void replicator_watch(struct replicator *replicator, void (*watch)(void *context), void *context);
/* Schedules an iteration within PACER_POLL_MS, for work that waits for the CPU budget. */
void replicator_poll_pacer(struct replicator *replicator);
/* For the saving thread. */
struct saving_links replicator_saving_links(struct replicator *replicator);

/* The log that is on from now on; what was on before is not used any more when this returns. As
 * replicator_call(). */
void replicator_set_log(struct replicator *replicator, const struct served_log *log);

/* Runs the function on the thread, and waits for its end. Not on workers, nor on that thread. */
void replicator_call(struct replicator *replicator, void (*run)(void *context), void *context);

/* Ended by a row without name. */
extern const struct command replconf_commands[]; /* REPLCONF */
extern const struct command psync_commands[];    /* PSYNC, SYNC */
extern const struct command replica_commands[];  /* REPLICAOF, SLAVEOF, ROLE */
extern const struct command failover_commands[]; /* FAILOVER */

/* Prepares a dial that runs on the replicator's thread, with the replica's identity. */
void replicator_init_dial(struct replicator *replicator, struct node_dial *dial,
                          struct stream *stream);

/* Checks that a copy of this node has all keys that the session's client sees. That is not so at
 * the standalone port of a cluster with several shards. False: the reply has the error. */
bool psync_check_all_keys(struct session *session);

#endif
