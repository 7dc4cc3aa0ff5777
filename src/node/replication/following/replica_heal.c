#include "node/replication/following/replica_heal.h"

#include "base/io/clock.h"
#include "base/logger.h"
#include "base/memory.h"
#include "core/oplog/divergence.h"
#include "node/config/data_folder.h"
#include "node/replication/feeding/replica_links.h"
#include "node/snapshot/replication.h"
#include "node/snapshot/saving_files.h"
#include "node/worker/slots/applying.h"

#include <limits.h>
#include <unistd.h>

/* ---- what is replaced ---- */

struct copy_keeping {
    struct server *server;
    struct applying_kept kept;
    struct history parent;
    int64_t time_ms;
};

/* Logs the commands that inspect and replay a saved slot. No holder of the replica's mutex waits
 * for the background thread, so this thread may take it. */
static void tell_kept(const struct copy_keeping *keeping, const char *name) {
    struct replica *replica = keeping->server->replica;
    char host[REPLICA_HOST_BYTES];
    mutex_lock(&replica->mutex);
    memcpy(host, replica->host, sizeof(host));
    unsigned port = replica->port;
    mutex_unlock(&replica->mutex);
    char folder[PATH_MAX] = "."; /* The process is in `dir`. */
    if (getcwd(folder, sizeof(folder)) == NULL) {
        memcpy(folder, ".", 2);
    }
    const struct disk_name directory = server_file_name(keeping->server, SAVING_DIVERGENCE);
    log_warning(
        "Nobody could tell which copy of slot %u is correct (no majority), so this replica saved "
        "its version of %llu keys. Inspect them with `tarn-log diverged dump %s/%s"
        " %s`. Apply them to the primary with `tarn-log diverged replay %s/%s"
        " %s %u %s --write`",
        keeping->kept.slot, (unsigned long long)keeping->kept.keys, folder, directory.text, name,
        folder, directory.text, host, port, name);
}

/* Saves the previous contents of a slot in a divergence file. */
static void keep_copy(void *context) {
    struct copy_keeping *keeping = context;
    const struct divergence_copy copy = {
        .parent = keeping->parent,
        .position = keeping->kept.position,
        .slot = keeping->kept.slot,
        .time_ms = keeping->time_ms,
        .effects = buffer_span(&keeping->kept.effects),
    };
    char name[DIVERGENCE_NAME_BYTES];
    struct disk disk;
    const struct disk_name directory = server_file_name(keeping->server, SAVING_DIVERGENCE);
    int status = disk_open(&disk, directory.text);
    if (status == 0) {
        status = divergence_copy_keep(&disk, &copy, name);
        disk_close(&disk);
    }
    if (status == 0) {
        tell_kept(keeping, name);
    } else {
        log_warning("Cannot save the previous contents of slot %u in %s: %s", copy.slot,
                    directory.text, strerror(-status));
    }
    buffer_free(&keeping->kept.effects);
    memory_free(keeping);
}

void replica_heal_kept(void *context, struct applying_kept *kept) {
    struct server *server = context;
    struct copy_keeping *keeping = memory_alloc_zeroed(sizeof(*keeping));
    keeping->server = server;
    keeping->kept = *kept;
    keeping->parent = replication_history(server->replication);
    keeping->time_ms = clock_wall_ms();
    background_submit(server->node.background, keep_copy, keeping);
}

/* ---- healing ---- */

bool replica_heal_begin(struct replica *replica, const struct slot_set *slots, bool is_outvoted) {
    struct saving *saving = atomic_load(&replica->server->saving);
    if (!is_outvoted && saving != nullptr && saving_files_are_expected(saving)) {
        applying_keep(node_state(&replica->server->node)->applying, slots);
    }
    return heal_step_begin(&replica->heal, slots);
}

bool replica_heal_is_on(const struct replica *replica) {
    return replica->heal.is_on;
}

bool replica_heal_awaits(const struct replica *replica) {
    return heal_step_awaits(&replica->heal);
}

bool replica_heal_keep(struct replica *replica, struct span chunk) {
    return heal_step_keep(&replica->heal, chunk, HEAL_BYTES_MAX);
}

uint16_t replica_heal_give_up(struct replica *replica, struct buffer *kept) {
    return heal_step_give_up(&replica->heal, kept);
}

void replica_heal_whole(struct replica *replica, const struct message_slot *slot) {
    heal_step_whole(&replica->heal, slot);
}

void replica_heal_step(struct replica *replica, uint64_t position) {
    struct heal_step *heal = &replica->heal;
    struct applying *applying = node_state(&replica->server->node)->applying;
    if (!heal_step_is_due(heal, position)) {
        return;
    }
    log_warning("Slot %u differed from the primary's copy and is being replaced with a slot "
                "snapshot of %zu bytes",
                heal->slot.slot, heal->image.length);
    applying_replace(applying, &heal->slot, buffer_span(&heal->image));
    heal_step_replaced(heal, applying_mark(applying));
}

void replica_heal_settle(struct replica *replica) {
    struct heal_step *heal = &replica->heal;
    if (heal->has_news &&
        applying_has_passed(node_state(&replica->server->node)->applying, heal->mark)) {
        replica_links_heal(replica->server->replicator->replica_links, NULL, &heal->news, false);
        slot_set_clear(&heal->news);
        heal->has_news = false;
    }
}

void replica_heal_end(struct replica *replica) {
    heal_step_end(&replica->heal);
}
