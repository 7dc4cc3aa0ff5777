/* Coordinator: the front's steps in one try of a request over several shards. README.md has the
 * protocol and its reasons.
 *
 *   watch     READ all
 *   read      READ all -> CHECK all
 *   pinned    PIN one after the other [-> LOOK ...] -> PREPARE the later writers, RUN the readers
 *             -> DECIDE at the first writer, or RUN if it is the only one -> COMMIT the others
 *
 * A part is what one shard does. Parts are in the order of their shards' ids.
 *
 * Invariants
 *  1. A part is pinned only when all earlier ones are. So transactions never wait in a circle.
 *  2. DECIDE is sent only when every other part has proved that its pin has lasted: a reader by its
 *     answer, a writer by its kept record.
 *  3. COMMIT is sent only when the decision is kept.
 *  4. A try ends as failed only if no part has written, or ever will.
 *  5. A try ends only when no step is under way.
 *
 * Lifecycle: coordinator_begin(); coordinator_next() until it has no step, and coordinator_take()
 * for what becomes of each step, in turns. A pure step: the caller sends the steps.
 */
#ifndef TARN_TRANSACTIONS_COORDINATOR_H
#define TARN_TRANSACTIONS_COORDINATOR_H

#include <stdint.h>

enum coordinator_way {
    COORDINATOR_WATCHES,
    COORDINATOR_READS,       /* without pins. It fails if a key changes meanwhile */
    COORDINATOR_PINS,        /* each part is known from the start */
    COORDINATOR_PINS_FIRST,  /* likewise, but no record is written before all watched keys hold */
    COORDINATOR_LOOKS_FIRST, /* the parts follow from data that is read under the pins */
};

/* What a part is asked to do. PREPARE and DECIDE are done when the shard has kept their record. */
enum coordinator_step {
    COORDINATOR_READ,
    COORDINATOR_CHECK,
    COORDINATOR_PIN,
    COORDINATOR_PIN_AND_PREPARE,
    COORDINATOR_LOOK,
    COORDINATOR_PREPARE,
    COORDINATOR_RUN,
    COORDINATOR_DECIDE,
    COORDINATOR_COMMIT,
};

/* What has become of a step. */
enum coordinator_event {
    COORDINATOR_HAS_PIN, /* of PIN_AND_PREPARE, whose end is still to come */
    COORDINATOR_IS_DONE,
    COORDINATOR_HAS_FAILED, /* the step has changed no key, and has decided nothing */
    COORDINATOR_IS_LOST,    /* the step may have run */
};

enum coordinator_phase {
    COORDINATOR_READING,
    COORDINATOR_CHECKING,
    COORDINATOR_PINNING,
    COORDINATOR_PLANNING, /* the caller is to call coordinator_plan() */
    COORDINATOR_LOOKING,
    COORDINATOR_VOTING,
    COORDINATOR_DECIDING,
    COORDINATOR_COMMITTING,
    /* The ends. */
    COORDINATOR_SUCCEEDED, /* each part has run, and has answered */
    COORDINATOR_FAILED,    /* no part writes. The caller unpins all, and may try again */
    COORDINATOR_IN_DOUBT,  /* all parts write or none does, and the shards find out which */
};

struct coordinator_part {
    bool writes; /* the caller's: set before coordinator_begin() or coordinator_plan() */
    bool looks;  /* likewise: the part takes the next LOOK */
    bool has_pin;
    bool is_prepared;
    bool is_busy; /* a step is under way */
};

struct coordinator {
    struct coordinator_part *parts; /* the caller's */
    uint32_t count;
    enum coordinator_way way;
    enum coordinator_phase phase;
    uint32_t next;    /* the first part that this phase has not looked at */
    uint32_t busy;    /* steps under way */
    uint32_t decider; /* the first part that writes, or `count` */
    bool has_failed;
    bool is_in_doubt;
};

void coordinator_begin(struct coordinator *coordinator, enum coordinator_way way,
                       struct coordinator_part *parts, uint32_t count);
/* True: the caller sends this step to this part. False: nothing is to be sent now; `phase` tells
 * whether the caller waits, plans, or ends the try. */
bool coordinator_next(struct coordinator *coordinator, uint32_t *part, enum coordinator_step *step);
/* Whether the caller must send `keep` after the step. */
bool coordinator_needs_keep(enum coordinator_step step);
void coordinator_take(struct coordinator *coordinator, uint32_t part, enum coordinator_event event);
/* In PLANNING: goes on with a LOOK at the parts that are marked, or with the votes if none is. */
void coordinator_plan(struct coordinator *coordinator);
/* The caller gives the try up. Only before DECIDING. */
void coordinator_give_up(struct coordinator *coordinator);

static inline bool coordinator_has_ended(const struct coordinator *coordinator) {
    return coordinator->phase >= COORDINATOR_SUCCEEDED;
}

#endif
