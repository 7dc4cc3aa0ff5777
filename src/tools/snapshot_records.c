#include "tools/snapshot_records.h"

#include "base/memory.h"
#include "core/commands/log_export.h"
#include "core/execute/tail_walk.h"
#include "core/snapshot/snapshot_walk.h"
#include "core/store/image/image.h"

/* Applies an effect of the tail to the store, if the effect is on a record. */
static bool take_effect(void *context, const struct tail_effect *tail) {
    const struct effect *effect = &tail->record->effect;
    if (effect_is_of_record(effect->kind) && record_name_is_valid(effect->field)) {
        effect_apply_to_record(context, tail->record->slot, effect);
    }
    return true;
}

/* Appends a line for each record of the store, with the fields that tarn-log shows. */
static void print_all(const struct store *store, struct buffer *output) {
    for (uint16_t slot = 0; slot < SLOTS; slot++) {
        for (const struct record *record = records_first_in(store, slot); record != NULL;
             record = records_next_in(store, record)) {
            const struct effect put = {
                .kind = EFFECT_RECORD_PUT, .field = record->name, .value = record->value};
            buffer_format(output, "slot=%u", slot);
            log_export_record_text(&(struct effect_record){.effect = put, .slot = slot}, output);
            buffer_append_byte(output, '\n');
        }
    }
}

enum snapshot_read_status snapshot_print_records(const struct snapshot_reader *reader,
                                                 struct buffer *output, struct buffer *report) {
    const struct store_options options = {0};
    struct store *store = store_new(
        &(struct store_plan){.options = &options, .slot_count = SLOTS, .database_count = 1});
    struct tail_positions *positions = memory_alloc(sizeof(*positions));
    tail_positions_read(reader, positions);
    const struct snapshot_visitor visitor = {.context = store,
                                             .record = image_load_transaction_record};
    enum snapshot_read_status status = snapshot_walk(reader, &visitor, report);
    if (status == SNAPSHOT_READ_DONE &&
        !tail_walk_with_records(reader, positions, take_effect, store, report)) {
        status = SNAPSHOT_READ_DAMAGED;
    }
    if (status == SNAPSHOT_READ_DONE) {
        print_all(store, output);
    }
    memory_free(positions);
    store_free(store);
    return status;
}
