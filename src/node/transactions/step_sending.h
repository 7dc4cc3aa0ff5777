/* Step sending: writes the words of step_words.h into a flight, for a front or a resolver.
 *
 * Thread: the home of the inlet's connection.
 */
#ifndef TARN_TRANSACTIONS_STEP_SENDING_H
#define TARN_TRANSACTIONS_STEP_SENDING_H

#include "node/forwarding/inlet.h"
#include "node/transactions/step_words.h"

/* Begins a part, and returns where the caller appends its commands. */
static inline struct reply *step_begin_part(struct inlet *inlet, bool uses_watches) {
    struct reply *requests = inlet_add_word(inlet, TUNNEL_PART, 1);
    reply_bulk_integer(requests, uses_watches);
    return requests;
}

static inline void step_add(struct inlet *inlet, enum step step, struct span first,
                            struct span second) {
    struct reply *word = inlet_add_word(inlet, TUNNEL_EXEC, STEP_ARGS);
    const char byte = (char)step;
    reply_bulk(word, span_of(&byte, 1));
    reply_bulk(word, first);
    reply_bulk(word, second);
    flight_add(&inlet->flight, step == STEP_RUN || step == STEP_DECIDE || step == STEP_COMMIT);
}

static inline void step_add_keep(struct inlet *inlet) {
    inlet_add_word(inlet, TUNNEL_KEEP, 0);
    flight_add(&inlet->flight, false);
}

/* The bytes of a reply that is one bulk string. Empty for any other reply. */
static inline struct span step_bytes_of(const struct reply *reply) {
    struct reply_mark at = {.at = 0};
    return reply->buffer.bytes[0] == '$' ? reply_take_string(reply, &at) : span_of("", 0);
}

#endif
