#include "node/replication/following/heal_step.h"

bool heal_step_begin(struct heal_step *heal, const struct slot_set *slots) {
    uint32_t count = slot_set_count(slots);
    if (heal->is_on || count != 1) {
        heal->count += count;
        return false;
    }
    heal->is_on = true;
    heal->is_whole = false;
    heal->slot = (struct message_slot){.slot = 0};
    while (!slot_set_has(slots, heal->slot.slot)) {
        heal->slot.slot++;
    }
    return true;
}

bool heal_step_awaits(const struct heal_step *heal) {
    return heal->is_on && !heal->is_whole;
}

bool heal_step_keep(struct heal_step *heal, struct span chunk, size_t bytes_max) {
    if (chunk.length > bytes_max - heal->image.length) {
        return false;
    }
    buffer_append_span(&heal->image, chunk);
    return true;
}

uint16_t heal_step_give_up(struct heal_step *heal, struct buffer *kept) {
    buffer_append_span(kept, buffer_span(&heal->image));
    heal->count++;
    heal_step_end(heal);
    return heal->slot.slot;
}

void heal_step_whole(struct heal_step *heal, const struct message_slot *slot) {
    ASSERT(slot->slot == heal->slot.slot);
    heal->slot = *slot;
    heal->is_whole = true;
}

bool heal_step_is_due(const struct heal_step *heal, uint64_t position) {
    return heal->is_on && heal->is_whole && position >= heal->slot.position;
}

void heal_step_replaced(struct heal_step *heal, uint64_t mark) {
    heal->count++;
    slot_set_add(&heal->news, heal->slot.slot);
    heal->has_news = true;
    heal->mark = mark;
    heal_step_end(heal);
}

void heal_step_end(struct heal_step *heal) {
    heal->is_on = false;
    heal->is_whole = false;
    buffer_free(&heal->image);
}
