/* Carriage: the commands by which data travels between the shards of a transaction. They are in no
 * command table, and only a front sends them.
 *
 *   carry-fetch key view argument limit
 *                                   answers effects that build a view of the key from nothing
 *   carry-apply key items           applies effects and tells events, all on that key
 *   carry-await type timeout-ms key ... mark ...
 *                                   blocks until a key has something, and takes nothing
 *
 * A view has as much of a value as a command needs to do the same as on the whole value:
 *
 *   VIEW   ARGUMENT       HAS
 *   whole  -              all. A view of more bytes than the limit is an error
 *   stub   -              the type and the expiry
 *   first  count          so many elements of a list's beginning, and one more if there is one
 *   last   count          likewise, of its end
 *   member member         whether a set has the member, and whether it has any other
 *   mark   -              no effects, but the text of a stream's last id; "0-0" for anything else
 *   track  -              nothing. Only this view has the key tracked for the client's cache
 *   clock  -              no effects, but the Unix time in ms by which the shard judges expiration
 *                         in this transaction
 *
 * In the following views, numbers are varints, and strings follow their lengths.
 *
 *   probe   -              carriage_members_count(); then 1 and the whole view of a small value, or
 *                          0 and the stub
 *   subset  size, members  those of the members that a set or sorted set has, and any others of its
 *                          members up to that size
 *   preview request        the answer of preview.h
 *
 * An item is CARRIAGE_EFFECT and an entry of core/commands/effect_codec.h, or CARRIAGE_EVENT and
 * one byte of enum event.
 *
 * carry-await has a mark for each key. A stream has something when its last id is another one than
 * the mark, or when a change of the stream wakes the command. A key of any other type has something
 * when it exists. The reply is OK, or nil when the time is over.
 *
 * A mark can also be CARRIAGE_GROUP_MARK and the name of a consumer group. The
 * stream then has something when that group has undelivered entries or no longer exists.
 */
#ifndef TARN_COMMANDS_CARRIAGE_H
#define TARN_COMMANDS_CARRIAGE_H

#include "core/commands/command.h"

#define CARRIAGE_FETCH "carry-fetch"
#define CARRIAGE_APPLY "carry-apply"
#define CARRIAGE_AWAIT "carry-await"

#define CARRIAGE_TOO_LARGE                                                                         \
    "CROSSSLOT The command would copy more than cluster-copy-limit bytes between shards. Give "    \
    "its keys a common hash tag, use an unsharded database, or raise the limit"

/* A view travels as this one byte. */
enum carriage_view {
    CARRIAGE_WHOLE = 'w',
    CARRIAGE_STUB = 's',
    CARRIAGE_FIRST = 'f',
    CARRIAGE_LAST = 'l',
    CARRIAGE_MEMBER = 'm',
    CARRIAGE_MARK = 'k',
    CARRIAGE_TRACK = 't',
    CARRIAGE_CLOCK = 'c',
    CARRIAGE_PROBE = 'p',
    CARRIAGE_SUBSET = 'u',
    CARRIAGE_PREVIEW = 'v',
};

#define CARRIAGE_GROUP_MARK '>'

enum carriage_item { CARRIAGE_EFFECT = 'E', CARRIAGE_EVENT = 'N' };

enum { CARRIAGE_COMMANDS = 3 };
extern const struct command carriage_commands[CARRIAGE_COMMANDS];

static inline bool carriage_has(const struct command *command) {
    return command == &carriage_commands[0] || command == &carriage_commands[1] ||
           command == &carriage_commands[2];
}

/* Returns the size of a set or sorted set, and 0 for any other entry or NULL. */
size_t carriage_members_count(const struct entry *entry);
/* Appends a string as varint_read_span() reads it. */
void carriage_write_string(struct buffer *out, struct span string);
/* Appends the entry of an effect on the key at the place, with its value. */
void carriage_write_effect(struct buffer *out, const struct place *place,
                           const struct effect *effect);
/* Appends the entry of the effect that puts the whole value of `entry` at the place. Returns false,
 * and appends nothing, as soon as the value proves larger than `bytes_max`. */
bool carriage_write_value(struct buffer *out, const struct place *place, const struct entry *entry,
                          size_t bytes_max);

#endif
