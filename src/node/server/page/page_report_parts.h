/* The parts of a node's report that have files of their own. Each function writes fields of the
 * report's object, and omits what the viewer may not see (page_report.h).
 */
#ifndef TARN_SERVER_PAGE_REPORT_PARTS_H
#define TARN_SERVER_PAGE_REPORT_PARTS_H

#include "node/server/page/page_report.h"

constexpr uint32_t PAGE_SLOW_COMMANDS_MAX = 10; /* in each of the two orders */
constexpr uint32_t PAGE_SLOW_ARGUMENTS_MAX = 8;
constexpr size_t PAGE_NAME_BYTES_MAX = 128; /* of a client or an index */
constexpr size_t PAGE_ERROR_SAMPLES_MAX = 32;
constexpr size_t PAGE_INDEXES_MAX = 256;

/* Writes the fields of an identity into the open object. */
void page_write_identity(const struct client_identity *identity, struct buffer *out);

/* "slow" and "slowest". */
void page_write_slow_commands(const struct page_viewer *viewer, struct buffer *out);
/* "running_scripts": those that have run for longer than a survey waits. They do not come from the
 * survey, because their workers cannot answer it. */
void page_write_running_scripts(const struct page_viewer *viewer, struct buffer *out);
/* "error_samples", the most recent first. */
void page_write_error_samples(const struct page_viewer *viewer, struct buffer *out);
/* "indexes" and "indexes_count". Every node lists the first indexes by database and name, so that
 * the browser can add up complete rows. */
void page_write_indexes(const struct page_viewer *viewer, struct buffer *out);

#endif
