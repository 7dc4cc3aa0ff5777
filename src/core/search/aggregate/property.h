/* Property: one value in a row of FT.AGGREGATE. A text is borrowed. */
#ifndef TARN_SEARCH_PROPERTY_H
#define TARN_SEARCH_PROPERTY_H

#include "base/protocol/reply.h"

/* These numbers are sent between nodes. */
enum property_type { PROPERTY_NULL, PROPERTY_NUMBER, PROPERTY_TEXT };

struct property {
    enum property_type type;
    double number;
    struct span text; /* for a number: its stored text, or empty */
};

static inline struct property property_of_number(double number) {
    return (struct property){.type = PROPERTY_NUMBER, .number = number};
}

static inline struct property property_of_text(struct span text) {
    return (struct property){.type = PROPERTY_TEXT, .text = text};
}

/* Gets a number, or the number that a text spells. Returns false for any other value. */
bool property_number(const struct property *property, double *number);
/* A total order: null, NaN, the other numbers, and then texts by their bytes. */
int property_compare(const struct property *one, const struct property *other);

/* Appends a form that is equal for equal values with equal texts. Only nodes of FEATURES_SEARCH
 * can read that of a number with a text. */
void property_write(struct buffer *bytes, const struct property *property);
/* Takes such a form from the front. Returns false if it is invalid. */
bool property_read(struct span *rest, struct property *property);

/* Writes a bulk string or a null. A fraction has at most 12 digits, as in RediSearch. */
void property_reply(struct reply *reply, const struct property *property);
/* The same for a value of a document, which is not rounded. */
void property_reply_exact(struct reply *reply, const struct property *property);

#endif
