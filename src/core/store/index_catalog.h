/* Index catalog: the definitions of a node's search indexes. Each has a database, a name and a
 * source, which this layer does not interpret. The indexes themselves are derived data.
 *
 * Invariants
 *  1. The stores of a keyspace share one catalog, store.catalog. A store without a keyspace has
 *     none. The catalog belongs to slot 0: only the holder of that slot's store changes it, and the
 *     slot's image carries it.
 *  2. The only effect that changes it is index_change, which sets or removes one definition. A
 *     flush or swap emits such effects, too. So a replay may begin before the image's position.
 *  3. In a cluster, only the shard of SLOT_ANCHOR makes changes of its own. The other shards adopt
 *     its catalog whenever their digest differs.
 *
 * The serialized form has the database, the name and the source of each definition, sorted by
 * database and name. The database is a varint, and the strings have a varint length. The value of
 * an index_change is the source, or empty to remove the definition.
 *
 * Thread: a function needs the store of slot 0, unless it says otherwise.
 */
#ifndef TARN_STORE_INDEX_CATALOG_H
#define TARN_STORE_INDEX_CATALOG_H

#include "base/buffer.h"
#include "base/io/mutex.h"
#include "core/store/keyspace.h"

#include <stdatomic.h>

/* FT.CREATE enforces these limits. The first two are for all databases together. */
#define CATALOG_DEFINITIONS_MAX 1024
#define CATALOG_BYTES_MAX ((size_t)4 * 1024 * 1024) /* of names and sources */
#define CATALOG_NAME_BYTES_MAX ((size_t)1024)
#define CATALOG_SOURCE_BYTES_MAX ((size_t)256 * 1024)

/* The auxiliary field of an RDB file that has the serialized form. Redis ignores it. */
#define CATALOG_RDB_FIELD "tarn-search-indexes"

struct catalog_item {
    uint32_t database;
    struct span name;
    struct span source;
};

struct catalog_entry {
    struct catalog_item item; /* points into `bytes` */
    /* What the search layer has parsed from the item. Guarded by the mutex. */
    bool is_parsed;
    void *parsed;
    void (*release)(void *parsed);
    char bytes[];
};

struct index_catalog {
    struct mutex mutex; /* held for each change, and by readers without the store of slot 0 */
    struct catalog_entry **entries; /* sorted by database and name */
    uint32_t count;
    size_t bytes; /* of names and sources */
    /* Any thread may read these two. The version grows with each change, and means nothing on
     * another node. The digest is equal for equal definitions, and 0 if there are none. */
    atomic_uint_least64_t version;
    atomic_uint_least64_t digest;
    /* By store: the version that its indexes follow. The element belongs to that store. */
    uint64_t followed[KEYSPACE_STORES_MAX];
    struct buffer incoming; /* the serialized form from an image that will replace slot 0 */
};

struct index_catalog *index_catalog_new(void);
void index_catalog_free(struct index_catalog *catalog);

static inline struct index_catalog *keyspace_catalog(const struct keyspace *keyspace) {
    return keyspace->stores[0]->catalog;
}

/* Returns the definition with this name, or NULL. */
const struct catalog_item *index_catalog_find(const struct index_catalog *catalog,
                                              uint32_t database, struct span name);
/* Appends the serialized form, and returns its digest. Any thread, but one without the store of
 * slot 0 may see the state between two effects of a command. */
uint64_t index_catalog_write(struct index_catalog *catalog, struct buffer *serialized);

/* Applies an index_change: sets the definition, or removes it if the item has no source. */
void index_catalog_change(struct index_catalog *catalog, const struct catalog_item *item);
/* Replaces the content with a valid serialized form. For loading an image. */
void index_catalog_load(struct index_catalog *catalog, struct span serialized);

/* ---- the serialized form; any thread ---- */

/* Checks bytes from outside, including the order of the definitions. */
bool catalog_is_valid(struct span serialized);
uint64_t catalog_digest_of(struct span serialized);
/* Takes a definition from the front of the bytes. Returns false if there is none. */
bool catalog_read(struct span *serialized, struct catalog_item *item);
/* Orders definitions by database and name. */
int catalog_item_compare(const struct catalog_item *one, const struct catalog_item *other);

#endif
