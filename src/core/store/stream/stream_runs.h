/* Runs: what a stream keeps in the order of ids, packed into runs of bytes. The entries of a stream
 * are such runs, and so is what a group or a consumer has pending. What the bytes of a run mean is
 * the business of stream_entries.c and stream_pending.c.
 *
 *   runs -> full: a sequence of references (base/structures/sequence.h) -> run, run, run ...
 *        -> last: the reference to the last run, at hand, since most changes are there
 *
 * Invariants
 *  1. A run's base is not above the ids in it, and above those of the run before. No run is empty.
 *  2. A run has a count of references. One that has several never changes: whoever changes it makes
 *     a copy first. So runs_hold() is a snapshot that costs nothing.
 *
 * One thread at a time; all memory comes from the heap of the context.
 */
#ifndef TARN_STORE_STREAM_RUNS_H
#define TARN_STORE_STREAM_RUNS_H

#include "base/structures/sequence.h"
#include "core/store/stream/stream_id.h"

struct run {
    uint32_t references;
    uint32_t capacity; /* bytes that there is room for */
    uint32_t used;     /* bytes of the content */
    uint16_t gone;     /* for the content: entries that were deleted from here */
    uint8_t form;      /* for the content: how it is written */
    uint8_t spare;
    struct stream_id mark; /* for the content: the last id, or the earliest time and rank */
    char bytes[];
};
static_assert(sizeof(struct run) == 32, "a run of 992 bytes fits a class of 1024");

#define RUN_COUNT_MAX UINT16_MAX

struct run_reference {
    struct stream_id base;
    struct run *run;
    uint32_t count; /* of what stands in it: RUN_COUNT_MAX at most */
};

struct runs {
    struct sequence full;
    struct run_reference last; /* run is NULL: there are no runs, or it has gone */
    uint64_t count;            /* of what stands in all of them */
};

#define RUNS_EMPTY ((struct runs){.full = SEQUENCE_EMPTY, .count = 0})

struct sequence_context runs_context(struct heap *heap);

/* ---- runs ---- */

struct run *run_new(struct heap *heap, size_t capacity);
/* Returns a copy with one reference. The capacity must hold the content. */
struct run *run_clone(struct heap *heap, const struct run *run, size_t capacity);
/* The run, which has one reference, with another capacity; it may move. */
struct run *run_resize(struct heap *heap, struct run *run, size_t capacity);
void run_release(struct heap *heap, struct run *run);

/* ---- reading ---- */

static inline uint64_t runs_length(const struct runs *runs) {
    return runs->full.count + (runs->last.run != NULL);
}

/* The run of this index, which there is. */
void runs_get(const struct runs *runs, uint64_t index, struct run_reference *reference);
/* The index of the last run whose base is not above the id; 0 if there is none. */
uint64_t runs_find(const struct runs *runs, struct stream_id id);
/* How many whole runs from the front on have no more than so many entries; *skipped becomes what
 * stands in them. */
uint64_t runs_within(const struct runs *runs, uint64_t count, uint64_t *skipped);
/* Counts the elements in the runs before that index. */
uint64_t runs_count_before(const struct runs *runs, uint64_t index);
/* Memory of all runs, estimated from as many; 0: from all. */
size_t runs_memory_bytes(const struct runs *runs, size_t samples);

/* ---- changes ---- */

/* Gives the run of this index for a change in place: nobody else refers to it. runs_put() tells
 * what became of it. */
void runs_change(struct runs *runs, struct sequence_context *context, uint64_t index,
                 struct run_reference *reference);
/* Puts the reference, which was changed, in its place again. */
void runs_put(struct runs *runs, struct sequence_context *context, uint64_t index,
              const struct run_reference *reference);
/* Puts another run in the place of the one there, and lets go of that. */
void runs_replace(struct runs *runs, struct sequence_context *context, uint64_t index,
                  const struct run_reference *reference);
/* Puts a run before the one of this index, or at the end. */
void runs_insert(struct runs *runs, struct sequence_context *context, uint64_t index,
                 const struct run_reference *reference);
/* Removes runs from that index on. What is not freed at once goes to `removed`, which is empty
 * before; NULL: all is freed at once. */
void runs_remove(struct runs *runs, struct sequence_context *context, uint64_t index,
                 uint64_t length, struct runs *removed);
/* The same runs under one more reference, for runs_free(). */
struct runs runs_hold(const struct runs *runs);
/* Frees about so many runs, which it counts down. True: nothing is left. */
bool runs_free(struct runs *runs, struct sequence_context *context, size_t *left);

/* Relocates the runs and their sequence (base/relocation.h). */
bool runs_relocate(struct runs *runs, struct relocation *relocation);

#endif
