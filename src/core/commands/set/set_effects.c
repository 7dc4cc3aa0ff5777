#include "core/commands/collection_effects.h"

#include "core/store/set/set_value.h"
#include "core/store/sorted_set/sorted_value.h"
#include "core/store/value.h"

int64_t set_effect_add(struct place *place, const struct effect *effect) {
    if (place->cell == NULL) {
        value_begin(place, VALUE_SET);
    }
    return set_value_add(place->store, place->cell, effect->field);
}

int64_t set_effect_remove(struct place *place, const struct effect *effect) {
    if (place->cell == NULL || !set_value_remove(place->store, place->cell, effect->field)) {
        return 0;
    }
    if (set_value_count(table_cell_element(*place->cell)) == 0) {
        place_remove(place);
    }
    return 1;
}

int64_t sorted_effect_put(struct place *place, const struct effect *effect) {
    if (place->cell == NULL) {
        value_begin(place, VALUE_SORTED_SET);
    }
    return sorted_value_put(place->store, place->cell, effect->field, score_read(effect->value));
}

/* Removes a member by its name, or several by their ranks. The key goes with the last member. */
int64_t sorted_effect_remove(struct place *place, const struct effect *effect) {
    if (effect->number != 0) {
        sorted_value_remove_ranks(
            place->store, place->cell,
            (struct sorted_ranks){.first = effect->skipped, .count = (uint64_t)effect->number});
    } else if (place->cell == NULL ||
               !sorted_value_remove(place->store, place->cell, effect->field)) {
        return 0;
    }
    if (sorted_value_count(table_cell_element(*place->cell)) == 0) {
        place_remove(place);
    }
    return 1;
}
