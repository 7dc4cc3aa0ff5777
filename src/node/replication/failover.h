/* Failover: a primary hands its role over to one of its replicas, with no write lost.
 *
 * What is to be done and when is decided in node/replication/failover_step.h; this carries it out.
 *
 * The old primary's link begins with REPLCONF tarn-link VERSION NONCE FAILOVER HISTORY: the target
 * forks the history that it names, if that is its own, and serves the link, as soon as the old
 * primary goes on with it: what a link brings that has been given up changes nothing. Nor does it
 * when it is said again, by a link whose answer was lost.
 *
 * Under one stop the log is found to end where the target's does, and the node becomes a replica:
 * so what is in it is in the target's, and the old primary goes on by a partial sync.
 *
 * Thread: failover_run() is the replicator's; failover_state() any; others under a stop of all
 * workers. The mutex is never held over a stop.
 */
#ifndef TARN_REPLICATOR_FAILOVER_H
#define TARN_REPLICATOR_FAILOVER_H

#include "base/io/mutex.h"
#include "node/replication/failover_step.h"
#include "node/replication/following/replica.h"

#define FAILOVER_WORD "FAILOVER"

struct failover {
    struct mutex mutex;
    struct failover_step step;
};

void failover_init(struct failover *failover);
void failover_destroy(struct failover *failover);

enum failover_state failover_state(struct failover *failover);
/* As INFO names it. */
const char *failover_state_name(enum failover_state state);

/* The state is NONE, the node a primary. */
void failover_begin(struct server *server, const struct failover_plan *plan);
/* Whatever the state is. False: there was nothing to abort. */
bool failover_abort(struct server *server, const char *reason);
/* In each iteration of the replicator's loop. */
void failover_run(struct server *server);

/* ---- the target ---- */

/* NULL if this node takes over from a primary whose history that is (history_format()); else why
 * not, for its error reply. Any thread. */
const char *failover_refusal(struct server *server, struct span history);
/* If the node is still a replica, it becomes a primary. The replicator's thread. */
void failover_take_over(struct server *server);

#endif
