/* Difference: compares a part of the past with the data of now, and may write the old values back.
 *
 * Lifecycle: difference_new(), difference_step() until it is done, difference_free(). Thread: any
 * that has the live store. Other changes may come between two steps.
 */
#ifndef TARN_PAST_DIFFERENCE_H
#define TARN_PAST_DIFFERENCE_H

#include "core/commands/call.h"
#include "core/undo/past.h"

#define DIFFERENCE_STEP_WORK ((size_t)64 * 1024)

enum difference_kind {
    DIFFERENCE_MISSING, /* the key was there, and is gone */
    DIFFERENCE_CHANGED, /* it has another value or expiry */
    DIFFERENCE_ADDED,   /* it was not there, or would have expired since */
    DIFFERENCE_EXPIRED, /* it is gone and stays gone, because its expiry has passed */
    DIFFERENCE_NO_ROOM, /* it differs and stays as it is, because memory is short */
    DIFFERENCE_KEPT,    /* it differs and stays, because a client wrote it after the damage */
    DIFFERENCE_LOST,    /* likewise, but the damage has taken its earlier content */
    DIFFERENCE_KINDS,
};

/* The caller's answer when the difference is about to work on a slot or write a key. */
enum difference_permit {
    DIFFERENCE_GO,
    DIFFERENCE_WAIT,   /* the step ends, and the next one asks again */
    DIFFERENCE_REFUSE, /* the slot or key is left as it is */
};

struct difference_write {
    uint32_t database;
    uint16_t slot;
    struct span key;
    const struct entry *value; /* that the key gets; NULL: the key is deleted */
    size_t growth_bytes;       /* about what the write adds to the memory */
};

struct cold_record;

/* The functions may be NULL. */
struct difference_caller {
    void *context;
    /* Asked in each step that works on keys which belong to the slot: key_choice_owning_slot(). */
    enum difference_permit (*enter)(void *context, uint16_t slot);
    /* Asked before each write, which is a group of its own. */
    enum difference_permit (*write)(void *context, const struct difference_write *write);
    /* Told once for each key that differs. */
    void (*found)(void *context, enum difference_kind kind, uint32_t database, struct span key);
    /* Returns the KEY_MARK_* bits of a key that differs. Asked again just before the write. */
    unsigned (*marks)(void *context, const struct place *place);
    /* Told of an entry of the choice's names if a key has that name, or had it at the moment. */
    void (*name_exists)(void *context, const struct entry *name);
    /* Has the records of the next cold values read. The step then ends with DIFFERENCE_WAITS, and
     * the next step comes after the reads. Without this function, steps wait for the disk. */
    void (*fetch)(void *context, const struct cold_record *records, size_t count);
    /* Returns a value of the last fetch, or NULL. */
    const char *(*fetched)(void *context, const struct cold_record *record);
};

struct difference;

struct difference_plan {
    const struct past_part *part; /* its plan has the secret and the databases of the live store */
    const struct key_choice *choice;
    struct store *store; /* the live one. Only slots that both stores have are compared */
    int64_t moment_ms;
    bool writes;
    size_t step_work; /* 0: DIFFERENCE_STEP_WORK; less in tests */
    struct difference_caller caller;
};

struct difference *difference_new(const struct difference_plan *plan);
/* How many keys were found to be as they were, so far. */
uint64_t difference_same_count(const struct difference *difference);
/* Also before it is done. */
void difference_free(struct difference *difference);

enum difference_status { DIFFERENCE_DONE, DIFFERENCE_GOES_ON, DIFFERENCE_WAITS };

/* A bounded piece of work. Writes go through the call, which has the environment and the time. */
enum difference_status difference_step(struct difference *difference, struct call *call);

#endif
