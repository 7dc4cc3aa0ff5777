#include "node/snapshot/saving_rescue.h"

#include "base/hex.h"
#include "base/io/clock.h"
#include "base/logger.h"
#include "base/protocol/info_fields.h"
#include "node/snapshot/replication.h"
#include "node/snapshot/saving_parts.h"

#include <stdio.h>
#include <time.h>

#define PREFIX "rescue-"
/* This much of the replication ID is in the name, so that a wrong clock replaces no file. */
#define NAME_ID_BYTES 4

/* ---- the request ---- */

/* Whether a rescue of the WAL that ends at END has begun, and has not succeeded. */
static bool is_pending(const struct rescue *rescue, const struct lineage_part *end) {
    return (rescue->is_running || rescue->has_failed) && rescue->end.position == end->position &&
           history_equal(&rescue->end.history, &end->history);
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
    /* A full queue can drop the request, so it is repeated until the job runs. */
    if (rescue->state.is_running && saving->step.running != SAVING_RESCUE) {
        saving_step_ask(&saving->step, SAVING_RESCUE);
        pthread_cond_broadcast(&saving->changed);
    }
    rescue->state.has_failed &= step != RESCUE_DONE;
    const bool has_failed = rescue->state.has_failed;
    mutex_unlock(&saving->mutex);
    if (step != RESCUE_DONE) {
        buffer_format(report, "the primary may lack data that this node has. %s",
                      has_failed ? "The node cannot save a rescue snapshot and keeps its data. "
                                   "Free disk space or repair the disk"
                                 : "The node saves a rescue snapshot first");
    }
    return step == RESCUE_DONE;
}

/* ---- the job ---- */

/* Notes whether the node has any key or function. The workers must be stopped. */
static void look_for_data(void *context) {
    struct saving *saving = context;
    const struct keyspace *keyspace = saving->server->node.keyspace;
    saving->rescue.has_data = keyspace_store(keyspace, 0)->libraries.count > 0;
    for (uint32_t i = 0; i < keyspace->database_count; i++) {
        saving->rescue.has_data |= keyspace_keys(keyspace, i) > 0;
    }
}

bool saving_rescue_prepare(struct saving *saving) {
    stop_visit(&saving->server->node, look_for_data, saving);
    saving->new_is_for_start = false;
    return saving->rescue.has_data;
}

void saving_rescue_set_name(struct saving *saving) {
    const time_t now = (time_t)(clock_wall_ms() / 1000);
    struct tm utc = {.tm_sec = 0};
    char when[32] = "";
    char id[2 * NAME_ID_BYTES + 1] = "";
    (void)gmtime_r(&now, &utc);
    (void)strftime(when, sizeof(when), "%Y%m%dT%H%M%SZ", &utc);
    hex_write(id, saving->begin_history.id, NAME_ID_BYTES);
    (void)snprintf(saving->name, sizeof(saving->name), PREFIX "%s-%s" SAVING_FILE_SUFFIX, when, id);
}

void saving_rescue_announce(struct saving *saving) {
    saving_rescue_list(saving);
    log_warning("The home site may have lost data. This node saved its copy (%llu "
                "keys) in %s/%s before following the primary. To restore it, run "
                "`tarn-snapshot export %s/%s rescue.rdb` and `tarn-cluster restore rescue.rdb "
                "--node HOST:PORT`. Delete the file when you no longer need it.",
                (unsigned long long)saving->keys_total, saving->dir, saving->name, saving->dir,
                saving->name);
}

/* ---- the files ---- */

struct listing {
    uint32_t count;
    char oldest[DISK_NAME_BYTES_MAX];
};

/* Adds a file to the listing if it is named like a rescue snapshot. */
static void list_file(void *context, const char *name) {
    struct listing *listing = context;
    int length = 0;
    (void)sscanf(name, PREFIX "%*16[0-9TZ]-%*8[0-9a-f]" SAVING_FILE_SUFFIX "%n", &length);
    if (length == 0 || name[length] != '\0') {
        return;
    }
    if (listing->count++ == 0 || strcmp(name, listing->oldest) < 0) {
        (void)snprintf(listing->oldest, sizeof(listing->oldest), "%s", name);
    }
}

void saving_rescue_list(struct saving *saving) {
    struct listing listing = {.count = 0};
    if (saving->home.list(saving->home.context, list_file, &listing) != 0) {
        return;
    }
    mutex_lock(&saving->mutex);
    saving->rescue.file_count = listing.count;
    buffer_clear(&saving->rescue.oldest_path);
    buffer_format(&saving->rescue.oldest_path, "%s/%s", saving->start_dir, listing.oldest);
    buffer_append_byte(&saving->rescue.oldest_path, '\0');
    mutex_unlock(&saving->mutex);
}

void saving_rescue_append_info(struct saving *saving, struct buffer *info) {
    if (saving == NULL) {
        return;
    }
    const struct saving_rescue *rescue = &saving->rescue;
    const bool is_replica = node_state(&saving->server->node)->is_replica;
    mutex_lock(&saving->mutex);
    info_bool(info, "tarn_rescue_in_progress", rescue->state.is_running);
    info_bool(info, "tarn_rescue_failing", rescue->state.has_failed && is_replica);
    info_unsigned(info, "tarn_rescue_snapshots", rescue->file_count);
    info_text(info, "tarn_rescue_oldest", rescue->file_count > 0 ? rescue->oldest_path.bytes : "");
    mutex_unlock(&saving->mutex);
}
