#include "base/io/address_range.h"

#include "base/numbers.h"

#include <arpa/inet.h>

static bool parse_address(struct span text, struct address_range *range) {
    char address[INET6_ADDRSTRLEN] = "";
    if (text.length >= sizeof(address)) {
        return false;
    }
    memcpy(address, text.bytes, text.length);
    const bool is_ipv6 = strchr(address, ':') != NULL;
    *range = (struct address_range){.prefix_bits = is_ipv6 ? 128 : 32, .is_ipv6 = is_ipv6};
    return inet_pton(is_ipv6 ? AF_INET6 : AF_INET, address, range->bytes) == 1;
}

bool address_range_parse(const char *text, struct address_range *range) {
    const size_t length = strcspn(text, "/");
    if (!parse_address(span_of(text, length), range)) {
        return false;
    }
    uint64_t bits = range->prefix_bits;
    if (text[length] == '/' && (!number_parse_unsigned(span_of_string(text + length + 1), &bits) ||
                                bits > range->prefix_bits)) {
        return false;
    }
    range->prefix_bits = (uint32_t)bits;
    return true;
}

bool address_range_has(const struct address_range *range, const char *host) {
    struct address_range peer;
    /* Ignores the interface behind a link-local address, as in "fe80::1%eth0". */
    if (!parse_address(span_of(host, strcspn(host, "%")), &peer) ||
        peer.is_ipv6 != range->is_ipv6) {
        return false;
    }
    const uint32_t bytes = range->prefix_bits / 8;
    const uint32_t bits = range->prefix_bits % 8;
    return memcmp(peer.bytes, range->bytes, bytes) == 0 &&
           (bits == 0 || (peer.bytes[bytes] ^ range->bytes[bytes]) >> (8 - bits) == 0);
}
