#include "node/worker/slots/removal.h"

#include "core/store/access.h"
#include "core/store/adaptive/rebase.h"
#include "core/store/expiry.h"
#include "core/store/value.h"
#include "node/worker/connection/connection_control.h"
#include "node/worker/state/shortage.h"
#include "node/worker/store/locks.h"
#include "node/worker/tick/tick.h"
#include "node/worker/tick/worker_setup.h"
#include "tests/unit/core/store/store_fixture.h"
#include "tests/unit/node/worker/workers.h"

#define KEY_BYTES_MAX 512
/* Ticks that are far more than enough. */
#define TICKS_MAX 100000
#define OOM "-OOM command not allowed when used memory > 'maxmemory'.\r\n"

/* Puts a key into the store that owns it, without a command. */
static void put(struct workers *workers, const char *format, unsigned i, int64_t expiry_ms) {
    char text[KEY_BYTES_MAX];
    struct span key = span_of(text, (size_t)snprintf(text, sizeof(text), format, i));
    uint16_t slot = slot_of_key(key);
    struct store *store = keyspace_store(workers->node.keyspace, slot);
    struct string_put put = {.bytes = span_of_string("value"), .expiry_ms = expiry_ms};
    value_string_put(store, 0, slot, store_hash(store, key), key, NULL, &put);
}

static uint64_t keys_of(struct workers *workers) {
    return keyspace_keys(workers->node.keyspace, 0);
}

/* Counts events, and checks that the key is whole. */
struct events {
    unsigned expired;
    unsigned evicted;
    size_t longest;
};

static void event_seen(void *context, const struct call *call, enum event event, struct span key) {
    struct events *events = context;
    ck_assert_uint_eq(call->database, 0);
    ck_assert_int_eq(key.bytes[0], 'k');
    events->expired += event == EVENT_EXPIRED_ID;
    events->evicted += event == EVENT_EVICTED_ID;
    events->longest = key.length > events->longest ? key.length : events->longest;
}

static void watch_events(struct worker *worker, struct events *events) {
    *events = (struct events){0};
    worker->executor.environment.observer = (struct call_observer){
        .context = events,
        .event = event_seen,
        .event_classes = EVENT_EXPIRED | EVENT_EVICTED,
    };
}

/* ---- expiry ---- */

START_TEST(expired_keys_go_by_ticks_of_bounded_work_and_tell_of_it) {
    struct workers *workers = workers_new(1);
    struct worker *worker = workers_at(workers, 0);
    struct events events;
    watch_events(worker, &events);
    for (unsigned i = 0; i < 5000; i++) {
        put(workers, "k%u", i, 1);
    }
    put(workers, "k%0400u", 1, 1);
    put(workers, "kept%u", 1, ENTRY_NO_EXPIRY);
    put(workers, "later%u", 1, INT64_MAX);
    workers_tick(workers, 0);
    for (int i = 0; i < TICKS_MAX && keys_of(workers) > 2; i++) {
        worker_tick(worker); /* The timer ends its wait. */
    }
    ck_assert_uint_eq(keys_of(workers), 2);
    ck_assert_uint_eq(events.expired, 5001);
    ck_assert_uint_eq(events.longest, 401);
    ck_assert_uint_eq(worker_store(worker)->statistics.expired_keys, 5001);
    /* Each removal may merge buckets. */
    ck_assert_uint_le(worker->tick.work_max.buckets,
                      (uint64_t)(TICK_EXPIRE_BUCKETS_MAX + EXPIRY_OVERSHOOT_UNITS) *
                          (1 + TABLE_STEPS_MAX));
    workers_free(workers);
}
END_TEST

START_TEST(a_step_of_expiry_does_what_a_tick_may_do_and_no_more) {
    struct workers *workers = workers_new(1);
    struct worker *worker = workers_at(workers, 0);
    for (unsigned i = 0; i < 5000; i++) {
        put(workers, "k%u", i, 1);
    }
    while (keys_of(workers) > 0) {
        uint64_t before = worker->work.buckets;
        worker->now_ms += 1000; /* Whatever is earned with time is earned. */
        removal_expire_step(worker);
        uint64_t units = worker->work.buckets - before;
        ck_assert_uint_le(units, TICK_EXPIRE_BUCKETS_MAX + EXPIRY_OVERSHOOT_UNITS);
        ck_assert(units >= TICK_EXPIRE_BUCKETS_MAX || keys_of(workers) == 0);
    }
    workers_free(workers);
}
END_TEST

START_TEST(nothing_expires_while_active_expiry_is_off_or_clients_are_paused) {
    struct workers *workers = workers_new(1);
    struct worker *worker = workers_at(workers, 0);
    put(workers, "k%u", 1, 1);
    atomic_store(&node_state_writable(&workers->node)->active_expire_is_off, true);
    workers_tick(workers, 0);
    ck_assert_uint_eq(keys_of(workers), 1);
    atomic_store(&node_state_writable(&workers->node)->active_expire_is_off, false);
    atomic_store(&node_state_writable(&workers->node)->pause_until_ms, INT64_MAX);
    worker->is_paused = true;
    workers_tick(workers, 0);
    ck_assert_uint_eq(keys_of(workers), 1);
    worker_end_pause(worker);
    workers_tick(workers, 0);
    ck_assert_uint_eq(keys_of(workers), 0);
    workers_free(workers);
}
END_TEST

/* ---- burial ---- */

START_TEST(a_tick_buries_a_bounded_number_of_elements_and_counts_them) {
    struct workers *workers = workers_new(1);
    struct worker *worker = workers_at(workers, 0);
    const unsigned keys = 5 * TICK_BURIED_ELEMENTS_MAX + 7;
    for (unsigned i = 0; i < keys; i++) {
        put(workers, "k%u", i, ENTRY_NO_EXPIRY);
    }
    store_flush(worker_store(worker), 0);
    unsigned ticks = 0;
    while (!list_is_empty(&worker_store(worker)->graveyard)) {
        uint64_t before = worker_store(worker)->buried_elements;
        workers_tick(workers, 0);
        ck_assert_uint_le(worker_store(worker)->buried_elements - before, TICK_BURIED_ELEMENTS_MAX);
        ticks++;
    }
    ck_assert_uint_eq(ticks, 6);
    ck_assert_uint_eq(worker_store(worker)->buried_elements, keys);
    ck_assert_uint_eq(worker->tick.work_max.buried, TICK_BURIED_ELEMENTS_MAX);
    /* What is counted is what went, not what might have. */
    worker->tick.work_max.buried = 0;
    put(workers, "k%u", 1, ENTRY_NO_EXPIRY);
    store_flush(worker_store(worker), 0);
    workers_tick(workers, 0);
    ck_assert_uint_eq(worker->tick.work_max.buried, 1);
    workers_free(workers);
}
END_TEST

/* ---- eviction ---- */

static struct workers *workers_full(uint32_t count, enum maxmemory_policy policy, unsigned keys) {
    struct workers *workers = workers_new(count);
    workers->store_options.maxmemory_policy = policy;
    for (unsigned i = 0; i < keys; i++) {
        put(workers, "k%u", i, ENTRY_NO_EXPIRY);
    }
    return workers;
}

START_TEST(without_a_limit_there_is_always_room) {
    struct workers *workers = workers_full(1, MAXMEMORY_ALLKEYS_LRU, 100);
    ck_assert_int_eq(worker_make_room(workers_at(workers, 0)), REMOVAL_ROOM);
    workers_tick(workers, 0);
    ck_assert_uint_eq(keys_of(workers), 100);
    workers_free(workers);
}
END_TEST

START_TEST(keys_are_evicted_until_memory_is_below_the_limit_and_no_more) {
    struct workers *workers = workers_full(1, MAXMEMORY_ALLKEYS_LRU, 1000);
    struct worker *worker = workers_at(workers, 0);
    struct events events;
    watch_events(worker, &events);
    size_t used = worker_store(worker)->heap.used_bytes;
    workers->store_options.maxmemory = (int64_t)used - 1000;
    ck_assert_int_eq(worker_make_room(worker), REMOVAL_ROOM);
    ck_assert_uint_le(node_counted_memory(&workers->node), used - 1000);
    ck_assert_uint_ge(node_counted_memory(&workers->node), used - 1500);
    ck_assert_uint_gt(events.evicted, 0);
    ck_assert_uint_eq(keys_of(workers), 1000 - events.evicted);
    ck_assert_uint_eq(worker_store(worker)->statistics.evicted_keys, events.evicted);
    workers_free(workers);
}
END_TEST

static struct workers *workers_short(int64_t tenacity) {
    struct workers *workers = workers_full(1, MAXMEMORY_ALLKEYS_RANDOM, 5000);
    workers->store_options.maxmemory_eviction_tenacity = tenacity;
    workers->store_options.maxmemory = 1;
    atomic_store(&workers->node.counters.memory_counted_bytes, 1000);
    return workers;
}

START_TEST(one_command_evicts_as_many_keys_as_the_tenacity_allows_and_ticks_go_on) {
    static const struct {
        int64_t tenacity;
        uint64_t evictions;
    } rows[] = {
        {0, REMOVAL_EVICTIONS_MIN},
        {10, REMOVAL_EVICTIONS_MIN + 10 * REMOVAL_EVICTIONS_PER_TENACITY},
        {100, 5000},
    };
    for (size_t i = 0; i < UNIT_COUNT(rows); i++) {
        struct workers *workers = workers_short(rows[i].tenacity);
        struct worker *worker = workers_at(workers, 0);
        ck_assert_int_eq(worker_make_room(worker),
                         rows[i].tenacity < 100 ? REMOVAL_ROOM : REMOVAL_NO_ROOM);
        ck_assert_uint_eq(keys_of(workers), 5000 - rows[i].evictions);
        loop_wake(worker->loop); /* A command runs in a tick. */
        for (int k = 0; k < 5000 / TICK_EVICTIONS_MAX + 1 && keys_of(workers) > 0; k++) {
            worker_tick(worker); /* Without a wait. */
        }
        ck_assert_uint_eq(keys_of(workers), 0);
        workers_free(workers);
    }
}
END_TEST

START_TEST(the_commands_of_a_tick_evict_no_more_together_than_a_tick_may) {
    struct workers *workers = workers_short(10);
    struct worker *worker = workers_at(workers, 0);
    struct peer peers[8];
    for (size_t i = 0; i < UNIT_COUNT(peers); i++) {
        peers[i] = peer_new(workers, 0);
        for (int k = 0; k < 64; k++) {
            peer_say(&peers[i], "GET none\r\n");
        }
    }
    while (keys_of(workers) > 0) {
        worker_tick(worker);
    }
    ck_assert_uint_eq(worker->tick.work_max.evictions, TICK_EVICTIONS_MAX);
    workers_free(workers);
    for (size_t i = 0; i < UNIT_COUNT(peers); i++) {
        close(peers[i].fd);
    }
}
END_TEST

/* Of a value that takes the place of more small keys than one tick evicts. */
#define LARGE_BYTES 12000

START_TEST(large_values_wait_until_small_keys_have_made_room_for_them) {
    struct workers *workers = workers_full(1, MAXMEMORY_ALLKEYS_RANDOM, 5000);
    workers_tick(workers, 0);
    uint64_t limit = node_counted_memory(&workers->node);
    workers->store_options.maxmemory = (int64_t)limit;
    char value[LARGE_BYTES + 1];
    memset(value, 'v', LARGE_BYTES);
    value[LARGE_BYTES] = '\0';
    struct peer peers[8];
    for (unsigned i = 0; i < UNIT_COUNT(peers); i++) {
        peers[i] = peer_new(workers, 0);
        char request[LARGE_BYTES + 64];
        snprintf(request, sizeof(request), "SET large%u %s\r\nGET none\r\n", i, value);
        peer_say(&peers[i], request);
    }
    for (int i = 0; i < 100; i++) {
        workers_tick(workers, 0);
        ck_assert_uint_lt(node_counted_memory(&workers->node), limit + 2 * LARGE_BYTES);
    }
    for (unsigned i = 0; i < UNIT_COUNT(peers); i++) {
        peer_expect(&peers[i], "+OK\r\n$-1\r\n");
        close(peers[i].fd);
    }
    ck_assert_uint_gt(workers_at(workers, 0)->executor.waits[WAIT_FOR_MEMORY].total_us, 0);
    workers_free(workers);
}
END_TEST

START_TEST(what_is_flushed_is_freed_before_anything_is_evicted) {
    struct workers *workers = workers_full(1, MAXMEMORY_ALLKEYS_LRU, 5000);
    struct worker *worker = workers_at(workers, 0);
    store_flush(worker_store(worker), 0);
    put(workers, "k%u", 1, ENTRY_NO_EXPIRY);
    workers->store_options.maxmemory = (int64_t)worker_store(worker)->heap.used_bytes / 2;
    ck_assert_int_eq(worker_make_room(worker), REMOVAL_ROOM);
    ck_assert_uint_eq(keys_of(workers), 1);
    workers_free(workers);
}
END_TEST

START_TEST(what_is_flushed_is_freed_before_anything_is_refused) {
    struct workers *workers = workers_full(2, MAXMEMORY_NO_EVICTION, 5000);
    struct worker *worker = workers_at(workers, 0);
    struct worker *other = workers_at(workers, 1);
    workers->store_options.maxmemory = (int64_t)worker_store(worker)->heap.used_bytes / 2;
    workers_tick(workers, 0);
    workers_tick(workers, 1);
    ck_assert_int_eq(worker_make_room(worker), REMOVAL_NO_ROOM);
    store_flush(worker_store(worker), 0);
    removal_note_keys(worker);
    ck_assert_int_ne(worker_make_room(worker), REMOVAL_NO_ROOM);
    while (!list_is_empty(&worker_store(worker)->graveyard)) {
        workers_tick(workers, 0);
    }
    ck_assert_int_eq(worker_make_room(worker), REMOVAL_NO_ROOM);
    /* Another worker's is waited for. */
    store_flush(worker_store(other), 0);
    removal_note_keys(other);
    ck_assert_int_ne(worker_make_room(worker), REMOVAL_NO_ROOM);
    locks_release(worker);
    while (!list_is_empty(&worker_store(other)->graveyard)) {
        workers_tick(workers, 1);
    }
    ck_assert_int_eq(worker_make_room(worker), REMOVAL_ROOM);
    workers_free(workers);
}
END_TEST

static void measure_none(struct node *node) {
    atomic_store(&node->counters.memory_counted_bytes, 0);
}

START_TEST(memory_is_measured_anew_before_anything_is_evicted_or_refused) {
    static const enum maxmemory_policy policies[] = {MAXMEMORY_NO_EVICTION, MAXMEMORY_ALLKEYS_LRU};
    for (size_t i = 0; i < UNIT_COUNT(policies); i++) {
        struct workers *workers = workers_full(1, policies[i], 100);
        struct worker *worker = workers_at(workers, 0);
        workers->node.measure_memory = measure_none;
        workers->store_options.maxmemory = 1000000;
        atomic_store(&workers->node.counters.memory_counted_bytes, 1000000);
        ck_assert_int_eq(worker_make_room(worker), REMOVAL_ROOM);
        ck_assert_uint_eq(keys_of(workers), 100);
        /* A figure of just now is good until threads have given much back. */
        atomic_store(&workers->node.counters.memory_measured_us, INT64_MAX / 2);
        atomic_store(&workers->node.counters.memory_measured_thread, NODE_MEMORY_FREED_BYTES - 1);
        atomic_store(&workers->node.counters.memory_counted_bytes, 1000);
        node_refresh_memory(&workers->node);
        ck_assert_uint_eq(atomic_load(&workers->node.counters.memory_counted_bytes), 1000);
        atomic_store(&workers->node.counters.memory_measured_thread, NODE_MEMORY_FREED_BYTES);
        node_refresh_memory(&workers->node);
        ck_assert_uint_eq(atomic_load(&workers->node.counters.memory_counted_bytes), 0);
        workers_free(workers);
    }
}
END_TEST

START_TEST(no_room_refuses_what_needs_some_and_lets_the_rest_run) {
    struct workers *workers = workers_full(1, MAXMEMORY_NO_EVICTION, 10);
    struct peer peer = peer_new(workers, 0);
    workers->store_options.maxmemory = 1;
    peer_say(&peer, "SET a b\r\nGET k1\r\nGETDEL k1\r\n");
    workers_settle(workers);
    peer_expect(&peer, OOM "$5\r\nvalue\r\n$5\r\nvalue\r\n");
    workers->store_options.maxmemory = 0;
    peer_say(&peer, "SET a b\r\n");
    workers_settle(workers);
    peer_expect(&peer, "+OK\r\n");
    workers_free(workers);
    close(peer.fd);
}
END_TEST

START_TEST(no_room_refuses_to_queue_and_to_run_what_needs_memory) {
    struct workers *workers = workers_full(1, MAXMEMORY_VOLATILE_LRU, 10);
    struct peer peer = peer_new(workers, 0);
    workers->store_options.maxmemory = 1;
    peer_say(&peer, "MULTI\r\nGET k1\r\nSET a b\r\nEXEC\r\n");
    workers_settle(workers);
    peer_expect(&peer, "+OK\r\n+QUEUED\r\n" OOM
                       "-EXECABORT Transaction discarded because of previous errors.\r\n");
    workers->store_options.maxmemory = 0;
    peer_say(&peer, "MULTI\r\nSET a b\r\n");
    workers_settle(workers);
    workers->store_options.maxmemory = 1;
    peer_say(&peer, "EXEC\r\nMULTI\r\nEXEC\r\nDISCARD\r\n");
    workers_settle(workers);
    peer_expect(&peer, "+OK\r\n+QUEUED\r\n-EXECABORT Transaction discarded because of: OOM command "
                       "not allowed when used memory > 'maxmemory'.\r\n+OK\r\n*0\r\n-ERR DISCARD "
                       "without MULTI\r\n");
    workers_free(workers);
    close(peer.fd);
}
END_TEST

START_TEST(a_worker_asks_those_of_busy_stores_for_room_and_refuses_when_they_have_none) {
    struct workers *workers = workers_new(2);
    struct worker *poor = workers_at(workers, 0);
    struct worker *rich = workers_at(workers, 1);
    workers->store_options.maxmemory_policy = MAXMEMORY_ALLKEYS_LFU;
    for (unsigned i = 0; i < 100; i++) {
        put(workers, "k{8}%u", i, ENTRY_NO_EXPIRY); /* 8 is in slot 11,000 or so */
    }
    ck_assert_uint_eq(store_keys(worker_store(rich), 0), 100);
    workers_tick(workers, 1);
    workers->store_options.maxmemory = (int64_t)worker_store(rich)->heap.used_bytes / 2;
    worker_configure(rich);
    workers_reserve(workers, 1);
    ck_assert_int_eq(worker_make_room(poor), REMOVAL_ROOM);
    ck_assert(atomic_load(&rich->removal.is_asked_for_room));
    worker_tick(rich); /* It was woken. */
    ck_assert(!atomic_load(&rich->removal.is_asked_for_room));
    ck_assert_uint_lt(store_keys(worker_store(rich), 0), 100);
    ck_assert_uint_gt(store_keys(worker_store(rich), 0), 0);
    workers->store_options.maxmemory = 1;
    workers_reserve(workers, 1);
    ck_assert_int_eq(worker_make_room(poor), REMOVAL_ROOM);
    worker_tick(rich);
    ck_assert_uint_eq(store_keys(worker_store(rich), 0), 0);
    atomic_store(&workers->node.counters.memory_counted_bytes, 1000);
    workers_tick(workers, 1);
    ck_assert_int_eq(worker_make_room(poor), REMOVAL_NO_ROOM);
    /* Its first key can go at once. */
    put(workers, "k{8}%u", 1, ENTRY_NO_EXPIRY);
    workers->store_options.maxmemory = 1000000;
    workers_tick(workers, 1);
    workers->store_options.maxmemory = 1;
    workers_reserve(workers, 1);
    ck_assert_int_eq(worker_make_room(poor), REMOVAL_ROOM);
    workers_free(workers);
}
END_TEST

/* Two workers, a little beyond maxmemory. Worker 1 has the best keys to evict. */
static struct workers *poor_and_rich(void) {
    struct workers *workers = workers_new(2);
    struct worker *poor = workers_at(workers, 0);
    struct worker *rich = workers_at(workers, 1);
    workers->store_options.maxmemory_policy = MAXMEMORY_ALLKEYS_RANDOM;
    for (unsigned i = 0; i < 1000; i++) {
        put(workers, i < 990 ? "k{8}%u" : "k{b}%u", i, ENTRY_NO_EXPIRY);
    }
    workers_tick(workers, 0);
    workers_tick(workers, 1);
    workers->store_options.maxmemory = (int64_t)node_counted_memory(&workers->node) - 10;
    removal_publish(poor);
    removal_publish(rich);
    return workers;
}

START_TEST(a_worker_evicts_from_the_store_with_the_best_keys_if_that_is_free) {
    struct workers *workers = poor_and_rich();
    ck_assert_int_eq(worker_make_room(workers_at(workers, 0)), REMOVAL_ROOM);
    ck_assert(!node_is_over_memory(&workers->node));
    ck_assert_uint_eq(store_keys(worker_store(workers_at(workers, 0)), 0), 10);
    ck_assert_uint_lt(store_keys(worker_store(workers_at(workers, 1)), 0), 990);
    workers_free(workers);
}
END_TEST

START_TEST(the_worker_of_a_busy_store_with_the_best_keys_makes_room_for_others) {
    struct workers *workers = poor_and_rich();
    struct worker *poor = workers_at(workers, 0);
    struct worker *rich = workers_at(workers, 1);
    workers_reserve(workers, 1);
    ck_assert_int_eq(worker_make_room(poor), REMOVAL_ROOM);
    worker_tick(rich); /* It was woken, and makes room for more than that. */
    ck_assert_uint_lt(store_keys(worker_store(rich), 0), 990);
    ck_assert(!node_is_over_memory_by(&workers->node, -100));
    /* Meanwhile others take only a little, and keep their keys. */
    workers_reserve(workers, 1);
    atomic_store(&workers->node.counters.memory_counted_bytes, 1000);
    ck_assert_int_eq(worker_make_room(poor), REMOVAL_ROOM);
    atomic_store(&workers->node.counters.memory_counted_bytes, 1000 + REMOVAL_GROWTH_BYTES);
    ck_assert_int_eq(worker_make_room(poor), REMOVAL_ROOM);
    atomic_store(&workers->node.counters.memory_counted_bytes, 1001 + REMOVAL_GROWTH_BYTES);
    ck_assert_int_eq(worker_make_room(poor), REMOVAL_ROOM_COMES);
    ck_assert_uint_eq(store_keys(worker_store(poor), 0), 10);
    workers_free(workers);
}
END_TEST

#define HOUR_MS INT64_C(3600000)

/* Fills the store of worker 0 or 1 with keys that every policy ranks as hot, or as cold. */
static void put_ranked(struct workers *workers, uint32_t index, unsigned count, bool is_hot) {
    struct store *store = workers->node.keyspace->stores[index];
    const int64_t expiry_ms = workers_at(workers, 0)->now_ms + (is_hot ? 9 : 1) * HOUR_MS;
    const uint32_t access = maxmemory_policy_is_lfu(store->options->maxmemory_policy)
                                ? store_access_frequency(store, is_hot ? 100 : 0)
                                : store_access_idle(store, is_hot ? 0 : 1000);
    const char *format = index == 0 ? "k{b}%u" : "k{8}%u";
    for (unsigned i = 0; i < count; i++) {
        char key[KEY_BYTES_MAX];
        snprintf(key, sizeof(key), format, (unsigned)store_keys(store, 0));
        struct store_fixture fixture = {.store = store};
        store_fixture_put(&fixture, 0, key, expiry_ms);
        entry_set_access(store_fixture_entry(&fixture, 0, key), rebase_import(store, access));
    }
}

/* Two empty workers with this policy, and a limit that is not reached. */
static struct workers *workers_with_policy(enum maxmemory_policy policy) {
    struct workers *workers = workers_full(2, policy, 0);
    workers->store_options.maxmemory = INT32_MAX;
    workers_settle(workers);
    random_seed(&workers_at(workers, 0)->random, 1);
    rebase_follow_policy(workers->node.keyspace);
    return workers;
}

/* Lowers the limit in steps, and lets worker 0 evict, until at most `keys` keys are left. */
static void shrink_to(struct workers *workers, uint64_t keys, int64_t step_bytes) {
    struct worker *worker = workers_at(workers, 0);
    worker_publish_heap(worker);
    worker_publish_heap(workers_at(workers, 1));
    while (keys_of(workers) > keys) {
        workers->store_options.maxmemory =
            (int64_t)node_counted_memory(&workers->node) - step_bytes;
        worker->work.evictions = 0;
        ck_assert_uint_eq(locks_take(worker, worker_bit(worker)), 0);
        ck_assert_int_ne(worker_make_room(worker), REMOVAL_NO_ROOM);
        locks_release(worker);
    }
}

static const enum maxmemory_policy ranking_policies[] = {
    MAXMEMORY_ALLKEYS_LRU,  MAXMEMORY_VOLATILE_LRU,     MAXMEMORY_ALLKEYS_LFU,
    MAXMEMORY_VOLATILE_LFU, MAXMEMORY_ALLKEYS_LRM,      MAXMEMORY_VOLATILE_LRM,
    MAXMEMORY_VOLATILE_TTL, MAXMEMORY_ALLKEYS_ADAPTIVE, MAXMEMORY_VOLATILE_ADAPTIVE,
};

START_TEST(a_store_keeps_its_hot_keys_while_another_has_cold_ones) {
    for (size_t i = 0; i < 2 * UNIT_COUNT(ranking_policies); i++) {
        struct workers *workers = workers_with_policy(ranking_policies[i / 2]);
        /* Both offers become outdated: the first is too high, and the second too low. */
        put_ranked(workers, 0, 1, false);
        put_ranked(workers, 1, 1, true);
        removal_publish(workers_at(workers, 0));
        removal_publish(workers_at(workers, 1));
        put_ranked(workers, 0, 500, true);
        put_ranked(workers, 1, 1000, false);
        shrink_to(workers, 1000, i % 2 == 0 ? 1 : 10000);
        ck_assert_uint_ge(store_keys(workers->node.keyspace->stores[0], 0), 500);
        workers_free(workers);
    }
}
END_TEST

START_TEST(stores_with_equally_good_keys_lose_equal_shares) {
    static const enum maxmemory_policy policies[] = {
        MAXMEMORY_ALLKEYS_LRU,    MAXMEMORY_ALLKEYS_LFU,     MAXMEMORY_VOLATILE_TTL,
        MAXMEMORY_ALLKEYS_RANDOM, MAXMEMORY_VOLATILE_RANDOM,
    };
    for (size_t i = 0; i < UNIT_COUNT(policies); i++) {
        struct workers *workers = workers_with_policy(policies[i]);
        workers_at(workers, 0)->now_ms = workers_at(workers, 1)->now_ms;
        store_tick(workers->node.keyspace->stores[0], workers_at(workers, 0)->now_ms);
        put_ranked(workers, 0, 1000, false);
        put_ranked(workers, 1, 3000, false);
        removal_publish(workers_at(workers, 0));
        removal_publish(workers_at(workers, 1));
        shrink_to(workers, 2000, 1);
        ck_assert_uint_gt(store_keys(workers->node.keyspace->stores[0], 0), 400);
        ck_assert_uint_lt(store_keys(workers->node.keyspace->stores[0], 0), 600);
        workers_free(workers);
    }
}
END_TEST

/* Each look at the clock is 3 ms after the one before. */
static int64_t slow_clock_us(void) {
    static int64_t now_us = 0;
    return now_us += 3000;
}

/* What was told, in order: " event:ms ...". */
struct told {
    char text[256];
};

static void hear(struct node *node, const char *event, int64_t duration_ms) {
    struct told *told = (struct told *)node->server; /* Which here is the test's. */
    size_t length = strlen(told->text);
    snprintf(told->text + length, sizeof(told->text) - length, " %s:%lld", event,
             (long long)duration_ms);
}

START_TEST(slow_cycles_and_deletions_of_expiry_and_eviction_are_told_to_latency) {
    struct workers *workers = workers_new(1);
    struct worker *worker = workers_at(workers, 0);
    struct told told = {""};
    worker->executor.clock_us = slow_clock_us;
    workers->node.latency_event = hear;
    workers->node.server = (struct server *)&told;
    removal_expire_step(worker);
    put(workers, "k%u", 1, 1);
    removal_expire_step(worker);
    ck_assert_uint_eq(worker->work.expire_us, 3000);
    ck_assert_str_eq(told.text, "");
    /* With the monitor on, the clock is looked at for the key, too. */
    workers->options.latency_monitor_threshold = 3;
    put(workers, "k%u", 1, 1);
    removal_expire_step(worker);
    ck_assert_uint_eq(worker->work.expire_us, 12000);
    ck_assert_str_eq(told.text, " expire-del:3 expire-cycle:9");
    told.text[0] = '\0';
    workers->options.latency_monitor_threshold = 4;
    put(workers, "k%u", 1, 1);
    removal_expire_step(worker);
    ck_assert_str_eq(told.text, " expire-cycle:9");
    told.text[0] = '\0';
    workers->options.latency_monitor_threshold = 3;
    put(workers, "k%u", 2, ENTRY_NO_EXPIRY);
    workers->store_options.maxmemory = 1;
    workers->store_options.maxmemory_policy = MAXMEMORY_ALLKEYS_LRU;
    removal_evict_step(worker);
    ck_assert_str_eq(told.text, " eviction-del:3 eviction-cycle:9");
    workers_free(workers);
}
END_TEST

int main(void) {
    const TTest *tests[] = {
        a_tick_buries_a_bounded_number_of_elements_and_counts_them,
        expired_keys_go_by_ticks_of_bounded_work_and_tell_of_it,
        a_step_of_expiry_does_what_a_tick_may_do_and_no_more,
        nothing_expires_while_active_expiry_is_off_or_clients_are_paused,
        without_a_limit_there_is_always_room,
        keys_are_evicted_until_memory_is_below_the_limit_and_no_more,
        one_command_evicts_as_many_keys_as_the_tenacity_allows_and_ticks_go_on,
        the_commands_of_a_tick_evict_no_more_together_than_a_tick_may,
        large_values_wait_until_small_keys_have_made_room_for_them,
        what_is_flushed_is_freed_before_anything_is_evicted,
        what_is_flushed_is_freed_before_anything_is_refused,
        memory_is_measured_anew_before_anything_is_evicted_or_refused,
        no_room_refuses_what_needs_some_and_lets_the_rest_run,
        no_room_refuses_to_queue_and_to_run_what_needs_memory,
        a_worker_asks_those_of_busy_stores_for_room_and_refuses_when_they_have_none,
        a_worker_evicts_from_the_store_with_the_best_keys_if_that_is_free,
        the_worker_of_a_busy_store_with_the_best_keys_makes_room_for_others,
        a_store_keeps_its_hot_keys_while_another_has_cold_ones,
        stores_with_equally_good_keys_lose_equal_shares,
        slow_cycles_and_deletions_of_expiry_and_eviction_are_told_to_latency,
    };
    return unit_run(unit_suite("removal", tests, UNIT_COUNT(tests)));
}
