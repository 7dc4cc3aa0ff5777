/* CLUSTER SAVECONFIG. The topology is saved with each change, so the command only checks that it
 * could be saved now. tarn-cluster uses it to find the nodes that can write.
 */
#ifndef TARN_CLUSTER_CLUSTER_SAVECONFIG_H
#define TARN_CLUSTER_CLUSTER_SAVECONFIG_H

struct cluster_seat;
struct session;

/* Makes the client wait for a test write, during which other clients are served. A transaction or a
 * script cannot wait, and gets OK without the test. */
void cluster_saveconfig(struct session *session, const struct cluster_seat *seat);

#endif
