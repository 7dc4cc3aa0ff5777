#include "node/replication/failover_step.h"

#include <string.h>

#define TOO_LATE "Replica never caught up before timeout"

void failover_step_begin(struct failover_step *step, const struct failover_plan *plan,
                         bool has_target) {
    ASSERT(step->state == FAILOVER_NONE);
    step->state = has_target ? FAILOVER_WAITING : FAILOVER_COPYING;
    step->number++;
    step->plan = *plan;
}

static bool is_wanted(const struct failover_plan *plan, const struct replication_link *link) {
    return link->stage == FEED_LOG && !link->is_redis &&
           (plan->host[0] == '\0' ||
            (link->port == plan->port && strcmp(link->address, plan->host) == 0));
}

bool failover_step_has_target(const struct failover_plan *plan,
                              const struct replication_link *links, uint32_t count) {
    for (uint32_t i = 0; i < count; i++) {
        if (is_wanted(plan, &links[i])) {
            return true;
        }
    }
    return false;
}

/* A replica whose log has no snapshot to go on from yet tells that it has written nothing: a crash
 * would take all of its data. */
static uint64_t held_by(const struct replication_link *link) {
    const struct feed_figures *figures = &link->figures;
    return figures->applied < figures->written ? figures->applied : figures->written;
}

static bool is_late(const struct failover_plan *plan, const struct failover_view *view) {
    return plan->until_ms != 0 && view->now_ms >= plan->until_ms;
}

/* A target without all data would refuse to take over, so FORCE does not count here. */
static void wait_for_copy(const struct failover_plan *plan, const struct failover_view *view,
                          struct failover_move *move) {
    if (failover_step_has_target(plan, view->links, view->links_count)) {
        move->action = FAILOVER_HOLDS_WRITES;
    } else if (is_late(plan, view)) {
        move->action = FAILOVER_ABORTS;
        move->reason = TOO_LATE;
    }
}

static void wait_for_target(const struct failover_plan *plan, const struct failover_view *view,
                            struct failover_move *move) {
    for (uint32_t i = 0; view->has_log && i < view->links_count; i++) {
        const struct replication_link *link = &view->links[i];
        if (is_wanted(plan, link) && held_by(link) >= view->log_end) {
            move->action = FAILOVER_HANDS_OVER;
            move->host = link->address;
            move->port = link->port;
            move->held = held_by(link);
            return;
        }
    }
    if (!is_late(plan, view)) {
        return;
    }
    move->action = plan->is_forced ? FAILOVER_HANDS_OVER : FAILOVER_ABORTS;
    move->is_forced = plan->is_forced;
    move->host = plan->host;
    move->port = plan->port;
    move->reason = TOO_LATE;
}

struct failover_move failover_step_look(const struct failover_step *step,
                                        const struct failover_view *view) {
    struct failover_move move = {.state = step->state, .number = step->number};
    if (step->state == FAILOVER_COPYING) {
        wait_for_copy(&step->plan, view, &move);
    } else if (step->state == FAILOVER_WAITING) {
        wait_for_target(&step->plan, view, &move);
    } else if (step->state == FAILOVER_RUNNING && view->answer == FAILOVER_ACCEPTED) {
        move.action = FAILOVER_ENDS;
    } else if (step->state == FAILOVER_RUNNING && view->answer == FAILOVER_REFUSED) {
        move.action = FAILOVER_ABORTS;
        move.reason = "Failover target rejected the request";
    }
    return move;
}

bool failover_step_is_due(const struct failover_step *step, const struct failover_move *move) {
    return step->number == move->number && step->state == move->state;
}

bool failover_step_may_hand_over(const struct failover_move *move, uint64_t log_end) {
    return move->is_forced || move->held >= log_end;
}

/* ---- the target ---- */

static bool is_history(const struct lineage_part *part, struct span text) {
    char name[HISTORY_TEXT_BYTES];
    return span_equal(span_of_string(history_format(name, &part->history)), text);
}

/* A node that has taken over went on from that history, and began others behind it: one, or with
 * each start one more. The old primary did not hear of it, and asks again. */
static bool has_taken_over(const struct lineage *lineage, struct span history) {
    for (size_t i = 0; i + 1 < lineage->count; i++) {
        if (is_history(&lineage->parts[i], history)) {
            return true;
        }
    }
    return false;
}

const char *failover_step_refusal(const struct lineage *lineage, enum replication_role role,
                                  bool is_whole, struct span history) {
    if (role == REPLICATION_PRIMARY) {
        return has_taken_over(lineage, history)
                   ? NULL
                   : "ERR The failover target is already a primary with a different replication ID";
    }
    if (lineage->count == 0 || !is_history(&lineage->parts[lineage->count - 1], history)) {
        return "ERR The failover target has a different replication ID";
    }
    return is_whole ? NULL : "ERR The failover target has not received all data yet";
}
