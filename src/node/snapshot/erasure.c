#include "node/snapshot/erasure.h"

#include "base/units.h"

constexpr int64_t WINDOW_PARTS = 4;
constexpr int64_t HOUR_MS = (int64_t)SECONDS_PER_HOUR * MS_PER_SECOND;

int64_t erasure_lifetime_ms(int64_t window_ms) {
    return window_ms > ERASURE_DELAY_MS_MIN ? window_ms : ERASURE_DELAY_MS_MIN;
}

int64_t erasure_delay_ms(const struct erasure_facts *facts) {
    const int64_t delay_ms_min =
        erasure_lifetime_ms(facts->window_ms / (facts->loses_retention ? 1 : WINDOW_PARTS));
    const int64_t delay_ms_max = facts->window_ms > HOUR_MS ? facts->window_ms : HOUR_MS;
    const int64_t delay_ms = (int64_t)(facts->data_bytes / ERASURE_BYTES_PER_MS);
    if (delay_ms < delay_ms_min) {
        return delay_ms_min;
    }
    return delay_ms < delay_ms_max ? delay_ms : delay_ms_max;
}

int64_t erasure_rewrite_delay_ms(const struct erasure_facts *facts) {
    const int64_t delay_ms = erasure_delay_ms(facts);
    return facts->window_ms > delay_ms ? facts->window_ms : delay_ms;
}

void erasure_mark_stale(struct erasure_files *files, int64_t now_ms) {
    if (!files->is_stale) {
        files->is_stale = true;
        files->stale_ms = now_ms;
    }
}

void erasure_mark_current(struct erasure_files *files, uint64_t changes) {
    *files = (struct erasure_files){.changes = changes};
}

void erasure_count(struct erasure *erasure, uint64_t changes, int64_t now_ms) {
    if (changes > erasure->wal.changes) {
        erasure_mark_stale(&erasure->wal, now_ms);
    }
    if (changes > erasure->rdb.changes) {
        erasure_mark_stale(&erasure->rdb, now_ms);
    }
}

bool erasure_ends_segment(const struct erasure *erasure, const struct erasure_facts *facts) {
    return erasure->wal.is_stale &&
           facts->now_ms - erasure->wal.stale_ms >= erasure_delay_ms(facts) / 2;
}

/* Whether the files became stale, and were last requested, at or before this time. */
static bool is_due(const struct erasure_files *files, int64_t latest_ms) {
    return files->is_stale && files->stale_ms <= latest_ms &&
           (files->asked_ms == 0 || files->asked_ms <= latest_ms);
}

enum saving_job erasure_request(struct erasure *erasure, const struct erasure_facts *facts) {
    const int64_t delay_ms = erasure_delay_ms(facts);
    const int64_t rdb_delay_ms = erasure_rewrite_delay_ms(facts);
    if (facts->may_save && is_due(&erasure->rdb, facts->now_ms - rdb_delay_ms)) {
        erasure->rdb.asked_ms = facts->now_ms;
        return SAVING_SNAPSHOT;
    }
    if (facts->may_rewrite && is_due(&erasure->wal, facts->now_ms - delay_ms)) {
        erasure->wal.asked_ms = facts->now_ms;
        return SAVING_REWRITE;
    }
    return SAVING_JOBS;
}
