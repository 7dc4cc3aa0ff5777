/* Actor: a client that sends seeded random commands over keys of several stores, and checks that
 * each reply is one that a server with a single thread could have given.
 *
 * The keys come in sets of four, one in each quarter of the slots. So four workers have one each.
 *
 *     set        changed by                                  what must hold
 *     singles    SET, MSET of two, EXEC, scripts             each key is linearizable
 *     twins      MSET, EXEC, scripts: always all four        they are equal, and linearizable as
 *     one mortals    the same, and DEL of all four               the same, or none of them exists
 *     counters   INCR                                        each key is linearizable
 *     stairs     a pipeline of INCR, from first to last      no key is above the one before it
 *     accounts   transfers in EXEC, WATCH, scripts           their sum is 0
 *     names      RENAME                                      exactly one exists
 *     lists      LMOVE, BLMOVE                               together they have each item once
 *
 * Scripts declare all of their keys, one, or none. Half of the requests are sent in pipelines.
 *
 *     stage_new -> actor_new ... -> actor_play, on a thread per actor -> stage_end
 *
 * A wrong reply fails the running Check test, with the seed. The server may be killed and restarted
 * between two plays of an actor: it must keep every write that a reply has shown.
 */
#ifndef TARN_TESTS_HISTORY_ACTOR_H
#define TARN_TESTS_HISTORY_ACTOR_H

#include <hiredis/hiredis.h>
#include <stddef.h>
#include <stdint.h>

#define ACTOR_KEYS 4 /* of a set */
#define ACTOR_KEY_BYTES 24

/* What the actors of one server share: the keys, and what replies have shown of the counters. */
struct stage;
struct actor;

/* Writes a key that begins with NAME and lies in this quarter of the slots. */
void actor_key(char key[ACTOR_KEY_BYTES], const char *name, unsigned quarter);

/* Writes the first values to an empty server. */
struct stage *stage_new(redisContext *link, uint64_t seed);

/* The stage owns the actor. A replica may be behind, so its actors only read, and check only that
 * commands are atomic. */
struct actor *actor_new(struct stage *stage, bool is_on_replica);

/* Sends one request or pipeline, and checks the replies. Returns the number of steps (a command, or
 * a few that belong together), or 0 if the connection was lost. */
size_t actor_play(struct actor *actor, redisContext *link);

/* Reads and checks all sets, while nobody writes. */
void actor_inspect(struct actor *actor, redisContext *link);

/* Checks that what all actors saw is linearizable, and that they tried every kind of step. Frees
 * the stage and its actors. */
void stage_end(struct stage *stage);

#endif
