/* Key choice: the keys that an undo is about. A key is chosen if it meets all conditions. */
#ifndef TARN_PAST_KEY_CHOICE_H
#define TARN_PAST_KEY_CHOICE_H

#include "base/glob.h"
#include "core/store/slot_set.h"
#include "core/store/store.h"

#define KEY_CHOICE_ANY_DATABASE UINT32_MAX

struct key_choice {
    struct slot_set slots;
    uint32_t database; /* or KEY_CHOICE_ANY_DATABASE */
    bool has_pattern;
    struct span pattern;
    /* NULL, or a store of all slots whose database 0 has the chosen names as keys. It has the
     * secret of the stores that are compared, and does not change. */
    const struct store *names;
};

/* Whether a key of this name is chosen in some database. hash: store_hash() of the name. */
static inline bool key_choice_has_name(const struct key_choice *choice, uint16_t slot,
                                       struct span name, uint64_t hash) {
    return (choice->names == NULL || store_find(choice->names, 0, slot, hash, name) != NULL) &&
           (!choice->has_pattern || glob_match(choice->pattern, name));
}

static inline bool key_choice_has_database(const struct key_choice *choice, uint32_t database) {
    return choice->database == KEY_CHOICE_ANY_DATABASE || choice->database == database;
}

#endif
