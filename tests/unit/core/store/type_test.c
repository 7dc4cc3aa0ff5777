/* A type of collection is a row and its own functions. This program has a type that the product
 * does not have, in a table of its own in place of core/store/types.c: a roll, a run of numbers in
 * their order. A large one stands in leaves with references, which are copied when they change
 * while somebody else has them too. */
#include "core/commands/effect_codec.h"
#include "core/store/image/cut.h"
#include "core/store/image/digest.h"
#include "core/store/image/slot_digest.h"
#include "core/store/payload/rdb_form.h"
#include "core/store/payload/value_codec.h"

#include "tests/unit/core/store/store_fixture.h"
#include "tests/unit/unit.h"

#define LEAF_NUMBERS 8
#define LEAVES_MAX 400
#define PACK_NUMBERS_MAX 8
#define LARGE_ROLL (LEAF_NUMBERS * LEAVES_MAX)
#define TYPE_LIST 1
#define SEED 7
#define LEVEL 3 /* of core/store/features.h */
#define TYPE_STREAM "\x0f"

struct leaf {
    uint32_t references;
    uint32_t count;
    uint32_t numbers[LEAF_NUMBERS];
};

struct roll {
    uint32_t count;
    uint32_t leaves_count;
    struct leaf *leaves[LEAVES_MAX];
};

/* ---- the type ---- */

static bool is_pack(const struct entry *entry) {
    return !entry_kind_is_large(entry_kind(entry));
}

static const char *roll_encoding(const struct entry *entry) {
    return is_pack(entry) ? "array" : "leaves";
}

static size_t roll_count(const struct entry *entry) {
    return is_pack(entry) ? entry_content(entry).length / sizeof(uint32_t)
                          : ((const struct roll *)entry_large(entry))->count;
}

static void visit_numbers(const void *numbers, uint32_t first, uint32_t count, element_visit *visit,
                          void *context) {
    for (uint32_t i = 0; i < count; i++) {
        uint32_t place = first + i;
        const char *number = (const char *)numbers + i * sizeof(uint32_t);
        visit(span_of(&place, sizeof(place)), span_of(number, sizeof(uint32_t)), context);
    }
}

/* A piece is a leaf. */
static uint64_t roll_walk(const struct entry *entry, uint64_t position, element_visit *visit,
                          void *context) {
    if (is_pack(entry)) {
        visit_numbers(entry_content(entry).bytes, 0, (uint32_t)roll_count(entry), visit, context);
        return 0;
    }
    const struct roll *roll = entry_large(entry);
    const struct leaf *leaf = roll->leaves[position];
    visit_numbers(leaf->numbers, (uint32_t)position * LEAF_NUMBERS, leaf->count, visit, context);
    return position + 1 < roll->leaves_count ? position + 1 : 0;
}

static void encode_number(struct span name, struct span value, void *payload) {
    (void)name;
    rdb_string_append(payload, value, false);
}

static uint64_t roll_encode(const struct entry *entry, uint64_t position, bool compresses,
                            struct buffer *payload) {
    (void)compresses;
    if (position == 0) {
        buffer_append_byte(payload, TYPE_LIST);
        rdb_length_append(payload, roll_count(entry));
    }
    return roll_walk(entry, position, encode_number, payload);
}

static void push(struct store *store, struct roll *roll, uint32_t number) {
    if (roll->count++ % LEAF_NUMBERS == 0) {
        ck_assert_uint_lt(roll->leaves_count, LEAVES_MAX);
        struct leaf *leaf = heap_alloc(&store->heap, sizeof(*leaf));
        *leaf = (struct leaf){.references = 1};
        roll->leaves[roll->leaves_count++] = leaf;
    }
    struct leaf *last = roll->leaves[roll->leaves_count - 1];
    ck_assert_uint_eq(last->references, 1);
    last->numbers[last->count++] = number;
}

static void roll_unpack(struct store *store, struct table_cell *cell) {
    struct entry *entry = table_cell_element(*cell);
    if (!is_pack(entry)) {
        return;
    }
    struct roll *roll = heap_alloc(&store->heap, sizeof(*roll));
    *roll = (struct roll){.count = 0};
    for (size_t i = 0; i < roll_count(entry); i++) {
        uint32_t number;
        memcpy(&number, entry_content(entry).bytes + i * sizeof(number), sizeof(number));
        push(store, roll, number);
    }
    struct entry_plan plan = entry_plan_of(entry);
    plan.kind++;
    plan.value = span_of(NULL, 0);
    plan.fixed = (uint64_t)(uintptr_t)roll;
    table_cell_move(cell, entry_rewrite(&store->heap, entry, &plan));
}

static bool roll_fits_pack(const struct store_options *options, const struct pack_size *size) {
    (void)options;
    return size->count <= PACK_NUMBERS_MAX;
}

static bool roll_add(struct store *store, struct table_cell *cell, struct span name,
                     struct span value) {
    (void)name;
    struct entry *entry = table_cell_element(*cell);
    if (is_pack(entry) && roll_count(entry) == PACK_NUMBERS_MAX) {
        roll_unpack(store, cell);
        entry = table_cell_element(*cell);
    }
    if (is_pack(entry)) {
        size_t length = entry_content(entry).length;
        entry = entry_resize(&store->heap, entry, length + value.length);
        table_cell_move(cell, entry);
        memcpy(entry_content_bytes(entry) + length, value.bytes, value.length);
    } else {
        uint32_t number;
        memcpy(&number, value.bytes, sizeof(number));
        push(store, entry_large(entry), number);
    }
    return true;
}

static bool roll_is_pack(struct span bytes) {
    return bytes.length != 0 && bytes.length % sizeof(uint32_t) == 0;
}

static size_t roll_memory_bytes(const struct store *store, const struct entry *entry,
                                size_t samples) {
    (void)store;
    (void)samples;
    const struct roll *roll = entry_large(entry);
    return heap_class_bytes(sizeof(*roll)) +
           roll->leaves_count * heap_class_bytes(sizeof(struct leaf));
}

static bool roll_free(struct store *store, void *large, size_t *elements) {
    struct roll *roll = large;
    while (roll->leaves_count != 0 && *elements != 0) {
        struct leaf *leaf = roll->leaves[--roll->leaves_count];
        *elements -= leaf->count < *elements ? leaf->count : *elements;
        if (--leaf->references == 0) {
            heap_free(&store->heap, leaf, sizeof(*leaf));
        }
    }
    if (roll->leaves_count != 0) {
        return false;
    }
    heap_free(&store->heap, roll, sizeof(*roll));
    return true;
}

static struct table *roll_table(const struct entry *entry) {
    (void)entry;
    return NULL;
}

static void *roll_hold(struct store *store, const struct entry *entry) {
    struct roll *held = heap_alloc(&store->heap, sizeof(*held));
    *held = *(const struct roll *)entry_large(entry);
    for (uint32_t i = 0; i < held->leaves_count; i++) {
        held->leaves[i]->references++;
    }
    return held;
}

static const struct type roll_type = {
    .encoding = roll_encoding,
    .count = roll_count,
    .walk = roll_walk,
    .encode = roll_encode,
    .empty = SPAN_LITERAL(""),
    .add = roll_add,
    .unpack = roll_unpack,
    .fits_pack = roll_fits_pack,
    .is_pack = roll_is_pack,
    .features = LEVEL,
    .image_kind = 13,
    .memory_bytes = roll_memory_bytes,
    .free = roll_free,
    .table = roll_table,
    .hold = roll_hold,
};

const struct type *const value_types[VALUE_TYPES] = {[VALUE_STREAM] = &roll_type};

/* Changes a number of a large roll. */
static void roll_set(struct store *store, const struct entry *entry, uint32_t place,
                     uint32_t number) {
    struct roll *roll = entry_large(entry);
    struct leaf **leaf = &roll->leaves[place / LEAF_NUMBERS];
    if ((*leaf)->references > 1) {
        struct leaf *copy = heap_alloc(&store->heap, sizeof(*copy));
        *copy = **leaf;
        copy->references = 1;
        (*leaf)->references--;
        *leaf = copy;
        cut_after_copy(store, sizeof(*copy));
    }
    (*leaf)->numbers[place % LEAF_NUMBERS] = number;
}

/* ---- what treats it ---- */

static struct place make_roll(const struct store_fixture *fixture, const char *key,
                              uint32_t count) {
    struct place place = store_fixture_place(fixture, 0, span_of_string(key));
    value_begin(&place, VALUE_STREAM);
    for (uint32_t i = 0; i < count; i++) {
        roll_add(place.store, place.cell, span_of(NULL, 0), span_of(&i, sizeof(i)));
    }
    place.change_count = place.store->change_count;
    return place;
}

static void bury_all(struct store *store) {
    while (!store_bury_step(store, LEAF_NUMBERS)) {
    }
    ck_assert_uint_eq(store->heap.used_bytes, 0);
}

static uint64_t no_position(void *context) {
    (void)context;
    return 0;
}

static void load(void *context, struct image_chunk *chunk) {
    struct store_fixture *target = context;
    struct buffer content = BUFFER_EMPTY;
    struct image_reader reader;
    struct image_record record;
    image_chunk_join(chunk, &content);
    image_reader_init(&reader, buffer_span(&content));
    while (image_read(&reader, &record) == IMAGE_DONE) {
        ck_assert_int_eq(image_load(target->store, &record), IMAGE_DONE);
    }
    ck_assert_uint_eq(reader.rest.length, 0);
    buffer_free(&content);
    image_chunk_free(chunk);
}

static void slot_done(void *context, uint16_t slot, uint64_t position, uint64_t keys) {
    (void)context;
    (void)slot;
    (void)position;
    ck_assert_uint_eq(keys, 1);
}

static struct cut *cut_of(const struct place *place, struct store_fixture *target) {
    return cut_new(&(struct cut_plan){
        .store = place->store,
        .target =
            {.context = target, .position = no_position, .chunk = load, .slot_done = slot_done},
        .slot_first = place->slot,
        .slot_count = 1,
        .step_bytes = 1,
    });
}

START_TEST(type_without_a_table_is_cut_by_reference_whatever_becomes_of_the_key) {
    struct store_fixture source;
    struct store_fixture target;
    store_fixture_open(&source);
    store_fixture_open(&target);
    struct place place = make_roll(&source, "roll", LARGE_ROLL);
    uint64_t begun = digest_slot(source.store, place.slot, SEED);
    struct cut *cut = cut_of(&place, &target);
    struct cut_work work = {0};
    while (source.store->open_cut == NULL) {
        ck_assert(!cut_step(cut, &work));
    }
    ck_assert_uint_eq(cut_held_bytes(cut), 0);
    for (uint32_t i = 0; i < LARGE_ROLL; i += LEAF_NUMBERS / 2) {
        cut_before_change(place.store, 0, place.slot, place.hash);
        roll_set(source.store, place_entry(&place), i, 0);
    }
    ck_assert_uint_eq(cut_held_bytes(cut), LEAVES_MAX * sizeof(struct leaf));
    cut_step(cut, &work);
    effect_apply(&place, &(struct effect){.kind = EFFECT_KEY_DELETE});
    ck_assert_uint_ge(cut_held_bytes(cut), 2 * LEAVES_MAX * sizeof(struct leaf));
    while (!cut_step(cut, &work)) {
    }
    cut_free(cut);
    ck_assert_uint_eq(digest_slot(target.store, place.slot, SEED), begun);
    ck_assert_str_eq(value_encoding(store_fixture_entry(&target, 0, "roll")), "leaves");
    bury_all(source.store);
    store_fixture_close(&source);
    store_fixture_close(&target);
}
END_TEST

START_TEST(type_has_images_of_packs_and_of_what_they_became) {
    for (uint32_t count = 1; count <= PACK_NUMBERS_MAX + 1; count++) {
        struct store_fixture source;
        struct store_fixture target;
        store_fixture_open(&source);
        store_fixture_open(&target);
        struct place place = make_roll(&source, "roll", count);
        struct cut *cut = cut_of(&place, &target);
        struct cut_work work = {0};
        while (!cut_step(cut, &work)) {
        }
        cut_free(cut);
        const struct entry *loaded = store_fixture_entry(&target, 0, "roll");
        ck_assert_uint_eq(value_elements(loaded), count);
        ck_assert_str_eq(value_encoding(loaded), count <= PACK_NUMBERS_MAX ? "array" : "leaves");
        ck_assert_uint_eq(digest_slot(target.store, place.slot, SEED),
                          digest_slot(source.store, place.slot, SEED));
        store_fixture_close(&source);
        store_fixture_close(&target);
    }
}
END_TEST

START_TEST(type_has_digests_that_know_the_content_and_not_the_form) {
    struct store_fixture fixture;
    store_fixture_open(&fixture);
    struct place place = make_roll(&fixture, "roll", 2);
    uint64_t packed = digest_slot(fixture.store, place.slot, SEED);
    roll_unpack(fixture.store, place.cell);
    ck_assert_uint_eq(digest_slot(fixture.store, place.slot, SEED), packed);
    struct slot_digest_result result;
    struct slot_digest *digest = slot_digest_new(&(struct slot_digest_plan){
        .store = fixture.store, .seed = SEED, .step_bytes = SIZE_MAX / 2, .slot = place.slot});
    slot_digest_result(digest, &result);
    ck_assert_uint_eq(result.sum, packed);
    slot_digest_free(digest);
    roll_set(fixture.store, place_entry(&place), 0, 1);
    roll_set(fixture.store, place_entry(&place), 1, 0);
    ck_assert_uint_ne(digest_slot(fixture.store, place.slot, SEED), packed);
    store_fixture_close(&fixture);
}
END_TEST

START_TEST(type_is_freed_by_and_by) {
    struct store_fixture fixture;
    store_fixture_open(&fixture);
    struct place place = make_roll(&fixture, "roll", LARGE_ROLL);
    effect_apply(&place, &(struct effect){.kind = EFFECT_KEY_DELETE});
    for (uint32_t freed = 0; freed < LARGE_ROLL; freed += LEAF_NUMBERS) {
        ck_assert_uint_eq(fixture.store->buried_elements, freed);
        ck_assert_uint_gt(fixture.store->heap.used_bytes, 0);
        store_bury_step(fixture.store, LEAF_NUMBERS);
    }
    bury_all(fixture.store);
    store_fixture_close(&fixture);
}
END_TEST

START_TEST(type_goes_to_a_key_of_another_slot_without_being_written) {
    const uint32_t counts[] = {PACK_NUMBERS_MAX, LARGE_ROLL};
    for (size_t i = 0; i < UNIT_COUNT(counts); i++) {
        struct store_fixture fixture;
        store_fixture_open(&fixture);
        struct place source = make_roll(&fixture, "roll", counts[i]);
        struct place target = store_fixture_place(&fixture, 0, span_of_string("other"));
        effect_apply(&target, &(struct effect){.kind = EFFECT_VALUE_RESTORE,
                                               .source = &source,
                                               .number = VALUE_ACCESS_NEW,
                                               .expiry_ms = ENTRY_NO_EXPIRY});
        effect_apply(&source, &(struct effect){.kind = EFFECT_KEY_DELETE});
        ck_assert_ptr_null(store_fixture_entry(&fixture, 0, "roll"));
        ck_assert_uint_eq(value_elements(place_entry(&target)), counts[i]);
        effect_apply(&target, &(struct effect){.kind = EFFECT_KEY_DELETE});
        bury_all(fixture.store);
        store_fixture_close(&fixture);
    }
}
END_TEST

START_TEST(type_is_encoded_in_pieces_within_the_bytes_foretold) {
    struct store_fixture fixture;
    store_fixture_open(&fixture);
    struct place place = make_roll(&fixture, "roll", LARGE_ROLL);
    const struct entry *entry = place_entry(&place);
    struct buffer payload = BUFFER_EMPTY;
    uint64_t position = 0;
    uint32_t pieces = 0;
    do {
        position = value_encode_piece(entry, position, false, &payload);
        pieces++;
    } while (position != 0);
    ck_assert_uint_eq(pieces, LEAVES_MAX);
    ck_assert_uint_le(payload.length, value_encoded_bytes_max(entry));
    struct buffer whole = BUFFER_EMPTY;
    value_encode(entry, false, &whole);
    ck_assert(span_equal(buffer_span(&payload), buffer_span(&whole)));
    buffer_free(&payload);
    buffer_free(&whole);
    store_fixture_close(&fixture);
}
END_TEST

/* So that no node is sent what its version does not know. */
START_TEST(type_s_level_is_that_of_its_images_payloads_and_effects) {
    struct store_fixture fixture;
    store_fixture_open(&fixture);
    struct place place = make_roll(&fixture, "roll", 2);
    struct image_chunk *chunk = image_chunk_new();
    struct buffer bytes = BUFFER_EMPTY;
    image_write_slot(chunk, place.slot, 0);
    image_chunk_join(chunk, &bytes);
    ck_assert_uint_eq(image_features(buffer_span(&bytes)), 0);
    image_write_entry(chunk, place_entry(&place), false);
    buffer_clear(&bytes);
    image_chunk_join(chunk, &bytes);
    ck_assert_uint_eq(image_features(buffer_span(&bytes)), LEVEL);
    ck_assert_uint_eq(value_payload_features(span_of_string(TYPE_STREAM)), LEVEL);
    ck_assert_uint_eq(value_payload_features(span_of("", 0)), 0);
    struct effect_record record = {.effect = {.kind = EFFECT_VALUE_RESTORE,
                                              .value = span_of_string(TYPE_STREAM),
                                              .expiry_ms = ENTRY_NO_EXPIRY},
                                   .key = place.key,
                                   .slot = place.slot};
    buffer_clear(&bytes);
    effect_write(&bytes, &record);
    ck_assert_uint_eq(effect_features(buffer_span(&bytes)), LEVEL);
    buffer_free(&bytes);
    image_chunk_free(chunk);
    store_fixture_close(&fixture);
}
END_TEST

int main(void) {
    const TTest *tests[] = {
        type_without_a_table_is_cut_by_reference_whatever_becomes_of_the_key,
        type_has_images_of_packs_and_of_what_they_became,
        type_has_digests_that_know_the_content_and_not_the_form,
        type_is_freed_by_and_by,
        type_goes_to_a_key_of_another_slot_without_being_written,
        type_is_encoded_in_pieces_within_the_bytes_foretold,
        type_s_level_is_that_of_its_images_payloads_and_effects,
    };
    return unit_run(unit_suite("type", tests, UNIT_COUNT(tests)));
}
