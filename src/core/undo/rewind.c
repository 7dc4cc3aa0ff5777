#include "core/undo/rewind.h"

#include "base/io/own_file.h"
#include "core/commands/effect_codec.h"
#include "core/snapshot/snapshot_section.h"
#include "core/store/image/image.h"
#include "core/undo/bases.h"

#include <errno.h>
#include <inttypes.h>

/* ---- the base ---- */

/* Whether the primary has every write of the base. A retained snapshot must also pass its
 * checksums, because a corrupt one would prevent the next startup. */
static bool is_usable(const struct rewind_plan *plan, const struct base *base) {
    struct snapshot_reader *reader = NULL;
    if (base->end > plan->primary->position ||
        !base_open(&plan->files, base, &reader, plan->report)) {
        return false;
    }
    if (reader == NULL) {
        return true;
    }
    const struct lineage_part end = {.history = reader->header.history, .position = base->end};
    struct buffer chunk = BUFFER_EMPTY;
    bool is_good = lineage_holds(&plan->primary->lineage, &end);
    for (uint32_t i = 0; is_good && base->place == BASE_KEPT && i < reader->chunks_count; i++) {
        is_good = snapshot_reader_chunk(reader, i, &chunk, plan->report) == SNAPSHOT_READ_DONE;
        buffer_append_string(plan->report, is_good ? "" : "; ");
    }
    buffer_free(&chunk);
    snapshot_reader_close(reader);
    return is_good;
}

/* Atomically replaces the last snapshot with a retained one. */
static bool install(const struct rewind_plan *plan, const struct base *base) {
    const struct disk *home = plan->files.home;
    struct disk kept;
    int error = disk_open_inside(&kept, home, disk_name(home, BASES_FOLDER).text);
    if (error == 0) {
        error = kept.link(kept.context, base->name, home, plan->temporary_name);
        disk_close(&kept);
    }
    if (error == 0) {
        error = home->rename(home->context, plan->temporary_name, plan->files.snapshot);
        (void)home->remove(home->context, plan->temporary_name);
    }
    error = error != 0 ? error : home->sync_names(home->context);
    if (error != 0) {
        buffer_format(plan->report, "cannot restore the snapshot %s/%s: %s",
                      disk_name(home, BASES_FOLDER).text, base->name, strerror(-error));
    }
    return error == 0;
}

bool rewind_restore_base(const struct rewind_plan *plan) {
    ASSERT(plan->primary->mode == PLAN_CUT);
    struct bases bases;
    if (!bases_list(&plan->files, &bases, plan->report)) {
        return false;
    }
    size_t count = bases.count;
    while (count > 0 && !is_usable(plan, &bases.list[count - 1])) {
        count--;
    }
    bool is_done = count > 0;
    if (!is_done) {
        buffer_format(plan->report,
                      "no usable snapshot from before WAL offset %" PRIu64
                      " is retained (see undo-window-size and log-size-max)",
                      plan->primary->position);
    } else if (bases.list[count - 1].place == BASE_KEPT) {
        is_done = install(plan, &bases.list[count - 1]);
    }
    bases_free(&bases);
    return is_done;
}

/* ---- the replay ---- */

struct rewind {
    const struct rewind_plan *plan;
    struct snapshot_reader *snapshot; /* NULL: the WAL begins with an empty data set */
    const struct slot_set *slots;
    struct slot_set unfinished; /* slots whose snapshots have not replaced their data yet */
    bool needs_all_slots;       /* the replay has stopped at a flush or swap, or for memory */
    size_t unchecked_bytes;     /* passed on since the last check of the memory */
    struct buffer chunk;
    struct buffer selected; /* the part of a chunk or record batch that the target gets */
};

/* Waits for the pace. Returns false if the rewind is canceled. */
static bool keep_pace(const struct rewind_plan *plan) {
    if (past_pace_goes_on(&plan->pace)) {
        return true;
    }
    buffer_append_string(plan->report, PAST_GIVEN_UP);
    return false;
}

/* Counts the selected records, and returns false if the target lacks the memory for them. */
static bool check_memory(struct rewind *rewind) {
    const struct rewind_plan *plan = rewind->plan;
    rewind->unchecked_bytes += rewind->selected.length;
    if (plan->has_memory == NULL || rewind->unchecked_bytes < plan->memory_check_bytes) {
        return true;
    }
    rewind->unchecked_bytes = 0;
    const bool is_partial = slot_set_count(rewind->slots) < SLOTS;
    if (plan->has_memory(plan->target.context, is_partial)) {
        return true;
    }
    if (is_partial) {
        rewind->needs_all_slots = true;
    } else {
        buffer_append_string(plan->report, "the earlier data does not fit in the available memory");
    }
    return false;
}

static bool read_chunk(struct rewind *rewind, uint32_t index) {
    return keep_pace(rewind->plan) &&
           snapshot_reader_chunk(rewind->snapshot, index, &rewind->chunk, rewind->plan->report) ==
               SNAPSHOT_READ_DONE;
}

static bool reject_chunk(const struct rewind *rewind, uint32_t index) {
    buffer_format(rewind->plan->report,
                  "snapshot file \"%s\", chunk at byte %" PRIu64 ": malformed record",
                  rewind->snapshot->name, rewind->snapshot->chunks[index].offset);
    return false;
}

/* Whether the chunk may hold a part of a chosen slot's snapshot. */
static bool has_chosen_slots(const struct rewind *rewind, const struct snapshot_chunk *chunk) {
    return chunk->kind == SNAPSHOT_IMAGE &&
           slot_set_next(rewind->slots, chunk->slot_first) <= chunk->slot_last;
}

/* Deletes the data of the chosen slots to free memory, unless their snapshots are unreadable. */
static bool empty_slots(struct rewind *rewind, uint32_t chunks) {
    const struct rewind_plan *plan = rewind->plan;
    for (uint32_t i = 0; i < chunks; i++) {
        if (has_chosen_slots(rewind, &rewind->snapshot->chunks[i]) && !read_chunk(rewind, i)) {
            return false;
        }
    }
    plan->target.await(plan->target.context, rewind->slots);
    for (uint32_t i = slot_set_next(rewind->slots, 0); i < SLOTS;
         i = slot_set_next(rewind->slots, i + 1)) {
        const struct message_slot slot = {.slot = (uint16_t)i};
        if (!plan->target.slot(plan->target.context, &slot, plan->report)) {
            return false;
        }
    }
    if (plan->await_freed != NULL) {
        plan->await_freed(plan->target.context);
    }
    return true;
}

/* Completes those slots of the range that have no records in later chunks. */
static bool finish_slots(struct rewind *rewind, const struct snapshot_chunk *range,
                         uint32_t chunks_read) {
    const struct follower_target *target = &rewind->plan->target;
    bool is_done = true;
    for (uint32_t i = slot_set_next(&rewind->unfinished, range->slot_first);
         is_done && i <= range->slot_last; i = slot_set_next(&rewind->unfinished, i + 1)) {
        struct message_slot slot = {.slot = (uint16_t)i};
        const struct snapshot_slot *row =
            rewind->snapshot == NULL ? NULL : snapshot_reader_slot(rewind->snapshot, slot.slot);
        if (row == NULL || row->chunk_end <= chunks_read) {
            slot.position = row == NULL ? 0 : row->position;
            slot_set_remove(&rewind->unfinished, slot.slot);
            is_done = keep_pace(rewind->plan) &&
                      target->slot(target->context, &slot, rewind->plan->report);
        }
    }
    return is_done;
}

/* Passes on a chunk's records of the chosen slots. */
static bool replay_image(struct rewind *rewind, uint32_t index) {
    const struct follower_target *target = &rewind->plan->target;
    const struct snapshot_chunk *chunk = &rewind->snapshot->chunks[index];
    if (!has_chosen_slots(rewind, chunk)) {
        return true;
    }
    if (!read_chunk(rewind, index)) {
        return false;
    }
    buffer_clear(&rewind->selected);
    if (!image_select_slots(buffer_span(&rewind->chunk), rewind->slots, &rewind->selected)) {
        return reject_chunk(rewind, index);
    }
    return check_memory(rewind) &&
           target->image(target->context, buffer_span(&rewind->selected), rewind->plan->report) &&
           finish_slots(rewind, chunk, index + 1);
}

/* Whether the log record changes a chosen slot. Libraries and indexes belong to slot 0. */
static bool is_selected(const struct rewind *rewind, const struct effect_record *record) {
    const enum effect_kind kind = record->effect.kind;
    if (effect_is_of_definition(kind)) {
        return slot_set_has(rewind->slots, 0);
    }
    return (effect_changes_data(kind) || effect_is_of_record(kind)) &&
           (record->slot == EFFECT_NODE_SLOT || slot_set_has(rewind->slots, record->slot));
}

/* Passes on a record batch's records of the chosen slots. No client reads during a rewind, so
 * transactions need not be atomic. */
static bool replay_batch(struct rewind *rewind, uint64_t position, struct span content) {
    const struct rewind_plan *plan = rewind->plan;
    struct effect_record record;
    buffer_clear(&rewind->selected);
    while (effect_read(&content, &record) == EFFECT_READ_DONE) {
        if (!is_selected(rewind, &record)) {
            continue;
        }
        if (record.slot == EFFECT_NODE_SLOT && !effect_is_of_definition(record.effect.kind) &&
            slot_set_count(rewind->slots) < SLOTS) {
            rewind->needs_all_slots = true;
            return false;
        }
        record.is_joined = false;
        effect_write(&rewind->selected, &record);
    }
    if (content.length > 0) {
        buffer_format(plan->report, "corrupt record batch at WAL offset %" PRIu64, position);
        return false;
    }
    const struct message_frame frame = {.position = position,
                                        .length = rewind->selected.length,
                                        .part = buffer_span(&rewind->selected)};
    return keep_pace(plan) && check_memory(rewind) &&
           (frame.length == 0 || plan->target.frame(plan->target.context, &frame, plan->report));
}

/* Replays a chunk of the WAL that is embedded in the snapshot. */
static bool replay_tail(struct rewind *rewind, uint32_t index) {
    if (rewind->snapshot->chunks[index].kind != SNAPSHOT_TAIL) {
        return true;
    }
    bool is_done = read_chunk(rewind, index);
    struct span rest = buffer_span(&rewind->chunk);
    struct snapshot_frame frame;
    while (is_done && snapshot_frame_read(&rest, &frame) == SNAPSHOT_SECTION_DONE) {
        is_done = replay_batch(rewind, frame.position, frame.content);
    }
    return is_done && (rest.length == 0 || reject_chunk(rewind, index));
}

/* Replays the WAL from the end of the snapshot to the fork. */
static bool replay_log(struct rewind *rewind) {
    const struct oplog_reader_plan plan = {
        .disk = rewind->plan->files.log,
        .from = rewind->snapshot == NULL ? 0 : rewind->snapshot->end.end,
        .to = rewind->plan->primary->position,
        .report = rewind->plan->report,
    };
    struct oplog_reader *reader = NULL;
    struct oplog_frame frame;
    uint64_t position = plan.from;
    if (position < plan.to) {
        oplog_reader_open(&plan, &reader);
    }
    while (reader != NULL && oplog_reader_next(reader, &frame) == OPLOG_READ_FRAME &&
           replay_batch(rewind, frame.position, frame.content)) {
        position = frame.end;
    }
    oplog_reader_close(reader);
    return position == plan.to;
}

/* Empties the chosen slots, and rebuilds them from the snapshot and the WAL. */
static bool replay_files(struct rewind *rewind) {
    const struct snapshot_chunk all = {.slot_last = SLOTS - 1};
    const uint32_t chunks = rewind->snapshot == NULL ? 0 : rewind->snapshot->chunks_count;
    rewind->unfinished = *rewind->slots;
    bool is_done = empty_slots(rewind, chunks) && finish_slots(rewind, &all, 0);
    for (uint32_t i = 0; is_done && i < chunks; i++) {
        is_done = replay_image(rewind, i);
    }
    is_done = is_done && finish_slots(rewind, &all, chunks);
    for (uint32_t i = 0; is_done && i < chunks; i++) {
        is_done = replay_tail(rewind, i);
    }
    return is_done && replay_log(rewind);
}

bool rewind_replay(const struct rewind_plan *plan, struct slot_set *slots) {
    const struct past_files *files = &plan->files;
    struct rewind rewind = {.plan = plan, .slots = slots};
    if (own_file_check(files->home, files->snapshot, OWN_FILE_MAGIC) != -ENOENT &&
        snapshot_reader_open(files->home, files->snapshot, &rewind.snapshot, plan->report) !=
            SNAPSHOT_READ_DONE) {
        return false;
    }
    bool is_done = replay_files(&rewind);
    if (rewind.needs_all_slots) {
        slot_set_fill(slots);
        is_done = replay_files(&rewind);
    }
    /* The target forgets the snapshot's offsets, which a later truncation could make wrong. */
    plan->target.await(plan->target.context, slots);
    if (rewind.snapshot != NULL) {
        snapshot_reader_close(rewind.snapshot);
    }
    buffer_free(&rewind.chunk);
    buffer_free(&rewind.selected);
    return is_done;
}
