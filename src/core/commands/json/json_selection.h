/* JSON selection: the values that a path matches in a document, in the order that Redis gives.
 *
 * A short path can ask for a huge job, such as $..*..*..*. So a command has a budget of work, and a
 * limit on the values that it holds at once. Both grow with the size of the document.
 *
 * A long filter, such as a list of IDs, needs work in proportion to its length times the size of
 * the document. The budget therefore grows to that product, from a bounded reserve.
 *
 * Lifecycle: json_selection_init(); for each document json_selection_open(), then
 * json_selection_run() for each path; json_selection_free(). Matches are valid until the next run,
 * or until the document changes.
 */
#ifndef TARN_COMMANDS_JSON_SELECTION_H
#define TARN_COMMANDS_JSON_SELECTION_H

#include "core/commands/json/json_compare.h"

#define JSON_WORK_PER_BYTE 32
#define JSON_MATCHER_WORK_PER_BYTE 64
/* The extra budgets, as multiples of json-path-work-limit. They delay a refusal, so keep them
 * small. */
#define JSON_RESERVE_FACTOR 6
#define JSON_MATCHER_FACTOR 2
#define JSON_WORK_UNLIMITED ((int64_t)1 << 54)
/* A selection holds so many values, and one more for each byte of the document, up to the
 * maximum. */
#define JSON_MATCHES_BASE ((size_t)100000)
#define JSON_MATCHES_MAX ((size_t)16000000)

struct json_match {
    struct json_value value;
    uint32_t depth; /* the number of containers around the value */
    uint32_t link;  /* the last step to the value, in selection.links */
};

/* The steps that a command has in addition to its main budget. */
struct json_extra_work {
    int64_t reserve_left;      /* what long paths can still add to the main budget */
    int64_t granted;           /* what they have added */
    int64_t matcher_work_left; /* see json_patterns.h */
};

struct json_selection {
    struct json_value root;
    bool keeps_locations;
    int64_t work_limit; /* json-path-work-limit */
    int64_t work_left;  /* negative: a limit was exceeded */
    struct json_extra_work extra;
    size_t document_bytes;
    size_t matches_max;
    struct json_patterns *patterns; /* the command's compiled regular expressions, or NULL */
    struct json_list matches;
    struct json_list links;
};

/* Sets up the budgets of one command. work_limit is json-path-work-limit; 0 means no limit. */
void json_selection_init(struct json_selection *selection, bool keeps_locations,
                         int64_t work_limit);
/* Sets the document for the following runs, and raises the budgets according to its size. */
void json_selection_open(struct json_selection *selection, const struct json_value *root);
/* Returns false if the path exceeds a limit. */
bool json_selection_run(struct json_selection *selection, const struct json_path *path);
void json_selection_free(struct json_selection *selection);

static inline struct json_match *json_selection_at(const struct json_selection *selection,
                                                   size_t index) {
    return (struct json_match *)selection->matches.items + index;
}

/* Charges work. Returns false once the budget is exceeded. */
static inline bool json_selection_spend(struct json_selection *selection, size_t work) {
    selection->work_left -= (int64_t)work;
    return selection->work_left >= 0;
}

/* Appends the location of a match (core/store/json/json_location.h). */
void json_selection_locate(const struct json_selection *selection, const struct json_match *match,
                           struct buffer *location);

#endif
