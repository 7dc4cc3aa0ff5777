#include "node/worker/running/waiter.h"

#include "base/io/clock.h"
#include "base/memory.h"
#include "core/commands/keyspace/carriage.h"
#include "node/worker/access/permission.h"
#include "node/worker/admission/route.h"
#include "node/worker/connection/gate.h"
#include "node/worker/running/blocking.h"
#include "node/worker/state/cluster.h"
#include "node/worker/state/deadlines.h"

#include <string.h>

static struct waiter *waiter_of(const struct blocked *blocked) {
    return LIST_ENTRY(blocked, struct waiter, blocked);
}

static void let_go(struct waiter *waiter) {
    if (atomic_fetch_sub(&waiter->holders, 1) == 1) {
        for (uint32_t i = 0; TARN_CHECKS && i < waiter->keys_count; i++) {
            ASSERT_IN_TESTS(waiter->keys[i].place.watch == NULL);
        }
        queued_command_free(&waiter->blocked.command);
        buffer_free(&waiter->waiting.note);
        buffer_free(&waiter->tracked.keys);
        reply_free(&waiter->reply);
        memory_free(waiter);
    }
}

/* ---- queues ---- */

/* Takes it out of the queues in that worker's store, which is usable. */
static void leave(const struct worker *owner, struct waiter *waiter) {
    struct store *store = worker_store(owner);
    for (uint32_t i = 0; i < waiter->keys_count; i++) {
        struct waiter_key *key = &waiter->keys[i];
        if (store_owns(store, key->slot) && key->place.watch != NULL) {
            watch_leave(&store->watches, &store->heap, &key->place);
        }
    }
    let_go(waiter);
}

/* Of the same waiter: a key that the command names twice has one place. */
static bool is_own(const struct waiter *waiter, const struct list *link) {
    const char *at = (const char *)link;
    return at >= (const char *)waiter->keys &&
           at < (const char *)(waiter->keys + waiter->keys_count);
}

/* Puts it into the queue of one key. False: no memory. */
static bool join(struct worker *worker, struct waiter *waiter, struct waiter_key *key) {
    struct store *store = keyspace_store(worker->node->keyspace, key->slot);
    store->watches.alarm = &worker->may_hold;
    struct span name = waiter->blocked.command.args[key->argument];
    if (!watch_join(&store->watches, &store->heap, waiter->database, name, &key->place)) {
        return false;
    }
    if (is_own(waiter, key->place.link.previous)) {
        watch_leave(&store->watches, &store->heap, &key->place);
    }
    return true;
}

/* A message to the owner of some of its keys. */
struct notice {
    struct post post;
    struct waiter *waiter;
};

static void leave_run(struct worker *worker, struct post *post) {
    struct notice *notice = (struct notice *)post;
    leave(worker, notice->waiter);
    memory_free(notice);
}

/* Its keys there are as good as changed. */
static void look_again_run(struct worker *worker, struct post *post) {
    struct notice *notice = (struct notice *)post;
    struct waiter *waiter = notice->waiter;
    for (uint32_t i = 0; i < waiter->keys_count; i++) {
        const struct waiter_key *key = &waiter->keys[i];
        if (store_owns(worker_store(worker), key->slot)) {
            watch_touch(&worker_store(worker)->watches, waiter->database,
                        waiter->blocked.command.args[key->argument], WATCH_READIES);
        }
    }
    let_go(waiter);
    memory_free(notice);
}

static void tell(struct worker *owner, struct waiter *waiter,
                 void (*run)(struct worker *worker, struct post *post)) {
    struct notice *notice = memory_alloc_zeroed(sizeof(*notice));
    notice->post.run = run;
    notice->waiter = waiter;
    worker_post_to_store(owner, &notice->post);
}

/* Takes it out of all queues: at once in the stores that are usable for the worker, else by a
 * post. */
static void leave_all(const struct worker *worker, struct waiter *waiter) {
    const struct node *node = worker->node;
    uint64_t owners = waiter->owners; /* The last one frees it. */
    for (uint32_t i = 0; i < node->worker_count; i++) {
        if ((owners & worker->locks.usable & UINT64_C(1) << i) != 0) {
            leave(node->workers[i], waiter);
        } else if ((owners >> i & 1) != 0) {
            tell(node->workers[i], waiter, leave_run);
        }
    }
}

/* ---- looks without a change ---- */

/* Looks come no closer together than this: each runs all commands that wait for the key. */
#define LOOK_PERIOD_MS 100

/* Notes when the command that has just run is to run again. A later run looks at one key only, so
 * an earlier time that was noted for another key stays, unless it is over. */
static void plan_look(struct waiter *waiter) {
    int64_t again_ms = waiter->waiting.wanted.again_ms;
    if (again_ms == 0) {
        return;
    }
    int64_t look_us = deadline_us_in(again_ms < LOOK_PERIOD_MS ? LOOK_PERIOD_MS : again_ms);
    int64_t before_us = atomic_load(&waiter->look_us);
    if (look_us < before_us || before_us <= clock_monotonic_us()) {
        atomic_store(&waiter->look_us, look_us);
    }
}

/* All its keys are as good as changed. */
static void look_again(const struct node *node, struct waiter *waiter) {
    for (uint32_t i = 0; i < node->worker_count; i++) {
        if ((waiter->owners >> i & 1) != 0) {
            atomic_fetch_add(&waiter->holders, 1);
            tell(node->workers[i], waiter, look_again_run);
        }
    }
}

/* ---- places that are kept ---- */

/* Lets no waiter keep its places that shares a queue in this store with the notice's waiter. */
static void forbid_keeping_run(struct worker *worker, struct post *post) {
    struct notice *notice = (struct notice *)post;
    struct waiter *waiter = notice->waiter;
    for (uint32_t i = 0; i < waiter->keys_count; i++) {
        const struct waiter_key *key = &waiter->keys[i];
        if (!store_owns(worker_store(worker), key->slot) || key->place.watch == NULL) {
            continue;
        }
        LIST_FOR_EACH(link, &key->place.watch->queue) {
            struct waiter *other = LIST_ENTRY(link, struct waiter_key, place.link)->waiter;
            atomic_store(&other->may_keep_places, false);
        }
    }
    let_go(waiter);
    memory_free(notice);
}

void waiter_give_up_places(struct waiter *waiter, bool is_late) {
    const struct node *node = waiter->home->node;
    for (uint32_t i = 0; i < node->worker_count; i++) {
        if ((waiter->owners >> i & 1) == 0) {
            continue;
        }
        if (is_late) {
            atomic_fetch_add(&waiter->holders, 1);
            tell(node->workers[i], waiter, forbid_keeping_run);
        }
        tell(node->workers[i], waiter, leave_run);
    }
    look_again(node, waiter);
    let_go(waiter);
}

/* ---- home's part ---- */

static int64_t look(struct blocked *blocked) {
    struct waiter *waiter = waiter_of(blocked);
    int64_t look_us = atomic_load(&waiter->look_us);
    if (look_us > clock_monotonic_us()) {
        return look_us;
    }
    look_again(waiter->home->node, waiter);
    return deadline_us_in(LOOK_PERIOD_MS); /* Until then the run has said when it is next. */
}

/* Sets the conditions for sending a blocked command's reply, as dispatch does for other commands.
 * At a replica with read leases, the reply always waits until the watermark covers the whole
 * received log. */
static void note_answer(struct connection *connection, const struct waiter *waiter) {
    const struct cluster *cluster = connection->home->node->cluster;
    if ((connection->flags & CONNECTION_QUORUM) != 0) {
        connection->flags |= CONNECTION_SHOWS_DATA;
    }
    if (cluster != NULL && cluster_reads_under_lease(cluster)) {
        quorum_gate_note_leased(
            connection, cluster_owning_slot(cluster, waiter->database, waiter->keys[0].slot));
        connection->flags |= CONNECTION_FOLLOWS;
    }
    if (cluster != NULL && cluster->is_primary && !waiter->has_lease) {
        connection->flags |= CONNECTION_SERVED;
    }
    if (waiter->has_written) {
        connection->flags |= CONNECTION_HAS_WRITTEN;
    }
    if (waiter->gate == 0) {
        connection->flags |= CONNECTION_FOLLOWS | (waiter->has_written ? CONNECTION_WROTE : 0);
        return;
    }
    gate_raise(connection, waiter->gate);
    if (waiter->has_written) {
        connection->last_change = waiter->gate;
    }
}

/* Writes the reply of the run that served the command, or the reply for a timeout. */
static void answer(struct connection *connection, const struct blocked *blocked) {
    struct waiter *waiter = waiter_of(blocked);
    note_answer(connection, waiter);
    if (waiter->is_served) {
        if (waiter->denial.reason != DENIED_NOTHING) {
            permission_refuse(connection, &blocked->command, waiter->denial);
        }
        reply_append(&connection->reply, &waiter->reply);
        waiter->is_answered = true;
        return;
    }
    gate_follow(connection->home); /* That nothing is there may be a change of any worker. */
    reply_null_array(&connection->reply);
}

static bool withdraw(struct blocked *blocked) {
    struct waiter *waiter = waiter_of(blocked);
    int waits = WAITER_WAITS;
    if (!atomic_compare_exchange_strong(&waiter->state, &waits, WAITER_IS_OVER)) {
        return false;
    }
    leave_all(waiter->home, waiter);
    return true;
}

/* The queues stay as they are: one of them may be served just now. */
static void abandon(struct blocked *blocked) {
    int waits = WAITER_WAITS;
    atomic_compare_exchange_strong(&waiter_of(blocked)->state, &waits, WAITER_IS_LEFT);
}

/* The connection lets go of its waiter. A waiter that keeps its places passes to the tunnel. */
static void release(struct blocked *blocked) {
    struct waiter *waiter = waiter_of(blocked);
    struct connection *connection = waiter->connection;
    if (waiter->is_answered) {
        tracking_send_postponed(waiter->home, &waiter->tracked);
    }
    waiter->connection = NULL;
    int state = atomic_exchange(&waiter->state, WAITER_IS_OVER);
    if (state == WAITER_IS_OVER && atomic_load(&waiter->keeps_places)) {
        remote_notify(connection, &(struct remote_event){.kind = REMOTE_WOKEN, .waiter = waiter});
        return;
    }
    if (state == WAITER_WAITS || state == WAITER_IS_LEFT) {
        leave_all(waiter->home, waiter);
    } /* Else it has ended, or who runs it sees that it is over. */
    let_go(waiter);
}

static const struct blocking_kind waiter_kind = {
    .answer = answer,
    .withdraw = withdraw,
    .look = look,
    .abandon = abandon,
    .release = release,
};

struct span waiter_note(const struct blocked *blocked) {
    return blocked->kind == &waiter_kind ? buffer_span(&waiter_of(blocked)->waiting.note)
                                         : span_of("", 0);
}

void waiter_give(struct waiter *waiter) {
    ASSERT_IN_TESTS(worker_may_touch(waiter->home));
    if (waiter->connection != NULL) {
        blocking_finish(waiter->connection);
    }
    let_go(waiter);
}

/* ---- the begin ---- */

/* Stores that a later run needs beside that of the ready key. */
static uint64_t others_of(const struct node *node, const struct waiter *waiter) {
    const struct queued_command *command = &waiter->blocked.command;
    const struct command *row = command->command->command;
    if (command_keys(row, command->args, command->args_count, NULL, 0) == (int)waiter->keys_count) {
        return 0;
    }
    return route_key_stores(node, command);
}

/* Initializes a waiter and its keys from what the command has asked to wait for. */
static void fill(struct waiter *waiter, struct connection *connection,
                 const struct call_waiting *waiting) {
    const struct call_wait *wanted = &waiting->wanted;
    waiter->blocked.kind = &waiter_kind;
    waiter->blocked.due_us = deadline_us_in(wanted->timeout_ms);
    waiter->connection = connection;
    waiter->home = connection->home;
    waiter->user = connection->user;
    waiter->database = connection->database;
    waiter->no_touch = (connection->flags & CONNECTION_NO_TOUCH) != 0;
    waiter->is_tls = transport_is_tls(&connection->transport);
    waiter->tracked = tracking_wait_of(connection);
    waiter->type = wanted->type;
    waiter->waiting = *waiting;
    atomic_store(&waiter->look_us, DEADLINE_NEVER);
    /* Clients of XREAD are all served at once, since they take nothing from each other. */
    atomic_store(&waiter->may_keep_places,
                 carriage_has(waiter->blocked.command.command->command) &&
                     (wanted->type != VALUE_STREAM || wanted->group_hash != 0));
    plan_look(waiter);
    waiter->keys_count = wanted->keys_count;
    list_init(&waiter->link);
    reply_init(&waiter->reply, connection->reply.protocol);
    for (uint32_t i = 0; i < waiter->keys_count; i++) {
        struct waiter_key *key = &waiter->keys[i];
        list_init(&key->place.link);
        key->place.minds_removal = wanted->minds_removal;
        key->waiter = waiter;
        key->group_hash = wanted->group_hash;
        key->argument = wanted->first_key + i;
        key->slot = slot_of_key(waiter->blocked.command.args[key->argument]);
    }
}

static struct waiter *waiter_new(const struct queued_command *command, uint32_t keys_count) {
    size_t bytes = sizeof(struct waiter) + keys_count * sizeof(struct waiter_key);
    struct waiter *waiter = memory_try_alloc(bytes);
    if (waiter == NULL) {
        return NULL;
    }
    memset(waiter, 0, bytes);
    if (!queued_command_copy(&waiter->blocked.command, command)) {
        memory_free(waiter);
        return NULL;
    }
    return waiter;
}

bool waiter_begin(struct worker *worker, struct connection *connection,
                  const struct queued_command *command, struct call_waiting *waiting) {
    const struct node *node = worker->node;
    struct waiter *waiter = waiter_new(command, waiting->wanted.keys_count);
    if (waiter == NULL) {
        return false;
    }
    fill(waiter, connection, waiting);
    waiter->others = others_of(node, waiter);
    bool is_done = true;
    for (uint32_t i = 0; i < waiter->keys_count && is_done; i++) {
        is_done = join(worker, waiter, &waiter->keys[i]);
        waiter->owners |= node_store_bit(node, waiter->keys[i].slot);
    }
    atomic_store(&waiter->holders, (unsigned)__builtin_popcountll(waiter->owners) + 1);
    if (!is_done) {
        waiter->waiting.note = BUFFER_EMPTY; /* It stays the caller's. */
        leave_all(worker, waiter);
        let_go(waiter);
        return false;
    }
    blocking_begin(connection, &waiter->blocked);
    return true;
}

/* ---- runs ---- */

bool waiter_take(struct waiter *waiter) {
    int state = WAITER_WAITS;
    while (!atomic_compare_exchange_weak(
        &waiter->state, &state, state == WAITER_WAITS ? WAITER_RUNS : WAITER_RUNS_ONCE_MORE)) {
        if (state != WAITER_WAITS && state != WAITER_RUNS) {
            return false;
        }
    }
    return state == WAITER_WAITS;
}

void waiter_go_on(struct worker *worker, struct waiter *waiter) {
    ASSERT_IN_TESTS(atomic_load(&waiter->state) != WAITER_WAITS);
    const struct node *node = worker->node;
    int state = WAITER_RUNS;
    tracking_send_postponed(worker, &waiter->tracked);
    plan_look(waiter);
    if (atomic_compare_exchange_strong(&waiter->state, &state, WAITER_WAITS)) {
        return;
    }
    if (state == WAITER_IS_OVER ||
        !atomic_compare_exchange_strong(&waiter->state, &state, WAITER_WAITS)) {
        leave_all(worker, waiter);
        return;
    }
    /* Another worker wanted to run it meanwhile, and went on to the next in its queue. */
    look_again(node, waiter);
}

bool waiter_end(struct worker *worker, struct waiter *waiter) {
    ASSERT_IN_TESTS(atomic_load(&waiter->state) != WAITER_WAITS);
    atomic_fetch_add(&waiter->holders, 1);
    const bool keeps_places = atomic_load(&waiter->may_keep_places);
    atomic_store(&waiter->keeps_places, keeps_places);
    bool has_client = atomic_exchange(&waiter->state, WAITER_IS_OVER) != WAITER_IS_OVER;
    if (keeps_places) {
        if (!has_client) {
            waiter_give_up_places(waiter, false);
        }
        return has_client;
    }
    leave_all(worker, waiter);
    if (!has_client) {
        let_go(waiter);
    }
    return has_client;
}
