#include "core/transactions/coordinator.h"

#include "base/assertion.h"

/* The first part from `from` on that writes, or the count of parts. */
static uint32_t next_writer(const struct coordinator *coordinator, uint32_t from) {
    while (from < coordinator->count && !coordinator->parts[from].writes) {
        from++;
    }
    return from < coordinator->count ? from : coordinator->count;
}

/* Begins a phase at the first part. */
static void enter(struct coordinator *coordinator, enum coordinator_phase phase) {
    coordinator->phase = phase;
    coordinator->next = 0;
}

void coordinator_begin(struct coordinator *coordinator, enum coordinator_way way,
                       struct coordinator_part *parts, uint32_t count) {
    *coordinator = (struct coordinator){.parts = parts, .count = count, .way = way};
    for (uint32_t i = 0; i < count; i++) {
        parts[i] = (struct coordinator_part){.writes = parts[i].writes};
    }
    coordinator->decider = next_writer(coordinator, 0);
    const bool only_reads = way == COORDINATOR_WATCHES || way == COORDINATOR_READS;
    ASSERT(!only_reads || coordinator->decider == count);
    enter(coordinator, only_reads ? COORDINATOR_READING : COORDINATOR_PINNING);
}

/* Finds the step that the phase has for a part. False: it has none. */
static bool step_of(const struct coordinator *coordinator, uint32_t index,
                    enum coordinator_step *step) {
    const struct coordinator_part *part = &coordinator->parts[index];
    const bool is_later_writer = part->writes && index != coordinator->decider;
    switch (coordinator->phase) {
    case COORDINATOR_READING:
    case COORDINATOR_CHECKING:
        *step = coordinator->phase == COORDINATOR_READING ? COORDINATOR_READ : COORDINATOR_CHECK;
        return true;
    case COORDINATOR_PINNING:
        *step = is_later_writer && coordinator->way == COORDINATOR_PINS
                    ? COORDINATOR_PIN_AND_PREPARE
                    : COORDINATOR_PIN;
        return true;
    case COORDINATOR_LOOKING:
        *step = COORDINATOR_LOOK;
        return part->looks;
    case COORDINATOR_VOTING:
        *step = part->writes ? COORDINATOR_PREPARE : COORDINATOR_RUN;
        return !part->writes || (is_later_writer && !part->is_prepared);
    case COORDINATOR_DECIDING:
        *step = next_writer(coordinator, index + 1) < coordinator->count ? COORDINATOR_DECIDE
                                                                         : COORDINATOR_RUN;
        return index == coordinator->decider;
    case COORDINATOR_COMMITTING:
        *step = COORDINATOR_COMMIT;
        return is_later_writer;
    default:
        return false;
    }
}

/* The phase behind the current one, whose steps are all done. */
static enum coordinator_phase phase_behind(const struct coordinator *coordinator) {
    switch (coordinator->phase) {
    case COORDINATOR_READING:
        return coordinator->way == COORDINATOR_READS ? COORDINATOR_CHECKING : COORDINATOR_SUCCEEDED;
    case COORDINATOR_PINNING:
    case COORDINATOR_LOOKING:
        return coordinator->way == COORDINATOR_LOOKS_FIRST ? COORDINATOR_PLANNING
                                                           : COORDINATOR_VOTING;
    case COORDINATOR_VOTING:
        return COORDINATOR_DECIDING;
    case COORDINATOR_DECIDING:
        return COORDINATOR_COMMITTING;
    default:
        return COORDINATOR_SUCCEEDED;
    }
}

/* Whether the next part of the phase, or the next phase, has to wait for a step under way. Readers
 * run as soon as all pins are there, while writers may still be preparing. */
static bool must_wait(const struct coordinator *coordinator) {
    const uint32_t next = coordinator->next;
    if (coordinator->phase == COORDINATOR_PINNING && next > 0 &&
        !coordinator->parts[next - 1].has_pin) {
        return true;
    }
    return next == coordinator->count && coordinator->busy > 0 &&
           !(coordinator->phase == COORDINATOR_PINNING && coordinator->way == COORDINATOR_PINS);
}

bool coordinator_next(struct coordinator *coordinator, uint32_t *part,
                      enum coordinator_step *step) {
    while (!coordinator_has_ended(coordinator)) {
        /* A decision holds, whatever becomes of one COMMIT. */
        const bool has_trouble = coordinator->has_failed || coordinator->is_in_doubt;
        if (has_trouble && (coordinator->phase != COORDINATOR_COMMITTING ||
                            coordinator->next == coordinator->count)) {
            if (coordinator->busy == 0) {
                enter(coordinator,
                      coordinator->is_in_doubt ? COORDINATOR_IN_DOUBT : COORDINATOR_FAILED);
            }
            return false;
        }
        if (coordinator->phase == COORDINATOR_PLANNING || must_wait(coordinator)) {
            return false;
        }
        if (coordinator->next == coordinator->count) {
            enter(coordinator, phase_behind(coordinator));
        } else if (step_of(coordinator, coordinator->next++, step)) {
            *part = coordinator->next - 1;
            struct coordinator_part *chosen = &coordinator->parts[*part];
            ASSERT(!chosen->is_busy);
            chosen->is_busy = true;
            chosen->is_prepared |=
                *step == COORDINATOR_PIN_AND_PREPARE || *step == COORDINATOR_PREPARE;
            coordinator->busy++;
            return true;
        }
    }
    return false;
}

bool coordinator_needs_keep(enum coordinator_step step) {
    const bool prepares = step == COORDINATOR_PREPARE || step == COORDINATOR_PIN_AND_PREPARE;
    return prepares || step == COORDINATOR_DECIDE;
}

void coordinator_take(struct coordinator *coordinator, uint32_t part,
                      enum coordinator_event event) {
    struct coordinator_part *taken = &coordinator->parts[part];
    ASSERT(taken->is_busy);
    if (event == COORDINATOR_HAS_PIN || event == COORDINATOR_IS_DONE) {
        taken->has_pin = true;
    } else if (coordinator->phase == COORDINATOR_COMMITTING ||
               (coordinator->phase == COORDINATOR_DECIDING && event == COORDINATOR_IS_LOST)) {
        coordinator->is_in_doubt = true;
    } else {
        coordinator->has_failed = true;
    }
    if (event != COORDINATOR_HAS_PIN) {
        taken->is_busy = false;
        coordinator->busy--;
    }
}

void coordinator_plan(struct coordinator *coordinator) {
    ASSERT(coordinator->phase == COORDINATOR_PLANNING);
    bool looks = false;
    for (uint32_t i = 0; i < coordinator->count; i++) {
        looks |= coordinator->parts[i].looks;
    }
    coordinator->decider = next_writer(coordinator, 0);
    enter(coordinator, looks ? COORDINATOR_LOOKING : COORDINATOR_VOTING);
}

void coordinator_give_up(struct coordinator *coordinator) {
    ASSERT(coordinator->phase < COORDINATOR_DECIDING);
    coordinator->has_failed = true;
}
