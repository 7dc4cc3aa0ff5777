#include "node/forwarding/info_history.h"

#include "base/io/clock.h"
#include "base/io/mutex_ranks.h"
#include "base/memory.h"

struct info_history {
    struct mutex mutex;
    struct info_ledger ledger;
};

struct info_history *info_history_new(void) {
    struct info_history *history = memory_alloc_zeroed(sizeof(*history));
    mutex_init(&history->mutex, MUTEX_INFO_HISTORY);
    return history;
}

void info_history_free(struct info_history *history) {
    if (history != NULL) {
        info_ledger_free(&history->ledger);
        mutex_destroy(&history->mutex);
        memory_free(history);
    }
}

void info_history_merge(struct info_history *history, const struct info_merge *merge,
                        struct buffer *out) {
    mutex_lock(&history->mutex);
    info_merge(merge, &history->ledger, out);
    mutex_unlock(&history->mutex);
}

void info_history_write(struct info_history *history, struct buffer *report) {
    mutex_lock(&history->mutex);
    info_ledger_write(&history->ledger, report);
    mutex_unlock(&history->mutex);
}

void info_history_reset(struct info_history *history) {
    mutex_lock(&history->mutex);
    info_ledger_reset(&history->ledger, clock_wall_ms());
    mutex_unlock(&history->mutex);
}
