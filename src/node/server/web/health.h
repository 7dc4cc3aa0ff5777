/* Health: the routes that Kubernetes and load balancers ask. Each answers 200 or 503, with one
 * sentence that names the node's condition and nothing of its data or its peers.
 *
 *   /health/alive     the process runs
 *   /health/ready     the data is loaded, and the node serves or is in sync
 *   /health/primary   the node is a primary that serves keys
 *   /health/stoppable the cluster can do without the node
 *
 *  1. The routes wait for no survey and no worker. The role is that of this moment.
 *  2. Another shard counts only if other nodes reach it and this one does not. Otherwise one lost
 *     shard would take all nodes out of service.
 *
 * Thread: the listener's.
 */
#ifndef TARN_SERVER_HEALTH_H
#define TARN_SERVER_HEALTH_H

#include "node/server/web/routes.h"

/* A node is not ready while one of its workers has been silent for so long. */
#define HEALTH_STUCK_MS 5000

/* Publishes what the routes need to know of the options. Each housekeeping period of worker 0. */
void health_cron(struct server *server);

void health_serve_alive(struct web_request *request);
void health_serve_ready(struct web_request *request);
void health_serve_primary(struct web_request *request);
void health_serve_stoppable(struct web_request *request);

#endif
