/* Compression sweep: finds the values to compress, in rounds over all keys of a store.
 *
 * A round begins when enough plain data may have accumulated, or when the last round is old. It
 * takes the idlest values (core/store/cold/cold_ranking.h) while much of the store is plain, and
 * otherwise all. It advances only while the node is short of memory. It may spare costly values
 * (costly_values.h). Another round is then due as soon as the store may no longer spare them.
 *
 * The sweep promises memory while it has reason to expect some. Only then may it delay spilling,
 * eviction or an OOM error.
 *
 * One thread: the store's. No step may be taken inside a command.
 */
#ifndef TARN_STORE_COMPRESSION_SWEEP_H
#define TARN_STORE_COMPRESSION_SWEEP_H

#include "core/store/cold/cold_ranking.h"
#include "core/store/cold/cold_walk.h"

/* Work is counted in the time that compressing one byte takes. A step does about this much. */
#define COMPRESSION_STEP_WORK ((size_t)32 * 1024)
/* The fixed work for each value. */
#define COMPRESSION_VALUE_WORK ((size_t)128)

/* Returns the work of compressing a value of this length thoroughly. */
static inline size_t compression_thorough_work(size_t length) {
    return 16 * COMPRESSION_VALUE_WORK + 5 * length;
}

struct compression_round {
    bool is_running;
    bool is_expected;      /* it began because of new data, and recent rounds were fruitful */
    bool is_fruitful;      /* its last step freed enough memory */
    bool is_selective;     /* it takes only the idlest values */
    bool ignores_marks;    /* it tries values again that failed before */
    bool is_thorough;      /* it uses compression_tighten() */
    bool is_retry;         /* it is the last resort for arrived data */
    uint32_t dictionaries; /* a bit for each one whose values it compresses again */
    uint64_t new_bytes;    /* the pending bytes that caused the round, or 0 */
    uint64_t freed_bytes;
    uint64_t spared_bytes; /* since it began */
    uint64_t keys;         /* of the store */
};

struct compression_sweep {
    struct cold_walk walk;
    struct cold_ranking ranking;
    struct compression_round round;
    /* Estimates the plain data that awaits the next round. It is the heap's growth since the last
     * round began, plus the hot values that this round left plain. */
    uint64_t pending_bytes;
    /* Estimates the costly values that are being spared. Only the end of a round lowers it. */
    uint64_t spared_bytes;
    size_t heap_bytes;         /* at the last review */
    unsigned fruitless_rounds; /* in a row; each doubles the growth that starts a round */
    uint64_t fruitless_bytes;  /* the new data of those rounds, and of the excused ones */
    bool is_unselective;       /* a selective round was fruitless */
    int64_t round_ended_ms;
    int64_t marks_checked_ms; /* when a round last ignored marks; 0 makes the next one do so */
    uint64_t adoptions;       /* of dictionaries, at that time */
    /* The memory that thorough compression and regrouping may free for data that has arrived. The
     * node lowers this to its shortage. */
    uint64_t owed_bytes;
    uint64_t arrived_bytes; /* the uncompressed size of the store when data last arrived */
    uint64_t retried_bytes; /* the least uncompressed memory since the last retry */
    int64_t evicted_ms;
    bool is_tight;                      /* the last round was thorough, and freed nothing */
    atomic_size_t promising_heap_bytes; /* the store promises memory if its heap has this size */
};

/* The result of one step, from which the node derives how much clients may write. */
struct compression_progress {
    size_t freed_bytes;
    size_t expected_bytes; /* a small fraction of the memory of the keys that it passed */
};

/* Notes the growth of the heap, and renews the promise. Call it before and after eviction or
 * spilling, which would hide the growth. store.compression may be NULL. */
void compression_sweep_review(struct store *store);
/* The heap had this size before a change that brought no new data. */
void compression_sweep_ignore(struct store *store, size_t heap_bytes_before);
/* A costly value of this size stays plain after its visit. */
void compression_sweep_note_spared(struct store *store, size_t bytes);
/* Data has arrived that fitted on another node or in an earlier run, and so should fit here.
 * store.compression may be NULL. */
void compression_sweep_note_arrival(struct store *store);

/* A key has been evicted, here or by the primary. store.compression may be NULL. */
void compression_sweep_note_eviction(struct store *store);
/* Memory is plentiful, so earlier failures and evictions say nothing about the next shortage. */
void compression_sweep_note_free_memory(struct store *store);
/* Whether a key was evicted recently, and memory has not been plentiful since. */
bool compression_sweep_is_full_cache(const struct store *store);

/* Whether the sweep or the visits promise memory, if the heap has this size. Any thread. */
bool compression_sweep_promises(const struct store *store, size_t heap_bytes);

/* Whether the next step is one of the slow ones for arrived data. */
bool compression_sweep_uses_reserve(const struct store *store);
/* Takes one bounded step of a round or of regrouping. Returns false if neither is due. */
bool compression_sweep_step(struct store *store, struct compression_progress *progress);
/* Between rounds: tries a few values, and makes a round due if they compress. This notices data
 * that has changed without growing. */
void compression_sweep_probe(struct store *store);
/* The reverse, after the option was turned off: decompresses some values. Returns false at the end
 * of a round. */
bool compression_sweep_expand(struct store *store);

#endif
