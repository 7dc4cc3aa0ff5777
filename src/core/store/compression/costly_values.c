#include "core/store/compression/costly_values.h"

#include "core/store/access.h"
#include "core/store/cold/cold_codec.h"
#include "core/store/compression/compression.h"
#include "core/store/value.h"

#define SAMPLED_ELEMENTS 4
/* A value is idle after this time, plus a second for so many bytes. */
#define IDLE_SECONDS_MIN 2
#define BYTES_PER_IDLE_SECOND ((size_t)16 * 1024)
/* Each mistake adds a millisecond to the pause for so many bytes. Compressing and rebuilding them
 * takes less than 1% of that time. */
#define BYTES_PER_PAUSE_MS 256
/* Four doublings of the idle time: for each byte saved, a collection takes roughly 16 times as long
 * to decode as a string. */
#define HANDICAP_SCORES 16U

bool costly_is(const struct entry *entry, size_t plain_bytes) {
    return plain_bytes >= COSTLY_BYTES_MIN && value_type_of(entry) != VALUE_STRING;
}

size_t costly_estimate_bytes(const struct store *store, const struct entry *entry) {
    ASSERT(!entry_is_cold(entry));
    const enum value_type type = value_type_of(entry);
    const bool is_collection =
        type == VALUE_LIST || type == VALUE_SET || type == VALUE_SORTED_SET || type == VALUE_HASH;
    if (is_collection ? value_elements(entry) > COLD_ELEMENTS_MAX : type != VALUE_JSON) {
        return 0;
    }
    const size_t bytes = value_memory_bytes(store, entry, SAMPLED_ELEMENTS);
    return bytes >= COSTLY_BYTES_MIN ? bytes : 0;
}

uint64_t costly_plain_heap_bytes(const struct store *store) {
    const struct compression *compression = store->compression;
    return store->heap.used_bytes + (uint64_t)compression->totals.costly_saved_bytes -
           compression->visits.own_bytes;
}

/* Returns the rest of the pause. A clock that was set back by more than the maximum ends it. */
static int64_t pause_left_ms(const struct store *store) {
    const int64_t left_ms = store->compression->costly.pause_end_ms - store->now_ms;
    return left_ms > 0 && left_ms <= COSTLY_PAUSE_MS_MAX ? left_ms : 0;
}

/* The LFU and adaptive policies record no idle time. Their values wait until memory is needed. */
bool costly_is_idle(const struct store *store, const struct entry *entry, size_t plain_bytes) {
    return pause_left_ms(store) == 0 && cold_has_idle_times(store) &&
           store_idle_seconds(store, entry) >=
               IDLE_SECONDS_MIN + plain_bytes / BYTES_PER_IDLE_SECOND;
}

void costly_note_mistake(struct store *store, size_t plain_bytes) {
    const int64_t pause_ms = pause_left_ms(store) + (int64_t)(plain_bytes / BYTES_PER_PAUSE_MS);
    store->compression->costly.pause_end_ms =
        store->now_ms + (pause_ms < COSTLY_PAUSE_MS_MAX ? pause_ms : COSTLY_PAUSE_MS_MAX);
}

/* The handicap must not be lost at either end of the scale. Idle times score near the bottom, so
 * with them the scores of cheap values are raised. Frequencies score near the top, so with them the
 * scores of costly values are lowered. */
unsigned costly_adjusted_score(const struct store *store, const struct entry *entry,
                               size_t plain_bytes) {
    const unsigned score = cold_score_of(store, entry);
    const unsigned handicap = costly_is(entry, plain_bytes) ? HANDICAP_SCORES : 0;
    const unsigned raised = cold_has_idle_times(store) ? score + HANDICAP_SCORES : score;
    return raised > handicap ? raised - handicap : 0;
}
