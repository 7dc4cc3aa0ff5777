#include "base/io/clock.h"
#include "base/units.h"
#include "core/undo/log_offsets.h"
#include "node/cluster/cluster_files.h"
#include "node/cluster/cluster_role.h"
#include "node/server/info/info.h"
#include "node/server/persistence.h"
#include "node/server/web/web.h"
#include "node/snapshot/saving_backup.h"
#include "node/snapshot/saving_clock.h"
#include "node/snapshot/saving_erasure.h"
#include "node/snapshot/saving_files.h"
#include "node/snapshot/saving_rescue.h"
#include "node/worker/slots/pacer.h"
#include "node/worker/state/worker.h"

static const char *status_text(bool has_failed) {
    return has_failed ? "err" : "ok";
}

/* Appends the share of free disk space, which only the HTTP thread measures. */
static void append_free_share(struct buffer *info, const struct server *server) {
    const struct disk_space space = web_shared_disk_space(server->web);
    if (space.size_bytes != 0) {
        info_unsigned(info, "tarn_disk_free_perc", 100 * space.free_bytes / space.size_bytes);
    }
}

/* Only with appendonly yes. The log may not be open yet: then its figures are 0. */
static void append_log(struct buffer *info, const struct server *server,
                       const struct saving_status *status, uint64_t writes_held) {
    const struct oplog_figures *log = &status->log;
    char history[HISTORY_TEXT_BYTES] = "";
    if (status->has_log) {
        struct history_origin origin = oplog_origin(node_state(&server->node)->log);
        history_format(history, &origin.history);
    }
    info_unsigned(info, "aof_current_size", status->growth_base_bytes + status->grown_bytes);
    info_unsigned(info, "aof_base_size", status->growth_base_bytes);
    info_unsigned(info, "aof_pending_rewrite", status->rewrites.is_scheduled);
    info_unsigned(info, "aof_buffer_length", log->pending_bytes);
    info_unsigned(info, "aof_pending_bio_fsync", log->unsynced_bytes > 0);
    info_unsigned(info, "aof_delayed_fsync", log->syncs_delayed);
    info_text(info, "tarn_log_history", history);
    info_unsigned(info, "tarn_log_start", log->start);
    info_unsigned(info, "tarn_log_position", log->end);
    info_unsigned(info, "tarn_log_written", log->written);
    info_unsigned(info, "tarn_log_synced", log->synced);
    info_unsigned(info, "tarn_log_size", log->size_bytes);
    info_unsigned(info, "tarn_log_segments", log->segments);
    info_unsigned(info, "tarn_log_unsynced_bytes", log->unsynced_bytes);
    info_unsigned(info, "tarn_log_appends", log->appends);
    info_unsigned(info, "tarn_log_appends_handed_over", log->appends_handed_over);
    info_unsigned(info, "tarn_log_direct", log->is_direct);
    info_unsigned(info, "tarn_log_direct_segments", log->direct_segments);
    info_unsigned(info, "tarn_log_tail_bytes", log->tail_bytes);
    info_unsigned(info, "tarn_log_syncs", log->syncs);
    info_unsigned(info, "tarn_log_failures", log->failures);
    info_unsigned(info, "tarn_log_writes_held", status->has_log ? writes_held : 0);
}

/* Appends the end of the WAL as a recovery point. The field is empty without a WAL. */
static void append_undo_offset(struct buffer *info, struct oplog *log) {
    char offset[LOG_OFFSET_TEXT_BYTES] = "";
    if (log != NULL) {
        const struct history_origin origin = oplog_origin(log);
        log_offset_format(offset, &origin.history, oplog_end_position(log));
    }
    info_text(info, "tarn_undo_offset", offset);
}

/* How far back moments can be rebuilt, and what that takes on disk. */
static void append_undo(struct buffer *info, const struct server *server,
                        const struct saving_undo_figures *undo) {
    const int64_t reach_ms = undo->earliest_ms < 0 ? 0 : clock_wall_ms() - undo->earliest_ms;
    info_signed(info, "tarn_undo_window_seconds", server->options->server.undo_window_s);
    info_signed(info, "tarn_undo_earliest_ms", undo->earliest_ms);
    info_signed(info, "tarn_undo_reach_seconds", reach_ms > 0 ? reach_ms / 1000 : 0);
    info_unsigned(info, "tarn_undo_disk_bytes", undo->bytes);
    info_unsigned(info, "tarn_undo_disk_max",
                  undo->bytes_max == SAVING_DISK_NO_MAX ? 0 : undo->bytes_max);
    info_unsigned(info, "tarn_undo_snapshots", undo->snapshots);
    info_unsigned(info, "tarn_undo_former_logs", undo->former.count);
    for (size_t i = 0; i < undo->former.count; i++) {
        const struct former_log *log = &undo->former.list[i];
        char history[HISTORY_TEXT_BYTES];
        buffer_format(info, "tarn_undo_former%zu:id=%lld,earliest_ms=%lld,history=%s,end=%llu\r\n",
                      i, (long long)log->id, (long long)log->earliest_ms,
                      history_format(history, &log->history), (unsigned long long)log->end);
    }
}

/* Reports the CPU budget of saves, full syncs and slot migrations. */
static void append_pacing(struct buffer *info, const struct server *server) {
    const struct pacer_status status = pacer_status(server->node.pacer);
    info_text(info, "tarn_pacing_state", status.state);
    info_unsigned(info, "tarn_pacing_budget_millicores", status.share);
    info_unsigned(info, "tarn_pacing_slices", status.slices);
    info_unsigned(info, "tarn_pacing_paused_ms", status.paused_us / US_PER_MS);
    info_unsigned(info, "tarn_pacing_slowdowns", status.slowdowns);
}

/* Reports files that were deleted while the server was running. */
static void append_losses(struct buffer *info, const struct server *server) {
    struct saving_losses losses = saving_files_losses(atomic_load(&server->saving));
    if (server->seat != NULL) {
        losses.is_missing |= cluster_files_are_missing(server->seat->files);
        losses.count += cluster_files_losses(server->seat->files);
    }
    info_bool(info, "tarn_files_missing", losses.is_missing);
    info_unsigned(info, "tarn_file_losses", losses.count);
}

static void append_loading(struct buffer *info, const struct server *server) {
    struct persistence_progress progress;
    persistence_progress(server, &progress);
    const uint64_t total = progress.total_bytes;
    const uint64_t done = progress.done_bytes;
    const int64_t elapsed_us = clock_monotonic_us() - progress.began_us;
    int64_t eta_s = 1; /* Redis' answer while it is too early to estimate. */
    if (done > 0 && elapsed_us >= US_PER_SECOND) {
        double seconds = (double)elapsed_us / US_PER_SECOND;
        eta_s = (int64_t)(seconds * (double)(total - done) / (double)done);
    }
    info_signed(info, "loading_start_time", (clock_wall_us() - elapsed_us) / US_PER_SECOND);
    info_unsigned(info, "loading_total_bytes", total);
    info_unsigned(info, "loading_loaded_bytes", done);
    info_percent(info, "loading_loaded_perc", total == 0 ? 0 : 100 * (double)done / (double)total);
    info_signed(info, "loading_eta_seconds", eta_s);
}

void info_persistence(struct buffer *info, struct server *server, const struct tally *tally) {
    const bool is_loading = node_has_flag(&server->node, NODE_IS_LOADING);
    const bool has_log = server->options->server.appendonly;
    /* The figures before the first save, as redis-server shows them. */
    struct saving_status status = {
        .snapshots = {.last_duration_s = -1, .current_duration_s = -1},
        .rewrites = {.last_duration_s = -1, .current_duration_s = -1},
        .last_saved_s = server->started_ms / 1000,
        .undo = {.earliest_ms = -1},
    };
    struct saving *saving = atomic_load(&server->saving);
    if (saving != NULL) {
        saving_status_read(saving, tally->sums.changes, &status);
    }
    const struct saving_tally *snapshots = &status.snapshots;
    const struct saving_tally *rewrites = &status.rewrites;
    const double save_percent =
        status.keys_total == 0 ? 0 : 100 * (double)status.keys_done / (double)status.keys_total;
    info_bool(info, "loading", is_loading);
    info_text(info, "async_loading", "0");
    info_text(info, "current_cow_peak", "0");
    info_text(info, "current_cow_size", "0");
    info_text(info, "current_cow_size_age", "0");
    info_ratio(info, "current_fork_perc", save_percent);
    info_unsigned(info, "current_save_keys_processed", status.keys_done);
    info_unsigned(info, "current_save_keys_total", status.keys_total);
    info_unsigned(info, "rdb_changes_since_last_save", status.changes);
    info_unsigned(info, "rdb_bgsave_in_progress", snapshots->is_running);
    info_signed(info, "rdb_last_save_time", status.last_saved_s);
    info_text(info, "rdb_last_bgsave_status", status_text(snapshots->has_failed));
    info_signed(info, "rdb_last_bgsave_time_sec", snapshots->last_duration_s);
    info_signed(info, "rdb_current_bgsave_time_sec", snapshots->current_duration_s);
    info_unsigned(info, "rdb_saves", snapshots->count);
    info_unsigned(info, "rdb_saves_consecutive_failures", snapshots->failures_in_a_row);
    info_text(info, "rdb_last_cow_size", "0");
    info_unsigned(info, "rdb_last_load_keys_expired", is_loading ? 0 : server->loaded_keys_expired);
    info_unsigned(info, "rdb_last_load_keys_loaded", is_loading ? 0 : server->loaded_keys);
    info_bool(info, "aof_enabled", has_log);
    info_unsigned(info, "aof_rewrite_in_progress", rewrites->is_running);
    info_unsigned(info, "aof_rewrite_scheduled", rewrites->is_scheduled);
    info_signed(info, "aof_last_rewrite_time_sec", rewrites->last_duration_s);
    info_signed(info, "aof_current_rewrite_time_sec", rewrites->current_duration_s);
    info_text(info, "aof_last_bgrewrite_status", status_text(rewrites->has_failed));
    info_unsigned(info, "aof_rewrites", rewrites->count);
    info_unsigned(info, "aof_rewrites_consecutive_failures", rewrites->failures_in_a_row);
    info_text(info, "aof_last_write_status",
              status_text(status.has_log && oplog_error(node_state(&server->node)->log) != 0));
    info_text(info, "aof_last_cow_size", "0");
    info_text(info, "module_fork_in_progress", "0");
    info_text(info, "module_fork_last_cow_size", "0");
    if (has_log) {
        append_log(info, server, &status, tally->sums.writes_held);
    }
    info_bool(info, "tarn_log_is_at_max", node_log_is_at_max(&server->node));
    info_unsigned(info, "tarn_disk_log_bytes", status.disk_log_bytes);
    info_unsigned(info, "tarn_disk_old_log_bytes", status.disk_old_bytes);
    info_unsigned(info, "tarn_disk_divergence_bytes", status.disk_divergence_bytes);
    info_unsigned(info, "tarn_disk_reserve_bytes", status.disk_reserve_bytes);
    info_unsigned(info, "tarn_disk_max_bytes",
                  status.disk_max == SAVING_DISK_NO_MAX ? 0 : status.disk_max);
    append_free_share(info, server);
    append_losses(info, server);
    saving_backup_append_info(saving, info);
    saving_clock_append_info(saving, info);
    saving_erasure_append_info(saving, info);
    if (server->seat != NULL) {
        info_signed(info, "tarn_disk_free_bytes", cluster_role_free_disk_bytes(server->seat));
    }
    saving_rescue_append_info(atomic_load(&server->saving), info);
    append_undo(info, server, &status.undo);
    append_undo_offset(info, status.has_log ? node_state(&server->node)->log : NULL);
    info_unsigned(info, "tarn_cut_early_buckets", status.early_buckets);
    info_unsigned(info, "tarn_cut_writes_held", status.writes_held);
    append_pacing(info, server);
    if (is_loading) {
        append_loading(info, server);
    }
}
