/* Whether a store that counts the memory of slots does so rightly. Needs no Check. */
#ifndef TARN_TESTS_UNIT_STORE_SLOT_BYTES_H
#define TARN_TESTS_UNIT_STORE_SLOT_BYTES_H

#include "core/store/slot_memory.h"

/* Empties the store: what was counted for a slot must go with its last key. */
static inline void slot_bytes_check(struct store *store) {
    for (uint32_t i = 0; i < store->database_count; i++) {
        store_flush(store, i);
    }
    store_drop_all_incoming(store);
    while (!store_bury_step(store, SIZE_MAX)) {
    }
    store_settle(store);
    for (uint32_t i = 0; i < store->slot_count; i++) {
        ASSERT(store->slot_bytes[i] == 0);
    }
}

#endif
