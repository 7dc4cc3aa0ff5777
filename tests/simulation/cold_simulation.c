/* Cold values. Two stores run the same random commands, and each has a twin that replays its log.
 * One pair spills, warms, sweeps, compacts and is cut at random moments. Its buffers are small, its
 * jobs and reads end late, its limit changes, and its disk fails. With two seeds in three, it also
 * compresses values, and moves its objects in memory.
 *
 *  1. Replies, events, log, values, encodings and images equal those of the plain store.
 *  2. A file's live bytes are the sum of the locators that point into the file. No file goes while
 *     an entry, a read or a cut refers to it.
 *  3. A read that ends after its key was changed, deleted, swapped or compacted changes nothing.
 *  4. The queue of buffers is bounded. A wait for room ends once the disk works.
 *  5. A failed write loses no value. A flipped bit never reaches a reader. After FLUSHALL all files
 *     and dictionaries go.
 */
#include "base/memory.h"
#include "tests/simulation/cold_world.h"
#include "tests/simulation/seeds.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#define STEPS 5000
#define SETTLING_STEPS_MAX 5000
/* No value of random_commands.h is larger. */
#define VALUE_BYTES_MAX ((size_t)1024 * 1024)

/* ---- the space's surroundings ---- */

static void submit(void *context, struct cold_job *job) {
    struct world *world = context;
    list_push_back(&world->jobs, &job->link);
}

/* Runs any one of the submitted jobs. False: there is none. */
static bool run_job(struct world *world) {
    if (list_is_empty(&world->jobs)) {
        return false;
    }
    for (uint64_t i = world_below(world, 3); i > 0; i--) {
        list_push_back(&world->jobs, list_pop_front(&world->jobs));
    }
    struct cold_job *job = LIST_ENTRY(list_pop_front(&world->jobs), struct cold_job, link);
    job->run(job);
    return true;
}

static void lose(void *context, const char *report) {
    const struct world *world = context;
    if (world->on_loss != NULL) {
        longjmp(*world->on_loss, 1);
    }
    fprintf(stderr, "a value is lost: %s\n", report);
    abort();
}

/* Changes the disk's health or the space's limit. */
static void change_disk(struct world *world) {
    const uint64_t dice = world_below(world, 8);
    simulated_disk_heal(world->simulated);
    simulated_disk_fill(world->simulated, dice == 0);
    if (dice == 1) {
        const uint64_t skip = world_below(world, 5);
        simulated_disk_fail(world->simulated, skip, 1 + world_below(world, 20), EIO);
    }
    atomic_store(&world->space->size_max, dice == 2 ? world_below(world, 500000) : UINT32_MAX);
}

/* ---- single values ---- */

static struct store *any_store(struct world *world) {
    return world_below(world, 3) == 0 ? world->spilling.harness.twin->stores[0]
                                      : side_store(&world->spilling);
}

/* The place of a random key, whose name is copied to `key`. The cell is NULL if none was found. */
static struct place any_place(struct world *world, char key[WORLD_KEY_BYTES]) {
    struct place place = {.store = any_store(world)};
    place.database = world_below(world, 3) == 0 ? (uint32_t)world_below(world, 4) : 0;
    const struct entry *entry =
        store_random(place.store, place.database, &world->random, &place.slot);
    if (entry != NULL) {
        ASSERT(entry_key(entry).length <= WORLD_KEY_BYTES);
        memcpy(key, entry_key(entry).bytes, entry_key(entry).length);
        place.key = span_of(key, entry_key(entry).length);
        place.hash = store_hash(place.store, place.key);
        place_find(&place);
    }
    return place;
}

static void spill(struct world *world) {
    char key[WORLD_KEY_BYTES];
    struct place place = any_place(world, key);
    if (place.cell != NULL && cold_space_room(world->space) == COLD_ROOM &&
        cold_spillable_bytes(place.store, place.database, place_entry(&place)) != 0) {
        cold_spill(place.store, place.slot, place.cell);
    }
}

/* Reads the record, which must still be there. Warms the key if the record is still the key's. */
static void fetch_end(struct world *world, struct world_fetch *fetch) {
    char *bytes = memory_alloc(fetch->record.length);
    cold_record_read(&fetch->record, bytes);
    place_find(&fetch->place);
    if (cold_is_at(&fetch->place, &fetch->record)) {
        cold_warm_with(&fetch->place, span_of(bytes, fetch->record.length));
    } else {
        world->totals->stale_fetches++;
    }
    memory_free(bytes);
    cold_file_release(fetch->record.file);
    fetch->record.file = NULL;
}

/* Begins or ends a read. */
static void fetch_step(struct world *world) {
    struct world_fetch *fetch = &world->fetches[world_below(world, WORLD_FETCHES)];
    if (fetch->record.file != NULL) {
        fetch_end(world, fetch);
        return;
    }
    fetch->place = any_place(world, fetch->key);
    if (place_is_on_disk(&fetch->place)) {
        fetch->record = cold_record_of(fetch->place.store, place_entry(&fetch->place));
        cold_file_hold(fetch->record.file);
    }
}

/* ---- compression ---- */

/* Compresses a random value, or tightens it if it is compressed. */
static void compress(struct world *world) {
    char key[WORLD_KEY_BYTES];
    struct place place = any_place(world, key);
    if (place.cell == NULL) {
        return;
    }
    const struct entry *entry = place_entry(&place);
    const size_t bytes = compression_candidate_bytes(place.store, place.database, entry);
    if (bytes > 0) {
        compression_try(&place, bytes);
    } else if (entry_is_compressed(entry) && world_below(world, 16) == 0) {
        compression_tighten(&place);
    }
}

/* One of the things that a compressing worker does between commands. */
static void compression_step(struct world *world) {
    struct store *store = any_store(world);
    const uint64_t dice = world_below(world, 100);
    if (dice < 65) {
        compress(world);
    } else if (dice < 75) {
        compression_sweep_step(store, &(struct compression_progress){0});
    } else if (dice < 76) {
        compression_sweep_expand(store);
    } else if (dice < 78) {
        compression_visits_repay(store);
    } else if (dice < 83) {
        compaction_drill(&world->compaction);
    } else if (store->compression->visits.count > 0) {
        compression_visit_end(store, dice < 97);
    }
}

/* Without the drill, the values that do not shrink get marks. */
static void compression_begin(struct store *store, bool is_drilled) {
    compression_attach(store);
    store->compression->is_drilled = is_drilled;
    store->compression->dictionaries.is_restless = true;
}

/* Ends the visits of a flushed store, which must then have no dictionary. */
static void compression_finish(struct world *world, struct store *store) {
    const struct compression *compression = store->compression;
    if (compression != NULL) {
        while (compression->visits.count > 0) {
            compression_visit_end(store, true);
        }
        world_check(world, compression->dictionaries.count == 0, "FLUSHALL frees all dictionaries");
        world->totals->compressions += compression->statistics.compressions;
    }
}

/* ---- flipped bits ---- */

static void flip(struct world *world) {
    simulated_disk_flip_bit_at(world->simulated, world->flipped_name, world->flipped_bit);
}

static void before_read(void *context) {
    struct world *world = context;
    if (world->flipped_reads > 0 && --world->flipped_reads == 0) {
        flip(world);
    }
}

/* Whether a read of the record ends in the space's `lose` function. */
static bool is_lost(struct world *world, const struct cold_record *record, char *target) {
    jmp_buf on_loss;
    world->on_loss = &on_loss;
    if (setjmp(on_loss) == 0) {
        cold_record_read(record, target);
        world->on_loss = NULL;
        return false;
    }
    world->on_loss = NULL;
    return true;
}

/* Flips a bit of a written record, for one read or for all reads. */
static void damage(struct world *world) {
    char key[WORLD_KEY_BYTES];
    struct place place = any_place(world, key);
    if (!place_is_on_disk(&place)) {
        return;
    }
    const struct cold_record record = cold_record_of(place.store, place_entry(&place));
    if (!cold_record_is_written(&record)) {
        return;
    }
    cold_file_name(record.file, world->flipped_name);
    world->flipped_bit =
        (uint64_t)record.offset * 8 + world_below(world, (record.length + COLD_CHECKSUM_BYTES) * 8);
    flip(world);
    /* A loss ends a server, so the read frees nothing. A sanitizer would report that. */
    if (SEEDS_PART == 1 && world_below(world, 4) == 0) {
        char *target = memory_alloc(record.length);
        world_check(world, is_lost(world, &record, target), "a damaged record is not returned");
        memory_free(target);
        flip(world);
        world->totals->losses++;
    } else {
        world->flipped_reads = 2;
        cold_warm(&place);
        world_check(world, world->flipped_reads == 0, "a damaged read is repeated");
        world->flipped_reads = 0;
        world->totals->repeated_reads++;
    }
}

/* ---- steps ---- */

static void pass_time(struct world *world, int64_t ms) {
    world->spilling.harness.now_ms = world->plain.harness.now_ms += ms;
    store_tick(side_store(&world->spilling), world->plain.harness.now_ms);
    store_tick(world->spilling.harness.twin->stores[0], world->plain.harness.now_ms);
}

/* One of the things that a worker does between commands. */
static void housekeeping_step(struct world *world) {
    struct store *store = any_store(world);
    const uint64_t dice = world_below(world, 10);
    if (dice < 4) {
        cold_compaction_step(store, dice == 0);
    } else if (dice < 7) {
        cold_visits_end(store, (enum cold_memory)(dice - 4), world_below(world, 2000));
    } else if (dice < 8) {
        store_bury_step(store, 1 + world_below(world, 200));
    } else if (cold_space_room(world->space) == COLD_ROOM) {
        cold_sweep_step(store);
    }
}

static void step(struct world *world) {
    static const struct {
        unsigned permille;
        void (*run)(struct world *world);
    } actions[] = {
        {300, clients_write}, {100, clients_read}, {300, spill}, {160, housekeeping_step},
        {80, fetch_step},     {40, clients_cut},   {12, damage}, {6, change_disk},
        {2, clients_compare},
    };
    size_t i = 0;
    for (uint64_t dice = world_below(world, 1000); dice >= actions[i].permille; i++) {
        dice -= actions[i].permille;
    }
    pass_time(world, (int64_t)world_below(world, 4));
    actions[i].run(world);
    if (world->spilling.harness.options.value_compression) {
        compression_step(world);
    }
    if (world_below(world, 2) == 0) {
        cold_space_write(world->space);
    }
    if (world_below(world, 20) == 0) {
        run_job(world);
    }
    world_check(world,
                atomic_load(&world->space->queued_buffers) <=
                    (size_t)2 * COLD_QUEUED_BUFFERS_MAX +
                        VALUE_BYTES_MAX / world->space->plan.buffer_bytes,
                "the queue of buffers is bounded");
}

/* Lets all work end on a healthy disk. */
static void settle(struct world *world) {
    struct store *stores[] = {side_store(&world->spilling),
                              world->spilling.harness.twin->stores[0]};
    simulated_disk_heal(world->simulated);
    simulated_disk_fill(world->simulated, false);
    for (size_t i = 0; i < WORLD_FETCHES; i++) {
        if (world->fetches[i].record.file != NULL) {
            fetch_end(world, &world->fetches[i]);
        }
    }
    bool is_busy = true;
    for (unsigned round = 0; is_busy && round < SETTLING_STEPS_MAX; round++) {
        pass_time(world, 1000);
        is_busy = run_job(world) || cold_space_write(world->space) || world->cut != NULL;
        if (world->cut != NULL) {
            clients_cut(world);
        }
        for (size_t i = 0; i < 2; i++) {
            store_bury_step(stores[i], SIZE_MAX);
            cold_visits_end(stores[i], COLD_MEMORY_IS_FULL, 0);
            is_busy |= cold_compaction_step(stores[i], false) != COLD_COMPACTION_RESTS;
        }
        is_busy |= cold_space_write(world->space);
    }
    world_check(world, !is_busy, "compaction comes to rest");
    world_check(world, cold_space_room(world->space) != COLD_ROOM_COMES, "a wait for room ends");
}

/* ---- lifecycle ---- */

static struct world *world_open(uint64_t seed, struct totals *totals) {
    struct world *world = memory_alloc_zeroed(sizeof(*world));
    world->totals = totals;
    random_seed(&world->random, seed);
    list_init(&world->jobs);
    world->simulated = simulated_disk_new(seed);
    world->disk = simulated_disk_interface(world->simulated);
    simulated_disk_set_before_read(world->simulated, before_read, world);
    world->space = cold_space_new(&(struct cold_space_plan){
        .disk = &world->disk,
        .secret = seed,
        .buffer_bytes = COLD_BLOCK_BYTES << world_below(world, 3),
        .value_bytes_min = seed % 4 == 0 ? COLD_VALUE_BYTES_MIN : 1,
        .context = world,
        .submit = submit,
        .lose = lose,
    });
    atomic_store(&world->space->size_max, UINT32_MAX);
    side_open(&world->plain);
    side_open(&world->spilling);
    cold_attach(side_store(&world->spilling), world->space);
    cold_attach(world->spilling.harness.twin->stores[0], world->space);
    compaction_init(&world->compaction, side_store(&world->spilling));
    if (seed % 3 != 0) {
        world->spilling.harness.options.value_compression = true;
        compression_begin(side_store(&world->spilling), seed % 3 == 1);
        compression_begin(world->spilling.harness.twin->stores[0], seed % 3 == 2);
    }
    return world;
}

static void world_close(struct world *world) {
    const struct cold_figures *figures = &world->space->figures;
    world->totals->spills += cold_figure(&figures->spills);
    world->totals->returns += cold_figure(&figures->returns);
    world->totals->compacted_bytes += cold_figure(&figures->compacted_bytes);
    world->totals->write_errors += cold_figure(&figures->write_errors);
    compaction_free(&world->compaction);
    call_harness_close(&world->plain.harness);
    call_harness_close(&world->spilling.harness);
    cold_space_free(world->space);
    simulated_disk_free(world->simulated);
    memory_free(world);
}

static bool run_seed(uint64_t seed, void *totals) {
    struct world *world = world_open(seed, totals);
    const struct cold_figures *figures = &world->space->figures;
    for (unsigned i = 0; i < STEPS && world->failure == NULL; i++) {
        step(world);
    }
    /* Writers wait for compaction only near the limit. */
    atomic_store(&world->space->size_max,
                 cold_figure(&figures->file_bytes) * (80 + world_below(world, 40)) / 100);
    settle(world);
    clients_compare(world);
    call_harness_line(&world->spilling.harness, "FLUSHALL");
    settle(world);
    compression_finish(world, side_store(&world->spilling));
    compression_finish(world, world->spilling.harness.twin->stores[0]);
    world_check(world, cold_figure(&figures->files) == 0, "all files go after FLUSHALL");
    world_check(world, cold_figure(&figures->file_bytes) + cold_figure(&figures->live_bytes) == 0,
                "no bytes are counted after FLUSHALL");
    if (world->failure != NULL) {
        printf("not true: %s\n", world->failure);
        return false;
    }
    world_close(world);
    return true;
}

static void totals_print(const void *context) {
    const struct totals *totals = context;
    printf("%" PRIu64 " compressions, ", totals->compressions);
    printf("%" PRIu64 " spills, %" PRIu64 " returns, %" PRIu64 " bytes compacted, %" PRIu64
           " stale reads, %" PRIu64 " images, %" PRIu64 " failed writes, %" PRIu64
           " repeated reads, %" PRIu64 " damaged records\n",
           totals->spills, totals->returns, totals->compacted_bytes, totals->stale_fetches,
           totals->images, totals->write_errors, totals->repeated_reads, totals->losses);
}

int main(int count, char **arguments) {
    struct totals totals = {0};
    return seeds_main(
        count, arguments,
        &(struct seeds_plan){
            .count = SEEDS_OF(12), .run = run_seed, .print = totals_print, .totals = &totals});
}
