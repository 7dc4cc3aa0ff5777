#include "core/forwarding/search_turns.h"

#include "base/assertion.h"
#include "base/compare.h"

/* ---- searches ---- */

bool search_turns_may_claim(const struct search_turns *turns, int64_t now_ms, int64_t waited_ms) {
    const bool is_over = now_ms >= turns->turn_end_ms;
    const int64_t ended_ms = is_over ? turns->turn_end_ms : turns->previous_end_ms;
    return (is_over && now_ms >= turns->awaited_until_ms) || ended_ms > now_ms - waited_ms;
}

void search_turns_claim(struct search_turns *turns, struct search_claim *claim, int64_t now_ms,
                        int64_t limit_ms) {
    claim->is_surveyed = false;
    if (claim->is_held) {
        return;
    }
    *claim = (struct search_claim){.is_held = true, .generation = turns->generation};
    turns->claims++;
    turns->limit_ms = limit_ms;
    turns->claims_end_ms = now_ms + limit_ms;
}

bool search_turns_survey(const struct search_turns *turns, struct search_claim *claim) {
    claim->is_surveyed = turns->transfers == 0;
    claim->changes = turns->changes;
    return claim->is_surveyed;
}

void search_turns_watch(const struct search_turns *turns, struct search_claim *claim) {
    if (!claim->is_surveyed) {
        claim->changes = turns->changes;
    }
}

bool search_turns_is_valid(const struct search_turns *turns, const struct search_claim *claim) {
    const bool is_valid = claim->changes == turns->changes;
    ASSERT(!is_valid || !claim->is_surveyed || turns->transfers == 0);
    return is_valid;
}

void search_turns_release(struct search_turns *turns, struct search_claim *claim) {
    if (claim->is_held && claim->generation == turns->generation) {
        ASSERT(turns->claims > 0);
        turns->claims--;
    }
    *claim = (struct search_claim){};
}

/* ---- transfers ---- */

/* Ends a transfer's wait. Claims that remain are overridden, so that the next transfer does not
 * wait for them again. */
static void end_wait(struct search_turns *turns, int64_t now_ms, int64_t waited_ms) {
    if (turns->claims > 0) {
        turns->claims = 0;
        turns->generation++;
    }
    if (waited_ms > 0) {
        const int64_t end_ms = now_ms + SMALLER(waited_ms, turns->limit_ms / 2);
        turns->previous_end_ms = SMALLER(turns->turn_end_ms, now_ms);
        turns->turn_end_ms = LARGER(turns->turn_end_ms, end_ms);
    }
    turns->awaited_until_ms = 0;
}

bool search_turns_begin(struct search_turns *turns, struct transfer_turn *transfer, int64_t now_ms,
                        bool may_wait) {
    if (transfer->has_begun) {
        return true;
    }
    if (now_ms >= transfer->awaited_until_ms) {
        transfer->since_ms = now_ms;
    }
    const int64_t waited_ms = now_ms - transfer->since_ms;
    if (may_wait && turns->claims > 0 && now_ms < turns->claims_end_ms &&
        waited_ms < turns->limit_ms) {
        transfer->awaited_until_ms = now_ms + SEARCH_TURNS_LAPSE_MS;
        turns->awaited_until_ms = transfer->awaited_until_ms;
        return false;
    }
    end_wait(turns, now_ms, waited_ms);
    transfer->has_begun = true;
    turns->transfers++;
    turns->changes++;
    return true;
}

void search_turns_end(struct search_turns *turns, struct transfer_turn *transfer) {
    if (transfer->has_begun) {
        ASSERT(turns->transfers > 0);
        turns->transfers--;
    }
    *transfer = (struct transfer_turn){};
}

void search_turns_note_arrival(struct search_turns *turns) {
    turns->changes++;
}
