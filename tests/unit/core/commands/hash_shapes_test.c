/* Hashes that share their field names, through commands: clients and files see plain hashes. */
#include "base/structures/listpack.h"
#include "core/commands/families.h"
#include "core/store/hash/hash_value.h"
#include "core/store/hash/shaped_hash.h"
#include "core/store/image/image.h"
#include "core/store/payload/value_codec.h"
#include "core/store/value.h"

#include "tests/unit/core/commands/call_harness.h"
#include "tests/unit/unit.h"

#define KEYS 24
#define FIELDS_MAX 8  /* of a small hash */
#define VALUE_MAX 200 /* likewise; such a value has a size of two bytes behind it */
#define TEXT_BYTES 256
#define STEPS 12000

static const char *const names[] = {"id", "name", "7",   "",       "-70000",
                                    "07", "e",    "age", "field1", "field2"};
#define NAMES UNIT_COUNT(names)

static const char *run(struct call_harness *harness, const char *format, ...)
    __attribute__((format(printf, 2, 3)));

static const char *run(struct call_harness *harness, const char *format, ...) {
    char line[2 * TEXT_BYTES];
    va_list arguments;
    va_start(arguments, format);
    vsnprintf(line, sizeof(line), format, arguments);
    va_end(arguments);
    return call_harness_line(harness, line);
}

/* ---- the model ---- */

struct model_field {
    const char *name;
    char value[TEXT_BYTES];
};

struct model_hash {
    struct model_field fields[NAMES]; /* in the order of their coming */
    size_t count;                     /* 0: no such key */
    bool is_table;
};

struct model {
    struct call_harness harness;
    struct random random;
    uint64_t seed;
    char keys[KEYS][TEXT_BYTES];
    struct model_hash hashes[KEYS];
    size_t shaped_checks;
};

#define CHECK(model, condition)                                                                    \
    ck_assert_msg((condition), "%s, with seed %d", #condition, (int)(model)->seed)

static size_t draw(struct model *model, size_t count) {
    return (size_t)random_below(&model->random, count);
}

static size_t index_of(const struct model_hash *hash, const char *name) {
    size_t index = 0;
    while (index < hash->count && hash->fields[index].name != name) {
        index++;
    }
    return index;
}

static struct store *store_of(struct model *model, size_t key) {
    return keyspace_store(model->harness.keyspace, slot_of_key(span_of_string(model->keys[key])));
}

/* ---- comparing ---- */

/* DUMP's payload and the image have the bytes of a list pack that never had a shape. */
static void check_stored_forms(struct model *model, const struct model_hash *hash,
                               const struct entry *entry) {
    unsigned char pack[NAMES * 2 * TEXT_BYTES];
    listpack_init(pack);
    for (size_t i = 0; i < hash->count; i++) {
        listpack_insert(pack, LISTPACK_END, span_of_string(hash->fields[i].name));
        listpack_insert(pack, LISTPACK_END, span_of_string(hash->fields[i].value));
    }
    const struct span wanted = span_of(pack, listpack_bytes(pack));
    struct buffer payload = BUFFER_EMPTY;
    struct buffer plain = BUFFER_EMPTY;
    value_encode(entry, false, &payload);
    buffer_append_byte(&plain, RDB_TYPE_HASH_PACK);
    rdb_string_append(&plain, wanted, false);
    CHECK(model, span_equal(buffer_span(&payload), buffer_span(&plain)));
    CHECK(model, value_encoded_bytes_max(entry) >= payload.length);
    buffer_free(&payload);
    buffer_free(&plain);

    struct image_chunk chunk = {.bytes = BUFFER_EMPTY};
    struct image_reader reader;
    struct image_record record;
    image_write_slot(&chunk, 0, 0);
    image_write_entry(&chunk, entry, NULL);
    image_reader_init(&reader, buffer_span(&chunk.bytes));
    CHECK(model, image_read(&reader, &record) == IMAGE_DONE && span_equal(record.value, wanted));
    buffer_free(&chunk.bytes);
}

static void append_bulk(struct buffer *reply, const char *text) {
    buffer_format(reply, "$%zu\r\n%s\r\n", strlen(text), text);
}

static void check_order(struct model *model, size_t key) {
    const struct model_hash *hash = &model->hashes[key];
    struct buffer wanted = BUFFER_EMPTY;
    buffer_format(&wanted, "*%zu\r\n", 2 * hash->count);
    for (size_t i = 0; i < hash->count; i++) {
        append_bulk(&wanted, hash->fields[i].name);
        append_bulk(&wanted, hash->fields[i].value);
    }
    run(&model->harness, "HGETALL %s", model->keys[key]);
    CHECK(model, span_equal(buffer_span(&model->harness.reply), buffer_span(&wanted)));
    buffer_free(&wanted);
}

static void check_fields(struct model *model, size_t key, const struct entry *entry) {
    const struct model_hash *hash = &model->hashes[key];
    struct element drawn;
    bool is_drawn = false;
    hash_value_random(entry, &model->random, &drawn);
    for (size_t i = 0; i < NAMES; i++) {
        char scratch[HASH_SCRATCH_BYTES];
        struct span value;
        const struct span name = span_of_string(names[i]);
        const size_t index = index_of(hash, names[i]);
        const bool is_there = hash_value_get(store_of(model, key), entry, name, scratch, &value);
        CHECK(model, is_there == (index < hash->count));
        CHECK(model, !is_there || span_equal(value, span_of_string(hash->fields[index].value)));
        is_drawn |= is_there && span_equal(drawn.name, name) && span_equal(drawn.value, value);
    }
    CHECK(model, is_drawn);
}

static void check_key(struct model *model, size_t key) {
    const struct model_hash *hash = &model->hashes[key];
    const struct entry *entry = call_harness_entry(&model->harness, model->keys[key]);
    CHECK(model, (entry == NULL ? 0 : hash_value_length(entry)) == hash->count);
    if (entry == NULL) {
        return;
    }
    CHECK(model, strcmp(value_encoding(entry), hash->is_table ? "hashtable" : "listpack") == 0);
    check_fields(model, key, entry);
    if (!hash->is_table) {
        check_order(model, key);
        check_stored_forms(model, hash, entry);
    }
    model->shaped_checks += entry_is_shaped_hash(entry);
}

/* Each store counts exactly its shaped hashes. */
static void check_references(struct model *model) {
    const struct keyspace *keyspace = model->harness.keyspace;
    for (uint32_t i = 0; i < keyspace->store_count; i++) {
        uint64_t shaped = 0;
        for (size_t key = 0; key < KEYS; key++) {
            const struct entry *entry = call_harness_entry(&model->harness, model->keys[key]);
            shaped += entry != NULL && entry_is_shaped_hash(entry) &&
                      store_of(model, key) == keyspace->stores[i];
        }
        store_bury_step(keyspace->stores[i], SIZE_MAX);
        CHECK(model, keyspace->stores[i]->shapes.hashes == shaped);
    }
}

/* ---- changing ---- */

static void draw_value(struct model *model, char value[TEXT_BYTES]) {
    static const size_t lengths[] = {0, 1, 10, 10, 10, 63, 64, 125, 126, VALUE_MAX};
    if (draw(model, 3) == 0) {
        const int64_t number = (int64_t)random_next(&model->random) >> draw(model, 64);
        snprintf(value, TEXT_BYTES, "%lld", (long long)number);
        return;
    }
    const size_t length =
        draw(model, 100) == 0 ? VALUE_MAX + 1 : lengths[draw(model, UNIT_COUNT(lengths))];
    for (size_t i = 0; i < length; i++) {
        value[i] = (char)('a' + draw(model, 26));
    }
    value[length] = '\0';
}

static void put(struct model *model, size_t key, const char *name) {
    struct model_hash *hash = &model->hashes[key];
    const size_t index = index_of(hash, name);
    const bool is_new = index == hash->count;
    struct model_field *field = &hash->fields[index];
    field->name = name;
    draw_value(model, field->value);
    hash->is_table &= hash->count > 0;
    hash->count += is_new;
    hash->is_table |= hash->count > FIELDS_MAX || strlen(field->value) > VALUE_MAX;
    const char *reply =
        run(&model->harness, "HSET %s \"%s\" \"%s\"", model->keys[key], name, field->value);
    CHECK(model, strcmp(reply, is_new ? ":1\r\n" : ":0\r\n") == 0);
}

static void delete_field(struct model *model, size_t key, const char *name) {
    struct model_hash *hash = &model->hashes[key];
    const size_t index = index_of(hash, name);
    const char *reply = run(&model->harness, "HDEL %s \"%s\"", model->keys[key], name);
    CHECK(model, strcmp(reply, index < hash->count ? ":1\r\n" : ":0\r\n") == 0);
    if (index < hash->count) {
        hash->count--;
        memmove(&hash->fields[index], &hash->fields[index + 1],
                (hash->count - index) * sizeof(hash->fields[0]));
    }
}

/* The key gets the first names, as many other keys do. */
static void fill_anew(struct model *model, size_t key) {
    if (draw(model, 2) == 0) {
        run(&model->harness, "SET %s text", model->keys[key]);
    }
    run(&model->harness, "DEL %s", model->keys[key]);
    model->hashes[key].count = 0;
    for (size_t i = 0, count = 1 + draw(model, FIELDS_MAX); i < count; i++) {
        put(model, key, names[i]);
    }
}

static void restore(struct model *model, size_t source, size_t target) {
    struct span payload;
    struct buffer copy = BUFFER_EMPTY;
    call_harness_bulk(run(&model->harness, "DUMP %s", model->keys[source]), &payload);
    buffer_append_span(&copy, payload);
    const struct span args[] = {SPAN_LITERAL("RESTORE"), span_of_string(model->keys[target]),
                                SPAN_LITERAL("0"), buffer_span(&copy), SPAN_LITERAL("REPLACE")};
    CHECK(model, strcmp(call_harness_run(&model->harness, args, 5), "+OK\r\n") == 0);
    buffer_free(&copy);
}

/* Gives another key the hash, in one of three ways. */
static void carry(struct model *model, size_t source) {
    const size_t target = (source + 1 + draw(model, KEYS - 1)) % KEYS;
    const size_t way = draw(model, 3);
    model->hashes[target] = model->hashes[source];
    if (way == 0) {
        run(&model->harness, "RENAME %s %s", model->keys[source], model->keys[target]);
        model->hashes[source].count = 0;
    } else if (way == 1 || model->hashes[source].is_table) {
        run(&model->harness, "COPY %s %s REPLACE", model->keys[source], model->keys[target]);
    } else {
        restore(model, source, target);
    }
    check_key(model, target);
}

/* Puts the hash's image in its place, as a pack or as elements. */
static void reload(struct model *model, size_t key) {
    const struct model_hash *hash = &model->hashes[key];
    const struct entry *entry = call_harness_entry(&model->harness, model->keys[key]);
    struct place place = {.store = store_of(model, key), .key = span_of_string(model->keys[key])};
    place.slot = slot_of_key(place.key);
    place.hash = store_hash(place.store, place.key);
    struct image_chunk chunk = {.bytes = BUFFER_EMPTY};
    image_write_slot(&chunk, place.slot, 0);
    if (draw(model, 2) == 0) {
        image_write_entry(&chunk, entry, place.store);
    } else {
        const struct image_key head = image_key_of(entry, place.store);
        image_write_elements(&chunk, &head, false);
        for (size_t i = 0; i < hash->count; i++) {
            image_write_element(&chunk, span_of_string(hash->fields[i].name),
                                span_of_string(hash->fields[i].value));
        }
        image_write_elements_end(&chunk);
    }
    place_find(&place);
    place_remove(&place);
    struct image_reader reader;
    struct image_record record;
    image_reader_init(&reader, buffer_span(&chunk.bytes));
    CHECK(model, image_read(&reader, &record) == IMAGE_DONE);
    CHECK(model, image_load(place.store, &record) == IMAGE_DONE);
    buffer_free(&chunk.bytes);
}

/* A field expires for a while. Then the hash is a plain one again. */
static void expire_field(struct model *model, size_t key) {
    const struct model_hash *hash = &model->hashes[key];
    const char *name = hash->fields[draw(model, hash->count)].name;
    run(&model->harness, "HEXPIRE %s 1000 FIELDS 1 \"%s\"", model->keys[key], name);
    if (!hash->is_table) {
        check_order(model, key);
    }
    if (draw(model, 2) == 0) {
        run(&model->harness, "HPERSIST %s FIELDS 1 \"%s\"", model->keys[key], name);
    } else {
        delete_field(model, key, name);
    }
}

static void step(struct model *model) {
    const size_t key = draw(model, KEYS);
    const size_t kind = draw(model, 100);
    if (model->hashes[key].count == 0 || kind < 15) {
        fill_anew(model, key);
    } else if (kind < 45) {
        put(model, key, names[draw(model, NAMES)]);
    } else if (kind < 70) {
        delete_field(model, key, names[draw(model, NAMES)]);
    } else if (kind < 82) {
        carry(model, key);
    } else if (kind < 88) {
        expire_field(model, key);
    } else if (kind < 94 && !model->hashes[key].is_table) {
        reload(model, key);
    } else if (draw(model, 50) != 0) {
        run(&model->harness, draw(model, 2) == 0 ? "EXPIRE %s 1000" : "PERSIST %s",
            model->keys[key]);
    } else {
        run(&model->harness, "FLUSHALL ASYNC");
        memset(model->hashes, 0, sizeof(model->hashes));
    }
    check_key(model, key);
}

static void run_model(uint64_t seed, uint32_t stores) {
    static struct model model;
    model = (struct model){.seed = seed};
    random_seed(&model.random, seed);
    call_harness_open(&model.harness, data_command_families, stores);
    model.harness.options.hash_max_listpack_entries = FIELDS_MAX;
    model.harness.options.hash_max_listpack_value = VALUE_MAX;
    for (size_t key = 0; key < KEYS; key++) {
        snprintf(model.keys[key], TEXT_BYTES, "{%zu}%zu", key % 7, key);
    }
    for (int i = 0; i < STEPS; i++) {
        step(&model);
        if (i % 16 == 0) {
            check_references(&model);
        }
    }
    /* Both forms were common. */
    CHECK(&model, model.shaped_checks > STEPS / 4 && model.shaped_checks < STEPS);
    call_harness_close(&model.harness);
}

START_TEST(hashes_agree_with_a_model_through_all_changes_in_one_store) {
    run_model(1, 1);
}
END_TEST

START_TEST(hashes_agree_with_a_model_through_all_changes_in_three_stores) {
    run_model(2, 3);
}
END_TEST

/* ---- which hashes get a shape ---- */

/* Opens the harness with hashes "user0" and so on. The last ones have a shape. */
static void open_with_users(struct call_harness *harness) {
    call_harness_open(harness, data_command_families, 1);
    for (int i = 0; i < 100; i++) {
        run(harness, "HSET user%d id %d name somebody email somebody@example.org", i, i);
    }
}

static bool is_shaped(const struct call_harness *harness, const char *key) {
    return entry_is_shaped_hash(call_harness_entry(harness, key));
}

START_TEST(a_hash_like_many_others_keeps_only_its_values) {
    struct call_harness harness;
    open_with_users(&harness);
    ck_assert(!is_shaped(&harness, "user0"));
    ck_assert_uint_eq(entry_content(call_harness_entry(&harness, "user99")).length,
                      6 + 1 + sizeof("somebody") + sizeof("somebody@example.org"));
    call_harness_close(&harness);
}
END_TEST

START_TEST(hashes_keep_a_shape_when_all_get_a_field_or_lose_one) {
    struct call_harness harness;
    open_with_users(&harness);
    for (int i = 0; i < 100; i++) {
        run(&harness, "HINCRBY user%d visits 1", i);
    }
    ck_assert(is_shaped(&harness, "user99"));
    for (int i = 0; i < 100; i++) {
        run(&harness, "HDEL user%d id", i);
    }
    ck_assert(is_shaped(&harness, "user99"));
    call_harness_close(&harness);
}
END_TEST

START_TEST(a_hash_gets_a_shape_as_a_copy_and_when_its_fields_stop_expiring) {
    struct call_harness harness;
    open_with_users(&harness);
    run(&harness, "COPY user0 copy");
    ck_assert(is_shaped(&harness, "copy"));
    run(&harness, "HEXPIRE user99 100 FIELDS 1 name");
    ck_assert_str_eq(run(&harness, "OBJECT ENCODING user99"), "$10\r\nlistpackex\r\n");
    run(&harness, "HPERSIST user99 FIELDS 1 name");
    ck_assert(is_shaped(&harness, "user99"));
    call_harness_close(&harness);
}
END_TEST

START_TEST(hashes_with_ids_as_names_stay_list_packs) {
    struct call_harness harness;
    call_harness_open(&harness, data_command_families, 1);
    for (int i = 0; i < 2000; i++) {
        run(&harness, "HSET cart%d owner somebody item%d 1", i, i);
    }
    const struct shapes *shapes = &harness.keyspace->stores[0]->shapes;
    ck_assert_uint_eq(shapes->hashes, 0);
    ck_assert_uint_eq(shapes->count, 1);
    call_harness_close(&harness);
}
END_TEST

START_TEST(an_update_makes_a_table_of_a_shaped_hash_after_the_limit_was_lowered) {
    struct call_harness harness;
    open_with_users(&harness);
    harness.options.hash_max_listpack_entries = 2;
    ck_assert_str_eq(run(&harness, "HSET user99 id 0"), ":0\r\n");
    ck_assert_str_eq(run(&harness, "OBJECT ENCODING user99"), "$9\r\nhashtable\r\n");
    harness.options.hash_max_listpack_entries = 0;
    run(&harness, "HSET new id 0");
    ck_assert_str_eq(run(&harness, "OBJECT ENCODING new"), "$9\r\nhashtable\r\n");
    call_harness_close(&harness);
}
END_TEST

START_TEST(a_hash_leaves_its_shape_when_its_values_grow_large) {
    static char value[40000];
    struct call_harness harness;
    open_with_users(&harness);
    harness.options.hash_max_listpack_value = sizeof(value);
    static const char *const fields[] = {"id", "name", "email"};
    for (size_t i = 0; i < UNIT_COUNT(fields); i++) {
        ck_assert(is_shaped(&harness, "user99"));
        const struct span args[] = {SPAN_LITERAL("HSET"), SPAN_LITERAL("user99"),
                                    span_of_string(fields[i]), span_of(value, sizeof(value))};
        ck_assert_str_eq(call_harness_run(&harness, args, 4), ":0\r\n");
    }
    ck_assert(!is_shaped(&harness, "user99"));
    ck_assert_str_eq(run(&harness, "HSTRLEN user99 name"), ":40000\r\n");
    ck_assert_str_eq(run(&harness, "OBJECT ENCODING user99"), "$8\r\nlistpack\r\n");
    call_harness_close(&harness);
}
END_TEST

int main(void) {
    const TTest *tests[] = {
        hashes_agree_with_a_model_through_all_changes_in_one_store,
        hashes_agree_with_a_model_through_all_changes_in_three_stores,
        a_hash_like_many_others_keeps_only_its_values,
        hashes_keep_a_shape_when_all_get_a_field_or_lose_one,
        a_hash_gets_a_shape_as_a_copy_and_when_its_fields_stop_expiring,
        hashes_with_ids_as_names_stay_list_packs,
        an_update_makes_a_table_of_a_shaped_hash_after_the_limit_was_lowered,
        a_hash_leaves_its_shape_when_its_values_grow_large,
    };
    return unit_run(unit_suite("hash_shapes", tests, UNIT_COUNT(tests)));
}
