/* Bloom filters through their commands. The harness checks that the effects alone make the same
 * data. Bytes named REDIS_ come from RedisBloom, and VALKEY_STRING from the Rust crate bloomfilter
 * 3, which Valkey's module uses. Each holds ITEMS. */
#include "core/commands/bloom/bloom.h"
#include "core/commands/keyspace/generic.h"
#include "core/commands/log_export.h"
#include "core/commands/string/string.h"
#include "core/store/bloom/bloom_type.h"
#include "core/store/image/digest.h"
#include "core/store/image/slot_digest.h"
#include "core/store/payload/decoding.h"

#include "tests/unit/core/commands/call_lines.h"

#include <stdio.h>

#define ITEMS " \"\" a 12345678 a-rather-long-item"
#define SEED "0123456789abcdefghijklmnopqrstuv"

#define REDIS_TYPE "07813016e5a289bef8"
#define REDIS_GROWN                                                                                \
    REDIS_TYPE "0402040202020502020203047b14ae47e17a743f020804e9862fb2350e2640024040020005081b54"  \
               "12990051213102030206047b14ae47e17a643f0209044af7d49edef028400240800200051000"      \
               "080002080002800002800020000020020100"
#define REDIS_LAYER_32                                                                             \
    "0206047b14ae47e17a843f020704ec51b81e852b23400240400206050809f40223b951311a020400"
#define VALKEY_HEAD "07816e5a2899f96dac0102010202047b14ae47e17a843f04000000000000e03f0201"
#define VALKEY_STRING                                                                              \
    "01050000000000000007000000303132333435363738396162636465666768696a6b6c6d6e6f7071"             \
    "7273747576d925cb8233"
#define VALKEY_PAYLOAD VALKEY_HEAD "020402040532" VALKEY_STRING "00"

static struct call_harness harness;

static void open_harness(void) {
    static const struct command *const families[] = {bloom_commands,          bloom_info_commands,
                                                     bloom_transfer_commands, generic_commands,
                                                     string_commands,         NULL};
    call_harness_open(&harness, families, 1);
}

static void expect(const char *call, const char *reply) {
    expect_lines(&harness, &(struct line){.call = call, .reply = reply}, 1);
}

static struct buffer unhex(const char *hex) {
    struct buffer bytes = BUFFER_EMPTY;
    for (; *hex != '\0'; hex += 2) {
        buffer_append_byte(&bytes, (char)strtol((char[]){hex[0], hex[1], '\0'}, NULL, 16));
    }
    return bytes;
}

static struct buffer payload_of(const char *key) {
    struct buffer payload = BUFFER_EMPTY;
    value_encode(call_harness_entry(&harness, key), false, &payload);
    ck_assert_uint_le(payload.length, value_encoded_bytes_max(call_harness_entry(&harness, key)));
    return payload;
}

/* Frees `expected`. */
static void expect_payload(const char *key, struct buffer expected) {
    struct buffer found = payload_of(key);
    ck_assert(span_equal(buffer_span(&found), buffer_span(&expected)));
    buffer_free(&found);
    buffer_free(&expected);
}

/* Replays an effect on the key k. Returns whether the effect was accepted. */
static bool replay(struct effect effect) {
    const struct span key = SPAN_LITERAL("k");
    effect.expiry_ms = ENTRY_NO_EXPIRY;
    const struct effect_record record = {.effect = effect, .key = key, .slot = slot_of_key(key)};
    return effect_replay(harness.keyspace, &record) == EFFECT_REPLAY_DONE &&
           effect_replay(harness.twin, &record) == EFFECT_REPLAY_DONE;
}

/* Runs the command on the key k with each of so many numbers. Returns how many got the answer 1. */
static int count_ones(const char *command, int first, int count) {
    int ones = 0;
    for (int i = first; i < first + count; i++) {
        char line[64];
        snprintf(line, sizeof(line), "%s k item:%d", command, i);
        ones += strcmp(call_harness_line(&harness, line), ":1\r\n") == 0;
    }
    return ones;
}

START_TEST(new_filter_has_the_bytes_and_replies_of_redis) {
    open_harness();
    expect("BF.RESERVE k 0.01 3", "+OK ");
    ck_assert_str_eq(harness.events.bytes, "new k\nbloom.reserve k\n");
    expect("BF.MADD k" ITEMS " a", "*5 :1 :1 :1 :1 :0 ");
    ck_assert_str_eq(harness.events.bytes, "bloom.add k\n");
    expect("BF.ADD k a", ":0 ");
    ck_assert_uint_eq(harness.effects_count, 0);
    expect_payload("k", unhex(REDIS_GROWN));
    expect("BF.MEXISTS k" ITEMS " b" ITEMS " c a", "*11 :1 :1 :1 :1 :0 :1 :1 :1 :1 :0 :1 ");
    expect("BF.INFO k", "*10 +Capacity :9 +Size :184 +Number of filters :2 +Number of items "
                        "inserted :4 +Expansion rate :2 ");
    expect("BF.INFO k ITEMS", "*1 :4 ");
    expect("TYPE k", "+MBbloom-- ");
    expect("BF.INSERT fixed NONSCALING CAPACITY 1 ITEMS a b c",
           "*2 :1 -ERR non scaling filter is full ");
    harness.protocol = 3;
    expect("BF.MEXISTS k a b", "*2 #t #f ");
    expect("BF.INFO fixed EXPANSION", "%1 +Expansion rate _ ");
    expect("BF.INFO k ERROR", ",0.01 ");
    call_harness_close(&harness);
}
END_TEST

START_TEST(filter_with_a_seed_has_the_bytes_of_valkey) {
    open_harness();
    expect("BF.INSERT k CAPACITY 4 ERROR 0.01 TIGHTENING 0.5 SEED " SEED " EXPANSION 2", "*0 ");
    expect("BF.MADD k" ITEMS, "*4 :1 :1 :1 :1 ");
    expect_payload("k", unhex(VALKEY_PAYLOAD));
    struct buffer load = unhex(
        "01020000007b14ae47e17a843f000000000000e03f0101000000000000003200000000000000" VALKEY_STRING
        "04000000000000000400000000000000");
    for (size_t length = 0; length <= load.length; length++) {
        const struct span args[] = {SPAN_LITERAL("BF.LOAD"), SPAN_LITERAL("loaded"),
                                    span_of(load.bytes, length)};
        ck_assert_int_eq(call_harness_run(&harness, args, 3)[0], length < load.length ? '-' : '+');
    }
    buffer_free(&load);
    expect_payload("loaded", unhex(VALKEY_PAYLOAD));
    expect("BF.LOAD loaded x", "-BUSYKEY Target key name already exists. ");
    harness.options.bloom_bytes_max = 20; /* The first two layers take 5 and 12 bytes. */
    expect("BF.INFO k MAXSCALEDCAPACITY", ":12 ");
    expect("BF.INSERT v CAPACITY 4 TIGHTENING 0.5 VALIDATESCALETO 13",
           "-ERR provided VALIDATESCALETO causes bloom object to exceed memory limit ");
    expect("BF.INSERT v CAPACITY 4 TIGHTENING 0.5 VALIDATESCALETO 12", "*0 ");
    call_harness_close(&harness);
}
END_TEST

START_TEST(each_stored_form_keeps_its_hashing_and_is_refused_when_cut_short) {
    static const struct {
        const char *read;
        const char *written; /* NULL: the same */
    } forms[] = {
        {REDIS_GROWN, NULL},
        {VALKEY_PAYLOAD, NULL},
        {VALKEY_HEAD "0532" VALKEY_STRING "0204020400", NULL},
        {REDIS_TYPE "0102040201" REDIS_LAYER_32, REDIS_TYPE "040204020102000202" REDIS_LAYER_32},
        {REDIS_TYPE "03020402010200" REDIS_LAYER_32,
         REDIS_TYPE "040204020102000202" REDIS_LAYER_32},
    };
    open_harness();
    for (size_t i = 0; i < UNIT_COUNT(forms); i++) {
        struct buffer bytes = unhex(forms[i].read);
        for (size_t length = 0; length <= bytes.length; length++) {
            const struct effect restore = {.kind = EFFECT_VALUE_RESTORE,
                                           .value = span_of(bytes.bytes, length)};
            ck_assert_int_eq(replay(restore), length == bytes.length);
        }
        buffer_free(&bytes);
        expect("BF.MEXISTS k" ITEMS " b", "*5 :1 :1 :1 :1 :0 ");
        expect_payload("k", unhex(forms[i].written != NULL ? forms[i].written : forms[i].read));
    }
    expect("BF.MADD k 1 2 3 4", NULL);
    ck_assert_ptr_nonnull(strstr(call_harness_line(&harness, "BF.DEBUG k"),
                                 "bytes:32 bits:256 hashes:8 hashwidth:32 capacity:23 size:2 "));
    call_harness_close(&harness);
}
END_TEST

START_TEST(bad_requests_are_refused_and_change_nothing) {
    static const char *const lines[][2] = {
        {"BF.RESERVE n nan 1", "-ERR bad error rate "},
        {"BF.RESERVE n 1 1", "-ERR error rate must be in the range (0.000000, 1.000000) "},
        {"BF.RESERVE n 0.1 0", "-ERR capacity must be in the range [1, 1073741824] "},
        {"BF.RESERVE n 0.1 1 EXPANSION", "-ERR no expansion "},
        {"BF.RESERVE n 0.1 1 NONSCALING EXPANSION 2", "-Nonscaling filters cannot expand "},
        {"BF.RESERVE n 1e-300 1000000000", "-ERR could not create filter: the filter would exceed "
                                           "bf.bloom-memory-usage-limit (4294967296 bytes) "},
        {"BF.RESERVE k 0.1 1", "-ERR item exists "},
        {"BF.INSERT n NOCREATE ITEMS a", "-ERR not found "},
        {"BF.INSERT n SEED short ITEMS a", "-ERR invalid seed "},
        {"BF.INSERT n EXPANSION -1 ITEMS a", "-Bad expansion "},
        {"BF.INSERT n CAPACITY 5", "-ERR wrong number of arguments for 'bf.insert' command "},
        {"BF.LOADCHUNK n 1 no-header-of-a-bloom-filter", "-ERR received bad data "},
        {"BF.LOADCHUNK k 146 ab", "-ERR invalid chunk - Too big for current filter "},
        {"BF.LOADCHUNK k 2 ab", "-ERR invalid offset - no link found "},
        {"BF.ADD text a", "-WRONGTYPE Operation against a key holding the wrong kind of value "},
        {"BF.EXISTS text a", ":0 "},
    };
    open_harness();
    ck_assert(!replay((struct effect){.kind = EFFECT_BLOOM_ADD, .field = SPAN_LITERAL("a")}));
    expect("BF.ADD k a", ":1 ");
    expect("SET text 1", "+OK ");
    for (size_t i = 0; i < UNIT_COUNT(lines); i++) {
        expect(lines[i][0], lines[i][1]);
        ck_assert_uint_eq(harness.effects_count, 0);
    }
    call_harness_close(&harness);
}
END_TEST

START_TEST(growth_ends_at_the_limits_but_no_write_of_a_redis_primary_is_lost) {
    open_harness();
    expect("BF.INSERT k CAPACITY 1 EXPANSION 1 ERROR 1e-9 TIGHTENING 0.9999", "*0 ");
    expect("BF.INFO k MAXSCALEDCAPACITY", ":4096 ");
    expect("BF.INSERT wide CAPACITY 1 EXPANSION 32768 ITEMS a", "*1 :1 ");
    expect("BF.INSERT fixed CAPACITY 1 NONSCALING ITEMS a", "*1 :1 ");
    harness.options.maxmemory = 1000;
    expect("BF.MADD wide b a", "*2 -ERR problem inserting into filter: the filter would exceed "
                               "maxmemory (1000 bytes) :0 ");
    harness.is_of_primary = true;
    expect("BF.ADD wide b", ":1 ");
    expect("BF.ADD fixed b", ":0 ");
    call_harness_close(&harness);
}
END_TEST

START_TEST(no_item_is_forgotten_and_false_positives_have_the_asked_rate) {
    enum { ADDED = 20000, ASKED = 100000 };
    static const struct {
        const char *creation;
        double rate;
    } rows[] = {
        {"BF.RESERVE k 0.01 20000 NONSCALING", 0.01},
        {"BF.RESERVE k 0.001 20000 NONSCALING", 0.001},
        {"BF.RESERVE k 0.01 1000", 0.01},
        {"BF.INSERT k CAPACITY 20000 ERROR 0.01 SEED " SEED, 0.01},
    };
    open_harness();
    for (size_t i = 0; i < UNIT_COUNT(rows); i++) {
        expect("DEL k", NULL);
        expect(rows[i].creation, NULL);
        count_ones("BF.ADD", 0, ADDED);
        ck_assert_int_eq(count_ones("BF.EXISTS", 0, ADDED), ADDED);
        const double rate = (double)count_ones("BF.EXISTS", ADDED, ASKED) / (double)ASKED;
        printf("%s: false positives %g\n", rows[i].creation, rate);
        ck_assert_double_eq_tol(rate, rows[i].rate, rows[i].rate / 4);
    }
    fflush(stdout);
    call_harness_close(&harness);
}
END_TEST

/* Copies the filter k to the key "copy". Returns the number of chunks. */
static int copy_in_chunks(void) {
    long iterator = 0;
    for (int chunks = 0;; chunks++) {
        char text[64];
        char *rest;
        struct span chunk;
        snprintf(text, sizeof(text), "BF.SCANDUMP k %ld", iterator);
        iterator = strtol(call_harness_line(&harness, text) + strlen("*2\r\n:"), &rest, 10);
        if (iterator == 0) {
            return chunks;
        }
        call_harness_bulk(rest + 2, &chunk);
        char *kept = memory_copy(chunk.bytes, chunk.length);
        const struct span args[] = {SPAN_LITERAL("BF.LOADCHUNK"), SPAN_LITERAL("copy"),
                                    span_of(text, number_format(text, iterator)),
                                    span_of(kept, chunk.length)};
        ck_assert_str_eq(call_harness_run(&harness, args, 4), "+OK\r\n");
        memory_free(kept);
    }
}

START_TEST(chunks_copy_a_filter_of_two_layers_or_of_more_than_16_mib) {
    static const char *const creations[] = {
        "BF.RESERVE k 0.01 60", "BF.RESERVE k 0.01 13000000",
        "BF.INSERT k CAPACITY 60 EXPANSION 1000 TIGHTENING 0.3"};
    open_harness();
    for (size_t i = 0; i < UNIT_COUNT(creations); i++) {
        expect("DEL k copy", NULL);
        expect(creations[i], NULL);
        count_ones("BF.ADD", 0, 100);
        ck_assert_int_eq(copy_in_chunks(), 3);
        expect_payload("copy", payload_of("k"));
        expect("COPY k copy REPLACE", ":1 ");
        expect_payload("copy", payload_of("k"));
    }
    call_harness_close(&harness);
}
END_TEST

START_TEST(large_filter_is_cut_in_pieces_as_it_was_and_freed_in_steps) {
    open_harness();
    struct store *store = harness.keyspace->stores[0];
    const uint16_t slot = slot_of_key(span_of_string("k"));
    expect("BF.RESERVE k 0.01 2000000", "+OK ");
    ck_assert_uint_lt(store->heap.used_bytes, 1000);
    count_ones("BF.ADD", 0, 100);
    const uint64_t before = digest_slot(store, slot, 1);
    struct slot_digest *digest = slot_digest_new(&(struct slot_digest_plan){
        .store = store, .seed = 1, .step_bytes = CUT_STEP_BYTES, .slot = slot});
    int steps = 0;
    for (struct cut_work work = {0}; !slot_digest_step(digest, &work);
         work = (struct cut_work){0}) {
        ck_assert_uint_le(work.bytes, 3 * CUT_STEP_BYTES);
        count_ones("BF.ADD", 100 + 5 * steps++, 5);
    }
    struct slot_digest_result result;
    slot_digest_result(digest, &result);
    ck_assert_int_gt(steps, 10);
    ck_assert_uint_eq(result.sum, before);
    slot_digest_free(digest);
    ck_assert_int_eq(count_ones("BF.EXISTS", 0, 100 + 5 * steps), 100 + 5 * steps);
    expect("DEL k", ":1 ");
    for (steps = 0; !store_bury_step(store, 16); steps++) {
    }
    ck_assert_int_gt(steps, 10);
    ck_assert_uint_eq(store->heap.used_bytes, 0);
    call_harness_close(&harness);
}
END_TEST

START_TEST(large_payload_is_decoded_in_steps) {
    open_harness();
    expect("BF.INSERT k CAPACITY 3000000 ITEMS a", "*1 :1 ");
    struct buffer payload = payload_of("k");
    struct decoding decoding;
    ck_assert(value_decode_begin(harness.keyspace->stores[0], buffer_span(&payload), &decoding));
    for (int i = 0; i < 10; i++) {
        ck_assert(!decoding_step(&decoding));
    }
    decoding_drop(&decoding);
    buffer_free(&payload);
    call_harness_close(&harness);
}
END_TEST

static void export_effect(void *commands, const struct call *call, const struct place *place,
                          const struct effect *effect) {
    (void)call;
    harness.effects_count++;
    log_export_commands(&(struct log_export){0},
                        &(struct effect_record){.effect = *effect, .key = place->key}, commands);
}

/* Runs commands in RESP, which end with a zero byte. */
static void run_exported(const char *at) {
    while (*at == '*') {
        struct span args[16];
        const uint32_t count = (uint32_t)strtoul(at + 1, NULL, 10);
        at = strchr(at, '\n') + 1;
        for (uint32_t i = 0; i < count; i++) {
            at = call_harness_bulk(at, &args[i]);
        }
        call_harness_run(&harness, args, count);
    }
}

START_TEST(exported_commands_make_the_same_filter_under_other_defaults) {
    static const char *const creations[] = {"BF.ADD k a", "BF.INSERT k TIGHTENING 0.3",
                                            ("BF.INSERT k NONSCALING SEED " SEED)};
    for (size_t i = 0; i < UNIT_COUNT(creations); i++) {
        struct buffer commands = BUFFER_EMPTY;
        open_harness();
        const struct call_observer observer = harness.environment.observer;
        harness.environment.observer =
            (struct call_observer){.context = &commands, .effect = export_effect};
        expect(creations[i], NULL);
        count_ones("BF.ADD", 0, 400);
        expect("BF.LOADCHUNK k 20 bits", "+OK ");
        buffer_append_byte(&commands, '\0');
        const struct buffer expected = payload_of("k");
        expect("DEL k", ":1 ");
        harness.environment.observer = observer;
        harness.options.bloom_capacity = harness.options.bloom_expansion = 7;
        harness.options.bloom_error = harness.options.bloom_tightening = 0.2;
        run_exported(commands.bytes);
        expect_payload("k", expected);
        buffer_free(&commands);
        call_harness_close(&harness);
    }
}
END_TEST

int main(void) {
    const TTest *tests[] = {
        new_filter_has_the_bytes_and_replies_of_redis,
        filter_with_a_seed_has_the_bytes_of_valkey,
        each_stored_form_keeps_its_hashing_and_is_refused_when_cut_short,
        bad_requests_are_refused_and_change_nothing,
        growth_ends_at_the_limits_but_no_write_of_a_redis_primary_is_lost,
        no_item_is_forgotten_and_false_positives_have_the_asked_rate,
        chunks_copy_a_filter_of_two_layers_or_of_more_than_16_mib,
        large_filter_is_cut_in_pieces_as_it_was_and_freed_in_steps,
        large_payload_is_decoded_in_steps,
        exported_commands_make_the_same_filter_under_other_defaults,
    };
    return unit_run(unit_suite("bloom", tests, UNIT_COUNT(tests)));
}
