/* Value step: which values of a replica a primary takes for keys of its own that are wrong, and
 * when it gives up. Pure: what came and the time go in, answers come out. primary_heal.c carries
 * them out.
 *
 *   OFF -> FETCHING -> OFF
 *
 *   FETCHING  values come in the order of the keys, each in parts. Writes to the keys wait
 *             [the last one is whole]       all are written
 *             [too large, or VALUE_WAIT_MS] nothing is
 *
 * One owner, one thread at a time.
 */
#ifndef TARN_REPLICATOR_VALUE_STEP_H
#define TARN_REPLICATOR_VALUE_STEP_H

#include "core/replication/message.h"

/* Writes to the keys wait for no longer. */
#define VALUE_WAIT_MS 1000
/* Of all values together: they are in memory at once, on both nodes. */
#define VALUE_BYTES_MAX ((size_t)64 * 1024 * 1024)

struct value_step {
    bool is_on;
    uint64_t number; /* of the question, so that answers to an earlier one are told apart */
    uint32_t count;  /* of keys */
    uint32_t whole;  /* the first so many have their values */
    size_t bytes;
    int64_t began_ms;
};

/* The values of so many keys are asked for. */
void value_step_begin(struct value_step *step, uint32_t count, int64_t now_ms);

enum value_answer {
    VALUE_IS_IGNORED,   /* nobody waits for it */
    VALUE_IS_TAKEN,     /* it is a part of the value of key number value.place */
    VALUE_IS_LAST,      /* likewise, and all values are whole now */
    VALUE_IS_TOO_LARGE, /* all of them together */
};
enum value_answer value_step_take(struct value_step *step, const struct message_value *value);
bool value_step_is_late(const struct value_step *step, int64_t now_ms);

/* Values that come later are ignored. */
void value_step_end(struct value_step *step);

/* The primary, when all values have come. */
struct value_node {
    bool has_turned; /* it has begun another history since they were asked for */
    bool is_replica;
    bool is_paused; /* its writes are held */
    bool has_log;
};
/* False: the values could be older than the primary's data, or would be in no log. */
bool value_step_may_write(const struct value_node *node);

#endif
