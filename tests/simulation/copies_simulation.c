/* Two to five copies of a slot, in whose memory bits flip. The primary compares them by the
 * production code (core/replication/digest_rounds.h) while clients write, replicas lag, reports are
 * late, and links break. What heals a copy is modelled here, as node/replication/ does it;
 * value_step.h says when the primary takes values.
 *
 *   - when the faults stop, all copies are the same;
 *   - each key has the value that clients gave it, or what it had was kept when it was replaced;
 *   - with three copies and whole links nothing has to be kept: the right value always wins;
 *   - where no bit flips, no copy is said to differ.
 *
 * copies_simulation [--seed N] [--seeds COUNT]
 */
#include "base/hash/hash.h"
#include "base/memory.h"
#include "base/random.h"
#include "core/replication/digest_rounds.h"
#include "core/store/image/digest_keys.h"
#include "node/replication/feeding/value_step.h"
#include "tests/simulation/seeds.h"

#include <stdio.h>

#define SEEDS_DEFAULT (400 / SEEDS_PART)
#define COPIES_MAX 5
#define KEYS 6
#define SLOT 7
#define LOG_MAX 20000
#define REPORTS_MAX 256
#define FAULTY_TURNS 6000
#define CALM_MS_MAX 60000
#define FLIPS_APART_MS 15000

/* What the log holds: a write, which may go by what the key was, or a request for a digest. */
struct item {
    bool is_digest;
    bool is_patch;
    int key;
    uint64_t value;
    struct digest_request request;
};

struct copy {
    uint64_t values[KEYS];
    uint64_t clean[KEYS]; /* as they would be if no bit had ever flipped */
    size_t applied;       /* items of the log */
    bool is_linked;
    bool is_to_heal; /* by an image, when it has applied all */
    bool keeps;      /* what that replaces */
};

struct report {
    int64_t due_ms;
    unsigned char node_id[MESSAGE_NODE_ID_BYTES];
    struct message_digest digest;
    struct buffer rows;
};

/* The primary takes values of a replica; nobody writes to these keys meanwhile. */
struct healing {
    struct value_step step;
    bool keys[KEYS];
    size_t source;
    size_t position;
};

struct world {
    struct random random;
    int64_t now_ms;
    struct item log[LOG_MAX];
    size_t count;
    struct copy copies[COPIES_MAX]; /* the first is the primary's */
    size_t copies_count;
    bool is_kept[KEYS];
    struct report reports[REPORTS_MAX];
    size_t reports_count;
    struct healing healing;
    struct digest_rounds *rounds;
    uint64_t flips;
    int64_t flipped_ms;
    uint64_t verdicts;
    const char *broken;
};

struct figures {
    uint64_t flips;
    uint64_t kept;
    uint64_t verdicts;
};

static uint64_t below(struct world *world, uint64_t bound) {
    return random_below(&world->random, bound);
}

static void that(struct world *world, bool holds, const char *what) {
    if (!holds && world->broken == NULL) {
        world->broken = what;
    }
}

/* ---- copies ---- */

static uint64_t written(const struct item *item, uint64_t before) {
    return item->is_patch ? before * 31 + item->value : item->value;
}

static void take(struct copy *copy, const struct item *item) {
    copy->applied++;
    if (!item->is_digest) {
        copy->values[item->key] = written(item, copy->values[item->key]);
        copy->clean[item->key] = written(item, copy->clean[item->key]);
    }
}

static bool is_damaged(const struct copy *copy) {
    return memcmp(copy->values, copy->clean, sizeof(copy->values)) != 0;
}

static struct message_digest digest_of(const struct copy *copy,
                                       const struct digest_request *request, struct buffer *rows) {
    struct message_digest digest = {.slot = SLOT, .seed = request->seed, .keys = KEYS};
    for (int i = 0; i < KEYS; i++) {
        char name = (char)('a' + i);
        uint64_t sum =
            XXH3_64bits_withSeed(&copy->values[i], sizeof(uint64_t), request->seed + (uint64_t)i);
        digest.sum += sum;
        if (request->has_keys) {
            digest.flags = MESSAGE_DIGEST_KEYS;
            digest_keys_add(rows, &(struct digest_key){.key = span_of(&name, 1), .digest = sum});
        }
    }
    digest.rows = buffer_span(rows);
    return digest;
}

/* ---- the log ---- */

static void append(struct world *world, const struct item *item) {
    if (world->count < LOG_MAX) {
        world->log[world->count++] = *item;
        take(&world->copies[0], item);
    }
}

static void ask(struct world *world, const struct digest_request *request) {
    struct buffer rows = BUFFER_EMPTY;
    append(world, &(struct item){.is_digest = true, .request = *request});
    struct message_digest digest = digest_of(&world->copies[0], request, &rows);
    digest_rounds_own(world->rounds, &digest, true);
    buffer_free(&rows);
}

static void write_some(struct world *world) {
    int key = (int)below(world, KEYS);
    if (!world->healing.step.is_on || !world->healing.keys[key]) {
        append(world, &(struct item){.key = key,
                                     .is_patch = below(world, 8) != 0,
                                     .value = random_next(&world->random)});
    }
}

static uint32_t linked(const struct world *world) {
    uint32_t count = 0;
    for (size_t i = 1; i < world->copies_count; i++) {
        count += world->copies[i].is_linked;
    }
    return count;
}

static void compare_some(struct world *world) {
    struct digest_request request;
    const struct digest_pace pace = {.replicas = linked(world)};
    if (digest_duty(true, pace.replicas) == DIGEST_DUTY_ASK &&
        digest_rounds_next(world->rounds, &pace, world->now_ms, &request)) {
        ask(world, &request);
    } else if (below(world, 10) == 0) {
        ask(world, &(struct digest_request){.slot = SLOT, .seed = random_next(&world->random)});
    }
}

/* ---- replicas ---- */

static void report_push(struct world *world, size_t replica, const struct digest_request *request,
                        bool is_calm) {
    if (world->reports_count == REPORTS_MAX) {
        return;
    }
    struct report *report = &world->reports[world->reports_count++];
    *report = (struct report){.due_ms = world->now_ms + (int64_t)below(world, 300),
                              .node_id = {(unsigned char)replica}};
    report->digest = digest_of(&world->copies[replica], request, &report->rows);
    if (!is_calm && below(world, 20) == 0) {
        report->digest.flags |= MESSAGE_DIGEST_SKIPPED;
    }
}

static void reports_deliver(struct world *world) {
    for (size_t i = 0; i < world->reports_count;) {
        struct report report = world->reports[i];
        if (report.due_ms > world->now_ms) {
            i++;
            continue;
        }
        world->reports[i] = world->reports[--world->reports_count];
        if (world->copies[report.node_id[0]].is_linked) {
            report.digest.rows = buffer_span(&report.rows);
            digest_rounds_report(world->rounds, report.node_id, &report.digest);
        }
        buffer_free(&report.rows);
    }
}

/* By an image of the primary's copy, of the same place in the log. */
static void image_take(struct world *world, struct copy *copy) {
    const struct copy *primary = &world->copies[0];
    for (int i = 0; i < KEYS; i++) {
        bool was_right = copy->values[i] == copy->clean[i] && primary->values[i] != copy->values[i];
        that(world, !was_right || copy->keeps, "what is right is never replaced and not kept");
        world->is_kept[i] |= was_right;
        copy->values[i] = primary->values[i];
    }
    copy->is_to_heal = false;
}

static void replica_turn(struct world *world, size_t i, bool is_calm) {
    struct copy *copy = &world->copies[i];
    size_t room = is_calm ? LOG_MAX : below(world, 8);
    for (; copy->is_linked && copy->applied < world->count && room > 0; room--) {
        const struct item *item = &world->log[copy->applied];
        take(copy, item);
        if (item->is_digest) {
            report_push(world, i, &item->request, is_calm);
        }
    }
    if (copy->is_linked && copy->is_to_heal && copy->applied == world->count) {
        image_take(world, copy);
    }
}

/* ---- healing ---- */

static void healing_begin(struct world *world, const struct digest_verdict *verdict) {
    struct healing *healing = &world->healing;
    struct digest_key key;
    struct span rest = verdict->rows;
    if (healing->step.is_on) {
        return;
    }
    *healing = (struct healing){
        .step = healing->step, .source = verdict->node_id[0], .position = world->count};
    value_step_begin(&healing->step, (uint32_t)verdict->keys, world->now_ms);
    while (digest_keys_read(&rest, &key)) {
        healing->keys[key.key.bytes[0] - 'a'] = true;
    }
}

static void differs(void *context, const struct digest_verdict *verdict) {
    struct world *world = context;
    world->verdicts++;
    that(world, verdict->keys_are_known && verdict->keys > 0, "the keys that differ are named");
    if (verdict->vote == DIGEST_VOTE_OTHERS) {
        healing_begin(world, verdict);
    } else {
        struct copy *copy = &world->copies[verdict->node_id[0]];
        copy->is_to_heal = true;
        copy->keeps = verdict->vote == DIGEST_VOTE_OPEN;
    }
}

/* The replica's values come at once. */
static void healing_write(struct world *world, const struct copy *source) {
    struct healing *healing = &world->healing;
    struct message_value value = {.number = healing->step.number, .flags = MESSAGE_VALUE_LAST};
    enum value_answer answer = VALUE_IS_IGNORED;
    for (int i = 0; i < KEYS; i++) {
        if (healing->keys[i]) {
            answer = value_step_take(&healing->step, &value);
            value.place++;
            append(world, &(struct item){.key = i, .value = source->values[i]});
        }
    }
    that(world, answer == VALUE_IS_LAST, "a copy is healed by the values of all its wrong keys");
    value_step_end(&healing->step);
}

static void healing_turn(struct world *world) {
    struct healing *healing = &world->healing;
    const struct copy *source = &world->copies[healing->source];
    if (healing->step.is_on && source->is_linked && source->applied >= healing->position) {
        healing_write(world, source);
    }
    if (value_step_is_late(&healing->step, world->now_ms)) {
        value_step_end(&healing->step);
    }
}

/* ---- faults ---- */

/* One copy at a time is damaged, and what was found of the last one is over: with more nothing can
 * be promised. */
static void flip_some(struct world *world) {
    if (world->flips > 0 && world->now_ms - world->flipped_ms < FLIPS_APART_MS) {
        return;
    }
    for (size_t i = 0; i < world->copies_count; i++) {
        if (is_damaged(&world->copies[i]) || world->copies[i].is_to_heal) {
            return;
        }
    }
    struct copy *copy = &world->copies[below(world, world->copies_count)];
    copy->values[below(world, KEYS)] ^= UINT64_C(1) << below(world, 64);
    world->flips++;
    world->flipped_ms = world->now_ms;
}

static void cut_some(struct world *world) {
    struct copy *copy = &world->copies[1 + below(world, world->copies_count - 1)];
    copy->is_linked = !copy->is_linked;
}

static void turn(struct world *world, bool is_calm) {
    world->now_ms += 1 + (int64_t)below(world, 50);
    write_some(world);
    compare_some(world);
    for (size_t i = 1; i < world->copies_count; i++) {
        replica_turn(world, i, is_calm);
    }
    reports_deliver(world);
    healing_turn(world);
}

/* ---- runs ---- */

static bool are_same(const struct world *world) {
    bool is_same = true;
    for (size_t i = 1; i < world->copies_count; i++) {
        const struct copy *copy = &world->copies[i];
        is_same &= copy->applied == world->count &&
                   memcmp(copy->values, world->copies[0].values, sizeof(copy->values)) == 0;
    }
    return is_same;
}

static void calm_down(struct world *world) {
    int64_t until_ms = world->now_ms + CALM_MS_MAX;
    for (size_t i = 1; i < world->copies_count; i++) {
        world->copies[i].is_linked = true;
    }
    do {
        turn(world, true);
        that(world, world->now_ms < until_ms, "when the faults stop, all copies are the same");
    } while (world->broken == NULL && !are_same(world));
}

static void check_values(struct world *world, bool has_faulty_links) {
    for (int i = 0; i < KEYS; i++) {
        const struct copy *primary = &world->copies[0];
        that(world, world->is_kept[i] || primary->values[i] == primary->clean[i],
             "a key has its value, or what it had is kept");
        that(world, !world->is_kept[i] || world->copies_count < 3 || has_faulty_links,
             "with three copies the right value wins");
    }
    that(world, world->flips > 0 || world->verdicts == 0, "copies that are the same never differ");
}

static void world_end(struct world *world) {
    for (size_t i = 0; i < world->reports_count; i++) {
        buffer_free(&world->reports[i].rows);
    }
    digest_rounds_free(world->rounds);
    memory_free(world);
}

static bool run(uint64_t seed, void *context) {
    struct figures *figures = context;
    struct world *world = memory_alloc_zeroed(sizeof(*world));
    random_seed(&world->random, seed);
    world->copies_count = 2 + below(world, COPIES_MAX - 1);
    bool has_flips = below(world, 8) != 0;
    bool has_faulty_links = below(world, 2) == 0;
    world->rounds = digest_rounds_new(
        &(struct digest_rounds_plan){.context = world, .differs = differs, .seed = ~seed});
    for (size_t i = 1; i < world->copies_count; i++) {
        world->copies[i].is_linked = true;
    }
    for (int i = 0; i < FAULTY_TURNS && world->broken == NULL; i++) {
        if (has_flips && below(world, 200) == 0) {
            flip_some(world);
        }
        if (has_faulty_links && below(world, 100) == 0) {
            cut_some(world);
        }
        turn(world, !has_faulty_links);
    }
    calm_down(world);
    check_values(world, has_faulty_links);
    figures->flips += world->flips;
    figures->verdicts += world->verdicts;
    for (int i = 0; i < KEYS; i++) {
        figures->kept += world->is_kept[i];
    }
    bool was_whole = world->broken == NULL;
    if (!was_whole) {
        printf("FAILED: %s\n", world->broken);
    }
    world_end(world);
    return was_whole;
}

static void figures_print(const void *context) {
    const struct figures *figures = context;
    printf("%llu bits flipped, %llu verdicts, %llu keys kept\n", (unsigned long long)figures->flips,
           (unsigned long long)figures->verdicts, (unsigned long long)figures->kept);
}

int main(int count, char **arguments) {
    struct figures figures = {.flips = 0};
    return seeds_main(
        count, arguments,
        &(struct seeds_plan){
            .count = SEEDS_DEFAULT, .run = run, .print = figures_print, .totals = &figures});
}
