#include "node/worker/admission/turn_keeper.h"

#include "base/io/clock.h"
#include "base/io/mutex_ranks.h"
#include "base/memory.h"
#include "base/units.h"

struct turn_keeper {
    struct mutex mutex;
    struct search_turns turns;
};

static int64_t now_ms(void) {
    return clock_monotonic_us() / US_PER_MS;
}

struct turn_keeper *turn_keeper_new(void) {
    struct turn_keeper *keeper = memory_alloc_zeroed(sizeof(*keeper));
    mutex_init(&keeper->mutex, MUTEX_TURN_KEEPER);
    return keeper;
}

void turn_keeper_free(struct turn_keeper *keeper) {
    mutex_destroy(&keeper->mutex);
    memory_free(keeper);
}

bool turn_keeper_may_claim(struct turn_keeper *keeper, int64_t waited_ms) {
    mutex_lock(&keeper->mutex);
    const bool may_claim = search_turns_may_claim(&keeper->turns, now_ms(), waited_ms);
    mutex_unlock(&keeper->mutex);
    return may_claim;
}

void turn_keeper_claim(struct turn_keeper *keeper, struct search_claim *claim, int64_t limit_ms) {
    mutex_lock(&keeper->mutex);
    search_turns_claim(&keeper->turns, claim, now_ms(), limit_ms);
    mutex_unlock(&keeper->mutex);
}

bool turn_keeper_survey(struct turn_keeper *keeper, struct search_claim *claim) {
    mutex_lock(&keeper->mutex);
    const bool is_surveyed = search_turns_survey(&keeper->turns, claim);
    mutex_unlock(&keeper->mutex);
    return is_surveyed;
}

void turn_keeper_watch(struct turn_keeper *keeper, struct search_claim *claim) {
    mutex_lock(&keeper->mutex);
    search_turns_watch(&keeper->turns, claim);
    mutex_unlock(&keeper->mutex);
}

bool turn_keeper_is_valid(struct turn_keeper *keeper, const struct search_claim *claim) {
    mutex_lock(&keeper->mutex);
    const bool is_valid = search_turns_is_valid(&keeper->turns, claim);
    mutex_unlock(&keeper->mutex);
    return is_valid;
}

void turn_keeper_release(struct turn_keeper *keeper, struct search_claim *claim) {
    mutex_lock(&keeper->mutex);
    search_turns_release(&keeper->turns, claim);
    mutex_unlock(&keeper->mutex);
}

bool turn_keeper_begin(struct turn_keeper *keeper, struct transfer_turn *transfer, bool may_wait) {
    mutex_lock(&keeper->mutex);
    const bool has_begun = search_turns_begin(&keeper->turns, transfer, now_ms(), may_wait);
    mutex_unlock(&keeper->mutex);
    return has_begun;
}

void turn_keeper_end(struct turn_keeper *keeper, struct transfer_turn *transfer) {
    mutex_lock(&keeper->mutex);
    search_turns_end(&keeper->turns, transfer);
    mutex_unlock(&keeper->mutex);
}

void turn_keeper_note_arrival(struct turn_keeper *keeper) {
    mutex_lock(&keeper->mutex);
    search_turns_note_arrival(&keeper->turns);
    mutex_unlock(&keeper->mutex);
}
