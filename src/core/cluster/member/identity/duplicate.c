#include "core/cluster/member/identity/duplicate.h"

unsigned duplicate_judge(struct duplicate_watch *watch, const struct duplicate_claim *claim) {
    if (watch->process == 0 || claim->process == 0 || claim->process == watch->process) {
        return 0;
    }
    if (watch->rival != claim->process) {
        watch->rival = claim->process;
        watch->rival_ms = claim->now_ms;
    }
    return DUPLICATE_REFUSED |
           (claim->heard_ms > watch->rival_ms + claim->drain_ms ? DUPLICATE_IS_CERTAIN : 0U) |
           (claim->process > watch->process ? DUPLICATE_IS_YOUNGER : 0U);
}
