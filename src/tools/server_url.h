/* Server URL: one command-line argument that names a server, and possibly a login.
 *
 *   redis://[[USER:]PASSWORD@][HOST][:PORT][/DATABASE]     also valkey://
 *   rediss://...                                           with TLS; also valkeys://
 *   unix://[[USER:]PASSWORD@]/PATH
 *   PATH                                                   contains a slash, or ends with .sock
 *
 * A URL may end with the parameters db, username and password, as in redis-py. Its parts are
 * percent-encoded. utils/tarn_cluster/connection/endpoint.py accepts the same forms.
 *
 * A pure parser that allocates nothing. No message may quote the argument, because of the password.
 */
#ifndef TARN_TOOLS_SERVER_URL_H
#define TARN_TOOLS_SERVER_URL_H

#include "tools/primaries.h"

#define SERVER_URL_LOGIN_BYTES_MAX 4096 /* of a user name or a password, with the terminator */

struct server_url {
    struct server_address address;
    char user[SERVER_URL_LOGIN_BYTES_MAX];     /* "": none is given */
    char password[SERVER_URL_LOGIN_BYTES_MAX]; /* likewise */
    uint64_t database;
    bool is_tls;
};

/* Whether the argument is a URL or the path of a Unix socket, as opposed to a host. */
bool server_url_is_meant(struct span text);
/* Returns NULL, or a constant string that says why the argument is invalid. */
const char *server_url_parse(struct server_url *url, struct span text);

#endif
