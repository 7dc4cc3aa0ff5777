/* Commands that wait for keys, with the threads of three workers and all clients at once: each word
 * that is written is taken once, or is still there, and nobody who waits is forgotten.
 */
#include "tests/unit/node/worker/queue_commands.h"

#define WORKERS_OWN_COMMANDS queue_commands
#include "node/worker/tick/tick.h"
#include "tests/unit/node/worker/workers.h"

#include <hiredis/hiredis.h>
#include <poll.h>

#define WORKERS 3
#define KEYS 5
#define CLIENTS 24
#define LEAVERS 4 /* that close while they wait */
#define COMMANDS 30000
#define WORDS_MAX (2 * COMMANDS)

struct client {
    struct peer peer;
    redisReader *reader;
    int replies;  /* that are still to come */
    char key[16]; /* one that it waits for, or "" */
    bool takes;   /* a reply that is a pair is a word that it has taken */
};

struct storm {
    struct workers *workers;
    struct random random;
    struct client clients[CLIENTS];
    int words;
    unsigned char taken[WORDS_MAX];
};

static int below(struct storm *storm, uint64_t end) {
    return (int)random_below(&storm->random, end);
}

/* ---- what they say ---- */

static void wait_for(struct storm *storm, struct client *client, char *text, size_t size) {
    bool passes = below(storm, 3) == 0;
    int keys = passes ? 2 : 1 + below(storm, 3);
    int length = snprintf(text, size, passes ? "PASS" : "TAKE");
    for (int i = 0; i < keys; i++) {
        int key = below(storm, KEYS);
        snprintf(client->key, sizeof(client->key), i == 0 ? "k%d" : client->key, key);
        length += snprintf(text + length, size - (size_t)length, " k%d", key);
    }
    static const char *const timeouts[] = {"0", "0", "0.001", "0.004"};
    snprintf(text + length, size - (size_t)length, " %s\r\n", timeouts[below(storm, 4)]);
    client->takes = !passes;
    client->replies = 1;
}

static void write_words(struct storm *storm, struct client *client, char *text, size_t size) {
    int words = 1 + below(storm, 2);
    int length = words == 1 ? 0 : snprintf(text, size, "MULTI\r\n");
    for (int i = 0; i < words; i++) {
        length += snprintf(text + length, size - (size_t)length, "APPEND k%d %d,\r\n",
                           below(storm, KEYS), storm->words++);
    }
    snprintf(text + length, size - (size_t)length, words == 1 ? "" : "EXEC\r\n");
    client->replies = words == 1 ? 1 : words + 2;
    client->key[0] = '\0';
    client->takes = false;
}

static void say(struct storm *storm, struct client *client) {
    char text[256] = "";
    bool only_writes = client == &storm->clients[CLIENTS - 1]; /* Else all might wait for ever. */
    if (!only_writes && below(storm, 2) == 0) {
        wait_for(storm, client, text, sizeof(text));
    } else {
        write_words(storm, client, text, sizeof(text));
    }
    peer_say(&client->peer, text);
}

/* ---- what they hear ---- */

static void take(struct storm *storm, const char *text) {
    long word = strtol(text, NULL, 10);
    ck_assert(word >= 0 && word < storm->words);
    ck_assert_msg(storm->taken[word]++ == 0, "word %ld was taken twice", word);
}

/* True: it has heard all that it waited for. */
static bool hear(struct storm *storm, struct client *client) {
    char bytes[4096];
    ssize_t length = recv(client->peer.fd, bytes, sizeof(bytes), 0);
    ck_assert(length > 0 || errno == EAGAIN);
    if (length > 0) {
        ck_assert_int_eq(redisReaderFeed(client->reader, bytes, (size_t)length), REDIS_OK);
    }
    redisReply *reply = NULL;
    while (redisReaderGetReply(client->reader, (void **)&reply) == REDIS_OK && reply != NULL) {
        ck_assert_int_ne(reply->type, REDIS_REPLY_ERROR);
        if (client->takes && reply->type == REDIS_REPLY_ARRAY) {
            take(storm, reply->element[1]->str);
        }
        client->replies--;
        freeReplyObject(reply);
    }
    return client->replies == 0;
}

static void hear_any(struct storm *storm, int first) {
    struct pollfd polled[CLIENTS];
    for (int i = first; i < CLIENTS; i++) {
        polled[i - first] = (struct pollfd){.fd = storm->clients[i].peer.fd, .events = POLLIN};
    }
    ck_assert_int_ge(poll(polled, (nfds_t)(CLIENTS - first), 1), 0);
    for (int i = first; i < CLIENTS; i++) {
        if (storm->clients[i].replies > 0) {
            hear(storm, &storm->clients[i]);
        }
    }
}

/* ---- the end ---- */

/* Who still waits for a key gets a word for it, however often others are quicker. */
static void release_all(struct storm *storm, int first) {
    struct client *writer = &storm->clients[CLIENTS - 1];
    for (int i = first; i < CLIENTS; i++) {
        struct client *client = &storm->clients[i];
        while (!hear(storm, client)) {
            if (client->key[0] != '\0' && writer->replies == 0 && client != writer) {
                char text[64];
                snprintf(text, sizeof(text), "APPEND %s %d,\r\n", client->key, storm->words++);
                writer->replies = 1;
                writer->takes = false;
                peer_say(&writer->peer, text);
            }
            hear_any(storm, first);
        }
    }
}

/* What nobody has taken is still there. */
static void take_rest(struct storm *storm) {
    for (int key = 0; key < KEYS; key++) {
        char text[16];
        snprintf(text, sizeof(text), "k%d", key);
        struct span name = span_of_string(text);
        struct store *store = keyspace_store(storm->workers->node.keyspace, slot_of_key(name));
        const struct table_cell *cell =
            store_find(store, 0, slot_of_key(name), store_hash(store, name), name);
        if (cell == NULL) {
            continue;
        }
        char scratch[NUMBER_TEXT_BYTES_MAX];
        struct buffer words = BUFFER_EMPTY;
        buffer_append_span(&words, value_string(table_cell_element(*cell), scratch));
        buffer_append_byte(&words, '\0');
        for (char *at = words.bytes; *at != '\0'; at = strchr(at, ',') + 1) {
            take(storm, at);
        }
        buffer_free(&words);
    }
}

static void run(uint64_t seed) {
    struct storm *storm = memory_alloc_zeroed(sizeof(*storm));
    random_seed(&storm->random, seed);
    storm->workers = workers_new(WORKERS);
    for (int i = 0; i < CLIENTS; i++) {
        storm->clients[i].peer = peer_new(storm->workers, (uint32_t)i % WORKERS);
        storm->clients[i].reader = redisReaderCreate();
    }
    for (uint32_t i = 0; i < WORKERS; i++) {
        ck_assert_int_eq(worker_start(workers_at(storm->workers, i)), 0);
    }
    int gone = 0;
    for (int commands = 0; commands < COMMANDS;) {
        for (int i = gone; i < CLIENTS; i++) {
            struct client *client = &storm->clients[i];
            if (client->replies == 0 || hear(storm, client)) {
                say(storm, client);
                commands++;
            }
        }
        if (gone < LEAVERS && commands > (gone + 1) * COMMANDS / (LEAVERS + 1)) {
            close(storm->clients[gone++].peer.fd);
        }
        hear_any(storm, gone);
    }
    release_all(storm, gone);
    for (uint32_t i = 0; i < WORKERS; i++) {
        worker_join(workers_at(storm->workers, i));
    }
    take_rest(storm);
    int lost = 0;
    for (int word = 0; word < storm->words; word++) {
        lost += storm->taken[word] == 0;
    }
    /* Who left may have taken a word, or not have written its last two. */
    ck_assert_int_le(lost, 2 * LEAVERS);
    workers_free(storm->workers);
    for (int i = 0; i < CLIENTS; i++) {
        redisReaderFree(storm->clients[i].reader);
        if (i >= gone) {
            close(storm->clients[i].peer.fd);
        }
    }
    memory_free(storm);
}

START_TEST(each_word_is_taken_once_and_nobody_is_forgotten) {
    run((uint64_t)_i);
}
END_TEST

int main(void) {
    Suite *suite = suite_create("waiting_storm");
    TCase *tcase = tcase_create("waiting_storm");
    tcase_set_timeout(tcase, UNIT_TIMEOUT_SECONDS);
    tcase_add_loop_test(tcase, each_word_is_taken_once_and_nobody_is_forgotten, 1, 4);
    suite_add_tcase(suite, tcase);
    return unit_run(suite);
}
