#include "node/replication/shard_save.h"

#include "base/logger.h"
#include "node/replication/replicator.h"
#include "node/snapshot/saving_files.h"

void shard_save_request(struct replicator *replicator, uint64_t id) {
    ASSERT(id != 0);
    if (replicator->save.id != id) {
        replicator->save = (struct shard_save){.id = id};
        loop_wake(replicator->loop);
    }
}

void shard_save_step(struct replicator *replicator) {
    struct shard_save *save = &replicator->save;
    struct saving *saving = atomic_load(&replicator->server->saving);
    bool has_failed = false;
    if (save->result.id == save->id || saving == NULL) {
        return;
    }
    if (!saving_files_rely_on_snapshots(saving)) {
        save->result.id = save->id;
    } else if (save->job == 0 && replica_is_whole(replicator->server->replica)) {
        log_notice("Saving a snapshot to make migrated slots durable, because appendonly is off");
        save->job = saving_request(saving, SAVING_REWRITE);
    } else if (save->job != 0 && saving_is_done(saving, save->job, &has_failed)) {
        save->result = (struct message_save){.id = save->id, .has_failed = has_failed};
    }
}

enum quorum_save shard_save_state(const struct replicator *replicator) {
    const struct shard_save *save = &replicator->save;
    if (save->result.id != save->id) {
        return QUORUM_SAVE_PENDING;
    }
    return save->result.has_failed ? QUORUM_SAVE_FAILED
                                   : quorum_saved(&replicator->server->node.quorum, save->id);
}
