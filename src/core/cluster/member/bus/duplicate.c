#include "core/cluster/member/bus/duplicate.h"

/* The length of one rival's turn, in multiples of drain_ms. */
#define TURN_DRAINS 3

unsigned duplicate_judge(struct duplicate_watch *watch, const struct duplicate_claim *claim) {
    if (watch->process == 0 || claim->process == 0 || claim->process == watch->process) {
        return 0;
    }
    /* Several rivals take turns, or they would keep restarting each other's wait. */
    if (watch->rival != claim->process &&
        (watch->rival == 0 || claim->now_ms > watch->rival_ms + TURN_DRAINS * claim->drain_ms)) {
        watch->rival = claim->process;
        watch->rival_ms = claim->now_ms;
    }
    const bool is_certain =
        watch->rival == claim->process && claim->heard_ms > watch->rival_ms + claim->drain_ms;
    return DUPLICATE_REFUSED | (is_certain ? DUPLICATE_IS_CERTAIN : 0U) |
           (claim->process > watch->process ? DUPLICATE_IS_YOUNGER : 0U);
}
