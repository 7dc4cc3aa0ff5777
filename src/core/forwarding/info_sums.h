/* INFO sums: the numbers in the INFO replies of several nodes, added up by name.
 *
 * A line is "field:number" or "field:part=number,part=number". Anything else is ignored. A leading
 * INFO_CORRECTION marks a line that only the entry node reads: node/server/info/info_share.c.
 *
 * Lifecycle: zeroed; info_sums_add() for each text; info_sums_settle(); info_sums_free(). The sums
 * point into the texts. Thread: any one.
 */
#ifndef TARN_FORWARDING_INFO_SUMS_H
#define TARN_FORWARDING_INFO_SUMS_H

#include "base/buffer.h"

#define INFO_CORRECTION "+"

struct info_sum {
    struct span field;
    struct span part; /* empty if the field is a single number */
    double total;
    double min;
    double max;
};

struct info_sums {
    struct info_sum *items; /* once settled, sorted and distinct */
    size_t count;
};

/* Removes the next section from a reply. Returns false if there is none. */
bool info_take_section(struct span *text, struct span *title, struct span *lines);
/* Finds the lines of the section with this title. Returns false if there is none. */
bool info_find_section(struct span text, const char *title, struct span *lines);
/* Removes the next "field:value" line. Returns false if there is none. */
bool info_take_field(struct span *lines, struct span *field, struct span *value);
/* Whether the field matches one of the glob patterns, which end with NULL. */
bool info_field_matches(struct span field, const char *const *patterns);

/* Adds the lines whose field passes the test. A NULL test passes all. */
void info_sums_add(struct info_sums *sums, struct span lines, bool (*test)(struct span field));
/* Sorts the numbers, and joins those with the same field and part. */
void info_sums_settle(struct info_sums *sums);
/* Returns a settled sum, or NULL. */
const struct info_sum *info_sums_find(const struct info_sums *sums, struct span field,
                                      const char *part);
/* Frees the sums, and leaves them empty. */
void info_sums_free(struct info_sums *sums);

#endif
