/* Streams against a model: an array of entries, and per group who has which of them pending. Random
 * changes, with cuts in between, whose images are what the stream was when they began. */
#include "core/store/stream/stream_idle.h"
#include "core/store/stream/stream_value.h"

#include "base/memory.h"
#include "base/structures/listpack.h"
#include "core/commands/stream/stream_effects.h"
#include "core/store/image/cut.h"
#include "core/store/image/digest.h"
#include "core/store/payload/value_codec.h"

#include "tests/simulation/seeds.h"
#include "tests/unit/core/store/store_fixture.h"
#include "tests/unit/unit.h"

#include <stdio.h>

#define KEY "stream"
#define GROUPS 3
#define CONSUMERS 5
#define ENTRIES_MAX 60000
#define FIELDS_MAX 4

struct item {
    struct stream_id id;
    bool is_there;
    uint8_t fields; /* which fields it has: see write_fields() */
    struct {
        uint8_t consumer; /* 0: it is not pending */
        int64_t time_ms;
        uint64_t count;
    } pending[GROUPS];
};

struct model {
    struct store_fixture source;
    struct random random;
    struct item *items;
    size_t count; /* of items, those that have gone too */
    size_t first; /* those before have gone, and are pending nowhere */
    uint64_t length;
    struct stream_id last;
    uint64_t rarity; /* one of so many numbers is a huge one */
    /* Of the cut that is open: what there was when it began, and where its images go. */
    struct cut *cut;
    uint64_t begun_digest;
    struct store_fixture target;
};

static uint64_t below(struct model *model, uint64_t bound) {
    return random_below(&model->random, bound);
}

static struct model *model_open(uint64_t seed, int64_t node_entries, int64_t node_bytes) {
    struct model *model = memory_alloc_zeroed(sizeof(*model));
    store_fixture_open(&model->source);
    model->source.options.stream_node_max_entries = node_entries;
    model->source.options.stream_node_max_bytes = node_bytes;
    random_seed(&model->random, seed);
    model->items = memory_alloc(ENTRIES_MAX * sizeof(struct item));
    model->rarity = seed % 2 == 0 ? 5000 : 20;
    return model;
}

static void model_close(struct model *model) {
    store_fixture_close(&model->source);
    memory_free(model->items);
    memory_free(model);
}

/* ---- effects ---- */

static const struct entry *entry_of(const struct model *model) {
    return store_fixture_entry(&model->source, 0, KEY);
}

static int64_t apply(struct model *model, const struct effect *effect) {
    struct place place = store_fixture_place(&model->source, 0, span_of_string(KEY));
    ck_assert_int_eq(stream_effect_check(&place, effect), EFFECT_REPLAY_DONE);
    return effect_apply(&place, effect);
}

static struct fixture_key group_named(unsigned group) {
    return fixture_key("group", group);
}

static struct fixture_key consumer_named(unsigned consumer) {
    return fixture_key("consumer", consumer);
}

static void create_groups(struct model *model) {
    for (unsigned i = 0; i < GROUPS; i++) {
        struct fixture_key name = group_named(i);
        struct buffer value = BUFFER_EMPTY;
        stream_effect_group(&value, STREAM_ID_MIN, i);
        apply(model, &(struct effect){.kind = EFFECT_STREAM_GROUP_CREATE,
                                      .field = span_of_string(name.text),
                                      .value = buffer_span(&value)});
        buffer_free(&value);
    }
}

/* Mostly the same names, and values of any length. */
static void write_fields(uint8_t fields, struct buffer *buffer) {
    unsigned count = fields % 8 == 0 ? fields / 8 % FIELDS_MAX : 1;
    stream_fields_begin(buffer, count);
    for (unsigned i = 0; i < count; i++) {
        struct fixture_key name = fixture_key("name", fields % 8 == 0 ? fields : i);
        char value[300];
        memset(value, 'a' + fields % 26, sizeof(value));
        stream_fields_add(buffer, span_of_string(name.text));
        stream_fields_add(buffer, span_of(value, fields % 50 == 1 ? 300 : fields % 20));
    }
}

static void add(struct model *model) {
    static const uint64_t distances[] = {0, 0, 1, 3, 1000, UINT64_C(1) << 33, UINT64_C(1) << 50};
    struct stream_id id = model->last;
    uint64_t distance = distances[below(model, below(model, model->rarity) == 0 ? 7 : 5)];
    id.ms += distance;
    id.sequence = distance == 0 ? id.sequence + 1 + below(model, 2) : below(model, 2);
    if (below(model, model->rarity) == 0) {
        id.sequence += UINT64_C(1) << (10 + below(model, 40));
    }
    ck_assert_uint_lt(model->count, ENTRIES_MAX);
    model->items[model->count++] =
        (struct item){.id = id, .is_there = true, .fields = (uint8_t)below(model, 256)};
    model->last = id;
    struct buffer fields = BUFFER_EMPTY;
    char bytes[STREAM_ID_BYTES_MAX];
    write_fields(model->items[model->count - 1].fields, &fields);
    int64_t length = apply(model, &(struct effect){.kind = EFFECT_STREAM_ADD,
                                                   .field = stream_effect_id(bytes, id),
                                                   .value = buffer_span(&fields)});
    ck_assert_int_eq(length, (int64_t)++model->length);
    buffer_free(&fields);
}

static struct item *any_item(struct model *model) {
    return model->count == model->first
               ? NULL
               : &model->items[model->first + below(model, model->count - model->first)];
}

static void delete_one(struct model *model) {
    struct item *item = any_item(model);
    char bytes[STREAM_ID_BYTES_MAX];
    if (item != NULL) {
        ck_assert_int_eq(apply(model, &(struct effect){.kind = EFFECT_STREAM_DELETE,
                                                       .field = stream_effect_id(bytes, item->id)}),
                         item->is_there);
        model->length -= item->is_there;
        item->is_there = false;
    }
}

static void trim(struct model *model, uint64_t most) {
    uint64_t count = below(model, 1 + (most < model->length ? most : model->length));
    model->length -= count;
    for (size_t i = model->first; count > 0; i++) {
        count -= model->items[i].is_there;
        model->items[i].is_there = false;
    }
    apply(model, &(struct effect){.kind = EFFECT_STREAM_TRIM, .number = (int64_t)model->length});
}

/* Some neighbours, or single ids, go to a consumer. */
static void deliver(struct model *model) {
    unsigned group = (unsigned)below(model, GROUPS);
    uint8_t consumer = (uint8_t)(1 + below(model, CONSUMERS));
    struct fixture_key group_name = group_named(group);
    struct fixture_key consumer_name = consumer_named(consumer);
    struct stream_effect_ids ids = {.bytes = BUFFER_EMPTY};
    bool is_huge = below(model, model->rarity) == 0;
    struct stream_delivery delivery = {.consumer = span_of_string(consumer_name.text),
                                       .count = is_huge ? UINT64_C(1) << below(model, 60)
                                                        : 1 + below(model, 5)};
    int64_t time_ms = is_huge ? (int64_t)below(model, INT64_MAX)
                              : FIXTURE_NOW_MS + (int64_t)below(model, 1000000);
    struct item *item = any_item(model);
    stream_effect_delivery_begin(&ids.bytes, &delivery);
    bool is_run = below(model, 2) == 0;
    for (uint64_t left = below(model, 20); left > 0 && item != NULL; left--) {
        item->pending[group].consumer = consumer;
        item->pending[group].time_ms = time_ms;
        item->pending[group].count = delivery.count;
        stream_effect_ids_add(&ids, item->id);
        item = !is_run ? any_item(model) : item + 1 < model->items + model->count ? item + 1 : NULL;
    }
    apply(model, &(struct effect){.kind = EFFECT_STREAM_DELIVER,
                                  .field = span_of_string(group_name.text),
                                  .value = buffer_span(&ids.bytes),
                                  .number = time_ms});
    buffer_free(&ids.bytes);
}

static void acknowledge(struct model *model, uint64_t most) {
    unsigned group = (unsigned)below(model, GROUPS);
    struct fixture_key name = group_named(group);
    struct stream_effect_ids ids = {.bytes = BUFFER_EMPTY};
    int64_t count = 0;
    struct item *item = any_item(model);
    for (uint64_t left = below(model, most); left > 0 && item != NULL; left--) {
        count += item->pending[group].consumer != 0;
        item->pending[group].consumer = 0;
        stream_effect_ids_add(&ids, item->id);
        item = item + 1 < model->items + model->count ? item + 1 : NULL;
    }
    ck_assert_int_eq(apply(model, &(struct effect){.kind = EFFECT_STREAM_ACKNOWLEDGE,
                                                   .field = span_of_string(name.text),
                                                   .value = buffer_span(&ids.bytes)}),
                     count);
    buffer_free(&ids.bytes);
}

static void delete_consumer(struct model *model) {
    unsigned group = (unsigned)below(model, GROUPS);
    uint8_t consumer = (uint8_t)(1 + below(model, CONSUMERS));
    struct fixture_key group_name = group_named(group);
    struct fixture_key name = consumer_named(consumer);
    int64_t count = 0;
    if (group_find(stream_find_group(stream_of(entry_of(model)), span_of_string(group_name.text)),
                   span_of_string(name.text)) == NULL) {
        return;
    }
    for (size_t i = model->first; i < model->count; i++) {
        count += model->items[i].pending[group].consumer == consumer;
        if (model->items[i].pending[group].consumer == consumer) {
            model->items[i].pending[group].consumer = 0;
        }
    }
    ck_assert_int_eq(apply(model, &(struct effect){.kind = EFFECT_STREAM_CONSUMER_DELETE,
                                                   .field = span_of_string(group_name.text),
                                                   .value = span_of_string(name.text)}),
                     count);
}

/* Items in front that matter no more. */
static void forget(struct model *model) {
    while (model->first < model->count) {
        const struct item *item = &model->items[model->first];
        bool is_pending = false;
        for (unsigned i = 0; i < GROUPS; i++) {
            is_pending |= item->pending[i].consumer != 0;
        }
        if (item->is_there || is_pending) {
            break;
        }
        model->first++;
    }
}

static void change(struct model *model, size_t wanted) {
    uint64_t dice = below(model, 100);
    if (dice < (model->length < wanted ? 60 : 20)) {
        add(model);
    } else if (dice < 70) {
        deliver(model);
    } else if (dice < 85) {
        acknowledge(model, below(model, 20) == 0 ? 500 : 15);
    } else if (dice < 95) {
        delete_one(model);
    } else if (dice < 99 || below(model, 20) != 0) {
        trim(model, below(model, 20) == 0 ? wanted : 5);
    } else {
        delete_consumer(model);
    }
}

/* ---- comparisons ---- */

static void expect_fields(struct entries_reader *reader, const struct item *item) {
    struct buffer expected = BUFFER_EMPTY;
    struct buffer found = BUFFER_EMPTY;
    write_fields(item->fields, &expected);
    entries_fields(reader, &found);
    ck_assert(span_equal(buffer_span(&found), buffer_span(&expected)));
    ck_assert(stream_fields_are_valid(buffer_span(&found)));
    buffer_free(&expected);
    buffer_free(&found);
}

/* All entries from one item on, in either direction. */
static void expect_entries(const struct model *model, size_t from, bool goes_back) {
    const struct stream_value *stream = stream_of(entry_of(model));
    struct entries_reader reader;
    entries_open(&reader, &stream->entries,
                 from < model->count ? model->items[from].id : STREAM_ID_MAX,
                 goes_back ? STREAM_ID_MIN : STREAM_ID_MAX, goes_back);
    for (size_t i = from; i < model->count && i >= model->first; i += goes_back ? SIZE_MAX : 1) {
        const struct item *item = &model->items[i];
        if (item->is_there) {
            ck_assert(entries_next(&reader));
            ck_assert_int_eq(stream_id_compare(reader.id, item->id), 0);
            if (i % 3 != 0) {
                expect_fields(&reader, item);
            }
        }
        if (goes_back && i == 0) {
            break;
        }
    }
    ck_assert(!entries_next(&reader));
}

static void expect_pending(const struct model *model, unsigned group_number) {
    struct fixture_key name = group_named(group_number);
    const struct stream_group *group =
        stream_find_group(stream_of(entry_of(model)), span_of_string(name.text));
    struct pending_reader all;
    struct pending_reader own[CONSUMERS + 1];
    const struct stream_consumer *consumers[CONSUMERS + 1];
    struct pending pending;
    pending_open(&all, &group->pending, STREAM_ID_MIN);
    for (unsigned i = 1; i <= CONSUMERS; i++) {
        struct fixture_key consumer = consumer_named(i);
        consumers[i] = group_find(group, span_of_string(consumer.text));
        if (consumers[i] != NULL) {
            pending_open(&own[i], &consumers[i]->pending, STREAM_ID_MIN);
        }
    }
    for (size_t i = model->first; i < model->count; i++) {
        const struct item *item = &model->items[i];
        uint8_t consumer = item->pending[group_number].consumer;
        if (consumer != 0) {
            ck_assert(pending_next(&all, &pending));
            ck_assert_int_eq(stream_id_compare(pending.id, item->id), 0);
            ck_assert_int_eq(pending.time_ms, item->pending[group_number].time_ms);
            ck_assert_uint_eq(pending.count, item->pending[group_number].count);
            ck_assert_ptr_eq(group_numbered(group, pending.consumer), consumers[consumer]);
            ck_assert(pending_next(&own[consumer], &pending));
            ck_assert_int_eq(stream_id_compare(pending.id, item->id), 0);
        }
    }
    ck_assert(!pending_next(&all, &pending));
    for (unsigned i = 1; i <= CONSUMERS; i++) {
        ck_assert(consumers[i] == NULL || !pending_next(&own[i], &pending));
    }
}

/* Whoever looks for old deliveries passes over none. */
static void expect_old(struct model *model, unsigned group_number) {
    struct fixture_key name = group_named(group_number);
    const struct stream_group *group =
        stream_find_group(stream_of(entry_of(model)), span_of_string(name.text));
    int64_t time_ms = FIXTURE_NOW_MS + (int64_t)below(model, 1000000);
    struct pending_reader reader;
    struct pending pending;
    pending_open(&reader, &group->pending, STREAM_ID_MIN);
    for (size_t i = model->first; i < model->count; i++) {
        const struct item *item = &model->items[i];
        if (item->pending[group_number].consumer == 0 ||
            item->pending[group_number].time_ms > time_ms) {
            continue;
        }
        do {
            ck_assert(pending_next_before(&reader, time_ms, &pending));
        } while (pending.time_ms > time_ms);
        ck_assert_int_eq(stream_id_compare(pending.id, item->id), 0);
    }
}

/* The list of owners has exactly the consumers with pending entries. */
static void expect_owners(const struct stream_group *group) {
    struct buffer wanted = BUFFER_EMPTY;
    struct buffer owners = BUFFER_EMPTY;
    for (uint32_t i = 0; i < group_consumer_count(group); i++) {
        const struct stream_consumer *consumer = group_consumer_at(group, i);
        if (pending_count(&consumer->pending) != 0) {
            buffer_append(&wanted, (const void *)&consumer, sizeof(void *));
        }
    }
    group_list_owners(group, &owners);
    ck_assert(span_equal(buffer_span(&owners), buffer_span(&wanted)));
    buffer_free(&owners);
    buffer_free(&wanted);
}

/* The idle reader returns all pending entries in order, and opens at most one run for each. */
static void expect_idle_order(const struct pending_list *list) {
    struct idle_reader reader;
    struct pending previous = {.count = 0};
    struct pending pending;
    uint64_t count = 0;
    bool is_right = true;
    idle_open(&reader, list);
    for (; idle_next(&reader, &pending); previous = pending) {
        is_right &= count++ == 0 || pending_compare_idle(&previous, &pending) < 0;
        is_right &= reader.opened_runs <= count;
    }
    idle_close(&reader);
    ck_assert(is_right);
    ck_assert_uint_eq(count, pending_count(list));
}

static void expect_all(struct model *model) {
    const struct stream_value *stream = stream_of(entry_of(model));
    ck_assert_uint_eq(stream_length(stream), model->length);
    ck_assert_int_eq(stream_id_compare(stream->last_id, model->last), 0);
    expect_entries(model, model->first, false);
    if (model->count > model->first) {
        size_t any = model->first + below(model, model->count - model->first);
        expect_entries(model, any, false);
        expect_entries(model, any, true);
        expect_entries(model, model->count - 1, true);
        ck_assert_int_eq(entries_has(&stream->entries, model->items[any].id),
                         model->items[any].is_there);
    }
    for (unsigned i = 0; i < GROUPS; i++) {
        expect_pending(model, i);
        expect_old(model, i);
        expect_owners(stream_group_at(stream, i));
        expect_idle_order(&stream_group_at(stream, i)->pending);
    }
}

/* What DUMP gives makes the same stream again. */
static void expect_payload(const struct model *model) {
    struct store_fixture other;
    struct buffer payload = BUFFER_EMPTY;
    struct value_content content;
    store_fixture_open(&other);
    value_encode(entry_of(model), true, &payload);
    ck_assert_uint_le(payload.length, value_encoded_bytes_max(entry_of(model)));
    ck_assert_int_eq(value_decode(other.store, buffer_span(&payload), &content), VALUE_DECODED);
    struct place place = store_fixture_place(&other, 0, span_of_string(KEY));
    value_content_put(&place, &(struct value_content_put){.content = &content,
                                                          .expiry_ms = ENTRY_NO_EXPIRY,
                                                          .access = VALUE_ACCESS_NEW});
    ck_assert_uint_eq(digest_entry(0, store_fixture_entry(&other, 0, KEY), 1),
                      digest_entry(0, entry_of(model), 1));
    buffer_free(&payload);
    store_fixture_close(&other);
}

/* ---- cuts ---- */

static uint64_t begun(void *context) {
    struct model *model = context;
    model->begun_digest = digest_entry(0, entry_of(model), 1);
    return 0;
}

static void load(void *context, struct image_chunk *chunk) {
    const struct model *model = context;
    struct buffer content = BUFFER_EMPTY;
    struct image_reader reader;
    struct image_record record;
    enum image_status status;
    image_chunk_join(chunk, &content);
    image_reader_init(&reader, buffer_span(&content));
    while ((status = image_read(&reader, &record)) == IMAGE_DONE) {
        ck_assert_int_eq(image_load(model->target.store, &record), IMAGE_DONE);
    }
    ck_assert_int_eq(status, IMAGE_END);
    buffer_free(&content);
    image_chunk_free(chunk);
}

static void slot_done(void *context, uint16_t slot, uint64_t position, uint64_t keys) {
    (void)context;
    (void)slot;
    (void)position;
    ck_assert_uint_eq(keys, 1);
}

/* Opens a cut of the stream's slot, or does a step of the one that is open. */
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
        ck_assert_uint_eq(digest_entry(0, store_fixture_entry(&model->target, 0, KEY), 1),
                          model->begun_digest);
        store_fixture_close(&model->target);
    }
}

/* ---- tests ---- */

/* Grows to the length and shrinks by turns. */
static void run(uint64_t seed, int64_t node_entries, size_t length, int changes) {
    struct model *model = model_open(seed, node_entries, seed % 3 == 0 ? 500 : 4096);
    create_groups(model);
    for (int i = 0; i < changes || model->cut != NULL; i++) {
        change(model, i / (changes / 6) % 2 == 0 ? length : 0);
        if (model->cut != NULL || below(model, 300) == 0) {
            step_cut(model);
        }
        if (i % (changes / 10) == 0) {
            forget(model);
            expect_all(model);
            expect_payload(model);
            store_bury_step(model->source.store, 1000);
        }
    }
    expect_all(model);
    model_close(model);
}

START_TEST(stream_is_an_array_whatever_changes) {
    static const struct {
        int64_t node_entries;
        size_t length;
        int changes;
    } sizes[] = {{100, 3, 1000}, {100, 300, 4000}, {1, 100, 2000}, {0, 3000, 20000}};
    for (size_t i = 0; i < UNIT_COUNT(sizes); i++) {
        for (uint64_t seed = 1; seed <= SEEDS_OF(3); seed++) {
            run(seed, sizes[i].node_entries, sizes[i].length, sizes[i].changes);
        }
    }
}
END_TEST

/* A packed entry, and a pending one, take a few bytes. */
START_TEST(stream_packs_entries_and_what_is_pending) {
    struct model *model = model_open(1, 100, 4096);
    struct fixture_key group = group_named(0);
    struct stream_effect_ids ids = {.bytes = BUFFER_EMPTY};
    struct buffer fields = BUFFER_EMPTY;
    const unsigned count = 20000;
    create_groups(model);
    stream_fields_begin(&fields, 1);
    stream_fields_add(&fields, span_of_string("field"));
    stream_fields_add(&fields, span_of_string("ten digits"));
    stream_effect_delivery_begin(
        &ids.bytes, &(struct stream_delivery){.consumer = span_of_string("one"), .count = 1});
    for (unsigned i = 0; i < count; i++) {
        char bytes[STREAM_ID_BYTES_MAX];
        struct stream_id id = {.ms = (uint64_t)FIXTURE_NOW_MS + i, .sequence = 0};
        stream_effect_ids_add(&ids, id);
        apply(model, &(struct effect){.kind = EFFECT_STREAM_ADD,
                                      .field = stream_effect_id(bytes, id),
                                      .value = buffer_span(&fields)});
    }
    size_t before = value_memory_bytes(model->source.store, entry_of(model), 0);
    ck_assert_uint_lt(before / count, 14);
    apply(model, &(struct effect){.kind = EFFECT_STREAM_DELIVER,
                                  .field = span_of_string(group.text),
                                  .value = buffer_span(&ids.bytes),
                                  .number = FIXTURE_NOW_MS});
    size_t after = value_memory_bytes(model->source.store, entry_of(model), 0);
    ck_assert_uint_lt((after - before) / count, 28);
    buffer_free(&ids.bytes);
    buffer_free(&fields);
    model_close(model);
}
END_TEST

START_TEST(many_groups_are_freed_in_steps) {
    struct model *model = model_open(1, 100, 4096);
    struct buffer value = BUFFER_EMPTY;
    char name[16];
    struct effect effect = {.kind = EFFECT_STREAM_GROUP_CREATE};
    stream_effect_group(&value, STREAM_ID_MIN, 0);
    effect.value = buffer_span(&value);
    for (unsigned i = 0; i < 10000; i++) {
        snprintf(name, sizeof(name), "%08u", i);
        effect.field = span_of_string(name);
        apply(model, &effect);
    }
    effect.kind = EFFECT_STREAM_GROUP_PUT;
    ck_assert_int_eq(apply(model, &effect), 0);
    struct place place = store_fixture_place(&model->source, 0, span_of_string(KEY));
    effect_apply(&place, &(struct effect){.kind = EFFECT_KEY_DELETE});
    ck_assert(!store_bury_step(model->source.store, 1000));
    buffer_free(&value);
    model_close(model);
}
END_TEST

START_TEST(snapshot_shares_consumers_and_outlives_them) {
    enum { COUNT = 10000 };
    struct store_fixture fixture;
    store_fixture_open(&fixture);
    struct heap *heap = &fixture.store->heap;
    struct sequence_context context = runs_context(heap);
    const size_t empty_bytes = heap->used_bytes;
    struct stream_group *group = group_new(heap, span_of_string("g"));
    for (uint32_t i = 1; i <= COUNT; i++) {
        group_add(group, heap, span_of((const char *)&i, sizeof(i)));
        group_deliver(group, &context, &(struct pending){.id.ms = i, .consumer = i});
    }
    const size_t full_bytes = heap->used_bytes;
    struct stream_group *held = group_hold(group, heap);
    ck_assert_uint_lt(heap->used_bytes - full_bytes, 1000);
    for (uint32_t i = 3; i <= COUNT; i += 3) {
        group_remove(group, &context, group_numbered(group, i));
    }
    ck_assert_uint_eq(group_add(group, heap, span_of_string("a"))->number, 3);
    ck_assert_uint_eq(group_add(group, heap, span_of_string("b"))->number, 6);
    for (uint32_t i = 5; i <= COUNT; i += 5) {
        group_acknowledge(group, &context, (struct stream_id){.ms = i});
    }
    expect_owners(group);
    unsigned steps = 0;
    while (!group_free(group, heap, &(size_t){100})) {
        steps++;
    }
    ck_assert_uint_gt(steps, 50);
    for (uint32_t i = 1; i <= COUNT; i++) {
        ck_assert_ptr_eq(group_find(held, span_of((const char *)&i, sizeof(i))),
                         group_numbered(held, i));
    }
    ck_assert(group_free(held, heap, &(size_t){SIZE_MAX}));
    ck_assert_uint_eq(heap->used_bytes, empty_bytes);
    store_fixture_close(&fixture);
}
END_TEST

static void pack_text(struct buffer *pack, struct span text) {
    size_t size = listpack_element_bytes(text);
    buffer_reserve(pack, size);
    listpack_insert((unsigned char *)pack->bytes, LISTPACK_END, text);
    buffer_commit(pack, size);
}

static void pack_words(struct buffer *pack, const char *const *words, size_t count) {
    for (size_t i = 0; i < count; i++) {
        pack_text(pack, span_of_string(words[i]));
    }
}

/* Entries without values, whose one name is long. */
START_TEST(payload_does_not_grow_without_bounds) {
    static const char *const head[] = {"2000", "0", "1"};
    static const char *const entry[] = {"2", "1", "0", "", "4"};
    struct store_fixture fixture;
    struct buffer pack = BUFFER_EMPTY;
    struct buffer payload = BUFFER_EMPTY;
    struct value_content content = VALUE_CONTENT_EMPTY;
    char *name = memory_alloc_zeroed(100000);
    store_fixture_open(&fixture);
    listpack_init((unsigned char *)buffer_reserve(&pack, LISTPACK_EMPTY_BYTES));
    buffer_commit(&pack, LISTPACK_EMPTY_BYTES);
    pack_words(&pack, head, UNIT_COUNT(head));
    pack_text(&pack, span_of(name, 100000));
    pack_text(&pack, span_of_string("0"));
    for (int i = 1; i <= 2000; i++) {
        char ms[16];
        snprintf(ms, sizeof(ms), "%d", i);
        pack_text(&pack, span_of_string(entry[0]));
        pack_text(&pack, span_of_string(ms));
        pack_words(&pack, entry + 2, UNIT_COUNT(entry) - 2);
    }
    buffer_append_byte(&payload, RDB_TYPE_STREAM_7_0);
    rdb_length_append(&payload, 1);
    rdb_string_append(&payload, span_of(name, 16), false);
    rdb_string_append(&payload, buffer_span(&pack), false);
    const uint64_t numbers[] = {2000, 2000, 0, 1, 0, 0, 0, 2000, 0};
    for (size_t i = 0; i < UNIT_COUNT(numbers); i++) {
        rdb_length_append(&payload, numbers[i]);
    }
    ck_assert_int_eq(value_decode(fixture.store, buffer_span(&payload), &content), VALUE_NO_MEMORY);
    value_content_free(fixture.store, &content);
    buffer_free(&payload);
    buffer_free(&pack);
    memory_free(name);
    store_fixture_close(&fixture);
}
END_TEST

/* Decodes a stream whose two packs have one entry each, with these milliseconds as their IDs. */
static enum value_decode_status decode_two_entries(struct store *store, const char *const ms[2]) {
    static const char base[16] = {0};
    static const uint64_t numbers[] = {2, 9, 0, 1, 0, 0, 0, 2, 0};
    struct buffer payload = BUFFER_EMPTY;
    struct value_content content = VALUE_CONTENT_EMPTY;
    buffer_append_byte(&payload, RDB_TYPE_STREAM_7_0);
    rdb_length_append(&payload, 2);
    for (size_t i = 0; i < 2; i++) {
        const char *const words[] = {"1", "0", "1", "name", "0", "2", ms[i], "0", "value", "4"};
        struct buffer pack = BUFFER_EMPTY;
        buffer_append_span(&pack, (struct span)LISTPACK_EMPTY_SPAN);
        pack_words(&pack, words, UNIT_COUNT(words));
        rdb_string_append(&payload, span_of(base, sizeof(base)), false);
        rdb_string_append(&payload, buffer_span(&pack), false);
        buffer_free(&pack);
    }
    for (size_t i = 0; i < UNIT_COUNT(numbers); i++) {
        rdb_length_append(&payload, numbers[i]);
    }
    const enum value_decode_status status = value_decode(store, buffer_span(&payload), &content);
    value_content_free(store, &content);
    buffer_free(&payload);
    return status;
}

START_TEST(payload_needs_ids_that_ascend_from_above_zero) {
    static const char *const damaged[][2] = {{"0", "1"}, {"2", "2"}, {"2", "1"}};
    struct store_fixture fixture;
    store_fixture_open(&fixture);
    ck_assert_int_eq(decode_two_entries(fixture.store, (const char *[]){"1", "2"}), VALUE_DECODED);
    for (size_t i = 0; i < UNIT_COUNT(damaged); i++) {
        ck_assert_int_eq(decode_two_entries(fixture.store, damaged[i]), VALUE_DAMAGED);
    }
    store_fixture_close(&fixture);
}
END_TEST

int main(void) {
    const TTest *tests[] = {
        stream_is_an_array_whatever_changes,         stream_packs_entries_and_what_is_pending,
        payload_does_not_grow_without_bounds,        many_groups_are_freed_in_steps,
        snapshot_shares_consumers_and_outlives_them, payload_needs_ids_that_ascend_from_above_zero,
    };
    return unit_run(unit_suite("stream value", tests, UNIT_COUNT(tests)));
}
