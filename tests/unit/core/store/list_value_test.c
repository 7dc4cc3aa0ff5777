/* Lists against a model: an array of the same elements. Random changes, with cuts in between, whose
 * images are what the list was when they began. */
#include "core/store/list/list_value.h"

#include "base/memory.h"
#include "core/commands/effect.h"
#include "core/store/image/cut.h"

#include "tests/simulation/seeds.h"
#include "tests/unit/core/store/store_fixture.h"
#include "tests/unit/unit.h"

#include <stdio.h>

#define KEY "list"
#define VALUES 100
#define LONG_VALUES 11
#define LENGTH_MAX 200000

struct model {
    struct store_fixture source;
    struct random random;
    struct block *values[VALUES];
    uint8_t *items; /* indexes into values */
    size_t count;
    uint64_t rarity; /* one of so many values is a long one */
    size_t wanted;   /* it grows below this length, and shrinks above */
    /* Of the cut that is open: what there was when it began, and where its images go. */
    struct cut *cut;
    uint8_t *begun_items;
    size_t begun_count;
    struct store_fixture target;
};

/* ---- the model ---- */

static uint64_t below(struct model *model, uint64_t bound) {
    return random_below(&model->random, bound);
}

/* Most are short: numbers, and texts. Some need two bytes for their length, blocks, or no pack. */
static struct block *value_new(unsigned i) {
    static const size_t lengths[] = {0, 100, 223, 224, 300, 450, 504, 505, 1000, 9000, 20000};
    static_assert(UNIT_COUNT(lengths) == LONG_VALUES, "they come first");
    size_t length = i < LONG_VALUES ? lengths[i] : 0;
    struct block *block = block_try_new(length + 32);
    block->length = length;
    memset(block->bytes, 'x', length);
    if (i >= LONG_VALUES) {
        block->length =
            (size_t)snprintf(block->bytes, 32, i % 2 == 0 ? "%u" : "element:%u", i * i * i);
    }
    return block;
}

static struct model *model_open(uint64_t seed, int64_t listpack_size, uint64_t rarity) {
    struct model *model = memory_alloc_zeroed(sizeof(*model));
    store_fixture_open(&model->source);
    model->source.options.list_max_listpack_size = (int)listpack_size;
    random_seed(&model->random, seed);
    model->rarity = rarity;
    for (unsigned i = 0; i < VALUES; i++) {
        model->values[i] = value_new(i);
    }
    model->items = memory_alloc(LENGTH_MAX);
    return model;
}

static void model_close(struct model *model) {
    store_fixture_close(&model->source);
    for (unsigned i = 0; i < VALUES; i++) {
        ck_assert(!block_is_shared(model->values[i]));
        block_release(model->values[i]);
    }
    memory_free(model->items);
    memory_free(model);
}

static void model_insert(struct model *model, size_t place, uint8_t value) {
    ck_assert_uint_lt(model->count, LENGTH_MAX);
    memmove(model->items + place + 1, model->items + place, model->count - place);
    model->items[place] = value;
    model->count++;
}

static void model_remove(struct model *model, size_t place, size_t count) {
    model->count -= count;
    memmove(model->items + place, model->items + place + count, model->count - place);
}

/* ---- changes of both ---- */

static const struct entry *entry_of(const struct model *model) {
    return store_fixture_entry(&model->source, 0, KEY);
}

static int64_t apply(struct model *model, const struct effect *effect) {
    struct place place = store_fixture_place(&model->source, 0, span_of_string(KEY));
    return effect_apply(&place, effect);
}

/* Long ones are rare, and come as blocks or as bytes. */
static uint8_t any_value(struct model *model, struct effect *effect) {
    uint8_t value = (uint8_t)(below(model, model->rarity) == 0
                                  ? below(model, LONG_VALUES)
                                  : LONG_VALUES + below(model, VALUES - LONG_VALUES));
    effect->value = block_span(model->values[value]);
    effect->block = effect->value.length >= BLOCK_BYTES_MIN && below(model, 2) == 0
                        ? model->values[value]
                        : NULL;
    return value;
}

static void add(struct model *model) {
    struct effect effect = {.kind = EFFECT_LIST_PUSH_FIRST};
    uint8_t value = any_value(model, &effect);
    size_t place = 0;
    if (below(model, 3) != 0) {
        effect.kind = EFFECT_LIST_PUSH_LAST;
        place = model->count;
    } else if (model->count > 0 && below(model, 2) == 0) {
        bool is_after = below(model, 2) == 0;
        place = below(model, model->count);
        effect.kind = is_after ? EFFECT_LIST_INSERT_AFTER : EFFECT_LIST_INSERT_BEFORE;
        effect.number = (int64_t)place;
        place += is_after;
    }
    model_insert(model, place, value);
    ck_assert_int_eq(apply(model, &effect), (int64_t)model->count);
}

static void replace(struct model *model) {
    if (model->count == 0) {
        return;
    }
    struct effect effect = {.kind = EFFECT_LIST_PUT, .number = (int64_t)below(model, model->count)};
    model->items[effect.number] = any_value(model, &effect);
    ck_assert_int_eq(apply(model, &effect), (int64_t)model->count);
}

static void pop(struct model *model, uint64_t most) {
    if (model->count == 0) {
        return;
    }
    uint64_t count = 1 + below(model, most < model->count ? most : model->count);
    bool is_first = below(model, 2) == 0;
    model_remove(model, is_first ? 0 : model->count - count, count);
    struct effect effect = {.kind = is_first ? EFFECT_LIST_POP_FIRST : EFFECT_LIST_POP_LAST,
                            .number = (int64_t)count};
    ck_assert_int_eq(apply(model, &effect), (int64_t)count);
}

/* As many as LREM would with this count. */
static int64_t model_remove_matches(struct model *model, uint8_t value, int64_t count) {
    uint64_t left = count == 0 ? UINT64_MAX : (uint64_t)(count < 0 ? -count : count);
    int64_t removed = 0;
    for (size_t i = 0; i < model->count && left > 0;) {
        size_t place = count < 0 ? model->count - 1 - i : i;
        if (model->items[place] == value) {
            model_remove(model, place, 1);
            removed++;
            left--;
        } else {
            i++;
        }
    }
    return removed;
}

static void remove_matches(struct model *model) {
    struct effect effect = {.kind = EFFECT_LIST_REMOVE, .number = (int64_t)below(model, 9) - 4};
    uint8_t value = any_value(model, &effect);
    if (effect.number == 0 && model->count < model->wanted) {
        effect.number = 1;
    }
    /* What the command knows from its own search. */
    while (effect.skipped < model->count && below(model, 8) != 0) {
        size_t place = effect.number < 0 ? model->count - 1 - effect.skipped : effect.skipped;
        if (model->items[place] == value) {
            break;
        }
        effect.skipped++;
    }
    if (effect.skipped < model->count) {
        ck_assert_int_eq(apply(model, &effect), model_remove_matches(model, value, effect.number));
    }
}

static void change(struct model *model) {
    uint64_t dice = below(model, 100);
    if (dice < 5) {
        replace(model);
    } else if (dice < 8) {
        remove_matches(model);
    } else if (dice < (model->count < model->wanted ? 80 : 30)) {
        add(model);
    } else {
        pop(model, below(model, 50) == 0 ? 1 + model->wanted / 4 : 3);
    }
}

/* ---- comparisons ---- */

static void expect_items(const struct model *model, const struct entry *entry, const uint8_t *items,
                         size_t count) {
    ck_assert_uint_eq(entry == NULL ? 0 : list_value_length(entry), count);
    for (int goes_back = 0; goes_back < 2 && entry != NULL; goes_back++) {
        struct list_reader reader;
        struct sequence_element element;
        list_reader_open(&reader, entry, goes_back ? count - 1 : 0, goes_back);
        for (size_t i = 0; i < count; i++) {
            size_t place = goes_back ? count - 1 - i : i;
            ck_assert(list_reader_next(&reader, &element));
            ck_assert_uint_eq(list_reader_last(&reader), place);
            ck_assert(span_equal(element.bytes, block_span(model->values[items[place]])));
        }
        ck_assert(!list_reader_next(&reader, &element));
    }
}

static void expect_all(const struct model *model) {
    expect_items(model, entry_of(model), model->items, model->count);
}

static void expect_one(struct model *model) {
    if (model->count != 0) {
        size_t place = below(model, model->count);
        char scratch[ELEMENT_SCRATCH_BYTES];
        struct sequence_element element;
        list_value_get(entry_of(model), place, scratch, &element);
        ck_assert(span_equal(element.bytes, block_span(model->values[model->items[place]])));
    }
}

/* ---- cuts ---- */

static uint64_t begun(void *context) {
    struct model *model = context;
    model->begun_count = model->count;
    model->begun_items = memory_copy(model->items, model->count + 1);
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
    const struct model *model = context;
    (void)slot;
    (void)position;
    ck_assert_uint_eq(keys, model->begun_count != 0);
}

/* Opens a cut of the list's slot, or does a step of the one that is open. */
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
        store_fixture_close(&model->target);
    }
}

/* ---- tests ---- */

/* Grows to the length and shrinks to nothing by turns. */
static void run(uint64_t seed, int64_t listpack_size, size_t length, int changes) {
    struct model *model = model_open(seed, listpack_size, seed % 2 == 0 ? 50 : 2);
    for (int i = 0; i < changes || model->cut != NULL; i++) {
        model->wanted = i / (changes / 8) % 2 == 0 ? length : 0;
        change(model);
        expect_one(model);
        if (model->cut != NULL || below(model, 300) == 0) {
            step_cut(model);
        }
        if (i % (changes / 20) == 0) {
            expect_all(model);
            store_bury_step(model->source.store, 1000);
        }
    }
    expect_all(model);
    model_close(model);
}

START_TEST(list_is_an_array_whatever_changes) {
    static const struct {
        int64_t listpack_size;
        size_t length;
        int changes;
    } sizes[] = {
        {-2, 3, 1000}, {-2, 300, 5000}, {8, 20, 5000}, {-5, 3000, 20000}, {-1, 20000, 99999}};
    for (size_t i = 0; i < UNIT_COUNT(sizes); i++) {
        for (uint64_t seed = 1; seed <= SEEDS_OF(5); seed++) {
            run(seed, sizes[i].listpack_size, sizes[i].length, sizes[i].changes);
        }
    }
}
END_TEST

START_TEST(list_of_a_hundred_thousand_elements_keeps_its_order) {
    struct model *model = model_open(3, -2, 50);
    model->wanted = 100000;
    while (model->count < model->wanted) {
        add(model);
    }
    for (int i = 0; i < 3000 || model->cut != NULL; i++) {
        change(model);
        expect_one(model);
        step_cut(model);
    }
    expect_all(model);
    while (model->count > 0) {
        pop(model, 30000);
        expect_one(model);
    }
    ck_assert_ptr_null(entry_of(model));
    model_close(model);
}
END_TEST

/* Redis says listpack and quicklist. */
static void expect_encoding(const struct model *model, const char *encoding) {
    ck_assert_str_eq(value_encoding(entry_of(model)), encoding);
}

START_TEST(list_that_lost_half_of_what_a_pack_may_have_is_a_pack_again) {
    struct model *model = model_open(1, 8, 50);
    struct effect push = {.kind = EFFECT_LIST_PUSH_LAST, .value = SPAN_LITERAL("value")};
    struct effect pop_one = {.kind = EFFECT_LIST_POP_FIRST, .number = 1};
    for (int i = 0; i < 8; i++) {
        apply(model, &push);
    }
    expect_encoding(model, "listpack");
    apply(model, &push);
    expect_encoding(model, "quicklist");
    for (int i = 0; i < 4; i++) {
        apply(model, &pop_one);
    }
    expect_encoding(model, "quicklist");
    apply(model, &pop_one);
    expect_encoding(model, "listpack");
    model_close(model);
}
END_TEST

int main(void) {
    const TTest *tests[] = {
        list_is_an_array_whatever_changes,
        list_of_a_hundred_thousand_elements_keeps_its_order,
        list_that_lost_half_of_what_a_pack_may_have_is_a_pack_again,
    };
    return unit_run(unit_suite("list value", tests, UNIT_COUNT(tests)));
}
