/* Streams with more groups, consumers or producers than versions before 0.4.0 allow. */
#include "core/commands/families.h"
#include "core/store/stream/stream_type.h"

#include "tests/unit/core/commands/call_lines.h"

#include <stdio.h>

static const struct command *const families[] = {DATA_COMMAND_FAMILIES, NULL};

/* A harness whose stream s has the group g. */
struct scene {
    struct call_harness harness;
    struct store *store;
    struct stream_value *stream;
};

static void log_effect(void *context, const struct call *call, const struct place *place,
                       const struct effect *effect) {
    (void)call;
    (void)place;
    (void)effect;
    ((struct call_harness *)context)->effects_count++;
}

/* The tests fill streams directly, so the harness's twin gets no effects. */
static void scene_open(struct scene *scene) {
    call_harness_open(&scene->harness, families, 1);
    scene->harness.environment.observer.context = &scene->harness;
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
    stream_add_consumer(scene->store, scene->stream, stream_group_at(scene->stream, 0), name);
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

static void find_marker(struct span name, struct span value, void *is_found) {
    (void)value;
    *(bool *)is_found |= name.bytes[0] == STREAM_ELEMENT_EXTENDED;
}

/* Whether the stream has the element that 0.5.0 includes in the digest of an extended stream. */
static bool has_marker(const struct scene *scene) {
    bool is_found = false;
    stream_type.walk(call_harness_entry(&scene->harness, "s"), 0, find_marker, &is_found);
    return is_found;
}

struct crossing {
    const char *last; /* adds the last name within the legacy limit */
    const char *beyond;
};

static void cross(struct scene *scene, struct crossing commands) {
    ck_assert_int_ne(call_harness_line(&scene->harness, commands.last)[0], '-');
    ck_assert(!has_marker(scene));
    ck_assert_int_ne(call_harness_line(&scene->harness, commands.beyond)[0], '-');
    ck_assert(has_marker(scene));
}

START_TEST(more_consumers_mark_the_stream) {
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

START_TEST(more_groups_mark_the_stream) {
    struct scene scene;
    scene_open(&scene);
    fill(&scene, add_group, STREAM_LEGACY_GROUPS_MAX - 2);
    cross(&scene, (struct crossing){"XGROUP CREATE s a 0", "XGROUP CREATE s b 0"});
    scene_close(&scene);
}
END_TEST

START_TEST(more_producers_mark_the_stream) {
    struct scene scene;
    scene_open(&scene);
    fill(&scene, add_producer, STREAM_LEGACY_PRODUCERS_MAX - 1);
    cross(&scene, (struct crossing){"XADD s IDMP a m * f v", "XADD s IDMP b m * f v"});
    scene_close(&scene);
}
END_TEST

int main(void) {
    const TTest *tests[] = {
        more_consumers_mark_the_stream,
        more_groups_mark_the_stream,
        more_producers_mark_the_stream,
    };
    return unit_run(unit_suite("stream limits", tests, UNIT_COUNT(tests)));
}
