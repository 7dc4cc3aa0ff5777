/* Past names: which keys a part needs and answers for, by their names. For past.c.
 *
 * A key's value depends on another name only if a rename brought it. All names that take part in a
 * rename are marked in a filter. A name that is marked by mistake is only loaded in vain.
 *
 * Thread: the past's. Once the log is sorted nothing changes, and any thread may ask.
 */
#ifndef TARN_PAST_PAST_NAMES_H
#define TARN_PAST_PAST_NAMES_H

#include "core/undo/key_choice.h"

/* The filter grows with the log: by one bit for this many bytes. */
#define PAST_NAMES_LOG_BYTES_PER_BIT 4
#define PAST_NAMES_BITS_MIN ((uint64_t)1 << 13)
#define PAST_NAMES_BITS_MAX ((uint64_t)1 << 26)

struct past_names {
    const struct key_choice *choice;
    uint64_t secret;
    uint64_t *filter; /* NULL: no key was renamed */
    uint64_t filter_bits;
    /* A rename leads from a name that is not chosen to a chosen one. So all marked names are
     * needed, whatever the choice says. */
    bool needs_marked;
};

/* A share of the names of some slots. */
enum past_share_kind {
    PAST_SHARE_ALL,
    PAST_SHARE_MARKED,
    PAST_SHARE_RANGE, /* the names that are not marked, between two positions of table_scan() */
};

struct past_share {
    enum past_share_kind kind;
    uint64_t scan_first;
    uint64_t scan_end;
};

void past_names_open(struct past_names *names, const struct key_choice *choice, uint64_t secret,
                     uint64_t log_bytes);
void past_names_close(struct past_names *names);

/* Takes note of a key that goes from one name to another. */
void past_names_rename(struct past_names *names, uint16_t slot, struct span source,
                       struct span target);

static inline uint64_t past_names_hash(const struct past_names *names, struct span name) {
    return hash_bytes(name, names->secret);
}

bool past_names_is_marked(const struct past_names *names, uint64_t hash);
bool past_names_is_in_share(const struct past_names *names, const struct past_share *share,
                            uint64_t hash);
/* Whether the keys of this name must be rebuilt. */
bool past_names_is_needed(const struct past_names *names, uint16_t slot, struct span name);

#endif
