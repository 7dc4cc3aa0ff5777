/* An entry of cluster-peers is refused, or names the same peer when it is written out in full. */
#include "core/cluster/member/formats/peer_address.h"

int LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t length);

int LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t length) {
    struct peer_address address;
    if (peer_address_parse(span_of(bytes, length), &address) != NULL) {
        return 0;
    }
    struct peer_address again;
    struct buffer text = BUFFER_EMPTY;
    buffer_format(&text, strchr(address.host, ':') == NULL ? "%s:1@%u" : "[%s]:1@%u", address.host,
                  address.bus_port);
    ASSERT(peer_address_parse(buffer_span(&text), &again) == NULL);
    ASSERT(again.name == address.name);
    buffer_free(&text);
    return 0;
}
