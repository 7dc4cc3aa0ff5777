#include "tools/diverged_owners.h"

#define ANY_STEP (~0U)
#define ARRIVALS (1U << TRANSFER_ARRIVED | 1U << TRANSFER_IMPORTED)

struct owner_event {
    const struct diverged_source *source;
    struct note_transfer transfer;
};

/* A place in the events of one slot. */
struct walk {
    const struct buffer *events;
    size_t at;
    struct owner_event event;
};

void diverged_owners_add(struct diverged_owners *owners, const struct diverged_source *source,
                         const struct note_transfer *transfer, const struct slot_set *slots) {
    const struct owner_event event = {.source = source, .transfer = *transfer};
    for (uint32_t slot = 0; (slot = slot_set_next(slots, slot)) < SLOTS; slot++) {
        buffer_append(&owners->events[slot], &event, sizeof(event));
    }
}

/* Returns the place after the last event. */
static struct walk end_of(const struct buffer *events) {
    return (struct walk){.events = events, .at = events->length};
}

/* Goes to the previous event of any WAL. Returns false if there is none. */
static bool step_back(struct walk *walk) {
    if (walk->at == 0) {
        return false;
    }
    walk->at -= sizeof(walk->event);
    memcpy(&walk->event, walk->events->bytes + walk->at, sizeof(walk->event));
    return true;
}

/* Goes to the previous event of one WAL whose step is in a bit mask. */
static bool find_previous(struct walk *walk, const struct diverged_source *source, unsigned steps) {
    while (step_back(walk)) {
        if (walk->event.source == source && (steps & 1U << walk->event.transfer.step) != 0) {
            return true;
        }
    }
    return false;
}

/* Goes from an arrival to its departure. Both shards take part in each migration between them, so
 * the ranges of two migrations on the same route cannot overlap. */
static bool find_departure(struct walk *walk) {
    const struct note_transfer arrival = walk->event.transfer;
    const struct note_transfer *other = &walk->event.transfer;
    for (*walk = end_of(walk->events); step_back(walk);) {
        if (other->step == TRANSFER_DEPARTED && other->route == arrival.route &&
            other->index_before < arrival.index_after &&
            arrival.index_before < other->index_after) {
            return true;
        }
    }
    return false;
}

bool diverged_owners_is_importer(const struct diverged_owners *owners,
                                 const struct diverged_source *source, uint16_t slot) {
    struct walk walk = end_of(&owners->events[slot]);
    return find_previous(&walk, source, ANY_STEP) && walk.event.transfer.step == TRANSFER_IMPORTING;
}

bool diverged_owners_are_known(const struct diverged_owners *owners,
                               const struct diverged_source *source, uint16_t slot,
                               uint32_t *exits) {
    struct walk walk = end_of(&owners->events[slot]);
    *exits = 0;
    /* The limit ends a cycle of invalid notes. */
    for (size_t left = walk.at / sizeof(walk.event) + 1; source != NULL && left > 0; left--) {
        if (!find_previous(&walk, source, ARRIVALS)) {
            return source->is_successor;
        }
        /* An importer accepts writes before it owns the slot. If its WAL lacks the start of the
         * import, that WAL is incomplete, unless it begins at the divergence. */
        struct walk start = walk;
        if (walk.event.transfer.step == TRANSFER_IMPORTED &&
            !find_previous(&start, source, ANY_STEP)) {
            return source->is_successor;
        }
        if (!find_departure(&walk)) {
            return false;
        }
        source = walk.event.source;
        *exits += source != NULL && !source->is_successor;
    }
    return source == NULL;
}

void diverged_owners_free(struct diverged_owners *owners) {
    for (size_t slot = 0; slot < SLOTS; slot++) {
        buffer_free(&owners->events[slot]);
    }
}
