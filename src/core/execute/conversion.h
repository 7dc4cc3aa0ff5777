/* Conversion: a snapshot file of what a redis-server left behind, and an RDB file for it of a
 * snapshot. For the first start of a server, and for tarn-snapshot.
 *
 * While that lasts, what is read of Redis' files is in memory, in a keyspace of its own. A snapshot
 * is read piece by piece: merge.h says what may be in memory of it. The file made is written under
 * a temporary name and gets its own once it is safe; nothing else is changed. Blocks.
 */
#ifndef TARN_EXECUTE_CONVERSION_H
#define TARN_EXECUTE_CONVERSION_H

#include "core/execute/import.h"

#include <stdatomic.h>

#define CONVERSION_SCRATCH_SUFFIX ".part"
#define CONVERSION_BUDGET_BYTES ((size_t)16 * 1024 * 1024)

struct conversion_plan {
    const struct disk *source;
    const char *source_name;
    const struct disk *target;
    const char *target_name;
    /* Of an RDB file until it is whole; NULL: one by the process id. With CONVERSION_SCRATCH_SUFFIX
     * that of a file that is there only while it is made. */
    const char *temporary_name;
    /* The path of a directory for memory beyond CONVERSION_BUDGET_BYTES, while an RDB file is
     * written (base/paging.h). NULL: the largest key may be in memory. */
    const char *paging_directory;
    uint64_t paging_spare_bytes;         /* free disk space that paging leaves for the WAL */
    const struct store_options *options; /* what decides on encodings */
    uint32_t databases;
    int64_t now_ms;
    bool takes_truncated;    /* aof-load-truncated */
    struct skipped *skipped; /* as in struct import_plan */
    bool compresses;
    bool without_checksum;       /* an RDB file */
    bool without_indexes;        /* an RDB file */
    bool is_for_valkey;          /* an RDB file */
    bool drops_cache;            /* an RDB file that is not read soon leaves the page cache */
    int64_t key_delay_us;        /* at each of its keys; for tests */
    size_t merge_bytes_max;      /* 0: MERGE_STORE_BYTES_MAX; less in tests */
    const char *redis_version;   /* that an RDB file names */
    const atomic_bool *gives_up; /* set by another thread: the RDB file fails; or NULL */
    /* Asked now and then: false ends an RDB file that takes room which others need. NULL: never. */
    bool (*has_room)(void *context);
    void *context;
    /* Called between small pieces of an RDB file, and may sleep; as in snapshot_writer.h. */
    bool (*pause)(void *context);
    void *pause_context;
    int *write_error; /* gets the negative errno if the RDB file cannot be written; or NULL */
};

/* Of an RDB file, the manifest of an append only file, or one that stands alone: what its first
 * bytes and its name say. commands: those that an append only file may hold. The snapshot begins a
 * history of its own, at SNAPSHOT_OWN_POSITION. DONE, or TRUNCATED when the file was made without a
 * cut off end; else there is none. Unless DONE, a sentence is appended to the report. */
enum import_status conversion_to_snapshot(const struct conversion_plan *plan,
                                          const struct command_table *commands,
                                          struct import_result *result, struct buffer *report);

/* Of a snapshot file with its tail; the log behind it is not looked at. *position: where the log
 * stood at its moment; *keys: how many there are. plan->databases is not: the file says it. */
enum import_status conversion_to_rdb(const struct conversion_plan *plan, uint64_t *position,
                                     uint64_t *keys, struct buffer *report);
/* One that holds nothing; plan->source is not looked at. */
enum import_status conversion_to_empty_rdb(const struct conversion_plan *plan,
                                           struct buffer *report);

#endif
