/* Notes: facts that a primary writes into its log for a later undo. They change no data.
 *
 *   KIND    TELLS
 *   change  which command, client and user made a large change. It ends the change's group
 *   slots   which slots the shard had whole, from the slots note before it up to this one
 *
 * A note is a sharded message (commands/effect.h) on NOTE_CHANNEL. Every version reads that effect,
 * so notes need no feature level.
 */
#ifndef TARN_COMMANDS_NOTE_H
#define TARN_COMMANDS_NOTE_H

#include "commands/effect_codec.h"
#include "store/slot_set.h"

#define NOTE_CHANNEL "__tarn__:note"
/* A command, script or transaction that changes more keys than this leaves a note. */
#define NOTE_KEYS_MIN 1000

/* Permanent. */
enum note_kind { NOTE_CHANGE = 1, NOTE_SLOTS = 2 };

struct note_change {
    struct span command;   /* its name in upper case, such as FLUSHALL */
    struct span arguments; /* the first ones as printable text, shortened */
    struct span client;    /* its address */
    struct span name;      /* of CLIENT SETNAME, or empty */
    struct span user;
    uint64_t keys; /* that it changed; 0 where that is not known */
};

struct note {
    enum note_kind kind;
    struct note_change change;
    struct slot_set slots;
};

/* Whether the effect is a note of any kind. */
bool note_is(const struct effect *effect);
/* False: the effect is no note, or one that this version does not know. Spans point into the
 * effect's value. */
bool note_read(const struct effect *effect, struct note *note);
/* Answers the note as an effect. Its value is appended to `room`, which must be empty. */
struct effect note_effect(const struct note *note, struct buffer *room);

#endif
