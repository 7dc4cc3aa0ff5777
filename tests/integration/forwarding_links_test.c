/* The links between a front and an owner: who may open one, TLS, and peers that are old, break off
 * or send nonsense. */
#include "base/random.h"
#include "node/forwarding/tunnel_words.h"
#include "tests/integration/tls.h"
#include "tests/integration/tunnels.h"

#include <netinet/in.h>
#include <netinet/tcp.h>
#include <sys/socket.h>

#define LARGE_BYTES ((size_t)2 * 1024 * 1024)

/* The key "a" is on the owner's shard. */
enum { FRONT, OWNER, NODES };

/* Starts two nodes with a shard each. */
static void pair_start(struct server nodes[NODES], const char *option) {
    faces_start(nodes, NODES, patient_options(option).bytes);
    faces_form(nodes, NODES, NODES);
}

/* Asks at the node's standalone port until the answer has the part. */
static void front_expect_soon(const struct server *node, const char *part, const char *command) {
    const struct server face = standalone_of(node);
    node_expect_soon(&face, part, command);
}

START_TEST(a_link_needs_a_user_with_all_rights) {
    struct server nodes[NODES];
    pair_start(nodes, server_worker_options[_i]);
    redisContext *admin = server_connect(&nodes[OWNER]);
    redisContext *client = standalone_connect(&nodes[FRONT]);
    EXPECT(admin, "+OK", "ACL SETUSER node on >secret +psync +replconf");
    EXPECT(admin, "+OK", "CONFIG SET requirepass other");
    EXPECT_PART(client, "the node refuses the link. Set cluster-secret", "SET a 1");
    node_do(&nodes[FRONT], "CONFIG SET masteruser node masterauth secret");
    front_expect_soon(&nodes[FRONT], "only a user with all permissions", "SET a 1");
    EXPECT(admin, "nil", "GET a");
    EXPECT(admin, "+OK", "ACL SETUSER node ~* &* +@all");
    expect_soon(client, "+OK", "SET a 1");

    EXPECT(admin, "+OK", "ACL SETUSER node -flushall");
    eventually_part(client_ask(client, "GET a").bytes, "all permissions may");
    redisFree(admin);
    redisFree(client);
    nodes_stop(nodes, NODES);
}
END_TEST

START_TEST(with_a_secret_and_tls_only_nodes_open_links) {
    struct certificates all = certificates_make();
    struct server nodes[NODES];
    struct tls_server face = {.certificates = &all};
    for (size_t i = NODES; i-- > 0;) {
        face.port = server_free_port();
        nodes[i] = face_start(
            text_of("%s %s --cluster-standalone-tls-port %d --tls-replication yes "
                    "--tls-expected-peer-name other.test --cluster-secret 0123456789abcdef0123",
                    patient_options(server_worker_options[_i]).bytes,
                    tls_arguments(&all, server_free_port(), "good").text, face.port)
                .bytes);
    }
    faces_form(nodes, NODES, NODES);
    redisContext *admin = server_connect(&nodes[OWNER]);
    EXPECT_PART(admin, "-NOPERM only a node authenticated with cluster-secret",
                "REPLCONF tarn-forward 1");
    EXPECT(admin, "+OK", "CONFIG SET requirepass other");
    struct tls_client *client = tls_connect(&face, "good");
    /* The front expects another certificate at first. */
    node_do(&nodes[FRONT], "CONFIG SET cluster-forward-timeout 100");
    front_expect_soon(&nodes[FRONT], "-CLUSTERDOWN The request was not executed", "GET a");
    node_do(&nodes[FRONT], "CONFIG SET cluster-forward-timeout 100000");
    node_do(&nodes[FRONT], "CONFIG SET tls-expected-peer-name localhost");
    expect_soon(client->redis, "nil", "GET a");
    ck_assert_str_eq(client_ask_with(client->redis, "SET a", LARGE_BYTES).bytes, "+OK");
    redisReply *reply = redisCommand(client->redis, "GET a");
    ck_assert_uint_eq(strspn(reply->str, "x"), LARGE_BYTES);
    freeReplyObject(reply);
    tls_disconnect(client);
    redisFree(admin);

    nodes_stop(nodes, NODES);
    certificates_remove(&all);
}
END_TEST

/* Returns the word `client`, with one of its numbers changed. */
static struct reply_text client_word(enum client_word changed, const char *value) {
    struct reply_text word = text_of("\"\" client default peer name");
    for (uint32_t i = CLIENT_WORD_DATABASE; i < CLIENT_WORDS; i++) {
        word = text_of("%s %s", word.bytes, i == changed ? value : "0");
    }
    return text_of("%s\n", word.bytes);
}

/* Each bad word closes its tunnel, and nothing behind the word runs. */
static void check_bad_words(const redisContext *link) {
    const struct reply_text words[] = {
        text_of("\"\" unknown\n"),
        text_of("\"\" client default\n"),
        text_of("\"\" go\n"),
        text_of("\"\" go x\n"),
        text_of("\"\" multi 1\n"),
        text_of("\"\" budget 4294967296\n"),
        text_of("\"\" validate 1\n"),
        text_of("\"\" accept 1\n"),
        text_of("\"\" resume -1 note\n"),
        client_word(CLIENT_WORD_DATABASE, "16"),
        client_word(CLIENT_WORD_DATABASE, "-1"),
        client_word(CLIENT_WORD_PROTOCOL, "x"),
        client_word(CLIENT_WORD_MEMBERS, "100000"),
        client_word(CLIENT_WORD_TIMEOUT, "-2"),
        text_of("*1\r\n$x\r\n"),
    };
    for (size_t i = 0; i < UNIT_COUNT(words); i++) {
        struct reply_text text = {.length = 0};
        uint32_t tunnel = 0;
        frame_send(link, MUX_OPEN, 0, "");
        frame_send(
            link, MUX_DATA, 0,
            text_of("%s%sSET a bad\n", client_word(CLIENT_WORDS, "").bytes, words[i].bytes).bytes);
        while (frame_read(link, &tunnel, &text) != MUX_CLOSE) {
            ck_assert_msg(strstr(text.bytes, "+OK") == NULL, "%s is taken", words[i].bytes);
        }
        frame_send(link, MUX_CLOSE, 0, "");
    }
}

/* Fuzzes read stretches with seeded sequences of control messages and requests. Every tunnel must
 * end, and the statistics must not have more GETs than were sent. */
static void check_random_stretches(const struct server *owner, const redisContext *link) {
    static const char *const lines[] = {
        "GET {a}text",
        "\"\" optimistic \"\"",
        "\"\" optimistic \"x\\x00x\"",
        "\"\" validate 0",
        "\"\" validate 2",
        "\"\" validate 18446744073709551615",
        "\"\" accept 1",
        "\"\" accept 4294967296",
        "\"\" budget 0",
        "\"\" budget 20",
        "\"\" go 0",
        "\"\" multi",
        "\"\" caching",
        "MGET {a}text {a}missing",
        "LLEN {a}text",
        "STRLEN b",
        "STRLEN",
        "UNKNOWN",
        "PING",
        "EXEC",
        "SET {a}text value",
    };
    struct random random;
    unsigned long long gets = 0;
    random_seed(&random, 1);
    for (int round = 0; round < SERVER_SHARE(3000); round++) {
        struct reply_text text =
            text_of("%s\"\" optimistic xxxx\n", client_word(CLIENT_WORDS, "").bytes);
        uint32_t tunnel = 0;
        for (uint64_t left = random_below(&random, 12); left > 0; left--) {
            const uint64_t line = random_below(&random, UNIT_COUNT(lines));
            text = text_of("%s%s\n", text.bytes, lines[line]);
            gets += line == 0;
        }
        frame_send(link, MUX_OPEN, 0, "");
        frame_send(link, MUX_DATA, 0, text_of("%s\"\" validate x\n", text.bytes).bytes);
        do {
            text.length = 0;
        } while (frame_read(link, &tunnel, &text) != MUX_CLOSE);
        frame_send(link, MUX_CLOSE, 0, "");
    }
    const struct reply_text statistics = node_ask(owner, "INFO commandstats");
    const char *calls = strstr(statistics.bytes, "cmdstat_get:calls=");
    ck_assert_ptr_nonnull(calls);
    ck_assert_uint_le(strtoull(strchr(calls, '=') + 1, NULL, 10), gets);
}

/* Several transactions of one front wait for the same slot, and the front falls silent. The last
 * one gets no pin, so the slot is not blocked once for each transaction. */
static void check_silent_front(const struct server *owner) {
    enum { TUNNELS = 8 };
    node_do(owner, "CONFIG SET cluster-node-timeout 1000");
    redisContext *link = link_dial(owner);
    for (uint32_t i = 0; i < TUNNELS; i++) {
        frame_send(link, MUX_OPEN, i, "");
        frame_send(link, MUX_DATA, i,
                   text_of("%s\"\" part 0\nSET {a}pinned 1\n\"\" exec p \"\" \"\"\n",
                           client_word(CLIENT_WORDS, "").bytes)
                       .bytes);
    }
    /* frame_read() would answer the owner's ping. */
    char bytes[SERVER_REPLY_TEXT_BYTES] = "";
    for (uint32_t answers = 0; answers < TUNNELS;) {
        client_receive(link, bytes, MUX_HEADER_BYTES);
        const uint32_t rest = bytes_load_u32(bytes + sizeof(uint32_t));
        const size_t length = rest & ((1U << FRAME_LENGTH_BITS) - 1);
        ck_assert_uint_lt(length, sizeof(bytes));
        client_receive(link, bytes, length);
        bytes[length] = '\0';
        answers += rest >> FRAME_LENGTH_BITS == MUX_DATA;
        ck_assert_msg(answers != 1 || length == 0 || bytes[0] == '$', "the first one has no pin");
    }
    ck_assert_str_eq(bytes, "*-1\r\n");
    redisFree(link);
}

START_TEST(an_owner_refuses_until_the_front_says_go_and_survives_nonsense) {
    struct server nodes[NODES];
    struct reply_text text;
    pair_start(nodes, server_worker_options[_i]);
    redisContext *link = link_dial(&nodes[OWNER]);
    check_bad_words(link);
    check_random_stretches(&nodes[OWNER], link);
    frame_send(link, MUX_OPEN, 0, "");
    frame_send(link, MUX_DATA, 0, "SET a nobody\n");
    frames_expect_text(link, "has no user ''");
    frame_send(link, MUX_DATA, 0, client_word(CLIENT_WORDS, "").bytes);
    frame_send(link, MUX_DATA, 0, "INCR a\nINCR b\nINCR a\n");
    frames_read_until(link, "?F\r\n", &text);
    ck_assert_str_eq(text.bytes, ":1\r\n?H\r\n?F\r\n");
    frame_send(link, MUX_DATA, 0, "\"\" go 0\nINCR a\n");
    frames_expect_text(link, ":2\r\n");
    /* The rest of an earlier wait replaces the request's own timeout. A note of the wrong size is
     * left aside. */
    frame_send(link, MUX_DATA, 0, "\"\" resume 1 odd\nXREAD BLOCK 0 STREAMS {a}stream $\n");
    frames_expect_text(link, "*-1\r\n");
    frame_send(link, MUX_FRAMES, 0, "");
    expect_closed(link);
    redisFree(link);

    redisContext *client = standalone_connect(&nodes[OWNER]);
    EXPECT_PART(client, "-ERR", "REPLCONF tarn-forward 1");
    pipeline_send(client, "SELECT 0\n\"\" go 0\nGET b\nGET a\n");
    EXPECT_NEXT(client, "+OK");
    expect_next_part(client, "-ERR unknown command");
    EXPECT_NEXT(client, "nil");
    EXPECT_NEXT(client, "2");
    redisFree(client);
    check_silent_front(&nodes[OWNER]);
    nodes_stop(nodes, NODES);
}
END_TEST

/* A blocked request takes its note and the rest of its timeout to its next try. */
static void check_resumption(redisContext *client, const redisContext *link) {
    struct reply_text text;
    client_send(client, "BLPOP a 0");
    const uint32_t tunnel = frames_expect_text(link, "BLPOP");
    frame_send(link, MUX_DATA, tunnel, TUNNEL_WAITS ":900000\r\n$4\r\nnote\r\n?H\r\n");
    frames_read_until(link, "BLPOP", &text);
    const char *word = strstr(text.bytes, "resume\r\n$6\r\n");
    ck_assert_msg(word != NULL && strstr(word, "\r\nnote\r\n") != NULL, "%s", text.bytes);
    ck_assert_int_le(strtol(word + strlen("resume\r\n$6\r\n"), NULL, 10), 900000);
    frame_send(link, MUX_DATA, tunnel, "*-1\r\n");
    EXPECT_NEXT(client, "nil");
}

/* A pop is not sent again once its client has left, though it has not blocked yet. */
static void check_leaver(const struct server *front, const struct false_owner *owner) {
    struct reply_text text;
    redisContext *client = standalone_connect(front);
    client_send(client, "BLPOP a 0");
    redisContext *link = false_owner_accept(owner, "+OK\r\n");
    uint32_t tunnel = frames_read_until(link, "BLPOP", &text);
    redisFree(client);
    frame_send(link, MUX_DATA, tunnel, "?H\r\n");
    text = (struct reply_text){.length = 0};
    while (frame_read(link, &tunnel, &text) != MUX_CLOSE) {
        ck_assert_str_eq(text.bytes, "");
    }
    frame_send(link, MUX_FRAMES, 0, "");
    expect_closed(link);
    redisFree(link);
}

/* A reply that makes no sense closes its client. */
static void check_bad_replies(const struct server *front, const struct false_owner *owner) {
    static const char *const replies[] = {"$x\r\n", "+OK\r\n+OK\r\n",
                                          TUNNEL_WAITS "\r\r\n+note\r\n"};
    for (size_t i = 0; i < UNIT_COUNT(replies); i++) {
        redisContext *client = standalone_connect(front);
        client_send(client, "GET a");
        redisContext *link = false_owner_accept(owner, "+OK\r\n");
        frame_send(link, MUX_DATA, frames_expect_text(link, "GET"), replies[i]);
        expect_closed(client);
        frame_send(link, MUX_OPEN, 0, ""); /* No owner may send this frame. */
        expect_closed(link);
        redisFree(link);
        redisFree(client);
    }
}

START_TEST(a_front_repeats_only_what_cannot_have_changed_anything) {
    struct server nodes[NODES];
    pair_start(nodes, server_worker_options[_i]);
    const struct false_owner owner = false_owner_begin(&nodes[OWNER], &nodes[FRONT]);
    redisContext *client = standalone_connect(&nodes[FRONT]);
    client_send(client, "SET a 1");
    redisFree(false_owner_accept(&owner, "-NOPERM no\r\n"));
    expect_next_part(client,
                     text_of("-ERR The request was not executed because 127.0.0.1:%d cannot "
                             "serve its keys: the node refuses the link",
                             owner.port)
                         .bytes);

    /* The front rests before it dials that node again. */
    struct pollfd ready[] = {{.fd = owner.listener, .events = POLLIN},
                             {.fd = client->fd, .events = POLLIN}};
    client_send(client, "INCR a");
    for (struct patience patience = PATIENCE; poll(ready, 2, -1) > 0 && ready[0].revents == 0;) {
        expect_next_part(client, "refuses the link");
        patience_wait(&patience, "the node does not connect again");
        client_send(client, "INCR a");
    }
    redisFree(false_owner_accept(&owner, "-LOADING\r\n"));
    redisContext *link = false_owner_accept(&owner, "+OK\r\n");
    frame_send(link, MUX_DATA, frames_expect_text(link, "INCR"), ":1\r\n");
    EXPECT_NEXT(client, ":1");
    check_resumption(client, link);

    pipeline_send(client, "WATCH a\nINCR a\nGET a\n");
    frame_send(link, MUX_DATA, frames_expect_text(link, "GET"), "+OK\r\n:2\r\n$5\r\nha");
    redisFree(link);
    link = false_owner_accept(&owner, "+OK\r\n");
    struct reply_text text;
    frame_send(link, MUX_DATA, frames_read_until(link, "GET", &text), "$5\r\nwhole\r\n");
    ck_assert_ptr_null(strstr(text.bytes, "INCR"));
    EXPECT_NEXT(client, "+OK");
    EXPECT_NEXT(client, ":2");
    EXPECT_NEXT(client, "whole");
    pipeline_expect(client, "MULTI\nINCR a\nEXEC\n", "+OK +QUEUED nil");

    pipeline_send(client, "GET a\nEVAL \"return 1\" 1 a\nSET b behind\n");
    frame_send(link, MUX_DATA, frames_expect_text(link, "EVAL"), "$1\r\n2\r\n");
    redisFree(link);
    EXPECT_NEXT(client, "2");
    expect_closed(client);
    redisFree(client);
    ck_assert_str_eq(node_ask(&nodes[FRONT], "GET b").bytes, "nil");

    check_leaver(&nodes[FRONT], &owner);
    check_bad_replies(&nodes[FRONT], &owner);
    close(owner.listener);
    nodes_stop(nodes, NODES);
}
END_TEST

/* Opens a tunnel, and sends these commands. */
static void tunnel_begin(const redisContext *link, uint32_t tunnel, const char *commands) {
    frame_send(link, MUX_OPEN, tunnel, "");
    frame_send(link, MUX_DATA, tunnel,
               text_of("%s%s", client_word(CLIENT_WORDS, "").bytes, commands).bytes);
}

/* Sends both tunnels in one segment. Each script takes longer than a turn on any machine.
 * The pipeline is in RESP, because a tunnel yields after each inline command anyway. */
START_TEST(a_tunnel_overtakes_the_slow_pipeline_of_another) {
    struct server nodes[NODES];
    pair_start(nodes, server_worker_options[_i]);
    redisContext *link = link_dial(&nodes[OWNER]);
    struct reply_text text = {.length = 0};
    for (int i = 0; i < 8; i++) {
        text =
            text_of("%s*4\r\n$4\r\nEVAL\r\n$21\r\nfor i = 1, 1e6 do end\r\n$1\r\n1\r\n$1\r\na\r\n",
                    text.bytes);
    }
    setsockopt(link->fd, IPPROTO_TCP, TCP_CORK, &(int){1}, sizeof(int));
    tunnel_begin(link, 0,
                 text_of("%s*3\r\n$3\r\nSET\r\n$1\r\na\r\n$4\r\nlate\r\n", text.bytes).bytes);
    tunnel_begin(link, 1, "GET a\nSET {a}b done\nGET {a}b\n");
    setsockopt(link->fd, IPPROTO_TCP, TCP_CORK, &(int){0}, sizeof(int));
    frames_read_until(link, "done", &text);
    ck_assert_ptr_null(strstr(text.bytes, "late"));
    redisFree(link);
    nodes_stop(nodes, NODES);
}
END_TEST

/* The test's own receive buffer is small, so the rest of the backlog is the owner's. */
START_TEST(a_small_reply_waits_for_little_of_a_large_one) {
    struct server nodes[NODES];
    pair_start(nodes, server_worker_options[_i]);
    redisContext *link = link_dial(&nodes[OWNER]);
    setsockopt(link->fd, SOL_SOCKET, SO_RCVBUF, &(int){128 * 1024}, sizeof(int));
    tunnel_begin(link, 0, "SETRANGE a 8000000 x\nGET a\n");
    redisContext *admin = server_connect(&nodes[OWNER]);
    expect_soon(admin, ":1", "EXISTS a");
    for (int tick = 0; tick < 100; tick++) {
        EXPECT(admin, "+PONG", "PING");
    }
    tunnel_begin(link, 1, "SET {a}small 1\n");
    expect_soon(admin, ":1", "EXISTS {a}small");
    size_t ahead_bytes = 0;
    for (bool is_small = false; !is_small;) {
        static char bytes[MUX_FRAME_BYTES_MAX];
        client_receive(link, bytes, MUX_HEADER_BYTES);
        const size_t length = bytes_load_u32(bytes + 4) & ((1U << FRAME_LENGTH_BITS) - 1);
        is_small = bytes_load_u32(bytes) == 1 && length > 0;
        client_receive(link, bytes, length);
        ahead_bytes += length;
    }
    ck_assert_uint_lt(ahead_bytes, LARGE_BYTES);
    redisFree(admin);
    redisFree(link);
    nodes_stop(nodes, NODES);
}
END_TEST

START_TEST(an_owner_serves_only_members) {
    struct server nodes[NODES];
    faces_start(nodes, NODES, patient_options(server_worker_options[_i]).bytes);
    faces_form(nodes, NODES, 1);
    const struct server *primary = &nodes[0];
    const struct reply_text id = node_id(&nodes[1]);
    /* The replica is in another group, like a survivor that has yet to follow an override. */
    const struct reply_text origin = text_of("capa tarn-origin-%s%040d999999", id.bytes, 0);
    const struct reply_text request = text_of("REPLCONF tarn-forward 1 %s", origin.bytes);
    redisContext *link = server_connect(primary);
    EXPECT_PART(link, "too old for this cluster", "REPLCONF tarn-forward 1");
    EXPECT_PART(link, "-ERR syntax", "REPLCONF tarn-forward 1 capa tarn-origin-0");
    ck_assert_str_eq(client_ask(link, request.bytes).bytes, "+OK");
    node_expect_soon(primary, "served_links:1", "INFO forwarding");

    node_do(primary, text_of("CLUSTER FORGET %s", id.bytes).bytes);
    node_expect_soon(primary, "served_links:0", "INFO forwarding");
    node_expect_soon(primary, "not a current member", request.bytes);
    node_expect_soon(primary, "not a current member",
                     text_of("REPLCONF %s rdb-only 1", origin.bytes).bytes);
    redisFree(link);
    nodes_stop(nodes, NODES);
}
END_TEST

int main(void) {
    const TTest *tests[] = {
        a_link_needs_a_user_with_all_rights,
        an_owner_serves_only_members,
        with_a_secret_and_tls_only_nodes_open_links,
        an_owner_refuses_until_the_front_says_go_and_survives_nonsense,
        a_front_repeats_only_what_cannot_have_changed_anything,
        a_tunnel_overtakes_the_slow_pipeline_of_another,
        a_small_reply_waits_for_little_of_a_large_one,
    };
    return unit_run(server_suite("forwarding_links", tests, UNIT_COUNT(tests)));
}
