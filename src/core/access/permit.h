/* Permit: whether a user may run a command. Pure checks for any thread. The command's row tells
 * which arguments are keys, channels and databases, and what the command does with each key.
 */
#ifndef TARN_ACCESS_PERMIT_H
#define TARN_ACCESS_PERMIT_H

#include "core/access/user.h"

/* A command that a user wants to run. Its number of arguments must fit its row. */
struct command_attempt {
    const struct command_entry *command;
    const struct span *args;
    uint32_t args_count;
    uint32_t database;       /* the selected one */
    uint32_t database_count; /* the command itself refuses higher numbers */
};

/* A selector checks in this order. If all selectors refuse, the one that came furthest counts. */
enum denial_reason {
    DENIED_NOTHING,
    DENIED_DATABASE,
    DENIED_COMMAND,
    DENIED_KEY,
    DENIED_CHANNEL,
    DENIED_LOGIN,       /* only for ACL LOG */
    DENIED_CERTIFICATE, /* likewise: it names no user */
    DENIAL_REASONS,
};

struct denial {
    enum denial_reason reason;
    uint32_t argument; /* index of the key, channel or database; 0: the command as a whole */
};

struct denial permit_command(const struct user *user, const struct command_attempt *attempt);
/* Whether a selector that allows the command may also read every key. SORT needs this for BY and
 * GET, since the names of those keys come from the data. */
bool permit_unnamed_keys(const struct user *user, const struct command_attempt *attempt);
/* Whether a selector that allows the command may also read and write every key of every database.
 * UNDO needs this. */
bool permit_all_keys(const struct user *user, const struct command_attempt *attempt);
/* Whether any selector lets the user read this key of this database, with whatever command. A
 * pattern that matches a shortened name need not match the key, so with is_cut the selector must
 * allow all keys. */
bool permit_key_name(const struct user *user, uint32_t database, struct span name, bool is_cut);
/* Whether any selector lets the user read all keys of this database that begin with the prefix. */
bool permit_key_prefix(const struct user *user, uint32_t database, struct span prefix);
/* Whether the user may read all keys of so many databases. */
bool permit_all_key_names(const struct user *user, uint32_t database_count);
/* Whether a selector that allows the command may also read a key that the command has found without
 * an argument naming it, as a search does. */
bool permit_found_key(const struct user *user, const struct command_attempt *attempt,
                      struct span key);
/* Whether such a selector has these rights (enum pattern_right) on all keys with the prefix. */
bool permit_found_prefix(const struct user *user, const struct command_attempt *attempt,
                         struct span prefix, unsigned rights);
/* Whether the user may stay subscribed to a channel, or to a pattern of PSUBSCRIBE. */
bool permit_subscription(const struct user *user, struct span name, bool is_pattern);

/* The key, channel or database that was refused, or else the command's name. */
struct span denial_object(struct denial denial, const struct command_attempt *attempt);
/* Appends the text that follows NOPERM. IS_DETAILED: it names the key or channel, as ACL DRYRUN
 * does. */
void denial_describe(struct denial denial, const struct user *user,
                     const struct command_attempt *attempt, bool is_detailed, struct buffer *text);

#endif
