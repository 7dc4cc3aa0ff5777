/* Registers: the string that a HyperLogLog is, in the bytes of redis-server. Pure functions; the
 * bytes may come from outside, by SET or RESTORE, so all of them bear damage.
 *
 *   OFFSET SIZE MEANING
 *   0      4    "HYLL"
 *   4      1    form: 0 dense, 1 sparse
 *   5      3    zeros
 *   8      8    the last estimate, little endian; the highest bit is 1 once the registers changed
 *   16     ...  the registers
 *
 * Dense: six bits for each register, from the lowest bit of the first byte on.
 *
 * Sparse: runs of registers with one rank.
 *
 *   00cccccc             rank 0, count c + 1
 *   01cccccc cccccccc    rank 0, count c + 1, the high bits first
 *   1rrrrrcc             rank r + 1, count c + 1
 *
 * A change splits a run and may join those beside it, always as redis-server does: then GET and
 * DUMP show the same bytes.
 */
#ifndef TARN_COMMANDS_REGISTERS_H
#define TARN_COMMANDS_REGISTERS_H

#include "core/commands/hyperloglog/cardinality.h"

#define REGISTERS_ESTIMATE_AT 8
#define REGISTERS_HEADER_BYTES 16
#define REGISTERS_DENSE_BYTES (REGISTERS_HEADER_BYTES + REGISTERS_COUNT * 6 / 8)
/* No sound sparse form is longer: it has two bytes for each register at most. */
#define REGISTERS_BYTES_MAX (REGISTERS_HEADER_BYTES + REGISTERS_COUNT * 2)
/* An array of ranks may have any alignment, but this one is fastest. */
#define REGISTERS_RANKS_ALIGNMENT 64

/* Whether the string is a HyperLogLog by its header and length. Its runs may still be damaged. */
bool registers_is_header(struct span string);

/* ---- reading: of strings with such a header ---- */

bool registers_is_dense(struct span string);
/* False: the registers have changed since the last estimate. */
bool registers_estimate(struct span string, uint64_t *estimate);
/* False: the runs are damaged. */
bool registers_count_ranks(struct span string, struct rank_counts *ranks);
/* Raises each of REGISTERS_COUNT ranks to the string's. False: the runs are damaged. */
bool registers_merge(struct span string, uint8_t *ranks);
/* Computes the histogram of REGISTERS_COUNT ranks, such as those from registers_merge(). */
void registers_count_merged(const uint8_t *ranks, struct rank_counts *counts);

/* ---- changing a dense string in place ---- */

uint8_t registers_dense_rank(struct span string, uint32_t index);
/* New bytes for a register and its neighbours. */
struct registers_patch {
    size_t offset;
    size_t length;
    char bytes[2];
};
struct registers_patch registers_dense_patch(struct span string, const struct register_rank *put);

/* ---- changing a copy ---- */

struct registers_copy {
    size_t length;
    unsigned char bytes[REGISTERS_BYTES_MAX];
};

/* All ranks are 0, in the sparse form. */
void registers_new(struct registers_copy *copy);
/* False: it is longer than any sound one. */
bool registers_load(struct registers_copy *copy, struct span string);
static inline struct span registers_string(const struct registers_copy *copy) {
    return span_of(copy->bytes, copy->length);
}
void registers_forget_estimate(struct registers_copy *copy);
/* False: the runs are damaged, and nothing has changed. */
bool registers_make_dense(struct registers_copy *copy);

/* Replaces the registers with REGISTERS_COUNT ranks in the dense form, and keeps the header. */
void registers_write_dense(struct registers_copy *copy, const uint8_t *ranks);

enum registers_status {
    REGISTERS_SAME, /* the register has this rank or a higher one */
    REGISTERS_RAISED,
    REGISTERS_DAMAGED,
};

/* Place where the search for a register may begin, unless the last search was for a later one.
 * Zeros: the first run. */
struct registers_start {
    size_t at; /* a run; 0: the first one */
    uint32_t first;
};

/* Gives a register a rank, if that is higher. A sparse form that would be longer than
 * sparse_bytes_max, or that has no place for the rank, becomes dense. start: of this copy, moved
 * along, or NULL. */
enum registers_status registers_raise(struct registers_copy *copy, const struct register_rank *put,
                                      size_t sparse_bytes_max, struct registers_start *start);
/* Has the effect of registers_raise() for each of REGISTERS_COUNT ranks, in order. The copy must be
 * sound, and none of its ranks may be higher than the new one. */
void registers_raise_all(struct registers_copy *copy, const uint8_t *ranks,
                         size_t sparse_bytes_max);
/* Whether registers_raise() would change a string. start: of the string, moved along. */
enum registers_status registers_compare(struct span string, const struct register_rank *put,
                                        struct registers_start *start);

/* ---- for PFDEBUG ---- */

struct registers_run {
    uint8_t rank;
    uint32_t count;
    size_t bytes;
};
/* The run at `at`, which is inside the sparse string. One that is cut off ends with zeros. */
struct registers_run registers_run_read(struct span string, size_t at);

#endif
