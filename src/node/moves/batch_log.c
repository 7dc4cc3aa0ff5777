#include "node/moves/batch_log.h"

#include "core/commands/effect_codec.h"

void batch_log_init(struct batch_log *log, const struct disk *folder, const struct slot_set *batch,
                    const struct database_set *sharded) {
    memset(log, 0, sizeof(*log));
    memset(log->images, UINT8_MAX, sizeof(log->images));
    log->folder = folder;
    log->batch = batch;
    log->sharded = *sharded;
    log->position = UINT64_MAX;
}

void batch_log_destroy(struct batch_log *log) {
    oplog_reader_close(log->reader);
    log->reader = NULL;
    buffer_free(&log->report);
}

void batch_log_add_image(struct batch_log *log, uint16_t slot, uint64_t position) {
    log->images[slot] = position;
    log->position = position < log->position ? position : log->position;
}

/* False: the report says why there is no frame at the position. */
static bool read_frame(struct batch_log *log, uint64_t end) {
    if (log->reader == NULL) {
        const struct oplog_reader_plan plan = {.disk = log->folder,
                                               .from = log->position,
                                               .to = end,
                                               .report = &log->report,
                                               .is_live = true};
        if (oplog_reader_open(&plan, &log->reader) != OPLOG_READ_END) {
            return false;
        }
    }
    oplog_reader_set_end(log->reader, end);
    return oplog_reader_next(log->reader, &log->frame) == OPLOG_READ_FRAME;
}

/* Whether an effect on all slots, such as a flush or a swap, may change keys of the batch. */
static bool changes_batch(const struct batch_log *log, const struct effect *effect) {
    const uint64_t number = (uint64_t)effect->number;
    if (slot_set_has(log->batch, SLOT_ANCHOR)) {
        return true;
    }
    if (effect->kind == EFFECT_DATABASE_SWAP) {
        return database_set_has(&log->sharded, (uint32_t)(number >> 32)) ||
               database_set_has(&log->sharded, (uint32_t)number);
    }
    return effect->kind != EFFECT_DATABASE_FLUSH ||
           database_set_has(&log->sharded, (uint32_t)number);
}

/* Looks at the frame's next effect. HAS_MORE: all is well. */
static enum batch_log_status take_effect(struct batch_log *log, struct buffer *entries) {
    struct span *rest = &log->frame.content;
    const char *entry = rest->bytes;
    struct effect_record record;
    if (effect_read(rest, &record) != EFFECT_READ_DONE) {
        buffer_append_string(&log->report, "corrupt WAL record batch");
        return BATCH_LOG_FAILED;
    }
    if (!effect_changes_data(record.effect.kind) || effect_is_of_definition(record.effect.kind)) {
        return BATCH_LOG_HAS_MORE;
    }
    if (record.slot == EFFECT_NODE_SLOT) {
        return changes_batch(log, &record.effect) ? BATCH_LOG_FLUSHED : BATCH_LOG_HAS_MORE;
    }
    const uint16_t owning =
        database_set_has(&log->sharded, record.database) ? record.slot : SLOT_ANCHOR;
    if (slot_set_has(log->batch, owning) && log->images[record.slot] <= log->position) {
        buffer_append(entries, entry, (size_t)(rest->bytes - entry));
    }
    return BATCH_LOG_HAS_MORE;
}

enum batch_log_status batch_log_read(struct batch_log *log, uint64_t end, struct buffer *entries) {
    const size_t length_max = entries->length + BATCH_LOG_KEPT_BYTES;
    enum batch_log_status status = BATCH_LOG_HAS_MORE;
    size_t seen_bytes = 0;
    while (status == BATCH_LOG_HAS_MORE && log->position < end &&
           ((entries->length < length_max && seen_bytes < BATCH_LOG_SEEN_BYTES) ||
            (log->reads_whole_frames && log->frame.content.length > 0))) {
        if (log->frame.content.length == 0 && !read_frame(log, end)) {
            return BATCH_LOG_FAILED;
        }
        const size_t left_bytes = log->frame.content.length;
        status = take_effect(log, entries);
        seen_bytes += left_bytes - log->frame.content.length;
        if (log->frame.content.length == 0) {
            log->position = log->frame.end;
        }
    }
    return status == BATCH_LOG_HAS_MORE && log->position >= end ? BATCH_LOG_AT_END : status;
}
