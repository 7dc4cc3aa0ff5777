#include "core/commands/collection_effects.h"

#include "core/store/list/list_value.h"
#include "core/store/value.h"

static struct sequence_element element_of(const struct effect *effect) {
    return (struct sequence_element){.bytes = effect->value, .block = effect->block};
}

static uint64_t length_of(const struct place *place) {
    return place->cell == NULL ? 0 : list_value_length(table_cell_element(*place->cell));
}

/* ---- adding ---- */

static int64_t insert(struct place *place, const struct effect *effect, uint64_t index) {
    struct sequence_element element = element_of(effect);
    list_value_insert(place->store, place->cell, index, &element);
    return (int64_t)length_of(place);
}

int64_t list_effect_push_first(struct place *place, const struct effect *effect) {
    if (place->cell == NULL) {
        value_begin(place, VALUE_LIST);
    }
    return insert(place, effect, 0);
}

int64_t list_effect_push_last(struct place *place, const struct effect *effect) {
    if (place->cell == NULL) {
        value_begin(place, VALUE_LIST);
    }
    return insert(place, effect, length_of(place));
}

int64_t list_effect_insert_before(struct place *place, const struct effect *effect) {
    return insert(place, effect, (uint64_t)effect->number);
}

int64_t list_effect_insert_after(struct place *place, const struct effect *effect) {
    return insert(place, effect, (uint64_t)effect->number + 1);
}

int64_t list_effect_put(struct place *place, const struct effect *effect) {
    struct sequence_element element = element_of(effect);
    list_value_replace(place->store, place->cell, (uint64_t)effect->number, &element);
    return (int64_t)length_of(place);
}

/* ---- removing ---- */

/* The key goes with the last element. */
static void remove_empty(struct place *place) {
    if (length_of(place) == 0) {
        place_remove(place);
    }
}

static void remove_elements(struct place *place, uint64_t index, uint64_t count) {
    list_value_remove(place->store, place->cell, index, count);
    remove_empty(place);
}

int64_t list_effect_pop_first(struct place *place, const struct effect *effect) {
    remove_elements(place, 0, (uint64_t)effect->number);
    return effect->number;
}

int64_t list_effect_pop_last(struct place *place, const struct effect *effect) {
    uint64_t count = (uint64_t)effect->number;
    remove_elements(place, length_of(place) - count, count);
    return effect->number;
}

int64_t list_effect_remove(struct place *place, const struct effect *effect) {
    if (place->cell == NULL) {
        return 0;
    }
    uint64_t removed = list_value_remove_matches(
        place->store, place->cell,
        &(struct list_matches){
            .value = effect->value, .count = effect->number, .skipped = effect->skipped});
    remove_empty(place);
    return (int64_t)removed;
}

/* ---- replay ---- */

enum effect_replay_status list_effect_check_count(const struct place *place,
                                                  const struct effect *effect) {
    return effect->number > 0 && (uint64_t)effect->number <= length_of(place)
               ? EFFECT_REPLAY_DONE
               : EFFECT_REPLAY_OUT_OF_RANGE;
}

enum effect_replay_status list_effect_check_place(const struct place *place,
                                                  const struct effect *effect) {
    return effect->number >= 0 && (uint64_t)effect->number < length_of(place)
               ? EFFECT_REPLAY_DONE
               : EFFECT_REPLAY_OUT_OF_RANGE;
}
