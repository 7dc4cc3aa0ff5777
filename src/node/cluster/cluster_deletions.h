/* Checks which deleted users this node still defines
 * (core/cluster/member/decisions/config/member_deletions.h).
 *
 * A node defines a user if a restart, SIGHUP, ACL LOAD or a reset of the override would create it,
 * or if the user exists now. A node that cannot read its files, or that ignores the overrides,
 * needs every deletion.
 *
 * Thread: the cluster thread. A helper thread reads the files, so a slow disk delays no heartbeat.
 */
#ifndef TARN_CLUSTER_CLUSTER_DELETIONS_H
#define TARN_CLUSTER_CLUSTER_DELETIONS_H

#include <stdint.h>

struct cluster_deletions;
struct member;
struct server;

/* The helper thread starts with the first check. */
struct cluster_deletions *cluster_deletions_new(struct server *server);
/* Waits for a running check. */
void cluster_deletions_free(struct cluster_deletions *deletions);

/* Reports a finished check to the member, and starts the next one if the member wants it. */
void cluster_deletions_step(struct cluster_deletions *deletions, struct member *member,
                            uint64_t now_ms);
/* Returns when the next step is due, or UINT64_MAX if no check is running. */
uint64_t cluster_deletions_due_ms(const struct cluster_deletions *deletions);

#endif
