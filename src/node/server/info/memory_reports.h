/* Memory reports: runs the node's census (core/store/usage/census.h) for MEMORY PATTERNS and the
 * web UI, and keeps the last result.
 *
 *   request -> each worker counts its store -> each worker samples its store, a step per tick
 *           -> the background thread folds the patterns -> the workers are woken
 *
 * One census runs at a time, on one thread at a time. All requests that arrive meanwhile share the
 * next one.
 *
 * Lifecycle: memory_reports_end() while the workers still run; memory_reports_free() after the
 * workers and the background thread have ended. Threads: any.
 */
#ifndef TARN_SERVER_MEMORY_REPORTS_H
#define TARN_SERVER_MEMORY_REPORTS_H

#include "core/store/usage/census.h"

#define MEMORY_REPORT_STEP_US 100

struct memory_reports;
struct node;
struct user;

struct memory_report {
    int64_t finished_us; /* monotonic clock */
    bool is_replica;
    struct census_result census;
    bool shows_name[CENSUS_LARGEST_KEYS_MAX]; /* of the largest keys, to the user of a copy */
};

struct memory_reports *memory_reports_new(struct node *node);
void memory_reports_end(struct memory_reports *reports);
void memory_reports_free(struct memory_reports *reports);

/* Requests a report that begins after this call, and returns its number. */
uint64_t memory_reports_request(struct memory_reports *reports);
bool memory_reports_has_finished(const struct memory_reports *reports, uint64_t number);
/* Begins a report, unless one is running or the last one is recent. Returns whether one runs. */
bool memory_reports_refresh(struct memory_reports *reports, int64_t age_ms_max);

/* Returns a copy of the last report, or NULL if there is none. The caller frees it. Groups whose
 * patterns the user may not see are part of `other`. */
struct memory_report *memory_reports_copy(struct memory_reports *reports, const struct user *user);
/* Frees a copy. NULL is allowed. */
void memory_report_free(struct memory_report *report);

#endif
