#include "core/cluster/member/formats/peer_address.h"

#include "base/hash/hash.h"
#include "base/numbers.h"

#include <ctype.h>

#define EXPECTED_FORM "expected HOST:PORT, [IPV6]:PORT or HOST:PORT@BUSPORT, separated by spaces"

/* Cuts a suffix of the separator and a number off the text, if there is one. */
static void take_port(struct span *text, char separator, int64_t *port) {
    size_t start = text->length;
    while (start > 0 && isdigit((unsigned char)text->bytes[start - 1])) {
        start--;
    }
    if (start > 0 && text->bytes[start - 1] == separator &&
        number_parse(span_of(text->bytes + start, text->length - start), port)) {
        text->length = start - 1;
    }
}

static const char *parse_host(struct span text, char host[MAP_NAME_BYTES]) {
    const bool is_ipv6 =
        text.length > 2 && text.bytes[0] == '[' && text.bytes[text.length - 1] == ']';
    if (is_ipv6) {
        text = span_of(text.bytes + 1, text.length - 2);
    }
    if (text.length >= MAP_NAME_BYTES) {
        return "the host name is too long";
    }
    for (size_t i = 0; i < text.length; i++) {
        const unsigned char byte = (unsigned char)text.bytes[i];
        const bool is_valid =
            is_ipv6 ? isxdigit(byte) || byte == ':' : isalnum(byte) || byte == '-' || byte == '_';
        if (!is_valid && byte != '.') {
            return EXPECTED_FORM;
        }
        host[i] = (char)tolower(byte);
    }
    return text.length == 0 ? EXPECTED_FORM : NULL;
}

const char *peer_address_parse(struct span text, struct peer_address *address) {
    *address = (struct peer_address){.name = 0};
    int64_t port = PEER_DEFAULT_PORT;
    int64_t bus_port = -1;
    take_port(&text, '@', &bus_port);
    take_port(&text, ':', &port);
    const char *error = parse_host(text, address->host);
    if (error != NULL) {
        return error;
    }
    if (port == 0 || port > UINT16_MAX || bus_port == 0 || bus_port > UINT16_MAX) {
        return "a port must be between 1 and 65535";
    }
    bus_port = bus_port < 0 ? port + CLUSTER_BUS_PORT_DISTANCE : bus_port;
    if (bus_port > UINT16_MAX) {
        return "the port is too high for the default cluster bus port, so append @BUSPORT";
    }
    address->bus_port = (uint16_t)bus_port;
    address->name =
        XXH3_64bits_withSeed(address->host, strlen(address->host), address->bus_port) | 1;
    return NULL;
}
