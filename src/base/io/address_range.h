/* Address range: an IP address, or a network such as 10.0.0.0/8 or fd00::/8. Pure functions.
 *
 * A range of IPv4 has no address of IPv6, and the other way round.
 */
#ifndef TARN_IO_ADDRESS_RANGE_H
#define TARN_IO_ADDRESS_RANGE_H

#include <stdint.h>

struct address_range {
    unsigned char bytes[16];
    uint32_t prefix_bits;
    bool is_ipv6;
};

/* False: the text is neither an address nor a network. Names are not resolved. */
bool address_range_parse(const char *text, struct address_range *range);
/* host: an address as network_peer_host() writes it. Any other text is in no range. */
bool address_range_has(const struct address_range *range, const char *host);

#endif
