/* Page history: a node's figures of the last minutes, and the recent load of its slots.
 *
 * A sample is the difference between two surveys. Periods are numbered by the wall clock, so that
 * the page can add up the samples of different nodes. A period has one sample at most. If it has
 * none, the next sample covers it.
 *
 * Thread: the listener's.
 */
#ifndef TARN_SERVER_PAGE_HISTORY_H
#define TARN_SERVER_PAGE_HISTORY_H

#include "core/replication/feed.h"
#include "node/config/parts.h"
#include "node/server/info/survey.h"

/* files/model.js has the same. */
#define PAGE_PERIOD_MS 2000
#define PAGE_SAMPLES_MAX 300

struct page_history *page_history_new(struct server *server);
void page_history_free(struct page_history *history);

/* Takes a sample, unless this period has one. */
void page_history_add(struct page_history *history, const struct survey *survey, int64_t wall_ms);

/* Writes the fields "columns" and "samples": the newest `count`, oldest first. */
void page_history_write_samples(const struct page_history *history, uint32_t count,
                                struct buffer *out);
/* Writes the field "slots": a row for each group of slots that has keys or load here. */
void page_history_write_slots(const struct page_history *history, struct buffer *out);

/* Returns for how long a replica has been behind. */
uint64_t page_lag_ms(const struct feed_figures *feed);

#endif
