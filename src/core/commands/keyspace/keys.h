/* Keys: how commands that care for no type look one up.
 */
#ifndef TARN_COMMANDS_KEYS_H
#define TARN_COMMANDS_KEYS_H

#include "base/memory.h"
#include "core/commands/call.h"
#include "core/store/access.h"
#include "core/store/hash/expiring_value.h"

/* The entry, for a look that is no access. Counts a hit or miss, and tells keymiss. */
static inline struct entry *keys_peek(struct call *call, struct span key) {
    bool no_touch = call->no_touch;
    call->no_touch = true;
    struct entry *entry = call_read(call, key);
    call->no_touch = no_touch;
    return entry;
}

/* Place and entry, for a command that writes: touches the access data, counts nothing. */
static inline struct entry *keys_write(struct call *call, struct span key, struct place *place) {
    call_place(call, key, place);
    if (place->cell == NULL) {
        return NULL;
    }
    struct entry *entry = table_cell_element(*place->cell);
    if (!call->no_touch) {
        store_touch(place, entry);
    }
    return entry;
}

/* As call_place() sees it: a hash whose fields have all expired is gone, too. */
static inline bool keys_is_expired(const struct call *call, const struct entry *entry) {
    return (entry_has(entry, ENTRY_FLAG_EXPIRY) && entry_expiry(entry) <= call->now_ms) ||
           (UNLIKELY(entry_is_expiring_hash(entry)) &&
            expiring_value_is_past(entry, call_past_ms(call)));
}

/* The same for a client's call at that time. */
static inline bool keys_is_expired_at(const struct entry *entry, int64_t now_ms) {
    return keys_is_expired(&(const struct call){.now_ms = now_ms}, entry);
}

/* Whether the key's slot is pinned (core/store/pins.h). A call that meets keys which no argument
 * names asks this before it deletes an expired one. */
static inline bool keys_is_pinned(const struct call *call, struct span key) {
    if (!pins_any(call->environment->keyspace->pins)) {
        return false;
    }
    const uint16_t slot = slot_of_key(key);
    return store_pins(call_store(call, slot), call->database, slot);
}

/* Lets an expired entry go, unless its slot is pinned. Its key is copied: it is freed with the
 * entry, before observers are told. */
static inline void keys_let_go(struct call *call, const struct entry *entry) {
    struct span key = entry_key(entry);
    if (keys_is_pinned(call, key)) {
        return;
    }
    char *copy = memory_copy(key.bytes, key.length);
    struct place place;
    call_place(call, span_of(copy, key.length), &place);
    memory_free(copy);
}

#endif
