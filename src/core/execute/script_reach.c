#include "core/execute/script_reach.h"

#include "core/store/slot.h"

#define SCRIPT_IS_UNPREDICTABLE                                                                    \
    "CROSSSLOT A script that may use undeclared keys cannot share a transaction with keys of "     \
    "other hash slots. Give all keys a common hash tag, or use an unsharded database"

/* Whether the declared keys are in more than one slot. */
static bool declares_slots(const struct script_arguments *arguments) {
    for (uint32_t i = 1; i < arguments->keys_count; i++) {
        if (slot_of_key(arguments->keys[i]) != slot_of_key(arguments->keys[0])) {
            return true;
        }
    }
    return false;
}

/* Counts the script's templates whose keys have this place. */
static size_t count_templates(const struct script_trial *trial, enum key_place place) {
    const struct script_traits *traits = &trial->traits;
    size_t count = 0;
    for (size_t i = 0; i < traits->templates_count; i++) {
        count += key_template_place(&traits->templates[i], &trial->arguments,
                                    traits->builds_tags) == place;
    }
    return count;
}

/* Returns the error by rule 2 for a script in a sharded database, or nullptr. A script without keys
 * fails at its first key, and so before it writes. */
static const char *foreseen_error(const struct script_trial *trial) {
    const struct script_traits *traits = &trial->traits;
    if (declares_slots(&trial->arguments)) {
        return SCRIPT_DECLARES_SLOTS;
    }
    if (!trial->leaves_writes || trial->arguments.keys_count == 0 || traits->leaves_database ||
        traits->has_several_functions) {
        return nullptr;
    }
    if (count_templates(trial, KEY_PLACE_OUTSIDE) > 0) {
        return SCRIPT_LEAVES_SLOT;
    }
    return traits->scans_keyspace ? SCRIPT_SPANS_SHARDS : nullptr;
}

/* Whether the script is known to use only the slots that route it. */
static bool is_predictable(const struct script_trial *trial) {
    const struct script_traits *traits = &trial->traits;
    if (traits->has_search) {
        return false;
    }
    if (!trial->is_sharded) {
        return !traits->leaves_database;
    }
    return !traits->scans_keyspace &&
           (!trial->uses_any_slot ||
            (!traits->lacks_templates && !traits->has_several_functions &&
             count_templates(trial, KEY_PLACE_INSIDE) == traits->templates_count));
}

const char *script_reach_refusal(const struct script_trial *trial) {
    const char *error =
        trial->rules.keeps_one_slot && trial->is_sharded ? foreseen_error(trial) : nullptr;
    return error == nullptr && trial->rules.needs_prediction && !is_predictable(trial)
               ? SCRIPT_IS_UNPREDICTABLE
               : error;
}
