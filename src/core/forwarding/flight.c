#include "core/forwarding/flight.h"

/* A node's outage is forgotten when no request has failed for so many timeouts. The node may have
 * been well in between. */
#define OUTAGE_KEPT_TIMEOUTS 2
/* The pause is this share of the time that the request has waited. */
#define PAUSE_DIVISOR 8

enum flight_reply flight_take(struct flight *flight, enum flight_refusal refusal) {
    ASSERT(!flight_has_landed(flight));
    const bool is_prelude = flight->preludes > 0;
    if (is_prelude) {
        flight->preludes--;
    } else {
        flight->requests--;
        flight->writes -= flight->writes != 0;
        flight->reads -= flight->reads != 0;
    }
    if (flight->refusal == FLIGHT_NOT_REFUSED) {
        flight->refusal = refusal;
    }
    /* The owner's gates may have put an error in the place of a later refusal. */
    if (flight->refusal != FLIGHT_NOT_REFUSED) {
        return FLIGHT_IS_REFUSED;
    }
    return is_prelude ? FLIGHT_ANSWERS_PRELUDE : FLIGHT_ANSWERS;
}

bool flight_lose(struct flight *flight) {
    const bool is_harmless = flight->writes == 0 || flight->refusal != FLIGHT_NOT_REFUSED;
    *flight = (struct flight){.requests = 0};
    return is_harmless;
}

/* Whether the outage has begun, and is not forgotten at the time of the failure. */
static bool outage_lasts(const struct outage *outage, const struct flight_failure *failure) {
    return outage->since_ms != 0 &&
           (failure->now_ms - outage->last_ms) / OUTAGE_KEPT_TIMEOUTS <= failure->timeout_ms;
}

/* Notes a failure, and returns for how long the outage has lasted. */
static int64_t outage_note(struct outage *outage, const struct flight_failure *failure) {
    if (!outage_lasts(outage, failure)) {
        outage->since_ms = failure->now_ms;
    }
    outage->last_ms = failure->now_ms;
    return failure->now_ms - outage->since_ms;
}

int64_t flight_pause_ms(const struct flight_failure *failure) {
    const int64_t waited_ms = outage_note(failure->of_request, failure);
    if (waited_ms >= failure->timeout_ms || outage_lasts(failure->of_node, failure)) {
        outage_note(failure->of_node, failure);
        return FLIGHT_GIVE_UP;
    }
    const int64_t pause_ms = FLIGHT_PAUSE_MS_MIN + waited_ms / PAUSE_DIVISOR;
    return pause_ms < FLIGHT_PAUSE_MS_MAX ? pause_ms : FLIGHT_PAUSE_MS_MAX;
}
