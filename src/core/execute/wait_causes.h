/* The causes for which a command waits without running. node/worker/connection/waits.h counts them.
 *
 * Time that a client asks for is no such wait: BLPOP, WAIT, or the job of SAVE and MIGRATE.
 */
#ifndef TARN_EXECUTE_WAIT_CAUSES_H
#define TARN_EXECUTE_WAIT_CAUSES_H

enum wait_cause {
    WAIT_FOR_LOG,      /* the disk has to take the reply's changes, or the log's buffer is full */
    WAIT_FOR_QUORUM,   /* replicas have to confirm the reply */
    WAIT_FOR_MOVE,     /* a move of slots or MIGRATE holds the key */
    WAIT_FOR_MEMORY,   /* evictions or spills have to make room */
    WAIT_FOR_SNAPSHOT, /* a snapshot or a replica's copy has no room for the old value */
    WAIT_FOR_PAUSE,    /* CLIENT PAUSE, FAILOVER or SHUTDOWN */
    WAIT_FOR_STORE,    /* another worker, a script or a long command uses the key */
    WAIT_FOR_LOADING,  /* the node has just started */
    WAIT_FOR_CLUSTER,  /* the primary lacks its lease, or the nodes have to agree on something */
    WAIT_FOR_TRANSACTION, /* a transaction over shards has pinned the key's slot */
    WAIT_FOR_COLD,        /* a value has to be read from the disk */
    WAIT_CAUSES,
    WAIT_FOR_NOTHING = WAIT_CAUSES,
};

/* The word for the cause in INFO, CLIENT LIST, SLOWLOG and LATENCY. */
const char *wait_cause_name(enum wait_cause cause);
/* For LATENCY DOCTOR: what the cause means, and what may help. Whole sentences. */
const char *wait_cause_advice(enum wait_cause cause);

#endif
