#include "core/execute/tail_walk.h"

#include "core/snapshot/snapshot_section.h"

void tail_positions_read(const struct snapshot_reader *reader, struct tail_positions *positions) {
    *positions = (struct tail_positions){.end = 0};
    for (uint32_t i = 0; i < reader->slots_count; i++) {
        uint64_t position = reader->slots[i].position;
        positions->of_slot[reader->slots[i].slot] = position;
        positions->end = position > positions->end ? position : positions->end;
    }
}

struct walk {
    const struct snapshot_reader *reader;
    const struct tail_positions *positions;
    tail_visit *visit;
    void *context;
    struct buffer *report;
    bool has_records;
};

static bool is_in_image(const struct walk *walk, const struct effect_record *record,
                        uint64_t position) {
    return record->slot != EFFECT_NODE_SLOT && position < walk->positions->of_slot[record->slot];
}

static bool walk_frame(const struct walk *walk, const struct snapshot_frame *frame) {
    struct span content = frame->content;
    struct effect_record record;
    enum effect_read_status status;
    const char *at = content.bytes;
    while ((status = effect_read(&content, &record)) == EFFECT_READ_DONE) {
        const struct tail_effect effect = {
            .position = frame->position,
            .record = &record,
            .bytes = span_of(at, (size_t)(content.bytes - at)),
        };
        at = content.bytes;
        const enum effect_kind kind = record.effect.kind;
        if ((effect_changes_data(kind) || (walk->has_records && effect_is_of_record(kind))) &&
            !is_in_image(walk, &record, frame->position) && !walk->visit(walk->context, &effect)) {
            return false;
        }
    }
    if (status != EFFECT_READ_END) {
        buffer_format(walk->report,
                      "corrupt record batch at WAL offset %llu: invalid log record at byte %zu",
                      (unsigned long long)frame->position, (size_t)(at - frame->content.bytes));
    }
    return status == EFFECT_READ_END;
}

static bool walk_chunk(const struct walk *walk, uint32_t index, struct span content) {
    struct snapshot_frame frame;
    enum snapshot_section_status status;
    while ((status = snapshot_frame_read(&content, &frame)) == SNAPSHOT_SECTION_DONE) {
        if (!walk_frame(walk, &frame)) {
            return false;
        }
    }
    if (status != SNAPSHOT_SECTION_END) {
        buffer_format(
            walk->report,
            "snapshot file \"%s\", chunk at byte %llu: invalid length of a WAL record batch",
            walk->reader->name, (unsigned long long)walk->reader->chunks[index].offset);
    }
    return status == SNAPSHOT_SECTION_END;
}

/* Goes through all chunks of the tail. */
static bool walk_tail(const struct walk *walk) {
    const struct snapshot_reader *reader = walk->reader;
    struct buffer content = BUFFER_EMPTY;
    bool is_done = true;
    for (uint32_t i = 0; is_done && i < reader->chunks_count; i++) {
        if (reader->chunks[i].kind == SNAPSHOT_TAIL) {
            is_done =
                snapshot_reader_chunk(reader, i, &content, walk->report) == SNAPSHOT_READ_DONE &&
                walk_chunk(walk, i, buffer_span(&content));
        }
    }
    buffer_free(&content);
    return is_done;
}

bool tail_walk(const struct snapshot_reader *reader, const struct tail_positions *positions,
               tail_visit *visit, void *context, struct buffer *report) {
    return walk_tail(&(struct walk){.reader = reader,
                                    .positions = positions,
                                    .visit = visit,
                                    .context = context,
                                    .report = report});
}

bool tail_walk_with_records(const struct snapshot_reader *reader,
                            const struct tail_positions *positions, tail_visit *visit,
                            void *context, struct buffer *report) {
    return walk_tail(&(struct walk){.reader = reader,
                                    .positions = positions,
                                    .visit = visit,
                                    .context = context,
                                    .report = report,
                                    .has_records = true});
}
