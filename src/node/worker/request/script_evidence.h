/* Script evidence: this node's table of the scripts that are unsafe to shard. Workers add their
 * footprints (script_footprint.h). The cluster thread exchanges the table with the other nodes and
 * saves it (node/cluster/cluster_scripts.h).
 *
 * A worker records each script at most once a second, so most runs take no mutex. Failures are
 * logged at most once a minute. The server log never contains sample keys.
 *
 * Thread: any.
 */
#ifndef TARN_WORKER_SCRIPT_EVIDENCE_H
#define TARN_WORKER_SCRIPT_EVIDENCE_H

#include "base/io/mutex.h"
#include "core/cluster/member/formats/unsafe_scripts.h"
#include "core/store/keyspace.h"
#include "node/worker/request/script_footprint.h"

/* The most scripts that one worker records in a second. This bounds the cost of applications that
 * generate a new script for each request. */
#define EVIDENCE_RECENT_MAX 128

/* The scripts that one worker has recorded in the current second. */
struct recent_scripts {
    uint64_t second;
    unsigned resets; /* script_evidence.resets at the start of that second */
    uint32_t count;
    uint32_t hashes[2 * EVIDENCE_RECENT_MAX]; /* open addressing; 0 is a free place */
};

struct script_evidence {
    atomic_uint_least64_t window_ms; /* cluster-unsafe-scripts-window */
    atomic_uint_least64_t failures;  /* runs that have failed across shards on this node */
    atomic_int_least64_t log_due_us; /* monotonic time from which a failure is logged again */
    atomic_uint resets;
    atomic_uint at_risk_count; /* of the table, for INFO; the cluster thread counts them */
    atomic_uint failing_count;
    struct recent_scripts *recent[KEYSPACE_STORES_MAX]; /* each worker's own, or NULL */
    struct mutex mutex;                                 /* guards the table */
    struct unsafe_scripts table;
};

/* Creates an empty table, whose window is still 0. */
struct script_evidence *script_evidence_new(void);
/* Frees the evidence, which no thread may use any more. */
void script_evidence_free(struct script_evidence *evidence);

/* Records a run whose footprint has at least one access. On that worker's thread. */
void script_evidence_record(const struct worker *worker, const struct script_footprint *footprint,
                            struct span name, bool is_function);
/* Records that EVAL, FCALL or a variant was refused before it began, because it may need several
 * shards. On that worker's thread. */
void script_evidence_record_refusal(const struct worker *worker,
                                    const struct connection *connection, uint32_t database,
                                    const struct queued_command *command);

/* Returns a copy of the active entries, without the sample keys that the user may not read. The
 * caller frees it with memory_free(). */
struct unsafe_scripts *script_evidence_read(struct script_evidence *evidence,
                                            const struct user *user);
/* Forgets all scripts until they run again. */
void script_evidence_reset(struct script_evidence *evidence);

#endif
