#include "node/server/cold_setup.h"

#include "base/io/disk_guard.h"
#include "base/logger.h"
#include "base/units.h"
#include "core/store/cold/cold.h"
#include "core/store/cold/cold_drill.h"
#include "node/config/data_folder.h"
#include "node/server/cold_budget.h"
#include "node/server/server.h"
#include "node/snapshot/erasure.h"
#include "node/worker/cold/cold_status.h"
#include "node/worker/cold/cold_threads.h"
#include "node/worker/cold/compressing.h"
#include "node/worker/cold/spilling.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

/* A trouble counts as over after this time, so a node at its limit does not flood the log. */
#define CALM_US ((int64_t)SECONDS_PER_MINUTE * US_PER_SECOND)
#define NO_MAXMEMORY "cold-size-max has no effect without maxmemory: all values stay in memory."

/* ---- checks ---- */

/* Checks a cold-size-max that is not 0 against the other options. False: `error` says why not. */
static bool check_size(const struct options *options, uint32_t workers, struct buffer *error) {
    if (!options->server.appendonly) {
        buffer_append_string(error, "cold-size-max needs appendonly yes, because tiered storage is "
                                    "rebuilt from the snapshot and the append-only log at startup");
        return false;
    }
    const int64_t bytes_min = workers * COLD_SETUP_WORKER_BYTES_MIN;
    if (options->store.cold_size_max < bytes_min) {
        buffer_format(error,
                      "cold-size-max must be 0, or at least %" PRId64 "mb with this number "
                      "of workers",
                      bytes_min >> 20);
        return false;
    }
    return true;
}

/* Returns true if there is no reason against cold-dir. Otherwise appends the reason to `error`. */
static bool accept_folder(const struct options *options, const char *reason, struct buffer *error) {
    if (reason != NULL) {
        buffer_format(error, "Cannot use cold-dir '%s': %s", options->server.cold_dir, reason);
    }
    return reason == NULL;
}

/* Writes the path of the current folder. */
static void find_home(char home[PATH_MAX]) {
    if (getcwd(home, PATH_MAX) == NULL) {
        memcpy(home, ".", sizeof("."));
    }
}

void cold_setup_check(const struct options *options, const char *prefix, struct buffer *notes,
                      struct buffer *error) {
    if (options->store.cold_size_max == 0) {
        return;
    }
    char home[PATH_MAX];
    char path[PATH_MAX];
    find_home(home);
    if (!check_size(options, server_worker_count(&options->server), error) ||
        !accept_folder(options, cold_folder_find(home, prefix, &options->server, path), error)) {
        buffer_append_byte(error, '\n');
    }
    if (options->store.maxmemory_setting == 0) {
        buffer_append_string(notes, NO_MAXMEMORY "\n");
    }
}

/* Checks the options of a node that has a cold space. False: `error` says why not. */
static bool check_in_use(const struct server *server, struct buffer *error) {
    const struct cold_setup *setup = server->cold_setup;
    const struct options *options = server->options;
    if (!options->server.appendonly && cold_status_live_bytes(&server->node) != 0) {
        buffer_append_string(error, "tiered storage needs appendonly yes. Set cold-size-max 0 "
                                    "first, and wait until tarn_cold_bytes in INFO is 0");
        return false;
    }
    if (options->store.cold_size_max == 0 || strcmp(options->server.cold_dir, setup->option) == 0) {
        return true;
    }
    buffer_format(error, "cold-dir '%s' is in use. Changing the directory needs a restart",
                  setup->option);
    return false;
}

/* ---- the options ---- */

/* Whether this is a test build, and the environment variable is "yes". */
static bool is_requested(const char *variable) {
    const char *wanted = TARN_CHECKS ? getenv(variable) : NULL;
    return wanted != NULL && strcmp(wanted, "yes") == 0;
}

/* Whether the node runs the drill of tests. The variable reaches all servers that a test suite
 * starts, also through tools, and changes no config file. */
static bool drills(const struct node *node) {
    return node->store_options->cold_spills_all || is_requested(COLD_DRILL_VARIABLE);
}

/* maxmemory suspends the drill, so that tests of eviction and OOM keep their subject. The drill of
 * compression continues if value-compression is on. */
static bool drill_is_suspended(const struct node *node) {
    const struct store_options *options = node->store_options;
    return options->maxmemory_setting != 0 &&
           !(options->value_compression && is_requested(COLD_DRILL_COMPRESSION_VARIABLE));
}

/* Makes the node's space. False: `error` says why not. */
static bool open_space(struct server *server, struct buffer *error) {
    struct node *node = &server->node;
    struct cold_setup *setup = server->cold_setup;
    const struct server_options *options = &server->options->server;
    struct disk disk;
    const char *reason = cold_folder_find(setup->home, server->file_prefix, options, setup->path);
    reason = reason != NULL ? reason : cold_folder_open(&setup->claim, setup->path, &disk);
    if (!accept_folder(server->options, reason, error)) {
        return false;
    }
    snprintf(setup->option, sizeof(setup->option), "%s", options->cold_dir);
    struct cold_space *space = cold_threads_start(&(struct cold_space_plan){
        .disk = &disk,
        .secret = node->keyspace->secret,
        .buffer_bytes = drills(node) ? COLD_BLOCK_BYTES : COLD_BUFFER_BYTES,
        .value_bytes_min = drills(node) ? 1 : COLD_VALUE_BYTES_MIN,
    });
    if (space == NULL) {
        buffer_format(error, "Cannot start a thread for tiered storage: %s", strerror(errno));
        disk_close(&setup->claim);
        return false;
    }
    for (uint32_t i = 0; i < node->worker_count; i++) {
        cold_attach(node->keyspace->stores[i], space);
        if (drills(node)) {
            cold_drill_begin(node->keyspace->stores[i]);
            if (is_requested(COLD_DRILL_COMPRESSION_VARIABLE)) {
                cold_drill_compress(node->keyspace->stores[i]);
            }
        }
    }
    atomic_store(&node_state_writable(node)->cold, space);
    server_reserve_descriptors(server);
    cold_setup_watch(server);
    return true;
}

bool cold_setup_validate(const struct server *server, struct buffer *error) {
    const struct node *node = &server->node;
    return (node->store_options->cold_size_max == 0 ||
            check_size(server->options, node->worker_count, error)) &&
           (node_cold(node) == NULL || drills(node) || check_in_use(server, error));
}

bool cold_setup_apply(struct server *server, struct buffer *error) {
    struct node *node = &server->node;
    ASSERT(node_is_stopped(node));
    int64_t size_max = node->store_options->cold_size_max;
    if (!cold_setup_validate(server, error)) {
        return false;
    }
    if (drills(node) && !TARN_CHECKS) {
        buffer_append_string(error, "cold-spills-all needs a build with --enable-checks");
        return false;
    }
    if (drills(node) && size_max == 0 && !drill_is_suspended(node)) {
        size_max = COLD_DRILL_SIZE_MAX;
    }
    if (size_max != 0 && node_cold(node) == NULL && !open_space(server, error)) {
        return false;
    }
    if (node_cold(node) != NULL) {
        atomic_store(&node_cold(node)->size_max, (uint64_t)size_max);
    }
    compressing_configure(node);
    if (node->store_options->value_compression) {
        atomic_store(&server->cold_setup->compression.was_enabled, true);
    }
    return true;
}

bool cold_setup_begin(struct server *server, struct buffer *error) {
    struct cold_setup *setup = server->cold_setup;
    find_home(setup->home);
    saving_file_name(server->options->server.dbfilename, setup->snapshot_name);
    if (cold_folder_find(setup->home, server->file_prefix, &server->options->server, setup->path) ==
            NULL &&
        cold_folder_clean(setup->path) && server->options->store.cold_size_max == 0 &&
        !drills(&server->node)) {
        /* Logged before loading, because the process may run out of memory there. */
        log_warning("The previous run used tiered storage, but cold-size-max is now 0. All values "
                    "will be loaded into memory, where maxmemory-policy applies to them.");
    }
    return cold_setup_apply(server, error);
}

void cold_setup_end(struct server *server) {
    struct cold_space *space = node_cold(&server->node);
    if (space != NULL) {
        cold_threads_end(space);
        cold_space_leave(space);
        disk_close(&server->cold_setup->claim);
    }
}

/* ---- over time ---- */

void cold_setup_watch(struct server *server) {
    const struct node *node = &server->node;
    const struct cold_setup *setup = server->cold_setup;
    struct cold_budget_paths paths = {
        .cold = setup->path, .home = setup->home, .snapshot_name = setup->snapshot_name};
    memcpy(paths.prefix, server->file_prefix, sizeof(paths.prefix));
    struct cold_budget budget;
    /* Open files survive the deletion of cold-dir, but new ones need the directory. */
    if (node_cold(node) != NULL && disk_restore(&setup->claim, setup->path, true) == 0) {
        (void)disk_restore(node_cold(node)->plan.disk, setup->path, false);
    }
    if (node_cold(node) == NULL || !cold_budget_measure(&paths, &budget)) {
        return;
    }
    const bool takes_all = atomic_load(&server->saving) == NULL || node_shows_as_replica(node);
    atomic_store(&node_cold(node)->disk_room,
                 takes_all
                     ? cold_budget_room_max(&budget)
                     : cold_budget_room(&budget, node_heap_bytes(node) + node_hidden_bytes(node)));
}

/* Logs once each way in which the options do not suit values on disk. */
static void advise(struct server *server, const struct cold_space *space) {
    struct cold_setup *setup = server->cold_setup;
    const struct options *options = server->options;
    if (options->store.maxmemory == 0 && !setup->has_told_no_maxmemory) {
        log_warning(NO_MAXMEMORY);
    }
    setup->has_told_no_maxmemory = options->store.maxmemory == 0;
    if (options->server.save.count > 0 && !setup->has_told_save) {
        setup->has_told_save = true;
        log_notice(
            "%s",
            options->server.save_is_suspended
                ? "The default save rules do not apply with cold-size-max. The "
                  "append-only log has every write. BGSAVE still writes an RDB file."
                : "Each save reads all values in tiered storage and writes them twice (snapshot "
                  "and RDB file). The append-only log has every write, so set save \"\" "
                  "unless your backups need the RDB file.");
    }
    const uint64_t size_max = cold_figure(&space->size_max);
    if (cold_space_limit(space) < size_max && setup->told_size_max != size_max) {
        setup->told_size_max = size_max;
        log_notice("Free disk space currently limits tiered storage to %" PRIu64
                   " MiB, which is less than cold-size-max.",
                   cold_space_limit(space) >> 20);
    }
}

/* Logs when memory is full and no value can go to disk, and when that is over. The writer's thread
 * logs failed writes itself. */
static void tell_status(struct server *server, int64_t now_us) {
    const struct node *node = &server->node;
    struct cold_setup *setup = server->cold_setup;
    const enum cold_status status = cold_status_of(node);
    if (cold_status_advice(status) != NULL && status != COLD_STATUS_WRITE_ERROR &&
        node_is_over_memory_by(node, -node->store_options->maxmemory / SPILLING_MARGIN_PART)) {
        if ((setup->told_statuses & 1U << status) == 0) {
            log_warning("No more values can go to disk, so maxmemory-policy applies. %s",
                        cold_status_advice(status));
        }
        setup->told_statuses |= 1U << status;
        setup->troubled_us = now_us;
    } else if (status == COLD_STATUS_OK && setup->told_statuses != 0 &&
               now_us - setup->troubled_us > CALM_US) {
        setup->told_statuses = 0;
        log_notice("Tiered storage is accepting values again.");
    }
}

void cold_setup_cron(struct server *server, int64_t now_us) {
    struct cold_space *space = node_cold(&server->node);
    if (space != NULL) {
        const struct erasure_facts facts = {.window_ms = server->options->server.undo_window_s *
                                                         MS_PER_SECOND,
                                            .data_bytes = cold_figure(&space->figures.live_bytes)};
        atomic_store(&space->dead_ms_max, erasure_rewrite_delay_ms(&facts));
    }
    if (server->options->store.cold_size_max != 0) {
        advise(server, node_cold(&server->node));
        tell_status(server, now_us);
    }
}
