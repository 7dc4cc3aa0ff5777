/* Key choice: the keys that an undo is about. A key is chosen if it meets all conditions. */
#ifndef TARN_PAST_KEY_CHOICE_H
#define TARN_PAST_KEY_CHOICE_H

#include "base/glob.h"
#include "core/store/slot_set.h"
#include "core/store/store.h"

#define KEY_CHOICE_ANY_DATABASE UINT32_MAX
#define KEY_CHOICE_PATTERNS_MAX 64

struct key_choice {
    struct slot_set slots; /* of the keys' names */
    /* NULL, or a cluster's sharded databases. Unless it is NULL, a key must also belong to one of
     * `owning_slots`: by its name in a sharded database, else to SLOT_ANCHOR. */
    const struct database_set *sharded;
    struct slot_set owning_slots;
    uint32_t database; /* or KEY_CHOICE_ANY_DATABASE */
    /* A name must match one of these glob patterns, unless there are none. */
    struct span patterns[KEY_CHOICE_PATTERNS_MAX];
    uint32_t patterns_count;
    /* NULL, or a store of all slots whose database 0 has the chosen names as keys. It has the
     * secret of the stores that are compared, and does not change. */
    const struct store *names;
};

/* Whether the patterns select this name. */
static inline bool key_choice_matches(const struct key_choice *choice, struct span name) {
    for (uint32_t i = 0; i < choice->patterns_count; i++) {
        if (glob_match(choice->patterns[i], name)) {
            return true;
        }
    }
    return choice->patterns_count == 0;
}

/* Whether a key of this name is chosen in some database. hash: store_hash() of the name. */
static inline bool key_choice_has_name(const struct key_choice *choice, uint16_t slot,
                                       struct span name, uint64_t hash) {
    return (choice->names == NULL || store_find(choice->names, 0, slot, hash, name) != NULL) &&
           key_choice_matches(choice, name);
}

static inline bool key_choice_has_database(const struct key_choice *choice, uint32_t database) {
    return choice->database == KEY_CHOICE_ANY_DATABASE || choice->database == database;
}

/* The slot that the keys of this database and slot belong to. */
static inline uint16_t key_choice_owning_slot(const struct key_choice *choice, uint32_t database,
                                              uint16_t slot) {
    return choice->sharded != NULL && !database_set_has(choice->sharded, database) ? SLOT_ANCHOR
                                                                                   : slot;
}

/* The chosen slots as a cluster sees them. */
static inline const struct slot_set *key_choice_owning_slots(const struct key_choice *choice) {
    return choice->sharded != NULL ? &choice->owning_slots : &choice->slots;
}

/* Whether the keys of this database and slot belong to a chosen slot. */
static inline bool key_choice_owns(const struct key_choice *choice, uint32_t database,
                                   uint16_t slot) {
    return slot_set_has(key_choice_owning_slots(choice),
                        key_choice_owning_slot(choice, database, slot));
}

#endif
