/* Index catalog: the definitions of a node's search indexes. Each has a database, a name and a
 * source, which this layer does not interpret. The indexes themselves are derived data.
 *
 * Invariants
 *  1. The stores of a keyspace share one catalog, store.catalog. A store without a keyspace has
 *     none. The catalog belongs to slot 0: only the holder of that slot's store changes it, and the
 *     slot's image carries it.
 *  2. The only effect that changes it is index_change, which sets or removes one definition. A
 *     flush or swap emits such effects, too. So a replay may begin before the image's position.
 *  3. In a cluster, only the shard of SLOT_ANCHOR makes changes of its own, and each one raises the
 *     version. The other shards adopt its catalog with the version. Without a cluster, the version
 *     is 0. After a failover or a restore the version may repeat; the digest tells equality.
 *
 * The serialized form is empty for version 0 without definitions. Otherwise it is the version, and
 * then for each definition the database, the name and the source, sorted by database and name.
 * Numbers are varints, and strings have a varint length. The value of index_change is a varint of
 * the new version, followed by the source. Without a source the definition is removed; without a
 * name only the version changes.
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

struct catalog_stamp {
    uint64_t version;
    uint64_t digest; /* of the definitions, and the same on every node; 0 if there are none */
};

struct index_catalog {
    struct mutex mutex; /* held for each change, and by readers without the store of slot 0 */
    struct catalog_entry **entries; /* sorted by database and name */
    uint32_t count;
    size_t bytes; /* of names and sources */
    struct catalog_stamp stamp;
    atomic_uint_least64_t changes; /* counts the changes on this node; any thread may read it */
    /* By store: the value of `changes` that its indexes follow. It belongs to that store. */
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
/* Any thread. */
struct catalog_stamp index_catalog_stamp(struct index_catalog *catalog);
/* Appends the serialized form, and returns its stamp. Any thread, but one without the store of
 * slot 0 may see the state between two effects of a command. */
struct catalog_stamp index_catalog_write(struct index_catalog *catalog, struct buffer *serialized);

/* Applies an index_change with this value, which must be valid. */
void index_catalog_change(struct index_catalog *catalog, uint32_t database, struct span name,
                          struct span value);
/* Replaces the content with a valid serialized form. For loading an image. */
void index_catalog_load(struct index_catalog *catalog, struct span serialized);

/* ---- the serialized form and the effect's value; any thread ---- */

struct catalog_reader {
    struct span rest;
    uint64_t version;
};

/* Checks bytes from outside, including the order of the definitions. */
bool catalog_is_valid(struct span serialized);
/* Returns the stamp of a valid serialized form. */
struct catalog_stamp catalog_stamp_of(struct span serialized);
struct catalog_reader catalog_reader_of(struct span serialized);
/* Reads the next definition. Returns false at the end. */
bool catalog_read(struct catalog_reader *reader, struct catalog_item *item);
/* Orders definitions by database and name. */
int catalog_item_compare(const struct catalog_item *one, const struct catalog_item *other);

bool catalog_change_is_valid(struct span value);
/* Returns the source in the value of an index_change. It is empty for a removal. */
struct span catalog_change_source(struct span value);

#endif
