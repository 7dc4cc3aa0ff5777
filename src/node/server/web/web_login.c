#include "node/server/web/web_login.h"

#include "base/io/address_range.h"
#include "base/io/tls/tls_transport.h"
#include "core/access/permit.h"
#include "core/cluster/member/formats/peer_address.h"
#include "node/server/web/web.h"
#include "node/worker/access/startup_logins.h"

#include <limits.h>
#include <unistd.h>

/* Lists the names that this node announces, and those of its cluster-peers. */
static void list_own_hosts(const struct options *options, struct buffer *hosts) {
    buffer_format(hosts, "%s %s ", options->cluster.announce_hostname,
                  options->cluster.announce_ip);
    for (size_t i = 0; i < options->cluster.peers.count; i++) {
        struct peer_address peer;
        if (peer_address_parse(span_of_string(options->cluster.peers.items[i]), &peer) == nullptr) {
            buffer_format(hosts, "%s ", peer.host);
        }
    }
}

struct web_policy web_policy_of(struct server *server, const struct options *options) {
    struct web_policy policy = {
        .server = server,
        .is_protected = options->server.protected_mode,
        .has_tls = tls_options_are_on(&options->tls),
        .needs_tls = options->tls.port != 0 && options->server.port == 0,
        .user_field = options->tls.auth_clients_user,
    };
    for (size_t i = 0; i < options->server.metrics_hosts.count; i++) {
        buffer_format(&policy.hosts, "%s ", options->server.metrics_hosts.items[i]);
    }
    list_own_hosts(options, &policy.own_hosts);
    return policy;
}

void web_policy_free(struct web_policy *policy) {
    buffer_free(&policy->hosts);
    buffer_free(&policy->own_hosts);
}

/* Whether the default user needs no password. */
static bool web_is_open(struct server *server) {
    mutex_lock(&server->users_mutex);
    const bool needs_login = users_need_login(&node_state(&server->node)->users);
    mutex_unlock(&server->users_mutex);
    return !needs_login;
}

struct user *web_copy_user(struct server *server, struct span name) {
    mutex_lock(&server->users_mutex);
    const struct user *user = users_find(&node_state(&server->node)->users, name);
    struct user *copy = user != NULL && user->is_enabled ? user_copy(user) : NULL;
    mutex_unlock(&server->users_mutex);
    return copy;
}

bool web_may_run(const struct server *server, const struct user *user, const char *full_name) {
    const struct command_entry *command =
        command_table_named(server->node.commands, span_of_string(full_name));
    const struct command_entry *top = command->parent == NULL ? command : command->parent;
    const struct span args[] = {span_of_string(top->command->name),
                                span_of_string(command->command->name)};
    const struct command_attempt attempt = {
        .command = command, .args = args, .args_count = top == command ? 1 : 2};
    return user != NULL && permit_command(user, &attempt).reason == DENIED_NOTHING;
}

void web_login_free(struct web_login *login) {
    buffer_free(&login->credentials.decoded);
    if (login->user != NULL) {
        user_free(login->user);
    }
}

/* Whether the header Host names this machine in a way that no stranger controls. A web page could
 * otherwise give its own name the address 127.0.0.1, and read the answers (DNS rebinding). */
static bool names_this_machine(struct span host) {
    char text[HOST_NAME_MAX + 1] = "";
    if (host.length == 0 || span_is(host, "localhost") ||
        (gethostname(text, sizeof(text) - 1) == 0 && span_is(host, text))) {
        return true;
    }
    if (host.length >= sizeof(text)) {
        return false;
    }
    struct address_range address;
    memcpy(text, host.bytes, host.length);
    text[host.length] = '\0';
    return address_range_parse(text, &address);
}

/* A name means the same with and without a dot at its end. */
static struct span without_last_dot(struct span name) {
    name.length -= name.length > 1 && name.bytes[name.length - 1] == '.';
    return name;
}

/* Whether the list has the name. "*.example.com" stands for all names below example.com. */
static bool is_listed(struct span rest, struct span host) {
    host = without_last_dot(host);
    for (struct span name; rest.length != 0 && span_take_until(&rest, ' ', &name);) {
        struct span compared = host;
        name = without_last_dot(name);
        if (span_starts_with(name, span_of_string("*.")) && host.length >= name.length) {
            name = span_of(name.bytes + 1, name.length - 1);
            compared = span_of(host.bytes + host.length - name.length, name.length);
        }
        if (span_equal_nocase(name, compared)) {
            return true;
        }
    }
    return false;
}

/* Whether the name is outside public DNS, so that no website can have it. Compose and Kubernetes
 * give such names to their services. */
static bool is_private(struct span host) {
    host = without_last_dot(host);
    return memchr(host.bytes, '.', host.length) == nullptr ||
           is_listed(span_of_string("*.localhost *.local *.internal *.home.arpa *.svc "), host);
}

static bool is_known(const struct web_policy *policy, struct span host) {
    return names_this_machine(host) || is_listed(buffer_span(&policy->hosts), host);
}

/* Why protected mode or metrics-hosts refuses the request, or NULL. */
static const char *protection_against(const struct web_policy *policy, int fd, struct span host) {
    const bool is_protected = policy->is_protected && web_is_open(policy->server);
    if (is_protected && !network_peer_is_local(fd)) {
        return "Protected mode: no password is set, so only local requests are accepted. Set a "
               "password (requirepass), or disable protected-mode.";
    }
    if (is_known(policy, host)) {
        return NULL;
    }
    if (policy->hosts.length != 0) {
        return "The host name of this URL is not in the option metrics-hosts. Add it there, or use "
               "an IP address.";
    }
    if (is_protected) {
        return "Protected mode: no password is set, so the URL must have an IP address, localhost "
               "or this machine's name. Set a password (requirepass), or add the name to "
               "metrics-hosts.";
    }
    return NULL;
}

/* Whether a website could have sent the request through a visitor's browser. USER is nullptr if
 * the login has failed. */
static bool may_be_rebound(const struct web_policy *policy, const struct http_request *request,
                           const struct user *user) {
    const bool lacks_password =
        web_is_open(policy->server) ||
        (user != nullptr && user->has_no_password && request->authorization.bytes != nullptr);
    return lacks_password && !is_known(policy, request->host) && !is_private(request->host) &&
           !is_listed(buffer_span(&policy->own_hosts), request->host);
}

enum http_status web_admit_public(const struct web_policy *policy,
                                  const struct transport *transport, struct http_request *request) {
    request->error = protection_against(policy, transport->fd, request->host);
    return request->error == NULL ? HTTP_OK : HTTP_FORBIDDEN;
}

struct certificate_search {
    struct server *server;
    struct user *user;
};

static bool try_name(void *context, struct span name) {
    struct certificate_search *search = context;
    search->user = web_copy_user(search->server, name);
    return search->user != NULL;
}

/* Sets login->user. False: the client has not proved to be that user. */
static bool find_user(struct web_login *login, const struct web_policy *policy,
                      const struct transport *transport, struct span authorization) {
    const struct span default_name = span_of_string(USER_DEFAULT_NAME);
    struct server *server = policy->server;
    if (authorization.bytes == NULL) {
        struct certificate_search search = {.server = server};
        if (transport_is_tls(transport) &&
            tls_transport_find_name(transport, policy->user_field, try_name, &search)) {
            login->user = search.user;
            return true;
        }
        login->user = web_copy_user(server, default_name);
        return login->user != NULL && login->user->has_no_password;
    }
    const struct http_credentials *given = &login->credentials;
    const bool is_read = http_read_credentials(authorization, &login->credentials);
    const struct span name = is_read && given->name.length != 0 ? given->name : default_name;
    login->user = is_read ? web_copy_user(server, name) : NULL;
    if (login->user == NULL || !user_password_fits(login->user, given->password)) {
        char address[NETWORK_ADDRESS_BYTES] = "";
        network_peer_address(transport->fd, address);
        web_note_failed_login(server->web, name, address);
        return false;
    }
    return true;
}

enum http_status web_login(struct web_login *login, const struct web_policy *policy,
                           const struct transport *transport, struct http_request *request) {
    request->error = policy->needs_tls && !transport_is_tls(transport)
                         ? "This server requires TLS: use https."
                         : protection_against(policy, transport->fd, request->host);
    if (request->error != NULL) {
        return HTTP_FORBIDDEN;
    }
    /* Read before the user is copied, because the cluster's users may arrive in between. */
    const bool is_provisional = startup_logins_are_provisional(&policy->server->node);
    const bool is_found = find_user(login, policy, transport, request->authorization);
    if (may_be_rebound(policy, request, is_found ? login->user : nullptr)) {
        request->error = "Without a password, this host name is refused to prevent DNS rebinding. "
                         "Add it to the option metrics-hosts, use an IP address, or set a "
                         "password.";
        return HTTP_FORBIDDEN;
    }
    /* As with AUTH, the default user may inspect a waiting node. A failed login there gets 401, so
     * that a browser asks for the password. */
    const bool may_inspect = node_has_flag(&policy->server->node, NODE_LACKS_USERS) &&
                             (!is_found || strcmp(login->user->name, USER_DEFAULT_NAME) == 0);
    if (is_provisional && !may_inspect) {
        request->error = "This node does not have the cluster's users yet. Try again later.";
        return HTTP_UNAVAILABLE;
    }
    if (!is_found) {
        request->error = "Log in with the name and password of a user (HTTP Basic). For "
                         "requirepass the name is \"default\".";
        return HTTP_UNAUTHORIZED;
    }
    if (!web_may_run(policy->server, login->user, "info")) {
        /* Not 403: a browser would not ask for another user then. */
        request->error = "This user may not run INFO. Log in as a user with the rule +info.";
        return HTTP_UNAUTHORIZED;
    }
    return HTTP_OK;
}
