/* Page edits: the result of CONFIG PENDING for the web UI.
 *
 *   listener's thread -- page_edits_request() --> main thread: page_edits_watch()
 *                     <-- a new list -----------
 *
 *  1. The files are examined only while a browser asks for reports.
 *  2. A helper thread compares the files' metadata. The main thread stops the workers to renew the
 *     list only if a file, an option or a user has changed, or a file cannot be read. While the
 *     disk is slow, the list stays as it is.
 *  3. A report has the previous list, so an edit appears one request later.
 *
 * Lifecycle: page_edits_new(); page_edits_free() after the listener's thread has ended.
 */
#ifndef TARN_SERVER_PAGE_EDITS_H
#define TARN_SERVER_PAGE_EDITS_H

#include "base/buffer.h"

/* The maximum number of edited options and users in a report. Invalid files are always listed. */
#define PAGE_EDITS_MAX 32

struct page_edits;
struct server;

struct page_edits *page_edits_new(void);
void page_edits_free(struct page_edits *edits);

/* Records that options or users may have changed. Any thread. */
void page_edits_invalidate(struct page_edits *edits);
/* Asks the next page_edits_watch() to bring the list up to date. Any thread. */
void page_edits_request(struct page_edits *edits);
/* Serves a request. The main thread calls it periodically while the workers run. */
void page_edits_watch(struct page_edits *edits, struct server *server);

/* Appends the latest list to a report, on the listener's thread. It never has values. */
void page_edits_write(struct page_edits *edits, bool shows_names, struct buffer *out);

#endif
