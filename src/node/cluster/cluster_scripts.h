/* Connects the workers' evidence of unsafe scripts (node/worker/request/script_evidence.h) to the
 * other nodes (core/cluster/member/decisions/config/member_scripts.h), to a file, and to CLUSTER
 * UNSAFE-SCRIPTS.
 *
 * The file is advisory: a node that cannot read or write it logs a warning and continues. A helper
 * thread writes it, so a slow disk delays no heartbeat.
 *   OFFSET  SIZE  MEANING
 *   0       8     "TARNSCR1"
 *   8       8     checksum of the rest
 *   16      ...   the table (core/cluster/member/formats/unsafe_scripts.h)
 *
 * Thread: the cluster thread, except for opening, closing and the command.
 */
#ifndef TARN_CLUSTER_CLUSTER_SCRIPTS_H
#define TARN_CLUSTER_CLUSTER_SCRIPTS_H

#include "node/cluster/cluster.h"

struct cluster_scripts;

/* Creates seat->face.evidence, and loads the file into it. */
struct cluster_scripts *cluster_scripts_open(struct cluster_seat *seat);
/* Saves any changes, and frees the evidence. The workers must have ended. */
void cluster_scripts_close(struct cluster_scripts *scripts);

/* Exchanges the evidence with the member and saves it, when these are due. */
void cluster_scripts_step(struct cluster_scripts *scripts, struct member *member, uint64_t now_ms);
/* Makes the next step check that the file still exists. */
void cluster_scripts_save_again(struct cluster_scripts *scripts);

/* Applies cluster-unsafe-scripts-window. At startup, or under a stop. */
void cluster_scripts_configure(struct cluster_seat *seat);
/* CLUSTER UNSAFE-SCRIPTS [RESET] */
void cluster_scripts_command(struct session *session);

#endif
