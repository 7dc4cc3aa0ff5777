#include "node/snapshot/saving_erasure.h"

#include "base/io/clock.h"
#include "base/io/disk_guard.h"
#include "base/logger.h"
#include "base/units.h"
#include "node/snapshot/aof_known.h"
#include "node/snapshot/foreign_file.h"
#include "node/snapshot/log_folder.h"
#include "node/snapshot/saving_parts.h"
#include "node/snapshot/saving_rules.h"

#include <stdio.h>
#include <string.h>

constexpr int64_t LOOK_PERIOD_MS = 5000;
constexpr int64_t TRIM_PERIOD_MS = 1000;
/* Further names are left out of INFO. */
constexpr size_t KEPT_NAMES_BYTES_MAX = 1024;

/* ---- snapshots ---- */

/* Counts the keys that have expired, were evicted, or went with their slot. Save rules ignore
 * these, as in Redis. */
static uint64_t count_removals(const struct node *node) {
    uint64_t count = 0;
    for (uint32_t i = 0; i < node->worker_count; i++) {
        count += atomic_load_explicit(&node->workers[i]->removal.count, memory_order_relaxed);
    }
    return count;
}

/* Whether a save would replace the RDB file that startup finds. After a change of dir or
 * dbfilename, it would overwrite another file, such as a backup. On a worker, or under a stop. */
static bool saves_rdb_at_home(const struct saving *saving) {
    const struct server_options *options = saving_options(saving);
    return strcmp(options->dbfilename, saving->erasure.rdb_name.text) == 0 &&
           strcmp(options->dir, saving->start_dir) == 0;
}

/* On a worker, with the mutex. */
static struct erasure_facts read_facts(const struct saving *saving, int64_t now_ms) {
    const struct server_options *options = saving_options(saving);
    const struct node_state *state = node_state(&saving->server->node);
    const struct saving_erasure *erasure = &saving->erasure;
    const bool has_wal = state->log != nullptr && state->log_gates;
    const bool may_rewrite = has_wal && options->auto_aof_rewrite_percentage != 0;
    const bool has_own_rdb =
        erasure->has_rdb && erasure->rdb_origin == RDB_ORIGIN_TARN && saves_rdb_at_home(saving);
    const bool has_rules = options_have_save_rules(options);
    return (struct erasure_facts){
        .now_ms = now_ms,
        .window_ms = options->undo_window_s * MS_PER_SECOND,
        .data_bytes = saving->step.raw_bytes,
        .loses_retention = saving->step.file_bytes > saving->undo.figures.bytes_max,
        .may_rewrite = may_rewrite,
        .may_save = has_rules ? erasure->has_rdb || !has_wal : may_rewrite && has_own_rdb,
    };
}

/* Whether the last snapshot began where the data stands now. The WAL has just begun a segment
 * there, so the files have no deleted value that the undo window will not remove. */
static bool is_snapshot_current(const struct saving *saving) {
    struct snapshot_header header;
    struct snapshot_end end;
    const bool has_snapshot =
        snapshot_reader_peek(&saving->home, saving->start_name, &header, &end) > 0;
    return saving->end == (has_snapshot ? header.begin : 0);
}

/* Marks the RDB file as stale if a snapshot is newer, and dates that from the first such one. */
static void compare_rdb(struct saving *saving, int64_t now_ms) {
    struct fingerprint rdb;
    struct fingerprint snapshot;
    if (foreign_file_fingerprint(&saving->home, saving->erasure.rdb_name.text, &rdb) != 0 ||
        foreign_file_fingerprint(&saving->home, saving->start_name, &snapshot) != 0 ||
        rdb.written_ms >= snapshot.written_ms) {
        return;
    }
    const struct bases *bases = &saving->undo.bases;
    size_t i = 0;
    while (i < bases->count && bases->list[i].saved_ms <= rdb.written_ms) {
        i++;
    }
    erasure_mark_stale(&saving->erasure.state.rdb,
                       i < bases->count ? bases->list[i].listed_ms : now_ms);
}

/* Requests a trim every second for one window, after which older files can be deleted. */
static void expect_trim(struct saving *saving, int64_t now_ms) {
    saving->erasure.trims_until_ms =
        now_ms + erasure_lifetime_ms(saving->undo.figures.window_s * MS_PER_SECOND);
}

void saving_erasure_load(struct saving *saving) {
    const struct server_options *options = saving_options(saving);
    struct saving_erasure *erasure = &saving->erasure;
    snprintf(erasure->rdb_name.text, DISK_NAME_BYTES_MAX, "%s", options->dbfilename);
    snprintf(erasure->aof_name.text, DISK_NAME_BYTES_MAX, "%s", options->appendfilename);
    erasure->has_save_rules = options_have_save_rules(options);
    erasure->rdb_origin = rdb_known_origin(&saving->home, erasure->rdb_name.text);
    const int64_t now_ms = clock_boot_ms();
    compare_rdb(saving, now_ms);
    if (!is_snapshot_current(saving)) {
        /* The first change may be as old as the last snapshot. */
        const struct bases *bases = &saving->undo.bases;
        erasure_mark_stale(&erasure->state.wal,
                           bases->count > 0 ? bases->list[bases->count - 1].listed_ms : now_ms);
        erasure_mark_stale(&erasure->state.rdb, now_ms);
        expect_trim(saving, now_ms); /* A trim also records the age of that snapshot. */
    }
    saving_erasure_look(saving);
}

enum saving_job saving_erasure_cron(struct saving *saving, int64_t now_ms) {
    ASSERT_HELD(&saving->mutex);
    const struct node *node = &saving->server->node;
    struct saving_erasure *erasure = &saving->erasure;
    const struct saving_step *step = &saving->step;
    erasure->has_save_rules = options_have_save_rules(saving_options(saving));
    erasure_count(&erasure->state, saving_changes_seen(node) + count_removals(node), now_ms);
    if (erasure->trimmed_ms < erasure->trims_until_ms &&
        now_ms - erasure->trimmed_ms >= TRIM_PERIOD_MS) {
        erasure->trimmed_ms = now_ms;
        saving->step.trim_is_due = true;
        pthread_cond_broadcast(&saving->changed);
    }
    const struct node_state *state = node_state(node);
    if (saving_step_is_busy(step) || step->snapshots.is_running ||
        node_has_flag(node, NODE_IS_INCOMPLETE) || (state->is_replica && state->log == nullptr) ||
        now_ms - step->last_ended_ms < SAVING_PAUSE_FACTOR * step->last_took_ms) {
        return SAVING_JOBS;
    }
    const struct erasure_facts facts = read_facts(saving, now_ms);
    return erasure_request(&erasure->state, &facts);
}

void saving_erasure_begin(struct saving *saving) {
    const struct node *node = &saving->server->node;
    struct saving_erasure *erasure = &saving->erasure;
    mutex_lock(&saving->mutex);
    const struct erasure_facts facts = read_facts(saving, clock_boot_ms());
    const bool ends_segment = saving_has_wal(saving) &&
                              (saving->job == SAVING_SNAPSHOT || saving->job == SAVING_REWRITE) &&
                              erasure_ends_segment(&erasure->state, &facts);
    erasure->has_ended_segment = ends_segment;
    erasure->changes_at_begin = saving_changes(node) + count_removals(node);
    if (saving->job == SAVING_SNAPSHOT) {
        erasure->rdb_changes_at_begin = erasure->changes_at_begin;
        erasure->is_rdb_at_home = saves_rdb_at_home(saving);
    }
    mutex_unlock(&saving->mutex);
    if (ends_segment) {
        oplog_end_segment(saving->log);
    }
}

void saving_erasure_follow(struct saving *saving, const struct saving_action *action) {
    ASSERT_HELD(&saving->mutex);
    struct saving_erasure *erasure = &saving->erasure;
    const int64_t now_ms = clock_boot_ms();
    if (action->kind == SAVING_TAKE_SNAPSHOT && saving->new_is_for_start &&
        erasure->has_ended_segment) {
        erasure_mark_current(&erasure->state.wal, erasure->changes_at_begin);
        expect_trim(saving, now_ms);
    } else if (action->kind == SAVING_CHANGE_LOG) {
        /* A sync may drop keys without counting them as changes. */
        erasure_mark_stale(&erasure->state.wal, now_ms);
        erasure_mark_stale(&erasure->state.rdb, now_ms);
    } else if (action->kind == SAVING_PUT_LOG_AWAY) {
        /* A WAL that was left by a failure may have writes that no snapshot has. */
        erasure->old_log_ms = action->job == SAVING_LOG_OFF ? now_ms : 0;
        expect_trim(saving, now_ms);
    }
}

void saving_erasure_follow_rdb(struct saving *saving) {
    ASSERT_HELD(&saving->mutex);
    struct saving_erasure *erasure = &saving->erasure;
    erasure_mark_current(&erasure->state.rdb, erasure->rdb_changes_at_begin);
    if (erasure->is_rdb_at_home) {
        erasure->has_rdb = true;
        erasure->rdb_origin = RDB_ORIGIN_TARN;
    }
}

/* ---- files that no snapshot replaces ---- */

/* Deletes the WAL that this process has switched off, once the window has passed it. */
static void expire_old_log(struct saving *saving, int64_t now_ms) {
    struct saving_erasure *erasure = &saving->erasure;
    mutex_lock(&saving->mutex);
    const int64_t lifetime_ms = erasure_lifetime_ms(saving->undo.figures.window_s * MS_PER_SECOND);
    mutex_unlock(&saving->mutex);
    if (erasure->old_log_ms == 0 || now_ms - erasure->old_log_ms < lifetime_ms) {
        return;
    }
    erasure->old_log_ms = 0;
    const struct disk_name name = disk_name(&saving->home, SAVING_LOG_OLD);
    struct buffer report = BUFFER_EMPTY;
    if (log_folder_remove(&saving->home, name.text, &report)) {
        log_notice("Removed the directory %s, because it is older than undo-window.", name.text);
    } else {
        log_warning("Cannot remove the previous append-only log: %.*s", (int)report.length,
                    report.bytes);
    }
    buffer_free(&report);
}

struct listing {
    const struct saving *saving;
    struct buffer names;
};

/* Appends a name, unless it would break the INFO field. */
static void add_name(struct listing *listing, const char *name) {
    if (listing->names.length < KEPT_NAMES_BYTES_MAX && strpbrk(name, ",\r\n") == nullptr) {
        buffer_format(&listing->names, "%s%s", listing->names.length == 0 ? "" : ",", name);
    }
}

/* Whether NAME begins with STEM and SUFFIX. */
static bool is_derived(const char *name, const char *stem, const char *suffix) {
    const size_t length = strlen(stem);
    return strncmp(name, stem, length) == 0 && strncmp(name + length, suffix, strlen(suffix)) == 0;
}

/* Adds a file that the server has renamed instead of replacing it. */
static void add_if_renamed(void *context, const char *name) {
    struct listing *listing = context;
    const struct saving *saving = listing->saving;
    if (is_derived(name, saving->erasure.rdb_name.text, ".kept-") ||
        is_derived(name, saving->erasure.aof_name.text, ".kept-") ||
        is_derived(name, saving->start_name, ".old") || is_derived(name, "lost+found", ".")) {
        add_name(listing, name);
    }
}

/* Adds the AOF that this server has imported. A manifest stands for all files of its AOF. */
static void add_imported_aof(struct listing *listing) {
    const struct saving *saving = listing->saving;
    struct aof_memory memory;
    aof_recall(&saving->home, saving->erasure.rdb_name.text, &memory);
    if ((memory.relation != AOF_IMPORTED && memory.relation != AOF_OWN) ||
        disk_lacks(&saving->home, memory.path)) {
        return;
    }
    char *suffix = strrchr(memory.path, '.');
    if (suffix != nullptr && strcmp(suffix, AOF_MANIFEST_SUFFIX) == 0) {
        memcpy(suffix, ".*", sizeof(".*"));
    }
    add_name(listing, memory.path);
}

void saving_erasure_look(struct saving *saving) {
    struct saving_erasure *erasure = &saving->erasure;
    const struct disk *home = &saving->home;
    const int64_t now_ms = clock_boot_ms();
    expire_old_log(saving, now_ms);
    if (erasure->looked_ms != 0 && now_ms - erasure->looked_ms < LOOK_PERIOD_MS) {
        return;
    }
    erasure->looked_ms = now_ms;
    struct listing listing = {.saving = saving, .names = BUFFER_EMPTY};
    if (saving->disk.divergence_bytes > 0) {
        add_name(&listing, disk_name(home, SAVING_DIVERGENCE).text);
    }
    const struct disk_name old_log = disk_name(home, SAVING_LOG_OLD);
    if (saving->disk.old_bytes > 0 && erasure->old_log_ms == 0 && !disk_lacks(home, old_log.text)) {
        add_name(&listing, old_log.text);
    }
    const bool has_rdb = !disk_lacks(home, erasure->rdb_name.text);
    if (saving->claim->is_owner || has_rdb) {
        (void)home->list(home->context, add_if_renamed, &listing);
        add_imported_aof(&listing);
    }
    mutex_lock(&saving->mutex);
    erasure->has_rdb = has_rdb;
    if (has_rdb && erasure->rdb_origin != RDB_ORIGIN_TARN && !erasure->has_save_rules &&
        saving_has_wal(saving)) {
        add_name(&listing, erasure->rdb_name.text);
    }
    buffer_free(&erasure->kept_names);
    erasure->kept_names = listing.names;
    mutex_unlock(&saving->mutex);
}

void saving_erasure_append_info(struct saving *saving, struct buffer *info) {
    if (saving == nullptr) {
        return;
    }
    mutex_lock(&saving->mutex);
    const struct buffer *names = &saving->erasure.kept_names;
    if (names->length > 0) {
        buffer_format(info, "tarn_kept_files:%.*s\r\n", (int)names->length, names->bytes);
    }
    mutex_unlock(&saving->mutex);
}
