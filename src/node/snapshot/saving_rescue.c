#include "node/snapshot/saving_rescue.h"

#include "base/hash/hash.h"
#include "base/hex.h"
#include "base/io/clock.h"
#include "base/io/files.h"
#include "base/io/own_file.h"
#include "base/logger.h"
#include "base/memory.h"
#include "base/protocol/info_fields.h"
#include "core/store/index_catalog.h"
#include "node/snapshot/replication.h"
#include "node/snapshot/saving_files.h"
#include "node/snapshot/saving_parts.h"
#include "node/worker/state/cluster.h"

#include <stdio.h>
#include <stdlib.h>

#define PREFIX "rescue-"
/* This much of the replication ID is in the name, because epochs and offsets can repeat. */
#define NAME_ID_BYTES 4
/* Pruning spares the oldest file, and the largest of the others. */
#define FILES_KEPT_MIN 2
/* The limit includes the new file. INFO lists every name, so small files need a limit, too. */
constexpr uint32_t FILES_MAX = 64;

/* ---- the request ---- */

static bool is_latest(const struct rescue *rescue, const struct lineage_part *end) {
    return rescue->end.position == end->position &&
           history_equal(&rescue->end.history, &end->history);
}

/* Whether a rescue of the WAL that ends at END has begun, and has not succeeded. */
static bool is_pending(const struct rescue *rescue, const struct lineage_part *end) {
    return (rescue->is_running || rescue->has_failed) && is_latest(rescue, end);
}

bool saving_rescue_covers(struct saving *saving, const struct lineage_part *end) {
    mutex_lock(&saving->mutex);
    const bool result = saving->rescue.state.is_saved && is_latest(&saving->rescue.state, end);
    mutex_unlock(&saving->mutex);
    return result;
}

bool saving_rescue_is_pending(struct saving *saving, const struct lineage_part *end) {
    if (saving == NULL) {
        return false;
    }
    mutex_lock(&saving->mutex);
    const bool result = is_pending(&saving->rescue.state, end);
    mutex_unlock(&saving->mutex);
    return result;
}

/* Requests the job if the step needs it, and reports why the replica must wait. */
static bool follow_step(struct saving *saving, enum rescue_step step, struct buffer *report) {
    ASSERT_HELD(&saving->mutex);
    struct rescue *state = &saving->rescue.state;
    /* A full queue can drop the request, so it is repeated until the job runs. */
    if (state->is_running && saving->step.running != SAVING_RESCUE) {
        saving_step_ask(&saving->step, SAVING_RESCUE);
        pthread_cond_broadcast(&saving->changed);
    }
    state->has_failed &= step != RESCUE_DONE;
    if (step != RESCUE_DONE) {
        buffer_format(report, "the primary may lack data that this node has. %s",
                      state->has_failed
                          ? "The node cannot save a rescue snapshot and keeps its data. "
                            "Free disk space or repair the disk"
                          : "The node saves a rescue snapshot first");
    }
    return step == RESCUE_DONE;
}

bool saving_rescue_permits_sync(struct saving *saving, const struct lineage_part *discarded,
                                struct buffer *report) {
    const bool is_persistent = saving_files_are_expected(saving);
    struct rescue *state = &saving->rescue.state;
    mutex_lock(&saving->mutex);
    enum rescue_step step = state->is_running ? RESCUE_WAIT : RESCUE_DONE;
    if (discarded != nullptr && is_persistent) {
        step = rescue_advance(state, discarded, clock_boot_ms());
    }
    const bool is_permitted = follow_step(saving, step, report);
    mutex_unlock(&saving->mutex);
    return is_permitted;
}

bool saving_rescue_permits(struct saving *saving, enum rescue_scope scope, struct rescue_loss loss,
                           struct buffer *report) {
    const struct lineage_part end = {.history = replication_history(saving->server->replication),
                                     .position = loss.end};
    struct saving_rescue *rescue = &saving->rescue;
    mutex_lock(&saving->mutex);
    loss.divergence_bytes_max = saving->disk.divergence_max;
    if (is_pending(&rescue->state, &end)) {
        scope = RESCUE_ALWAYS; /* A promotion or a switchover must not cancel the rescue. */
    }
    const enum rescue_step step = rescue_is_needed(scope, &loss)
                                      ? rescue_advance(&rescue->state, &end, clock_boot_ms())
                                      : RESCUE_DONE;
    const bool is_permitted = follow_step(saving, step, report);
    mutex_unlock(&saving->mutex);
    return is_permitted;
}

/* ---- the job ---- */

bool saving_rescue_has_data(const struct node *node) {
    const struct keyspace *keyspace = node->keyspace;
    bool has_data =
        keyspace_store(keyspace, 0)->libraries.count > 0 || keyspace_catalog(keyspace)->count > 0;
    for (uint32_t i = 0; i < keyspace->database_count; i++) {
        has_data |= keyspace_keys(keyspace, i) > 0;
    }
    return has_data;
}

static void look_for_data(void *context) {
    struct saving *saving = context;
    saving->rescue.has_data = saving_rescue_has_data(&saving->server->node);
}

bool saving_rescue_prepare(struct saving *saving) {
    stop_visit(&saving->server->node, look_for_data, saving);
    saving->new_is_for_start = false;
    return saving->rescue.has_data;
}

/* Whether the topology assigns all of this node's keys to the shard. */
static bool owns_all_keys(const struct node *node, uint16_t shard) {
    const struct keyspace *keyspace = node->keyspace;
    const struct cluster *cluster = node->cluster;
    for (uint32_t database = 0; database < keyspace->database_count; database++) {
        const bool has_keys = keyspace_keys(keyspace, database) > 0;
        for (uint16_t slot = 0; has_keys && slot < SLOTS; slot++) {
            if (cluster->map->slots[cluster_owning_slot(cluster, database, slot)].owner != shard &&
                store_next_slot(keyspace_store(keyspace, slot), database, slot) == slot) {
                return false;
            }
        }
    }
    return true;
}

/* Returns a hash of the assignment of keys to shards, which is never 0. */
static uint32_t layout_of(const struct map *map) {
    struct buffer databases = BUFFER_EMPTY;
    database_set_write(&map->sharded, &databases);
    uint64_t hash = checksum_bytes(buffer_span(&databases));
    buffer_free(&databases);
    for (uint16_t slot = 0; slot < SLOTS; slot++) {
        const uint16_t owner = map->slots[slot].owner;
        hash = owner == MAP_NOBODY ? hash + 1
                                   : hash_bytes(span_of(map->shards[owner].id, MAP_ID_BYTES), hash);
    }
    return (uint32_t)hash | 1;
}

/* The epoch and the offset order only the files of one shard. The ID lets site_notes.py find out
 * whether files of different shards can have the same key. It has eight digits each for the
 * history, the shard and the layout. The layout is 0 if the keys do not match the topology. */
void saving_rescue_set_name(struct saving *saving) {
    const struct node *node = &saving->server->node;
    ASSERT(node_is_stopped(node));
    char id[2 * NAME_ID_BYTES + 1] = "";
    hex_write(id, saving->begin_history.id, NAME_ID_BYTES);
    if (node->cluster == nullptr) {
        (void)snprintf(saving->name, sizeof(saving->name),
                       "%s" PREFIX "%020llu-%020llu-%s" SAVING_FILE_SUFFIX, saving->home.prefix,
                       (unsigned long long)clock_wall_ms(), (unsigned long long)saving->begin, id);
        return;
    }
    const struct map *map = node->cluster->map;
    const uint16_t shard = map->nodes[node->cluster->myself].shard;
    const size_t length = (size_t)snprintf(
        saving->name, sizeof(saving->name), "%s" PREFIX "%020llu-%020llu-%s", saving->home.prefix,
        (unsigned long long)saving->begin_history.epoch, (unsigned long long)saving->begin, id);
    /* A retry keeps the first name, because the node may have changed its shard since. */
    if (strncmp(saving->rescue.name, saving->name, length) != 0) {
        (void)snprintf(saving->name + length, sizeof(saving->name) - length,
                       "%08x%08x" SAVING_FILE_SUFFIX,
                       (uint32_t)checksum_bytes(span_of(map->shards[shard].id, MAP_ID_BYTES)),
                       owns_all_keys(node, shard) ? layout_of(map) : 0);
        memcpy(saving->rescue.name, saving->name, sizeof(saving->name));
    }
    memcpy(saving->name, saving->rescue.name, sizeof(saving->name));
}

void saving_rescue_announce(struct saving *saving) {
    saving_rescue_list(saving);
    if (saving->server->node.cluster == nullptr) {
        log_warning("The primary's data seems unrelated to this replica's: the primary may have "
                    "restarted empty, or REPLICAOF named another server. Before the full sync, "
                    "this replica saved its %llu keys in the rescue snapshot %s/%s",
                    (unsigned long long)saving->keys_total, saving->dir, saving->name);
        log_warning("If keys are missing, run `tarn-snapshot export SNAPSHOT rescue.rdb`, and then "
                    "`tarn-cluster restore rescue.rdb --node HOST:PORT` for the primary that "
                    "should have them. Delete the snapshot when you no longer need it.");
        return;
    }
    log_warning("The home site may have lost data. This node saved its copy (%llu "
                "keys) in %s/%s before following the primary. Run `tarn-cluster check` for "
                "the commands that restore all rescue snapshots in the right order.",
                (unsigned long long)saving->keys_total, saving->dir, saving->name);
}

/* ---- the files ---- */

struct listing {
    const char *prefix; /* of this server's files */
    uint32_t count;
    char oldest[DISK_NAME_BYTES_MAX];
    struct buffer names;
};

/* Whether the name is that of a rescue snapshot of this server. */
static bool is_rescue_name(const struct listing *listing, const char *name) {
    if (!span_starts_with(span_of_string(name), span_of_string(listing->prefix))) {
        return false;
    }
    name += strlen(listing->prefix);
    int length = 0;
    (void)sscanf(name, PREFIX "%*20[0-9]-%*20[0-9]-%*24[0-9a-f]" SAVING_FILE_SUFFIX "%n", &length);
    return length != 0 && name[length] == '\0';
}

/* Adds a file to the listing if it is named like a rescue snapshot. */
static void list_file(void *context, const char *name) {
    struct listing *listing = context;
    if (!is_rescue_name(listing, name)) {
        return;
    }
    buffer_format(&listing->names, "%s%s", listing->count > 0 ? "," : "", name);
    if (listing->count++ == 0 || strcmp(name, listing->oldest) < 0) {
        (void)snprintf(listing->oldest, sizeof(listing->oldest), "%s", name);
    }
}

void saving_rescue_list(struct saving *saving) {
    struct listing listing = {.prefix = saving->home.prefix};
    if (saving->home.list(saving->home.context, list_file, &listing) != 0) {
        buffer_free(&listing.names);
        return;
    }
    mutex_lock(&saving->mutex);
    saving->rescue.file_count = listing.count;
    memory_free(saving->rescue.dir);
    saving->rescue.dir = memory_copy_string(saving->start_dir);
    buffer_free(&saving->rescue.names);
    saving->rescue.names = listing.names;
    buffer_append_byte(&saving->rescue.names, '\0');
    mutex_unlock(&saving->mutex);
}

struct sized_file {
    uint64_t size_bytes;
    char name[DISK_NAME_BYTES_MAX];
};

struct inventory {
    const struct disk *disk;
    struct listing listing;
    struct sized_file *files; /* listing.count of them */
    uint64_t total_bytes;
};

/* Returns the size of the file, or a negative errno. */
static int64_t size_of(const struct disk *disk, const char *name) {
    int error = 0;
    struct disk_file *file = disk->open(disk->context, name, false, &error);
    if (file == NULL) {
        return error;
    }
    const int64_t size_bytes = disk->size(file);
    disk->close(file);
    return size_bytes;
}

/* Adds a rescue snapshot to the inventory. A file of unknown size is left out, and so stays. */
static void measure_file(void *context, const char *name) {
    struct inventory *inventory = context;
    const int64_t size_bytes =
        is_rescue_name(&inventory->listing, name) ? size_of(inventory->disk, name) : -1;
    if (size_bytes < 0) {
        return;
    }
    list_file(&inventory->listing, name);
    const size_t count = inventory->listing.count;
    inventory->files = memory_realloc(inventory->files, count * sizeof(*inventory->files));
    struct sized_file *file = &inventory->files[count - 1];
    file->size_bytes = (uint64_t)size_bytes;
    (void)snprintf(file->name, sizeof(file->name), "%s", name);
    inventory->total_bytes += file->size_bytes;
}

/* Orders files by size, and then by age. */
static int compare_files(const void *one, const void *other) {
    const struct sized_file *a = one;
    const struct sized_file *b = other;
    if (a->size_bytes != b->size_bytes) {
        return a->size_bytes < b->size_bytes ? -1 : 1;
    }
    return strcmp(a->name, b->name);
}

/* Deletes the smallest files until the rest fit the limits of size and number. */
static void delete_smallest(struct saving *saving, struct inventory *inventory,
                            uint64_t bytes_max) {
    uint32_t left = inventory->listing.count;
    qsort(inventory->files, left, sizeof(*inventory->files), compare_files);
    for (size_t i = 0;
         left >= FILES_MAX || (left > FILES_KEPT_MIN && inventory->total_bytes > bytes_max); i++) {
        const struct sized_file *file = &inventory->files[i];
        if (strcmp(file->name, inventory->listing.oldest) == 0) {
            continue;
        }
        left--;
        if (own_file_remove(&saving->home, file->name, OWN_FILE_MAGIC) == 0) {
            inventory->total_bytes -= file->size_bytes;
            log_warning(
                "Deleted the rescue snapshot %s/%s (%llu bytes), because such files are too many "
                "or take too much disk space. The oldest and the largest remain. Restore them, and "
                "move them off this disk.",
                saving->start_dir, file->name, (unsigned long long)file->size_bytes);
            mutex_lock(&saving->mutex);
            saving->rescue.deleted_count++;
            mutex_unlock(&saving->mutex);
        }
    }
}

void saving_rescue_prune(struct saving *saving) {
    struct inventory inventory = {.disk = &saving->home, .listing.prefix = saving->home.prefix};
    if (saving->home.list(saving->home.context, measure_file, &inventory) == 0 &&
        inventory.listing.count > FILES_KEPT_MIN) {
        const uint64_t free_bytes =
            saving->rescue.lacked_space ? 0 : file_system_free(saving->start_dir);
        delete_smallest(saving, &inventory, (inventory.total_bytes + free_bytes) / 2);
        saving_rescue_list(saving);
    }
    buffer_free(&inventory.listing.names);
    memory_free(inventory.files);
}

void saving_rescue_append_info(struct saving *saving, struct buffer *info) {
    if (saving == NULL) {
        return;
    }
    const struct saving_rescue *rescue = &saving->rescue;
    const struct node_state *state = node_state(&saving->server->node);
    const bool is_replica = state->is_replica || state->follows_redis;
    mutex_lock(&saving->mutex);
    info_bool(info, "tarn_rescue_in_progress", rescue->state.is_running);
    info_bool(info, "tarn_rescue_failing", rescue->state.has_failed && is_replica);
    info_unsigned(info, "tarn_rescue_snapshots", rescue->file_count);
    info_unsigned(info, "tarn_rescue_deleted", rescue->deleted_count);
    info_text(info, "tarn_rescue_dir", rescue->file_count > 0 ? rescue->dir : "");
    info_text(info, "tarn_rescue_files", rescue->file_count > 0 ? rescue->names.bytes : "");
    mutex_unlock(&saving->mutex);
}
