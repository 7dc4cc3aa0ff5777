/* Commands that wait for keys, with the threads of one worker and of three, against a model: random
 * schedules from a seed. The model is as simple as the promise: each key has its words, and those
 * who wait stand in one line.
 */
#include "node/worker/running/waiter.h"

#include "tests/unit/node/worker/queue_commands.h"

#define WORKERS_OWN_COMMANDS queue_commands
#include "node/worker/running/blocking.h"
#include "node/worker/running/parsing.h"
#include "node/worker/state/connection_state.h"
#include "node/worker/tick/tick.h"
#include "tests/unit/node/worker/workers.h"

#include <poll.h>

#define KEYS 6
#define CLIENTS 12
#define KEYS_NAMED_MAX 3 /* by one command */
#define STEPS 600
#define SEEDS 6
#define WORDS_MAX 64
#define TEXT_BYTES 4096

/* ---- the model ---- */

struct client {
    struct peer peer;
    uint64_t arrived;          /* 0: it does not wait */
    uint32_t keys;             /* bits: that it waits for */
    int order[KEYS_NAMED_MAX]; /* and as it names them */
    int order_count;
    int target; /* PASS: where the word goes; -1: TAKE */
    char wanted[TEXT_BYTES];
};

struct model {
    struct workers *workers;
    struct random random;
    uint64_t seed;
    char names[KEYS][8];
    int words[KEYS][WORDS_MAX];
    int counts[KEYS];
    int ready[KEYS * CLIENTS]; /* in the order in which they became so */
    int ready_count;
    struct client clients[CLIENTS];
    struct peer writer;
    uint64_t arrivals;
    int next_word;
    uint32_t blocked;
};

static uint64_t below(struct model *model, uint64_t end) {
    return random_below(&model->random, end);
}

static void push(struct model *model, int key, int word) {
    ck_assert_int_lt(model->counts[key], WORDS_MAX);
    model->words[key][model->counts[key]++] = word;
    for (int i = 0; i < model->ready_count; i++) {
        if (model->ready[i] == key) {
            return;
        }
    }
    model->ready[model->ready_count++] = key;
}

static int pop(struct model *model, int key) {
    int word = model->words[key][0];
    model->counts[key]--;
    memmove(&model->words[key][0], &model->words[key][1],
            (size_t)model->counts[key] * sizeof(model->words[key][0]));
    return word;
}

/* The client takes a word from the key: what it is to hear of it. */
static void answer(struct model *model, struct client *client, int key) {
    char word[16];
    int number = pop(model, key);
    int length = snprintf(word, sizeof(word), "%d", number);
    char *end = client->wanted + strlen(client->wanted);
    size_t room = sizeof(client->wanted) - (size_t)(end - client->wanted);
    if (client->target < 0) {
        snprintf(end, room, "*2\r\n$%zu\r\n%s\r\n$%d\r\n%s\r\n", strlen(model->names[key]),
                 model->names[key], length, word);
    } else {
        snprintf(end, room, "$%d\r\n%s\r\n", length, word);
        push(model, client->target, number);
    }
}

static struct client *first_in_line(struct model *model, int key) {
    struct client *first = NULL;
    for (int i = 0; i < CLIENTS; i++) {
        struct client *client = &model->clients[i];
        if (client->arrived != 0 && (client->keys >> key & 1) != 0 &&
            (first == NULL || client->arrived < first->arrived)) {
            first = client;
        }
    }
    return first;
}

/* Of its keys, in the order in which it names them. */
static int first_filled(const struct model *model, const struct client *client) {
    int i = 0;
    while (model->counts[client->order[i]] == 0) {
        i++;
        ck_assert_int_lt(i, client->order_count);
    }
    return client->order[i];
}

static void serve(struct model *model) {
    while (model->ready_count > 0) {
        int key = model->ready[0];
        model->ready_count--;
        memmove(&model->ready[0], &model->ready[1],
                (size_t)model->ready_count * sizeof(model->ready[0]));
        struct client *client;
        while (model->counts[key] > 0 && (client = first_in_line(model, key)) != NULL) {
            client->arrived = 0;
            model->blocked--;
            answer(model, client, first_filled(model, client));
        }
    }
}

/* ---- what is to be heard ---- */

static void hear(const struct model *model, const struct peer *peer, const char *wanted) {
    char got[TEXT_BYTES] = {0};
    size_t length = strlen(wanted);
    for (size_t at = 0; at < length;) {
        struct pollfd wait = {.fd = peer->fd, .events = POLLIN};
        ck_assert_int_ge(poll(&wait, 1, -1), 0);
        ssize_t more = recv(peer->fd, got + at, length - at, 0);
        ck_assert(more > 0 || errno == EAGAIN);
        at += more > 0 ? (size_t)more : 0;
        ck_assert_msg(memcmp(got, wanted, at) == 0, "seed %llu: got %s instead of %s",
                      (unsigned long long)model->seed, got, wanted);
    }
}

static void hear_all(struct model *model) {
    for (int i = 0; i < CLIENTS; i++) {
        struct client *client = &model->clients[i];
        hear(model, &client->peer, client->wanted);
        client->wanted[0] = '\0';
        char more;
        ck_assert_int_eq(recv(client->peer.fd, &more, 1, 0), -1);
    }
    while (atomic_load(&model->workers->node.counters.blocked_clients) != model->blocked) {
        struct timespec pause = {.tv_nsec = 10000};
        nanosleep(&pause, NULL);
    }
}

/* ---- steps ---- */

static int pick_idle(struct model *model) {
    int client = (int)below(model, CLIENTS);
    return model->clients[client].arrived == 0 ? client : -1;
}

static void wait_for(struct model *model, struct client *client, bool passes) {
    char text[TEXT_BYTES];
    int length = snprintf(text, sizeof(text), passes ? "PASS" : "TAKE");
    int found = -1;
    client->keys = 0;
    client->order_count = 0;
    for (uint64_t i = passes ? 1 : 1 + below(model, KEYS_NAMED_MAX); i > 0; i--) {
        int key = (int)below(model, KEYS);
        client->keys |= UINT32_C(1) << key;
        client->order[client->order_count++] = key;
        found = found < 0 && model->counts[key] > 0 ? key : found;
        length += snprintf(text + length, sizeof(text) - (size_t)length, " %s", model->names[key]);
    }
    client->target = passes ? (int)below(model, KEYS) : -1;
    if (passes) {
        length += snprintf(text + length, sizeof(text) - (size_t)length, " %s",
                           model->names[client->target]);
    }
    snprintf(text + length, sizeof(text) - (size_t)length, " 0\r\n");
    if (found >= 0) {
        answer(model, client, found);
        serve(model);
    } else {
        client->arrived = ++model->arrivals;
        model->blocked++;
    }
    peer_say(&client->peer, text);
}

/* By one command, or by a transaction over several keys. */
static void write_words(struct model *model) {
    char text[TEXT_BYTES] = "";
    char wanted[TEXT_BYTES] = "";
    uint64_t commands = 1 + below(model, 4);
    bool is_transaction = commands > 1;
    size_t length = is_transaction ? strlen(strcpy(text, "MULTI\r\n")) : 0;
    for (uint64_t i = 0; i < commands; i++) {
        int key = (int)below(model, KEYS);
        length +=
            (size_t)snprintf(text + length, sizeof(text) - length, "APPEND %s ", model->names[key]);
        for (uint64_t words = 1 + below(model, 2); words > 0; words--) {
            length +=
                (size_t)snprintf(text + length, sizeof(text) - length, "%d,", model->next_word);
            push(model, key, model->next_word++);
        }
        length += (size_t)snprintf(text + length, sizeof(text) - length, "\r\n");
        size_t bytes = 0;
        for (int word = 0; word < model->counts[key]; word++) {
            bytes += (size_t)snprintf(NULL, 0, "%d,", model->words[key][word]);
        }
        size_t end = strlen(wanted);
        snprintf(wanted + end, sizeof(wanted) - end, ":%zu\r\n", bytes);
    }
    serve(model);
    if (is_transaction) {
        snprintf(text + length, sizeof(text) - length, "EXEC\r\n");
    }
    peer_say(&model->writer, text);
    if (is_transaction) {
        hear(model, &model->writer, "+OK\r\n");
        for (uint64_t i = 0; i < commands; i++) {
            hear(model, &model->writer, "+QUEUED\r\n");
        }
        char header[16];
        snprintf(header, sizeof(header), "*%d\r\n", (int)commands);
        hear(model, &model->writer, header);
    }
    hear(model, &model->writer, wanted);
}

static void unblock(struct model *model, struct client *client) {
    char text[64];
    snprintf(text, sizeof(text), "CLIENT UNBLOCK %llu\r\n",
             (unsigned long long)client->peer.connection->id);
    peer_say(&model->writer, text);
    hear(model, &model->writer, client->arrived != 0 ? ":1\r\n" : ":0\r\n");
    if (client->arrived != 0) {
        client->arrived = 0;
        model->blocked--;
        strcpy(client->wanted, "*-1\r\n");
    }
}

/* What is left is what nobody has taken. */
static void look(struct model *model) {
    for (int key = 0; key < KEYS; key++) {
        char text[TEXT_BYTES] = "";
        for (int i = 0; i < model->counts[key]; i++) {
            size_t end = strlen(text);
            snprintf(text + end, sizeof(text) - end, "%d,", model->words[key][i]);
        }
        char command[32];
        char wanted[TEXT_BYTES + 32] = "$-1\r\n";
        snprintf(command, sizeof(command), "GET %s\r\n", model->names[key]);
        if (text[0] != '\0') {
            snprintf(wanted, sizeof(wanted), "$%zu\r\n%s\r\n", strlen(text), text);
        }
        peer_say(&model->writer, command);
        hear(model, &model->writer, wanted);
    }
}

static void step(struct model *model) {
    uint64_t what = below(model, 20);
    int client = pick_idle(model);
    if (what == 0) {
        unblock(model, &model->clients[below(model, CLIENTS)]);
    } else if (what == 1) {
        look(model);
    } else if (what < 14) {
        if (client >= 0) {
            wait_for(model, &model->clients[client], what < 6);
        }
    } else if (model->counts[0] + model->counts[1] + model->counts[2] < WORDS_MAX / 4) {
        write_words(model);
    }
    hear_all(model);
}

static void run(uint64_t seed, uint32_t workers) {
    struct model *model = memory_alloc_zeroed(sizeof(*model));
    model->seed = seed;
    model->workers = workers_new(workers);
    random_seed(&model->random, seed);
    for (int key = 0; key < KEYS; key++) {
        snprintf(model->names[key], sizeof(model->names[key]), "k%d", key);
    }
    for (int i = 0; i < CLIENTS; i++) {
        model->clients[i].peer = peer_new(model->workers, (uint32_t)i % workers);
    }
    model->writer = peer_new(model->workers, 0);
    for (uint32_t i = 0; i < workers; i++) {
        ck_assert_int_eq(worker_start(workers_at(model->workers, i)), 0);
    }
    for (int i = 0; i < STEPS; i++) {
        step(model);
    }
    for (uint32_t i = 0; i < workers; i++) {
        worker_join(workers_at(model->workers, i));
    }
    workers_free(model->workers);
    for (int i = 0; i < CLIENTS; i++) {
        close(model->clients[i].peer.fd);
    }
    close(model->writer.fd);
    memory_free(model);
}

/* ---- two workers want the same waiter ---- */

/* A key of that worker. */
static struct span key_at(const struct workers *workers, uint32_t owner, char *name) {
    for (name[0] = 'a'; workers->node.keyspace->owners[slot_of_key(span_of(name, 1))] != owner;) {
        name[0]++;
    }
    return span_of(name, 1);
}

/* "TAKE a b 0" of a client of worker 0, for a key of each of two workers: as in a stop. */
static struct waiter *begin_waiter(struct workers *workers, const struct peer *peer,
                                   char names[2]) {
    struct span args[] = {span_of_string("TAKE"), key_at(workers, 0, &names[0]),
                          key_at(workers, 1, &names[1]), span_of_string("0")};
    const struct queued_command command = {
        .command = command_table_find(workers->node.commands, args[0]),
        .args = args,
        .args_count = UNIT_COUNT(args),
    };
    struct call_waiting waiting = {
        .note = BUFFER_EMPTY,
        .wanted = {.type = VALUE_STRING, .first_key = 1, .keys_count = 2},
    };
    struct connection *connection = peer->connection;
    connection->requests = worker_borrow_list(connection->home);
    connection_move(connection, CONNECTION_RUNNABLE, &connection->home->queues.runnable);
    connection_move(connection, CONNECTION_RUNNING, NULL);
    ck_assert(waiter_begin(connection->home, connection, &command, &waiting));
    blocking_arrive(connection);
    return LIST_ENTRY(connection->blocked, struct waiter, blocked);
}

static void append(struct workers *workers, const struct peer *peer, char name) {
    char text[32];
    snprintf(text, sizeof(text), "APPEND %c 1,\r\n", name);
    peer_say(peer, text);
    workers_settle(workers);
    peer_expect(peer, ":2\r\n");
}

START_TEST(only_one_worker_runs_a_waiter_and_the_other_one_looks_again) {
    struct workers *workers = workers_new(2);
    struct peer taker = peer_new(workers, 0);
    struct peer writer = peer_new(workers, 1);
    char names[2];
    struct waiter *waiter = begin_waiter(workers, &taker, names);
    ck_assert(waiter_take(waiter)); /* Worker 0 runs it ... */
    append(workers, &writer, names[1]);
    ck_assert_int_eq(atomic_load(&waiter->state), WAITER_RUNS_ONCE_MORE);
    ck_assert(!blocking_end(taker.connection, NULL));
    peer_expect(&taker, "");
    waiter_go_on(workers_at(workers, 0), waiter); /* ... and finds nothing. */
    workers_settle(workers);
    char wanted[32];
    snprintf(wanted, sizeof(wanted), "*2\r\n$1\r\n%c\r\n$1\r\n1\r\n", names[1]);
    peer_expect(&taker, wanted);
    append(workers, &writer, names[0]); /* It has had its word. */
    peer_expect(&taker, "");
    workers_free(workers);
    close(taker.fd);
    close(writer.fd);
}
END_TEST

START_TEST(who_leaves_while_its_command_runs_is_forgotten) {
    struct workers *workers = workers_new(2);
    struct peer taker = peer_new(workers, 0);
    char names[2];
    for (int answers = 0; answers < 2; answers++) {
        struct waiter *waiter = begin_waiter(workers, &taker, names);
        ck_assert(waiter_take(waiter));
        close(taker.fd);
        workers_settle(workers);
        ck_assert_uint_eq(atomic_load(&workers->node.counters.blocked_clients), 0);
        if (answers) {
            ck_assert(!waiter_end(workers_at(workers, 1), waiter));
        } else {
            waiter_go_on(workers_at(workers, 1), waiter);
        }
        workers_settle(workers);
        for (uint32_t i = 0; i < 2; i++) {
            ck_assert(!watch_table_is_used(&worker_store(workers_at(workers, i))->watches));
        }
        taker = peer_new(workers, 0);
    }
    workers_free(workers);
    close(taker.fd);
}
END_TEST

START_TEST(a_command_that_wants_it_runs_again_without_a_change) {
    struct workers *workers = workers_new(2);
    struct peer peer = peer_new(workers, 0);
    for (int owner = 0; owner < 2; owner++) {
        char name;
        char text[64];
        key_at(workers, (uint8_t)owner, &name);
        snprintf(text, sizeof(text), "SET %c 1,\r\n", name);
        peer_say(&peer, text);
        workers_settle(workers);
        peer_expect(&peer, "+OK\r\n");
        snprintf(text, sizeof(text), "AGAIN %c 3\r\n", name);
        peer_say(&peer, text);
        workers_settle(workers);
        while (atomic_load(&workers->node.counters.blocked_clients) > 0) {
            worker_tick(workers_at(workers, 0));
            workers_settle(workers);
        }
        peer_expect(&peer, ":3\r\n");
    }
    workers_free(workers);
    close(peer.fd);
}
END_TEST

START_TEST(one_worker_serves_as_the_model_does) {
    for (uint64_t seed = 1; seed <= SEEDS; seed++) {
        run(seed, 1);
    }
}
END_TEST

START_TEST(three_workers_serve_as_the_model_does) {
    for (uint64_t seed = 1; seed <= SEEDS; seed++) {
        run(seed, 3);
    }
}
END_TEST

int main(void) {
    const TTest *tests[] = {
        only_one_worker_runs_a_waiter_and_the_other_one_looks_again,
        who_leaves_while_its_command_runs_is_forgotten,
        a_command_that_wants_it_runs_again_without_a_change,
        one_worker_serves_as_the_model_does,
        three_workers_serve_as_the_model_does,
    };
    return unit_run(unit_suite("waiter", tests, UNIT_COUNT(tests)));
}
