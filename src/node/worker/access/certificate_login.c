#include "node/worker/access/certificate_login.h"

#include "base/io/tls/tls_transport.h"
#include "node/worker/access/login.h"
#include "node/worker/connection/denial_log.h"
#include "node/worker/state/worker.h"

struct attempt {
    struct connection *connection;
    struct buffer last_name; /* for ACL LOG; a certificate's names are never empty */
};

static bool try_name(void *context, struct span name) {
    struct attempt *attempt = context;
    buffer_clear(&attempt->last_name);
    buffer_append_span(&attempt->last_name, name);
    return login_by_name(attempt->connection, name);
}

void certificate_login(struct connection *connection) {
    enum tls_user_field field = connection->home->node->tls_options->auth_clients_user;
    struct attempt attempt = {.connection = connection, .last_name = BUFFER_EMPTY};
    if (!tls_transport_find_name(&connection->transport, field, try_name, &attempt) &&
        attempt.last_name.length != 0) {
        denial_log_add(connection->home, connection,
                       &(struct denial_note){.reason = DENIED_CERTIFICATE,
                                             .user = buffer_span(&attempt.last_name)});
    }
    buffer_free(&attempt.last_name);
}
