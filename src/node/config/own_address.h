/* Own address: derives from the option `bind` where this node's connections come from, and the
 * address by which other nodes know it. Any thread that may read the options.
 */
#ifndef TARN_CONFIG_OWN_ADDRESS_H
#define TARN_CONFIG_OWN_ADDRESS_H

#include "node/config/options.h"

/* Resolves `bind`, at startup or under a stop. The other functions use the result. */
void own_address_refresh(struct server_options *options);
/* Returns network_connect_options.source_host for all outgoing connections. */
const char *own_address_source(const struct server_options *options);
/* Returns the address to announce: `configured` unless it is empty, or else the only bound address.
 * "" leaves it to the peers, which see where connections come from. */
const char *own_address_announced(const struct server_options *options, const char *configured);

#endif
