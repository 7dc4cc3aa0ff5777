/* Searches and transfers take turns on three shards, while keys migrate between them. The model
 * follows node/forwarding/fanout_search.c, and makes each decision with the real steps. */
#include "core/forwarding/search_turns.h"

#include "base/random.h"
#include "core/cluster/map/search_layout.h"
#include "tests/unit/core/cluster/map/maps.h"

constexpr int64_t LIMIT_MS = 400;
constexpr size_t SEARCHES = 4;
constexpr size_t KEYS = 6;
constexpr uint16_t OPEN_SLOT = 3300; /* of the tag {b} */

/* Shard a owns OPEN_SLOT, and shard b imports it. Shard d has stray copies of all its keys. */
enum { OWNER, IMPORTER, BYSTANDER, SHARDS };
static const char shard_nodes[SHARDS] = {'a', 'b', 'd'};
static const char *const key_names[KEYS] = {"{b}0", "{b}1", "{b}2", "{b}3", "{b}4", "{b}5"};

enum phase { AWAITING, SURVEYING, SCANNING, VALIDATING };

struct search {
    enum phase phase;
    unsigned answered; /* the shards that have answered this round, as bits */
    bool was_refused;
    int64_t since_ms;
    struct search_claim claims[SHARDS];
    struct buffer copies;
    unsigned seen[KEYS];
    unsigned completed;
};

/* One MIGRATE at a time. */
struct migration {
    struct transfer_turn turn;
    size_t source;
    size_t key;
    bool is_sent;
    int64_t asked_ms;
};

struct world {
    struct random random;
    bool has_faults; /* searches stall, and MIGRATE copies, times out or cannot wait */
    int64_t now_ms;
    struct search_turns turns[SHARDS];
    bool has_key[SHARDS][KEYS];
    bool is_late[SHARDS][KEYS]; /* the RESTORE of a MIGRATE that has timed out is on its way */
    struct search searches[SEARCHES];
    struct migration migration;
    unsigned invalid_searches;
    int64_t migrating_ms;
};

static uint16_t shard_of(char node) {
    return maps.map->nodes[maps_find(node)].shard;
}

static void open_slot(void) {
    maps_fill();
    ck_assert(maps_apply(maps_node_add('d')));
    ck_assert(maps_apply(maps_pair(MAP_IMPORTING, 'b', 'a', OPEN_SLOT)));
    ck_assert(maps_apply(maps_pair(MAP_MIGRATING, 'a', 'b', OPEN_SLOT)));
    ck_assert_uint_eq(slot_of_key(span_of_string(key_names[0])), OPEN_SLOT);
}

static bool is_one_in(struct world *world, uint64_t count) {
    return random_below(&world->random, count) == 0;
}

/* ---- searches ---- */

static void scan(const struct world *world, struct search *search, size_t shard) {
    const struct key_digests *copies = key_digests_new(buffer_span(&search->copies));
    for (size_t key = 0; key < KEYS; key++) {
        search->seen[key] += world->has_key[shard][key] &&
                             search_layout_shows(maps.map, shard_of(shard_nodes[shard]), copies,
                                                 span_of_string(key_names[key]));
    }
    key_digests_free(copies);
}

/* Returns whether the shard agrees to the search's current round. */
static bool ask(struct world *world, struct search *search, size_t shard) {
    struct search_turns *turns = &world->turns[shard];
    struct search_claim *claim = &search->claims[shard];
    switch (search->phase) {
    case AWAITING:
        return search_turns_may_claim(turns, world->now_ms, world->now_ms - search->since_ms);
    case SURVEYING:
        search_turns_claim(turns, claim, world->now_ms, LIMIT_MS);
        search_turns_watch(turns, claim);
        ck_assert_msg(search_turns_is_valid(turns, claim), "an earlier survey bars this one");
        for (size_t key = 0; shard == OWNER && key < KEYS; key++) {
            if (world->has_key[OWNER][key]) {
                key_digests_append(&search->copies, span_of_string(key_names[key]));
            }
        }
        return search_turns_survey(turns, claim);
    case SCANNING:
        search_turns_watch(turns, claim);
        scan(world, search, shard);
        return true;
    case VALIDATING:
        break;
    }
    return search_turns_is_valid(turns, claim);
}

static void end_search(struct world *world, struct search *search) {
    for (size_t key = 0; !search->was_refused && key < KEYS; key++) {
        ck_assert_uint_eq(search->seen[key], 1);
    }
    for (size_t shard = 0; shard < SHARDS; shard++) {
        search_turns_release(&world->turns[shard], &search->claims[shard]);
    }
    world->invalid_searches += search->was_refused;
    buffer_free(&search->copies);
    *search = (struct search){.since_ms = world->now_ms,
                              .completed = search->completed + !search->was_refused};
}

/* Lets one shard answer, and ends the round after the last answer. */
static void step_search(struct world *world, struct search *search) {
    const size_t shard = random_below(&world->random, SHARDS);
    if ((search->answered & 1U << shard) != 0 ||
        (search->phase == SCANNING && !is_one_in(world, world->has_faults ? 60 : 4))) {
        return;
    }
    search->was_refused |= !ask(world, search, shard);
    search->answered |= 1U << shard;
    if (search->answered != (1U << SHARDS) - 1) {
        return;
    }
    if (search->phase == VALIDATING) {
        end_search(world, search);
        return;
    }
    if (search->was_refused) {
        buffer_clear(&search->copies);
    } else {
        search->phase++;
    }
    search->answered = 0;
    search->was_refused = false;
}

/* ---- MIGRATE, in both directions ---- */

static void deliver(struct world *world, size_t shard, size_t key) {
    search_turns_note_arrival(&world->turns[shard]);
    world->has_key[shard][key] = true;
}

static void step_migration(struct world *world) {
    struct migration *migration = &world->migration;
    const size_t source = migration->source;
    const size_t target = source == OWNER ? IMPORTER : OWNER;
    const bool is_faulty = world->has_faults && is_one_in(world, 4);
    if (!migration->turn.has_begun) {
        ck_assert_int_le(world->now_ms - migration->asked_ms, LIMIT_MS + 1);
        const bool may_wait = !is_faulty || !is_one_in(world, 200);
        (void)search_turns_begin(&world->turns[source], &migration->turn, world->now_ms, may_wait);
        return;
    }
    world->migrating_ms++;
    if (world->has_key[source][migration->key] && !migration->is_sent) {
        migration->is_sent = !is_faulty;
        world->is_late[target][migration->key] |= is_faulty;
        if (migration->is_sent) {
            deliver(world, target, migration->key);
            return;
        }
    }
    world->has_key[source][migration->key] &= !migration->is_sent || is_faulty;
    search_turns_end(&world->turns[source], &migration->turn);
    *migration = (struct migration){.source = is_one_in(world, 2) ? OWNER : IMPORTER,
                                    .key = random_below(&world->random, KEYS),
                                    .asked_ms = world->now_ms};
}

static void run(struct world *world, uint64_t seed, int64_t duration_ms) {
    random_seed(&world->random, seed);
    for (size_t key = 0; key < KEYS; key++) {
        world->has_key[OWNER][key] = true;
        world->has_key[BYSTANDER][key] = true;
    }
    for (world->now_ms = 1; world->now_ms <= duration_ms; world->now_ms++) {
        step_migration(world);
        for (size_t i = 0; i < SEARCHES; i++) {
            step_search(world, &world->searches[i]);
        }
        const size_t shard = random_below(&world->random, BYSTANDER);
        const size_t key = random_below(&world->random, KEYS);
        if (world->is_late[shard][key] && is_one_in(world, 8)) {
            world->is_late[shard][key] = false;
            deliver(world, shard, key);
        }
    }
    for (size_t i = 0; i < SEARCHES; i++) {
        buffer_free(&world->searches[i].copies);
    }
}

/* ---- tests ---- */

START_TEST(a_valid_search_has_seen_each_key_once) {
    open_slot();
    for (uint64_t seed = 1; seed <= 10; seed++) {
        struct world world = {.has_faults = true};
        run(&world, seed, 100'000);
        ck_assert_msg(world.searches[0].completed > 0 && world.invalid_searches > 0, "seed %d",
                      (int)seed);
    }
}
END_TEST

START_TEST(searches_and_a_migration_do_not_starve_each_other) {
    constexpr int64_t duration_ms = 50'000;
    open_slot();
    struct world world = {};
    run(&world, 1, duration_ms);
    ck_assert_int_gt(world.migrating_ms, duration_ms / 6);
    for (size_t i = 0; i < SEARCHES; i++) {
        ck_assert_uint_gt(world.searches[i].completed, duration_ms / LIMIT_MS);
    }
}
END_TEST

START_TEST(a_claim_that_is_never_released_delays_one_transfer_until_it_expires) {
    struct search_turns turns = {};
    struct search_claim dead = {};
    struct search_claim live = {};
    struct transfer_turn turn = {};
    search_turns_claim(&turns, &dead, 1, LIMIT_MS);
    ck_assert(search_turns_survey(&turns, &dead));
    ck_assert(!search_turns_begin(&turns, &turn, LIMIT_MS, true));
    ck_assert(search_turns_begin(&turns, &turn, LIMIT_MS + 1, true));
    search_turns_end(&turns, &turn);
    ck_assert(!search_turns_is_valid(&turns, &dead));

    search_turns_claim(&turns, &live, LIMIT_MS + 2, LIMIT_MS);
    search_turns_release(&turns, &dead);
    ck_assert(!search_turns_begin(&turns, &turn, LIMIT_MS + 3, true));
    search_turns_release(&turns, &live);
    ck_assert(search_turns_begin(&turns, &turn, LIMIT_MS + 4, true));
}
END_TEST

START_TEST(a_transfer_that_has_given_up_delays_no_search_for_long) {
    struct search_turns turns = {};
    struct search_claim claim = {};
    search_turns_claim(&turns, &claim, 1, LIMIT_MS);
    ck_assert(!search_turns_begin(&turns, &(struct transfer_turn){}, 1, true));
    ck_assert(!search_turns_may_claim(&turns, SEARCH_TURNS_LAPSE_MS, 0));
    ck_assert(search_turns_may_claim(&turns, SEARCH_TURNS_LAPSE_MS + 1, 0));
}
END_TEST

START_TEST(a_mark_changes_the_layout_of_the_shards_that_it_concerns) {
    maps_fill();
    ck_assert(maps_apply(maps_node_add('d')));
    const struct map_change marks[] = {maps_pair(MAP_IMPORTING, 'd', 'a', OPEN_SLOT),
                                       maps_pair(MAP_MIGRATING, 'a', 'd', OPEN_SLOT)};
    const bool changes[][SHARDS] = {{true, false, true}, {true, false, false}};
    for (size_t i = 0; i < UNIT_COUNT(marks); i++) {
        struct map *before = map_borrow(maps.map);
        ck_assert(maps_apply(marks[i]));
        for (size_t j = 0; j < SHARDS; j++) {
            const uint16_t shard = shard_of(shard_nodes[j]);
            ck_assert((search_layout_digest(before, shard) !=
                       search_layout_digest(maps.map, shard)) == changes[i][j]);
        }
        map_return(before);
    }
    ck_assert_ptr_null(key_digests_new(span_of_string("truncated")));
}
END_TEST

int main(void) {
    const TTest *tests[] = {a_valid_search_has_seen_each_key_once,
                            searches_and_a_migration_do_not_starve_each_other,
                            a_claim_that_is_never_released_delays_one_transfer_until_it_expires,
                            a_transfer_that_has_given_up_delays_no_search_for_long,
                            a_mark_changes_the_layout_of_the_shards_that_it_concerns};
    return unit_run(maps_suite("search_turns", tests, UNIT_COUNT(tests)));
}
