/* Watches the directory cluster/, and writes the node's identity and Raft log again if another
 * process deletes or alters them. A helper thread checks once per second, so a slow disk delays no
 * heartbeat. The same thread saves the member's hints (member_hints.h).
 *
 * Thread: the cluster thread, except where noted.
 */
#ifndef TARN_CLUSTER_CLUSTER_FILES_H
#define TARN_CLUSTER_CLUSTER_FILES_H

#include "node/cluster/cluster.h"

struct cluster_files;

/* At startup, on the main thread. */
struct cluster_files *cluster_files_new(struct cluster_seat *seat);
/* After the cluster thread has ended. */
void cluster_files_free(struct cluster_files *files);

/* Starts a check or save when one is due, and acts on the previous check. Returns true when a loss
 * has just been repaired. */
bool cluster_files_step(struct cluster_files *files, struct member *member, uint64_t now_ms);
/* Checks, repairs and saves once more before shutdown. Blocks. */
void cluster_files_finish(struct cluster_files *files, struct member *member, uint64_t now_ms);

/* Whether a startup would not find the files. Any thread. */
bool cluster_files_are_missing(const struct cluster_files *files);
/* How often that has become true. Any thread. */
uint64_t cluster_files_losses(const struct cluster_files *files);

#endif
