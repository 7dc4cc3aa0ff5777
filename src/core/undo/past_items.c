#include "core/undo/past_items.h"

#include "core/store/index_catalog.h"
#include "core/undo/log_time.h"

#include <inttypes.h>

struct walk {
    struct past_items *items;
    struct past_slots slots;
    const struct past_visitor *visitor;
};

void past_items_open(struct past_items *items, const struct past_plan *plan) {
    memset(items, 0, sizeof(*items));
    items->plan = *plan;
    if (plan->moment->reader != NULL) {
        tail_positions_read(plan->moment->reader, &items->positions);
    }
}

void past_items_close(struct past_items *items) {
    buffer_free(&items->chunk);
    open_parts_free(&items->open_parts);
}

bool past_items_pace(struct past_items *items, size_t bytes) {
    items->unpaced_bytes += bytes;
    if (items->unpaced_bytes < PAST_PACE_BYTES) {
        return true;
    }
    items->unpaced_bytes = 0;
    if (past_pace_goes_on(&items->plan.pace)) {
        return true;
    }
    buffer_append_string(items->plan.report, PAST_GIVEN_UP);
    return false;
}

static bool has_slot(const struct walk *walk, uint16_t slot) {
    return slot >= walk->slots.first && slot < walk->slots.end &&
           slot_set_has(&walk->items->plan.choice->slots, slot);
}

/* ---- images ---- */

static bool open_chunk(struct past_items *items, uint32_t index, struct image_reader *images) {
    enum snapshot_read_status status =
        snapshot_reader_chunk(items->plan.moment->reader, index, &items->chunk, items->plan.report);
    image_reader_init(images, buffer_span(&items->chunk));
    return status == SNAPSHOT_READ_DONE;
}

static bool is_sound(const struct past_items *items, uint32_t index, enum image_status status) {
    const struct snapshot_reader *reader = items->plan.moment->reader;
    if (status == IMAGE_DAMAGED) {
        buffer_format(items->plan.report,
                      "snapshot file \"%s\", chunk at byte %" PRIu64 ": malformed record",
                      reader->name, reader->chunks[index].offset);
    }
    return status != IMAGE_DAMAGED;
}

/* Both stand in slot 0, in front of its first key. */
bool past_items_definitions(struct past_items *items, struct libraries *libraries,
                            struct index_catalog *catalog) {
    const struct snapshot_reader *reader = items->plan.moment->reader;
    enum image_status status = IMAGE_END;
    for (uint32_t i = 0; reader != NULL && i < reader->chunks_count && status == IMAGE_END; i++) {
        struct image_reader images;
        struct image_record record;
        if (reader->chunks[i].kind != SNAPSHOT_IMAGE || reader->chunks[i].slot_first != 0) {
            continue;
        }
        if (!open_chunk(items, i, &images) || !past_items_pace(items, items->chunk.length)) {
            return false;
        }
        images.libraries = libraries;
        status = image_read(&images, &record);
        if (!is_sound(items, i, status)) {
            return false;
        }
        if (images.catalog.length > 0) {
            index_catalog_load(catalog, images.catalog);
        }
    }
    return true;
}

/* Notes a record of a transaction over shards that an image has. */
static void take_image_record(void *context, uint16_t slot, struct span name, struct span value) {
    const struct walk *walk = context;
    (void)value;
    if (has_slot(walk, slot)) {
        open_parts_take_image(&walk->items->open_parts, slot, name);
    }
}

/* The slots in a chunk ascend, so reading ends behind the last one that is wanted. */
static bool walk_chunk(struct walk *walk, uint32_t index, uint32_t slot_last) {
    struct image_reader images;
    struct image_record record;
    enum image_status status;
    if (!open_chunk(walk->items, index, &images)) {
        return false;
    }
    images.visit_record = take_image_record;
    images.visit_context = walk;
    const char *at = images.rest.bytes;
    while ((status = image_read(&images, &record)) == IMAGE_DONE && record.slot <= slot_last) {
        const struct past_item item = {.image = &record,
                                       .bytes = span_of(at, (size_t)(images.rest.bytes - at)),
                                       .key = record.key.key,
                                       .slot = record.slot};
        at = images.rest.bytes;
        if (!past_items_pace(walk->items, item.bytes.length) ||
            (has_slot(walk, item.slot) && !walk->visitor->visit(walk->visitor->context, &item))) {
            return false;
        }
    }
    return is_sound(walk->items, index, status) && past_items_pace(walk->items, images.rest.length);
}

/* The last slot of the walk that the chunk may have, or SLOTS. */
static uint32_t last_slot_in(const struct walk *walk, const struct snapshot_chunk *chunk) {
    uint32_t first = chunk->slot_first > walk->slots.first ? chunk->slot_first : walk->slots.first;
    uint32_t end = chunk->slot_last < walk->slots.end ? chunk->slot_last + 1U : walk->slots.end;
    while (end > first && !has_slot(walk, (uint16_t)(end - 1))) {
        end--;
    }
    return chunk->kind == SNAPSHOT_IMAGE && end > first ? end - 1 : SLOTS;
}

bool past_items_images(struct past_items *items, struct past_slots slots,
                       const struct past_visitor *visitor) {
    struct walk walk = {.items = items, .slots = slots, .visitor = visitor};
    const struct snapshot_reader *reader = items->plan.moment->reader;
    uint32_t first = UINT32_MAX;
    uint32_t end = 0;
    for (uint32_t slot = slots.first; reader != NULL && slot < slots.end; slot++) {
        const struct snapshot_slot *row = snapshot_reader_slot(reader, (uint16_t)slot);
        if (row != NULL && row->chunk_first < row->chunk_end) {
            first = row->chunk_first < first ? row->chunk_first : first;
            end = row->chunk_end > end ? row->chunk_end : end;
        }
    }
    for (uint32_t i = first; i < end; i++) {
        uint32_t slot_last = last_slot_in(&walk, &reader->chunks[i]);
        if (slot_last < SLOTS && !walk_chunk(&walk, i, slot_last)) {
            return false;
        }
    }
    return true;
}

/* ---- effects ---- */

static bool take_effect(void *context, const struct tail_effect *effect) {
    const struct walk *walk = context;
    const struct effect_record *record = effect->record;
    if (!past_items_pace(walk->items, effect->bytes.length)) {
        return false;
    }
    if (effect_is_of_record(record->effect.kind) && has_slot(walk, record->slot)) {
        open_parts_take_effect(&walk->items->open_parts, record);
    }
    if ((record->slot != EFFECT_NODE_SLOT && !has_slot(walk, record->slot)) ||
        !effect_changes_data(record->effect.kind)) {
        return true;
    }
    const struct past_item item = {.effect = record,
                                   .bytes = effect->bytes,
                                   .key = record->key,
                                   .slot = record->slot,
                                   .position = effect->position};
    return walk->visitor->visit(walk->visitor->context, &item);
}

static bool walk_frame(struct walk *walk, const struct oplog_frame *frame) {
    struct span content = moment_content_before(walk->items->plan.moment, frame);
    struct effect_record record;
    struct tail_effect effect = {.position = frame->position, .record = &record};
    while (content.length > 0) {
        const char *at = content.bytes;
        if (effect_read(&content, &record) != EFFECT_READ_DONE) {
            buffer_format(walk->items->plan.report, "corrupt record batch at WAL offset %" PRIu64,
                          frame->position);
            return false;
        }
        effect.bytes = span_of(at, (size_t)(content.bytes - at));
        if (!take_effect(walk, &effect)) {
            return false;
        }
    }
    return true;
}

static bool walk_log(struct walk *walk) {
    const struct past_plan *plan = &walk->items->plan;
    const struct past_pace by_effects = {.goes_on = NULL};
    uint64_t position = plan->moment->base.end;
    struct log_cursor cursor;
    struct oplog_frame frame;
    bool goes_on = true;
    log_cursor_open(&cursor, &(struct log_cursor_plan){.log = plan->log,
                                                       .from = position,
                                                       .to = plan->moment->position,
                                                       .pace = &by_effects,
                                                       .report = plan->report});
    while (goes_on && log_cursor_next(&cursor, &frame) && frame.position <= position) {
        if (frame.position < position) {
            goes_on = past_items_pace(walk->items, (size_t)(frame.end - frame.position));
        } else {
            goes_on = walk_frame(walk, &frame);
            position = frame.end;
        }
    }
    if (!log_cursor_close(&cursor) || !goes_on) {
        return false;
    }
    if (position < plan->moment->position) {
        buffer_format(plan->report,
                      "the record batch at WAL offset %" PRIu64 " is no longer retained", position);
    }
    return position >= plan->moment->position;
}

/* Walks the late commits in a record batch after the moment, and closes the parts that end there.
 * `*has_next` says whether `late` is at a commit that is still to come. */
static bool walk_late_frame(struct walk *walk, const struct oplog_frame *frame,
                            struct late_commits *late, bool *has_next) {
    struct effect_record record;
    struct tail_effect effect = {.position = frame->position, .record = &record};
    bool is_included = false;
    for (struct span content = frame->content; content.length > 0;) {
        const struct span before = content;
        if (effect_read(&content, &record) != EFFECT_READ_DONE) {
            buffer_format(walk->items->plan.report, "corrupt record batch at WAL offset %" PRIu64,
                          frame->position);
            return false;
        }
        if (!record.is_joined) {
            const uint64_t position = frame->end - before.length;
            if (position >= late->end) {
                break;
            }
            is_included = *has_next && position == late->position;
            *has_next = is_included ? late_commits_next(late) : *has_next;
        }
        effect.bytes = span_of(before.bytes, before.length - content.length);
        if ((is_included || record.effect.kind == EFFECT_RECORD_DELETE) &&
            !take_effect(walk, &effect)) {
            return false;
        }
    }
    return true;
}

/* Walks the moment's late commits (log_offsets.h). */
static bool walk_late_commits(struct walk *walk) {
    const struct past_plan *plan = &walk->items->plan;
    struct late_commits late = plan->moment->late;
    if (late.end <= plan->moment->position) {
        return true;
    }
    struct log_cursor cursor;
    struct oplog_frame frame;
    bool has_next = late_commits_next(&late);
    bool goes_on = true;
    log_cursor_open(&cursor, &(struct log_cursor_plan){.log = plan->log,
                                                       .from = plan->moment->position,
                                                       .to = late.end,
                                                       .pace = &plan->pace,
                                                       .report = plan->report});
    while (goes_on && log_cursor_next(&cursor, &frame)) {
        goes_on = frame.position < plan->moment->position ||
                  walk_late_frame(walk, &frame, &late, &has_next);
    }
    if (!log_cursor_close(&cursor) || !goes_on) {
        return false;
    }
    if (has_next) {
        buffer_format(plan->report, "no change starts at WAL offset %" PRIu64, late.position);
    }
    return !has_next;
}

bool past_items_effects(struct past_items *items, struct past_slots slots,
                        const struct past_visitor *visitor) {
    struct walk walk = {.items = items, .slots = slots, .visitor = visitor};
    const struct moment *moment = items->plan.moment;
    if (moment->reader != NULL && !tail_walk_with_records(moment->reader, &items->positions,
                                                          take_effect, &walk, items->plan.report)) {
        return false;
    }
    return items->plan.log == NULL ||
           ((moment->position == moment->base.end || walk_log(&walk)) && walk_late_commits(&walk));
}
