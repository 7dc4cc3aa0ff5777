/* Finds the index that a command names. */
#ifndef TARN_SEARCH_NAMED_INDEX_H
#define TARN_SEARCH_NAMED_INDEX_H

#include "core/commands/call.h"
#include "core/search/index/search_index.h"

/* Gives every store the indexes that the catalog defines, if it has not got them yet. The caller
 * has all stores. */
void search_follow_catalog(struct keyspace *keyspace);

#endif
