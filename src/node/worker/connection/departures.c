#include "node/worker/connection/departures.h"

#include "base/assertion.h"

void departures_add(struct departures *departures, int64_t now_ms) {
    departures->count++;
    if (departures->count > DEPARTURES_KEPT && !departures->has_backlog) {
        departures->has_backlog = true;
        departures->backlog_since_ms = now_ms;
    }
}

void departures_remove(struct departures *departures) {
    ASSERT(departures->count > 0);
    departures->count--;
    if (departures->count <= DEPARTURES_KEPT / 2) {
        departures->has_backlog = false;
    }
}

bool departures_decide_drop(int64_t created_ms, struct departures *departures, int64_t now_ms) {
    const bool has_grace = now_ms - departures->backlog_since_ms < DEPARTURES_GRACE_MS &&
                           now_ms >= departures->no_grace_until_ms;
    if (departures->count <= DEPARTURES_KEPT || has_grace ||
        now_ms - created_ms < DEPARTURES_GRACE_MS) {
        return false;
    }
    departures->no_grace_until_ms = now_ms + DEPARTURES_MEMORY_MS;
    return true;
}
