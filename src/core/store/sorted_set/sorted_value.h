/* Sorted sets. A small one is a list pack in the entry: member, score, member, score, in the order
 * of scores, and of members where these are equal. A large one has a table that leads from a member
 * to its score (core/store/fields.h), and a sequence of all members in that order:
 *
 *   table     member -> allocation with member and score
 *   sequence  addresses of these allocations, six bytes each
 *
 * The rank of a member is its place in the order, from 0 on.
 *
 * The functions that change take the cell, since the entry may move. A sorted set without members
 * does not exist: whoever removes the last one removes the key. One thread: the store's.
 */
#ifndef TARN_STORE_SORTED_VALUE_H
#define TARN_STORE_SORTED_VALUE_H

#include "base/structures/sequence.h"
#include "core/store/type.h"

#define SCORE_BYTES_MAX 8

/* A score as elements, effects and images have it: 4 bytes for a whole number that fits, else the
 * 8 bytes of a double; little endian. Equal scores have equal bytes, but for 0 and -0. */
struct span score_write(char place[SCORE_BYTES_MAX], double score);
double score_read(struct span bytes);
/* For bytes from outside: some score's, and no nan. */
bool score_is_valid(struct span bytes);

size_t sorted_value_count(const struct entry *entry);
/* False: there is no such member. */
bool sorted_value_score(const struct store *store, const struct entry *entry, struct span member,
                        double *score);
/* The same, with the rank. */
bool sorted_value_rank(const struct store *store, const struct entry *entry, struct span member,
                       uint64_t *rank, double *score);

/* Gives a member a score; true: it is new. It must not point into the set. */
bool sorted_value_put(struct store *store, struct table_cell *cell, struct span member,
                      double score);
/* The same, but faster if the scores fall, as they do in a payload. */
bool sorted_value_load(struct store *store, struct table_cell *cell, struct span member,
                       double score);
/* The same for a set in the making, whose members come in order, and none twice. */
void sorted_value_append(struct store *store, struct table_cell *cell, struct span member,
                         double score);
/* True: it was there. */
bool sorted_value_remove(struct store *store, struct table_cell *cell, struct span member);

/* Members with consecutive ranks. */
struct sorted_ranks {
    uint64_t first;
    uint64_t count; /* at most SORTED_REMOVED_MAX */
};
#define SORTED_REMOVED_MAX 64
/* Removes these members, faster than by their names. They must exist. */
void sorted_value_remove_ranks(struct store *store, struct table_cell *cell,
                               struct sorted_ranks ranks);

/* Returns true if the bytes are a valid list pack, and adding its members to an empty set gives the
 * same pack. */
bool sorted_value_can_be_pack(const struct store_options *options, struct span bytes);

/* Where a range of scores or of members begins or ends. */
struct sorted_bound {
    bool is_member; /* all members have one score, and `member` counts */
    bool is_after;  /* behind those that are equal to it, else before them */
    double score;
    struct span member;
};
/* How many members stand before the bound: the rank of the first one behind it. */
uint64_t sorted_value_find(const struct entry *entry, const struct sorted_bound *bound);

/* Goes through members in either direction. Lives no longer than the set stays as it is. */
struct sorted_reader {
    const struct entry *entry;
    uint64_t rank;   /* of the next member */
    uint64_t count;  /* of members */
    int step;        /* 1 or -1 */
    size_t position; /* of the next member in a pack */
    struct sequence_run run;
    char scratch[ELEMENT_SCRATCH_BYTES];
};

struct sorted_member {
    struct span name;
    double score;
};

/* rank: of the first member to come; beyond either end there is none. */
void sorted_reader_open(struct sorted_reader *reader, const struct entry *entry, uint64_t rank,
                        bool goes_back);
/* The next member, good until the next call; false at the end. */
bool sorted_reader_next(struct sorted_reader *reader, struct sorted_member *member);

/* Returns a reference to the current order of a large set, for sorted_value_free(). It does not
 * keep the members themselves: see `before_member` in core/store/open_reads.h. */
void *sorted_value_hold_order(struct store *store, const struct entry *entry);
/* Returns the address that the member with this rank had. `run` caches a leaf between calls, and
 * has a count of 0 at first. `step` is the direction of reading, 1 or -1. */
const void *sorted_order_address(const void *held, struct sequence_run *run, uint64_t rank,
                                 int step);

/* ---- functions of struct type: the name is the member, the value its score ---- */

uint64_t sorted_value_walk(const struct entry *entry, uint64_t position, element_visit *visit,
                           void *context);
uint64_t sorted_value_scan(const struct store *store, const struct entry *entry, uint64_t position,
                           element_visit *visit, void *context);
void sorted_value_random(const struct entry *entry, struct random *random, struct element *element);
void sorted_value_unpack(struct store *store, struct table_cell *cell);
bool sorted_value_is_pack(struct span bytes);
size_t sorted_value_memory_bytes(const struct store *store, const struct entry *entry,
                                 size_t samples);
bool sorted_value_free(struct store *store, void *large, size_t *members);
bool sorted_value_relocate(struct store *store, void **large, struct relocation *relocation);
struct table *sorted_value_table(const struct entry *entry);

#endif
