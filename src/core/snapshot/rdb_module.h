/* The auxiliary record of a module in an RDB file: what a module saves beside its keys.
 *
 *   0xF7, the module's number of 64 bits, items, 0
 *
 *   OPCODE  FOLLOWED BY  ITEM
 *   1, 2    number       signed, unsigned. The first item is unsigned: 1 before the keys, 2 after
 *   3, 4    4, 8 bytes   float, double
 *   5       string
 *
 * Some modules write such a record even if nobody has used them, and no command removes it. The
 * search module of Redis, for example, writes that it has 0 indexes. A record is empty if each item
 * behind the first is zero or an empty string. Only empty records and search indexes
 * (rdb_search.h) are skipped by default.
 * Opcodes, numbers and strings are those of core/store/payload/rdb_form.h.
 */
#ifndef TARN_SNAPSHOT_RDB_MODULE_H
#define TARN_SNAPSHOT_RDB_MODULE_H

#include "core/store/payload/rdb_form.h"

/* A record with more items is not empty: its length says something. */
#define RDB_MODULE_EMPTY_ITEMS_MAX 16

/* Reads what follows the byte 0xF7. DONE: *is_empty has the answer, and *left is behind the record
 * if that is empty. A record with data is not read to its end. */
enum rdb_status rdb_module_record_read(struct span *left, bool *is_empty);

enum rdb_item_kind {
    RDB_ITEM_END,
    RDB_ITEM_SIGNED,
    RDB_ITEM_UNSIGNED,
    RDB_ITEM_FLOAT,
    RDB_ITEM_DOUBLE,
    RDB_ITEM_STRING,
};

struct rdb_module_item {
    enum rdb_item_kind kind;
    uint64_t number;  /* of an integer */
    struct span text; /* of a string; empty for other kinds */
};

/* Reads the module's number, and the first item, which tells where the record stands. */
enum rdb_status rdb_module_head_read(struct span *left);
/* Reads one of the following items. Its text may be in the scratch. */
enum rdb_status rdb_module_item_read(struct span *left, struct rdb_scratch *scratch,
                                     struct rdb_module_item *item);

#endif
