/* A type of collection is a row and its own functions. The roll is a type that the product does not
 * have. These tests prove for it what the code that knows no type promises. */
#include "core/store/hash/expiring_value.h"
#include "core/store/image/cut.h"
#include "core/store/image/digest.h"
#include "core/store/image/slot_digest.h"

#include "tests/unit/core/store/roll.h"
#include "tests/unit/core/store/store_fixture.h"
#include "tests/unit/unit.h"

#define SEED 7

static struct place make_roll(const struct store_fixture *fixture, const char *key,
                              uint32_t count) {
    struct place place = store_fixture_place(fixture, 0, span_of_string(key));
    value_begin(&place, VALUE_ROLL);
    for (uint32_t i = 0; i < count; i++) {
        roll_type.add(place.store, place.cell, span_of(NULL, 0), span_of(&i, sizeof(i)));
    }
    place.change_count = place.store->change_count;
    return place;
}

static void bury_all(struct store *store) {
    while (!store_bury_step(store, ROLL_LEAF_NUMBERS)) {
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
    struct place place = make_roll(&source, "roll", ROLL_NUMBERS_MAX);
    uint64_t begun = digest_slot(source.store, place.slot, SEED);
    struct cut *cut = cut_of(&place, &target);
    struct cut_work work = {0};
    while (source.store->open_cut == NULL) {
        ck_assert(!cut_step(cut, &work));
    }
    ck_assert_uint_eq(cut_held_bytes(cut), 0);
    for (uint32_t i = 0; i < ROLL_NUMBERS_MAX; i += ROLL_LEAF_NUMBERS / 2) {
        cut_before_change(place.store, 0, place.slot, place.hash);
        roll_set(source.store, place_entry(&place), i, 0);
    }
    ck_assert_uint_eq(cut_held_bytes(cut), ROLL_LEAVES_MAX * sizeof(struct roll_leaf));
    cut_step(cut, &work);
    effect_apply(&place, &(struct effect){.kind = EFFECT_KEY_DELETE});
    ck_assert_uint_ge(cut_held_bytes(cut), 2 * ROLL_LEAVES_MAX * sizeof(struct roll_leaf));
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
    for (uint32_t count = 1; count <= ROLL_PACK_NUMBERS_MAX + 1; count++) {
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
        ck_assert_str_eq(value_encoding(loaded),
                         count <= ROLL_PACK_NUMBERS_MAX ? "array" : "leaves");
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
    roll_type.unpack(fixture.store, place.cell);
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
    struct place place = make_roll(&fixture, "roll", ROLL_NUMBERS_MAX);
    effect_apply(&place, &(struct effect){.kind = EFFECT_KEY_DELETE});
    for (uint32_t freed = 0; freed < ROLL_NUMBERS_MAX; freed += ROLL_LEAF_NUMBERS) {
        ck_assert_uint_eq(fixture.store->buried_elements, freed);
        ck_assert_uint_gt(fixture.store->heap.used_bytes, 0);
        store_bury_step(fixture.store, ROLL_LEAF_NUMBERS);
    }
    bury_all(fixture.store);
    store_fixture_close(&fixture);
}
END_TEST

START_TEST(type_goes_to_a_key_of_another_slot_without_being_written) {
    const uint32_t counts[] = {ROLL_PACK_NUMBERS_MAX, ROLL_NUMBERS_MAX};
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
    struct place place = make_roll(&fixture, "roll", ROLL_NUMBERS_MAX);
    const struct entry *entry = place_entry(&place);
    struct buffer payload = BUFFER_EMPTY;
    uint64_t position = 0;
    uint32_t pieces = 0;
    do {
        position = value_encode_piece(entry, position, false, &payload);
        pieces++;
    } while (position != 0);
    ck_assert_uint_eq(pieces, ROLL_LEAVES_MAX);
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
START_TEST(a_record_batch_has_the_level_of_its_effects) {
    struct store_fixture fixture;
    store_fixture_open(&fixture);
    const struct place place = make_roll(&fixture, "roll", 2);
    struct buffer bytes = BUFFER_EMPTY;
    const struct effect_record record = {.effect = {.kind = effect_kind_loading(VALUE_ROLL),
                                                    .field = place.key,
                                                    .value = place.key,
                                                    .expiry_ms = ENTRY_NO_EXPIRY},
                                         .key = place.key,
                                         .slot = place.slot};
    effect_write(&bytes, &record);
    ck_assert_uint_eq(effect_features(buffer_span(&bytes)), FEATURES_ROLL);
    buffer_free(&bytes);
    store_fixture_close(&fixture);
}
END_TEST

START_TEST(escaped_type_is_no_other_type_in_either_form) {
    struct store_fixture fixture;
    store_fixture_open(&fixture);
    struct place place = make_roll(&fixture, "roll", 2);
    for (int is_large = 0; is_large <= 1; is_large++) {
        const struct entry *entry = place_entry(&place);
        ck_assert(entry_is_escaped(entry));
        ck_assert_int_eq(entry_kind_is_large(entry_kind(entry)), is_large);
        ck_assert_int_eq(value_type_of(entry), VALUE_ROLL);
        ck_assert(!entry_is_expiring_hash(entry));
        for (unsigned type = 0; type < VALUE_TYPES; type++) {
            ck_assert(!entry_is_direct(entry, (enum value_type)type));
        }
        roll_type.unpack(fixture.store, place.cell);
    }
    store_fixture_close(&fixture);
}
END_TEST

/* Records of slot 0 and database 0 follow. */
#define IN_SLOT_0 "\1\0\0"
#define PACK_OF_K "\1k\4abcd"
static_assert(VALUE_ROLL == 036, "the type's byte in the records below");

START_TEST(escaped_records_have_these_bytes) {
    const struct span wanted = SPAN_LITERAL("\0\5\36\1k\4\0\0\0\0"
                                            "\200\6\36\1k\1\4abcd\0");
    struct store_fixture fixture;
    store_fixture_open(&fixture);
    struct place place = make_roll(&fixture, "k", 1);
    const struct image_key key = image_key_of(place_entry(&place), NULL);
    struct image_chunk *chunk = image_chunk_new();
    image_write_entry(chunk, place_entry(&place), NULL);
    image_write_elements(chunk, &key, true);
    image_write_element(chunk, span_of("", 0), span_of_string("abcd"));
    image_write_elements_end(chunk);
    ck_assert(span_equal(buffer_span(&chunk->bytes), wanted));
    image_chunk_free(chunk);
    store_fixture_close(&fixture);
}
END_TEST

START_TEST(only_escapes_that_this_version_writes_are_read) {
    const struct span good = SPAN_LITERAL(IN_SLOT_0 "\0\5\36" PACK_OF_K);
    const struct {
        struct span bytes;
        const char *report; /* NULL: kind and type are known */
    } bad[] = {
        {SPAN_LITERAL(IN_SLOT_0 "\0\5\35" PACK_OF_K), "kind 5 of type 29"},   /* no row */
        {SPAN_LITERAL(IN_SLOT_0 "\0\5\40" PACK_OF_K), "kind 5 of type 32"},   /* beyond the rows */
        {SPAN_LITERAL(IN_SLOT_0 "\0\5\0" PACK_OF_K), "kind 5 of type 0"},     /* strings */
        {SPAN_LITERAL(IN_SLOT_0 "\0\6\4\1k\2f\1v\0"), "kind 6 of type 4"},    /* has its own kind */
        {SPAN_LITERAL(IN_SLOT_0 "\0\2\36" PACK_OF_K), "kind 2 of type 30"},   /* a string's kind */
        {SPAN_LITERAL(IN_SLOT_0 "\0\20\36" PACK_OF_K), "kind 16 of type 30"}, /* a later kind */
        {SPAN_LITERAL(IN_SLOT_0 "\100\5\36" PACK_OF_K), NULL},                /* raw */
        {SPAN_LITERAL(IN_SLOT_0 "\200\5\36" PACK_OF_K), NULL},                /* more of a pack */
        {SPAN_LITERAL(IN_SLOT_0 "\0\5\36\1k\3abc"), NULL},                    /* no pack */
    };
    struct image_reader reader;
    struct image_record record;
    for (size_t length = sizeof(IN_SLOT_0); length <= good.length; length++) {
        image_reader_init(&reader, span_of(good.bytes, length));
        ck_assert_int_eq(image_read(&reader, &record),
                         length == good.length ? IMAGE_DONE : IMAGE_DAMAGED);
    }
    for (size_t i = 0; i < UNIT_COUNT(bad); i++) {
        struct buffer report = BUFFER_EMPTY;
        image_reader_init(&reader, bad[i].bytes);
        ck_assert_msg(image_read(&reader, &record) == IMAGE_DAMAGED, "record %zu", i);
        ck_assert_int_eq(image_report_escape(&reader, &report), bad[i].report != NULL);
        buffer_append_byte(&report, '\0');
        ck_assert(bad[i].report == NULL || strstr(report.bytes, bad[i].report) != NULL);
        buffer_free(&report);
    }
}
END_TEST

/* This holds for the product's types, too: a new one that lacks a line fails here. */
START_TEST(every_type_has_a_whole_row_and_an_effect_that_loads_it) {
    for (unsigned number = 0; number < VALUE_TYPES; number++) {
        const struct type *type = value_types[number];
        if (type == NULL) {
            continue;
        }
        ck_assert(type->name && type->encoding && type->count && type->walk && type->encode);
        ck_assert(type->debug_digest && type->add && type->unpack && type->fits_pack);
        ck_assert(type->is_pack && type->memory_bytes && type->free && type->table);
        ck_assert(type->relocate);
        const struct effect_kind_row *loading =
            effect_kind_find(effect_kind_loading((enum value_type)number));
        ck_assert((loading->types >> number & 1) != 0);
        ck_assert_uint_le(loading->features, FEATURES_KNOWN);
        ck_assert_int_eq(type->image_kind == IMAGE_ESCAPE, number > VALUE_EXPIRING_HASH);
    }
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
        a_record_batch_has_the_level_of_its_effects,
        escaped_type_is_no_other_type_in_either_form,
        escaped_records_have_these_bytes,
        only_escapes_that_this_version_writes_are_read,
        every_type_has_a_whole_row_and_an_effect_that_loads_it,
    };
    return unit_run(unit_suite("type", tests, UNIT_COUNT(tests)));
}
