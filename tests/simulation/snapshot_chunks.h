/* Loads a snapshot into one store, with the functions that a server's workers call in steps. */
#ifndef TARN_TESTS_SIMULATION_SNAPSHOT_CHUNKS_H
#define TARN_TESTS_SIMULATION_SNAPSHOT_CHUNKS_H

#include "core/execute/snapshot_load.h"
#include "core/snapshot/snapshot_section.h"

/* Loads a chunk of any kind. On failure, a sentence is appended to the report. */
static inline bool snapshot_load_chunk(struct snapshot_load *load, uint32_t index,
                                       struct buffer *report) {
    const enum snapshot_kind kind = load->reader->chunks[index].kind;
    if (kind != SNAPSHOT_TAIL) {
        return kind != SNAPSHOT_IMAGE || snapshot_load_images(load, index, report);
    }
    bool is_loaded = snapshot_load_read_tail(load, index, report);
    struct span rest = buffer_span(&load->content);
    struct snapshot_frame frame;
    while (is_loaded && snapshot_frame_read(&rest, &frame) == SNAPSHOT_SECTION_DONE) {
        is_loaded = snapshot_load_frame(load, frame.position, frame.content, report);
    }
    return is_loaded;
}

#endif
