#include "node/cluster/cluster_profile.h"

#include "node/cluster/cluster.h"
#include "node/config/config.h"
#include "node/config/parts.h"

/* Nodes that differ in one of these options answer clients differently, or keep data less safely.
 * The order is permanent. utils/tarn_cluster/settings.py has the same list. */
static const char *const vital_options[] = {
    "appendonly",
    "appendfsync",
    "write-quorum",
    "min-replicas-to-write",
    "undo-window",
    "maxmemory-policy",
    "databases",
    "notify-keyspace-events",
    "proto-max-bulk-len",
    "sentinel-name",
    "cluster-node-timeout",
    "cluster-require-full-coverage",
    "cluster-allow-cross-slot",
    "cluster-relaxed",
    "cluster-rebalance",
    "cluster-unsafe-scripts-window",
    "value-compression",
};

#define VITAL_OPTIONS (sizeof(vital_options) / sizeof(vital_options[0]))
_Static_assert(PROFILE_OPTIONS + VITAL_OPTIONS <= PROFILE_DIGESTS, "each option has a digest");

static void option_found(void *digest, struct span name, struct span value) {
    (void)name;
    *(uint64_t *)digest = profile_digest_of(value);
}

struct cluster_profile cluster_profile_read(const struct server *server) {
    ASSERT(node_is_stopped(&server->node));
    struct span secret = span_of_string(server->options->cluster.secret);
    struct cluster_profile source = {.has_key = secret.length > 0};
    sha256_bytes(secret, source.key);
    for (size_t i = 0; i < VITAL_OPTIONS; i++) {
        struct span name = span_of_string(vital_options[i]);
        config_get(server->config, &name, 1, option_found, &source.options[i]);
        ASSERT(source.options[i] != 0);
    }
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
