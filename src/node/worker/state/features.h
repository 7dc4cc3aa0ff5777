/* Features: whether a command may write at a feature level (core/store/features.h). It may once the
 * cluster has agreed on the level and all connected replicas know it.
 *
 *   admission --features_ask()--> limits <-- the cluster's thread, the replicator's thread
 *
 * What has been allowed once stays so: an older replica that comes then cannot read the data, and
 * is refused itself (core/replication/feed.h).
 *
 * Thread: any. Lifecycle: features_init(), features_free().
 */
#ifndef TARN_WORKER_FEATURES_H
#define TARN_WORKER_FEATURES_H

#include "base/buffer.h"
#include "base/io/mutex.h"
#include "core/store/features.h"

#include <stdatomic.h>

struct features_limit {
    unsigned used;    /* levels up to this one may be written */
    unsigned known;   /* those up to this one, too, as soon as somebody needs them */
    char behind[512]; /* addresses of nodes that know less than this version */
};

struct features {
    atomic_uint allowed; /* commands have been allowed to write levels up to this one */
    atomic_uint agreed;  /* the level that the cluster has agreed on; 0 without a cluster */
    atomic_uint wanted;  /* a command waits for this level */
    struct mutex mutex;
    struct features_limit cluster;
    struct features_limit replicas;
};

void features_init(struct features *features);
void features_free(struct features *features);

void features_limit_cluster(struct features *features, const struct features_limit *limit);
void features_limit_replicas(struct features *features, const struct features_limit *limit);

enum features_answer {
    FEATURES_GRANTED,
    FEATURES_WAIT,    /* all know it, and the cluster is about to agree: ask again */
    FEATURES_REFUSED, /* the error, which is appended, names the nodes to upgrade */
};
enum features_answer features_ask(struct features *features, unsigned level, struct buffer *error);

#endif
