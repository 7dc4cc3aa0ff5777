#include "node/snapshot/log_cut.h"

#include "base/logger.h"
#include "core/oplog/divergence.h"
#include "core/oplog/segments.h"
#include "core/snapshot/snapshot_reader.h"
#include "core/undo/log_time.h"

#include <errno.h>

#define NO_BASE UINT64_MAX

/* NULL: there is none that can be read. */
static struct snapshot_reader *open_base(const struct log_cut_plan *plan) {
    struct snapshot_reader *reader = NULL;
    struct buffer report = BUFFER_EMPTY;
    if (disk_has(plan->home, plan->snapshot) &&
        snapshot_reader_open(plan->home, plan->snapshot, &reader, &report) != SNAPSHOT_READ_DONE) {
        log_warning("Cannot read the snapshot: %.*s", (int)report.length, report.bytes);
    }
    buffer_free(&report);
    return reader;
}

/* *base: where the snapshot ends, or NO_BASE. */
static int check_base(const struct log_cut_plan *plan, uint64_t *base) {
    const struct message_plan *primary = plan->primary;
    const struct disk *home = plan->home;
    struct snapshot_reader *reader = open_base(plan);
    *base = NO_BASE;
    if (reader == NULL) {
        return 0;
    }
    struct lineage_part end = {.history = reader->header.history, .position = reader->end.end};
    snapshot_reader_close(reader);
    if (end.position <= primary->position && lineage_holds(&primary->lineage, &end)) {
        *base = end.position;
        return 0;
    }
    log_warning(
        "Removing the snapshot %s because it contains writes that the primary does not have.",
        plan->snapshot);
    int error = home->remove(home->context, plan->snapshot);
    return error != 0 ? error : home->sync_names(home->context);
}

/* *start: UINT64_MAX if there is no segment. *is_whole: the log needs no snapshot. */
static int log_start(const struct disk *log, uint64_t *start, bool *is_whole) {
    struct segments segments = SEGMENTS_EMPTY;
    int error = segments_read(&segments, log);
    *start = segments.count > 0 ? segments.found[0].name.first : UINT64_MAX;
    *is_whole = segments.count > 0 && segment_begins_empty(&segments.found[0]);
    segments_free(&segments);
    return error;
}

bool log_cut_replaces(const struct message_plan *primary, const struct lineage_log *own) {
    struct lineage_log other = {.lineage = &primary->lineage, .end = primary->position};
    struct lineage_part common;
    return primary->mode != PLAN_CUT && lineage_common(own, &other, &common) &&
           common.position == own->end;
}

uint64_t log_cut_save_from(const struct disk *log, uint64_t position) {
    struct segments segments = SEGMENTS_EMPTY;
    segments_read(&segments, log); /* After a failure, saving fails too and is retried. */
    position = log_skip_gap(&segments, position);
    segments_free(&segments);
    return position;
}

int log_cut(const struct log_cut_plan *plan, struct log_cut *done) {
    const struct message_plan *primary = plan->primary;
    uint64_t start = 0;
    uint64_t base = NO_BASE;
    bool is_whole = false;
    int error = log_start(plan->log, &start, &is_whole);
    error = error != 0 ? error : check_base(plan, &base);
    if (error != 0) {
        return error;
    }
    bool has_base = base == NO_BASE ? is_whole : start <= base;
    error = -ENOENT;
    if (primary->mode == PLAN_CUT && !plan->removes_log && (has_base || plan->is_memory)) {
        error = divergence_cut(plan->log, &primary->history, primary->position);
    }
    if (error == -ENOENT) {
        error = oplog_remove(plan->log);
        has_base = base == primary->position;
    }
    *done = (struct log_cut){
        .needs_base = !has_base && !plan->is_memory,
        .base_end = has_base && base != NO_BASE ? base : 0,
    };
    return error;
}
