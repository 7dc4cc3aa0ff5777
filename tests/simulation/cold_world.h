/* The state of cold_simulation.c, and its parts. */
#ifndef TARN_TESTS_SIMULATION_COLD_WORLD_H
#define TARN_TESTS_SIMULATION_COLD_WORLD_H

#include "core/store/cold/cold_store.h"
#include "core/store/compaction/compaction.h"
#include "core/store/compression/compression.h"
#include "core/store/image/cut.h"
#include "tests/simulation/disk.h"
#include "tests/unit/core/commands/call_harness.h"

#include <setjmp.h>

#define WORLD_FETCHES 8
#define WORLD_DIGEST_SEED 7
#define WORLD_KEY_BYTES 32

/* A keyspace of one store, with a twin that replays its log. */
struct side {
    struct call_harness harness; /* first, because the observer's context is the harness */
    struct call_observer observer;
    uint64_t log_sum; /* of the last command's effects */
};

/* A read of a cold value, which ends at any later moment. */
struct world_fetch {
    struct cold_record record; /* the file is NULL if no read is under way */
    struct place place;
    char key[WORLD_KEY_BYTES];
};

struct totals {
    uint64_t spills;
    uint64_t compressions;
    uint64_t returns;
    uint64_t compacted_bytes;
    uint64_t stale_fetches;
    uint64_t images;
    uint64_t write_errors;
    uint64_t repeated_reads;
    uint64_t losses;
};

struct world {
    struct random random;
    struct totals *totals;
    const char *failure; /* the first one */
    struct side plain;
    struct side spilling;
    struct compaction compaction; /* of the spilling store's memory */

    struct simulated_disk *simulated;
    struct disk disk;
    struct cold_space *space; /* of the spilling store and its twin */
    struct list jobs;
    struct world_fetch fetches[WORLD_FETCHES];

    /* A bit that is wrong on the disk, until the read after so many reads. */
    char flipped_name[DISK_NAME_BYTES_MAX];
    uint64_t flipped_bit;
    unsigned flipped_reads;
    jmp_buf *on_loss;

    struct cut *cut;
    struct store *image; /* loads the cut's chunks */
    bool cut_sleeps;     /* until its waker is called */
    uint16_t cut_slot;
    uint64_t cut_digest; /* of the plain side, when the cut began */
};

static inline uint64_t world_below(struct world *world, uint64_t bound) {
    return random_below(&world->random, bound);
}

static inline void world_check(struct world *world, bool fact, const char *sentence) {
    if (!fact && world->failure == NULL) {
        world->failure = sentence;
    }
}

static inline struct store *side_store(const struct side *side) {
    return side->harness.keyspace->stores[0];
}

/* ---- cold_clients.c ---- */

void side_open(struct side *side);
/* Runs a random command on both sides, and compares replies, events and log. */
void clients_write(struct world *world);
/* The same for a read of a random key. */
void clients_read(struct world *world);
/* Compares all data, and counts the records that the spilling stores refer to. */
void clients_compare(struct world *world);
/* Begins or continues the cut of a slot, and checks a complete image. */
void clients_cut(struct world *world);

#endif
