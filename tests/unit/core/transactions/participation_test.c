#include "core/transactions/participation.h"

#include "base/bytes.h"
#include "core/store/store.h"
#include "tests/unit/unit.h"

#define OWN "own-shard-0123456789"
#define OTHER "other-shard-01234567"
#define UNKNOWN "unknown-shard-012345"
#define GROUP ((const unsigned char *)"group-01234567890123")
#define NEW_GROUP ((const unsigned char *)"new-group-0123456789")
#define EPOCH 7
#define LOW_SLOT 5
#define HIGH_SLOT 900
#define NONE span_of("", 0)

/* A shard with a coordinator's tunnel and a resolver's. */
struct scene {
    struct pins pins;
    atomic_uint_least64_t last_holder;
    struct store_options options;
    struct store *store;
    struct participation tunnel;
    struct participation resolver;
    struct participation_input input;
    struct buffer answer;
    enum participation_watches watches;
    int runs;
    char
        id[PROMISE_ID_BYTES + STEP_TENURE_BYTES]; /* of the last PIN, with space for ASK's tenure */
};

static bool find_record(void *host, uint16_t slot, struct span name, struct span *value) {
    const struct record *record = records_find(((struct scene *)host)->store, slot, name);
    *value = record == NULL ? NONE : record->value;
    return record != NULL;
}

static void each_record(void *host, participation_record_visit *visit, void *context) {
    LIST_FOR_EACH(link, records_all(((struct scene *)host)->store)) {
        visit(context, LIST_ENTRY(link, const struct record, link));
    }
}

static void change_record(void *host, uint16_t slot, struct span name, const struct span *value) {
    records_change(((struct scene *)host)->store, slot, name, value);
}

static void each_slot(void *host, participation_slot_visit *visit, void *context) {
    (void)host;
    visit(context, HIGH_SLOT);
    visit(context, LOW_SLOT);
    visit(context, HIGH_SLOT);
}

static enum participation_watches watches(void *host) {
    return ((struct scene *)host)->watches;
}

static void append_queue(void *host, struct buffer *out) {
    (void)host;
    buffer_append_string(out, "commands");
}

static void run_queue(void *host) {
    ((struct scene *)host)->runs++;
}

static uint64_t epoch_of(const void *context, const unsigned char *shard) {
    (void)context;
    return memcmp(shard, UNKNOWN, PROMISE_SHARD_BYTES) == 0 ? 0 : EPOCH;
}

static struct scene *scene_new(void) {
    static const struct participation_host host = {.find_record = find_record,
                                                   .each_record = each_record,
                                                   .change_record = change_record,
                                                   .each_slot = each_slot,
                                                   .watches = watches,
                                                   .append_queue = append_queue,
                                                   .read_queue = run_queue,
                                                   .run_queue = run_queue};
    struct scene *scene = calloc(1, sizeof(*scene));
    scene->store = store_new(
        &(struct store_plan){.options = &scene->options, .slot_count = SLOTS, .database_count = 1});
    scene->store->pins = &scene->pins;
    scene->input = (struct participation_input){.shard = (const unsigned char *)OWN,
                                                .epoch = EPOCH,
                                                .topology = {.group = GROUP, .epoch_of = epoch_of},
                                                .pins = &scene->pins,
                                                .last_holder = &scene->last_holder,
                                                .host = &host,
                                                .host_context = scene,
                                                .answer = &scene->answer};
    return scene;
}

static void scene_free(struct scene *scene) {
    participation_release(&scene->tunnel, &scene->pins);
    participation_free(&scene->tunnel);
    participation_free(&scene->resolver);
    store_free(scene->store);
    ck_assert(!pins_any(&scene->pins));
    buffer_free(&scene->answer);
    free(scene);
}

/* Runs a step with the scene's id. Returns false if the step is refused. */
static bool run(struct scene *scene, struct participation *tunnel, enum step step,
                struct span second) {
    scene->input.step = step;
    scene->input.first =
        span_of(scene->id, step == STEP_ASK ? sizeof(scene->id) : PROMISE_ID_BYTES);
    scene->input.second = second;
    buffer_clear(&scene->answer);
    const enum participation_result result = participation_step(tunnel, &scene->input);
    if (result != PARTICIPATION_CONTINUES) {
        participation_release(tunnel, &scene->pins);
    }
    return result != PARTICIPATION_REFUSED;
}

static void pin(struct scene *scene) {
    ck_assert(run(scene, &scene->tunnel, STEP_PIN, NONE));
    memcpy(scene->id, scene->answer.bytes, PROMISE_ID_BYTES);
}

static bool decide(struct scene *scene) {
    return run(scene, &scene->tunnel, STEP_DECIDE, span_of_string(OTHER));
}

/* Returns the verdict for a resolver whose topology has this tenure for the shard. */
static char ask(struct scene *scene, struct tenure tenure) {
    memcpy(scene->id + PROMISE_ID_BYTES, tenure.bytes, STEP_TENURE_BYTES);
    ck_assert(run(scene, &scene->resolver, STEP_ASK, span_of_string(OWN)));
    return scene->answer.bytes[0];
}

START_TEST(pin_locks_each_slot_once_and_names_the_lowest) {
    struct scene *scene = scene_new();
    struct promise_id id;
    scene->last_holder = participation_first_holder(UINT64_MAX);
    pin(scene);
    ck_assert(promise_id_read(span_of(scene->id, PROMISE_ID_BYTES), &id));
    ck_assert_uint_eq(id.slot, LOW_SLOT);
    ck_assert_uint_gt(id.holder, UINT32_MAX);
    ck_assert_uint_eq(bytes_load_u16(scene->answer.bytes + PROMISE_ID_BYTES), 2);
    ck_assert(pins_has(&scene->pins, HIGH_SLOT));
    ck_assert(!run(scene, &scene->tunnel, STEP_PIN, NONE));
    scene_free(scene);
}
END_TEST

START_TEST(pin_needs_a_valid_queue_a_coordinator_and_unchanged_keys) {
    struct scene *scene = scene_new();
    for (int i = 0; i < 3; i++) {
        scene->input.has_invalid_queue = i == 0;
        scene->input.has_silent_coordinator = i == 1;
        scene->watches = i == 2 ? WATCHES_CHANGED : WATCHES_NONE;
        ck_assert(!run(scene, &scene->tunnel, STEP_PIN, NONE));
        ck_assert(!run(scene, &scene->tunnel, STEP_CHECK, NONE));
    }
    scene_free(scene);
}
END_TEST

START_TEST(a_reservation_excludes_other_parts_until_its_record_is_deleted) {
    struct scene *scene = scene_new();
    const char slot[] = {LOW_SLOT, 0};
    pin(scene);
    scene->input.reserves_shard = true;
    ck_assert(!run(scene, &scene->resolver, STEP_PIN, NONE));
    participation_release(&scene->tunnel, &scene->pins);
    pin(scene);
    scene->input.reserves_shard = false;
    ck_assert(!run(scene, &scene->resolver, STEP_PIN, NONE));
    ck_assert(run(scene, &scene->tunnel, STEP_PREPARE, NONE));
    ck_assert(!pins_has_orphan(&scene->pins));
    participation_release(&scene->tunnel, &scene->pins);
    ck_assert(pins_has_orphan(&scene->pins));
    ck_assert(!run(scene, &scene->tunnel, STEP_PIN, NONE));
    ck_assert(run(scene, &scene->resolver, STEP_COMMIT, span_of(slot, sizeof(slot))));
    pin(scene);
    ck_assert(!pins_is_reserved(&scene->pins));
    ck_assert(!pins_has_orphan(&scene->pins));
    scene_free(scene);
}
END_TEST

START_TEST(locks_do_not_count_in_the_same_epoch_of_another_group) {
    static const enum step steps[] = {STEP_LOOK, STEP_RUN, STEP_PREPARE, STEP_DECIDE};
    struct scene *scene = scene_new();
    for (size_t i = 0; i < UNIT_COUNT(steps); i++) {
        scene->input.topology.group = GROUP;
        pin(scene);
        scene->input.topology.group = NEW_GROUP;
        ck_assert(!run(scene, &scene->tunnel, steps[i], NONE));
    }
    ck_assert_int_eq(scene->runs, 0);
    scene_free(scene);
}
END_TEST

START_TEST(no_record_names_an_unknown_shard_epoch_or_holder) {
    struct scene *scene = scene_new();
    pin(scene);
    ck_assert(!run(scene, &scene->tunnel, STEP_DECIDE, span_of_string(OTHER UNKNOWN)));
    ck_assert(run(scene, &scene->tunnel, STEP_PIN, NONE));
    ck_assert(!decide(scene)); /* The id is that of the first PIN. */
    pin(scene);
    bytes_store_u64(scene->id + PROMISE_SHARD_BYTES, EPOCH + 1);
    ck_assert(!run(scene, &scene->tunnel, STEP_PREPARE, NONE));
    ck_assert_uint_eq(scene->pins.records, 0);
    scene_free(scene);
}
END_TEST

START_TEST(an_abandoned_part_stays_locked_and_commits_once_at_the_time_of_its_pin) {
    struct scene *scene = scene_new();
    const char slot[] = {LOW_SLOT, 0};
    scene->input.now_ms = 1;
    pin(scene);
    scene->input.now_ms = 2;
    ck_assert(run(scene, &scene->tunnel, STEP_PREPARE, NONE));
    ck_assert(run(scene, &scene->resolver, STEP_LIST, NONE) && scene->answer.length == 0);
    ck_assert_int_eq(participation_release(&scene->tunnel, &scene->pins), PARTICIPATION_PREPARED);
    ck_assert(pins_has(&scene->pins, HIGH_SLOT));
    ck_assert(run(scene, &scene->resolver, STEP_LIST, NONE) && scene->answer.length != 0);
    ck_assert(run(scene, &scene->resolver, STEP_COMMIT, span_of(slot, sizeof(slot))));
    ck_assert(!run(scene, &scene->tunnel, STEP_COMMIT, NONE));
    ck_assert_int_eq(scene->resolver.time_ms, 1);
    ck_assert_int_eq(scene->runs, 1);
    ck_assert(!pins_any(&scene->pins));
    scene_free(scene);
}
END_TEST

START_TEST(no_decision_follows_the_verdict_abort) {
    struct scene *scene = scene_new();
    pin(scene);
    ck_assert(!run(scene, &scene->resolver, STEP_ASK, span_of_string(OTHER)));
    ck_assert_int_eq(ask(scene, tenure_of(GROUP, EPOCH)), VERDICT_ABORT);
    ck_assert(!decide(scene));
    scene_free(scene);
}
END_TEST

START_TEST(only_the_verdict_commit_is_withheld_and_never_for_long) {
    struct scene *scene = scene_new();
    scene->input.withholds_commits = true;
    pin(scene);
    ck_assert(decide(scene));
    ck_assert_int_eq(ask(scene, tenure_of(GROUP, EPOCH)), VERDICT_NONE);
    ck_assert(run(scene, &scene->resolver, STEP_FORGET, NONE));
    ck_assert_int_eq(ask(scene, tenure_of(GROUP, EPOCH)), VERDICT_ABORT);
    scene_free(scene);

    const int64_t period_ms = PARTICIPATION_WITHHOLD_MS;
    const int64_t until_ms = participation_withhold_until(0, 1);
    ck_assert_int_eq(until_ms, 1 + period_ms);
    ck_assert_int_eq(participation_withhold_until(until_ms, 2 * period_ms), until_ms);
    ck_assert_int_eq(participation_withhold_until(until_ms, 3 * period_ms), 4 * period_ms);
}
END_TEST

START_TEST(a_higher_epoch_gets_a_verdict_only_in_a_confirmed_tenure) {
    struct scene *scene = scene_new();
    pin(scene);
    ck_assert(decide(scene));
    scene->input.topology.group = NEW_GROUP;
    scene->input.epoch = 1;
    ck_assert_int_eq(ask(scene, tenure_of(GROUP, 1)), VERDICT_NONE);
    ck_assert_int_eq(ask(scene, tenure_of(NEW_GROUP, EPOCH)), VERDICT_NONE);
    ck_assert_int_eq(ask(scene, tenure_of(NEW_GROUP, 1)), VERDICT_COMMIT);
    ck_assert(run(scene, &scene->resolver, STEP_FORGET, NONE));
    ck_assert_int_eq(ask(scene, tenure_of(NEW_GROUP, 1)), VERDICT_ABORT);
    scene_free(scene);
}
END_TEST

START_TEST(locks_expire_except_while_a_record_is_being_kept) {
    struct scene *scene = scene_new();
    struct participation *tunnel = &scene->tunnel;
    const struct tenure tenure = tenure_of(GROUP, EPOCH);
    const struct participation_wait late = {.idle_ms = 1};
    pin(scene);
    ck_assert(!participation_has_expired(tunnel, (struct participation_wait){.idle_ms = 0}));
    ck_assert(participation_has_expired(
        tunnel, (struct participation_wait){.has_silent_coordinator = true}));
    ck_assert(participation_has_expired(tunnel, late));
    struct participation_wait in_grace = {.idle_ms = 1, .grace_ms = 1};
    ck_assert(participation_has_expired(tunnel, in_grace));
    in_grace.has_slow_shards = true;
    ck_assert(!participation_has_expired(tunnel, in_grace));
    ck_assert(decide(scene));
    ck_assert_int_eq(participation_keep(tunnel, &tenure, false), PARTICIPATION_CONTINUES);
    ck_assert(!participation_has_expired(tunnel, late));
    ck_assert_int_eq(participation_keep(tunnel, NULL, true), PARTICIPATION_REFUSED);
    ck_assert_int_eq(participation_keep(tunnel, &tenure, true), PARTICIPATION_ENDS);
    scene_free(scene);
}
END_TEST

START_TEST(keep_ends_a_decided_transaction_whose_locks_have_expired) {
    struct scene *scene = scene_new();
    const struct tenure tenure = tenure_of(GROUP, EPOCH);
    pin(scene);
    ck_assert(decide(scene));
    participation_release(&scene->tunnel, &scene->pins);
    ck_assert_int_eq(participation_keep(&scene->tunnel, &tenure, true), PARTICIPATION_ENDS);
    scene_free(scene);
}
END_TEST

START_TEST(the_wal_is_kept_by_all_heirs_or_else_by_the_disk) {
    static const struct {
        struct participation_wal wal;
        enum participation_durability wanted;
    } rows[] = {
        {{.at_heirs = 1}, DURABILITY_KEPT},
        {{.at_heirs = UINT64_MAX}, DURABILITY_KEPT},
        {{.at_heirs = 1, .has_disk = true}, DURABILITY_PENDING},
        {{.at_heirs = 1, .has_disk = true, .safe = 1}, DURABILITY_KEPT},
        {{.has_disk = true, .synced = 1, .safe = 1}, DURABILITY_PENDING},
        {{.at_heirs = UINT64_MAX, .has_disk = true, .safe = 1}, DURABILITY_NEEDS_SYNC},
        {{.at_heirs = UINT64_MAX, .has_disk = true, .synced = 1, .safe = 1}, DURABILITY_KEPT},
    };
    for (size_t i = 0; i < UNIT_COUNT(rows); i++) {
        ck_assert_int_eq(participation_durability(&rows[i].wal, 1), rows[i].wanted);
    }
}
END_TEST

int main(void) {
    const TTest *tests[] = {
        pin_locks_each_slot_once_and_names_the_lowest,
        pin_needs_a_valid_queue_a_coordinator_and_unchanged_keys,
        a_reservation_excludes_other_parts_until_its_record_is_deleted,
        locks_do_not_count_in_the_same_epoch_of_another_group,
        no_record_names_an_unknown_shard_epoch_or_holder,
        an_abandoned_part_stays_locked_and_commits_once_at_the_time_of_its_pin,
        no_decision_follows_the_verdict_abort,
        only_the_verdict_commit_is_withheld_and_never_for_long,
        a_higher_epoch_gets_a_verdict_only_in_a_confirmed_tenure,
        locks_expire_except_while_a_record_is_being_kept,
        keep_ends_a_decided_transaction_whose_locks_have_expired,
        the_wal_is_kept_by_all_heirs_or_else_by_the_disk,
    };
    return unit_run(unit_suite("participation", tests, UNIT_COUNT(tests)));
}
