#include "node/worker/state/features.h"

#include "base/io/mutex_ranks.h"

void features_init(struct features *features) {
    mutex_init(&features->mutex, MUTEX_FEATURES);
    atomic_store(&features->allowed, FEATURES_OLDEST);
    features->cluster = (struct features_limit){.used = FEATURES_KNOWN, .known = FEATURES_KNOWN};
    features->replicas = features->cluster;
}

void features_free(struct features *features) {
    mutex_destroy(&features->mutex);
}

void features_limit_cluster(struct features *features, const struct features_limit *limit) {
    mutex_lock(&features->mutex);
    features->cluster = *limit;
    atomic_store(&features->agreed, limit->used);
    /* The cluster has not agreed on the oldest level yet, or the node is in another cluster now. */
    if (limit->used < atomic_load(&features->allowed)) {
        atomic_store(&features->allowed, limit->used);
    }
    if (atomic_load(&features->wanted) <= limit->used) {
        atomic_store(&features->wanted, 0);
    }
    mutex_unlock(&features->mutex);
}

void features_limit_replicas(struct features *features, const struct features_limit *limit) {
    mutex_lock(&features->mutex);
    features->replicas = *limit;
    mutex_unlock(&features->mutex);
}

/* Appends the error for a level that some node lacks. */
static void append_refusal(const struct features_limit *limit, struct buffer *error) {
    if (limit->behind[0] == '\0') { /* A topology would name a node. */
        buffer_append_string(error, "CLUSTERDOWN This node has not received the cluster topology. "
                                    "It is still joining, or was removed. Connect to another node");
    } else {
        buffer_format(error,
                      "ERR Nodes of an older version cannot read the data that this command "
                      "writes. Upgrade them first: %s",
                      limit->behind);
    }
}

enum features_answer features_ask(struct features *features, unsigned level, struct buffer *error) {
    enum features_answer answer = FEATURES_GRANTED;
    if (level <= atomic_load_explicit(&features->allowed, memory_order_relaxed)) {
        return answer;
    }
    mutex_lock(&features->mutex);
    const struct features_limit *limit =
        features->cluster.used < level ? &features->cluster : &features->replicas;
    if (limit->used >= level) {
        if (atomic_load(&features->allowed) < level) {
            atomic_store(&features->allowed, level);
        }
    } else if (limit->known >= level) {
        answer = FEATURES_WAIT;
        if (atomic_load(&features->wanted) < level) {
            atomic_store(&features->wanted, level);
        }
    } else {
        answer = FEATURES_REFUSED;
        append_refusal(limit, error);
    }
    mutex_unlock(&features->mutex);
    return answer;
}
