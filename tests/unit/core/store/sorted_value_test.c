/* Sorted sets against a model: an array in the same order. Random changes, with cuts in between,
 * whose images are what the set was when they began. */
#include "core/store/sorted_set/sorted_value.h"

#include "base/memory.h"
#include "core/commands/effect.h"
#include "core/store/image/cut.h"
#include "core/store/image/digest.h"
#include "core/store/store.h"

#include "tests/simulation/seeds.h"
#include "tests/unit/core/store/store_fixture.h"
#include "tests/unit/unit.h"

#include <math.h>
#include <stdio.h>

#define NAME_BYTES 16
#define KEY "sorted"

struct item {
    double score;
    uint32_t name; /* index into names */
};

struct model {
    struct store_fixture source;
    struct random random;
    char (*names)[NAME_BYTES];
    uint32_t names_count;
    struct item *items; /* in order */
    size_t count;
    /* Of the cut that is open: what there was when it began, and where its images go. */
    struct cut *cut;
    struct item *begun_items;
    size_t begun_count;
    struct store_fixture target;
    uint64_t seed; /* of random */
};

/* ---- the model ---- */

static struct span name_of(const struct model *model, uint32_t name) {
    return span_of_string(model->names[name]);
}

static int compare(const struct model *model, const struct item *one, const struct item *other) {
    if (one->score != other->score) {
        return one->score < other->score ? -1 : 1;
    }
    return span_compare(name_of(model, one->name), name_of(model, other->name));
}

/* How many items are before this one. */
static size_t place_in(const struct model *model, const struct item *item) {
    size_t low = 0;
    size_t high = model->count;
    while (low < high) {
        size_t middle = (low + high) / 2;
        if (compare(model, &model->items[middle], item) < 0) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    return low;
}

static void model_insert(struct model *model, const struct item *item) {
    size_t place = place_in(model, item);
    memmove(model->items + place + 1, model->items + place, (model->count - place) * sizeof(*item));
    model->items[place] = *item;
    model->count++;
}

static void model_remove(struct model *model, size_t place, size_t count) {
    model->count -= count;
    memmove(model->items + place, model->items + place + count,
            (model->count - place) * sizeof(*model->items));
}

static struct model *model_open(uint64_t seed, uint32_t names) {
    struct model *model = memory_alloc_zeroed(sizeof(*model));
    store_fixture_open(&model->source);
    model->source.options.zset_max_listpack_entries = 50;
    model->source.options.zset_max_listpack_value = 64;
    random_seed(&model->random, seed);
    model->seed = seed;
    model->names = memory_alloc((size_t)names * NAME_BYTES);
    model->names_count = names;
    model->items = memory_alloc(names * sizeof(*model->items));
    for (uint32_t i = 0; i < names; i++) {
        static const char *const formats[] = {"%u", "m%u", "member:%u", "%u-"};
#pragma GCC diagnostic push
#pragma GCC diagnostic ignored "-Wformat-nonliteral"
        snprintf(model->names[i], NAME_BYTES, formats[i % 4], i);
#pragma GCC diagnostic pop
    }
    return model;
}

static void model_close(struct model *model) {
    store_fixture_close(&model->source);
    memory_free(model->names);
    memory_free(model->items);
    memory_free(model);
}

/* ---- changes of both ---- */

static struct place place_of(const struct model *model) {
    return store_fixture_place(&model->source, 0, span_of_string(KEY));
}

static const struct entry *entry_of(const struct model *model) {
    return store_fixture_entry(&model->source, 0, KEY);
}

static double any_score(struct random *random) {
    static const double scores[] = {0, -0.0, 1, 1, 1.5, INFINITY, -INFINITY, 1e300, INT32_MIN};
    switch (random_below(random, 4)) {
    case 0:
        return scores[random_below(random, UNIT_COUNT(scores))];
    case 1:
        return (double)random_below(random, 10);
    case 2:
        return ((double)random_below(random, 1000000) - 500000) / 8;
    default:
        return (double)random_below(random, UINT32_MAX);
    }
}

static bool score_is_there(const struct model *model, uint32_t name, double *score) {
    const struct entry *entry = entry_of(model);
    return entry != NULL &&
           sorted_value_score(model->source.store, entry, name_of(model, name), score);
}

static void put(struct model *model) {
    struct item item = {.name = (uint32_t)random_below(&model->random, model->names_count),
                        .score = any_score(&model->random)};
    struct item before = {.name = item.name};
    bool is_there = score_is_there(model, item.name, &before.score);
    if (is_there && random_below(&model->random, 2) == 0) {
        /* A little more or less: most stay between their neighbours. */
        item.score = before.score + (random_below(&model->random, 2) == 0 ? 0.125 : -0.125);
    }
    if (is_there) {
        size_t place = place_in(model, &before);
        ck_assert_uint_lt(place, model->count);
        ck_assert_uint_eq(model->items[place].name, item.name);
        model_remove(model, place, 1);
    }
    model_insert(model, &item);
    struct place place = place_of(model);
    char bytes[SCORE_BYTES_MAX];
    int64_t is_new =
        effect_apply(&place, &(struct effect){.kind = EFFECT_SORTED_PUT,
                                              .field = name_of(model, item.name),
                                              .value = score_write(bytes, item.score)});
    ck_assert_int_eq(is_new, !is_there);
}

static void remove_one(struct model *model) {
    struct item item = {.name = (uint32_t)random_below(&model->random, model->names_count)};
    bool is_there = score_is_there(model, item.name, &item.score);
    if (is_there) {
        model_remove(model, place_in(model, &item), 1);
    }
    struct place place = place_of(model);
    ck_assert_int_eq(effect_apply(&place, &(struct effect){.kind = EFFECT_SORTED_REMOVE,
                                                           .field = name_of(model, item.name)}),
                     is_there);
}

static void remove_run(struct model *model, uint64_t longest) {
    if (model->count < 2) {
        return;
    }
    uint64_t most = model->count - 1 < longest ? model->count - 1 : longest;
    uint64_t count = 1 + random_below(&model->random, most);
    uint64_t rank = random_below(&model->random, model->count - count + 1);
    struct place place = place_of(model);
    for (uint64_t i = 0; i < count; i++) {
        effect_apply(&place,
                     &(struct effect){.kind = EFFECT_SORTED_REMOVE,
                                      .field = name_of(model, model->items[rank + i].name)});
    }
    model_remove(model, rank, count);
}

/* ---- comparisons ---- */

/* A failure names the run that repeats it. */
#define EXPECT(model, condition)                                                                   \
    ck_assert_msg((condition), "%s: seed %llu, %u names", #condition,                              \
                  (unsigned long long)(model)->seed, (model)->names_count)

static void expect_items(const struct model *model, const struct entry *entry,
                         const struct item *items, size_t count) {
    EXPECT(model, (entry == NULL ? 0 : sorted_value_count(entry)) == count);
    for (int goes_back = 0; goes_back < 2 && entry != NULL; goes_back++) {
        struct sorted_reader reader;
        struct sorted_member member;
        sorted_reader_open(&reader, entry, goes_back ? count - 1 : 0, goes_back);
        for (size_t i = 0; i < count; i++) {
            const struct item *item = &items[goes_back ? count - 1 - i : i];
            EXPECT(model, sorted_reader_next(&reader, &member));
            EXPECT(model, span_equal(member.name, name_of(model, item->name)));
            EXPECT(model, member.score == item->score);
        }
        EXPECT(model, !sorted_reader_next(&reader, &member));
    }
}

static void expect_all(const struct model *model) {
    expect_items(model, entry_of(model), model->items, model->count);
}

static void expect_rank(struct model *model) {
    if (model->count == 0) {
        return;
    }
    size_t place = random_below(&model->random, model->count);
    uint64_t rank;
    double score;
    ck_assert(sorted_value_rank(model->source.store, entry_of(model),
                                name_of(model, model->items[place].name), &rank, &score));
    ck_assert_uint_eq(rank, place);
    ck_assert(score == model->items[place].score);
}

static void expect_bound(struct model *model) {
    if (model->count == 0) {
        return;
    }
    struct sorted_bound bound = {.score = any_score(&model->random),
                                 .is_after = random_below(&model->random, 2) == 0};
    size_t before = 0;
    size_t high = model->count;
    while (before < high) {
        size_t middle = (before + high) / 2;
        double score = model->items[middle].score;
        if (score < bound.score || (bound.is_after && score == bound.score)) {
            before = middle + 1;
        } else {
            high = middle;
        }
    }
    ck_assert_uint_eq(sorted_value_find(entry_of(model), &bound), before);
}

/* ---- cuts ---- */

static uint64_t begun(void *context) {
    struct model *model = context;
    if (model->begun_items == NULL) {
        model->begun_count = model->count;
        model->begun_items = memory_copy(model->items, model->count * sizeof(*model->items) + 1);
    }
    return 0;
}

static void load(void *context, struct image_chunk *chunk) {
    const struct model *model = context;
    struct buffer content = BUFFER_EMPTY;
    image_chunk_join(chunk, &content);
    struct image_reader reader;
    image_reader_init(&reader, buffer_span(&content));
    struct image_record record;
    while (image_read(&reader, &record) == IMAGE_DONE) {
        ck_assert_int_eq(image_load(model->target.store, &record), IMAGE_DONE);
    }
    buffer_free(&content);
    image_chunk_free(chunk);
}

static void slot_done(void *context, uint16_t slot, uint64_t position, uint64_t keys) {
    (void)context;
    (void)slot;
    (void)position;
    (void)keys;
}

/* Opens a cut of the set's slot, or does a step of the one that is open. */
static void step_cut(struct model *model) {
    if (model->cut == NULL) {
        store_fixture_open(&model->target);
        model->target.options = model->source.options;
        model->cut = cut_new(&(struct cut_plan){
            .store = model->source.store,
            .target = {.context = model, .position = begun, .chunk = load, .slot_done = slot_done},
            .slot_first = slot_of_key(span_of_string(KEY)),
            .slot_count = 1,
            .step_bytes = 300,
        });
    }
    struct cut_work work = {0};
    if (cut_step(model->cut, &work)) {
        cut_free(model->cut);
        model->cut = NULL;
        expect_items(model, store_fixture_entry(&model->target, 0, KEY), model->begun_items,
                     model->begun_count);
        memory_free(model->begun_items);
        model->begun_items = NULL;
        store_fixture_close(&model->target);
    }
}

/* ---- tests ---- */

static void change(struct model *model, uint64_t removals) {
    if (random_below(&model->random, 100) >= removals) {
        put(model);
    } else if (random_below(&model->random, 20) != 0) {
        remove_one(model);
    } else {
        remove_run(model, 1 + model->names_count / 20);
    }
}

/* Grows and shrinks by turns. */
static void run(uint64_t seed, uint32_t names, int changes) {
    struct model *model = model_open(seed, names);
    for (int i = 0; i < changes || model->cut != NULL; i++) {
        change(model, i / (changes / 8) % 2 == 0 ? 20 : 75);
        expect_rank(model);
        expect_bound(model);
        if (model->cut != NULL || random_below(&model->random, 500) == 0) {
            step_cut(model);
        }
        if (i % (changes / 20) == 0) {
            expect_all(model);
        }
    }
    expect_all(model);
    model_close(model);
}

START_TEST(sorted_set_is_an_array_in_order_whatever_changes) {
    static const struct {
        uint32_t names;
        int changes;
    } sizes[] = {{3, 1000}, {60, 5000}, {1000, 20000}, {20000, 60000}};
    for (size_t i = 0; i < UNIT_COUNT(sizes); i++) {
        for (uint64_t seed = 1; seed <= SEEDS_OF(3); seed++) {
            run(seed, sizes[i].names, sizes[i].changes);
        }
    }
}
END_TEST

START_TEST(sorted_set_of_a_hundred_thousand_members_stays_in_order) {
    struct model *model = model_open(5, 100000);
    while (model->count < SEEDS_OF(60000)) {
        put(model);
    }
    expect_all(model);
    for (int i = 0; i < 5000 || model->cut != NULL; i++) {
        change(model, 50);
        expect_rank(model);
        expect_bound(model);
        step_cut(model);
    }
    expect_all(model);
    while (model->count > 1) {
        remove_run(model, 30000);
        expect_rank(model);
    }
    expect_all(model);
    model_close(model);
}
END_TEST

START_TEST(members_of_one_score_are_found_by_name) {
    static const uint32_t sizes[] = {10, 3000};
    for (size_t k = 0; k < UNIT_COUNT(sizes); k++) {
        struct model *model = model_open(3, sizes[k]);
        for (uint32_t i = 0; i < sizes[k]; i += 2) {
            struct place place = place_of(model);
            char bytes[SCORE_BYTES_MAX];
            effect_apply(&place, &(struct effect){.kind = EFFECT_SORTED_PUT,
                                                  .field = name_of(model, i),
                                                  .value = score_write(bytes, 7)});
            model_insert(model, &(struct item){.name = i, .score = 7});
        }
        for (uint32_t i = 0; i < sizes[k]; i++) {
            struct sorted_bound bound = {.is_member = true, .member = name_of(model, i)};
            size_t before = place_in(model, &(struct item){.name = i, .score = 7});
            ck_assert_uint_eq(sorted_value_find(entry_of(model), &bound), before);
            bound.is_after = true;
            ck_assert_uint_eq(sorted_value_find(entry_of(model), &bound), before + (i % 2 == 0));
        }
        model_close(model);
    }
}
END_TEST

START_TEST(sets_of_0_and_of_minus_0_have_one_digest) {
    uint64_t digests[2];
    for (int is_large = 0; is_large < 2; is_large++) {
        struct model *model = model_open(1, 1);
        model->source.options.zset_max_listpack_entries = is_large ? 0 : 50;
        struct place place = place_of(model);
        char bytes[SCORE_BYTES_MAX];
        effect_apply(&place, &(struct effect){.kind = EFFECT_SORTED_PUT,
                                              .field = name_of(model, 0),
                                              .value = score_write(bytes, -0.0)});
        double score;
        ck_assert(score_is_there(model, 0, &score));
        ck_assert_int_eq(signbit(score) != 0, is_large);
        digests[is_large] = digest_slot(model->source.store, place.slot, 1);
        model_close(model);
    }
    ck_assert_uint_eq(digests[0], digests[1]);
}
END_TEST

int main(void) {
    const TTest *tests[] = {
        sorted_set_is_an_array_in_order_whatever_changes,
        sorted_set_of_a_hundred_thousand_members_stays_in_order,
        members_of_one_score_are_found_by_name,
        sets_of_0_and_of_minus_0_have_one_digest,
    };
    return unit_run(unit_suite("sorted value", tests, UNIT_COUNT(tests)));
}
