#include "node/replication/feeding/value_step.h"

void value_step_begin(struct value_step *step, uint32_t count, int64_t now_ms) {
    ASSERT(!step->is_on);
    *step = (struct value_step){
        .is_on = true, .number = step->number + 1, .count = count, .began_ms = now_ms};
}

enum value_answer value_step_take(struct value_step *step, const struct message_value *value) {
    if (!step->is_on || value->number != step->number || value->place != step->whole) {
        return VALUE_IS_IGNORED;
    }
    step->bytes += value->part.length;
    if ((value->flags & MESSAGE_VALUE_TOO_LARGE) != 0 || step->bytes > VALUE_BYTES_MAX) {
        return VALUE_IS_TOO_LARGE;
    }
    step->whole += (value->flags & MESSAGE_VALUE_LAST) != 0;
    return step->whole == step->count ? VALUE_IS_LAST : VALUE_IS_TAKEN;
}

bool value_step_is_late(const struct value_step *step, int64_t now_ms) {
    return step->is_on && now_ms - step->began_ms >= VALUE_WAIT_MS;
}

void value_step_end(struct value_step *step) {
    step->is_on = false;
}

bool value_step_may_write(const struct value_node *node) {
    return node->has_log && !node->has_turned && !node->is_replica && !node->is_paused;
}
