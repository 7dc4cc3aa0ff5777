#include "node/worker/connection/client_identity.h"

#include "base/compare.h"
#include "core/access/user.h"
#include "node/worker/state/connection.h"

/* Copies a text, which may be nullptr, into a zeroed field. */
static void copy_text(char field[CLIENT_IDENTITY_TEXT_BYTES], const char *text) {
    if (text != nullptr) {
        memcpy(field, text, strnlen(text, CLIENT_IDENTITY_TEXT_BYTES - 1));
    }
}

void client_identity_read(struct client_identity *identity, const struct connection *connection) {
    *identity = (struct client_identity){};
    const char *peer = connection->origin.peer;
    const char *port = strrchr(peer, ':');
    const size_t host_bytes = port == nullptr ? 0 : (size_t)(port - peer);
    memcpy(identity->host, peer, SMALLER(host_bytes, CLIENT_IDENTITY_TEXT_BYTES - 1));
    copy_text(identity->user, connection->user->name);
    copy_text(identity->name, connection->client.name);
    copy_text(identity->library, connection->client.library_name);
}
