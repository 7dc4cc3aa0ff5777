/* Vacancy: a node's promise, on one forwarding link, that it has no subscribers. The entry node
 * then counts the receivers of PUBLISH without asking that node.
 *
 *   entry node                    other node
 *   REQUEST, with a question  ->  ignored if there are subscribers
 *                             <-  PROMISE
 *                             <-  REVOKE, when a client subscribes
 *   RELEASE                   ->  the client gets its acknowledgement
 *
 * Invariants
 *  1. While the entry node relies on the promise, the other end is bound by it, unless REVOKE has
 *     been unanswered for VACANCY_REVOKE_MS. A question would have timed out by then, too.
 *  2. No promise is made between REVOKE and RELEASE, so a late RELEASE cannot end a newer one.
 *
 * A pure step. Both ends are zeroed when the link begins or ends.
 */
#ifndef TARN_FORWARDING_VACANCY_H
#define TARN_FORWARDING_VACANCY_H

#include <stdint.h>

#define VACANCY_REVOKE_MS 250

/* Permanent. A message travels as the id of a MUX_PONG, which earlier versions ignore. */
enum vacancy_message {
    VACANCY_SILENCE = 0,
    VACANCY_REQUEST = 0x5100,
    VACANCY_PROMISE,
    VACANCY_REVOKE,
    VACANCY_RELEASE,
};

enum vacancy_state {
    VACANCY_NONE,
    VACANCY_RELIES, /* the only other state of the entry node */
    VACANCY_REQUESTED,
    VACANCY_PROMISED,
    VACANCY_REVOKING,
    VACANCY_OVERDUE,
};

struct vacancy {
    enum vacancy_state state;
    int64_t revoked_ms;
};

/* Takes the id of a MUX_PONG at either end, and returns the answer. Ignores unknown ids. */
enum vacancy_message vacancy_receive(struct vacancy *vacancy, uint32_t id);
/* Makes, revokes or times out the promise. Returns the message to send. */
enum vacancy_message vacancy_step(struct vacancy *vacancy, bool is_vacant, int64_t now_ms);

/* Whether this end must not acknowledge a subscription. */
static inline bool vacancy_binds(const struct vacancy *vacancy) {
    return vacancy->state == VACANCY_PROMISED || vacancy->state == VACANCY_REVOKING;
}

#endif
