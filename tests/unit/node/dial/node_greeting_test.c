#include "node/dial/node_greeting.h"

#include "tests/unit/unit.h"

#define REQUEST "*1\r\n$4\r\nLINK\r\n"

/* A greeting on a stream without a socket. */
struct scene {
    struct replica_identity identity;
    struct stream stream;
    struct node_dial dial;
    struct node_greeting greeting;
};

/* Begins the greeting of a node with this password and secret. */
static void scene_begin(struct scene *scene, struct replica_identity identity) {
    *scene = (struct scene){.identity = identity};
    scene->dial = (struct node_dial){.identity = &scene->identity, .stream = &scene->stream};
    node_greeting_begin(&scene->greeting, &scene->dial, (const char *[]){"LINK", NULL});
}

static void scene_end(struct scene *scene) {
    node_greeting_free(&scene->greeting);
    buffer_free(&scene->stream.out);
}

/* Forgets what the greeting has sent, and gives it the peer's bytes. */
static enum node_greeting_status answer(struct scene *scene, const char *bytes) {
    buffer_clear(&scene->stream.out);
    return node_greeting_take(&scene->greeting, span_of_string(bytes));
}

/* Whether the greeting has sent exactly this text since the last answer. */
static bool has_sent(const struct scene *scene, const char *text) {
    return span_equal(buffer_span(&scene->stream.out), span_of_string(text));
}

START_TEST(the_request_follows_the_login_and_later_bytes_are_the_links) {
    struct scene scene;
    scene_begin(&scene,
                (struct replica_identity){.user = "u", .password = "p", .cluster_secret = ""});
    ck_assert(has_sent(&scene, "*0\r\n*3\r\n$4\r\nAUTH\r\n$1\r\nu\r\n$1\r\np\r\n"));
    ck_assert_int_eq(answer(&scene, "+OK\r"), NODE_GREETING_GOES_ON);
    ck_assert(has_sent(&scene, ""));
    ck_assert_int_eq(answer(&scene, "\n"), NODE_GREETING_GOES_ON);
    ck_assert(has_sent(&scene, REQUEST));
    ck_assert_int_eq(answer(&scene, "+fine\r\nrest\n"), NODE_GREETING_DONE);
    ck_assert(span_is(scene.greeting.text, "fine"));
    ck_assert(span_is(node_greeting_rest(&scene.greeting), "rest\n"));
    scene_end(&scene);
}
END_TEST

START_TEST(only_a_peer_that_proves_the_secret_gets_the_request) {
    static const char *const secrets[] = {"secret", "other"};
    const struct replica_identity identity = {
        .user = "", .password = "unused", .cluster_secret = "secret"};
    struct scene scene;
    for (size_t i = 0; i < UNIT_COUNT(secrets); i++) {
        char nonce[HANDSHAKE_NONCE_BYTES];
        char digits[NODE_PROOF_DIGITS + 1];
        char line[2 * NODE_PROOF_DIGITS];
        scene_begin(&scene, identity);
        handshake_nonce_draw(nonce);
        snprintf(line, sizeof(line), "+%s\r\n", nonce);
        ck_assert_int_eq(answer(&scene, line), NODE_GREETING_GOES_ON);
        node_proof_make(&(struct node_proof){.of_replica = span_of_string(scene.dial.nonce),
                                             .of_primary = span_of_string(nonce)},
                        NODE_PROOF_OF_PRIMARY, span_of_string(secrets[i]), digits);
        snprintf(line, sizeof(line), "+%s\r\n", digits);
        ck_assert_int_eq(answer(&scene, line),
                         i == 0 ? NODE_GREETING_GOES_ON : NODE_GREETING_STRANGER);
        ck_assert(has_sent(&scene, i == 0 ? REQUEST : ""));
        scene_end(&scene);
    }
    scene_begin(&scene, identity);
    ck_assert_int_eq(answer(&scene, "+OK\r\n"), NODE_GREETING_STRANGER);
    scene_end(&scene);
}
END_TEST

START_TEST(errors_about_the_login_differ_from_other_errors_and_from_noise) {
    static char endless[NODE_GREETING_LINE_BYTES_MAX + 2];
    static const struct {
        const char *bytes;
        enum node_greeting_status status;
    } cases[] = {
        {"-NOAUTH log in\r\n", NODE_GREETING_DENIED},
        {"-WRONGPASS again\r\n", NODE_GREETING_DENIED},
        {"-NOPERM no\r\n", NODE_GREETING_DENIED},
        {"-LOADING wait\r\n", NODE_GREETING_REFUSED},
        {"-\r\n", NODE_GREETING_REFUSED},
        {"\n", NODE_GREETING_GARBLED},
        {"\r\n", NODE_GREETING_GARBLED},
        {"+OK\n", NODE_GREETING_GARBLED},
        {endless, NODE_GREETING_GARBLED},
    };
    memset(endless, '+', sizeof(endless) - 1);
    for (size_t i = 0; i < UNIT_COUNT(cases); i++) {
        struct scene scene;
        scene_begin(&scene,
                    (struct replica_identity){.user = "", .password = "", .cluster_secret = ""});
        ck_assert(has_sent(&scene, REQUEST));
        ck_assert_msg(answer(&scene, cases[i].bytes) == cases[i].status, "case %zu", i);
        scene_end(&scene);
    }
}
END_TEST

START_TEST(an_error_keeps_its_meaning_but_not_the_password) {
    static const struct {
        const char *bytes;
        const char *start;
        enum node_greeting_status status;
    } cases[] = {
        {"-ERR unknown command 'AUTH', with 'pass\r\n", "ERR unknown command 'AUTH'",
         NODE_GREETING_REFUSED},
        {"-proxy: bad token Password-42\r\n", "ERR (reply hidden", NODE_GREETING_REFUSED},
        {"-ERR AUTH password... failed\r\n", "ERR AUTH (reply hidden", NODE_GREETING_REFUSED},
        {"-WRONGPASS 'Password-42'\r\n", "WRONGPASS (reply hidden", NODE_GREETING_DENIED},
        {"-WRONGPASS invalid username-password pair or user is disabled.\r\n", "WRONGPASS invalid",
         NODE_GREETING_DENIED},
        {"-LOADING wait\r\n", "LOADING wait", NODE_GREETING_REFUSED},
    };
    for (size_t i = 0; i < UNIT_COUNT(cases); i++) {
        struct scene scene;
        scene_begin(&scene, (struct replica_identity){
                                .user = "", .password = "Password-42", .cluster_secret = ""});
        ck_assert_int_eq(answer(&scene, cases[i].bytes), cases[i].status);
        ck_assert_msg(span_starts_with(scene.greeting.text, span_of_string(cases[i].start)),
                      "case %zu", i);
        scene_end(&scene);
    }
}
END_TEST

int main(void) {
    const TTest *tests[] = {
        the_request_follows_the_login_and_later_bytes_are_the_links,
        only_a_peer_that_proves_the_secret_gets_the_request,
        errors_about_the_login_differ_from_other_errors_and_from_noise,
        an_error_keeps_its_meaning_but_not_the_password,
    };
    return unit_run(unit_suite("node_greeting", tests, UNIT_COUNT(tests)));
}
