/* Move catalog: the definitions of search indexes travel with slot 16383, because its new owner
 * decides on them. The batch with that slot carries the source's catalog, and again after each
 * change. The last one is sent while writes are held. The target's catalog is replaced.
 *
 * Thread: any that is not a worker.
 */
#ifndef TARN_REPLICATOR_MOVE_CATALOG_H
#define TARN_REPLICATOR_MOVE_CATALOG_H

#include "node/worker/state/node.h"

/* The initial value of `sent`, which identifies the state that a batch has sent. */
#define MOVE_CATALOG_UNSENT UINT64_MAX

/* Whether the catalog must be sent. A cluster that has never had a definition sends none. */
bool move_catalog_is_due(const struct node *node, uint64_t sent);
/* Appends a payload with the catalog (node/worker/slots/move_payload.h), and updates *sent. */
void move_catalog_write(const struct node *node, uint64_t *sent, struct buffer *payload);

enum move_catalog_status {
    MOVE_CATALOG_TAKEN,
    MOVE_CATALOG_LATER,   /* the node may not write now */
    MOVE_CATALOG_REFUSED, /* the data is corrupt, or names a database that this node lacks */
};
/* Replaces the node's catalog with that of such a payload. Waits for a stop of the workers. */
enum move_catalog_status move_catalog_take(struct node *node, struct span payload);

#endif
