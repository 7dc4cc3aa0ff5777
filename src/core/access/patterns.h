/* Patterns: the keys or channels that a selector allows, as globs in the order of their rules.
 *
 * Lifecycle: zeroed, patterns_add() for each rule, patterns_settle(), any number of matches from
 * any thread, patterns_free().
 *
 * Most patterns begin with plain bytes, such as "app:7:*". The last eight of them are kept as a
 * number, so one comparison rules out most keys.
 */
#ifndef TARN_ACCESS_PATTERNS_H
#define TARN_ACCESS_PATTERNS_H

#include "base/buffer.h"

enum pattern_right { PATTERN_READ = 1 << 0, PATTERN_WRITE = 1 << 1 };
#define PATTERN_READ_WRITE ((unsigned)(PATTERN_READ | PATTERN_WRITE))

struct pattern {
    size_t plain_length; /* of the beginning that has no special character */
    size_t end_at;       /* where plain_end begins */
    uint64_t plain_end;  /* its last bytes, eight at most */
    uint64_t plain_mask; /* the bytes of plain_end that count */
    unsigned rights;     /* enum pattern_right */
    bool is_prefix;      /* plain bytes, then one star */
    size_t at;           /* in the text of the list */
    size_t length;
};

struct patterns {
    bool is_all; /* allkeys, allchannels: then there are no items */
    struct pattern *items;
    size_t count;
    size_t capacity;
    struct buffer text;
};

void patterns_add(struct patterns *patterns, struct span glob, unsigned rights);
/* Merges patterns with the same text into the first of them, which gets the rights of all. */
void patterns_settle(struct patterns *patterns);
struct patterns patterns_copy(const struct patterns *patterns);
/* Leaves an empty list, which allows nothing. */
void patterns_free(struct patterns *patterns);

static inline struct span patterns_text(const struct patterns *patterns, size_t i) {
    const struct pattern *pattern = &patterns->items[i];
    return pattern->length == 0 ? span_of_string("")
                                : span_of(patterns->text.bytes + pattern->at, pattern->length);
}

/* Whether a single pattern matches NAME and has all of RIGHTS. */
bool patterns_match(const struct patterns *patterns, struct span name, unsigned rights);
/* Whether a single pattern has all of RIGHTS, and matches every name that begins with PREFIX. */
bool patterns_cover(const struct patterns *patterns, struct span prefix, unsigned rights);
/* Whether the list allows everything, or has exactly this glob with all of RIGHTS. */
bool patterns_have(const struct patterns *patterns, struct span glob, unsigned rights);

#endif
