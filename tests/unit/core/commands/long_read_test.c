/* Property: a long read returns what the same command returned at once when the read began,
 * whatever happens between its steps. Reads run on the harness's keyspace and on its twin, which
 * is a replica. A failure names its seed; TARN_TEST_SEED repeats only that one. */
#include "base/relocation.h"
#include "core/commands/long_read/long_read.h"
#include "core/store/compaction/compaction.h"
#include "core/store/compaction/sweep.h"
#include "core/store/eviction.h"
#include "core/store/expiry.h"
#include "core/store/hidden_slots.h"
#include "core/store/image/cut.h"
#include "tests/simulation/seeds.h"
#include "tests/unit/core/store/cold/cold_fixture.h"

#define SEEDS SEEDS_OF(24)
#define ACTIONS 2500
#define READS_MAX 8
#define DATABASES 2
#define MEMBERS 400
#define LINE_BYTES 128

struct pending_read {
    struct long_read *read; /* NULL: unused */
    char line[LINE_BYTES];
    struct buffer expected;
    int protocol;
    unsigned unordered_lines; /* the lines of one element, if the order is not defined; else 0 */
};

static struct cold_fixture fixture;
static struct call_harness *const harness = &fixture.harness;
static struct random dice;
static uint64_t seed;
static struct read_limits limits;
static struct pending_read reads[READS_MAX];
static struct cut *cut;
static unsigned compared;

static unsigned below(unsigned bound) {
    return (unsigned)random_below(&dice, bound);
}

static int64_t no_clock(void) {
    return 0;
}

/* Runs a command, which may fail. */
__attribute__((format(printf, 1, 2))) static void run(const char *format, ...) {
    char line[LINE_BYTES];
    va_list arguments;
    va_start(arguments, format);
    vsnprintf(line, sizeof(line), format, arguments);
    va_end(arguments);
    ck_assert_msg(call_harness_line(harness, line)[0] != '<', "%s", line);
}

/* Most keys have one of two hash tags. A collection's name is its tag and a letter for its type. */
static const char *any_tag(void) {
    return below(4) == 0 ? "{b}" : "{a}";
}

static char any_type(void) {
    return "hslzx"[below(5)];
}

static uint16_t any_slot(void) {
    return slot_of_key(span_of_string(any_tag()));
}

static struct store *any_store(void) {
    const struct keyspace *keyspace = below(2) == 0 ? harness->keyspace : harness->twin;
    return keyspace->stores[below(keyspace->store_count)];
}

/* ---- reads ---- */

static const struct {
    const char *command;
    const char *rest; /* follows the hash tag */
    unsigned unordered_lines;
} forms[] = {
    {"HGETALL", "h", 4},
    {"HKEYS", "h", 2},
    {"HVALS", "h", 2},
    {"SMEMBERS", "s", 2},
    {"SMEMBERS", "i", 0},
    {"LRANGE", "l 0 -1", 0},
    {"LRANGE", "l 7 -9", 0},
    {"ZRANGE", "z 0 -1 WITHSCORES", 0},
    {"ZREVRANGE", "z 3 -20 WITHSCORES", 0},
    {"ZRANGEBYSCORE", "z (5 40 LIMIT 3 150", 0},
    {"ZREVRANGEBYSCORE", "z 45 -inf", 0},
    {"ZRANGEBYLEX", "z - +", 0},
    {"XRANGE", "x - +", 0},
    {"XREVRANGE", "x 5000 3 COUNT 90", 0},
    {"XREAD STREAMS missing {b}x", "x 0 2 0", 0},
    {"XREAD MAXCOUNT 150 STREAMS {b}x", "x 0 0", 0},
    {"XREAD MAXSIZE 3000 STREAMS", "x 0", 0},
    {"KEYS", "*1*", 2},
    {"KEYS *[0123456789012345678901234567890123456789012345678901234567890123]?", NULL, 2},
    {"KEYS *", NULL, 2},
    {"KEYS *", NULL, 2},
};

/* Runs a read at once, and then begins the same read in steps. */
static void begin_read(void) {
    struct pending_read *pending = &reads[below(READS_MAX)];
    struct call_environment *environment = &harness->environment;
    const unsigned form = below(UNIT_COUNT(forms));
    const char *rest = forms[form].rest;
    if (pending->read != NULL) {
        return;
    }
    snprintf(pending->line, LINE_BYTES, "%s %s%s", forms[form].command,
             rest == NULL ? "" : any_tag(), rest == NULL ? "" : rest);
    pending->unordered_lines = forms[form].unordered_lines;
    pending->protocol = harness->protocol = 2 + (int)below(2);
    harness->keeps_expired = below(2) == 0;
    environment->keyspace = harness->keeps_expired ? harness->twin : harness->keyspace;
    call_harness_line(harness, pending->line);
    buffer_clear(&pending->expected);
    buffer_append_span(&pending->expected, buffer_span(&harness->reply));
    environment->read_limits = &limits;
    call_harness_line(harness, pending->line);
    pending->read = environment->long_read;
    ck_assert(pending->read != NULL ||
              span_equal(buffer_span(&pending->expected), buffer_span(&harness->reply)));
    environment->read_limits = NULL;
    environment->long_read = NULL;
    environment->keyspace = harness->keyspace;
    harness->keeps_expired = false;
}

/* Returns a hash of the reply that ignores the order of elements with this many lines. */
static uint64_t digest_of(const struct buffer *reply, unsigned element_lines) {
    if (element_lines == 0) {
        return hash_bytes(buffer_span(reply), 0);
    }
    uint64_t sum = 0;
    for (size_t at = 0, begin = 0, lines = 0; at < reply->length; at++) {
        if (reply->bytes[at] == '\n' && lines++ % element_lines == 0) {
            sum += hash_bytes(span_of(reply->bytes + begin, at - begin), 0);
            begin = at + 1;
        }
    }
    return sum;
}

static void compare(const struct pending_read *pending) {
    struct buffer actual = BUFFER_EMPTY;
    struct reply reply;
    reply_init(&reply, pending->protocol);
    long_read_answer(pending->read, &reply);
    call_harness_flatten(&reply, &actual);
    ck_assert_msg(actual.length == pending->expected.length &&
                      digest_of(&actual, pending->unordered_lines) ==
                          digest_of(&pending->expected, pending->unordered_lines),
                  "TARN_TEST_SEED=%llu: %s differs", (unsigned long long)seed, pending->line);
    const struct reply_mark end = reply_mark_here(&reply);
    reply_ok(&reply);
    const struct reply_mark skipped = reply_skip(&reply, (struct reply_mark){0});
    ck_assert(skipped.at == end.at && skipped.blocks_count == end.blocks_count);
    reply_free(&reply);
    buffer_free(&actual);
    compared++;
}

/* Takes some steps, checks the reads that are done, and rarely abandons one. */
static void step_reads(void) {
    struct store *store = any_store();
    for (unsigned left = below(60); left > 0 && open_reads_exist(store); left--) {
        open_reads_step(store);
    }
    for (struct pending_read *pending = reads; pending < reads + READS_MAX; pending++) {
        if (pending->read != NULL && long_read_is_done(pending->read)) {
            compare(pending);
        } else if (pending->read == NULL || below(200) != 0) {
            continue;
        }
        long_read_release(pending->read);
        pending->read = NULL;
    }
}

/* ---- writes ---- */

/* Adds or overwrites a run of elements or keys, so that tables split. */
static void add_elements(void) {
    const char *tag = any_tag();
    const unsigned kind = below(8);
    for (unsigned i = below(MEMBERS), left = below(100); left > 0; left--, i++) {
        switch (kind) {
        case 0:
            run("HSET %sh f%u %0*u", tag, i, (int)below(20), below(100));
            break;
        case 1:
            run("SADD %ss m%u %u", tag, i, i);
            break;
        case 2:
            run("SADD %si %u", tag, i);
            break;
        case 3:
            run("%cPUSH %sl e%u", "LR"[i % 2], tag, i);
            break;
        case 4:
            run("ZADD %sz %u.%u m%u", tag, below(50), below(2), i);
            break;
        case 5:
            run("XADD %sx MAXLEN %d 7-* f %u", tag, MEMBERS, i);
            break;
        default:
            run("SET %sk%u v PX %u", i % 8 == 0 ? "" : tag, i, 1 + below(3000));
        }
    }
}

/* Removes a run of elements or keys, so that tables merge. */
static void remove_elements(void) {
    static const char *const commands[][2] = {{"HDEL", "h f"}, {"SREM", "s m"}, {"SREM", "s "},
                                              {"SREM", "i "},  {"ZREM", "z m"}, {"XDEL", "x 7-"},
                                              {"DEL", "k"}};
    const char *const *command = commands[below(UNIT_COUNT(commands))];
    const char *tag = any_tag();
    for (unsigned i = below(MEMBERS / 2), left = below(MEMBERS); left > 0; left--, i++) {
        run("%s %s%s%u", command[0], tag, command[1], i);
    }
}

static void change_list(void) {
    static const char large[BLOCK_BYTES_MIN] = {0};
    const struct span push[] = {span_of_string("RPUSH"), span_of_string("{a}l"),
                                span_of(large, sizeof(large))};
    call_harness_run(harness, push, UNIT_COUNT(push));
    run("LSET %sl %u changed", any_tag(), below(100));
    run("LTRIM %sl %u %u", any_tag(), below(30), below(MEMBERS));
}

/* Gives fields an expiry, which changes the form of their hash, and may take it away again. */
static void expire_fields(void) {
    const char *tag = any_tag();
    const bool persists = below(3) == 0;
    for (unsigned i = below(MEMBERS), left = below(40); left > 0; left--, i++) {
        run("HPEXPIRE %sh %u FIELDS 1 f%u", tag, 1 + below(100), i);
        run("%s %sh FIELDS 1 f%u", persists ? "HPERSIST" : "HTTL", tag, i);
    }
}

static void change_key(void) {
    const char *tag = any_tag();
    const char type = any_type();
    switch (below(5)) {
    case 0:
        run("RENAME %s%c %s%c", tag, type, any_tag(), type);
        break;
    case 1:
        run("RENAME %s%c %sold", tag, type, tag);
        run("COPY %sold %s%c", tag, tag, type);
        run("SET %sold string", tag);
        break;
    case 2:
        run("MOVE %s%c %u", tag, type, below(DATABASES));
        break;
    case 3:
        run("PEXPIRE %s%c %u", tag, type, below(50));
        break;
    default:
        run("DEL %s%c", tag, type);
    }
}

static void change_databases(void) {
    static const char *const commands[] = {"FLUSHALL", "FLUSHDB", "SWAPDB 0 1", "SWAPDB 0 1"};
    run("%s", commands[below(UNIT_COUNT(commands))]);
}

/* Adds or deletes keys in many slots, so that the tables of a database move or are freed. */
static void resize_database(void) {
    const bool adds = below(2) == 0;
    for (unsigned i = below(100); i > 0; i--) {
        run(adds ? "SET spread%u v" : "DEL spread%u", i);
    }
    for (uint32_t i = 0; i < harness->keyspace->store_count; i++) {
        store_trim_databases(harness->keyspace->stores[i]);
    }
    store_trim_databases(any_store());
}

/* ---- the server's own work ---- */

/* Deletes a key or fields that have expired, as active expiry does. */
static void expire(void *context, uint32_t database, uint16_t slot, const struct entry *entry) {
    (void)context;
    (void)slot;
    struct call call = {.environment = &harness->environment,
                        .command = call_harness_row(harness, span_of_string("del")),
                        .database = database,
                        .now_ms = harness->now_ms};
    char name[LINE_BYTES];
    struct place place;
    memcpy(name, entry_key(entry).bytes, entry_key(entry).length);
    call_place(&call, span_of(name, entry_key(entry).length), &place);
    if (place.cell != NULL && entry_is_expiring_hash(place_entry(&place))) {
        call_expire_fields(&call, &place, SIZE_MAX);
    }
}

static void pass_time(void) {
    harness->now_ms += below(40);
    if (below(2) == 0) {
        expiry_step(keyspace_store(harness->keyspace, any_slot()), harness->now_ms, 200, expire,
                    NULL);
    }
}

static void evict(void) {
    struct store *store = keyspace_store(harness->keyspace, any_slot());
    struct eviction_victim victim;
    for (int i = 0; i < 10 && eviction_pick(store, &victim); i++) {
        harness->database = victim.database;
        run("DEL %.*s", (int)entry_key(victim.entry).length, entry_key(victim.entry).bytes);
    }
}

static void bury(void) {
    store_bury_step(any_store(), below(8) == 0 ? SIZE_MAX : 1 + below(500));
}

/* Moves every object of a store. */
static void compact(void) {
    struct store *store = any_store();
    struct relocation relocation;
    relocation_init(&relocation, &store->heap);
    relocation.scope = RELOCATE_ALL;
    relocation.work_left = INT32_MAX;
    ck_assert(sweep_step(store, &relocation));
    relocation_free(&relocation);
}

static void spill(void) {
    char key[LINE_BYTES];
    snprintf(key, sizeof(key), "%s%c", any_tag(), any_type());
    harness->database = 0;
    if (fixture.space != NULL && call_harness_entry(harness, key) != NULL &&
        !fixture_is_cold(&fixture, key)) {
        fixture_spill(&fixture, key);
    }
}

/* Hides, drops or exchanges a slot, as slot migrations and full syncs do. */
static void migrate(void) {
    const uint16_t slot = any_slot();
    const unsigned kind = below(8);
    struct slot_set hidden = {{0}};
    if (kind == 0) {
        slot_set_add(&hidden, slot);
    }
    for (int i = 0; i < 2; i++) {
        struct store *store = keyspace_store(i == 0 ? harness->keyspace : harness->twin, slot);
        store_hide_slots(store, &hidden);
        if (kind == 1) {
            store_flush_slot(store, harness->database, slot);
        } else if (kind == 2) {
            store_swap_slot(store, 0, 1, slot);
        } else if (kind == 3) {
            store_swap_slot(store, 1, store_incoming(store, 0), slot);
            store_take_incoming(store, slot);
        }
    }
}

static uint64_t no_position(void *context) {
    (void)context;
    return 0;
}

static void drop_chunk(void *context, struct image_chunk *chunk) {
    (void)context;
    image_chunk_free(chunk);
}

static void slot_done(void *context, uint16_t slot, uint64_t position, uint64_t keys) {
    (void)context;
    (void)slot;
    (void)position;
    (void)keys;
}

/* Begins or continues the snapshot of a slot. Cold values would need a thread that reads them. */
static void snapshot(void) {
    if (cut == NULL) {
        const uint16_t slot = any_slot();
        const bool is_twin = fixture.space != NULL || below(2) == 0;
        cut = cut_new(&(struct cut_plan){
            .store = keyspace_store(is_twin ? harness->twin : harness->keyspace, slot),
            .target = {.position = no_position, .chunk = drop_chunk, .slot_done = slot_done},
            .slot_first = slot,
            .slot_count = 1,
            .step_bytes = 256,
        });
    }
    if (cut_step(cut, &(struct cut_work){0})) {
        cut_free(cut);
        cut = NULL;
    }
}

/* Makes a collection so large that a snapshot takes it in pieces, too. */
static void enlarge(void) {
    static const char *const commands[][2] = {
        {"HSET {a}h f", " v"}, {"SADD {a}s m", ""}, {"ZADD {a}z 9 m", ""}};
    const char *const *command = commands[below(UNIT_COUNT(commands))];
    for (unsigned i = 0; i < CUT_FIELDS_AT_ONCE + 50; i++) {
        run("%s%u%s", command[0], i, command[1]);
    }
}

/* ---- the property ---- */

static void act(void) {
    static const struct {
        void (*action)(void);
        unsigned percent;
    } actions[] = {
        {begin_read, 22},     {step_reads, 14},   {add_elements, 18}, {remove_elements, 3},
        {change_list, 1},     {expire_fields, 3}, {change_key, 6},    {change_databases, 1},
        {pass_time, 4},       {evict, 1},         {bury, 8},          {compact, 3},
        {spill, 3},           {migrate, 2},       {snapshot, 7},      {enlarge, 2},
        {resize_database, 2},
    };
    size_t i = 0;
    for (unsigned left = below(100); left >= actions[i].percent; i++) {
        left -= actions[i].percent;
    }
    harness->database = below(8) == 0;
    actions[i].action();
}

/* Odd seeds have one store with tiered storage, and even seeds have three stores. */
static void open_world(void) {
    random_seed(&dice, seed);
    fixture.space = NULL;
    if (seed % 2 != 0) {
        fixture_open(&fixture);
    } else {
        static const struct command *const families[] = {DATA_COMMAND_FAMILIES, NULL};
        call_harness_open(harness, families, 3);
    }
    harness->options.maxmemory_policy = MAXMEMORY_ALLKEYS_RANDOM;
    harness->options.hash_max_listpack_entries = 4;
    harness->options.set_max_intset_entries = 4;
    harness->options.set_max_listpack_entries = 4;
    harness->options.zset_max_listpack_entries = 4;
    harness->options.list_max_listpack_size = 8;
    harness->options.stream_node_max_entries = 10;
    limits = (struct read_limits){.clock_us = no_clock};
    limits.at_once.elements = 1 + below(20);
    limits.at_once.bytes = 1 + below(400);
    limits.step.elements = 1 + below(20);
    limits.step.bytes = 8 + below(600);
}

static void close_world(void) {
    run("FLUSHALL");
    for (size_t i = 0; i < READS_MAX; i++) {
        while (reads[i].read != NULL) {
            step_reads();
        }
        buffer_free(&reads[i].expected);
    }
    while (cut != NULL) {
        snapshot();
    }
    for (uint32_t i = 0; i < harness->twin->store_count; i++) {
        while (open_reads_exist(harness->twin->stores[i])) {
            open_reads_step(harness->twin->stores[i]);
        }
    }
    if (fixture.space != NULL) {
        fixture_close(&fixture);
    } else {
        call_harness_close(harness);
    }
}

START_TEST(a_read_in_steps_equals_an_immediate_one) {
    const char *only = getenv("TARN_TEST_SEED");
    const uint64_t first = only == NULL ? 1 : strtoull(only, NULL, 10);
    for (seed = first; seed < first + (only == NULL ? SEEDS : 1); seed++) {
        compared = 0;
        open_world();
        for (int i = 0; i < ACTIONS; i++) {
            act();
        }
        close_world();
        ck_assert_uint_ge(compared, 20);
    }
}
END_TEST

/* ---- pacing ---- */

/* Opens a world with one large hash, and begins this many reads of it. Returns its store. */
static struct store *begin_hash_reads(struct long_read **begun, size_t count) {
    seed = 2;
    open_world();
    for (unsigned i = 0; i < 5 * MEMBERS; i++) {
        run("HSET h f%u v", i);
    }
    harness->environment.read_limits = &limits;
    for (size_t i = 0; i < count; i++) {
        call_harness_line(harness, "HGETALL h");
        begun[i] = harness->environment.long_read;
        harness->environment.long_read = NULL;
    }
    harness->environment.read_limits = NULL;
    return keyspace_store(harness->keyspace, slot_of_key(span_of_string("h")));
}

START_TEST(the_replies_of_many_reads_do_not_grow_together) {
    struct long_read *begun[32];
    struct store *store = begin_hash_reads(begun, UNIT_COUNT(begun));
    for (size_t i = 0; i < UNIT_COUNT(begun); i++) {
        while (!long_read_is_done(begun[i])) {
            open_reads_step(store);
        }
        size_t bytes = 0;
        for (size_t later = i; later < UNIT_COUNT(begun); later++) {
            bytes += long_read_bytes(begun[later]);
        }
        ck_assert_uint_lt(bytes, 8 * long_read_bytes(begun[i]));
        long_read_release(begun[i]);
    }
    close_world();
}
END_TEST

START_TEST(a_write_does_not_wait_for_a_whole_read_of_deleted_data) {
    struct long_read *read;
    struct store *store = begin_hash_reads(&read, 1);
    struct compaction compaction;
    run("DEL h");
    compaction_bury(store, 100000);
    ck_assert(!long_read_is_done(read));
    compaction_init(&compaction, store);
    compaction_force(&compaction);
    compaction_pay(&compaction, 1);
    ck_assert(!long_read_is_done(read));
    compaction_free(&compaction);
    compaction_bury(store, SIZE_MAX);
    ck_assert(long_read_is_done(read));
    long_read_release(read);
    close_world();
}
END_TEST

/* Runs a command whose second argument is long, and returns its long read, if any. */
static struct long_read *run_long(const char *name, const struct buffer *argument) {
    const struct span args[] = {span_of_string(name), buffer_span(argument), span_of_string("v")};
    harness->environment.read_limits = &limits;
    call_harness_run(harness, args, strcmp(name, "SET") == 0 ? 3 : 2);
    struct long_read *read = harness->environment.long_read;
    harness->environment.long_read = NULL;
    harness->environment.read_limits = NULL;
    return read;
}

/* Sets the text to `before`, so many copies of `middle`, and `after`. */
static void compose(struct buffer *text, const char *before, size_t count, const char *middle,
                    const char *after) {
    buffer_clear(text);
    buffer_append_string(text, before);
    for (size_t i = 0; i < count; i++) {
        buffer_append_string(text, middle);
    }
    buffer_append_string(text, after);
}

/* Completes a read that must find one key, and returns the number of its steps. */
static unsigned finish_with_key(struct long_read *read, const struct buffer *key) {
    struct pending_read pending = {.read = read, .protocol = 2, .line = "KEYS"};
    unsigned steps = 0;
    for (uint32_t i = 0; i < harness->keyspace->store_count; i++) {
        for (; open_reads_exist(harness->keyspace->stores[i]); steps++) {
            open_reads_step(harness->keyspace->stores[i]);
        }
    }
    buffer_format(&pending.expected, "*1\r\n$%zu\r\n%.*s\r\n", key->length, (int)key->length,
                  key->bytes);
    compare(&pending);
    buffer_free(&pending.expected);
    long_read_release(read);
    return steps;
}

/* The match takes a million comparisons, and a step may make 6,400. In the second run, a writer
 * meets the key first. */
START_TEST(a_costly_match_of_one_key_is_split_into_steps) {
    struct buffer key = BUFFER_EMPTY;
    struct buffer pattern = BUFFER_EMPTY;
    seed = 2;
    open_world();
    limits.at_once.elements = limits.step.elements = 100;
    compose(&key, "", 2000, "a", "c");
    run_long("SET", &key);
    compose(&key, "", 2000, "a", "b");
    run_long("SET", &key);
    compose(&pattern, "*", 500, "a?", "b*");
    for (int is_deleted = 0; is_deleted < 2; is_deleted++) {
        struct long_read *read = run_long("KEYS", &pattern);
        ck_assert_ptr_nonnull(read);
        if (is_deleted) {
            run_long("DEL", &key);
        }
        ck_assert_uint_ge(finish_with_key(read, &key), 2 * 1000000 / 6400);
    }
    buffer_free(&key);
    buffer_free(&pattern);
    close_world();
}
END_TEST

START_TEST(a_long_class_costs_as_little_as_a_short_one) {
    struct buffer key = BUFFER_EMPTY;
    struct buffer pattern = BUFFER_EMPTY;
    seed = 2;
    open_world();
    limits.at_once.elements = 1;
    limits.step.elements = 100;
    compose(&key, "", 300, "a", "b");
    run_long("SET", &key);
    compose(&pattern, "*[", 200000, "b", "]");
    ck_assert_uint_le(finish_with_key(run_long("KEYS", &pattern), &key),
                      harness->keyspace->store_count);
    buffer_free(&key);
    buffer_free(&pattern);
    close_world();
}
END_TEST

int main(void) {
    const TTest *tests[] = {
        a_read_in_steps_equals_an_immediate_one, the_replies_of_many_reads_do_not_grow_together,
        a_write_does_not_wait_for_a_whole_read_of_deleted_data,
        a_costly_match_of_one_key_is_split_into_steps, a_long_class_costs_as_little_as_a_short_one};
    return unit_run(unit_suite("long_read", tests, UNIT_COUNT(tests)));
}
