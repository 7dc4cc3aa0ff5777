#include "node/worker/state/client_links.h"

#include "core/access/user.h"
#include "node/worker/state/connection.h"

#include <stdio.h>

void client_link_take(struct client_link *link, const struct connection *connection,
                      const char *command) {
    *link = (struct client_link){
        .id = connection->id,
        .fd = connection->transport.fd,
        .command = command,
        .created_ms = connection->origin.created_ms,
    };
    snprintf(link->peer, sizeof(link->peer), "%s", connection->origin.peer);
    snprintf(link->own, sizeof(link->own), "%s", connection->origin.own);
    snprintf(link->user, sizeof(link->user), "%s", connection->user->name);
}
