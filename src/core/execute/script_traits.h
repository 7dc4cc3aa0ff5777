/* Script traits: what the source of a script or function library says about the commands that it
 * can call. A script cannot wait or roll back after its first write, so admission uses the traits
 * to wait, or to refuse the script, before it begins.
 *
 * A script uses only declared keys if each redis.call() has a literal command name, and each key
 * argument is one of these:
 *
 *   KEYS[...]      in a library, KEYS is the first parameter of a registered function
 *   unpack(KEYS)
 *   a variable     that is only ever bound by `local key = KEYS[...]` or a loop over ipairs(KEYS)
 *
 * A derived key is a declared key with a suffix, as in `KEYS[1] .. ':lock'`, or a variable that is
 * only ever bound to one. It is in the slot of the declared key if that key has a hash tag.
 *
 * Anything else counts as an undeclared key. Scopes are ignored: a name must have the same role in
 * the whole source. The traits are not a security boundary, because each call is still checked when
 * it runs.
 *
 * The traits also have the templates (key_template.h) of other keys that begin with a literal or
 * with an element of KEYS or ARGV, directly or through a variable that is bound once.
 *
 * The global `server` is Valkey's name for `redis`. In a source that never reads that global, the
 * name is an ordinary variable.
 *
 * No state, any thread. The source need not compile.
 */
#ifndef TARN_EXECUTE_SCRIPT_TRAITS_H
#define TARN_EXECUTE_SCRIPT_TRAITS_H

#include "core/commands/command.h"
#include "core/execute/key_template.h"

/* A longer source counts as calling unknown commands. */
#define SCRIPT_TRAITS_TOKENS_MAX 4096
/* Further variables are not recognized as keys. */
#define SCRIPT_TRAITS_NAMES_MAX 64
/* Further templates are left out. */
constexpr size_t SCRIPT_TRAITS_TEMPLATES_MAX = 6;

struct script_traits {
    bool has_undeclared_keys;
    bool has_derived_keys;
    bool has_effects;           /* a command writes or publishes */
    bool has_unknown_commands;  /* a command name is computed, so the worst case is assumed */
    bool adds_data;             /* a write does more than delete */
    unsigned flags;             /* COMMAND_WRITE and COMMAND_DENY_OOM of its commands */
    bool scans_keyspace;        /* a command such as SCAN needs all keys of the database */
    bool has_several_functions; /* so a trait may belong to another function than the one called */
    bool lacks_templates;       /* an undeclared or derived key has no template */
    uint8_t templates_count;
    struct key_template templates[SCRIPT_TRAITS_TEMPLATES_MAX];
    /* The rest follows from all string literals, wherever they occur. */
    bool builds_tags;     /* a literal contains an opening brace */
    bool has_search;      /* an FT command */
    bool leaves_database; /* SELECT, MOVE, COPY, SWAPDB or FLUSHALL */
};

/* Analyzes a script or a library. */
struct script_traits script_traits_of(const struct command_table *commands, struct span source);
/* Whether the source reads the global `server`. */
bool script_traits_uses_server(struct span source);
/* Accounts for a string that the script may use as the name of a command. */
void script_traits_add_word(struct script_traits *traits, const struct command_table *commands,
                            struct span word);
/* Accounts for a call of an arbitrary command with arbitrary keys. */
void script_traits_add_unknown(struct script_traits *traits);

#endif
