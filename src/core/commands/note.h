/* Notes: facts that a primary writes into its log, most of them for a later undo. They change no
 * data.
 *
 *   KIND     TELLS
 *   change   which command, client and user made a large change, or changed functions. The note
 *            follows the change's effects, in their group
 *   part     the same for a part of a cross-shard transaction that is not large itself, although
 *            the whole transaction may be
 *   step     that its group continues a command that runs in steps. The command's first step has
 *            a change note with the same texts
 *   slots    which slots the shard had whole, from the slots note before it up to this one
 *   undo     the effects from undo_begin to undo_end in one frame are an undo's, not a client's
 *   transfer that slots came from or went to another shard (tools/diverged_owners.h)
 *   clock    that the wall clock was stepped (core/undo/clock_steps.h). It has a frame of its own
 *   padding  nothing: it lengthens its frame (core/replication/redis_padding.h)
 *
 * A note is a sharded message (core/commands/effect.h) on NOTE_CHANNEL. Every version reads that
 * effect, so notes need no feature level. The message's text begins with the kind, in one byte.
 * Numbers are varints (base/varint.h), and a text is its length and its bytes.
 *
 *   KIND     BEHIND THE FIRST BYTE
 *   change   keys, then the texts command, arguments, client, name and user
 *   part     as for change
 *   step     as for change
 *   slots    the set `slots`, then the set of slots in which `slots_after` differs from it;
 *            then `sharded` and `sharded_after`, unless both are {0}: the byte 1 and their
 *            thresholds if both have one, or else the byte 2 and both sets (database_set.h)
 *   undo     nothing
 *   transfer the fields of struct note_transfer, then the set `slots`
 *   clock    the fields of struct note_clock
 *   padding  zeros
 *
 * A set is the number 0 and a struct slot_set, or else 1 + the number of its runs. A run is the
 * number of slots since the run before it, and its own length. The shorter form is written.
 *
 * A reader ignores what follows the fields that it knows, so later versions can append fields.
 */
#ifndef TARN_COMMANDS_NOTE_H
#define TARN_COMMANDS_NOTE_H

#include "core/commands/effect_codec.h"
#include "core/store/database_set.h"
#include "core/store/slot_set.h"

#define NOTE_CHANNEL "__tarn__:note"
/* A command, script or transaction that changes more keys than this leaves a note. */
#define NOTE_KEYS_MIN 1000
/* The deletion of a collection with more elements or bytes than this leaves a note too. */
#define NOTE_ELEMENTS_MIN 1000
#define NOTE_COLLECTION_BYTES_MIN ((size_t)1024 * 1024)
/* A note shows so many arguments, and so many bytes of an argument or a name. */
#define NOTE_ARGUMENTS_MAX 6
#define NOTE_WORD_BYTES_MAX 80
/* A larger step of the wall clock leaves a note. */
#define NOTE_CLOCK_STEP_MS_MIN 1000
/* A clock note with a later time is invalid. */
#define NOTE_CLOCK_MS_MAX ((int64_t)1 << 50)

/* Permanent. */
enum note_kind {
    NOTE_CHANGE = 1,
    NOTE_SLOTS = 2,
    NOTE_PADDING = 3,
    NOTE_UNDO_BEGIN = 4,
    NOTE_UNDO_END = 5,
    NOTE_PART = 6,
    NOTE_TRANSFER = 7,
    NOTE_CLOCK = 8,
    NOTE_STEP = 9,
};

/* A change in the ownership of slots, as seen by the shard that logs it. The WAL stores these
 * numbers, so they must not change. */
enum transfer_step {
    TRANSFER_DEPARTED = 0,
    TRANSFER_ARRIVED = 1,
    TRANSFER_IMPORTING = 2, /* an import with CLUSTER SETSLOT has begun */
    TRANSFER_IMPORTED = 3,  /* the slots have arrived by such an import */
    TRANSFER_KEPT = 4,      /* an export with CLUSTER SETSLOT was canceled */
    TRANSFER_STEPS,
};

struct note_transfer {
    enum transfer_step step;
    uint64_t route;        /* a hash of the Raft group, the former owner and the new owner */
    uint64_t index_before; /* of the writer's previous topology; a node can skip versions */
    uint64_t index_after;
};

/* The writer's last check of the clock before the step. */
struct note_clock {
    uint64_t position; /* the end of the WAL then */
    int64_t from_ms;   /* what the clock showed */
    int64_t to_ms;     /* the same instant by the clock after the step */
    /* Not 0: the writer stopped writing at `position`, and reports the step late. The step then
     * includes all those that were noted from this WAL offset on. */
    uint64_t since;
};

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
    struct note_transfer transfer;
    struct note_clock clock;
    struct slot_set slots;
    struct slot_set slots_after; /* that the writer had from this note on: for its successor */
    struct database_set sharded; /* the sharded databases, for the same period as `slots` */
    struct database_set sharded_after;
};

/* Whether the effect is a note of any kind. */
bool note_is(const struct effect *effect);
/* False: the effect is no note, or one that this version does not know. Spans point into the
 * effect's value. */
bool note_read(const struct effect *effect, struct note *note);
/* Answers the note as an effect. Its value is appended to `room`, which must be empty. */
struct effect note_effect(const struct note *note, struct buffer *room);
/* Appends a padding note to a frame's content, as a group of its own of at least so many bytes. */
void note_write_padding(struct buffer *content, size_t bytes);

/* Appends the word as printable ASCII, shortened. A word with blanks or other bytes is quoted as
 * redis-cli does it. */
void note_append_word(struct buffer *text, struct span word);
/* Appends the first arguments as such words, and how many are left out. */
void note_append_arguments(struct buffer *text, const struct span *args, uint32_t count);
/* Appends the note's fields for tarn-log, each behind a blank. */
void note_append_fields(struct buffer *text, const struct note *note);

#endif
