#include "node/config/own_address.h"

#include <string.h>

void own_address_refresh(struct server_options *options) {
    options->bound[0] = '\0';
    for (size_t i = 0; i < options->bind.count; i++) {
        source_list_add(options->bound, options->bind.items[i]);
    }
}

const char *own_address_source(const struct server_options *options) {
    return options->bind_source_addr[0] != '\0' ? options->bind_source_addr : options->bound;
}

/* 127.0.0.1 is not announced. Local peers see it anyway, and a node that is reached through a local
 * proxy must not send remote peers and clients to their own host. */
const char *own_address_announced(const struct server_options *options, const char *configured) {
    const char *only = source_list_only(options->bound);
    return configured[0] != '\0' || strcmp(only, "127.0.0.1") == 0 ? configured : only;
}
