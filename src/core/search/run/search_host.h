/* Search host: what the node gives a command with RULE_SEARCHES, in call_environment.search_host.
 * Such a command uses keys that no argument names, and may take several runs.
 *
 *   run: state is NULL -> one step -> search_host_pause() -> run: one step -> ... -> run: reply
 *
 *  1. The row also has COMMAND_GATHERS or COMMAND_ALL_WORKERS. The command is called once per run,
 *     without call.gather. A run has all stores, unless the previous run has set `next_stores`.
 *  2. Each run is admitted like a new request, with the same arguments at other addresses. Anything
 *     may have changed since the last run. Statistics, the slow log and MONITOR see one command.
 *  3. A run that pauses writes no reply. It may emit effects.
 *  4. The node calls `release` after the last run, and also if the request is refused, forwarded or
 *     disconnected between runs. That can happen on any thread, without a store.
 *  5. In a transaction or a script, the work is unlimited, and the command must not pause,
 *     except with `lacks_memory`, which ends the request. It then checks its TIMEOUT itself.
 */
#ifndef TARN_SEARCH_HOST_H
#define TARN_SEARCH_HOST_H

#include "base/units.h"
#include "core/commands/call.h"
#include "core/search/index/search_index.h"

#define SEARCH_TIMEOUT_ERROR "SEARCH_TIMEOUT Timeout limit was reached"

enum key_right { KEY_RIGHT_READ, KEY_RIGHT_WRITE };

struct search_host {
    /* ---- set by the node ---- */

    /* The work that this run may do, in the units of core/search/index/search_index.h. The command
     * subtracts its work. It is positive when the run begins. */
    int64_t work_left;
    bool may_pause;
    int64_t (*clock_us)(void); /* for the TIMEOUT of a run that may not pause; or NULL */
    bool has_old_nodes;        /* the cluster has not agreed on FEATURES_SEARCH */
    /* The user's key patterns. Both functions are NULL for a user who may use all keys. */
    bool (*may_read_key)(const struct search_host *host, struct span key);
    bool (*may_use_prefix)(const struct search_host *host, struct span prefix,
                           enum key_right right);
    /* For an entry on disk. Returns false if the node fetches the value before the next run. That
     * drops the values that were fetched before. Otherwise sets `value`, or leaves it alone if the
     * command has to read the value itself. NULL: the command reads all values itself. */
    bool (*fetch_value)(struct search_host *host, const struct store *store,
                        const struct entry *entry, struct span *value);

    /* ---- set by the command ---- */

    void *state; /* NULL in the first run */
    void (*release)(void *state);
    bool is_unfinished;   /* the command needs another run */
    bool is_settling;     /* the run has ended before an index was up to date */
    bool awaits_index;    /* an index waits for the disk or for memory, so that run can wait, too */
    bool lacks_memory;    /* an index cannot be completed, so the node ends the request with OOM */
    uint64_t next_stores; /* the stores that the next run needs, as bits; 0: all */
    size_t state_bytes;   /* the memory of `state`, which counts as the client's */
    size_t reply_bytes;   /* the part of that memory which the reply will have */
    uint64_t timeout_ms;  /* the request's TIMEOUT, or 0 */
};

/* Returns a host for a command that runs at once, and may use all keys. */
static inline struct search_host search_host_unlimited(void) {
    return (struct search_host){.work_left = SEARCH_WORK_UNLIMITED};
}

static inline bool search_has_timed_out(uint64_t timeout_ms, int64_t duration_us) {
    return timeout_ms != 0 && (uint64_t)duration_us / US_PER_MS >= timeout_ms;
}

/* Asks for another run, which gets `state`. */
static inline void search_host_pause(struct search_host *host, void *state,
                                     void (*release)(void *state)) {
    ASSERT(host->may_pause || host->lacks_memory);
    host->state = state;
    host->release = release;
    host->is_unfinished = true;
}

/* Settles an index with the run's work. Returns false if the command has to pause first. */
static inline bool search_host_settle(struct search_host *host, struct search_index *index,
                                      int64_t due_ms) {
    const bool is_settled = search_index_settle(index, due_ms, &host->work_left);
    host->is_settling = !is_settled;
    host->awaits_index = !is_settled && host->work_left > 0;
    host->lacks_memory = host->awaits_index && search_index_lacks_memory(index);
    return is_settled;
}

static inline bool search_host_may_read(const struct search_host *host, struct span key) {
    return host->may_read_key == NULL || host->may_read_key(host, key);
}

/* Whether the user has the right on every key that begins with the prefix. */
static inline bool search_host_covers(const struct search_host *host, struct span prefix,
                                      enum key_right right) {
    return host->may_use_prefix == NULL || host->may_use_prefix(host, prefix, right);
}

/* Whether the user lacks read access to some keys that the index may have. */
static inline bool search_host_confines(const struct search_host *host,
                                        const struct index_definition *definition) {
    for (uint32_t i = 0; i < definition->prefixes_count; i++) {
        if (!search_host_covers(host, definition->prefixes[i], KEY_RIGHT_READ)) {
            return true;
        }
    }
    return false;
}

#endif
