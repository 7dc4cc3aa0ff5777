/* The replies that can become long reads (long_read.h). A command that calls one of these functions
 * has RULE_READS_LONG in its row. Unless noted, the entry is that of the command's first argument,
 * and the command has written the header of the array.
 */
#ifndef TARN_COMMANDS_READS_H
#define TARN_COMMANDS_READS_H

#include "core/commands/long_read/read_part.h"
#include "core/store/stream/stream_value.h"

/* Replies with all elements of a hash or a set, except expired fields. The context of `visit` is a
 * reply. */
void table_reply(struct call *call, const struct entry *entry, element_visit *visit);

/* Consecutive elements of a list or a sorted set. */
struct rank_range {
    uint64_t next; /* the index of the first element to write */
    uint64_t count;
    bool goes_back;  /* only for sorted sets */
    bool has_scores; /* likewise */
};

void list_range_reply(struct call *call, const struct entry *entry, struct rank_range range);
void sorted_range_reply(struct call *call, const struct entry *entry, struct rank_range range);

struct entries_range {
    struct span key;
    struct stream_id next; /* the bound at which reading begins */
    struct stream_id last;
    bool goes_back;
    uint64_t count_max;
    uint64_t bytes_max; /* no entry follows once the entries have this size */
};

/* Replies with an array of a stream's entries, including its header, and reduces the budget.
 * Returns the number of entries that were written at once. */
uint64_t entries_reply(struct call *call, const struct stream_value *stream,
                       struct entries_range range, struct read_budget *budget);

/* Matching so many bytes of a pattern (base/glob.h) counts as one element of a budget. */
#define KEYS_WORK_PER_ELEMENT 64

/* Leaves the keys of all stores that match the first argument to a long read, which also writes the
 * header. Replies with an error if there is no memory for the pattern. */
void keys_reply_later(struct call *call);

#endif
