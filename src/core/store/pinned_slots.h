/* Pinned slots: questions to the pins (pins.h) about sets of slots. Thread: any. */
#ifndef TARN_STORE_PINNED_SLOTS_H
#define TARN_STORE_PINNED_SLOTS_H

#include "core/store/pins.h"
#include "core/store/slot_set.h"

/* The first of these slots that is pinned, or SLOTS. The pins may be NULL. */
static inline uint32_t pins_first_of(const struct pins *pins, const struct slot_set *slots) {
    uint32_t slot = pins_any(pins) ? slot_set_next(slots, 0) : SLOTS;
    while (slot < SLOTS && !pins_has(pins, (uint16_t)slot)) {
        slot = slot_set_next(slots, slot + 1);
    }
    return slot;
}

/* Returns the first of these slots that must not leave the shard now, or SLOTS. */
static inline uint32_t pins_first_needed(const struct pins *pins, const struct slot_set *slots) {
    return pins_is_reserved(pins) ? slot_set_next(slots, 0) : pins_first_of(pins, slots);
}

#endif
