/* Participation: the decisions of a shard in two-phase commit, for one tunnel. README.md describes
 * the protocol. node/transactions/participant.h runs these steps in the server.
 *
 *   IDLE -- PIN --> LOCKED -- RUN --------------------------------> IDLE
 *                   (LOOK) -- DECIDE ---> DECIDED --- keep -------> IDLE
 *                          -- PREPARE --> PREPARED -- keep, COMMIT -> IDLE
 *
 * participation_release() leads from any state to IDLE. The records of a prepared part then stay
 * until a resolver (resolution.h) sends COMMIT or ABORT.
 *
 * Invariants
 *  1. A part is run, prepared or decided only if its slot locks have been held without
 *     interruption, in one tenure. COMMIT needs only the part's record.
 *  2. After ASK has answered "abort" for a transaction, DECIDE is refused for it.
 *  3. A record names only shards that this node's topology has, and a part is prepared only if the
 *     topology has the deciding shard's epoch. So a resolver's topology is never older than a
 *     record.
 *  4. No transaction id is used twice, even if an epoch is.
 *  5. A part that reserves the shard is the only one with slot locks there, until it has ended.
 *
 * Lifecycle: a zeroed struct is idle; participation_release(), then participation_free(). The steps
 * are pure: time, topology, records and the queued commands are arguments. The caller has locked
 * the stores that a step uses, and writes all changes of one step to the WAL atomically.
 */
#ifndef TARN_TRANSACTIONS_PARTICIPATION_H
#define TARN_TRANSACTIONS_PARTICIPATION_H

#include "core/store/pins.h"
#include "core/transactions/step.h"

#define PARTICIPATION_WITHHOLD_MS 1000

enum participation_state {
    PARTICIPATION_IDLE,
    PARTICIPATION_LOCKED,
    PARTICIPATION_PREPARED,
    PARTICIPATION_DECIDED,
};

struct participation {
    enum participation_state state;
    enum step last_step;
    uint64_t holder;          /* of the slot locks; 0 while idle */
    struct buffer slots;      /* of the last PIN, or of the part that is ended: promise.h */
    int64_t time_ms;          /* the wall-clock time at which the part runs: that of its PIN */
    struct tenure pin_tenure; /* at the last PIN */
    struct tenure tenure;     /* at the last step */
    bool is_keeping;          /* `keep` is waiting */
    bool reserves_shard;      /* as the last PIN requested */
};

typedef void participation_slot_visit(void *context, uint16_t slot);
typedef void participation_record_visit(void *context, const struct record *record);

enum participation_watches { WATCHES_NONE, WATCHES_UNCHANGED, WATCHES_CHANGED };

/* Access to the shard's records and to the tunnel's queued commands. */
struct participation_host {
    /* Returns false if there is no such record. The value is valid until the next change. */
    bool (*find_record)(void *host, uint16_t slot, struct span name, struct span *value);
    void (*each_record)(void *host, participation_record_visit *visit, void *context);
    /* Writes a record, or deletes it if the value is NULL. */
    void (*change_record)(void *host, uint16_t slot, struct span name, const struct span *value);
    /* Visits the slots of the queue and of the watched keys. A slot may be repeated. */
    void (*each_slot)(void *host, participation_slot_visit *visit, void *context);
    enum participation_watches (*watches)(void *host);
    /* Appends the queue in the form in which a resolver sends it again. */
    void (*append_queue)(void *host, struct buffer *out);
    /* Watches the queue's keys, and runs the queue without slot locks. */
    void (*read_queue)(void *host);
    /* Runs the queue at participation.time_ms. */
    void (*run_queue)(void *host);
};

/* One step, and the state of the primary that runs it. */
struct participation_input {
    enum step step;
    struct span first; /* the step's arguments, as received; the step validates them */
    struct span second;
    uint32_t database; /* of the first queued command */
    bool has_invalid_queue;
    bool reserves_shard; /* for PIN, which then excludes concurrent steps: core/store/pins.h */
    bool has_silent_coordinator;
    bool withholds_commits; /* for ASK: participation_withhold_until() */
    int64_t now_ms;         /* wall clock */

    const unsigned char *shard; /* the id of this node's shard */
    uint64_t epoch;             /* of that shard */
    struct step_topology topology;
    struct pins *pins;
    atomic_uint_least64_t *last_holder; /* shared by all tunnels of the process */
    const struct participation_host *host;
    void *host_context;

    struct buffer *answer; /* PIN, LIST and ASK append their reply */
};

/* After any result but CONTINUES, the caller drops the queue and calls participation_release(). */
enum participation_result {
    PARTICIPATION_REFUSED, /* no key or record has changed, and the reply is nil */
    PARTICIPATION_CONTINUES,
    PARTICIPATION_ENDS,
};

/* Returns the value of `last_holder` at startup, given 64 random bits. */
uint64_t participation_first_holder(uint64_t random);

bool participation_knows_step(enum step step);
/* Runs a known step. If step_needs_admission(), the caller has waited for its slots to be free. */
enum participation_result participation_step(struct participation *participation,
                                             const struct participation_input *input);

/* After a late DECIDE, for example one with a long script, the other shards' resolvers are already
 * asking for the outcome. If a resolver commits a part before the coordinator does, the part's
 * replies are lost and the client is disconnected. So ASK withholds "commit" for a short time.
 *
 * Call this after a late DECIDE. Returns the new end of that period, given the previous end or 0.
 * Periods have gaps of their own length, so that late steps cannot starve the resolvers. */
int64_t participation_withhold_until(int64_t until_ms, int64_t now_ms);

/* How far the shard's WAL has been replicated and written, as offsets. */
struct participation_wal {
    uint64_t at_heirs; /* on all replicas that could be promoted; UINT64_MAX if there are none */
    bool has_disk;     /* otherwise the next two are ignored */
    uint64_t synced;
    uint64_t safe; /* as durable as appendfsync promises */
};

enum participation_durability { DURABILITY_KEPT, DURABILITY_PENDING, DURABILITY_NEEDS_SYNC };

/* Determines whether the WAL up to this offset survives any automatic failover or restart. */
enum participation_durability participation_durability(const struct participation_wal *wal,
                                                       uint64_t position);

/* Runs `keep`, which is repeated while participation.is_keeping is set afterwards. `tenure` is NULL
 * if the node may not serve as a primary. `is_kept` refers to the end of the WAL at the first call.
 * REFUSED means that the previous step may be lost. */
enum participation_result participation_keep(struct participation *participation,
                                             const struct tenure *tenure, bool is_kept);

/* How long a tunnel has waited for its coordinator. */
struct participation_wait {
    int64_t idle_ms; /* since the end of the last step or `keep` */
    int64_t timeout_ms;
    int64_t grace_ms;     /* extends the timeout while another shard may just be slow */
    bool has_slow_shards; /* a step has recently arrived after timeout_ms */
    bool has_silent_coordinator;
};

/* Whether the tunnel holds slot locks that the caller must release now. */
bool participation_has_expired(const struct participation *participation,
                               struct participation_wait wait);

/* Releases the tunnel's slot locks, if any, and returns the previous state. After PREPARED the
 * caller wakes the resolver. Needs no store. */
enum participation_state participation_release(struct participation *participation,
                                               struct pins *pins);
void participation_free(struct participation *participation);

#endif
