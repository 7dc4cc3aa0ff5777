#include "core/commands/bloom/bloom_effects.h"

#include "base/bytes.h"
#include "base/protocol/resp_command.h"
#include "core/store/bloom/bloom_type.h"
#include "core/store/value.h"

#include <inttypes.h>

/* ---- replaying ---- */

static bool fits_filter(struct bloom *bloom, const struct effect *effect) {
    if (effect->kind == EFFECT_BLOOM_ADD) {
        return !bloom_is_full(bloom);
    }
    if (effect->kind == EFFECT_BLOOM_GROW && effect->value.length == BLOOM_LAYER_HEADER_BYTES) {
        const struct bloom_layout layout = bloom_layout_read(effect->value.bytes);
        return bloom_is_full(bloom) && bloom_takes_layer(bloom, &layout);
    }
    return effect->kind == EFFECT_BLOOM_ELEMENT &&
           bloom_takes_bits(bloom, effect->field, effect->value);
}

static bool makes_filter(const struct effect *effect) {
    struct bloom_header header;
    return (effect->kind == EFFECT_BLOOM_CREATE || effect->kind == EFFECT_BLOOM_ELEMENT) &&
           effect->value.length == 0 &&
           (effect->field.length == 0 || bloom_header_read(effect->field, &header));
}

enum effect_replay_status bloom_effect_check(const struct place *place,
                                             const struct effect *effect) {
    return makes_filter(effect) ||
                   (place->cell != NULL && fits_filter(bloom_at(place->cell), effect))
               ? EFFECT_REPLAY_DONE
               : EFFECT_REPLAY_DAMAGED_VALUE;
}

int64_t bloom_effect_element(struct place *place, const struct effect *effect) {
    if (place->cell == NULL) {
        value_begin(place, VALUE_BLOOM);
    }
    bloom_type.add(place->store, place->cell, effect->field, effect->value);
    return 1;
}

int64_t bloom_effect_grow(struct place *place, const struct effect *effect) {
    const struct bloom_layout layout = bloom_layout_read(effect->value.bytes);
    bloom_add_layer(place->store, place->cell, &layout);
    return 1;
}

int64_t bloom_effect_add(struct place *place, const struct effect *effect) {
    struct bloom *bloom = bloom_at(place->cell);
    bloom_add(place->store, bloom, bloom_hash(bloom, effect->field));
    return 1;
}

/* ---- as commands ---- */

static void append_word(struct buffer *commands, const char *word) {
    resp_command_argument(commands, span_of_string(word));
}

static void append_number(struct buffer *commands, uint64_t number) {
    char text[NUMBER_TEXT_BYTES_MAX];
    resp_command_argument(commands, span_of(text, number_format_unsigned(text, number)));
}

static void append_rate(struct buffer *commands, double rate) {
    char text[NUMBER_DOUBLE_TEXT_BYTES_MAX];
    resp_command_argument(commands, span_of(text, number_format_double(text, rate)));
}

/* The receiver must get exactly these sizes, because an item that is a false positive here is not
 * sent. BF.RESERVE would not do: its result depends on the version and the options of a Redis. */
void bloom_effect_create_commands(const struct effect_record *record, struct buffer *commands) {
    struct bloom_header header;
    if (!bloom_header_read(record->effect.field, &header) || !bloom_is_valkey(&header.settings)) {
        bloom_effect_element_commands(record, commands);
        return;
    }
    const struct bloom_settings *settings = &header.settings;
    const struct bloom_layout first = bloom_layout_read(header.layers);
    resp_command_begin(commands, bloom_scales(settings) ? 12 : 11);
    append_word(commands, "BF.INSERT");
    resp_command_argument(commands, record->key);
    append_word(commands, "CAPACITY");
    append_number(commands, first.capacity);
    append_word(commands, "ERROR");
    append_rate(commands, settings->error);
    append_word(commands, "TIGHTENING");
    append_rate(commands, settings->tightening);
    append_word(commands, "SEED");
    resp_command_argument(commands, span_of(settings->seed, BLOOM_SEED_BYTES));
    append_word(commands, bloom_scales(settings) ? "EXPANSION" : "NONSCALING");
    if (bloom_scales(settings)) {
        append_number(commands, settings->expansion);
    }
}

void bloom_effect_element_commands(const struct effect_record *record, struct buffer *commands) {
    const struct effect *effect = &record->effect;
    const bool has_bits = effect->field.length == BLOOM_OFFSET_BYTES;
    resp_command_begin(commands, 4);
    append_word(commands, "BF.LOADCHUNK");
    resp_command_argument(commands, record->key);
    append_number(commands,
                  1 + (has_bits ? bytes_load_u64(effect->field.bytes) + effect->value.length : 0));
    resp_command_argument(commands, has_bits ? effect->value : effect->field);
}

/* ---- as text ---- */

void bloom_effect_text(const struct effect_record *record, struct buffer *text) {
    const struct effect *effect = &record->effect;
    struct bloom_header header;
    if (bloom_header_read(effect->field, &header)) {
        const struct bloom_layout first = bloom_layout_read(header.layers);
        buffer_format(text, " form=%s capacity=%" PRIu64 " error=%g filters=%u",
                      bloom_is_valkey(&header.settings) ? "valkey" : "redis", first.capacity,
                      bloom_error_rate(&header.settings, &first), header.layers_count);
    } else if (effect->field.length == BLOOM_OFFSET_BYTES) {
        buffer_format(text, " offset=%" PRIu64 " bytes=%zu", bytes_load_u64(effect->field.bytes),
                      effect->value.length);
    } else if (effect->value.length == BLOOM_LAYER_HEADER_BYTES) {
        buffer_format(text, " capacity=%" PRIu64, bloom_layout_read(effect->value.bytes).capacity);
    }
}
