/* Cluster publications: messages of PUBLISH on their way to all nodes of the cluster, and of
 * SPUBLISH to those of the shard.
 *
 *   worker: PUBLISH -> waiting ==[the cluster's thread]==> BUS_PUBLICATION frames to each node
 *   frame ==[the cluster's thread]==> a post for each worker with listeners -> pubsub_deliver()
 *
 * Who publishes does not wait for that, and is told of the receivers on its own node, as with
 * Redis. What one worker publishes arrives in order, or not at all
 * (core/cluster/member/bus/bus_order.h).
 *
 * Bounds: PUBLICATIONS_BYTES_MAX wait for the thread, and as many for a worker; a message is no
 * larger than BUS_PUBLICATION_BYTES_MAX. What is beyond that is lost for the other nodes; the
 * server log and tarn_pubsub_dropped_messages report it.
 *
 * Thread: the cluster's, but for cluster_publish_message().
 */
#ifndef TARN_CLUSTER_CLUSTER_PUBLICATIONS_H
#define TARN_CLUSTER_CLUSTER_PUBLICATIONS_H

#include "core/cluster/map/map.h"
#include "core/cluster/raft/raft_id.h"
#include "node/cluster/cluster_links.h"
#include "node/worker/pubsub/pubsub.h"

#define PUBLICATIONS_BYTES_MAX ((size_t)64 * 1024 * 1024)

struct cluster_publications;
struct node;

struct cluster_publications *cluster_publications_new(struct node *node);
/* The workers have ended. */
void cluster_publications_free(struct cluster_publications *publications);

/* For node->publish: on a worker. Returns false if the message was dropped. */
bool cluster_publish_message(struct worker *worker, bool is_sharded, struct span channel,
                             struct span text);

/* Sends what waits to the nodes of the map, or of this node's shard. */
void cluster_publications_send(struct cluster_publications *publications,
                               struct cluster_links *links, struct member *member,
                               const struct raft_id *self);
/* A frame of a node of the map has come. False: it is none that an honest node sends. */
bool cluster_publications_receive(struct cluster_publications *publications,
                                  const struct raft_id *source, struct span body);
/* The same for a BUS_PUBLICATIONS frame. */
bool cluster_publications_receive_batch(struct cluster_publications *publications,
                                        const struct raft_id *source, struct span batch);
/* The same for a frame that has come through relays. */
void cluster_publications_receive_relayed(struct cluster_publications *publications,
                                          const struct raft_id *source, struct span body);
/* Takes the body of a BUS_PUBLICATION_NUMBER frame. */
void cluster_publications_receive_number(struct cluster_publications *publications,
                                         const struct raft_id *source, struct span body);
/* Notes that some node has a new link, which has not carried a number yet. */
void cluster_publications_link_up(struct cluster_publications *publications);
/* What was received goes to the workers. */
void cluster_publications_deliver(struct cluster_publications *publications);
/* The link to the node has ended: the rest of its message does not come. With is_relayed, the
 * node's messages come through other nodes, so a message on that route goes on. */
void cluster_publications_forget(struct cluster_publications *publications,
                                 const struct raft_id *source, bool is_relayed);

#endif
