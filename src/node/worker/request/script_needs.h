/* Script needs: what must hold before a request with scripts begins, so that none of its scripts is
 * refused halfway. The needs follow from the scripts' sources (core/execute/script_traits.h).
 *
 * Thread: the worker that has the connection.
 */
#ifndef TARN_WORKER_SCRIPT_NEEDS_H
#define TARN_WORKER_SCRIPT_NEEDS_H

#include "core/execute/script_reach.h"
#include "node/worker/state/worker.h"

struct script_needs {
    /* No cross-shard transaction may be open on the shard. Either a script may use slots other than
     * those of its keys, or the request changes functions that such a transaction may call. */
    bool shard;
    bool any_slot;   /* a script may use slots other than those of its keys */
    bool only_reads; /* the request is a single script that neither writes nor publishes */
    bool stop;       /* the other fields are complete only in a stop, which loads the functions */
    /* Only for a queue. A single script is checked at its first write. */
    bool adds_data; /* a script may write more than deletions */
    unsigned flags; /* COMMAND_WRITE and COMMAND_DENY_OOM, of scripts that declare no flags */
};

/* Returns the needs of a request, or of its queue if the request is EXEC. */
struct script_needs script_needs_of(struct worker *worker, const struct connection *connection,
                                    const struct request *request);
/* Returns the needs of the connection's queue. */
struct script_needs script_needs_of_queue(struct worker *worker,
                                          const struct connection *connection);

/* Returns the error for a script or an EXEC that breaks these rules, or nullptr. Records the
 * refused script in script_evidence.h. */
[[nodiscard]] const char *script_needs_refusal(struct worker *worker,
                                               const struct connection *connection,
                                               const struct request *request,
                                               struct script_rules rules);

#endif
