/* Named index: keeps the indexes of the stores in line with the catalog, and finds the definition
 * that a command names.
 *
 * A definition is parsed once, and kept with its entry in the catalog. One that does not parse gets
 * a warning in the server log and no index. It can still be listed and dropped.
 */
#ifndef TARN_SEARCH_NAMED_INDEX_H
#define TARN_SEARCH_NAMED_INDEX_H

#include "core/commands/call.h"
#include "core/search/index/search_index.h"
#include "core/store/index_catalog.h"

/* Whether the catalog has changed since the store last followed it. The caller has that store. */
static inline bool search_store_is_behind(const struct keyspace *keyspace, uint32_t store_index) {
    const struct index_catalog *catalog = keyspace->stores[store_index]->catalog;
    return catalog->followed[store_index] !=
           atomic_load_explicit(&catalog->version, memory_order_relaxed);
}

/* Gives one store the indexes that the catalog defines, if it has not got them yet. The caller has
 * that store. */
void search_follow_store(struct keyspace *keyspace, uint32_t store_index);
/* The same for every store. The caller has all stores. */
void search_follow_catalog(struct keyspace *keyspace);

/* Follows the catalog, and returns the definition with this name in the call's database. It is
 * valid until the catalog changes. If there is no usable one, returns NULL and replies with an
 * error. The caller has all stores. */
struct index_definition *search_named_definition(struct call *call, struct span name);
/* Replies that there is no such index, in the words that applications expect of the command. */
void search_reply_unknown_index(struct call *call, struct span name);

#endif
