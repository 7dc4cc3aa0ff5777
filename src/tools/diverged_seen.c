/* Finds out from the primaries' WALs what happened to the keys of a divergence since.
 *
 * Not every record is a conflicting write:
 *
 *  - An atomic migration copies and deletes keys without events, on a shard that does not own the
 *    slot then. The next slots note (core/commands/note.h) tells who did, so such records wait.
 *  - MIGRATE deletes a key as often as it restores the key elsewhere.
 *  - Another shard may have owned the slot before the divergence. Clocks cannot prove that, so
 *    its records are kept apart, and diverged_choice.c judges them by the slot's migrations.
 *  - Expiration, eviction and a repeated transaction change the value that partial updates build
 *    on, but they do not supersede a complete value.
 */
#include "core/commands/note.h"
#include "tools/diverged_parts.h"

/* A record that is a conflicting write only if its shard owned the slot. */
struct pending {
    size_t key;
    int64_t time_ms;
    bool may_copy;
};

struct sighting {
    struct diverged_changes *changes;
    const struct diverged_frame *frame;
    struct diverged_group group;
    struct effect_record record;
    bool is_repetition; /* of a transaction in the files */
};

/* Notes that a client wrote or deleted the key. `source` may be NULL. */
static void note_writer(struct diverged_entry *key, const struct diverged_source *source) {
    key->is_written_by_owner |= source != NULL && slot_set_has(&source->owned, key->slot) &&
                                slot_set_has(&source->gained, key->slot) &&
                                slot_set_has(&source->slots, key->slot);
}

static void note_write(struct diverged_seen *seen, int64_t time_ms) {
    seen->is_written = true;
    seen->written_ms = diverged_later(seen->written_ms, time_ms);
}

/* Decides the pending records, which were written while the shard had these slots. */
static void resolve(struct diverged_changes *changes, struct diverged_source *source,
                    const struct slot_set *owned) {
    for (size_t at = 0; at < source->pending.length; at += sizeof(struct pending)) {
        struct pending pending;
        memcpy(&pending, source->pending.bytes + at, sizeof(pending));
        struct diverged_entry *key = &changes->keys[pending.key];
        if (slot_set_has(owned, key->slot)) {
            note_write(source->is_successor ? &key->seen : &key->elsewhere, pending.time_ms);
            note_writer(key, source);
            continue;
        }
        key->has_migrated |= source->is_successor;
        key->has_copy_elsewhere |= pending.may_copy && !source->is_successor;
    }
    buffer_clear(&source->pending);
    if (source->is_successor && !changes->knows_fork_slots) {
        changes->knows_fork_slots = true;
        changes->fork_slots = *owned;
    }
}

void diverged_changes_seen_all(struct diverged_changes *changes, struct diverged_source *source) {
    resolve(changes, source, diverged_source_slots(source));
}

/* Records gained slots that no transfer note explains as arrivals from an unknown shard. A new
 * primary's first note may only make up for a note that was lost in the failover. */
static void add_unexplained(struct diverged_changes *changes, struct diverged_source *source,
                            struct slot_set gained) {
    slot_set_remove_all(&gained, &source->transferred);
    slot_set_clear(&source->transferred);
    if (source->has_note) {
        diverged_owners_add(&changes->owners, source,
                            &(struct note_transfer){.step = TRANSFER_ARRIVED}, &gained);
    }
}

/* Follows a slots note or transfer note, and ignores other messages. */
static void see_message(const struct sighting *sighting) {
    struct diverged_changes *changes = sighting->changes;
    struct diverged_source *source = sighting->frame->source;
    struct note note;
    if (source == NULL || !note_read(&sighting->record.effect, &note)) {
        return;
    }
    if (note.kind == NOTE_TRANSFER) {
        diverged_owners_add(&changes->owners, source, &note.transfer, &note.slots);
        slot_set_add_all(&source->transferred, &note.slots);
    }
    if (note.kind != NOTE_SLOTS) {
        return;
    }
    resolve(changes, source, &note.slots);
    /* A promoted replica's note omits slots that the shard has lost since the previous note. */
    struct slot_set lost = note.slots;
    slot_set_add_all(&lost, &source->slots);
    struct slot_set gained = note.slots_after;
    slot_set_remove_all(&gained, &lost);
    slot_set_remove_all(&lost, &note.slots_after);
    slot_set_add_all(&source->gained, &gained);
    add_unexplained(changes, source, gained);
    source->has_note = true;
    source->slots = note.slots_after;
    if (slot_set_is_empty(&lost) && slot_set_is_empty(&gained)) {
        return;
    }
    for (size_t i = 0; i < changes->keys_count; i++) {
        struct diverged_entry *key = &changes->keys[i];
        const bool is_lost = slot_set_has(&lost, key->slot);
        if (!source->is_successor) {
            key->slot_exits += is_lost;
            key->is_written_by_owner &= !(is_lost && slot_set_has(&source->owned, key->slot));
        } else if (key->has_slot_left) {
            key->slot_returns += slot_set_has(&gained, key->slot);
        } else if (is_lost) {
            key->has_slot_left = true;
            key->may_have_left = true;
        } else if (slot_set_has(&gained, key->slot)) {
            key->may_have_left |= slot_set_has(&changes->departed, key->slot);
        }
    }
}

/* Makes the record pending if its meaning depends on who owned the slot. Returns whether it did. */
static bool defer(const struct sighting *sighting, size_t key) {
    const struct diverged_frame *frame = sighting->frame;
    const struct effect *effect = &sighting->record.effect;
    const bool is_of_database = sighting->record.slot == EFFECT_NODE_SLOT;
    const bool may_migrate =
        !is_of_database && diverged_group_may_migrate(&sighting->group, effect);
    const struct pending pending = {
        .key = key,
        .time_ms = frame->time_ms,
        .may_copy = may_migrate && effect->kind != EFFECT_KEY_DELETE,
    };
    if (frame->source == NULL || !(may_migrate || (is_of_database && frame->is_elsewhere))) {
        return false;
    }
    buffer_append(&frame->source->pending, &pending, sizeof(pending));
    return true;
}

/* Notes what the record means for one key, which may be DIVERGED_NONE. */
static void see_key(const struct sighting *sighting, size_t index) {
    if (index == DIVERGED_NONE || (!sighting->is_repetition && defer(sighting, index))) {
        return;
    }
    const struct diverged_frame *frame = sighting->frame;
    const struct effect *effect = &sighting->record.effect;
    struct diverged_entry *key = &sighting->changes->keys[index];
    struct diverged_seen *seen = frame->is_elsewhere ? &key->elsewhere : &key->seen;
    const bool arrives = frame->is_elsewhere && effect->kind == EFFECT_VALUE_RESTORE;
    const bool leaves = effect->kind == EFFECT_KEY_DELETE;
    if (sighting->is_repetition) {
        seen->lacks_base = true;
    } else if (event_is_unasked(effect->event)) {
        seen->lacks_base |= leaves || key->changes_field_expiry;
        key->has_expired |= effect->event == EVENT_EXPIRED_ID && !frame->is_elsewhere;
    } else if (arrives || leaves) {
        key->arrivals += arrives;
        key->departures += leaves;
        key->deletions += leaves && !frame->is_elsewhere;
        key->may_have_left |= key->deletions > 0; /* by MIGRATE, while the slot keeps its owner */
        key->moved_ms = diverged_later(key->moved_ms, frame->time_ms);
        note_writer(key, frame->source);
    } else {
        note_write(seen, frame->time_ms);
        note_writer(key, frame->source);
    }
}

static void see_database(const struct sighting *sighting, uint64_t database) {
    for (size_t i = 0; i < sighting->changes->keys_count; i++) {
        if (sighting->changes->keys[i].database == database) {
            see_key(sighting, i);
        }
    }
}

static void see_record(const struct sighting *sighting) {
    struct diverged_changes *changes = sighting->changes;
    const struct effect_record *record = &sighting->record;
    const struct effect *effect = &record->effect;
    const uint64_t number = (uint64_t)effect->number;
    if (effect->kind == EFFECT_MESSAGE) {
        see_message(sighting);
    } else if (effect->kind == EFFECT_DATABASE_FLUSH) {
        see_database(sighting, number);
    } else if (effect->kind == EFFECT_DATABASE_SWAP) {
        see_database(sighting, number >> DIVERGED_SWAP_SHIFT);
        see_database(sighting, number & UINT32_MAX);
    } else if (effect_is_of_library(effect->kind)) {
        if (!sighting->frame->is_elsewhere) {
            diverged_libraries_seen(&changes->libraries, effect, sighting->frame->time_ms);
        }
    } else if (effect_changes_data(effect->kind) && effect->kind != EFFECT_INDEX_CHANGE) {
        see_key(sighting, diverged_find(changes, record->database, record->key));
        if (effect->kind == EFFECT_KEY_MOVE) {
            see_key(sighting, diverged_find(changes, (uint32_t)number, effect->field));
        }
    }
}

bool diverged_changes_seen(struct diverged_changes *changes, const struct diverged_frame *frame,
                           struct buffer *report) {
    struct diverged_transactions *transactions = &changes->transactions;
    struct sighting sighting = {.changes = changes, .frame = frame};
    enum diverged_origin origin = frame->is_current ? ORIGIN_OTHER_CURRENT : ORIGIN_OTHER_EARLIER;
    if (!frame->is_elsewhere) {
        origin = ORIGIN_SUCCESSOR;
        changes->begin_ms = frame->time_ms < changes->begin_ms ? frame->time_ms : changes->begin_ms;
        changes->latest_ms = frame->time_ms;
    }
    struct span content = frame->content;
    while (diverged_group_take(&content, &sighting.group)) {
        diverged_transactions_observe(transactions, &sighting.group, origin);
        sighting.is_repetition =
            !frame->is_elsewhere &&
            diverged_transactions_outcome(
                transactions,
                diverged_transactions_find(transactions, sighting.group.transaction)) ==
                TRANSACTION_REPEATED;
        for (struct span rest = sighting.group.records;
             effect_read(&rest, &sighting.record) == EFFECT_READ_DONE;) {
            see_record(&sighting);
        }
    }
    if (content.length > 0) {
        buffer_append_string(report, "the primary's WAL contains a corrupt record batch");
    }
    return content.length == 0;
}
