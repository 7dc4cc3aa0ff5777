#include "core/cluster/member/formats/member_notes.h"
#include "base/compare.h"
#include "base/hash/hash.h"
#include "core/store/features.h"

/* A note's ID is the group's, with the key in its last byte. */
#define KEY_OFFSET (RAFT_ID_BYTES - 1)

void notes_read(const struct member_state *state, unsigned first_key, struct note *notes,
                size_t count) {
    memset(notes, 0, count * sizeof(*notes));
    for (size_t i = 0; i < state->ticket_count; i++) {
        const struct member_ticket *ticket = &state->tickets[i];
        const unsigned key = ticket->node.bytes[KEY_OFFSET];
        if (key >= first_key && key - first_key < count &&
            memcmp(ticket->node.bytes, state->map->group, KEY_OFFSET) == 0) {
            notes[key - first_key] =
                (struct note){.major = ticket->session, .minor = ticket->number};
        }
    }
}

struct member_entry note_entry(const struct member_state *state, unsigned key, struct note note) {
    ASSERT(key <= UINT8_MAX);
    struct member_entry entry = {
        .kind = MEMBER_ENTRY_CHANGES, .session = note.major, .number = note.minor};
    memcpy(entry.asker.bytes, state->map->group, KEY_OFFSET);
    entry.asker.bytes[KEY_OFFSET] = (unsigned char)key;
    return entry;
}

struct fork_notes fork_notes_of(const struct member_state *state) {
    struct fork_notes notes = {.version = state->overrides.version};
    notes_read(state, NOTE_FORK, notes.items, FORK_NOTES_COUNT);
    return notes;
}

struct note fork_notes_get(const struct fork_notes *notes, enum note_key key, unsigned depth) {
    const unsigned index = note_key_at(key, depth) - NOTE_FORK;
    ASSERT(index < FORK_NOTES_COUNT);
    return notes->items[index];
}

void fork_notes_write(const struct fork_notes *notes, struct buffer *out) {
    fields_put_u64(out, notes->version);
    for (size_t i = 0; i < FORK_NOTES_COUNT; i++) {
        fields_put_u64(out, notes->items[i].major);
        fields_put_u64(out, notes->items[i].minor);
    }
}

struct fork_notes fork_notes_take(struct fields *fields) {
    struct fork_notes notes = {.version = fields_take_u64(fields)};
    for (size_t i = 0; i < FORK_NOTES_COUNT; i++) {
        notes.items[i].major = fields_take_u64(fields);
        notes.items[i].minor = fields_take_u64(fields);
    }
    return notes;
}

/* Copies the parent's notes about its ancestors, each one level deeper. */
static void inherit_ancestors(struct member_state *state, const struct member_state *parent) {
    for (unsigned key = NOTE_FORK; key < note_key_at(NOTE_FORK, NOTE_ANCESTORS_MAX - 1); key++) {
        struct note note;
        notes_read(parent, key, &note, 1);
        if (note.major != 0) {
            const struct member_entry entry = note_entry(state, note_key_at(key, 1), note);
            member_state_put_ticket(state, &entry);
        }
    }
}

void notes_mark_fork(struct buffer *state, const struct member_state *parent,
                     const struct overrides *latest) {
    struct member_state first = MEMBER_STATE_EMPTY;
    const bool is_read = member_state_read(&first, buffer_span(state));
    ASSERT(is_read);
    if (latest->version > first.overrides.version) {
        overrides_free(&first.overrides);
        first.overrides = overrides_copy(latest);
    }
    first.features = LARGER(first.features, FEATURES_OLDEST);
    const struct note fork = {.major = bytes_load_u64(parent->map->group),
                              .minor = first.overrides.version};
    const struct member_entry entry = note_entry(&first, NOTE_FORK, fork);
    member_state_put_ticket(&first, &entry);
    inherit_ancestors(&first, parent);
    buffer_clear(state);
    member_state_write(&first, state);
    member_state_free(&first);
}

/* Returns the two bits of a name in the Bloom filter of NOTE_RESETS. */
static struct note bits_of(struct span name) {
    const uint64_t hash = XXH3_64bits(name.bytes, name.length);
    return (struct note){.major = UINT64_C(1) << (hash % 64),
                         .minor = UINT64_C(1) << (hash / 64 % 64)};
}

/* Returns the depth of the latest ancestor whose changes all precede those of the entry. */
static unsigned depth_before(const struct member_state *state, const struct member_entry *entry) {
    const bool is_note = memcmp(entry->asker.bytes, state->map->group, KEY_OFFSET) == 0;
    for (unsigned depth = 0; is_note && depth < NOTE_ANCESTORS_MAX; depth++) {
        if (entry->asker.bytes[KEY_OFFSET] == note_key_at(NOTE_SALVAGE, depth)) {
            return depth + 1;
        }
    }
    return 0;
}

void notes_mark_resets(struct member_state *state, const struct member_entry *entry) {
    const unsigned depth = depth_before(state, entry);
    if (depth == NOTE_ANCESTORS_MAX) {
        return;
    }
    const unsigned key = note_key_at(NOTE_RESETS, depth);
    struct note fork;
    struct note resets;
    notes_read(state, note_key_at(NOTE_FORK, depth), &fork, 1);
    notes_read(state, key, &resets, 1);
    struct fields fields = {.rest = entry->changes};
    for (struct override change; fork.major != 0 && override_take(&fields, &change);) {
        if (change.subject == OVERRIDE_USER && change.action == OVERRIDE_RESET) {
            const struct note bits = bits_of(change.name);
            resets.major |= bits.major;
            resets.minor |= bits.minor;
        }
    }
    if (resets.major != 0) {
        const struct member_entry update = note_entry(state, key, resets);
        member_state_put_ticket(state, &update);
    }
}

bool notes_show_reset(const struct fork_notes *notes, unsigned depth, struct span name) {
    const struct note bits = bits_of(name);
    for (unsigned i = 0; i <= depth; i++) {
        const struct note resets = fork_notes_get(notes, NOTE_RESETS, i);
        if ((resets.major & bits.major) != 0 && (resets.minor & bits.minor) != 0) {
            return true;
        }
    }
    return false;
}

bool notes_may_vanish(const struct member_state *state) {
    return state->ticket_count > (size_t)MEMBER_TICKETS_MAX / 4 * 3;
}
