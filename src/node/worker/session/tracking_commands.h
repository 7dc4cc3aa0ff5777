/* CLIENT TRACKING, CACHING, GETREDIR and TRACKINGINFO. Their rows are in session/client_commands.c.
 */
#ifndef TARN_WORKER_TRACKING_COMMANDS_H
#define TARN_WORKER_TRACKING_COMMANDS_H

#include "node/worker/request/session.h"

/* Runs while all workers stand still. */
void client_tracking_command(struct session *session);
void client_caching_command(struct session *session);
void client_getredir_command(struct session *session);
void client_trackinginfo_command(struct session *session);

/* Options of tracking that fit each other. */
struct tracking_plan {
    unsigned modes;            /* enum tracker_mode */
    struct connection *target; /* of REDIRECT, or NULL */
    uint64_t author_id;        /* whom NOLOOP spares; 0: the connection itself */
    const struct span *prefixes;
    size_t prefixes_count;
};

/* Switches tracking on with these options, which replace the old ones. False: there is no memory
 * for the prefixes, and the old options stay. Under a stop of all workers. */
bool tracking_switch_on(struct connection *connection, const struct tracking_plan *plan);

#endif
