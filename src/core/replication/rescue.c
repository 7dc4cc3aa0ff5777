#include "core/replication/rescue.h"

#include "base/assertion.h"

/* Whether the primary's current history is the only one that began at or after the divergence. A
 * loss of data followed by a change of sites begins at least two. */
static bool is_from_last_failover(const struct rescue_loss *loss) {
    const struct lineage *lineage = loss->lineage;
    return lineage->count >= 2 && lineage->parts[lineage->count - 2].position < loss->common;
}

bool rescue_is_needed(enum rescue_scope scope, const struct rescue_loss *loss) {
    if (scope == RESCUE_NEVER || loss->common >= loss->end ||
        (scope == RESCUE_IF_ABANDONED && is_from_last_failover(loss))) {
        return false;
    }
    const bool is_too_large =
        loss->divergence_bytes_max != 0 && loss->end - loss->common > loss->divergence_bytes_max;
    return scope == RESCUE_ALWAYS || loss->common == 0 || loss->common < loss->start ||
           is_too_large;
}

enum rescue_step rescue_advance(struct rescue *rescue, const struct lineage_part *end,
                                int64_t now_ms) {
    if (rescue->is_running || (rescue->has_failed && now_ms < rescue->retry_ms)) {
        return RESCUE_WAIT;
    }
    if (rescue->is_saved && rescue->end.position == end->position &&
        history_equal(&rescue->end.history, &end->history)) {
        return RESCUE_DONE;
    }
    rescue->end = *end;
    rescue->is_running = true;
    rescue->is_saved = false;
    return RESCUE_BEGIN;
}

void rescue_finish(struct rescue *rescue, bool is_saved, int64_t now_ms) {
    ASSERT(rescue->is_running);
    rescue->is_running = false;
    rescue->is_saved = is_saved;
    rescue->has_failed = !is_saved;
    rescue->retry_ms = now_ms + RESCUE_RETRY_MS;
}
