/* Page traffic: the recent rate of each command and each error code, and when each last failed.
 *
 * The counters are those of INFO commandstats and INFO errorstats. The rates are moving averages
 * (node/server/info/moving_rate.h) of their growth between surveys.
 *
 * Lifecycle: a zeroed struct is empty; page_traffic_free(). Thread: the listener's.
 */
#ifndef TARN_SERVER_PAGE_TRAFFIC_H
#define TARN_SERVER_PAGE_TRAFFIC_H

#include "node/server/info/tally.h"

/* Scripts can invent error codes. A report has the most recent ones. */
#define PAGE_ERROR_CODES_MAX 64

struct command_table;

struct page_traffic {
    int64_t first_ms; /* monotonic clock: the first survey; 0: there was none */
    int64_t last_ms;
    struct command_traffic *commands; /* by number */
    size_t commands_count;
    struct buffer errors; /* a row for each code, sorted like those of a tally */
};

/* Takes the counters of a survey, unless the last ones are too recent. The tally is settled. */
void page_traffic_add(struct page_traffic *traffic, const struct tally *tally, int64_t now_ms);
/* Writes the fields "commands" and "errors" of a report. A command has a row if it is in use or has
 * failed. */
void page_traffic_write(const struct page_traffic *traffic, const struct command_table *table,
                        struct buffer *out);
void page_traffic_free(struct page_traffic *traffic);

#endif
