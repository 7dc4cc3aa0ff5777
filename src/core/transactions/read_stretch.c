#include "core/transactions/read_stretch.h"

#include "base/assertion.h"
#include "base/memory.h"

/* Returns the number of all reads in the leg. */
static uint32_t count_reads(const struct stretch_leg *leg) {
    return (uint32_t)(leg->commands.length / sizeof(uint32_t));
}

bool read_stretch_add(struct read_stretch *stretch, uint32_t command, uint32_t leg) {
    ASSERT(stretch->phase == STRETCH_PLANNING);
    ASSERT(leg <= stretch->legs_count);
    if (leg == stretch->legs_count) {
        stretch->legs = memory_realloc(stretch->legs, (leg + 1) * sizeof(*stretch->legs));
        stretch->legs[stretch->legs_count++] = (struct stretch_leg){.commands = BUFFER_EMPTY};
    }
    struct stretch_leg *own = &stretch->legs[leg];
    if (count_reads(own) > 0 && read_stretch_command(own, count_reads(own) - 1) == command) {
        return false;
    }
    buffer_append(&own->commands, &command, sizeof(command));
    stretch->commands_count = command + 1;
    stretch->valid_count = command + 1;
    return true;
}

void read_stretch_free(struct read_stretch *stretch) {
    for (uint32_t i = 0; i < stretch->legs_count; i++) {
        buffer_free(&stretch->legs[i].commands);
    }
    memory_free(stretch->legs);
    *stretch = (struct read_stretch){.phase = STRETCH_PLANNING};
}

uint32_t read_stretch_reads(const struct read_stretch *stretch, uint32_t leg) {
    const struct stretch_leg *own = &stretch->legs[leg];
    uint32_t count = count_reads(own);
    while (count > 0 && read_stretch_command(own, count - 1) >= stretch->valid_count) {
        count--;
    }
    return count;
}

bool read_stretch_next(struct read_stretch *stretch, uint32_t *leg) {
    if (stretch->phase == STRETCH_PLANNING) {
        stretch->phase = STRETCH_READING;
    }
    while (stretch->phase != STRETCH_ENDED) {
        while (stretch->next_leg < stretch->legs_count) {
            *leg = stretch->next_leg++;
            if (read_stretch_reads(stretch, *leg) > 0) {
                stretch->legs[*leg].is_busy = true;
                stretch->busy_count++;
                return true;
            }
        }
        if (stretch->busy_count > 0) {
            return false;
        }
        stretch->phase = stretch->phase == STRETCH_READING ? STRETCH_VALIDATING : STRETCH_ENDED;
        stretch->next_leg = 0;
    }
    return false;
}

void read_stretch_take(struct read_stretch *stretch, struct stretch_result result) {
    struct stretch_leg *leg = &stretch->legs[result.leg];
    ASSERT(leg->is_busy);
    leg->is_busy = false;
    stretch->busy_count--;
    if (result.reads_count < read_stretch_reads(stretch, result.leg)) {
        stretch->valid_count = read_stretch_command(leg, result.reads_count);
        stretch->is_over_budget = result.is_over_budget;
    }
}

void read_stretch_pace(const struct read_stretch *stretch, uint64_t position,
                       struct stretch_pace *pace) {
    ASSERT(stretch->phase == STRETCH_ENDED);
    if (stretch->valid_count == stretch->commands_count ||
        (stretch->is_over_budget && stretch->valid_count >= STRETCH_PROGRESS_MIN)) {
        return;
    }
    const uint64_t conflict = position + stretch->valid_count;
    if (conflict < pace->conflict_until) {
        pace->resumes_at = pace->conflict_until;
    } else {
        pace->resumes_at = conflict + 1;
        pace->conflict_until = position + stretch->commands_count;
    }
}
