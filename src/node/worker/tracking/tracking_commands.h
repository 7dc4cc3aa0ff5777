/* CLIENT TRACKING, CACHING, GETREDIR and TRACKINGINFO. Their rows are in session/client_commands.c.
 */
#ifndef TARN_WORKER_TRACKING_COMMANDS_H
#define TARN_WORKER_TRACKING_COMMANDS_H

#include "node/worker/session/session.h"

/* Runs while all workers stand still. */
void client_tracking_command(struct session *session);
void client_caching_command(struct session *session);
void client_getredir_command(struct session *session);
void client_trackinginfo_command(struct session *session);

#endif
