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
    return span_is(args[args_count - 1], "new") ? FEATURES_PROBE : 0;
}

static const struct command novel_commands[] = {
    {.name = "novel",
     .arity = 3,
     .flags = COMMAND_WRITE,
     .keys = COMMAND_FIRST_KEY(KEY_OW),
     .features = FEATURES_PROBE,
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

static void limit(struct workers *workers, enum features_side side, unsigned used, unsigned known,
                  const char *behind) {
    struct features_limit limit = {.used = used, .known = known};
    snprintf(limit.behind, sizeof(limit.behind), "%s", behind);
    features_limit(&workers->node.features, side, &limit);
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
    enum features_side side = (enum features_side)_i;
    features_init(&workers->node.features);
    struct peer peer = peer_new(workers, 0);
    limit(workers, side, 0, 0, "10.0.0.1:7000, 10.0.0.2:7000");
    expect(workers, &peer, "NOVEL key 1\r\nSET key 2\r\nGET key\r\n", REFUSAL "+OK\r\n$1\r\n2\r\n");
    ck_assert_uint_eq(atomic_load(&workers->node.features.wanted), 0);
    limit(workers, side, FEATURES_KNOWN, FEATURES_KNOWN, "");
    expect(workers, &peer, "NOVEL key 3\r\nGET key\r\n", "+OK\r\n$1\r\n3\r\n");
    /* A replica that comes now could not read the data anyway; in another cluster all is open. */
    limit(workers, side, 0, 0, "10.0.0.1:7000, 10.0.0.2:7000");
    expect(workers, &peer, "NOVEL key 4\r\n", side == FEATURES_OF_REPLICAS ? "+OK\r\n" : REFUSAL);
    features_free(&workers->node.features);
    workers_free(workers);
    close(peer.fd);
}
END_TEST

START_TEST(it_waits_while_the_cluster_agrees_on_what_all_know) {
    struct workers *workers = workers_new(1);
    features_init(&workers->node.features);
    struct peer peer = peer_new(workers, 0);
    struct peer other = peer_new(workers, 0);
    limit(workers, FEATURES_OF_CLUSTER, 0, FEATURES_PROBE, "");
    expect(workers, &peer, "NOVEL key 1\r\n", "");
    ck_assert_uint_eq(atomic_load(&workers->node.features.wanted), FEATURES_PROBE);
    expect(workers, &other, "SET key 2\r\n", "+OK\r\n");
    workers_expect_parked(workers, 0, HOLD_FEATURES);
    limit(workers, FEATURES_OF_CLUSTER, FEATURES_PROBE, FEATURES_PROBE, "");
    ck_assert_uint_eq(atomic_load(&workers->node.features.wanted), 0);
    workers_settle(workers);
    peer_expect(&peer, "+OK\r\n");
    expect(workers, &other, "GET key\r\n", "$1\r\n1\r\n");
    features_free(&workers->node.features);
    workers_free(workers);
    close(peer.fd);
    close(other.fd);
}
END_TEST

START_TEST(a_level_that_depends_on_the_arguments_is_checked_for_each_request) {
    struct workers *workers = workers_new(1);
    features_init(&workers->node.features);
    struct peer peer = peer_new(workers, 0);
    limit(workers, FEATURES_OF_CLUSTER, 0, 0, "10.0.0.1:7000, 10.0.0.2:7000");
    expect(workers, &peer, "MAYBE key old\r\nMAYBE key new\r\nGET key\r\n",
           "+OK\r\n" REFUSAL "$3\r\nold\r\n");
    limit(workers, FEATURES_OF_CLUSTER, 0, 0, "");
    expect(workers, &peer, "MAYBE key new\r\n",
           "-CLUSTERDOWN This node has not received the cluster topology. It is still joining, or "
           "was removed. Connect to another node\r\n");
    features_free(&workers->node.features);
    workers_free(workers);
    close(peer.fd);
}
END_TEST

START_TEST(a_running_command_can_request_a_level) {
    struct workers *workers = workers_new(1);
    struct node *node = &workers->node;
    struct buffer error = BUFFER_EMPTY;
    features_init(&node->features);
    limit(workers, FEATURES_OF_CLUSTER, FEATURES_SITES, FEATURES_AGING, "");
    ck_assert(!feature_admission_request_level(node, FEATURES_AGING, &error));
    ck_assert_mem_eq(error.bytes, "TRYAGAIN", strlen("TRYAGAIN"));
    ck_assert_uint_eq(atomic_load(&node->features.wanted), FEATURES_AGING);
    limit(workers, FEATURES_OF_CLUSTER, FEATURES_AGING, FEATURES_AGING, "");
    ck_assert(feature_admission_request_level(node, FEATURES_AGING, &error));
    buffer_free(&error);
    features_free(&node->features);
    workers_free(workers);
}
END_TEST

int main(void) {
    Suite *suite = suite_create("features");
    TCase *tcase = tcase_create("admission");
    tcase_set_timeout(tcase, UNIT_TIMEOUT_SECONDS);
    tcase_add_loop_test(
        tcase, a_command_that_writes_what_is_new_is_refused_while_somebody_does_not_know_it, 0,
        FEATURES_SIDES);
    tcase_add_test(tcase, it_waits_while_the_cluster_agrees_on_what_all_know);
    tcase_add_test(tcase, a_level_that_depends_on_the_arguments_is_checked_for_each_request);
    tcase_add_test(tcase, a_running_command_can_request_a_level);
    suite_add_tcase(suite, tcase);
    return unit_run(suite);
}
