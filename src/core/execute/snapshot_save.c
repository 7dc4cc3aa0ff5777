#include "core/execute/snapshot_save.h"

#include "core/snapshot/snapshot_store.h"
#include "core/store/image/cut.h"

/* The store on its way into the file. */
struct output {
    struct snapshot_writer *writer;
    struct buffer content;
};

static uint64_t position_of(void *context) {
    (void)context;
    return SNAPSHOT_OWN_POSITION;
}

static void chunk_is_full(void *context, struct image_chunk *chunk) {
    struct output *output = context;
    snapshot_write_chunk(output->writer, chunk, &output->content);
    image_chunk_free(chunk);
}

static void slot_is_done(void *context, uint16_t slot, uint64_t position, uint64_t keys) {
    struct output *output = context;
    snapshot_writer_slot(output->writer, slot, position, keys);
}

void snapshot_save_store(struct snapshot_writer *writer, struct store *store, bool has_access) {
    struct output output = {.writer = writer, .content = BUFFER_EMPTY};
    struct cut *cut = cut_new(&(struct cut_plan){
        .store = store,
        .target = {.context = &output,
                   .position = position_of,
                   .chunk = chunk_is_full,
                   .slot_done = slot_is_done},
        .slot_first = store->slot_first,
        .slot_count = store->slot_count,
        .step_bytes = CUT_STEP_BYTES,
        .has_access = has_access,
    });
    struct cut_work work = {0};
    while (!cut_step(cut, &work)) {
    }
    cut_free(cut);
    buffer_free(&output.content);
}
