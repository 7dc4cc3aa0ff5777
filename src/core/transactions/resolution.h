/* Resolution: the decisions in one round of a shard's resolver, which ends parts that have lost
 * their coordinator and deletes decisions that are no longer needed.
 * node/transactions/resolver.h runs the rounds in the server.
 *
 *   LIST at the own shard                      resolution_begin()
 *   ASK and `keep` for each question           resolution_take_answer(), resolution_take_kept()
 *   COMMIT, ABORT or FORGET at the own shard   resolution_next()
 *
 * Invariants
 *  1. An answer counts only after the answering shard has kept its WAL, so no successor can
 *     contradict the answer.
 *  2. A part ends as its deciding shard says.
 *  3. A decision is deleted only after each of its shards has listed its parts without this one.
 *  4. A shard that the topology lacks has left the cluster (participation.h, invariant 3). It has
 *     no parts and no decisions.
 *
 * A pure step: the caller sends the steps. A round may be abandoned at any point, and the next
 * round repeats what has failed. A zeroed struct is an empty round.
 */
#ifndef TARN_TRANSACTIONS_RESOLUTION_H
#define TARN_TRANSACTIONS_RESOLUTION_H

#include "core/transactions/step.h"

enum resolution_progress { RESOLUTION_ASKED, RESOLUTION_ANSWERED, RESOLUTION_KEPT };

/* The ASK for one shard of the topology. */
struct resolution_question {
    struct buffer request;                    /* its first argument */
    unsigned char shard[PROMISE_SHARD_BYTES]; /* its second argument */
    size_t ids_count;                         /* in the request */
    enum resolution_progress progress;
    struct buffer answer; /* a verdict for each id, then the sorted ids of the shard's parts */
};

struct resolution {
    struct resolution_question *questions;
    size_t questions_count;
    struct buffer items; /* the listed records */
    size_t next_item;
};

/* A step for the own shard. The spans point into the list. */
struct resolution_action {
    enum step step; /* STEP_COMMIT, STEP_ABORT or STEP_FORGET */
    struct span id;
    struct span slot;         /* of the record */
    struct promise_part part; /* not for STEP_FORGET */
};

/* Makes the questions for a reply to LIST, which must outlive the round. The topology must be at
 * least as recent as that reply. Records that cannot be read are ignored. The reply must come from
 * this process, because its framing is only asserted. */
void resolution_begin(struct resolution *resolution, struct span listed,
                      const struct step_topology *topology);
/* Takes the reply to the question with this index. A malformed or repeated reply is ignored. */
void resolution_take_answer(struct resolution *resolution, size_t index, struct span answer);
/* Notes that the `keep` after that question has succeeded. */
void resolution_take_kept(struct resolution *resolution, size_t index);
/* Returns the next action that the answers so far allow, or false if there is none. Each action is
 * returned once. Other questions may still be unanswered. */
bool resolution_next(struct resolution *resolution, struct resolution_action *action);
/* Frees the round, and leaves an empty one. */
void resolution_end(struct resolution *resolution);

#endif
