/* Image effects: a record of an image (core/store/image/image.h) becomes ordinary effects. So a
 * primary can take in the keys of another node through its own log, and its replicas, snapshots and
 * tools need to know nothing about where the keys came from.
 *
 *   RECORD       EFFECTS
 *   string       value_put
 *   string part  value_put for the first part, string_patch for the others
 *   pack         value_restore
 *   elements     one for each element; key_expire_at behind the key's first record
 *
 * A record is bounded, and so are its effects. They have no events, and no client is told of them.
 * Everything is checked as in a replay. After a failure the key may be half built.
 *
 * Thread: that of the slot's store.
 */
#ifndef TARN_COMMANDS_IMAGE_EFFECTS_H
#define TARN_COMMANDS_IMAGE_EFFECTS_H

#include "core/commands/call.h"
#include "core/commands/effect_codec.h"
#include "core/store/image/image.h"

/* Applies the record's effects, counts them in call->changes, and gives them to the call's log. The
 * first record of a key expects that the key is not there. */
enum effect_replay_status image_effects_load(struct call *call, const struct image_record *record);

/* The same for one effect on a key, from another node's log. Its event is left out. */
enum effect_replay_status image_effects_replay(struct call *call,
                                               const struct effect_record *record);

#endif
