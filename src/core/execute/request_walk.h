/* Request walk: the iterator over what a request uses. Its outer level gives each command with its
 * database, for a single command and for the queue of EXEC alike. Its inner level gives the keys of
 * one command with their slots.
 *
 *     for (struct request_walk walk = ...; request_walk_next(&walk);) {
 *         struct key_walk keys;
 *         for (key_walk_begin(&keys, walk.command); key_walk_next(&keys);) {
 *             use(walk.database, keys.key, keys.slot);
 *         }
 *     }
 *
 * Pure: any thread.
 */
#ifndef TARN_EXECUTE_REQUEST_WALK_H
#define TARN_EXECUTE_REQUEST_WALK_H

#include "base/memory.h"
#include "core/execute/queued_command.h"
#include "core/store/keyspace.h"

#define KEY_WALK_INLINE_KEYS 64

/* Decides which databases a client can name. */
struct database_view {
    const struct keyspace *keyspace;
    bool has_unsharded; /* it may name the unsharded databases of a cluster */
};

/* Finds the databases in the arguments of SELECT, MOVE, COPY or SWAPDB, and returns how many there
 * are. Returns 0 if the command is going to refuse one of them. */
uint32_t database_view_named(struct database_view view, const struct queued_command *command,
                             uint32_t databases[2]);

struct request_walk {
    const struct queued_command *command; /* the current one; NULL before the first */
    uint32_t database;                    /* in which it runs, after the earlier SELECTs */

    struct database_view view;
    const struct queued_command *queue; /* NULL: the only command is `single` */
    struct queued_command single;
    uint32_t count;
    uint32_t next;
};

/* Advances to the next command. Returns false after the last one. */
static inline bool request_walk_next(struct request_walk *walk) {
    if (walk->next == walk->count) {
        return false;
    }
    uint32_t named[2];
    if (walk->command != NULL && UNLIKELY(walk->command->command->command->databases.is_selected) &&
        database_view_named(walk->view, walk->command, named) > 0) {
        walk->database = named[0];
    }
    walk->command = walk->queue != NULL ? &walk->queue[walk->next] : &walk->single;
    walk->next++;
    return true;
}

struct key_walk {
    struct span key; /* the current one */
    uint16_t slot;
    bool is_unknown; /* there was no memory to list the keys, so the walk gives none */
    int count;       /* as command_keys() returns it */

    const struct span *args;
    int next;
    uint32_t *allocated; /* replaces `indexes` if that is too short; or NULL */
    uint32_t indexes[KEY_WALK_INLINE_KEYS];
};

/* Begins a walk. It must be run to its end, which frees its memory. */
void key_walk_begin(struct key_walk *walk, const struct queued_command *command);

/* Advances to the next key. Returns false after the last one. */
static inline bool key_walk_next(struct key_walk *walk) {
    if (walk->next >= walk->count || UNLIKELY(walk->is_unknown)) {
        if (UNLIKELY(walk->allocated != NULL)) {
            memory_free(walk->allocated);
            walk->allocated = NULL;
        }
        return false;
    }
    const uint32_t *indexes = walk->allocated != NULL ? walk->allocated : walk->indexes;
    walk->key = walk->args[indexes[walk->next++]];
    walk->slot = slot_of_key(walk->key);
    return true;
}

#endif
