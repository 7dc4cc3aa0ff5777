/* Notes: a few numbers in a group's replicated state, which every released version stores and
 * passes on without understanding them. So a note needs no feature level, and allows downgrades.
 *
 * A note is the ticket (member_state.h) of a node that does not exist. That node's ID is derived
 * from the group's, so a group that is created from this state begins without notes. As with any
 * ticket, an entry applies only if its numbers are higher than the stored ones.
 *
 * Pure functions.
 */
#ifndef TARN_MEMBER_MEMBER_NOTES_H
#define TARN_MEMBER_MEMBER_NOTES_H

#include "core/cluster/member/formats/member_state.h"

/* Permanent. */
enum note_key {
    NOTE_STANDING = 0,   /* peers/peers_provisional.c */
    NOTE_WITNESS = 1,    /* identity/member_recovery.c */
    NOTE_FENCED = 2,     /* the first of NOTE_FENCED_COUNT keys: identity/member_recovery.c */
    NOTE_FORK = 8,       /* config/member_salvage.h */
    NOTE_SALVAGE = 9,    /* likewise */
    NOTE_RESETS = 10,    /* likewise */
    NOTE_TIMELINE = 128, /* the first of TIMELINE_MARKS_MAX keys: identity/timeline.h */
};

/* A group remembers this many recovered groups that have fenced it. */
#define NOTE_FENCED_COUNT 4

/* NOTE_FORK, NOTE_SALVAGE and NOTE_RESETS repeat for this many ancestors of a group. */
#define NOTE_ANCESTORS_MAX 8

/* Returns one of those keys for an ancestor. The parent has depth 0. */
static inline unsigned note_key_at(unsigned key, unsigned depth) {
    return key + depth * (NOTE_RESETS - NOTE_FORK + 1);
}

/* Both numbers are 0 in a note that was never written. */
struct note {
    uint64_t major;
    uint64_t minor;
};

#define FORK_NOTES_COUNT ((size_t)NOTE_ANCESTORS_MAX * (NOTE_RESETS - NOTE_FORK + 1))

/* A copy of a group's notes about its ancestors. */
struct fork_notes {
    uint64_t version; /* of the group's overrides when the copy was made */
    struct note items[FORK_NOTES_COUNT];
};

/* Copies those notes. The state may be empty. */
struct fork_notes fork_notes_of(const struct member_state *state);
/* Returns NOTE_FORK, NOTE_SALVAGE or NOTE_RESETS for the ancestor at DEPTH. */
struct note fork_notes_get(const struct fork_notes *notes, enum note_key key, unsigned depth);
/* Encode and decode the version and both numbers of each note, with 8 bytes for each number. */
void fork_notes_write(const struct fork_notes *notes, struct buffer *out);
struct fork_notes fork_notes_take(struct fields *fields);

/* Reads the notes with `count` consecutive keys. The state may be empty. */
void notes_read(const struct member_state *state, unsigned first_key, struct note *notes,
                size_t count);
/* Returns an entry that writes the note. */
struct member_entry note_entry(const struct member_state *state, unsigned key, struct note note);
/* Adds the notes about its ancestors to the encoded first state of a group that replaces PARENT.
 * The group begins with LATEST if those overrides are newer than the state's. */
void notes_mark_fork(struct buffer *state, const struct member_state *parent,
                     const struct overrides *latest);
/* Adds the users that an applied entry has reset to NOTE_RESETS, if the group has NOTE_FORK.
 * Version 0.3.0 does not, so applying an entry must never depend on that note. A salvaged reset
 * counts only against the ancestors of the group that made it. */
void notes_mark_resets(struct member_state *state, const struct member_entry *entry);
/* Whether the user's override was reset or purged since the fork from the ancestor at DEPTH. False
 * positives are possible. */
bool notes_show_reset(const struct fork_notes *notes, unsigned depth, struct span name);
/* Whether the table of tickets is nearly full. All notes are dropped when it overflows, which takes
 * MEMBER_TICKETS_MAX different nodes. */
bool notes_may_vanish(const struct member_state *state);

#endif
