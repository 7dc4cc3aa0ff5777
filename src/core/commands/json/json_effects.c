#include "core/commands/json/json_effects.h"

#include "core/store/json/json_pieces.h"
#include "core/store/store_indexes.h"
#include "core/store/value.h"

enum effect_replay_status json_effect_check(const struct place *place,
                                            const struct effect *effect) {
    const struct json_edit edit = json_edit_of(effect);
    if (!json_edit_is_valid(&edit)) {
        return EFFECT_REPLAY_DAMAGED_VALUE;
    }
    const bool fits = place->cell == NULL ? edit.kind == JSON_EDIT_PUT && edit.location.length == 0
                                          : json_edit_fits(&edit, table_cell_element(*place->cell));
    return fits ? EFFECT_REPLAY_DONE : EFFECT_REPLAY_OUT_OF_RANGE;
}

int64_t json_effect_apply(struct place *place, const struct effect *effect) {
    const struct json_edit edit = json_edit_of(effect);
    const bool is_of_scalar = store_has_indexes(place->store) && place->cell != NULL &&
                              json_edit_is_of_scalar(&edit, table_cell_element(*place->cell));
    if (place->cell == NULL) {
        value_begin(place, VALUE_JSON);
    }
    json_edit_apply(place->store, place->cell, &edit);
    return is_of_scalar ? JSON_CHANGED_SCALAR : JSON_CHANGED;
}

bool json_effect_place_element(const struct entry *entry, struct effect *effect,
                               struct buffer *room) {
    struct json_edit edit = {.value = effect->value};
    const bool is_located = json_piece_locate(entry, effect->field, &edit, room);
    *effect = json_effect_of(&edit);
    return is_located;
}
