#include "node/snapshot/log_place.h"

struct log_place log_place_next(const struct log_before *before, bool is_replica) {
    struct log_place place = {.begin = before->end};
    if (before->has_log && is_replica) {
        place.origin = before->origin;
        place.is_continued = true;
        return place;
    }
    /* Not 0: a log that has a base must not look whole without it. */
    place.begin = before->has_log || before->end != 0 ? before->end : 1;
    place.origin.begin = place.begin;
    place.origin.history = history_fork(&before->origin.history);
    if (before->has_log) {
        place.origin.parent = before->origin.history;
    }
    return place;
}

bool log_place_planned(const struct message_plan *plan, struct log_place *place) {
    const struct lineage *lineage = &plan->lineage;
    size_t i = 0;
    while (i < lineage->count && !history_equal(&lineage->parts[i].history, &plan->history)) {
        i++;
    }
    if (i == lineage->count || lineage->parts[i].position > plan->position) {
        return false;
    }
    *place = (struct log_place){
        .origin = {.history = plan->history, .begin = lineage->parts[i].position},
        .begin = plan->position,
        .is_continued = true,
    };
    if (i > 0) {
        place->origin.parent = lineage->parts[i - 1].history;
    }
    return !history_is_none(&plan->history) && plan->history.epoch > place->origin.parent.epoch;
}

struct log_place log_place_recovered(const struct lineage *lineage, uint64_t end, bool goes_on) {
    struct log_place place = {.begin = end, .is_continued = goes_on};
    struct history current = lineage_current(lineage);
    if (!goes_on) {
        place.origin = (struct history_origin){
            .history = history_fork(&current), .parent = current, .begin = end};
        return place;
    }
    place.origin.history = current;
    place.origin.begin = lineage->parts[lineage->count - 1].position;
    if (lineage->count > 1) {
        place.origin.parent = lineage->parts[lineage->count - 2].history;
    }
    return place;
}

void log_place_set(const struct log_place *place, struct oplog_plan *plan) {
    plan->history = place->origin.history;
    plan->parent = place->origin.parent;
    plan->history_begin = place->origin.begin;
    plan->begin = place->begin;
    plan->is_continued = place->is_continued;
}

int log_settle(struct oplog *log) {
    struct oplog_figures figures;
    oplog_figures_read(log, &figures);
    return figures.turns_pending == 0 ? 0 : oplog_sync_wait(log);
}
