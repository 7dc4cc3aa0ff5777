#include "node/worker/state/features.h"

#include "base/io/mutex_ranks.h"

void features_init(struct features *features) {
    mutex_init(&features->mutex, MUTEX_FEATURES);
    for (int side = 0; side < FEATURES_SIDES; side++) {
        features->limits[side] =
            (struct features_limit){.used = FEATURES_KNOWN, .known = FEATURES_KNOWN};
    }
}

void features_free(struct features *features) {
    mutex_destroy(&features->mutex);
}

void features_limit(struct features *features, enum features_side side,
                    const struct features_limit *limit) {
    mutex_lock(&features->mutex);
    features->limits[side] = *limit;
    if (side == FEATURES_OF_CLUSTER) {
        atomic_store(&features->agreed, limit->used);
        atomic_store(&features->known, limit->known);
    }
    /* The node is in another cluster now. */
    if (side == FEATURES_OF_CLUSTER && limit->used < atomic_load(&features->allowed)) {
        atomic_store(&features->allowed, limit->used);
    }
    if (side == FEATURES_OF_CLUSTER && atomic_load(&features->wanted) <= limit->used) {
        atomic_store(&features->wanted, 0);
    }
    mutex_unlock(&features->mutex);
}

/* Returns one side's answer, and appends the error if it refuses. */
static enum features_answer ask_side(const struct features_limit *limit, bool is_cluster,
                                     unsigned level, struct buffer *error) {
    if (limit->known >= level) {
        return limit->used >= level ? FEATURES_GRANTED : FEATURES_WAIT;
    }
    if (is_cluster && limit->behind[0] == '\0') { /* A topology would name a node. */
        buffer_append_string(error, "CLUSTERDOWN This node has not received the cluster topology. "
                                    "It is still joining, or was removed. Connect to another node");
        return FEATURES_REFUSED;
    }
    buffer_format(error,
                  "ERR Nodes of an older version cannot read the data that this command writes. "
                  "Upgrade them first: %s",
                  limit->behind);
    return FEATURES_REFUSED;
}

enum features_answer features_ask(struct features *features, unsigned level, struct buffer *error) {
    enum features_answer answer = FEATURES_GRANTED;
    mutex_lock(&features->mutex);
    for (int side = 0; side < FEATURES_SIDES && answer == FEATURES_GRANTED; side++) {
        answer = ask_side(&features->limits[side], side == FEATURES_OF_CLUSTER, level, error);
    }
    atomic_uint *noted = answer == FEATURES_GRANTED ? &features->allowed : &features->wanted;
    if (answer != FEATURES_REFUSED && atomic_load(noted) < level) {
        atomic_store(noted, level);
    }
    mutex_unlock(&features->mutex);
    return answer;
}
