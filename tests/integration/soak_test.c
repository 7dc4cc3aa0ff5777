/* All features at once keep their promises, under process, network, disk and clock faults.
 *
 * Six real nodes run with a write quorum, read leases, several workers and TLS (soak_fleet.h). Each
 * round goes through these steps:
 *
 *   1. Clients begin at every node (soak_clients.h, soak_accounts.h, soak_pipelines.h). Slots
 *      move, and options change (soak_operators.h).
 *   2. The faults of the round's plan begin (soak_plan.h). Under a single failure, all clients must
 *      make progress (soak_progress.h).
 *   3. The faults end. The same must hold now, and the move must end.
 *   4. The clients end, and the copies must become equal. Then the record is checked
 *      (soak_record.h). Slow disks and clock jumps must not have caused a failover.
 *
 * Without arguments, the program runs numbered rounds on one cluster. Otherwise it runs the named
 * scenarios (soak_scenarios.h), or all of them for "scenarios". tests/README.md lists the
 * environment variables.
 */
#include "tests/integration/soak_accounts.h"
#include "tests/integration/soak_operators.h"
#include "tests/integration/soak_pipelines.h"
#include "tests/integration/soak_progress.h"
#include "tests/integration/soak_scenarios.h"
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
    int64_t stall_ms_max;
    const struct soak_plan *scenario; /* NULL: numbered rounds */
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
    struct soak_actor tellers[SOAK_NODES];
    struct soak_chain chains[SOAK_NODES];
    struct soak_pipelines pipelines;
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

/* Starts the client threads of all nodes. */
static void clients_start(struct soak *soak, struct soak_round *round, struct cast *cast) {
    static_assert(offsetof(struct soak_chain, actor) == 0, "a chain's thread gets its actor");
    for (int i = 0; i < RECORDERS; i++) {
        struct soak_actor actor = actor_draw(soak, round, i % SOAK_NODES);
        actor.is_secure = i >= SOAK_NODES;
        actor_start(&cast->recorders[i], actor, soak_recorder_main);
    }
    for (int node = 0; node < SOAK_NODES; node++) {
        cast->chains[node].all = cast->chains;
        actor_start(&cast->caches[node], actor_draw(soak, round, node), soak_cache_main);
        if (soak_has_teller(round, node)) {
            actor_start(&cast->tellers[node], actor_draw(soak, round, node), soak_teller_main);
        }
        actor_start(&cast->chains[node].actor, actor_draw(soak, round, node), soak_chain_main);
    }
    actor_start(&cast->pipelines.writer, actor_draw(soak, round, 0), soak_series_main);
    actor_start(&cast->pipelines.reader, actor_draw(soak, round, 0), soak_pipeline_main);
}

/* Waits until each client has finished its current request. */
static void clients_stop(struct soak_round *round, const struct cast *cast) {
    round->ends = true;
    for (int i = 0; i < RECORDERS; i++) {
        pthread_join(cast->recorders[i].thread, NULL);
    }
    for (int node = 0; node < SOAK_NODES; node++) {
        pthread_join(cast->caches[node].thread, NULL);
        if (soak_has_teller(round, node)) {
            pthread_join(cast->tellers[node].thread, NULL);
        }
        pthread_join(cast->chains[node].actor.thread, NULL);
    }
    pthread_join(cast->pipelines.writer.thread, NULL);
    pthread_join(cast->pipelines.reader.thread, NULL);
}

/* ---- what must happen while the clients run ---- */

/* Without reads at replicas and without invalidations, the checks would prove too little. */
static void expect_all_features(const struct soak_round *round) {
    for (struct patience patience = SOAK_WAIT;
         round->replica_reads == 0 || round->invalidations == 0;) {
        soak_poll(round->fleet, &patience, "no replica serves a read, or no key is invalidated");
    }
}

/* ---- faults ---- */

/* Chooses a node for each role that a fault can name. */
static void roles_find(struct soak *soak, const struct soak_round *round, int nodes[SOAK_ROLES]) {
    const int primary = soak_find_primary(&soak->fleet, round->shard, 0);
    nodes[SOAK_PRIMARY] = primary >= 0 ? primary : round->shard * SOAK_MEMBERS;
    nodes[SOAK_REPLICA] = soak_sibling(nodes[SOAK_PRIMARY], 1 + soak_draw(&soak->random, 2));
    const int other_shard = (round->shard + 1) % SOAK_SHARDS;
    const int other = soak_find_primary(&soak->fleet, other_shard, 0);
    nodes[SOAK_OTHER_PRIMARY] = other >= 0 ? other : other_shard * SOAK_MEMBERS;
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
                               struct soak_text name) {
    struct patience patience = SOAK_WAIT;
    for (int attempt = 0;; attempt++) {
        redisContext *client =
            server_connect(&fleet->nodes[soak_sibling(tag->shard * SOAK_MEMBERS, attempt)]);
        redisReply *reply = redisCommand(client, "LRANGE %s 0 -1", name.text);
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

/* Converts a ledger's elements to numbers. The caller frees them. */
static uint64_t *ledger_values(const redisReply *reply) {
    uint64_t *values = calloc(reply->elements + 1, sizeof(*values));
    for (size_t i = 0; i < reply->elements; i++) {
        values[i] = strtoull(reply->element[i]->str, NULL, 10);
    }
    return values;
}

/* Checks the invariants of soak_accounts.h. */
static void accounts_check(const struct soak_round *round) {
    const int count = soak_accounts_count(round);
    struct soak_ledger ledgers[SOAK_ACCOUNTS_MAX];
    uint64_t *values[SOAK_ACCOUNTS_MAX];
    soak_note(&round->fleet->journal, "%zu transfers acknowledged, %zu refused, %zu unknown",
              soak_record_count(&round->transfers, SOAK_CONFIRMED) / 2,
              soak_record_count(&round->transfers, SOAK_REFUSED) / 2,
              soak_record_count(&round->transfers, SOAK_UNKNOWN) / 2);
    for (int i = 0; i < count; i++) {
        redisReply *reply = ledger_read(round->fleet, soak_account_tag(round, i),
                                        soak_account_key(round, i, "transfers"));
        values[i] = ledger_values(reply);
        ledgers[i] = (struct soak_ledger){.key = i, .values = values[i], .count = reply->elements};
        freeReplyObject(reply);
    }
    for (int i = 0; i < count; i++) {
        expect_no_problem(
            soak_check_transfers(&round->transfers, &ledgers[i], ledgers, (size_t)count));
        if (soak_plan_is_durable(&round->plan)) {
            expect_no_problem(soak_check_ledger(&round->transfers, &ledgers[i]));
        }
    }
    for (int i = 0; i < count; i++) {
        free(values[i]);
    }
    ck_assert_msg(round->wrong_sums == 0, "a cross-shard read saw part of a transfer");
}

/* Checks the registers and ledgers of the cluster clients, and remembers the ledgers' lengths. */
static void record_check(struct soak *soak, const struct soak_round *round) {
    const bool has_promises = soak_plan_is_durable(&round->plan);
    for (int key = 0; key < SOAK_TAGS; key++) {
        const struct soak_tag *tag = &soak->tags.moving[key];
        redisReply *reply = ledger_read(&soak->fleet, tag, soak_ledger_name(tag, round->number));
        uint64_t *values = ledger_values(reply);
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
            const struct soak_tag *tag = &soak->tags.moving[key];
            redisReply *reply = ledger_read(&soak->fleet, tag, soak_ledger_name(tag, round));
            ck_assert_msg(reply->elements == soak->lengths[round][key],
                          "ledger %d of round %" PRIu64 " had %zu values, and now has %zu", key,
                          round, soak->lengths[round][key], reply->elements);
            freeReplyObject(reply);
        }
    }
}

/* ---- rounds ---- */

/* Sets the options that the plan specifies. */
static void round_configure(const struct soak_round *round) {
    if (round->plan.appendfsync != NULL) {
        soak_set_options(round->fleet, soak_format("appendfsync %s", round->plan.appendfsync).text);
    }
    if (round->plan.quorum == SOAK_DEFAULTS) {
        soak_set_options(round->fleet, "write-quorum 1 cluster-replica-reads stale");
    }
}

/* Runs the clients before, during and after the faults. */
static void round_play(struct soak *soak, struct soak_round *round, struct cast *cast) {
    round_configure(round);
    clients_start(soak, round, cast);
    soak_expect_progress(round, "before the faults", 0);
    expect_all_features(round);
    eventually_int(cast->pipelines.checked_reads, >, 0);
    actor_start(&cast->mover, actor_draw(soak, round, 0), soak_mover_main);
    actor_start(&cast->tuner, actor_draw(soak, round, 0), soak_tuner_main);
    faults_begin(soak, round);
    if (soak_plan_is_survivable(&round->plan)) {
        soak_expect_progress(round, "while the fault lasts",
                             round->plan.is_brief ? 0 : SOAK_LASTING_MS);
    }
    soak_heal(&soak->fleet);
    round->is_healed = true;
    pthread_join(cast->tuner.thread, NULL);
    round_configure(round);
    soak_set_options(&soak->fleet, SOAK_OPTIONS(""));
    pthread_join(cast->mover.thread, NULL);
    soak_expect_progress(round, "after the faults", 0);
    clients_stop(round, cast);
}

/* Plans, plays and checks one round. */
static void round_run(struct soak *soak, uint64_t number) {
    struct cast *cast = calloc(1, sizeof(*cast));
    struct soak_round round = {
        .fleet = &soak->fleet,
        .tags = &soak->tags,
        .number = number,
        .plan =
            settings.scenario != NULL ? *settings.scenario : soak_plan_make(number, &soak->random),
        .record = {.journal = &soak->fleet.journal, .lock = PTHREAD_MUTEX_INITIALIZER},
        .transfers = {.journal = &soak->fleet.journal, .lock = PTHREAD_MUTEX_INITIALIZER},
        .stall_ms_max = settings.stall_ms_max,
    };
    round.shard = soak_draw(&soak->random, SOAK_SHARDS);
    soak_note(&soak->fleet.journal, SOAK_ROUND "%" PRIu64 ": %s", number,
              soak_plan_describe(&round.plan).text);
    const bool is_benign = soak_plan_count_failures(&round.plan) == 0;
    const struct soak_text before =
        is_benign ? soak_describe_primaries(&soak->fleet) : (struct soak_text){""};
    round_play(soak, &round, cast);
    soak_settle(&soak->fleet);
    if (is_benign) {
        const struct soak_text after = soak_describe_primaries(&soak->fleet);
        ck_assert_msg(strcmp(before.text, after.text) == 0,
                      "unnecessary failover: the primaries were%s, and are%s", before.text,
                      after.text);
    }
    soak_note(&soak->fleet.journal,
              "%zu operations confirmed, %zu refused, %zu unknown; %" PRIu64
              " chains read at replicas; %" PRIu64 " invalidations",
              soak_record_count(&round.record, SOAK_CONFIRMED),
              soak_record_count(&round.record, SOAK_REFUSED),
              soak_record_count(&round.record, SOAK_UNKNOWN), (uint64_t)round.replica_reads,
              (uint64_t)round.invalidations);
    record_check(soak, &round);
    accounts_check(&round);
    for (int node = 0; node < SOAK_NODES; node++) {
        soak_chain_check(&cast->chains[node]);
    }
    free(round.record.operations);
    free(round.transfers.operations);
    free(cast);
}

START_TEST(all_features_keep_their_promises_under_faults) {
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

START_TEST(a_transfer_must_be_in_two_ledgers_in_the_same_order) {
    static const uint64_t own[] = {1, 2};
    static const struct {
        uint64_t other[2];
        const char *problem;
    } ends[] = {
        {{1, 2}, ""},
        {{1, 3}, "transfer 2 is not atomic"},
        {{2, 1}, "transfer 2 is repeated or out of order"},
    };
    const struct soak_record record = {.count = 0};
    for (size_t i = 0; i < UNIT_COUNT(ends); i++) {
        const struct soak_ledger ledgers[] = {{.values = own, .count = 2},
                                              {.values = ends[i].other, .count = 2}};
        const struct soak_text problem = soak_check_transfers(&record, &ledgers[0], ledgers, 2);
        ck_assert_str_eq(problem.text, ends[i].problem);
    }
}
END_TEST

/* Runs a scenario, or the numbered rounds for NULL, on a new cluster. Returns the exit status. */
static int suite_run(const char *program, const struct soak_plan *scenario) {
    settings.scenario = scenario;
    settings.rounds = variable_number("TARN_SOAK_ROUNDS", scenario != NULL ? 1 : ROUNDS_DEFAULT);
    settings.journal = tmpfile();
    const char *name = scenario != NULL ? scenario->name : "soak";
    Suite *suite = suite_create(name);
    TCase *tcase = tcase_create(name);
    tcase_set_timeout(tcase, UNIT_TIMEOUT_SECONDS + ROUND_SECONDS_MAX * (double)settings.rounds);
    if (scenario == NULL) {
        tcase_add_test(tcase, a_ledger_must_have_the_confirmed_values_once_and_in_their_places);
        tcase_add_test(tcase, a_read_must_show_the_last_confirmed_write_or_an_unknown_one);
        tcase_add_test(tcase, a_transfer_must_be_in_two_ledgers_in_the_same_order);
    }
    tcase_add_test(tcase, all_features_keep_their_promises_under_faults);
    suite_add_tcase(suite, tcase);
    const int status = unit_run(suite);
    if (status != EXIT_SUCCESS || getenv("TARN_SOAK_SHOW") != NULL) {
        soak_journal_print(settings.journal);
    }
    if (status != EXIT_SUCCESS) {
        printf("failed; repeat it with: TARN_SOAK_SEED=%" PRIu64 " TARN_SOAK_ROUNDS=%" PRIu64
               " TARN_SERVER=%s %s %s\n",
               settings.seed, settings.rounds, getenv("TARN_SERVER"), program,
               scenario != NULL ? name : "");
    }
    fclose(settings.journal);
    fflush(stdout);
    return status;
}

/* Runs the scenarios that an argument selects. Returns the exit status. */
static int scenarios_run(const char *program, const char *argument) {
    int status = EXIT_SUCCESS;
    bool is_known = false;
    for (size_t i = 0; i < UNIT_COUNT(soak_scenarios); i++) {
        if (strcmp(argument, "scenarios") == 0 || strcmp(argument, soak_scenarios[i].name) == 0) {
            is_known = true;
            status |= suite_run(program, &soak_scenarios[i]);
        }
    }
    if (!is_known) {
        fprintf(stderr, "Unknown scenario '%s': see tests/integration/soak_scenarios.h\n",
                argument);
    }
    return is_known ? status : EXIT_FAILURE;
}

int main(int count, char **arguments) {
    settings.seed = variable_number("TARN_SOAK_SEED", 1);
    settings.stall_ms_max = (int64_t)variable_number("TARN_SOAK_STALL_MS", SOAK_PATIENCE_MS / 2);
    int status = count == 1 ? suite_run(arguments[0], NULL) : EXIT_SUCCESS;
    for (int i = 1; i < count; i++) {
        status |= scenarios_run(arguments[0], arguments[i]);
    }
    return status;
}
