/* Sets: SADD, SINTER and their relatives.
 *
 *     set.c           one set, and members that go from one to another
 *     set_algebra.c   several sets: intersections, unions and differences
 *
 * A command sends one event for its set, as Redis does; it travels with the last of the command's
 * effects. The structure of a set is in core/store/set/set_value.h.
 */
#ifndef TARN_COMMANDS_SET_H
#define TARN_COMMANDS_SET_H

#include "core/commands/command.h"
#include "core/store/set/set_value.h"

extern const struct command set_commands[];
extern const struct command set_algebra_commands[];

/* A set that a command reads. */
struct set_view {
    struct store *store;
    const struct entry *entry; /* NULL: there is no such key */
    struct set_finger finger;
};

/* Finds the set at args[i]. False: it has another type, and the reply says so. */
bool set_read(struct call *call, uint32_t i, struct set_view *set);

/* The set must not have changed since set_read(). */
static inline bool set_view_has(struct set_view *set, struct span member) {
    return set->entry != NULL && set_value_has_next(set->store, set->entry, member, &set->finger);
}

static inline size_t set_view_count(const struct set_view *set) {
    return set->entry == NULL ? 0 : set_value_count(set->entry);
}

#endif
