/* Hot keys: the keys that commands have named most often lately. They are always sampled.
 *
 *   command ends -> countdown -> sample -> the node's table -> INFO hotkeys, OBJECT FREQ
 *                            |         \-> hits and misses by pattern -> MEMORY PATTERNS
 *                            \-> while HOTKEYS tracks, every command: hot_tracking.h
 *
 *  1. A command that is not sampled pays one decrement.
 *  2. Each second, a worker begins by sampling every command. It doubles the gap between samples
 *     after each HOT_KEYS_SAMPLES_PER_GAP of them, up to HOT_KEYS_GAP_MAX. A sample weighs as much
 *     as its gap. So a quiet node counts exactly, and a busy one pays little.
 *  3. The length of each gap is random, so no rhythm of a client hides a key.
 *  4. Each second, all counts lose a part in HOT_KEYS_FADE_SECONDS.
 *
 * The node has one table, with a mutex. Samples are too rare for workers to meet there.
 */
#ifndef TARN_WORKER_HOT_KEYS_H
#define TARN_WORKER_HOT_KEYS_H

#include "base/structures/top_keys.h"
#include "core/store/usage/pattern_traffic.h"
#include "node/worker/state/worker.h"

#define HOT_KEYS_SAMPLES_PER_GAP 32
#define HOT_KEYS_GAP_MAX 1024
#define HOT_KEYS_FADE_SECONDS 16
#define HOT_KEYS_ROWS 256
#define HOT_KEYS_NAME_BYTES_MAX 128
/* Of a command with more keys, so many stand for all. */
#define HOT_KEYS_OF_COMMAND_MAX 64

/* For node.hot_keys, before the workers are made. */
struct hot_keys *hot_keys_new(uint32_t worker_count);
void hot_keys_free(struct hot_keys *hot);

/* Begins the worker's sampling anew. On its thread, or under a stop. */
void hot_keys_configure(struct worker *worker);
/* With each period of the worker's housekeeping. */
void hot_keys_cron(struct worker *worker);

/* A command that has run. */
struct hot_run {
    const struct connection *connection;
    const struct queued_command *command;
    size_t reply_at;     /* where its reply begins in the connection's buffer */
    int64_t duration_us; /* 0: it was not timed */
};

/* Call it after each command. True: hot_keys_note() must follow. */
static inline bool hot_keys_count_down(struct worker *worker) {
    return --worker->hot_countdown == 0;
}
void hot_keys_note(struct worker *worker, const struct hot_run *run);

#define HOT_KEYS_LISTED_MAX 10

struct hot_key {
    char name[HOT_KEYS_NAME_BYTES_MAX];
    size_t length;
    bool is_cut; /* the key is longer than its name here */
    uint32_t database;
    uint16_t slot;
    double per_second; /* commands */
    double share;      /* of the commands on all keys, 0 to 1 */
};

/* Copies the hottest keys that have a command a second or more, the hottest first. Returns their
 * number. Any thread. */
size_t hot_keys_list(struct hot_keys *hot, struct hot_key keys[HOT_KEYS_LISTED_MAX]);
/* Whether the user may be told the key's name. */
bool hot_key_is_readable(const struct hot_key *key, const struct user *user);
/* Copies the requests, hits and misses by key pattern. Any thread. */
void hot_keys_copy_traffic(struct hot_keys *hot, struct pattern_traffic *copy);
/* Forgets all samples. Under a stop. */
void hot_keys_forget(struct hot_keys *hot);

#endif
