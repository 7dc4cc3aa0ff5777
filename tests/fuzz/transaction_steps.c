/* Fuzzes a shard's steps of two-phase commit, and its resolver.
 *
 * The input is a series of steps: the step's byte, then two arguments, each after a length byte.
 * Step 0 stores its arguments as the name and value of a record, as a damaged WAL might. LIST also
 * runs a round of the resolver, in which the first argument is every shard's answer.
 *
 * A refused step changes nothing, and no slot lock outlives the tunnel.
 */
#include "base/memory.h"
#include "core/store/store.h"
#include "core/transactions/participation.h"
#include "core/transactions/resolution.h"

int LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t length);

#define ID ((const unsigned char *)"ssssssssssssssssssss")
#define SLOT 5

struct shard {
    struct pins pins;
    atomic_uint_least64_t last_holder;
    struct store *store;
    struct participation tunnel;
    bool has_changed; /* in the current step */
};

static bool find_record(void *host, uint16_t slot, struct span name, struct span *value) {
    const struct record *record = records_find(((struct shard *)host)->store, slot, name);
    if (record != NULL) {
        *value = record->value;
    }
    return record != NULL;
}

static void each_record(void *host, participation_record_visit *visit, void *context) {
    LIST_FOR_EACH(link, records_all(((struct shard *)host)->store)) {
        visit(context, LIST_ENTRY(link, const struct record, link));
    }
}

static void change_record(void *host, uint16_t slot, struct span name, const struct span *value) {
    struct shard *shard = host;
    ASSERT(slot < SLOTS);
    records_change(shard->store, slot, name, value);
    shard->has_changed = true;
}

static void each_slot(void *host, participation_slot_visit *visit, void *context) {
    (void)host;
    visit(context, SLOT + 1);
    visit(context, SLOT);
}

static enum participation_watches watches(void *host) {
    (void)host;
    return WATCHES_NONE;
}

static void append_queue(void *host, struct buffer *out) {
    (void)host;
    buffer_append_string(out, "commands");
}

static void run_queue(void *host) {
    ((struct shard *)host)->has_changed = true;
}

/* The topology has the shards whose ids begin with an odd byte. */
static uint64_t epoch_of(const void *context, const unsigned char *shard) {
    (void)context;
    return shard[0] % 2;
}

static const struct step_topology topology = {.group = ID, .epoch_of = epoch_of};
static const struct participation_host shard_host = {.find_record = find_record,
                                                     .each_record = each_record,
                                                     .change_record = change_record,
                                                     .each_slot = each_slot,
                                                     .watches = watches,
                                                     .append_queue = append_queue,
                                                     .read_queue = run_queue,
                                                     .run_queue = run_queue};

/* Runs a round of the resolver on the reply to LIST. */
static void resolve(const struct buffer *listed, struct span answer) {
    struct resolution round = {.questions = NULL};
    resolution_begin(&round, buffer_span(listed), &topology);
    for (size_t i = 0; i < round.questions_count; i++) {
        resolution_take_answer(&round, i, answer);
        resolution_take_kept(&round, i);
    }
    struct resolution_action action;
    while (resolution_next(&round, &action)) {
        struct promise_id id;
        const bool is_id = promise_id_read(action.id, &id);
        ASSERT(is_id);
        ASSERT(action.step == STEP_FORGET || promise_slots_are_valid(action.part.slots));
    }
    resolution_end(&round);
}

static void run_step(struct shard *shard, enum step step, const struct span args[2]) {
    struct buffer answer = BUFFER_EMPTY;
    const struct participation_input input = {.step = step,
                                              .first = args[0],
                                              .second = args[1],
                                              .shard = ID,
                                              .epoch = 1,
                                              .topology = topology,
                                              .pins = &shard->pins,
                                              .last_holder = &shard->last_holder,
                                              .host = &shard_host,
                                              .host_context = shard,
                                              .answer = &answer};
    shard->has_changed = false;
    const enum participation_result result = participation_step(&shard->tunnel, &input);
    ASSERT(result != PARTICIPATION_REFUSED || !shard->has_changed);
    if (result != PARTICIPATION_CONTINUES) {
        participation_release(&shard->tunnel, &shard->pins);
    }
    if (step == STEP_LIST) {
        resolve(&answer, args[0]);
    }
    buffer_free(&answer);
}

/* Removes up to `length` bytes from the input, and returns them. */
static struct span take(struct span *input, size_t length) {
    const struct span taken =
        span_of(input->bytes, length < input->length ? length : input->length);
    *input = span_of(taken.bytes + taken.length, input->length - taken.length);
    return taken;
}

static uint8_t take_byte(struct span *input) {
    return input->length == 0 ? 0 : (uint8_t)take(input, 1).bytes[0];
}

int LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t length) {
    struct store_options options = {0};
    struct shard *shard = memory_alloc_zeroed(sizeof(*shard));
    shard->store = store_new(
        &(struct store_plan){.options = &options, .slot_count = SLOTS, .database_count = 1});
    struct span input = span_of((const char *)bytes, length);
    while (input.length > 0) {
        const uint8_t step = take_byte(&input);
        struct span args[2];
        args[0] = take(&input, take_byte(&input));
        args[1] = take(&input, take_byte(&input));
        if (participation_knows_step((enum step)step)) {
            run_step(shard, (enum step)step, args);
        } else if (step == 0 && args[0].length > 0 && args[0].length <= RECORD_NAME_BYTES_MAX) {
            change_record(shard, SLOT, args[0], &args[1]);
        }
    }
    participation_release(&shard->tunnel, &shard->pins);
    ASSERT(!pins_any(&shard->pins));
    ASSERT(!pins_has(&shard->pins, SLOT));
    ASSERT(!pins_has(&shard->pins, SLOT + 1));
    participation_free(&shard->tunnel);
    store_free(shard->store);
    memory_free(shard);
    return 0;
}
