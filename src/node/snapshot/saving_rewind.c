/* Runs a rewind (core/undo/rewind.h) on the saving thread, while the WAL is closed.
 *
 * The link to the primary is idle during a change of the WAL. So this thread takes the link's
 * place, and feeds the workers under the link's mutex. It never holds that mutex while it reads a
 * file or waits.
 */
#include "node/snapshot/saving_change.h"
#include "node/snapshot/saving_parts.h"

#include "base/headroom.h"
#include "base/io/clock.h"
#include "base/logger.h"
#include "base/paging.h"
#include "core/undo/rewind.h"
#include "node/worker/slots/applying.h"
#include "node/worker/state/shortage.h"
#include "node/worker/state/stop.h"

#include <inttypes.h>
#include <time.h>

/* Each check for unfreed keys stops the workers, so it is repeated only this often. */
#define FREED_POLL_NS 5000000
/* A check of the memory also stops them, and is repeated after this many replayed bytes. */
#define MEMORY_CHECK_BYTES ((size_t)1024 * 1024)
/* The available memory that the records in the workers' queue may need. */
#define AVAILABLE_BYTES_MIN ((size_t)32 * 1024 * 1024)

static struct applying *applying_borrow(const struct saving *saving) {
    saving->links.lock(saving->links.context);
    return node_state(&saving->server->node)->applying;
}

static void applying_return(const struct saving *saving) {
    saving->links.unlock(saving->links.context);
}

static void target_await(void *context, const struct slot_set *slots) {
    applying_await(applying_borrow(context), slots);
    applying_return(context);
}

static bool target_image(void *context, struct span chunk, struct buffer *report) {
    (void)report;
    applying_image(applying_borrow(context), chunk);
    applying_return(context);
    return true;
}

static bool target_slot(void *context, const struct message_slot *slot, struct buffer *report) {
    (void)report;
    applying_slot(applying_borrow(context), slot->slot, slot->position);
    applying_return(context);
    return true;
}

static bool target_frame(void *context, const struct message_frame *frame, struct buffer *report) {
    const bool is_done = applying_frame(applying_borrow(context), frame, report);
    applying_return(context);
    return is_done;
}

/* Waits until the workers' queue meets the condition. Returns false at shutdown. */
static bool await_workers(struct saving *saving, bool (*condition)(const struct applying *)) {
    for (;;) {
        struct applying *applying = applying_borrow(saving);
        applying_reap(applying);
        const bool is_met = condition(applying);
        applying_return(saving);
        mutex_lock(&saving->mutex);
        const bool is_stopping = saving->step.is_stopping;
        mutex_unlock(&saving->mutex);
        if (is_met || is_stopping) {
            return !is_stopping;
        }
        nanosleep(&(struct timespec){.tv_nsec = 1000000}, NULL);
    }
}

static bool await_room(void *context) {
    return await_workers(context, applying_has_room);
}

/* Empties the workers' queue at once. The workers must be stopped. */
static void drain_workers(void *context) {
    const struct saving *saving = context;
    applying_drain(&saving->server->node);
    applying_reap(applying_borrow(saving));
    applying_return(saving);
}

struct freed_check {
    const struct keyspace *keyspace;
    bool is_freed;
};

/* Checks whether all stores have freed their deleted keys. The workers must be stopped. */
static void check_freed(void *context) {
    struct freed_check *check = context;
    check->is_freed = true;
    for (uint32_t i = 0; i < check->keyspace->store_count; i++) {
        check->is_freed &= list_is_empty(&check->keyspace->stores[i]->graveyard);
    }
}

/* Waits until the workers have freed the keys of the emptied slots, or until shutdown. Workers free
 * keys in small steps, which the replay would outrun. */
static void await_freed(void *context) {
    struct saving *saving = context;
    struct freed_check check = {.keyspace = saving->server->node.keyspace};
    applying_flush(applying_borrow(saving));
    applying_return(saving);
    while (!check.is_freed && await_workers(saving, applying_is_idle)) {
        nanosleep(&(struct timespec){.tv_nsec = FREED_POLL_NS}, NULL);
        stop_visit(&saving->server->node, check_freed, &check);
    }
}

struct memory_check {
    struct node *node;
    bool is_within_limit;
};

/* Compares the memory in use with the limit of a sync. The workers must be stopped. */
static void check_memory(void *context) {
    struct memory_check *check = context;
    node_refresh_memory(check->node);
    check->is_within_limit = node_counted_memory(check->node) <=
                             applying_memory_limit(node_state(check->node)->applying);
}

/* For rewind_plan.has_memory. The files may be this site's only copy of the data, so a replay of
 * all slots may exceed maxmemory, as it would at startup, until the available memory runs out. */
static bool has_memory(void *context, bool is_partial) {
    const struct saving *saving = context;
    if (!is_partial && headroom_fits(AVAILABLE_BYTES_MIN)) {
        return true;
    }
    struct memory_check check = {.node = &saving->server->node};
    stop_visit(check.node, check_memory, &check);
    return check.is_within_limit;
}

/* Returns a plan that rewinds this node's stores from its data directory. */
static struct rewind_plan plan_of(struct saving *saving, struct saving_change *change) {
    return (struct rewind_plan){
        .files = {.home = &saving->home,
                  .snapshot = saving->start_name,
                  .log = saving->log_folder,
                  .log_end = OPLOG_READ_ALL,
                  .started_ms = saving->undo.began_ms},
        .primary = change->plan,
        .target = {.context = saving,
                   .await = target_await,
                   .image = target_image,
                   .slot = target_slot,
                   .frame = target_frame},
        .pace = {.goes_on = await_room, .context = saving},
        .await_freed = await_freed,
        .has_memory = has_memory,
        .memory_check_bytes = MEMORY_CHECK_BYTES,
        .report = &change->report,
    };
}

/* Logs the reason in the change's report. */
static void explain_fallback(const struct saving_change *change) {
    log_warning("Cannot rewind from local files, so the affected slots will be copied from the "
                "primary: %.*s",
                (int)change->report.length, change->report.bytes);
}

bool saving_rewind_prepare(struct saving *saving, struct saving_change *change) {
    bool has_base = false;
    if (saving->log_kind != SAVING_LOG_KEPT) {
        buffer_append_string(&change->report, "appendonly is off");
    } else if (change->plan->mode != PLAN_CUT) {
        buffer_append_string(&change->report, "the primary does not have the WAL from the point "
                                              "where this node diverged");
    } else {
        char name[DISK_NAME_BYTES_MAX];
        saving_temporary_name(saving->server, SAVING_TEMPORARY_SNAPSHOT, name);
        struct rewind_plan plan = plan_of(saving, change);
        plan.temporary_name = name;
        has_base = rewind_restore_base(&plan);
    }
    if (!has_base && change->is_remote && (change->effects > 0 || change->is_unlisted)) {
        explain_fallback(change);
    }
    buffer_clear(&change->report);
    return has_base;
}

void saving_rewind(struct saving *saving, struct saving_change *change) {
    ASSERT(saving->log == NULL);
    struct node *node = &saving->server->node;
    const struct rewind_plan plan = plan_of(saving, change);
    const int64_t began_ms = clock_boot_ms();
    log_notice("Rewinding %u slots to WAL offset %" PRIu64 " from local files.",
               slot_set_count(&change->touched), change->plan->position);
    node_set_flag(node, NODE_IS_INCOMPLETE, true);
    /* A chunk or record batch can be as large as a value, and is copied on its way to a worker. */
    struct paging paging = PAGING_OF_BUFFERS;
    paging_begin(&paging);
    const bool is_done = rewind_replay(&plan, &change->touched);
    paging_end(&paging);
    if (!await_workers(saving, applying_is_idle)) {
        stop_visit(node, drain_workers, saving);
    }
    if (is_done) {
        log_notice("Rewound %u slots in %" PRId64 " ms.", slot_set_count(&change->touched),
                   clock_boot_ms() - began_ms);
        slot_set_clear(&change->touched);
    } else {
        explain_fallback(change);
        change->needs_base = true; /* Startup could not read these files either. */
    }
    buffer_clear(&change->report);
}
