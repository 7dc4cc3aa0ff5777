#include "node/worker/state/features.h"

#include "core/commands/command.h"
#include "core/commands/effect.h"
#include "node/worker/admission/feature_admission.h"

/* SET key value, by an effect that not all versions know. */
static void novel_run(struct call *call) {
    struct place place;
    call_place(call, call->args[1], &place);
    call_emit(call, &place,
              &(struct effect){
                  .kind = EFFECT_PROBE, .value = call->args[2], .expiry_ms = ENTRY_NO_EXPIRY});
    reply_ok(call->reply);
}

/* Only the value "new" needs the level, as only some options of XADD do. */
static unsigned maybe_features(const struct span *args, uint32_t args_count) {
    return span_is(args[args_count - 1], "new") ? FEATURES_KNOWN : 0;
}

static const struct command novel_commands[] = {
    {.name = "novel",
     .arity = 3,
     .flags = COMMAND_WRITE,
     .keys = COMMAND_FIRST_KEY(KEY_OW),
     .features = FEATURES_KNOWN,
     .run = novel_run},
    {.name = "maybe",
     .arity = 3,
     .flags = COMMAND_WRITE,
     .keys = COMMAND_FIRST_KEY(KEY_OW),
     .find_features = maybe_features,
     .run = novel_run},
    {0},
};

#define WORKERS_OWN_COMMANDS novel_commands
#include "tests/unit/node/worker/workers.h"

enum side { CLUSTER, REPLICAS, SIDES };

static void limit(struct workers *workers, enum side side, unsigned used, unsigned known,
                  const char *behind) {
    struct features_limit limit = {.used = used, .known = known};
    snprintf(limit.behind, sizeof(limit.behind), "%s", behind);
    (side == CLUSTER ? features_limit_cluster : features_limit_replicas)(&workers->node.features,
                                                                         &limit);
    parking_wake(&workers->node, HOLD_FEATURES);
}

static void expect(struct workers *workers, const struct peer *peer, const char *command,
                   const char *reply) {
    peer_say(peer, command);
    workers_settle(workers);
    peer_expect(peer, reply);
}

#define REFUSAL                                                                                    \
    "-ERR Nodes of an older version cannot read the data that this command writes. Upgrade them "  \
    "first: 10.0.0.1:7000, 10.0.0.2:7000\r\n"

START_TEST(a_command_that_writes_what_is_new_is_refused_while_somebody_does_not_know_it) {
    struct workers *workers = workers_new(1);
    enum side side = (enum side)_i;
    struct peer peer = peer_new(workers, 0);
    limit(workers, side, FEATURES_OLDEST, FEATURES_OLDEST, "10.0.0.1:7000, 10.0.0.2:7000");
    expect(workers, &peer, "NOVEL key 1\r\nSET key 2\r\nGET key\r\n", REFUSAL "+OK\r\n$1\r\n2\r\n");
    ck_assert_uint_eq(atomic_load(&workers->node.features.wanted), 0);
    limit(workers, side, FEATURES_KNOWN, FEATURES_KNOWN, "");
    expect(workers, &peer, "NOVEL key 3\r\nGET key\r\n", "+OK\r\n$1\r\n3\r\n");
    /* A replica that comes now could not read the data anyway; in another cluster all is open. */
    limit(workers, side, FEATURES_OLDEST, FEATURES_OLDEST, "10.0.0.1:7000, 10.0.0.2:7000");
    expect(workers, &peer, "NOVEL key 4\r\n", side == REPLICAS ? "+OK\r\n" : REFUSAL);
    workers_free(workers);
    close(peer.fd);
}
END_TEST

START_TEST(it_waits_while_the_cluster_agrees_on_what_all_know) {
    struct workers *workers = workers_new(1);
    struct peer peer = peer_new(workers, 0);
    struct peer other = peer_new(workers, 0);
    limit(workers, CLUSTER, FEATURES_OLDEST, FEATURES_KNOWN, "");
    expect(workers, &peer, "NOVEL key 1\r\n", "");
    ck_assert_uint_eq(atomic_load(&workers->node.features.wanted), FEATURES_KNOWN);
    expect(workers, &other, "SET key 2\r\n", "+OK\r\n");
    workers_expect_parked(workers, 0, HOLD_FEATURES);
    limit(workers, CLUSTER, FEATURES_KNOWN, FEATURES_KNOWN, "");
    ck_assert_uint_eq(atomic_load(&workers->node.features.wanted), 0);
    workers_settle(workers);
    peer_expect(&peer, "+OK\r\n");
    expect(workers, &other, "GET key\r\n", "$1\r\n1\r\n");
    workers_free(workers);
    close(peer.fd);
    close(other.fd);
}
END_TEST

START_TEST(a_level_that_depends_on_the_arguments_is_checked_for_each_request) {
    struct workers *workers = workers_new(1);
    struct peer peer = peer_new(workers, 0);
    limit(workers, CLUSTER, FEATURES_OLDEST, FEATURES_OLDEST, "10.0.0.1:7000, 10.0.0.2:7000");
    expect(workers, &peer, "MAYBE key old\r\nMAYBE key new\r\nGET key\r\n",
           "+OK\r\n" REFUSAL "$3\r\nold\r\n");
    limit(workers, CLUSTER, FEATURES_OLDEST, FEATURES_OLDEST, "");
    expect(workers, &peer, "MAYBE key new\r\n",
           "-CLUSTERDOWN This node has not received the cluster topology. It is still joining, or "
           "was removed. Connect to another node\r\n");
    workers_free(workers);
    close(peer.fd);
}
END_TEST

START_TEST(all_writes_wait_for_the_oldest_level_and_reads_do_not) {
    struct workers *workers = workers_new(1);
    struct peer peer = peer_new(workers, 0);
    limit(workers, CLUSTER, 0, FEATURES_OLDEST, "");
    expect(workers, &peer, "GET key\r\nSET key 1\r\n", "$-1\r\n");
    workers_expect_parked(workers, 0, HOLD_FEATURES);
    limit(workers, CLUSTER, FEATURES_OLDEST, FEATURES_OLDEST, "");
    workers_settle(workers);
    peer_expect(&peer, "+OK\r\n");
    workers_free(workers);
    close(peer.fd);
}
END_TEST

int main(void) {
    Suite *suite = suite_create("features");
    TCase *tcase = tcase_create("admission");
    tcase_set_timeout(tcase, UNIT_TIMEOUT_SECONDS);
    tcase_add_loop_test(
        tcase, a_command_that_writes_what_is_new_is_refused_while_somebody_does_not_know_it, 0,
        SIDES);
    tcase_add_test(tcase, it_waits_while_the_cluster_agrees_on_what_all_know);
    tcase_add_test(tcase, a_level_that_depends_on_the_arguments_is_checked_for_each_request);
    tcase_add_test(tcase, all_writes_wait_for_the_oldest_level_and_reads_do_not);
    suite_add_tcase(suite, tcase);
    return unit_run(suite);
}
