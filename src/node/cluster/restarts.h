/* Remembers when a cluster node last restarted, so that a crash loop shows while the node is up.
 *
 * The file cluster/restarts is advisory. It is not synced, and errors are ignored.
 *   OFFSET  SIZE  MEANING
 *   0       8     "TARNRST1"
 *   8       ...   RESTARTS_MAX Unix times in ms, 8 bytes each, newest first; 0: unused
 */
#ifndef TARN_CLUSTER_RESTARTS_H
#define TARN_CLUSTER_RESTARTS_H

#include "base/io/disk.h"

#define RESTARTS_MAX 32

struct restarts {
    int64_t times_ms[RESTARTS_MAX];
};

/* Loads the file, adds this restart, and writes the file. Blocks. */
void restarts_record(struct restarts *restarts, const struct disk *disk, int64_t now_ms);
/* Counts the restarts of the past hour. Any thread. */
uint32_t restarts_count_recent(const struct restarts *restarts, int64_t now_ms);

#endif
