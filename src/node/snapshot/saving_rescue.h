/* The files of core/replication/rescue.h. A name in `dir` consists of the history epoch, the WAL
 * offset and the replication ID, so names sort by the age of the data, and equal names mean equal
 * data. The server never loads a file.
 *
 * Outside a cluster, a replica that persists its data saves a file before a full sync from an
 * unrelated history. The epochs of such histories have no order, so the name has the time instead.
 *
 * A crash loop of the home site must not fill the disk. So before each new snapshot, the smallest
 * files are deleted until the rest take no more space than is free, and are fewer than FILES_MAX.
 * The oldest file, which precedes the first loss, and the largest of the others always stay.
 *
 * Any thread.
 */
#ifndef TARN_SAVING_SAVING_RESCUE_H
#define TARN_SAVING_SAVING_RESCUE_H

#include "base/buffer.h"
#include "core/replication/rescue.h"

struct node;
struct saving;

/* Returns whether a replica may accept the loss. Otherwise, starts the snapshot when that is due,
 * and appends the reason for the wait to the report. Fills in the loss's limit. Does not block. */
bool saving_rescue_permits(struct saving *saving, enum rescue_scope scope, struct rescue_loss loss,
                           struct buffer *report);
/* Like saving_rescue_permits(), for a sync outside a cluster. DISCARDED identifies the data that
 * the sync would discard: equal values must mean equal data. It is nullptr if there is no such
 * loss. */
[[nodiscard]] bool saving_rescue_permits_sync(struct saving *saving,
                                              const struct lineage_part *discarded,
                                              struct buffer *report);
/* Whether the node has any key, function or index. The workers must be stopped. */
bool saving_rescue_has_data(const struct node *node);
/* Whether the last rescue snapshot contains the whole WAL that ends at END. */
bool saving_rescue_covers(struct saving *saving, const struct lineage_part *end);
/* Whether the WAL that ends at END still awaits its rescue snapshot. `saving` may be NULL. */
bool saving_rescue_is_pending(struct saving *saving, const struct lineage_part *end);
/* Appends the INFO fields. `saving` may be NULL. */
void saving_rescue_append_info(struct saving *saving, struct buffer *info);

#endif
