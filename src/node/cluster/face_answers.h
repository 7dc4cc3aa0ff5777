/* Face answers: what ROLE and INFO say of replication at the standalone, replica and Sentinel
 * ports. The answers come from the map, and do not depend on this node's real role.
 *
 * A standalone port reports the other living members of the shard of SLOT_ANCHOR as its replicas.
 * So connected_slaves is a number that WAIT can reach in a whole database. A replica port reports
 * the primary that the Sentinel ports name.
 *
 * Thread: the session's worker. The session's connection is not FACE_OWN.
 */
#ifndef TARN_CLUSTER_FACE_ANSWERS_H
#define TARN_CLUSTER_FACE_ANSWERS_H

#include "node/worker/request/session.h"

/* Writes the reply of ROLE. */
void face_answers_role(struct session *session);
/* Appends the fields of INFO's section "Replication", for a client that sees one server. */
void face_answers_replication(const struct session *session, struct buffer *info);
/* Appends tarn_node_address, from which a tool learns the regular port of this node. */
void face_answers_node_address(const struct session *session, struct buffer *info);
/* Appends the fields of INFO's section "Sentinel". */
void face_answers_sentinel(const struct session *session, struct buffer *info);

#endif
