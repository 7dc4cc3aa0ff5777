/* For tests of atomic moves: beginning a move, and a client that writes meanwhile and follows
 * MOVED.
 *
 *     struct move_load load;
 *     move_load_begin(&load, nodes, 2, "{t}hash");
 *     struct reply_text id = move_begin(&nodes[1], "0 16383");
 *     move_expect_end(&nodes[1], &id, "completed");
 *     move_load_end(&load);
 */
#ifndef TARN_TESTS_INTEGRATION_MOVE_LOAD_H
#define TARN_TESTS_INTEGRATION_MOVE_LOAD_H

#include "tests/integration/nodes.h"

#include <pthread.h>
#include <stdatomic.h>

/* The slot of the tag {t}. */
#define MOVE_SLOT "15891"
#define MOVE_LOAD_FIELDS 64

/* Asks the target for these slots: "FIRST LAST". Returns the move's id. */
struct reply_text move_begin(const struct server *target, const char *range);

/* Waits until the move has ended, which must be in this state. Returns what STATUS says of it. */
struct reply_text move_expect_end(const struct server *node, const struct reply_text *id,
                                  const char *state);

/* Increments fields of one hash in turn. */
struct move_load {
    int ports[NODES_MAX];
    size_t ports_count;
    const char *key;
    pthread_t thread;
    atomic_bool ends;
    atomic_llong answers;                  /* writes that were acknowledged */
    long long confirmed[MOVE_LOAD_FIELDS]; /* the last acknowledged value of each field */
    long long unknown[MOVE_LOAD_FIELDS];   /* later writes that got no such answer */
    long long errors;                      /* answers but a number or MOVED, and lost connections */
    char fault[128];                       /* the first value that does not follow, or "" */
};

/* Returns once some more writes have been acknowledged. */
void move_load_await(struct move_load *load);

void move_load_begin(struct move_load *load, const struct server *nodes, size_t count,
                     const char *key);

/* Each field is written once more first, which shows whether it has kept its value. */
void move_load_end(struct move_load *load);

#endif
