/* Copying: prepares a large collection for another key, for RENAME, RENAMENX, COPY and MOVE.
 *
 *   payload for the WAL, in steps -> clone for the target, in steps -> the command's effects
 *
 * The payload is skipped if no effect is recorded, and the clone if the source hands its value
 * over. Outside of EXEC and scripts, the command runs once for each step. Other clients are served
 * in between.
 *
 *  1. Only the last run changes the keys and replies. The command takes place at that moment, so a
 *     snapshot, a replica or a crash sees all of it or nothing.
 *  2. Each run is admitted like a new request, and checks its arguments and both keys again.
 *  3. The source is watched between runs, and kept warm. Any write to it, including expiry,
 *     eviction and a flush, discards the work. So correctness does not depend on holding the keys.
 *  4. Once `starts_left` is used up, the command does everything in one run. So it cannot starve.
 *
 * Lifecycle: copying_init(), runs of the command while is_unfinished, copying_end(). The struct may
 * be moved between runs. Thread: any that has the stores of both keys.
 */
#ifndef TARN_COMMANDS_COPYING_H
#define TARN_COMMANDS_COPYING_H

#include "core/commands/call.h"
#include "core/store/cloning.h"
#include "core/store/payload/encoding.h"

/* The watch on the source key. */
struct copying_source {
    struct store *store; /* NULL: no watch */
    uint32_t database;
    struct buffer key;
    uint64_t writes; /* watch_writes() when the work began */
    size_t elements;
};

/* The value for the target key. */
struct copying_clone {
    struct store *store; /* NULL: not begun */
    uint16_t slot;
    struct cloning cloning;       /* until the clone is complete */
    struct value_content content; /* from then on */
    bool is_complete;
    size_t elements;
    size_t size_bytes; /* in the store's heap */
};

struct copying {
    /* Set by the caller. */
    unsigned starts_left;               /* how often the work may still begin in steps */
    atomic_uint_least64_t *clone_bytes; /* counts the clone until a key has it; or NULL */

    bool is_unfinished;      /* the last run has left work for another one */
    bool may_pause;          /* the current attempt */
    bool is_estimated;       /* the value's size was checked by a sample */
    size_t checked_bytes;    /* the memory is checked again when the work exceeds this size */
    struct span keys[2];     /* source and target of an unfinished run; they point to arguments */
    struct encoding payload; /* its memory_bytes is set by the caller */
    struct copying_source source;
    struct copying_clone clone;
};

/* Prepares a copying that does everything in one run, until the caller sets `starts_left`. */
static inline void copying_init(struct copying *copying) {
    *copying = (struct copying){.clone.content = VALUE_CONTENT_EMPTY};
}

/* The ways in which a collection gets from the source key to the target key. */
enum copying_kind {
    COPYING_HANDS_OVER, /* the target takes the source's own value */
    COPYING_REPLACES,   /* the target gets a clone, and the source is deleted */
    COPYING_DUPLICATES, /* the target gets a clone, and the source stays */
};

struct copying_plan {
    enum copying_kind kind;
    struct place *source; /* has a warm, large collection */
    const struct place *target;
};

/* Does the next step, or all steps if the command cannot run again. Returns true once `payload` and
 * `clone.content` are ready for the effect. Otherwise the copying is unfinished, or the reply says
 * that memory is lacking. */
bool copying_run(struct copying *copying, struct call *call, const struct copying_plan *plan);

/* Frees whatever no effect has taken, and ends the watch. */
void copying_end(struct copying *copying);
/* The two halves of copying_end(), which different threads may call at the same time. Each needs
 * only source.store or clone.store, if that is set. */
void copying_end_source(struct copying *copying);
void copying_end_clone(struct copying *copying);
/* The first step of copying_end_clone(), which must follow. Frees what no effect has taken of the
 * clone, but leaves its size in `clone_bytes`. */
void copying_free_clone(struct copying *copying);

#endif
