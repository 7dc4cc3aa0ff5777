/* Sort patterns: what BY and GET of SORT name. The element stands in for the first star; behind an
 * arrow stands the field of a hash:
 *
 *     weight_*          the string at weight_<element>
 *     object_*->name    the field name of the hash at object_<element>
 *     #                 the element itself
 *     anything else     nothing
 */
#ifndef TARN_COMMANDS_SORT_PATTERN_H
#define TARN_COMMANDS_SORT_PATTERN_H

#include "core/commands/call.h"

struct sort_pattern {
    bool is_element;
    bool has_star;
    struct span before; /* the star */
    struct span behind;
    struct span field; /* empty: the key is that of a string */
};

/* The pattern refers to the text. */
struct sort_pattern sort_pattern_parse(struct span text);

/* Whether all keys that a pattern with a star can name are in one slot, and which: a whole hash tag
 * stands before the star. */
bool sort_pattern_find_slot(const struct sort_pattern *pattern, uint16_t *slot);

/* For any number of reads; the key is freed by who made it. */
struct sort_reading {
    struct call *call;
    struct buffer key;   /* BUFFER_EMPTY at first */
    size_t warmed_bytes; /* memory that cold values have taken since the last check */
    bool lacks_memory;   /* for more of them; no further key is read */
};

struct sort_value {
    struct span text;
    const struct entry *string; /* that the text is the value of; or NULL */
};

/* Reads what the pattern names for the element; false: it is not there. Numbers are written to
 * scratch[ELEMENT_SCRATCH_BYTES]. */
bool sort_pattern_read(struct sort_reading *reading, const struct sort_pattern *pattern,
                       struct span element, char *scratch, struct sort_value *value);

#endif
