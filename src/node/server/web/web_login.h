/* Web login: who may ask by HTTP. The rules are those for a client that sends INFO:
 *
 *  1. If the clients have only a TLS port, HTTP needs TLS, too.
 *  2. In protected mode, and while the default user needs no password, only this machine may ask.
 *  3. With metrics-hosts, or under rule 2, the header Host must have a listed name, an IP address
 *     or a name of this machine. This holds for every route. Otherwise, a request without a
 *     password may also use a name that public DNS cannot resolve, and a health check any name.
 *  4. The user is the one of the header Authorization, else the one of the client's certificate,
 *     else the default user if that needs no password.
 *  5. The user must be allowed to run INFO.
 *
 * Thread: any.
 */
#ifndef TARN_SERVER_WEB_LOGIN_H
#define TARN_SERVER_WEB_LOGIN_H

#include "base/io/transport.h"
#include "base/protocol/http.h"
#include "node/config/parts.h"

/* A copy of the options for logins. The HTTP thread runs on during CONFIG SET, so it needs one. */
struct web_policy {
    struct server *server;
    bool is_protected;
    bool has_tls;
    bool needs_tls;
    enum tls_user_field user_field;
    struct buffer hosts;     /* metrics-hosts, with a blank behind each name */
    struct buffer own_hosts; /* likewise, the names that the options give to nodes */
};
struct web_policy web_policy_of(struct server *server, const struct options *options);
/* A zeroed policy may be freed. */
void web_policy_free(struct web_policy *policy);

/* A zeroed login may be freed. */
struct web_login {
    struct http_credentials credentials;
    struct user *user; /* a copy */
};

/* HTTP_OK, or the status that refuses the request; then request->error says why. */
enum http_status web_login(struct web_login *login, const struct web_policy *policy,
                           const struct transport *transport, struct http_request *request);
void web_login_free(struct web_login *login);
/* As web_login(), for a route that shows no data: only rules 2 and 3 hold. */
enum http_status web_admit_public(const struct web_policy *policy,
                                  const struct transport *transport, struct http_request *request);

/* A copy of the enabled user with this name, or NULL. The caller frees it with user_free(). */
struct user *web_copy_user(struct server *server, struct span name);
/* Whether the user's rules allow the command with this full name, such as "slowlog|get". A user
 * that is NULL may run nothing. */
bool web_may_run(const struct server *server, const struct user *user, const char *full_name);

#endif
