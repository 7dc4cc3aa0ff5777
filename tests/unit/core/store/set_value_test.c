/* Sets against a model: a flag for each name that may be a member. Random changes in all sizes,
 * with cuts in between, whose images are what the set was when they began, and with scans that see
 * every member that stays. */
#include "core/store/set/set_value.h"

#include "base/memory.h"
#include "core/commands/effect.h"
#include "core/store/image/cut.h"

#include "tests/simulation/seeds.h"
#include "tests/unit/core/store/store_fixture.h"
#include "tests/unit/unit.h"

#include <stdio.h>

#define KEY "set"
#define NAME_BYTES 48
#define INTSET_ENTRIES 20
#define LISTPACK_ENTRIES 10

enum names { INTEGERS, STRINGS, INTEGERS_AND_STRINGS };

struct name {
    char text[NAME_BYTES];
    struct span span;
};

struct model {
    struct store_fixture source;
    struct random random;
    enum names kind;
    struct name *names;
    uint32_t names_count;
    bool *is_member; /* by the name's number */
    size_t count;
    /* Of the cut that is open: what there was when it began, and where its images go. */
    struct cut *cut;
    bool *begun;
    struct store_fixture target;
    /* Of the scan that is on. */
    uint64_t position;
    bool *stays; /* since it began */
    bool *was_scanned;
};

/* ---- names ---- */

static bool is_integer(const struct model *model, uint32_t number) {
    return model->kind == INTEGERS || (model->kind == INTEGERS_AND_STRINGS && number % 2 == 0);
}

/* Integers of all widths, on both sides of 0. */
static int64_t integer_of(const struct model *model, uint32_t number) {
    int64_t place = (int64_t)number - model->names_count / 2;
    return number % 4 == 0 ? place : place * (INT64_MAX / model->names_count);
}

static void names_make(struct model *model) {
    model->names = memory_alloc(model->names_count * sizeof(*model->names));
    for (uint32_t i = 0; i < model->names_count; i++) {
        struct name *name = &model->names[i];
        if (is_integer(model, i)) {
            snprintf(name->text, sizeof(name->text), "%lld", (long long)integer_of(model, i));
        } else {
            snprintf(name->text, sizeof(name->text), "member:%u", i);
        }
        name->span = span_of_string(name->text);
    }
}

static uint32_t number_of(const struct model *model, struct span member) {
    int64_t number;
    if (number_parse(member, &number)) {
        int64_t stride = INT64_MAX / model->names_count;
        bool is_near = number >= -(int64_t)model->names_count && number <= model->names_count;
        number = (is_near ? number : number / stride) + model->names_count / 2;
    } else {
        const struct span prefix = SPAN_LITERAL("member:");
        ck_assert_uint_gt(member.length, prefix.length);
        ck_assert(number_parse(span_of(member.bytes + prefix.length, member.length - prefix.length),
                               &number));
    }
    ck_assert_int_ge(number, 0);
    ck_assert_int_lt(number, model->names_count);
    ck_assert(span_equal(member, model->names[number].span));
    return (uint32_t)number;
}

/* ---- lifecycle ---- */

static struct model *model_open(uint64_t seed, enum names kind, uint32_t names_count) {
    struct model *model = memory_alloc_zeroed(sizeof(*model));
    store_fixture_open(&model->source);
    model->source.options.set_max_intset_entries = INTSET_ENTRIES;
    model->source.options.set_max_listpack_entries = LISTPACK_ENTRIES;
    model->source.options.set_max_listpack_value = 64;
    random_seed(&model->random, seed);
    model->kind = kind;
    model->names_count = names_count;
    names_make(model);
    model->is_member = memory_alloc_zeroed(names_count);
    model->stays = memory_alloc_zeroed(names_count);
    model->was_scanned = memory_alloc_zeroed(names_count);
    return model;
}

static void model_close(struct model *model) {
    store_fixture_close(&model->source);
    memory_free(model->names);
    memory_free(model->is_member);
    memory_free(model->stays);
    memory_free(model->was_scanned);
    memory_free(model);
}

static const struct entry *entry_of(const struct model *model) {
    return store_fixture_entry(&model->source, 0, KEY);
}

/* ---- changes of both ---- */

static void change(struct model *model, uint32_t number, bool adds) {
    struct place place = store_fixture_place(&model->source, 0, span_of_string(KEY));
    const struct effect effect = {.kind = adds ? EFFECT_SET_ADD : EFFECT_SET_REMOVE,
                                  .field = model->names[number].span};
    ck_assert_int_eq(effect_apply(&place, &effect), model->is_member[number] != adds);
    if (model->is_member[number] != adds) {
        model->count = adds ? model->count + 1 : model->count - 1;
    }
    model->is_member[number] = adds;
    model->stays[number] &= adds;
}

static void change_any(struct model *model, uint64_t additions) {
    uint32_t number = (uint32_t)random_below(&model->random, model->names_count);
    change(model, number, random_below(&model->random, 100) < additions);
}

/* ---- comparisons ---- */

struct look {
    const struct model *model;
    const bool *expected;
    bool *was_seen;
    size_t count;
};

static void look_visit(struct span member, struct span value, void *context) {
    struct look *look = context;
    uint32_t number = number_of(look->model, member);
    ck_assert_uint_eq(value.length, 0);
    ck_assert(look->expected[number] && !look->was_seen[number]);
    look->was_seen[number] = true;
    look->count++;
}

/* The entry has the expected members, each once. */
static void expect_members(const struct model *model, const struct entry *entry,
                           const bool *expected) {
    size_t count = 0;
    for (uint32_t i = 0; i < model->names_count; i++) {
        count += expected[i];
    }
    struct look look = {
        .model = model, .expected = expected, .was_seen = memory_alloc_zeroed(model->names_count)};
    if (entry != NULL) {
        ck_assert_uint_eq(set_value_count(entry), count);
        value_each(entry, look_visit, &look);
    }
    ck_assert_uint_eq(look.count, count);
    memory_free(look.was_seen);
}

static void expect_all(const struct model *model) {
    expect_members(model, entry_of(model), model->is_member);
}

static void expect_one(struct model *model) {
    const struct entry *entry = entry_of(model);
    ck_assert_int_eq(entry != NULL, model->count != 0);
    if (entry == NULL) {
        return;
    }
    uint32_t number = (uint32_t)random_below(&model->random, model->names_count);
    ck_assert_int_eq(set_value_has(model->source.store, entry, model->names[number].span),
                     model->is_member[number]);
    struct element drawn;
    set_value_random(entry, &model->random, &drawn);
    ck_assert(model->is_member[number_of(model, drawn.name)]);
}

/* ---- scans ---- */

static void scan_visit(struct span member, struct span value, void *context) {
    struct model *model = context;
    uint32_t number = number_of(model, member);
    (void)value;
    ck_assert(model->is_member[number]);
    model->was_scanned[number] = true;
}

static void step_scan(struct model *model) {
    const struct entry *entry = entry_of(model);
    if (entry == NULL) {
        model->position = 0; /* What comes is another set. */
        return;
    }
    if (model->position == 0) {
        memcpy(model->stays, model->is_member, model->names_count);
        memset(model->was_scanned, 0, model->names_count);
    }
    model->position =
        set_value_scan(model->source.store, entry, model->position, scan_visit, model);
    for (uint32_t i = 0; model->position == 0 && i < model->names_count; i++) {
        ck_assert(!model->stays[i] || model->was_scanned[i]);
    }
}

/* ---- cuts ---- */

static uint64_t begin(void *context) {
    struct model *model = context;
    model->begun = memory_copy(model->is_member, model->names_count);
    return 0;
}

static void load(void *context, struct image_chunk *chunk) {
    const struct model *model = context;
    struct buffer content = BUFFER_EMPTY;
    struct image_reader reader;
    struct image_record record;
    image_chunk_join(chunk, &content);
    image_reader_init(&reader, buffer_span(&content));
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
    ck_assert_uint_le(keys, 1);
}

/* Begins a cut of the set's slot, or does a step of the one that is open. */
static void step_cut(struct model *model) {
    if (model->cut == NULL) {
        store_fixture_open(&model->target);
        model->target.options = model->source.options;
        model->cut = cut_new(&(struct cut_plan){
            .store = model->source.store,
            .target = {.context = model, .position = begin, .chunk = load, .slot_done = slot_done},
            .slot_first = slot_of_key(span_of_string(KEY)),
            .slot_count = 1,
            .step_bytes = 300,
        });
    }
    struct cut_work work = {0};
    if (cut_step(model->cut, &work)) {
        cut_free(model->cut);
        model->cut = NULL;
        expect_members(model, store_fixture_entry(&model->target, 0, KEY), model->begun);
        memory_free(model->begun);
        store_fixture_close(&model->target);
    }
}

/* ---- tests ---- */

/* Grows and shrinks by turns. */
static void run(struct model *model, int changes) {
    for (int i = 0; i < changes || model->cut != NULL; i++) {
        change_any(model, i / (changes / 8) % 2 == 0 ? 80 : 25);
        expect_one(model);
        step_scan(model);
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

START_TEST(set_has_its_members_whatever_changes) {
    static const struct {
        uint32_t names;
        int changes;
    } sizes[] = {{3, 500}, {30, 2000}, {1000, 10000}, {20000, 40000}};
    for (size_t i = 0; i < UNIT_COUNT(sizes); i++) {
        for (uint64_t seed = 1; seed <= SEEDS_OF(2); seed++) {
            for (int kind = INTEGERS; kind <= INTEGERS_AND_STRINGS; kind++) {
                run(model_open(seed, (enum names)kind, sizes[i].names), sizes[i].changes);
            }
        }
    }
}
END_TEST

START_TEST(set_of_a_hundred_thousand_members_is_cut_and_scanned_while_it_changes) {
    struct model *model = model_open(5, INTEGERS_AND_STRINGS, 120000);
    for (uint32_t i = 0; i < 100000; i++) {
        change(model, i, true);
    }
    expect_all(model);
    step_cut(model);
    do {
        change_any(model, 50);
        step_scan(model);
        if (model->cut != NULL) {
            step_cut(model);
        }
    } while (model->position != 0);
    while (model->cut != NULL) {
        step_cut(model);
    }
    expect_all(model);
    for (uint32_t i = 0; i < model->names_count; i++) {
        change(model, i, false);
    }
    ck_assert_ptr_null(entry_of(model));
    model_close(model);
}
END_TEST

START_TEST(set_has_the_form_that_its_members_allow) {
    struct model *model = model_open(1, INTEGERS_AND_STRINGS, 100);
    for (uint32_t i = 0; i < INTSET_ENTRIES; i++) {
        change(model, 2 * i, true);
        ck_assert_str_eq(value_encoding(entry_of(model)), "intset");
    }
    change(model, 2 * INTSET_ENTRIES, true);
    ck_assert_str_eq(value_encoding(entry_of(model)), "hashtable");
    while (model->count != 0) {
        change_any(model, 0);
    }
    for (uint32_t i = 0; i < LISTPACK_ENTRIES; i++) {
        change(model, i, true);
        ck_assert_str_eq(value_encoding(entry_of(model)), i == 0 ? "intset" : "listpack");
    }
    change(model, LISTPACK_ENTRIES, true);
    ck_assert_str_eq(value_encoding(entry_of(model)), "hashtable");
    model_close(model);
}
END_TEST

int main(void) {
    const TTest *tests[] = {
        set_has_its_members_whatever_changes,
        set_of_a_hundred_thousand_members_is_cut_and_scanned_while_it_changes,
        set_has_the_form_that_its_members_allow,
    };
    return unit_run(unit_suite("set value", tests, UNIT_COUNT(tests)));
}
