/* The options of commands that set a string: SET, GETEX, MSETEX and INCREX. All take the same words
 * for the expiry.
 *
 *     struct set_options options;
 *     if (set_options_parse(call, 3, SET_ALLOWED, &options)) { ... }
 *
 * An option may stand twice, but not beside one that it excludes.
 */
#ifndef TARN_COMMANDS_STRING_OPTIONS_H
#define TARN_COMMANDS_STRING_OPTIONS_H

#include "core/commands/call.h"

enum set_option {
    SET_NX = 1 << 0,
    SET_XX = 1 << 1,
    SET_GET = 1 << 2,
    SET_KEEPTTL = 1 << 3,
    SET_PERSIST = 1 << 4,
    SET_EX = 1 << 5,
    SET_PX = 1 << 6,
    SET_EXAT = 1 << 7,
    SET_PXAT = 1 << 8,
    SET_IFEQ = 1 << 9,
    SET_IFNE = 1 << 10,
    SET_IFDEQ = 1 << 11,
    SET_IFDNE = 1 << 12,
};

#define SET_EXPIRIES (SET_EX | SET_PX | SET_EXAT | SET_PXAT)
/* Conditions on the string that the key holds. */
#define SET_COMPARISONS (SET_IFEQ | SET_IFNE | SET_IFDEQ | SET_IFDNE)

struct set_options {
    unsigned given;      /* enum set_option */
    uint32_t expiry;     /* the argument that says when; 0: none */
    uint32_t comparison; /* the argument to compare with; 0: none */
};

/* Reads the arguments from i on. False: the reply says what is wrong. */
bool set_options_parse(struct call *call, uint32_t i, unsigned allowed,
                       struct set_options *options);

/* Returns the one of SET_COMPARISONS that argument i names, or 0. */
unsigned set_options_comparison(const struct call *call, uint32_t i);

/* Checks the form of the digest of IFDEQ or IFDNE. As in Redis, any digest is taken if the first
 * key has no string to compare it with. False: the reply says that it is no digest. */
bool set_options_check_digest(struct call *call, const struct set_options *options);

/* The moment that the expiry argument means, or ENTRY_NO_EXPIRY without one. False: the reply says
 * why it is none. */
bool set_options_expiry(struct call *call, const struct set_options *options, int64_t *expiry_ms);

#define STRING_DIGEST_BYTES 16

/* The digest of a string as DIGEST answers it: XXH3, 64 bits, without a seed, in lower case
 * hexadecimal digits. Clients compute the same. */
void string_digest(struct span value, char digest[STRING_DIGEST_BYTES]);

/* Whether the string at a key (NULL: there is no key) is what the comparison asks for. A key that
 * does not exist differs from every string. */
bool set_options_hold(const struct call *call, const struct set_options *options,
                      const struct entry *entry);

#endif
