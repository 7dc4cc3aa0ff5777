#include "node/cluster/cluster_profile.h"

#include "base/numbers.h"
#include "node/cluster/cluster.h"
#include "node/cluster/cluster_links.h"
#include "node/config/config.h"
#include "node/config/config_overrides.h"
#include "node/config/parts.h"

static void option_found(void *digest, struct span name, struct span value) {
    (void)name;
    *(uint64_t *)digest = profile_digest_of(value);
}

/* Nodes of 0.5.0 must compare write-quorum auto as 1. So that option's digest is of the number of
 * nodes, and its exact value takes the last place, which those nodes leave unknown. */
static void split_quorum(struct cluster_profile *source, const struct server *server) {
    const unsigned flags = config_row(server->config, span_of_string("write-quorum"))->flags;
    uint64_t *digest = &source->options[(flags >> OPTION_CRITICAL_SHIFT) - 1];
    uint64_t *exact = &source->options[PROFILE_DIGESTS - PROFILE_OPTIONS - 1];
    ASSERT(*exact == 0);
    *exact = *digest;
    char nodes[NUMBER_TEXT_BYTES_MAX];
    const size_t length = number_format(nodes, worker_options_quorum(&server->options->worker));
    *digest = profile_digest_of(span_of(nodes, length));
}

struct cluster_profile cluster_profile_read(const struct server *server) {
    ASSERT(node_is_stopped(&server->node));
    struct span secret = span_of_string(server->options->cluster.secret);
    struct cluster_profile source = {.has_key = secret.length > 0};
    sha256_bytes(secret, source.key);
    source.own_login =
        bus_own_login_of(&node_state(&server->node)->users, server->options->server.masteruser,
                         server->options->server.masterauth);
    const struct option *row = NULL;
    for (size_t i = 0; (row = config_row_at(server->config, i)) != NULL; i++) {
        const unsigned number = row->flags >> OPTION_CRITICAL_SHIFT;
        if (number != 0) {
            struct span name = span_of_string(row->name);
            ASSERT(PROFILE_OPTIONS + number <= PROFILE_DIGESTS);
            ASSERT(source.options[number - 1] == 0); /* No other option has this number. */
            config_get(server->config, &name, 1, option_found, &source.options[number - 1]);
            ASSERT(source.options[number - 1] != 0);
        }
    }
    split_quorum(&source, server);
    return source;
}

static void changed_run(void *owner, void *argument) {
    struct cluster_seat *seat = owner;
    memcpy(&seat->profile, argument, sizeof(seat->profile));
}

void cluster_profile_changed(struct server *server) {
    atomic_store(&server->web_users_are_stale, true);
    if (server->seat != NULL) {
        struct cluster_profile source = cluster_profile_read(server);
        link_trials_configure(server->seat->trials);
        inbox_send(&server->seat->inbox, changed_run, &source, sizeof(source));
    }
}

void cluster_profile_tell(struct cluster_profile *source, struct server *server,
                          struct member *member) {
    if (source->is_told) {
        return;
    }
    struct span key = span_of((const char *)source->key, source->has_key ? SHA256_BYTES : 0);
    mutex_lock(&server->users_mutex);
    struct profile *profile = profile_new(&node_state(&server->node)->users, key);
    mutex_unlock(&server->users_mutex);
    memcpy(&profile->digests[PROFILE_OPTIONS], source->options, sizeof(source->options));
    member_set_profile(member, profile);
    source->is_told = true;
}

void cluster_profile_tell_links(struct cluster_profile *source, struct server *server,
                                struct cluster_links *links) {
    if (source->links_are_told) {
        return;
    }
    const struct command_entry *meet =
        command_table_named(server->node.commands, span_of_string("cluster|meet"));
    struct bus_passwords passwords;
    mutex_lock(&server->users_mutex);
    bus_passwords_read(&passwords, &node_state(&server->node)->users, meet, &source->own_login);
    mutex_unlock(&server->users_mutex);
    cluster_links_set_passwords(links, &passwords);
    source->links_are_told = true;
}
