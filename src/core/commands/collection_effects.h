/* Effects on collections: what the rows of effect.c name, but for streams (stream_effects.h). */
#ifndef TARN_COMMANDS_COLLECTION_EFFECTS_H
#define TARN_COMMANDS_COLLECTION_EFFECTS_H

#include "core/commands/effect_codec.h"

int64_t hash_effect_put(struct place *place, const struct effect *effect);
int64_t hash_effect_delete(struct place *place, const struct effect *effect);
int64_t hash_effect_put_field(struct place *place, const struct effect *effect);
int64_t hash_effect_expire_field(struct place *place, const struct effect *effect);

/* Checks an effect from the log before it is applied: is its expiry one that a field can have? */
enum effect_replay_status hash_effect_check_expiry(const struct place *place,
                                                   const struct effect *effect);

int64_t list_effect_push_first(struct place *place, const struct effect *effect);
int64_t list_effect_push_last(struct place *place, const struct effect *effect);
int64_t list_effect_pop_first(struct place *place, const struct effect *effect);
int64_t list_effect_pop_last(struct place *place, const struct effect *effect);
int64_t list_effect_put(struct place *place, const struct effect *effect);
int64_t list_effect_insert_before(struct place *place, const struct effect *effect);
int64_t list_effect_insert_after(struct place *place, const struct effect *effect);
int64_t list_effect_remove(struct place *place, const struct effect *effect);

/* Check an effect from the log before it is applied: does the list have as many elements as the
 * effect removes, or an element at its index? */
enum effect_replay_status list_effect_check_count(const struct place *place,
                                                  const struct effect *effect);
enum effect_replay_status list_effect_check_place(const struct place *place,
                                                  const struct effect *effect);

int64_t set_effect_add(struct place *place, const struct effect *effect);
int64_t set_effect_remove(struct place *place, const struct effect *effect);

int64_t sorted_effect_put(struct place *place, const struct effect *effect);
int64_t sorted_effect_remove(struct place *place, const struct effect *effect);

#endif
