/* INFO history: the node's INFO ledger (core/forwarding/info_ledger.h) and its reusable statistics
 * (core/forwarding/info_reuse.h), shared by all workers.
 * Thread: any.
 */
#ifndef TARN_FORWARDING_INFO_HISTORY_H
#define TARN_FORWARDING_INFO_HISTORY_H

#include "core/forwarding/info_merge.h"

/* Returns a history with an empty ledger. */
struct info_history *info_history_new(void);
/* Frees the history, which may be NULL. */
void info_history_free(struct info_history *history);

/* These call info_merge(), info_ledger_write() and info_ledger_reset() under the mutex. */
void info_history_merge(struct info_history *history, const struct info_merge *merge,
                        struct buffer *out);
void info_history_write(struct info_history *history, struct buffer *report);
void info_history_reset(struct info_history *history);

/* Accounts for an INFO without arguments. Returns a copy of the sections that it must reuse, which
 * the caller frees, or nullptr if it gets current statistics. */
[[nodiscard]] char *info_history_take_reusable(struct info_history *history);
/* Remembers the merged reply to such a request. */
void info_history_store_reusable(struct info_history *history, struct span merged);

#endif
