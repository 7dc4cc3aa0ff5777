/* Streams with more groups, consumers or producers than versions before 0.4.0 allow. */
#include "core/commands/families.h"
#include "core/store/image/image.h"
#include "core/store/payload/dump_footer.h"
#include "core/store/payload/value_codec.h"
#include "core/store/stream/stream_type.h"

#include "tests/unit/core/commands/call_lines.h"

#include <stdio.h>

static const struct command *const families[] = {DATA_COMMAND_FAMILIES, NULL};

/* A harness whose stream s has the group g, in a cluster that may have an old node. */
struct scene {
    struct call_harness harness;
    struct store *store;
    struct stream_value *stream;
    bool is_upgraded;
    bool is_announced; /* the level was requested in advance */
    unsigned logged_level;
};

static bool request_level(void *context, unsigned level, struct buffer *error) {
    struct scene *scene = context;
    ck_assert_uint_eq(level, FEATURES_AGING);
    scene->is_announced |= error == NULL;
    if (error != NULL && !scene->is_upgraded) {
        buffer_append_string(error, "ERR upgrade");
    }
    return scene->is_upgraded;
}

static void log_effect(void *context, const struct call *call, const struct place *place,
                       const struct effect *effect) {
    (void)context;
    (void)place;
    struct scene *scene = call->environment->level_context;
    const unsigned level = effect_level(effect);
    scene->harness.effects_count++;
    scene->logged_level = level > scene->logged_level ? level : scene->logged_level;
}

/* The tests fill streams directly, so the harness's twin gets no effects. */
static void scene_open(struct scene *scene) {
    *scene = (struct scene){.is_upgraded = false};
    call_harness_open(&scene->harness, families, 1);
    scene->harness.environment.request_level = request_level;
    scene->harness.environment.level_context = scene;
    scene->harness.environment.observer.effect = log_effect;
    call_harness_line(&scene->harness, "XGROUP CREATE s g 0 MKSTREAM");
    scene->store = scene->harness.keyspace->stores[0];
    scene->stream = stream_of(call_harness_entry(&scene->harness, "s"));
}

static void scene_close(struct scene *scene) {
    call_harness_line(&scene->harness, "FLUSHALL");
    call_harness_close(&scene->harness);
}

static void add_group(const struct scene *scene, struct span name) {
    stream_add_group(scene->store, scene->stream, name);
}

static void add_consumer(const struct scene *scene, struct span name) {
    group_add(stream_group_at(scene->stream, 0), &scene->store->heap, name);
}

static void add_producer(const struct scene *scene, struct span name) {
    producers_put(scene->store, stream_producers_for(scene->store, scene->stream),
                  &(struct produced){.producer = name, .name = name, .id.ms = CALL_HARNESS_NOW_MS});
}

static void fill(const struct scene *scene, void (*add)(const struct scene *, struct span),
                 uint32_t count) {
    for (uint32_t i = 0; i < count; i++) {
        const uint32_t name = __builtin_bswap32(i);
        add(scene, span_of((const char *)&name, sizeof(name)));
    }
}

static void write_element(struct span name, struct span value, void *chunk) {
    image_write_element(chunk, name, value);
}

/* Checks whether the WAL, the start of a slot snapshot and the payload need FEATURES_AGING. */
static void expect_extended(const struct scene *scene, bool is_extended, struct buffer *payload) {
    const struct entry *entry = call_harness_entry(&scene->harness, "s");
    const struct image_key key = image_key_of(entry, NULL);
    struct image_chunk *chunk = image_chunk_new();
    image_write_slot(chunk, slot_of_key(key.key), 0);
    image_write_elements(chunk, &key, false);
    stream_type.walk(entry, 0, write_element, chunk);
    image_write_elements_end(chunk);
    ck_assert_int_eq(image_features(buffer_span(&chunk->bytes)) == FEATURES_AGING, is_extended);
    image_chunk_free(chunk);
    buffer_clear(payload);
    value_encode(entry, false, payload);
    ck_assert_int_eq(value_payload_features(buffer_span(payload)) == FEATURES_AGING, is_extended);
    ck_assert_int_eq(scene->logged_level == FEATURES_AGING, is_extended);
}

struct crossing {
    const char *last; /* adds the last name within the legacy limit */
    const char *beyond;
};

/* Crosses a legacy limit, before and after the upgrade of the other nodes. */
static void cross(struct scene *scene, struct crossing commands) {
    struct buffer payload = BUFFER_EMPTY;
    ck_assert_int_ne(call_harness_line(&scene->harness, commands.last)[0], '-');
    ck_assert(scene->is_announced);
    ck_assert_str_eq(call_harness_line(&scene->harness, commands.beyond), "-ERR upgrade\r\n");
    expect_extended(scene, false, &payload);
    scene->is_upgraded = true;
    ck_assert_int_ne(call_harness_line(&scene->harness, commands.beyond)[0], '-');
    expect_extended(scene, true, &payload);
    call_harness_line(&scene->harness, "FLUSHALL SYNC");
    /* RESTORE decodes the payload before it asks for the level. */
    dump_footer_append(&payload, value_payload_version(buffer_span(&payload)));
    const struct span restore[] = {span_of_string("RESTORE"), span_of_string("s"),
                                   span_of_string("0"), buffer_span(&payload)};
    scene->is_upgraded = false;
    ck_assert_str_eq(call_harness_run(&scene->harness, restore, UNIT_COUNT(restore)),
                     "-ERR upgrade\r\n");
    buffer_free(&payload);
}

START_TEST(more_consumers_need_the_feature_level) {
    struct scene scene;
    scene_open(&scene);
    fill(&scene, add_consumer, STREAM_LEGACY_CONSUMERS_MAX - 1);
    call_harness_line(&scene.harness, "XADD t 1 f v");
    call_harness_line(&scene.harness, "XGROUP CREATE t g 0");
    cross(&scene,
          (struct crossing){"XGROUP CREATECONSUMER s g a", "XREADGROUP GROUP g b STREAMS t s > >"});
    scene_close(&scene);
}
END_TEST

START_TEST(more_groups_need_the_feature_level) {
    struct scene scene;
    scene_open(&scene);
    fill(&scene, add_group, STREAM_LEGACY_GROUPS_MAX - 2);
    cross(&scene, (struct crossing){"XGROUP CREATE s a 0", "XGROUP CREATE s b 0"});
    scene_close(&scene);
}
END_TEST

START_TEST(more_producers_need_the_feature_level) {
    struct scene scene;
    scene_open(&scene);
    fill(&scene, add_producer, STREAM_LEGACY_PRODUCERS_MAX - 1);
    cross(&scene, (struct crossing){"XADD s IDMP a m * f v", "XADD s IDMP b m * f v"});
    scene_close(&scene);
}
END_TEST

int main(void) {
    const TTest *tests[] = {
        more_consumers_need_the_feature_level,
        more_groups_need_the_feature_level,
        more_producers_need_the_feature_level,
    };
    return unit_run(unit_suite("stream limits", tests, UNIT_COUNT(tests)));
}
