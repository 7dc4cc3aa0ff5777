/* Planners (node/cluster/cluster.h) that validate a command, and turn it into changes of the
 * cluster's overrides. They change nothing on this node, and run again after a conflict.
 *
 * Thread: any, under a stop.
 */
#ifndef TARN_SERVER_OVERRIDE_PLANS_H
#define TARN_SERVER_OVERRIDE_PLANS_H

#include "node/cluster/cluster.h"

/* Plans ACL SETUSER. */
void plan_acl_setuser(struct cluster_plan *plan, const struct span *args, uint32_t args_count);
/* Plans ACL DELUSER. */
void plan_acl_deluser(struct cluster_plan *plan, const struct span *args, uint32_t args_count);
/* Plans ACL OVERRIDE. */
void plan_acl_override(struct cluster_plan *plan, const struct span *args, uint32_t args_count);
/* Plans CONFIG SET. It validates all options, and skips those that cannot have an override. */
void plan_config_set(struct cluster_plan *plan, const struct span *args, uint32_t args_count);
/* Plans CONFIG OVERRIDE. */
void plan_config_override(struct cluster_plan *plan, const struct span *args, uint32_t args_count);

#endif
