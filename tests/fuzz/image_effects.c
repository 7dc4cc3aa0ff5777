/* Images from another node, as the target of a move takes them: whatever effects they become, a
 * replica that reads those from the log comes to the same data.
 *
 * The first byte of the input is how many elements a pack may have. The records follow. */
#include "core/commands/image_effects.h"

#include "core/commands/log_export.h"
#include "core/store/image/digest.h"
#include "core/store/slot_set.h"

#include "tests/unit/core/store/store_fixture.h"

int LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t length);

#define SEED 7

static void replay_at_replica(void *store, const struct call *call, const struct place *place,
                              const struct effect *effect) {
    struct effect_record record = {
        .effect = *effect, .key = place->key, .database = place->database, .slot = place->slot};
    struct buffer entry = BUFFER_EMPTY;
    struct buffer text = BUFFER_EMPTY;
    (void)call;
    effect_write(&entry, &record);
    struct span content = buffer_span(&entry);
    const enum effect_read_status read = effect_read(&content, &record);
    ASSERT(read == EFFECT_READ_DONE);
    const enum effect_replay_status replayed = effect_replay_to_store(store, &record);
    ASSERT(replayed == EFFECT_REPLAY_DONE);
    log_export_commands(&(struct log_export){.database = 0}, &record, &text);
    log_export_line(&record, &text);
    buffer_free(&text);
    buffer_free(&entry);
}

int LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t length) {
    if (length == 0) {
        return 0;
    }
    struct store_fixture target;
    struct store_fixture replica;
    store_fixture_open(&target);
    store_fixture_open(&replica);
    target.options.hash_max_listpack_entries = bytes[0];
    target.options.set_max_intset_entries = bytes[0];
    target.options.zset_max_listpack_entries = bytes[0];
    struct keyspace keyspace = {
        .stores = {target.store}, .store_count = 1, .database_count = FIXTURE_DATABASES};
    struct call_environment environment = {
        .keyspace = &keyspace, .observer = {.context = replica.store, .effect = replay_at_replica}};
    struct call call = {.environment = &environment};
    struct slot_set slots = {{0}};
    struct image_reader reader;
    struct image_record record;
    image_reader_init(&reader, span_of(bytes + 1, length - 1));
    while (image_read(&reader, &record) == IMAGE_DONE) {
        record.slot = slot_of_key(record.key.key); /* Few changed keys are in the named slot. */
        slot_set_add(&slots, record.slot);
        image_effects_load(&call, &record);
    }
    for (uint32_t slot = 0; (slot = slot_set_next(&slots, slot)) < SLOTS; slot++) {
        ASSERT(digest_slot(target.store, (uint16_t)slot, SEED) ==
               digest_slot(replica.store, (uint16_t)slot, SEED));
    }
    store_fixture_close(&target);
    store_fixture_close(&replica);
    return 0;
}
