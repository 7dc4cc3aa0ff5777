#include "core/undo/commit_steps.h"

#include "base/memory.h"
#include "core/commands/effect_codec.h"
#include "core/transactions/promise.h"

#include <inttypes.h>

/* A group of log records. */
struct group {
    uint64_t position;
    uint64_t batch_end;
};

struct reading {
    struct buffer *lines;
    struct group group; /* the current one, which the next two describe */
    uint64_t needs;
    bool changes_data;
    uint64_t node_changed;       /* the end of the last batch with a node-wide change */
    struct group changed[SLOTS]; /* the last group that changed or locked each slot */
};

/* Makes the current group depend on the previous change of a slot. A node-wide change, such as a
 * flush, depends on everything before it. */
static void use_slot(struct reading *reading, uint16_t slot) {
    uint64_t needs = 0;
    if (slot == EFFECT_NODE_SLOT) {
        needs = reading->node_changed = reading->group.batch_end;
    } else if (reading->changed[slot].position != reading->group.position) {
        needs = reading->changed[slot].batch_end;
        reading->changed[slot] = reading->group;
    }
    reading->needs = needs > reading->needs ? needs : reading->needs;
}

/* Appends a line for the current group. */
static void add_step(struct reading *reading, char kind, const struct promise_id *id,
                     uint64_t needs) {
    buffer_format(reading->lines, "%c ", kind);
    promise_id_format(id, reading->lines);
    buffer_format(reading->lines, " %" PRIu64 " %" PRIu64 "\n", reading->group.position, needs);
}

/* Reads one log record. A part's RECORD_PART is deleted after all of the part's changes. */
static void take_record(struct reading *reading, const struct effect_record *record) {
    enum record_kind kind;
    struct promise_id id;
    if (effect_changes_data(record->effect.kind)) {
        reading->changes_data = true;
        use_slot(reading, record->slot);
    }
    if (!effect_is_of_record(record->effect.kind) ||
        !promise_name_read(record->effect.field, &kind, &id)) {
        return;
    }
    const bool is_put = record->effect.kind == EFFECT_RECORD_PUT;
    if (kind != RECORD_DECISION) {
        use_slot(reading, record->slot);
    } else if (is_put) {
        add_step(reading, 'd', &id, reading->group.batch_end);
    }
    if (kind == RECORD_PART && !is_put && reading->changes_data) {
        add_step(reading, 'c', &id, reading->needs);
    } else if (kind == RECORD_PART) {
        add_step(reading, is_put ? 'p' : 'e', &id, 0);
    }
}

/* Reads one record batch. Returns false, and appends to the report, if reading must stop. */
static bool take_batch(struct reading *reading, const struct oplog_frame *frame,
                       struct buffer *report) {
    struct effect_record record;
    for (struct span rest = frame->content; rest.length > 0;) {
        const uint64_t position = frame->end - rest.length;
        if (effect_read(&rest, &record) != EFFECT_READ_DONE) {
            buffer_format(report, "corrupt record batch at WAL offset %" PRIu64, frame->position);
            return false;
        }
        if (!record.is_joined) {
            reading->group = (struct group){.position = position, .batch_end = frame->end};
            reading->needs = reading->node_changed;
            reading->changes_data = false;
        }
        take_record(reading, &record);
    }
    if (reading->lines->length > COMMIT_STEPS_BYTES_MAX) {
        buffer_append_string(report, "too many cross-shard transactions follow the recovery point");
        return false;
    }
    return true;
}

bool commit_steps_read(const struct log_cursor_plan *plan, struct buffer *lines) {
    struct reading *reading = memory_alloc_zeroed(sizeof(*reading));
    struct log_cursor cursor;
    struct oplog_frame frame;
    bool is_read = true;
    reading->lines = lines;
    log_cursor_open(&cursor, plan);
    while (is_read && log_cursor_next(&cursor, &frame)) {
        is_read = frame.position < plan->from || take_batch(reading, &frame, plan->report);
    }
    memory_free(reading);
    return log_cursor_close(&cursor) && is_read;
}
