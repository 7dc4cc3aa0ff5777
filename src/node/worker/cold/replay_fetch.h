/* Replay fetch: reads the cold values that the next changes build on, many at a time. With one read
 * at a time, a start would take hours, and a replica would fall behind for good.
 *
 * The caller applies its changes in units, such as frames. Before each unit:
 *
 *   1. replay_fetch_is_reading()     true: wait for the call of `done`
 *   2. replay_fetch_list_*()         the unit
 *   3. replay_fetch_list_*()         later units, while replay_fetch_wants_more()
 *   4. replay_fetch_start()          true: wait for the call of `done`, and begin again
 *   5. replay_fetch_prepare()        before each change of the unit
 *
 * Each unit is listed again right before its turn, because the sweep and compaction go on during a
 * read. A value that is missing in step 5 all the same is read synchronously.
 *
 * One thread at a time. Steps 2, 3 and 5 need the locks of the fetch's stores.
 */
#ifndef TARN_WORKER_REPLAY_FETCH_H
#define TARN_WORKER_REPLAY_FETCH_H

#include "base/span.h"
#include "node/worker/cold/cold_reads.h"

/* Fetching for one unit ends with the value that takes the total past this size. */
#define REPLAY_FETCH_BYTES_MAX ((size_t)4 * 1024 * 1024)
/* Later units are listed up to so many bytes of values, or so many changes. */
#define REPLAY_FETCH_AHEAD_BYTES ((size_t)1024 * 1024)
#define REPLAY_FETCH_AHEAD_CHANGES 2048
/* The batches that a fetch keeps, and the most that one unit waits for. */
#define REPLAY_FETCH_BATCHES_MAX 8
#define REPLAY_FETCH_SEEN_MAX 31

struct effect_record;
struct node;

/* The owner sets the first four fields, and zeroes the others. */
struct replay_fetch {
    struct node *node;
    uint64_t stores; /* bits; changes of other stores are ignored */
    cold_batch_done done;
    void *context;

    struct cold_batch *batches[REPLAY_FETCH_BATCHES_MAX]; /* only the last one can be unread */
    uint32_t batches_count;
    uint32_t attempts; /* of the next unit */

    /* From step 2 to step 4. */
    struct replay_listing {
        struct cold_batch *missing; /* NULL: no value is missing so far */
        size_t value_bytes;
        uint32_t changes;
        uint32_t used_batches;                           /* bits */
        const struct entry *seen[REPLAY_FETCH_SEEN_MAX]; /* so that a busy key counts once */
    } listing;
};

/* Whether the node has cold values. If not, all steps but the last can be skipped. Any thread. */
bool replay_fetch_is_needed(const struct node *node);

bool replay_fetch_is_reading(const struct replay_fetch *fetch);

/* Lists the keys whose values a run of effects needs. Damage ends the run. */
void replay_fetch_list_effects(struct replay_fetch *fetch, struct span effects);
void replay_fetch_list_effect(struct replay_fetch *fetch, const struct effect_record *record);
void replay_fetch_list_key(struct replay_fetch *fetch, uint32_t database, struct span key);
/* Whether a listed value has to be read. */
bool replay_fetch_is_due(const struct replay_fetch *fetch);
/* Whether a read is due, and has room for more values. */
bool replay_fetch_wants_more(const struct replay_fetch *fetch);

/* Has the missing values read by the calling worker. False: the unit can be applied now. */
bool replay_fetch_start(struct replay_fetch *fetch, struct worker *worker);
/* Step 4 for code that cannot return to its loop: waits for the reads. Step 1 is not needed. */
void replay_fetch_read(struct replay_fetch *fetch);

/* Warms the value that the effect needs. Spills first, if the unit has taken memory far above
 * maxmemory. The context is the fetch, as struct replay wants it. */
void replay_fetch_prepare(void *context, const struct effect_record *record);
/* Warms the key's value if the fetch has it. */
void replay_fetch_warm_key(struct replay_fetch *fetch, uint32_t database, struct span key);

/* Frees all values, by the rules of cold_batch_free(). The fetch can be used again. */
void replay_fetch_clear(struct replay_fetch *fetch);

#endif
