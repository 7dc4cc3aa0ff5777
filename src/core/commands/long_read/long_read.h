/* Long read: the rest of a reply that a command has left for later steps. See README.md.
 *
 *   the command runs with call_environment.read_limits, and sets call_environment.long_read
 *     -> long_read_detach() -> open_reads_step() in its stores, until long_read_is_done()
 *     -> long_read_answer() -> long_read_release()
 *
 * Threads: the command's caller has the read's stores until long_read_detach() has returned. The
 * later functions need no store, and may run while other threads take steps.
 */
#ifndef TARN_COMMANDS_LONG_READ_H
#define TARN_COMMANDS_LONG_READ_H

#include "base/protocol/reply.h"

struct long_read;

/* An amount of work, which ends at the first of these limits. An element is never split. */
struct read_amount {
    size_t elements;
    size_t bytes; /* that are copied into the reply */
};

struct read_limits {
    struct read_amount at_once; /* a command that needs more becomes a long read */
    struct read_amount step;
    int64_t (*clock_us)(void);
};

/* The caller's side of a read. Each function may be NULL, and runs on any thread. */
struct read_waker {
    void (*wake)(void *context); /* the read is done */
    /* Takes the memory of the reply so far, and returns whether the read may take more. A read that
     * must not is asked again before each step. It still advances if it delays a burial. */
    bool (*admit)(void *context, size_t bytes);
    void (*release)(void *context); /* the read has been freed */
    void *context;
};

/* Takes what the command has written since the mark out of its reply. */
void long_read_detach(struct long_read *read, struct reply *reply, struct reply_mark mark,
                      struct read_waker waker);
bool long_read_is_done(const struct long_read *read);
/* Returns the memory of the reply so far. */
size_t long_read_bytes(const struct long_read *read);
/* Returns an estimate of that memory for the whole reply, or 0 if there is none. */
size_t long_read_expected_bytes(const struct long_read *read);
/* Adds to the time that the read has run, which includes its steps. Returns the sum. */
int64_t long_read_add_time(struct long_read *read, int64_t duration_us);
/* Appends the command's whole reply, mostly by reference. A read that has exceeded the limits of
 * the command's reply marks this one as cut. */
void long_read_answer(const struct long_read *read, struct reply *reply);
/* Gives the read up. If it is not done, it ends with its next step in each store. */
void long_read_release(struct long_read *read);

#endif
