/* An RDB file of a snapshot that was written to all the while: what its tail changes is merged in
 * little memory. */
#include "core/execute/conversion.h"
#include "core/store/image/digest.h"
#include "core/store/index_catalog.h"
#include "core/store/sorted_set/sorted_value.h"

#include "tests/simulation/disk.h"
#include "tests/simulation/seeds.h"
#include "tests/unit/core/execute/tailed_snapshot.h"
#include "tests/unit/core/snapshot/rdb_fixture.h"

#include <errno.h>

#define SEEDS SEEDS_OF(50)
#define KEYS 8
#define FIELDS 3000
#define EFFECTS 2000
#define VALUE_BYTES_MAX 2000
#define MERGE_BYTES_MIN ((size_t)2048)
#define LARGEST_BYTES ((size_t)512 * 1024)

struct fixture {
    struct random random;
    struct store_fixture data;
    struct simulated_disk *simulated;
    struct disk disk;
    struct tailed tailed;
    struct buffer report;
    uint64_t position;
    bool collections_expire; /* then none is split by names: see merge_parts.h */
    char name[2][FIXTURE_KEY_BYTES_MAX];
    char field[FIXTURE_KEY_BYTES_MAX];
    char value[VALUE_BYTES_MAX];
    char score[SCORE_BYTES_MAX];
};

/* What changes an element of each type whose elements have names. */
static const struct {
    enum effect_kind put;
    enum effect_kind remove;
} element_effects[VALUE_TYPES] = {
    [VALUE_SET] = {EFFECT_SET_ADD, EFFECT_SET_REMOVE},
    [VALUE_SORTED_SET] = {EFFECT_SORTED_PUT, EFFECT_SORTED_REMOVE},
    [VALUE_HASH] = {EFFECT_HASH_PUT, EFFECT_HASH_DELETE},
    [VALUE_EXPIRING_HASH] = {EFFECT_HASH_PUT, EFFECT_HASH_DELETE},
};

static uint64_t below(struct fixture *fixture, uint64_t bound) {
    return random_below(&fixture->random, bound);
}

/* Many of one slot: mostly collections from 0 on, and strings from KEYS / 2 on. */
static struct span draw_key(struct fixture *fixture, int which, uint64_t first) {
    char *name = fixture->name[which];
    snprintf(name, FIXTURE_KEY_BYTES_MAX, "%s%llu", below(fixture, 3) == 0 ? "" : "{t}",
             (unsigned long long)(first + below(fixture, KEYS / 2)));
    return span_of_string(name);
}

/* What most effects on the key are for. */
static enum value_type usual_type(struct span key) {
    static const enum value_type types[KEYS] = {VALUE_HASH, VALUE_SET, VALUE_SORTED_SET,
                                                VALUE_HASH};
    return types[key.bytes[key.length - 1] - '0'];
}

/* The key is of a type that the effect is for, or there is none. */
static bool fits(const struct place *place, const struct effect *effect) {
    if (place->cell == NULL) {
        return effect->kind != EFFECT_KEY_MOVE;
    }
    uint32_t types = effect_kind_find(effect->kind)->types;
    return types == 0 || (types >> value_type_of(table_cell_element(*place->cell)) & 1) != 0;
}

static struct effect draw_effect(struct fixture *fixture, enum value_type type) {
    snprintf(fixture->field, sizeof(fixture->field), "field%llu",
             (unsigned long long)below(fixture, below(fixture, 2) == 0 ? 5 : FIELDS));
    struct span value = span_of(fixture->value, below(fixture, VALUE_BYTES_MAX));
    uint64_t kind = below(fixture, 100);
    struct effect effect = {.kind = EFFECT_KEY_DELETE, .expiry_ms = ENTRY_NO_EXPIRY};
    if (kind == 0) {
        return effect;
    }
    if (kind < 4 && (type == VALUE_STRING || fixture->collections_expire)) {
        effect.kind = EFFECT_KEY_EXPIRE_AT;
        effect.expiry_ms = kind == 1 ? ENTRY_NO_EXPIRY : RDB_FIXTURE_EXPIRY_MS + (int64_t)kind;
    } else if (kind < 8) {
        effect.kind = EFFECT_KEY_MOVE;
        effect.number = (int64_t)below(fixture, FIXTURE_DATABASES);
    } else if (type != VALUE_STRING) {
        effect.kind = kind < 30 ? element_effects[type].remove : element_effects[type].put;
        effect.field = span_of_string(fixture->field);
        effect.value = type == VALUE_SORTED_SET
                           ? score_write(fixture->score, (double)below(fixture, FIELDS) / 4)
                           : value;
        if (type == VALUE_HASH && kind > 90) {
            effect.kind = kind > 95 ? EFFECT_FIELD_PUT : EFFECT_FIELD_EXPIRE_AT;
            effect.expiry_ms =
                kind % 3 == 0 ? ENTRY_NO_EXPIRY : RDB_FIXTURE_EXPIRY_MS + (int64_t)kind;
        }
    } else {
        effect.kind = kind < 30 ? EFFECT_STRING_PATCH : EFFECT_VALUE_PUT;
        effect.value = value;
        effect.number = kind < 30 ? (int64_t)below(fixture, 10) : 0;
    }
    return effect;
}

static void apply(struct fixture *fixture, struct place *place, const struct effect *effect) {
    tailed_frame(&fixture->tailed, fixture->position++,
                 &(struct effect_record){.effect = *effect,
                                         .key = place->key,
                                         .database = place->database,
                                         .slot = place->slot});
    effect_apply(place, effect);
}

static void keep_name(struct span name, struct span value, void *context) {
    struct buffer *names = context;
    (void)value;
    buffer_append_span(names, name);
    buffer_append_byte(names, '\0');
}

/* Element by element: the key goes with the last one, and no effect says so. */
static void empty(struct fixture *fixture, struct place *place) {
    struct buffer names = BUFFER_EMPTY;
    enum effect_kind kind = element_effects[value_type_of(place_entry(place))].remove;
    value_each(place_entry(place), keep_name, &names);
    for (const char *at = names.bytes; at < names.bytes + names.length; at += strlen(at) + 1) {
        apply(fixture, place, &(struct effect){.kind = kind, .field = span_of_string(at)});
    }
    buffer_free(&names);
}

/* Then APPEND makes a string of it, at times. */
static void empty_collection(struct fixture *fixture, struct place *place) {
    empty(fixture, place);
    if (below(fixture, 2) == 0) {
        apply(fixture, place,
              &(struct effect){.kind = EFFECT_STRING_PATCH, .value = span_of_string("text")});
    }
}

/* As COPY to another slot does. */
static void copy_collection(struct fixture *fixture, struct place *place) {
    struct buffer payload = BUFFER_EMPTY;
    struct span key = draw_key(fixture, 1, 0);
    struct place target = store_fixture_place(&fixture->data, place->database, key);
    value_encode(place_entry(place), true, &payload);
    apply(fixture, &target,
          &(struct effect){.kind = EFFECT_VALUE_RESTORE,
                           .value = buffer_span(&payload),
                           .number = VALUE_ACCESS_NEW,
                           .expiry_ms = ENTRY_NO_EXPIRY});
    buffer_free(&payload);
}

/* On a key, as a command would have it. */
static void change_key(struct fixture *fixture) {
    uint64_t first = below(fixture, 2) * (KEYS / 2);
    struct span key = draw_key(fixture, 0, first);
    struct place place =
        store_fixture_place(&fixture->data, (uint32_t)below(fixture, FIXTURE_DATABASES), key);
    if (place.cell != NULL && value_type_of(place_entry(&place)) != VALUE_STRING &&
        below(fixture, 50) == 0) {
        (below(fixture, 2) == 0 ? empty_collection : copy_collection)(fixture, &place);
        return;
    }
    enum value_type type = usual_type(key);
    if (below(fixture, 4) == 0) {
        type = type == VALUE_STRING ? VALUE_HASH : VALUE_STRING;
    }
    struct effect effect = draw_effect(fixture, type);
    if (effect.kind == EFFECT_KEY_MOVE) {
        effect.field = draw_key(fixture, 1, first);
    }
    if (!fits(&place, &effect) ||
        (effect.kind == EFFECT_KEY_MOVE && slot_of_key(effect.field) != place.slot)) {
        return;
    }
    apply(fixture, &place, &effect);
}

static void change_databases(struct fixture *fixture) {
    struct effect effect = {.kind = EFFECT_DATABASE_SWAP, .number = INT64_C(1) << 32 | 2};
    if (below(fixture, 4) == 0) {
        effect = (struct effect){.kind = EFFECT_DATABASE_FLUSH, .number = 3};
    }
    tailed_frame(&fixture->tailed, fixture->position++,
                 &(struct effect_record){.effect = effect, .slot = EFFECT_NODE_SLOT});
    effect_apply_to_database(fixture->data.store, &effect);
}

static void change(struct fixture *fixture, uint64_t effects) {
    for (; effects > 0; effects--) {
        if (below(fixture, 4000) == 0) {
            change_databases(fixture);
        } else {
            change_key(fixture);
        }
        store_bury_step(fixture->data.store, SIZE_MAX);
    }
}

static enum import_status convert(struct fixture *fixture, size_t merge_bytes_max) {
    const struct conversion_plan plan = {
        .source = &fixture->disk,
        .source_name = "dump.snapshot",
        .target = &fixture->disk,
        .target_name = "dump.rdb",
        .options = &fixture->data.options,
        .now_ms = FIXTURE_NOW_MS,
        .redis_version = "7.2.4",
        .merge_bytes_max = merge_bytes_max,
    };
    uint64_t position;
    uint64_t keys;
    return conversion_to_rdb(&plan, &position, &keys, &fixture->report);
}

static bool is_same(const struct store *store, const struct store *other) {
    for (uint32_t slot = 0; slot < SLOTS; slot++) {
        if (digest_slot(store, (uint16_t)slot, 1) != digest_slot(other, (uint16_t)slot, 1)) {
            return false;
        }
    }
    return true;
}

static void expect_data(struct fixture *fixture, uint64_t seed) {
    struct store_fixture copy;
    rdb_fixture_open(&copy);
    struct rdb_collector collector = {.fixture = &copy};
    enum rdb_read_status status = rdb_fixture_load(&collector, &fixture->disk, NULL);
    ck_assert_msg(status == RDB_READ_DONE, "seed %llu: %s", (unsigned long long)seed,
                  rdb_collector_text(&collector.report));
    ck_assert_msg(is_same(fixture->data.store, copy.store), "seed %llu: the data differs",
                  (unsigned long long)seed);
    rdb_collector_free(&collector);
    store_fixture_close(&copy);
}

static void open_fixture(struct fixture *fixture, uint64_t seed) {
    *fixture = (struct fixture){.report = BUFFER_EMPTY, .position = 100};
    random_seed(&fixture->random, seed);
    fixture->simulated = simulated_disk_new(seed);
    fixture->disk = simulated_disk_interface(fixture->simulated);
    rdb_fixture_open(&fixture->data);
    fixture->collections_expire = below(fixture, 4) == 0;
}

static void close_fixture(struct fixture *fixture) {
    store_fixture_close(&fixture->data);
    simulated_disk_free(fixture->simulated);
    buffer_free(&fixture->report);
}

/* Changes before, between and behind the steps of the cut. */
static void take_snapshot(struct fixture *fixture) {
    struct tailed *tailed = &fixture->tailed;
    tailed_open(tailed, &fixture->disk, fixture->data.store, &fixture->report);
    change(fixture, below(fixture, EFFECTS));
    do {
        change(fixture, below(fixture, EFFECTS / 10));
        tailed->position = fixture->position;
        cut_set_step(tailed->cut, 1 + below(fixture, CUT_STEP_BYTES));
    } while (!tailed_cut_step(tailed));
    change(fixture, below(fixture, EFFECTS));
    tailed_finish(tailed, fixture->position);
}

START_TEST(rdb_file_of_a_snapshot_has_all_that_changed_while_it_was_taken) {
    for (uint64_t seed = 1; seed <= SEEDS; seed++) {
        struct fixture fixture;
        open_fixture(&fixture, seed);
        take_snapshot(&fixture);
        size_t merge_bytes = fixture.collections_expire ? LARGEST_BYTES : MERGE_BYTES_MIN;
        enum import_status status = convert(&fixture, merge_bytes << below(&fixture, 4));
        ck_assert_msg(status == IMPORT_DONE, "seed %llu: %.*s", (unsigned long long)seed,
                      (int)fixture.report.length, fixture.report.bytes);
        expect_data(&fixture, seed);
        close_fixture(&fixture);
    }
}
END_TEST

/* Its elements go to many parts, none of which may hold what it was before. */
START_TEST(large_collection_that_went_and_came_again_has_no_expiry_of_before) {
    for (enum value_type type = VALUE_SET; type <= VALUE_HASH; type++) {
        struct fixture fixture;
        open_fixture(&fixture, 1);
        struct place place = store_fixture_place(&fixture.data, 0, span_of_string("key"));
        struct effect put = {.kind = element_effects[type].put,
                             .field = span_of_string("first"),
                             .value = score_write(fixture.score, 1)};
        tailed_open(&fixture.tailed, &fixture.disk, fixture.data.store, &fixture.report);
        effect_apply(&place, &put);
        effect_apply(&place, &(struct effect){.kind = EFFECT_KEY_EXPIRE_AT,
                                              .expiry_ms = RDB_FIXTURE_EXPIRY_MS});
        tailed_cut(&fixture.tailed, fixture.position);
        empty(&fixture, &place);
        for (uint64_t i = 0; i < FIELDS; i++) {
            put.field =
                span_of(fixture.field, (size_t)snprintf(fixture.field, sizeof(fixture.field),
                                                        "%llu", (unsigned long long)i));
            apply(&fixture, &place, &put);
        }
        ck_assert_int_eq(entry_expiry(place_entry(&place)), ENTRY_NO_EXPIRY);
        tailed_finish(&fixture.tailed, fixture.position);
        ck_assert_int_eq(convert(&fixture, MERGE_BYTES_MIN), IMPORT_DONE);
        expect_data(&fixture, type);
        close_fixture(&fixture);
    }
}
END_TEST

START_TEST(disk_that_is_full_at_any_time_is_told_and_leaves_no_part_of_an_rdb_file) {
    for (uint64_t seed = 1; seed <= SEEDS / 2; seed++) {
        struct fixture fixture;
        open_fixture(&fixture, seed);
        take_snapshot(&fixture);
        simulated_disk_fail(fixture.simulated, below(&fixture, 100), UINT64_MAX, ENOSPC);
        enum import_status status = convert(&fixture, MERGE_BYTES_MIN);
        simulated_disk_heal(fixture.simulated);
        if (status != IMPORT_DONE) { /* It took fewer calls. */
            ck_assert_int_eq(status, IMPORT_FAILED);
            buffer_append_byte(&fixture.report, '\0');
            ck_assert_ptr_nonnull(strstr(fixture.report.bytes, "No space left on device"));
        }
        int error;
        struct disk_file *file = fixture.disk.open(fixture.disk.context, "dump.rdb", false, &error);
        if (file != NULL) {
            fixture.disk.close(file);
            expect_data(&fixture, seed);
        }
        close_fixture(&fixture);
    }
}
END_TEST

static void keep_catalog(void *context, struct span name, struct span value) {
    if (span_is(name, CATALOG_RDB_FIELD)) {
        buffer_append_span(context, value);
    }
}

START_TEST(rdb_file_has_the_index_definitions_as_the_embedded_wal_leaves_them) {
    static const char *const changes[][2] = {{"b", "new"}, {"a", "gone"}, {"c", "last"}, {"a", ""}};
    struct fixture fixture;
    open_fixture(&fixture, 1);
    tailed_open(&fixture.tailed, &fixture.disk, fixture.data.store, &fixture.report);
    tailed_cut(&fixture.tailed, fixture.position);
    for (size_t i = 0; i < UNIT_COUNT(changes); i++) {
        const struct effect change = {.kind = EFFECT_INDEX_CHANGE,
                                      .field = span_of_string(changes[i][0]),
                                      .value = span_of_string(changes[i][1]),
                                      .number = 1};
        tailed_frame(&fixture.tailed, fixture.position++,
                     &(struct effect_record){.effect = change, .slot = EFFECT_NODE_SLOT});
    }
    tailed_finish(&fixture.tailed, fixture.position);
    ck_assert_int_eq(convert(&fixture, MERGE_BYTES_MIN), IMPORT_DONE);
    struct buffer catalog = BUFFER_EMPTY;
    const struct rdb_file_source source = {
        .disk = &fixture.disk,
        .name = "dump.rdb",
        .observer = {.context = &catalog, .field = keep_catalog}};
    ck_assert_int_eq(rdb_file_read(&source, NULL, &fixture.report), RDB_READ_DONE);
    ck_assert(span_equal(buffer_span(&catalog), span_of_string("\1\1b\3new\1\1c\4last")));
    ck_assert(catalog_is_valid(buffer_span(&catalog)));
    ck_assert(!catalog_is_valid(span_of(catalog.bytes, catalog.length - 1)));
    ck_assert(!catalog_is_valid(span_of_string("\1\1c\4last\1\1b\3new")));
    buffer_free(&catalog);
    close_fixture(&fixture);
}
END_TEST

START_TEST(effects_on_elements_with_names_name_one) {
    for (unsigned kind = 1; kind < EFFECT_KINDS; kind++) {
        const struct effect_kind_row *row = effect_kind_find(kind);
        for (int type = 0; row != NULL && type < VALUE_TYPES; type++) {
            if ((row->types >> type & 1) != 0 && value_types[type] != NULL &&
                value_types[type]->has_names) {
                ck_assert_msg((row->parts & EFFECT_PART_FIELD) != 0, "%s", row->name);
            }
        }
    }
}
END_TEST

int main(void) {
    const TTest *tests[] = {
        effects_on_elements_with_names_name_one,
        rdb_file_has_the_index_definitions_as_the_embedded_wal_leaves_them,
        rdb_file_of_a_snapshot_has_all_that_changed_while_it_was_taken,
        large_collection_that_went_and_came_again_has_no_expiry_of_before,
        disk_that_is_full_at_any_time_is_told_and_leaves_no_part_of_an_rdb_file,
    };
    return unit_run(unit_suite("merge", tests, UNIT_COUNT(tests)));
}
