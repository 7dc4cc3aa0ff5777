#include "core/commands/hyperloglog/registers.h"

#include "base/assertion.h"
#include "base/bytes.h"
#include "core/commands/hyperloglog/rank_kernels.h"

#define FORM_AT 4
#define FORM_DENSE 0
#define FORM_SPARSE 1
#define ESTIMATE_IS_OLD (UINT64_C(1) << 63)

/* Limits of one run in the sparse form. */
#define SHORT_ZEROS_MAX 64U
#define RUN_RANK_MAX 32U
#define RUN_RANK_COUNT_MAX 4U
/* Two runs of zeros with one of ranks between them. */
#define SPLIT_BYTES_MAX 5
/* Runs behind a change that are joined if they can be. */
#define JOIN_RUNS 5
/* A search that starts closer to its register than this goes run by run. */
#define SKIPPED_REGISTERS_MIN 256U

static const char magic[] = {'H', 'Y', 'L', 'L'};

bool registers_is_header(struct span string) {
    if (string.length < REGISTERS_HEADER_BYTES || memcmp(string.bytes, magic, sizeof(magic)) != 0) {
        return false;
    }
    unsigned form = (unsigned char)string.bytes[FORM_AT];
    return form == FORM_SPARSE || (form == FORM_DENSE && string.length == REGISTERS_DENSE_BYTES);
}

bool registers_is_dense(struct span string) {
    return string.bytes[FORM_AT] == FORM_DENSE;
}

bool registers_estimate(struct span string, uint64_t *estimate) {
    *estimate = bytes_load_u64(string.bytes + REGISTERS_ESTIMATE_AT);
    return (*estimate & ESTIMATE_IS_OLD) == 0;
}

/* ---- the dense form ---- */

static const struct rank_kernels *kernels(void) {
    return rank_kernels_for(cpu_best_vectors());
}

/* Four registers are three bytes. */
#define GROUP_REGISTERS 4
#define GROUP_BYTES 3

static uint32_t read_group(const char *bytes) {
    return (uint32_t)(unsigned char)bytes[0] | (uint32_t)(unsigned char)bytes[1] << 8 |
           (uint32_t)(unsigned char)bytes[2] << 16;
}

static size_t group_at(uint32_t index) {
    return REGISTERS_HEADER_BYTES + (size_t)(index / GROUP_REGISTERS) * GROUP_BYTES;
}

uint8_t registers_dense_rank(struct span string, uint32_t index) {
    uint32_t group = read_group(string.bytes + group_at(index));
    return (uint8_t)(group >> RANK_BITS * (index % GROUP_REGISTERS) & RANK_MASK);
}

struct registers_patch registers_dense_patch(struct span string, const struct register_rank *put) {
    unsigned shift = RANK_BITS * (put->index % GROUP_REGISTERS);
    uint32_t group = read_group(string.bytes + group_at(put->index));
    group = (group & ~(RANK_MASK << shift)) | (uint32_t)put->rank << shift;
    unsigned first = shift / 8;
    unsigned last = (shift + RANK_BITS - 1) / 8;
    struct registers_patch patch = {.offset = group_at(put->index) + first,
                                    .length = last - first + 1};
    for (unsigned i = 0; i < patch.length; i++) {
        patch.bytes[i] = (char)(group >> 8 * (first + i));
    }
    return patch;
}

static void put_dense(struct registers_copy *copy, const struct register_rank *put) {
    struct registers_patch patch = registers_dense_patch(registers_string(copy), put);
    memcpy(copy->bytes + patch.offset, patch.bytes, patch.length);
}

/* ---- the sparse form ---- */

/* Decodes a run whose rank is not 0. */
static inline struct registers_run rank_run(unsigned byte) {
    return (struct registers_run){
        .rank = (uint8_t)((byte >> 2 & 0x1f) + 1), .count = (byte & 3) + 1, .bytes = 1};
}

static inline struct registers_run read_run(struct span string, size_t at) {
    unsigned first = (unsigned char)string.bytes[at];
    if ((first & 0x80) != 0) {
        return rank_run(first);
    }
    if ((first & 0x40) == 0) {
        return (struct registers_run){.count = first + 1, .bytes = 1};
    }
    unsigned second = at + 1 < string.length ? (unsigned char)string.bytes[at + 1] : 0;
    return (struct registers_run){.count = ((first & 0x3f) << 8 | second) + 1, .bytes = 2};
}

struct registers_run registers_run_read(struct span string, size_t at) {
    return read_run(string, at);
}

static size_t write_zeros(unsigned char *place, uint32_t count) {
    if (count == 0) {
        return 0;
    }
    if (count <= SHORT_ZEROS_MAX) {
        place[0] = (unsigned char)(count - 1);
        return 1;
    }
    place[0] = (unsigned char)(0x40 | (count - 1) >> 8);
    place[1] = (unsigned char)(count - 1);
    return 2;
}

static size_t write_ranks(unsigned char *place, unsigned rank, uint32_t count) {
    if (count == 0) {
        return 0;
    }
    ASSERT(rank <= RUN_RANK_MAX && count <= RUN_RANK_COUNT_MAX);
    place[0] = (unsigned char)(0x80 | (rank - 1) << 2 | (count - 1));
    return 1;
}

static size_t write_run(unsigned char *place, unsigned rank, uint32_t count) {
    return rank == 0 ? write_zeros(place, count) : write_ranks(place, rank, count);
}

/* Goes through the runs; false once one does not fit, or at the end if registers are missing. */
struct walk {
    struct span string;
    size_t at;
    uint32_t first; /* register of the next run */
};

static inline bool walk_next(struct walk *walk, struct registers_run *run) {
    if (walk->at >= walk->string.length) {
        return false;
    }
    *run = read_run(walk->string, walk->at);
    if (run->count > REGISTERS_COUNT - walk->first) {
        return false;
    }
    walk->at += run->bytes;
    walk->first += run->count;
    return true;
}

/* After the last run. */
static bool walk_is_whole(const struct walk *walk) {
    return walk->first == REGISTERS_COUNT && walk->at >= walk->string.length;
}

/* Passes a whole block of runs. Returns false, without moving, if too few bytes are left or if the
 * runs would extend beyond the first `registers_max` registers. */
static inline bool walk_next_block(struct walk *walk, const struct rank_kernels *chosen,
                                   uint32_t registers_max, struct sparse_block *block) {
    if (walk->at + SPARSE_BLOCK_BYTES > walk->string.length) {
        return false;
    }
    *block = chosen->scan(walk->string.bytes + walk->at);
    if (walk->first + block->registers > registers_max) {
        return false;
    }
    walk->at += block->bytes;
    walk->first += block->registers;
    return true;
}

/* ---- reading both ---- */

/* Computes the histogram of a sparse string. Returns false if its runs are damaged. */
static bool count_sparse(struct span string, struct rank_counts *ranks) {
    *ranks = (struct rank_counts){{0}};
    const struct rank_kernels *chosen = kernels();
    struct walk walk = {.string = string, .at = REGISTERS_HEADER_BYTES};
    struct sparse_block block;
    while (walk_next_block(&walk, chosen, REGISTERS_COUNT, &block)) {
        const char *bytes = string.bytes + walk.at - block.bytes;
        for (uint32_t mask = block.rank_runs; mask != 0; mask &= mask - 1) {
            struct registers_run run =
                rank_run((unsigned char)bytes[(unsigned)__builtin_ctz(mask)]);
            ranks->counts[run.rank] += run.count;
        }
    }
    /* All other registers of these blocks have rank 0. */
    uint32_t raised = 0;
    for (unsigned rank = 1; rank <= RUN_RANK_MAX; rank++) {
        raised += ranks->counts[rank];
    }
    ranks->counts[0] = walk.first - raised;
    struct registers_run run;
    while (walk_next(&walk, &run)) {
        ranks->counts[run.rank] += run.count;
    }
    return walk_is_whole(&walk);
}

bool registers_count_ranks(struct span string, struct rank_counts *ranks) {
    if (!registers_is_dense(string)) {
        return count_sparse(string, ranks);
    }
    alignas(REGISTERS_RANKS_ALIGNMENT) uint8_t unpacked[REGISTERS_COUNT] = {0};
    kernels()->merge(unpacked, string.bytes + REGISTERS_HEADER_BYTES);
    kernels()->count(ranks, unpacked);
    return true;
}

void registers_count_merged(const uint8_t *ranks, struct rank_counts *counts) {
    kernels()->count(counts, ranks);
}

static void raise_to(uint8_t *rank, unsigned other) {
    *rank = *rank < other ? (uint8_t)other : *rank;
}

/* Raises the ranks to those of a sparse string. Returns false if its runs are damaged. */
static bool merge_sparse(struct span string, uint8_t *ranks) {
    struct walk walk = {.string = string, .at = REGISTERS_HEADER_BYTES};
    struct registers_run run;
    while (walk_next(&walk, &run)) {
        if (run.rank != 0) {
            /* Nearly all of these runs have one register. */
            uint8_t *last = &ranks[walk.first - 1];
            raise_to(last, run.rank);
            for (uint32_t i = 1; UNLIKELY(i < run.count); i++) {
                raise_to(last - i, run.rank);
            }
        }
    }
    return walk_is_whole(&walk);
}

bool registers_merge(struct span string, uint8_t *ranks) {
    if (!registers_is_dense(string)) {
        return merge_sparse(string, ranks);
    }
    kernels()->merge(ranks, string.bytes + REGISTERS_HEADER_BYTES);
    return true;
}

/* ---- copies ---- */

void registers_new(struct registers_copy *copy) {
    memset(copy->bytes, 0, REGISTERS_HEADER_BYTES);
    memcpy(copy->bytes, magic, sizeof(magic));
    copy->bytes[FORM_AT] = FORM_SPARSE;
    copy->length =
        REGISTERS_HEADER_BYTES + write_zeros(copy->bytes + REGISTERS_HEADER_BYTES, REGISTERS_COUNT);
}

bool registers_load(struct registers_copy *copy, struct span string) {
    if (string.length > sizeof(copy->bytes)) {
        return false;
    }
    memcpy(copy->bytes, string.bytes, string.length);
    copy->length = string.length;
    return true;
}

void registers_forget_estimate(struct registers_copy *copy) {
    unsigned char *estimate = copy->bytes + REGISTERS_ESTIMATE_AT;
    bytes_store_u64(estimate, bytes_load_u64(estimate) | ESTIMATE_IS_OLD);
}

void registers_write_dense(struct registers_copy *copy, const uint8_t *ranks) {
    copy->bytes[FORM_AT] = FORM_DENSE;
    copy->length = REGISTERS_DENSE_BYTES;
    kernels()->pack((char *)copy->bytes + REGISTERS_HEADER_BYTES, ranks);
}

bool registers_make_dense(struct registers_copy *copy) {
    if (registers_is_dense(registers_string(copy))) {
        return true;
    }
    uint8_t ranks[REGISTERS_COUNT] = {0};
    if (!registers_merge(registers_string(copy), ranks)) {
        return false;
    }
    registers_write_dense(copy, ranks);
    return true;
}

/* Where a register is in the sparse form. */
struct found {
    size_t at;
    size_t before; /* the run before it; 0: none */
    uint32_t first;
    struct registers_run run;
};

/* Moves the start of a search forward by whole blocks, to the last run of the last block that
 * find() would pass entirely. */
static struct registers_start skip_blocks(struct span string, uint32_t index,
                                          struct registers_start start) {
    if (index < start.first + SKIPPED_REGISTERS_MIN) {
        return start;
    }
    const struct rank_kernels *chosen = kernels();
    struct walk walk = {.string = string,
                        .at = start.at != 0 ? start.at : REGISTERS_HEADER_BYTES,
                        .first = start.first};
    struct sparse_block block;
    size_t last = 0;
    while (walk_next_block(&walk, chosen, index - RUN_RANK_COUNT_MAX, &block)) {
        last =
            walk.at - block.bytes + (SPARSE_BLOCK_BYTES - 1U - (unsigned)__builtin_clz(block.runs));
    }
    if (last == 0) {
        return start;
    }
    return (struct registers_start){.at = last, .first = walk.first - read_run(string, last).count};
}

/* False: there is no such register. Damage behind it goes unnoticed, as in redis-server. */
static bool find(struct span string, uint32_t index, struct registers_start *start,
                 struct found *found) {
    struct registers_start passed = skip_blocks(string, index, *start);
    size_t at = passed.at != 0 ? passed.at : REGISTERS_HEADER_BYTES;
    uint32_t first = passed.first;
    /* A change joins at most so many registers: it will not reach these runs. */
    while (at < string.length) {
        struct registers_run run = read_run(string, at);
        if (first + run.count + RUN_RANK_COUNT_MAX > index) {
            break;
        }
        passed = (struct registers_start){.at = at, .first = first};
        at += run.bytes;
        first += run.count;
    }
    *start = passed;
    *found = (struct found){.at = at, .before = passed.at < at ? passed.at : 0, .first = first};
    while (found->at < string.length) {
        found->run = read_run(string, found->at);
        if (index < found->first + found->run.count) {
            return true;
        }
        found->before = found->at;
        found->at += found->run.bytes;
        found->first += found->run.count;
    }
    return false;
}

/* Puts `length` bytes in the place of `removed` ones. */
static void splice(struct registers_copy *copy, size_t at, size_t removed,
                   const unsigned char *bytes, size_t length) {
    unsigned char *place = copy->bytes + at;
    memmove(place + length, place + removed, copy->length - at - removed);
    memcpy(place, bytes, length);
    copy->length = copy->length - removed + length;
}

/* Joins runs of the same rank that follow each other, where one run can hold them. */
static void join(struct registers_copy *copy, size_t at) {
    for (int i = 0; i < JOIN_RUNS && at < copy->length; i++) {
        struct registers_run run = read_run(registers_string(copy), at);
        if (run.rank != 0 && at + 1 < copy->length) {
            struct registers_run next = read_run(registers_string(copy), at + 1);
            if (next.rank == run.rank && run.count + next.count <= RUN_RANK_COUNT_MAX) {
                unsigned char joined = 0;
                write_ranks(&joined, run.rank, run.count + next.count);
                splice(copy, at, 2, &joined, 1);
                continue;
            }
        }
        at += run.bytes;
    }
}

static enum registers_status raise_dense(struct registers_copy *copy,
                                         const struct register_rank *put) {
    if (registers_dense_rank(registers_string(copy), put->index) >= put->rank) {
        return REGISTERS_SAME;
    }
    put_dense(copy, put);
    return REGISTERS_RAISED;
}

enum registers_status registers_raise(struct registers_copy *copy, const struct register_rank *put,
                                      size_t sparse_bytes_max, struct registers_start *start) {
    if (registers_is_dense(registers_string(copy))) {
        return raise_dense(copy, put);
    }
    if (put->rank > RUN_RANK_MAX) {
        return registers_make_dense(copy) ? raise_dense(copy, put) : REGISTERS_DAMAGED;
    }
    struct registers_start beginning = {0};
    struct found found;
    if (!find(registers_string(copy), put->index, start == NULL ? &beginning : start, &found)) {
        return REGISTERS_DAMAGED;
    }
    const struct registers_run *run = &found.run;
    if (run->rank >= put->rank) {
        return REGISTERS_SAME;
    }
    unsigned char split[SPLIT_BYTES_MAX];
    uint32_t before = put->index - found.first;
    size_t length = write_run(split, run->rank, before);
    length += write_ranks(split + length, put->rank, 1);
    length += write_run(split + length, run->rank, run->count - before - 1);
    size_t left = copy->length - found.at;
    size_t removed = run->bytes < left ? run->bytes : left;
    size_t now = copy->length - removed + length;
    if (length > removed && (now > sparse_bytes_max || now > sizeof(copy->bytes))) {
        return registers_make_dense(copy) ? raise_dense(copy, put) : REGISTERS_DAMAGED;
    }
    splice(copy, found.at, removed, split, length);
    join(copy, found.before != 0 ? found.before : REGISTERS_HEADER_BYTES);
    return REGISTERS_RAISED;
}

/* The sparse form is changed one register at a time, because the boundaries of its runs depend on
 * the order of changes. The dense form depends only on the ranks. */
void registers_raise_all(struct registers_copy *copy, const uint8_t *ranks,
                         size_t sparse_bytes_max) {
    struct registers_start start = {0};
    for (uint32_t i = 0; i < REGISTERS_COUNT; i += sizeof(uint64_t)) {
        uint64_t word = bytes_load_u64(ranks + i);
        while (word != 0 && !registers_is_dense(registers_string(copy))) {
            unsigned byte = (unsigned)__builtin_ctzll(word) / 8;
            struct register_rank put = {.index = i + byte, .rank = ranks[i + byte]};
            registers_raise(copy, &put, sparse_bytes_max, &start);
            word &= ~(UINT64_C(0xff) << 8 * byte);
        }
        if (word != 0) {
            registers_write_dense(copy, ranks);
            return;
        }
    }
}

enum registers_status registers_compare(struct span string, const struct register_rank *put,
                                        struct registers_start *start) {
    if (registers_is_dense(string)) {
        return registers_dense_rank(string, put->index) >= put->rank ? REGISTERS_SAME
                                                                     : REGISTERS_RAISED;
    }
    struct found found;
    if (put->rank > RUN_RANK_MAX) {
        return REGISTERS_RAISED;
    }
    if (!find(string, put->index, start, &found)) {
        return REGISTERS_DAMAGED;
    }
    return found.run.rank >= put->rank ? REGISTERS_SAME : REGISTERS_RAISED;
}
