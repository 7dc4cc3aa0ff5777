/* Hashes: HSET, HGET and their relatives. The rows run on any store; none knows a connection.
 *
 *     hash.c          single fields: HSET, HGET, HDEL, HINCRBY ...
 *     hash_walk.c     all fields, at once or in pieces: HGETALL, HKEYS, HVALS, HSCAN
 *     hash_random.c   fields by chance: HRANDFIELD
 *     hash_expiry.c   when fields expire: HEXPIRE, HTTL, HPERSIST and their kin
 *     hash_timed.c    values and expiries at once: HGETEX, HSETEX; and HGETDEL
 *
 * Hashes with fields that expire have a form of their own (core/store/hash/expiring_value.h).
 * Commands leave out expired fields that active expiry has not removed yet. Only HLEN counts them.
 *
 * A command sends one event, as Redis does; it travels with the last of the command's effects, so
 * that it can name all fields. core/store/hash/hash_value.h describes how a hash is stored.
 */
#ifndef TARN_COMMANDS_HASH_H
#define TARN_COMMANDS_HASH_H

#include "core/commands/command.h"
#include "core/commands/hash/hash_arguments.h"
#include "core/store/hash/expiring_value.h"
#include "core/store/hash/hash_value.h"

extern const struct command hash_commands[];
extern const struct command hash_walk_commands[];
extern const struct command hash_random_commands[];
extern const struct command hash_expiry_commands[];
extern const struct command hash_timed_commands[];

/* Finds the hash at the first argument for a command that reads. False: it has another type, and
 * the reply says so. *entry is NULL when there is no such key. */
bool hash_read(struct call *call, struct entry **entry);

/* The value and expiry of a field that is there for this call. */
static inline bool hash_find(const struct call *call, const struct store *store,
                             const struct entry *entry, struct span field, char *scratch,
                             struct timed_value *found) {
    if (LIKELY(!entry_is_expiring_hash(entry))) {
        found->expiry_ms = ENTRY_NO_EXPIRY;
        return hash_value_get(store, entry, field, scratch, &found->value);
    }
    return expiring_value_get(store, entry, field, scratch, found) &&
           !timed_value_is_past(found, call_past_ms(call));
}

/* The same at a place, which may have no hash. */
static inline bool hash_find_at(const struct call *call, struct place *place, struct span field,
                                char *scratch, struct timed_value *found) {
    const struct entry *entry = place_entry(place);
    return entry != NULL && hash_find(call, place->store, entry, field, scratch, found);
}

/* Sets a field, which keeps or gets that expiry; answers 1 if it is new. */
int64_t hash_put(struct call *call, struct place *place, struct span field,
                 const struct timed_value *value, enum event event);

/* Changes of several fields, of which the command cannot know the last one in advance. Each is
 * applied at once, and recorded when the next one comes. So the last one can carry the event. */
struct hash_changes {
    struct call *call;
    struct place *place;
    struct effect unrecorded; /* kind 0: there is none */
};

/* Prefetches the next fields of a large hash together, so that their cache misses overlap. To be
 * called before each argument `i`. */
void hash_prefetch_fields(const struct hash_changes *changes,
                          const struct hash_arguments *arguments, uint32_t i);
/* Gives a field that is there an expiry, or ENTRY_NO_EXPIRY; one whose time has come is deleted.
 * The field is an argument of the call. */
void hash_expire(struct hash_changes *changes, struct span field, int64_t expiry_ms);
/* Records the last change, and tells if the key went with it. */
void hash_changes_end(struct hash_changes *changes);

/* A hash_visit: gives field and value to the struct reply. */
void hash_reply_pair(struct span field, struct span value, void *reply);

#endif
