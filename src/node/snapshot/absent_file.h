/* The replicas that the log is kept for, in a file beside its segments: a start knows from it who
 * may come back, and from where on. Where there is no such file, nobody is expected.
 *
 * Numbers are little endian
 *   OFFSET  SIZE  MEANING
 *   0       8     magic "TARNREPL"
 *   8       4     format version, ABSENT_FILE_FORMAT
 *   12      4     replicas
 *   16      36 *  id of the node (20), the position from which on it needs the log (8), when it
 *                 left (8): ms since the epoch; 0: it was connected, wherever it was
 *   ...     8     checksum of all before
 *
 * Thread: the one that has the log's folder.
 */
#ifndef TARN_SAVING_ABSENT_FILE_H
#define TARN_SAVING_ABSENT_FILE_H

#include "base/buffer.h"
#include "base/io/disk.h"
#include "node/snapshot/replication.h"

#define ABSENT_FILE_NAME "replicas"
#define ABSENT_FILE_TEMPORARY_NAME "replicas.next"
#define ABSENT_FILE_FORMAT 1

/* The file's content. */
void absent_file_encode(struct buffer *content, const struct replication_absent *replicas,
                        uint32_t count);
/* False: it is nothing that absent_file_encode() makes, or has more than count_max. */
bool absent_file_decode(struct span content, struct replication_absent *replicas,
                        uint32_t count_max, uint32_t *count);

/* 0, or a negative errno: -ENOENT if there is none, -EBADMSG if its content makes no sense. */
int absent_file_read(const struct disk *folder, struct buffer *content);
/* In place of the one that is there, which stands until this one is whole; empty content removes
 * it. 0, or a negative errno. */
int absent_file_replace(const struct disk *folder, struct span content);

#endif
