/* Images from outside: what a store takes of them can be cut again, and that image takes the place
 * of the same data; what the store refuses leaves nothing behind.
 *
 * The first byte of the input is how many elements a pack may have; with its top bit, keys stay in
 * the slots that the records name. Without it they are put into their own: few changed keys belong
 * to the slot that is written there. The records follow. */
#include "core/store/image/cut.h"
#include "core/store/image/digest.h"

#include "tests/fuzz/images.h"
#include "tests/unit/core/store/store_fixture.h"

int LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t length);

#define VALUE_BYTES_MAX 64
#define SEED 7

/* ---- a cut of all ---- */

static uint64_t cut_position(void *context) {
    (void)context;
    return 0;
}

static void cut_chunk(void *context, struct image_chunk *chunk) {
    image_chunk_join(chunk, context);
    image_chunk_free(chunk);
}

static void cut_slot_done(void *context, uint16_t slot, uint64_t position, uint64_t keys) {
    (void)context;
    (void)slot;
    (void)position;
    (void)keys;
}

static struct buffer cut_slots(struct store *store, const struct slot_set *slots) {
    struct buffer images = BUFFER_EMPTY;
    struct cut *cut = cut_new(&(struct cut_plan){
        .store = store,
        .target = {.context = &images,
                   .position = cut_position,
                   .chunk = cut_chunk,
                   .slot_done = cut_slot_done},
        .slot_count = SLOTS,
        .slots = slots,
        .step_bytes = CUT_STEP_BYTES,
        .has_access = true,
    });
    struct cut_work work = {0};
    while (!cut_step(cut, &work)) {
    }
    cut_free(cut);
    return images;
}

/* As a replica does. */
static void replace(struct store *store, struct span images) {
    struct image_reader reader;
    struct image_record record;
    enum image_status status;
    image_reader_init(&reader, images);
    reader.libraries = &store->incoming_libraries;
    reader.visit_record = image_load_incoming_transaction_record;
    reader.visit_context = store;
    while ((status = image_read(&reader, &record)) == IMAGE_DONE) {
        enum image_status loaded = image_load_incoming(store, &record);
        ASSERT(loaded == IMAGE_DONE);
    }
    ASSERT(status == IMAGE_END);
}

/* The slots that have keys or records: a cut of all others would take most of the time. */
static struct slot_set slots_of(const struct store *store) {
    struct slot_set slots = {{0}};
    for (uint32_t database = 0; database < FIXTURE_DATABASES; database++) {
        for (uint32_t slot = store_next_slot(store, database, 0); slot < SLOTS;
             slot = store_next_slot(store, database, slot + 1)) {
            slot_set_add(&slots, (uint16_t)slot);
        }
    }
    LIST_FOR_EACH(link, records_all(store)) {
        slot_set_add(&slots, LIST_ENTRY(link, struct record, link)->slot);
    }
    return slots;
}

static void empty(struct store_fixture *fixture) {
    for (uint32_t i = 0; i < FIXTURE_DATABASES; i++) {
        store_flush(fixture->store, i);
    }
    while (!store_bury_step(fixture->store, 1000)) {
    }
    ASSERT(fixture->store->heap.used_bytes == 0);
}

int LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t length) {
    if (length == 0) {
        return 0;
    }
    int64_t elements_max = bytes[0] & 0x7f;
    struct store_fixture fixture;
    store_fixture_open(&fixture);
    fixture.options.hash_max_listpack_entries = elements_max;
    fixture.options.hash_max_listpack_value = VALUE_BYTES_MAX;
    fixture.options.list_max_listpack_size = elements_max;
    fixture.options.set_max_intset_entries = elements_max;
    fixture.options.set_max_listpack_entries = elements_max / 2;
    fixture.options.zset_max_listpack_entries = elements_max;
    images_load(fixture.store, span_of(bytes + 1, length - 1), (bytes[0] & 0x80) == 0);
    struct slot_set slots = slots_of(fixture.store);
    struct buffer images = cut_slots(fixture.store, &slots);
    struct buffer selected = BUFFER_EMPTY;
    (void)image_select_slots(span_of(bytes + 1, length - 1), &slots, &selected);
    buffer_clear(&selected);
    const bool is_selected = image_select_slots(buffer_span(&images), &slots, &selected);
    ASSERT(is_selected);
    replace(fixture.store, buffer_span(&selected));
    buffer_free(&selected);
    const size_t records_count = fixture.store->records.count;
    for (uint32_t slot = 0; slot < SLOTS; slot++) {
        if (slot_set_has(&slots, (uint16_t)slot)) {
            uint64_t digest = digest_slot(fixture.store, (uint16_t)slot, SEED);
            store_take_incoming(fixture.store, (uint16_t)slot);
            ASSERT(digest == digest_slot(fixture.store, (uint16_t)slot, SEED));
        }
    }
    ASSERT(fixture.store->records.count == records_count);
    buffer_free(&images);
    empty(&fixture);
    store_fixture_close(&fixture);
    return 0;
}
