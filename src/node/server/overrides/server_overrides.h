/* Puts the cluster's overrides into effect on this node (core/cluster/member/formats/overrides.h).
 *
 *   file and command line -> overrides -> local changes at `port`
 *
 * Only overrides that have changed are applied, so a local change lasts until the next change of
 * the same user or option, or until a restart.
 *
 * Thread: the main thread before the workers start, and afterwards any thread under a stop. Workers
 * may read at any time.
 */
#ifndef TARN_SERVER_SERVER_OVERRIDES_H
#define TARN_SERVER_SERVER_OVERRIDES_H

#include "core/cluster/member/decisions/config/member_overrides.h"
#include "node/config/parts.h"

/* Applies the stored overrides. Call it once the cluster is open, before clients are served. */
void server_overrides_start(struct server *server);

/* Returns the cluster's overrides. The set is empty without a cluster. */
const struct overrides *server_overrides_stored(const struct server *server);
/* Returns the same set, or an empty one if this node ignores the overrides. */
const struct overrides *server_overrides_active(const struct server *server);
/* Returns this node's changes of users that the cluster has missed, and cannot apply. */
const struct overrides *server_overrides_lost(const struct server *server);

/* Returns the row of the named option if it can have an override, and otherwise NULL. */
const struct option *server_overrides_option(const struct server *server, struct span name);

#endif
