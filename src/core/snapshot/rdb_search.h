/* Finds the names of the indexes in the auxiliary record (rdb_module.h) of a search module.
 *
 * In files of RediSearch 2.10, the record has the number of indexes, and then for each index:
 *
 *   ITEMS                     MEANING
 *   name, unsigned, unsigned  the index's name, its flags, and its number of fields; neither is 0
 *   name, ...                 the fields, each of which begins with its name
 *   "HASH" or "JSON", ...     the key type, followed by prefixes, options and aliases
 *
 * A name is a string that ends with a zero byte. The scan relies only on this outline, so it
 * tolerates other fields and options. If it finds fewer names than indexes, the list says so.
 * Valkey's record has no readable names.
 */
#ifndef TARN_SNAPSHOT_RDB_SEARCH_H
#define TARN_SNAPSHOT_RDB_SEARCH_H

#include "core/snapshot/rdb_module.h"
#include "core/snapshot/source_indexes.h"

enum rdb_search_module { RDB_SEARCH_NONE, RDB_SEARCH_REDIS, RDB_SEARCH_VALKEY };

/* Tells which search module has this name, as rdb_module_name_append() writes it. */
enum rdb_search_module rdb_search_module_of(struct span name);

/* A zeroed scan is at the first item after the record's head. */
struct rdb_search_scan {
    bool has_count;
    uint64_t names_left;
    bool is_in_fields;
    struct source_index candidate; /* the last name */
    unsigned matched;              /* items of an index's first row, from the candidate on */
};

/* Takes the next item of RediSearch's record, and adds the name of an index that it confirms. */
void rdb_search_scan_take(struct rdb_search_scan *scan, const struct rdb_module_item *item,
                          struct source_indexes *list);

#endif
