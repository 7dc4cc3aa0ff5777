/* Finds out from the primaries' WALs what happened to the keys of a divergence since.
 *
 * Not every record is a conflicting write:
 *
 *  - An atomic migration copies and deletes keys without events, on a shard that does not own the
 *    slot then. The next slots note (core/commands/note.h) tells who did, so such records wait.
 *  - MIGRATE deletes a key as often as it restores the key elsewhere.
 *  - Another shard may have owned the slot before the divergence.
 *  - Expiration, eviction and a repeated transaction change the value that partial updates build
 *    on, but they do not supersede a complete value.
 */
#include "core/commands/note.h"
#include "tools/diverged_parts.h"

/* MIGRATE can restore a key this long before the files record its deletion. */
#define MIGRATE_MS_MAX 60000

/* A record that is a conflicting write only if its shard owned the slot. */
struct pending {
    size_t key;
    int64_t time_ms;
    bool is_early; /* by the clocks, it precedes the divergence */
    bool may_copy;
};

struct sighting {
    struct diverged_changes *changes;
    const struct diverged_frame *frame;
    struct diverged_group group;
    struct effect_record record;
    bool is_repetition; /* of a transaction in the files */
};

static void note_write(struct diverged_entry *key, int64_t time_ms) {
    key->seen.is_written = true;
    key->seen.written_ms = diverged_later(key->seen.written_ms, time_ms);
}

/* Notes that a migration copied the key. */
static void note_copy(struct diverged_entry *key, int64_t time_ms) {
    if (key->copied_ms == 0 || time_ms < key->copied_ms) {
        key->copied_ms = time_ms;
    }
}

/* Decides the pending records, which were written while the shard had these slots. An early record
 * stays pending until `is_final`, because a later note may show that the slot left. */
static void resolve(struct diverged_changes *changes, struct diverged_source *source,
                    const struct slot_set *owned, bool is_final) {
    struct buffer kept = BUFFER_EMPTY;
    for (size_t at = 0; at < source->pending.length; at += sizeof(struct pending)) {
        struct pending pending;
        memcpy(&pending, source->pending.bytes + at, sizeof(pending));
        struct diverged_entry *key = &changes->keys[pending.key];
        if (!slot_set_has(owned, key->slot)) {
            key->has_migrated |= source->is_successor;
            if (pending.may_copy && !pending.is_early) {
                note_copy(key, pending.time_ms);
            }
        } else if (pending.is_early && !is_final) {
            buffer_append(&kept, &pending, sizeof(pending));
        } else {
            note_write(key, pending.time_ms);
        }
    }
    buffer_free(&source->pending);
    source->pending = kept;
    if (source->is_successor && !changes->knows_fork_slots) {
        changes->knows_fork_slots = true;
        changes->fork_slots = *owned;
    }
}

void diverged_changes_seen_all(struct diverged_changes *changes, struct diverged_source *source,
                               const struct slot_set *owned) {
    resolve(changes, source, source->has_note ? &source->slots : owned, true);
}

/* Follows a slots note, and ignores other messages. */
static void see_message(const struct sighting *sighting) {
    struct diverged_changes *changes = sighting->changes;
    struct diverged_source *source = sighting->frame->source;
    struct note note;
    if (source == NULL || !note_read(&sighting->record.effect, &note) || note.kind != NOTE_SLOTS) {
        return;
    }
    resolve(changes, source, &note.slots, false);
    source->has_note = true;
    source->slots = note.slots_after;
    slot_set_remove_all(&note.slots, &note.slots_after);
    if (!source->is_successor || slot_set_is_empty(&note.slots)) {
        return;
    }
    for (size_t i = 0; i < changes->keys_count; i++) {
        struct diverged_entry *key = &changes->keys[i];
        if (key->left_ms == 0 && slot_set_has(&note.slots, key->slot)) {
            key->left_ms = sighting->frame->time_ms;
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
    const int64_t margin_ms =
        effect->kind == EFFECT_VALUE_RESTORE && !may_migrate ? MIGRATE_MS_MAX : 0;
    const struct pending pending = {
        .key = key,
        .time_ms = frame->time_ms,
        .is_early = frame->is_elsewhere && frame->time_ms < sighting->changes->begin_ms - margin_ms,
        .may_copy = may_migrate && effect->kind != EFFECT_KEY_DELETE,
    };
    if (frame->source == NULL ||
        !(may_migrate || pending.is_early || (is_of_database && frame->is_elsewhere))) {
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
    const bool arrives = frame->is_elsewhere && effect->kind == EFFECT_VALUE_RESTORE;
    const bool leaves = effect->kind == EFFECT_KEY_DELETE;
    if (sighting->is_repetition) {
        key->seen.lacks_base = true;
    } else if (event_is_unasked(effect->event)) {
        key->seen.lacks_base |= leaves || key->changes_field_expiry;
        key->has_expired |= effect->event == EVENT_EXPIRED_ID;
    } else if (arrives || leaves) {
        key->arrivals += arrives;
        key->departures += leaves;
        key->deletions += leaves && !frame->is_elsewhere;
        key->moved_ms = diverged_later(key->moved_ms, frame->time_ms);
    } else {
        note_write(key, frame->time_ms);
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
    } else if (effect_changes_data(effect->kind)) {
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
