/* What clients, replicas and snapshots see in cold_simulation.c. */
#include "base/memory.h"
#include "core/commands/effect_codec.h"
#include "core/commands/families.h"
#include "core/store/image/digest.h"
#include "tests/simulation/cold_world.h"
#include "tests/simulation/random_commands.h"

#include <stdio.h>

/* ---- commands ---- */

/* Adds the effect's bytes to the side's sum. A rebuilt table may grow at other moments, so the
 * order of its elements in a payload may differ. The twin's digest checks those payloads. */
static void effect_seen(void *context, const struct call *call, const struct place *place,
                        const struct effect *effect) {
    struct side *side = context;
    struct effect_record record = {.effect = *effect, .slot = EFFECT_NODE_SLOT};
    if (place != NULL) {
        record.key = place->key;
        record.database = place->database;
        record.slot = place->slot;
    }
    if (effect->kind == EFFECT_VALUE_RESTORE) {
        record.effect.value = span_of("", 0);
        record.effect.block = NULL;
    }
    struct buffer bytes = BUFFER_EMPTY;
    if (effect_write(&bytes, &record)) {
        buffer_append_span(&bytes, block_span(effect->block));
    }
    side->log_sum += hash_bytes(buffer_span(&bytes), 0);
    buffer_free(&bytes);
    side->observer.effect(context, call, place, effect);
}

void side_open(struct side *side) {
    static const struct command *const families[] = {DATA_COMMAND_FAMILIES, NULL};
    call_harness_open(&side->harness, families, 1);
    side->observer = side->harness.environment.observer;
    side->harness.environment.observer.effect = effect_seen;
}

/* Runs the command on both sides, and compares all that the command shows. */
static void run(struct world *world, const struct dataset_command *command) {
    struct call_harness *plain = &world->plain.harness;
    struct call_harness *spilling = &world->spilling.harness;
    plain->database = spilling->database = command->database;
    world->plain.log_sum = world->spilling.log_sum = 0;
    ASSERT(call_harness_run(plain, command->args, command->count)[0] != '<');
    call_harness_run(spilling, command->args, command->count);
    world_check(world, span_equal(buffer_span(&plain->reply), buffer_span(&spilling->reply)),
                "a reply is the same as without cold values");
    world_check(world, span_equal(buffer_span(&plain->events), buffer_span(&spilling->events)),
                "the events are the same");
    world_check(world, world->plain.log_sum == world->spilling.log_sum, "the log is the same");
    world_check(world, plain->environment.hits == spilling->environment.hits,
                "the hits are the same");
    if (world->failure != NULL) {
        printf("command: %.*s\n", (int)command->args[0].length, command->args[0].bytes);
    }
}

void clients_write(struct world *world) {
    struct dataset_command command = {0};
    random_command_make(&command, &world->random, world->plain.harness.now_ms);
    /* SPOP draws by a table's size. Flushes are rare, so that values grow. */
    const bool is_flush =
        span_is(command.args[0], "flushall") || span_is(command.args[0], "flushdb");
    if (!span_is(command.args[0], "spop") && (!is_flush || world_below(world, 8) == 0)) {
        run(world, &command);
    }
    dataset_command_clear(&command);
}

void clients_read(struct world *world) {
    /* An empty word stands for the key. */
    static const char *const reads[][6] = {
        {"get", ""},
        {"strlen", ""},
        {"type", ""},
        {"pttl", ""},
        {"exists", ""},
        {"object", "encoding", ""},
        {"object", "idletime", ""},
        {"hmget", "", "field:1", "field:2", "field:3"},
        {"hlen", ""},
        {"lrange", "", "0", "-1"},
        {"scard", ""},
        {"zrange", "", "0", "-1", "withscores"},
        {"json.get", ""},
    };
    uint16_t slot;
    const struct entry *entry = store_random(side_store(&world->plain), 0, &world->random, &slot);
    if (entry == NULL) {
        return;
    }
    struct dataset_command command = {0};
    const char *const *word = reads[world_below(world, sizeof(reads) / sizeof(reads[0]))];
    for (; *word != NULL; word++) {
        dataset_command_add(&command, **word == '\0' ? entry_key(entry) : span_of_string(*word));
    }
    run(world, &command);
    dataset_command_clear(&command);
}

/* ---- all data ---- */

struct census {
    struct world *world;
    struct store *store;
    uint64_t *file_bytes; /* by row */
    uint64_t keys;
    uint64_t cold_keys;
    uint64_t cold_bytes;
    struct compressed_sums compressed;
};

/* Compares one key with the plain side, and counts its record. */
static bool census_visit(void *context, const struct cold_walk *walk, struct table_cell *cell) {
    struct census *census = context;
    const struct entry *entry = table_cell_element(*cell);
    const struct store *plain = side_store(&census->world->plain);
    const struct span key = entry_key(entry);
    const struct table_cell *found =
        store_find(plain, walk->database, (uint16_t)walk->slot, store_hash(plain, key), key);
    world_check(census->world, found != NULL, "no deleted key comes back");
    if (found == NULL) {
        return true;
    }
    const struct entry *expected = table_cell_element(*found);
    const struct entry *warm = cold_borrow(census->store, entry);
    world_check(census->world, digest_entry(0, warm, 0) == digest_entry(0, expected, 0),
                "a value is the same");
    world_check(census->world, strcmp(value_encoding(warm), value_encoding(expected)) == 0,
                "an encoding is the same");
    cold_give_back(census->store, entry, warm);
    census->keys++;
    if (entry_is_compressed(entry)) {
        census->compressed.keys++;
        census->compressed.bytes += entry_value(entry).length;
        census->compressed.original_bytes += entry_locator(entry).length;
    } else if (entry_is_cold(entry)) {
        const struct cold_locator locator = entry_locator(entry);
        census->file_bytes[locator.file] += locator.length + COLD_CHECKSUM_BYTES;
        census->cold_bytes += locator.length;
        census->cold_keys++;
    }
    return true;
}

/* Compares the store's counts with the census. No visit or dropped table holds a record. */
static void check_counts(const struct census *census) {
    const struct cold_store *cold = census->store->cold;
    for (uint32_t i = 0; i < cold->rows_count; i++) {
        world_check(census->world, cold->rows[i].live_bytes == census->file_bytes[i],
                    "a file's live bytes are those of the locators that point into the file");
    }
    uint64_t slot_bytes = 0;
    for (uint16_t slot = 0; slot < SLOTS; slot++) {
        slot_bytes += cold_slot_bytes(census->store, slot);
    }
    world_check(census->world, slot_bytes == census->cold_bytes, "the slots count their bytes");
    world_check(census->world, cold->keys == census->cold_keys, "the cold keys are counted");
    if (census->store->compression != NULL) {
        const struct compressed_sums totals = compression_totals(census->store);
        world_check(census->world,
                    totals.keys == census->compressed.keys &&
                        totals.bytes == census->compressed.bytes &&
                        totals.original_bytes == census->compressed.original_bytes,
                    "the compressed values are counted");
    }
}

/* Takes the census of one spilling store. */
static void compare_store(struct world *world, struct store *store) {
    cold_visits_end(store, COLD_MEMORY_IS_EXCEEDED, 0);
    while (!store_bury_step(store, SIZE_MAX)) {
    }
    struct census census = {
        .world = world,
        .store = store,
        .file_bytes = memory_alloc_zeroed((store->cold->rows_count + 1) * sizeof(uint64_t)),
    };
    const struct cold_walk_plan plan = {
        .slot_max = SLOTS - 1, .visit = census_visit, .context = &census};
    struct cold_walk walk = {0};
    while (!cold_walk_step(&walk, store, &plan)) {
    }
    world_check(world, census.keys == call_harness_keys(&world->plain.harness), "no key is lost");
    if (store->open_cut == NULL) {
        check_counts(&census);
    }
    memory_free(census.file_bytes);
}

void clients_compare(struct world *world) {
    compare_store(world, side_store(&world->spilling));
    compare_store(world, world->spilling.harness.twin->stores[0]);
}

/* ---- cuts ---- */

static uint64_t slot_begins(void *context) {
    struct world *world = context;
    world->cut_digest = digest_slot(side_store(&world->plain), world->cut_slot, WORLD_DIGEST_SEED);
    return 0;
}

static void chunk_load(void *context, struct image_chunk *chunk) {
    struct world *world = context;
    struct buffer content = BUFFER_EMPTY;
    struct image_reader reader;
    struct image_record record;
    enum image_status status;
    image_chunk_join(chunk, &content);
    image_reader_init(&reader, buffer_span(&content));
    while ((status = image_read(&reader, &record)) == IMAGE_DONE) {
        world_check(world, image_load(world->image, &record) == IMAGE_DONE, "a record loads");
    }
    world_check(world, status == IMAGE_END, "a chunk is well formed");
    buffer_free(&content);
    image_chunk_free(chunk);
}

static void slot_done(void *context, uint16_t slot, uint64_t position, uint64_t keys) {
    (void)context, (void)slot, (void)position, (void)keys;
}

static void cut_wake(void *context) {
    struct world *world = context;
    world->cut_sleeps = false;
}

/* Most keys are in one slot, so that slot is cut most often. */
static void cut_begin(struct world *world) {
    struct store *store = side_store(&world->spilling);
    const bool waits_for_disk = world_below(world, 4) == 0;
    store_random(store, 0, &world->random, &world->cut_slot);
    world->image = store_new(&(struct store_plan){.options = store->options,
                                                  .slot_first = world->cut_slot,
                                                  .slot_count = 1,
                                                  .database_count = store->database_count});
    world->cut = cut_new(&(struct cut_plan){
        .store = store,
        .target = {.context = world,
                   .position = slot_begins,
                   .chunk = chunk_load,
                   .slot_done = slot_done},
        .slot_first = world->cut_slot,
        .slot_count = 1,
        .step_bytes = 1 + world_below(world, 2000),
        .waker = {.wake = waits_for_disk ? NULL : cut_wake, .context = world},
        .has_no_packs = world_below(world, 3) == 0,
    });
}

void clients_cut(struct world *world) {
    if (world->cut == NULL) {
        cut_begin(world);
    }
    const bool is_done = !world->cut_sleeps && cut_step(world->cut, &(struct cut_work){0});
    world->cut_sleeps |= !is_done && cut_awaits_disk(world->cut);
    world_check(world, !world->cut_sleeps || !list_is_empty(&world->jobs),
                "a job will wake a cut that waits");
    if (is_done) {
        world->totals->images++;
        world_check(world,
                    digest_slot(world->image, world->cut_slot, WORLD_DIGEST_SEED) ==
                        world->cut_digest,
                    "an image has the slot as it was when the cut began");
    }
    if (is_done || world_below(world, 40) == 0) {
        cut_free(world->cut);
        store_free(world->image);
        world->cut = NULL;
        world->cut_sleeps = false;
    }
}
