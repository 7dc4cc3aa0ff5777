#include "node/server/memory_limit.h"

#include "base/headroom.h"
#include "base/io/control_group.h"
#include "base/logger.h"
#include "base/memory.h"
#include "base/paging.h"
#include "base/protocol/info_fields.h"
#include "core/store/eviction.h"
#include "node/server/server.h"
#include "node/worker/state/worker.h"
#include "node/worker/tick/worker_setup.h"

#include <inttypes.h>
#include <unistd.h>

/* The log warns at each multiple of WARNING_STEP_PERCENT from NEAR_PERCENT on. It begins at
 * EARLY_PERCENT if maxmemory will not end the growth. */
#define EARLY_PERCENT 75
#define NEAR_PERCENT 90
#define WARNING_STEP_PERCENT ((uint64_t)5)

/* An estimate of the memory that an empty server uses. It needs no running server, so that
 * --check-config, startup and a reload agree. memory_limit_test compares it with a measurement. */
static constexpr uint64_t OVERHEAD_BYTES = 1536 * 1024;
static constexpr uint64_t OVERHEAD_BYTES_PER_WORKER = 256 * 1024;
static constexpr uint64_t OVERHEAD_BYTES_PER_DATABASE = 16; /* in each worker */
static constexpr uint64_t OVERHEAD_BYTES_OF_CLUSTER = 5632 * 1024;
/* A smaller maxmemory probably lacks its unit or percent sign. */
static constexpr uint64_t PLAUSIBLE_BYTES_MIN = 100'000;
/* The tests of Redis derive limits from used_memory, which varies a little between commands. */
static constexpr uint64_t USE_TOLERANCE_BYTES = 128 * 1024;

static uint64_t in_mib(uint64_t bytes) {
    return bytes >> 20;
}

static uint64_t machine_bytes(void) {
    return (uint64_t)sysconf(_SC_PHYS_PAGES) * (uint64_t)sysconf(_SC_PAGESIZE);
}

/* Renews the figures. Returns true if the available memory has changed. A failed read keeps the old
 * figures: a lack of descriptors must not raise maxmemory to a part of the machine. */
static bool measure(struct memory_limit *limit) {
    const uint64_t machine = machine_bytes();
    struct group_memory group;
    if (!control_group_memory(limit->server->options->server.control_group_root, &group) &&
        atomic_load(&limit->available_bytes) != 0) {
        return false;
    }
    if (group.limit_bytes > machine) {
        group = (struct group_memory){0};
    }
    atomic_store(&limit->used_bytes, group.used_bytes);
    if (atomic_exchange(&limit->limit_bytes, group.limit_bytes) != group.limit_bytes) {
        if (group.limit_bytes == 0) {
            log_notice("The cgroup memory limit has been removed.");
        } else {
            log_notice("The cgroup memory limit is %" PRIu64 " MiB.", in_mib(group.limit_bytes));
        }
    }
    const uint64_t available = group.limit_bytes != 0 ? group.limit_bytes : machine;
    return atomic_exchange(&limit->available_bytes, available) != available;
}

/* Warns when maxmemory ceases to keep the server below the limit. */
static void advise_on_maxmemory(struct memory_limit *limit, uint64_t maxmemory) {
    const uint64_t limit_bytes = atomic_load(&limit->limit_bytes);
    const bool is_unguarded =
        limit_bytes != 0 && (maxmemory == 0 || maxmemory > limit_bytes * NEAR_PERCENT / 100);
    if (!atomic_exchange(&limit->is_unguarded, is_unguarded) && is_unguarded) {
        log_warning("The cgroup memory limit is %" PRIu64
                    " MiB, and maxmemory %s. The kernel kills a server that reaches the limit. Set "
                    "'maxmemory 75%%'.",
                    in_mib(limit_bytes),
                    maxmemory == 0 ? "is not set" : "is too high to leave memory for buffers");
    }
}

/* The percentage that the option maxmemory names, or 0 if it names bytes. */
static uint64_t percent_of(const struct store_options *options) {
    return options->maxmemory_setting < 0 ? (uint64_t)-options->maxmemory_setting : 0;
}

/* Returns maxmemory in bytes, if this much memory is available. */
static uint64_t bytes_of(const struct store_options *options, uint64_t available) {
    const uint64_t percent = percent_of(options);
    return percent == 0 ? (uint64_t)options->maxmemory_setting : available * percent / 100;
}

static uint64_t overhead_of(const struct options *options) {
    const uint64_t per_worker = OVERHEAD_BYTES_PER_WORKER +
                                (uint64_t)options->server.databases * OVERHEAD_BYTES_PER_DATABASE;
    return OVERHEAD_BYTES + server_worker_count(&options->server) * per_worker +
           (options->cluster.enabled ? OVERHEAD_BYTES_OF_CLUSTER : 0);
}

bool memory_limit_check(const struct options *options, struct buffer *error) {
    const struct store_options *store = &options->store;
    uint64_t available = machine_bytes();
    struct group_memory group;
    if (percent_of(store) != 0 &&
        control_group_memory(options->server.control_group_root, &group) &&
        group.limit_bytes != 0 && group.limit_bytes < available) {
        available = group.limit_bytes;
    }
    const uint64_t bytes = bytes_of(store, available);
    const uint32_t workers = server_worker_count(&options->server);
    const uint64_t overhead = overhead_of(options);
    if (store->maxmemory_setting == 0 || bytes >= overhead) {
        return true;
    }
    buffer_format(error,
                  "maxmemory is only %" PRIu64 " bytes, but the server itself needs %" PRIu64
                  " KiB with %" PRIu32 " worker%s, so no key would fit. Raise the limit, and check "
                  "its unit: write 100mb or 75%%, for example",
                  bytes, overhead >> 10, workers, workers == 1 ? "" : "s");
    return false;
}

/* Whether the node has keys that maxmemory-policy may evict, and would exceed this limit even
 * without any keys. The estimate of the overhead alone can be too high for that. Under a stop. */
static bool would_evict_all(const struct node *node, uint64_t bytes) {
    bool has_keys = false;
    for (uint32_t i = 0; i < node->keyspace->store_count; i++) {
        has_keys |= eviction_is_possible(node->keyspace->stores[i]);
    }
    return has_keys &&
           bytes + node_heap_bytes(node) + USE_TOLERANCE_BYTES < node_counted_memory(node);
}

bool memory_limit_check_eviction(const struct memory_limit *limit, struct buffer *error) {
    const struct server *server = limit->server;
    const struct store_options *store = &server->options->store;
    const int64_t setting = store->maxmemory_setting;
    if (store->maxmemory_policy == MAXMEMORY_NO_EVICTION || setting == 0 || setting == 1) {
        return true;
    }
    const uint64_t bytes = bytes_of(store, atomic_load(&limit->available_bytes));
    const uint64_t overhead = overhead_of(server->options);
    if (bytes >= PLAUSIBLE_BYTES_MIN &&
        (bytes >= overhead || !would_evict_all(&server->node, bytes))) {
        return true;
    }
    buffer_format(error,
                  "maxmemory is only %" PRIu64 " bytes, but the server itself needs %" PRIu64
                  " KiB, so maxmemory-policy would evict every key that it can. Raise the limit, "
                  "and check its unit: write 100mb or 75%%, for example",
                  bytes, overhead >> 10);
    return false;
}

/* Sets the limits of base/headroom.h. The kernel kills no process that can still swap. */
static void set_headroom(const struct memory_limit *limit) {
    const char *root = limit->server->options->server.control_group_root;
    headroom_set_limits(&(struct headroom_limits){
        .resident_bytes = atomic_load(&limit->available_bytes) + control_group_free_swap(root),
        .address_bytes = memory_address_limit(),
    });
}

void memory_limit_apply(struct memory_limit *limit) {
    ASSERT(node_is_stopped(&limit->server->node));
    struct store_options *options = &limit->server->options->store;
    const uint64_t percent = percent_of(options);
    const uint64_t available = atomic_load(&limit->available_bytes);
    options->maxmemory = (int64_t)bytes_of(options, available);
    paging_set_maxmemory((uint64_t)options->maxmemory);
    if (percent != 0) {
        log_notice("maxmemory is %" PRIu64 " MiB: %" PRIu64 "%% of %" PRIu64 " MiB.",
                   in_mib((uint64_t)options->maxmemory), percent, in_mib(available));
    }
    advise_on_maxmemory(limit, (uint64_t)options->maxmemory);
    set_headroom(limit);
}

/* Lets maxmemory follow a changed limit. Under a stop. */
static void follow_limit(void *context) {
    struct memory_limit *limit = context;
    struct node *node = &limit->server->node;
    atomic_store(&limit->is_visit_posted, false);
    memory_limit_apply(limit);
    worker_configure_all(node);
}

void memory_limit_init(struct memory_limit *limit, struct server *server) {
    *limit = (struct memory_limit){
        .server = server,
        .visit = {.run = follow_limit, .context = limit},
    };
    measure(limit);
    memory_limit_apply(limit);
}

/* Warns once at each level. A level warns again only after the use was two steps below it. */
static void warn_of_use(struct memory_limit *limit) {
    const uint64_t limit_bytes = atomic_load(&limit->limit_bytes);
    const uint64_t used_bytes = atomic_load(&limit->used_bytes);
    const uint64_t percent = limit_bytes == 0 ? 0 : used_bytes * 100 / limit_bytes;
    const uint64_t level = percent - percent % WARNING_STEP_PERCENT;
    const bool is_unguarded = atomic_load(&limit->is_unguarded);
    if (level + 2 * WARNING_STEP_PERCENT <= limit->warned_percent) {
        limit->warned_percent = level;
    }
    if (level > limit->warned_percent && level >= (is_unguarded ? EARLY_PERCENT : NEAR_PERCENT)) {
        limit->warned_percent = level;
        log_warning(
            "The cgroup uses %" PRIu64 "%% of its memory limit: %" PRIu64 " of %" PRIu64
            " MiB. The kernel kills a server that reaches the limit. Raise the limit, or %s.",
            percent, in_mib(used_bytes), in_mib(limit_bytes),
            is_unguarded ? "set 'maxmemory 75%'" : "lower maxmemory");
    }
}

void memory_limit_watch(struct memory_limit *limit) {
    if (measure(limit) && !atomic_exchange(&limit->is_visit_posted, true)) {
        stop_post(&limit->server->node, &limit->visit);
    }
    set_headroom(limit);
    warn_of_use(limit);
}

void memory_limit_append_info(const struct memory_limit *limit, struct buffer *info) {
    const uint64_t limit_bytes = atomic_load(&limit->limit_bytes);
    info_unsigned(info, "tarn_maxmemory_percent", percent_of(&limit->server->options->store));
    info_unsigned(info, "tarn_memory_limit", limit_bytes);
    info_size(info, "tarn_memory_limit_human", limit_bytes);
    info_unsigned(info, "tarn_memory_limit_used", atomic_load(&limit->used_bytes));
}
