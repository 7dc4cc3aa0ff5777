#include "node/forwarding/info_history.h"

#include "base/io/clock.h"
#include "base/io/mutex_ranks.h"
#include "base/memory.h"
#include "base/units.h"
#include "core/forwarding/info_reuse.h"

struct info_history {
    struct mutex mutex;
    struct info_ledger ledger;
    struct info_reuse reuse;
};

struct info_history *info_history_new(void) {
    struct info_history *history = memory_alloc_zeroed(sizeof(*history));
    mutex_init(&history->mutex, MUTEX_INFO_HISTORY);
    return history;
}

void info_history_free(struct info_history *history) {
    if (history != NULL) {
        info_ledger_free(&history->ledger);
        info_reuse_clear(&history->reuse);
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
    info_reuse_clear(&history->reuse);
    mutex_unlock(&history->mutex);
}

char *info_history_take_reusable(struct info_history *history) {
    char *copy = nullptr;
    mutex_lock(&history->mutex);
    const struct span sections = info_reuse_take(&history->reuse, clock_monotonic_us() / US_PER_MS);
    if (sections.length > 0) {
        copy = memory_alloc(sections.length + 1);
        memcpy(copy, sections.bytes, sections.length);
        copy[sections.length] = '\0';
    }
    mutex_unlock(&history->mutex);
    return copy;
}

void info_history_store_reusable(struct info_history *history, struct span merged) {
    mutex_lock(&history->mutex);
    info_reuse_store(&history->reuse, merged, clock_monotonic_us() / US_PER_MS);
    mutex_unlock(&history->mutex);
}
