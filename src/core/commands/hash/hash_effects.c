#include "core/commands/collection_effects.h"

#include "core/store/hash/expiring_value.h"
#include "core/store/hash/hash_value.h"
#include "core/store/hash/shaped_hash.h"

static bool is_expiring(const struct place *place) {
    return place->cell != NULL && entry_is_expiring_hash(table_cell_element(*place->cell));
}

static int64_t put_timed(struct place *place, const struct effect *effect, int64_t expiry_ms) {
    struct timed_value timed = {.value = effect->value, .expiry_ms = expiry_ms};
    int64_t is_new = expiring_value_put(place->store, place->cell, effect->field, &timed);
    store_elements_expire(place->store, place->database, place->slot, expiry_ms);
    expiring_value_end(place);
    return is_new;
}

/* Sets a field, and answers 1 if it is new. A new hash begins with a shape if there is one. */
int64_t hash_effect_put(struct place *place, const struct effect *effect) {
    if (place->cell == NULL) {
        if (!effect->is_table && shaped_hash_add(place, &(struct field){.name = effect->field,
                                                                        .value = effect->value})) {
            return 1;
        }
        place->cell =
            hash_value_new(place->store, place->database, place->slot, place->hash, place->key);
    }
    if (UNLIKELY(is_expiring(place))) {
        return put_timed(place, effect, ENTRY_NO_EXPIRY);
    }
    if (effect->is_table) {
        hash_value_make_table(place->store, place->cell);
    }
    return hash_value_put(place->store, place->cell, effect->field, effect->value);
}

int64_t hash_effect_delete(struct place *place, const struct effect *effect) {
    if (UNLIKELY(is_expiring(place))) {
        bool is_deleted = expiring_value_remove(place->store, place->cell, effect->field);
        if (expiring_value_count(table_cell_element(*place->cell)) == 0) {
            place_remove(place);
        } else {
            expiring_value_end(place);
        }
        return is_deleted;
    }
    if (place->cell == NULL || !hash_value_delete(place->store, place->cell, effect->field)) {
        return 0;
    }
    if (hash_value_length(table_cell_element(*place->cell)) == 0) {
        place_remove(place);
    }
    return 1;
}

int64_t hash_effect_put_field(struct place *place, const struct effect *effect) {
    if (place->cell == NULL) {
        place->cell =
            hash_value_new(place->store, place->database, place->slot, place->hash, place->key);
    }
    if (effect->expiry_ms != ENTRY_NO_EXPIRY) {
        expiring_value_begin(place);
    }
    return is_expiring(place)
               ? put_timed(place, effect, effect->expiry_ms)
               : hash_value_put(place->store, place->cell, effect->field, effect->value);
}

int64_t hash_effect_expire_field(struct place *place, const struct effect *effect) {
    if (place->cell == NULL) {
        return 0;
    }
    expiring_value_begin(place);
    int64_t is_there =
        expiring_value_expire(place->store, place->cell, effect->field, effect->expiry_ms);
    if (is_there) {
        store_elements_expire(place->store, place->database, place->slot, effect->expiry_ms);
    }
    expiring_value_end(place);
    return is_there;
}

enum effect_replay_status hash_effect_check_expiry(const struct place *place,
                                                   const struct effect *effect) {
    (void)place;
    return effect->expiry_ms == ENTRY_NO_EXPIRY ||
                   (effect->expiry_ms >= 0 && effect->expiry_ms <= FIELD_EXPIRY_MAX_MS)
               ? EFFECT_REPLAY_DONE
               : EFFECT_REPLAY_OUT_OF_RANGE;
}
