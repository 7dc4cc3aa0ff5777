/* Wait mark: a waiting request's claim to a slot, in one word that workers share without a lock.
 * node/worker/admission/pin_waits.h has the rules.
 *
 *   BITS    MEANING
 *   16-63   the ticket: when the wait began, in microseconds; it wraps after 8.9 years of uptime
 *   0-15    when the mark was renewed, in milliseconds; it wraps after 65 seconds
 */
#ifndef TARN_TRANSACTIONS_WAIT_MARK_H
#define TARN_TRANSACTIONS_WAIT_MARK_H

#include "base/units.h"

#include <stdint.h>

#define WAIT_MARK_RENEWAL_BITS 16

struct wait_mark_limits {
    uint16_t lead_ms;     /* by which another worker's renewal may be later than the own one */
    uint16_t lapse_ms;    /* without a renewal, including lead_ms */
    uint64_t wait_ms_max; /* after which a request gives up */
};

static inline uint64_t wait_mark_of(int64_t ticket_us, int64_t now_us) {
    return (uint64_t)ticket_us << WAIT_MARK_RENEWAL_BITS | (uint16_t)(now_us / US_PER_MS);
}

static inline uint64_t wait_mark_ticket(uint64_t mark) {
    return mark >> WAIT_MARK_RENEWAL_BITS;
}

/* Whether `mark` is in force, and has an older ticket than `own`, which was just renewed. An
 * abandoned mark looks renewed whenever its low bits wrap, but its ticket is too old by then. */
static inline bool wait_mark_precedes(uint64_t mark, uint64_t own, struct wait_mark_limits limits) {
    const uint64_t older_us =
        (wait_mark_ticket(own) - wait_mark_ticket(mark)) & wait_mark_ticket(UINT64_MAX);
    return older_us != 0 && older_us / US_PER_MS <= limits.wait_ms_max &&
           (uint16_t)(own - mark + limits.lead_ms) < limits.lapse_ms;
}

#endif
