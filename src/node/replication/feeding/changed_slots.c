#include "node/replication/feeding/changed_slots.h"

#include "node/worker/slots/applying.h"

bool changed_slots_add(struct node *node, uint64_t since, struct slot_set *slots) {
    ASSERT(node_is_stopped(node));
    if (node_state(node)->is_replica) {
        applying_drain(node);
    }
    if (node_state(node)->all_changed > since) {
        return false;
    }
    for (uint32_t slot = 0; slot < SLOTS; slot++) {
        if (node_slot(node, (uint16_t)slot)->changed > since) {
            slot_set_add(slots, (uint16_t)slot);
        }
    }
    return true;
}
