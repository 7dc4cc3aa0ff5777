/* RDB check: decodes the values of an RDB file as RESTORE would, so that `tarn-cluster restore`
 * finds an invalid one before it writes any key.
 *
 * The check also keeps samples: the smallest value of each RDB type and of each module type. With
 * these, tarn-cluster finds out whether the target supports all formats in the file.
 *
 * Lifecycle: rdb_check_new(), rdb_check_key() for each key, rdb_check_print(), rdb_check_free().
 * Memory: the samples, and one decoded value.
 */
#ifndef TARN_TOOLS_RDB_CHECK_H
#define TARN_TOOLS_RDB_CHECK_H

#include "core/snapshot/rdb_reader.h"

struct rdb_check *rdb_check_new(int64_t now_ms);
void rdb_check_free(struct rdb_check *check);

/* Returns false, and appends the key and the reason to the report, if the value is invalid. */
bool rdb_check_key(struct rdb_check *check, const struct rdb_key *key, struct buffer *report);

/* Prints a line with the size of the largest DUMP payload. Then prints, for each sample, the line
 * "KEY_BYTES PAYLOAD_BYTES", the key, and the DUMP payload. */
void rdb_check_print(const struct rdb_check *check);

#endif
