#include "core/commands/keyspace/copying.h"

#include "base/headroom.h"
#include "core/commands/result_size.h"
#include "core/commands/string/string.h"
#include "core/store/slot_memory.h"

/* Measuring this many elements takes no longer than a step. */
#define MEASURED_ELEMENTS_MAX 4096
#define SAMPLED_ELEMENTS 64
/* A sample is trusted if the available memory is at least this multiple of it. */
#define SAMPLE_MARGIN 4

/* ---- the end ---- */

void copying_end_source(struct copying *copying) {
    struct copying_source *source = &copying->source;
    encoding_end(&copying->payload);
    if (source->store != NULL) {
        watch_drop(&source->store->watches, &source->store->heap, source->database,
                   buffer_span(&source->key));
        buffer_free(&source->key);
        source->store = NULL;
    }
}

void copying_free_clone(struct copying *copying) {
    struct copying_clone *clone = &copying->clone;
    if (clone->store == NULL) {
        return;
    }
    store_charge(clone->store, clone->slot);
    if (clone->is_complete) {
        value_content_free(clone->store, &clone->content);
    } else {
        cloning_drop(&clone->cloning);
    }
    *clone =
        (struct copying_clone){.content = VALUE_CONTENT_EMPTY, .size_bytes = clone->size_bytes};
}

void copying_end_clone(struct copying *copying) {
    copying_free_clone(copying);
    if (copying->clone_bytes != NULL && copying->clone.size_bytes != 0) {
        atomic_fetch_sub(copying->clone_bytes, copying->clone.size_bytes);
    }
    copying->clone.size_bytes = 0;
}

void copying_end(struct copying *copying) {
    copying_end_source(copying);
    copying_end_clone(copying);
}

/* ---- the source between runs ---- */

/* Begins to watch the source. Returns false if there is no memory for that. */
static bool watch_source(struct copying_source *source, struct place *place) {
    struct watch_table *watches = &place->store->watches;
    if (watch_add(watches, &place->store->heap, place->database, place->key) == WATCH_NO_MEMORY) {
        return false;
    }
    watch_keep_warm(watches, place->database, place->key);
    *source = (struct copying_source){
        .store = place->store,
        .database = place->database,
        .writes = watch_writes(watches, place->database, place->key),
        .elements = value_elements(place_entry(place)),
    };
    buffer_append_span(&source->key, place->key);
    return true;
}

/* Whether the watched source has not been written since the work began. */
static bool is_unchanged(const struct copying_source *source, struct place *place) {
    ASSERT(source->store == place->store);
    ASSERT(source->database == place->database);
    ASSERT(span_equal(buffer_span(&source->key), place->key));
    return watch_writes(&place->store->watches, place->database, place->key) == source->writes &&
           value_elements(place_entry(place)) == source->elements;
}

/* ---- memory ---- */

/* Checks the memory for a clone before it begins. If it lacks, the reply says so. A sample can be
 * far off either way, but measuring all elements would delay other clients. So a command in steps
 * trusts a sample while memory is plentiful, and check_growth() catches an underestimate. */
static bool check_size(struct copying *copying, struct call *call,
                       const struct copying_plan *plan) {
    const struct store *store = plan->source->store;
    const struct entry *entry = place_entry(plan->source);
    copying->is_estimated =
        copying->may_pause && value_elements(entry) > MEASURED_ELEMENTS_MAX &&
        headroom_fits(SAMPLE_MARGIN * value_memory_bytes(store, entry, SAMPLED_ELEMENTS));
    return copying->is_estimated || result_size_check(call, value_memory_bytes(store, entry, 0),
                                                      plan->kind == COPYING_REPLACES);
}

/* Checks the memory as the work grows, because other requests take memory between the runs. If it
 * lacks for a clone, the reply says so. A payload alone can be paged, so that work only stops
 * pausing, to release its memory soon. */
static bool check_growth(struct copying *copying, struct call *call,
                         const struct copying_plan *plan) {
    const size_t clone_bytes = copying->clone.size_bytes;
    const size_t bytes = clone_bytes + encoding_payload(&copying->payload).length;
    if (!copying->may_pause || bytes <= copying->checked_bytes) {
        return true;
    }
    copying->checked_bytes = bytes + HEADROOM_SMALL_BYTES;
    if (plan->kind == COPYING_HANDS_OVER) {
        copying->may_pause = headroom_fits(2 * HEADROOM_SMALL_BYTES);
        return true;
    }
    /* The WAL's readers may need as much again. */
    const size_t spare_bytes = copying->is_estimated ? clone_bytes : 0;
    return working_memory_check(call, 2 * HEADROOM_SMALL_BYTES + spare_bytes);
}

/* ---- steps ---- */

/* Starts an attempt to copy. If memory is short, replies with an error and returns false. */
static bool begin(struct copying *copying, struct call *call, const struct copying_plan *plan) {
    copying->may_pause = copying->starts_left > 0;
    copying->checked_bytes = HEADROOM_SMALL_BYTES;
    return plan->kind == COPYING_HANDS_OVER || check_size(copying, call, plan);
}

/* Clones a bounded part of the source. Returns true once the clone is complete. */
static bool clone_step(struct copying *copying, const struct copying_plan *plan) {
    struct copying_clone *clone = &copying->clone;
    struct store *store = plan->target->store;
    const struct entry *entry = place_entry(plan->source);
    if (clone->is_complete) {
        return true;
    }
    const size_t heap_bytes = store->heap.used_bytes;
    store_charge(store, plan->target->slot);
    if (clone->store == NULL) {
        clone->store = store;
        clone->slot = plan->target->slot;
        clone->elements = value_elements(entry);
        cloning_begin(&clone->cloning, store, entry);
    }
    clone->is_complete = cloning_step(&clone->cloning, entry);
    if (clone->is_complete) {
        cloning_finish(&clone->cloning, &clone->content);
    } else if (store->heap.used_bytes > heap_bytes) {
        clone->size_bytes += store->heap.used_bytes - heap_bytes;
        if (copying->clone_bytes != NULL) {
            atomic_fetch_add(copying->clone_bytes, store->heap.used_bytes - heap_bytes);
        }
    }
    return clone->is_complete;
}

/* Whether the command may end this run unfinished. The first pause of an attempt starts the
 * watch. */
static bool pauses(struct copying *copying, const struct copying_plan *plan) {
    if (copying->may_pause && copying->source.store == NULL) {
        copying->starts_left--;
        copying->may_pause = watch_source(&copying->source, plan->source);
    }
    return copying->may_pause;
}

bool copying_run(struct copying *copying, struct call *call, const struct copying_plan *plan) {
    if (copying->source.store != NULL && !is_unchanged(&copying->source, plan->source)) {
        copying_end(copying);
    }
    if (copying->source.store == NULL && !begin(copying, call, plan)) {
        return false;
    }
    do {
        /* The WAL may have been switched on since the last run. */
        const enum encoding_status status =
            call_is_observed(call)
                ? encoding_step(&copying->payload, plan->source->store, place_entry(plan->source))
                : ENCODING_DONE;
        if (status == ENCODING_NO_MEMORY) {
            string_reply_no_memory(call);
            return false;
        }
        if (status == ENCODING_DONE &&
            (plan->kind == COPYING_HANDS_OVER || clone_step(copying, plan))) {
            return true;
        }
        if (!check_growth(copying, call, plan)) {
            return false;
        }
    } while (!pauses(copying, plan));
    copying->is_unfinished = true;
    copying->keys[0] = plan->source->key;
    copying->keys[1] = plan->target->key;
    return false;
}
