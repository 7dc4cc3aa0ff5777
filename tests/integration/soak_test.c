/* All features at once keep their promises, under kills, freezes and partitions.
 *
 * Six real nodes run with a write quorum, read leases, several workers and TLS (soak_fleet.h). Each
 * round goes through these steps:
 *
 *   1. Clients begin at every node (soak_clients.h). Slots move, and options change
 *      (soak_operators.h).
 *   2. The faults of the round's plan begin (soak_plan.h). Under a single fault, every register
 *      must take a write, and every cache must drop the older values.
 *   3. The faults end. The same must hold now, and the move must end.
 *   4. The clients end, and the copies must become equal. Then the record is checked
 *      (soak_record.h).
 *
 *   TARN_SOAK_SEED    the seed (1). It repeats the plans, but not the timing
 *   TARN_SOAK_ROUNDS  how many rounds
 *   TARN_SOAK_SHOW    if it is set, the journal is also printed after a run that has passed
 */
#include "tests/integration/soak_clients.h"
#include "tests/integration/soak_operators.h"
#include "tests/integration/variables.h"

#define ROUNDS_DEFAULT (server_is_sanitized() ? 2 : 6)
#define ROUND_SECONDS_MAX 60.0
#define RECORDERS (2 * SOAK_NODES)
#define FAULT_GAP_MS_MIN 300
#define FAULT_GAP_MS_SPREAD 500
#define FAULT_LASTS_MS_MIN 1000

/* Of the test that runs. Check gives a test no arguments. */
static struct {
    uint64_t seed;
    uint64_t rounds;
    FILE *journal;
} settings;

struct soak {
    struct soak_fleet fleet;
    struct soak_tags tags;
    struct random random;
    size_t (*lengths)[SOAK_TAGS]; /* of each round's ledgers, at the end of that round */
};

struct cast {
    struct soak_actor recorders[RECORDERS];
    struct soak_actor caches[SOAK_NODES];
    struct soak_chain chains[SOAK_NODES];
    struct soak_actor mover;
    struct soak_actor tuner;
};

/* ---- threads ---- */

static void actor_start(struct soak_actor *actor, struct soak_actor pattern,
                        void *(*run)(void *context)) {
    *actor = pattern;
    ck_assert_int_eq(pthread_create(&actor->thread, NULL, run, actor), 0);
}

static struct soak_actor actor_draw(struct soak *soak, struct soak_round *round, int node) {
    struct soak_actor actor = {
        .round = round, .node = node, .is_secure = soak_draw(&soak->random, 2) == 0};
    random_seed(&actor.random, random_next(&soak->random));
    return actor;
}

static void clients_start(struct soak *soak, struct soak_round *round, struct cast *cast) {
    _Static_assert(offsetof(struct soak_chain, actor) == 0, "a chain's thread gets its actor");
    for (int i = 0; i < RECORDERS; i++) {
        struct soak_actor actor = actor_draw(soak, round, i % SOAK_NODES);
        actor.is_secure = i >= SOAK_NODES;
        actor_start(&cast->recorders[i], actor, soak_recorder_main);
    }
    for (int node = 0; node < SOAK_NODES; node++) {
        cast->chains[node].all = cast->chains;
        actor_start(&cast->caches[node], actor_draw(soak, round, node), soak_cache_main);
        actor_start(&cast->chains[node].actor, actor_draw(soak, round, node), soak_chain_main);
    }
}

static void clients_stop(struct soak_round *round, const struct cast *cast) {
    round->ends = true;
    for (int i = 0; i < RECORDERS; i++) {
        pthread_join(cast->recorders[i].thread, NULL);
    }
    for (int node = 0; node < SOAK_NODES; node++) {
        pthread_join(cast->caches[node].thread, NULL);
        pthread_join(cast->chains[node].actor.thread, NULL);
    }
}

/* ---- what must happen while the clients run ---- */

/* Waits until each register has confirmed a new write. Every value that a cache had before is then
 * out of date, so the cache must be told. A frozen node can tell nothing. */
static void expect_progress(const struct soak_round *round, const char *when) {
    const struct soak_fleet *fleet = round->fleet;
    const int64_t began_ns = soak_now_ns();
    struct patience patience = SOAK_WAIT;
    for (int key = 0; key < SOAK_REGISTERS; key++) {
        while (round->written_ns[key] < began_ns) {
            soak_poll(fleet, &patience,
                      soak_format("%s, no node confirms a write to %s", when,
                                  soak_register_name(round, key).text)
                          .text);
        }
    }
    soak_note(&fleet->journal, "%s, all registers have taken a write", when);
    for (int i = 0; i < SOAK_NODES * SOAK_REGISTERS; i++) {
        const int node = i / SOAK_REGISTERS;
        const int key = i % SOAK_REGISTERS;
        for (int64_t cached_ns = round->cached_ns[node][key];
             soak_is_running(fleet, node) && cached_ns != 0 && cached_ns < began_ns;
             cached_ns = round->cached_ns[node][key]) {
            soak_poll(fleet, &patience,
                      soak_format("%s, node %d does not invalidate %s, which was read at %.3f",
                                  when, node, soak_register_name(round, key).text,
                                  soak_seconds(&fleet->journal, cached_ns))
                          .text);
        }
    }
}

/* Without reads at replicas and without invalidations, the checks would prove too little. */
static void expect_all_features(const struct soak_round *round) {
    for (struct patience patience = SOAK_WAIT;
         round->replica_reads == 0 || round->invalidations == 0;) {
        soak_poll(round->fleet, &patience, "no replica serves a read, or no key is invalidated");
    }
}

/* ---- faults ---- */

static void roles_find(struct soak *soak, const struct soak_round *round, int nodes[SOAK_ROLES]) {
    const int primary = soak_find_primary(&soak->fleet, round->shard, 0);
    nodes[SOAK_PRIMARY] = primary >= 0 ? primary : round->shard * SOAK_MEMBERS;
    nodes[SOAK_REPLICA] = soak_sibling(nodes[SOAK_PRIMARY], 1 + soak_draw(&soak->random, 2));
    nodes[SOAK_LEADER] = soak_find_leader();
    nodes[SOAK_ANY_NODE] = soak_draw(&soak->random, SOAK_NODES);
    soak_note(&soak->fleet.journal, "node %d is the primary of shard %d, node %d leads the voters",
              nodes[SOAK_PRIMARY], round->shard, nodes[SOAK_LEADER]);
}

static void faults_begin(struct soak *soak, const struct soak_round *round) {
    int nodes[SOAK_ROLES];
    roles_find(soak, round, nodes);
    for (int i = 0; i < SOAK_FAULTS_MAX && round->plan.faults[i].harm != SOAK_NO_HARM; i++) {
        const struct soak_fault *fault = &round->plan.faults[i];
        struct soak_pair pair = {.victim = nodes[fault->victim], .peer = nodes[fault->peer]};
        pair.peer = pair.peer != pair.victim ? pair.peer : soak_sibling(pair.victim, 1);
        const long gap_ms = FAULT_GAP_MS_MIN + soak_draw(&soak->random, FAULT_GAP_MS_SPREAD);
        server_sleep_ms(gap_ms); /* pacing */
        soak_harm_do(&soak->fleet, pair, fault->harm);
    }
    server_sleep_ms(FAULT_LASTS_MS_MIN + soak_draw(&soak->random, FAULT_GAP_MS_SPREAD));
}

/* ---- what must hold at the end ---- */

/* Asks the members of the tag's shard until one of them answers with an array. */
static redisReply *ledger_read(const struct soak_fleet *fleet, const struct soak_tag *tag,
                               uint64_t round) {
    struct patience patience = SOAK_WAIT;
    for (int attempt = 0;; attempt++) {
        redisContext *client =
            server_connect(&fleet->nodes[soak_sibling(tag->shard * SOAK_MEMBERS, attempt)]);
        redisReply *reply =
            redisCommand(client, "LRANGE %s 0 -1", soak_ledger_name(tag, round).text);
        redisFree(client);
        if (reply != NULL && reply->type == REDIS_REPLY_ARRAY) {
            return reply;
        }
        freeReplyObject(reply);
        if (attempt % SOAK_MEMBERS == SOAK_MEMBERS - 1) {
            soak_poll(fleet, &patience, "the owner of a ledger does not serve it");
        }
    }
}

static void expect_no_problem(struct soak_text problem) {
    ck_assert_msg(problem.text[0] == '\0', "%s", problem.text);
}

static void record_check(struct soak *soak, const struct soak_round *round) {
    const bool has_promises = round->plan.quorum != SOAK_LOOSE;
    for (int key = 0; key < SOAK_TAGS; key++) {
        redisReply *reply = ledger_read(&soak->fleet, &soak->tags.moving[key], round->number);
        uint64_t *values = calloc(reply->elements + 1, sizeof(*values));
        for (size_t i = 0; i < reply->elements; i++) {
            values[i] = strtoull(reply->element[i]->str, NULL, 10);
        }
        const struct soak_ledger ledger = {.key = key, .values = values, .count = reply->elements};
        if (has_promises) {
            expect_no_problem(soak_check_ledger(&round->record, &ledger));
        }
        soak->lengths[round->number][key] = ledger.count;
        free(values);
        freeReplyObject(reply);
    }
    for (int key = 0; has_promises && key < SOAK_REGISTERS; key++) {
        expect_no_problem(soak_check_register(&round->record, key));
    }
}

/* Later faults and moves have taken nothing from the ledgers of earlier rounds. */
static void expect_old_ledgers(const struct soak *soak) {
    for (uint64_t round = 0; round < settings.rounds; round++) {
        for (int key = 0; key < SOAK_TAGS; key++) {
            redisReply *reply = ledger_read(&soak->fleet, &soak->tags.moving[key], round);
            ck_assert_msg(reply->elements == soak->lengths[round][key],
                          "ledger %d of round %" PRIu64 " had %zu values, and now has %zu", key,
                          round, soak->lengths[round][key], reply->elements);
            freeReplyObject(reply);
        }
    }
}

/* ---- rounds ---- */

static void round_play(struct soak *soak, struct soak_round *round, struct cast *cast) {
    clients_start(soak, round, cast);
    expect_progress(round, "before the faults");
    expect_all_features(round);
    actor_start(&cast->mover, actor_draw(soak, round, 0), soak_mover_main);
    actor_start(&cast->tuner, actor_draw(soak, round, 0), soak_tuner_main);
    faults_begin(soak, round);
    if (soak_plan_is_survivable(&round->plan)) {
        expect_progress(round, "while the fault lasts");
    }
    soak_heal(&soak->fleet);
    round->is_healed = true;
    pthread_join(cast->tuner.thread, NULL);
    soak_restore_options(&soak->fleet);
    pthread_join(cast->mover.thread, NULL);
    expect_progress(round, "after the faults");
    clients_stop(round, cast);
}

static void round_run(struct soak *soak, uint64_t number) {
    struct cast *cast = calloc(1, sizeof(*cast));
    struct soak_round round = {
        .fleet = &soak->fleet,
        .tags = &soak->tags,
        .number = number,
        .plan = soak_plan_make(number, &soak->random),
        .record = {.journal = &soak->fleet.journal, .lock = PTHREAD_MUTEX_INITIALIZER},
    };
    round.shard = soak_draw(&soak->random, SOAK_SHARDS);
    soak_note(&soak->fleet.journal, SOAK_ROUND "%" PRIu64 ": %s", number,
              soak_plan_describe(&round.plan).text);
    round_play(soak, &round, cast);
    soak_settle(&soak->fleet);
    soak_note(&soak->fleet.journal,
              "%zu operations confirmed, %zu refused, %zu unknown; %" PRIu64
              " chains read at replicas; %" PRIu64 " invalidations",
              soak_record_count(&round.record, SOAK_CONFIRMED),
              soak_record_count(&round.record, SOAK_REFUSED),
              soak_record_count(&round.record, SOAK_UNKNOWN), (uint64_t)round.replica_reads,
              (uint64_t)round.invalidations);
    record_check(soak, &round);
    for (int node = 0; node < SOAK_NODES; node++) {
        soak_chain_check(&cast->chains[node]);
    }
    free(round.record.operations);
    free(cast);
}

START_TEST(all_features_keep_their_promises_under_kills_freezes_and_partitions) {
    if (!soak_network_make()) {
        return;
    }
    struct soak soak = {.lengths = calloc(settings.rounds, sizeof(*soak.lengths))};
    ck_assert_ptr_nonnull(soak.lengths);
    random_seed(&soak.random, settings.seed);
    soak_fleet_start(&soak.fleet, settings.journal);
    soak.tags = soak_tags_find();
    for (uint64_t number = 0; number < settings.rounds; number++) {
        round_run(&soak, number);
    }
    expect_old_ledgers(&soak);
    soak_fleet_stop(&soak.fleet);
    free(soak.lengths);
}
END_TEST

/* ---- the checks themselves ---- */

/* The operations follow each other without overlap, and all are about key 0. */
static struct soak_record record_of(struct soak_operation *operations, size_t count,
                                    const struct soak_journal *journal) {
    for (size_t i = 0; i < count; i++) {
        operations[i].began_ns = 2 * (int64_t)i;
        operations[i].ended_ns = 2 * (int64_t)i + 1;
    }
    return (struct soak_record){.journal = journal, .operations = operations, .count = count};
}

START_TEST(a_ledger_must_have_the_confirmed_values_once_and_in_their_places) {
    static const struct {
        uint64_t values[4];
        size_t count;
        const char *problem;
    } ends[] = {
        {{1, 2}, 2, ""},
        {{1, 2, 4}, 3, ""},
        {{1}, 1, "ledger 0: value 2 was confirmed, and is lost"},
        {{1, 4, 2}, 3, "ledger 0: value 2 is not at the place that was confirmed"},
        {{1, 2, 3}, 3, "ledger 0: value 3 was refused, but applied"},
        {{1, 2, 4, 4}, 4, "ledger 0: value 4 was applied twice"},
        {{1, 2, 5}, 3, "ledger 0 has values that nobody has written"},
    };
    struct soak_operation pushes[] = {
        {.verb = SOAK_RPUSH, .value = 1, .length = 1},
        {.verb = SOAK_RPUSH, .value = 2, .length = 2},
        {.verb = SOAK_RPUSH, .value = 3, .outcome = SOAK_REFUSED},
        {.verb = SOAK_RPUSH, .value = 4, .outcome = SOAK_UNKNOWN},
    };
    const struct soak_journal journal = soak_journal_open(tmpfile());
    const struct soak_record record = record_of(pushes, UNIT_COUNT(pushes), &journal);
    for (size_t i = 0; i < UNIT_COUNT(ends); i++) {
        const struct soak_ledger ledger = {.values = ends[i].values, .count = ends[i].count};
        const struct soak_text problem = soak_check_ledger(&record, &ledger);
        ck_assert_str_eq(problem.text, ends[i].problem);
    }
    fclose(journal.file);
}
END_TEST

START_TEST(a_read_must_show_the_last_confirmed_write_or_an_unknown_one) {
    struct soak_operation operations[] = {
        {.verb = SOAK_SET, .value = 1},
        {.verb = SOAK_SET, .value = 2},
        {.verb = SOAK_SET, .value = 3, .outcome = SOAK_REFUSED},
        {.verb = SOAK_SET, .value = 4, .outcome = SOAK_UNKNOWN},
        {.verb = SOAK_GET},
    };
    const struct soak_journal journal = soak_journal_open(tmpfile());
    const struct soak_record record = record_of(operations, UNIT_COUNT(operations), &journal);
    for (uint64_t value = 1; value <= 4; value++) {
        operations[UNIT_COUNT(operations) - 1].value = value;
        ck_assert((soak_check_register(&record, 0).text[0] == '\0') == (value == 2 || value == 4));
    }
    fclose(journal.file);
}
END_TEST

int main(int count, char **arguments) {
    (void)count;
    settings.seed = variable_number("TARN_SOAK_SEED", 1);
    settings.rounds = variable_number("TARN_SOAK_ROUNDS", ROUNDS_DEFAULT);
    settings.journal = tmpfile();
    Suite *suite = suite_create("soak");
    TCase *tcase = tcase_create("soak");
    tcase_set_timeout(tcase, UNIT_TIMEOUT_SECONDS + ROUND_SECONDS_MAX * (double)settings.rounds);
    tcase_add_test(tcase, a_ledger_must_have_the_confirmed_values_once_and_in_their_places);
    tcase_add_test(tcase, a_read_must_show_the_last_confirmed_write_or_an_unknown_one);
    tcase_add_test(tcase, all_features_keep_their_promises_under_kills_freezes_and_partitions);
    suite_add_tcase(suite, tcase);
    const int status = unit_run(suite);
    if (status != EXIT_SUCCESS || getenv("TARN_SOAK_SHOW") != NULL) {
        soak_journal_print(settings.journal);
    }
    if (status != EXIT_SUCCESS) {
        printf("failed; repeat it with: TARN_SOAK_SEED=%" PRIu64 " TARN_SOAK_ROUNDS=%" PRIu64
               " TARN_SERVER=%s %s\n",
               settings.seed, settings.rounds, getenv("TARN_SERVER"), arguments[0]);
    }
    return status;
}
