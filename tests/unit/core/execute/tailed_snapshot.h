/* A snapshot of a store, with a tail of frames that a test writes: before, between and behind the
 * steps of the cut, as a server does. */
#ifndef TARN_TESTS_UNIT_EXECUTE_TAILED_SNAPSHOT_H
#define TARN_TESTS_UNIT_EXECUTE_TAILED_SNAPSHOT_H

#include "core/commands/effect_codec.h"
#include "core/snapshot/snapshot_section.h"
#include "core/snapshot/snapshot_writer.h"
#include "core/store/image/cut.h"

#include "tests/unit/core/store/store_fixture.h"
#include "tests/unit/unit.h"

struct tailed {
    struct snapshot_writer *writer;
    struct cut *cut;
    struct buffer frames;
    uint64_t position; /* that the images of slots have which are begun now */
};

static inline uint64_t tailed_position(void *context) {
    return ((struct tailed *)context)->position;
}

static inline void tailed_chunk(void *context, struct image_chunk *chunk) {
    const struct tailed *tailed = context;
    struct buffer raw = BUFFER_EMPTY;
    image_chunk_join(chunk, &raw);
    struct snapshot_content content = {.kind = SNAPSHOT_IMAGE,
                                       .slot_first = chunk->slot_first,
                                       .slot_last = chunk->slot_last,
                                       .raw = buffer_span(&raw)};
    ck_assert_int_eq(snapshot_writer_add(tailed->writer, &content), 0);
    buffer_free(&raw);
    image_chunk_free(chunk);
}

static inline void tailed_slot(void *context, uint16_t slot, uint64_t position, uint64_t keys) {
    snapshot_writer_slot(((struct tailed *)context)->writer, slot, position, keys);
}

static inline void tailed_open(struct tailed *tailed, const struct disk *disk, struct store *store,
                               struct buffer *report) {
    struct snapshot_writer_plan plan = {
        .disk = *disk,
        .name = "temporary",
        .header = {.history = {.epoch = 1}, .begin = 100, .databases = FIXTURE_DATABASES},
        .report = report};
    int error;
    *tailed = (struct tailed){.writer = snapshot_writer_new(&plan, &error)};
    ck_assert_ptr_nonnull(tailed->writer);
    tailed->cut = cut_new(&(struct cut_plan){
        .store = store,
        .target = {.context = tailed,
                   .position = tailed_position,
                   .chunk = tailed_chunk,
                   .slot_done = tailed_slot},
        .slot_count = SLOTS,
        .step_bytes = CUT_STEP_BYTES,
    });
}

/* A step; true when all slots are done. */
static inline bool tailed_cut_step(struct tailed *tailed) {
    struct cut_work work = {0};
    return cut_step(tailed->cut, &work);
}

/* The images of all slots, at this position. */
static inline void tailed_cut(struct tailed *tailed, uint64_t position) {
    tailed->position = position;
    while (!tailed_cut_step(tailed)) {
    }
}

static inline void tailed_frame(struct tailed *tailed, uint64_t position,
                                const struct effect_record *record) {
    struct buffer content = BUFFER_EMPTY;
    effect_write(&content, record);
    snapshot_frame_write(
        &tailed->frames,
        &(struct snapshot_frame){.position = position, .content = buffer_span(&content)});
    buffer_free(&content);
}

/* The frames so far go into the file, if they are many. */
static inline void tailed_write(struct tailed *tailed, size_t bytes_min) {
    struct snapshot_content content = {.kind = SNAPSHOT_TAIL, .raw = buffer_span(&tailed->frames)};
    if (content.raw.length >= bytes_min) {
        ck_assert_int_eq(snapshot_writer_add(tailed->writer, &content), 0);
        buffer_clear(&tailed->frames);
    }
}

/* The file "dump.snapshot". */
static inline void tailed_finish(struct tailed *tailed, uint64_t end) {
    tailed_write(tailed, 0);
    ck_assert_int_eq(
        snapshot_writer_finish(tailed->writer,
                               &(struct snapshot_finish){.name = "dump.snapshot", .end = end}),
        0);
    cut_free(tailed->cut);
    buffer_free(&tailed->frames);
}

#endif
