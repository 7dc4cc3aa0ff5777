/* The effects on JSON documents. Each one is an edit (core/store/json/json_edit.h): the field is
 * the location, and the value is a pack. Only json_put of the root creates a key, and none deletes
 * one.
 */
#ifndef TARN_COMMANDS_JSON_EFFECTS_H
#define TARN_COMMANDS_JSON_EFFECTS_H

#include "core/commands/effect_codec.h"
#include "core/store/json/json_edit.h"

static_assert(EFFECT_JSON_REMOVE - EFFECT_JSON_PUT == JSON_EDIT_REMOVE,
              "effects are in the order of edits");

static inline struct effect json_effect_of(const struct json_edit *edit) {
    return (struct effect){.kind = (enum effect_kind)(EFFECT_JSON_PUT + (int)edit->kind),
                           .field = edit->location,
                           .value = edit->value,
                           .number = (int64_t)edit->number,
                           .expiry_ms = ENTRY_NO_EXPIRY};
}

static inline struct json_edit json_edit_of(const struct effect *effect) {
    return (struct json_edit){.kind = (enum json_edit_kind)(effect->kind - EFFECT_JSON_PUT),
                              .location = effect->field,
                              .value = effect->value,
                              .number = (size_t)effect->number};
}

/* The outcome of an effect. Only a store with search indexes tells these apart. */
enum json_outcome : int64_t { JSON_CHANGED = 1, JSON_CHANGED_SCALAR };

/* The functions of the rows in effect.c. */
enum effect_replay_status json_effect_check(const struct place *place, const struct effect *effect);
int64_t json_effect_apply(struct place *place, const struct effect *effect);
bool json_effect_place_element(const struct entry *entry, struct effect *effect,
                               struct buffer *room);
/* These two are in json_export.c. */
void json_effect_commands(const struct effect_record *record, struct buffer *commands);
void json_effect_text(const struct effect_record *record, struct buffer *text);

#endif
