/* Source address: makes outgoing connections come from an address on which the server listens.
 *
 * A source list has numeric addresses, each with the prefix "-" and separated by spaces, such as
 * "-10.0.0.5 -::1". As in a bind list, the prefix means that the address is optional.
 *
 * No state, any thread.
 */
#ifndef TARN_IO_SOURCE_ADDRESS_H
#define TARN_IO_SOURCE_ADDRESS_H

#include <stdbool.h>

/* Enough for NETWORK_LISTENERS_MAX addresses with scopes. */
#define SOURCE_LIST_BYTES 1024

struct addrinfo;

/* Whether the text is a source list, and not one mandatory host. */
static inline bool source_is_list(const char *text) {
    return text[0] == '-';
}

/* Appends one word of a bind list, unless this host lacks the address. Blocks to resolve a name. */
void source_list_add(char list[SOURCE_LIST_BYTES], const char *word);
/* Returns the list's only address, or "" if it has several, a wildcard or a link-local address. */
const char *source_list_only(const char *list);
/* Binds a socket to the first listed address that can reach the target: one of the same family,
 * which is a loopback address exactly if the target is. Does nothing if there is none, or if the
 * list covers the address that the kernel would choose. */
void source_list_bind(const char *list, int fd, const struct addrinfo *target);

#endif
