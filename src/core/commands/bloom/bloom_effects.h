/* The effects on Bloom filters: the functions of their rows in core/commands/effect.c.
 *
 *   KIND           FIELD              VALUE              COMMAND FOR REDIS OR VALKEY
 *   bloom_create   header             -                  BF.LOADCHUNK, or BF.INSERT with SEED
 *   bloom_grow     -                  numbers of a layer none: the next BF.ADD adds the layer
 *   bloom_add      item               -                  BF.ADD
 *   bloom_element  an element's name  its value          BF.LOADCHUNK
 *
 * core/store/bloom/bloom_layout.h has the header, and bloom_type.h the elements. An element with
 * neither name nor value makes the smallest filter: the stub of core/commands/keyspace/carriage.h.
 */
#ifndef TARN_COMMANDS_BLOOM_EFFECTS_H
#define TARN_COMMANDS_BLOOM_EFFECTS_H

#include "core/commands/effect_codec.h"

enum effect_replay_status bloom_effect_check(const struct place *place,
                                             const struct effect *effect);

/* All return 1. bloom_effect_element() also applies bloom_create. */
int64_t bloom_effect_element(struct place *place, const struct effect *effect);
int64_t bloom_effect_grow(struct place *place, const struct effect *effect);
int64_t bloom_effect_add(struct place *place, const struct effect *effect);

void bloom_effect_create_commands(const struct effect_record *record, struct buffer *commands);
void bloom_effect_element_commands(const struct effect_record *record, struct buffer *commands);
void bloom_effect_text(const struct effect_record *record, struct buffer *text);

#endif
