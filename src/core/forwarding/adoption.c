#include "core/forwarding/adoption.h"

#include "base/assertion.h"

/* Makes the next message due at once. */
static void hurry(struct adoption *adoption, int64_t now_ms) {
    adoption->is_pending = true;
    adoption->due_ms = now_ms;
}

/* Whether the other shards, or this one, may be out of date because of a change on this node. */
static bool has_changed(const struct adoption_view *last, const struct adoption_view *view) {
    const bool has_new_peers = view->role != last->role || (view->role == ADOPTION_DECIDES &&
                                                            view->map_version != last->map_version);
    return view->digest != last->digest || (view->digest != 0 && has_new_peers);
}

enum adoption_action adoption_step(struct adoption *adoption, const struct adoption_view *view) {
    if (has_changed(&adoption->last, view)) {
        hurry(adoption, view->now_ms);
    }
    adoption->last = *view;
    if (view->role == ADOPTION_PASSIVE || view->now_ms < adoption->due_ms ||
        (view->digest == 0 && !adoption->is_pending)) {
        return ADOPTION_WAIT;
    }
    if (view->role == ADOPTION_DECIDES) {
        adoption->is_pending = false;
        adoption->due_ms = view->now_ms + ADOPTION_PERIOD_MS;
        return ADOPTION_ANNOUNCE;
    }
    if (adoption->is_fetching) {
        return ADOPTION_WAIT;
    }
    adoption->is_pending = false;
    adoption->is_fetching = true;
    adoption->asked_changes = view->changes;
    return ADOPTION_FETCH;
}

void adoption_hear(struct adoption *adoption, const struct adoption_view *view, int64_t digest) {
    if (view->role == ADOPTION_DECIDES) {
        return;
    }
    if (digest != view->digest) {
        hurry(adoption, view->now_ms);
    } else if (!adoption->is_pending) {
        adoption->due_ms = view->now_ms + ADOPTION_SILENCE_MS;
    }
}

void adoption_end_fetch(struct adoption *adoption, int64_t now_ms, bool is_done) {
    ASSERT(adoption->is_fetching);
    adoption->is_fetching = false;
    /* A hint that has come meanwhile may be newer than the answer, so its fetch stays due. */
    if (!adoption->is_pending) {
        adoption->is_pending = !is_done;
        adoption->due_ms = now_ms + (is_done ? ADOPTION_SILENCE_MS : ADOPTION_PERIOD_MS);
    }
}
