/* Bound addresses: the addresses on which the server listens, as a space-separated list in numeric
 * form, such as "10.0.0.5 ::1".
 *
 * A peer assumes that the server listens on the address from which it connects. The kernel chooses
 * that source address by its routes, so the assumption can be wrong. This module finds the address
 * to announce in that case. It never changes the source address, on which routes and firewalls
 * depend, and it leaves a correct assumption alone, because NAT may translate the address.
 *
 * No state, any thread.
 */
#ifndef TARN_IO_BOUND_ADDRESSES_H
#define TARN_IO_BOUND_ADDRESSES_H

#include "base/io/network.h"

/* Enough for NETWORK_LISTENERS_MAX addresses with scopes. */
#define BOUND_ADDRESSES_BYTES 1024

/* Appends one word of a bind list, unless this host lacks the address. Blocks to resolve a name. */
void bound_addresses_add(char list[BOUND_ADDRESSES_BYTES], const char *word);
/* Finds the listed address that peers must use instead of `local`, an address of this host. Returns
 * false if the list covers `local`, or if it has no address that those peers could reach. */
bool bound_addresses_replace(const char *list, const char *local,
                             char replacement[NETWORK_ADDRESS_BYTES]);
/* As bound_addresses_replace(), for the source address of an outgoing TCP connection. */
bool bound_addresses_replace_source(const char *list, int fd,
                                    char replacement[NETWORK_ADDRESS_BYTES]);

#endif
