#include "core/store/usage/census.h"

#include "base/memory.h"
#include "core/store/usage/large_values.h"
#include "tests/unit/core/store/store_fixture.h"
#include "tests/unit/unit.h"

#define SMALL_SAMPLE 20000
#define VALUE_BYTES_MAX ((size_t)2 * 1024 * 1024)

struct rig {
    struct store_fixture fixture;
    struct random random;
    struct buffer key;
    char *value;
    struct pattern_traffic traffic;
    struct census_result result;
};

static struct rig *rig_new(void) {
    struct rig *rig = memory_alloc_zeroed(sizeof(*rig));
    store_fixture_open(&rig->fixture);
    random_seed(&rig->random, 1);
    rig->value = memory_alloc_zeroed(VALUE_BYTES_MAX);
    return rig;
}

static void rig_free(struct rig *rig) {
    store_fixture_close(&rig->fixture);
    buffer_free(&rig->key);
    memory_free(rig->value);
    memory_free(rig);
}

static void append_random(struct rig *rig, const char *alphabet, size_t length) {
    for (size_t i = 0; i < length; i++) {
        buffer_append_byte(&rig->key, alphabet[random_below(&rig->random, strlen(alphabet))]);
    }
}

/* Expands %d (number), %h (hash), %t (token), %b (binary), %u (user name) and %w (common word). */
static struct span make_key(struct rig *rig, const char *form) {
    static const char *const words[] = {"how",   "the", "best", "rice", "to",  "cook", "why",
                                        "guide", "new", "ten",  "ways", "red", "cat",  "home"};
    buffer_clear(&rig->key);
    for (; *form != '\0'; form++) {
        if (*form != '%') {
            buffer_append_byte(&rig->key, *form);
        } else if (*++form == 'd') {
            append_random(rig, "0123456789", 12);
        } else if (*form == 'h') {
            append_random(rig, "0123456789abcdef", 32);
        } else if (*form == 't') {
            append_random(rig, "0123456789abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ-_",
                          32);
        } else if (*form == 'b') {
            for (size_t i = 0; i < 16; i++) {
                buffer_append_byte(&rig->key, (char)random_next(&rig->random));
            }
        } else if (*form == 'u') {
            append_random(rig, "abcdefghijklmnopqrstuvwxyz", 8);
        } else {
            buffer_append_string(&rig->key, words[random_below(&rig->random, UNIT_COUNT(words))]);
        }
    }
    return buffer_span(&rig->key);
}

/* Writes keys of this form, and returns their memory. */
static double fill(struct rig *rig, size_t count, const char *form, size_t value_bytes) {
    size_t bytes = 0;
    for (size_t i = 0; i < count; i++) {
        const struct place place = store_fixture_place(&rig->fixture, 0, make_key(rig, form));
        const struct string_put put = {.bytes = span_of(rig->value, value_bytes),
                                       .expiry_ms = ENTRY_NO_EXPIRY};
        const struct table_cell *cell =
            value_string_put(place.store, 0, place.slot, place.hash, place.key, place.cell, &put);
        bytes += value_memory_bytes(place.store, table_cell_element(*cell), 0);
    }
    return (double)bytes;
}

static void request(struct rig *rig, const char *form, enum traffic_outcome outcome) {
    const struct span key = make_key(rig, form);
    struct traffic_sample sample = {
        .key_hash = hash_bytes(key, 0), .requests = 1, .outcome = outcome};
    key_pattern_of(key, &sample.pattern);
    pattern_traffic_add(&rig->traffic, &sample, &rig->random);
}

/* Takes a census as a node with one part in `shards` of the keys. Returns the number of steps. */
static unsigned take(struct rig *rig, double shards) {
    struct census *census = census_new(&(struct census_plan){
        .sample_keys = SMALL_SAMPLE, .seed = random_next(&rig->random), .shards = shards});
    unsigned steps = 1;
    census_count(census, rig->fixture.store);
    while (!census_step(census, rig->fixture.store)) {
        steps++;
    }
    *census_traffic(census) = rig->traffic;
    census_finish(census, &rig->result);
    census_free(census);
    return steps;
}

static struct key_group group_of(const struct rig *rig, const char *pattern) {
    for (size_t i = 0; i < rig->result.groups_count; i++) {
        if (span_equal(key_pattern_text(&rig->result.groups[i].pattern), span_of_string(pattern))) {
            return rig->result.groups[i];
        }
    }
    return (struct key_group){0};
}

START_TEST(identifiers_become_stars) {
    static const char *const cases[][2] = {
        {"", ""},
        {"user:17:cart", "user:*:cart"},
        {"{user1234}:v2:i18n", "{user*}:v2:i18n"},
        {"bull:mail:1b9d6bcd-bbfd-4b2d-abcd-ab8dfbbd4bed:logs", "bull:mail:*:logs"},
        {"laravel_cache_kXoPqZrTuVwAbCdEfGhIjKlMnOpQrStUvWxYzaBc", "laravel_cache_*"},
        {"laravel_cache_ann@example.com|127.0.0.1:timer", "laravel_cache_*|*:timer"},
        {"reset:ann.lee+shop@mail.example.org", "reset:*"},
        {":1:django.contrib.sessions.cacheq0w8e7rtyu1iopasdfgh2jklzxcvbnmq",
         ":1:django.contrib.sessions.*"},
        {"views/items/show:0cc175b9c0f1b6a8/items/12-20240101120000", "views/items/show:*/items/*"},
        {"App\\Jobs\\SendWelcomeMessage", "App\\Jobs\\SendWelcomeMessage"},
        {"id:\x81\x02:z", "id:*"},
        {"bin:k;\x81(z", "bin:*"},
        {"{app}:\xff", "{app}:*"},
        {"app:users/\xff", "app:users/*"},
        {"caf\xc3\xa9:17:menu", "caf\xc3\xa9:*:menu"},
        {"Storefront1b9d6bcd-bbfd-4b2d-abcd-ab8dfbbd4bed", "Storefront*"},
        {"app:CacheABCDEFAB-BBFD-4B2D-ABCD-AB8DFBBD4BED:data", "app:Cache*:data"},
        {"Cache0cc175b9c0f1b6a831c399e269772661", "Cache*"},
        {"Feedacc175b9c0f1b6a831c399e269772661", "Feed*"},
        {"Shop2da39a3ee5e6b4b0d3255bfef95601890afd80709", "Shop2*"},
        {"abcd0cc175b9c0f1b6a831c399e269772661", "*"},
        {"\xa8login:17", "*login:*"},
        {"\x03\x01USERS:17\xb7", "*USERS:*"},
        {"session\x01\x81\x02", "session*"},
        {"user:\x81\x02\xfe:cart", "user:*:cart"},
    };
    for (size_t i = 0; i < UNIT_COUNT(cases); i++) {
        struct key_pattern pattern = {0};
        key_pattern_of(span_of_string(cases[i][0]), &pattern);
        pattern.bytes[pattern.length] = '\0';
        ck_assert_str_eq(pattern.bytes, cases[i][1]);
    }
}
END_TEST

START_TEST(a_key_that_java_has_serialized_keeps_its_text_at_every_length) {
    static const char *const prefixes[] = {"", "app:"};
    for (size_t length = 4; length < 600; length++) {
        for (size_t i = 0; i < UNIT_COUNT(prefixes); i++) {
            struct buffer key = BUFFER_EMPTY;
            struct buffer expected = BUFFER_EMPTY;
            buffer_append_string(&key, prefixes[i]);
            buffer_append_span(&key, (struct span)SPAN_LITERAL("\xac\xed\x00\x05t"));
            buffer_append_byte(&key, (char)(length >> 8));
            buffer_append_byte(&key, (char)length);
            buffer_format(&key, "id:%0*d", (int)length - 3, 7);
            buffer_format(&expected, "%s*id:*", prefixes[i]);
            struct key_pattern pattern;
            key_pattern_of(buffer_span(&key), &pattern);
            ck_assert_msg(span_equal(key_pattern_text(&pattern), buffer_span(&expected)),
                          "%zu: %.*s", length, pattern.length, pattern.bytes);
            buffer_free(&key);
            buffer_free(&expected);
        }
    }
}
END_TEST

START_TEST(names_and_slugs_are_folded_and_fixed_words_stay) {
    static const char *const cases[][2] = {
        {"user:%u:cart", "user:*:cart"},
        {"user:%u:orders:%d", "user:*:orders:*"},
        {"repo/%u/%w-%w", "repo/*/*"},
        {"post:%w-%w-%w-%w", "post:*"},
        {"sess:%t", "sess:*"},
        {"app_cache_%h", "app_cache_*"},
        {"app_cache_profile_%u", "app_cache_profile_*"},
        {"app_cache_user.%u.roles", "app_cache_user.*.roles"},
        {"login:%u_%u@example.com", "login:*"},
        {"cache:%h", "cache:*"},
        {"cache:%u_%u@example.com|%d", "cache:*|*"},
        {"cache:order:%d", "cache:order:*"},
        {"cache:feed_%u", "cache:feed_*"},
        {"bull:mail:%d", "bull:mail:*"},
    };
    struct rig *rig = rig_new();
    for (size_t i = 0; i < UNIT_COUNT(cases); i++) {
        fill(rig, 300, cases[i][0], 1);
    }
    fill(rig, 1, "bull:mail:meta", 1);
    fill(rig, 1000, "cache:%h", 1);
    fill(rig, 20, "user:james%d:cart", 1);
    fill(rig, 1, "app_cache_settings", 1);
    fill(rig, 1, "item7", 1);
    fill(rig, 1, "item70", 1);
    take(rig, 1);
    for (size_t i = 0; i < UNIT_COUNT(cases); i++) {
        ck_assert_msg(group_of(rig, cases[i][1]).keys >= 295, "%s", cases[i][1]);
    }
    ck_assert_double_eq(group_of(rig, "user:*:cart").keys, 320);
    ck_assert(rig->result.is_exact);
    ck_assert_double_eq(group_of(rig, "bull:mail:meta").keys, 1);
    ck_assert_double_eq(group_of(rig, "app_cache_settings").keys, 1);
    ck_assert_double_eq(group_of(rig, "item*").keys, 2);
    rig_free(rig);
}
END_TEST

START_TEST(binary_identifiers_form_one_group) {
    struct rig *rig = rig_new();
    fill(rig, 800, "bin:%b", 1);
    take(rig, 1);
    ck_assert_double_ge(group_of(rig, "bin:*").keys, 790);
    rig_free(rig);
}
END_TEST

START_TEST(a_shard_allows_for_the_names_on_other_shards) {
    struct rig *rig = rig_new();
    fill(rig, 12, "export:%u", 1);
    fill(rig, 12, "{queue}:%u", 1);
    take(rig, 3);
    ck_assert_double_eq(group_of(rig, "export:*").keys, 12);
    ck_assert_uint_eq(rig->result.groups_count, 13);
    rig_free(rig);
}
END_TEST

START_TEST(a_sample_of_skewed_sizes_is_within_two_points_and_has_the_huge_key) {
    static const char *const patterns[] = {"tiny:*", "{tag}:*", "user:*", "page:*", "huge"};
    struct rig *rig = rig_new();
    const double bytes[] = {fill(rig, 80000, "tiny:%d", 8), fill(rig, 20000, "{tag}:%d", 100),
                            fill(rig, 40000, "user:%u", 100), fill(rig, 30, "page:%h", 100000),
                            fill(rig, 1, "huge", VALUE_BYTES_MAX)};
    const double total = bytes[0] + bytes[1] + bytes[2] + bytes[3] + bytes[4];
    for (int run = 0; run < 3; run++) {
        ck_assert_uint_lt(take(rig, 1), 1000); /* All keys would take over 2,000 steps. */
        ck_assert(!rig->result.is_exact);
        for (size_t i = 0; i < UNIT_COUNT(patterns); i++) {
            ck_assert_double_eq_tol(group_of(rig, patterns[i]).bytes, bytes[i], 0.02 * total);
        }
        ck_assert_str_eq(rig->result.largest[0].name, "huge");
    }
    rig_free(rig);
}
END_TEST

START_TEST(deleted_keys_do_not_keep_a_huge_key_out_of_the_bounded_list) {
    struct rig *rig = rig_new();
    struct store *store = rig->fixture.store;
    for (unsigned i = 0; i < 2 * LARGE_VALUES_MAX; i++) {
        large_values_offer(store, 0, random_next(&rig->random), 100 * VALUE_BYTES_MAX);
    }
    fill(rig, 1, "huge", VALUE_BYTES_MAX);
    const struct large_values *list = store->large_values;
    ck_assert_uint_le(list->count, 8);
    ck_assert(
        large_values_have(list->rows, list->count, store_hash(store, span_of_string("huge"))));
    rig_free(rig);
}
END_TEST

START_TEST(the_list_grows_until_keys_with_similar_hashes_fit) {
    struct rig *rig = rig_new();
    const struct store *store = rig->fixture.store;
    uint64_t hashes[9]; /* one more than a bucket holds */
    for (unsigned number = 0, count = 0; count < UNIT_COUNT(hashes); number++) {
        char name[32];
        snprintf(name, sizeof(name), "page:%u", number);
        hashes[count] = store_hash(store, span_of_string(name));
        if (hashes[count] % 4 == 0) {
            fill(rig, 1, name, 100000);
            count++;
        }
    }
    const struct large_values *list = store->large_values;
    for (size_t i = 0; i < UNIT_COUNT(hashes); i++) {
        ck_assert(large_values_have(list->rows, list->count, hashes[i]));
    }
    rig_free(rig);
}
END_TEST

START_TEST(a_full_traffic_table_keeps_the_sums_of_rare_patterns_until_they_age) {
    struct rig *rig = rig_new();
    for (unsigned i = 0; i < 40000; i++) {
        request(rig, "user:%u", i % 4 == 0 ? TRAFFIC_MISS : TRAFFIC_HIT);
        request(rig, i % 10 == 0 ? "old:%u" : "item:%d", i % 10 == 0 ? TRAFFIC_MISS : TRAFFIC_HIT);
    }
    take(rig, 1);
    ck_assert_double_eq_tol(group_of(rig, "user:*").hits, 30000, 1500);
    ck_assert_double_eq_tol(group_of(rig, "user:*").misses, 10000, 1500);
    ck_assert_double_eq_tol(group_of(rig, "item:*").hits, 36000, 100);
    ck_assert_double_eq_tol(group_of(rig, "old:*").misses, 4000, 1000);
    ck_assert_double_eq(group_of(rig, "old:*").hits, 0);
    for (unsigned i = 0; i < 15 * PATTERN_TRAFFIC_SECONDS; i++) {
        pattern_traffic_age(&rig->traffic);
    }
    take(rig, 1);
    ck_assert_uint_eq(rig->result.groups_count, 0);
    rig_free(rig);
}
END_TEST

START_TEST(arbitrary_keys_are_all_counted_and_patterns_begin_with_their_prefix) {
    static const char *const alphabets[] = {"a:", "a1._*",
                                            "abcdefghijk:", "aZ09@.:-_/{}* \x01\xff"};
    struct rig *rig = rig_new();
    for (size_t i = 0; i < 4000; i++) {
        buffer_clear(&rig->key);
        append_random(rig, alphabets[i % UNIT_COUNT(alphabets)], 1 + i % 601);
        struct key_pattern pattern;
        key_pattern_of(buffer_span(&rig->key), &pattern);
        struct span text = key_pattern_text(&pattern);
        struct span prefix;
        ASSERT(span_take_until(&text, '*', &prefix)
                   ? span_starts_with(buffer_span(&rig->key), prefix)
                   : span_equal(buffer_span(&rig->key), text));
        char form[602] = "";
        memcpy(form, rig->key.bytes, rig->key.length);
        fill(rig, 1, form, 1);
    }
    take(rig, 1);
    ck_assert_uint_eq(rig->result.groups_count, CENSUS_REPORTED_GROUPS_MAX);
    double keys = rig->result.other.keys;
    for (size_t i = 0; i < rig->result.groups_count; i++) {
        keys += rig->result.groups[i].keys;
    }
    ck_assert_double_eq(keys, (double)store_keys(rig->fixture.store, 0));
    rig_free(rig);
}
END_TEST

START_TEST(a_census_ends_although_its_store_is_flushed_and_filled_between_steps) {
    struct rig *rig = rig_new();
    struct store *store = rig->fixture.store;
    struct census *census =
        census_new(&(struct census_plan){.sample_keys = SMALL_SAMPLE, .shards = 1});
    fill(rig, 50, "large:%d", LARGE_VALUE_BYTES_MIN);
    census_count(census, store);
    for (unsigned step = 0; !census_step(census, store); step++) {
        ck_assert_uint_lt(step, 100);
        fill(rig, 2000, "{tag}:%d", 1);
        if (step % 8 == 7) {
            store_flush(store, 0);
            store_bury_step(store, SIZE_MAX);
        }
    }
    census_free(census);
    rig_free(rig);
}
END_TEST

int main(void) {
    const TTest *tests[] = {
        identifiers_become_stars,
        a_key_that_java_has_serialized_keeps_its_text_at_every_length,
        binary_identifiers_form_one_group,
        names_and_slugs_are_folded_and_fixed_words_stay,
        a_shard_allows_for_the_names_on_other_shards,
        a_sample_of_skewed_sizes_is_within_two_points_and_has_the_huge_key,
        deleted_keys_do_not_keep_a_huge_key_out_of_the_bounded_list,
        the_list_grows_until_keys_with_similar_hashes_fit,
        a_full_traffic_table_keeps_the_sums_of_rare_patterns_until_they_age,
        arbitrary_keys_are_all_counted_and_patterns_begin_with_their_prefix,
        a_census_ends_although_its_store_is_flushed_and_filled_between_steps,
    };
    return unit_run(unit_suite("usage", tests, UNIT_COUNT(tests)));
}
