/* Move libraries: the libraries of functions belong to a node, not to a slot. A client that calls a
 * function for a key must find it at the key's new owner, too. So a move gives the target each
 * library that it lacks. The source keeps its libraries, and none of the target's is replaced.
 *
 * Thread: any that is no worker. Each function waits for a stop of the workers.
 */
#ifndef TARN_REPLICATOR_MOVE_LIBRARIES_H
#define TARN_REPLICATOR_MOVE_LIBRARIES_H

#include "node/worker/state/node.h"

/* Appends a payload with all libraries (node/worker/slots/move_payload.h), and updates *version.
 * False, without a stop: *version is still that of the libraries. It is 0 for a node that had
 * none. */
bool move_libraries_write(struct node *node, uint64_t *version, struct buffer *payload);

enum move_libraries_status {
    MOVE_LIBRARIES_TAKEN,
    MOVE_LIBRARIES_LATER,   /* the node may not write now */
    MOVE_LIBRARIES_REFUSED, /* the reason is appended to `error` */
};
/* Loads those libraries of such a payload that the node lacks: all of them, or none. */
enum move_libraries_status move_libraries_take(struct node *node, struct span entries,
                                               struct buffer *error);

#endif
