/* Derives a member's settings from the server's options. The simulations use it too, so that they
 * run with the server's defaults.
 *
 * Pure.
 */
#ifndef TARN_CLUSTER_MEMBER_OPTIONS_H
#define TARN_CLUSTER_MEMBER_OPTIONS_H

#include "core/cluster/member/member.h"
#include "node/config/options.h"

/* Returns all settings except the announced ports. */
struct member_settings member_options_read(const struct options *options);

#endif
