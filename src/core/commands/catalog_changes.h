/* Catalog changes: emits the effects that change the index catalog (core/store/index_catalog.h).
 *
 * All workers are stopped. The caller may write. The call needs only its environment.
 */
#ifndef TARN_COMMANDS_CATALOG_CHANGES_H
#define TARN_COMMANDS_CATALOG_CHANGES_H

#include "core/commands/call.h"
#include "core/store/index_catalog.h"

/* Applies an index_change. This needs no stop, only the right to change that catalog. */
static inline void catalog_apply(struct index_catalog *catalog, const struct effect *effect) {
    index_catalog_change(catalog, &(struct catalog_item){.database = (uint32_t)effect->number,
                                                         .name = effect->field,
                                                         .source = effect->value});
}

/* Whether this node's shard may change definitions: it has no cluster, or it owns SLOT_ANCHOR, and
 * CLUSTER SETSLOT has not marked that slot as migrating. */
bool catalog_is_decided_here(const struct keyspace *keyspace);

/* Adds a definition, or removes it if the item has no source. */
void catalog_emit(struct call *call, const struct catalog_item *item);
/* Removes the definitions of a database that is flushed, if this shard decides. Other shards keep
 * theirs until they adopt the result. */
void catalog_emit_flush(struct call *call, uint32_t database);
/* Emits a database_swap, and exchanges the definitions of its databases if this shard decides. */
void catalog_emit_swap(struct call *call, const struct effect *swap);

/* Makes the catalog equal to a serialized one. Emits nothing if they are equal. Returns false, and
 * changes nothing, if the bytes are invalid or name a database that this node does not have. */
bool catalog_emit_adoption(struct call *call, struct span serialized);

#endif
