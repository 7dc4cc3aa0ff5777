/* CLUSTER FOLLOW: a primary of the cluster copies a primary of Redis or Valkey, for
 * move-from-redis. replica_import_begin() describes the node's state meanwhile. */
#ifndef TARN_CLUSTER_CLUSTER_FOLLOW_H
#define TARN_CLUSTER_CLUSTER_FOLLOW_H

struct cluster_seat;
struct session;

/* Runs CLUSTER FOLLOW host port [TLS] [AUTH username password], or CLUSTER FOLLOW NO ONE. Under a
 * stop. */
void cluster_follow_run(struct session *session, struct cluster_seat *seat);

#endif
